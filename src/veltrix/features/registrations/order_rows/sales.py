"""Computes what the order rows store for reports across events."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import UNSET

from veltrix.domain.events.event import Event, EventSpec
from veltrix.domain.figures import Figures
from veltrix.domain.orders.registration import Registration
from veltrix.formats.formatting.formats import local_day
from veltrix.ports.sales import PASSES, POSTPONED, EventOutline, Sale, SaleFigures


def sale_of(spec: EventSpec, registration: Registration, by_type: Mapping[str, Figures]) -> Sale | None:
    """Return what an order with these figures adds to reports. An order in test mode adds nothing."""
    if not by_type or registration.is_test_mode:
        return None
    figures = SaleFigures(_currency_of(spec, registration), by_type)
    return Sale(_day(registration.sold_ms, spec), registration.referral or "", figures)


def outline_of(event: Event) -> EventOutline:
    spec = event.spec
    titles = {ticket_type.key: ticket_type.title for ticket_type in spec.ticket_types}
    return EventOutline(spec.title, _event_day(spec), spec.series.id if spec.series else "", titles)


def _currency_of(spec: EventSpec, registration: Registration) -> str:
    """Return an order's currency. A free order is listed with its event's prices, if there are any."""
    if registration.payment is not UNSET or registration.has_price():
        return registration.currency
    for ticket_type in spec.ticket_types:
        if ticket_type.may_cost:
            return ticket_type.currency
    return ""


def _event_day(spec: EventSpec) -> str:
    """Return the day on which an event counts: its start, or its cancellation if it had no date then."""
    if spec.sells_passes:
        return PASSES
    if isinstance(starts_ms := spec.starts_ms(), int):
        return _day(starts_ms, spec)
    return _day(spec.abandoned.cancelled_ms, spec) if spec.abandoned else POSTPONED


def _day(at_ms: int, spec: EventSpec) -> str:
    return local_day(at_ms, spec.time_zone).isoformat()
