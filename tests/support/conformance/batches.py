"""Builds batches of ledger changes for tests, using the processing service's code or directly.

In production, the owner of a log partition reads a batch of commands, decides (accepts or refuses) each, and
commits the resulting `Changes` to the ledger, the database of events and registrations. The owner's `Term` is
its fencing token, and the `PartitionHead` is the partition's committed position.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import Any

from tests.support.conformance.adapters import LedgerAdapter
from tests.support.domain.partition import NOW_MS, ORGANIZER, dummy_payload, event_spec
from veltrix.domain import limits
from veltrix.domain.commands import Actor, AdoptRules, Command, CreateEvent, Envelope, OpenEvent, Register
from veltrix.domain.events.event import EventSpec
from veltrix.domain.identifiers import command_id
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Decision
from veltrix.domain.state import PartitionState
from veltrix.formats.encoding.wire import encode_command
from veltrix.ports.ledger import Changes, PartitionHead, Term
from veltrix.ports.log import LogIdentity, LogRecord
from veltrix.services.processing.batch import decide_batch, forget_touched, read_entries
from veltrix.services.processing.loading import load_state

LOG = LogIdentity("log-1", partitions=4, generation=0)
TERM = Term(epoch=1, revision=1)


@dataclass
class PartitionOwner:
    """A minimal partition owner that decides commands and commits the results to a ledger."""

    ledger: LedgerAdapter
    partition: int = 0
    term: Term = TERM
    owner: str = "me"
    state: PartitionState = field(default_factory=lambda: PartitionState(0))
    now_ms: int = NOW_MS
    envelope_count: int = 0
    """The number of envelopes created so far, which makes command ids unique."""

    async def take_over(self) -> PartitionHead:
        """Take ownership of the partition and resume from the ledger's head."""
        head = await self.ledger.take_over(self.partition, self.term, self.owner, LOG)
        self.state = PartitionState(
            self.partition,
            generation=0,
            next_offset=head.next_offset,
            log_time_ms=head.log_time_ms,
            rules_version=head.rules_version,
            next_seq=head.next_seq,
        )
        return head

    async def decide(self, *values: Envelope | bytes) -> Changes:
        """Decide records in one batch and commit it."""
        changes = await self.prepare(*values)
        await self.ledger.commit(changes)
        # Trim the cached state between batches, as the processing service does.
        forget_touched(self.state, limits.EVENTS_CACHED)
        return changes

    async def prepare(self, *values: Envelope | bytes) -> Changes:
        """Decide records in one batch without committing it."""
        records = [
            LogRecord(offset, self.now_ms, value if isinstance(value, bytes) else encode_command(value))
            for offset, value in enumerate(values, self.state.next_offset)
        ]
        entries = read_entries(records)
        assert len(entries) == len(records), "a command that changes an event must be first in its batch"
        await load_state(self.state, entries, self.ledger)
        return decide_batch(self.state, entries, self.term, {}).changes

    def envelope(
        self, body: Command, event: str = "", actor: Actor = Actor.ORGANIZER, **overrides: Any
    ) -> Envelope:
        """Wrap a command in an envelope with a new command id."""
        self.envelope_count += 1
        identity = command_id([str(self.partition), self.owner, str(self.envelope_count)])
        return Envelope(identity, ORGANIZER, event, body, actor, self.now_ms, fingerprint="f", **overrides)

    def register(self, event: str, person: str | None = None, *ticket_types: str) -> Envelope:
        """Return a `Register` command, for a new person unless one is named."""
        # `OpenEvent` is a placeholder: the real body needs the envelope's id.
        envelope = self.envelope(OpenEvent(), event)
        body = Register(
            person or f"person-{self.envelope_count}",
            dummy_payload(envelope.id),
            ticket_types or ("std",),
            form_version=1,
        )
        return replace(envelope, body=body)

    async def create(self, spec: EventSpec | None = None) -> str:
        """Create and open an event, and return its id."""
        changes = await self.decide(self.envelope(CreateEvent(spec or event_spec(), "key_hash")))
        assert changes.decisions[0].refusal is None, changes.decisions[0].detail
        event = changes.decisions[0].event
        await self.decide(self.envelope(OpenEvent(), event))
        return event

    async def create_registration(
        self, event: str, person: str | None = None, *ticket_types: str
    ) -> Registration:
        """Decide and commit a `Register` command, and return the registration."""
        changes = await self.decide(self.register(event, person, *ticket_types))
        (registration,) = changes.registrations
        return registration


async def new_partition_owner(
    ledger: LedgerAdapter, partition: int = 0, *, rules: int = limits.NEWEST_RULES, **overrides: Any
) -> PartitionOwner:
    """Return a `PartitionOwner` that has taken over its partition.

    A new partition begins as in production: offset 0 adopts `rules`, as fact 1.
    """
    owner = PartitionOwner(ledger, partition, **overrides)
    if (await owner.take_over()).next_offset == 0:
        await owner.decide(owner.envelope(AdoptRules(rules), actor=Actor.SYSTEM))
    return owner


async def ledger_rows(ledger: LedgerAdapter, *tables: str) -> list[tuple[str, tuple[object, ...]]]:
    """Return the ledger's rows in their adapter-independent form, from `tables` or from all tables."""
    return [row async for row in ledger.rows() if not tables or row[0] in tables]


def build_changes(owner: PartitionOwner, *decisions: Decision, **overrides: Any) -> Changes:
    """Build changes without applying the rules, to simulate a bug in processing."""
    state = owner.state
    return Changes(
        partition=owner.partition,
        term=owner.term,
        old_offset=state.next_offset,
        new_offset=state.next_offset + len(decisions),
        log_time_ms=state.log_time_ms,
        rules_version=state.rules_version,
        next_seq=state.next_seq + len(overrides.get("facts", ())),
        last_hash="by hand",
        decisions=list(decisions),
        **overrides,
    )


def in_batches(log: Iterable[tuple[Envelope, int]], sizes: Iterable[int]) -> list[list[LogRecord]]:
    """Split a partition's log into batches, cycling through `sizes`."""
    records = [
        LogRecord(offset, append_ms, encode_command(envelope))
        for offset, (envelope, append_ms) in enumerate(log)
    ]
    batches: list[list[LogRecord]] = []
    batch_sizes = list(sizes)
    while records:
        size = batch_sizes[len(batches) % len(batch_sizes)]
        batches.append(records[:size])
        records = records[size:]
    return batches


async def due_work(ledger, partition: int, before_ms: int, limit: int):
    """Return a partition's due work, and check that `due_partitions` names the partition if there is any."""
    items = await ledger.due(partition, before_ms, limit)
    assert not items or partition in await ledger.due_partitions(before_ms)
    return items
