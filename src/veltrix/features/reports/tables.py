"""Builds a report's tables from the selected sales, which it reads one month at a time."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from typing import Final

from veltrix.domain import limits
from veltrix.domain.figures import Figures, total_of
from veltrix.features.reports.periods import Period
from veltrix.features.reports.schemas import CurrencySales, MonthSales, SalesRow
from veltrix.features.reports.selection import ListedEvent, SelectedSales
from veltrix.features.reports.sums import Parts, Sums, Tables
from veltrix.formats.formatting.locales import format_month
from veltrix.formats.texts import texts
from veltrix.foundation.schemas.figures import figures_out

OTHER_ROWS: Final = "*"
"""The key of the row that adds up the smallest rows of a long table."""
_CURRENCY_IF_FREE: Final = "EUR"


async def sales_by_currency(selected: SelectedSales, period: Period, language: str) -> list[CurrencySales]:
    """Return the tables of each currency, beginning with the currency that has sold the most tickets."""
    current, earlier, postponed = Sums(), Sums(), Sums()
    for month in period.months():
        # Both years use the month's key, which puts them in one row.
        current.add(_month_key(month), await selected.of_period(month), selected.events)
        earlier.add(_month_key(month), await selected.of_period(month.year_earlier()), selected.events)
        await asyncio.sleep(0)
    postponed.add("", await selected.postponed(), selected.events)

    currencies = sorted({*current.by_currency, *earlier.by_currency, *postponed.by_currency} - {""})
    currencies.sort(key=lambda currency: -current.by_currency[currency].total().tickets)
    currencies = currencies or [_CURRENCY_IF_FREE]
    for sums in (current, earlier, postponed):
        sums.list_free_events_under(currencies[0])

    builder = _TableBuilder(period, selected.events, language)
    return [builder.sales_in(currency, current, earlier, postponed) for currency in currencies]


class _TableBuilder:
    def __init__(self, period: Period, events: Mapping[str, ListedEvent], language: str) -> None:
        self._period = period
        self._language = language
        self._words = texts(language, "console")["sales_report"]
        self._events = {event.row: event for event in events.values()}

    def sales_in(self, currency: str, current: Sums, earlier: Sums, postponed: Sums) -> CurrencySales:
        now, before, undated = (sums.by_currency[currency] for sums in (current, earlier, postponed))
        return CurrencySales(
            currency=currency,
            total=figures_out(now.total()),
            year_earlier=figures_out(before.total()),
            postponed=figures_out(undated.total()) if undated.months else None,
            months=self._months(now, before),
            events=self._event_rows(now.events),
            ticket_types=self._ticket_types(now.ticket_types, before.ticket_types),
            referrals=self._ranked(
                now.referrals,
                before.referrals,
                limits.REPORT_REFERRALS_MAX,
                lambda referral: referral or self._words["no_referral"],
            ),
        )

    def _months(self, now: Tables, before: Tables) -> list[MonthSales]:
        rows = []
        for month in self._period.months():
            key, label = _month_key(month), format_month(month.first.month, self._language, month.first.year)
            figures, year_earlier = (figures_out(total_of(tables.months[key])) for tables in (now, before))
            by_type = self._ticket_types(now.ticket_types_by_month[key], before.ticket_types_by_month[key])
            rows.append(MonthSales(key, label, None, figures, year_earlier, by_type))
        return rows

    def _ticket_types(self, now: Parts, before: Parts) -> list[SalesRow]:
        return self._ranked(
            now, before, limits.REPORT_ROWS_MAX, lambda title: title or self._words["no_ticket_type"]
        )

    def _event_rows(self, now: Parts) -> list[SalesRow]:
        """Return the rows of the events, which mostly had no counterpart a year earlier."""
        rows = self._ranked(now, {}, limits.REPORT_ROWS_MAX, lambda key: self._events[key].title)
        for row in rows:
            row.year_earlier = None
            if row.key != OTHER_ROWS:
                row.day = self._events[row.key].day or None
        return rows

    def _ranked(
        self, now: Parts, before: Mapping[str, list[Figures]], rows_max: int, label_of: Callable[[str], str]
    ) -> list[SalesRow]:
        """Return the largest rows, and one more for the rest."""
        keys = sorted({*now, *before})
        current = {key: total_of(now.get(key, ())) for key in keys}
        earlier = {key: total_of(before.get(key, ())) for key in keys}
        keys = [key for key in keys if current[key] != Figures() or earlier[key] != Figures()]
        keys.sort(key=lambda key: (_size(current[key]), _size(earlier[key])), reverse=True)
        rows = [_row(key, label_of(key), current[key], earlier[key]) for key in keys[:rows_max]]
        if rest := keys[rows_max:]:
            rest_now, rest_before = (total_of(figures[key] for key in rest) for figures in (current, earlier))
            rows.append(_row(OTHER_ROWS, self._words["others"], rest_now, rest_before))
        return rows


def _row(key: str, label: str, figures: Figures, year_earlier: Figures) -> SalesRow:
    return SalesRow(key, label, None, figures_out(figures), figures_out(year_earlier))


def _size(figures: Figures) -> tuple[int, int, int]:
    return figures.sales_minor, figures.tickets, figures.people


def _month_key(month: Period) -> str:
    return f"{month.first:%Y-%m}"
