"""The API operations that list an organization's people, and read one person."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.features.followers.store import FollowerStore
from veltrix.features.memberships.store import MembershipStore
from veltrix.features.messaging.suppressions import email_hashes, suppressions_of
from veltrix.features.people.lookup import PersonLookup
from veltrix.features.people.name_cache import Name, NameCache
from veltrix.features.people.name_search import Listed, find_in_records, find_people
from veltrix.features.people.schemas import PersonPage, PersonProfile, PersonSummary, event_brief
from veltrix.features.privacy.export_schemas import KeptChoice
from veltrix.formats.formatting.email_addresses import canonical_email
from veltrix.foundation.schemas.registration_requests import email_spellings
from veltrix.foundation.web.cursors import encode_cursor, page_size, parse_cursor
from veltrix.foundation.web.operations import CURSOR, LIMIT, ORGANIZER, Operation, QueryParam
from veltrix.foundation.web.problems import invalid_query
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.event_query import EventOrder, EventQuery
from veltrix.ports.paging import find_events, hash_key_pages, rows_of
from veltrix.ports.queries import Queries
from veltrix.ports.registration import NotificationPorts

_SEARCH_PARAM: Final = QueryParam(
    "q",
    "An e-mail address, the beginnings of words of a name or an address, or a ticket code",
    {"type": "string", "maxLength": limits.SEARCH_TEXT_MAX_CHARS},
)
_EMAIL_PARAM: Final = QueryParam(
    "email", "The person's address.", {"type": "string", "format": "email"}, required=True
)


@dataclass(frozen=True)
class PeopleOperations:
    queries: Queries
    signer: Signer
    names: NameCache
    lookup: PersonLookup
    memberships: MembershipStore
    followers: FollowerStore
    notification: NotificationPorts

    @Operation(
        "GET",
        "/v1/people",
        "listPeople",
        "List or find the people of all events",
        ORGANIZER,
        "Contacts, attendees and former holders, once for each e-mail address. A search also finds names "
        "without an address, memberships and followers. Names are decrypted on first use: while `complete` "
        "is false, repeat the request. A search for a whole address is always complete.",
        scope=Scope.READ,
        filters_by_event=True,
        query=(_SEARCH_PARAM, CURSOR, LIMIT),
        returns="A page, by latest event",
        problems=("bad_cursor",),
    )
    async def list_people(self, request: HttpRequest, key: ApiKey, query: Query) -> PersonPage:
        text, limit = query.get("q", "").strip(), page_size(query)
        if len(text) > limits.SEARCH_TEXT_MAX_CHARS:
            raise invalid_query("q", "too_long", most=limits.SEARCH_TEXT_MAX_CHARS)
        start = parse_cursor(query, "people", key.organizer, int) or 0
        email = canonical_email(text)
        if email is not None and "." in email.rpartition("@")[2]:
            person = await self.lookup.person(key, email, request.language)
            items = [_summary_of(person)] if person.is_known else []
            return PersonPage(items, total=len(items), complete=True)
        pages = hash_key_pages(self.queries, key.organizer, EventOrder.LATEST_START)
        events = [event async for event, _ in rows_of(pages) if key.can_access_event(event)]
        names, is_complete = await self.names.of_events(key.organizer, events)
        from_records = dict[str, Name]()
        for store in () if key.events else (self.followers, self.memberships):  # a member's name wins
            from_records |= await find_in_records(store.people(key.organizer), text)
        people = await find_people(self.signer, names, text, from_records)
        end = start + limit
        items = await self._summaries(key.organizer, people[start:end], request.language)
        next_cursor = encode_cursor("people", key.organizer, end) if end < len(people) else None
        return PersonPage(items, len(people), is_complete, next_cursor)

    @Operation(
        "GET",
        "/v1/people/profile",
        "getPerson",
        "Read a person's orders and consents",
        ORGANIZER,
        "Covers all your events, the latest first. The lists are empty for an unknown or erased person.",
        scope=Scope.READ,
        filters_by_event=True,
        query=(_EMAIL_PARAM,),
        returns="The person",
    )
    async def read(self, request: HttpRequest, key: ApiKey, query: Query) -> PersonProfile:
        if "email" not in query:
            raise invalid_query("email", "missing")
        email = email_spellings("query:email", query["email"])[0]
        person = await self.lookup.person(key, email, request.language)
        if not key.events:
            addresses = email_hashes(self.signer, key.organizer, email)
            suppressions = await suppressions_of(self.notification, key.organizer, addresses)
            person.choices = [KeptChoice.of(suppression) for suppression in suppressions]
        return person

    async def _summaries(self, organizer: str, people: list[Listed], language: str) -> list[PersonSummary]:
        query = EventQuery(organizer, order=EventOrder.ID, ids={person.event for person in people})
        events = {
            view.event.id: event_brief(view.event, language)
            async for view in find_events(self.queries, query)
        }
        return [
            PersonSummary(
                name=person.name.text,
                email=person.name.email or None,
                orders=person.order_count,
                latest_order=person.order or None,
                latest_event=events.get(person.event),
            )
            for person in people
        ]


def _summary_of(person: PersonProfile) -> PersonSummary:
    if not person.orders:
        return PersonSummary(person.name, person.email, orders=0, latest_order=None, latest_event=None)
    latest = person.orders[0]
    return PersonSummary(person.name, person.email, len(person.orders), latest.registration, latest.event)
