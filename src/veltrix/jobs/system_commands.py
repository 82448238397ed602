"""Sends commands in Veltrix's own name, and waits for their decisions."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from typing import Final

from veltrix.commands.event_cache import CachedEvent
from veltrix.commands.gateway import CommandGateway, Settled
from veltrix.domain import limits
from veltrix.domain.commands import Actor, Command, Envelope
from veltrix.domain.identifiers import command_id
from veltrix.domain.outcomes import Outcome
from veltrix.ports.system import Clock
from veltrix.registrations.attendee_lookup import slices
from veltrix.web.problems import Problem

_ROUTE: Final = "erase-attendee"


class SystemCommands:
    """Appends commands about an event. A command that is repeated has one effect."""

    def __init__(self, clock: Clock, gateway: CommandGateway) -> None:
        self._clock = clock
        self._gateway = gateway

    async def ask(
        self, entry: CachedEvent, commands: Sequence[Command], trace: str = "", versions: Iterable[int] = ()
    ) -> bool:
        """Append commands and wait for their decisions. Returns whether all were accepted."""
        expected: list[int | None] = [*versions] or [None] * len(commands)
        accepted = True
        for some in slices(list(zip(commands, expected, strict=True))):
            outcomes = await asyncio.gather(
                *(self.ask_one(entry, command, version, trace) for command, version in some)
            )
            accepted = accepted and all(outcomes)
        return accepted

    async def ask_one(
        self, entry: CachedEvent, command: Command, version: int | None = None, trace: str = ""
    ) -> bool:
        """Append one command. Returns whether it was accepted."""
        box = getattr(command, "box", None)
        identity = box.command if box is not None else identity_of(entry, repr(command), "")
        envelope = Envelope(
            identity,
            entry.event.organizer,
            entry.event.id,
            command,
            Actor.SYSTEM,
            self._clock.now_ms(),
            "",
            version=version,
        )
        outcome = await self._gateway.append_and_wait(envelope, entry.partition, limits.WAIT_MAX_S, trace)
        if not isinstance(outcome, Settled):
            raise Problem("unavailable").retry_after(5)
        return outcome.decision.outcome is Outcome.ACCEPTED

    async def settled(self, entry: CachedEvent, command: Command, about: str, name: str) -> Settled | None:
        """Append a command whose id is made of what it is `about` and its `name`. None if it is not decided
        yet: then repeat it."""
        event = entry.event
        envelope = Envelope(
            command_id((event.organizer, about, event.id, "system", name)),
            event.organizer,
            event.id,
            command,
            Actor.SYSTEM,
            self._clock.now_ms(),
            entry.hashes.request(name.encode()),
        )
        outcome = await self._gateway.append_and_wait(envelope, entry.partition, limits.WAIT_DEFAULT_S, "")
        return outcome if isinstance(outcome, Settled) else None

    async def decided(self, partition: int, end: int) -> None:
        """Wait until everything before this offset is decided. Raises `Problem` unavailable after a while."""
        gateway = self._gateway
        awaited = gateway.watch("")
        try:
            await gateway.wait_until_passed(partition, end - 1, awaited, limits.WAIT_MAX_S)
        finally:
            gateway.unwatch("", awaited)
        if gateway.progress[partition].next_offset < end:
            raise Problem("unavailable").retry_after(5)


def identity_of(entry: CachedEvent, subject: str, key_id: str) -> str:
    """The id of a command about this subject in an event."""
    return command_id((entry.event.organizer, _ROUTE, entry.event.id, subject, key_id))
