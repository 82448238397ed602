"""View models for the payments, refunds and invoices on an order's page.

`payment` is the order's balance, `payment.money` lists the individual payments, and `order.online` has the
provider's details of online payments. A previous holder is somebody who transferred the ticket to another
person. Amounts named `*_minor` are in minor currency units.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from veltrix.console.common.disputes import describe_dispute
from veltrix.console.common.failed_refunds import describe_refund_failure
from veltrix.console.common.invoice_details import document_words
from veltrix.console.common.pages import Visitor
from veltrix.console.people.answers_view import amount_paid_elsewhere, unsent_refund_minor
from veltrix.console.people.order import Action, Order, api_path
from veltrix.console.people.payment_reversal import reversal_amounts
from veltrix.domain.orders.registration import Arrangement
from veltrix.formatting.formats import format_amount_input
from veltrix.invoices.operations import InvoiceList, InvoiceOut
from veltrix.kit.parts import Badge
from veltrix.payments.bank.refund_file_operations import RefundAccountOut, RefundDestinationOut
from veltrix.payments.online.operations import PaymentShown
from veltrix.schemas.registration_responses import BalanceOut, MoneyOut
from veltrix.spreadsheets.reader_protocol import AMOUNT_KEY


@dataclass(frozen=True, slots=True)
class MoneyLine:
    label: str
    amount: str
    details: Sequence[str] = ()
    is_open: bool = False
    """Whether the amount is still to be paid, refunded or decided."""


@dataclass(frozen=True, slots=True)
class MoneyView:
    """An order's balance. `remarks` describe online refunds; `problems` are failed refunds and disputes."""

    lines: Sequence[MoneyLine]
    destinations: Sequence[RefundDestinationOut]
    remarks: Sequence[str]
    problems: Sequence[str]
    menu: Sequence[Action]


@dataclass(frozen=True, slots=True)
class DocumentRow:
    """An invoice or receipt. `can_reissue` is true for the latest document of a previous holder."""

    document: InvoiceOut
    badge: Badge | None
    can_reissue: bool


@dataclass(frozen=True, slots=True)
class DocumentsView:
    """An order's invoices or receipts, with the matching texts in `words`."""

    words: Mapping[str, str]
    rows: Sequence[DocumentRow]
    latest: InvoiceOut | None
    write: Action | None
    """The action that issues a new document, if that is possible."""


async def money_view(visitor: Visitor, order: Order, payment: BalanceOut) -> MoneyView:
    destinations = []
    if payment.refund_minor:
        accounts = await visitor.api.read(RefundAccountOut, f"{api_path(visitor)}/refund-account")
        destinations = [part for part in accounts.refunds if part.account or order.view.contact]
    reversals = await reversal_amounts(visitor, payment, order.booking)
    remarks, problems = list[str](), list[str]()
    for online in order.online:
        for is_problem, text in _online_remarks(visitor, order, online):
            (problems if is_problem else remarks).append(text)
    lines = _lines(visitor, order, payment)
    menu = _menu(visitor, order, payment, reversals)
    return MoneyView(list(lines), destinations, remarks, problems, list(menu))


def refundable_minor(order: Order, online: PaymentShown) -> int:
    """Return the amount of an online payment that can still be refunded."""
    payment = order.payment
    if payment is None or online.state != "paid":
        return 0
    net_paid_minor = sum(money.amount_minor for money in payment.money or () if money.reference == online.id)
    pending_refund_minor = sum(
        refund.amount_minor
        for refund in online.refunds
        if refund.awaits_balance and refund.registration == order.registration.id
    )
    return net_paid_minor - min(pending_refund_minor, payment.sending_minor or 0)


def documents_view(visitor: Visitor, order: Order, invoices: InvoiceList) -> DocumentsView:
    words = document_words(visitor, receipts=invoices.receipts)
    documents = invoices.items
    # A cancellation document names the number of the invoice that it cancels in `about`.
    voided = {(document.about, document.total_minor) for document in documents if document.cancels}
    latest = {document.order: document for document in documents}
    rows = []
    for document in documents:
        badge = Badge(words["settled"], "good") if document.settled else None
        if document.cancels:
            badge = Badge(words["cancels"].format(number=document.about), "plain")
        elif (document.number, document.total_minor) in voided:
            badge = Badge(words["void"], "plain")
        is_last_of_previous_holder = document.order != invoices.order and document is latest[document.order]
        rows.append(DocumentRow(document, badge, is_last_of_previous_holder and not document.cancels))
    current = latest.get(invoices.order)
    issue_action = None
    # No document is issued for an erased contact, a free order, or an order in test mode (`practice`).
    if order.view.contact and invoices.total_minor and not order.registration.practice:
        label = "write" if current is None else "add_address" if current.lacks_address else "again"
        issue_action = Action(words[label], f"{order.path}/invoices", icon="document")
    return DocumentsView(words, rows, current, issue_action)


def _lines(visitor: Visitor, order: Order, payment: BalanceOut) -> Iterator[MoneyLine]:
    words = visitor.text["person"]

    def line(name: str, minor: int, details: Sequence[str] = (), *, is_open: bool = False) -> MoneyLine:
        return MoneyLine(
            words[name], visitor.fmt.money(minor, payment.currency, column=True), details, is_open
        )

    if arranged := list(_arranged_lines(visitor, order)):
        yield from arranged
        if not (payment.total_minor or payment.paid_minor or payment.returned_minor):
            return
    fee = [words["fee"].format(amount=visitor.fmt.money(payment.fee_minor or 0, payment.currency))]
    yield line("total", payment.total_minor, fee if payment.fee_minor else ())
    refunded_minor = payment.returned_minor or 0
    payments = payment.money or []
    # Individual amounts are net of refunds, so after a refund they would not add up to the "paid" line.
    with_amounts = len(payments) > 1 and not refunded_minor
    details = [
        (f"{visitor.fmt.money(money.amount_minor, payment.currency)} " if with_amounts else "")
        + _describe_payment(visitor, order, money)
        for money in payments
    ]
    yield line("paid", payment.paid_minor + refunded_minor + (payment.charged_back_minor or 0), details)
    for name, minor in (
        ("refunded", refunded_minor),
        ("sending", payment.sending_minor),
        ("charged_back", payment.charged_back_minor),
    ):
        if minor:
            yield line(name, -minor)
    # The part of the refund that the organizer may still keep. A promised refund cannot be kept.
    undecided_minor = (payment.undecided_minor or 0) - (payment.promised_minor or 0)
    for name, minor in (
        ("due", payment.due_minor),
        ("refund", unsent_refund_minor(payment) - undecided_minor),
        ("undecided", undecided_minor),
    ):
        if minor > 0:
            yield line(name, minor, is_open=True)


def _arranged_lines(visitor: Visitor, order: Order) -> Iterator[MoneyLine]:
    """Yield lines for tickets that were paid elsewhere or are complimentary."""
    arrangements = {ticket.arrangement for ticket in order.registration.seats}
    words = visitor.text["jobs"]["arrangements"]
    imported_amount = (order.view.metadata or {}).get(AMOUNT_KEY, "")
    if Arrangement.PAID_ELSEWHERE in arrangements or imported_amount:
        yield MoneyLine(words["paid_elsewhere"], amount_paid_elsewhere(visitor, order.event, imported_amount))
    if Arrangement.FREE in arrangements and not (order.payment and order.payment.total_minor):
        yield MoneyLine(words["free"], "")


def _describe_payment(visitor: Visitor, order: Order, money: MoneyOut) -> str:
    """Describe a payment's source and date, and the previous holder who made it, if any."""
    at = money.day or money.time
    is_test = any(online.id == money.reference and online.mode == "test" for online in order.online)
    parts = (
        visitor.text["payments"]["sources"][money.source],
        visitor.fmt.day(at, order.event.time_zone, short=True) if at else "",
        money.paid_by.name if money.paid_by else "",
        visitor.text["payment_account"]["test"] if is_test else "",
    )
    return ", ".join(filter(None, parts))


def _menu(
    visitor: Visitor, order: Order, payment: BalanceOut, reversals: Mapping[str, int]
) -> Iterator[Action]:
    words = visitor.text["person"]
    for online in order.online:
        undisputed_minor = online.amount_minor - (online.withdrawn_minor or 0)
        if (remaining_minor := min(refundable_minor(order, online), undisputed_minor)) > 0:
            hint = words["up_to"].format(amount=visitor.fmt.money(remaining_minor, online.currency))
            yield Action(
                words["refund_online"], order.dialog("give_back", payment=online.id), icon="card", hint=hint
            )
    if payment.paid_minor:
        yield Action(words["record_refund"], order.dialog("paid", refund=1), icon="undo")
    for money in payment.money or ():
        if money.reversible and money.id:
            amount = format_amount_input(money.amount_minor, payment.currency, visitor.language)
            yield Action(
                words["take_back"].format(amount=visitor.fmt.money(reversals[money.id], payment.currency)),
                post={"action": "take_back", "mistake": money.id, "amount": amount},
                icon="trash",
                hint=_describe_payment(visitor, order, money),
                danger=True,
            )


def _online_remarks(visitor: Visitor, order: Order, online: PaymentShown) -> Iterator[tuple[bool, str]]:
    """Yield (is_problem, text) for the refunds and the dispute of an online payment."""
    words = visitor.text["online_payment"]
    money = visitor.fmt.money
    for refund in online.refunds:
        if refund.registration == order.registration.id or refund.state == "failed":
            state = words["awaits_balance" if refund.awaits_balance else refund.state]
            reason = f" ({describe_refund_failure(refund.detail, visitor.language)})" if refund.detail else ""
            yield refund.state == "failed", f"{money(refund.amount_minor, online.currency)} {state}{reason}"
    if online.dispute_status:
        yield online.is_contested, describe_dispute(visitor, order.event.time_zone, online)
