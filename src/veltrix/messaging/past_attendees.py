"""Finds people of earlier events who agreed to hear about others, for messages about a new one.

Registration asks for that with a permission whose key is `news`. To find out whether somebody is registered
for another event too, their address is hashed with that event's key.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event, QuestionKind
from veltrix.domain.notices import NoticeKind, category_of
from veltrix.domain.registration import ACTIVE, Registration
from veltrix.encoding.encryption import AddressHashes
from veltrix.formatting.email_addresses import spellings
from veltrix.formatting.formats import language_of, span
from veltrix.ports.access import ApiKey
from veltrix.ports.notification.previews import Draft
from veltrix.ports.notification.settings import EVERY_CATEGORY
from veltrix.ports.people_search import PeopleQuery, PeopleSearch
from veltrix.ports.queries import Filter
from veltrix.ports.registration import NotificationPorts, Ports
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.texts import texts
from veltrix.web.problems import FaultAt, Problem, invalid_body

NEWS: Final = "news"
"""The key of the question."""
_VARIABLE: Final = re.compile(r"\{\{\s*(\w+)\s*\}\}")
_MARKUP: Final = re.compile(r"\{(?=[{%#])")
_COUNTS_KEPT: Final = 100


class Agreed(NamedTuple):
    """A registration whose contact agreed, with the keyed hash and the address."""

    registration: Registration
    email: str


class EarlierPeople:
    """Finds these people."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        notification: NotificationPorts,
        people: PeopleSearch,
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._notification = notification
        self._people = people
        self._hashes = AddressHashes.under(signer.secret)
        self._counts: dict[tuple[str, ...], tuple[float, tuple[int, bool]]] = {}

    async def events(self, key: ApiKey, event: Event, ids: Sequence[str]) -> list[CachedEvent]:
        """These events, the latest first. Raises `Problem` for those that are not the organizer's, or not
        asked for."""
        found = []
        for place, each in enumerate(dict.fromkeys(ids)):
            entry = None
            if key.sees(each) and each != event.id:
                try:
                    entry = await self._event_cache.find(each)
                except Problem:
                    entry = None
            if entry is None or entry.event.organizer != event.organizer or not asks_for_news(entry.event):
                raise invalid_body(FaultAt(f"/earlier/{place}", "no_earlier_event"))
            found.append(entry)
        return sorted(found, key=lambda each: each.event.spec.starts_ms(), reverse=True)

    async def ids(self, entry: CachedEvent) -> Sequence[str]:
        """The registrations of an event in which somebody agreed, in order of arrival."""
        query = PeopleQuery(Filter(entry.event.id, ACTIVE), answer=(NEWS, "true"))
        while True:
            found = await self._people.find(query)  # waits a moment for people who are still being read
            if found.complete:
                return found.registrations[::-1]

    async def agreed(
        self, event: CachedEvent, earlier: Sequence[CachedEvent], place: int, ids: Sequence[str]
    ) -> list[Agreed]:
        """The people of these registrations of the event at `place` who get a message about `event`.

        Whoever is registered for it does not. Whoever took part in a later one of the events counts there,
        because their last answer matters.
        """
        queries = self._ports.queries
        there = [each for each in [await queries.registration(key) for key in ids] if each is not None]
        opened = await decrypt_registrations(self._ports.vault, there)
        found = []
        for registration, data in zip(there, opened, strict=True):
            person = data.person
            if person is None or not person.email or person.answers.get(NEWS) is not True:
                continue
            others = (event, *earlier[:place])
            if not [each for each in others if await self._is_in(each, person.email)]:
                found.append(Agreed(registration, person.email))
        return found

    async def count(self, event: CachedEvent, earlier: Sequence[CachedEvent]) -> tuple[int, bool]:
        """How many people would get a message, as of a minute ago at most.

        False if there are too many to compare them all: then these are registrations.
        """
        key, now_s = tuple(each.event.id for each in (event, *earlier)), self._ports.clock.monotonic_s()
        known = self._counts.pop(key, None)
        if known is None or known[0] + limits.EARLIER_COUNT_FRESH_S < now_s:
            known = now_s, await self._counted(event, earlier)
        if len(self._counts) >= _COUNTS_KEPT:
            del self._counts[next(iter(self._counts))]
        self._counts[key] = known
        return known[1]

    async def _counted(self, event: CachedEvent, earlier: Sequence[CachedEvent]) -> tuple[int, bool]:
        ids = [await self.ids(each) for each in earlier]
        if sum(map(len, ids)) > limits.EARLIER_COUNTED_MAX:
            return sum(map(len, ids)), False
        counted = set[str]()
        for place, theirs in enumerate(ids):
            for start in range(0, len(theirs), limits.EARLIER_READ_AT_ONCE):
                some = theirs[start : start + limits.EARLIER_READ_AT_ONCE]
                found = await self.agreed(event, earlier, place, some)
                counted |= await self._wanting(event.event.organizer, found)
        return len(counted), True

    async def _is_in(self, entry: CachedEvent, email: str) -> bool:
        """Whether this is the contact of a registration."""
        wanted = Filter(entry.event.id, ACTIVE, person=entry.hashes.person(email))
        return bool(await self._ports.queries.registrations(wanted, -1, 1))

    async def _wanting(self, organizer: str, people: Sequence[Agreed]) -> set[str]:
        """The hashes of the addresses that may get messages."""
        pairs = [(organizer, self._hashes.of(organizer, spellings(each.email)[0])) for each in people]
        stopped = await self._notification.notification_settings.suppressed(pairs) if pairs else {}
        bounced = await self._notification.deliveries.bounced(pairs) if pairs else set()
        no = {EVERY_CATEGORY, category_of(NoticeKind.MESSAGE)}
        return {
            pair[1] for pair in pairs if pair not in bounced and no.isdisjoint(stopped.get(pair, frozenset()))
        }


def asks_for_news(event: Event) -> bool:
    """Whether people can agree when they register."""
    return any(
        each.key == NEWS and each.kind is QuestionKind.PERMISSION for each in event.spec.form.questions
    )


def about(event: Event, url: str, draft: Draft) -> Draft:
    """A message about an event to people who are not registered for it.

    What it says about the event is filled in, and its end says why they get it. Other variables stay.
    """
    spec, language = event.spec, language_of(draft.locale, "en")
    known = {
        "title": spec.title.best(draft.locale),
        "venue": spec.venue.best(draft.locale) if spec.venue else "",
        "when": span(spec.starts_ms(), spec.ends_ms(), spec.time_zone, language),
        "link": url,
        "seats": "",
        "deadline": "",
    }

    def filled(part: str) -> str:
        return _VARIABLE.sub(
            lambda found: _MARKUP.sub("{\u2060", known[found[1]]) if found[1] in known else found[0], part
        )

    footer = texts(language, "console")["news"]["footer"]
    text = f"{filled(draft.text).rstrip()}\n\n--\n{footer}\n"
    return replace(draft, subject=filled(draft.subject), text=text)
