"""View models for the payments, refunds and invoices on an order's page.

The balance is shown as lines. If a buyer paid 100 for two tickets and cancelled one, they read: total 50,
paid 100, undecided 50. The organizer then keeps the 50 as a fee or grants a refund, which moves through the
lines "refund" (owed), "sending" (with the bank or provider) and "refunded".

Amounts named `*_minor` are in minor currency units.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from operator import attrgetter

from veltrix.domain.orders.registration import Arrangement
from veltrix.features.invoices.operations import InvoiceList, InvoiceOut
from veltrix.features.payments.bank.refund_file_operations import RefundAccountOut, RefundDestinationOut
from veltrix.features.payments.online.operations import PaymentShown
from veltrix.features.registrations.imported_metadata import AMOUNT_KEY
from veltrix.features.registrations.metadata import organizers_metadata
from veltrix.formats.formatting.formats import format_amount_input
from veltrix.foundation.schemas.registration_responses import BalanceOut, MoneyOut
from veltrix.pages.console.common.disputes import describe_dispute
from veltrix.pages.console.common.failed_refunds import describe_refund_failure
from veltrix.pages.console.common.invoice_details import document_words
from veltrix.pages.console.common.pages import Visitor
from veltrix.pages.console.people.answers_view import (
    amount_paid_elsewhere,
    unsent_refund_minor,
)
from veltrix.pages.console.people.order import Action, Order, api_path
from veltrix.pages.console.people.payment_reversal import reversal_amounts
from veltrix.pages.kit.parts import Badge


@dataclass(frozen=True, slots=True)
class MoneyLine:
    label: str
    amount: str
    details: Sequence[str] = ()
    is_open: bool = False
    """Whether the amount is still to be paid, refunded or decided."""


@dataclass(frozen=True, slots=True)
class MoneyView:
    """An order's balance, and the actions that change it."""

    lines: Sequence[MoneyLine]
    destinations: Sequence[RefundDestinationOut]
    """The bank accounts to which the refund will go."""
    remarks: Sequence[str]
    """Descriptions of online refunds and disputes that need no attention."""
    problems: Sequence[str]
    """Descriptions of failed refunds and contested payments."""
    menu: Sequence[Action]


@dataclass(frozen=True, slots=True)
class DocumentRow:
    """An invoice or receipt."""

    document: InvoiceOut
    badge: Badge | None
    can_reissue: bool
    """Whether this is the latest document of another buyer, such as one who has passed the ticket on."""


@dataclass(frozen=True, slots=True)
class DocumentsView:
    """An order's invoices or receipts, with the matching texts in `words`."""

    words: Mapping[str, str]
    rows: Sequence[DocumentRow]
    latest: InvoiceOut | None
    write: Action | None
    """The action that issues a new document, if that is possible."""


async def money_view(visitor: Visitor, order: Order, balance: BalanceOut) -> MoneyView:
    destinations = []
    if balance.refund_minor:
        # A refund whose bank account is unknown is listed only while the contact's data has not been erased.
        accounts = await visitor.api.read(RefundAccountOut, f"{api_path(visitor)}/refund-account")
        destinations = [
            destination for destination in accounts.refunds if destination.account or order.view.contact
        ]
    reversals = await reversal_amounts(visitor, balance, order.booking)
    remarks, problems = list[str](), list[str]()
    for online_payment in order.online:
        for is_problem, text in _online_remarks(visitor, order, online_payment):
            (problems if is_problem else remarks).append(text)
    lines = _lines(visitor, order, balance)
    menu = _menu(visitor, order, balance, reversals)
    return MoneyView(
        lines=list(lines), destinations=destinations, remarks=remarks, problems=problems, menu=list(menu)
    )


def refundable_minor(order: Order, online: PaymentShown) -> int:
    """Return the amount of an online payment that can still be refunded."""
    balance = order.payment
    if balance is None or online.state != "paid":
        return 0
    # `balance.money` lists the unrefunded part of each payment, with the provider payment's id as reference.
    net_paid_minor = sum(
        received.amount_minor for received in balance.money or () if received.reference == online.id
    )
    # These refunds wait for the organizer to top up the provider account, and must not be offered again.
    queued_minor = sum(
        refund.amount_minor
        for refund in online.refunds
        if refund.awaits_balance and refund.registration == order.registration.id
    )
    return net_paid_minor - min(queued_minor, balance.sending_minor or 0)


def documents_view(visitor: Visitor, order: Order, invoices: InvoiceList) -> DocumentsView:
    words = document_words(visitor, receipts=invoices.receipts)
    documents = invoices.items
    # A cancellation document names the number of the invoice that it cancels in `about`.
    voided = {(document.about, document.total_minor) for document in documents if document.cancels}
    # Each successive holder of a ticket is billed under a separate `order` id. `invoices.order` is the id for
    # which a new document would be issued.
    # The last document of each order wins. Sorting puts valid ones last, and among them those without an
    # address.
    latest_by_buyer = {
        document.order: document for document in sorted(documents, key=attrgetter("valid", "lacks_address"))
    }
    rows = []
    for document in documents:
        badge = Badge(words["settled"], "good") if document.settled else None
        if document.cancels:
            badge = Badge(words["cancels"].format(number=document.about), "plain")
        elif (document.number, document.total_minor) in voided:
            badge = Badge(words["void"], "plain")
        is_last_of_previous_holder = (
            document.order != invoices.order and document is latest_by_buyer[document.order]
        )
        rows.append(DocumentRow(document, badge, is_last_of_previous_holder and not document.cancels))
    current = latest_by_buyer.get(invoices.order)
    issue_action = None
    # No document is issued for an erased contact, a free order, or an order in test mode.
    if order.view.contact and invoices.total_minor and not order.registration.test_mode:
        if current is None:
            label = "write"
        elif current.lacks_address:
            label = "add_address"
        else:
            label = "again"
        issue_action = Action(words[label], f"{order.path}/invoices", icon="document")
    return DocumentsView(words, rows, current, issue_action)


def _lines(visitor: Visitor, order: Order, balance: BalanceOut) -> Iterator[MoneyLine]:
    words = visitor.text["person"]

    def line(name: str, minor: int, details: Sequence[str] = (), *, is_open: bool = False) -> MoneyLine:
        return MoneyLine(
            words[name], visitor.fmt.money(minor, balance.currency, column=True), details, is_open
        )

    if arranged := list(_arranged_lines(visitor, order)):
        yield from arranged
        if not (balance.total_minor or balance.paid_minor or balance.returned_minor):
            return
    fee_note = [words["fee"].format(amount=visitor.fmt.money(balance.fee_minor or 0, balance.currency))]
    yield line("total", balance.total_minor, fee_note if balance.fee_minor else ())
    refunded_minor = balance.returned_minor or 0
    payments = balance.money or []
    # Individual amounts are net of refunds, so after a refund they would not add up to the "paid" line.
    with_amounts = len(payments) > 1 and not refunded_minor
    details = [
        (f"{visitor.fmt.money(received.amount_minor, balance.currency)} " if with_amounts else "")
        + _describe_payment(visitor, order, received)
        for received in payments
    ]
    # `paid_minor` is net of refunds and chargebacks. They are added back, as they get lines of their own.
    yield line("paid", balance.paid_minor + refunded_minor + (balance.charged_back_minor or 0), details)
    for name, minor in (
        ("refunded", refunded_minor),
        ("sending", balance.sending_minor),
        ("charged_back", balance.charged_back_minor),
    ):
        if minor:
            yield line(name, -minor)
    # The part of the refund that the organizer may still keep. A promised refund cannot be kept.
    undecided_minor = (balance.undecided_minor or 0) - (balance.promised_minor or 0)
    for name, minor in (
        ("due", balance.due_minor),
        ("refund", unsent_refund_minor(balance) - undecided_minor),
        ("undecided", undecided_minor),
    ):
        if minor > 0:
            yield line(name, minor, is_open=True)


def _arranged_lines(visitor: Visitor, order: Order) -> Iterator[MoneyLine]:
    """Yield lines for tickets that were paid elsewhere or are complimentary."""
    arrangements = {ticket.arrangement for ticket in order.registration.items}
    words = visitor.text["jobs"]["arrangements"]
    imported_amount = organizers_metadata(order.view.registration).get(AMOUNT_KEY, "")
    if Arrangement.PAID_ELSEWHERE in arrangements or imported_amount:
        yield MoneyLine(words["paid_elsewhere"], amount_paid_elsewhere(visitor, order.event, imported_amount))
    if Arrangement.FREE in arrangements and not (order.payment and order.payment.total_minor):
        yield MoneyLine(words["free"], "")


def _describe_payment(visitor: Visitor, order: Order, received: MoneyOut) -> str:
    """Describe a payment's source and date, and the previous holder who made it, if any."""
    at = received.day or received.time
    is_test = any(online.id == received.reference and online.mode == "test" for online in order.online)
    parts = (
        visitor.text["payments"]["sources"][received.source],
        visitor.fmt.day(at, order.event.time_zone, short=True) if at else "",
        received.paid_by.name if received.paid_by else "",
        visitor.text["payment_account"]["test"] if is_test else "",
    )
    return ", ".join(filter(None, parts))


def _menu(
    visitor: Visitor, order: Order, balance: BalanceOut, reversals: Mapping[str, int]
) -> Iterator[Action]:
    """Yield the actions that refund money, or reverse a payment that was recorded by mistake.

    `reversals` has the amount that each reversal would take back, by payment id.
    """
    words = visitor.text["person"]
    for online in order.online:
        undisputed_minor = online.amount_minor - (online.withdrawn_minor or 0)
        if (remaining_minor := min(refundable_minor(order, online), undisputed_minor)) > 0:
            hint = words["up_to"].format(amount=visitor.fmt.money(remaining_minor, online.currency))
            yield Action(
                words["refund_online"], order.dialog("give_back", payment=online.id), icon="card", hint=hint
            )
    if balance.paid_minor:
        yield Action(words["record_refund"], order.dialog("paid", refund=1), icon="undo")
    for received in balance.money or ():
        if received.reversible and received.id:
            amount = format_amount_input(received.amount_minor, balance.currency, visitor.language)
            yield Action(
                words["take_back"].format(amount=visitor.fmt.money(reversals[received.id], balance.currency)),
                post={"action": "take_back", "mistake": received.id, "amount": amount},
                icon="trash",
                hint=_describe_payment(visitor, order, received),
                danger=True,
            )


def _online_remarks(visitor: Visitor, order: Order, online: PaymentShown) -> Iterator[tuple[bool, str]]:
    """Yield (is_problem, text) for the refunds and the dispute of an online payment."""
    words = visitor.text["online_payment"]
    format_money = visitor.fmt.money
    for refund in online.refunds:
        if refund.registration == order.registration.id or refund.state == "failed":
            state = words["awaits_balance" if refund.awaits_balance else refund.state]
            reason = f" ({describe_refund_failure(refund.detail, visitor.language)})" if refund.detail else ""
            yield (
                refund.state == "failed",
                f"{format_money(refund.amount_minor, online.currency)} {state}{reason}",
            )
    if online.dispute_status:
        yield online.is_contested, describe_dispute(visitor, order.event.time_zone, online)
