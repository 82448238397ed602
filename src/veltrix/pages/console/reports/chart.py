"""Lays out the bar chart of a report's months, each beside the same month a year earlier."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from math import ceil
from typing import Final, NamedTuple

from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.features.reports.schemas import CurrencySales, SalesRow
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.locales import format_month
from veltrix.pages.console.event.sales_chart import round_scale

_MONTHS_PER_YEAR: Final = 12
_YEAR_LABELS_MAX: Final = 5


class MonthBars(NamedTuple):
    """A month's two bars. Heights are percentages of the chart's height."""

    label: str
    value: str
    height: float
    earlier_value: str
    earlier_height: float
    axis_label: str
    """Empty for most months of a long period."""


class BarChart(NamedTuple):
    months: list[MonthBars]
    scale: list[str]
    """The labels of the vertical axis, from the top down to 0."""


def bar_chart(sales: CurrencySales, fmt: Formatter, *, shows_money: bool) -> BarChart | None:
    """Chart the sales, or else the tickets. A single month and an empty period have no chart."""
    figure, unit = "tickets", 1
    format_value: Callable[[int], str] = fmt.count
    if shows_money:
        figure, unit = "sales_minor", 10 ** MINOR_DIGITS.get(sales.currency, 2)
        format_value = partial(fmt.money, currency=sales.currency)
    values = [getattr(month.figures, figure) for month in sales.months]
    earlier_values = [getattr(month.year_earlier, figure) for month in sales.months]
    highest = max(values + earlier_values)
    if len(values) == 1 or not highest:
        return None
    scale = [step * unit for step in round_scale(ceil(highest / unit))]
    months = [
        MonthBars(
            label=month.label,
            value=format_value(value),
            height=round(100 * value / scale[0], 1),
            earlier_value=format_value(earlier),
            earlier_height=round(100 * earlier / scale[0], 1),
            axis_label=_axis_label(month, len(values), fmt.language),
        )
        for month, value, earlier in zip(sales.months, values, earlier_values, strict=True)
    ]
    return BarChart(months, [format_value(step) for step in scale])


def _axis_label(row: SalesRow, month_count: int, language: str) -> str:
    """Name each month of a short period. A longer period has a few years, each under its January."""
    year, month = map(int, row.key.split("-"))
    if month_count <= _MONTHS_PER_YEAR:
        return format_month(month, language, short=True)
    years_per_label = ceil(month_count / _MONTHS_PER_YEAR / _YEAR_LABELS_MAX)
    return str(year) if month == 1 and year % years_per_label == 0 else ""
