"""Command sequences for rare cases of postponements and donations.

See `rare_decisions.py` for how they are recorded.
"""

from __future__ import annotations

from tests.support.domain.online_payments import FIRST_PAYMENT
from tests.support.domain.partition import Partition
from tests.support.released.invalid_events import TITLE
from tests.support.released.rare_decisions import (
    AS_HOLDER,
    AT_DOOR,
    DAYS,
    ENCRYPTED_PAYLOAD,
    PROVIDER,
    STD,
    VIP,
    Sale,
)
from veltrix.domain import commands, limits
from veltrix.domain.events.event import RefundStep, TaxPart, TicketType, Waitlist
from veltrix.domain.events.programme import ProgrammeItem, SlotRow
from veltrix.domain.values import replace

COURSE = {"days": DAYS, "ends_local": DAYS[-1].ends_local}
PRIVATE_ROOM = ProgrammeItem(
    "11:00", TITLE, slots=SlotRow("lab", 30, 3, 6, ("std",), exclusive=True, min_people=2)
)


def moved_first_day(partition: Partition) -> None:
    """Move a course's start, which offers a full refund, and then bring the start forward."""
    sale = Sale(partition, **COURSE)
    sale.paid_order()
    partition.now_ms = DAYS[0].planned_start_ms("Europe/Berlin") - 7 * limits.DAY_MS
    for date in ("2027-04-30", "2027-04-28"):
        sale.submit(commands.MoveDay("day-1", f"{date}T10:00", f"{date}T18:00"))


def kept_donations(partition: Partition) -> None:
    """Lower a donation, and charge back what the refund terms have kept of another one."""
    gifts = [
        TicketType(f"gift-{amount}", TITLE, pools=(), price_minor=amount, admits=0) for amount in (1000, 2000)
    ]
    sale = Sale(partition, ticket_types=(STD, *gifts), refund_steps=(RefundStep(hours=24, percent=50),))
    lowered, cancelled = sale.paid_order("std", "gift-2000"), sale.order("std", "gift-2000")
    sale.submit(commands.Move(lowered, sale.ticket_number(lowered, 1), "gift-1000"), **AS_HOLDER)
    sale.pay(cancelled, 6000, FIRST_PAYMENT, PROVIDER)
    sale.submit(commands.Cancel(cancelled), **AS_HOLDER)
    payment = sale[cancelled].account.payments[0].id
    for amount_minor in (6000, 0):
        amounts = {"withdrawn_minor": amount_minor, "offset_minor": amount_minor}
        sale.submit(commands.RecordDispute(cancelled, payment, **amounts, is_lost=amount_minor > 0))


def holds_without_a_date(partition: Partition) -> None:
    """Let a nearly paid hold and one with an unassigned payment expire after the abandoned date."""
    sale = Sale(partition)
    nearly_paid, questioned, upgraded = sale.order(), sale.order(), sale.paid_order()
    sale.pay(nearly_paid, 3990)
    sale.submit(commands.QuestionPayment(questioned, "question-1"))
    sale.change(postponed_ms=partition.now_ms)
    partition.now_ms = DAYS[-1].planned_start_ms("Europe/Berlin")
    for order in (nearly_paid, questioned):
        sale.expire(order)
    sale.submit(commands.Move(upgraded, sale.ticket_number(upgraded), VIP.key))
    sale.submit(commands.IssueInvoice(upgraded, "INV", "en", ENCRYPTED_PAYLOAD))


def corrected_slots_and_splits(partition: Partition) -> None:
    """Extend a day by its slots and take that back, correct a VAT split, and add to a private group."""
    late = ProgrammeItem("17:30", TITLE, slots=SlotRow("tour", 30, 1, 6, ("std",), day="day-1"))
    course = Sale(partition, programme=(late,), **COURSE)
    for time in ("19:00", "17:00"):
        course.change(programme=(replace(late, time=time),))
    dinner = Sale(partition, ticket_types=(replace(STD, tax_bp=1900),))
    dinner.paid_order()
    dinner.change(ticket_types=(replace(STD, tax_bp=1900, tax_parts=(TaxPart(TITLE, 1000, 700),)),))
    room = Sale(partition, programme=(PRIVATE_ROOM,))
    group = room.order("std", "std", slots=("lab/1",) * 2, payment=AT_DOOR)
    allowance = commands.Allowance(person=room[group].person, companions=5)
    for slot in ("lab/1", "lab/2"):
        room.submit(commands.AddTicket(group, "std", slot=slot, allowance=allowance), **AS_HOLDER)


def paused_waitlist_for_a_slot(partition: Partition) -> None:
    """Free a slot for which a party waits after the sale has closed, and let another buyer ask for it."""
    tour = ProgrammeItem("11:00", TITLE, slots=SlotRow("tour", 30, 2, 1, ("std",)))
    sale = Sale(partition, programme=(tour,), waitlist=Waitlist(size=5))
    first, other, _ = (sale.order(slots=(slot,), payment=AT_DOOR) for slot in ("tour/1", "tour/2", "tour/1"))
    sale.submit(commands.CloseEvent())
    sale.submit(commands.Cancel(first))
    sale.submit(commands.Move(other, sale.ticket_number(other), "std", slot="tour/1"), **AS_HOLDER)


SCENARIOS = (
    moved_first_day,
    kept_donations,
    holds_without_a_date,
    corrected_slots_and_splits,
    paused_waitlist_for_a_slot,
)
