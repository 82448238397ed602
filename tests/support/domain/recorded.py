"""Partitions whose history is sealed, for tests of stored state that no supported rules produce.

Each file in `tests/released/partitions` has the facts that an older rules version decided. The test that uses
a recording says what it holds. The next command is decided as after an update, under the newest rules.
"""

from __future__ import annotations

import lzma
from collections.abc import Callable
from typing import Any

import msgspec

from tests.support.domain.partition import Partition
from tests.support.paths import RELEASED
from veltrix.domain.commands import Actor, AdoptRules
from veltrix.domain.events.event import Event
from veltrix.domain.facts import Fact
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.orders.registration import Registration
from veltrix.domain.state import PartitionState, evolve
from veltrix.formats.encoding.wire import decode_fact


class _Recording(msgspec.Struct):
    rules_version: int
    next_offset: int
    now_ms: int
    envelope_count: int
    facts: list[msgspec.Raw]
    values: dict[str, Any]


def recorded_partition(name: str, observe: Callable[[Event, Fact], None] | None = None) -> Partition:
    """Fold a recording and adopt the newest rules. `observe` gets each fact about a registration."""
    recording = _read(name)
    state = PartitionState(0, next_offset=recording.next_offset, rules_version=recording.rules_version)
    partition = Partition(state, recording.now_ms, envelope_count=recording.envelope_count)
    for encoded in recording.facts:
        numbered = decode_fact(bytes(encoded))
        evolve(state, numbered.fact)
        state.next_seq, state.log_time_ms = numbered.seq + 1, numbered.log_time_ms
        if observe and numbered.fact.registration:
            observe(partition.event(numbered.fact.event), numbered.fact)
    partition.submit(AdoptRules(NEWEST_RULES), actor=Actor.SYSTEM)
    partition.log.clear()  # a replay of the log begins with this state
    return partition


def recorded_values(name: str) -> dict[str, Any]:
    """Return what the recording's author knew independently of the facts."""
    return _read(name).values


def recorded_orders(name: str) -> tuple[Partition, list[Registration]]:
    """Return a recorded partition and its registrations, by event and then oldest first."""
    partition = recorded_partition(name)
    stored = (partition.state_of(event).registrations.values() for event in partition.state.events)
    return partition, [order for orders in stored for order in orders if order]


def _read(name: str) -> _Recording:
    path = RELEASED / "partitions" / f"{name}.json.xz"
    return msgspec.json.decode(lzma.decompress(path.read_bytes()), type=_Recording)
