"""Searches the texts, notes and tags of orders in a cache, because the database has them only encrypted.

Each order has a row in the database with an encrypted search text: its names, addresses, answers and codes.
Before each search, the cache decrypts the rows and notes that have changed. An erasure discards the event's
part of the cache. The caller is `People`, which answers an organizer's queries.
"""

from __future__ import annotations

import asyncio
from collections import Counter, OrderedDict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from operator import attrgetter
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.identifiers import partition_of
from veltrix.domain.orders.registration import Registration
from veltrix.features.registrations.order_rows.reader import OrderRows
from veltrix.features.registrations.order_rows.search_text import (
    decrypt_texts,
    search_text,
    seat_line,
    spellings,
)
from veltrix.features.registrations.order_rows.writer import read_orders
from veltrix.features.registrations.search_patterns import AnswerLabels, Finder, answer_labels, word_finder
from veltrix.formats.formatting.name_matching import fold_name, search_words
from veltrix.foundation.records.batches import small_batches
from veltrix.foundation.records.notes import NoteChange, NoteStore
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.ports.errors import Unavailable
from veltrix.ports.event_query import EventOrder, EventQuery
from veltrix.ports.order_rows import Label, RowsVersion, SearchText, TextRow
from veltrix.ports.registration import Ports

_CODE_PREFIX_MIN_CHARS: Final = 4
"""Ids and payment references match only by a prefix of at least this length, because an arbitrary part of
them could equal a short name."""
_SEARCH_ROWS_AT_ONCE: Final = 5_000
"""How many cached texts are compared before other tasks may run."""
_SEARCH_NOTES_REREAD_MS: Final = 300_000
"""Notes of this age are read again, because a slow write makes a note appear later than its timestamp."""
_TAGS_SHOWN_MAX: Final = 100
"""How many of an event's most frequent tags are shown."""


class Matches(NamedTuple):
    """The ids of an event's matching orders, the newest first. `complete` is False if the time ran out."""

    registrations: list[str]
    complete: bool


class _CachedNote(NamedTuple):
    version: int
    words: str
    tags: dict[str, str]
    """The original spelling of each folded tag."""

    def has_any(self, word: str, phonetic: str, find: Finder | None) -> bool:
        return word in self.words or phonetic in self.words or bool(find and find(self.words))


@dataclass(slots=True)
class _CachedEvent:
    """An event's texts from the rows up to `read_seq`, and its notes up to `notes_read_ms`."""

    rows_version: RowsVersion
    """How far the rows in the database had got at the last check."""
    read_seq: int = 0
    notes_read_ms: int = 0
    texts: dict[str, SearchText] = field(default_factory=dict)
    notes: dict[str, _CachedNote] = field(default_factory=dict)
    captions: AnswerLabels = field(default_factory=dict)
    """The texts that the form shows for its answers, by which a search finds them."""
    captions_version: int = 0
    """The event's version that the captions are from; 0 until they are read."""

    @property
    def is_complete(self) -> bool:
        return self.read_seq >= self.rows_version.last_seq

    @property
    def size(self) -> int:
        """The share of the cache's limit. The entry itself counts, so that empty events are evicted too."""
        return 1 + len(self.texts) + len(self.notes)

    def set_captions(self, event: Event) -> None:
        if event.version > self.captions_version:
            self.captions, self.captions_version = answer_labels(event.spec.form), event.version

    def needs_marks(self, row: TextRow) -> bool:
        """Whether the row's text needs markers for answers or invoices (see `search_patterns.py`)."""
        return bool(self.captions) or _is_invoiced(row)

    def add_note(self, change: NoteChange) -> None:
        """Cache the note, unless the same or a later version is cached: recent changes are read again."""
        note, version = change.note, change.number
        cached = self.notes.get(change.registration)
        if cached is None or cached.version < version:
            tags = {fold_name(tag): tag for tag in note.tags}
            self.notes[change.registration] = _CachedNote(version, spellings((note.text, *note.tags)), tags)


def _is_invoiced(row: TextRow) -> bool:
    return bool(row.labels & Label.INVOICED.value)


def _is_removed(row: TextRow) -> bool:
    """Whether the row belongs to a removed order. Any other row has at least one `Label` flag."""
    return not row.labels


class TextSearch:
    """Results include everything that was committed before the call. Methods may raise `PortError`."""

    def __init__(self, ports: Ports, orders: OrderRows, notes: NoteStore) -> None:
        self._ports = ports
        self._orders = orders
        self._notes = notes
        self._events = OrderedDict[str, _CachedEvent]()

    async def search(
        self, organizer: str, events: Sequence[str], text: str, wait_s: float, tags: Sequence[str] = ()
    ) -> dict[str, Matches]:
        """Find the orders with all words of the text, and any of the tags.

        After `wait_s`, the remaining events are left out. Each call makes progress with the first event.
        """
        now_s = self._ports.clock.monotonic_s
        deadline_s = now_s() + wait_s
        has_rows = await self._orders.try_catch_up(sorted(set(map(partition_of, events))))
        cached = await self._with_notes(organizer, events)
        matcher = _Matcher(text, tags)
        found = {}
        for position, event in enumerate(events):
            if not has_rows:
                cached[event] = await self._without_rows(organizer, event)
            entry = cached[event]
            next_events = events[position : position + limits.EVENTS_READ_AT_ONCE]
            if not (entry.captions_version and entry.is_complete):
                await self._read_captions(organizer, cached, next_events)
            while not entry.is_complete:
                await self._read_page(cached, next_events)
                if now_s() > deadline_s:
                    break
            found[event] = await matcher.find(entry)
            if now_s() > deadline_s:
                break
        # Keep the event with which the next request continues.
        self._evict(keep=list(found)[-1:])
        return found

    async def tag_counts(self, organizer: str, event: str) -> dict[str, int]:
        """Count the orders with each of the most frequent tags. No order is decrypted."""
        notes = (await self._with_notes(organizer, [event]))[event].notes.values()
        self._evict(keep=[event])
        originals = {tag: original for note in notes for tag, original in note.tags.items()}
        counts = Counter(tag for note in notes for tag in note.tags)
        return {originals[tag]: count for tag, count in counts.most_common(_TAGS_SHOWN_MAX)}

    def forget(self, event: str) -> None:
        """Drop the event from the cache. Call this when an erasure is published.

        The person's keys are gone by then, so a later search cannot cache their data again.
        """
        self._events.pop(event, None)

    def follow(self, event: Event) -> None:
        """Update the captions of answers. Call this when a change of the event is published."""
        if entry := self._events.get(event.id):
            entry.set_captions(event)

    def clear(self) -> None:
        self._events.clear()

    def _evict(self, keep: Sequence[str]) -> None:
        """Discard the least recently used events beyond the limit."""
        excess = sum(entry.size for entry in self._events.values()) - limits.SEARCH_CACHED_ROWS_MAX
        for event in list(self._events):
            if excess > 0 and event not in keep:
                excess -= self._events.pop(event).size

    async def _with_notes(self, organizer: str, events: Sequence[str]) -> dict[str, _CachedEvent]:
        """Return the events' entries, with their current notes and the current version of their rows."""
        versions = await self._ports.order_rows.versions(events)
        cached = {}
        for event in reversed(events):  # the first is evicted last
            version = versions.get(event, RowsVersion())
            entry = self._events.pop(event, None)
            # Start afresh after an erasure, even an unpublished one, and after a restore, which lowers the
            # version.
            if (
                entry is None
                or version.erasure_seq != entry.rows_version.erasure_seq
                or version < entry.rows_version
            ):
                entry = _CachedEvent(version)
            entry.rows_version = version
            cached[event] = self._events[event] = entry
        read_ms = self._ports.clock.now_ms() - _SEARCH_NOTES_REREAD_MS
        since_ms = min((entry.notes_read_ms for entry in cached.values()), default=0)
        event_filter = events[0] if len(events) == 1 else ""  # empty: all of the organizer's events
        async for page in self._notes.changes_since(organizer, event_filter, since_ms):
            for change in page:
                read_ms = max(read_ms, change.at_ms)
                if entry := cached.get(change.event):
                    entry.add_note(change)
            await asyncio.sleep(0)
        for entry in cached.values():
            entry.notes_read_ms = read_ms
        return cached

    async def _without_rows(self, organizer: str, event: str) -> _CachedEvent:
        """Wait for the event's rows, or else return an entry from the ledger, which is not cached."""
        scanned = await self._orders.catch_up_or_scan(event)
        entry = (await self._with_notes(organizer, [event]))[event]
        if scanned:
            entry = _CachedEvent(RowsVersion(), notes=entry.notes)
            async for page in scanned.pages(Label.ORDER):
                entry.texts |= await self._compute_texts(page)
        return entry

    async def _read_captions(
        self, organizer: str, cached: Mapping[str, _CachedEvent], events: Sequence[str]
    ) -> None:
        if unread := [event for event in events if not cached[event].captions_version]:
            query = EventQuery(organizer, order=EventOrder.ID, ids=unread)
            for view in await self._ports.queries.events(query, "", len(unread)):
                cached[view.event.id].set_captions(view.event)

    async def _read_page(self, cached: Mapping[str, _CachedEvent], events: Sequence[str]) -> None:
        """Cache the next page of rows of the first event, and of the events that have the same `read_seq`."""
        seq = cached[events[0]].read_seq
        rows = await self._ports.order_rows.texts(
            [event for event in events if cached[event].read_seq == seq], seq, limits.PAGE_MAX_ROWS
        )
        if not rows:
            raise Unavailable("the order rows are being rebuilt")
        # A stored text is unusable if it lacks the markers that the search needs.
        usable = [
            row.text
            for row in rows
            if row.text and (row.text.has_marks or not cached[row.event].needs_marks(row))
        ]
        texts = await decrypt_texts(self._ports.vault, usable)
        # Compute the missing and unusable texts.
        unwritten = [row for row in rows if row.registration not in texts and not _is_removed(row)]
        for event, of_event in groupby(unwritten, attrgetter("event")):
            orders = await read_orders(
                self._ports.queries, partition_of(event), [row.seq for row in of_event]
            )
            texts |= await self._compute_texts(orders)
        for row in rows:
            entry = cached[row.event]
            if row.seq > entry.read_seq:  # another search may have been faster
                entry.read_seq = row.seq
                if _is_removed(row):
                    entry.texts.pop(row.registration, None)
                else:
                    entry.texts[row.registration] = texts[row.registration]
        await asyncio.sleep(0)

    async def _compute_texts(self, orders: Sequence[Registration]) -> dict[str, SearchText]:
        texts = {}
        for batch in small_batches(orders):
            for order, data in zip(batch, await decrypt_registrations(self._ports.vault, batch), strict=True):
                texts[order.id] = search_text(order, data)
            await asyncio.sleep(0)
        return texts


class _Matcher:
    def __init__(self, text: str, tags: Sequence[str]) -> None:
        self._text = text
        self._words = search_words(text)
        self._seat = seat_line(text.strip().removeprefix("/")) if "/" in text else ""
        self._tags = set(map(fold_name, tags))

    async def find(self, entry: _CachedEvent) -> Matches:
        # Take a snapshot, because another search may extend the entry while this one yields.
        texts, is_complete = list(entry.texts.values()), entry.is_complete
        matches = []
        for start in range(0, len(texts), _SEARCH_ROWS_AT_ONCE):
            matches += self._among(texts[start : start + _SEARCH_ROWS_AT_ONCE], entry)
            await asyncio.sleep(0)
        matches.sort(key=attrgetter("arrival"), reverse=True)
        return Matches([text.registration for text in matches], is_complete)

    def _among(self, texts: list[SearchText], entry: _CachedEvent) -> list[SearchText]:
        seat, notes = self._seat, entry.notes
        if self._tags:
            texts = [
                text
                for text in texts
                if (note := notes.get(text.registration)) and not self._tags.isdisjoint(note.tags)
            ]
        for word, phonetic in self._words:
            # The newline anchors the word at the start of a code. NUL matches no code.
            code_prefix = f"\n{word}" if len(word) >= _CODE_PREFIX_MIN_CHARS else "\0"
            find = word_finder(self._text, word, phonetic, entry.captions)
            texts = [
                text
                for text in texts
                if word in text.words
                or phonetic in text.words
                or code_prefix in text.codes
                or (find and find(text.words))
                or (seat and seat in text.seats)
                or (notes and (note := notes.get(text.registration)) and note.has_any(word, phonetic, find))
            ]
        return texts
