"""Caches rendered event pages, for the crowd that opens the same page when a sale begins.

A page is rendered at most once a second, and again when its event changes or a ticket becomes available or
sells out. Values that differ per request, such as the form's key, are placeholders that are filled in on
every hit.
"""

from __future__ import annotations

import re
from collections import OrderedDict
from collections.abc import Callable, Hashable
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.event import EventSpec
from veltrix.ports.queries import EventView
from veltrix.web.requests import Headers, HttpResponse

_TTL_MS: Final = 1_000
_PLACEHOLDER: Final = re.compile(b"\0([^\0]+)\0")


def placeholder(name: str) -> str:
    """A placeholder in a cached page. It is delimited by NUL, which user input never contains."""
    return f"\0{name}\0"


class _CachedPage(NamedTuple):
    """A cached page. `parts` alternates between literal text and placeholder names."""

    parts: list[bytes]
    headers: Headers
    content_type: bytes
    until_ms: int


class PageCache:
    """The most recently rendered pages, keyed by everything that their content depends on."""

    def __init__(self) -> None:
        self._pages: OrderedDict[Hashable, _CachedPage] = OrderedDict()

    def find(self, key: Hashable, now_ms: int, fill: Callable[[str], str]) -> HttpResponse | None:
        """The cached page with its placeholders replaced by `fill`; None if it is missing or expired."""
        page = self._pages.get(key)
        if page is None or now_ms >= page.until_ms:
            return None
        parts = list(page.parts)
        for index in range(1, len(parts), 2):
            parts[index] = fill(parts[index].decode()).encode()
        return HttpResponse(200, b"".join(parts), list(page.headers), page.content_type, private=False)

    def keep(self, key: Hashable, spec: EventSpec, now_ms: int, response: HttpResponse) -> None:
        """Cache a page for a second, but not beyond the start or end of a sales window."""
        expiry_times = [now_ms + _TTL_MS]
        for window in (*spec.windows, *(category.window for category in spec.categories)):
            if window is not None:
                expiry_times += [
                    edge for edge in (window.opens_ms, window.closes_ms) if edge and edge > now_ms
                ]
        parts = _PLACEHOLDER.split(response.body)
        self._pages[key] = _CachedPage(
            parts, list(response.headers), response.content_type, min(expiry_times)
        )
        self._pages.move_to_end(key)
        if len(self._pages) > limits.PAGES_CACHED:
            self._pages.popitem(last=False)


def event_cache_key(view: EventView) -> Hashable:
    """The part of the cache key that depends on the event: everything except the placeholder values."""
    waitlist = view.event.spec.waitlist
    return (
        view.event.id,
        view.event.version,
        tuple(min(pool.free, limits.SEATS_PER_REGISTRATION_MAX) for pool in view.pools),
        view.waiting > 0,
        waitlist is not None and view.waiting >= waitlist.size,
    )
