"""Decides a return (the cancellation of tickets): who may cancel which tickets, and what refund is promised.

Business rules, pages, previews and the box office call `judge_return`, and `fees.apply_return` carries out
its verdict. The module also defines which tickets count as used and which money is a donation, because
refunds without a cancellation need the same answers.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass
from enum import Enum, auto

from msgspec import UNSET

from veltrix.domain.accounts.account import Funds, Pot
from veltrix.domain.events.event import Event, EventSpec, EventStatus, FullRefund
from veltrix.domain.money.refunds import cancellation_refund_percent, has_full_refund_offer, may_return
from veltrix.domain.orders.registration import SEATED, Registration, RegistrationStatus, Ticket
from veltrix.domain.outcomes import Refusal
from veltrix.domain.slots.private import too_small_rest
from veltrix.domain.slots.schedule import has_begun_slot, is_attended


class ReturnedBy(Enum):
    CONTACT = auto()
    ATTENDEE = auto()
    """Somebody with the link to a single ticket."""
    BOX_OFFICE = auto()
    """Staff who act for the holder, also after the deadline for cancellations."""
    ORGANIZER = auto()


@dataclass(frozen=True, slots=True)
class ReturnVerdict:
    """The result of `judge_return`. The items and refunds are filled in even if the return is refused."""

    by: ReturnedBy
    items: Sequence[Ticket]
    """The tickets, add-ons and donations that end."""
    percents: Mapping[int, int]
    """The percentage of the price to refund, by item number. The organizer decides about other items."""
    unpromised: Set[int]
    """The numbers of the items about which the organizer decides, whatever `percents` says."""
    refusal: tuple[Refusal, str] | None
    """The reason, with a detail for engineers."""

    @property
    def numbers(self) -> set[int]:
        return {item.number for item in self.items}

    @property
    def is_offered(self) -> bool:
        """Whether pages offer the return."""
        return bool(self.items) and not (self.refusal or self.unpromised)


def judge_return(
    spec: EventSpec,
    order: Registration,
    ticket: Ticket | None,
    now_ms: int,
    by: ReturnedBy = ReturnedBy.CONTACT,
    together: Sequence[Ticket] = (),
) -> ReturnVerdict:
    """Decide the return of `ticket` and the tickets in `together`, with their groups and add-ons.

    If `ticket` is None, the whole order is returned.
    """
    named_tickets = (ticket, *together) if ticket else ()
    items = _with_groups_and_addons(order, named_tickets) or order.active_tickets()
    ends_last_ticket = ticket is not None and all(other in items for other in order.tickets())
    if ends_last_ticket and order.status not in SEATED:
        items = order.active_tickets()  # a donation does not wait for seats or approval on its own
    refusal = _refusal(spec, order, items, now_ms, by)
    # After a transfer, nobody can return a private slot's whole group. That must not void a promised refund.
    has_transfer = any(item.is_transferred for item in order.tickets())
    overrides_private_slot = has_transfer and has_full_refund_offer(spec, order, now_ms)
    if by is ReturnedBy.CONTACT:
        others = _transferred_items(order, items, overrides_private_slot=overrides_private_slot)
        others |= donations_of_others(order)
        items = [item for item in items if item.number not in others]
        refusal = refusal or _holder_refusal(order, named_tickets, items)
    if by in (ReturnedBy.CONTACT, ReturnedBy.ATTENDEE) and not overrides_private_slot:
        detail = too_small_rest(spec, order, items)
        if detail:
            refusal = refusal or (Refusal.ORGANIZER_MUST_CHANGE, detail)
    percents: dict[int, int] = {}
    for item in items:
        percent = cancellation_refund_percent(spec, order, now_ms, item)
        if percent is not None:
            percents[item.number] = percent
    # A pass's holder can only withdraw from the contract, which charges the used visits.
    pass_keys = {ticket_type.key for ticket_type in spec.ticket_types if ticket_type.pass_terms}
    if any(item.ticket_type in pass_keys for item in order.active_tickets()):
        if by is ReturnedBy.ORGANIZER:
            percents = {}
        elif by is not ReturnedBy.BOX_OFFICE and items and order.status is RegistrationStatus.CONFIRMED:
            refusal = refusal or (Refusal.ORGANIZER_MUST_CHANGE, "only the organizer takes back cards")
    unpromised: set[int] = set()
    for named in (ticket, *together):  # None stands for the whole order
        unpromised |= _unpromised(spec, order, named, by)
    unpromised &= {item.number for item in items}
    return ReturnVerdict(by, items, percents, unpromised, refusal)


def _with_groups_and_addons(order: Registration, tickets: Sequence[Ticket]) -> list[Ticket]:
    """Return the items that end together with these tickets, each once."""
    by_number = {item.number: item for each in tickets for item in order.returned_with(each)}
    return list(by_number.values())


def _refusal(
    spec: EventSpec, order: Registration, items: Sequence[Ticket], now_ms: int, by: ReturnedBy
) -> tuple[Refusal, str] | None:
    if by is ReturnedBy.ORGANIZER:
        return None
    has_deadline = by is not ReturnedBy.BOX_OFFICE and any(is_confirmed_ticket(order, item) for item in items)
    if has_deadline and not all(may_return(spec, order, now_ms, item) for item in items if item.has_place):
        return Refusal.ORGANIZER_MUST_CHANGE, "only the organizer cancels tickets of this event"
    if any(item.checked_in_ms is not None for item in items):
        reason = Refusal.ALREADY_CHECKED_IN if by is ReturnedBy.BOX_OFFICE else Refusal.TICKET_CHECKED_IN
        return reason, "a seat that was checked in cannot be given back"
    if has_deadline and has_begun_slot(spec, items, now_ms):
        return Refusal.ORGANIZER_MUST_CHANGE, "only the organizer cancels a slot that has begun"
    return None


def _holder_refusal(
    order: Registration, named_tickets: Sequence[Ticket], own_items: Sequence[Ticket]
) -> tuple[Refusal, str] | None:
    """Refuse the contact's return if it names what belongs to others, or finds nothing else to end."""
    for named in named_tickets:
        if named not in own_items:
            return Refusal.UNKNOWN_TICKET, f"ticket {named.number} was passed on"
    ends_something = any(item in own_items for item in order.tickets() or order.donations())
    if not (named_tickets or ends_something):
        return Refusal.ORGANIZER_MUST_CHANGE, "all that is left of the order belongs to other people"
    return None


def _unpromised(spec: EventSpec, order: Registration, ticket: Ticket | None, by: ReturnedBy) -> set[int]:
    """Return the numbers of the items that get no promised refund, such as tickets that were used.

    `ticket` is a ticket that is returned, or None if the whole order is returned.
    """
    if by is ReturnedBy.ORGANIZER:
        numbers = used_items(order)
        # If the whole order is cancelled, the organizer also decides about its paid donations. An unpaid
        # donation simply ends, so that a late payment for it is refunded like that for a ticket.
        if ticket is None:
            numbers |= {part.ticket_number for part in donated_funds(order)}
        return numbers
    if not ticket:
        return set()
    # A guest who is inside can still return an add-on whose time slot has not been checked in.
    if ticket.slot and not is_attended(spec, order, ticket):
        return set()
    return used_items(order) if is_confirmed_ticket(order, ticket) else set()


def is_confirmed_ticket(order: Registration, ticket: Ticket) -> bool:
    """Whether the ticket is confirmed. Giving up a hold or a waitlist position is free."""
    return order.status is RegistrationStatus.CONFIRMED and ticket.has_place and ticket.held_until_ms is None


def used_items(order: Registration) -> set[int]:
    """Return the numbers of the checked-in tickets with their groups and add-ons, even if cancelled."""
    checked_in = [ticket for ticket in order.items if ticket.checked_in_ms is not None]
    numbers = {member.number for ticket in checked_in for member in order.group_of(ticket)}
    return numbers | {item.number for item in order.items if item.addon and item.addon.ticket in numbers}


def full_refund_for(
    spec: EventSpec, order: Registration, now_ms: int, ticket_number: int | None = None
) -> FullRefund | None:
    """Return the full refund offered after the event moved, if the reader has an unused ticket to return.

    The reader is the contact, or the attendee with `ticket_number`, who cannot return a group ticket.
    """
    if not has_full_refund_offer(spec, order, now_ms):
        return None
    if ticket_number is None:
        numbers = {item.number for item in order.tickets()} or own_donations(order)
        numbers -= _transferred_items(order, order.tickets(), overrides_private_slot=True)
    else:
        numbers = {ticket_number} if len(order.group_of(order.item(ticket_number))) == 1 else set()
    return spec.full_refund if numbers - used_items(order) else None


def spared_donations(order: Registration) -> set[int]:
    """Return the numbers of the donations, which a refund of tickets leaves alone."""
    with_ended = bool(order.account and order.account.keeps_donations)
    return {item.number for item in order.donations(with_ended=with_ended)}


def kept_donations(event: Event, order: Registration) -> set[int]:
    """Return the numbers of the donations that stayed when a cancelled event's tickets were refunded."""
    if event.status is not EventStatus.CANCELLED or order.account is UNSET:
        return set()
    paid_minor = order.account.funds_minor(Pot.PRICE) - donated_minor(order)
    is_refunded = paid_minor < sum(item.price_minor for item in order.places() if item.has_place)
    if not is_refunded:
        return set()
    return {part.ticket_number for part in donated_funds(order)}


def donated_funds(order: Registration) -> list[Funds]:
    """Return the money that pays for donations."""
    numbers = spared_donations(order)
    funds = order.account.funds if order.account else ()
    return [part for part in funds if part.pot is Pot.PRICE and part.ticket_number in numbers]


def donated_minor(order: Registration) -> int:
    return sum(part.amount_minor for part in donated_funds(order))


def donations_of_others(order: Registration) -> set[int]:
    """Return the numbers of the donations that a previous holder has paid."""
    if order.account is UNSET:
        return set()
    own_payments = {payment.id for payment in order.account.payments if payment.payer == order.account.order}
    return {part.ticket_number for part in donated_funds(order) if part.payment not in own_payments}


def own_donations(order: Registration) -> set[int]:
    """Return the numbers of the present contact's active donations."""
    return {item.number for item in order.donations()} - donations_of_others(order)


def _transferred_items(
    order: Registration, returned: Sequence[Ticket], *, overrides_private_slot: bool
) -> set[int]:
    """Return the numbers of the items that transfers have put out of the contact's reach.

    A group ticket has one price, so its transferred seats end if the contact has `returned` the group.
    """
    numbers = set[int]()
    for ticket in order.tickets_and_donations():
        if ticket.person is UNSET or not ticket.is_transferred:
            continue
        is_in_group = len(order.group_of(ticket)) > 1
        ends_with_group = is_in_group and (overrides_private_slot or not ticket.smallest_group)
        if not ends_with_group:
            numbers.update(item.number for item in order.returned_with(ticket))
        elif ticket not in returned:
            numbers.update(item.number for item in order.with_addons(ticket.number))
    return numbers
