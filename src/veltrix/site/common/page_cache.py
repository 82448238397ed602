"""Rendered event pages, for the crowd that opens the same page when a sale begins.

A page is rendered once a second, and again when its event changes, or a ticket becomes available or sold out.
What differs each time are a few numbers, which are filled in.
"""

from __future__ import annotations

import re
from collections import OrderedDict
from collections.abc import Callable, Hashable
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.event import EventSpec
from veltrix.ports.queries import EventView
from veltrix.web.requests import Answer, Headers

_FRESH_MS: Final = 1_000
_MARK: Final = re.compile(b"\0([^\0]+)\0")


def mark(name: str) -> str:
    """A place in a page to fill in later. No text of people contains the character around it."""
    return f"\0{name}\0"


class _Page(NamedTuple):
    """A page: texts, and between them the names of what is filled in."""

    parts: list[bytes]
    headers: Headers
    content_type: bytes
    until_ms: int


class PageCache:
    """The last rendered pages, by what their content depends on."""

    def __init__(self) -> None:
        self._pages: OrderedDict[Hashable, _Page] = OrderedDict()

    def find(self, key: Hashable, now_ms: int, fill: Callable[[str], str]) -> Answer | None:
        """The page, with its places filled in."""
        page = self._pages.get(key)
        if page is None or now_ms >= page.until_ms:
            return None
        parts = list(page.parts)
        for index in range(1, len(parts), 2):
            parts[index] = fill(parts[index].decode()).encode()
        return Answer(200, b"".join(parts), list(page.headers), page.content_type, private=False)

    def keep(self, key: Hashable, spec: EventSpec, now_ms: int, answer: Answer) -> None:
        """Keep a page for a second, but not beyond the begin or end of a sale."""
        edges = [now_ms + _FRESH_MS]
        for window in (*spec.windows, *(each.window for each in spec.categories)):
            if window is not None:
                edges += [edge for edge in (window.opens_ms, window.closes_ms) if edge and edge > now_ms]
        parts = _MARK.split(answer.body)
        self._pages[key] = _Page(parts, list(answer.headers), answer.content_type, min(edges))
        self._pages.move_to_end(key)
        if len(self._pages) > limits.PAGES_CACHED:
            self._pages.popitem(last=False)


def content_of(view: EventView) -> Hashable:
    """What an event's page depends on, except the numbers that are filled in."""
    waitlist = view.event.spec.waitlist
    return (
        view.event.id,
        view.event.version,
        tuple(min(pool.free, limits.SEATS_PER_REGISTRATION_MAX) for pool in view.pools),
        view.waiting > 0,
        waitlist is not None and view.waiting >= waitlist.size,
    )
