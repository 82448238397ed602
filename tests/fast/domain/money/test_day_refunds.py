"""Tests that an order's amounts after a day is cancelled do not depend on when the refund job runs.

Cancelling one day of a multi-day event (`CancelDay`) lowers each ticket's price by that day's share. A
background job applies this to one order at a time (`RefundDay`), so other commands can arrive first. Commands
go to an in-memory `Partition`, which returns a decision and its facts. Amounts (`_minor`) are in cents.
"""

from hypothesis import example, given, settings
from hypothesis import strategies as st

from tests.support.domain.account_laws import check_account
from tests.support.domain.partition import (
    Partition,
    dummy_payload,
    event_spec,
    make_ticket_type,
    text,
)
from tests.support.domain.refunds import statement
from veltrix.domain.commands import (
    Actor,
    AddTicket,
    Approve,
    Cancel,
    CancelDay,
    ChooseAddOn,
    Decline,
    Move,
    RecordPayment,
    RefundDay,
    Transfer,
)
from veltrix.domain.events.event import CheckInList, Day, PaymentTerms, RefundStep
from veltrix.domain.facts import DAY_REFUND, FactKind
from veltrix.domain.notices import is_in_fan_out
from veltrix.domain.outcomes import Refusal
from veltrix.domain.values import replace

DAYS = [Day(f"day-{day}", f"2027-05-0{day}T10:00", f"2027-05-0{day}T18:00") for day in range(1, 6)]
PRICES = {"free": 0, "std": 9_000, "full": 10_000, "best": 20_001}
# The check-in lists of days 4 and 5 admit only these ticket types, so `std` covers days 1 to 3.
TYPES_VALID_ON_ALL_DAYS = ("free", "full", "best", "workshop")
SPEC = event_spec(
    50,
    ticket_types=(
        *(make_ticket_type(key, price_minor=price) for key, price in PRICES.items()),
        make_ticket_type("workshop", price_minor=500, addon_to=tuple(PRICES)),
    ),
    payment=PaymentTerms(at_door=True),
    refund_steps=(RefundStep(hours=1, percent=50),),
    check_in_lists=tuple(
        CheckInList(day.key, text(day.key), ticket_types=TYPES_VALID_ON_ALL_DAYS) for day in DAYS[3:]
    ),
).with_days(DAYS)
TICKET_TYPES, INDEX = st.sampled_from(list(PRICES)), st.integers(0, 2)
ACTORS = st.sampled_from([Actor.ORGANIZER, Actor.REGISTRANT])
STEPS = st.one_of(
    st.tuples(st.just("cancel_day"), st.sampled_from(["day-2", "day-4", "day-5"])),
    st.tuples(st.just("move"), INDEX, TICKET_TYPES, ACTORS),
    st.tuples(st.just("add"), TICKET_TYPES),
    st.tuples(st.just("workshop"), INDEX),
    st.tuples(st.just("cancel"), INDEX, ACTORS),
    st.tuples(st.just("transfer"), INDEX),
)


def run_steps(tickets, steps, job_after):
    """Run the steps on a new order and return its prices and sums.

    The order is paid in full before each step, unless a day was just cancelled. Pending refund jobs run after
    the steps whose indexes are in `job_after`, and after the last step.
    """
    partition = Partition()
    pending_refund_days = []
    event = partition.create(SPEC)
    order = partition.registration(partition.registered(event, *tickets))
    for number, step in enumerate(steps):
        follows_day_cancellation = number > 0 and steps[number - 1][0] == "cancel_day"
        if not follows_day_cancellation and (due_minor := statement(partition, order).due_minor):
            partition.submit(RecordPayment(order.id, order.person, due_minor), event)
        partition.advance_time(1)
        # Repeat the ticket numbers so that every index from 0 to 2 is valid.
        ticket_numbers = [ticket.number for ticket in partition.registration(order.id).tickets()] * 3 or [
            0
        ] * 3
        match step:
            case "cancel_day", day if not partition.event(event).spec.day(day).cancelled:
                assert partition.submit(CancelDay(day, refund=True), event).decision.refusal is None
                pending_refund_days.append(day)
            case "move", index, key, actor:
                partition.submit(Move(order.id, ticket_numbers[index], key), event, actor=actor, holder=1)
            case "add", key:
                partition.submit(AddTicket(order.id, key), event)
            case "workshop", index:
                partition.submit(ChooseAddOn(order.id, ticket_numbers[index], "workshop"), event)
            case "cancel", index, actor:
                partition.submit(Cancel(order.id, ticket_numbers[index]), event, actor=actor, holder=1)
            case "transfer", index:
                transfer = Transfer(
                    order.id, f"friend{number}", dummy_payload(f"cmd_{number}"), ticket_numbers[index]
                )
                partition.submit(transfer, event)
        while pending_refund_days and (number in job_after or number == len(steps) - 1):
            partition.submit(RefundDay(order.id, pending_refund_days.pop(0)), event, actor=Actor.SYSTEM)
    prices, sums = [], []
    for registration in partition.state.events[event].registrations.values():
        check_account(partition.event(event), registration)
        prices += [(ticket.ticket_type, ticket.price_minor) for ticket in registration.active_tickets()]
        money = statement(partition, registration)
        sums.append((money.total_minor, money.due_minor, money.owed_minor, money.undecided_minor))
    return prices, sums


CANCEL_DAY_4, CHANGE_TO_FULL = ("cancel_day", "day-4"), ("move", 0, "full", Actor.ORGANIZER)


@settings(max_examples=100, deadline=None)
@given(
    st.lists(TICKET_TYPES, min_size=1, max_size=3), st.lists(STEPS, max_size=5), st.sets(st.integers(0, 3))
)
@example(["std"], [CANCEL_DAY_4, CHANGE_TO_FULL], set())
@example(["free"], [CANCEL_DAY_4, CHANGE_TO_FULL], set())
@example(["full"], [CANCEL_DAY_4, ("add", "full")], set())
@example(["std"], [CANCEL_DAY_4, ("workshop", 0)], set())
@example(["full", "std"], [CANCEL_DAY_4, ("move", 1, "full", Actor.REGISTRANT)], set())
@example(["full", "full"], [CANCEL_DAY_4, ("cancel", 0, Actor.ORGANIZER)], set())
def test_timing_of_the_refund_job_changes_no_amount(tickets, steps, job_after):
    steps = [CANCEL_DAY_4, *steps] if CANCEL_DAY_4 not in steps else steps
    assert run_steps(tickets, steps, job_after) == run_steps(tickets, steps, range(len(steps)))


def test_command_before_the_job_applies_pending_day_refunds_first():
    """Each day has its own fact, even if the command is refused, and the job finds nothing left to do."""
    partition = Partition()
    event = partition.create(SPEC)
    order, other = (partition.registered(event, "full", "full") for _ in range(2))
    for day in "day-4", "day-2":
        partition.advance_time(1)
        partition.submit(CancelDay(day, refund=True), event)
    cancelled = partition.submit(Cancel(order), event)
    refused = partition.submit(Cancel(other, ticket_number=99), event)
    assert [fact.reason for fact in cancelled.facts] == [DAY_REFUND, DAY_REFUND, None]
    # `own_seq` identifies the fact of the command itself, as opposed to the pending refunds.
    cancellation_fact = cancelled.facts[cancelled.decision.own_seq - cancelled.decision.first_seq]
    assert cancellation_fact.kind is FactKind.REGISTRATION_CANCELLED
    assert (refused.decision.refusal, refused.decision.own_seq) == (Refusal.UNKNOWN_TICKET, None)
    days = [fact.registration.payment.refunded_days for fact in refused.facts]
    assert days == [("day-4",), ("day-4", "day-2")]
    assert not partition.submit(RefundDay(other, "day-4"), event, actor=Actor.SYSTEM).facts


def test_changing_the_ticket_type_deducts_a_refunded_day_exactly_once():
    """A `full` ticket costs 10,000 cents for five days, so each cancelled day deducts 2,000."""
    for initial_type in PRICES:
        assert run_steps([initial_type], [CANCEL_DAY_4, CHANGE_TO_FULL], job_after={0})[0] == [
            ("full", 8_000)
        ]
        assert run_steps(
            [initial_type], [CANCEL_DAY_4, CHANGE_TO_FULL, ("cancel_day", "day-2")], job_after={0}
        )[0] == [("full", 6_000)]


@given(first=TICKET_TYPES, second=TICKET_TYPES, adds=st.booleans())
@example(first="free", second="full", adds=False)
@example(first="free", second="full", adds=True)
def test_later_ticket_change_does_not_affect_the_cancelled_day_fan_out(first, second, adds):
    """The fan-out, which notifies all attendees, may read the order only after the change."""
    partition = Partition()
    event = partition.create(SPEC)
    order = partition.registration(partition.registered(event, first))
    partition.advance_time(1)
    cancelled = partition.submit(CancelDay("day-2", refund=True), event).facts[0]
    partition.submit(
        AddTicket(order.id, second) if adds else Move(order.id, order.items[0].number, second), event
    )
    assert is_in_fan_out(cancelled, partition.registration(order.id)) is (first == "free")


@given(TICKET_TYPES, st.lists(st.sampled_from(["day-2", "day-4", "day-5"]), min_size=1, unique=True))
@example("full", ["day-4"])
def test_an_application_costs_the_same_if_it_was_declined_meanwhile(ticket, days):
    """The job skips a declined application, so its approval takes the days off."""
    partition = Partition()
    event = partition.create(replace(SPEC, needs_approval=True))
    waiting, declined = (partition.registration(partition.registered(event, ticket)) for _ in range(2))
    assert partition.submit(Decline(declined.id, declined.person), event).decision.refusal is None
    for day in days:
        partition.advance_time(1)
        partition.submit(CancelDay(day, refund=True), event)
    for order in waiting, declined:
        assert partition.submit(Approve(order.id, order.person), event).decision.refusal is None
    first, second = (partition.registration(order.id) for order in (waiting, declined))
    assert second.total_minor() == first.total_minor()
    check_account(partition.event(event), second)


def test_a_declined_application_for_a_cancelled_day_is_not_approved():
    """The applicant would otherwise be charged for a day that does not take place."""
    partition = Partition()
    tickets = (
        *SPEC.ticket_types,
        replace(make_ticket_type("second", price_minor=3_000), valid_days=("day-2",)),
    )
    event = partition.create(replace(SPEC, needs_approval=True, ticket_types=tickets))
    order = partition.registration(partition.registered(event, "second"))
    partition.submit(Decline(order.id, order.person), event)
    partition.submit(CancelDay("day-2", refund=False), event)
    decision = partition.submit(Approve(order.id, order.person), event).decision
    assert decision.refusal is Refusal.TICKET_TYPE_NOT_ON_SALE
