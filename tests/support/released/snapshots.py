"""Starts an in-memory platform on the data that an earlier release has left.

A snapshot was recorded once, by running a scenario on that release, and never changes. The docstring of each
test says what its snapshot holds. A snapshot is compressed JSON, with commands and facts in their wire
formats. The ledger is rebuilt from the decisions and facts, and the services rebuild the order rows.
"""

from __future__ import annotations

import lzma
from dataclasses import replace
from itertools import islice
from typing import TYPE_CHECKING, Any, Final
from unittest.mock import patch

import msgspec

from tests.support.clock import wall_clock
from tests.support.paths import RELEASED
from tests.support.released.provider_states import restore_provider
from veltrix.adapters.memory import MemoryLedger
from veltrix.domain.accounts.journal import Charge, Entry
from veltrix.domain.events.event import VatHistory
from veltrix.domain.facts import NumberedFact
from veltrix.domain.outcomes import Decision
from veltrix.domain.state import PartitionState, RequiredKeys, evolve
from veltrix.formats.encoding.wire import decode_fact
from veltrix.ports.access import ApiKey
from veltrix.ports.documents import Document
from veltrix.ports.journal import Cursor, JournalBatch, JournalRow
from veltrix.ports.ledger import Term
from veltrix.ports.log import LogIdentity, LogRecord
from veltrix.ports.members import Member
from veltrix.ports.notification.settings import Endpoint, NoticeTemplate, SigningSecret, Suppression
from veltrix.services.processing.batch import collect_changes, forget_touched, merge
from veltrix.services.processing.sealing import seal_ledger

if TYPE_CHECKING:
    from tests.support.platform import Platform

SNAPSHOTS: Final = RELEASED / "scenarios"
_TERM: Final = Term(epoch=0, revision=0)
"""Older than the term of any processing service."""


class RecordedJournal(msgspec.Struct):
    """A partition's part of the journal. Each row has the fields of a `JournalRow`."""

    cursor: Cursor
    charges: list[dict[str, Any]]
    entries: list[dict[str, Any]]
    states: dict[str, bytes]


class RecordedPartition(msgspec.Struct):
    """A record is its append time, its command with one character for each byte (Latin-1), and its trace."""

    records: list[tuple[int, str, str]]
    decisions: list[Decision]
    facts: list[msgspec.Raw]
    rules_version: int
    last_hash: str
    relayed_seq: int
    journal: RecordedJournal


class RecordedSettings(msgspec.Struct):
    """The settings of the notification service."""

    endpoints: list[Endpoint]
    secrets: dict[str, SigningSecret]
    suppressions: list[tuple[tuple[str, str, str], Suppression]]
    templates: list[tuple[tuple[str, str, str], list[NoticeTemplate]]]


class Snapshot(msgspec.Struct):
    """What a platform had stored at `now_ms`."""

    now_ms: int
    partitions: list[RecordedPartition]
    events_without_vat_history: list[str]
    """Events whose rows lack the history that their facts have, because 1.1.0 did not store it."""
    vault: dict[str, bytes]
    documents: list[Document]
    archived_documents: list[Document]
    api_keys: list[ApiKey]
    members: list[Member]
    notification: RecordedSettings
    provider: dict[str, Any] | None
    """The state of the payment provider's double."""
    values: dict[str, Any]
    """What the scenario has noted for its tests, such as ids, links and earlier responses."""


def read_snapshot(name: str) -> Snapshot:
    return msgspec.json.decode(lzma.decompress((SNAPSHOTS / f"{name}.json.xz").read_bytes()), type=Snapshot)


async def load_snapshot(platform: Platform, snapshot: Snapshot, provider: Any = None) -> None:
    """Fill the stores of a platform that has not started, and set the clock to the snapshot's time.

    `provider` is the payment provider's double, unless the platform uses that double directly.
    """
    assert platform.log.identity.partitions == len(snapshot.partitions), "pass the recorded `partitions`"
    wall_clock.advance(snapshot.now_ms - platform.clock.now_ms())
    for number, partition in enumerate(snapshot.partitions):
        platform.log._records[number] += [
            LogRecord(offset, append_ms, value.encode("latin-1"), trace)
            for offset, (append_ms, value, trace) in enumerate(partition.records)
        ]
        await _fold(platform.ledger, platform.log.identity, number, partition)
        await platform.journal_store.append(
            number, Cursor(), partition.journal.cursor, _journal_batch(partition.journal)
        )
    await seal_ledger(platform.ledger, lambda *_: None)
    for event in snapshot.events_without_vat_history:
        row = platform.ledger._tables.events[event]
        row.event = replace(row.event, vat=VatHistory())
    platform.vault._keys |= snapshot.vault
    await platform.documents.add(snapshot.documents + snapshot.archived_documents)
    platform.documents._archived |= set(snapshot.archived_documents)
    for key in snapshot.api_keys:
        await platform.access.add(key)
    if console := platform.externals.console:
        for member in snapshot.members:
            await console.members.save(member)
    await _load_settings(platform, snapshot.notification)
    if snapshot.provider:
        restore_provider(provider or platform.externals.payment_providers["stripe"], snapshot.provider)
    platform.recorded = snapshot.values


async def _fold(ledger: MemoryLedger, log: LogIdentity, number: int, partition: RecordedPartition) -> None:
    """Commit each decision with its facts, at the time of the decision."""
    head = await ledger.take_over(number, _TERM, "snapshot", log)
    state = PartitionState(number, log.generation, 0, 0, partition.rules_version, head.next_seq)
    remaining_facts = (decode_fact(bytes(fact)) for fact in partition.facts)
    with patch.object(ledger, "_clock") as clock:
        clock.now_ms = lambda: state.log_time_ms
        for decision in partition.decisions:
            facts = list(islice(remaining_facts, decision.facts))
            await _apply(ledger, state, facts)
            state.next_offset, state.log_time_ms = decision.offset + 1, decision.log_time_ms
            state.rules_version = partition.rules_version
            changes = collect_changes(state, _TERM, decision.offset, partition.last_hash, [decision], facts)
            await ledger.commit(changes)
            forget_touched(state, max_events=0)
    await ledger.relayed(number, _TERM, partition.relayed_seq)


async def _apply(ledger: MemoryLedger, state: PartitionState, facts: list[NumberedFact]) -> None:
    events = {numbered.fact.event for numbered in facts}
    registrations = {numbered.fact.registration.id for numbered in facts if numbered.fact.registration}
    needs = RequiredKeys(events=events, registrations=registrations)
    merge(state, [], await ledger.load(state.partition, needs))
    state.touched |= events
    state.next_seq += len(facts)
    for numbered in facts:
        evolve(state, numbered.fact)


def _journal_batch(journal: RecordedJournal) -> JournalBatch:
    rows = [
        JournalRow(**row | {"row": msgspec.convert(row["row"], kind)})
        for kind, recorded_rows in ((Charge, journal.charges), (Entry, journal.entries))
        for row in recorded_rows
    ]
    return JournalBatch(rows, dict(journal.states))


async def _load_settings(platform: Platform, recorded: RecordedSettings) -> None:
    settings = platform.notification_settings
    for endpoint in recorded.endpoints:
        await settings.put_endpoint(endpoint)
    settings._secrets |= recorded.secrets
    settings._suppressions |= recorded.suppressions
    settings._templates |= recorded.templates
