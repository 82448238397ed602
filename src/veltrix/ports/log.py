"""The log: a durable, ordered record of all commands."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol

from veltrix.domain import limits
from veltrix.ports.errors import Rejected


@dataclass(frozen=True, slots=True)
class LogIdentity:
    """Which log this is. `topic_id` never changes during its life; `generation` rises when it is replaced."""

    topic_id: str
    partitions: int
    generation: int


@dataclass(slots=True)
class Record:
    """A record to append. `trace` is a W3C traceparent or empty, `reply_to` the address for the reply."""

    value: bytes
    trace: str = ""
    reply_to: str = ""


def check_record(record: Record) -> None:
    """Raise `Rejected` for a record that no log stores."""
    if len(record.value) > limits.READ_BATCH_MAX_BYTES:
        raise Rejected(
            f"a record of {len(record.value)} bytes is too large; at most {limits.READ_BATCH_MAX_BYTES}"
        )
    try:
        f"{record.trace}{record.reply_to}".encode()
    except UnicodeEncodeError as error:
        raise Rejected(f"the record's trace or reply address is not valid text: {error}") from error


@dataclass(slots=True)
class Appended:
    """The position of a record; `append_ms` is by the log's clock, ms since the epoch."""

    partition: int
    offset: int
    append_ms: int


@dataclass(slots=True)
class LogRecord:
    """A record that was read."""

    offset: int
    append_ms: int
    value: bytes
    trace: str = ""
    reply_to: str = ""


class Log(Protocol):
    """One topic of commands, partitions numbered from 0, offsets gapless from 0.

    Order: if a caller awaits each append before the next, the records have rising offsets. Durability: an
    append that returned survives a crash of the process and a power failure.
    """

    @property
    def identity(self) -> LogIdentity:
        """Which log this is; fixed while it is open."""
        ...

    async def append(self, partition: int, record: Record) -> Appended:
        """Append one record; returns when it is durable. Concurrent appends share the cost of a write.

        Raises `Rejected` (too large, unknown partition), `Unavailable` (certainly not appended) or
        `OutcomeUnknown`. A cancelled append may still happen.
        """
        ...

    async def read(self, partition: int, offset: int, max_records: int, wait_s: float) -> list[LogRecord]:
        """Return up to `max_records` durable records from `offset` on, in order.

        Waits up to `wait_s` for the first; empty if none arrives. The size is limited too, but there is at
        least one record if one exists. Raises `Mismatch` for an offset before the first, `LogBehind` for one
        beyond the end of the log, `Unavailable` if the log cannot be read now.
        """
        ...

    async def bounds(self, partition: int) -> tuple[int, int]:
        """Return a partition's first offset, and the next offset to be written."""
        ...

    async def close(self) -> None:
        """Finish pending appends and close; safe to call twice."""
        ...
