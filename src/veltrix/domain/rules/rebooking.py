"""Rules for moving a registration to another occurrence (date) of a repeating event.

Suppose that Ada moves her paid €50 ticket from Monday to Friday. Different processes may own the two
occurrences, so a background job takes three steps:

1. It holds a seat on Friday in a new registration.
2. `leave_occurrence` cancels Monday's ticket, and puts its price and Ada's €50 into a `Handover`.
3. `join_occurrence` applies the handover to Friday's ticket, which is then paid.

Earlier fees and refunds stay with Monday's registration. Each rule edits `after`, the registration's next
version. Money is edited in `books`, a working copy of the registration's account, which `settle` reconciles
with the tickets and stores.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from msgspec import UNSET

from veltrix.domain.accounts.account import Buyer, Handover, Pot, RefundStatus
from veltrix.domain.accounts.amounts import take_in_order
from veltrix.domain.commands import JoinOccurrence, LeaveOccurrence
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.facts import DATE_CHANGED, FactKind
from veltrix.domain.money.allocation import bookkeeper_of, rates_of, settle
from veltrix.domain.money.bookkeeper import Bookkeeper, Claim, Position
from veltrix.domain.orders.registration import SEATED, Registration, RegistrationStatus, Ticket
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.deadlines import set_next_deadline
from veltrix.domain.rules.lookup import find_active_registration, find_for_payment, next_version, payment_of
from veltrix.domain.rules.settlement import granted_addon, settle_payment
from veltrix.domain.values import replace
from veltrix.domain.waitlist_promotion import hold_s, new_deadline_ms


def leave_occurrence(context: Context, body: LeaveOccurrence) -> StepResult:
    """Cancel the registration without a fee, and hand over the money of its tickets.

    The registration of a cancelled event keeps its status.
    """
    registration = find_active_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if context.by_registrant or (registration.account is not UNSET and registration.account.rebooked):
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a registration is rebooked once, by its series")
    # Donations that the command does not name stay with a cancelled date.
    staying_donations: set[int] = set()
    if context.event.status is EventStatus.CANCELLED:
        staying_donations = {item.number for item in registration.donations()} - set(body.ticket_numbers)
    active_numbers = sorted(ticket.number for ticket in registration.active_tickets())
    if sorted((*body.ticket_numbers, *staying_donations)) != active_numbers:
        return refused(Refusal.VERSION_CONFLICT, "its seats have changed")
    if registration.checked_in():
        return refused(Refusal.TICKET_CHECKED_IN, "a seat that was checked in cannot be rebooked")
    event = context.event
    after = next_version(context, registration)
    _release_refunded_buyers(after)
    hand_over_tickets(event, after, body.to, body.ticket_numbers)
    # A `rebooked` ticket still counts as a use of its access code at this occurrence.
    after.items = tuple(
        replace(ticket, rebooked=True)
        if ticket.number in body.ticket_numbers and not ticket.addon
        else ticket
        for ticket in after.items
    )
    is_cancelled = after.status is RegistrationStatus.CANCELLED
    kind = FactKind.REGISTRATION_CANCELLED if is_cancelled else FactKind.REGISTRATION_PAYMENT_RECORDED
    return accepted(context.fact(kind, after, reason=DATE_CHANGED))


def _release_refunded_buyers(after: Registration) -> None:
    """Forget previous holders' prices that were refunded, so that the current holder is charged instead.

    For example, Ada gave her ticket to Ben, and was refunded when the occurrence was cancelled. If Ben
    rebooks, he must pay, not Ada.
    """
    if after.account is UNSET:
        return
    books = bookkeeper_of(after)
    for refund in books.refunds.values():
        if refund.status in (RefundStatus.SENDING, RefundStatus.SENT):
            for part in refund.parts:
                # `lapsed` has the prices that previous holders would owe again after a rebooking.
                books.lapsed.pop(Claim(part.ticket_number, part.order, Pot.PRICE), None)
    after.account = books.account()


def hand_over_tickets(event: Event, after: Registration, to: str, numbers: Sequence[int]) -> Handover:
    """End the tickets with these numbers, and return their prices and money for the registration `to`."""
    settle(event, after)
    books = bookkeeper_of(after)
    tickets = {ticket.number: ticket for ticket in after.items}
    if event.status is EventStatus.CANCELLED:
        _recharge_tickets(event, after, books, numbers)
    else:
        after.status, after.hold_deadline_ms = RegistrationStatus.CANCELLED, None
    prices_minor = {number: tickets[number].price_minor for number in numbers}
    holder = Buyer(books.order, after.id, after.holder)
    books.rebooked = books.hand_over(to, prices_minor, holder)
    # `kept_minor` is the cancellation fee, and rebooking has none.
    after.items = tuple(
        replace(ticket, kept_minor=0) if ticket.number in numbers and ticket.price_minor else ticket
        for ticket in after.items
    )
    settle(event, after, books)
    return books.rebooked


def _recharge_tickets(event: Event, after: Registration, books: Bookkeeper, numbers: Collection[int]) -> None:
    """Restore the prices that an occurrence's cancellation removed, so that they can be handed over.

    The tickets' money pays those prices again, unless its refund is already being sent. In the books, a
    `Claim` identifies a charge, a `Position` a part of a payment, and their `Pot` says what the money is for.
    """
    for ticket in after.items:
        if ticket.number not in numbers or not ticket.has_place or after.status not in SEATED:
            continue
        ticket_type = event.spec.ticket_type(ticket.ticket_type)
        books.rates.setdefault(ticket.number, (ticket.ticket_type, rates_of(ticket_type)))
        if ticket.kept_minor is not UNSET:  # a cancellation fee was decided, even if it is zero
            _undo_refund_decision(books, ticket)
        charged_minor = sum(books.charges[claim] for claim in _price_claims(books, ticket))
        books.raise_price(ticket.number, ticket.price_minor - charged_minor)
        for claim in _price_claims(books, ticket):
            # Also use money that is owed back but belongs to no ticket (number 0).
            late_payments = [
                (position, amount_minor)
                for position, amount_minor in books.funds.items()
                if (position.ticket_number, position.pot) == (0, Pot.OWED)
                and books.payments[position.payment].payer in (books.order, claim.order)
            ]
            for position, part_minor in take_in_order(
                books.charges[claim] - books.paid_minor(claim), late_payments
            ):
                books.move(
                    position, Position(position.payment, Pot.PRICE, ticket.number, claim.order), part_minor
                )


def _price_claims(books: Bookkeeper, ticket: Ticket) -> list[Claim]:
    return [
        claim for claim in books.charges if (claim.ticket_number, claim.pot) == (ticket.number, Pot.PRICE)
    ]


def _undo_refund_decision(books: Bookkeeper, ticket: Ticket) -> None:
    """Reallocate the ticket's cancellation fee and pending refund to its price.

    For example, €10 in `Pot.FEE` and €40 in `Pot.OWED` (to be refunded) become €50 in `Pot.PRICE`. Fees
    beyond the cancellation fee, such as for an earlier downgrade, stay fees.
    """
    uncovered_minor = ticket.price_minor
    fee_left_minor = ticket.kept_minor or 0
    for position, amount_minor in list(books.funds.items()):
        if position.ticket_number == ticket.number and position.pot in (Pot.FEE, Pot.OWED):
            part_minor = min(amount_minor, uncovered_minor)
            if position.pot is Pot.FEE:
                part_minor = min(part_minor, fee_left_minor)
                fee_left_minor -= part_minor
            uncovered_minor -= part_minor
            books.move(position, position._replace(pot=Pot.PRICE, refund=""), part_minor)
            books.charge(Claim(ticket.number, position.order, Pot.PRICE), part_minor)


def join_occurrence(context: Context, body: JoinOccurrence) -> StepResult:
    """Apply the old tickets' prices, terms and payments to the new registration, whatever its status.

    This ends the job's temporary hold. The registration is confirmed if the old one was (`body.confirm`) or
    if nothing must be paid in advance. Otherwise, clearing `booking` turns the hold into a normal payment
    hold, unless a booking's bank transfer pays for the hold.
    """
    registration = find_for_payment(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    handover = body.handover
    if not _is_consistent(body, registration):
        return refused(Refusal.UNKNOWN_TICKET, "the handover is not for these seats")
    event = context.event
    after = next_version(context, registration)
    after.items = tuple(_joined_ticket(ticket, body) for ticket in after.items)
    terms_by_number = dict(zip(body.ticket_numbers, body.ticket_terms or (), strict=False))
    after.items = tuple(
        replace(item, terms=terms_by_number.get(item.number) or item.terms) for item in after.items
    )
    books = bookkeeper_of(after)
    books.take_over(handover, body.ticket_numbers)
    books.test_payments += body.test_payments or ()
    books.others_reversed_minor += body.others_reversed_minor or 0
    after.account = books.account()
    if handover.funds:
        after.payment = payment_of(after)
    if after.payment and (terms := body.terms):
        after.payment = replace(
            after.payment, promised=terms.promised, lead_ms=terms.lead_ms, discounts=terms.discounts
        )
    kind = FactKind.REGISTRATION_PAYMENT_RECORDED
    reason = None
    is_held = after.status is RegistrationStatus.HELD
    if event.status is EventStatus.CANCELLED:
        after.booking = UNSET if is_held else after.booking  # so that it can be rebooked again
    elif is_held and (body.confirm or hold_s(context.event_state, after) is None):
        kind, after.status = FactKind.REGISTRATION_CONFIRMED, RegistrationStatus.CONFIRMED
        after.set_tickets(
            tuple(ticket if ticket.held_until_ms is None else granted_addon(ticket) for ticket in after.items)
        )
    # The booking's bank transfer pays for this hold too, so both share one deadline.
    elif is_held and body.shared_deadline_ms:
        kind = FactKind.REGISTRATION_HELD
        until_ms = new_deadline_ms(context.event_state, after, context.now_ms, body.shared_deadline_ms)
        set_next_deadline(after, until_ms)
    elif is_held:
        kind, after.booking = FactKind.REGISTRATION_HELD, UNSET
    elif handover.paid_minor:
        # The hold has ended meanwhile, so the money is treated like a late payment.
        kind, reason = settle_payment(context, after, handover.paid_minor, body.person)
    settle(event, after)
    if kind is FactKind.REGISTRATION_PAYMENT_RECORDED:
        reason = DATE_CHANGED
    return accepted(context.fact(kind, after, reason=reason))


def _joined_ticket(ticket: Ticket, body: JoinOccurrence) -> Ticket:
    """Give a new ticket the price, payment arrangement and discount of the old ticket that it replaces."""
    if ticket.number not in body.ticket_numbers:
        return ticket
    index = body.ticket_numbers.index(ticket.number)
    ticket = replace(ticket, price_minor=body.handover.prices_minor[index])
    if body.arranged and index < len(body.arranged):
        ticket.arranged = body.arranged[index] or ticket.arranged
    if body.discounts:
        discount = body.discounts[index]
        ticket.code = discount.code
        ticket.group_price = discount.group_price
        ticket.refunded_minor = discount.refunded_minor
    return ticket


def _is_consistent(body: JoinOccurrence, registration: Registration) -> bool:
    """Whether the handover matches this registration.

    The handover's `ticket_number` fields are positions in `body.ticket_numbers`, counted from 1.
    """
    handover = body.handover
    ticket_count = len(body.ticket_numbers)
    payment_ids = {payment.id for payment in handover.payments}
    lengths = (
        len(handover.prices_minor),
        len(set(body.ticket_numbers)),
        len(body.discounts or body.ticket_numbers),
    )
    return (
        handover.to == registration.id
        and bool(handover.buyers)
        and all(length == ticket_count for length in lengths)
        and set(body.ticket_numbers) <= {ticket.number for ticket in registration.items}
        and all(
            1 <= charge.ticket_number <= ticket_count and charge.amount_minor > 0
            for charge in handover.charges
        )
        and all(
            1 <= funds.ticket_number <= ticket_count and funds.payment in payment_ids
            for funds in handover.funds
        )
    )
