"""What the order rows store for reports across events: each order's sale, and an outline of each event."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final, NamedTuple, Protocol

from veltrix.domain.events.text import Text
from veltrix.domain.figures import Figures

POSTPONED: Final = "postponed"
"""The `day` of an event that has no date."""
PASSES: Final = "passes"
"""The `day` of an event that sells passes, which always count by their date of sale."""


class SaleFigures(NamedTuple):
    """An order's figures by the key of the ticket type. `currency` is empty if the whole event is free."""

    currency: str
    by_type: Mapping[str, Figures]


class Sale(NamedTuple):
    """What an order adds to reports. `day` is its date of sale in the event's time zone, as in 2031-03-18."""

    day: str
    referral: str
    figures: SaleFigures


class EqualSales(NamedTuple):
    """A number of an event's orders that have the same referral and the same figures."""

    event: str
    referral: str
    figures: SaleFigures
    orders: int


class EventOutline(NamedTuple):
    """What a report needs to know of an event, so that it reads no event from the ledger."""

    title: Text
    day: str
    """The local day on which the event starts, or `POSTPONED` or `PASSES`."""
    series: str
    """The id of the event's series, which may have been dissolved since, or else empty."""
    ticket_types: Mapping[str, Text]
    """The titles by key."""


class SalesRows(Protocol):
    """Reads an organizer's sales in any order. A period includes its first and its last day."""

    async def sales_by_sale_date(self, organizer: str, first_day: str, last_day: str) -> list[EqualSales]:
        """Return what was sold in the period."""
        ...

    async def sales_by_event_date(self, organizer: str, first_day: str, last_day: str) -> list[EqualSales]:
        """Return the sales of the events that start in the period, and the passes that were sold in it."""
        ...

    async def postponed_sales(self, organizer: str) -> list[EqualSales]:
        """Return the sales of the events that have no date."""
        ...

    async def outlines(self, events: Collection[str]) -> dict[str, EventOutline]:
        """Return the outline of each of these events that has one."""
        ...
