"""Where the pages about a draw are."""

from __future__ import annotations

from veltrix.domain.events.event import Event


def draw_page_path(event: Event) -> str:
    """The public page "How the draw works". An order's own, "Check the draw", is `/r/{link}/draw`."""
    return f"/e/{event.organizer}/{event.spec.slug}/draw"
