"""Tests of ending a ticket from a chosen day. The course has five days, and costs €100."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from tests.support.domain.account_laws import check_account
from tests.support.domain.partition import Partition, dummy_payload, event_spec, make_ticket_type
from veltrix.domain.commands import (
    Actor,
    CancelDay,
    ChangeEvent,
    CheckIn,
    EndTicket,
    Move,
    MoveDay,
    RecordPayment,
    RefundDay,
)
from veltrix.domain.events.event import Day, PaymentTerms, RefundStep
from veltrix.domain.money.early_end import end_early
from veltrix.domain.money.paid_elsewhere import elsewhere_refund_minor
from veltrix.domain.orders.registration import Arranged, Arrangement, InvoiceWish
from veltrix.domain.outcomes import Refusal
from veltrix.domain.statement import statement_of
from veltrix.domain.values import replace

DAYS = [Day(f"day-{day}", f"2027-05-0{day}T10:00", f"2027-05-0{day}T18:00") for day in range(1, 6)]
SPEC = event_spec(
    50,
    ticket_types=(make_ticket_type("std", price_minor=10_000), make_ticket_type("plus", price_minor=20_000)),
    payment=PaymentTerms(at_door=True),
    refund_steps=(RefundStep(hours=1, percent=50),),
).with_days(DAYS)


class Course:
    def __init__(self, *tickets, paid_minor=0, cancelled=(), **options):
        self.partition = Partition()
        self.event = self.partition.create(SPEC)
        for command in cancelled:
            assert self.partition.submit(command, self.event).decision.refusal is None
        self.partition.advance_time(1)
        self.id = self.partition.registered(self.event, *(tickets or ["std"]), **options)
        if paid_minor:
            assert self.refusal(RecordPayment(self.id, self.order.person, paid_minor)) is None

    @property
    def order(self):
        return self.partition.registration(self.id)

    def refusal(self, command, **options):
        refusal = self.partition.submit(command, self.event, **options).decision.refusal
        check_account(self.partition.event(self.event), self.order)
        return refusal

    def end(self, day, **options):
        return self.refusal(EndTicket(self.id, 1, day), **options)

    def check_in(self, day, number=1):
        self.partition.now_ms = SPEC.day(day).planned_start_ms(SPEC.time_zone)
        return self.refusal(CheckIn(number, 1, "scan", list_key=day))

    def refund_day(self, day):
        self.partition.advance_time(1)
        assert self.refusal(CancelDay(day, refund=True)) is None
        assert self.refusal(RefundDay(self.id, day), actor=Actor.SYSTEM) is None

    def add_day(self, day):
        event = self.partition.event(self.event)
        added = Day(f"day-{day}", f"2027-05-0{day}T10:00", f"2027-05-0{day}T18:00")
        spec = event.spec.with_days([*event.spec.days, added])
        assert self.refusal(ChangeEvent(spec, event.version)) is None

    def sums(self):
        """Return the total, what is due, what is owed, and the fees."""
        statement = statement_of(self.partition.event(self.event), self.order)
        return statement.total_minor, statement.due_minor, statement.owed_minor, self.order.kept_minor()


@pytest.mark.parametrize(
    ("paid_minor", "due_minor", "owed_minor"),
    [(10_000, 0, 6_000), (5_000, 0, 1_000), (1_000, 3_000, 0), (0, 4_000, 0)],
)
def test_only_overpaid_money_is_refunded_whatever_the_refund_terms_say(paid_minor, due_minor, owed_minor):
    course = Course(paid_minor=paid_minor)
    assert course.end("day-3") is None
    assert course.sums() == (4_000, due_minor, owed_minor, 0)


def test_the_corrected_invoice_has_the_new_price_and_period_and_no_fee():
    course = Course(paid_minor=10_000, invoice=InvoiceWish("A-", "en", dummy_payload("cmd_invoice")))
    course.end("day-3")
    first, credit_note, corrected = course.order.invoices
    assert (first.ends, credit_note.cancels, corrected.ends) == (
        DAYS[4].planned_end,
        True,
        DAYS[1].planned_end,
    )
    assert [(line.price_minor, bool(line.kept)) for line in corrected.lines] == [(4_000, False)]


def test_only_the_ended_ticket_loses_its_later_days():
    course = Course("std", "std")
    course.end("day-3")
    assert [ticket.price_minor for ticket in course.order.items] == [4_000, 10_000]
    assert course.check_in("day-2") is None
    assert course.check_in("day-3") is Refusal.NOT_ON_LIST
    assert course.check_in("day-3", number=2) is None


@pytest.mark.parametrize(("day", "total_minor"), [("day-2", 4_000), ("day-5", 6_000)])
@pytest.mark.parametrize("ends_first", [False, True])
def test_no_day_is_refunded_twice(day, total_minor, ends_first):
    course = Course(paid_minor=10_000)
    steps = [lambda: course.refund_day(day), lambda: course.end("day-4")]
    for step in reversed(steps) if ends_first else steps:
        assert step() is None
    assert course.sums() == (total_minor, 0, 10_000 - total_minor, 0)


def test_a_day_cancelled_without_a_refund_can_be_the_first_lost_day():
    course = Course(paid_minor=10_000)
    course.check_in("day-3")
    assert course.refusal(CancelDay("day-4", refund=False)) is None
    assert course.end("day-4") is None
    assert course.sums() == (6_000, 0, 4_000, 0)


@pytest.mark.parametrize(
    ("ends", "total_minor"),
    [
        (["day-7"], 10_000),
        (["day-6"], 8_000),
        (["day-4"], 4_000),
        (["day-2"], 2_000),
        (["day-7", "day-6", "day-4"], 4_000),
    ],
)
def test_a_lost_make_up_day_has_the_share_of_the_day_cancelled_without_a_refund(ends, total_minor):
    """Day 6 makes up for day 2, and day 7 is a gift."""
    course = Course(paid_minor=10_000)
    assert course.refusal(CancelDay("day-2", refund=False)) is None
    course.add_day(6)
    course.add_day(7)
    for day in ends:
        assert course.end(day) is None
    assert course.sums() == (total_minor, 0, 10_000 - total_minor, 0)


def test_a_day_added_after_a_refunded_day_has_no_share():
    course = Course(paid_minor=10_000)
    course.refund_day("day-2")
    course.add_day(6)
    assert course.end("day-6") is None
    assert course.sums() == (8_000, 0, 2_000, 0)


KEYS = [day.key for day in DAYS]
CANCELLATIONS = st.builds(CancelDay, st.sampled_from(KEYS), refund=st.booleans())


@given(
    before_purchase=st.lists(CANCELLATIONS, max_size=1),
    steps=st.lists(CANCELLATIONS | st.sampled_from(KEYS), max_size=7),
    classmates=st.integers(0, 1),
    is_job_late=st.booleans(),
)
@example([], [CancelDay("day-4", refund=False), "day-4", CancelDay("day-4", refund=True)], 0, False)
@example([], [CancelDay("day-2", refund=True), "day-4", CancelDay("day-5", refund=True)], 1, True)
def test_each_bought_day_is_either_charged_or_refunded_once(before_purchase, steps, classmates, is_job_late):
    """A step cancels a day, or is the key of a day from which the first ticket ends."""
    paid_minor = 10_000 * (1 + classmates)
    course = Course(*["std"] * (1 + classmates), paid_minor=paid_minor, cancelled=before_purchase)
    cancelled = {command.day for command in before_purchase}
    bought = set(KEYS) - cancelled
    refunded, lost = set(), set()

    def run_refund_job():
        for key in KEYS:
            assert course.refusal(RefundDay(course.id, key), actor=Actor.SYSTEM) is None

    for step in steps:
        course.partition.advance_time(1)
        if isinstance(step, str):
            keeps_a_lesson = any(key < step for key in bought - cancelled - lost)
            may_end = keeps_a_lesson and step in bought - refunded - lost
            assert course.end(step) is (None if may_end else Refusal.NOT_ON_LIST)
            lost |= {key for key in KEYS if may_end and key >= step}
        elif course.refusal(step) is None and step.day not in cancelled:
            cancelled.add(step.day)
            refunded |= {step.day} if step.refund else set()
        if not is_job_late:
            run_refund_job()
    run_refund_job()
    charged_days = [bought - refunded - lost, *[bought - refunded] * classmates]
    prices = [10_000 * len(days) // len(bought) for days in charged_days]
    assert [ticket.price_minor for ticket in course.order.items] == prices
    assert course.sums() == (sum(prices), 0, paid_minor - sum(prices), 0)


def test_a_ticket_can_end_earlier_still_but_gets_no_day_or_price_back():
    course = Course()
    course.end("day-4")
    assert course.end("day-4") is course.end("day-5") is Refusal.NOT_ON_LIST
    assert course.refusal(Move(course.id, 1, "plus")) is Refusal.UNKNOWN_TICKET
    assert course.end("day-2") is None
    assert course.sums()[0] == 2_000


def test_a_ticket_keeps_its_first_day_and_the_days_that_it_used():
    course = Course()
    assert course.end("day-1") is course.end("day-9") is Refusal.NOT_ON_LIST
    course.check_in("day-3")
    assert course.end("day-2") is course.end("day-3") is Refusal.NOT_ON_LIST
    assert course.end("day-4") is None


def test_the_buyer_cannot_end_a_ticket():
    assert Course().end("day-3", actor=Actor.REGISTRANT, holder=1) is Refusal.ORGANIZER_MUST_CHANGE


def test_the_share_of_a_ticket_paid_elsewhere_is_left_to_the_organizer():
    course = Course()
    paid_elsewhere = Arranged(Arrangement.PAID_ELSEWHERE, covered_minor=10_000)
    order = course.order.with_items(lambda ticket: replace(ticket, price_minor=0, arranged=paid_elsewhere))
    end_early(SPEC, order, order.item(1), DAYS[2])
    assert elsewhere_refund_minor(course.partition.event(course.event), order) == 6_000


def test_a_past_day_can_be_made_up():
    course = Course()
    course.partition.now_ms = SPEC.day("day-2").planned_end_ms(SPEC.time_zone)
    move = MoveDay("day-2", "2027-05-08T10:00", "2027-05-08T18:00")
    assert course.refusal(move) is Refusal.INVALID_CHANGE
    assert course.refusal(replace(move, unattended_before_seq=course.partition.state.next_seq)) is None
