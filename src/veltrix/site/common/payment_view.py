"""Puts a statement (`domain/statement.py`) into words for an attendee's page: its sums, how to pay, how and
when money is refunded, and what cancelling would refund."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Set
from typing import Final, NamedTuple

from veltrix.domain.account import MoneySource
from veltrix.domain.event import BankTransfer, Event, EventSpec
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.domain.registration import Registration
from veltrix.domain.statement import Statement, holder_statement, if_cancelled, statement_of
from veltrix.formatting.formats import amount, format_iban, format_instant, local_day
from veltrix.texts import texts

_METHODS: Final = {MoneySource.PROVIDER: "online", MoneySource.TRANSFER: "transfer"}
_BY_HAND: Final = "by_hand"
_FAILED: Final = "otherwise"


class BankTransferView(NamedTuple):
    """Where and until when to send the amount due."""

    account: BankTransfer
    iban: str
    reference: str
    deadline: str
    instructions: str


class PaymentView(NamedTuple):
    """A statement's amounts, each empty if it is zero.

    `is_fee`: the total is a cancellation fee; otherwise `fee_part` is the fee that it includes. `notes` say
    how the `refund` arrives and what is `undecided`, and `sent` has a sentence for each refund made.
    `only_by_transfer`: all of it is certain to be refunded by bank transfer. `to_payer` says that a refund
    goes to somebody else. `door_instead`: a bank transfer may not arrive in time. `dates` lists the
    occurrences if the sums cover several, or transferred tickets.
    """

    total: str
    is_fee: bool
    fee_part: str
    paid: str
    paid_by_others: str
    refunded: str
    due: str
    refund: str
    undecided: str
    notes: list[str]
    only_by_transfer: bool
    sent: list[str]
    transfer: BankTransferView | None = None
    to_payer: str = ""
    at_door: bool = False
    online: bool = False
    door_instead: bool = False
    dates: tuple[str, ...] = ()


def payment_view(
    statement: Statement, zone: str, language: str, *, awaits_decision: bool
) -> PaymentView | None:
    """None if nothing is or was to be paid. `awaits_decision`: the reader paid for a cancelled event."""
    if not statement.total_minor and not statement.payments and not statement.own_minor:
        return None

    def formatted(amount_minor: int) -> str:
        return amount(amount_minor, statement.currency, language) if amount_minor else ""

    text, refunds = texts(language, "pages"), _refunds_by_method(statement)
    notes = [text[f"owed_{method}"] for method in refunds]
    if len(refunds) > 1:
        notes = list(_refund_sentences(refunds, statement.currency, language))
    if statement.undecided_minor or awaits_decision:
        notes.append(text["owed_undecided"])
    is_fee = statement.fee_minor == statement.total_minor
    return PaymentView(
        formatted(statement.total_minor),
        is_fee,
        "" if is_fee else formatted(statement.fee_minor),
        formatted(statement.own_minor),
        formatted(statement.others_minor),
        formatted(statement.refunded_minor),
        formatted(statement.due_minor),
        formatted(refunds.total()),
        formatted(statement.undecided_minor),
        notes,
        len(notes) == 1 and "transfer" in refunds,
        list(_sent_refunds(statement, zone, language)),
    )


def bank_transfer_view(
    spec: EventSpec, registration: Registration, order: str, deadline_ms: int | None, language: str
) -> BankTransferView | None:
    """How to pay with this order's reference; None if the event takes no bank transfers."""
    account = None if spec.payment is None else spec.payment.transfer
    if account is None:
        return None
    return BankTransferView(
        account,
        format_iban(account.iban),
        payment_reference(registration, order),
        "" if deadline_ms is None else format_instant(deadline_ms, spec.time_zone, language),
        "" if account.instructions is None else account.instructions.best(language),
    )


class CancellationPreview(NamedTuple):
    """What cancelling some seats adds to the holder's refunds (by method) and fees. `is_undecided`: the
    organizer decides about their money. `concerns_others`: a previous holder's money may be refunded.
    `has_paid`: the holder has paid something themselves."""

    refunds: Counter[str]
    fee_minor: int
    is_undecided: bool
    concerns_others: bool
    has_paid: bool

    @property
    def refunds_anything(self) -> bool:
        return bool(self.refunds) or self.is_undecided or self.concerns_others


def preview_cancellation(
    event: Event, registration: Registration, numbers: Set[int], now_ms: int
) -> CancellationPreview:
    cancelled = if_cancelled(event, registration, numbers, now_ms)
    before, after = holder_statement([(event, registration)]), holder_statement([(event, cancelled)])
    others_before_minor = statement_of(event, registration).refundable_minor - before.refundable_minor
    return CancellationPreview(
        _refunds_by_method(after) - _refunds_by_method(before),
        after.fee_minor - before.fee_minor,
        after.undecided_minor > before.undecided_minor,
        statement_of(event, cancelled).refundable_minor - after.refundable_minor > others_before_minor,
        before.own_minor > 0,
    )


def describe_cancellation(
    preview: CancellationPreview, currency: str, account_hint: str, language: str
) -> str:
    """`account_hint` says to which account a bank transfer goes. Amounts of other payers are not named."""
    text, sentences = texts(language, "pages"), list[str]()
    if preview.is_undecided:
        sentences.append(text["cancel_refund"])
    elif preview.refunds:
        sentences += _refund_sentences(preview.refunds, currency, language)
        if account_hint and "transfer" in preview.refunds:
            sentences.append(account_hint)
        if preview.fee_minor > 0:
            sentences.append(text["back_kept"].format(amount=amount(preview.fee_minor, currency, language)))
    if preview.concerns_others:
        sentences.append(text["back_rest_to_payer" if sentences or preview.has_paid else "back_to_payer"])
    return " ".join(sentences) or text["back_nothing"]


def _refunds_by_method(statement: Statement) -> Counter[str]:
    """What is owed or being sent, by the name that its way has in texts."""
    amounts = Counter[str]()
    for line in statement.payments:
        failed_minor = line.failed_minor if line.refund_source is MoneySource.PROVIDER else 0
        amounts[_METHODS.get(line.refund_source, _BY_HAND)] += (
            line.owed_minor + line.sending_minor - failed_minor
        )
        amounts[_FAILED] += failed_minor
    return +amounts


def _refund_sentences(refunds: Mapping[str, int], currency: str, language: str) -> Iterator[str]:
    text = texts(language, "pages")
    for method, amount_minor in refunds.items():
        key = f"back_{_BY_HAND if method == _FAILED else method}"
        yield text[key].format(amount=amount(amount_minor, currency, language))


def _sent_refunds(statement: Statement, zone: str, language: str) -> Iterator[str]:
    """One sentence for the refunds of each day and method. Those before rules version 7 have no time."""
    amounts, times = Counter[tuple[str, object]](), dict[tuple[str, object], int]()
    for refund in sorted(statement.sent_refunds, key=lambda refund: refund.at_ms):
        if refund.at_ms:
            key = _METHODS.get(refund.source, _BY_HAND), local_day(refund.at_ms, zone)
            amounts[key] += refund.amount_minor
            times[key] = refund.at_ms
    for (method, day), amount_minor in amounts.items():
        yield texts(language, "pages")[f"sent_{method}"].format(
            amount=amount(amount_minor, statement.currency, language),
            time=format_instant(times[method, day], zone, language),
        )
