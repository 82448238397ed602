"""The response of the report across events."""

from __future__ import annotations

import msgspec

from veltrix.features.reports.selection import ReportDate
from veltrix.foundation.schemas.figures import FiguresOut


class SalesRow(msgspec.Struct):
    """A row of a report's table. `key` is the month, the id of the event or series, the title of the ticket
    type, or the referral. It is empty for orders without a referral and for money without a ticket type, and
    `*` for the sum of the smallest rows of a long table."""

    key: str
    label: str
    day: str | None
    figures: FiguresOut
    year_earlier: FiguresOut | None


class MonthSales(SalesRow):
    """A month's row, and the rows of the ticket types that add up to it."""

    ticket_types: list[SalesRow] = msgspec.field(name="categories")


class CurrencySales(msgspec.Struct):
    """The sales in one currency. Free events are listed under the first currency.

    Each table adds up to `total`. Months are in order of time, and other rows in order of sales.
    """

    currency: str
    total: FiguresOut
    year_earlier: FiguresOut
    postponed: FiguresOut | None
    months: list[MonthSales]
    events: list[SalesRow]
    ticket_types: list[SalesRow] = msgspec.field(name="categories")
    referrals: list[SalesRow]


class SalesReport(msgspec.Struct):
    """The sales of a period, without test orders. Labels are in the reader's language (`Accept-Language`)."""

    first_day: str = msgspec.field(name="from")
    last_day: str = msgspec.field(name="to")
    date: ReportDate
    complete: bool
    currencies: list[CurrencySales]
