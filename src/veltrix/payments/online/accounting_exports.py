"""Exports an event's online payments, or the breakdown of a payout, as a spreadsheet. Rows are streamed, so
memory use does not depend on their number."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Iterator
from typing import Any, Final

from veltrix.commands.event_cache import EventCache
from veltrix.events.operations import load_own_event
from veltrix.payments.online.accounting import OnlineAccountingOperations, told
from veltrix.payments.online.accounts import StoredProviderAccount
from veltrix.payments.online.records import PaymentRecord
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation
from veltrix.ports.payment_books import Payout
from veltrix.ports.payment_provider import Movement, MovementKind
from veltrix.records.store import Record
from veltrix.schemas.registration_responses import format_timestamp
from veltrix.spreadsheets import xlsx_export
from veltrix.spreadsheets.csv_writer import csv_line
from veltrix.spreadsheets.xlsx_writer import Column, ColumnType, SheetSpec
from veltrix.texts import texts
from veltrix.web.disconnects import cancel_on_disconnect
from veltrix.web.operations import ORGANIZER, BodySchema, Operation, QueryParam
from veltrix.web.problems import invalid_query
from veltrix.web.requests import HttpRequest, StreamingResponse
from veltrix.web.signatures import Query

_CSV: Final = "text/csv"
_BYTE_ORDER_MARK: Final = "\ufeff"
_FORMATS: Final = ("xlsx", "csv", "excel")
_FORMAT: Final = QueryParam(
    "format",
    "`xlsx` is a workbook, `excel` is CSV for spreadsheet programs.",
    {"type": "string", "enum": [*_FORMATS], "default": "xlsx"},
)
_DELIMITERS: Final = {"comma": ",", "semicolon": ";"}
_DELIMITER: Final = QueryParam(
    "delimiter",
    "The CSV delimiter. Excel expects `semicolon` where numbers have a decimal comma.",
    {"type": "string", "enum": [*_DELIMITERS], "default": "comma"},
)
_FILE: Final = {200: BodySchema(None, xlsx_export.XLSX, "The rows; also as `text/csv`", also=(_CSV,))}
_KINDS: Final = {"time": ColumnType.TIME, "amount_minor": ColumnType.PRICE, "fee_minor": ColumnType.PRICE}
_OF_EVENT: Final = (
    *("time", "kind", "amount_minor", "fee_minor", "currency", "state"),
    *("registration", "payment", "provider_id"),
)
_OF_PAYOUT: Final = (
    *("time", "kind", "amount_minor", "fee_minor", "currency"),
    *("event_title", "event", "payment", "provider_id"),
)

Rows = AsyncIterator[list[list[Any]]]


class OnlineAccountingExports:
    """Handlers of these spreadsheets."""

    def __init__(
        self, event_cache: EventCache, isolation: Isolation, books: OnlineAccountingOperations
    ) -> None:
        self._event_cache = event_cache
        self._isolation = isolation
        self._books = books

    @Operation(
        "GET",
        "/v1/events/{event}/payment-books/file",
        "downloadPaymentBooks",
        "Download an event's online payments",
        ORGANIZER,
        "A row for each payment, refund and dispute. Outgoing amounts are negative.",
        scope=Scope.READ,
        query=(_FORMAT, _DELIMITER),
        answers=_FILE,
        problems=("unknown_event",),
    )
    async def of_event(self, request: HttpRequest, query: Query) -> StreamingResponse:
        """The payments of an event."""
        form, event = _format_of(query), (await load_own_event(self._event_cache, request)).event

        async def rows() -> Rows:
            async for page in self._books.paid(event.organizer, event.id):
                yield [row for record in page if not record.value.is_test for row in _rows_of(record)]

        name = f"{event.spec.slug}-online-payments"
        return await self._answer(request, query, name, _OF_EVENT, rows(), form, event.spec.time_zone)

    @Operation(
        "GET",
        "/v1/payouts/{payout}/file",
        "downloadPayout",
        "Download the items of a payout",
        ORGANIZER,
        scope=Scope.READ,
        query=(_FORMAT, _DELIMITER),
        answers=_FILE,
        problems=("no_payment_account", "no_payouts", "payment_provider_unavailable"),
    )
    async def of_payout(
        self, request: HttpRequest, organizer: str, payout_id: str, query: Query
    ) -> StreamingResponse:
        """What moved for a payout."""
        form = _format_of(query)
        account, payout = await told(self._books.find_payout(request, payout_id))
        rows = self._moved(organizer, account, payout)
        return await self._answer(request, query, f"payout-{payout.id}", _OF_PAYOUT, rows, form, "UTC")

    async def _moved(self, organizer: str, account: StoredProviderAccount, payout: Payout) -> Rows:
        async for page in self._books.movements(account, payout):
            events = await self._books.events_of(organizer, page)
            titles = {each: await self._books.title_of(each) for each in set(events)}
            yield [
                _row_of(each, event, titles[event] or "") for each, event in zip(page, events, strict=True)
            ]

    async def _answer(
        self,
        request: HttpRequest,
        query: Query,
        name: str,
        columns: tuple[str, ...],
        rows: Rows,
        form: str,
        time_zone: str,
    ) -> StreamingResponse:
        """The file in the format that was asked for."""
        suffix = "xlsx" if form == "xlsx" else "csv"
        headers = [(b"content-disposition", f'attachment; filename="{name}.{suffix}"'.encode())]
        delimiter = _delimiter_of(query)
        if form != "xlsx":
            return StreamingResponse(
                lambda: _lines(columns, rows, form == "excel", delimiter),
                f"{_CSV}; charset=utf-8".encode(),
                headers,
            )
        words = texts(request.language, "console")["book_columns"]
        order = SheetSpec(
            [Column(_column(each), _KINDS.get(each, ColumnType.TEXT), words[each]) for each in columns],
            time_zone,
        )
        written = await cancel_on_disconnect(
            request, xlsx_export.write_workbook(self._isolation, xlsx_export.Sheet(order, rows))
        )
        return StreamingResponse(
            lambda: xlsx_export.chunks(written), xlsx_export.XLSX.encode(), headers, closed=written.close
        )


async def _lines(
    columns: tuple[str, ...], rows: Rows, for_spreadsheets: bool, delimiter: str
) -> AsyncGenerator[bytes, None]:
    yield ((_BYTE_ORDER_MARK if for_spreadsheets else "") + csv_line(columns, delimiter=delimiter)).encode()
    async for page in rows:
        yield "".join(
            [csv_line(row, keep_digits=for_spreadsheets, delimiter=delimiter) for row in page]
        ).encode()


def _format_of(query: Query) -> str:
    form = query.get("format", "xlsx")
    if form not in _FORMATS:
        raise invalid_query("format", "wrong_value", expected=", ".join(_FORMATS))
    return form


def _delimiter_of(query: Query) -> str:
    name = query.get("delimiter", "comma")
    if name not in _DELIMITERS:
        raise invalid_query("delimiter", "wrong_value", expected=", ".join(_DELIMITERS))
    return _DELIMITERS[name]


def _column(name: str) -> str:
    """The name by which the writer knows a column: amounts are no longer in minor units."""
    return name.removesuffix("_minor")


def _rows_of(record: Record[PaymentRecord]) -> Iterator[list[Any]]:
    """A payment, its refunds, and what a bank took back."""
    value = record.value
    about, end = [value.currency], [record.id, value.reference or value.provider_id]
    yield [
        format_timestamp(value.paid_ms), MovementKind.PAYMENT.value, value.amount_minor, value.fee_minor,
        *about, value.stage.value, value.registration, *end,
    ]  # fmt: skip
    for refund in value.refunds:
        amount_minor = 0 if refund.shown_state in ("failed", "requested") else -refund.amount_minor
        yield [
            format_timestamp(refund.at_ms), MovementKind.REFUND.value, amount_minor, 0, *about,
            refund.shown_state.value, refund.registration, record.id, refund.provider_id,
        ]  # fmt: skip
    if value.withdrawn_minor:
        yield [
            format_timestamp(value.looked_ms or value.paid_ms), MovementKind.DISPUTE.value,
            -value.withdrawn_minor, 0, *about, "", value.registration, *end,
        ]  # fmt: skip


def _row_of(moved: Movement, event: str, title: str) -> list[Any]:
    return [
        format_timestamp(moved.at_ms), moved.kind.value, moved.amount_minor, moved.fee_minor, moved.currency,
        title, event, moved.payment, moved.id,
    ]  # fmt: skip
