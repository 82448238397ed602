"""Tests the rules for passes: tickets for several visits to a series of events.

Passes are sold through an event of their own (`PASS_SALE`), and each visit books one occurrence of the
series. Withdrawal is the buyer's right to revoke the purchase within 14 days.

Commands go to an in-memory `Partition`, which returns a decision and its facts. Its clock starts on 15
January 2027. Amounts (`_minor`) are in cents.
"""

from datetime import UTC, datetime

import pytest

from tests.support.domain.conference import registration_after, submit_as_buyer
from tests.support.domain.partition import Partition, event_spec, make_ticket_type
from veltrix.domain import commands, limits
from veltrix.domain.commands import Actor
from veltrix.domain.events.event import PassTerms, PaymentTerms, RefundStep, Waitlist
from veltrix.domain.facts import WITHDRAWN, FactKind
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import addressees
from veltrix.domain.orders.registration import MoneySource, PassVisit, PaymentState, RegistrationStatus
from veltrix.domain.outcomes import Refusal
from veltrix.domain.passes import consumes_visit, pass_ids, valid_until_ms, visits_left, withdrawal_ends_ms
from veltrix.domain.statement import if_withdrawn, statement_of
from veltrix.domain.values import replace

DAY_S = 24 * 3600
PASS_SALE = event_spec(
    100,
    slug="card",
    tickets_per_registration=2,
    ends_local="2037-05-01T18:00",
    ticket_types=(
        make_ticket_type(
            "card", price_minor=9_000, pass_terms=PassTerms(visits=10, months=12, visit_ticket_type="std")
        ),
    ),
    payment=PaymentTerms(at_door=True),
    returning=False,
)
OCCURRENCE = event_spec(
    2,
    ticket_types=(make_ticket_type("std", price_minor=1_200),),
    payment=PaymentTerms(at_door=True),
    waitlist=Waitlist(size=5),
)


@pytest.fixture
def partition():
    return Partition()


@pytest.fixture
def paid_pass(partition):
    """A paid pass for ten visits that costs 90 euros."""
    return record_payment(
        partition, registration_after(partition.register(partition.create(PASS_SALE), "card"))
    )


def record_payment(partition, registration, amount_minor=9_000):
    body = commands.RecordPayment(
        registration.id, registration.person, amount_minor, "b1", MoneySource.BY_HAND
    )
    return registration_after(partition.submit(body, registration.event, actor=Actor.SYSTEM))


def use_visits(partition, visit_pass, *visits, starts_ms=0):
    """Use the pass for each visit, and return the last judgement."""
    judgements = [
        partition.submit(
            commands.UsePass(visit_pass.id, visit, "evt_1", starts_ms), visit_pass.event, actor=Actor.SYSTEM
        )
        for visit in visits
    ]
    return judgements[-1]


def return_visit(partition, visit_pass, visit):
    return partition.submit(commands.ReturnVisit(visit_pass.id, visit), visit_pass.event, actor=Actor.SYSTEM)


def reload_pass(partition, visit_pass):
    return partition.state.events[visit_pass.event].registrations[visit_pass.id]


def test_pass_allows_only_its_number_of_visits(partition: Partition, paid_pass):
    """A repeated visit id counts once, and a returned visit can be used again."""
    visits = [f"v{number}" for number in range(10)]
    use_visits(partition, paid_pass, *visits, "v3")
    assert visits_left(PASS_SALE, reload_pass(partition, paid_pass)) == 0
    assert use_visits(partition, paid_pass, "v10").decision.refusal is Refusal.PASS_USED_UP
    return_visit(partition, paid_pass, "v0")
    assert return_visit(partition, paid_pass, "v0").facts == []
    assert use_visits(partition, paid_pass, "v10").decision.refusal is None
    assert visits_left(PASS_SALE, reload_pass(partition, paid_pass)) == 0


def test_using_a_visit_sends_no_mail(partition: Partition, paid_pass):
    """The registration for the occurrence has its own mail."""
    (fact,) = use_visits(partition, paid_pass, "v").facts
    assert addressees(fact) == []


def test_pass_is_valid_only_for_visits_that_start_before_it_expires(partition: Partition, paid_pass):
    until_ms = valid_until_ms(PASS_SALE, paid_pass)
    assert datetime.fromtimestamp(until_ms / 1000, UTC).isoformat() == "2028-01-15T23:00:00+00:00"
    assert use_visits(partition, paid_pass, "v1", starts_ms=until_ms).decision.refusal is Refusal.PASS_USED_UP
    assert use_visits(partition, paid_pass, "v2", starts_ms=until_ms - 1).decision.refusal is None


def test_held_pass_cannot_be_used(partition: Partition):
    spec = replace(
        PASS_SALE,
        payment=None,
        holds=None,
        ticket_types=(
            make_ticket_type("card", pass_terms=PassTerms(visits=3, months=1, visit_ticket_type="std")),
        ),
    )
    # An order that is part of a multi-date booking is only reserved ("held") at first.
    held = registration_after(partition.register(partition.create(spec), "card", booking="bok_1"))
    assert held.status is RegistrationStatus.HELD
    assert use_visits(partition, held, "v1").decision.refusal is Refusal.NOT_CONFIRMED


def test_pass_payable_at_the_door_is_usable_only_after_payment(partition: Partition):
    visit_pass = registration_after(partition.register(partition.create(PASS_SALE), "card"))
    assert visit_pass.status is RegistrationStatus.CONFIRMED
    assert use_visits(partition, visit_pass, "v1").decision.refusal is Refusal.PASS_USED_UP
    assert use_visits(partition, record_payment(partition, visit_pass), "v2").decision.refusal is None


def test_only_the_organizer_can_correct_visits_and_expiry(partition: Partition, paid_pass):
    correction = commands.CorrectPass(paid_pass.id, more=2, until_ms=1_900_000_000_000)
    assert submit_as_buyer(partition, paid_pass, correction).decision.refusal is Refusal.ORGANIZER_MUST_CHANGE
    partition.submit(correction, paid_pass.event)
    assert visits_left(PASS_SALE, reload_pass(partition, paid_pass)) == 12
    assert valid_until_ms(PASS_SALE, reload_pass(partition, paid_pass)) == 1_900_000_000_000
    partition.submit(commands.CorrectPass(paid_pass.id, -10), paid_pass.event)
    assert use_visits(partition, paid_pass, "v1").decision.refusal is Refusal.PASS_USED_UP


def test_withdrawal_refunds_unused_visits(partition: Partition, paid_pass):
    """Three of ten visits cost 27 of 90 euros. A visit that is returned later is refunded too."""
    use_visits(partition, paid_pass, "v1", "v2", "v3")
    judgement = submit_as_buyer(partition, paid_pass, commands.Withdraw(paid_pass.id))
    after = registration_after(judgement)
    assert (after.status, after.total_minor()) == (RegistrationStatus.CANCELLED, 2_700)
    assert after.payment_state() is PaymentState.REFUND_OWED
    assert judgement.facts[0].reason == WITHDRAWN
    assert [addressee.kind for addressee in addressees(judgement.facts[0])] == [NoticeKind.WITHDRAWN]
    assert use_visits(partition, paid_pass, "v4").decision.refusal is Refusal.NOT_ACTIVE
    assert registration_after(return_visit(partition, paid_pass, "v3")).total_minor() == 1_800
    assert submit_as_buyer(partition, paid_pass, commands.Withdraw(paid_pass.id)).decision.refusal is None


def test_withdrawal_does_not_charge_for_future_visits(partition: Partition, paid_pass):
    use_visits(partition, paid_pass, "v1")
    use_visits(partition, paid_pass, "v2", starts_ms=partition.now_ms + 1)
    after = registration_after(submit_as_buyer(partition, paid_pass, commands.Withdraw(paid_pass.id)))
    assert (after.total_minor(), [visit.id for visit in after.pass_state.uses]) == (900, ["v1"])


def test_people_can_withdraw_for_fourteen_days(partition: Partition, paid_pass):
    """The last day counts in full. A period that ends at a weekend extends to the next working day."""
    ends_ms = withdrawal_ends_ms(PASS_SALE, paid_pass)  # bought on Friday, 15 January 2027
    assert datetime.fromtimestamp(ends_ms / 1000, UTC).isoformat() == "2027-01-29T23:00:00+00:00"
    saturday = replace(paid_pass, decided_ms=paid_pass.decided_ms + limits.DAY_MS)
    assert withdrawal_ends_ms(PASS_SALE, saturday) == ends_ms + 3 * limits.DAY_MS
    partition.now_ms = ends_ms
    refusal = submit_as_buyer(partition, paid_pass, commands.Withdraw(paid_pass.id)).decision.refusal
    assert refusal is Refusal.ORGANIZER_MUST_CHANGE


def test_withdrawal_is_refused_for_an_ordinary_ticket(partition: Partition):
    registration = registration_after(partition.register(partition.create(OCCURRENCE)))
    assert (
        submit_as_buyer(partition, registration, commands.Withdraw(registration.id)).decision.refusal
        is Refusal.ORGANIZER_MUST_CHANGE
    )


def test_holder_cannot_cancel_a_pass_even_if_the_event_allows_returns(partition: Partition):
    event = partition.create(replace(PASS_SALE, returning=True))
    visit_pass = record_payment(partition, registration_after(partition.register(event, "card")))
    assert (
        submit_as_buyer(partition, visit_pass, commands.Cancel(visit_pass.id)).decision.refusal
        is Refusal.ORGANIZER_MUST_CHANGE
    )


def test_ticket_booked_with_a_pass_is_free_and_never_waitlisted(partition: Partition):
    event = partition.create(OCCURRENCE)
    orders = [
        registration_after(partition.register(event, visit=PassVisit(f"v{number}", "reg_1")))
        for number in "12"
    ]
    assert {order.status for order in orders} == {RegistrationStatus.CONFIRMED}
    assert {order.total_minor() for order in orders} == {0}
    refused = partition.register(event, visit=PassVisit("v3", "reg_1"))
    assert refused.decision.refusal is Refusal.FULL
    assert [fact.kind for fact in refused.facts] == [FactKind.REGISTRATION_REFUSED]


def test_cancelling_returns_the_visit_only_within_the_refund_period(partition: Partition):
    spec = replace(OCCURRENCE, refund_steps=(RefundStep(hours=24, percent=100),))
    event = partition.create(spec)
    early, late = [
        registration_after(partition.register(event, visit=PassVisit(f"v{number}", "reg_1")))
        for number in "12"
    ]
    assert consumes_visit(early)
    assert not consumes_visit(
        registration_after(submit_as_buyer(partition, early, commands.Cancel(early.id)))
    )
    partition.now_ms = spec.starts_ms() - 3_600_000
    assert consumes_visit(registration_after(submit_as_buyer(partition, late, commands.Cancel(late.id))))


def test_visit_stays_used_after_its_ticket_is_transferred(partition: Partition):
    event = partition.create(OCCURRENCE)
    registration = registration_after(partition.register(event, visit=PassVisit("v", "reg_1")))
    payload = replace(registration.payload, key_id="key_2")
    judgement = submit_as_buyer(
        partition,
        registration,
        commands.Transfer(registration.id, "bo", payload, registration.items[0].number),
    )
    previous = judgement.facts[0].registration
    assert (previous.status, consumes_visit(previous)) == (RegistrationStatus.CANCELLED, True)


def transfer_pass(partition, registration):
    """Transfer the first pass, and return the previous and the new holder's registrations."""
    ticket_number = registration.tickets()[0].number
    payload = replace(registration.payload, key_id="key_2")
    judgement = partition.submit(
        commands.Transfer(registration.id, f"after {registration.person}", payload, ticket_number),
        registration.event,
    )
    return [fact.registration for fact in judgement.facts]


def test_a_transferred_pass_keeps_its_visits_and_its_age(partition: Partition, paid_pass):
    """Validity and the withdrawal period count from the purchase, also after a second transfer."""
    use_visits(partition, paid_pass, "v1", "v2")
    partition.submit(commands.CorrectPass(paid_pass.id, -1), paid_pass.event)
    partition.advance_time(100 * DAY_S)
    previous, second = transfer_pass(partition, paid_pass)
    _, third = transfer_pass(partition, second)
    assert (previous.pass_state.uses, visits_left(PASS_SALE, third)) == ((), 7)
    assert valid_until_ms(PASS_SALE, third) == valid_until_ms(PASS_SALE, paid_pass)
    assert pass_ids(third) == (third.id, second.id, paid_pass.id)
    partition.submit(commands.CorrectPass(third.id, more=0), paid_pass.event)
    refusal = submit_as_buyer(partition, third, commands.Withdraw(third.id)).decision.refusal
    assert refusal is Refusal.ORGANIZER_MUST_CHANGE
    # The correction was reset to zero, and one of the two used visits is now returned.
    assert visits_left(PASS_SALE, registration_after(return_visit(partition, third, "v1"))) == 9


@pytest.mark.parametrize(
    ("used", "correction", "left"), [(3, 0, [7, 10]), (13, 0, [0, 7]), (11, 2, [1, 10]), (2, -12, [0, 6])]
)
def test_splitting_two_passes_preserves_the_total_visits(partition: Partition, used, correction, left):
    """Used visits and corrections are charged first to the pass that is kept."""
    two_passes = record_payment(
        partition, registration_after(partition.register(partition.create(PASS_SALE), "card", "card")), 18_000
    )
    partition.submit(commands.CorrectPass(two_passes.id, correction), two_passes.event)
    use_visits(partition, two_passes, *(f"v{number}" for number in range(used)))
    assert visits_left(PASS_SALE, reload_pass(partition, two_passes)) == sum(left)
    assert [visits_left(PASS_SALE, half) for half in transfer_pass(partition, two_passes)] == left


def test_a_withdrawal_does_not_count_a_transferred_pass(partition: Partition):
    """Three of ten visits are charged, not three of twenty. The preview says the same."""
    two_passes = record_payment(
        partition, registration_after(partition.register(partition.create(PASS_SALE), "card", "card")), 18_000
    )
    use_visits(partition, two_passes, "v1", "v2", "v3")
    remaining, _ = transfer_pass(partition, two_passes)
    event = partition.event(two_passes.event)
    preview = statement_of(
        event, if_withdrawn(event, remaining, partition.now_ms, commands.Withdraw(remaining.id))
    )
    statement = statement_of(
        event, registration_after(submit_as_buyer(partition, remaining, commands.Withdraw(two_passes.id)))
    )
    assert statement.fee_minor == 2_700
    assert statement.owed_minor == 6_300
    assert preview == statement
