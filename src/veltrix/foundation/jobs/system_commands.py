"""Submits commands on behalf of the system instead of a user, and waits for their results.

A command is appended to its event's partition of the command log, and is then decided (accepted or refused)
by the business rules. Command ids are deterministic, so a repeated command takes effect only once.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from typing import Final

from veltrix.domain import limits
from veltrix.domain.commands import Actor, Command, Envelope, ReleaseHold
from veltrix.domain.events.event import Event
from veltrix.domain.identifiers import REGISTRATION, command_id, partition_of
from veltrix.domain.outcomes import Refusal
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.gateway import CommandGateway, DecidedCommand
from veltrix.foundation.records.batches import small_batches
from veltrix.foundation.web.problems import Problem
from veltrix.ports.system import Clock

_COMMAND_ID_SALT: Final = "erase-attendee"
"""Hashed into the ids of `system_command_id` for every kind of command. Changing it would change the ids."""
FENCED: Final = Refusal.UNKNOWN_REGISTRATION
"""The refusal of a request to register that `SystemCommands.fence` has prevented."""


class SystemCommands:
    def __init__(self, clock: Clock, gateway: CommandGateway) -> None:
        self._clock = clock
        self._gateway = gateway

    async def submit_all(
        self,
        cached_event: CachedEvent,
        commands: Sequence[Command],
        trace: str = "",
        versions: Iterable[int] = (),
    ) -> bool:
        """Submit commands, each with its expected version if given. Returns whether all were accepted."""
        expected_versions: list[int | None] = [*versions] or [None] * len(commands)
        accepted = True
        for batch in small_batches(list(zip(commands, expected_versions, strict=True))):
            outcomes = await asyncio.gather(
                *(self.submit_one(cached_event, command, version, trace) for command, version in batch)
            )
            accepted = accepted and all(outcomes)
        return accepted

    async def submit_one(
        self, cached_event: CachedEvent, command: Command, version: int | None = None, trace: str = ""
    ) -> bool:
        """Submit a command. Returns whether it was accepted. Raises `Problem` unavailable if it is not
        decided in time."""
        # Encrypted personal data is bound to a command id, so a command with such data must use that id.
        payload = getattr(command, "payload", None)
        envelope_id = (
            payload.command
            if payload is not None
            else system_command_id(cached_event, repr(command), key_id="")
        )
        envelope = Envelope(
            envelope_id,
            cached_event.event.organizer,
            cached_event.event.id,
            command,
            Actor.SYSTEM,
            self._clock.now_ms(),
            fingerprint="",
            version=version,
        )
        outcome = await self._gateway.append_and_wait(
            envelope, cached_event.partition, limits.WAIT_MAX_S, trace
        )
        if not isinstance(outcome, DecidedCommand):
            raise Problem("unavailable").retry_after(5)
        return outcome.is_accepted

    async def submit_named(
        self, cached_event: CachedEvent, command: Command, purpose: str, name: str, version: int | None = None
    ) -> DecidedCommand | None:
        """Submit a command whose id is derived from `purpose` and `name`. Returns None if it is not decided
        yet; the caller should retry."""
        event = cached_event.event
        envelope = Envelope(
            named_command_id(event, purpose, name),
            event.organizer,
            event.id,
            command,
            Actor.SYSTEM,
            self._clock.now_ms(),
            cached_event.hashes.request(name.encode()),
            version=version,
        )
        outcome = await self._gateway.append_and_wait(
            envelope, cached_event.partition, limits.WAIT_DEFAULT_S, ""
        )
        return outcome if isinstance(outcome, DecidedCommand) else None

    async def fence(self, organizer: str, event: str, request_command_id: str) -> None:
        """Prevent a lost or delayed registration request from taking effect later.

        Submits a no-op under the same command id. Whichever of the two reaches the log first determines the
        decision.
        """
        no_op = _no_op(event)
        envelope = Envelope(
            request_command_id, organizer, event, no_op, Actor.SYSTEM, self._clock.now_ms(), fingerprint=""
        )
        try:
            await self._gateway.append_and_wait(envelope, partition_of(event), limits.WAIT_DEFAULT_S, "")
        except Problem as problem:
            if problem.code != "key_reused":  # `key_reused` means that the original request came first
                raise

    async def log_time_ms(self, cached_event: CachedEvent) -> int:
        """Return the current log time of the event's partition. Raises `Problem` unavailable.

        Log time advances only with a command, so this submits one that the rules refuse.
        """
        no_op = _no_op(cached_event.event.id)
        decided = await self.submit_named(cached_event, no_op, "log time", str(self._clock.now_ms()))
        if decided is None:
            raise Problem("unavailable").retry_after(1)
        return decided.decision.log_time_ms

    async def wait_until_decided(self, partition: int, end: int) -> None:
        """Wait until all records before the offset `end` are decided. Raises `Problem` unavailable on
        timeout."""
        gateway = self._gateway
        waiter = gateway.watch("")  # no command id, because only the partition's progress matters
        try:
            await gateway.wait_until_passed(partition, end - 1, waiter, limits.WAIT_MAX_S)
        finally:
            gateway.unwatch("", waiter)
        if gateway.progress[partition].next_offset < end:
            raise Problem("unavailable").retry_after(5)


def _no_op(event: str) -> ReleaseHold:
    """Release a registration that does not exist, `reg_123` for `evt_123`. That is refused with `FENCED`."""
    return ReleaseHold(REGISTRATION + event.partition("_")[2])


def named_command_id(event: Event, purpose: str, name: str) -> str:
    return command_id((event.organizer, purpose, event.id, "system", name))


def system_command_id(cached_event: CachedEvent, subject: str, key_id: str) -> str:
    """Derive a deterministic command id from the event, a text that identifies the command, and a key id."""
    return command_id(
        (cached_event.event.organizer, _COMMAND_ID_SALT, cached_event.event.id, subject, key_id)
    )
