"""Short links to events for posters, such as `example.org/s/harbour` ("short addresses" in the API). All
organizers share one namespace of words.

An event's newest word is its short link. Earlier words keep working, because printed posters cannot change.
"""

from __future__ import annotations

import re
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventStatus
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.cache import RecordCache
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import WEBSITE, Operation, html_page
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.referral_links import redirected_referral, referral_query
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.ports.access import Scope
from veltrix.ports.registration import Ports

_SHARED_NAMESPACE: Final = ""
"""Used as the organizer of all records, because words are unique across organizers."""
_WORD: Final = re.compile(r"[a-z0-9](?:[a-z0-9-]*[a-z0-9])?", re.ASCII)
_PATH_PREFIX: Final = "/s/"


class ShortLinkTarget(msgspec.Struct, frozen=True):
    """The event that a word leads to."""

    event: str = ""
    organizer: str = ""


class ShortAddressIn(msgspec.Struct, forbid_unknown_fields=True):
    """The short URL of an event: letters, digits and hyphens after `/s/`."""

    word: Annotated[str, Meta(max_length=limits.SHORT_ADDRESS_MAX_CHARS, examples=["harbour"])]


class ShortAddressOut(msgspec.Struct):
    """The short URL of an event; both fields are null if it has none."""

    word: str | None
    url: str | None


class ShortLinkOperations:
    def __init__(self, ports: Ports, settings: LiveSettings, signer: Signer, event_cache: EventCache) -> None:
        self._event_cache = event_cache
        self._ports = ports
        self._settings = settings
        self._records = RecordStore(ports.documents, signer, ports.entropy, "short-address", ShortLinkTarget)
        self._cache = RecordCache(self._records, ports.clock, ShortLinkTarget())

    @html_page("GET", "/s/{word}", "shortAddress", Audience.EVERYBODY)
    async def redirect(self, request: HttpRequest) -> HttpResponse:
        word = request.params["word"].lower()
        target = await self._cache.get(_SHARED_NAMESPACE, word) if _is_valid_word(word) else ShortLinkTarget()
        if not target.event:
            raise Problem("unknown_event")
        event = (await self._event_cache.find(target.event)).event
        # For a series, use the slug URL, whose page decides whether to show one date or all dates.
        path = f"/e/{event.organizer}/{event.spec.slug}" if event.spec.series else f"/e/{event.id}"
        if referral := redirected_referral(request.scope):
            return HttpResponse(302, b"", [(b"location", (path + referral_query(referral, "?")).encode())])
        headers = [(b"location", path.encode()), (b"cache-control", b"public, max-age=60")]
        return HttpResponse(302, b"", headers, private=False)

    @Operation(
        "GET",
        "/v1/events/{event}/short-address",
        "getShortAddress",
        "Read an event's short URL",
        WEBSITE,
        scope=Scope.READ,
        returns="The short URL",
        problems=("unknown_event",),
    )
    async def read(self, event: Event) -> ShortAddressOut:
        return await self.for_event(event.id)

    @Operation(
        "PUT",
        "/v1/events/{event}/short-address",
        "saveShortAddress",
        "Set an event's short URL",
        WEBSITE,
        "Previous short URLs keep working. Once an event has ended, your other events can reuse its short "
        "URL.",
        scope=Scope.WRITE,
        example={"word": "harbour"},
        returns="The short URL",
        problems=("unknown_event",),
    )
    async def save(self, body: ShortAddressIn, event: Event) -> ShortAddressOut:
        word = body.word.strip().lower()
        if not _is_valid_word(word):
            raise invalid_body(
                FieldFault("/word", "no_short_address", {"most": limits.SHORT_ADDRESS_MAX_CHARS})
            )
        links = await self._records.page(
            _SHARED_NAMESPACE, limits.SHORT_ADDRESSES_PER_EVENT_MAX, event=event.id
        )
        if links and links[0].id == word:
            return self._response(word)
        if len(links) == limits.SHORT_ADDRESSES_PER_EVENT_MAX and all(link.id != word for link in links):
            raise invalid_body(
                FieldFault("/word", "many_entries", {"count": len(links) + 1, "most": len(links)})
            )
        existing: Record[ShortLinkTarget] | None = await self._records.get(_SHARED_NAMESPACE, word)
        if existing is not None:
            if not await self._may_reassign(existing.value, ShortLinkTarget(event.id, event.organizer)):
                raise invalid_body(FieldFault("/word", "short_address_taken"))
            await self._records.remove(_SHARED_NAMESPACE, word)
        target = ShortLinkTarget(event.id, event.organizer)
        now_ms = self._ports.clock.now_ms()
        # The time decides which word is the newest, so it must rise even if the clock does not.
        created_ms = max(now_ms, links[0].document.created_ms + 1) if links else now_ms
        (added,) = await self._records.add(
            self._records.new(_SHARED_NAMESPACE, word, target, created_ms, event=event.id)
        )
        if not added:
            raise invalid_body(FieldFault("/word", "short_address_taken"))
        self._cache.invalidate(_SHARED_NAMESPACE, word)
        return self._response(word)

    async def for_event(self, event: str) -> ShortAddressOut:
        """An event's newest short link."""
        links = await self._records.page(_SHARED_NAMESPACE, 1, event=event)
        return self._response(links[0].id if links else None)

    def _response(self, word: str | None) -> ShortAddressOut:
        url = None if word is None else f"{self._settings.current.base_url}{_PATH_PREFIX}{word}"
        return ShortAddressOut(word, url)

    async def _may_reassign(self, current: ShortLinkTarget, requested: ShortLinkTarget) -> bool:
        """Whether a word may get a new target: only within one organizer, and for another event only if the
        current one is over, cancelled or deleted."""
        if current.organizer != requested.organizer:
            return False
        view = await self._ports.queries.event(current.event)
        if view is None or current.event == requested.event or view.event.status is EventStatus.CANCELLED:
            return True
        return view.event.spec.effective_end_ms() < self._ports.clock.now_ms()


def _is_valid_word(text: str) -> bool:
    return 2 <= len(text) <= limits.SHORT_ADDRESS_MAX_CHARS and _WORD.fullmatch(text) is not None
