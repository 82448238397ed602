"""Builds a data directory with a ticket lottery (a draw) that is due, and its confirmed entries.

Requests would take minutes. So the two commands of each entrant are appended to the log and decided while the
server is stopped, and their two mails count as sent.
"""

import time
from collections.abc import Callable, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass
from pathlib import Path

from benchmarks.events import create_filled_event, request_json
from benchmarks.servers import running
from veltrix.adapters.sql.journal import SqlJournal
from veltrix.adapters.sql.order_rows import SqlOrderRows
from veltrix.adapters.sqlite import JournalFile, SqliteLedger, SqliteLog, SqliteNotices, SqliteVault
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.domain import limits
from veltrix.domain.commands import Actor, Command, Envelope, OpenEvent, Register, VerifyEntry
from veltrix.domain.events.event import Event
from veltrix.domain.facts import NumberedFact
from veltrix.domain.identifiers import command_id
from veltrix.domain.orders.registration import Origin
from veltrix.domain.state import PartitionState
from veltrix.features.registrations.order_rows.writer import OrderRowWriter
from veltrix.formats.encoding.encryption import NONCE_BYTES, KeyedHashes, Person, encrypt_person
from veltrix.formats.encoding.wire import encode_command, rfc3339
from veltrix.foundation.records.fact_reader import cursor_at
from veltrix.lab.load.platform import PlatformError
from veltrix.ports.journal import Cursor, JournalBatch
from veltrix.ports.ledger import Term
from veltrix.ports.log import LogRecord, Record
from veltrix.ports.notification.notices import PlannedNotices
from veltrix.services.processing.batch import Entry, decide_batch, forget_touched
from veltrix.services.processing.loading import load_state

ENTRIES_FOR_A_TICKET = 50
_OPEN_FOR_S = 5
_PROGRESS_EVERY = 20_000


@dataclass(frozen=True)
class PreparedDraw:
    """The ids of the draw's event and of another one, and the organizer's API key."""

    event: str
    other_event: str
    key: str


async def fill(directory: Path, entries: int, report_progress: Callable[[str], None]) -> PreparedDraw:
    """Prepare the draw in `directory`, unless an earlier run already did."""
    marker = directory / "full"
    if not marker.exists():
        if (directory / "data").exists():
            raise PlatformError(f"{directory} was filled only in part; delete it")
        prepared = await _create_events(directory, max(1, entries // ENTRIES_FOR_A_TICKET))
        await _enter(directory / "data", prepared.event, entries, report_progress)
        marker.touch(0o600)
        marker.write_text(f"{prepared.event} {prepared.other_event} {prepared.key}", encoding="utf-8")
    return PreparedDraw(*marker.read_text(encoding="utf-8").split())


async def _create_events(directory: Path, tickets: int) -> PreparedDraw:
    """Create both events. The draw's event stays a draft, so that this server does not close the draw."""
    with running(directory) as server:
        organizer = server.http()
        other_event = await create_filled_event(organizer, "talk", 0)
        body = {
            "slug": "festival",
            "title": "Festival",
            "time_zone": "UTC",
            "starts_at": "2031-05-01T10:00",
            "ends_at": "2031-05-01T18:00",
            "pools": [{"key": "all", "capacity": tickets}],
            "categories": [
                {"key": "std", "pools": ["all"], "price": {"amount_minor": 4_900, "currency": "EUR"}}
            ],
            "payment": {"transfer": {"account_holder": "Acme", "iban": "DE89370400440532013000", "days": 14}},
            "draw": {"closes_at": rfc3339((int(time.time()) + _OPEN_FOR_S) * 1000), "beacon": False},
        }
        event = await request_json(organizer, "POST", "/v1/events", body)
        await organizer.close()
        assert server.key is not None
        return PreparedDraw(event["id"], other_event, server.key)


@dataclass
class _Processor:
    """Appends and decides commands as the server does. Log time stands still, so the draw stays open."""

    log: SqliteLog
    ledger: SqliteLedger
    term: Term
    state: PartitionState
    event: Event

    async def decide(
        self, commands: Sequence[tuple[str, Command]], actor: Actor, holder: int | None = None
    ) -> Sequence[NumberedFact]:
        event, stamp_ms = self.event, self.state.log_time_ms - limits.STAMP_AHEAD_MS
        envelopes = [
            Envelope(identity, event.organizer, event.id, command, actor, stamp_ms, identity[-32:], holder)
            for identity, command in commands
        ]
        records = [Record(encode_command(envelope)) for envelope in envelopes]
        first = await self.log.append_all(self.state.partition, records)
        batch = [
            Entry(LogRecord(offset, first.append_ms, record.value), envelope)
            for offset, (record, envelope) in enumerate(zip(records, envelopes, strict=True), first.offset)
        ]
        await load_state(self.state, batch, self.ledger)
        changes = decide_batch(self.state, batch, self.term, {}).changes
        refusals = {decision.detail for decision in changes.decisions if decision.refusal}
        assert not refusals, refusals
        await self.ledger.commit(changes)
        forget_touched(self.state, limits.EVENTS_CACHED)
        return changes.facts


async def _enter(data: Path, event_id: str, entries: int, report_progress: Callable[[str], None]) -> None:
    async with AsyncExitStack() as stack:
        log = await SqliteLog.open(data / "log.db")
        ledger = await SqliteLedger.open(data / "ledger.db")
        vault = await SqliteVault.open(data / "vault.db")
        for store in (log, ledger, vault):
            stack.push_async_callback(store.close)
        view, head = await ledger.event(event_id), await ledger.head(0)
        assert view is not None
        assert head is not None
        await ledger.take_over(0, head.term, head.owner, log.identity)
        position = head.next_offset, head.log_time_ms, head.rules_version, head.next_seq
        state = PartitionState(0, log.identity.generation, *position)
        processor = _Processor(log, ledger, head.term, state, view.event)
        await processor.decide([(command_id(["open"]), OpenEvent())], Actor.ORGANIZER)
        hashes = KeyedHashes((await vault.keys([view.event.hash_key]))[view.event.hash_key])
        for start in range(0, entries, limits.APPEND_BATCH_MAX):
            keys = await vault.reserve(min(limits.APPEND_BATCH_MAX, entries - start))
            orders = [_order(event_id, hashes, number, *key) for number, key in enumerate(keys, start)]
            facts = await processor.decide(orders, Actor.REGISTRANT)
            await processor.decide([_confirmation(fact) for fact in facts], Actor.REGISTRANT, holder=1)
            if (start + len(keys)) // _PROGRESS_EVERY > start // _PROGRESS_EVERY:
                report_progress(f"filling: {start + len(keys):,} of {entries:,} entries")
        await ledger.relayed(0, head.term, state.next_seq - 1)
        await _move_followers(data, *await ledger.facts(0, state.next_seq - 2, 1))
        rows = SqlOrderRows(await JournalFile.open(data / "journal.db"))
        stack.push_async_callback(rows.close)
        await OrderRowWriter(rows, ledger, 1, SystemClock()).catch_up()


async def _move_followers(data: Path, last: NumberedFact) -> None:
    """Advance the notice and journal cursors to `last`, as a running server would have.

    Entries have no rows in the journal.
    """
    notices = await SqliteNotices.open(data / "notices.db")
    await notices.record(0, await notices.position(0), last.seq, PlannedNotices())
    await notices.close()
    journal = SqlJournal(await JournalFile.open(data / "journal.db"))
    await journal.append(0, (await journal.cursors()).get(0, Cursor()), cursor_at(last), JournalBatch())
    await journal.close()


def _order(event: str, hashes: KeyedHashes, number: int, key_id: str, key: bytes) -> tuple[str, Register]:
    identity, email = command_id(["enter", str(number)]), f"fan{number}@example.org"
    nonce = SystemEntropy().token(NONCE_BYTES)
    payload = encrypt_person(Person(f"Fan {number}", email), key, nonce, event, identity, key_id, 1)
    origin = Origin(hashes.origin(f"network {number}"), hashes.origin(email))
    return identity, Register(hashes.person(email), payload, ("std",), 1, origin=origin)


def _confirmation(numbered: NumberedFact) -> tuple[str, VerifyEntry]:
    entry = numbered.fact.registration
    assert entry is not None
    assert entry.origin
    return command_id(["confirm", entry.id]), VerifyEntry(entry.id, entry.person, entry.origin.mailbox)
