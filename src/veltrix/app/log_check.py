"""Verifies that the command log and the ledger (the state computed from that log) belong together.

They can differ after one of them was restored or replaced. The registration service then halts the affected
partitions, so that it accepts no commands that cannot be processed. The processing service runs the same
check when it takes over a partition.

A partition's `PartitionHead` is the ledger's position: the next log offset to decide (process), and the
number of the next fact. Its `term` changes whenever the partition gets a new owner.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from typing import Final, Protocol

from veltrix.domain import limits
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import Mismatch, PortError
from veltrix.ports.feed import Feed
from veltrix.ports.ledger import MOVING_TOPIC_PREFIX, PartitionHead, Term
from veltrix.ports.log import Log
from veltrix.services.processing.batch import record_hash

_log = get_logger("registration")

_CHECK_INTERVAL_S: Final = 5.0
_RETRY_S: Final = 1.0
_ATTEMPTS: Final = 3
_RESTORE_ADVICE: Final = "they do not belong together. Restore both from the same time."


class Heads(Protocol):
    """The part of the ledger interface that `LogCheck` needs."""

    async def head(self, partition: int) -> PartitionHead | None:
        """Return the ledger's position in a partition, or None if it has none yet."""

    async def heads(self) -> list[PartitionHead]:
        """Return the ledger's position in each partition that has one."""


class LogState(Protocol):
    """The state of the log's servers."""

    async def check(self) -> None:
        """Raise `Mismatch` if the log was deleted or replaced, or `Unavailable` if a partition is down."""

    async def shortage(self) -> str:
        """Return the reason why no partition accepts records, or "" if some may."""


@dataclass(slots=True)
class LogCheck:
    """Keeps `halted` (partition: reason) up to date; the command gateway reads it."""

    log: Log
    queries: Heads
    feed: Feed | None = None
    state: LogState | None = None
    attempts: int = _ATTEMPTS
    """How often the log's end is read before the log counts as too short. In a cluster, the end may lag."""
    outage_reason: str = ""
    """Why no partition can take commands, although the log is the right one; empty if some can."""
    halted: dict[int, str] = field(default_factory=dict)
    _record_checks: dict[int, tuple[Term, str]] = field(default_factory=dict)
    """The cached result of `_record_differs` for each partition, with the term in which it is valid."""
    _end_offsets: dict[int, int] = field(default_factory=dict)
    """The last known end offset of each partition."""
    _feed_checks: dict[int, tuple[Term, str]] = field(default_factory=dict)
    """The cached result of `_published_ahead` for each partition, with the term in which it is valid."""

    async def check(self) -> None:
        """Check every partition. The state of a partition that cannot be read now stays the same."""
        log_failure = await self._log_gone()
        try:
            heads = {} if log_failure else {head.partition: head for head in await self.queries.heads()}
        except PortError as error:
            _log.debug("not_compared", error=str(error))
            return
        for partition in range(self.log.identity.partitions):
            try:
                reason = log_failure or await self._halt_reason(partition, heads.get(partition))
            except PortError as error:
                _log.debug("not_compared", partition=partition, error=str(error))
                continue
            if reason and self.halted.get(partition) != reason:
                _log.error("partition_halted", partition=partition, error=reason)
                self.halted[partition] = reason
            elif not reason and self.halted.pop(partition, ""):
                _log.info("partition_sound_again", partition=partition)

    async def run(self) -> None:
        """Check every few seconds until cancelled."""
        while True:
            await asyncio.sleep(_CHECK_INTERVAL_S)
            await self.check()

    async def _log_gone(self) -> str:
        """Update `outage_reason`. Return an error message if the log was deleted or replaced, else "".

        The other checks cache their results, so they would not notice this.
        """
        if self.state is None:
            return ""
        outage_reason = ""
        try:
            await self.state.check()
        except Mismatch as error:
            return str(error)
        except PortError:
            outage_reason = await self.state.shortage()
        finally:
            self.outage_reason = outage_reason
        return ""

    async def _halt_reason(self, partition: int, head: PartitionHead | None) -> str:
        """Return the reason why the partition must not be used, or ""."""
        if head is None:
            return ""
        if head.topic_id.startswith(MOVING_TOPIC_PREFIX):
            return f"partition {partition}: `veltrix move` has not finished; run it to the end"
        if head.topic_id and head.topic_id != self.log.identity.topic_id:
            return (
                f"partition {partition}: the ledger belongs to the log {head.topic_id}, this one is "
                f"{self.log.identity.topic_id}; {_RESTORE_ADVICE} If that log is lost: "
                "veltrix restore --new-log"
            )
        try:
            return (
                await self._log_too_short(head)
                or await self._record_differs(head)
                or await self._published_ahead(head)
            )
        except Mismatch as error:
            return str(error)

    async def _log_too_short(self, head: PartitionHead) -> str:
        """Return an error message if the log ends before the ledger's offset, otherwise ""."""
        end_offset = self._end_offsets.get(head.partition, 0)  # a log only grows
        if head.next_offset <= end_offset:
            return ""
        for attempt in range(self.attempts):
            if attempt:
                await asyncio.sleep(_RETRY_S)
            _, end_offset = await self.log.bounds(head.partition)
            if head.next_offset <= end_offset:
                self._end_offsets[head.partition] = end_offset
                return ""
        return (
            f"partition {head.partition}: the ledger is at offset {head.next_offset}, but the log ends at "
            f"{end_offset}; {_RESTORE_ADVICE}"
        )

    async def _published_ahead(self, head: PartitionHead) -> str:
        """Return an error message if the ledger lacks published facts. Checked once per ownership term."""
        if self.feed is None:
            return ""
        partition = head.partition
        checked_term, cached_reason = self._feed_checks.get(partition, (None, ""))
        if checked_term == head.term:
            return cached_reason
        published = await self.feed.last_seq(partition)
        # Read the ledger after the feed, because facts are committed before they are published.
        current_head = await self.queries.head(partition)
        reason = ""
        if current_head is not None and published >= current_head.next_seq:
            reason = (
                f"partition {partition}: fact {published} was published, but the ledger ends at fact "
                f"{current_head.next_seq - 1}: it was restored from an older backup. "
                "Stop all services and run: veltrix restore"
            )
        self._feed_checks[partition] = (head.term, reason)
        return reason

    async def _record_differs(self, head: PartitionHead) -> str:
        """Return an error message if the last processed record has changed in the log.

        Checked once per term.
        """
        partition = head.partition
        checked_term, cached_reason = self._record_checks.get(partition, (None, ""))
        if not head.last_hash:  # no record of this log is decided
            return ""
        if checked_term == head.term:
            return cached_reason
        records = await self.log.read(
            partition, head.next_offset - 1, max_records=1, wait_s=limits.READ_WAIT_S
        )
        if not records:
            return ""
        reason = ""
        if record_hash(records[0].value) != head.last_hash:
            reason = (
                f"partition {partition}: record {head.next_offset - 1} of the log is not the one that was "
                f"decided; {_RESTORE_ADVICE}"
            )
        self._record_checks[partition] = (head.term, reason)
        return reason
