"""Replays the command log through the business rules, reproducing each command's original result.

The log alone determines those results, with one exception: an event's row may have lost its VAT history
(`domain/history/vat.py`). The replay assumes the loss, unless it leads to other facts than the original ones.
Those only choose between the two possible rows, and are never copied.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping

from veltrix.domain import limits
from veltrix.domain.history.vat import UnstoredVat
from veltrix.formats.encoding.wire import encode_fact
from veltrix.ports.history import History
from veltrix.ports.ledger import Changes, Ledger
from veltrix.ports.log import Log
from veltrix.services.processing.batch import decide_batch, forget_touched, read_entries
from veltrix.services.processing.folding import bind_partition, read_decided, state_at
from veltrix.services.processing.loading import load_state


async def replay(
    log: Log,
    ledger: Ledger,
    partition: int,
    end: int,
    quarantined: Mapping[int, str],
    original: History,
    unstored_vat: UnstoredVat,
) -> AsyncIterator[Changes]:
    """Decide a partition's records from the head of `ledger` up to `end`, and yield each committed batch.

    The caller passes all facts to `unstored_vat`. Raises `Mismatch` if the log is too short.
    """
    head = await bind_partition(ledger, partition, log.identity)
    state = state_at(head, log.identity)
    events_with_history: set[str] = set()
    while (start := state.next_offset) < end:
        entries = read_entries(
            await read_decided(log, partition, start, min(limits.READ_BATCH_MAX, end - start))
        )
        await load_state(state, entries, ledger)
        doubtful_events = state.touched & unstored_vat.events.keys()
        for event_id in doubtful_events & events_with_history:
            if loaded := state.events[event_id]:
                loaded.event = unstored_vat.events[event_id]
        changes = decide_batch(state, entries, head.term, quarantined).changes
        if (untried := doubtful_events - events_with_history) and (
            differing := await _first_differing_event(changes, original)
        ) in untried:
            events_with_history.add(differing)
            state = state_at(await ledger.head(partition) or head, log.identity)  # discards the batch
            continue
        await ledger.commit(changes)
        forget_touched(state, limits.EVENTS_CACHED)  # bounds the memory
        yield changes


async def _first_differing_event(changes: Changes, original: History) -> str:
    """Return the event of the first command whose facts are not the original ones, or ""."""
    stored = await original.decisions(changes.partition, changes.old_offset, len(changes.decisions))
    replayed_facts = iter(changes.facts)
    for decision, (_, original_facts) in zip(changes.decisions, stored, strict=False):
        if original_facts != [encode_fact(next(replayed_facts)) for _ in range(decision.facts)]:
            return decision.event
    return ""
