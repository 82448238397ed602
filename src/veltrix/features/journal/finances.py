"""API operations on an organizer's finances: totals, payments and refunds, and provider transactions.

The figures come from the accounting journal. Each `JournalRow` wraps, as its `row`, either a charge or a
movement of money (`Entry`). "Cash" rows are the movements that appear on a bank's or provider's statement.
Fees and payouts come from a second source, the payment provider's own transactions (`ProviderRow`).

A month is "closed" once its accounting export exists. If a payment of 30 March is recorded after March was
closed, April's export includes it. The totals show such amounts for both months, to explain the difference.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from datetime import datetime
from operator import attrgetter
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.accounts.journal import CASH_SIGNS, Entry, EntryKind, Totals
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.money.orders import order_of
from veltrix.features.journal.closed_months import ClosingStore, next_month
from veltrix.features.journal.journal import Journal
from veltrix.features.journal.operations import catch_up
from veltrix.features.journal.provider_rows import ProviderRow, ProviderRows
from veltrix.foundation.commands.buyers import previous_holders
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.feature_interfaces import OrderFigures
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.web.cursors import (
    encode_cursor,
    encode_time_cursor,
    match_cursor,
    page_size,
    parse_time_cursor,
)
from veltrix.foundation.web.operations import CURSOR, LIMIT, ORGANIZER, Operation, QueryParam
from veltrix.foundation.web.problems import OtherEvent, Problem, invalid_query
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.journal import CashPosition, JournalRow, MonthFilter, RowFilter, RowPosition
from veltrix.ports.payment_provider import MovementKind
from veltrix.ports.registration import Ports

_OPEN_AMOUNTS_LISTED: Final = 50  # the most events that a total lists with open amounts

MONTH: Final = re.compile(r"[12]\d{3}-(0[1-9]|1[0-2])", re.ASCII)
_MONTH_PARAM: Final = QueryParam(
    "month", "Only money that moved in this month, such as `2031-03`.", {"type": "string"}
)
_POSITION: Final = re.compile(r"([\d-]{10})\.(\d{1,18})\.(\d{1,5})\.(\d{1,18})\.(\d{1,9})", re.ASCII)
"""A journal row's position in a page cursor: day, time in ms, partition, sequence number and index."""


class OpenAmounts(msgspec.Struct):
    """The outstanding payments and refunds of one event."""

    event: OtherEvent
    due_minor: int
    refund_minor: int


class JournalTotal(msgspec.Struct):
    """The totals of all events in one currency. `month` does not limit what is due or to be refunded."""

    currency: str
    received_minor: int
    returned_minor: int  # already refunded
    due_minor: int  # still to be paid by buyers
    refund_minor: int  # still to be refunded
    events: list[OpenAmounts]
    withdrawn_minor: int = 0  # taken back by banks in chargebacks
    provider_fee_minor: int | UnsetType = UNSET
    payout_minor: int | UnsetType = UNSET  # sent by the payment provider to the organizer's bank
    booked_later_minor: int = 0  # moved in this month, but recorded after it was closed
    from_closed_months_minor: int = 0  # moved in earlier, closed months, and counted in this one


class JournalTotalList(msgspec.Struct):
    """The totals, by currency."""

    items: list[JournalTotal]
    next_cursor: str | None = None


class JournalPayment(msgspec.Struct):
    """A payment or refund as a bank or provider lists it. Outgoing amounts are negative."""

    day: str
    kind: EntryKind
    source: MoneySource
    amount_minor: int
    currency: str
    name: str | None
    registration: str
    event: OtherEvent | None


class JournalPaymentPage(msgspec.Struct):
    """A page of payments and refunds, the newest first."""

    items: list[JournalPayment]
    next_cursor: str | None


class ProviderRowOut(msgspec.Struct):
    """A transaction at your payment provider. It changes the balance there by its amount less its fee."""

    id: str
    provider: str
    day: str
    kind: MovementKind
    amount_minor: int
    fee_minor: int
    currency: str
    payment: str | None
    event: str | None
    account: str


class ProviderRowPage(msgspec.Struct):
    """A page of transactions, the newest first."""

    items: list[ProviderRowOut]
    next_cursor: str | None


@dataclass(slots=True)
class _CashTransaction:
    """The sum of a payment's or refund's entries, one per ticket. `row` and `entry` are the newest."""

    row: JournalRow
    entry: Entry
    amount_minor: int = 0


class FinanceOperations:
    def __init__(
        self, ports: Ports, signer: Signer, event_cache: EventCache, journal: Journal, orders: OrderFigures
    ) -> None:
        self._orders = orders
        self._queries = ports.queries
        self._vault = ports.vault
        self._closings = ClosingStore(ports.documents, signer, ports.entropy)
        self._provider_rows = ProviderRows(ports.documents, signer, ports.entropy).records
        self._event_cache = event_cache
        self._journal = journal

    @Operation(
        "GET",
        "/v1/journal/totals",
        "getJournalTotals",
        "Read the totals of all events",
        ORGANIZER,
        "The amounts received, refunded, due, and still to be refunded.",
        scope=Scope.READ,
        filters_by_event=True,
        query=(_MONTH_PARAM,),
        returns="The totals, by currency",
        problems=("overloaded",),
    )
    async def totals(self, request: HttpRequest, key: ApiKey, query: Query) -> JournalTotalList:
        selection = _parse_month_filter(key, query)
        await catch_up(self._journal, for_console=key.is_member)
        by_currency = defaultdict[str, dict[str, Totals]](dict)
        for (event, currency), totals in (await self._journal.totals(selection)).items():
            by_currency[currency][event] = totals
        await self._add_cancelled_events(selection, by_currency)
        currency_totals = {
            currency: await self._total(currency, by_event, request.language)
            for currency, by_event in sorted(by_currency.items())
        }
        if selection.month:
            await self._add_late_rows(selection, currency_totals)
            await self._add_provider_rows(selection, currency_totals)
        return JournalTotalList(list(currency_totals.values()))

    async def _add_cancelled_events(
        self, selection: MonthFilter, by_currency: defaultdict[str, dict[str, Totals]]
    ) -> None:
        """Add the prices that cancelled events owe, which the journal has as sold until they are decided."""
        event_ids, _ = await self._orders.events_needing_attention(selection.organizer)
        for event_id in event_ids:
            if selection.events and event_id not in selection.events:
                continue
            event = await self._event(event_id)
            if event is None or event.status is not EventStatus.CANCELLED:
                continue
            if to_refund_minor := (await self._orders.total_figures(event_id)).to_refund_minor:
                by_event = by_currency[event.spec.ticket_types[0].currency]
                by_event[event_id] = by_event.get(event_id, Totals())._replace(refund_minor=to_refund_minor)

    async def _add_late_rows(self, selection: MonthFilter, totals: dict[str, JournalTotal]) -> None:
        """Add the amounts that count in a later month because their own month was already closed."""
        closed_months = await self._closings.load(selection.organizer)
        month = selection.month

        def accounting_month(journal_row: JournalRow) -> str:
            return closed_months.month_of_fact(journal_row.row.day, journal_row.partition, journal_row.seq)

        async for journal_row, amount_minor in self._late_cash_rows(selection, month, next_month(month)):
            if accounting_month(journal_row) != month:
                totals[journal_row.currency].booked_later_minor += amount_minor
        async for journal_row, amount_minor in self._late_cash_rows(
            selection, first_month="", end_month=month
        ):
            if accounting_month(journal_row) == month:
                totals[journal_row.currency].from_closed_months_minor += amount_minor

    async def _late_cash_rows(
        self, selection: MonthFilter, first_month: str, end_month: str
    ) -> AsyncIterator[tuple[JournalRow, int]]:
        """Yield the cash rows, with signed amounts, that may have missed their month's closing.

        They are dated from `first_month` ("" for no limit) to before `end_month`.
        """
        # A month is closed only after it ends, so skip rows recorded earlier. One day allows for time zones.
        since_ms = round(datetime.fromisoformat(f"{end_month}-01T00:00Z").timestamp() * 1000) - limits.DAY_MS
        row_filter = RowFilter(selection.organizer, "", selection.events, first_month, end_month)
        async for journal_row in self._journal.scan(
            row_filter, RowPosition(since_ms, partition=0, seq=0, index=0)
        ):
            if isinstance(journal_row.row, Entry) and journal_row.row.kind in CASH_SIGNS:
                yield journal_row, CASH_SIGNS[journal_row.row.kind] * journal_row.row.amount_minor

    async def _add_provider_rows(self, selection: MonthFilter, totals: dict[str, JournalTotal]) -> None:
        """Add the month's provider fees and payouts, ignoring other business on the same provider account."""
        async for record in self._provider_rows.scan(selection.organizer, about=selection.month):
            provider_row = record.value
            currency = record.value.movement.currency
            if provider_row.is_ours and (not selection.events or provider_row.event in selection.events):
                total = totals.setdefault(
                    currency,
                    JournalTotal(
                        currency, received_minor=0, returned_minor=0, due_minor=0, refund_minor=0, events=[]
                    ),
                )
                total.provider_fee_minor = (total.provider_fee_minor or 0) + provider_row.fee_minor
                total.payout_minor = (total.payout_minor or 0) + provider_row.payout_minor

    @Operation(
        "GET",
        "/v1/journal/provider",
        "listProviderJournal",
        "List the transactions at your payment provider",
        ORGANIZER,
        "With fees and payouts. They are read daily, and for each accounting export. Rows never change.",
        scope=Scope.READ,
        query=(_MONTH_PARAM, CURSOR, LIMIT),
        returns="A page, the newest first",
        problems=("bad_cursor",),
    )
    async def list_provider_rows(self, key: ApiKey, query: Query) -> ProviderRowPage:
        before = parse_time_cursor(query, "provider_rows", key.organizer)
        limit = page_size(query)
        month = _parse_month_filter(key, query).month
        next_cursor = None
        records = await self._provider_rows.page(key.organizer, limit, about=month, before=before)
        if len(records) == limit:
            next_cursor = encode_time_cursor("provider_rows", key.organizer, *records[-1].position)
        return ProviderRowPage([_provider_row_out(record.value) for record in records], next_cursor)

    @Operation(
        "GET",
        "/v1/journal/payments",
        "listJournalPayments",
        "List the payments and refunds of all events",
        ORGANIZER,
        "Sorted by transaction date. A payment for several events is listed with one of them.",
        scope=Scope.READ,
        filters_by_event=True,
        query=(_MONTH_PARAM, CURSOR, LIMIT),
        returns="A page, the newest first",
        problems=("bad_cursor", "overloaded"),
    )
    async def list_payments(self, request: HttpRequest, key: ApiKey, query: Query) -> JournalPaymentPage:
        selection = _parse_month_filter(key, query)
        before = _parse_position(query, key.organizer)
        await catch_up(self._journal, for_console=key.is_member)
        transactions, last_position = await self._transaction_page(selection, before, page_size(query))
        items = [await self._payment(key, transaction, request.language) for transaction in transactions]
        position = last_position and ".".join(map(str, (last_position.day, *last_position.position)))
        next_cursor = encode_cursor("journal_payments", key.organizer, position) if position else None
        return JournalPaymentPage(items, next_cursor)

    async def _transaction_page(
        self, selection: MonthFilter, before: CashPosition | None, limit: int
    ) -> tuple[list[_CashTransaction], CashPosition | None]:
        """Return a page of payments and refunds, and the position of its last row if more follow."""
        transactions: dict[tuple[EntryKind, str, str], _CashTransaction] = {}
        while rows := await self._journal.cash_rows(selection, before, limits.JOURNAL_PAGE_ROWS):
            for journal_row in rows:
                entry = journal_row.row
                assert isinstance(entry, Entry), "only entries move money"
                # A payment for three tickets has three entries, which are listed as one transaction.
                identity = entry.kind, entry.refund or entry.payment, entry.day
                if identity not in transactions and len(transactions) == limit:
                    return list(transactions.values()), before
                transaction = transactions.setdefault(identity, _CashTransaction(journal_row, entry))
                transaction.amount_minor += CASH_SIGNS[entry.kind] * entry.amount_minor
                before = journal_row.cash_position
        return list(transactions.values()), None

    async def _payment(self, key: ApiKey, transaction: _CashTransaction, language: str) -> JournalPayment:
        entry = transaction.entry
        event = await self._event(transaction.row.event)
        return JournalPayment(
            entry.day,
            entry.kind,
            entry.source,
            transaction.amount_minor,
            transaction.row.currency,
            await self._payer_name(key, transaction),
            transaction.row.registration,
            None if event is None else OtherEvent.of(event, language),
        )

    async def _payer_name(self, key: ApiKey, transaction: _CashTransaction) -> str | None:
        """Return the payer's name. After a ticket transfer, the payer may be a previous holder."""
        registration = await self._queries.registration(transaction.row.registration)
        payer_order_id = transaction.entry.payer
        if registration is None:
            return None
        if payer_order_id == order_of(registration):
            person = (await decrypt_registrations(self._vault, [registration]))[0].person
        else:
            buyers = await previous_holders(self._queries, self._vault, key, registration, [payer_order_id])
            person = buyers.get(payer_order_id)
        return None if person is None else person.name

    async def _total(self, currency: str, by_event: dict[str, Totals], language: str) -> JournalTotal:
        """Sum the totals of one currency.

        Nothing is due for a cancelled event, even if its unpaid charges have not been removed yet.
        """
        open_amounts = []
        for event_id, totals in by_event.items():
            if (totals.due_minor or totals.refund_minor) and (event := await self._event(event_id)):
                due_minor = 0 if event.status is EventStatus.CANCELLED else totals.due_minor
                if due_minor or totals.refund_minor:
                    open_amounts.append(
                        OpenAmounts(OtherEvent.of(event, language), due_minor, totals.refund_minor)
                    )
        open_amounts.sort(key=attrgetter("refund_minor", "due_minor", "event.id"), reverse=True)
        total = (
            Totals().plus(*by_event.values())._replace(due_minor=sum(item.due_minor for item in open_amounts))
        )
        return JournalTotal(currency, **total._asdict(), events=open_amounts[:_OPEN_AMOUNTS_LISTED])

    async def _event(self, event_id: str) -> Event | None:
        """Return the event, or None if it was deleted."""
        try:
            return (await self._event_cache.find(event_id)).event
        except Problem as problem:
            if problem.code != "unknown_event":
                raise
            return None


def _provider_row_out(row: ProviderRow) -> ProviderRowOut:
    movement = row.movement
    return ProviderRowOut(
        id=movement.id,
        provider=row.provider,
        day=row.day,
        kind=movement.kind,
        amount_minor=movement.amount_minor,
        fee_minor=movement.fee_minor,
        currency=movement.currency,
        payment=movement.payment if row.event else None,
        event=row.event or None,
        account=row.account_id,
    )


def _parse_month_filter(key: ApiKey, query: dict[str, str]) -> MonthFilter:
    selection = MonthFilter(key.organizer, key.events)
    if "month" not in query:
        return selection
    if not MONTH.fullmatch(query["month"]):
        raise invalid_query("month", "wrong_type", expected="YYYY-MM")
    return replace(selection, month=query["month"])


def _parse_position(query: dict[str, str], organizer: str) -> CashPosition | None:
    match = match_cursor(query, "journal_payments", organizer, _POSITION)
    if match is None:
        return None
    return CashPosition(match[1], RowPosition(*map(int, match.groups()[1:])))
