"""The SQL queries for reports, which read the order rows' sales. `ports/sales.py` documents the methods."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from msgspec import json
from msgspec.structs import asdict

from veltrix.adapters.sql.derived import DerivedStore
from veltrix.ports.sales import PASSES, POSTPONED, EqualSales, EventOutline, SaleFigures

# Many orders are alike, so counting the equal ones leaves less to read.
_EQUAL_SALES: Final = """
SELECT event, referral, sale_figures, count(*) FROM registration.order_rows
WHERE {} GROUP BY event, referral, sale_figures
"""
# In `order_events`, `day` is the event's date, or the marker `PASSES` or `POSTPONED` in place of a date.
_OF_EVENTS: Final = "event IN (SELECT event FROM registration.order_events WHERE organizer = $1 AND {})"
_BY_SALE_DATE: Final = _EQUAL_SALES.format("organizer = $1 AND sold_day BETWEEN $2 AND $3")
_BY_EVENT_DATE: Final = _EQUAL_SALES.format(
    _OF_EVENTS.format("day BETWEEN $2 AND $3") + " AND sale_figures IS NOT NULL"
)
_PASSES: Final = _EQUAL_SALES.format(
    _OF_EVENTS.format(f"day = '{PASSES}'") + " AND sold_day BETWEEN $2 AND $3"
)
_OUTLINES: Final = "SELECT event, outline FROM registration.order_events WHERE event IN {}"
_decode_figures = json.Decoder(SaleFigures).decode
_decode_outline = json.Decoder(EventOutline).decode


class SqlSalesRows(DerivedStore):
    async def sales_by_sale_date(self, organizer: str, first_day: str, last_day: str) -> list[EqualSales]:
        return await self._sales(_BY_SALE_DATE, organizer, first_day, last_day)

    async def sales_by_event_date(self, organizer: str, first_day: str, last_day: str) -> list[EqualSales]:
        passes = await self._sales(_PASSES, organizer, first_day, last_day)
        return passes + await self._sales(_BY_EVENT_DATE, organizer, first_day, last_day)

    async def postponed_sales(self, organizer: str) -> list[EqualSales]:
        return await self._sales(_BY_EVENT_DATE, organizer, POSTPONED, POSTPONED)

    async def outlines(self, events: Collection[str]) -> dict[str, EventOutline]:
        rows = await self._of_events(_OUTLINES, events)
        return {event: _decode_outline(outline) for event, outline in rows if outline}

    async def _sales(self, query: str, *values: str) -> list[EqualSales]:
        rows = await self._tables.read(query, *values)
        distinct = {encoded for _, _, encoded, _ in rows}
        decoded = {encoded: _decode_figures(encoded) for encoded in distinct}
        return [
            EqualSales(event, referral, decoded[encoded], count) for event, referral, encoded, count in rows
        ]


def encode_figures(figures: SaleFigures) -> bytes:
    """Encode a sale's figures without those that are zero, as most are."""
    by_type = {
        ticket_type: {name: value for name, value in asdict(type_figures).items() if value}
        for ticket_type, type_figures in figures.by_type.items()
    }
    return json.encode((figures.currency, by_type))
