"""Caches that are kept current by facts: waitlists and events, also when facts are lost."""

from __future__ import annotations

import asyncio
from dataclasses import replace

from tests.support.house import a_house, person, until
from veltrix.commands.waitlist_positions import WaitlistPositions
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

EVENT_ID = entity_id(EVENT, 0, 0, "x")
WAITING, CONFIRMED = RegistrationStatus.WAITLISTED, RegistrationStatus.CONFIRMED


def waiting(arrival, status=WAITING):
    """A registration with that arrival number."""
    identity = entity_id(REGISTRATION, arrival, 0, str(arrival))
    return Registration(
        identity, EVENT_ID, arrival, status, "p", EncryptedPayload("k", "c", 1, b""), (), 0, 0
    )


def told(registration):
    """A fact about it."""
    fact = Fact(FactKind.REGISTRATION_WAITLISTED, EVENT_ID, "acme", registration=registration)
    return NumberedFact(0, 1, registration.arrival, "c", 0, "", fact)


class Slow:
    """Queries that are asked and answer when told."""

    def __init__(self, known):
        self.known = known
        self.asked = asyncio.Event()
        self.answer = asyncio.Event()

    async def registrations(self, wanted, after, limit):
        """Those who wait."""
        self.asked.set()
        await self.answer.wait()
        return [each for each in self.known if each.arrival > after][:limit]

    async def waiting_ahead(self, registration):
        """The ledger's own count."""
        return -1


async def test_changes_while_a_waitlist_is_read_are_not_lost():
    """Who came or went during the first reading is counted right afterwards; others wait for one reading."""
    queries = Slow([waiting(1), waiting(2), waiting(3)])
    lines = WaitlistPositions(queries)  # type: ignore[arg-type]  # the two methods that it asks
    asking = [asyncio.create_task(lines.ahead(waiting(9), 0)) for _ in range(3)]
    await queries.asked.wait()
    lines.apply(told(waiting(2, CONFIRMED)))
    lines.apply(told(waiting(4)))
    lines.apply(told(waiting(4)))
    queries.answer.set()
    assert [await task for task in asking] == [3, 3, 3]
    lines.apply(told(waiting(0)))
    lines.apply(told(waiting(3, CONFIRMED)))
    assert await lines.ahead(waiting(9), 0) == 3
    assert await lines.ahead(waiting(1), 0) == 1


async def test_a_waitlist_that_cannot_be_read_is_asked_for_again():
    """A failed reading leaves nothing behind: who waited for it asks the ledger, the next reads anew."""
    queries = Slow([waiting(1)])
    lines = WaitlistPositions(queries)  # type: ignore[arg-type]  # the two methods that it asks
    first = asyncio.create_task(lines.ahead(waiting(9), 0))
    await queries.asked.wait()
    second = asyncio.create_task(lines.ahead(waiting(9), 0))
    await asyncio.sleep(0)
    first.cancel()
    assert await second == -1
    queries.answer.set()
    assert await lines.ahead(waiting(9), 0) == 1


def with_addons(arrival, *asked, status=CONFIRMED):
    """A registration with add-ons: (seat number, category, arrival number of the request, status)."""
    made = waiting(arrival, status)
    made.seats = tuple(
        Ticket(number, category, 0, "EUR", addon=AddOn(1, asked_at, AddOnStatus(state)))
        for number, category, asked_at, state in asked
    )
    return made


async def test_an_addon_has_a_place_in_the_line_for_its_category():
    """It dates from its request, which may come after the registration's. Add-ons that have their place,
    that were cancelled, or whose ticket waits, are not in line."""
    first = with_addons(1, (2, "rust", 1, "waiting"), (3, "dinner", 1, "given"))
    second = with_addons(2, (5, "rust", 2, "waiting"), (6, "dinner", 2, "waiting"))
    queries = Slow([first, second, with_addons(3, (8, "rust", 3, "waiting"), status=WAITING)])
    queries.answer.set()
    lines = WaitlistPositions(queries)  # type: ignore[arg-type]  # the two methods that it asks
    assert await lines.addons_ahead(second, 0) == {5: 1, 6: 0}
    late = with_addons(1, (2, "rust", 1, "waiting"), (3, "dinner", 1, "given"), (9, "dinner", 4, "waiting"))
    lines.apply(told(late))
    assert await lines.addons_ahead(late, 0) == {2: 0, 9: 1}
    lines.apply(told(with_addons(1, (2, "rust", 1, "given"), (9, "dinner", 4, "waiting"))))
    assert await lines.addons_ahead(second, 0) == {5: 0, 6: 0}
    lines.apply(told(with_addons(2, (5, "rust", 2, "waiting"), status=RegistrationStatus.CANCELLED)))
    assert await lines.addons_ahead(late, 0) == {2: 0, 9: 0}
    assert await lines.addons_ahead(waiting(7), 0) == {}


async def test_places_on_the_waitlist_stay_right():
    """After cancellations and promotions, a newcomer's place is what the ledger counts."""
    async with a_house() as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 1}], waitlist={"size": 100})
        made = [(await house.register(event, person(f"P{n}"))).json() for n in range(8)]
        for number in (0, 3, 5):
            await house.public.post(f"/v1/registrations/{made[number]['link']}/cancel")
        last = (await house.register(event, person("Last"))).json()
        assert last["registration"]["waitlist_ahead"] == 4
        read = (await house.public.get(f"/v1/registrations/{last['link']}")).json()
        assert read["registration"]["waitlist_ahead"] == 4


async def test_a_gap_in_the_facts_empties_what_was_built_from_them():
    """When published facts go missing, events and waitlists are read anew instead of being believed."""
    async with a_house() as house:
        event = await house.open_event()
        await house.register(event)
        base = house.service.base
        await until(lambda: house.service._facts._following)
        assert len(base.event_cache) == 1
        lost = house.service._facts._following[0] + 7
        await house.feed.publish(0, [replace(told(waiting(99)), seq=lost)], 1)
        await until(lambda: base.event_cache._entries[event].stale)
        assert (await house.register(event, person("Eve"))).status_code == 201


async def test_an_event_that_changes_while_it_is_read():
    """A change published during the first reading of an event wins over what was read."""
    async with a_house() as house:
        event = await house.open_event()
        base = house.service.base
        base.event_cache._entries.clear()
        middleware, read = asyncio.Event(), house.ledger.event

        async def slow(*arguments):
            view = await read(*arguments)
            await middleware.wait()
            return view

        house.ledger.event = slow
        finding = asyncio.create_task(base.event_cache.find(event))
        await until(lambda: base.event_cache._loading)
        view = await read(event)
        after = replace(view.event, version=view.event.version + 1)
        fact = Fact(FactKind.EVENT_CHANGED, event, "acme", event_after=after)
        base.event_cache.apply(NumberedFact(0, 1, 1, "c", 0, "", fact))
        middleware.set()
        assert (await finding).event.version == after.version
