"""Lists and searches an event's registrations, for its organizer."""

from __future__ import annotations

from contextlib import aclosing
from dataclasses import replace
from hashlib import blake2b
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.commands.consistent_reads import wait_for_consistency
from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.domain.credentials import Signer
from veltrix.domain.money.refunds import undecided_minor
from veltrix.domain.registration import Registration
from veltrix.events.operations import owned
from veltrix.ports.access import Scope
from veltrix.ports.people_search import PeopleSearch
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports
from veltrix.registrations.attendee_lookup import find_registrations, match
from veltrix.registrations.rows import Rows
from veltrix.registrations.selections import (
    FILTERS,
    SEARCHES,
    SELECTION,
    filter_of,
    people_query,
)
from veltrix.schemas.registration_requests import email_spellings
from veltrix.schemas.registration_responses import (
    RegistrationOut,
)
from veltrix.web.cursors import page_size, read_cursor, write_cursor
from veltrix.web.operations import CURSOR, LIMIT, ORGANIZER, STRONG, Operation, Param, Shape
from veltrix.web.requests import Answer, Call, json_answer


class RegistrationPage(msgspec.Struct):
    """A page of registrations, by arrival.

    With `q` or `answer`, the newest are first, and `total` is their number. `complete` is false while the
    event's people are still being read: search again to find the others.
    """

    items: list[RegistrationOut]
    next_cursor: str | None
    total: int | UnsetType = UNSET
    complete: bool | UnsetType = UNSET


_EMAIL: Final = Param("email", "Only registrations with this address.", {"type": "string", "format": "email"})


class Lists:
    """Handlers of the list."""

    def __init__(
        self, ports: Ports, signer: Signer, event_cache: EventCache, rows: Rows, people: PeopleSearch
    ) -> None:
        self._ports = ports
        self._signer = signer
        self._event_cache = event_cache
        self._people = people
        self._rows = rows

    @Operation(
        "GET",
        "/v1/events/{event}/registrations",
        "listRegistrations",
        "List or search registrations",
        ORGANIZER,
        "`email` finds contacts, and attendees with an address of their own.",
        scope=Scope.READ,
        query=(*FILTERS, _EMAIL, *SEARCHES, CURSOR, LIMIT, STRONG),
        answers={200: Shape(RegistrationPage, meaning="A page, in order of arrival")},
        problems=("unknown_event", "bad_cursor"),
    )
    async def listed(self, call: Call) -> Answer:
        """A page of registrations: all, or those that meet conditions."""
        query = call.query(*SELECTION, "email", "cursor", "limit", "consistency")
        entry = await owned(self._event_cache, call)
        await wait_for_consistency(self._ports.queries, query)
        limit = page_size(query)
        if any(each.name in query for each in SEARCHES):
            return json_answer(await self._search(entry, query, limit))
        wanted = filter_of(entry.event, query)
        email = email_spellings("query:email", query["email"])[0] if "email" in query else None
        person = "" if email is None else entry.hashes.person(email)
        more = "".join(f"&{each.name}={query[each.name]}" for each in FILTERS[1:] if each.name in query)
        of = f"{entry.event.id}?{query.get('status', '')}&{person}{more}"
        after = read_cursor(query, "registrations", of, int)
        after = -1 if after is None else after
        seats: dict[str, list[int]] = {}
        if email is None:
            found = await self._ports.queries.registrations(wanted, after, limit + 1)
        else:
            seats, found = await self._of_person(wanted, email, after, limit + 1)
        page = found[:limit]
        following = write_cursor("registrations", of, page[-1].arrival) if len(found) > limit else None
        rows = await self._listed(entry, page)
        for row in rows:
            row.matching_seats = seats.get(row.id, UNSET)
        return json_answer(RegistrationPage(rows, following))

    async def _search(self, entry: CachedEvent, query: dict[str, str], limit: int) -> RegistrationPage:
        """The registrations that a search in personal data finds, the newest first."""
        chosen = {name: query[name] for name in SELECTION if name in query}
        of = blake2b(repr((entry.event.id, chosen, query.get("email"))).encode(), digest_size=16).hexdigest()
        offset = read_cursor(query, "people", of, int) or 0
        asked = people_query(self._signer, entry.event, chosen)
        text = f"{asked.text} {query.get('email', '')}"
        found = await self._people.find(replace(asked, text=text, offset=offset, limit=limit))
        queries = self._ports.queries
        there = [each for each in [await queries.registration(key) for key in found.registrations] if each]
        end = offset + len(found.registrations)
        following = write_cursor("people", of, end) if end < found.total else None
        rows = await self._listed(entry, there)
        return RegistrationPage(rows, following, found.total, found.complete)

    async def _listed(self, entry: CachedEvent, page: list[Registration]) -> list[RegistrationOut]:
        """Their rows, which say whether the organizer has yet to decide about money."""
        rows = [row for row, _ in await self._rows.of(entry, page)]
        for row, registration in zip(rows, page, strict=True):
            if row.payment is not UNSET:
                row.payment.undecided_minor = undecided_minor(registration) or UNSET
        return rows

    async def _of_person(
        self, wanted: Filter, email: str, after: int, most: int
    ) -> tuple[dict[str, list[int]], list[Registration]]:
        """The registrations in which a person is contact or attendee, and the numbers of their seats."""
        seats: dict[str, list[int]] = {}
        found: list[Registration] = []
        async with aclosing(find_registrations(self._ports, wanted, match(email), after)) as matching:
            async for registration, _, numbers in matching:
                seats[registration.id] = numbers
                found.append(registration)
                if len(found) == most:
                    break
        return seats, found
