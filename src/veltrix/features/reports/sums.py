"""Adds up sales by month, event, ticket type and referral, separately for each currency."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from veltrix.domain.figures import Figures, total_of
from veltrix.features.reports.selection import ListedEvent
from veltrix.ports.sales import EqualSales

Parts = defaultdict[str, list[Figures]]
"""The subtotals of each row of a table, by the row's key."""


def _no_parts() -> Parts:
    return defaultdict(list)


@dataclass(slots=True)
class Tables:
    """A period's sales in one currency. Ticket types with the same title share a row."""

    months: Parts = field(default_factory=_no_parts)
    events: Parts = field(default_factory=_no_parts)
    ticket_types: Parts = field(default_factory=_no_parts)
    referrals: Parts = field(default_factory=_no_parts)
    ticket_types_by_month: defaultdict[str, Parts] = field(default_factory=lambda: defaultdict(_no_parts))

    def total(self) -> Figures:
        return total_of(part for parts in self.months.values() for part in parts)

    def absorb(self, other: Tables) -> None:
        pairs = list(zip(self._all(), other._all(), strict=True))
        pairs += [
            (self.ticket_types_by_month[month], table) for month, table in other.ticket_types_by_month.items()
        ]
        for own_table, other_table in pairs:
            for key, parts in other_table.items():
                own_table[key] += parts

    def _all(self) -> tuple[Parts, ...]:
        return self.months, self.events, self.ticket_types, self.referrals


class Sums:
    """A period's tables by currency. The currency of free events is empty."""

    def __init__(self) -> None:
        self.by_currency = defaultdict[str, Tables](Tables)

    def add(self, month: str, found: Iterable[EqualSales], events: Mapping[str, ListedEvent]) -> None:
        by_type = defaultdict[tuple[str, str, str], list[Figures]](list)
        by_referral = defaultdict[tuple[str, str], list[Figures]](list)
        for sales in found:
            currency, figures_by_type = sales.figures
            for ticket_type, figures in figures_by_type.items():
                part = figures if sales.orders == 1 else figures * sales.orders
                by_type[currency, sales.event, ticket_type].append(part)
                by_referral[currency, sales.referral].append(part)
        for (currency, event_id, ticket_type), parts in by_type.items():
            tables, event, subtotal = self.by_currency[currency], events[event_id], total_of(parts)
            tables.months[month].append(subtotal)
            tables.events[event.row].append(subtotal)
            title = event.ticket_types.get(ticket_type, ticket_type)
            tables.ticket_types[title].append(subtotal)
            tables.ticket_types_by_month[month][title].append(subtotal)
        for (currency, referral), parts in by_referral.items():
            self.by_currency[currency].referrals[referral].append(total_of(parts))

    def list_free_events_under(self, currency: str) -> None:
        self.by_currency[currency].absorb(self.by_currency.pop("", Tables()))
