"""Sets the cancellation fees of tickets, by the refund terms or by the organizer's decision.

Ada cancels a paid €40 ticket. If the terms refund 75%, its fee (`Ticket.kept_minor`) becomes €10; a fee of 0
means a full refund. Without terms, the fee stays `UNSET` and her money is "undecided", until the organizer
refunds it (`waive_undecided`) or keeps it (`retain_undecided`). A fee never exceeds the money paid.
The retained part of a donation is decided in the same way, but `allocation.py` charges it as a donation.

The functions get a registration `before` and `after` a change, such as cancelling the tickets with these
`numbers`, and modify the tickets of `after`. The caller then runs `allocation.settle`, which sorts the money
paid into pots to match: €10 into `Pot.FEE`, and €30 into `Pot.OWED`. Partial refunds skip the items whose
numbers are in `spared`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Set
from copy import copy
from itertools import takewhile

from msgspec import UNSET

from veltrix.domain.accounts.account import Pot
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.money.allocation import bookkeeper_of, is_charged, is_undecided, retainable_minor, settle
from veltrix.domain.money.bookkeeper import position_of
from veltrix.domain.money.day_refunds import bought_days, price_excluding_days
from veltrix.domain.money.refunds import (
    cancellation_refund_percent,
    may_return,
    refund_minor,
    ticket_refund_minor,
)
from veltrix.domain.money.repricing import reprice_after_return
from veltrix.domain.money.returns import (
    ReturnedBy,
    ReturnVerdict,
    donated_funds,
    donations_of_others,
    is_confirmed_ticket,
    used_items,
)
from veltrix.domain.orders.registration import SEATED, Registration, RegistrationStatus
from veltrix.domain.slots.cancelled_days import tickets_on_refunded_days
from veltrix.domain.slots.schedule import (
    closed_slots,
    is_attended,
    slot_entry,
    stranded_tickets,
    tickets_in_slots,
)
from veltrix.domain.values import replace


def apply_return(event: Event, before: Registration, after: Registration, verdict: ReturnVerdict) -> set[int]:
    """Cancel the verdict's items, and set their fees or promised refunds. The last item ends the order.

    Returns the numbers of the items to which the refund terms were applied.
    """
    numbers = verdict.numbers
    if all(item.number in numbers for item in before.tickets_and_donations()):
        after.status, after.hold_deadline_ms = RegistrationStatus.CANCELLED, None
    else:
        after.items = tuple(
            replace(item, active=False) if item.number in numbers else item for item in after.items
        )
    # The terms apply neither to cancelled times nor to items that are left to the organizer (`unpromised`).
    numbers = _waive_fees_for_cancelled_times(event, before, after, numbers).difference(verdict.unpromised)
    if verdict.by is not ReturnedBy.ORGANIZER:
        _charge_cancellation_fees(event, before, after, numbers, verdict.percents)
    elif before.payment:
        _promise_refunds(after, numbers, verdict.percents)
    return numbers


def _waive_fees_for_cancelled_times(
    event: Event, before: Registration, after: Registration, numbers: Set[int]
) -> set[int]:
    """Refund in full the cancelled tickets whose slots or days do not take place, whatever the terms say.
    Returns the numbers of the other cancelled tickets."""
    spec = event.spec
    # A ticket is stranded if it is valid only for time slots, and its last slot was cancelled.
    in_closed_slots = tickets_in_slots(before, closed_slots(spec, before)) | stranded_tickets(spec, before)
    affected_numbers = numbers & (in_closed_slots | tickets_on_refunded_days(spec, before))
    if affected_numbers:
        affected = [ticket for ticket in before.items if ticket.number in affected_numbers]
        set_fees(after, {ticket.number: 0 for ticket in affected if ticket.price_minor})
    return set(numbers - affected_numbers)


def _charge_cancellation_fees(
    event: Event,
    before: Registration,
    after: Registration,
    numbers: Set[int],
    percents: Mapping[int, int],
) -> None:
    """Charge the fees of the refund terms for tickets that their holder cancels. Without terms, the organizer
    decides later. The other tickets may lose a quantity discount."""
    before = reprice_after_return(event, before, after, numbers)
    numbers = numbers & percents.keys()
    if not numbers or after.payment is UNSET:
        return
    cancelled = [ticket for ticket in before.items if ticket.number in numbers and ticket.price_minor]
    # First find out how much would be refunded without fees. The fees can take at most that amount.
    set_fees(after, {ticket.number: 0 for ticket in cancelled})
    released_minor = _released_minor(event, after)
    # A donation's money pays no ticket's fee, and a ticket's money pays no donation.
    donations = [item for item in cancelled if item.donation]
    tickets = [item for item in cancelled if item not in donations]
    paid_minor = sum(part.amount_minor for part in donated_funds(before) if part.ticket_number in numbers)
    donated_minor = min(released_minor, paid_minor) if donations else 0
    fees = {}
    for items, limit_minor in ((donations, donated_minor), (tickets, released_minor - donated_minor)):
        available_minor = limit_minor
        for item in items:
            if is_confirmed_ticket(before, item):
                fee_minor = item.price_minor - ticket_refund_minor(item, percents[item.number])
                fees[item.number] = min(available_minor, fee_minor)
                available_minor -= fees[item.number]
    set_fees(after, fees)


def _promise_refunds(after: Registration, numbers: Set[int], percents: Mapping[int, int]) -> None:
    """Promise the refund that the terms give, for tickets that the organizer cancels.

    The organizer decides about the rest of the price later.
    """
    tickets = list(after.items)
    for index, ticket in enumerate(tickets):
        percent = percents.get(ticket.number)
        if percent and ticket.number in numbers and is_undecided(after, ticket):
            promised_minor = ticket_refund_minor(ticket, percent)
            if promised_minor == ticket.price_minor:  # a full refund leaves nothing to decide
                tickets[index] = replace(ticket, kept_minor=0)
            else:
                tickets[index] = replace(ticket, promised_minor=promised_minor)
    after.items = tuple(tickets)


def charge_downgrade_fee(
    event: Event, before: Registration, after: Registration, number: int, now_ms: int
) -> None:
    """Apply the refund terms to the price difference when a holder changes to a cheaper ticket type.

    Otherwise a downgrade would avoid the cancellation fee. From €40 to €20 at a 75% refund, the fee is €5.
    """
    old_ticket = next(ticket for ticket in before.items if ticket.number == number)
    new_ticket = next(ticket for ticket in after.items if ticket.number == number)
    difference_minor = old_ticket.price_minor - new_ticket.price_minor
    if difference_minor <= 0 or old_ticket.donation or not is_confirmed_ticket(before, old_ticket):
        return
    percent: int | None = 0  # nothing is refunded unless the ticket may be returned
    spec = event.spec
    if may_return(spec, before, now_ms, old_ticket):
        percent = cancellation_refund_percent(spec, before, now_ms, old_ticket)
    if percent and number in used_items(before) | donations_of_others(before):
        percent = None  # the organizer decides
    retained_minor = difference_minor - refund_minor(difference_minor, percent or 0, old_ticket.currency)
    retained_minor = min(retained_minor, _released_minor(event, after))
    if not retained_minor:
        return
    if percent is None:
        # Without refund terms, the amount is recorded as undecided instead of as a fee.
        new_ticket = replace(new_ticket, downgrade_minor=(new_ticket.downgrade_minor or 0) + retained_minor)
    else:
        new_ticket = replace(
            new_ticket, downgrade_fee_minor=(new_ticket.downgrade_fee_minor or 0) + retained_minor
        )
    after.items = tuple(new_ticket if ticket.number == number else ticket for ticket in after.items)


def waive_undecided(event: Event, after: Registration) -> None:
    """Waive all undecided fees. For a cancelled event, that includes the tickets that are still charged."""
    is_event_cancelled = event.status is EventStatus.CANCELLED
    waived = [
        ticket.number
        for ticket in after.items
        if is_undecided(after, ticket)
        or (is_event_cancelled and ticket.price_minor and is_charged(after, ticket))
    ]
    after.items = tuple(replace(ticket, downgrade_minor=UNSET) for ticket in after.items)
    set_fees(after, dict.fromkeys(waived, 0))


def retain_undecided(after: Registration) -> None:
    """Retain all undecided money as fees.

    A payment that arrived after the cancellation belongs to no ticket, and is listed under number 0. It fills
    up what each ticket may retain, last ticket first. A ticket's amount then becomes a downgrade fee, up to
    its undecided price difference (`downgrade_minor`), and the rest becomes its cancellation fee.
    """
    undecided_by_ticket = Counter[int]()
    all_funds = () if after.account is UNSET else after.account.funds
    for funds in all_funds:
        if funds.pot is Pot.UNDECIDED:
            undecided_by_ticket[funds.ticket_number] += funds.amount_minor
    tickets = list(after.items)
    for index, ticket in reversed(list(enumerate(tickets))):
        late_minor = min(
            undecided_by_ticket[0], retainable_minor(after, ticket) - undecided_by_ticket[ticket.number]
        )
        undecided_by_ticket[0] -= late_minor
        fee_minor = undecided_by_ticket[ticket.number] + late_minor
        if not fee_minor:
            continue
        downgrade_part_minor = min(fee_minor, ticket.downgrade_minor or 0)
        tickets[index] = replace(
            ticket,
            kept_minor=fee_minor - downgrade_part_minor if is_undecided(after, ticket) else ticket.kept_minor,
            downgrade_minor=UNSET,
            downgrade_fee_minor=((ticket.downgrade_fee_minor or 0) + downgrade_part_minor) or UNSET,
        )
    after.items = tuple(tickets)


def retain_prices(event: Event, after: Registration, spared: Set[int]) -> None:
    """Retain what was paid for the tickets of a cancelled event as fees, except for promised refunds."""
    paid_by_ticket = Counter[int]()
    for funds in after.account.funds if after.account else ():
        if funds.pot is Pot.PRICE:
            paid_by_ticket[funds.ticket_number] += funds.amount_minor
    spec = event.spec
    fees = {}
    for ticket in after.items:
        if paid_by_ticket[ticket.number] and is_charged(after, ticket) and ticket.number not in spared:
            percent = cancellation_refund_percent(spec, after, event.changed_ms, ticket) or 0
            highest_fee_minor = ticket.price_minor - ticket_refund_minor(ticket, percent)
            fees[ticket.number] = min(paid_by_ticket[ticket.number], highest_fee_minor)
    set_fees(after, fees)


def reduce_prices(after: Registration, percent: int, spared: Set[int]) -> None:
    """Take a percentage off the price of the confirmed tickets. They stay valid."""
    tickets = list(after.items)
    for index, ticket in enumerate(tickets):
        if is_confirmed_ticket(after, ticket) and ticket.number not in spared:
            reduction_minor = refund_minor(ticket.price_minor, percent, ticket.currency)
            tickets[index] = replace(ticket, price_minor=ticket.price_minor - reduction_minor)
    after.items = tuple(tickets)


def refund_part(after: Registration, percent: int, spared: Set[int]) -> None:
    """Mark a percentage of each ticket's price as owed at a cancelled event, up to the money still held."""
    books = bookkeeper_of(after)
    fees = {}
    for ticket in after.items:
        if after.status not in SEATED or not ticket.has_place or ticket.number in spared:
            continue
        amount_minor = refund_minor(ticket.price_minor, percent, ticket.currency)
        if ticket.kept_minor:
            fees[ticket.number] = max(0, ticket.kept_minor - amount_minor)
        price_positions = [
            position
            for position in books.refundable()
            if (position.ticket_number, position.pot) == (ticket.number, Pot.PRICE)
        ]
        for part in books.withdraw(amount_minor, price_positions):
            books.post(position_of(part)._replace(pot=Pot.OWED), part.amount_minor)
    set_fees(after, fees)
    after.account = books.account()


def refund_days_from(event: Event, after: Registration, key: str, spared: Set[int]) -> None:
    """Refund a cancelled event from the day `key` on, or more if the refund terms promise more.

    The price of the earlier days is retained. An add-on counts as unused only if its ticket covered no
    earlier day, or if its time slot is on a refunded day.
    """
    spec = event.spec
    fees = dict[int, int]()
    earlier_days = list(takewhile(lambda day: day.key != key, spec.days))
    if all(day.key != key for day in spec.held_days()):
        earlier_days += spec.held_days()  # a day may have taken place after one that was missed
    # These include the earlier days that were already cancelled with a refund (`day.refund`).
    refunded_days = [day for day in spec.days if day.refund or day not in earlier_days]
    used_numbers = {
        ticket.number
        for ticket in after.tickets()
        if any(day not in refunded_days for day in bought_days(spec, after, ticket))
    }
    refunded_keys = {day.key for day in refunded_days}
    missed_addons = {
        item.number
        for item in after.items
        if item.addon and (entry := slot_entry(spec, item)) and entry.day in refunded_keys
        if not is_attended(spec, after, item)
    }
    for ticket in after.items:
        if ticket.price_minor and is_charged(after, ticket) and ticket.number not in spared:
            percent = cancellation_refund_percent(spec, after, event.changed_ms, ticket) or 0
            is_used = (
                is_confirmed_ticket(after, ticket)
                and (ticket.addon.ticket if ticket.addon else ticket.number) in used_numbers
                and ticket.number not in missed_addons
            )
            price_if_used_minor = (
                ticket.price_minor
                if ticket.addon
                else price_excluding_days(spec, after, ticket, refunded_days)
            )
            fees[ticket.number] = (
                min(price_if_used_minor, ticket.price_minor - ticket_refund_minor(ticket, percent))
                if is_used
                else 0
            )
    set_fees(after, fees)


def refund_unused(after: Registration, spared: Set[int]) -> None:
    """For a cancelled event, retain only the price of the used tickets and of their add-ons."""
    used = used_items(after)
    fees = {
        ticket.number: ticket.price_minor if ticket.number in used else 0
        for ticket in after.items
        if ticket.price_minor and is_charged(after, ticket) and ticket.number not in spared
    }
    set_fees(after, fees)


def set_fees(after: Registration, fees: dict[int, int]) -> None:
    """Set the cancellation fee of each ticket in `fees`, which is keyed by ticket number."""
    after.items = tuple(
        replace(ticket, kept_minor=fees[ticket.number]) if ticket.number in fees else ticket
        for ticket in after.items
    )


def _released_minor(event: Event, after: Registration) -> int:
    """Return how much more money becomes refundable through the changes to the tickets.

    `after.account` does not reflect these changes yet, so it is compared with that of a settled copy.
    """
    trial = copy(after)
    settle(event, trial)
    if after.account is UNSET or trial.account is UNSET:
        return 0
    released_pots = Pot.OWED, Pot.UNDECIDED
    return max(0, trial.account.funds_minor(*released_pots) - after.account.funds_minor(*released_pots))
