"""Finds the attendees of past events who may be mailed about a new event.

People opt in through the `news` question of a registration form. Suppose an organizer announces the 2031
conference to the attendees of 2030 and 2029. Ada opted in for 2029, so she gets the mail, unless she is
already registered for 2031. If she also attended in 2030, only her answer of 2030 counts.

Registrations are looked up by a hash of the address, which differs between events. To find Ada in another
event, her address is therefore decrypted and hashed with that event's key.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from cachetools import LRUCache

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, QuestionKind
from veltrix.domain.mail.spec import MESSAGES, NEWS
from veltrix.domain.orders.registration import ACTIVE, Registration
from veltrix.features.messaging.suppressions import suppressed_categories
from veltrix.formats.encoding.encryption import AddressHashes
from veltrix.formats.formatting.email_addresses import stored_email_forms
from veltrix.formats.formatting.formats import format_event_span, language_of
from veltrix.formats.texts import as_message_template, texts
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.ports.access import ApiKey
from veltrix.ports.notification.previews import Draft
from veltrix.ports.people_search import PeopleQuery, PeopleSearch
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault

_EXACT_COUNT_MAX_REGISTRATIONS: Final = 5_000  # above this number, recipients are only estimated
_PAST_ATTENDEE_COUNT_TTL_S: Final = 60.0

NEWS_QUESTION: Final = "news"
_VARIABLE: Final = re.compile(r"\{\{\s*(\w+)\s*\}\}")
_TEMPLATE_SYNTAX_START: Final = re.compile(r"\{(?=[{%#])")
"""Matches the start of template syntax. An invisible word joiner disables it in inserted values."""
_COUNT_CACHE_SIZE: Final = 100


class OptedInContact(NamedTuple):
    """A person who registered for a past event and opted in to news, with their decrypted data."""

    registration: Registration
    email: str
    name: str
    locale: str


class _CachedCount(NamedTuple):
    counted_s: float
    result: tuple[int, bool]
    """The return value of `PastAttendees.count`."""


class PastAttendees:
    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        clock: Clock,
        signer: Signer,
        event_cache: EventCache,
        notification: NotificationPorts,
        people: PeopleSearch,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._clock = clock
        self._event_cache = event_cache
        self._notification = notification
        self._people = people
        self._hashes = AddressHashes.from_secret(signer.secret)
        self._count_cache: LRUCache[tuple[str, ...], _CachedCount] = LRUCache(_COUNT_CACHE_SIZE)

    async def load_events(self, key: ApiKey, event: Event, ids: Sequence[str]) -> list[CachedEvent]:
        """Load past events, the latest first. Raises `Problem` for an event that the key cannot see, that is
        `event` itself, or that has no opt-in question."""
        cached_events = []
        for index, event_id in enumerate(dict.fromkeys(ids)):
            cached_event = None
            if key.can_access_event(event_id) and event_id != event.id:
                try:
                    cached_event = await self._event_cache.find(event_id)
                except Problem:
                    cached_event = None
            if (
                cached_event is None
                or cached_event.event.organizer != event.organizer
                or not asks_for_news(cached_event.event)
            ):
                raise invalid_body(FieldFault(f"/earlier/{index}", "no_earlier_event"))
            cached_events.append(cached_event)
        return sorted(
            cached_events, key=lambda past_event: past_event.event.spec.planned_start_ms(), reverse=True
        )

    async def opted_in_ids(self, cached_event: CachedEvent) -> Sequence[str]:
        """The ids of an event's active registrations that opted in, in order of arrival."""
        # A draw reorders registrations. `undrawn_order` keeps their original order.
        query = PeopleQuery(
            Filter(cached_event.event.id, ACTIVE), answer=(NEWS_QUESTION, "true"), undrawn_order=True
        )
        while True:
            matches = await self._people.find(query)  # waits briefly while the search index is loading
            if matches.complete:
                return matches.registrations[::-1]  # the search returns the newest first

    async def recipients(
        self, event: CachedEvent, past_events: Sequence[CachedEvent], event_index: int, ids: Sequence[str]
    ) -> list[OptedInContact]:
        """Return the contacts who should get a message about `event`, among the registrations `ids`.

        The registrations belong to `past_events[event_index]`. A contact who is already registered for
        `event` is skipped. A contact who is also registered for a more recent past event is skipped too,
        because only their latest answer to the opt-in question counts.
        """
        queries = self._queries
        registrations = [
            loaded
            for loaded in [await queries.registration(registration_id) for registration_id in ids]
            if loaded is not None
        ]
        decrypted = await decrypt_registrations(self._vault, registrations)
        contacts = []
        for registration, personal_data in zip(registrations, decrypted, strict=True):
            person = personal_data.person
            if person is None or not person.email or person.answers.get(NEWS_QUESTION) is not True:
                continue
            later_events = (event, *past_events[:event_index])
            is_registered_per_event = [
                await self._is_registered(later_event, person.email) for later_event in later_events
            ]
            if not any(is_registered_per_event):
                contacts.append(OptedInContact(registration, person.email, person.name, person.locale))
        return contacts

    async def count(self, event: CachedEvent, past_events: Sequence[CachedEvent]) -> tuple[int, bool]:
        """Return the number of recipients, cached for up to a minute, and whether it is exact.

        An exact count decrypts every address. For too many registrations, their number is returned as an
        estimate.
        """
        cache_key = tuple(cached_event.event.id for cached_event in (event, *past_events))
        now_s = self._clock.monotonic_s()
        cached = self._count_cache.get(cache_key)
        if cached is None or cached.counted_s + _PAST_ATTENDEE_COUNT_TTL_S < now_s:
            cached = _CachedCount(now_s, await self._count_uncached(event, past_events))
        self._count_cache[cache_key] = cached
        return cached.result

    async def _count_uncached(
        self, event: CachedEvent, past_events: Sequence[CachedEvent]
    ) -> tuple[int, bool]:
        ids_per_event = [await self.opted_in_ids(cached_event) for cached_event in past_events]
        if sum(map(len, ids_per_event)) > _EXACT_COUNT_MAX_REGISTRATIONS:
            return sum(map(len, ids_per_event)), False
        address_hashes = set[str]()
        for event_index, registration_ids in enumerate(ids_per_event):
            for start in range(0, len(registration_ids), limits.PAST_ATTENDEES_BATCH_SIZE):
                batch = registration_ids[start : start + limits.PAST_ATTENDEES_BATCH_SIZE]
                contacts = await self.recipients(event, past_events, event_index, batch)
                address_hashes |= await self._deliverable_hashes(event.event.organizer, contacts)
        return len(address_hashes), True

    async def _is_registered(self, cached_event: CachedEvent, email: str) -> bool:
        """Whether this address is the contact of an active registration for the event."""
        query = Filter(cached_event.event.id, ACTIVE, person=cached_event.hashes.person(email))
        return bool(await self._queries.registrations(query, after=-1, limit=1))

    async def _deliverable_hashes(self, organizer: str, contacts: Sequence[OptedInContact]) -> set[str]:
        """The hashes of the addresses that have not bounced and are not suppressed for news."""
        # Suppressions are stored per organizer, under the hash of the first (canonical) spelling.
        addresses = [self._hashes.of(organizer, stored_email_forms(contact.email)[0]) for contact in contacts]
        suppressed = await suppressed_categories(self._notification, organizer, addresses)
        return {
            address
            for address, categories in zip(addresses, suppressed, strict=True)
            if categories.isdisjoint((MESSAGES, NEWS))
        }


def asks_for_news(event: Event) -> bool:
    """Whether the event's form has the opt-in question."""
    return any(
        question.key == NEWS_QUESTION and question.kind is QuestionKind.PERMISSION
        for question in event.spec.form.questions
    )


def draft_for_past_attendees(event: Event, url: str, draft: Draft) -> Draft:
    """Adapt a mail template for recipients who are not registered for `event`.

    Each mail is rendered for the recipient's past registration, where `{{ title }}` would name the past
    event. The variables about the new event are therefore filled in now, while others, such as `{{ name }}`,
    remain. A button leads to the event, and a footer explains why the recipient gets the mail.
    """
    spec = event.spec
    language = language_of(draft.locale, "en")
    values = {
        "title": spec.title.best(draft.locale),
        "venue": spec.venue.best(draft.locale) if spec.venue else "",
        "when": format_event_span(spec, language),
        "link": url,
        # The recipient has no tickets or deadline for the new event.
        "seats": "",
        "deadline": "",
    }

    def fill_variables(part: str) -> str:
        return _VARIABLE.sub(
            lambda match: (
                _TEMPLATE_SYNTAX_START.sub("{\u2060", values[match[1]]) if match[1] in values else match[0]
            ),
            part,
        )

    footer = as_message_template(texts(language, "console")["news"]["footer"])
    button = f"[{texts(language, 'mails')['links']['show_event']}]({url})"
    text = f"{fill_variables(draft.text).rstrip()}\n\n{button}\n\n--\n{footer}\n"
    return replace(draft, subject=fill_variables(draft.subject), text=text)
