"""Prices tickets that are added, changed or promoted from the waitlist, by the terms of the purchase.

The hard part is quantity discounts. Suppose that tickets cost €10, or €8 each for three. Each ticket's
`group_price` remembers both amounts, as `single_minor` and `charged_minor` (in cents). Returning one of the
three raises the other two to €10. These €4 come off the returned ticket's price, so the refund terms apply to
only €4, and the total never rises. A ticket that is transferred, or that the organizer cancels, still counts
towards the discount.

`before` and `after` are a registration's old and new version; the tickets of `after` are modified in place. A
group ticket, which admits several people, has nothing to do with `group_price`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Set

from msgspec import UNSET

from veltrix.domain.accounts.amounts import take_in_order
from veltrix.domain.codes import find_code
from veltrix.domain.events.event import AccessCode, Event, EventSpec, TicketType
from veltrix.domain.money.day_refunds import less_refunded_days
from veltrix.domain.money.pricing import counts_for_quantity, group_prices, price_with, prorated
from veltrix.domain.money.refunds import bought_ms, coin_minor
from veltrix.domain.orders.payment import GroupPrice, LateJoin
from veltrix.domain.orders.registration import SEATED, Registration, Ticket
from veltrix.domain.values import replace


def reprice_ticket(
    event: Event, registration: Registration, ticket: Ticket, target: TicketType, code: AccessCode | None
) -> Ticket:
    """Return the ticket changed to the `target` type, at that type's price for this order."""
    # A further member of a group ticket has no price; the group's first ticket carries it.
    if ticket.part_of:
        return replace(ticket, ticket_type=target.key, currency=target.currency)
    # If late joiners pay only for the remaining days (prorating), `list_minor` keeps the price of all days.
    list_minor = UNSET if ticket.list_minor is UNSET else target.price_minor
    joined_ms = ticket.late_join.at_ms if ticket.late_join else bought_ms(registration)
    target = prorated(event.spec, target, joined_ms)
    price_minor = price_with(code, target)
    changed = replace(
        ticket, ticket_type=target.key, currency=target.currency, group_price=UNSET, list_minor=list_minor
    )
    if registration.payment and registration.payment.discounts and counts_for_quantity(target):
        # Start without a quantity discount, and then compute the discount from all tickets of the order.
        changed.group_price = GroupPrice(
            target.price_minor, single_minor=price_minor, charged_minor=price_minor
        )
        prices_by_number = prices_in_group(event.spec, registration, (*registration.items, changed))
        changed.group_price = prices_by_number[ticket.number]
        price_minor = changed.group_price.charged_minor
    # Deduct what the organizer waived or received elsewhere (`covered_minor`), and earlier refunds.
    changed.price_minor = max(0, price_minor - ticket.covered_minor - (ticket.refunded_minor or 0))
    changed = less_refunded_days(event, registration, changed)
    extra_minor = changed.price_minor - ticket.price_minor
    if extra_minor > 0 and ticket.downgrade_minor and ticket.has_place and registration.status in SEATED:
        # After an earlier change to a cheaper ticket, the organizer has not yet decided whether to refund
        # `downgrade_minor`. That money now goes towards the higher price.
        changed.downgrade_minor = max(0, ticket.downgrade_minor - extra_minor) or UNSET
    return changed


def add_priced_ticket(
    event: Event, after: Registration, ticket: Ticket, ticket_type: TicketType, now_ms: int
) -> None:
    """Add a priced ticket to an order; for a group ticket, add every member.

    The ticket is priced as in a new order: it is prorated as of now, and may earn the order's other tickets a
    quantity discount.
    """
    ticket.donation = ticket_type.is_donation or UNSET
    other_members = [
        replace(ticket, number=ticket.number + offset, price_minor=0, part_of=ticket.number)
        for offset in range(1, ticket_type.admits)
    ]
    if event.spec.prorated:
        ticket.list_minor, ticket.late_join = ticket_type.price_minor, _late_join(event.spec, now_ms)
    after.set_tickets(
        (*after.items, reprice_ticket(event, after, ticket, ticket_type, code=None), *other_members)
    )
    share_quantity_discount(event, after)


def added_ticket_minor(event: Event, order: Registration, ticket_type: TicketType, now_ms: int) -> int:
    """Return what `add_priced_ticket` would add to the total; a quantity discount can make it negative."""
    preview = replace(order)
    ticket = Ticket(number=0, ticket_type="", price_minor=0, currency="")
    add_priced_ticket(event, preview, ticket, ticket_type, now_ms)
    return _prices_minor(preview) - _prices_minor(order)


def _prices_minor(order: Registration) -> int:
    return sum(ticket.price_minor for ticket in order.items)


def prorate_waiting_tickets(event: Event, after: Registration, now_ms: int) -> None:
    """Charge an order that leaves the waitlist after the event began only for the remaining days.

    The original list prices and access codes still apply, and the total never rises.
    """
    spec = event.spec
    if not spec.prorated or not spec.has_begun(now_ms):
        return
    late_join = _late_join(spec, now_ms)
    repriced = replace(after)

    def priced_now(ticket: Ticket) -> Ticket:
        ticket_type = spec.ticket_type(ticket.ticket_type)
        # A ticket type with a minimum price lets buyers choose what to pay, so it is not prorated.
        if not (ticket.active and ticket_type) or ticket.addon or ticket_type.minimum_minor is not None:
            return ticket
        if ticket.list_minor is not UNSET:
            ticket_type = replace(ticket_type, price_minor=ticket.list_minor)
        code = find_code(spec, ticket.code) if ticket.code else None
        return reprice_ticket(event, repriced, replace(ticket, late_join=late_join), ticket_type, code)

    for _ in range(2):  # the second round ranks tickets for quantity discounts by their prorated prices
        repriced.items = tuple(map(priced_now, repriced.items))
    if _prices_minor(repriced) < _prices_minor(after):
        after.items = repriced.items


def apply_lowered_prices(event: Event, after: Registration) -> None:
    """Give an order that has waited the list prices that have fallen since, unless the order is paid."""
    repriced = replace(after)
    for _ in range(2):  # the second round ranks tickets for quantity discounts by their new prices
        repriced.items = tuple(with_lowered_price(event, repriced, ticket) for ticket in repriced.items)
    is_paid = after.spendable_minor() >= sum(item.price_minor for item in after.items if item.has_place)
    if not is_paid and _prices_minor(repriced) < _prices_minor(after):
        after.items = repriced.items


def with_lowered_price(event: Event, order: Registration, ticket: Ticket) -> Ticket:
    """Return the ticket at its type's current price with its discounts, unless that price is higher.

    Donations and the prices that buyers choose stay. So does whatever the organizer has waived.
    """
    ticket_type = event.spec.ticket_type(ticket.ticket_type)
    if not (ticket.active and ticket_type) or ticket.donation or ticket_type.minimum_minor is not None:
        return ticket
    code = find_code(event.spec, ticket.code) if ticket.code else None
    repriced = reprice_ticket(event, order, ticket, ticket_type, code)
    return min(repriced, ticket, key=_minor_without_quantity_discount)


def _minor_without_quantity_discount(ticket: Ticket) -> int:
    return ticket.group_price.single_minor if ticket.group_price else ticket.price_minor


def _late_join(spec: EventSpec, now_ms: int) -> LateJoin:
    return LateJoin(now_ms, tuple(day.key for day in spec.coming_days(now_ms)))


def share_quantity_discount(event: Event, after: Registration) -> None:
    """Lower the prices of the tickets for which an added or changed ticket earns a discount."""
    if _involves_previous_holder(after):
        return
    prices = prices_in_group(event.spec, after, after.items)
    tickets = list(after.items)
    for index, ticket in enumerate(tickets):
        old_price = ticket.group_price
        if not ticket.active or not old_price:
            continue
        change_minor = prices[ticket.number].charged_minor - old_price.charged_minor
        if change_minor < 0:
            scaled_change_minor = _scale_discount_change(event, after, ticket, old_price, change_minor)
            price_minor = max(0, ticket.price_minor + scaled_change_minor)
            tickets[index] = replace(ticket, price_minor=price_minor, group_price=prices[ticket.number])
    after.items = tuple(tickets)


def prices_in_group(
    spec: EventSpec, registration: Registration, tickets: Iterable[Ticket]
) -> dict[int, GroupPrice]:
    """Return the prices, by ticket number, that these tickets would have if ordered together."""
    discounts = (registration.payment.discounts or ()) if registration.payment else ()
    group = {
        ticket.number: (ticket.ticket_type, ticket.group_price) for ticket in tickets if ticket.group_price
    }
    return group_prices(spec, discounts, group)


def reprice_after_return(
    event: Event, before: Registration, after: Registration, numbers: Set[int]
) -> Registration:
    """Reprice `after`, whose buyer returns these tickets.

    Return a copy of `before` in which the returned tickets' prices are reduced by the discount that the other
    tickets lose.
    """
    returned_prices = {
        ticket.number: ticket.price_minor
        for ticket in before.items
        if ticket.number in numbers and ticket.group_price
    }
    if not returned_prices:
        return before
    after.items = tuple(
        replace(ticket, group_price=UNSET) if ticket.number in returned_prices else ticket
        for ticket in after.items
    )
    deductions = _raise_prices(event, after, returned_prices)
    after.items = _with_lower_prices(after.items, deductions)
    return replace(before, items=_with_lower_prices(before.items, deductions))


def reprice_after_change(
    event: Event, before: Registration, after: Registration, old: Ticket, new: Ticket
) -> Registration:
    """Reprice `after` for a change to a cheaper ticket, treating the price difference as returned.

    Return a copy of `before` in which the old ticket's price is reduced by the discount that the other
    tickets lose.
    """
    if old.group_price is UNSET:
        return before
    deductions = _raise_prices(event, after, {old.number: max(0, old.price_minor - new.price_minor)})
    return replace(before, items=_with_lower_prices(before.items, deductions))


def reprice_after_upgrade(event: Event, before: Registration, after: Registration, number: int) -> None:
    """Charge the other tickets for the discount that they lose when this one gets a more expensive type."""
    old_prices, new_prices = (prices_in_group(event.spec, order, order.items) for order in (before, after))
    lost_minor = sum(
        max(0, new_prices[other].charged_minor - price.charged_minor)
        for other, price in old_prices.items()
        if other != number and other in new_prices
    )
    _raise_prices(event, after, {number: lost_minor})


def _raise_prices(event: Event, after: Registration, returned: Mapping[int, int]) -> dict[int, int]:
    """Charge the remaining tickets for their lost discount, up to the value of the returned tickets.

    `returned` holds these values by ticket number. Return the amount to deduct from each.
    """
    if _involves_previous_holder(after):
        return {}
    prices = prices_in_group(event.spec, after, after.items)
    tickets = list(after.items)
    remaining_minor = total_minor = sum(returned.values())
    for index, ticket in enumerate(tickets):
        old_price = ticket.group_price
        if not ticket.active or not old_price:
            continue
        lost_discount_minor = prices[ticket.number].charged_minor - old_price.charged_minor
        increase_minor = _scale_discount_change(event, after, ticket, old_price, lost_discount_minor)
        applied_minor = min(remaining_minor, increase_minor)
        if applied_minor > 0:
            # If the returned value covers only part of the increase, only that share of the discount is lost.
            new_price = replace(
                old_price,
                charged_minor=old_price.charged_minor + lost_discount_minor * applied_minor // increase_minor,
            )
            tickets[index] = replace(
                ticket, price_minor=ticket.price_minor + applied_minor, group_price=new_price
            )
            remaining_minor -= applied_minor
    after.items = tuple(tickets)
    return dict(take_in_order(total_minor - remaining_minor, returned.items()))


def _scale_discount_change(
    event: Event, order: Registration, ticket: Ticket, price: GroupPrice, change_minor: int
) -> int:
    """Scale a lost or gained discount by how much the ticket's price has fallen, such as by refunded days.

    If an €8 ticket now costs €4, a lost discount of €2 adds €1. The result is rounded down to a payable
    amount, and never lifts the ticket above its price without the discount. A ticket that the discount made
    free gives no ratio, so its refunded days are deducted directly.
    """
    if not price.charged_minor:
        return less_refunded_days(event, order, replace(ticket, price_minor=change_minor)).price_minor
    coin = coin_minor(ticket.currency)
    return min(
        change_minor * ticket.price_minor // (price.charged_minor * coin) * coin,
        price.single_minor - ticket.price_minor,
    )


def _involves_previous_holder(registration: Registration) -> bool:
    """Whether a previous holder has charges or payments here. Their money cannot cover a price increase."""
    account = registration.account
    return account is not UNSET and (
        any(charge.order != account.order for charge in account.charges)
        or any(payment.payer != account.order for payment in account.payments)
    )


def _with_lower_prices(tickets: Iterable[Ticket], amounts: Mapping[int, int]) -> tuple[Ticket, ...]:
    return tuple(
        replace(ticket, price_minor=ticket.price_minor - amounts.get(ticket.number, 0)) for ticket in tickets
    )
