"""Replays the command log through the business rules, reproducing each command's original result.

The log alone determines those results, with one exception. Release 1.1.0 did not store an event's VAT history
(`Event.vat`), so its processes lost the history whenever they loaded the event. Until the event's first
change under later rules, each command was therefore decided either with the last recorded history or with
none. The original facts show which applies. They only choose between these two, and are never copied.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from dataclasses import replace
from typing import Final

from veltrix.domain import limits
from veltrix.domain.events.event import Event, VatHistory
from veltrix.domain.facts import NumberedFact
from veltrix.domain.rules_versions import Since
from veltrix.domain.state import PartitionState
from veltrix.formats.encoding.wire import WireError, encode_fact
from veltrix.ports.errors import Mismatch
from veltrix.ports.ledger import Changes, Ledger, PartitionHead
from veltrix.ports.log import Log, LogIdentity
from veltrix.services.processing.batch import decide_batch, forget_touched, read_entries
from veltrix.services.processing.loading import load_state

# After this many unexplained differences, a replay no longer looks for lost VAT histories.
_REPLAY_DIFFERENCES_MAX: Final = 10

ReadFacts = Callable[[int, int, int], Awaitable[list[NumberedFact]]]
"""Reads facts like `Ledger.facts`."""


class VatLosses:
    """Follows facts to find the events that may have lost their VAT history, and when they did."""

    def __init__(self, read_original_facts: ReadFacts) -> None:
        self.events: dict[str, Event] = {}
        """The events whose history may not have been stored, as their last fact shows them."""
        self._read_original_facts = read_original_facts
        self._partitions_storing_vat: set[int] = set()
        self._events_assumed_lost: set[str] = set()
        self._unexplained: set[tuple[str, int]] = set()
        """The event and offset of each command that differs both with and without the history."""
        self._last_switch: tuple[str, int] | None = None

    def read(self, numbered: NumberedFact) -> None:
        if (numbered.fact.rules_version or 0) >= Since.STORED_VAT:
            self._partitions_storing_vat.add(numbered.partition)
        if event := numbered.fact.event_after:
            self._events_assumed_lost.discard(event.id)
            self.events.pop(event.id, None)
            if self._can_lose(event, numbered.partition):
                self.events[event.id] = event

    def apply(self, state: PartitionState) -> None:
        """Give each event of the batch the history that it is assumed to have."""
        for event_id in state.touched & self.events.keys():
            if loaded := state.events.get(event_id):
                event = self.events[event_id]
                loaded.event = without_vat_history(event) if event_id in self._events_assumed_lost else event

    async def first_difference(self, changes: Changes) -> tuple[str, int] | None:
        """Return the event and offset of the first command whose different result a loss may explain."""
        events_at_risk = {
            row.event.id for row in changes.events if self._can_lose(row.event, changes.partition)
        }
        commands = [
            (decision.event, decision.offset)
            for decision in changes.decisions
            if decision.event in self.events or decision.event in events_at_risk
        ]
        if not commands or len(self._unexplained) >= _REPLAY_DIFFERENCES_MAX:
            return None
        count = len(changes.facts)
        last_seq_before_batch = changes.next_seq - count - 1
        try:
            # Read one more fact, in case the last command originally had more facts than in the replay.
            facts = await self._read_original_facts(changes.partition, last_seq_before_batch, count + 1)
        except WireError:
            return None  # the caller's comparison reports the damaged fact
        original, replayed = _by_command(facts), _by_command(changes.facts)
        differing = (command for command in commands if original[command] != replayed[command])
        return next((command for command in differing if command not in self._unexplained), None)

    def switch(self, event_id: str, offset: int) -> None:
        """Toggle whether the event's VAT history is assumed to be lost.

        A second call in a row for the same command means that neither assumption reproduces its result.
        The difference is then recorded as unexplained.
        """
        self._events_assumed_lost ^= {event_id}
        if self._last_switch == (event_id, offset):
            self._unexplained.add((event_id, offset))
        self._last_switch = event_id, offset

    def _can_lose(self, event: Event, partition: int) -> bool:
        return partition not in self._partitions_storing_vat and event.vat != VatHistory()


async def replay(
    log: Log, ledger: Ledger, head: PartitionHead, end: int, quarantined: Mapping[int, str], losses: VatLosses
) -> AsyncIterator[Changes]:
    """Decide a partition's records from `head` up to `end` into `ledger`, and yield each committed batch.

    Raises `Mismatch` if the log is too short.
    """
    state, batch_end = state_at(head, log.identity), end
    while (start := state.next_offset) < end:
        limit = min(limits.READ_BATCH_MAX, batch_end - start)
        records = await log.read(head.partition, start, limit, limits.READ_WAIT_S)
        if not records:
            raise Mismatch(
                f"partition {head.partition}: the ledger decided up to offset {end}, but the log ends at "
                f"{start}; restore both from the same time"
            )
        entries = read_entries(records)
        await load_state(state, entries, ledger)
        losses.apply(state)
        changes = decide_batch(state, entries, head.term, quarantined).changes
        if difference := await losses.first_difference(changes):
            # Discard the batch. A history can only be switched before a batch's first command.
            state = state_at(await ledger.head(head.partition) or head, log.identity)
            event_id, offset = difference
            if offset == start:
                losses.switch(event_id, offset)
            else:
                batch_end = offset  # stop before this command, so that it begins the following batch
            continue
        await ledger.commit(changes)
        for fact in changes.facts:
            losses.read(fact)
        forget_touched(state, limits.EVENTS_CACHED)  # bounds the memory
        batch_end = end
        yield changes


def state_at(head: PartitionHead, log: LogIdentity) -> PartitionState:
    """Return the state from which a partition continues, with nothing loaded."""
    return PartitionState(
        head.partition, log.generation, head.next_offset, head.log_time_ms, head.rules_version, head.next_seq
    )


def without_vat_history(event: Event) -> Event:
    return replace(event, vat=VatHistory())


def _by_command(facts: Iterable[NumberedFact]) -> dict[tuple[str, int], list[bytes]]:
    encoded = defaultdict(list)
    for numbered in facts:
        encoded[numbered.fact.event, numbered.offset].append(encode_fact(numbered))
    return encoded
