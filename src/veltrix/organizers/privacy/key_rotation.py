"""Moves records to their owner's current key, before an older key is destroyed although its owner stays.

That happens when answers are deleted, and when an attendee in a contact's data is erased.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

from veltrix.commands.event_cache import CachedEvent
from veltrix.commands.submitter import CommandSubmitter
from veltrix.domain import limits
from veltrix.domain.commands import KIND_OF, AttributeKey, ErasePerson
from veltrix.domain.orders.registration import FormerHolder, Registration
from veltrix.domain.outcomes import Decision
from veltrix.jobs.system_commands import SystemCommands
from veltrix.organizers.privacy.data_subject import earlier_contacts
from veltrix.ports.paging import history_of
from veltrix.ports.registration import Ports
from veltrix.records.personal import PersonalRecords
from veltrix.records.store import Record


@dataclass(slots=True)
class _OldKeys:
    """By key id: the commands that introduced the keys, their secrets, and the successors found so far."""

    entry: CachedEvent
    commands: Mapping[str, str]
    secrets: Mapping[str, bytes] = field(repr=False)
    successors: dict[str, str | None] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class KeyRotation:
    """`kinds` are the records to keep. Notes are not among them: they are deleted with the old key."""

    ports: Ports
    submitter: CommandSubmitter
    commands: SystemCommands
    kinds: Sequence[PersonalRecords[Any]]

    @asynccontextmanager
    async def replacing(self, entry: CachedEvent, old_keys: Mapping[str, str]) -> AsyncIterator[None]:
        """Surrounds the erasure of `old_keys`, which maps key ids to the commands that introduced them.

        Records move before it, so that a crash loses none. A concurrent request can write with an old key
        for as long as the vault has it, so they move again afterwards, with a copy of the keys in memory.
        """
        secrets = await self.ports.vault.keys(list(old_keys)) if old_keys else {}
        if not secrets:
            yield
            return
        old = _OldKeys(entry, old_keys, secrets)
        await self._move_records(old)
        yield
        with suppress(TimeoutError):  # a stalled relay must not fail an erasure that is decided
            async with asyncio.timeout(limits.WAIT_DEFAULT_S):
                while await self.ports.vault.existing(list(secrets)):  # noqa: ASYNC110 - another process
                    await asyncio.sleep(limits.KEYS_DESTROYED_POLL_S)
        await self._move_records(old)

    async def _move_records(self, old: _OldKeys) -> None:
        """Bank accounts follow their money to other events, so all of the organizer's records are read."""
        for kind in self.kinds:
            async for record in kind.store.scan(old.entry.event.organizer):
                await self._move(kind, record, old)

    async def _move(self, kind: PersonalRecords[Any], record: Record[Any] | None, old: _OldKeys) -> None:
        while record is not None:
            successors = {
                key_id: successor
                for key_id in kind.key_ids(record)
                if key_id in old.secrets and (successor := await self._successor(key_id, old))
            }
            if not successors:
                return
            secrets = {key_id: old.secrets[key_id] for key_id in successors}
            if await kind.replace_keys(record, successors, self.ports.vault, self.ports.entropy, secrets):
                return
            record = await kind.store.get(record.document.organizer, record.id)

    async def _successor(self, key_id: str, old: _OldKeys) -> str | None:
        if key_id not in old.successors:
            decided = await self.ports.queries.decision(old.commands[key_id])
            if decided is None:
                return None
            current = await self._current_key(decided[0])
            old.successors[key_id] = current or await self._new_key(old.entry, decided[0])
        return old.successors[key_id]

    async def _new_key(self, entry: CachedEvent, stored: Decision) -> str | None:
        """A key for somebody whose data no registration has, as after a transfer under rules 10. None if
        they were erased meanwhile, because an erasure destroys only the keys from before it."""
        if stored.person is None:
            return None
        key_id, _ = await self.submitter.reserve.take()
        if not await self.commands.submit_one(entry, AttributeKey(stored.person, key_id, stored.subject)):
            return None
        await self.ports.queries.barrier()
        async for decision, _fact in history_of(self.ports.queries, entry.event.id, stored.person):
            if decision.kind == KIND_OF[ErasePerson] and decision.offset > stored.offset:
                return None
        return key_id

    async def _current_key(self, stored: Decision) -> str | None:
        """The key of the holder whose data the command stored, also after a transfer or an address
        correction. None if the registration no longer has their data."""
        queries = self.ports.queries
        if (registration := await queries.registration(stored.subject)) is None:
            return None
        owner = stored.person
        holders: list[Registration | FormerHolder] = [registration, *(registration.former_holders or ())]
        for holder in holders:
            if holder.person == owner:
                return holder.box.key_id
            async for earlier in earlier_contacts(queries, registration.event, holder.person):
                if (earlier.person, earlier.registration.id) == (owner, registration.id):
                    return holder.box.key_id
        return None
