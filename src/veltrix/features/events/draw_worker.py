"""The background worker that carries out draws.

It closes the entry list, picks and fetches a round of a public randomness beacon through the beacon's relay
servers, and reveals the event's secret. The round and the secret together determine the result.

The worker runs in the registration service, which may read the key that the secret is derived from. The next
step is computed from the stored event alone, so no crash or restore can lose it. Every process runs a worker,
and duplicate commands have no effect.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from veltrix.domain import limits
from veltrix.domain.backoff import Backoff
from veltrix.domain.commands import (
    KIND_OF,
    Actor,
    CloseDraw,
    Command,
    ConfirmPublication,
    ContinuePromotions,
    Envelope,
    FixRound,
    RevealDraw,
)
from veltrix.domain.draw_readiness import readiness_command_id
from veltrix.domain.draws.protocol import round_time_ms
from veltrix.domain.events.event import Event
from veltrix.domain.facts import NumberedFact
from veltrix.domain.identifiers import command_id
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.gateway import CommandGateway, DecidedCommand
from veltrix.foundation.records.restores import Pause, RestoreStore
from veltrix.foundation.web.meters import Meters
from veltrix.foundation.web.problems import Problem
from veltrix.observability.logging import get_logger
from veltrix.ports.beacon import Beacon
from veltrix.ports.errors import PortError, Unavailable
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

_log = get_logger("registration")

_DRAW_SCAN_S: Final = 600.0
"""The time between scans of the ledger for pending draws, which find a draw whose fact was missed."""
DRAW_POLL_S: Final = 10.0
"""The longest sleep while a draw is pending, so that a jump of the clock is noticed."""
DRAW_CONTINUE_AFTER_MS: Final = 10_000
"""How long after its reveal an unfinished draw is resumed, in case a restore has interrupted it."""
DRAW_LOAD_CHECKS: Final = 60
"""How often to check whether a large draw's entries are loaded, before the draw is closed anyway."""


@dataclass(slots=True)
class _PendingDraw:
    """An event with a pending draw, and the retry state of the draw's next step."""

    event: Event
    next_try_ms: int
    backoff: Backoff = field(default_factory=lambda: Backoff(limits.DRAW_RETRY_S, limits.DRAW_RETRY_MAX_S))
    awaits_organizer: bool = False
    """Whether the draw is paused after a restore from backup."""


def next_step_ms(event: Event) -> int:
    """When the next step of a pending draw is due."""
    assert event.spec.draw is not None, "its draw is pending"
    draw = event.draw
    if draw is None:
        return event.spec.draw.closes_ms  # close the entry list
    if draw.revealed_ms is not None:
        return draw.revealed_ms + DRAW_CONTINUE_AFTER_MS  # continue allocating the tickets
    if draw.awaits_relay or draw.awaits_publication:
        # Choose the deciding round, or record its publication. Both are due right after the previous step.
        return draw.round_fixed_ms or draw.closed_ms
    if draw.awaited_round is not None:
        return round_time_ms(draw.awaited_round)  # fetch the round once the beacon emits it
    # The draw uses no beacon, or the organizer gave up waiting for it, so reveal the secret at once.
    return draw.given_up_ms or draw.closed_ms


class DrawWorker:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        event_cache: EventCache,
        gateway: CommandGateway,
        beacon: Beacon | None,
        meters: Meters,
        restores: RestoreStore,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._event_cache = event_cache
        self._gateway = gateway
        self._beacon = beacon
        self._meters = meters
        self._restores = restores
        self._pending: dict[str, _PendingDraw] = {}
        self._events_in_progress: set[str] = set()
        self._wakeup = asyncio.Event()
        self._next_scan_s = 0.0

    def apply_fact(self, numbered: NumberedFact) -> None:
        if numbered.fact.event_after is not None:
            self._track(numbered.fact.event_after)

    def rescan(self) -> None:
        """Schedule a database scan for pending draws, after change notifications were missed."""
        self._next_scan_s = 0.0
        self._wakeup.set()

    async def run(self) -> None:
        """Work until cancelled. Each draw has a task of its own, so none waits for another one's beacon."""
        async with asyncio.TaskGroup() as tasks:
            while True:
                self._wakeup.clear()
                if self._clock.monotonic_s() >= self._next_scan_s:
                    await self._scan()
                sleep_s = min(self._start_due(tasks), self._next_scan_s - self._clock.monotonic_s())
                with suppress(TimeoutError):
                    async with asyncio.timeout(max(sleep_s, limits.BACKOFF_MIN_S)):
                        await self._wakeup.wait()

    async def _scan(self) -> None:
        self._next_scan_s = self._clock.monotonic_s() + _DRAW_SCAN_S
        try:
            for event in await self._queries.pending_draws():
                self._track(event)
        except PortError as error:  # database failures are reported elsewhere
            _log.debug("not_checked", error=str(error))
            self._next_scan_s = self._clock.monotonic_s() + limits.DRAW_RETRY_S

    def _track(self, event: Event) -> None:
        known = self._pending.get(event.id)
        if known is not None and known.event.version >= event.version:
            return
        if event.has_pending_draw:
            self._pending[event.id] = _PendingDraw(event, next_step_ms(event))
        elif self._pending.pop(event.id, None) is None:
            return
        self._wakeup.set()

    def _start_due(self, tasks: asyncio.TaskGroup) -> float:
        """Start the steps that are due, and return the seconds until the next check."""
        now_ms = self._clock.now_ms()
        overdue_ms = 0
        sleep_s = DRAW_POLL_S if self._pending else _DRAW_SCAN_S
        for event_id, pending in self._pending.items():
            if not pending.awaits_organizer:
                overdue_ms = max(overdue_ms, now_ms - next_step_ms(pending.event))
            if pending.next_try_ms > now_ms:
                sleep_s = min(sleep_s, (pending.next_try_ms - now_ms) / 1000)
            elif event_id not in self._events_in_progress:
                self._events_in_progress.add(event_id)
                tasks.create_task(self._try_step(pending), name="draws/step")
        # Report the delay of the most overdue step as a metric.
        self._meters.oldest_due("draw", overdue_ms / 1000)
        return sleep_s

    async def _try_step(self, pending: _PendingDraw) -> None:
        """Try a draw's next step, with backoff. On success, the event's new version replaces `pending`."""
        event_id = pending.event.id
        try:
            cached = await self._event_cache.latest(event_id)
            self._track(cached.event)
            pending.awaits_organizer = await self._restores.is_paused(pending.event, Pause.DRAW)
            if self._pending.get(event_id) is pending and not pending.awaits_organizer:
                await self._submit(cached, await self._next_command(cached, pending.event))
        except (PortError, Problem) as error:
            if pending.backoff.is_at_max:  # short relay delays are normal
                _log.warning("draw_waits", event=event_id, error=str(error))
        except Exception:  # a bug; other draws must go on
            _log.exception("draw_failed", event=event_id)
        finally:
            pending.next_try_ms = self._clock.now_ms() + round(pending.backoff.next_delay_s() * 1000)
            self._events_in_progress.discard(event_id)
            self._wakeup.set()

    async def _next_command(self, cached: CachedEvent, event: Event) -> Command:
        draw = event.draw
        if draw is None:
            await self._wait_until_loaded(event)
            return CloseDraw()
        if draw.revealed_ms is not None:
            # This command also decides the next batch of drawn entries.
            return ContinuePromotions()
        if draw.awaits_publication:
            return ConfirmPublication()
        if draw.awaited_round is None:
            return RevealDraw(cached.hashes.draw_secret())
        if self._beacon is None:
            raise Unavailable("this process has no beacon")
        if draw.awaits_relay:
            return FixRound(await self._beacon.latest_round())
        return RevealDraw(cached.hashes.draw_secret(), await self._beacon.signature(draw.awaited_round))

    async def _wait_until_loaded(self, event: Event) -> None:
        """Wait until closing a large draw would not make its partition wait for the entries to load."""
        view = await self._queries.event(event.id)
        # The decision under this id shows that the entries are loaded. A small draw has no such id.
        readiness_id = view and readiness_command_id(
            event, view.counters.listed_entries, self._clock.now_ms()
        )
        for _ in range(DRAW_LOAD_CHECKS):
            if not readiness_id or await self._queries.decision(readiness_id):
                return
            await asyncio.sleep(limits.DRAW_RETRY_S)

    async def _submit(self, cached: CachedEvent, command: Command) -> None:
        """Submit a command and wait for its decision.

        The command id includes the time, so that a command refused as too early is decided anew on retry.
        """
        event = cached.event
        now_ms = self._clock.now_ms()
        attempt_id = command_id((event.organizer, KIND_OF[type(command)], event.id, "system", str(now_ms)))
        envelope = Envelope(attempt_id, event.organizer, event.id, command, Actor.SYSTEM, now_ms, "")
        outcome = await self._gateway.append_and_wait(envelope, cached.partition, limits.WAIT_MAX_S, "")
        if isinstance(outcome, DecidedCommand) and outcome.decision.refusal is not None:
            raise Unavailable(f"{envelope.kind} was refused: {outcome.decision.detail}")
        self._track((await self._event_cache.latest(event.id)).event)
