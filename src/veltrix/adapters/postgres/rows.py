"""Converts between domain objects and the rows of the PostgreSQL schema `ledger`.

A decision is the stored outcome of one command, and a head is the owner and progress of a log partition.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

import msgspec
from msgspec import UNSET

from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Decision, Outcome, Refusal
from veltrix.formats.encoding.wire import decode_stored_spec, encode_stored_spec
from veltrix.ports.ledger import TICKET_ROW_STATUSES, PartitionHead, Term, ticket_row_status

IS_ACTIVE: Final = "status IN ('held', 'confirmed', 'waitlisted', 'applied', 'entered')"

# The conditions of partial indexes. PostgreSQL uses such an index only if the query implies its condition.
IS_FIRST_DECISION: Final = "original IS NULL AND command <> ''"
"""Selects the first decision on each command, and not the decisions on its duplicates."""
ASSIGNS_HOLDER: Final = "person IS NOT NULL AND outcome = 'accepted' AND kind IN ('register', 'transfer')"
"""Selects the decisions that gave a registration to a person."""
HAS_UNUSED_KEY: Final = "key_id IS NOT NULL AND outcome <> 'accepted'"
"""Selects the decisions on commands that have an encryption key but were not accepted."""

EVENT_COLUMNS: Final = (
    "e.id, e.partition, e.organizer, e.slug, e.status, e.version, e.hash_key, e.created_ms, e.changed_ms, "
    "e.ends_ms, e.spec, c.next_seat, c.code_uses, e.reminded_ms"
)
DECISION_COLUMNS: Final = (
    'd.partition, d."offset", d.outcome, d.log_time_ms, d.rules_version, d.command, d.kind, d.refusal, '
    "d.detail, d.organizer, d.event, d.subject, d.person, d.key_id, d.fingerprint, d.first_seq, d.facts, "
    "d.own_seq, d.original"
)
HEAD_COLUMNS: Final = (
    "partition, epoch, revision, owner, next_offset, log_time_ms, rules_version, next_seq, relayed_seq, "
    "last_hash, topic_id"
)

_encoder = msgspec.json.Encoder(order="deterministic")
_OUTCOMES: Final = {outcome.value: outcome for outcome in Outcome}
_REFUSALS: Final[dict[str | None, Refusal | None]] = {refusal.value: refusal for refusal in Refusal}
_REFUSALS[None] = None

encode_json = _encoder.encode
decode_registration: Final[Callable[[bytes], Registration]] = msgspec.json.Decoder(Registration).decode
decode_code_uses: Final[Callable[[bytes], dict[str, int]]] = msgspec.json.Decoder(dict[str, int]).decode


def columns(rows: Sequence[tuple[Any, ...]], count: int) -> list[Sequence[Any]]:
    """Transpose rows into `count` columns, which are empty if there are no rows."""
    if not rows:
        return [()] * count
    return list(zip(*rows, strict=True))


def event_row(event: Event) -> tuple[Any, ...]:
    """Convert an event to a parameter row of `commit_batch`."""
    spec = event.spec
    return (
        event.id,
        event.organizer,
        spec.slug,
        event.status.value,
        event.version,
        event.hash_key,
        event.created_ms,
        event.changed_ms,
        spec.effective_end_ms(),
        spec.one_per_email,
        spec.last_start_ms(),
        event.remind_ms(),
        event.reminded_ms,
        encode_stored_spec(event),
    )


def event_of(row: Sequence[Any]) -> Event:
    """Decode an event from a row of `EVENT_COLUMNS`."""
    event_id, _partition, organizer, _slug, status, version, hash_key, created_ms, changed_ms, *rest = row
    _ends_ms, encoded_spec, _next_ticket_number, _code_uses, reminded_ms, *_ = rest
    return Event(
        id=event_id,
        organizer=organizer,
        hash_key=hash_key,
        created_ms=created_ms,
        changed_ms=changed_ms,
        status=EventStatus(status),
        version=version,
        reminded_ms=reminded_ms,
        **decode_stored_spec(encoded_spec),
    )


def registration_row(registration: Registration, exclusive: bool, snapshot: bytes) -> tuple[Any, ...]:
    """Convert a registration to a parameter row of `commit_batch`.

    `exclusive` says whether the event allows only one registration per e-mail address. `snapshot` is the
    registration as JSON. A hold's duration is passed too, because it counts from the commit.
    """
    deadline_ms = registration.hold_deadline_ms
    status: str = registration.status._value_  # `value` is a descriptor and many times slower
    hold_duration_ms = None if deadline_ms is None else deadline_ms - registration.changed_ms
    active_tickets = 0
    for ticket in registration.items:
        if ticket.active and ticket.addon is UNSET:
            active_tickets += 1
    return (
        registration.id,
        registration.event,
        registration.arrival,
        status,
        registration.person,
        active_tickets,
        registration.hold_number,
        deadline_ms,
        hold_duration_ms,
        exclusive,
        snapshot,
    )


def ticket_rows(registration: Registration) -> list[tuple[Any, ...]]:
    """Convert a registration's tickets to rows of the table `seats`."""
    status = TICKET_ROW_STATUSES[registration.status]
    return [
        (
            registration.event,
            ticket.number,
            registration.id,
            status if ticket.active and ticket.addon is UNSET else ticket_row_status(registration, ticket),
            ticket.ticket_type,
            ticket.price_minor,
            ticket.currency,
            ticket.holder,
            ticket.checked_in_ms,
        )
        for ticket in registration.items
    ]


def decision_row(decision: Decision) -> tuple[Any, ...]:
    """Convert a decision to a parameter row of `commit_batch`. Its offset follows from its position."""
    return (
        decision.outcome._value_,
        decision.log_time_ms,
        decision.rules_version,
        decision.command,
        decision.kind,
        None if decision.refusal is None else decision.refusal._value_,
        decision.detail,
        decision.organizer,
        decision.event,
        decision.subject,
        decision.person,
        decision.key_id,
        decision.fingerprint,
        decision.first_seq,
        decision.facts,
        decision.own_seq,
        decision.original,
    )


def decision_of(row: Sequence[Any]) -> Decision:
    """Decode a decision from a row of `DECISION_COLUMNS`."""
    partition, offset, outcome, log_time_ms, rules_version, command, kind, refusal, *rest = row
    return Decision(
        partition,
        offset,
        _OUTCOMES[outcome],
        log_time_ms,
        rules_version,
        command,
        kind,
        _REFUSALS[refusal],
        *rest,
    )


def head_of(row: Sequence[Any]) -> PartitionHead:
    """Decode a partition's head from a row of `HEAD_COLUMNS`."""
    partition, epoch, revision, *rest = row
    return PartitionHead(partition, Term(epoch, revision), *rest)
