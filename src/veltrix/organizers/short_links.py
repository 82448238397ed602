"""Short addresses of events for posters, such as `example.org/s/harbour`. All organizers share the words.

The newest word of an event is its short address. Earlier ones keep working, because posters cannot change.
"""

from __future__ import annotations

import re
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.commands.event_cache import EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.event import EventStatus
from veltrix.events.operations import owned
from veltrix.ports.access import Scope
from veltrix.ports.registration import Ports
from veltrix.records.cache import RecentRecords
from veltrix.records.store import Record, Records
from veltrix.web.authorization import Who
from veltrix.web.operations import WEBSITE, Operation, Shape, html_page
from veltrix.web.problems import FaultAt, Problem, invalid_body
from veltrix.web.requests import Answer, Call, json_answer

_EVERYBODY: Final = ""
"""Stands for the organizer, because a word leads to one event only."""
_WORD: Final = re.compile(r"[a-z0-9](?:[a-z0-9-]*[a-z0-9])?", re.ASCII)
_SHORT: Final = "/s/"


class Target(msgspec.Struct, frozen=True):
    """The event that a word leads to."""

    event: str = ""
    organizer: str = ""


class ShortAddressIn(msgspec.Struct, forbid_unknown_fields=True):
    """The short address of an event: letters, digits and hyphens after `/s/`."""

    word: Annotated[str, Meta(max_length=limits.SHORT_ADDRESS_MAX_CHARS, examples=["harbour"])]


class ShortAddressOut(msgspec.Struct):
    """The short address of an event; both are null if it has none."""

    word: str | None
    url: str | None


_decoder = msgspec.json.Decoder(ShortAddressIn)
_SHOWN: Final = {200: Shape(ShortAddressOut, meaning="The short address")}


class ShortAddresses:
    """Handlers of short addresses."""

    def __init__(self, ports: Ports, settings: LiveSettings, signer: Signer, event_cache: EventCache) -> None:
        self._ports = ports
        self._settings = settings
        self._event_cache = event_cache
        self._records = Records(ports.documents, signer, ports.entropy, "short-address", Target)
        self._recent = RecentRecords(self._records, ports.clock, Target())

    @html_page("GET", "/s/{word}", "shortAddress", Who.EVERYBODY)
    async def follow(self, call: Call) -> Answer:
        """Lead to the event."""
        word = call.params["word"].lower()
        found = await self._recent.get(_EVERYBODY, word) if _is_word(word) else Target()
        if not found.event:
            raise Problem("unknown_event")
        headers = [(b"location", f"/e/{found.event}".encode()), (b"cache-control", b"public, max-age=60")]
        return Answer(302, b"", headers, private=False)

    @Operation(
        "GET",
        "/v1/events/{event}/short-address",
        "getShortAddress",
        "Read an event's short address",
        WEBSITE,
        scope=Scope.READ,
        answers=_SHOWN,
        problems=("unknown_event",),
    )
    async def read(self, call: Call) -> Answer:
        """The newest short address."""
        call.query()
        return json_answer(await self.of((await owned(self._event_cache, call)).event.id))

    @Operation(
        "PUT",
        "/v1/events/{event}/short-address",
        "saveShortAddress",
        "Choose an event's short address",
        WEBSITE,
        "Earlier ones keep working. A word is free again for your other events once its event is over.",
        scope=Scope.WRITE,
        body=(Shape(ShortAddressIn, example={"word": "harbour"}),),
        answers=_SHOWN,
        problems=("unknown_event",),
    )
    async def save(self, call: Call) -> Answer:
        """Choose a word."""
        call.query()
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        event, word = (await owned(self._event_cache, call)).event, body.word.strip().lower()
        if not _is_word(word):
            raise invalid_body(FaultAt("/word", "no_short_address", {"most": limits.SHORT_ADDRESS_MAX_CHARS}))
        kept = await self._records.page(_EVERYBODY, limits.SHORT_ADDRESSES_PER_EVENT_MAX, event=event.id)
        if kept and kept[0].id == word:
            return json_answer(self._out(word))
        if len(kept) == limits.SHORT_ADDRESSES_PER_EVENT_MAX and all(each.id != word for each in kept):
            raise invalid_body(FaultAt("/word", "many_entries", {"count": len(kept) + 1, "most": len(kept)}))
        known: Record[Target] | None = await self._records.get(_EVERYBODY, word)
        if known is not None:
            if not await self._is_free(known.value, Target(event.id, event.organizer)):
                raise invalid_body(FaultAt("/word", "short_address_taken"))
            await self._records.remove(_EVERYBODY, word)
        target, now_ms = Target(event.id, event.organizer), self._ports.clock.now_ms()
        # The time decides which word is the newest, so it must rise even if the clock does not.
        created_ms = max(now_ms, kept[0].document.created_ms + 1) if kept else now_ms
        (added,) = await self._records.add(
            self._records.new(_EVERYBODY, word, target, created_ms, event=event.id)
        )
        if not added:
            raise invalid_body(FaultAt("/word", "short_address_taken"))
        self._recent.forget(_EVERYBODY, word)
        return json_answer(self._out(word))

    async def of(self, event: str) -> ShortAddressOut:
        """The short address of an event."""
        found = await self._records.page(_EVERYBODY, 1, event=event)
        return self._out(found[0].id if found else None)

    def _out(self, word: str | None) -> ShortAddressOut:
        url = None if word is None else f"{self._settings.current.base_url}{_SHORT}{word}"
        return ShortAddressOut(word, url)

    async def _is_free(self, known: Target, wanted: Target) -> bool:
        """Whether a word that leads to one event may lead to another one."""
        if known.organizer != wanted.organizer:
            return False
        view = await self._ports.queries.event(known.event)
        if view is None or known.event == wanted.event or view.event.status is EventStatus.CANCELLED:
            return True
        return view.event.spec.ends_ms() < self._ports.clock.now_ms()


def _is_word(text: str) -> bool:
    return 2 <= len(text) <= limits.SHORT_ADDRESS_MAX_CHARS and _WORD.fullmatch(text) is not None
