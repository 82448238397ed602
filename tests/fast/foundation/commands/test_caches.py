"""Tests of the waitlist and event caches, which are loaded from the ledger (the main database) and then
updated from published facts, some of which may be lost.

A registration's arrival number determines its place on the waitlist. `ahead(registration, partition)` counts
the waitlisted registrations before it.
"""

from __future__ import annotations

import asyncio

from tests.support.platform import order_body, running_platform, until
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.identifiers import EVENT, REGISTRATION, entity_id
from veltrix.domain.orders.registration import (
    AddOn,
    AddOnStatus,
    EncryptedPayload,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.values import replace
from veltrix.foundation.commands.waitlist_positions import WaitlistPositions

EVENT_ID = entity_id(EVENT, 0, 0, "x")
WAITING, CONFIRMED = RegistrationStatus.WAITLISTED, RegistrationStatus.CONFIRMED


def make_registration(arrival, status=WAITING):
    """Return a registration without tickets, whose personal data consists of placeholders."""
    identity = entity_id(REGISTRATION, arrival, 0, str(arrival))
    return Registration(
        identity,
        EVENT_ID,
        arrival,
        status,
        person="p",
        payload=EncryptedPayload("k", "c", form_version=1, sealed=b""),
        items=(),
        decided_ms=0,
        changed_ms=0,
    )


def fact_about(registration):
    fact = Fact(FactKind.REGISTRATION_WAITLISTED, EVENT_ID, "acme", registration=registration)
    return NumberedFact(
        partition=0, seq=1, offset=registration.arrival, command="c", log_time_ms=0, trace="", fact=fact
    )


class BlockingQueries:
    """Fake ledger queries that set `started` and then block until `release` is set."""

    def __init__(self, known):
        self.known = known
        self.started = asyncio.Event()
        self.release = asyncio.Event()

    async def registrations(self, wanted, after, limit):
        self.started.set()
        await self.release.wait()
        return [row for row in self.known if row.arrival > after][:limit]

    async def waiting_ahead(self, registration):
        """Return a sentinel that shows that the cache fell back to the ledger."""
        return -1


async def test_changes_while_a_waitlist_is_read_are_not_lost():
    """Arrivals 1, 3 and 4 are waiting after the first changes, and 0, 1 and 4 after the second."""
    queries = BlockingQueries([make_registration(1), make_registration(2), make_registration(3)])
    positions = WaitlistPositions(queries)  # type: ignore[arg-type]  # a partial fake
    tasks = [asyncio.create_task(positions.ahead(make_registration(9), partition=0)) for _ in range(3)]
    await queries.started.wait()
    positions.apply(fact_about(make_registration(2, CONFIRMED)))
    positions.apply(fact_about(make_registration(4)))
    positions.apply(fact_about(make_registration(4)))
    queries.release.set()
    assert [await task for task in tasks] == [3, 3, 3]
    positions.apply(fact_about(make_registration(0)))
    positions.apply(fact_about(make_registration(3, CONFIRMED)))
    assert await positions.ahead(make_registration(9), partition=0) == 3
    assert await positions.ahead(make_registration(1), partition=0) == 1


async def test_cancelled_waitlist_load_falls_back_to_ledger_and_is_retried():
    queries = BlockingQueries([make_registration(1)])
    positions = WaitlistPositions(queries)  # type: ignore[arg-type]  # a partial fake
    first = asyncio.create_task(positions.ahead(make_registration(9), partition=0))
    await queries.started.wait()
    second = asyncio.create_task(positions.ahead(make_registration(9), partition=0))
    await asyncio.sleep(0)
    first.cancel()
    assert await second == -1
    queries.release.set()
    assert await positions.ahead(make_registration(9), partition=0) == 1


def with_addons(arrival, *addons, status=CONFIRMED):
    """Return a registration with add-ons, each given as (ticket number, ticket type, arrival number,
    status).
    """
    registration = make_registration(arrival, status)
    registration.items = tuple(
        Ticket(
            number,
            ticket_type,
            price_minor=0,
            currency="EUR",
            addon=AddOn(ticket=1, arrival=asked_at, status=AddOnStatus(state)),
        )
        for number, ticket_type, asked_at, state in addons
    )
    return registration


async def test_addon_waitlist_is_per_ticket_type_and_ordered_by_request():
    """Add-ons that are granted or cancelled, or whose main ticket is waitlisted, are not counted.

    "rust" is a workshop. The result `{5: 1, 6: 0}` means that one add-on waits ahead of ticket number 5, and
    none ahead of number 6.
    """
    first = with_addons(1, (2, "rust", 1, "waiting"), (3, "dinner", 1, "given"))
    second = with_addons(2, (5, "rust", 2, "waiting"), (6, "dinner", 2, "waiting"))
    queries = BlockingQueries([first, second, with_addons(3, (8, "rust", 3, "waiting"), status=WAITING)])
    queries.release.set()
    positions = WaitlistPositions(queries)  # type: ignore[arg-type]  # a partial fake
    assert await positions.addons_ahead(second, partition=0) == {5: 1, 6: 0}
    late = with_addons(1, (2, "rust", 1, "waiting"), (3, "dinner", 1, "given"), (9, "dinner", 4, "waiting"))
    positions.apply(fact_about(late))
    assert await positions.addons_ahead(late, partition=0) == {2: 0, 9: 1}
    positions.apply(fact_about(with_addons(1, (2, "rust", 1, "given"), (9, "dinner", 4, "waiting"))))
    assert await positions.addons_ahead(second, partition=0) == {5: 0, 6: 0}
    positions.apply(
        fact_about(with_addons(2, (5, "rust", 2, "waiting"), status=RegistrationStatus.CANCELLED))
    )
    assert await positions.addons_ahead(late, partition=0) == {2: 0, 9: 0}
    assert await positions.addons_ahead(make_registration(7), partition=0) == {}


async def test_waitlist_position_is_correct_after_cancellations_and_promotions():
    """Of seven waitlisted orders, one is promoted and two are cancelled, which leaves four."""
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 1}], waitlist={"size": 100})
        orders = [(await platform.register(event, order_body(f"P{n}"))).json() for n in range(8)]
        for number in (0, 3, 5):
            await platform.public.post(f"/v1/registrations/{orders[number]['link']}/cancel")
        last = (await platform.register(event, order_body("Last"))).json()
        assert last["registration"]["waitlist_ahead"] == 4
        fetched = (await platform.public.get(f"/v1/registrations/{last['link']}")).json()
        assert fetched["registration"]["waitlist_ahead"] == 4


async def test_gap_in_facts_marks_cached_event_stale():
    async with running_platform() as platform:
        event = await platform.open_event()
        await platform.register(event)
        base = platform.service.foundation
        await until(lambda: platform.service._facts._next_expected)
        assert len(base.event_cache) == 1
        lost = platform.service._facts._next_expected[0] + 7
        await platform.feed.publish(0, [replace(fact_about(make_registration(99)), seq=lost)], 1)
        await until(lambda: base.event_cache._entries[event].stale)
        assert (await platform.register(event, order_body("Eve"))).status_code == 201


async def test_change_published_during_event_load_wins():
    async with running_platform() as platform:
        event = await platform.open_event()
        base = platform.service.foundation
        base.event_cache._entries.clear()
        release = asyncio.Event()
        read = platform.ledger.event

        async def blocked_read(*arguments):
            view = await read(*arguments)
            await release.wait()
            return view

        platform.ledger.event = blocked_read
        lookup = asyncio.create_task(base.event_cache.find(event))
        await until(lambda: base.event_cache._loading)
        view = await read(event)
        after = replace(view.event, version=view.event.version + 1)
        fact = Fact(FactKind.EVENT_CHANGED, event, "acme", event_after=after)
        base.event_cache.apply(
            NumberedFact(partition=0, seq=1, offset=1, command="c", log_time_ms=0, trace="", fact=fact)
        )
        release.set()
        assert (await lookup).event.version == after.version
