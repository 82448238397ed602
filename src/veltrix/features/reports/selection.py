"""Reads the sales that a report covers and that its reader may see, with the names of their events."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import NamedTuple

from veltrix.domain.events.text import Text
from veltrix.features.reports.periods import Period
from veltrix.foundation.commands.feature_interfaces import SeriesReader
from veltrix.ports.access import ApiKey
from veltrix.ports.sales import PASSES, POSTPONED, EqualSales, EventOutline, SalesRows


class ReportDate(StrEnum):
    """Which date places an order in a period: that of its sale, or the start of its event."""

    SALE = "sale"
    EVENT = "event"


@dataclass(frozen=True, slots=True)
class Selection:
    """What a report covers besides its period. An empty `event` or `series` stands for all."""

    date: ReportDate
    event: str
    series: str


class ListedEvent(NamedTuple):
    """An event as a report lists it."""

    row: str
    """The id of the event, or of its series if all dates of the series share one row."""
    title: str
    day: str
    """The start of an event that has a date and a row of its own, or else empty."""
    ticket_types: dict[str, str]
    """The titles by key."""


class SelectedSales:
    """Serves one request. `events` has the events of all sales that were returned so far."""

    def __init__(
        self, rows: SalesRows, series: SeriesReader, key: ApiKey, selection: Selection, language: str
    ) -> None:
        self._rows = rows
        self._series = series
        self._key = key
        self._selection = selection
        self._language = language
        self._seen: set[str] = set()
        self.events: dict[str, ListedEvent] = {}

    async def of_period(self, period: Period) -> list[EqualSales]:
        is_by_sale = self._selection.date is ReportDate.SALE
        read = self._rows.sales_by_sale_date if is_by_sale else self._rows.sales_by_event_date
        return await self._selected(await read(self._key.organizer, str(period.first), str(period.last)))

    async def postponed(self) -> list[EqualSales]:
        """Return the sales that belong to no period, because their event has no date."""
        if self._selection.date is ReportDate.SALE:
            return []
        return await self._selected(await self._rows.postponed_sales(self._key.organizer))

    async def _selected(self, found: list[EqualSales]) -> list[EqualSales]:
        unseen = {sales.event for sales in found} - self._seen
        self._seen |= unseen
        visible = [
            event
            for event in sorted(unseen)
            if self._key.can_access_event(event) and self._selection.event in ("", event)
        ]
        for event, outline in (await self._rows.outlines(visible)).items():
            if self._selection.series in ("", outline.series):
                self.events[event] = await self._listed(event, outline)
        return [sales for sales in found if sales.event in self.events]

    async def _listed(self, event: str, outline: EventOutline) -> ListedEvent:
        ticket_types = {key: text.best(self._language) for key, text in outline.ticket_types.items()}
        if series_title := await self._title_of_shared_row(outline):
            return ListedEvent(outline.series, series_title.best(self._language), "", ticket_types)
        day = "" if outline.day in (PASSES, POSTPONED) else outline.day
        return ListedEvent(event, outline.title.best(self._language), day, ticket_types)

    async def _title_of_shared_row(self, outline: EventOutline) -> Text | None:
        """Return the title of the event's series, if all dates of the series share one row."""
        if not outline.series or self._selection.series or self._selection.event:
            return None
        if not self._key.can_access_event(outline.series):
            return None
        return await self._series.title_of(self._key.organizer, outline.series)
