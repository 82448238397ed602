"""Lists the payments and refunds of an event: GET /v1/events/{event}/payments."""

from __future__ import annotations

import msgspec

from veltrix.commands.consistent_reads import wait_for_consistency
from veltrix.commands.event_cache import EventCache
from veltrix.domain.money.refunds import undecided_minor
from veltrix.events.operations import load_own_event
from veltrix.ports.access import Scope
from veltrix.ports.people_search import PeopleSearch
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.schemas.registration_responses import format_timestamp
from veltrix.web.cursors import encode_cursor, page_size, parse_cursor
from veltrix.web.operations import CURSOR, LIMIT, ORGANIZER, STRONG, BodySchema, Operation
from veltrix.web.requests import HttpRequest, HttpResponse, json_response


class PaymentRow(msgspec.Struct):
    """Money that arrived for a registration or, as a negative amount, was given back.

    `time` is null if it was recorded before that was noted, and `name` if the contact was erased. `due_minor`
    is what the registration owes now. `undecided`: you have not decided yet what of its money goes back.
    """

    registration: str
    name: str | None
    time: str | None
    source: str
    amount_minor: int
    currency: str
    reference: str
    due_minor: int
    undecided: bool


class PaymentPage(msgspec.Struct):
    """A page of payments, the newest first. `complete` is false while they are still being read."""

    items: list[PaymentRow]
    next_cursor: str | None
    total: int
    complete: bool


class PaymentListOperations:
    """The handler of this list."""

    def __init__(self, queries: Queries, vault: Vault, event_cache: EventCache, people: PeopleSearch) -> None:
        self._queries = queries
        self._vault = vault
        self._event_cache = event_cache
        self._people = people

    @Operation(
        "GET",
        "/v1/events/{event}/payments",
        "listPayments",
        "List payments and refunds",
        ORGANIZER,
        "What arrived, and what was given back.",
        scope=Scope.READ,
        query=(CURSOR, LIMIT, STRONG),
        answers={200: BodySchema(PaymentPage, meaning="A page, the newest first")},
        problems=("unknown_event", "bad_cursor"),
    )
    async def listed(self, request: HttpRequest) -> HttpResponse:
        """A page of an event's payments."""
        query = request.query("cursor", "limit", "consistency")
        event = (await load_own_event(self._event_cache, request)).event
        await wait_for_consistency(self._queries, query)
        offset, limit = parse_cursor(query, "payments", event.id, int) or 0, page_size(query)
        found = await self._people.money(event.id, offset, limit)
        queries = self._queries
        ids = dict.fromkeys(each.registration for each in found.items)
        there = [each for each in [await queries.registration(key) for key in ids] if each is not None]
        opened = await decrypt_registrations(self._vault, there)
        about = {each.id: (each, data.person) for each, data in zip(there, opened, strict=True)}
        items = []
        for each in found.items:
            registration, person = about[each.registration]
            paid_minor = 0 if registration.payment is msgspec.UNSET else registration.payment.paid_minor
            items.append(
                PaymentRow(
                    each.registration,
                    None if person is None else person.name,
                    format_timestamp(each.at_ms) if each.at_ms else None,
                    each.source,
                    each.amount_minor,
                    registration.seats[0].currency,
                    each.reference,
                    registration.total_minor() - paid_minor,
                    undecided_minor(registration) > 0,
                )
            )
        end = offset + len(found.items)
        following = encode_cursor("payments", event.id, end) if end < found.total else None
        return json_response(PaymentPage(items, following, found.total, found.complete))
