"""Time-sortable ids of events, registrations and other entities, derived from the creating command.

An id is `prefix + hex(time 48 bit | partition 16 bit | hash 64 bit)`. The time is the decision's log time.
The partition routes later commands without a lookup. The hash comes from the command id, so that replaying a
command produces the same id. Ids are not secret; links and ticket codes are.

    evt_    01a3185c5000  0003       0c4a4f5df0a84025
    prefix  time          partition  hash
    [:4]    [4:16]        [16:20]    [20:]
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from typing import Final

EVENT: Final = "evt_"
REGISTRATION: Final = "reg_"
COMMAND: Final = "cmd_"
KEY: Final = "key_"
NOTICE: Final = "ntc_"
ENDPOINT: Final = "ep_"
SIGNING: Final = "sgn_"
SERIES: Final = "srs_"
ORDER: Final = "ord_"
PAYMENT: Final = "pay_"
REFUND: Final = "rfd_"

_ENTITY_DIGESTS: Final = {
    prefix: hashlib.blake2b(digest_size=8, person=prefix.encode()) for prefix in (EVENT, REGISTRATION)
}
_HEX_CHARS: Final = 32
_ARRIVAL_GENERATION_SHIFT: Final = 48
"""An arrival number has the log offset in its low 48 bits, and the log's generation above them."""
_OFFSET_GENERATION_SHIFT: Final = 40
"""Each generation of the log has its own range of 2**40 offsets; see `first_offset`."""


def command_id(parts: Iterable[str]) -> str:
    """The id of a command: a hash of organizer, route, event, credential and Idempotency-Key.

    Each part has a length prefix, so that different lists of parts cannot produce the same input.
    """
    digest = hashlib.blake2b(digest_size=16, person=b"veltrix-command")
    for part in parts:
        digest.update(_length_prefixed(part))
    return COMMAND + digest.hexdigest()


class CommandIds:
    """Ids of commands that differ only in their last part: `of(key)` is `command_id((*parts, key))`."""

    __slots__ = ("_digest",)

    def __init__(self, parts: Iterable[str]) -> None:
        self._digest = hashlib.blake2b(digest_size=16, person=b"veltrix-command")
        for part in parts:
            self._digest.update(_length_prefixed(part))

    def of(self, key: str) -> str:
        """The id of the command with this key."""
        digest = self._digest.copy()
        raw = key.encode()
        digest.update(len(raw).to_bytes(4, "big") + raw)
        return COMMAND + digest.hexdigest()


def _length_prefixed(part: str) -> bytes:
    raw = part.encode()
    return len(raw).to_bytes(4, "big") + raw


def entity_id(prefix: str, time_ms: int, partition: int, command: str) -> str:
    """The id of what `command` creates when it is decided at `time_ms` (log time) on `partition`."""
    digest = _ENTITY_DIGESTS[prefix].copy()
    digest.update(command.encode())
    return f"{prefix}{time_ms << 16 | partition:016x}{digest.hexdigest()}"


def received_id(registration: str, ticket_number: int) -> str:
    """Return the id of the new registration for a transferred ticket.

    The id keeps the time and partition of `registration`, and gets a new hash. It is unique because a ticket
    leaves its registration only once.
    """
    digest = _ENTITY_DIGESTS[REGISTRATION].copy()
    digest.update(f"{registration}/{ticket_number}".encode())
    return registration[: len(REGISTRATION) + _HEX_CHARS // 2] + digest.hexdigest()


def is_id(prefix: str, value: str) -> bool:
    """Whether `value` is a well-formed id with this prefix."""
    body = value.removeprefix(prefix)
    return value.startswith(prefix) and len(body) == _HEX_CHARS and not body.strip("0123456789abcdef")


def partition_of(entity: str) -> int:
    """The partition in an event's or registration's id, which must be well-formed."""
    return int(entity[16:20], 16)


def created_ms_of(entity: str) -> int:
    """The log time in an event's or registration's id, which must be well-formed."""
    return int(entity[4:16], 16)


def id_bytes(entity: str) -> bytes:
    """An id's 16 bytes."""
    return bytes.fromhex(entity[4:])


def arrival_number(generation: int, offset: int) -> int:
    """Return a command's arrival number: its log generation and offset as one sortable integer."""
    return (generation << _ARRIVAL_GENERATION_SHIFT) | offset


def split_arrival(arrival: int) -> tuple[int, int]:
    """The (generation, offset) in an arrival number."""
    return arrival >> _ARRIVAL_GENERATION_SHIFT, arrival & ((1 << _ARRIVAL_GENERATION_SHIFT) - 1)


def first_offset(generation: int) -> int:
    """Return the first offset of a log generation. The generation rises when the command log is replaced.

    Offsets keep rising across generations, so a database that outlives its log never sees an offset twice.
    """
    return generation << _OFFSET_GENERATION_SHIFT


def generation_of(offset: int) -> int:
    """The generation of the log that an offset belongs to."""
    return offset >> _OFFSET_GENERATION_SHIFT


def notice_id(partition: int, seq: int, recipient: str, channel: str, time_ms: int | None = None) -> str:
    """The id of a fact's notice to a recipient over a channel. All its attempts use the same id.

    With the fact's log time, ids sort by time, so that the index of a store grows at its end.
    """
    text = f"{partition}/{seq}/{recipient}/{channel}"
    digest = hashlib.blake2b(text.encode(), digest_size=16, person=b"veltrix-notice").hexdigest()
    return NOTICE + (digest if time_ms is None else f"{time_ms:012x}{digest[12:]}")
