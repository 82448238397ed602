"""Builds the payment section of an attendee's page: amounts, payment instructions and refunds.

The input is a `Statement`, which sums up an order's charges, payments and refunds in minor units (cents). For
example, Ada pays €50 online and cancels with a €10 fee. Her page shows the payment, the fee, and how the €40
will be refunded.

Refunds go to whoever paid. If Ada transfers her ticket to Ben and he cancels, the €40 still go to Ada, the
previous holder. Ben's page says so, without the amount.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from markupsafe import Markup

from veltrix.domain.accounts.account import MoneySource, Pot
from veltrix.domain.events.event import Event, EventSpec
from veltrix.domain.money.currencies import SEPA_CURRENCY
from veltrix.domain.money.payment_reference import payment_reference, transfer_code
from veltrix.domain.money.returns import ReturnedBy
from veltrix.domain.orders.registration import Registration, Ticket
from veltrix.domain.statement import Statement, holder_statement, if_cancelled, statement_of
from veltrix.formats.formatting.bank_transfers import BankTransferView, describe_transfer
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.qr_codes import qr_code
from veltrix.formats.texts import texts

_METHODS: Final = {MoneySource.PROVIDER: "online", MoneySource.TRANSFER: "transfer"}
"""The name of each payment method in the keys of the text catalogue."""
_OTHER_METHOD: Final = "by_hand"
"""The name for all other methods, such as cash."""
_FAILED_ONLINE_METHOD: Final = "otherwise"
"""The name for online refunds that failed and must be paid in another way."""


class PaymentView(NamedTuple):
    """The payment section of a page. Amounts are formatted text, and empty if they are zero."""

    total: str
    summary: list[str]
    """The phrases of the line that summarizes payments and retained fees."""
    due: str
    refund: str
    undecided: str
    """The amount that the organizer may still either retain or refund."""
    notes: list[str]
    """Sentences that explain how the refund arrives, or that a decision is pending."""
    only_by_transfer: bool
    """Whether the whole refund is decided and goes by bank transfer."""
    sent: list[str]
    """Sentences that describe the refunds already sent."""
    transfer: BankTransferView | None = None
    to_payer: str = ""
    """A note that a refund goes to a previous holder, if that applies."""
    at_door: bool = False
    online: bool = False
    door_instead: bool = False
    """Whether to suggest paying at the door, because a bank transfer may arrive too late."""
    dates: tuple[str, ...] = ()
    """The event dates that the amounts cover, for multi-date bookings and transferred tickets."""
    given_tickets: str = ""
    """The transferred tickets that the amounts are for, if they have left the reader's order."""


class RefundPreview(NamedTuple):
    """The texts about the refund for cancelling now. `amount` is empty unless the visitor gets money back."""

    headline: str
    amount: str = ""
    notes: str = ""


def payment_view(
    statement: Statement, zone: str, fmt: Formatter, *, is_cancelled: bool = False, awaits_decision: bool
) -> PaymentView | None:
    """Build the payment section, or return None if there was never anything to pay.

    `awaits_decision` means that the event is cancelled and the organizer has yet to decide about a refund.
    """
    # `own_minor` is all that the reader has ever paid, including money that was refunded.
    if not statement.total_minor and not statement.payments and not statement.own_minor:
        return None

    def formatted(amount_minor: int) -> str:
        return fmt.money(amount_minor, statement.currency) if amount_minor else ""

    refunds = _refunds_by_method(statement)
    notes = _refund_notes(refunds, statement.currency, fmt)
    if statement.undecided_minor or awaits_decision:
        key = "refund_will_mail" if statement.undecided_minor else "refund_undecided"
        notes.append(texts(fmt.language, "pages")[key])
    return PaymentView(
        total=formatted(statement.total_minor),
        summary=paid_phrases(statement, fmt, is_cancelled=is_cancelled),
        due=formatted(statement.due_minor),
        refund=formatted(refunds.total()),
        undecided=formatted(statement.undecided_minor),
        notes=notes,
        only_by_transfer=len(notes) == 1 and "transfer" in refunds,
        sent=list(_sent_refunds(statement, zone, fmt)),
    )


def bank_transfer_view(
    spec: EventSpec,
    registration: Registration,
    order: str,
    statement: Statement,
    deadline_ms: int | None,
    fmt: Formatter,
) -> BankTransferView | None:
    """How to pay with this order's reference; None if the event takes no bank transfers."""
    amount = fmt.money(statement.due_minor, statement.currency)
    view = describe_transfer(spec, payment_reference(registration, order), amount, deadline_ms, fmt)
    return view and with_transfer_code(view, statement.due_minor, statement.currency)


def with_transfer_code(view: BankTransferView, due_minor: int, currency: str) -> BankTransferView:
    """Add the QR code for banking apps. Only transfers in euros have one."""
    code = transfer_code(view.account, due_minor, view.reference) if currency == SEPA_CURRENCY else ""
    return view._replace(qr=Markup(qr_code(code).svg())) if code else view  # noqa: S704 - only a path


class CancellationPreview(NamedTuple):
    """What would change if some tickets were cancelled now."""

    refunds: Counter[str]
    """The additional refunds to the current holder, in minor units by payment method."""
    fee_minor: int
    """The additional cancellation fee."""
    is_undecided: bool
    """Whether the organizer would decide about the refund."""
    refunds_previous_holder: bool
    has_paid: bool
    """Whether the current holder has made a payment."""
    owed_minor: int
    """The refund that is owed even without this cancellation."""
    lost_discount_minor: int
    """The quantity discount that the remaining tickets would lose."""
    offset_minor: int
    """The amount withheld from the refund, because the payer's bank has already taken it back."""
    reassigned_minor: int
    """The amount that would pay for the remaining tickets instead, including their lost discount."""
    donated_minor: int
    """The amount that the organizer would keep of the cancelled donations."""

    @property
    def refunds_anything(self) -> bool:
        return bool(self.refunds) or self.is_undecided or self.refunds_previous_holder


def preview_cancellation(
    event: Event,
    registration: Registration,
    ticket: Ticket | None,
    now_ms: int,
    by: ReturnedBy,
    chargebacks: Mapping[str, int],
) -> CancellationPreview:
    """Simulate the cancellation, and compare the holder's statements before and after it.

    `chargebacks` has the amounts that banks took back, by payment id.
    """
    cancelled_registration = if_cancelled(event, registration, ticket, now_ms, by)
    before, after = (
        holder_statement([(event, registration)]),
        holder_statement([(event, cancelled_registration)]),
    )
    # `statement_of` covers everybody's money, so the difference is what previous holders may get back.
    others_before_minor = statement_of(event, registration).refundable_minor - before.refundable_minor
    others_after_minor = statement_of(event, cancelled_registration).refundable_minor - after.refundable_minor
    already_owed = _refunds_by_method(before)
    offset_minor = sum(min(line.owed_minor, chargebacks.get(line.payment.id, 0)) for line in after.payments)
    return CancellationPreview(
        refunds=_refunds_by_method(after) - already_owed - Counter(online=offset_minor),
        fee_minor=after.fee_minor - before.fee_minor,
        is_undecided=after.undecided_minor > before.undecided_minor,
        refunds_previous_holder=others_after_minor > others_before_minor,
        has_paid=before.own_minor > 0,
        owed_minor=already_owed.total(),
        lost_discount_minor=sum(
            max(0, new.price_minor - old.price_minor)
            for old, new in zip(
                registration.priced_units(with_ended=True),
                cancelled_registration.priced_units(with_ended=True),
                strict=True,
            )
        ),
        offset_minor=offset_minor,
        donated_minor=sum(
            cancelled_registration.item(item.number).fee_minor for item in registration.donations()
        ),
        reassigned_minor=_reassigned_minor(registration, cancelled_registration, before),
    )


def _reassigned_minor(before: Registration, after: Registration, holder: Statement) -> int:
    """Return how much of the holder's payments a change moves to the prices of other tickets."""
    if not (before.account and after.account):
        return 0
    payment_ids = {line.payment.id for line in holder.payments}
    # By ticket number, the holder's money that pays its price afterwards, minus the amount before.
    gains = Counter[int]()
    for sign, account in ((-1, before.account), (1, after.account)):
        for funds in account.funds:
            if funds.pot is Pot.PRICE and funds.payment in payment_ids:
                gains[funds.ticket_number] += sign * funds.amount_minor
    return sum(gain for gain in gains.values() if gain > 0)


def describe_cancellation(
    preview: CancellationPreview, currency: str, account_hint: str, fmt: Formatter
) -> RefundPreview:
    """Describe a cancellation's refund, without other payers' amounts.

    `account_hint` names the receiving bank account.
    """
    text = texts(fmt.language, "pages")
    remarks = [text["back_rest_to_payer"]] if preview.refunds_previous_holder else []
    if preview.donated_minor:
        remarks.append(text["refund_donated"].format(amount=fmt.money(preview.donated_minor, currency)))
    if preview.offset_minor:
        remarks.append(text["owed_disputed"])
    if preview.lost_discount_minor:
        remarks.append(
            text["quantity_discount"]["lost"].format(amount=fmt.money(preview.lost_discount_minor, currency))
        )
    if (settled_minor := preview.reassigned_minor - preview.lost_discount_minor) > 0:
        remarks.append(text["refund_settles"].format(amount=fmt.money(settled_minor, currency)))
    if preview.is_undecided:
        return RefundPreview(text["refund_up_to_organizer"], notes=" ".join(remarks))
    if not preview.refunds:
        is_only_for_others = preview.refunds_previous_holder and not preview.has_paid
        notes = [text["back_to_payer"]] if is_only_for_others else remarks
        if preview.owed_minor:
            notes = [text["refund_stays"].format(amount=fmt.money(preview.owed_minor, currency)), *notes]
        return RefundPreview(
            text["no_further_refund" if preview.owed_minor else "no_refund"], notes=" ".join(notes)
        )
    notes = _refund_notes(preview.refunds, currency, fmt)
    if "online" in preview.refunds:
        notes.append(text["refund_takes"])
    if account_hint and "transfer" in preview.refunds:
        notes.append(account_hint)
    if preview.fee_minor > 0:
        notes.append(text["refund_fee"].format(amount=fmt.money(preview.fee_minor, currency)))
    amount = fmt.money(preview.refunds.total(), currency)
    return RefundPreview(text["refund_amount"].format(amount=amount), amount, " ".join(notes + remarks))


def paid_phrases(statement: Statement, fmt: Formatter, *, is_cancelled: bool = False) -> list[str]:
    """Return the phrases that summarize payments and fees. `_sent_refunds` covers dated refunds.

    Other people's payments are quantified only to explain an amount due, so a new holder does not learn the
    price.
    """
    sources = {line.payment.source for line in statement.payments}
    is_one_method = len(sources) == 1 and not statement.others_minor
    method = _METHODS.get(sources.pop(), _OTHER_METHOD) if is_one_method else _OTHER_METHOD
    dated_refunds_minor = sum(refund.amount_minor for refund in statement.sent_refunds if refund.at_ms)
    # `withdrawn_minor` is all that banks took back in chargebacks, including open disputes, while
    # `charged_back_minor` is only the part that is already booked. The rest must not be shown as a retained
    # fee.
    clawed_back_minor = max(statement.charged_back_minor, min(statement.withdrawn_minor, statement.own_minor))
    retained_minor = max(0, statement.fee_minor - (clawed_back_minor - statement.charged_back_minor))
    amounts = {
        f"money_paid_{method}": statement.own_minor,
        "money_paid_by_others": statement.others_minor if statement.due_minor else 0,
        "money_refunded": statement.refunded_minor if statement.refunded_minor != dated_refunds_minor else 0,
        "money_charged_back": clawed_back_minor,
        "money_retained": retained_minor if is_cancelled else 0,
        "money_fee": 0 if is_cancelled else statement.fee_minor,
    }
    text = texts(fmt.language, "pages")
    phrases = [
        text[key].format(amount=fmt.money(amount_minor, statement.currency))
        for key, amount_minor in amounts.items()
        if amount_minor
    ]
    if statement.others_minor and not statement.due_minor:
        phrases.append(text["paid_rest_by_others" if statement.own_minor else "paid_by_others"])
    return phrases


def _refunds_by_method(statement: Statement) -> Counter[str]:
    """Sum the refunds that are owed or being sent, keyed by the method's name in the text catalogue."""
    amounts = Counter[str]()
    for line in statement.payments:
        failed_minor = line.failed_minor if line.refund_source is MoneySource.PROVIDER else 0
        amounts[_METHODS.get(line.refund_source, _OTHER_METHOD)] += (
            line.owed_minor + line.sending_minor - failed_minor
        )
        amounts[_FAILED_ONLINE_METHOD] += failed_minor
    # Unary plus drops the entries that are not positive.
    return +amounts


def _refund_notes(refunds: Mapping[str, int], currency: str, fmt: Formatter) -> list[str]:
    """How refunds arrive. The amounts are named only if there are several methods."""
    text = texts(fmt.language, "pages")
    if len(refunds) == 1:
        return [text[f"owed_{method}"] for method in refunds]
    return [
        text[f"refund_part_{_OTHER_METHOD if method == _FAILED_ONLINE_METHOD else method}"].format(
            amount=fmt.money(amount_minor, currency)
        )
        for method, amount_minor in refunds.items()
    ]


def _sent_refunds(statement: Statement, zone: str, fmt: Formatter) -> Iterator[str]:
    """Yield one sentence per day and refund method.

    Refunds that have no recorded date are skipped.
    """
    amounts = Counter[tuple[str, str]]()
    for refund in sorted(statement.sent_refunds, key=lambda refund: refund.at_ms):
        if refund.at_ms:
            amounts[_METHODS.get(refund.source, _OTHER_METHOD), fmt.day(refund.at_ms, zone)] += (
                refund.amount_minor
            )
    for (method, day), amount_minor in amounts.items():
        yield texts(fmt.language, "pages")[f"sent_{method}"].format(
            amount=fmt.money(amount_minor, statement.currency), day=day
        )
