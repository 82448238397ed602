"""Works out what it means to keep all of an order's money, for the bulk action `keep_money`."""

from __future__ import annotations

from typing import Final, NamedTuple

from msgspec import UNSET

from veltrix.domain.events.event import Event
from veltrix.domain.figures import figures_by_item, total_of
from veltrix.domain.orders.registration import Registration
from veltrix.domain.statement import if_decided, statement_of

_DECISIONS_MAX: Final = 2
"""One `keep` retains the undecided money of cancelled tickets, and one the prices at a cancelled event."""


class Keeping(NamedTuple):
    decisions: int
    """How many `keep` decisions the order needs; 0 if it has nothing to decide."""
    kept_minor: int
    """The money that becomes sales."""
    refund_minor: int
    """The money that becomes owed instead, because the refund terms promise it."""


def keeping_of(event: Event, registration: Registration) -> Keeping:
    if registration.payment is UNSET:
        return Keeping(0, 0, 0)
    after, decisions = registration, 0
    for _ in range(_DECISIONS_MAX):
        decided = if_decided(event, after, keep=True)
        if _money(event, decided) == _money(event, after):
            break
        after, decisions = decided, decisions + 1
    sales_before_minor, owed_before_minor = _money(event, registration)
    sales_minor, owed_minor = _money(event, after)
    return Keeping(decisions, sales_minor - sales_before_minor, owed_minor - owed_before_minor)


def _money(event: Event, registration: Registration) -> tuple[int, int]:
    """Return the order's sales, and the refund that it is owed."""
    figures = total_of(figures_by_item(event, registration).values())
    return figures.sales_minor, statement_of(event, registration).owed_minor
