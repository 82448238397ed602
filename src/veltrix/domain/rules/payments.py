"""Rules for recording incoming payments, reversing mistaken ones, and flagging unmatched payments.

One payment can change several registrations. For example, Ada orders two €20 tickets and transfers one to
Bob, who gets a registration of his own. When her €40 arrive, €20 are credited to her registration, and €20
are forwarded to his in a following step (`then`).

Each rule edits `after`, the registration's next version. Its `payment` field is only a summary with the
method and the total paid. The individual payments are in its `account`, of which `books` is a working copy,
and `settle` allocates them to the tickets.
"""

from __future__ import annotations

from collections.abc import Container
from functools import partial
from itertools import chain

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.accounts.account import DOOR_SOURCES, MoneySource, ReceivedPayment
from veltrix.domain.commands import QuestionPayment, RecordPayment, ReversePayment, SettleAccount
from veltrix.domain.events.event import EventStatus
from veltrix.domain.facts import (
    ACCOUNT_SETTLED,
    DATE_CHANGED,
    PAID_AFTER_TRANSFER,
    PAYMENT_QUESTION,
    PAYMENT_REVERSED,
    TEST_PAYMENT,
    FactKind,
)
from veltrix.domain.identifiers import PAYMENT, is_id
from veltrix.domain.money.allocation import bookkeeper_of, settle
from veltrix.domain.money.bookkeeper import Bookkeeper
from veltrix.domain.money.course_fees import reopen_unpaid_fees
from veltrix.domain.money.orders import payment_id
from veltrix.domain.money.payment_reference import payer_named_in
from veltrix.domain.money.returns import own_donations
from veltrix.domain.money.vat import with_corrected_rates, with_rates
from veltrix.domain.orders.registration import Payment, Registration, RegistrationStatus
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused, tag_with_device
from veltrix.domain.rules.deadlines import review_overdue_hold
from veltrix.domain.rules.lookup import find_for_bookkeeping, find_for_payment, next_version, payment_of
from veltrix.domain.rules.settlement import Settlement, settle_payment, waive_shortfall
from veltrix.domain.rules.test_mode import drop_test_mode_money, payment_mode_refusal
from veltrix.domain.rules.transferred_payments import (
    excluded_tickets,
    forwardable_minor,
    payable_recipients,
    split_payment,
)
from veltrix.domain.values import replace


def record_payment(context: Context, body: RecordPayment) -> StepResult:
    """Record an incoming payment, and confirm the tickets that it pays for.

    Any excess over the amount due first pays for tickets that were transferred from this registration. The
    remainder is owed back to the payer. A payment that is not simulated turns a test-mode registration into a
    real one.
    """
    registration = find_for_payment(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    after = next_version(context, registration, payment=payment_of(registration))
    if after.is_test_mode and body.amount_minor and not body.test_mode:
        drop_test_mode_money(context, after)
    refusal = payment_mode_refusal(after, test_mode=body.test_mode is True) or _limit_refusal(after, body)
    if refusal:
        return refusal
    received = _build_payment(context, body, after)
    # An online payment is not forwarded to tickets that its checkout did not include.
    excluded_numbers = excluded_tickets(after, body)
    forwarded_minor = forwardable_minor(context, after, received, excluded_numbers)
    # A restore lost this payment, and perhaps its invoice, so do not issue a second invoice unasked.
    if body.recovered and after.invoice_wish and not body.test:
        after.invoice_wish = replace(after.invoice_wish, withheld=True)
    after.external_ref = body.reference or after.external_ref
    # `question` is the id of what this payment resolves: an unmatched line of a bank statement, or the
    # online checkout in progress (`opened`).
    after.payment = _without_question(payment_of(after), body.question or "")
    if after.payment.opened is not UNSET and after.payment.opened.id == body.question:
        after.payment = replace(after.payment, opened=UNSET)
    own_share = replace(received, arrived_minor=body.amount_minor - forwarded_minor)
    fact_kind, reason = _credit(context, body, after, own_share, body.person)
    # Two cases have a reason of their own: a single mail announces the payment for several dates of a series
    # (`moved`), or the whole amount is forwarded.
    is_fully_forwarded = body.amount_minor > 0 and forwarded_minor == body.amount_minor
    if fact_kind is FactKind.REGISTRATION_PAYMENT_RECORDED and (body.moved or is_fully_forwarded):
        reason = DATE_CHANGED if body.moved else PAID_AFTER_TRANSFER
    remainder = replace(received, arrived_minor=forwarded_minor)
    next_step = partial(_forward, context, body, remainder, excluded_numbers) if forwarded_minor else None
    return tag_with_device(
        body.device, StepResult([context.fact(fact_kind, after, reason=reason)], then=next_step)
    )


def _limit_refusal(registration: Registration, body: RecordPayment) -> StepResult | None:
    """Refuse a payment that raises the total above the highest possible price, or is one payment too many."""
    paid_minor = payment_of(registration).paid_minor
    if paid_minor + body.amount_minor > limits.PRICE_MAX_MINOR * limits.TICKETS_PER_REGISTRATION_MAX:
        return refused(Refusal.PAYMENT_REFUSED, f"{paid_minor} is paid; {body.amount_minor} is not")
    account = registration.account
    if body.amount_minor and account is not UNSET and len(account.payments) >= limits.PAYMENTS_MAX:
        return refused(Refusal.PAYMENT_REFUSED, f"{limits.PAYMENTS_MAX} payments are recorded already")
    return None


def _build_payment(context: Context, body: RecordPayment, registration: Registration) -> ReceivedPayment:
    """Build the payment that the command records. An online payment reuses the id of its checkout."""
    source = body.source or MoneySource.BY_HAND
    is_checkout = source is MoneySource.PROVIDER and is_id(PAYMENT, body.reference)
    new_payment_id = body.payment or (body.reference if is_checkout else payment_id(context.envelope.id))
    payer = body.payer or _payer(registration, source, body.reference)
    return ReceivedPayment(
        new_payment_id,
        payer,
        source,
        body.reference,
        at_ms=context.now_ms,
        day=body.day or "",
        arrived_minor=body.amount_minor,
    )


def _payer(registration: Registration, source: MoneySource, reference: str) -> str:
    """Return who made a payment, as an order id.

    Each successive holder of the tickets has their own order.

    An online payment belongs to the order that began the checkout, and a payment at the door to the current
    holder's order (`books.order`). Other payments belong to the order named by the payment reference, or else
    to the first order with an amount due, or else to the most recent payer.
    """
    books = bookkeeper_of(registration)
    checkout = payment_of(registration).opened
    if source is MoneySource.PROVIDER and checkout is not UNSET and checkout.id == reference:
        return checkout.payer or books.order
    if source in (MoneySource.PROVIDER, *DOOR_SOURCES):
        return books.order
    if registration.former_holders and (named_payer := payer_named_in(reference, registration)):
        return named_payer
    orders_with_debt = (
        claim.order for claim, minor in books.charges.items() if books.paid_minor(claim) < minor
    )
    recent_payers = (payment.payer for payment in reversed(books.payments.values()))
    # `lapsed` holds the prices that previous holders would owe again if the tickets were reinstated.
    return next(chain(orders_with_debt, recent_payers, (claim.order for claim in books.lapsed)), books.order)


def _credit(
    context: Context, body: RecordPayment, after: Registration, share: ReceivedPayment, person: str
) -> Settlement:
    """Credit a share of the payment to a registration, and confirm the tickets that are now paid."""
    books = bookkeeper_of(after)
    if share.arrived_minor:
        books.receive(share)
        is_holders = share.payer == books.order
        if is_holders and after.others_debt_minor():
            books.pay_holders_prices(share)
    # The payment was made with a provider's test key, which is distinct from test mode.
    if body.test:
        books.test_payments += (share.id,)
    after.account = books.account()
    if body.test_mode is True:
        after.payment = replace(payment_of(after), test_mode=True)
    settlement = Settlement(FactKind.REGISTRATION_PAYMENT_RECORDED)
    if context.event.status is not EventStatus.CANCELLED:
        # The organizer's waiver of the unpaid rest does not extend to transferred tickets.
        if body.accept_less and after.id == body.registration:
            _waive_rest(after)
        settlement = settle_payment(context, after, share.arrived_minor, person)
    # A course is several dates sold together. An offline payment may have been made before the course was
    # cancelled, so the cancellation fee must be decided again.
    is_offline = share.arrived_minor and share.source is not MoneySource.PROVIDER
    if is_offline and after.status is RegistrationStatus.CANCELLED and after.booking is not UNSET:
        after.items = reopen_unpaid_fees(after)
    settle(context.event, after)
    review_overdue_hold(context, after)
    return settlement


def _waive_rest(after: Registration) -> None:
    donations = own_donations(after)
    waive_shortfall(after, donations)
    if after.tickets():  # a donation that is waived in full ends, unless the order has no ticket
        after.items = tuple(
            replace(item, active=False, kept_minor=0)
            if item.number in donations and not item.price_minor
            else item
            for item in after.items
        )


def _forward(
    context: Context, body: RecordPayment, remainder: ReceivedPayment, excluded: Container[int]
) -> StepResult:
    """Pay for the first unpaid transferred ticket, and continue until the money is used up.

    Any remainder is credited to the registration for which the payment was recorded.
    """
    origin = context.event_state.registrations[body.registration]
    assert origin is not None, "its payment was just recorded"
    recipients = payable_recipients(context, origin, excluded)
    shares = split_payment(context, remainder, recipients)
    recipient = next((candidate for candidate in recipients if candidate.id in shares), origin)
    share = replace(remainder, arrived_minor=shares.get(recipient.id, remainder.arrived_minor))
    remainder = replace(remainder, arrived_minor=remainder.arrived_minor - share.arrived_minor)
    after = next_version(context, recipient, payment=payment_of(recipient))
    kind, reason = _credit(context, body, after, share, recipient.person)
    next_step = partial(_forward, context, body, remainder, excluded) if remainder.arrived_minor else None
    return tag_with_device(
        body.device, StepResult([context.fact(kind, after, reason=reason)], then=next_step)
    )


def reverse_payment(context: Context, body: ReversePayment) -> StepResult:
    """Reverse money that was recorded by mistake.

    Unless the command names a payment, the payment with the same reference is reversed first, and then the
    newest.
    """
    registration = find_for_payment(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    after = next_version(context, registration)
    books = bookkeeper_of(after)
    candidates = [
        payment for payment in reversed(books.payments.values()) if body.payment in (UNSET, payment.id)
    ]
    # False sorts first, so payments with the command's reference come first.
    candidates.sort(key=lambda payment: not body.reference or payment.reference != body.reference)
    # A position is a part of a payment with one use, such as the €20 that pay for ticket 1.
    available = books.refundable()
    positions = [
        position for payment in candidates for position in available if position.payment == payment.id
    ]
    parts = books.withdraw(body.amount_minor, positions)
    if body.amount_minor <= 0 or sum(part.amount_minor for part in parts) < body.amount_minor:
        detail = f"{payment_of(after).paid_minor} is paid; {-body.amount_minor} is not"
        return refused(Refusal.PAYMENT_REFUSED, detail)
    stays_with_payer = after.status is RegistrationStatus.CONFIRMED
    for part in parts:
        payment = books.payments[part.payment]
        if stays_with_payer and payment.payer != books.order:
            books.others_reversed_minor += part.amount_minor
        books.payments[payment.id] = replace(payment, arrived_minor=payment.arrived_minor - part.amount_minor)
    _forget_unused_payments(books)
    if body.accept_less and context.event.status is not EventStatus.CANCELLED:
        after.account = books.account()
        _waive_rest(after)
    settle(context.event, after, books)
    review_overdue_hold(context, after)
    # If another mail has `announced` the reversal, `DATE_CHANGED` suppresses the usual one.
    reason = DATE_CHANGED if body.announced else PAYMENT_REVERSED
    fact = context.fact(FactKind.REGISTRATION_PAYMENT_RECORDED, after, reason=reason)
    return tag_with_device(body.device, accepted(fact))


def _forget_unused_payments(books: Bookkeeper) -> None:
    """Drop the payments that were reversed completely, unless funds, refunds or disputes refer to them."""
    used = {position.payment for position in books.funds} | books.disputes.keys()
    used.update(part.payment for refund in books.refunds.values() for part in refund.parts)
    books.payments = {
        key: payment for key, payment in books.payments.items() if key in used or payment.arrived_minor
    }


def settle_account(context: Context, body: SettleAccount) -> StepResult:
    """Remove the unpaid charges for a cancelled event, apply corrected VAT rates, or mark test money."""
    registration = find_for_payment(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    after = next_version(context, registration)
    old_account = after.account
    if body.test_payment:
        books = bookkeeper_of(after)
        books.test_payments += (body.test_payment,)
        after.account = books.account()
    if after.account and body.rates:
        after.account = with_rates(after.account, dict(body.rates))
    if after.account:
        after.account = with_corrected_rates(context.event, after.account)
    settle(context.event, after)
    if after.invoice_wish and body.address_lost:
        after.invoice_wish = replace(after.invoice_wish, withheld=True, address_lost=True)
    if (after.account, after.invoice_wish) == (old_account, registration.invoice_wish):
        return accepted()
    reason = TEST_PAYMENT if body.test_payment else ACCOUNT_SETTLED
    return accepted(context.fact(FactKind.REGISTRATION_CHANGED, after, reason=reason))


def flag_unmatched_payment(context: Context, body: QuestionPayment) -> StepResult:
    """Flag that an unmatched bank payment (a `question`) may belong to this registration, or clear the flag.

    The flag keeps a hold from expiring until the organizer has assigned the payment, so only registrations
    with a hold deadline are flagged. A repeated command has no effect.
    """
    detail = "only the organizer decides about payments"
    registration = find_for_bookkeeping(context, body.registration, detail)
    if isinstance(registration, StepResult):
        return registration
    summary = payment_of(registration)
    questions = summary.questions or ()
    if body.answered:
        if body.question not in questions:
            return accepted()
        after = next_version(context, registration, payment=_without_question(summary, body.question))
        if review_overdue_hold(context, after):
            return accepted(context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after))
    else:
        is_full = len(questions) >= limits.PAYMENT_QUESTIONS_PER_REGISTRATION_MAX
        if registration.hold_deadline_ms is None or body.question in questions or is_full:
            return accepted()
        summary = replace(summary, questions=(*questions, body.question))
        after = next_version(context, registration, payment=summary)
    return accepted(context.fact(FactKind.REGISTRATION_CHANGED, after, reason=PAYMENT_QUESTION))


def _without_question(summary: Payment, question_id: str) -> Payment:
    questions = summary.questions or ()
    if question_id not in questions:
        return summary
    return replace(
        summary, questions=tuple(question for question in questions if question != question_id) or UNSET
    )
