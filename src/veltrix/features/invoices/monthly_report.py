"""Computes the figures of the monthly accounting export: VAT by rate, totals and open invoices.

A report starts from the organizer's documents (invoices and credit notes). The caller then replays the
accounting journal through `add_fact`, one fact at a time. Each `JournalRow` wraps, as its `row`, either a
`Charge`, which changes what an order costs, or an `Entry`, which moves money.

VAT is due on an invoice's date or, without an invoice, when money moves. If Ada pays €119 in March, March
lists an uninvoiced sale of €119. If she gets an invoice in April, April lists the invoice and an uninvoiced
sale of -€119, so that her VAT is not counted twice.

A closed month stores only its position in the journal, because a stored workbook would hold names that an
erasure must reach. Changes to this module must therefore not alter the results for existing rows.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import NamedTuple

from veltrix.domain.accounts.account import Pot
from veltrix.domain.accounts.amounts import take_in_order
from veltrix.domain.accounts.journal import (
    CASH_SIGNS,
    CHARGEBACK_KINDS,
    POTS_OUTSIDE_ACCOUNT,
    Charge,
    Entry,
    EntryKind,
    Totals,
    totals_of,
)
from veltrix.domain.events.event import Event, EventStatus, Text
from veltrix.domain.money.invoicing import rate_sums, tax_in
from veltrix.domain.orders.registration import INVOICE_DATE_OFFSET, Invoice
from veltrix.features.bulk.job_operations import OpenInvoice, TaxSum
from veltrix.features.invoices.accounting_payments import REFUND_KINDS, CashEntry, FactPosition
from veltrix.features.invoices.content import InvoiceTexts, gift_minor, lacks_address, owed_minor
from veltrix.features.invoices.uninvoiced_sales import Sale, SalesAccumulator
from veltrix.features.journal.closed_months import ClosedMonths, Closing
from veltrix.formats.formatting.formats import local_day
from veltrix.ports.journal import JournalRow


class ReportDocument(NamedTuple):
    """An invoice or credit note. Its names and addresses (`texts`) are None after the retention period."""

    event: Event
    registration: str
    order: str
    invoice: Invoice
    texts: InvoiceTexts | None

    @property
    def key(self) -> tuple[str, int]:
        return self.event.id, self.invoice.number

    @property
    def tickets(self) -> set[tuple[str, int]]:
        """The event and number of each invoiced ticket."""
        return {
            (line.event or self.event.id, number % INVOICE_DATE_OFFSET)
            for line in self.invoice.lines
            for number in line.ticket_numbers
        }

    def signed(self, amount_minor: int) -> int:
        """Return the amount, negated if this document is a credit note."""
        return -amount_minor if self.invoice.cancels else amount_minor


class ListedSale(NamedTuple):
    """A part of the month's sales without an invoice, and a row of the fact that caused it."""

    row: JournalRow
    day: str
    sale: Sale


class OpenAmount(NamedTuple):
    """The amounts due from and refundable to one order in one registration."""

    row: JournalRow
    """The order's first journal row in this registration."""
    order: str
    totals: Totals
    disputed_minor: int = 0
    """The amount that still counts as paid although a bank has withdrawn it in an open dispute."""


class VatTotals(NamedTuple):
    """VAT by currency and rate: of documents, of sales without an invoice, and of both."""

    invoiced: list[TaxSum]
    uninvoiced: list[TaxSum]
    together: list[TaxSum]


@dataclass(slots=True)
class _InvoicedOrder:
    """The state of an invoiced order at the end of the reported month."""

    first_month: str
    """The month of the order's first document."""
    currency: str
    documents: list[ReportDocument] = field(default_factory=list)
    charged_minor: int = 0
    paid_minor: int = 0
    unpaid_minor: int = 0
    """`invoiced_minor` less the payments that count towards the reported month."""
    invoiced_minor: int = 0
    """The total of the reported month's invoices less its credit notes."""

    def invoices(self) -> list[ReportDocument]:
        return [document for document in self.documents if not document.invoice.cancels]

    def invoices_for(self, tickets: Collection[tuple[str, int]]) -> list[ReportDocument]:
        """Return the order's invoices. If they are separate, prefer those that list any of these tickets."""
        invoices = self.invoices()
        if not any(document.invoice.separate for document in invoices):
            return invoices
        return [document for document in invoices if not document.tickets.isdisjoint(tickets)] or invoices

    def valid_invoices(self) -> list[ReportDocument]:
        """Return the invoices that no credit note cancels completely."""
        invoices = (document.invoice for document in self.documents)
        # A credit note's `about` is the name (printed number) of the invoice that it cancels.
        cancelled = {invoice.about for invoice in invoices if invoice.cancels and not invoice.partly}
        return [document for document in self.invoices() if document.invoice.name not in cancelled]

    def open_minor(self) -> int:
        """Return the unpaid amount, limited to the current charges even while a credit note is pending."""
        invoiced_minor = sum(document.signed(document.invoice.total_minor()) for document in self.documents)
        return max(0, min(invoiced_minor, self.charged_minor) - self.paid_minor)

    def open_by_invoice(self, order_id: str) -> list[tuple[ReportDocument, int]]:
        """Return the invoices to list, each with its unpaid amount.

        If the order has separate invoices, the unpaid amount is attributed to the newest ones first.
        """
        valid = self.valid_invoices()
        open_minor = self.open_minor()
        # The other valid invoices are of orders that ticket transfers created (`_invoiced_orders`).
        own = [document for document in valid if document.order == order_id]
        if not any(document.invoice.separate for document in own):
            if not valid and not open_minor:
                return []
            candidates = own or valid or self.invoices()
            return [(candidates[-1], open_minor)]
        # Fill what each invoice asked for first, and only then what was already paid when it was issued.
        asked = [(document.key, owed_minor(document.invoice)) for document in reversed(own)]
        prepaid = [(document.key, document.invoice.paid_minor) for document in reversed(own)]
        unpaid = list(take_in_order(open_minor, asked + prepaid))
        return [(document, sum(minor for key, minor in unpaid if key == document.key)) for document in own]


class MonthlyReport:
    """The report of one month, built from its orders' documents and their journal rows up to `position`.

    A transferred ticket may have got its own order, and yet have stayed on the previous holder's invoice. The
    recipient's part of that invoice is `received`, and is no document of its own.
    """

    def __init__(
        self,
        month: str,
        closed: ClosedMonths,
        position: Mapping[int, int],
        titles: Mapping[str, Text],
        events: Mapping[str, Event],
        documents: Sequence[ReportDocument],
    ) -> None:
        self.month = month
        self.documents: list[ReportDocument] = []
        """The documents of the month, sorted by event and number."""
        self.cash_entries: list[CashEntry] = []
        """The month's payments, refunds and chargebacks."""
        self.sales: list[ListedSale] = []
        self.has_old_layout = month in closed.closings and not closed.closings[month].closed_ms
        """Whether the month was closed without a time.

        Its export stays as it was then: without the `credited` total and the sheets added since.
        """
        self._open_amounts: dict[tuple[str, str], OpenAmount] = {}
        """The open amounts by registration id and order id."""
        self._money_held = Counter[tuple[str, str, str]]()
        """The money that registrations hold, by payment id, registration id and the payer's order id."""
        self._pending_chargebacks = Counter[str]()
        """The charged-back amounts that are not yet deducted from (offset against) an order, by payment."""
        closing = closed.closings.get(month)
        self._cancelled_events = (
            closing.cancelled_events if closing else _cancelled_by(month, events.values())
        )
        self._donations = set[tuple[str, int]]()
        """The registration id and number of each donation to a cancelled event."""
        self._closed_months = closed
        self._journal_position = position
        self._titles = titles
        self._invoiced_order_ids = _invoiced_orders(documents)
        self._orders: dict[str, _InvoicedOrder] = {}
        self._sales = SalesAccumulator()
        self._origins: dict[tuple[str, str], FactPosition] = {}
        """The fact that first recorded a payment or refund, by registration id and payment or refund id."""
        self._sums = Counter[tuple[str, str]]()
        """The month's totals by currency and name, such as ("EUR", "refunds")."""
        self._uninvoiced_sales = Counter[tuple[str, int]]()
        """The gross sales without an invoice, by currency and VAT rate in basis points."""
        for document in sorted(documents, key=lambda document: document.key):
            self._add_document(document)
        for order in self._orders.values():
            order.documents.sort(key=lambda document: document.invoice.date)

    def _add_document(self, document: ReportDocument) -> None:
        invoice = document.invoice
        month = self._closed_months.month_of_document(invoice.date, document.event.id, invoice.number)
        if month > self.month or invoice.received:
            return
        order_id = self._invoiced_order_ids.get(document.order, document.order)
        order = self._orders.setdefault(order_id, _InvoicedOrder(month, invoice.currency))
        order.first_month = min(order.first_month, month)
        order.documents.append(document)
        if month == self.month:
            self.documents.append(document)
            total_minor = document.signed(invoice.total_minor())
            order.unpaid_minor += total_minor
            order.invoiced_minor += total_minor
            self._sums[invoice.currency, "cancellations" if invoice.cancels else "invoices"] += total_minor
            if document.texts is not None:
                self._sums[invoice.currency, "gifts"] += document.signed(gift_minor(invoice, document.texts))

    def add_fact(self, rows: Sequence[JournalRow]) -> None:
        """Add all rows of one fact. Its sales count on the day on which its money moved, if any did."""
        fact_row = rows[0]
        # Ignore facts after the report's cutoff, so that a closed month always gives the same figures.
        if fact_row.seq > self._journal_position.get(fact_row.partition, 0):
            return
        charges = [journal_row.row for journal_row in rows if isinstance(journal_row.row, Charge)]
        entries = [journal_row.row for journal_row in rows if isinstance(journal_row.row, Entry)]
        day = next((entry.day for entry in entries if entry.kind in CASH_SIGNS), fact_row.row.day)
        for charge in charges:
            if charge.ticket_type in self._cancelled_events.get(fact_row.event, ()):
                self._donations.add((fact_row.registration, charge.ticket_number))
            order = self._find_invoiced_order(charge.order)
            if order and self._month_of(fact_row, charge.day) <= self.month:
                order.charged_minor += charge.amount_minor
        for journal_row in rows:
            if isinstance(journal_row.row, Entry):
                self._add_entry(journal_row, journal_row.row)
            if self._month_of(journal_row, journal_row.row.day) <= self.month:
                self._add_open_amount(journal_row)
        for sale in self._sales.apply(fact_row.registration, charges, entries):
            self._add_sale(fact_row, day, sale)

    def _add_open_amount(self, journal_row: JournalRow) -> None:
        """Add a row to the open amounts: charges count for their order, and refunds for their payer."""
        totals = totals_of(journal_row.row)
        payer_order_id = (
            journal_row.row.payer if isinstance(journal_row.row, Entry) else journal_row.row.order
        )
        for order_id, change in (
            (journal_row.row.order, Totals(due_minor=totals.due_minor)),
            (payer_order_id, Totals(refund_minor=totals.refund_minor + self._owed_price_minor(journal_row))),
        ):
            previous = self._open_amounts.get(
                (journal_row.registration, order_id), OpenAmount(journal_row, order_id, Totals())
            )
            self._open_amounts[journal_row.registration, order_id] = previous._replace(
                totals=previous.totals.plus(change)
            )
        if isinstance(entry := journal_row.row, Entry):
            # An entry moves money between two bookkeeping accounts ("pots"). The sign is 1 if the money
            # enters the registration, -1 if it leaves, and 0 otherwise.
            inflow_sign = _sign(entry.from_pot in POTS_OUTSIDE_ACCOUNT, entry.to_pot in POTS_OUTSIDE_ACCOUNT)
            self._money_held[entry.payment, journal_row.registration, payer_order_id] += (
                inflow_sign * entry.amount_minor
            )
            # A chargeback takes money from `DISPUTED`. Deducting it from an order, or winning the dispute,
            # puts the money back.
            if dispute_sign := _sign(entry.from_pot is Pot.DISPUTED, entry.to_pot is Pot.DISPUTED):
                self._pending_chargebacks[entry.payment] += dispute_sign * entry.amount_minor

    def _owed_price_minor(self, journal_row: JournalRow) -> int:
        """Return what a row adds to the prices that a cancelled event owes. Donations are not owed.

        The journal has these prices as sold until the organizer decides on a refund, and so has the VAT.
        """
        entry = journal_row.row
        if not isinstance(entry, Entry) or journal_row.event not in self._cancelled_events:
            return 0

        def is_owed(pot: Pot, number: int) -> bool:
            return pot is Pot.PRICE and (journal_row.registration, number) not in self._donations

        sign = _sign(is_owed(entry.to_pot, entry.to_ticket), is_owed(entry.from_pot, entry.from_ticket))
        return sign * entry.amount_minor

    def open_amounts(self) -> list[OpenAmount]:
        """Return the amounts that are due, owed or disputed at the end of the month."""
        # Spread each chargeback over the registrations that hold its payment. `+` copies the positive counts.
        chargebacks_left = +self._pending_chargebacks
        disputed = Counter[tuple[str, str]]()
        for (payment, registration, payer), held_minor in self._money_held.items():
            if (part_minor := min(held_minor, chargebacks_left[payment])) > 0:
                chargebacks_left[payment] -= part_minor
                disputed[registration, payer] += part_minor
        return [
            amount._replace(disputed_minor=disputed[key])
            for key, amount in self._open_amounts.items()
            if (any(amount.totals) or disputed[key]) and amount.row.event in self._titles
        ]

    def _add_entry(self, journal_row: JournalRow, entry: Entry) -> None:
        """Add a movement of money to its order and to the month's totals."""
        if entry.kind is EntryKind.ALLOCATION:  # only reassigns money within a registration
            return
        origin = self._origins.setdefault(
            (journal_row.registration, entry.refund or entry.payment),
            FactPosition(journal_row.partition, journal_row.seq),
        )
        is_leaving = entry.to_pot in POTS_OUTSIDE_ACCOUNT
        amount_minor = -entry.amount_minor if is_leaving else entry.amount_minor
        month = self._month_of(journal_row, entry.day)
        order = self._find_invoiced_order(entry.order)
        if entry.kind in CHARGEBACK_KINDS:  # a chargeback affects an order only once it is offset
            if month == self.month:
                for name in ("chargebacks", "not_offset"):
                    self._sums[journal_row.currency, name] += CASH_SIGNS[entry.kind] * entry.amount_minor
                self.cash_entries.append(CashEntry(journal_row, entry, origin))
            return
        if order is not None and month <= self.month:
            order.paid_minor += amount_minor
        if month != self.month:
            return
        if order is not None:
            order.unpaid_minor -= amount_minor
        else:
            # Without an invoice, money counts as overpaid until `_add_sale` subtracts what it bought.
            self._sums[journal_row.currency, "overpaid"] += amount_minor
        if entry.kind is EntryKind.MOVE:  # between registrations; both halves normally cancel out
            self._sums[journal_row.currency, "overpaid"] -= amount_minor
        elif entry.kind is EntryKind.CHARGEBACK_OFFSET:
            self._sums[journal_row.currency, "not_offset"] -= amount_minor
        else:
            total_name = "refunds" if entry.kind in REFUND_KINDS else "payments"
            self._sums[journal_row.currency, total_name] += amount_minor
            self.cash_entries.append(CashEntry(journal_row, entry, origin))

    def _add_sale(self, fact_row: JournalRow, day: str, sale: Sale) -> None:
        """List a sale that has no invoice, or reverse an earlier sale whose order is now invoiced."""
        order = self._find_invoiced_order(sale.order)
        month = self._month_of(fact_row, day)
        if order is None:
            if month == self.month:
                self._uninvoiced_sales[fact_row.currency, sale.tax_bp] += sale.amount_minor
                self.sales.append(ListedSale(fact_row, day, sale))
                self._sums[fact_row.currency, "overpaid"] -= sale.amount_minor
        elif month < order.first_month and self._month_of(fact_row, order.first_month) == self.month:
            # An earlier month listed this sale without an invoice, and the first invoice counts now.
            self._uninvoiced_sales[fact_row.currency, sale.tax_bp] -= sale.amount_minor
            reversal = sale._replace(amount_minor=-sale.amount_minor)
            self.sales.append(ListedSale(fact_row, order.documents[0].invoice.date, reversal))
            order.unpaid_minor -= sale.amount_minor

    def _month_of(self, fact_row: JournalRow, day: str) -> str:
        """Return the month of `day` or, if that was closed before the fact happened, the next open month."""
        return self._closed_months.month_of_fact(day, fact_row.partition, fact_row.seq)

    def _find_invoiced_order(self, order_id: str) -> _InvoicedOrder | None:
        return self._orders.get(self._invoiced_order_ids.get(order_id, order_id))

    def title(self, event: str, language: str) -> str:
        return self._titles[event].best(language)

    def invoice_names(
        self, order_ids: Iterable[str], paid_tickets: Collection[tuple[str, int]] = ()
    ) -> list[str]:
        """Return the numbers of the invoices that the orders had at the end of the month."""
        closing = self._closed_months.closings.get(self.month)
        tickets = paid_tickets if closing is None or closing.names_paid_invoices else ()
        orders = filter(None, map(self._find_invoiced_order, order_ids))
        return list(
            dict.fromkeys(
                document.invoice.name for order in orders for document in order.invoices_for(tickets)
            )
        )

    def sums(self) -> Counter[tuple[str, str]]:
        """Return the totals by currency and kind; `cancellations` and `refunds` are negative.

        Four totals explain why the month's sales differ from the money received: `unpaid`, `overpaid`,
        `credited` (credit notes without a refund) and `not_offset` (chargebacks not deducted from an order).
        `open` is the sum of all unpaid invoices, including those of earlier months.
        """
        sums = self._sums.copy()
        for (currency, _), amount_minor in self._uninvoiced_sales.items():
            sums[currency, "uninvoiced"] += amount_minor
        for order in self._orders.values():
            # With a credit note of 50 and a refund of 20, `invoiced_minor` is -50 and `unpaid_minor` is -30,
            # so 30 were credited without a refund.
            credited_minor = (
                0 if self.has_old_layout else max(0, -max(order.unpaid_minor, order.invoiced_minor))
            )
            if credited_minor:
                sums[order.currency, "credited"] += credited_minor
            if unpaid_minor := order.unpaid_minor + credited_minor:
                sums[order.currency, "unpaid" if unpaid_minor > 0 else "overpaid"] += abs(unpaid_minor)
            if open_minor := order.open_minor():
                sums[order.currency, "open"] += open_minor
        return sums

    def open_invoices(self, language: str) -> list[tuple[ReportDocument, OpenInvoice]]:
        """Return the invoices that were unpaid at the month's end or lack the buyer's address.

        Invoices of earlier months are included. The longest overdue comes first.
        """
        listed = []
        amounts = (order.open_by_invoice(order_id) for order_id, order in self._orders.items())
        for document, open_minor in chain.from_iterable(amounts):
            event, registration, _, invoice, texts = document
            needs_address = texts is not None and lacks_address(invoice, texts)
            if open_minor or needs_address:
                summary = OpenInvoice(
                    event.id, self.title(event.id, language), registration, invoice.name, invoice.date,
                    invoice.due or None, open_minor, invoice.currency, needs_address,
                )  # fmt: skip
                listed.append((document, summary))
        return sorted(listed, key=lambda pair: (pair[1].due or pair[1].date, pair[1].number))

    def taxes(self) -> VatTotals:
        invoiced, uninvoiced, together = (dict[tuple[str, int], TaxSum]() for _ in range(3))
        for document in self.documents:
            for rate in rate_sums(document.invoice.lines):
                amounts = document.signed(rate.gross_minor), document.signed(rate.tax_minor)
                for totals in (invoiced, together):
                    _add_tax(totals, document.invoice.currency, rate.tax_bp, *amounts)
        for (currency, tax_bp), gross_minor in self._uninvoiced_sales.items():
            tax_minor = tax_in(abs(gross_minor), tax_bp) * (1 if gross_minor > 0 else -1)
            for totals in (uninvoiced, together):
                _add_tax(totals, currency, tax_bp, gross_minor, tax_minor)
        return VatTotals(
            *([totals[key] for key in sorted(totals)] for totals in (invoiced, uninvoiced, together))
        )

    def closing(self, closed_ms: int, statements: dict[str, bool]) -> Closing:
        """Return the `Closing` to store, from which the same report can be reproduced later."""
        numbers: dict[str, set[int]] = {}
        for document in self.documents:
            numbers.setdefault(document.event.id, set()).add(document.invoice.number)
        events = {*numbers, *(cash.row.event for cash in self.cash_entries)}
        events.update(summary.event for _, summary in self.open_invoices(""))
        events.update(sale.row.event for sale in self.sales)
        events.update(amount.row.event for amount in self.open_amounts())
        return Closing(
            self.month,
            dict(self._journal_position),
            {event: frozenset(event_numbers) for event, event_numbers in numbers.items()},
            {event: self._titles[event] for event in sorted(events)},
            closed_ms,
            statements,
            is_itemized=True,
            names_paid_invoices=True,
            cancelled_events={
                event: keys for event, keys in self._cancelled_events.items() if event in events
            },
        )


def _sign(increases: bool, decreases: bool) -> int:
    if increases == decreases:
        return 0
    return 1 if increases else -1


def _cancelled_by(month: str, events: Iterable[Event]) -> dict[str, frozenset[str]]:
    """Map each event that was cancelled by the end of the month to the keys of its donation types.

    A cancelled event's `changed_ms` is the time of its cancellation.
    """
    return {
        event.id: frozenset(kind.key for kind in event.spec.ticket_types if not kind.admits)
        for event in events
        if event.status is EventStatus.CANCELLED
        and f"{local_day(event.changed_ms, event.spec.time_zone):%Y-%m}" <= month
    }


def _invoiced_orders(documents: Sequence[ReportDocument]) -> dict[str, str]:
    """Map each order that was created by a ticket transfer to the order that originally bought the tickets.

    Chains of several transfers are followed to their start.
    """
    received = {document.order: document.key for document in documents if document.invoice.received}
    order_by_invoice = {
        document.key: document.order for document in documents if not document.invoice.received
    }
    first_orders: dict[str, str] = {}
    # Earlier invoices come first, so in a chain from A to B to C, B is resolved to A before C is read.
    for order, invoice_key in sorted(received.items(), key=lambda item: item[1]):
        previous = order_by_invoice.get(invoice_key, order)
        first_orders[order] = first_orders.get(previous, previous)
    return first_orders


def _add_tax(
    totals: dict[tuple[str, int], TaxSum], currency: str, tax_bp: int, gross_minor: int, tax_minor: int
) -> None:
    total = totals.setdefault((currency, tax_bp), TaxSum(currency, tax_bp / 100, 0, 0, 0))
    total.net_minor += gross_minor - tax_minor
    total.tax_minor += tax_minor
    total.total_minor += gross_minor
