"""The SQL store of the journal, which lists charges and movements of money (entries), with monthly totals.

The journal is derived from the facts of each log partition. A partition's cursor identifies the last
processed fact by its number `seq`, and by a `mark` that distinguishes different facts with the same number.
`append` and `reset` return False if the stored cursor is not `before`. States are opaque values that the
journal's writer keeps between batches, by subject: an event, registration or order.

`journal_totals` has sums by event and month. `journal_balances` has sums over all months, by event and for
the whole organizer (event ""). A partition's balances are current if its cursor's `summed_seq` equals its
`seq`, and are otherwise rebuilt from the totals.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from functools import partial
from typing import Any, Final

import msgspec

from veltrix.adapters.sql.derived import DerivedStore, chunks, insert_rows
from veltrix.adapters.sql.tables import Run, placeholders
from veltrix.domain.accounts.journal import Charge, Entry, Totals, moves_cash, totals_of
from veltrix.ports.journal import (
    CashPosition,
    Cursor,
    JournalBatch,
    JournalRow,
    MonthFilter,
    RowFilter,
    RowPosition,
)

_POSITION_COLUMNS: Final = "at_ms, partition, seq, number"
_ROW_COLUMNS: Final = (
    "organizer, event, registration, currency, partition, seq, number, at_ms, kind, content, device"
)
_ADD_ROWS: Final = (
    f"INSERT INTO registration.journal_rows ({_ROW_COLUMNS}, order_id, other_payer, day) VALUES {{}}"
)
_AMOUNTS: Final = ", ".join(Totals._fields)
_SUMS: Final = ", ".join(f"sum({amount})" for amount in Totals._fields)
_ADD_AMOUNTS: Final = """
    received_minor = stored.received_minor + excluded.received_minor,
    returned_minor = stored.returned_minor + excluded.returned_minor,
    due_minor = stored.due_minor + excluded.due_minor,
    refund_minor = stored.refund_minor + excluded.refund_minor,
    withdrawn_minor = stored.withdrawn_minor + excluded.withdrawn_minor
"""
_ADD_TOTALS: Final = f"""
INSERT INTO registration.journal_totals AS stored (organizer, event, currency, partition, month, {_AMOUNTS})
VALUES {{}} ON CONFLICT (organizer, event, currency, month, partition) DO UPDATE SET {_ADD_AMOUNTS}
"""
_ADD_BALANCES: Final = f"""
INSERT INTO registration.journal_balances AS stored (organizer, event, currency, partition, {_AMOUNTS})
VALUES {{}} ON CONFLICT (organizer, event, currency, partition) DO UPDATE SET {_ADD_AMOUNTS}
"""
_ADVANCE_BALANCES: Final = """
UPDATE registration.journal_cursors SET summed_seq = seq
WHERE partition = $1 AND summed_seq = $2 RETURNING seq
"""
_OUTDATED_BALANCES: Final = "SELECT partition FROM registration.journal_cursors WHERE summed_seq <> seq"
_REBUILD_BALANCES: Final = (
    "UPDATE registration.journal_cursors SET summed_seq = seq WHERE partition = $1",
    "DELETE FROM registration.journal_balances WHERE partition = $1",
    f"""
    INSERT INTO registration.journal_balances (organizer, event, currency, partition, {_AMOUNTS})
    SELECT organizer, event, currency, partition, {_SUMS} FROM registration.journal_totals
    WHERE partition = $1 GROUP BY organizer, event, currency, partition
    UNION ALL
    SELECT organizer, '', currency, partition, {_SUMS} FROM registration.journal_totals
    WHERE partition = $1 GROUP BY organizer, currency, partition
    """,
)
# A reset does not delete a partition's balances, so they are ignored until the partition has a cursor again.
_FROM_BALANCES: Final = """
FROM registration.journal_balances AS balance WHERE organizer = $1
    AND EXISTS (SELECT 1 FROM registration.journal_cursors WHERE partition = balance.partition)
"""
# The parts are: each event's amounts due and refundable; the money moved over all time, which counts if $3 is
# 1; and the money moved in the month $2, which counts if $3 is 0. Moved money is listed under the event "".
_TOTALS: Final = f"""
WITH parts (event, currency, {_AMOUNTS}) AS (
    SELECT event, currency, 0, 0, due_minor, refund_minor, 0
    {_FROM_BALANCES} AND (due_minor <> 0 OR refund_minor <> 0) AND event <> '' {{events}}
    UNION ALL
    SELECT '', currency, received_minor * $3, returned_minor * $3, 0, 0, withdrawn_minor * $3
    {_FROM_BALANCES} {{events_or_all}}
    UNION ALL
    SELECT '', currency, received_minor, returned_minor, 0, 0, withdrawn_minor
    FROM registration.journal_totals WHERE organizer = $1 AND month = $2 AND $3 = 0 {{events}}
)
SELECT event, currency, {_SUMS} FROM parts GROUP BY event, currency
"""
_EVENTS_SINCE: Final = "SELECT event FROM registration.journal_totals WHERE organizer = $1 AND month >= $2"
_CASH_ROWS: Final = f"""
SELECT {_ROW_COLUMNS} FROM registration.journal_rows WHERE organizer = $1 AND kind = 'cash' {{}}
ORDER BY day DESC, at_ms DESC, partition DESC, seq DESC, number DESC LIMIT $2
"""
_PUT_STATES: Final = """
INSERT INTO registration.journal_states (partition, subject, content) VALUES {}
ON CONFLICT (partition, subject) DO UPDATE SET content = excluded.content
"""
_FROM_STATES_OF_SUBJECTS: Final = "FROM registration.journal_states WHERE partition = $1 AND subject IN {}"
# The condition `other_payer <> ''` lets the partial index be used.
_REGISTRATIONS: Final = """
SELECT registration FROM (
    SELECT registration, at_ms, seq FROM registration.journal_rows WHERE organizer = $1 AND order_id = $2
    UNION ALL
    SELECT registration, at_ms, seq FROM registration.journal_rows
    WHERE organizer = $1 AND other_payer = $2 AND other_payer <> ''
) AS concerned GROUP BY registration ORDER BY min(at_ms), min(seq), registration LIMIT $3
"""
_EVENTS_OF_ORDERS: Final = """
SELECT event FROM registration.journal_rows WHERE organizer = $1 AND order_id IN {0}
UNION ALL
SELECT event FROM registration.journal_rows WHERE organizer = $1 AND other_payer IN {0} AND other_payer <> ''
"""

_encode = msgspec.json.Encoder().encode
_DECODERS: Final[Mapping[str, msgspec.json.Decoder[Any]]] = {
    "charge": msgspec.json.Decoder(Charge),
    "entry": msgspec.json.Decoder(Entry),
    "cash": msgspec.json.Decoder(Entry),
}


class SqlJournal(DerivedStore):
    _cursor_table = "registration.journal_cursors"
    _deletions = tuple(
        f"DELETE FROM registration.{table} WHERE partition = $1"
        for table in ("journal_rows", "journal_totals", "journal_states")
    )

    async def append(self, partition: int, before: Cursor, after: Cursor, batch: JournalBatch) -> bool:
        rows = [_encode_row(row) for row in batch.rows]
        totals, balances = _totals_and_balances(batch.rows)
        states = [(partition, subject, state) for subject, state in batch.states.items() if state is not None]
        deleted = [subject for subject, state in batch.states.items() if state is None]

        async def write(run: Run) -> bool:
            if not await self._move_cursor(run, partition, before, after):
                return False
            await insert_rows(run, _ADD_ROWS, rows)
            await insert_rows(run, _ADD_TOTALS, totals)
            if await run(_ADVANCE_BALANCES, partition, before.seq):
                await insert_rows(run, _ADD_BALANCES, balances)
            else:
                await _rebuild_balances(partition, run)
            await insert_rows(run, _PUT_STATES, states)
            for chunk in chunks(deleted):
                await run(
                    f"DELETE {_FROM_STATES_OF_SUBJECTS.format(placeholders(len(chunk), after=1))}",
                    partition,
                    *chunk,
                )
            return True

        return await self._tables.transaction(write)

    async def states(self, partition: int, subjects: Collection[str]) -> dict[str, bytes]:
        states: dict[str, bytes] = {}
        for chunk in chunks(list(subjects)):
            query = (
                "SELECT subject, content "
                f"{_FROM_STATES_OF_SUBJECTS.format(placeholders(len(chunk), after=1))}"
            )
            states |= {row[0]: row[1] for row in await self._tables.read(query, partition, *chunk)}
        return states

    async def rows(self, selection: RowFilter, after: RowPosition | None, limit: int) -> list[JournalRow]:
        values: list[Any] = [selection.organizer, limit]
        query = f"SELECT {_ROW_COLUMNS} FROM registration.journal_rows WHERE organizer = $1"
        query += _conditions(
            values,
            ("order_id =", [selection.order]),
            ("event IN", sorted(selection.events)),
            ("day >=", [selection.first_day]),
            ("day <=", [selection.last_day]),
            (f"({_POSITION_COLUMNS}) >", after or ()),
        )
        rows = await self._tables.read(f"{query} ORDER BY {_POSITION_COLUMNS} LIMIT $2", *values)
        return [_decode_row(cells) for cells in rows]

    async def cash_rows(
        self, selection: MonthFilter, before: CashPosition | None, limit: int
    ) -> list[JournalRow]:
        values: list[Any] = [selection.organizer, limit]
        conditions = _conditions(
            values,
            ("event IN", sorted(selection.events)),
            ("day >=", [selection.month]),
            ("day <=", [selection.month and f"{selection.month}-31"]),
            (f"(day, {_POSITION_COLUMNS}) <", (before.day, *before.position) if before else ()),
        )
        return [
            _decode_row(cells) for cells in await self._tables.read(_CASH_ROWS.format(conditions), *values)
        ]

    async def totals(self, selection: MonthFilter) -> dict[tuple[str, str], Totals]:
        for (partition,) in await self._tables.read(_OUTDATED_BALANCES):
            await self._tables.transaction(partial(_rebuild_balances, partition))
        all_time_factor = 0 if selection.month else 1
        values: list[Any] = [selection.organizer, selection.month, all_time_factor]
        events = _conditions(values, ("event IN", sorted(selection.events)))
        query = _TOTALS.format(events=events, events_or_all=events or "AND event = ''")
        rows = await self._tables.read(query, *values)
        return {(event, currency): Totals(*map(int, sums)) for event, currency, *sums in rows}

    async def registrations_of(self, organizer: str, order: str, limit: int) -> list[str]:
        return [row[0] for row in await self._tables.read(_REGISTRATIONS, organizer, order, limit)]

    async def events_since(self, organizer: str, month: str) -> set[str]:
        return {event for (event,) in await self._tables.read(_EVENTS_SINCE, organizer, month)}

    async def events_of(self, organizer: str, orders: Sequence[str]) -> set[str]:
        query = _EVENTS_OF_ORDERS.format(placeholders(len(orders), after=1))
        return {event for (event,) in await self._tables.read(query, organizer, *orders)}


async def _rebuild_balances(partition: int, run: Run) -> None:
    for statement in _REBUILD_BALANCES:
        await run(statement, partition)


def _conditions(values: list[Any], *conditions: tuple[str, Sequence[Any]]) -> str:
    """Return an `AND` clause for each condition that has operands, and append the operands to `values`.

    A condition is the start of a comparison, such as "day >=". Operands that are all empty mean no filter.
    """
    text = ""
    for condition, operands in conditions:
        if any(operands):
            text += f" AND {condition} {placeholders(len(operands), after=len(values))}"
            values += operands
    return text


def _totals_and_balances(rows: Sequence[JournalRow]) -> list[list[tuple[Any, ...]]]:
    """Return the values of `_ADD_TOTALS` and of `_ADD_BALANCES`."""
    totals = defaultdict[tuple[Any, ...], Totals](Totals)
    balances = defaultdict[tuple[Any, ...], Totals](Totals)
    for stored in rows:
        month = stored.row.day[: len("YYYY-MM")]
        key = stored.organizer, stored.event, stored.currency, stored.partition, month
        totals[key] = totals[key].plus(totals_of(stored.row))
    for (organizer, event, currency, partition, _), sums in totals.items():
        for balance in ((organizer, event, currency, partition), (organizer, "", currency, partition)):
            balances[balance] = balances[balance].plus(sums)
    return [[(*key, *sums) for key, sums in table.items()] for table in (totals, balances)]


def _encode_row(stored: JournalRow) -> tuple[Any, ...]:
    """Convert a journal row to the values of `_ADD_ROWS`.

    `other_payer` is "" if the payer is the row's own order.
    """
    row = stored.row
    kind, payer = ("entry", row.payer) if isinstance(row, Entry) else ("charge", row.order)
    kind = "cash" if moves_cash(row) else kind
    return (
        *(stored.organizer, stored.event, stored.registration, stored.currency),
        *(stored.partition, stored.seq, stored.index, stored.at_ms),
        *(kind, _encode(row), stored.device, row.order, "" if payer == row.order else payer, row.day),
    )


def _decode_row(cells: Any) -> JournalRow:
    organizer, event, registration, currency, partition, seq, index, at_ms, kind, content, device = cells
    row = _DECODERS[kind].decode(content)
    return JournalRow(organizer, event, registration, currency, partition, seq, index, at_ms, row, device)
