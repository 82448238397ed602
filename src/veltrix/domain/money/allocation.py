"""Reconciles a registration's account with its tickets after every change to either.

The business rules change only tickets, prices and fees. `settle` then derives what is charged, and sorts the
money received into pots (`Pot`) that say what it counts as. For example:

1. Ada pays €40 for two €20 tickets. The money arrives as `UNASSIGNED`, and moves to `PRICE`.
2. One ticket is cancelled. Its €20 become `UNDECIDED`: the organizer may retain or refund them.
3. The organizer sets a fee of €5, so €5 move to `FEE`, and €15 are `OWED` to Ada.

If Ada transfers her tickets to Ben, her money must stay apart from his, so each has an `order` id. A charge
is thus keyed by a `Claim`: ticket number, order and pot. Money is keyed by a `Position`,
which also names the payment that it came from.
"""

from __future__ import annotations

from collections import Counter
from typing import Final

from msgspec import UNSET

from veltrix.domain.accounts.account import Account, Pot, Rates, RefundStatus
from veltrix.domain.accounts.amounts import split_proportionally, take_in_order
from veltrix.domain.events.event import Event, EventStatus, TicketType
from veltrix.domain.money.bookkeeper import Bookkeeper, Claim, Position
from veltrix.domain.money.orders import order_of
from veltrix.domain.money.refunds import coin_minor
from veltrix.domain.orders.registration import SEATED, AddOnStatus, Registration, RegistrationStatus, Ticket
from veltrix.domain.values import replace

_ENDED: Final = frozenset({RegistrationStatus.CANCELLED, RegistrationStatus.EXPIRED})
_NEVER_SEATED: Final = frozenset({AddOnStatus.FULL, AddOnStatus.EXPIRED})
"""The statuses of add-ons that were never sold, and so can have no cancellation fee."""
_POTS_FOR_PRICES: Final = (Pot.UNASSIGNED, Pot.OWED, Pot.UNDECIDED)
"""The pots whose money can pay a price, in order of preference."""
_POTS_FOR_FEES: Final = (Pot.UNASSIGNED, Pot.UNDECIDED, Pot.OWED)


def bookkeeper_of(registration: Registration) -> Bookkeeper:
    account = registration.account
    return Bookkeeper(Account(order_of(registration)) if account is UNSET else account)


def settle(event: Event, registration: Registration, books: Bookkeeper | None = None) -> None:
    """Recompute `registration.account` in place. Pass `books` if a rule has already moved money in them."""
    if books is None:
        if registration.account is UNSET and not registration.has_price():
            return
        books = bookkeeper_of(registration)
    for ticket in registration.items:
        _charge_ticket(books, event, registration, ticket)
    if books.funds:
        _release_excess(books, registration)
        _pay_charges(books, registration)
        _assign_rest(books, event, registration)
        _refund_online_first(books)
    if event.status is EventStatus.CANCELLED:
        _waive_unpaid_fees(books, registration)
    _charge_undecided(books, registration)
    registration.account = books.account()
    payment = registration.payment
    paid_minor = sum(books.funds.values())
    if payment is not UNSET and payment.paid_minor != paid_minor:
        registration.payment = replace(payment, paid_minor=paid_minor)


def is_charged(registration: Registration, ticket: Ticket) -> bool:
    """Whether the price is charged: the ticket has a seat, and no cancellation fee (`kept_minor`)."""
    return registration.status in SEATED and ticket.has_place and ticket.kept_minor is UNSET


def is_undecided(registration: Registration, ticket: Ticket) -> bool:
    """Whether the ticket was cancelled or has expired, and its fee has not been set."""
    was_seated = ticket.addon is UNSET or ticket.addon.status not in _NEVER_SEATED
    is_gone = not ticket.active or registration.status in _ENDED
    has_price = ticket.price_minor > 0 and ticket.passed_on is UNSET
    return is_gone and was_seated and has_price and ticket.kept_minor is UNSET


def retainable_minor(registration: Registration, ticket: Ticket) -> int:
    """Return the most that the organizer can still decide to retain for a ticket.

    That is a cancelled ticket's price less its promised refund, plus the undecided price difference after a
    downgrade (a change to a cheaper ticket type).
    """
    cancelled_minor = (
        ticket.price_minor - (ticket.promised_minor or 0) if is_undecided(registration, ticket) else 0
    )
    return cancelled_minor + (ticket.downgrade_minor or 0)


def with_lower_fee(ticket: Ticket, waived_minor: int) -> Ticket:
    """Return the ticket with fees waived: first the cancellation fee, then the downgrade fee.

    With fees of €5 and €4, waiving €7 leaves €0 and €2. An unset cancellation fee stays unset, and a
    downgrade fee of 0 becomes unset.
    """
    downgrade_waiver_minor = max(0, waived_minor - (ticket.kept_minor or 0))
    kept_minor = ticket.kept_minor
    if kept_minor:
        kept_minor -= waived_minor - downgrade_waiver_minor
    downgrade_fee_minor = (ticket.downgrade_fee_minor or 0) - downgrade_waiver_minor
    return replace(ticket, kept_minor=kept_minor, downgrade_fee_minor=downgrade_fee_minor or UNSET)


def rates_of(ticket_type: TicketType | None) -> Rates:
    """Return a ticket type's VAT rates as (rate in basis points, weight of its share of the price)."""
    if ticket_type is None:
        return ((0, 1),)  # no VAT on the whole price
    if not ticket_type.tax_parts or not ticket_type.price_minor:
        return ((ticket_type.tax_bp, 1),)
    weights = Counter({ticket_type.tax_bp: ticket_type.price_minor})
    for part in ticket_type.tax_parts:
        weights[ticket_type.tax_bp] -= part.price_minor
        weights[part.rate_bp] += part.price_minor
    return tuple((+weights).items())  # unary plus keeps only the positive weights


def _charge_ticket(books: Bookkeeper, event: Event, registration: Registration, ticket: Ticket) -> None:
    """Charge the ticket's price and fee. Nobody owes anything for a cancelled event.

    An increase is charged to the present holder. A fee is shared by the orders that were charged the price.
    """
    price_minor = ticket.price_minor if is_charged(registration, ticket) else 0
    fee_minor = ticket.fee_minor
    # The retained part of a cancelled donation stays a donation, so it is charged as a price, not a fee.
    if ticket.donation and ticket.kept_minor and books.keeps_donations:
        price_minor, fee_minor = ticket.kept_minor, fee_minor - ticket.kept_minor
        _donate_undecided(books, ticket)
    claims = [claim for claim in books.charges if claim.ticket_number == ticket.number]
    if not (claims or price_minor or fee_minor):
        return
    # `rates` holds (ticket type, VAT rates). A charged ticket keeps its rates until its type changes.
    if not claims or ticket.number not in books.rates or books.rates[ticket.number][0] != ticket.ticket_type:
        books.rates[ticket.number] = ticket.ticket_type, rates_of(event.spec.ticket_type(ticket.ticket_type))
    # The amount by which each order's price falls, which determines its share of a new fee.
    fee_weights = Counter[str]()
    price_claims = [claim for claim in claims if claim.pot is Pot.PRICE]
    if _has_lapsed(event, registration, ticket):
        # Remember the previous holders' charges, to restore them if the ticket is reinstated.
        for claim in price_claims:
            if claim.order != books.order:
                books.lapsed.setdefault(claim, books.charges[claim])
    if event.status is EventStatus.CANCELLED:
        # Lower each price to what was paid for it.
        for claim in price_claims:
            books.charge(claim, min(0, books.paid_minor(claim) - books.charges[claim]))
        price_minor = min(price_minor, _charged_minor(books, price_claims))
    increase_minor = price_minor - _charged_minor(books, price_claims)
    if increase_minor > 0:
        books.raise_price(ticket.number, increase_minor)
    elif increase_minor < 0:
        fee_weights = _lower_charges(books, price_claims, -increase_minor)
    fee_claims = [claim for claim in claims if claim.pot is Pot.FEE]
    increase_minor = fee_minor - _charged_minor(books, fee_claims)
    if increase_minor > 0:
        # An order's undecided money for the ticket also counts towards its share of the fee.
        fee_weights.update(
            {claim.order: books.charges[claim] for claim in claims if claim.pot is Pot.UNDECIDED}
        )
        parts = split_proportionally(
            increase_minor, fee_weights or {books.order: 1}, coin_minor(ticket.currency)
        )
        for order, part_minor in parts.items():
            books.charge(Claim(ticket.number, order, Pot.FEE), part_minor)
    elif increase_minor < 0:
        _lower_charges(books, fee_claims, -increase_minor)


def _donate_undecided(books: Bookkeeper, donation: Ticket) -> None:
    """Make a kept donation's undecided money a donation again, of the order that gave it."""
    for position, amount_minor in list(books.funds.items()):
        if (position.ticket_number, position.pot) == (donation.number, Pot.UNDECIDED):
            donated = position._replace(pot=Pot.PRICE)
            books.move(position, donated, amount_minor)
            books.charge(donated.claim, amount_minor)


def _has_lapsed(event: Event, registration: Registration, ticket: Ticket) -> bool:
    """Whether the ticket is lost in a way that a late payment or a rebooking can undo."""
    return (
        event.status is EventStatus.CANCELLED
        or registration.status is RegistrationStatus.EXPIRED
        or (ticket.addon is not UNSET and ticket.addon.status is AddOnStatus.EXPIRED)
    )


def _charged_minor(books: Bookkeeper, claims: list[Claim]) -> int:
    return sum([books.charges.get(claim, 0) for claim in claims])


def _lower_charges(books: Bookkeeper, claims: list[Claim], amount_minor: int) -> Counter[str]:
    """Lower these charges, unpaid parts first and then the newest. Returns the reduction by order id."""
    lowered = Counter[str]()
    unpaid = [(claim, books.charges.get(claim, 0) - books.paid_minor(claim)) for claim in reversed(claims)]
    # The unpaid amount is negative for an overpaid charge, whose paid part is then the whole charge.
    paid = [(claim, books.charges.get(claim, 0) - max(0, unpaid_minor)) for claim, unpaid_minor in unpaid]
    for claim, part_minor in take_in_order(amount_minor, [*unpaid, *paid]):
        books.charge(claim, -part_minor)
        lowered[claim.order] += part_minor
    return lowered


def _release_excess(books: Bookkeeper, registration: Registration) -> None:
    """Release money that exceeds its charge, newest first.

    Add-ons that are only reserved release all their money, because they are paid last.
    """
    reserved_addons = {ticket.number for ticket in registration.items if ticket.held_until_ms is not None}
    uncovered = {
        claim: 0 if claim.ticket_number in reserved_addons else minor
        for claim, minor in books.charges.items()
    }
    for position, amount_minor in list(books.funds.items()):
        if position.pot in (Pot.PRICE, Pot.FEE):
            staying_minor = min(amount_minor, uncovered.get(position.claim, 0))
            uncovered[position.claim] = uncovered.get(position.claim, 0) - staying_minor
            books.move(position, position._replace(pot=Pot.UNASSIGNED), amount_minor - staying_minor)


def _pay_charges(books: Bookkeeper, registration: Registration) -> None:
    """Pay fees from their own ticket's money, and then all charges in ticket order.

    A previous holder's money never pays for what a later holder has added.
    """
    unpaid = Counter(books.charges)
    for position, amount_minor in books.funds.items():
        unpaid[position.claim] -= amount_minor
    payment_priority = {
        ticket.number: (ticket.held_until_ms is not None, ticket.number) for ticket in registration.items
    }
    claims = [claim for claim, minor in unpaid.items() if minor > 0 and claim.pot is not Pot.UNDECIDED]
    claims.sort(key=lambda claim: (claim.pot is not Pot.FEE, payment_priority[claim.ticket_number]))
    for claim in claims:
        if claim.pot is Pot.FEE:
            own_positions = [
                position
                for position in _free_positions(books, claim.ticket_number)
                if position.order == claim.order
            ]
            for position, part_minor in _proportional_shares(
                books, registration, own_positions, unpaid[claim]
            ):
                books.move(
                    position,
                    Position(position.payment, claim.pot, claim.ticket_number, claim.order),
                    part_minor,
                )
                unpaid[claim] -= part_minor
    for claim in claims:
        for position, part_minor in take_in_order(unpaid[claim], _usable_funds(books, claim)):
            books.move(
                position, Position(position.payment, claim.pot, claim.ticket_number, claim.order), part_minor
            )


def _free_positions(books: Bookkeeper, ticket_number: int) -> list[Position]:
    """Return the released and undecided positions of a ticket."""
    return [
        position
        for position in books.funds
        if position.ticket_number == ticket_number and position.pot in (Pot.UNASSIGNED, Pot.UNDECIDED)
    ]


def _proportional_shares(
    books: Bookkeeper, registration: Registration, positions: list[Position], amount_minor: int
) -> list[tuple[Position, int]]:
    """Split up to `amount_minor` among the positions, so that each bears the same percentage."""
    available = {position: books.funds[position] for position in positions}
    if amount_minor >= sum(available.values()):
        return list(available.items())
    parts = split_proportionally(amount_minor, available, coin_minor(registration.items[0].currency))
    if any(part_minor > available[position] for position, part_minor in parts.items()):
        parts = split_proportionally(amount_minor, available)  # rounding to coins overdrew a position
    return list(parts.items())


def _usable_funds(books: Bookkeeper, claim: Claim) -> list[tuple[Position, int]]:
    """Return the positions that may pay a charge, with their amounts, in order of preference."""
    pots = _POTS_FOR_FEES if claim.pot is Pot.FEE else _POTS_FOR_PRICES

    def may_pay(position: Position) -> bool:
        """Whether the money is new, was just released by this ticket, or is the holder's or the debtor's."""
        # Ticket number 0 marks money that has never paid for any ticket.
        if position.pot is Pot.UNASSIGNED and position.ticket_number in (0, claim.ticket_number):
            return True
        if position.pot is Pot.UNDECIDED and claim.pot is Pot.FEE and position.ticket_number == 0:
            return True
        return books.payments[position.payment].payer in (books.order, claim.order)

    positions = [position for position in books.funds if position.pot in pots and may_pay(position)]
    positions.sort(
        key=lambda position: (pots.index(position.pot), position.ticket_number != claim.ticket_number)
    )
    return [(position, books.funds[position]) for position in positions]


def _waive_unpaid_fees(books: Bookkeeper, registration: Registration) -> None:
    """Remove the unpaid part of every fee, both from the charges and from the tickets."""
    unpaid = Counter[int]()
    for claim, charged_minor in list(books.charges.items()):
        if claim.pot is Pot.FEE and (unpaid_minor := charged_minor - books.paid_minor(claim)):
            books.charge(claim, -unpaid_minor)
            unpaid[claim.ticket_number] += unpaid_minor
    if unpaid:
        registration.items = tuple(
            with_lower_fee(ticket, unpaid[ticket.number]) for ticket in registration.items
        )


def _assign_rest(books: Bookkeeper, event: Event, registration: Registration) -> None:
    """Mark the remaining money as undecided if the organizer may retain it, and otherwise as owed.

    Each ticket's money is retainable up to `retainable_minor`. Money that never paid for a ticket, such as a
    bank transfer that arrives after the cancellation, has ticket number 0. It comes last, and is retainable
    as far as the tickets have not used their limits. Late online payments, and any payment that arrives for a
    cancelled event, cannot be retained.
    """
    ticket_numbers = {
        position.ticket_number for position in books.funds if position.pot in (Pot.UNASSIGNED, Pot.UNDECIDED)
    }
    if not ticket_numbers:
        return
    has_expired = registration.status is RegistrationStatus.EXPIRED
    limits_minor = {ticket.number: retainable_minor(registration, ticket) for ticket in registration.items}
    unused_limit_minor = sum(limits_minor.values())
    for ticket_number in sorted(ticket_numbers, reverse=True):
        positions = _free_positions(books, ticket_number)
        has_no_ticket = ticket_number == 0
        retainable_positions = positions
        if has_expired or has_no_ticket:
            retainable_positions = [position for position in positions if not books.is_online(position)]
        if has_no_ticket and event.status is EventStatus.CANCELLED:
            # Only money that was undecided already stays retainable, not money that has just arrived.
            retainable_positions = [
                position for position in retainable_positions if position.pot is Pot.UNDECIDED
            ]
        undecided = dict(
            _proportional_shares(
                books, registration, retainable_positions, limits_minor.get(ticket_number, unused_limit_minor)
            )
        )
        unused_limit_minor -= sum(undecided.values())
        for position, amount_minor in [(position, books.funds[position]) for position in positions]:
            undecided_minor = undecided.get(position, 0)
            books.move(position, position._replace(pot=Pot.OWED), amount_minor - undecided_minor)
            books.move(position, position._replace(pot=Pot.UNDECIDED), undecided_minor)


def _refund_online_first(books: Bookkeeper) -> None:
    """Swap a payer's funds so that refunds come from online payments, which are refunded automatically.

    Ada paid one €20 ticket in cash and one by card, and cancels the first. After the swap, the cash pays for
    the remaining ticket and the card payment is owed. A payment whose refund once failed is not used.
    """
    failed_payment_ids = {
        part.payment
        for refund in books.refunds.values()
        if refund.status is RefundStatus.FAILED
        for part in refund.parts
    }
    offline = [
        position
        for position in books.funds
        if position.pot in (Pot.OWED, Pot.UNDECIDED) and not books.is_online(position)
    ]
    for offline_position in sorted(offline, key=lambda position: position.pot is not Pot.OWED):
        online_funds = [
            (position, amount_minor)
            for position, amount_minor in reversed(books.funds.items())
            if position.pot in (Pot.PRICE, Pot.FEE)
            and books.is_online(position)
            and not books.is_test_money(position)
            and position.payment not in failed_payment_ids
            and books.payments[position.payment].payer == books.payments[offline_position.payment].payer
        ]
        for online_position, part_minor in take_in_order(books.funds[offline_position], online_funds):
            books.move(
                online_position,
                offline_position._replace(payment=online_position.payment, refund=""),
                part_minor,
            )
            books.move(
                offline_position, online_position._replace(payment=offline_position.payment), part_minor
            )


def _charge_undecided(books: Bookkeeper, registration: Registration) -> None:
    """Charge cancelled tickets for their undecided money, which thus counts as sold until it is decided.

    Expired tickets were never sold. Money for no ticket has no VAT `rates`, and is not charged either.
    """
    undecided = Counter[Claim]()
    if registration.status is not RegistrationStatus.EXPIRED:
        for position, amount_minor in books.funds.items():
            if position.pot is Pot.UNDECIDED and position.ticket_number in books.rates:
                undecided[position.claim] += amount_minor
    for claim in [*undecided, *books.charges]:
        if claim.pot is Pot.UNDECIDED:
            books.charge(claim, undecided[claim] - books.charges.get(claim, 0))
