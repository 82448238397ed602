"""Summarizes the state that an event page shows.

The page's script compares the summary with polled availability to detect that the page is outdated.
"""

from __future__ import annotations

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventSpec
from veltrix.foundation.schemas.seat_counts import seats_out
from veltrix.pages.site.common.draw_view import awaits_draw
from veltrix.pages.site.common.page_cache import next_sale_change_ms
from veltrix.ports.queries import EventView


def edition(event: Event, now_ms: int) -> str:
    """Return a version string that changes when the event is edited, a sale opens or closes, or its draw
    ends.
    """
    draw_marker = "d" if awaits_draw(event) else ""
    return f"{event.version}-{next_sale_change_ms([event.spec], now_ms)}{draw_marker}"


def free_seats_display_cap(spec: EventSpec) -> int:
    """Return the number of free seats above which the event's page no longer changes."""
    return max(limits.FEW_TICKETS_LEFT + 1, spec.tickets_per_registration)


def shown_state(view: EventView, now_ms: int, seat_cap: int | None, *, with_seats: bool) -> str:
    """Serialize the displayed state as a prefix of the string that `isOutdated` in checkout_base.js builds.

    `with_seats` includes the waitlist length and each pool's free seats, capped at `seat_cap`.
    """
    parts: list[str | int] = [edition(view.event, now_ms)]
    if with_seats and not awaits_draw(view.event):
        parts.append(view.waiting)
        pools = seats_out(view).pools
        parts += [pool.free if seat_cap is None else min(pool.free, seat_cap) for pool in pools]
    return "".join(f"{part}," for part in parts)
