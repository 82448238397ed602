"""What a member has chosen on the Reports page, and the links that change one choice and keep the others."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import date, timedelta
from typing import Final
from urllib.parse import urlencode

from veltrix.domain.identifiers import SERIES, is_id
from veltrix.features.reports.periods import Period
from veltrix.features.reports.schemas import SalesRow
from veltrix.features.reports.tables import OTHER_ROWS
from veltrix.pages.console.common.navigation import REPORTS_PAGE
from veltrix.pages.kit.parts import Link

_TABLES: Final = ("months", "events", "ticket_types", "referrals")
_PARAMETERS: Final = ("from", "to", "date", "scope", "by", "other")
"""`scope` is the id of an event or a series, `by` the table, and `other` opens the fields for any period."""


class Choices:
    def __init__(self, query: Mapping[str, str]) -> None:
        self.values = {name: query[name] for name in _PARAMETERS if query.get(name)}
        self.scope = self.values.get("scope", "")
        self.table = query["by"] if query.get("by") in _TABLES else _TABLES[0]

    def api_query(self) -> dict[str, str]:
        query = {name: value for name, value in self.values.items() if name in ("from", "to", "date")}
        if self.scope:
            query["series" if is_id(SERIES, self.scope) else "event"] = self.scope
        return query

    def period_links(self, shown: Period, today: date, labels: Mapping[str, str]) -> list[Link]:
        this_month, this_year = Period.month_of(today), Period.year_of(today)
        periods = {
            "this_month": this_month,
            "last_month": Period.month_of(this_month.first - timedelta(days=1)),
            "this_year": this_year,
            "last_year": this_year.year_earlier(),
        }
        is_other = "other" in self.values or shown not in periods.values()
        links = [
            Link(labels[name], self._href(_days(period)), current=period == shown and not is_other)
            for name, period in periods.items()
        ]
        return [*links, Link(labels["other"], self._href(_days(shown) | {"other": "1"}), current=is_other)]

    def table_links(self, labels: Mapping[str, str]) -> list[Link]:
        return [
            Link(labels[table], self._href({"by": table}) + "#table", current=table == self.table)
            for table in _TABLES
        ]

    def row_href(self, row: SalesRow, shown: Period) -> str:
        """Return the link to the ticket types of a month or an event, or to the dates of a series."""
        if self.table == "months":
            month = Period.month_of(date.fromisoformat(f"{row.key}-01"))
            days = Period(max(month.first, shown.first), min(month.last, shown.last))
            return self._href(_days(days) | {"by": "ticket_types"})
        if self.table == "events" and row.key != OTHER_ROWS:
            return self._href(
                {"scope": row.key, "by": "events" if is_id(SERIES, row.key) else "ticket_types"}
            )
        return ""

    def _href(self, changes: Mapping[str, str]) -> str:
        kept = {name: value for name, value in self.values.items() if name != "other"}
        return f"{REPORTS_PAGE}?{urlencode({**kept, **changes})}"


def _days(period: Period) -> dict[str, str]:
    return {"from": str(period.first), "to": str(period.last)}
