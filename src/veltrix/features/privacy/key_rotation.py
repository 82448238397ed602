"""Re-encrypts records, such as bank accounts, before the key that protects them is destroyed.

Personal data is erased by destroying its key. Suppose that Bob registered Ada, and his refund account is
encrypted under the same key as that registration. Erasing Ada gives the registration a new key and destroys
the old one. Bob's account must move to the new key, its "successor", to stay readable. The same is needed
when form answers are deleted.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from typing import Any, Final

from veltrix.domain import limits
from veltrix.domain.commands import KIND_OF, AttributeKey, ErasePerson
from veltrix.domain.orders.registration import FormerHolder, Registration
from veltrix.domain.outcomes import Decision
from veltrix.features.privacy.data_subject import earlier_contacts
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.personal import PersonalRecords
from veltrix.foundation.records.store import Record
from veltrix.ports.paging import history_of
from veltrix.ports.registration import Ports

_KEYS_DESTROYED_POLL_S: Final = 0.1


@dataclass(slots=True)
class _OldKeys:
    """The encryption keys of one event that are being replaced. All mappings are by key id."""

    cached_event: CachedEvent
    commands: Mapping[str, str]
    """The id of the command that first used each key."""
    secrets: Mapping[str, bytes] = field(repr=False)
    successors: dict[str, str | None] = field(default_factory=dict)
    """A cache of the replacement keys' ids. None means that a key has no replacement."""


@dataclass(frozen=True, slots=True)
class KeyRotation:
    """Rotates the keys of `record_types`. Notes are deliberately excluded, so they become unreadable."""

    ports: Ports
    submitter: CommandSubmitter
    commands: SystemCommands
    record_types: Sequence[PersonalRecords[Any]]

    @asynccontextmanager
    async def replacing(self, cached_event: CachedEvent, old_keys: Mapping[str, str]) -> AsyncIterator[None]:
        """Re-encrypt records around a block that destroys `old_keys` (key id to originating command id).

        The first pass runs before the block, so that a crash loses no record. A concurrent request can write
        with an old key while the vault has it, so a second pass follows, using a copy of the keys in memory.
        """
        secrets = await self.ports.vault.keys(list(old_keys)) if old_keys else {}
        if not secrets:
            yield
            return
        retired_keys = _OldKeys(cached_event, old_keys, secrets)
        await self._reencrypt_records(retired_keys)
        yield
        # Wait until the processing service has destroyed the old keys. A timeout is not an error: the erasure
        # has already been accepted, and the keys will be destroyed later.
        with suppress(TimeoutError):
            async with asyncio.timeout(limits.WAIT_DEFAULT_S):
                while await self.ports.vault.existing(list(secrets)):  # noqa: ASYNC110 - another process
                    await asyncio.sleep(_KEYS_DESTROYED_POLL_S)
        await self._reencrypt_records(retired_keys)

    async def _reencrypt_records(self, retired_keys: _OldKeys) -> None:
        """Re-encrypt the affected records in all the organizer's events.

        One event is not enough, because a bank account follows a payment that is moved to another event.
        """
        for record_type in self.record_types:
            async for record in record_type.store.scan(retired_keys.cached_event.event.organizer):
                await self._reencrypt_record(record_type, record, retired_keys)

    async def _reencrypt_record(
        self, record_type: PersonalRecords[Any], record: Record[Any] | None, retired_keys: _OldKeys
    ) -> None:
        """Re-encrypt one record, and retry if it was changed concurrently."""
        while record is not None:
            successors = {}
            for key_id in record_type.key_ids(record):
                if key_id not in retired_keys.secrets:
                    continue
                if successor := await self._successor(key_id, retired_keys):
                    successors[key_id] = successor
            if not successors:
                return
            secrets = {key_id: retired_keys.secrets[key_id] for key_id in successors}
            if await record_type.replace_keys(
                record, successors, self.ports.vault, self.ports.entropy, secrets
            ):
                return
            record = await record_type.store.get(record.document.organizer, record.id)

    async def _successor(self, key_id: str, retired_keys: _OldKeys) -> str | None:
        """Return the id of the key that replaces `key_id`, creating a key if necessary, or None."""
        if key_id not in retired_keys.successors:
            # The stored outcome of the command that first used the key names its owner and registration.
            decision_and_fact = await self.ports.queries.decision(retired_keys.commands[key_id])
            if decision_and_fact is None:
                return None
            origin, _ = decision_and_fact
            successor = await self._current_key(origin)
            if not successor:
                successor = await self._create_key(retired_keys.cached_event, origin)
            retired_keys.successors[key_id] = successor
        return retired_keys.successors[key_id]

    async def _create_key(self, cached_event: CachedEvent, origin: Decision) -> str | None:
        """Create a key for a person whose data is no longer in any registration.

        This happens after a ticket transfer that recorded no former holder. `origin` is the outcome
        of the command that first used the old key. Return None if the person has since been erased, because
        that erasure would not destroy the new key.
        """
        if origin.person is None:
            return None
        # Take an unused key from the pool of prepared keys. `AttributeKey` assigns it to the person and their
        # registration (`origin.subject`), so that a later erasure destroys it.
        key_id, _ = await self.submitter.reserve.take()
        if not await self.commands.submit_one(
            cached_event, AttributeKey(origin.person, key_id, origin.subject)
        ):
            return None
        # Make the following reads current, so that they cannot miss a recent erasure.
        await self.ports.queries.sync_reads()
        async for decision, _fact in history_of(self.ports.queries, cached_event.event.id, origin.person):
            # A higher log offset means that the erasure came after the old key's first use.
            if decision.kind == KIND_OF[ErasePerson] and decision.offset > origin.offset:
                return None
        return key_id

    async def _current_key(self, origin: Decision) -> str | None:
        """Return the id of the key that now encrypts the personal data of `origin`'s person.

        The person is also found after a ticket transfer or an address correction. Return None if the
        registration no longer has their data.
        """
        queries = self.ports.queries
        if (registration := await queries.registration(origin.subject)) is None:
            return None
        owner_hash = origin.person
        holders: list[Registration | FormerHolder] = [registration, *(registration.former_holders or ())]
        for holder in holders:
            if holder.person == owner_hash:
                return holder.payload.key_id
            async for previous_contact in earlier_contacts(queries, registration.event, holder.person):
                is_same_registration = previous_contact.registration.id == registration.id
                if is_same_registration and previous_contact.person == owner_hash:
                    return holder.payload.key_id
        return None
