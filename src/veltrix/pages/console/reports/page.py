"""The Reports page: sales, tickets, people and check-ins of any period, across the member's events."""

from __future__ import annotations

from datetime import date
from typing import Final, NamedTuple
from urllib.parse import urlencode

from veltrix.domain.events.text import Text
from veltrix.domain.identifiers import SERIES, is_id
from veltrix.features.events.visible_events import NO_SERIES
from veltrix.features.reports.periods import Period
from veltrix.features.reports.schemas import CurrencySales, SalesReport, SalesRow
from veltrix.features.series.schemas import SeriesPage
from veltrix.formats.formatting.formats import local_day
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.figures import FiguresOut
from veltrix.foundation.schemas.payment_methods import TextOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse, Sendable
from veltrix.pages.console.common.member_events import menu_events
from veltrix.pages.console.common.navigation import REPORTS_PAGE
from veltrix.pages.console.common.pages import PageGroup, Visitor, console_page
from veltrix.pages.console.money.views import FINANCES_PAGE
from veltrix.pages.console.reports.chart import BarChart, bar_chart
from veltrix.pages.console.reports.choices import Choices
from veltrix.ports.access import Scope

_REPORT: Final = "/v1/sales-report"
_OPEN_AMOUNTS: Final = ("reserved", "to_refund")


class ShownRow(NamedTuple):
    row: SalesRow
    day: str
    href: str


class CurrencySection(NamedTuple):
    """What the page shows for one currency. An organization with only free events sees no money."""

    sales: CurrencySales
    shows_money: bool
    has_year_earlier: bool
    chart: BarChart | None
    rows: list[ShownRow]
    open_amounts: list[str]
    """The figures beside the sales that get a column, because they are not zero."""


class SalesReportPages(PageGroup):
    @console_page("GET", "/reports", "salesReport", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        choices, problem = Choices(visitor.query), None
        try:
            report = await visitor.api.read(SalesReport, _REPORT, **choices.api_query())
        except Problem as error:
            if not error.errors:
                raise
            report, problem = None, error
        today = local_day(visitor.fmt.now_ms, "UTC")
        period = Period.year_of(today)
        sections = []
        if report is None:
            choices.values["other"] = "1"
        else:
            period = Period(date.fromisoformat(report.first_day), date.fromisoformat(report.last_day))
            sections = [_section(visitor, sales, choices, period) for sales in report.currencies]
        words = visitor.text["sales_report"]
        return visitor.page(
            "sales_report.html",
            problem,
            report=report,
            sections=[section for section in sections if _has_content(section)],
            table=choices.table,
            fields={"from": period.first, "to": period.last} | choices.values,
            faults={name.removeprefix("query:"): text for name, text in visitor.faults(problem).items()},
            period_links=choices.period_links(period, today, words["periods"]),
            table_links=choices.table_links(words["tables"]),
            year=period.first.year if period == Period.year_of(period.first) else None,
            scopes=await _scope_options(visitor, choices.scope),
            workbook=f"{REPORTS_PAGE}/workbook?{urlencode(choices.values)}",
            finances=f"{FINANCES_PAGE}/year?month={min(period.last, today):%Y-%m}",
            share=_share_dialog(choices.scope),
        )

    @console_page("GET", "/reports/workbook", "salesReportWorkbook", Scope.READ)
    async def workbook(self, visitor: Visitor) -> Sendable:
        return await visitor.api.send("GET", f"{_REPORT}-workbook", query=Choices(visitor.query).api_query())


def _section(visitor: Visitor, sales: CurrencySales, choices: Choices, period: Period) -> CurrencySection:
    totals = [total for total in (sales.total, sales.year_earlier, sales.postponed) if total]
    shows_money = any(total.sales_minor or total.received_minor or _open_amounts(total) for total in totals)
    rows = []
    for row in getattr(sales, choices.table):
        if _has_sales(row.figures) or _open_amounts(row.figures) or _has_sales(row.year_earlier):
            day = visitor.fmt.day(date.fromisoformat(row.day), short=True) if row.day else ""
            rows.append(ShownRow(row, day, choices.row_href(row, period)))
    chart = bar_chart(sales, visitor.fmt, shows_money=shows_money)
    has_year_earlier = _has_sales(sales.year_earlier)
    return CurrencySection(sales, shows_money, has_year_earlier, chart, rows, _open_amounts(sales.total))


def _open_amounts(figures: FiguresOut) -> list[str]:
    return [name for name in _OPEN_AMOUNTS if getattr(figures, f"{name}_minor")]


def _has_sales(figures: FiguresOut | None) -> bool:
    return figures is not None and bool(figures.sold or figures.people or figures.sales_minor)


def _has_content(section: CurrencySection) -> bool:
    sales = section.sales
    return section.shows_money or any(map(_has_sales, (sales.total, sales.year_earlier, sales.postponed)))


async def _scope_options(visitor: Visitor, chosen: str) -> list[tuple[str, str]]:
    """Return the series and the recent events. The table by event leads to older ones."""

    def translated(title: TextOut) -> str:
        return Text(title.default, title.values).best(visitor.language)

    options = [("", visitor.text["nav"]["all_events"])]
    all_series = await visitor.api.read(SeriesPage, "/v1/series")
    options += [(series.id, translated(series.title)) for series in all_series.items]
    events = await menu_events(visitor, series=NO_SERIES)
    if chosen and not is_id(SERIES, chosen) and chosen not in {event.id for event in events}:
        events.append(await visitor.api.read(EventOut, f"/v1/events/{chosen}"))
    for event in events:
        day = visitor.fmt.day(event.start, event.time_zone, short=True)
        options.append((event.id, f"{translated(event.title)} · {day}"))
    return options


def _share_dialog(scope: str) -> str:
    """Return the address of the dialog that makes a link with a source; empty for all events."""
    if not scope:
        return ""
    return f"/console/{'series' if is_id(SERIES, scope) else 'events'}/{scope}/share"
