"""URL paths of the pages about a draw (a lottery for tickets)."""

from __future__ import annotations

from veltrix.domain.events.event import Event


def draw_page_path(event: Event) -> str:
    """Return the path of the public page "How the draw works". The page for one order is `/r/{link}/draw`."""
    return f"/e/{event.organizer}/{event.spec.slug}/draw"
