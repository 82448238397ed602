"""Tests that rebooking to another occurrence of a series preserves amounts, fees and payers.

Rebooking holds seats at the new occurrence, sends `LeaveOccurrence` for the old registration, and then
`JoinOccurrence` for the new one. In between, the accounting journal shows the money as in transit. Money is
"undecided" while the organizer has yet to choose between refunding it and keeping it as a fee.

Commands go to an in-memory `Partition`, which returns a decision and its facts. Amounts (`_minor`) are in
cents.
"""

import pytest
from msgspec import UNSET

from tests.support.domain.account_laws import JournalSums
from tests.support.domain.conference import registration_after, submit_as_buyer
from tests.support.domain.partition import Partition, dummy_payload, event_spec, make_ticket_type
from tests.support.domain.recorded import recorded_orders, recorded_partition
from veltrix.domain import commands
from veltrix.domain.accounts.account import MoneySource, RefundStatus
from veltrix.domain.commands import Actor
from veltrix.domain.decider import judge
from veltrix.domain.events.event import OnlinePayment, PaymentTerms, RefundStep
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.money.orders import order_of
from veltrix.domain.notices import addressees
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.domain.outcomes import Refusal
from veltrix.domain.statement import if_rebooked, statement_of
from veltrix.domain.values import replace

EVENING = event_spec(
    ticket_types=(
        make_ticket_type("std", price_minor=4_000),
        make_ticket_type("meal", price_minor=1_500, addon_to=()),
    ),
    payment=PaymentTerms(online=OnlinePayment()),
    tickets_per_registration=4,
    # Buyers may transfer and cancel their tickets.
    passing_on=True,
    returning=True,
)


class RebookingScenario:
    """Two occurrences, and a registration for two tickets at the first. A `recording` begins with these."""

    def __init__(self, recording=None, **terms):
        self.recording, self.new = recording, ""
        if recording:
            self.partition, (old,) = recorded_orders(recording)
            (self.first, self.second), self.old = self.partition.state.events, old.id
        else:
            self.partition = Partition()
            self.first, self.second = (
                self.partition.create(replace(EVENING, slug=slug, **terms)) for slug in "ab"
            )
            self.old = self.partition.registered(self.first, "std", "std", person="ada")

    def get(self, registration):
        return self.partition.registration(registration)

    def submit(self, command, **envelope):
        """Submit a command as the system, and return the judgement."""
        return self.partition.submit(
            command, self.get(command.registration).event, actor=Actor.SYSTEM, **envelope
        )

    def pay(self, amount_minor, reference="card"):
        """Record an online payment for the old registration."""
        person = self.get(self.old).person
        self.submit(commands.RecordPayment(self.old, person, amount_minor, reference, MoneySource.PROVIDER))

    def cancel_ticket(self, registration, number):
        judgement = submit_as_buyer(
            self.partition, self.get(registration), commands.Cancel(registration, number)
        )
        assert judgement.decision.refusal is None

    def refund(self, amount_minor, status):
        """Begin a refund of the only payment and advance it to `status`."""
        (line,) = self.statement(self.old).payments
        refund = amount_minor, MoneySource.PROVIDER, "card"
        assert self.submit(commands.BeginRefund(self.old, "ada", "ref_1", *refund, (line.payment.id,))).facts
        self.submit(commands.EndRefund(self.old, "ada", "ref_1", status, *refund))

    def leave(self, **envelope):
        """Hold the same seats at the second occurrence, and leave the first."""
        old = self.get(self.old)
        addons = tuple(
            commands.ChosenAddOn(ticket_number=0, ticket_type=ticket.ticket_type)
            for ticket in old.active_tickets()
            if ticket.addon
        )
        command = commands.Register(
            old.person, dummy_payload("cmd_new"), ("std",) * len(old.tickets()), 1,
            addons=addons or UNSET, booking="bok_1", order=order_of(old),
        )  # fmt: skip
        self.new = registration_after(self.partition.submit(command, self.second)).id
        return self.submit(
            commands.LeaveOccurrence(old.id, old.person, self.new, self.ticket_numbers(self.old)), **envelope
        )

    def join(self, *, confirm=True):
        """Join the second occurrence, and assert that the journal has no money left in transit."""
        handover = self.get(self.old).account.rebooked
        new = self.get(self.new)
        judgement = self.submit(
            commands.JoinOccurrence(new.id, new.person, self.ticket_numbers(new.id), handover, confirm)
        )
        sums = JournalSums()
        replayed = recorded_partition(self.recording, sums.add) if self.recording else Partition()
        for offset, (envelope, at_ms) in enumerate(self.partition.log, replayed.state.next_offset):
            for fact in judge(replayed.state, envelope, offset, at_ms).facts:
                if fact.registration is not None:
                    sums.add(replayed.event(fact.event), fact)
        assert not any(sums.transit.values())
        return judgement

    def ticket_numbers(self, registration):
        """Return the numbers of the active tickets."""
        return tuple(ticket.number for ticket in self.get(registration).active_tickets())

    def statement(self, registration):
        stored = self.get(registration)
        return statement_of(self.partition.event(stored.event), stored)


def paid_with_a_returned_ticket(*refund_steps):
    scenario = RebookingScenario(refund_steps=refund_steps)
    scenario.pay(8_000)
    scenario.cancel_ticket(scenario.old, 2)
    return scenario


@pytest.mark.parametrize(
    ("begin", "expected"),
    [
        (lambda: paid_with_a_returned_ticket(RefundStep(hours=24, percent=50)), (2_000, 2_000, 0)),
        (lambda: RebookingScenario("returned-with-fee"), (2_000, 2_000, 0)),
        (paid_with_a_returned_ticket, (0, 0, 4_000)),
        (lambda: RebookingScenario("returned-without-terms"), (0, 0, 4_000)),
    ],
)
def test_fees_refunds_and_undecided_money_stay_on_the_old_registration(begin, expected):
    """The recordings hold the same orders without an account."""
    scenario = begin()
    scenario.leave()
    scenario.join()
    old, new = scenario.statement(scenario.old), scenario.statement(scenario.new)
    assert (old.fee_minor, old.owed_minor, old.undecided_minor) == expected
    assert (new.total_minor, new.paid_minor, new.refundable_minor) == (4_000, 4_000, 0)
    assert order_of(scenario.get(scenario.new)) == order_of(scenario.get(scenario.old))


@pytest.mark.parametrize("status", [RefundStatus.SENDING, RefundStatus.FAILED])
def test_pending_or_failed_refund_is_unchanged_by_rebooking(status):
    scenario = RebookingScenario(refund_steps=(RefundStep(hours=24, percent=100),))
    scenario.pay(8_000)
    scenario.cancel_ticket(scenario.old, 2)
    scenario.refund(4_000, status)
    scenario.leave()
    scenario.join()
    (line,) = scenario.statement(scenario.old).payments
    assert (line.sending_minor, line.failed_minor) == (
        (4_000, 0) if status is RefundStatus.SENDING else (0, 4_000)
    )
    assert scenario.statement(scenario.new).balance_minor == 0


@pytest.mark.parametrize(
    ("status", "moved_minor"),
    [(None, 8_000), (RefundStatus.FAILED, 8_000), (RefundStatus.SENDING, 0), (RefundStatus.SENT, 0)],
)
def test_payment_for_a_cancelled_occurrence_is_carried_over_unless_refunded(status, moved_minor):
    scenario = RebookingScenario()
    scenario.pay(8_000)
    scenario.partition.submit(commands.CancelEvent(), scenario.first)
    scenario.submit(commands.ReturnMoney(scenario.old))
    if status is not None:
        scenario.refund(8_000, status)
    preview = if_rebooked(scenario.partition.event(scenario.first), scenario.get(scenario.old))
    scenario.leave()
    (fact,) = scenario.join(confirm=False).facts
    assert sum(funds.amount_minor for funds in preview.funds) == moved_minor
    assert scenario.statement(scenario.old).owed_minor == 0
    assert scenario.statement(scenario.new).due_minor == 8_000 - moved_minor
    assert [notice.kind for notice in addressees(fact)] == [
        NoticeKind.CONFIRMED if moved_minor else NoticeKind.HELD
    ]


def test_each_ticket_and_addon_keeps_its_payer():
    """The meal that a new holder added is refunded to him, not to the buyer of the tickets."""
    scenario = RebookingScenario(refund_steps=(RefundStep(hours=24, percent=100),))
    scenario.pay(8_000, "ada's card")
    scenario.submit(commands.Transfer(scenario.old, "bob", dummy_payload("cmd_bob")))
    scenario.submit(commands.ChooseAddOn(scenario.old, ticket_number=1, ticket_type="meal"))
    scenario.pay(1_500, "bob's card")
    scenario.leave()
    scenario.join()
    scenario.cancel_ticket(scenario.new, 3)
    assert [
        (line.payment.reference, line.by_previous_holder, line.owed_minor)
        for line in scenario.statement(scenario.new).payments
    ] == [("ada's card", True, 0), ("bob's card", False, 1_500)]


def test_nothing_stays_charged_once_all_undecided_money_is_reversed():
    """Payments are reversed by stored rebooking jobs, and by organizers after a mistake."""
    scenario = RebookingScenario()
    scenario.pay(8_000)
    submit_as_buyer(scenario.partition, scenario.get(scenario.old), commands.Cancel(scenario.old))
    assert scenario.statement(scenario.old).undecided_minor == 8_000
    (fact,) = scenario.submit(
        commands.ReversePayment(scenario.old, "ada", amount_minor=8_000, source=MoneySource.PROVIDER)
    ).facts
    assert (fact.registration.account.charges, sum(row.amount_minor for row in fact.charges)) == ((), -8_000)


def test_price_reduction_is_carried_over():
    scenario = RebookingScenario()
    scenario.pay(8_000)
    scenario.submit(commands.ReturnMoney(scenario.old, percent=25))
    scenario.leave()
    scenario.join()
    assert scenario.statement(scenario.old).owed_minor == 2_000
    assert scenario.statement(scenario.new).total_minor == 6_000


@pytest.mark.parametrize("end", ["expiry", "cancelled event"])
def test_payment_is_carried_over_to_an_expired_hold_or_cancelled_occurrence(end):
    scenario = RebookingScenario()
    scenario.pay(8_000)
    scenario.leave()
    if end == "expiry":
        scenario.partition.advance_time(24 * 3600)
        assert scenario.submit(commands.ExpireHold(scenario.new, hold_number=1)).facts
    else:
        scenario.partition.submit(commands.CancelEvent(), scenario.second)
    is_confirmed = registration_after(scenario.join()).status is RegistrationStatus.CONFIRMED
    assert (scenario.statement(scenario.new).paid_minor, is_confirmed) == (8_000, end == "expiry")


def test_leaving_requires_the_current_holder_and_succeeds_only_once():
    """The transfer to Bob raises the holder version from 1 to 2, which invalidates Ada's link."""
    scenario = RebookingScenario()
    scenario.pay(8_000)
    scenario.submit(commands.Transfer(scenario.old, "bob", dummy_payload("cmd_bob")))
    scenario.partition.submit(commands.CancelEvent(), scenario.first)
    assert scenario.leave(holder=1).decision.refusal is Refusal.LINK_REPLACED
    assert (
        scenario.submit(commands.LeaveOccurrence(scenario.old, "bob", "reg_2", (1,))).decision.refusal
        is Refusal.VERSION_CONFLICT
    )
    assert scenario.leave(holder=2).decision.refusal is None
    assert scenario.leave(holder=2).decision.refusal is Refusal.ORGANIZER_MUST_CHANGE
