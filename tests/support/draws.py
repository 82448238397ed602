"""Helpers that run a draw (a ticket lottery), through the platform's API or directly in a domain partition.

People enter and verify their email address. At closing, the list of entries is frozen. The order of the
winners then follows from a secret and, unless `beacon=False`, a future round of a public randomness beacon.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Any

import httpx

from tests.support.clock import wall_clock, within
from tests.support.domain.partition import NOW_MS, Partition, event_spec
from tests.support.platform import POLL_S, Platform, order_body
from veltrix.domain import commands
from veltrix.domain.commands import Actor
from veltrix.domain.decider import Judgement
from veltrix.domain.draws import protocol
from veltrix.domain.events.event import Draw, DrawPhase, Event, EventSpec, Waitlist
from veltrix.domain.facts import Fact
from veltrix.domain.orders.registration import Registration
from veltrix.formats.encoding.wire import rfc3339

OPEN_FOR_MS = 600_000
SECRET = "5e" * 32
SIGNATURE = "51" * 48


@dataclass
class PlatformDraw:
    """An open event with a draw. The methods advance the clock and wait for the draw worker.

    An entry is the JSON response to registering, with `link` and `registration`.
    """

    platform: Platform
    event: str
    closes_ms: int

    async def request(self, name: str = "Ada", **overrides: Any) -> dict[str, Any]:
        """Submit an entry without verifying its email address."""
        response = await self.platform.register(self.event, order_body(name, **overrides))
        assert response.status_code == 201, response.text
        return response.json()

    async def mail_code(self, entry: dict[str, Any]) -> str:
        stored = await self.stored(entry)
        return self.platform.signer.mail_code(stored.id, stored.holder, stored.person)

    async def verify(self, entry: dict[str, Any]) -> httpx.Response:
        path = f"/v1/registrations/{entry['link']}/confirm"
        return await self.platform.public.post(path, json={"mail_code": await self.mail_code(entry)})

    async def enter(self, name: str = "Ada", **overrides: Any) -> dict[str, Any]:
        """Submit an entry and verify its email address."""
        entry = await self.request(name, **overrides)
        verified = await self.verify(entry)
        assert verified.status_code == 200, verified.text
        return entry | {"registration": verified.json()["registration"]}

    async def stored(self, entry: dict[str, Any]) -> Registration:
        return await self.platform.ledger.registration(entry["registration"]["id"])

    async def stored_event(self) -> Event:
        return (await self.platform.ledger.event(self.event)).event

    async def freeze_entry_list(self) -> Event:
        """Advance to the closing time, and wait until the list of entries is frozen."""
        self.advance_clock(self.closes_ms)
        return await self._until(lambda event: event.draw is not None)

    async def close(self) -> Event:
        """Close the draw, and wait until its list is published and its beacon round is chosen."""
        await self.freeze_entry_list()
        return await self._until(lambda event: not (event.draw.awaits_relay or event.draw.awaits_publication))

    async def make_beacon_overdue(self) -> Event:
        """Close the draw, take the beacon down, and advance until the organizer may draw without it."""
        event = await self.close()
        self.platform.beacon.is_down = True
        self.advance_clock(event.draw.give_up_from_ms)
        return event

    async def finish(self) -> Event:
        """Close the draw if necessary, and wait until all entries are decided."""
        event = await self.close()
        if event.draw.awaited_round is not None:
            self.advance_clock(protocol.round_time_ms(event.draw.awaited_round))
        return await self._until(lambda event: event.draw_phase(0) is DrawPhase.DONE)

    def advance_clock(self, to_ms: int) -> None:
        wall_clock.advance(max(0, to_ms - self.platform.clock.now_ms()))
        self.platform.service.features.draw_worker.rescan()

    async def _until(self, condition: Any) -> Event:
        """Wait until the event meets `condition` in the service's cache, which pages read."""
        cache = self.platform.service.foundation.event_cache
        async with within(30):
            while not condition((await cache.find(self.event)).event):  # noqa: ASYNC110 - it has no signal
                await asyncio.sleep(POLL_S)
        return await self.stored_event()


def draw_body(platform: Platform, **terms: Any) -> dict[str, Any]:
    """Return an event's `draw` field for a draw that closes in ten minutes."""
    return {"closes_at": rfc3339((platform.clock.now_ms() + OPEN_FOR_MS) // 1000 * 1000), **terms}


async def open_draw(
    platform: Platform, *, beacon: bool = True, payment_days: int = 3, **changes: Any
) -> PlatformDraw:
    """Open an event with a draw and, by default, three seats. `changes` overrides event fields."""
    await platform.wait_for_rules_adoption()
    event = await platform.open_event(
        draw=draw_body(platform, beacon=beacon, payment_days=payment_days), **changes
    )
    return PlatformDraw(platform, event, (await platform.ledger.event(event)).event.spec.draw.closes_ms)


def draw_spec(capacity: int = 3, *, beacon: bool = True, **changes: Any) -> EventSpec:
    """Return an event specification whose draw commits to `SECRET` and closes ten minutes after `NOW_MS`."""
    commitment = protocol.commitment(SECRET, protocol.QUICKNET.chain_hash if beacon else None)
    draw = Draw(NOW_MS + OPEN_FOR_MS, beacon, commitment=commitment)
    return event_spec(capacity, **{"draw": draw, "waitlist": Waitlist(2), **changes})


class PartitionDraw:
    """An open event of `draw_spec` in a partition of its own. Entries are registration ids."""

    def __init__(self, capacity: int = 3, **changes: Any) -> None:
        self.partition = Partition()
        self.event = self.partition.create(draw_spec(capacity, **changes))

    def submit(self, body: commands.Command, actor: Actor = Actor.SYSTEM) -> Judgement:
        holder = 1 if actor is Actor.REGISTRANT else None
        return self.partition.submit(body, self.event, actor=actor, holder=holder)

    def request(self, *ticket_types: str, **options: Any) -> str:
        return self.partition.registered(self.event, *ticket_types, **options)

    def verify(self, entry: str, mailbox: str = "") -> Judgement:
        contact = self.partition.registration(entry).person
        return self.submit(commands.VerifyEntry(entry, contact, mailbox or contact), Actor.REGISTRANT)

    def enter(self, *ticket_types: str, **options: Any) -> str:
        entry = self.request(*ticket_types, **options)
        decision = self.verify(entry).decision
        assert decision.refusal is None, decision.detail
        return entry

    def close(self) -> Judgement:
        self.partition.now_ms = max(
            self.partition.now_ms, self.partition.event(self.event).spec.draw.closes_ms
        )
        closed = self.submit(commands.CloseDraw())
        if (progress := self.partition.event(self.event).draw) and progress.awaits_relay:
            self.submit(commands.FixRound(protocol.round_at(self.partition.now_ms) - 1))
            self.submit(commands.ConfirmPublication())
        return closed

    def reveal(self) -> Judgement:
        awaited = self.partition.event(self.event).draw.awaited_round
        return self.submit(commands.RevealDraw(SECRET, None if awaited is None else SIGNATURE))

    def finish(self) -> list[Fact]:
        """Close, reveal and complete the draw. Return the facts that follow the reveal."""
        self.close()
        judgement = self.reveal()
        facts = []
        while judgement.needs_continuation:
            judgement = self.submit(commands.ContinuePromotions())
            facts += judgement.facts
        return facts
