"""Collects the data (the "books") of the monthly accounting export, and closes the month if it is over.

Invoices come from the orders that have any, and fees and payouts from the payment providers' statements.
Charges and payments come from the journal, the list of all movements of money. Each journal row points, by
`partition` and `seq`, to the fact that caused it: a recorded change with a snapshot of the registration.

Suppose that March is first exported on 2 April. That closes March: a `Closing` stores how far the journal was
read, so that later exports show the same figures. A March payment that is recorded on 5 April is booked in
April. Long loops await `give_way` to let other work run.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.history.accounts import account_of
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.domain.orders.registration import Registration
from veltrix.features.invoices.accounting_payments import (
    CashDetails,
    CashEntry,
    CashLine,
    FactPosition,
    cash_lines,
)
from veltrix.features.invoices.accounting_sources import SourceLoader
from veltrix.features.invoices.monthly_report import MonthlyReport
from veltrix.features.invoices.provider_balance import ProviderBalance
from veltrix.features.invoices.reconciler import InvoiceReconciler
from veltrix.features.journal.closed_months import ClosedMonths, Closing, ClosingStore
from veltrix.features.journal.journal import Journal
from veltrix.features.payments.bank.refund_account_store import RefundAccountStore
from veltrix.features.payments.online.books.statements import ProviderStatements
from veltrix.features.payments.online.unaccounted import BookEntry, Unaccounted, UnaccountedStore
from veltrix.features.payments.operations import is_imported_reference
from veltrix.features.registrations.order_rows.reader import OrderRows
from veltrix.formats.formatting.formats import local_day
from veltrix.foundation.commands.buyers import find_buyer
from veltrix.foundation.jobs.runner import Throttle
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.ports.registration import Ports


class UnaccountedLine(NamedTuple):
    """An online payment or refund that belongs to no registration, with the day of its discovery."""

    day: str
    entry: BookEntry
    item: Unaccounted


class Buyer(NamedTuple):
    """The buyer of an order with its payment reference. `name` is empty if the person was erased."""

    name: str
    reference: str


class Books(NamedTuple):
    """All data of one month's accounting export."""

    report: MonthlyReport
    cash_lines: list[CashLine]
    """The month's payments and refunds, by any payment method."""
    unaccounted: list[UnaccountedLine]
    provider: ProviderBalance
    """The reconciliation of online payments with the providers' statements."""
    buyers: dict[str, Buyer]
    """The buyers of the listed sales and open amounts, by order id."""


class BooksReader:
    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        journal: Journal,
        orders: OrderRows,
        reconciler: InvoiceReconciler,
        statements: ProviderStatements,
    ) -> None:
        self._statements = statements
        self._reconciler = reconciler
        self._ports = ports
        self._journal = journal
        self._orders = orders
        self._sources = SourceLoader(ports, orders)
        self._accounts = RefundAccountStore(ports.documents, ports.vault, signer, ports.entropy)
        self._unaccounted = UnaccountedStore(ports.documents, ports.queries, signer, ports.entropy)
        self._closings = ClosingStore(ports.documents, signer, ports.entropy)

    async def read(self, organizer: str, month: str, give_way: Throttle) -> Books | None:
        """Read the books of a month, such as "2031-03".

        An open month is read up to now. A closed month is rebuilt from its stored `Closing`, plus any
        provider statements that were unavailable when it was closed.

        Return None if another month was closed meanwhile, which requires a retry.
        """
        now_ms = self._ports.clock.now_ms()
        closed_months = await self._closings.load(organizer)
        closing = closed_months.closings.get(month)
        zones = [terms.time_zone for terms in (await self._orders.event_terms(organizer)).values()] or ["UTC"]
        should_close = closing is None and _is_over(month, zones, now_ms)
        late_statements: dict[str, bool] = {}
        if closing is not None:
            late_statements = await self._late_statements(organizer, closed_months, closing)
            is_read_by_account = closing.statements | late_statements
            cutoff_ms = closing.closed_ms
        else:
            is_read_by_account = await self._statements.read_until(organizer, now_ms, required=should_close)
            cutoff_ms = self._ports.clock.now_ms()
            await self._reconciler.correct_now(organizer)
        journal_position = await self._journal.catch_up()
        sources = await self._sources.load(organizer, month, closed_months, journal_position, give_way)
        titles = {event.id: event.spec.title for event in sources.events.values()}
        report = MonthlyReport(
            month,
            closed_months,
            journal_position if closing is None else closing.position,
            titles if closing is None else titles | closing.titles,  # later renames do not show
            sources.events,
            sources.documents,
        )
        for count, rows in enumerate(sources.rows_by_fact):
            report.add_fact(rows)
            if count % limits.JOURNAL_PAGE_ROWS == 0:
                await give_way()
        month_cash_lines = cash_lines(await self._with_details(report.cash_entries, sources.events, give_way))
        provider_balance = ProviderBalance(
            month,
            is_read_by_account,
            month_cash_lines,
            # A month keeps the layout in which it was closed.
            is_itemized=closing is None or closing.is_itemized or bool(late_statements),
        )
        async for page in self._statements.rows.records.pages(organizer):
            for provider_row in (record.value for record in page):
                # Rows fetched after closing must not change the month, unless their statement was missing.
                if provider_row.recorded_ms <= cutoff_ms or provider_row.account_id in late_statements:
                    provider_balance.add_row(provider_row, closed_months.month_of_provider_row(provider_row))
            await give_way()
        if should_close and not await self._closings.add(
            organizer, closed_months, report.closing(cutoff_ms, is_read_by_account), now_ms
        ):
            return None
        # This money belongs to no event, so its day is taken in the time zone of the oldest event.
        unaccounted = await self._unaccounted_lines(organizer, month, zones[0])
        return Books(
            report, month_cash_lines, unaccounted, provider_balance, await self._load_buyers(report, give_way)
        )

    async def _late_statements(
        self, organizer: str, closed: ClosedMonths, closing: Closing
    ) -> dict[str, bool]:
        """Return `{account: True}` for each statement that was missing at closing and has been read since."""
        awaited = [
            account for account in closing.statements if closed.awaits_statement(closing.month, account)
        ]
        if not awaited:
            return {}
        is_read = await self._statements.read_until(organizer, closing.closed_ms, required=False)
        return {account: True for account in awaited if is_read.get(account)}

    async def _load_buyers(self, report: MonthlyReport, give_way: Throttle) -> dict[str, Buyer]:
        """Return the buyer of each order that the report lists, by order id."""
        row_by_order = {listed.sale.order: listed.row for listed in report.sales}
        row_by_order |= {amount.order: amount.row for amount in report.open_amounts()}
        buyers = {}
        for order, row in row_by_order.items():
            _, buyers[order] = await self._load_buyer(FactPosition(row.partition, row.seq), order)
            if len(buyers) % limits.JOB_CHUNK == 0:
                await give_way()
        return buyers

    async def _unaccounted_lines(self, organizer: str, month: str, zone: str) -> list[UnaccountedLine]:
        lines = [
            UnaccountedLine(day, entry, item)
            for item in await self._unaccounted.list_for_accounting(organizer)
            for entry in item.entries
            if (day := local_day(entry.at_ms, zone).isoformat()).startswith(month)
        ]
        return sorted(lines, key=lambda line: (line.entry.at_ms, line.item.provider_id))

    async def _with_details(
        self, entries: Sequence[CashEntry], events: Mapping[str, Event], give_way: Throttle
    ) -> list[tuple[CashEntry, CashDetails]]:
        """Pair each entry with its references and payer, which are loaded once for each payment or refund."""
        details: dict[tuple[FactPosition, str], CashDetails] = {}
        described = []
        for cash in entries:
            key = cash.origin, cash.entry.refund or cash.entry.payment
            if key not in details:
                details[key] = await self._load_details(events[cash.row.event], cash)
                if len(details) % limits.JOB_CHUNK == 0:
                    await give_way()
            described.append((cash, details[key]))
        return described

    async def _load_buyer(self, fact: FactPosition, order: str) -> tuple[Registration, Buyer]:
        """Return the registration as it was at `fact`, and the order's buyer.

        If no buyer was recorded, the ticket holder at that time is used instead.
        """
        queries = self._ports.queries
        partition, seq = fact
        # Read exactly this fact: the first one after `seq - 1`.
        (numbered,) = await queries.facts(partition, seq - 1, 1)
        snapshot = numbered.fact.registration
        assert snapshot is not None, "only facts about a registration have rows"
        current = await queries.registration(snapshot.id) or snapshot
        buyer = await find_buyer(queries, current, order)
        event_id, payload = (
            (snapshot.event, snapshot.payload) if buyer is None else (buyer.registration.event, buyer.payload)
        )
        (person,) = await decrypt_payloads(self._ports.vault, event_id, [payload])
        return snapshot, Buyer("" if person is None else person.name, payment_reference(snapshot, order))

    async def _load_details(self, event: Event, cash: CashEntry) -> CashDetails:
        snapshot, (name, order_reference) = await self._load_buyer(cash.origin, cash.entry.payer)
        references = _references(event, snapshot)
        # Prefer the account holder's name from an imported bank statement, unless the buyer was erased.
        if name and is_imported_reference(bank_reference := references.get(cash.entry.payment, "")):
            bank_transfer = (await self._accounts.transfers(event.organizer, [bank_reference])).get(
                bank_reference
            )
            name = (bank_transfer and bank_transfer.holder) or name
        return CashDetails(
            references.get(cash.entry.refund or cash.entry.payment, ""),
            order_reference,
            name,
            is_derived=snapshot.account is UNSET,
        )


def _references(event: Event, registration: Registration) -> dict[str, str]:
    """Return the references of a registration's payments and refunds, by id."""
    account = account_of(event.spec, registration)
    references = {payment.id: payment.reference for payment in account.payments}
    return references | {refund.id: refund.reference for refund in account.refunds}


def _is_over(month: str, zones: Iterable[str], now_ms: int) -> bool:
    """Whether the month has ended in the time zones of all events."""
    return all(f"{local_day(now_ms, zone):%Y-%m}" > month for zone in set(zones))
