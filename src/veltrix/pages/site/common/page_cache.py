"""Caches the public pages that are identical for all visitors, and lets proxies cache them too.

A page is rendered again when its source data changes, when a ticket sale on it opens or closes, and after a
few seconds, to refresh time-dependent content. A cached page must contain nothing personal or secret, not
even a form's idempotency key.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import lru_cache
from typing import Final, NamedTuple

from cachetools import LRUCache

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec
from veltrix.foundation.web.headers import parse_accept_language
from veltrix.foundation.web.public_path import PublicPath
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.shared_content import BROTLI_QUICK, SharedContent
from veltrix.foundation.web.url_repair import url_language
from veltrix.ports.system import Clock

_PAGE_CACHE_MAX_BYTES: Final = 32 * 1024 * 1024

_VARY: Final = (b"vary", b"Accept-Language, Accept-Encoding")
_ENTRY_BYTES: Final = 2_000
"""The approximate memory overhead of a cache entry, excluding its body and key."""
_Key = tuple[str, str, str, bytes]
"""The path, the query, the language in the URL, and the normalized Accept-Language header."""


class RenderedPage(NamedTuple):
    """A page, and the events whose sales it shows."""

    response: HttpResponse
    events: Iterable[EventSpec] = ()


@dataclass(slots=True)
class _Entry:
    """A cached page. `sale_changes_ms` is when a sale on the page next opens or closes."""

    content: SharedContent
    sources: object
    rendered_ms: int
    sale_changes_ms: float
    size: int


class PageCache:
    """The most recently used public pages, up to `max_bytes`."""

    def __init__(self, clock: Clock, public_url: str, max_bytes: int = _PAGE_CACHE_MAX_BYTES) -> None:
        self._clock = clock
        self._public_path = PublicPath(public_url)
        self._entries: LRUCache[_Key, _Entry] = LRUCache(max_bytes, lambda entry: entry.size)
        self._rendering: dict[_Key, asyncio.Event] = {}

    @property
    def size(self) -> float:
        return self._entries.currsize

    async def respond(
        self,
        request: HttpRequest,
        render: Callable[[], Awaitable[RenderedPage]],
        *,
        fresh_s: float,
        sources: object = None,
        query: str = "",
    ) -> HttpResponse:
        """Serve the page at the request's path from the cache, calling `render` on a miss.

        A cached page is reused for `fresh_s` seconds while `sources` stays equal. `query` must contain every
        query parameter besides `lang` that `render` reads. Concurrent requests share one rendering.
        """
        languages = _normalized_languages(request.headers.get(b"accept-language", b""))
        request.headers[b"accept-language"] = languages  # the page must depend on nothing but its key
        key = (request.scope["path"], query, url_language(request.scope), languages)
        if key in self._rendering:
            await self._rendering[key].wait()
        entry = self._entries.get(key)
        now_ms = self._clock.now_ms()
        if (
            entry is not None
            and entry.rendered_ms <= now_ms < min(entry.rendered_ms + fresh_s * 1000, entry.sale_changes_ms)
            and entry.sources == sources
        ):
            entry.sources = sources  # identical objects compare faster than equal ones
        else:
            entry = await self._render(key, render, sources, now_ms)
        # Proxies round to seconds and may keep a page one second longer. Browsers always revalidate.
        proxy_max_age_s = max(0, min(limits.PAGE_SHARED_S, (entry.sale_changes_ms - now_ms) / 1000 - 1))
        return entry.content.respond(request, b"public, max-age=0, s-maxage=%d" % proxy_max_age_s)

    async def _render(
        self, key: _Key, render: Callable[[], Awaitable[RenderedPage]], sources: object, now_ms: int
    ) -> _Entry:
        done = self._rendering[key] = asyncio.Event()
        try:
            page = await render()
        finally:
            self._rendering.pop(key, None)
            done.set()
        response = self._public_path.add_prefix(page.response)
        headers = [header for header in response.headers if header[0] != b"vary"]
        content = SharedContent(response.body, response.content_type, [*headers, _VARY], BROTLI_QUICK)
        if (previous := self._entries.pop(key, None)) is not None:
            content = previous.content if previous.content.is_same_as(content) else content
        size = 2 * len(content.body) + sum(map(len, key)) + _ENTRY_BYTES  # with both compressed copies
        sale_changes_ms = next_sale_change_ms(page.events, now_ms)
        entry = _Entry(content, sources, now_ms, sale_changes_ms, size)
        if size <= self._entries.maxsize:
            self._entries[key] = entry
        return entry


def next_sale_change_ms(events: Iterable[EventSpec], now_ms: int) -> float:
    times_ms = (time_ms for spec in events for time_ms in _sale_changes_ms(spec))
    return min((time_ms for time_ms in times_ms if time_ms and time_ms > now_ms), default=float("inf"))


def _sale_changes_ms(spec: EventSpec) -> Iterator[int | None]:
    for window in (*spec.windows, *(ticket_type.window for ticket_type in spec.ticket_types)):
        if window is not None:
            yield from (window.opens_ms, window.closes_ms)
    if spec.draw is not None:
        yield spec.draw.closes_ms


@lru_cache(maxsize=512)
def _normalized_languages(accept_language: bytes) -> bytes:
    """Reduce Accept-Language to the best tag of each language, so that equivalent headers share a cache
    key.
    """
    tags: dict[str, str] = {}
    for tag in parse_accept_language(accept_language):
        tags.setdefault(tag.partition("-")[0].lower(), tag)
    return ",".join(tags.values()).encode()
