"""API operations that list the journal (the record of all charges and movements of money) and read orders.

The journal is written in the background, so each operation first waits until it is up to date.
"""

from __future__ import annotations

import asyncio
import re
from dataclasses import replace
from datetime import date
from typing import Final

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.identifiers import ORDER, is_id
from veltrix.domain.orders.registration import Registration
from veltrix.features.journal.journal import Journal
from veltrix.features.journal.schemas import JournalPage, OrderOut, journal_row_out, order_out
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.records.restores import RestoreStore
from veltrix.foundation.web.cursors import encode_cursor, match_cursor, page_size
from veltrix.foundation.web.operations import CURSOR, LIMIT, ORGANIZER, Operation, QueryParam
from veltrix.foundation.web.problems import Problem, invalid_query
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.errors import PortError
from veltrix.ports.journal import RowFilter, RowPosition
from veltrix.ports.queries import Queries

_DAY: Final = {"type": "string", "format": "date"}
_POSITION: Final = re.compile(r"(\d{1,18})\.(\d{1,5})\.(\d{1,18})\.(\d{1,9})", re.ASCII)


class JournalOperations:
    def __init__(
        self, queries: Queries, event_cache: EventCache, journal: Journal, restores: RestoreStore
    ) -> None:
        self._queries = queries
        self._event_cache = event_cache
        self._journal = journal
        self._restores = restores

    @Operation(
        "GET",
        "/v1/journal",
        "listJournal",
        "List the journal",
        ORGANIZER,
        "Every charge, and every movement of money. Rows never change; a correction is a new row. Payments "
        "in test mode have no rows. A row keeps its `day` even if that month is closed.",
        scope=Scope.READ,
        filters_by_event=True,
        query=(
            QueryParam("event", "Only rows of this event.", {"type": "string"}),
            QueryParam("from", "Only rows from this day on, such as `2031-03-01`.", _DAY),
            QueryParam("to", "Only rows up to this day.", _DAY),
            CURSOR,
            LIMIT,
        ),
        returns="A page, the oldest first",
        problems=("unknown_event", "bad_cursor", "overloaded"),
    )
    async def list_rows(self, key: ApiKey, query: Query) -> JournalPage:
        selection = RowFilter(
            key.organizer, "", key.events, _parse_day(query, "from"), _parse_day(query, "to")
        )
        await catch_up(self._journal)
        if "event" in query:
            event = (await self._event_cache.latest(query["event"])).event
            if event.organizer != key.organizer or not key.can_access_event(event.id):
                raise Problem("unknown_event")
            selection = replace(selection, events=frozenset({event.id}))
        return await self._page(selection, query)

    @Operation(
        "GET",
        "/v1/orders/{order}",
        "getOrder",
        "Read an order",
        ORGANIZER,
        "One buyer's charges and payments, across all dates and transfers.",
        scope=Scope.READ,
        filters_by_event=True,
        returns="The order",
        problems=("unknown_order", "overloaded"),
    )
    async def get_order(self, request: HttpRequest, order_id: str) -> OrderOut:
        await catch_up(self._journal, for_console=request.organizer_key.is_member)
        return order_out(order_id, await self._registrations(request))

    @Operation(
        "GET",
        "/v1/orders/{order}/journal",
        "listOrderJournal",
        "List the journal of an order",
        ORGANIZER,
        "The rows of the journal that belong to this order.",
        scope=Scope.READ,
        filters_by_event=True,
        query=(CURSOR, LIMIT),
        returns="A page, the oldest first",
        problems=("unknown_order", "bad_cursor", "overloaded"),
    )
    async def list_order_rows(
        self, request: HttpRequest, key: ApiKey, order_id: str, query: Query
    ) -> JournalPage:
        await catch_up(self._journal)
        await self._registrations(request)
        return await self._page(RowFilter(key.organizer, order_id, key.events), query)

    async def _registrations(self, request: HttpRequest) -> list[tuple[Event, Registration]]:
        """Return the order's registrations that the API key may see. Raises `Problem` if there are none."""
        key = request.organizer_key
        order = request.params["order"]
        visible = []
        if not is_id(ORDER, order):
            raise Problem("unknown_order")
        ids = await self._journal.registrations_of(key.organizer, order)
        for registration_id in ids or await self._journal.registrations_without_rows(order):
            registration = await self._queries.registration(registration_id)
            if registration is not None and key.can_access_event(registration.event):
                event = (await self._event_cache.latest(registration.event)).event
                if event.organizer == key.organizer:
                    visible.append((event, registration))
        if not visible:
            raise Problem("unknown_order")
        return visible

    async def _page(self, selection: RowFilter, query: dict[str, str]) -> JournalPage:
        owner = selection.order or selection.organizer
        limit = page_size(query)
        rows = await self._journal.select(selection, _parse_position(query, owner), limit + 1)
        next_cursor = None
        if len(rows) > limit:
            next_cursor = encode_cursor("journal", owner, ".".join(map(str, rows[limit - 1].position)))
        id_ranges = await self._restores.id_ranges()
        return JournalPage([journal_row_out(row, id_ranges) for row in rows[:limit]], next_cursor)


async def catch_up(journal: Journal, *, for_console: bool = False) -> None:
    """Wait for the journal to catch up. Raises `Problem` on timeout, as while old data is converted.

    If the journal cannot be written, the console shows the stored rows, below a notice.
    """
    try:
        async with asyncio.timeout(limits.WAIT_DEFAULT_S):
            await journal.catch_up()
    except TimeoutError:
        raise Problem("overloaded").retry_after(10) from None
    except PortError:
        if not for_console:
            raise


def _parse_day(query: dict[str, str], name: str) -> str:
    try:
        return date.fromisoformat(query[name]).isoformat() if name in query else ""
    except ValueError:
        raise invalid_query(name, "wrong_type", expected="YYYY-MM-DD") from None


def _parse_position(query: dict[str, str], owner: str) -> RowPosition | None:
    match = match_cursor(query, "journal", owner, _POSITION)
    if match is None:
        return None
    return RowPosition(*map(int, match.groups()))
