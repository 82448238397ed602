"""The API operations that report an organization's sales in a period, as JSON and as a workbook."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from veltrix.domain import limits
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.features.registrations.order_rows.reader import OrderRows
from veltrix.features.reports.periods import requested_period
from veltrix.features.reports.schemas import SalesReport
from veltrix.features.reports.selection import ReportDate, SelectedSales, Selection
from veltrix.features.reports.tables import sales_by_currency
from veltrix.features.reports.workbook import report_sheets
from veltrix.formats.formatting.formats import local_day
from veltrix.foundation.commands.feature_interfaces import SeriesReader
from veltrix.foundation.spreadsheets import xlsx_export
from veltrix.foundation.web.disconnects import cancel_on_disconnect
from veltrix.foundation.web.operations import ORGANIZER, BodySchema, Operation, QueryParam
from veltrix.foundation.web.problems import Problem, invalid_query
from veltrix.foundation.web.requests import HttpRequest, Sendable, attachment
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.isolation import Isolation
from veltrix.ports.registration import Ports

_DAY: Final = {"type": "string", "format": "date"}
_PARAMS: Final = (
    QueryParam("from", "The first day, in each event's time zone. Default: the start of the year.", _DAY),
    QueryParam(
        "to",
        f"The last day, within {limits.REPORT_YEARS_MAX} calendar years. Default: the end of the year.",
        _DAY,
    ),
    QueryParam(
        "date",
        "Count an order on the day of its sale or of its event. A pass always counts on the day of its sale.",
        {"type": "string", "enum": [date.value for date in ReportDate], "default": ReportDate.SALE.value},
    ),
    QueryParam("event", "Only this event.", {"type": "string"}),
    QueryParam(
        "series", "Only the dates and passes of this series, each in its own row.", {"type": "string"}
    ),
)


class SalesReportOperations:
    def __init__(self, ports: Ports, orders: OrderRows, series: SeriesReader, isolation: Isolation) -> None:
        self._ports = ports
        self._orders = orders
        self._series = series
        self._isolation = isolation

    @Operation(
        "GET",
        "/v1/sales-report",
        "getSalesReport",
        "Report the sales of a period",
        ORGANIZER,
        "Sales, tickets, people and check-ins by month, event, ticket type and referral, beside the same "
        "period a year earlier. Orders count as they are now: a cancellation lowers the month of the sale.",
        scope=Scope.READ,
        filters_by_event=True,
        query=_PARAMS,
        returns="The report",
        problems=("unknown_event", "unknown_series"),
    )
    async def report(self, request: HttpRequest, key: ApiKey, query: Query) -> SalesReport:
        period = requested_period(query, local_day(self._ports.clock.now_ms(), "UTC"))
        selection = await self._selection(key, query)
        is_complete = await self._orders.try_complete(key.organizer)
        selected = SelectedSales(self._ports.order_rows, self._series, key, selection, request.language)
        currencies = await sales_by_currency(selected, period, request.language)
        return SalesReport(str(period.first), str(period.last), selection.date, is_complete, currencies)

    @Operation(
        "GET",
        "/v1/sales-report-workbook",
        "downloadSalesReport",
        "Download the sales of a period as a workbook",
        ORGANIZER,
        "With a sheet for each table of `getSalesReport`, in the language of `Accept-Language`.",
        scope=Scope.READ,
        filters_by_event=True,
        query=_PARAMS,
        answers={200: BodySchema(None, xlsx_export.XLSX, "The workbook")},
        problems=("unknown_event", "unknown_series"),
    )
    async def workbook(self, request: HttpRequest, key: ApiKey, query: Query) -> Sendable:
        report = await self.report(request, key, query)
        sheets = report_sheets(report, request.language)
        workbook = await cancel_on_disconnect(request, xlsx_export.write_workbook(self._isolation, *sheets))
        name = f"sales-by-{report.date}-date-{report.first_day}-to-{report.last_day}.xlsx"
        return xlsx_export.download(workbook, [attachment(name)])

    async def _selection(self, key: ApiKey, query: Mapping[str, str]) -> Selection:
        """Return what the query selects. Raises `Problem` if the key may not see it."""
        date, event, series = query.get("date", ReportDate.SALE), query.get("event"), query.get("series")
        if date not in list(ReportDate):
            raise invalid_query("date", "wrong_value", expected=", ".join(ReportDate))
        if event is not None and not await self._sees_event(key, event):
            raise Problem("unknown_event")
        if series is not None and not await self._sees_series(key, series):
            raise Problem("unknown_series")
        return Selection(ReportDate(date), event or "", series or "")

    async def _sees_event(self, key: ApiKey, event: str) -> bool:
        if not is_id(EVENT, event) or not key.can_access_event(event):
            return False
        view = await self._ports.queries.event(event)
        return view is not None and view.event.organizer == key.organizer

    async def _sees_series(self, key: ApiKey, series: str) -> bool:
        return key.can_access_event(series) and bool(await self._series.events_of(key.organizer, series))
