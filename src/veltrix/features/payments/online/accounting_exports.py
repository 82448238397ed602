"""Spreadsheet downloads for an organizer's bookkeeping, as XLSX or CSV.

One file lists an event's online payments with their refunds and chargebacks. The other lists the items
(movements) that add up to one payout from the payment provider to the organizer's bank. Rows are produced
page by page, so memory use does not depend on their number.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Iterator
from typing import Any, Final

from veltrix.features.events.operations import load_own_event
from veltrix.features.payments.online.accounting import OnlineAccountingOperations, call_provider
from veltrix.features.payments.online.accounts import StoredProviderAccount
from veltrix.features.payments.online.records import PaymentRecord
from veltrix.formats.texts import texts
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.spreadsheets import xlsx_export
from veltrix.foundation.spreadsheets.column_types import ColumnType
from veltrix.foundation.spreadsheets.csv_writer import csv_line
from veltrix.foundation.spreadsheets.xlsx_writer import Column, SheetSpec
from veltrix.foundation.web.disconnects import cancel_on_disconnect
from veltrix.foundation.web.operations import ORGANIZER, BodySchema, Operation, QueryParam
from veltrix.foundation.web.problems import invalid_query
from veltrix.foundation.web.requests import HttpRequest, StreamingResponse, attachment
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation
from veltrix.ports.payment_books import Payout
from veltrix.ports.payment_provider import Movement, MovementKind

_CSV: Final = "text/csv"
_BYTE_ORDER_MARK: Final = "\ufeff"
"""Makes Excel read a CSV file as UTF-8."""
_FORMATS: Final = ("xlsx", "csv", "excel")
_FORMAT_PARAM: Final = QueryParam(
    "format",
    "`xlsx` is a workbook, `excel` is CSV for spreadsheet programs.",
    {"type": "string", "enum": [*_FORMATS], "default": "xlsx"},
)
_DELIMITERS: Final = {"comma": ",", "semicolon": ";"}
_DELIMITER_PARAM: Final = QueryParam(
    "delimiter",
    "The CSV delimiter. Excel expects `semicolon` where numbers have a decimal comma.",
    {"type": "string", "enum": [*_DELIMITERS], "default": "comma"},
)
_FILE_RESPONSES: Final = {
    200: BodySchema(None, xlsx_export.XLSX, "The rows; also as `text/csv`", other_media_types=(_CSV,))
}
_COLUMN_TYPES: Final = {
    "time": ColumnType.TIME,
    "amount_minor": ColumnType.PRICE,
    "fee_minor": ColumnType.PRICE,
}
_EVENT_COLUMNS: Final = (
    *("time", "kind", "amount_minor", "fee_minor", "currency", "state"),
    *("registration", "payment", "provider_id"),
)
_PAYOUT_COLUMNS: Final = (
    *("time", "kind", "amount_minor", "fee_minor", "currency"),
    *("event_title", "event", "payment", "provider_id"),
)

Rows = AsyncIterator[list[list[Any]]]
"""Pages of rows, where a row is a list of cells."""


class OnlineAccountingExports:
    def __init__(
        self, event_cache: EventCache, isolation: Isolation, books: OnlineAccountingOperations
    ) -> None:
        self._event_cache = event_cache
        self._isolation = isolation
        self._accounting = books

    @Operation(
        "GET",
        "/v1/events/{event}/payment-books/file",
        "downloadPaymentBooks",
        "Download an event's online payments",
        ORGANIZER,
        "A row for each payment, refund and dispute. Outgoing amounts are negative.",
        scope=Scope.READ,
        query=(_FORMAT_PARAM, _DELIMITER_PARAM),
        answers=_FILE_RESPONSES,
        problems=("unknown_event",),
    )
    async def download_event_payments(self, request: HttpRequest, query: Query) -> StreamingResponse:
        file_format = _format_of(query)
        event = (await load_own_event(self._event_cache, request)).event

        async def rows() -> Rows:
            async for page in self._accounting.paid_pages(event.organizer, event.id):
                yield [row for record in page if not record.value.is_test for row in _payment_rows(record)]

        name = f"{event.spec.slug}-online-payments"
        return await self._file_response(
            request, query, name, _EVENT_COLUMNS, rows(), file_format, event.spec.time_zone
        )

    @Operation(
        "GET",
        "/v1/payouts/{payout}/file",
        "downloadPayout",
        "Download the items of a payout",
        ORGANIZER,
        scope=Scope.READ,
        query=(_FORMAT_PARAM, _DELIMITER_PARAM),
        answers=_FILE_RESPONSES,
        problems=("no_payment_account", "no_payouts", "payment_provider_unavailable"),
    )
    async def download_payout(
        self, request: HttpRequest, organizer: str, payout_id: str, query: Query
    ) -> StreamingResponse:
        file_format = _format_of(query)
        account, payout = await call_provider(self._accounting.find_payout(request, payout_id))
        rows = self._payout_rows(organizer, account, payout)
        return await self._file_response(
            request, query, f"payout-{payout.id}", _PAYOUT_COLUMNS, rows, file_format, "UTC"
        )

    async def _payout_rows(self, organizer: str, account: StoredProviderAccount, payout: Payout) -> Rows:
        async for page in self._accounting.movements(account, payout):
            event_ids = await self._accounting.events_of(organizer, page)
            titles = {event_id: await self._accounting.title_of(event_id) for event_id in set(event_ids)}
            yield [
                _movement_row(movement, event, titles[event] or "")
                for movement, event in zip(page, event_ids, strict=True)
            ]

    async def _file_response(
        self,
        request: HttpRequest,
        query: Query,
        name: str,
        columns: tuple[str, ...],
        rows: Rows,
        file_format: str,
        time_zone: str,
    ) -> StreamingResponse:
        """Stream the rows in the requested format."""
        suffix = "xlsx" if file_format == "xlsx" else "csv"
        headers = [attachment(f"{name}.{suffix}")]
        delimiter = _delimiter_of(query)
        if file_format != "xlsx":
            return StreamingResponse(
                lambda: _csv_chunks(columns, rows, file_format == "excel", delimiter),
                f"{_CSV}; charset=utf-8".encode(),
                headers,
            )
        headings = texts(request.language, "console")["book_columns"]
        spec = SheetSpec(
            [
                Column(_column(column), _COLUMN_TYPES.get(column, ColumnType.TEXT), headings[column])
                for column in columns
            ],
            time_zone,
        )
        # The workbook is written completely before the response starts.
        workbook = await cancel_on_disconnect(
            request, xlsx_export.write_workbook(self._isolation, xlsx_export.Sheet(spec, rows))
        )
        return xlsx_export.download(workbook, headers)


async def _csv_chunks(
    columns: tuple[str, ...], rows: Rows, for_spreadsheets: bool, delimiter: str
) -> AsyncGenerator[bytes, None]:
    yield ((_BYTE_ORDER_MARK if for_spreadsheets else "") + csv_line(columns, delimiter=delimiter)).encode()
    async for page in rows:
        yield "".join(
            [csv_line(row, keep_digits=for_spreadsheets, delimiter=delimiter) for row in page]
        ).encode()


def _format_of(query: Query) -> str:
    file_format = query.get("format", "xlsx")
    if file_format not in _FORMATS:
        raise invalid_query("format", "wrong_value", expected=", ".join(_FORMATS))
    return file_format


def _delimiter_of(query: Query) -> str:
    name = query.get("delimiter", "comma")
    if name not in _DELIMITERS:
        raise invalid_query("delimiter", "wrong_value", expected=", ".join(_DELIMITERS))
    return _DELIMITERS[name]


def _column(name: str) -> str:
    """Return a column's name in the workbook, where amounts are not in minor units."""
    return name.removesuffix("_minor")


def _payment_rows(record: Record[PaymentRecord]) -> Iterator[list[Any]]:
    """Yield the rows for a payment, its refunds and its chargeback, in the order of `_EVENT_COLUMNS`."""
    payment = record.value
    currency_cells = [payment.currency]
    id_cells = [record.id, payment.reference or payment.provider_id]
    yield [
        format_timestamp(payment.paid_ms),
        MovementKind.PAYMENT.value,
        payment.amount_minor,
        payment.fee_minor,
        *currency_cells,
        payment.stage.value,
        payment.registration,
        *id_cells,
    ]
    for refund in payment.refunds:
        # A refund whose money has not left is listed with 0, so that the column adds up.
        amount_minor = 0 if refund.shown_state in ("failed", "requested") else -refund.amount_minor
        yield [
            format_timestamp(refund.at_ms),
            MovementKind.REFUND.value,
            amount_minor,
            0,  # no fee
            *currency_cells,
            refund.shown_state.value,
            refund.registration,
            record.id,
            refund.provider_id,
        ]
    if payment.withdrawn_minor:
        yield [
            # The chargeback's own time is not stored, so the time of the last poll stands in for it.
            format_timestamp(payment.looked_ms or payment.paid_ms),
            MovementKind.DISPUTE.value,
            -payment.withdrawn_minor,
            0,  # no fee
            *currency_cells,
            "",  # no state
            payment.registration,
            *id_cells,
        ]


def _movement_row(movement: Movement, event: str, title: str) -> list[Any]:
    """Return the row for one item of a payout, in the order of `_PAYOUT_COLUMNS`."""
    return [
        format_timestamp(movement.at_ms),
        movement.kind.value,
        movement.amount_minor,
        movement.fee_minor,
        movement.currency,
        title,
        event,
        movement.payment,
        movement.id,
    ]
