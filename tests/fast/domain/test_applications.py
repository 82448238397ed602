"""Tests of the rules for applications, which are registrations that need the organizer's approval.

Commands go to an in-memory `Partition`, which returns a decision and its facts. The sender is the organizer
by default. An approved order with a price is "held": its seats are reserved until the payment deadline.
`addon_to=()` declares an add-on for any ticket type.
"""

from random import Random

import pytest
from msgspec import UNSET

from tests.support.domain.account_laws import JournalSums
from tests.support.domain.partition import (
    Partition,
    dummy_payload,
    event_spec,
    fact_kinds,
    make_ticket_type,
    with_capacity,
)
from veltrix.domain import commands, limits
from veltrix.domain.commands import Actor
from veltrix.domain.events.event import (
    BankTransfer,
    OnlinePayment,
    PaymentTerms,
    PoolSpec,
    SeriesMembership,
    Waitlist,
)
from veltrix.domain.facts import FactKind
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import addressees, fan_out, payment_reminder_ms
from veltrix.domain.orders.registration import (
    SEATED,
    AddOnStatus,
    InvoiceWish,
    PaymentMethod,
    RegistrationStatus,
)
from veltrix.domain.outcomes import Refusal
from veltrix.domain.validation.event import check_spec
from veltrix.domain.values import replace

ONLINE = PaymentTerms(online=OnlinePayment())
ONLINE_OR_TRANSFER = replace(ONLINE, transfer=BankTransfer("We", "DE02", days=14))
PRICED_TICKET_TYPES = (make_ticket_type("std", price_minor=5_000),)
AS_REGISTRANT = {"actor": Actor.REGISTRANT, "holder": 1}
# A placeholder for the encrypted personal data that commands carry.
PAYLOAD = dummy_payload("cmd_" + "0" * 32)


def create_event_with_approval(capacity=10, **changes):
    partition = Partition()
    return partition, partition.create(event_spec(capacity, **{"needs_approval": True, **changes}))


def change_event(partition, event, spec):
    assert (
        partition.submit(commands.ChangeEvent(spec, partition.event(event).version), event).decision.refusal
        is None
    )


def test_application_has_no_seat_charge_or_invoice_but_blocks_a_duplicate():
    partition, event = create_event_with_approval(
        1, ticket_types=PRICED_TICKET_TYPES, payment=ONLINE_OR_TRANSFER, one_per_email=True
    )
    judgement = partition.register(event, person="ann", invoice=InvoiceWish("A", "en", PAYLOAD))
    (fact,) = judgement.facts
    assert fact.kind == FactKind.REGISTRATION_APPLIED
    assert fact.charges == ()
    assert fact.registration.invoices == UNSET
    state = partition.state_of(event)
    assert state.pools["main"].taken == 0
    assert len(state.waiting) == 0
    assert state.counters.open_applications == 1
    assert partition.register(event, person="ann").decision.refusal is Refusal.ALREADY_REGISTERED
    checkout = partition.submit(commands.OpenPayment(fact.registration.id, "pay_1"), event, **AS_REGISTRANT)
    assert checkout.decision.refusal is Refusal.PAYMENT_REFUSED


def test_added_and_invited_people_need_no_approval():
    """The organizer has chosen them already."""
    partition, event = create_event_with_approval()
    partition.register(event, actor=Actor.ORGANIZER)
    partition.submit(
        commands.Register("bob", PAYLOAD, ("std",), form_version=1, invitation=commands.Invited(number=1)),
        event,
        actor=Actor.REGISTRANT,
    )
    assert partition.statuses(event) == ["confirmed", "confirmed"]


def test_one_ticket_type_makes_the_whole_party_apply():
    """Other parties register as usual."""
    partition = Partition()
    event = partition.create(
        event_spec(ticket_types=(make_ticket_type("std"), make_ticket_type("press", needs_approval=True)))
    )
    partition.register(event, "std")
    partition.register(event, "std", "press")
    assert partition.statuses(event) == ["confirmed", "applied"]


@pytest.mark.parametrize(
    ("terms", "method"), [(ONLINE, PaymentMethod.ONLINE), (ONLINE_OR_TRANSFER, PaymentMethod.TRANSFER)]
)
def test_an_approved_applicant_has_days_to_pay_the_price_of_the_application(terms, method):
    partition, event = create_event_with_approval(
        ticket_types=PRICED_TICKET_TYPES, payment=terms, approval_days=3
    )
    applicant = partition.registered(event)
    change_event(
        partition,
        event,
        replace(partition.event(event).spec, ticket_types=(make_ticket_type("std", price_minor=9_000),)),
    )
    partition.advance_time(3_600)
    assert fact_kinds(partition.submit(commands.Approve(applicant), event)) == [FactKind.REGISTRATION_HELD]
    held = partition.registration(applicant)
    assert (held.total_minor(), held.payment.method) == (5_000, method)
    assert held.hold_deadline_ms == partition.now_ms + 3 * limits.DAY_MS
    if method is PaymentMethod.ONLINE:
        assert payment_reminder_ms(held, partition.event(event).spec) == held.hold_deadline_ms - limits.DAY_MS


def test_payment_deadline_after_a_late_approval_is_the_event_start():
    partition, event = create_event_with_approval(ticket_types=PRICED_TICKET_TYPES, payment=ONLINE)
    applicant = partition.registered(event)
    starts_ms = partition.event(event).spec.starts_ms()
    partition.now_ms = starts_ms - limits.DAY_MS
    partition.submit(commands.Approve(applicant), event)
    assert partition.registration(applicant).hold_deadline_ms == starts_ms


def test_application_refused_as_full_can_be_approved_once_a_seat_is_free():
    partition, event = create_event_with_approval(capacity=1)
    first, second = partition.registered(event), partition.registered(event)
    partition.submit(commands.Approve(first), event)
    assert partition.submit(commands.Approve(second), event).decision.refusal is Refusal.FULL
    partition.submit(commands.Cancel(first), event)
    assert partition.statuses(event) == ["cancelled", "applied"]
    assert fact_kinds(partition.submit(commands.Approve(second), event)) == [FactKind.REGISTRATION_CONFIRMED]


def test_approved_applicants_are_waitlisted_in_order_of_approval():
    partition, event = create_event_with_approval(capacity=1, waitlist=Waitlist(size=5))
    early, late, seated = (partition.registered(event) for _ in range(3))
    for applicant in (seated, late, early):
        partition.submit(commands.Approve(applicant), event)
    partition.submit(commands.Cancel(seated), event)
    assert [partition.registration(applicant).status for applicant in (late, early)] == [
        "confirmed",
        "waitlisted",
    ]


def test_a_price_step_that_ran_out_does_not_block_an_approval():
    """The ticket takes a seat of the next step, at the price of the application."""
    steps = (
        make_ticket_type("early", "main", "early", price_minor=100),
        make_ticket_type("std", price_minor=200, after="early"),
    )
    partition, event = create_event_with_approval(
        pools=(PoolSpec("main", capacity=5), PoolSpec("early", capacity=1)), ticket_types=steps
    )
    applicants = [partition.registered(event, "early") for _ in range(2)]
    for applicant in applicants:
        partition.submit(commands.Approve(applicant), event)
    tickets = [partition.registration(applicant).items[0] for applicant in applicants]
    assert [(ticket.ticket_type, ticket.price_minor) for ticket in tickets] == [("early", 100), ("std", 100)]


def test_add_ons_are_decided_with_the_approval():
    """The last place goes to whoever is approved first."""
    ticket_types = (make_ticket_type("std"), make_ticket_type("dinner", "dinner", addon_to=()))
    partition, event = create_event_with_approval(
        pools=(PoolSpec("main", capacity=5), PoolSpec("dinner", capacity=1)), ticket_types=ticket_types
    )
    applicants = [partition.registered(event, addons=((0, "dinner"),)) for _ in range(2)]
    for applicant in reversed(applicants):
        partition.submit(commands.Approve(applicant), event)
    addons = [partition.registration(applicant).items[1].addon.status for applicant in applicants]
    assert addons == [AddOnStatus.FULL, AddOnStatus.GIVEN]


def test_registrants_cannot_bypass_approval():
    partition = Partition()
    event = partition.create(
        event_spec(ticket_types=(make_ticket_type("std"), make_ticket_type("press", needs_approval=True)))
    )
    regular, applied, approved = (partition.registered(event, key) for key in ("std", "press", "press"))
    partition.submit(commands.Approve(approved), event)
    for command in (
        commands.Move(regular, ticket_number=1, ticket_type="press"),
        commands.AddTicket(regular, "press"),
        commands.Approve(applied),
        commands.ConfirmHold(applied),
        commands.Transfer(applied, "eve", PAYLOAD),
        commands.Transfer(approved, "eve", PAYLOAD),
        commands.Transfer(approved, "eve", PAYLOAD, ticket_number=3),
    ):
        assert partition.submit(command, event, **AS_REGISTRANT).decision.refusal is not None, command
    assert (
        partition.submit(commands.Transfer(regular, "eve", PAYLOAD), event, **AS_REGISTRANT).decision.refusal
        is None
    )
    assert partition.submit(commands.Transfer(approved, "eve", PAYLOAD), event).decision.refusal is None


def test_guests_are_notified_only_on_approval():
    partition, event = create_event_with_approval()
    for command, expected in (
        (commands.Cancel, [NoticeKind.APPLICATION_WITHDRAWN]),
        (lambda applicant: commands.Decline(applicant, "ann"), [NoticeKind.DECLINED]),
        (commands.Approve, [NoticeKind.CONFIRMED, NoticeKind.TICKET]),
    ):
        applied = partition.register(event, "std", "std", person="ann", guests=(None, "bob"))
        answered = partition.submit(command(applied.decision.subject), event)
        notified = [
            addressee.kind for fact in applied.facts + answered.facts for addressee in addressees(fact)
        ]
        assert notified == [NoticeKind.APPLIED, *expected]


@pytest.mark.parametrize("is_open", [True, False])
def test_ending_an_event_notifies_open_applications_even_if_approval_was_disabled(is_open):
    partition, event = create_event_with_approval()
    applicant = partition.registered(event)
    change_event(partition, event, replace(partition.event(event).spec, needs_approval=False))
    if not is_open:
        partition.submit(commands.Decline(applicant, "ann"), event)
    partition.now_ms = partition.event(event).spec.ends_ms()
    (ended,) = partition.submit(commands.EndEvent(), event).facts
    # `fan_out` returns the kind of bulk notification that a fact triggers, if any.
    assert fan_out(ended) is (NoticeKind.APPLICATION_LAPSED if is_open else None)


def test_open_applications_are_bounded(monkeypatch):
    monkeypatch.setattr(limits, "APPLICATIONS_MAX", 1)
    partition, event = create_event_with_approval()
    applicant = partition.registered(event)
    assert partition.register(event).decision.refusal is Refusal.FULL
    partition.submit(commands.Decline(applicant, "ann"), event)
    assert partition.register(event).decision.refusal is None


def test_approval_is_invalid_for_addons_and_series():
    addon = make_ticket_type("dinner", addon_to=(), needs_approval=True)
    faulty = event_spec(
        ticket_types=(make_ticket_type("std"), addon), needs_approval=True, series=SeriesMembership("srs_1")
    )
    assert {fault.code for fault in check_spec(faulty)} == {"approval_of_addon", "approval_in_series"}


def random_command(random, partition, event):
    registration = random.choice(list(partition.state_of(event).registrations.values()))
    registration_id = registration.id
    ticket_number = random.choice(registration.items).number
    spec = with_capacity(partition.event(event).spec, main=random.randint(2, 9))
    return random.choice(
        [
            *[commands.Approve(registration_id)] * 4,
            commands.Decline(registration_id, registration.person),
            commands.Cancel(registration_id, random.choice([None, ticket_number])),
            commands.Move(registration_id, ticket_number, random.choice(["std", "press"])),
            commands.AddTicket(registration_id, "std"),
            commands.ChooseAddOn(registration_id, ticket_number, "dinner"),
            commands.RecordPayment(registration_id, registration.person, random.choice([100, 5_000])),
            commands.ExpireHold(registration_id, registration.hold_number),
            commands.Transfer(registration_id, "eve", PAYLOAD, random.choice([None, ticket_number])),
            commands.ChangeEvent(spec, partition.event(event).version),
        ]
    )


@pytest.mark.parametrize("seed", range(40))
def test_random_commands_keep_the_capacity_and_money_invariants(seed):
    """Only approval admits an applicant, and it neither oversells nor jumps the waitlist."""
    random = Random(seed)
    partition = Partition()
    journal = JournalSums()
    ticket_types = (
        *PRICED_TICKET_TYPES,
        make_ticket_type("press", needs_approval=True, price_minor=random.choice([0, 900])),
        make_ticket_type("dinner", "dinner", addon_to=(), price_minor=700),
    )
    spec = event_spec(
        pools=(PoolSpec("main", capacity=6), PoolSpec("dinner", capacity=2)),
        ticket_types=ticket_types,
        needs_approval=random.random() < 0.5,
        waitlist=random.choice([None, Waitlist(size=4)]),
        payment=random.choice([ONLINE, ONLINE_OR_TRANSFER]),
    )
    event = partition.create(spec)
    state = partition.state_of(event)
    for step in range(120):
        partition.advance_time(random.choice([1, 60_000]))
        before = dict(state.registrations)
        previous_limits = {key: pool.ceiling for key, pool in state.pools.items()}
        last_in_line = max(
            (order.arrival for order in before.values() if order.status == "waitlisted"), default=0
        )
        if step == 0 or random.random() < 0.3:
            tickets = random.choices(["std", "press"], k=random.randint(1, 2))
            judgement = partition.register(event, *tickets, addons=((0, "dinner"),) * random.randint(0, 1))
        else:
            judgement = partition.submit(random_command(random, partition, event), event)
        for fact in judgement.facts:
            if (after := fact.registration) is None or after.status is RegistrationStatus.REFUSED:
                continue
            journal.add(state.event, fact)
            if after.id in before and before[after.id].status is RegistrationStatus.APPLIED:
                is_admitted = after.status in (*SEATED, RegistrationStatus.WAITLISTED)
                assert is_admitted == (fact.reason == "approved") == (after.approved is True)
                assert after.status is not RegistrationStatus.WAITLISTED or after.arrival > last_in_line
            if after.status in (RegistrationStatus.APPLIED, RegistrationStatus.DECLINED):
                assert after.total_minor() == 0
                assert after.hold_deadline_ms is None
                assert fact.charges == ()
        seated = [order for order in state.registrations.values() if order.status in SEATED]
        occupied_types = [
            ticket.ticket_type for order in seated for ticket in order.items if ticket.has_place
        ]
        for key, pool in state.pools.items():
            assert pool.taken == sum(key in spec.ticket_type(place).pools for place in occupied_types)
            assert pool.taken <= max(pool.capacity, previous_limits[key])
        assert state.counters.open_applications == partition.statuses(event).count("applied")


def test_only_the_organizer_gives_an_approved_person_another_address():
    partition, event = create_event_with_approval()
    registration_id = partition.register(event).facts[0].registration.id
    partition.submit(commands.Approve(registration_id), event)
    correction = commands.Transfer(registration_id, "eve", PAYLOAD, corrects=True)
    assert (
        partition.submit(correction, event, **AS_REGISTRANT).decision.refusal is Refusal.ORGANIZER_MUST_CHANGE
    )
    assert partition.submit(correction, event).decision.refusal is None
