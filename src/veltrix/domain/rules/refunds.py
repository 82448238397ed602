"""Rules for deciding how much is refunded, for tracking each refund, and for chargebacks.

Every cent that a registration has received is in a `Pot`, which says what the money is for. For example:

1. Ada pays €50 for a ticket. The money is in `PRICE`.
2. The organizer cancels the ticket, and the terms promise 80%. Now €40 are `OWED` and €10 `UNDECIDED`.
3. `decide_refund` keeps the €10 as a `FEE`, or makes them `OWED` too.
4. `begin_refund` moves the owed money to `SENDING`, before a provider or bank is asked to send it.
5. `end_refund` removes that money. If the refund fails, even later, the money is `OWED` again.

The rules modify `after`, the registration's next version. `books` is a working copy of its account:
`books.funds` has an amount for each `Position`, that is, each payment, pot and ticket number. `settle`
recomputes the account from the tickets' prices and fees.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from functools import partial

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.accounts.account import Dispute, Funds, MoneySource, Pot, Refund, RefundStatus
from veltrix.domain.accounts.amounts import take_in_order
from veltrix.domain.commands import (
    BeginRefund,
    Command,
    EndRefund,
    RecordDispute,
    RecordRefund,
    RefundDay,
    ReturnMoney,
)
from veltrix.domain.events.event import Event, EventStatus, SeriesAnnouncement
from veltrix.domain.facts import (
    AFTER_RESTORE,
    CHARGEBACK,
    DATE_CHANGED,
    DAY_REFUND,
    MONEY_KEPT,
    MONEY_KEPT_FOR_SEVERAL_DATES,
    REFUND,
    REFUND_DECIDED,
    REFUND_FAILED,
    REFUND_OWED,
    REFUND_PROGRESS,
    REFUNDED_ELSEWHERE,
    FactKind,
)
from veltrix.domain.money.allocation import bookkeeper_of, is_charged, settle, with_lower_fee
from veltrix.domain.money.bookkeeper import Bookkeeper, Position, position_of
from veltrix.domain.money.day_refunds import (
    apply_reduction,
    is_cancelled_midway,
    pending_days,
    pending_reductions,
)
from veltrix.domain.money.fees import (
    reduce_prices,
    refund_days_from,
    refund_part,
    refund_unused,
    retain_prices,
    retain_undecided,
    set_fees,
    waive_undecided,
)
from veltrix.domain.money.orders import refund_id
from veltrix.domain.money.paid_elsewhere import mark_refunded_elsewhere
from veltrix.domain.money.refunds import cancellation_refund_percent, refund_minor
from veltrix.domain.money.returns import spared_donations, used_items
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused, tag_with_device
from veltrix.domain.rules.deadlines import review_overdue_hold
from veltrix.domain.rules.lookup import find_for_bookkeeping, find_for_payment, next_version
from veltrix.domain.rules.settlement import confirm_if_paid, grant_paid_addons, waive_shortfall
from veltrix.domain.state import EventState
from veltrix.domain.values import replace


def decide_refund(context: Context, body: ReturnMoney) -> StepResult:
    """Decide what is refunded, without moving money.

    By default, waive the undecided fees of cancelled or expired tickets, or of all tickets if the event is
    cancelled. With `keep`, retain what was not promised instead. With `percent`, reduce the price of tickets
    that stay valid, or owe that percentage if the event is cancelled. Only the default refunds donations.
    """
    detail = "only the organizer decides what goes back"
    registration = find_for_bookkeeping(context, body.registration, detail)
    if isinstance(registration, StepResult):
        return registration
    # `elsewhere` only records that the organizer has refunded money that was paid outside Veltrix.
    if registration.payment is UNSET and not body.elsewhere:
        return accepted()
    event = context.event
    after = next_version(context, registration)
    settle(event, after)
    is_event_cancelled = event.status is EventStatus.CANCELLED
    # For a cancelled event, a refund can be limited to the days since `from_day` or to `unused` tickets.
    if body.from_day is not UNSET and not (is_event_cancelled and event.spec.day(body.from_day)):
        return refused(Refusal.PAYMENT_REFUSED, f"{body.from_day!r} is no day of a cancelled event")
    if body.unused and not is_event_cancelled:
        return refused(Refusal.PAYMENT_REFUSED, "the event is not cancelled")
    tickets_before = after.items
    paid_before = _paid_prices(after)
    apply_decision(event, after, body)
    if is_event_cancelled and body.percent and (refunded_by_ticket := paid_before - _paid_prices(after)):
        _retain_rest_of_prices(context, after, refunded_by_ticket)
        settle(event, after)
    elif after.items == tickets_before:
        return accepted()
    return accepted(
        context.fact(FactKind.REGISTRATION_CHANGED, after, reason=_decision_reason(event, body, after))
    )


def apply_decision(event: Event, after: Registration, decision: ReturnMoney) -> None:
    """Change the tickets and the account of `after` as `decide_refund` describes."""
    donations = spared_donations(after)
    if decision.elsewhere:
        mark_refunded_elsewhere(event, after)
    elif decision.from_day:
        refund_days_from(event, after, decision.from_day, donations)
    elif decision.unused:
        refund_unused(after, donations)
    elif decision.keep:
        # Money that was undecided before the event's cancellation is a decision of its own.
        has_undecided = after.account and after.account.funds_minor(Pot.UNDECIDED)
        is_cancelled = event.status is EventStatus.CANCELLED
        if is_cancelled and not has_undecided:
            retain_prices(event, after, donations)
        else:
            retain_undecided(after)
    elif decision.percent is UNSET:
        waive_undecided(event, after)
    elif event.status is EventStatus.CANCELLED:
        refund_part(after, decision.percent, donations)
    else:
        reduce_prices(after, decision.percent, donations)
    settle(event, after)


def _decision_reason(event: Event, body: ReturnMoney, after: Registration) -> str:
    """Return the reason to record for a refund decision, which determines the mail to the contact.

    If a mail about the whole series has already announced the decision (`told`), it is not announced again.
    """
    if body.elsewhere:
        return REFUNDED_ELSEWHERE
    if body.keep:
        return MONEY_KEPT_FOR_SEVERAL_DATES if body.told else MONEY_KEPT
    series = event.spec.series
    books = bookkeeper_of(after)
    is_announced = body.told or (
        event.status is EventStatus.CANCELLED
        and series is not None
        and series.told is SeriesAnnouncement.REFUNDS
    )
    needs_manual_refund = any(
        position.pot is Pot.OWED and not books.is_online(position) for position in books.funds
    )
    return REFUND_OWED if needs_manual_refund and not is_announced else REFUND_DECIDED


def refund_day(context: Context, body: RefundDay) -> StepResult:
    """Take a cancelled day's share off a registration's prices, once. No money moves here."""
    registration = find_for_payment(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    event = context.event
    day = event.spec.day(body.day)
    reductions = {} if day is None else pending_reductions(event.spec, day, registration)
    if not reductions or event.status is EventStatus.CANCELLED:
        return accepted()
    after = next_version(context, registration)
    with announcing_refund(context, after):
        after.items = tuple(apply_reduction(ticket, reductions) for ticket in after.items)
    summary = after.payment
    assert summary is not UNSET, "only registrations with payment terms get reductions"
    after.payment = replace(summary, refunded_days=(*(summary.refunded_days or ()), body.day))
    review_overdue_hold(context, after)
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after, reason=DAY_REFUND)
    return accepted(fact, *confirm_if_paid(context, after))


@contextmanager
def announcing_refund(context: Context, after: Registration) -> Iterator[None]:
    """Reallocate the money after the block has lowered prices.

    The mail about the new prices announces the online refund, which therefore gets no mail of its own.
    """
    settle(context.event, after)
    owed_before_minor = _owed_online_minor(after)
    yield
    settle(context.event, after)
    grant_paid_addons(context, after)
    settle(context.event, after)
    refund_minor = _owed_online_minor(after) - owed_before_minor
    if after.payment is not UNSET and refund_minor > 0:
        announced_minor = (after.payment.announced_minor or 0) + refund_minor
        after.payment = replace(after.payment, announced_minor=announced_minor)


def pending_day_refunds(event: EventState, command: Command) -> Sequence[RefundDay]:
    """Return the `RefundDay` commands that are still pending for the registration of this command."""
    if isinstance(command, RefundDay):
        return ()
    registration = event.registrations.get(getattr(command, "registration", ""))
    if registration is None or registration.event != event.event.id:
        return ()
    return [RefundDay(registration.id, day.key) for day in pending_days(event.event, registration)]


def _owed_online_minor(registration: Registration) -> int:
    """Return the amount that a payment provider is to refund to the current holder."""
    books = bookkeeper_of(registration)
    return sum(
        amount_minor
        for position, amount_minor in books.funds.items()
        if position.pot is Pot.OWED
        and books.is_online(position)
        and books.payments[position.payment].payer == books.order
    )


def begin_refund(context: Context, body: BeginRefund) -> StepResult:
    """Reserve money for a refund through a provider or a bank. A repeated refund id has no effect."""
    registration = find_for_payment(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    after = next_version(context, registration)
    books = bookkeeper_of(after)
    if body.refund in books.refunds:
        return accepted()
    positions = [position for position in books.refundable() if position.payment in body.payments]
    if body.owed_only:
        # `position.refund` marks money whose refund has failed. Only the organizer asks a provider again.
        may_retry = body.source is not MoneySource.PROVIDER
        positions = [
            position
            for position in positions
            if position.pot is Pot.OWED and (may_retry or not position.refund)
        ]
    parts = _withdraw(context, after, books, body, positions)
    if isinstance(parts, StepResult):
        return parts
    for part in parts:
        books.post(_sending_position(part, body.refund), part.amount_minor)
    books.refunds[body.refund] = Refund(
        body.refund,
        RefundStatus.SENDING,
        body.source,
        body.reference,
        at_ms=context.now_ms,
        day="",
        parts=parts,
    )
    return _settle_and_accept(context, after, books, FactKind.REGISTRATION_CHANGED, REFUND_PROGRESS)


def end_refund(context: Context, body: EndRefund) -> StepResult:
    """Record that a refund was sent, has failed, or was cancelled. A repeated status has no effect."""
    registration = find_for_payment(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    after = next_version(context, registration)
    books = bookkeeper_of(after)
    refund = books.refunds.get(body.refund) or _match_failed_refund(
        books, body, body.refund or refund_id(context.envelope.id)
    )
    if refund is None:
        return refused(Refusal.PAYMENT_REFUSED, f"there is no refund {body.refund}")
    can_end = refund.status is RefundStatus.SENDING or (
        refund.status is RefundStatus.SENT and body.status is RefundStatus.FAILED
    )
    if body.status is refund.status or body.status is RefundStatus.SENDING:
        return accepted()
    if not can_end:
        return refused(Refusal.PAYMENT_REFUSED, f"refund {body.refund} is {refund.status}")
    del books.refunds[refund.id]
    if body.status is not RefundStatus.CANCELLED:
        books.refunds[refund.id] = replace(refund, status=body.status, at_ms=context.now_ms)
    # `refund.status` is still the old status, and each part names the pot that it was taken from. Money
    # that was not sent becomes owed, except that cancelling a refund leaves undecided money undecided.
    for part in refund.parts:
        if refund.status is RefundStatus.SENDING:
            books.post(_sending_position(part, refund.id), -part.amount_minor)
        if body.status is RefundStatus.CANCELLED and part.pot is Pot.UNDECIDED:
            books.post(position_of(part), part.amount_minor)
        elif body.status is not RefundStatus.SENT:
            # A cancelled retry keeps the mark of the refund that failed before.
            failed_refund_id = refund.id if body.status is RefundStatus.FAILED else part.refund
            books.post(position_of(part)._replace(pot=Pot.OWED, refund=failed_refund_id), part.amount_minor)
    # The recorded reason selects the mail. A refund that another mail has `announced` needs none.
    if body.status is not RefundStatus.CANCELLED and _deduct_from_announced(after, books, refund):
        body = replace(body, announced=body.announced or body.status is RefundStatus.SENT)
    if body.status is RefundStatus.CANCELLED or (body.status is RefundStatus.FAILED and body.announced):
        return _settle_and_accept(context, after, books, FactKind.REGISTRATION_CHANGED, REFUND_PROGRESS)
    reason = REFUND_FAILED if body.status is RefundStatus.FAILED else _sent_reason(body)
    after.external_ref = body.reference or after.external_ref
    return _settle_and_accept(context, after, books, FactKind.REGISTRATION_PAYMENT_RECORDED, reason)


def _deduct_from_announced(after: Registration, books: Bookkeeper, refund: Refund) -> bool:
    """Deduct a refund from the amount that mails about lower prices have announced.

    Return whether the whole refund was announced.
    """
    summary = after.payment
    if summary is UNSET or not summary.announced_minor or refund.source is not MoneySource.PROVIDER:
        return False
    if any(books.payments[part.payment].payer != books.order for part in refund.parts):
        return False
    left_minor = summary.announced_minor - refund.amount_minor
    after.payment = replace(summary, announced_minor=max(0, left_minor) or UNSET)
    return left_minor >= 0


def _match_failed_refund(books: Bookkeeper, body: EndRefund, new_id: str) -> Refund | None:
    """Find the online refund that has now failed but was recorded under another id, and give it `new_id`.

    The refund is matched by reference and amount. A recorded refund may combine several, so the failed amount
    may have to be split off.
    """
    candidates = [
        refund
        for refund in reversed(books.refunds.values())
        if (refund.status, refund.source, refund.reference)
        == (RefundStatus.SENT, MoneySource.PROVIDER, body.reference)
        and 0 < body.amount_minor <= refund.amount_minor
        # An id that begins with the payment's reference was assigned by the code that sends online refunds.
        # If the command names an id too, the two ids are of different refunds.
        and not (body.refund and refund.id.startswith(body.reference))
    ]
    if body.status is not RefundStatus.FAILED or not candidates:
        return None
    recorded = min(candidates, key=lambda refund: refund.amount_minor)
    failed_amounts = dict(
        take_in_order(body.amount_minor, enumerate(part.amount_minor for part in recorded.parts))
    )
    remaining_parts = tuple(
        replace(part, amount_minor=part.amount_minor - failed_amounts.get(index, 0))
        for index, part in enumerate(recorded.parts)
        if part.amount_minor > failed_amounts.get(index, 0)
    )
    del books.refunds[recorded.id]
    if remaining_parts:
        books.refunds[recorded.id] = replace(recorded, parts=remaining_parts)
    parts = tuple(
        replace(recorded.parts[index], amount_minor=minor) for index, minor in failed_amounts.items()
    )
    books.refunds[new_id] = replace(recorded, id=new_id, parts=parts)
    return books.refunds[new_id]


def record_refund(context: Context, body: RecordRefund) -> StepResult:
    """Record a refund that the organizer has already made.

    Owed money is used first. Money that is being sent cannot be refunded a second time.
    """
    registration = find_for_payment(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    after = next_version(context, registration)
    books = bookkeeper_of(after)
    referenced_payments = [
        payment.id
        for payment in books.payments.values()
        if body.reference and payment.reference == body.reference
    ]
    positions = books.refundable(referenced_payments)
    if body.only_tickets is not UNSET:
        positions = refundable_at_door(after, positions, body.only_tickets)
    if body.payments or body.source is MoneySource.PROVIDER:
        positions = [
            position for position in positions if position.payment in (body.payments or referenced_payments)
        ]
    # The organizer may be recording the very refund that is being sent. It must not be taken a second
    # time from the money that pays for prices and fees.
    if sending_minor := sum(minor for position, minor in books.funds.items() if position.pot is Pot.SENDING):
        positions = [position for position in positions if position.pot in (Pot.OWED, Pot.UNDECIDED)]
        available_minor = sum(books.funds[position] for position in positions)
        if available_minor < body.amount_minor <= sum(books.funds.values()):
            detail = f"{sending_minor} is being refunded; {available_minor} can be refunded besides"
            return refused(Refusal.REFUND_IN_PROGRESS, detail)
    parts = _withdraw(context, after, books, body, positions)
    if isinstance(parts, StepResult):
        return parts
    new_refund_id = refund_id(context.envelope.id)
    source = books.payments[parts[0].payment].source
    if source is MoneySource.PROVIDER or body.source is MoneySource.TRANSFER:
        source = body.source  # otherwise money is returned the way it came
    books.refunds[new_refund_id] = Refund(
        new_refund_id, RefundStatus.SENT, source, body.reference, context.now_ms, body.day, parts
    )
    after.external_ref = body.reference or after.external_ref
    decided = _settle_and_accept(
        context, after, books, FactKind.REGISTRATION_PAYMENT_RECORDED, _sent_reason(body)
    )
    return tag_with_device(body.device, decided)


def refundable_at_door(
    order: Registration, positions: Sequence[Position], numbers: Collection[int]
) -> list[Position]:
    """Select the positions that the box office may refund for the tickets with these numbers.

    Fees are excluded. For a used ticket, only money that is already owed is included.
    """
    used = used_items(order)
    return [
        position
        for position in positions
        if position.ticket_number in numbers
        and position.pot is not Pot.FEE
        and (position.pot is Pot.OWED or position.ticket_number not in used)
    ]


def record_dispute(context: Context, body: RecordDispute) -> StepResult:
    """Record the state of a chargeback.

    While the dispute is open, the chargeback is offset only against owed or undecided money, so the tickets
    stay paid. Once the dispute is lost, fees that the payment covered are waived, and ticket prices are due
    again until the organizer decides. If money comes back for a multi-day event that was cancelled midway,
    the organizer must also decide about it, because some days took place.
    """
    registration = find_for_payment(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    after = next_version(context, registration)
    books = bookkeeper_of(after)
    if body.payment not in books.payments or min(body.withdrawn_minor, body.offset_minor) < 0:
        return refused(Refusal.PAYMENT_REFUSED, f"this is no chargeback of payment {body.payment}")
    # `withdrawn_minor` is the total that the bank took back. `offset_minor` is how much of that total is
    # to be deducted from this registration's money.
    previous_dispute = books.disputes.get(body.payment, Dispute(body.payment))
    offset_parts = previous_dispute.parts
    # The offset has decreased: restore all of the earlier offset, and withdraw the new amount below.
    if body.offset_minor < previous_dispute.offset_minor:
        charged_numbers = {ticket.number for ticket in after.items if is_charged(after, ticket)}
        for part in offset_parts:
            books.post(position_of(part), part.amount_minor)
            if (
                part.pot is Pot.PRICE
                and part.ticket_number in charged_numbers
                and is_cancelled_midway(context.event)
            ):
                books.charge(position_of(part).claim, part.amount_minor)
        _adjust_fees(after, offset_parts, waive=False)
        offset_parts = ()
    positions = [
        position
        for position in books.refundable()
        if position.payment == body.payment and (body.is_lost or position.pot in (Pot.OWED, Pot.UNDECIDED))
    ]
    new_parts = books.withdraw(body.offset_minor - sum(part.amount_minor for part in offset_parts), positions)
    books.disputes[body.payment] = Dispute(body.payment, body.withdrawn_minor, offset_parts + new_parts)
    if books.disputes[body.payment] == previous_dispute:
        return accepted()
    _adjust_fees(after, new_parts, waive=True)
    return _settle_and_accept(context, after, books, FactKind.REGISTRATION_CHANGED, CHARGEBACK)


def _is_retained(order: Registration, part: Funds) -> bool:
    """Whether the money pays a fee, or a donation that was kept after its cancellation."""
    if part.pot is Pot.PRICE and order.account and order.account.keeps_donations:
        item = order.item(part.ticket_number)
        return bool(item.donation and item.kept_minor)
    return part.pot is Pot.FEE


def _adjust_fees(after: Registration, parts: Sequence[Funds], *, waive: bool) -> None:
    """Waive the fees that these parts paid, or charge them again."""
    tickets = {ticket.number: ticket for ticket in after.items}
    for part in (part for part in parts if _is_retained(after, part)):
        ticket = tickets[part.ticket_number]
        if waive:
            ticket = with_lower_fee(ticket, part.amount_minor)
        elif ticket.kept_minor is UNSET:  # there is no cancellation fee, so the fee was for a downgrade
            ticket = replace(
                ticket, downgrade_fee_minor=(ticket.downgrade_fee_minor or 0) + part.amount_minor
            )
        else:
            ticket = replace(ticket, kept_minor=ticket.kept_minor + part.amount_minor)
        tickets[part.ticket_number] = ticket
    after.items = tuple(tickets.values())


def _sent_reason(body: RecordRefund | EndRefund) -> str:
    """Return the reason to record for a sent refund. Only `REFUND` causes the usual mail."""
    if body.after_restore:
        return AFTER_RESTORE
    return DATE_CHANGED if body.announced else REFUND


def _sending_position(part: Funds, refund: str) -> Position:
    return position_of(part)._replace(pot=Pot.SENDING, refund=refund)


def _withdraw(
    context: Context,
    after: Registration,
    books: Bookkeeper,
    body: RecordRefund | BeginRefund,
    positions: Sequence[Position],
) -> tuple[Funds, ...] | StepResult:
    """Take a refund's money from `positions`, in order, and return the parts taken or a refusal.

    Donations come last. A refunded fee is waived. A refunded price is due again, unless the organizer accepts
    less or made the refund in the provider's dashboard (`external`).
    """
    amount_minor = body.amount_minor
    donations = spared_donations(after)
    positions = sorted(
        positions, key=lambda position: position.pot is Pot.PRICE and position.ticket_number in donations
    )
    if body.ticket_number is not UNSET:
        # Use the money that pays for other tickets last.
        positions = sorted(
            positions,
            key=lambda position: position.pot is Pot.PRICE and position.ticket_number != body.ticket_number,
        )
    available_minor = sum(books.funds[position] for position in positions)
    if not 0 < amount_minor <= available_minor:
        return refused(Refusal.PAYMENT_REFUSED, f"{available_minor} can be refunded; {amount_minor} cannot")
    if len(books.refunds) >= limits.REFUNDS_MAX:
        return refused(Refusal.PAYMENT_REFUSED, f"{limits.REFUNDS_MAX} refunds are recorded already")
    parts = books.withdraw(amount_minor, positions)
    after.account = books.account()
    _lower_fees(after, parts)
    if context.event.status is EventStatus.CANCELLED:
        if isinstance(body, BeginRefund) or body.only_tickets is UNSET:  # not a ticket-by-ticket refund
            _retain_rest_of_prices(
                context, after, {part.ticket_number for part in parts if part.pot is Pot.PRICE}
            )
    elif isinstance(body, BeginRefund) and body.external:
        _lower_refunded_prices(after, parts)
    elif body.accept_less:
        if body.ticket_number is not UNSET:
            _lower_price(after, body.ticket_number, parts)
        waive_shortfall(after)
    return parts


def _lower_refunded_prices(after: Registration, parts: Sequence[Funds]) -> None:
    """Lower prices by what a refund leaves unpaid. What was due before stays due."""
    prices = [(part.ticket_number, part.amount_minor) for part in parts if part.pot is Pot.PRICE]
    tickets = {ticket.number: ticket for ticket in after.items}
    for number, waived_minor in take_in_order(after.total_minor() - after.spendable_minor(), prices):
        ticket = tickets[number]
        refunded_minor = (ticket.refunded_minor or 0) + waived_minor
        tickets[number] = replace(
            ticket, price_minor=ticket.price_minor - waived_minor, refunded_minor=refunded_minor
        )
    after.items = tuple(tickets.values())


def _lower_price(after: Registration, number: int, parts: Sequence[Funds]) -> None:
    """Lower this ticket's price by the refunded prices, even if that money paid for another ticket."""
    refunded_minor = sum(part.amount_minor for part in parts if part.pot is Pot.PRICE)
    waived_minor = min(refunded_minor, max(0, after.total_minor() - after.spendable_minor()))
    after.set_tickets(
        tuple(
            replace(ticket, price_minor=max(0, ticket.price_minor - waived_minor))
            if ticket.number == number and ticket.has_place
            else ticket
            for ticket in after.items
        )
    )


def _lower_fees(after: Registration, parts: Sequence[Funds]) -> None:
    """Waive the refunded fees, but only as far as the registration's remaining money cannot pay them."""
    refunded = Counter[int]()
    for part in parts:
        if _is_retained(after, part):
            refunded[part.ticket_number] += part.amount_minor
    tickets = list(after.items)
    shortfall_minor = max(0, after.total_minor() - after.spendable_minor())
    for index, ticket in enumerate(tickets):
        if waived_minor := min(refunded[ticket.number], shortfall_minor):
            shortfall_minor -= waived_minor
            tickets[index] = with_lower_fee(ticket, waived_minor)
    after.items = tuple(tickets)


def _paid_prices(registration: Registration) -> Counter[int]:
    """Return the money that pays prices, by ticket number."""
    paid = Counter[int]()
    for position, amount_minor in bookkeeper_of(registration).funds.items():
        if position.pot is Pot.PRICE:
            paid[position.ticket_number] += amount_minor
    return paid


def _retain_rest_of_prices(context: Context, after: Registration, refunded: Collection[int]) -> None:
    """Retain the rest of the payers' money as a fee after a partial refund at a cancelled event.

    For example, the organizer refunds €30 of a €50 ticket, and the other €20 become a fee. If the terms
    promise €40, the €20 stay undecided instead: the highest allowed fee, €10, would refund more than the
    organizer asked for. `refunded` holds ticket numbers.
    """
    promised_percent = partial(cancellation_refund_percent, context.event.spec, after, context.now_ms)
    paid_by_ticket = _paid_prices(after)
    donations = spared_donations(after)
    # The money for the same payers' other tickets is retained too, except for donations.
    numbers = {*refunded, *_paid_by_same_payers(after, refunded) - donations}
    max_fees = {
        ticket.number: ticket.price_minor
        - refund_minor(ticket.price_minor, promised_percent(ticket) or 0, ticket.currency)
        for ticket in after.items
        if ticket.number in numbers and is_charged(after, ticket)
    }
    fees = {number: paid_by_ticket[number] for number in max_fees}
    # More is left than the terms allow as fees, so decide only the tickets that have no money left.
    if sum(fees.values()) > sum(max_fees.values()):
        fees = {number: 0 for number in fees if not paid_by_ticket[number]}
    set_fees(after, fees)


def _paid_by_same_payers(registration: Registration, numbers: Collection[int]) -> set[int]:
    """Return the tickets paid only by people who still have money on the given tickets.

    A full refund of some tickets therefore does not affect others.
    """
    books = bookkeeper_of(registration)
    payers = defaultdict[int, set[str]](set)
    for position in books.funds:
        if position.pot is Pot.PRICE:
            payers[position.ticket_number].add(books.payments[position.payment].payer)
    refunded_payers = {payer for number in numbers for payer in payers.get(number, ())}
    return {number for number, ticket_payers in payers.items() if ticket_payers <= refunded_payers}


def _settle_and_accept(
    context: Context, after: Registration, books: Bookkeeper, kind: FactKind, reason: str
) -> StepResult:
    """Settle the account and return the refund's facts. Money that is owed again may pay for held tickets."""
    settle(context.event, after, books)
    if context.event.status is EventStatus.CANCELLED:
        return accepted(context.fact(kind, after, reason=reason))
    grant_paid_addons(context, after)
    review_overdue_hold(context, after)
    return accepted(context.fact(kind, after, reason=reason), *confirm_if_paid(context, after))
