"""Decides (accepts or refuses) a batch of commands and collects the results in one transaction, without I/O.

Commands wait as records in a partition of the log. For each batch, the processor calls:

1. `read_entries`, which decodes the records.
2. `needs_of` and `merge`, to load the missing data from the ledger (the database) into the in-memory state.
3. `decide_batch`, which yields a decision for each command, and facts that record what it changed.
4. `forget_touched`, which frees memory after the commit.

If deciding a record keeps raising an exception, the processor passes it in again as `quarantined`. The record
is then refused, so that later ones can proceed. The audit and the simulator use the same functions.
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain
from typing import Final
from zoneinfo import ZoneInfoNotFoundError

from veltrix.domain import limits
from veltrix.domain.commands import (
    KIND_OF,
    AdoptRules,
    CancelDay,
    ChangeEvent,
    ContinuePromotions,
    Envelope,
    MoveDay,
)
from veltrix.domain.decider import (
    RULES,
    Judgement,
    RulesUnknown,
    judge,
    refuse_record,
)
from veltrix.domain.events.programme import is_slot_key
from veltrix.domain.facts import NumberedFact
from veltrix.domain.identifiers import partition_of
from veltrix.domain.outcomes import Decision, Refusal, split_keys
from veltrix.domain.outcomes import Outcome as Decided
from veltrix.domain.state import EventState, PartitionState, RequiredKeys, collect_needs, stays_loaded
from veltrix.formats.encoding.wire import WireError, decode_command, describe_invalid_value
from veltrix.ports.errors import Unavailable
from veltrix.ports.feed import Reply
from veltrix.ports.ledger import Changes, EventRow, LoadedState, PoolRow, Term
from veltrix.ports.log import LogRecord

WITHOUT_TEXTS: Final = "stored without its long texts: "
"""The prefix of the quarantine reason for a record whose texts the ledger rejects."""

STARTS_BATCH: Final = (ChangeEvent, MoveDay, CancelDay)
"""The commands that change an event's settings, and must therefore be the first record of their batch.

The settings determine all capacities, and the ledger's oversell check assumes one capacity per batch.
"""

_CONTINUE: Final = KIND_OF[ContinuePromotions]
_ENVIRONMENT_ERRORS: Final = (MemoryError, OSError, ZoneInfoNotFoundError)
"""Errors that the machine causes, and not the record: a lack of memory, file handles or time zone data."""


class Poisoned(Exception):
    """Deciding the record at `index` raised an exception. The state may be corrupt and must be discarded."""

    def __init__(self, index: int, cause: Exception) -> None:
        super().__init__(f"{type(cause).__name__}: {cause}")
        self.index = index


@dataclass(slots=True)
class Entry:
    """A decoded record: a command, or the reason why it is not a valid one."""

    record: LogRecord
    decoded: Envelope | WireError


@dataclass(slots=True)
class Continuation:
    """An event whose waitlist promotions or ticket draw need another command after the one at `offset`."""

    organizer: str
    event: str
    offset: int


@dataclass(slots=True)
class Outcome:
    """The result of a batch: a transaction, and what to do once it is committed."""

    changes: Changes
    replies: dict[str, list[Reply]]
    """The answers to waiting requests, by the address of the process that sent the commands."""
    continuations: list[Continuation]


def read_entries(records: Sequence[LogRecord]) -> list[Entry]:
    """Decode records up to the next command that must start a batch."""
    entries: list[Entry] = []
    for record in records:
        try:
            decoded: Envelope | WireError = decode_command(record.value)
        except WireError as error:
            decoded = error
        if entries and isinstance(decoded, Envelope) and isinstance(decoded.body, STARTS_BATCH):
            break
        entries.append(Entry(record, decoded))
    return entries


def needs_of(
    state: PartitionState, entries: Sequence[Entry], quarantined: Collection[int] = ()
) -> RequiredKeys:
    """Return the keys of the data to load from the ledger: what these records need and `state` lacks.

    A quarantined record only needs to know whether its command was already decided.

    A person's registrations are skipped if the event has no limit per person, unless the first command
    changes the event and could add one.
    """
    needs = RequiredKeys()
    for entry in entries:
        if entry.record.offset in quarantined:
            if isinstance(entry.decoded, Envelope):
                needs.commands.add(entry.decoded.id)
        elif isinstance(entry.decoded, Envelope):
            collect_needs(entry.decoded, needs)
    first = entries[0].decoded if entries else None
    edited_event_id = (
        first.event if isinstance(first, Envelope) and isinstance(first.body, STARTS_BATCH) else ""
    )
    events_without_person_limit: set[str] = set()
    for event_id in needs.events & state.events.keys():
        event = state.events[event_id]
        if event is not None:
            # Iterate over the few needed ids, because the loaded registrations include the whole waitlist.
            loaded_registrations = event.registrations
            needs.registrations = {key for key in needs.registrations if key not in loaded_registrations}
            # Only the first command of a batch can change an event's settings (see `STARTS_BATCH`).
            limits_people = event.event.spec.has_per_person_limit or event.has_member_types
            if event_id != edited_event_id and not limits_people:
                events_without_person_limit.add(event_id)
    needs.events = {key for key in needs.events if key not in state.events}
    # Each key is an (event id, person hash) pair.
    needs.people = {key for key in needs.people if key[0] not in events_without_person_limit}
    return needs


def merge(state: PartitionState, entries: Sequence[Entry], loaded: LoadedState) -> None:
    """Add the loaded data to the state.

    Events of another partition are left out: they have another owner and do not exist for this one.
    """
    for event_id, event in loaded.events.items():
        is_owned = event is not None and partition_of(event_id) == state.partition
        state.events[event_id] = event if is_owned else None
    state.touched.update(entry.decoded.event for entry in entries if isinstance(entry.decoded, Envelope))
    state.decided.update(loaded.decided)
    state.slugs.update(loaded.slugs)
    for (event_id, person), person_state in loaded.people.items():
        event = state.events.get(event_id)
        if event is not None:
            event.people[person] = person_state
    for registration in loaded.registrations.values():
        if registration is None:
            continue
        event = state.events.get(registration.event)
        if event is not None:
            event.registrations.setdefault(registration.id, registration)
            event.touched.add(registration.id)
            state.touched.add(registration.event)  # may differ from the command's event
    for (event_id, ticket_number), owner in loaded.ticket_owners.items():
        event = state.events.get(event_id)
        if event is not None:
            event.ticket_owners[ticket_number] = owner


def decide_batch(
    state: PartitionState,
    entries: Sequence[Entry],
    term: Term,
    quarantined: Mapping[int, str],
) -> Outcome:
    """Decide the records in order and collect one transaction; `quarantined` maps offsets to reasons.

    Raises `Poisoned` when a decision raises because of its record, `Unavailable` when this machine cannot
    decide now, and `RulesUnknown` when this version must not decide at all.
    """
    old_offset, next_seq = state.next_offset, state.next_seq
    decisions: list[Decision] = []
    facts: list[NumberedFact] = []
    replies: dict[str, list[Reply]] = {}
    continuations: dict[str, Continuation] = {}
    for entry in entries:
        record = entry.record
        try:
            judgement = _decide_entry(state, entry, quarantined)
        except Exception as error:
            classified = _classify_error(error, state, entry, len(decisions))
            if classified is error:
                raise
            raise classified from error
        decision = judgement.decision
        decisions.append(decision)
        for seq, fact in enumerate(judgement.facts, decision.first_seq):
            facts.append(
                NumberedFact(
                    decision.partition,
                    seq,
                    decision.offset,
                    decision.command,
                    decision.log_time_ms,
                    record.trace,
                    fact,
                )
            )
        if record.reply_to:
            # The reply has the command's direct result, but no side effects such as waitlist promotions.
            own_fact = None if decision.own_seq is None else facts[decision.own_seq - next_seq]
            replies.setdefault(record.reply_to, []).append(Reply(decision, own_fact))
        if judgement.needs_continuation:
            continuations[decision.event] = Continuation(decision.organizer, decision.event, record.offset)
        elif continuations and decision.kind == _CONTINUE and decision.outcome is Decided.ACCEPTED:
            # A follow-up command later in this batch has finished the event's work.
            continuations.pop(decision.event, None)
    last_hash = record_hash(entries[-1].record.value)
    changes = collect_changes(state, term, old_offset, last_hash, decisions, facts)
    return Outcome(changes, replies, list(continuations.values()))


def collect_changes(
    state: PartitionState,
    term: Term,
    old_offset: int,
    last_hash: str,
    decisions: list[Decision],
    facts: list[NumberedFact],
) -> Changes:
    """Return the transaction for decisions whose facts have been applied to `state`."""
    changes = Changes(
        state.partition,
        term,
        old_offset,
        state.next_offset,
        state.log_time_ms,
        state.rules_version,
        state.next_seq,
        last_hash,
        decisions=decisions,
        facts=facts,
    )
    _collect_changed_rows(changes, state.changed)
    return changes


def quarantine_reasons(reason: str) -> tuple[str, str]:
    """Return the reasons with which to try a quarantine: the plain one, then one that drops long texts.

    The instruction to drop them is part of the stored reason, so that a replay makes the same decision.
    """
    storable = "".join(char if char.isprintable() else " " for char in reason)
    return storable[: limits.DETAIL_MAX_CHARS], (WITHOUT_TEXTS + storable)[: limits.DETAIL_MAX_CHARS]


def forget_touched(state: PartitionState, max_events: int) -> None:
    """Evict what only the last batch needed. Keep up to `max_events` events with their waitlists."""
    state.decided.clear()
    state.slugs.clear()
    while state.touched:
        event_id = state.touched.pop()
        event = state.events.get(event_id)
        if event is None:
            state.events.pop(event_id, None)
            continue
        event.is_fully_loaded = False
        event.people.clear()
        event.ticket_owners.clear()
        while event.touched:
            registration_id = event.touched.pop()
            loaded_registration = event.registrations.get(registration_id)
            if loaded_registration is None or not stays_loaded(loaded_registration):
                event.registrations.pop(registration_id, None)
    # Evict the oldest event that is quick to load again, or else the oldest of all.
    while len(state.events) > max_events:
        quick_to_load = (key for key, event in state.events.items() if not (event and event.is_slow_to_load))
        del state.events[next(chain(quick_to_load, state.events))]


def record_hash(value: bytes) -> str:
    """Return the hash of the last decided record, which shows whether a ledger belongs to a log."""
    return hashlib.blake2b(value, digest_size=16).hexdigest()


def _decide_entry(state: PartitionState, entry: Entry, quarantined: Mapping[int, str]) -> Judgement:
    record, decoded = entry.record, entry.decoded
    envelope = decoded if isinstance(decoded, Envelope) else None
    if record.offset in quarantined:
        reason = quarantined[record.offset]
        judgement = refuse_record(state, record.offset, Refusal.QUARANTINED, reason, envelope)
        return _drop_long_texts(judgement) if reason.startswith(WITHOUT_TEXTS) else judgement
    if isinstance(decoded, WireError):
        return refuse_record(state, record.offset, decoded.refusal, str(decoded))
    if fault := describe_invalid_value(decoded) or _describe_rules_downgrade(state, decoded):
        return _drop_long_texts(refuse_record(state, record.offset, Refusal.MALFORMED, fault, decoded))
    return judge(state, decoded, record.offset, record.append_ms)


def _describe_rules_downgrade(state: PartitionState, envelope: Envelope) -> str:
    """Return an error text if the command asks for older business rules, which is never valid; else ""."""
    body = envelope.body
    if isinstance(body, AdoptRules) and body.version < state.rules_in_force:
        return f"rules version {body.version} is older than {state.rules_in_force}, which is in use"
    return ""


def _drop_long_texts(judgement: Judgement) -> Judgement:
    """Clear the decision's fields that are too long for the ledger.

    The others stay, because an erasure uses them to find the keys that encrypt a person's data.
    """
    decision = judgement.decision
    max_chars = limits.COMMAND_TEXT_MAX_CHARS
    if len(decision.organizer) > max_chars:
        decision.organizer = ""
    if len(decision.event) > max_chars:
        decision.event = ""
    if len(decision.fingerprint) > max_chars:
        decision.fingerprint = ""
    if len(decision.person or "") > max_chars:
        decision.person = None
    if any(len(key) > max_chars for key in split_keys(decision.key_id)):
        decision.key_id = None
    return judgement


def _classify_error(error: Exception, state: PartitionState, entry: Entry, index: int) -> Exception:
    """Return the exception to raise, depending on whether the machine, the release or the record is at fault.

    If the rules in force are unknown, this release is too old and must stop. If a record merely asks for
    unknown rules, only that record is quarantined.
    """
    if isinstance(error, _ENVIRONMENT_ERRORS):
        return Unavailable(f"this machine cannot decide now: {type(error).__name__}: {error}")
    if isinstance(error, RulesUnknown) and not _asks_for_rules(state, entry):
        return error
    return Poisoned(index, error)


def _asks_for_rules(state: PartitionState, entry: Entry) -> bool:
    """Whether the record requests a rules upgrade while the partition's current rules are supported."""
    adopts = isinstance(entry.decoded, Envelope) and isinstance(entry.decoded.body, AdoptRules)
    return adopts and state.rules_in_force in RULES


def _collect_changed_rows(changes: Changes, changed: dict[str, EventState]) -> None:
    """Add the final state of everything that changed to the ledger's changes."""
    for event_id, event in changed.items():
        changes.events.append(EventRow(event.event, event.next_ticket_number, dict(event.code_uses)))
        for key, pool in event.pools.items():
            # An event can have many time slots, so a slot's capacity (pool) is written only if it changed.
            if pool.written != (pool.capacity, pool.taken) or not is_slot_key(key):
                pool.written = pool.capacity, pool.taken
                changes.pools.append(PoolRow(event_id, key, pool.capacity, pool.taken))
        if event.pools_dropped:
            removed_keys = event.pools_dropped - event.pools.keys()
            changes.pools_removed.extend((event_id, key) for key in removed_keys)
            event.pools_dropped.clear()
        changes.registrations += event.changed.values()
        event.touched.update(event.changed)
        event.changed.clear()
    changed.clear()
