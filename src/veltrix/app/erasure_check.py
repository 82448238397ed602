"""Repeats erasures of personal data at startup, in case the vault was restored from an older backup.

Personal data is erased by destroying its encryption keys in the vault, so an older vault would make it
readable again. Completed erasures are recorded in the ledger. Undecided erasures are commands in the log that
the processing service has not executed yet.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Final

from veltrix.observability.logging import get_logger
from veltrix.ports.errors import Mismatch
from veltrix.ports.ledger import Ledger
from veltrix.ports.log import Log
from veltrix.ports.vault import Vault
from veltrix.services.processing.erasures import (
    count_restored_erased_keys,
    repeat_erasures,
    undecided_erasures,
)
from veltrix.services.processing.service import ProcessingService

_log = get_logger("serve")
_POLL_S: Final = 0.01


@dataclass(slots=True)
class ErasureCheck:
    """Repeats erasures that the ledger records, and waits for those that are still undecided in the log."""

    log: Log
    ledger: Ledger
    vault: Vault
    processing: ProcessingService

    async def complete_erasures(self) -> bool:
        """Destroy the keys of all erased people. Return whether processing had to be started for that."""
        partitions = range(self.log.identity.partitions)
        destroyed_keys = await repeat_erasures(self.ledger, self.vault, partitions)
        if destroyed_keys:
            _log.warning("erased_again", keys=destroyed_keys)
        end_offsets = {partition: await self._end_of_pending_erasures(partition) for partition in partitions}
        if not any(end_offsets.values()):
            return False
        await self.processing.start()
        for partition, offset in end_offsets.items():
            while not await self._is_decided_up_to(partition, offset):  # noqa: ASYNC110 - a ledger gives no signal
                await asyncio.sleep(_POLL_S)
        await repeat_erasures(self.ledger, self.vault, partitions)
        return True

    async def _end_of_pending_erasures(self, partition: int) -> int:
        """Return the offset after the partition's last undecided erasure, or 0 if there is none."""
        head = await self.ledger.head(partition)
        if head is not None and head.topic_id != self.log.identity.topic_id:
            return 0  # another log: its erasures do not concern this ledger
        try:
            return max(await undecided_erasures(self.log, self.ledger, partition), default=-1) + 1
        except Mismatch:  # the partition's owner reports this and stops
            return 0

    async def _is_decided_up_to(self, partition: int, offset: int) -> bool:
        head = await self.ledger.head(partition)
        if partition in self.processing.failed:
            return True
        return offset == 0 or (head is not None and head.next_offset >= offset)


async def require_erased_keys_destroyed(ledger: Ledger, vault: Vault, partitions: int) -> None:
    """Raise `Mismatch` if the vault has keys of erased people, as after restoring an older backup.

    Services that may read keys but not destroy them use this instead of `ErasureCheck`.
    """
    key_count = await count_restored_erased_keys(ledger, vault, range(partitions))
    if key_count:
        raise Mismatch(
            f"the vault has {key_count} key(s) of erased people: it was restored from an older backup. "
            "Stop all services and run: veltrix restore"
        )
