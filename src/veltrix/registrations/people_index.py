"""Finds people by any part of a name, an address or an answer, in an index in memory.

Personal data is encrypted at rest, so an event's registrations are decrypted at its first search, and facts
keep the index current from then on. It runs outside the process that answers registrations
(`app/people_search.py`).
"""

from __future__ import annotations

import asyncio
import sys
from collections import Counter, OrderedDict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from typing import Final

from veltrix.domain import limits
from veltrix.domain.facts import ERASURE, NumberedFact
from veltrix.domain.identifiers import partition_of
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.domain.registration import ACTIVE, PaymentState, Registration, RegistrationStatus
from veltrix.encoding.encryption import Answer, Person
from veltrix.formatting.name_matching import folded, search_words, sounding
from veltrix.ports.people_search import Counts, Movements, PeopleFound, PeopleQuery, ReportQuery, Totals
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.vault import Vault
from veltrix.records.notes import Notes
from veltrix.registrations.event_totals import EventTotals, movements_of
from veltrix.registrations.report_totals import Given, ReportTotals, given_in
from veltrix.schemas.personal_data import RegistrationData, decrypt_registrations

_AT_ONCE: Final = 100
_FACTS_AT_ONCE: Final = 1_000
_CODE_LEAST_CHARS: Final = 4
"""Ids and references are found by so many of their first characters. Any part of them may be a short name."""


@dataclass(slots=True)
class _Entry:
    """A registration, its searchable text, and its answers and metadata as pairs of a key and a folded text.
    `codes` are its id and payment reference, each at the beginning of a line.

    Its state of payment is kept too, because computing it for everybody takes longer than all else. `given`
    are the answers that reports count; None if it left the waitlist and counts for nothing.
    """

    registration: Registration
    text: str
    codes: str
    payment: PaymentState | None = None
    answers: tuple[tuple[str, str], ...] = ()
    metadata: tuple[tuple[str, str], ...] = ()
    given: Given | None = None


@dataclass(slots=True)
class _Noted:
    """A registration's note and tags, as folded text. `tags` has them as written, by their folded text."""

    number: int
    text: str
    tags: dict[str, str]


@dataclass(slots=True)
class _People:
    """The people of one event. `loading` reads them; `seq` is the last fact that they include, `noted_ms` the
    time of the last change of a note."""

    seq: int
    organizer: str = ""
    notes: dict[str, _Noted] = field(default_factory=dict)
    noted_ms: int = 0
    entries: dict[str, _Entry] = field(default_factory=dict)
    totals: EventTotals = field(default_factory=EventTotals)
    report: ReportTotals = field(default_factory=ReportTotals)
    loading: asyncio.Task[None] | None = None

    def failed(self) -> bool:
        """Whether they could not be read, and must be read again."""
        return self.loading is not None and self.loading.done() and self.loading.exception() is not None


class PeopleIndex:
    """The people of the events searched last."""

    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        notes: Notes | None = None,
        events_max: int = limits.SEARCHED_EVENTS_MAX,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._notes = notes
        self._events_max = events_max
        self._events: OrderedDict[str, _People] = OrderedDict()

    async def find(self, query: PeopleQuery) -> PeopleFound:
        """Search; while the event's people are being read, among those that are there."""
        people, complete = await self._current(query.wanted.event)
        entries, notes = list(reversed(people.entries.values())), people.notes  # in order of arrival
        if query.twice:
            entries = _several(entries)
        if query.registrations is not None:
            entries = [entry for entry in entries if entry.registration.id in query.registrations]
        if query.tags:
            tags = set(map(folded, query.tags))
            noted = {key for key, note in notes.items() if not tags.isdisjoint(note.tags)}
            entries = [entry for entry in entries if entry.registration.id in noted]
        for word, sound in search_words(query.text):
            found_in = {key for key, note in notes.items() if word in note.text or sound in note.text}
            code = f"\n{word}" if len(word) >= _CODE_LEAST_CHARS else "\0"
            entries = [
                entry
                for entry in entries
                if word in entry.text
                or sound in entry.text
                or code in entry.codes
                or (found_in and entry.registration.id in found_in)
            ]
        if query.answer is not None:
            question, answer = query.answer[0], folded(query.answer[1].strip())
            entries = [entry for entry in entries if _has(entry.answers, question, answer)]
        if query.metadata is not None:
            key, text = query.metadata[0], folded(query.metadata[1].strip())
            entries = [entry for entry in entries if _has(entry.metadata, key, text)]
        wanted = query.wanted
        if wanted.payments is not None:
            entries = [entry for entry in entries if entry.payment in wanted.payments]
            wanted = replace(wanted, payments=None)
        if wanted != Filter(wanted.event):
            entries = [entry for entry in entries if wanted.matches(entry.registration)]
        page = entries[query.offset :][: query.limit]
        return PeopleFound(tuple(each.registration.id for each in page), len(entries), complete)

    async def totals(self, event: str) -> Totals:
        """Count the registrations; while they are being read, those that are there."""
        people, complete = await self._current(event)
        names: dict[str, str] = {}
        for note in people.notes.values():
            names |= note.tags
        counts = Counter(tag for note in people.notes.values() for tag in note.tags)
        tags = {names[tag]: count for tag, count in counts.most_common(limits.TAGS_SHOWN_MAX)}
        kept = Counter(key for entry in people.entries.values() for key, _ in entry.metadata)
        twice, metadata = len(_several(people.entries.values())), dict(kept.most_common())
        return replace(people.totals.totals(complete=complete), tags=tags, metadata=metadata, twice=twice)

    async def counts(self, query: ReportQuery) -> Counts:
        """Count sales and answers; while people are being read, those that are there."""
        people, complete = await self._current(query.event)
        return replace(people.report.counts(query), complete=complete)

    async def money(self, event: str, offset: int, limit: int) -> Movements:
        """What was paid and given back, of those who were read."""
        people, complete = await self._current(event)
        found = [each for entry in people.entries.values() for each in movements_of(entry.registration)]
        found.sort(key=lambda each: (each.at_ms, each.registration), reverse=True)
        return Movements(tuple(found[offset:][:limit]), len(found), complete)

    async def close(self) -> None:
        """Forget everything."""
        for people in self._events.values():
            if people.loading is not None:
                people.loading.cancel()
        self._events.clear()

    async def _current(self, event: str) -> tuple[_People, bool]:
        """The event's people, and whether all were read."""
        people = await self._of(event)
        complete = people.loading is not None and people.loading.done()
        if complete:
            await self._catch_up(event, people)
        elif people.loading is not None:
            await asyncio.wait([people.loading], timeout=limits.SEARCH_WAIT_S)
            complete = people.loading.done()
            if complete:
                people.loading.result()  # raises what it failed with
        return people, complete

    async def _of(self, event: str) -> _People:
        people = self._events.get(event)
        if people is None or people.failed():
            head = await self._queries.head(partition_of(event))
            people = self._events[event] = _People(0 if head is None else head.next_seq - 1)
            people.loading = asyncio.create_task(self._load(event, people), name="people/load")
            while len(self._events) > self._events_max:
                _, oldest = self._events.popitem(last=False)
                if oldest.loading is not None:
                    oldest.loading.cancel()
        self._events.move_to_end(event)
        return people

    async def _load(self, event: str, people: _People) -> None:
        after = -1
        while True:
            page = await self._queries.registrations(Filter(event), after, limits.PAGE_MAX_ROWS)
            for start in range(0, len(page), _AT_ONCE):
                await self._put(people, page[start : start + _AT_ONCE])
                await asyncio.sleep(0)
            if len(page) < limits.PAGE_MAX_ROWS:
                break
            after = page[-1].arrival
        await self._catch_up(event, people)

    async def _catch_up(self, event: str, people: _People) -> None:
        """Apply the facts since the last search."""
        await self._read_notes(event, people)
        await self._apply_facts(event, people)  # which also remove the notes about erased people

    async def _read_notes(self, event: str, people: _People) -> None:
        """Read the notes that changed since the last search."""
        if self._notes is None:
            return
        if not people.organizer:
            view = await self._queries.event(event)
            people.organizer = "" if view is None else view.event.organizer
        async for page in self._notes.since(people.organizer, event, people.noted_ms):
            for each in page:
                known = people.notes.get(each.registration)
                if known is None or known.number < each.number:
                    note = each.note
                    text = "\n".join(_spellings((note.text, *note.tags)))
                    tags = {folded(tag): tag for tag in note.tags}
                    people.notes[each.registration] = _Noted(each.number, text, tags)
                people.noted_ms = max(people.noted_ms, each.at_ms)

    async def _apply_facts(self, event: str, people: _People) -> None:
        while facts := await self._queries.facts(partition_of(event), people.seq, _FACTS_AT_ONCE):
            changed = {
                each.fact.registration.id: each.fact.registration
                for each in facts
                if each.fact.event == event and each.fact.registration is not None
            }
            await self._put(people, changed.values())
            for each in facts:
                self._forget(event, people, each)
            people.seq = facts[-1].seq
            if len(facts) < _FACTS_AT_ONCE:
                return
            await asyncio.sleep(0)

    def _forget(self, event: str, people: _People, numbered: NumberedFact) -> None:
        """Remove an erased person. Others of the same registration can be found again after it changes.

        Notes about a registration go with everybody whom it names.
        """
        person, changed = numbered.fact.person, numbered.fact.registration
        if numbered.fact.reason == ERASURE and changed is not None:
            self._forget_note(people, changed.id)
        if numbered.fact.event != event or person is None or numbered.fact.registration is not None:
            return
        for entry in people.entries.values():
            theirs = entry.registration
            if person == theirs.person or any(seat.person == person for seat in theirs.seats):
                if entry.given is not None:
                    people.report.add(theirs, entry.given, -1)
                    people.report.add(theirs, ())
                    entry.given = ()
                entry.text, entry.codes, entry.answers, entry.metadata = "", "", (), ()
                self._forget_note(people, theirs.id)

    @staticmethod
    def _forget_note(people: _People, registration: str) -> None:
        if registration in people.notes:  # its number stays, so that the erased change is not read again
            people.notes[registration] = _Noted(people.notes[registration].number, "", {})

    async def _put(self, people: _People, registrations: Iterable[Registration]) -> None:
        found = list(registrations)
        opened = await decrypt_registrations(self._vault, found)
        left = {each.id for each in found if await self._left_the_waitlist(each)}
        for registration, data in zip(found, opened, strict=True):
            known = people.entries.get(registration.id)
            if known is None or known.registration.version <= registration.version:
                if known is not None:
                    people.totals.add(known.registration, -1)
                    if known.given is not None:
                        people.report.add(known.registration, known.given, -1)
                if registration.status is RegistrationStatus.DELETED:
                    people.entries.pop(registration.id, None)
                    continue
                people.totals.add(registration)
                given = None if registration.id in left else given_in(registration, data)
                if given is not None:
                    people.report.add(registration, given)
                text, answers = (
                    _text_of(registration, data),
                    tuple(_interned(_answers_of(registration, data))),
                )
                kept = () if data.person is None else tuple(_interned(data.person.metadata.items()))
                people.entries[registration.id] = _Entry(
                    registration,
                    text,
                    _codes_of(registration),
                    registration.payment_state(),
                    answers,
                    kept,
                    given,
                )

    async def _left_the_waitlist(self, registration: Registration) -> bool:
        """Whether it was cancelled before it got a place."""
        if registration.status is not RegistrationStatus.CANCELLED or registration.hold_number:
            return False
        event, person = registration.event, registration.person
        before = {
            fact.fact.registration.version: fact.fact.registration.status
            for _, fact in await self._queries.history(event, person, -1, limits.PAGE_MAX_ROWS)
            if fact and fact.fact.registration and fact.fact.registration.id == registration.id
        }
        ends = [version for version, status in before.items() if status is RegistrationStatus.CANCELLED]
        last = min(ends, default=registration.version) - 1
        return before.get(last) is RegistrationStatus.WAITLISTED


def _has(pairs: Iterable[tuple[str, str]], key: str, text: str) -> bool:
    """Whether the key has this text; "" is none."""
    return (key, text) in pairs if text else all(each != key for each, _ in pairs)


def _interned(pairs: Iterable[tuple[str, str]]) -> Iterator[tuple[str, str]]:
    """Keys with folded texts. Equal ones share their memory."""
    for key, text in pairs:
        yield sys.intern(key), sys.intern(folded(text.strip()))


def _several(entries: Iterable[_Entry]) -> list[_Entry]:
    """The active registrations of people who have more than one."""
    active = [each for each in entries if each.registration.status in ACTIVE]
    counts = Counter(each.registration.person for each in active)
    return [each for each in active if counts[each.registration.person] > 1]


def _text_of(registration: Registration, data: RegistrationData) -> str:
    """All that a registration can be found by any part of, in parts that no search text spans."""
    numbers = {f"#{seat.number}#" for seat in registration.seats}
    parts = (
        part
        for person in (data.person, *data.seats.values())
        if person is not None
        for part in _parts_of(person)
        if part
    )
    return "\n".join((numbers | _spellings(parts)) - {""})


def _codes_of(registration: Registration) -> str:
    """Its id, and its payment reference as people may write it."""
    reference = payment_reference(registration).lower() if registration.seats else ""
    codes = folded(registration.id), reference, reference.replace("-", ""), *reference.split("-")
    return "".join(f"\n{code}" for code in codes)


def _spellings(parts: Iterable[str]) -> set[str]:
    """Texts as they are written and as they sound."""
    return {spelling for part in parts for spelling in (folded(part), sounding(part))}


def _parts_of(person: Person) -> Iterable[str]:
    yield from (person.name, person.email)
    for attendee in person.attendees:
        if attendee is not None:
            yield from (attendee.name, attendee.email or "")
    for answers in (person.answers, *filter(None, person.seat_answers)):
        yield from map(_shown, answers.values())
    yield from person.metadata.values()


def _answers_of(registration: Registration, data: RegistrationData) -> Iterator[tuple[str, str]]:
    """The answers for the registration and its active seats, as text."""
    person = data.person
    given = [] if person is None else [person.answers]
    for index, seat in enumerate(registration.seats if person is not None or data.seats else ()):
        if not seat.active:
            continue
        if seat.number in data.seats:
            holder = data.seats[seat.number]
            given.append({} if holder is None else holder.answers)
        elif person is not None and index < len(person.seat_answers):
            given.append(person.seat_answers[index] or {})
    for question, answer in ((key, value) for answers in given for key, value in answers.items()):
        for each in answer if isinstance(answer, list) else [answer]:
            text = str(each).lower() if isinstance(each, bool) else str(each)
            yield question, text


def _shown(answer: Answer) -> str:
    if isinstance(answer, bool):
        return ""
    return " ".join(answer) if isinstance(answer, list) else str(answer)
