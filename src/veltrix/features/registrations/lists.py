"""Lists and searches an event's registrations, for its organizer: GET /v1/events/{event}/registrations.

Plain filters are answered by the ledger. Searches in personal data, which is stored encrypted, go to the
in-memory search index.
"""

from __future__ import annotations

from contextlib import aclosing
from dataclasses import replace
from hashlib import blake2b
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain.credentials import Signer
from veltrix.domain.orders.registration import Registration
from veltrix.features.registrations.attendee_lookup import email_matcher, find_registrations
from veltrix.features.registrations.rows import RegistrationRows
from veltrix.features.registrations.selections import (
    FILTER_PARAMS,
    SEARCH_PARAMS,
    SELECTION_PARAM_NAMES,
    parse_filter,
    people_query,
)
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.schemas.registration_requests import email_spellings
from veltrix.foundation.schemas.registration_responses import (
    RegistrationOut,
)
from veltrix.foundation.web.cursors import encode_cursor, page_size, parse_cursor
from veltrix.foundation.web.operations import CURSOR, LIMIT, ORGANIZER, Operation, QueryParam
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.people_search import PeopleSearch
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.vault import Vault


class RegistrationPage(msgspec.Struct):
    """A page of registrations, by arrival.

    With `q` or `answer`, the newest are first, and `total` is their number. `complete` is false while the
    event's search index is still loading: search again to find the others.
    """

    items: list[RegistrationOut]
    next_cursor: str | None
    total: int | UnsetType = UNSET
    complete: bool | UnsetType = UNSET


_EMAIL: Final = QueryParam(
    "email", "Only registrations with this address.", {"type": "string", "format": "email"}
)


class RegistrationListOperations:
    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        signer: Signer,
        rows: RegistrationRows,
        people: PeopleSearch,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._signer = signer
        self._people = people
        self._rows = rows

    @Operation(
        "GET",
        "/v1/events/{event}/registrations",
        "listRegistrations",
        "List or search registrations",
        ORGANIZER,
        "`email` finds contacts, and attendees with an address of their own. The list omits ticket codes and "
        "waitlist positions, and marks each seat of an inactive registration as `cancelled`.",
        scope=Scope.READ,
        query=(*FILTER_PARAMS, _EMAIL, *SEARCH_PARAMS, CURSOR, LIMIT),
        returns="A page, in order of arrival",
        problems=("unknown_event", "bad_cursor"),
    )
    async def list_registrations(self, query: Query, cached_event: CachedEvent) -> RegistrationPage:
        limit = page_size(query)
        if any(param.name in query for param in SEARCH_PARAMS):
            return await self._search(cached_event, query, limit)
        row_filter = parse_filter(cached_event.event, query)
        # Validate the address, and take the first of the spellings under which it may be stored.
        email = email_spellings("query:email", query["email"])[0] if "email" in query else None
        person = "" if email is None else cached_event.hashes.person(email)
        # A cursor is valid only with the same filters. `FILTER_PARAMS[0]`, the status, is added below.
        other_filters = "".join(
            f"&{param.name}={query[param.name]}" for param in FILTER_PARAMS[1:] if param.name in query
        )
        cursor_scope = f"{cached_event.event.id}?{query.get('status', '')}&{person}{other_filters}"
        after_arrival = parse_cursor(query, "registrations", cursor_scope, int)
        after_arrival = -1 if after_arrival is None else after_arrival
        ticket_numbers: dict[str, list[int]] = {}
        if email is None:
            registrations = await self._queries.registrations(row_filter, after_arrival, limit + 1)
        else:
            ticket_numbers, registrations = await self._find_by_email(
                row_filter, email, after_arrival, limit + 1
            )
        page = registrations[:limit]
        next_cursor = (
            encode_cursor("registrations", cursor_scope, page[-1].arrival)
            if len(registrations) > limit
            else None
        )
        rows = await self._build_rows(cached_event, page)
        for row in rows:
            row.matching_tickets = ticket_numbers.get(row.id, UNSET)
        return RegistrationPage(rows, next_cursor)

    async def _search(self, cached_event: CachedEvent, query: dict[str, str], limit: int) -> RegistrationPage:
        """Return the registrations that a search in personal data finds, the newest first."""
        selection = {name: query[name] for name in SELECTION_PARAM_NAMES if name in query}
        cursor_scope = blake2b(
            repr((cached_event.event.id, selection, query.get("email"))).encode(), digest_size=16
        ).hexdigest()
        offset = parse_cursor(query, "people", cursor_scope, int) or 0
        search = people_query(self._signer, cached_event.event, selection)
        text = f"{search.text} {query.get('email', '')}"
        result = await self._people.find(replace(search, text=text, offset=offset, limit=limit))
        loaded = [await self._queries.registration(found_id) for found_id in result.registrations]
        registrations = [registration for registration in loaded if registration]
        end = offset + len(result.registrations)
        next_cursor = encode_cursor("people", cursor_scope, end) if end < result.total else None
        rows = await self._build_rows(cached_event, registrations)
        return RegistrationPage(rows, next_cursor, result.total, result.complete)

    async def _build_rows(self, cached_event: CachedEvent, page: list[Registration]) -> list[RegistrationOut]:
        return [row for row, _ in await self._rows.build(cached_event, page)]

    async def _find_by_email(
        self, row_filter: Filter, email: str, after_arrival: int, limit: int
    ) -> tuple[dict[str, list[int]], list[Registration]]:
        """Return the registrations in which a person is contact or attendee, and the numbers of their
        tickets."""
        ticket_numbers: dict[str, list[int]] = {}
        registrations: list[Registration] = []
        async with aclosing(
            find_registrations(self._queries, self._vault, row_filter, email_matcher(email), after_arrival)
        ) as matching:
            async for registration, _, numbers in matching:
                ticket_numbers[registration.id] = numbers
                registrations.append(registration)
                if len(registrations) == limit:
                    break
        return ticket_numbers, registrations
