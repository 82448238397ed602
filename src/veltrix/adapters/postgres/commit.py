"""Converts a batch to the parameters of `ledger.commit_batch`: scalars, then the rows of each table."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final

from veltrix.adapters.postgres.rows import (
    decision_row,
    encode_plain,
    event_row,
    registration_row,
    seat_rows,
)
from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import Registration
from veltrix.encoding.wire import encode_fact
from veltrix.ports.ledger import Changes

_PARAMETERS: Final = 22
COMMIT: Final = f"SELECT ledger.commit_batch({', '.join(f'${number + 1}' for number in range(_PARAMETERS))})"

COMMIT_WITH_GUESTS: Final = f"""
WITH added AS (
    INSERT INTO ledger.guests SELECT * FROM unnest(${_PARAMETERS + 1}::text[], ${_PARAMETERS + 2}::text[],
        ${_PARAMETERS + 3}::text[]) ON CONFLICT DO NOTHING
) {COMMIT}
"""
"""With the columns of `guests_of` as further parameters. One statement is one transaction."""


def with_spots(statement: str, parameters: int) -> str:
    """The statement with the columns of `spots_of` as further parameters. The fence is checked first."""
    columns = ", ".join(f"${parameters + number}" for number in (1, 2, 3))
    return statement.replace(
        "SELECT ledger.commit_batch", f"SELECT ledger.commit_spots({columns}) FROM ledger.commit_batch"
    )


def parameters_of(changes: Changes, written: Mapping[str, Event], now_ms: int | None) -> list[Any]:
    """The parameters for a batch.

    `written` has the events as stored; unchanged ones are not sent again. Without `now_ms`, the full time of
    a hold counts from the server's clock.
    """
    made = [each for each in changes.registrations if each.version == 1]
    changed = [each for each in changes.registrations if each.version > 1]  # may be in the table already
    strict = _strict_events(changes)
    snapshots = {id(each): encode_plain(each) for each in changes.registrations}  # facts embed the same ones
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
        _wrong(changes),
        now_ms,
        [decision_row(decision) for decision in changes.decisions],
        [encode_fact(each, snapshots.get(id(each.fact.registration), b"")) for each in changes.facts],
        [registration_row(each, strict[each.event], snapshots[id(each)]) for each in made],
        _seats(made),
        [registration_row(each, strict[each.event], snapshots[id(each)]) for each in changed],
        _seats(changed),
        [event for event in strict if event not in written],
        [event_row(row.event) for row in changes.events if written.get(row.event.id) is not row.event],
        [(row.event.id, row.next_seat, encode_plain(row.code_uses)) for row in changes.events],
        [(row.event, row.pool, row.capacity, row.taken) for row in changes.pools],
        [(event, pool, None, None) for event, pool in changes.pools_removed],
    ]


def _wrong(changes: Changes) -> str | None:
    """Describes how a batch contradicts itself. The server raises it, after it has checked the fence."""
    partition = changes.partition
    offsets = [each.offset for each in changes.decisions if each.partition == partition]
    if offsets != list(range(changes.old_offset, changes.new_offset)):
        return (
            f"decisions of partition {partition} are not one for each offset from "
            f"{changes.old_offset} to {changes.new_offset}"
        )
    first = changes.next_seq - len(changes.facts)
    if [each.seq for each in changes.facts if each.partition == partition] != list(
        range(first, changes.next_seq)
    ):
        return f"facts of partition {partition} do not go on without a gap"
    return None


def _strict_events(changes: Changes) -> dict[str, bool]:
    """For each event of these registrations: whether it allowed one registration for each e-mail address.

    This covers the batch only; the server also checks what the event allowed before.
    """
    strict = {registration.event: True for registration in changes.registrations}
    after = [row.event for row in changes.events]
    after += [each.fact.event_after for each in changes.facts if each.fact.event_after is not None]
    for event in after:
        if event.id in strict and not event.spec.one_per_email:
            strict[event.id] = False
    return strict


def _seats(registrations: Iterable[Registration]) -> list[tuple[Any, ...]]:
    rows: list[tuple[Any, ...]] = []
    for registration in registrations:
        rows += seat_rows(registration)
    return rows
