"""Looks an order's buyer up in the membership lists that the tickets require.

A membership must cover today, and the ticket's first day if that is known. The decider reads no list, so the
result travels in the command.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from datetime import date, datetime
from zoneinfo import ZoneInfo

from veltrix.domain.commands import MemberProof
from veltrix.domain.events.event import Event, EventSpec, TicketType
from veltrix.domain.events.programme import split_ticket_kind_key
from veltrix.domain.events.times import known_or
from veltrix.domain.money.pricing import first_step
from veltrix.domain.orders.registration import ACTIVE
from veltrix.domain.outcomes import Refusal
from veltrix.domain.slots.timetable import find_slot
from veltrix.features.memberships.store import Match, MembershipStore
from veltrix.features.memberships.tokens import ProofTokens
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.ports.paging import all_registrations
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.system import Clock


class MembershipChecks:
    def __init__(
        self,
        clock: Clock,
        queries: Queries,
        event_cache: EventCache,
        store: MembershipStore,
        tokens: ProofTokens,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._event_cache = event_cache
        self._store = store
        self._tokens = tokens

    async def verify(self, event: Event, token: str, person: str, kinds: Iterable[str]) -> MemberProof:
        """Verify that the token proves this person's address, and look the address up. Raises `Problem`."""
        proof = self._tokens.read(event.organizer, token)
        if proof is None:
            raise Problem(Refusal.MEMBERSHIP_REQUIRED.value)
        if (await self._event_cache.find(event.id)).hashes.person(proof.email) != person:
            raise invalid_body(FieldFault("/contact/email", "not_the_member"))
        matches = await self._matches(event, proof.email, kinds)
        # Tickets are counted by address, so only one of a mailbox's `+` variants may order.
        memberships = {
            list_id: match.memberships for list_id, match in matches.items() if match.mailbox == proof.email
        }
        return MemberProof(person, memberships)

    async def memberships(self, event: Event, email: str, kinds: Iterable[str]) -> dict[str, int]:
        """Count an address's memberships in each list that these tickets (`Ticket.kind`) require."""
        matches = await self._matches(event, email, kinds)
        return {list_id: match.memberships for list_id, match in matches.items()}

    async def match_today(self, event: Event, list_id: str, email: str) -> Match:
        today = _local_day(event.spec, self._clock.now_ms())
        return await self._store.match(event.organizer, list_id, email, [today])

    async def ordered(self, event: Event, email: str, without_order: str) -> Counter[str]:
        """Count the tickets that use up a member's limit, by their first price step, as the decider does."""
        person = (await self._event_cache.find(event.id)).hashes.person(email)
        counts = Counter[str]()
        async for order in all_registrations(self._queries, Filter(event.id, ACTIVE, person=person)):
            if order.id != without_order:
                counts.update(first_step(event.spec, key) for key in order.proven_ticket_types())
        return counts

    async def has_list(self, organizer: str, list_id: str) -> bool:
        return await self._store.get(organizer, list_id) is not None

    async def list_name(self, organizer: str, list_id: str) -> str:
        """Return the list's name, which is empty if the list was deleted."""
        membership_list = await self._store.get(organizer, list_id)
        return "" if membership_list is None else membership_list.name

    async def _matches(self, event: Event, email: str, kinds: Iterable[str]) -> dict[str, Match]:
        spec, now_ms = event.spec, self._clock.now_ms()
        days_by_list: dict[str, set[date]] = {}
        for type_key, slot_key in map(split_ticket_kind_key, kinds):
            ticket_type = spec.ticket_type(type_key)
            if ticket_type is None or ticket_type.membership is None:
                continue
            days = days_by_list.setdefault(ticket_type.membership.list_id, {_local_day(spec, now_ms)})
            days.add(_local_day(spec, _first_use_ms(spec, ticket_type, slot_key, now_ms)))
        return {
            list_id: await self._store.match(event.organizer, list_id, email, days)
            for list_id, days in days_by_list.items()
        }


def _first_use_ms(spec: EventSpec, ticket_type: TicketType, slot_key: str, now_ms: int) -> int:
    """Return when the ticket can first be used; now if that is not known, and for a pass."""
    if ticket_type.pass_terms is not None:
        return now_ms
    if slot := find_slot(spec, slot_key):
        return known_or(slot.starts_ms, now_ms)
    for day in spec.coming_days(now_ms):
        if ticket_type.valid_days is None or day.key in ticket_type.valid_days:
            return known_or(spec.starts_ms(day), now_ms)
    return known_or(spec.starts_ms(), now_ms)


def _local_day(spec: EventSpec, at_ms: int) -> date:
    return datetime.fromtimestamp(at_ms / 1000, ZoneInfo(spec.time_zone)).date()
