"""Builds the call of the SQL function `ledger.commit_batch`, which stores a batch of decided commands.

The parameters are scalars, followed by the rows of each table. The function begins with the fence check,
which refuses the batch if this process no longer owns the log partition.

The call runs in autocommit, so no lock outlives a paused owner. Nothing may cancel it: a cancelled commit
would be visible but not replicated, so a timeout drops the socket instead.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final

from veltrix.adapters.postgres.rows import (
    decision_row,
    encode_json,
    event_row,
    registration_row,
    ticket_rows,
)
from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import Registration
from veltrix.formats.encoding.wire import encode_fact
from veltrix.ports.ledger import Changes

_PARAMETER_COUNT: Final = 22
COMMIT: Final = (
    f"SELECT ledger.commit_batch({', '.join(f'${number + 1}' for number in range(_PARAMETER_COUNT))})"
)

COMMIT_WITH_GUESTS: Final = f"""
WITH added AS (
    INSERT INTO ledger.guests
    SELECT * FROM unnest(${_PARAMETER_COUNT + 1}::text[], ${_PARAMETER_COUNT + 2}::text[],
        ${_PARAMETER_COUNT + 3}::text[]) ON CONFLICT DO NOTHING
) {COMMIT}
"""
"""`COMMIT` with the columns of `guests_of` as further parameters. A single statement is atomic."""


def with_reserved_seats(statement: str, parameter_count: int) -> str:
    """Extend a commit statement to store reserved seats after the fence check. Adds three parameters."""
    columns = ", ".join(f"${parameter_count + number}" for number in (1, 2, 3))
    return statement.replace(
        "SELECT ledger.commit_batch", f"SELECT ledger.commit_spots({columns}) FROM ledger.commit_batch"
    )


def commit_parameters(changes: Changes, stored_events: Mapping[str, Event], now_ms: int | None) -> list[Any]:
    """Return the parameters of `COMMIT` for a batch.

    `stored_events` caches events by id, so that unchanged events are not sent again. `now_ms` is the
    time from which new holds (temporary reservations) run; None selects the server's clock.
    """
    created = [registration for registration in changes.registrations if registration.version == 1]
    # Changed registrations may be in the table already.
    changed = [registration for registration in changes.registrations if registration.version > 1]
    one_per_email = _one_per_email_by_event(changes)
    # Facts embed the same snapshots, so each is encoded only once.
    snapshots = {id(registration): encode_json(registration) for registration in changes.registrations}
    return [
        changes.partition,
        changes.term.epoch,
        changes.term.revision,
        changes.old_offset,
        changes.new_offset,
        changes.log_time_ms,
        changes.rules_version,
        changes.next_seq,
        changes.last_hash,
        _inconsistency(changes),
        now_ms,
        [decision_row(decision) for decision in changes.decisions],
        [
            encode_fact(numbered, snapshots.get(id(numbered.fact.registration), b""))
            for numbered in changes.facts
        ],
        [
            registration_row(registration, one_per_email[registration.event], snapshots[id(registration)])
            for registration in created
        ],
        _all_ticket_rows(created),
        [
            registration_row(registration, one_per_email[registration.event], snapshots[id(registration)])
            for registration in changed
        ],
        _all_ticket_rows(changed),
        # The events of the batch's registrations whose existence the server must still check.
        [event for event in one_per_email if event not in stored_events],
        # The changed events, then the counters of all events, the changed pools, and the removed pools.
        [event_row(row.event) for row in changes.events if stored_events.get(row.event.id) is not row.event],
        [(row.event.id, row.next_ticket_number, encode_json(row.code_uses)) for row in changes.events],
        [(row.event, row.pool, row.capacity, row.taken) for row in changes.pools],
        [(event, pool, None, None) for event, pool in changes.pools_removed],
    ]


def _inconsistency(changes: Changes) -> str | None:
    """Return an error message if the batch is inconsistent. The server raises it after checking the fence."""
    partition = changes.partition
    offsets = [decision.offset for decision in changes.decisions if decision.partition == partition]
    if offsets != list(range(changes.old_offset, changes.new_offset)):
        return (
            f"decisions of partition {partition} are not one for each offset from "
            f"{changes.old_offset} to {changes.new_offset}"
        )
    first_seq = changes.next_seq - len(changes.facts)
    if [fact.seq for fact in changes.facts if fact.partition == partition] != list(
        range(first_seq, changes.next_seq)
    ):
        return f"facts of partition {partition} do not go on without a gap"
    return None


def _one_per_email_by_event(changes: Changes) -> dict[str, bool]:
    """Return, for each event in the batch, whether it allowed only one registration per e-mail address.

    This covers the batch only; the server also checks what the event allowed before.
    """
    one_per_email = {registration.event: True for registration in changes.registrations}
    event_versions = [row.event for row in changes.events]
    event_versions += [
        numbered.fact.event_after for numbered in changes.facts if numbered.fact.event_after is not None
    ]
    for event in event_versions:
        if event.id in one_per_email and not event.spec.has_unique_contacts:
            one_per_email[event.id] = False
    return one_per_email


def _all_ticket_rows(registrations: Iterable[Registration]) -> list[tuple[Any, ...]]:
    rows: list[tuple[Any, ...]] = []
    for registration in registrations:
        rows += ticket_rows(registration)
    return rows
