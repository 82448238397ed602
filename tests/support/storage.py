"""Makes tests in memory depend on what a database would have stored.

The memory ledger keeps objects, and the decider caches events, so neither notices a field that is not stored.
For the other stores, `conformance/suites/stored_fields.py` shows that memory keeps what the databases keep.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager
from dataclasses import replace
from random import Random
from typing import Any
from unittest.mock import patch

import msgspec

from tests.support.conformance.filler import defaults_of
from veltrix.adapters.memory import MemoryLedger
from veltrix.adapters.sqlite.schema import event_of, event_row
from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import Registration
from veltrix.domain.state import PartitionState
from veltrix.formats.encoding.wire import decode_fact, encode_fact
from veltrix.ports.ledger import Changes
from veltrix.services.processing import processor

RELOAD_SHARE = 1 / 3
"""The share of batches after which the decider reloads. The others still test the state that it keeps."""

_decode_registrations = msgspec.json.Decoder(list[Registration]).decode


def serializing(ledger: MemoryLedger, losses: list[str] | None = None) -> MemoryLedger:
    """Make the ledger keep only what survives encoding, and add each field that does not to `losses`."""
    last_versions: dict[str, tuple[Event, Event]] = {}

    def stored_event(event: Event) -> Event:
        if event.id not in last_versions or last_versions[event.id][0] is not event:
            *columns, _last_start_ms, _remind_ms, reminded_ms, spec = event_row(0, event)
            last_versions[event.id] = event, event_of((*columns, spec, None, None, reminded_ms))
        return last_versions[event.id][1]

    async def commit(changes: Changes) -> None:
        stored = replace(
            changes,
            events=[replace(row, event=stored_event(row.event)) for row in changes.events],
            registrations=_decode_registrations(msgspec.json.encode(changes.registrations)),
            facts=[decode_fact(encode_fact(fact)) for fact in changes.facts],
        )
        if losses is not None:
            losses.extend(f"the ledger loses {path}" for path in _differences("changes", changes, stored))
        await type(ledger).commit(ledger, stored)

    ledger.commit = commit
    return ledger


def _differences(path: str, original: Any, stored: Any) -> Iterator[str]:
    if original == stored:
        return
    if type(original) is type(stored) is list:
        for pair in zip(original, stored, strict=True):
            yield from _differences(path, *pair)
    elif type(original) is type(stored) and (fields := defaults_of(type(original))):
        for name in fields:
            yield from _differences(f"{path}.{name}", getattr(original, name), getattr(stored, name))
    else:
        yield f"{path}: {original!r} became {stored!r}"


def reloading_decider(seed: int) -> AbstractContextManager[Any]:
    """Make the decider drop all events after random batches, so that it loads them from the ledger again."""
    random, forget_touched = Random(seed), processor.forget_touched

    def forget(state: PartitionState, max_events: int) -> None:
        forget_touched(state, 0 if random.random() < RELOAD_SHARE else max_events)

    return patch.object(processor, "forget_touched", forget)
