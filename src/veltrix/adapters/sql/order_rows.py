"""The SQL store of order rows, which summarize each registration for lists, totals and search.

The rows are derived from facts (see `derived.py`). `labels` is a bit set of `Label`, and `figures` are the
amounts that a row adds to its event's totals. `ports/order_rows.py` documents the methods.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from msgspec import json

from veltrix.adapters.sql.derived import chunks, insert_rows
from veltrix.adapters.sql.sales_rows import SqlSalesRows, encode_figures
from veltrix.adapters.sql.tables import Run, placeholders
from veltrix.domain.values import replace
from veltrix.ports.journal import Cursor
from veltrix.ports.order_rows import (
    ROW_FORMAT,
    EventChanges,
    EventTerms,
    Label,
    Movement,
    OrderRow,
    RowsVersion,
    StoredText,
    TextRow,
    sum_figures,
)

_PUT_EVENTS: Final = """
INSERT INTO registration.order_events AS stored
    (event, organizer, partition, seq, terms, erasure_seq, day, outline, outline_seq)
VALUES {}
ON CONFLICT (event) DO UPDATE SET seq = excluded.seq, terms = excluded.terms,
    erasure_seq = coalesce(excluded.erasure_seq, stored.erasure_seq),
    day = excluded.day, outline = excluded.outline, outline_seq = excluded.outline_seq
"""
# Adds `Label.OUTDATED` (1) to the rows of event $1 that have any of the labels $2.
_OUTDATE: Final = """
UPDATE registration.order_rows SET labels = labels | 1 WHERE event = $1 AND (labels & $2) <> 0
"""
_DELETE_ROWS: Final = "DELETE FROM registration.order_rows WHERE registration IN {} RETURNING figures"
_DELETE_MOVEMENTS: Final = "DELETE FROM registration.order_movements WHERE registration IN {}"
_ADD_ROWS: Final = """
INSERT INTO registration.order_rows (
    event, registration, seq, arrival, labels, person, figures, search_text, format,
    organizer, sold_day, referral, sale_figures
) VALUES {}
"""
_ADD_MOVEMENTS: Final = """
INSERT INTO registration.order_movements
    (event, registration, arrival, number, key, at_ms, amount_minor, content)
VALUES {}
"""
_DELETE_INVOICES: Final = "DELETE FROM registration.order_invoices WHERE registration IN {}"
_ADD_INVOICES: Final = """
INSERT INTO registration.order_invoices (event, organizer, registration, order_id, day) VALUES {}
"""
_INVOICED_EVENTS: Final = "SELECT DISTINCT event FROM registration.order_invoices WHERE organizer = $1"
_ADD_TOTALS: Final = """
INSERT INTO registration.order_totals AS stored (event, organizer, name, amount) VALUES {}
ON CONFLICT (event, name) DO UPDATE SET amount = stored.amount + excluded.amount
"""
_EVENT_SEQS: Final = "SELECT seq FROM registration.order_events WHERE event IN {}"
_OUTDATED_EVENTS: Final = """
SELECT event, organizer FROM registration.order_events
WHERE event IN (SELECT event FROM registration.order_rows WHERE (labels & 1) = 1)
"""
# The format is a literal, because a partial index cannot serve a parameter.
_OLDER_ROWS: Final = f"FROM registration.order_rows AS orders WHERE format < {ROW_FORMAT}"
_OLDER_EVENTS: Final = "FROM registration.order_events WHERE outline_seq <> seq"
_EVENTS_TO_REFILL: Final = (
    f"SELECT DISTINCT event {_OLDER_ROWS} LIMIT $1",
    f"SELECT event {_OLDER_EVENTS} LIMIT $1",
)
_OWNER: Final = "(SELECT organizer FROM registration.order_events WHERE event = orders.event)"
_ORGANIZERS_EVENTS_TO_REFILL: Final = (
    f"SELECT DISTINCT event {_OLDER_ROWS} AND {_OWNER} = $2 LIMIT $1",
    f"SELECT event {_OLDER_EVENTS} AND organizer = $2 LIMIT $1",
)
_ROWS_TO_REFILL: Final = f"SELECT seq {_OLDER_ROWS} AND event = $1 LIMIT $2"
_TOTALS: Final = "SELECT name, amount FROM registration.order_totals WHERE event = $1 AND amount > 0"
_SELECT: Final = """
SELECT registration, seq FROM registration.order_rows WHERE event = $1 AND (labels & $2) <> 0
ORDER BY arrival DESC, registration DESC LIMIT $3 OFFSET $4
"""
# Counts the orders of the people who have more than one.
_DUPLICATES: Final = """
SELECT coalesce(sum(orders), 0) FROM (
    SELECT count(*) AS orders FROM registration.order_rows WHERE event = $1 AND person <> ''
    GROUP BY person HAVING count(*) > 1
) AS people
"""
# Rows with the same `key` are parts of one movement of money. `_MOVEMENTS` selects the first part of each
# movement, together with the sum of all its parts.
_PARTS: Final = "FROM registration.order_movements AS part WHERE part.event = $1 AND part.key = listed.key"
_MOVEMENTS: Final = f"""
SELECT content, (SELECT sum(amount_minor) {_PARTS}) FROM registration.order_movements AS listed
WHERE event = $1 AND (registration, number) = (
    SELECT registration, number {_PARTS} ORDER BY arrival, registration, number LIMIT 1
)
ORDER BY at_ms DESC, registration DESC, number LIMIT $2
"""
_COUNT_MOVEMENTS: Final = "SELECT count(DISTINCT key) FROM registration.order_movements WHERE event = $1"
_EVENTS_WITH: Final = """
SELECT event FROM registration.order_totals WHERE organizer = $1 AND name IN {} AND amount > 0
"""
_EVENT_TERMS: Final = """
SELECT terms, string_agg(event, ' ') FROM registration.order_events
WHERE organizer = $1 AND terms IS NOT NULL GROUP BY terms
"""
_WITHOUT_TEXT: Final = """
SELECT seq FROM registration.order_rows AS orders WHERE search_text IS NULL
    AND (SELECT partition FROM registration.order_events WHERE event = orders.event) = $1
ORDER BY seq LIMIT $2
"""
_ADD_TEXTS: Final = """
UPDATE registration.order_rows SET search_text = column2 FROM (VALUES {}) AS texts
WHERE registration = column1
"""
_VERSIONS: Final = """
SELECT event, (SELECT max(seq) FROM registration.order_rows WHERE event = listed.event), erasure_seq
FROM registration.order_events AS listed WHERE event IN {}
"""
_TEXTS: Final = """
SELECT event, registration, seq, labels, search_text FROM registration.order_rows
WHERE seq > $1 AND event IN {} ORDER BY event, seq LIMIT $2
"""
_decode_text = json.Decoder(StoredText).decode


class SqlOrderRows(SqlSalesRows):
    _cursor_table = "registration.order_cursors"
    _deletions = tuple(
        f"DELETE FROM registration.{table} "
        "WHERE event IN (SELECT event FROM registration.order_events WHERE partition = $1)"
        for table in ("order_rows", "order_movements", "order_invoices", "order_totals", "order_events")
    )

    async def write(
        self, partition: int, before: Cursor, after: Cursor, changes: Sequence[EventChanges]
    ) -> bool:
        events = [
            (
                change.event,
                change.organizer,
                partition,
                change.seq,
                change.terms and json.encode(change.terms),
                change.erasure_seq,
                *_outline_columns(change),
            )
            for change in changes
        ]

        async def write(run: Run) -> bool:
            if not await self._move_cursor(run, partition, before, after):
                return False
            await insert_rows(run, _PUT_EVENTS, events)
            for change in changes:
                if change.outdated:
                    await run(_OUTDATE, change.event, int(change.outdated))
                await _replace_rows(run, change)
            return True

        return await self._tables.transaction(write)

    async def event_seqs(self, events: Collection[str]) -> list[int]:
        return [seq for (seq,) in await self._of_events(_EVENT_SEQS, events)]

    async def outdated_events(self) -> dict[str, str]:
        return dict(await self._tables.read(_OUTDATED_EVENTS))

    async def events_to_refill(self, organizer: str | None, limit: int) -> list[str]:
        if organizer is None:
            found = [await self._tables.read(query, limit) for query in _EVENTS_TO_REFILL]
        else:
            found = [
                await self._tables.read(query, limit, organizer) for query in _ORGANIZERS_EVENTS_TO_REFILL
            ]
        return sorted({event for rows in found for (event,) in rows})[:limit]

    async def rows_to_refill(self, event: str, limit: int) -> list[int]:
        return [seq for (seq,) in await self._tables.read(_ROWS_TO_REFILL, event, limit)]

    async def without_text(self, partition: int, limit: int) -> list[int]:
        return [seq for (seq,) in await self._tables.read(_WITHOUT_TEXT, partition, limit)]

    async def add_texts(self, partition: int, cursor: Cursor, texts: Sequence[StoredText]) -> bool:
        rows = [(text.public.registration, json.encode(text).decode()) for text in texts]

        async def write(run: Run) -> bool:
            # Moving the cursor onto itself checks its value, and locks out other writers.
            if is_current := await self._move_cursor(run, partition, cursor, cursor):
                await insert_rows(run, _ADD_TEXTS, rows)
            return is_current

        return await self._tables.transaction(write)

    async def versions(self, events: Sequence[str]) -> dict[str, RowsVersion]:
        return {
            event: RowsVersion(last_seq or 0, erasure_seq or 0)
            for event, last_seq, erasure_seq in await self._of_events(_VERSIONS, events)
        }

    async def texts(self, events: Sequence[str], after_seq: int, limit: int) -> list[TextRow]:
        query = _TEXTS.format(placeholders(len(events), after=2))
        return [
            TextRow(event, order, seq, labels, text and _decode_text(text))
            for event, order, seq, labels, text in await self._tables.read(query, after_seq, limit, *events)
        ]

    async def totals(self, event: str) -> dict[str, int]:
        return dict(await self._tables.read(_TOTALS, event))

    async def select(self, event: str, labels: Label, offset: int, limit: int) -> dict[str, int]:
        return dict(await self._tables.read(_SELECT, event, int(labels), limit, offset))

    async def duplicates(self, event: str) -> int:
        ((count,),) = await self._tables.read(_DUPLICATES, event)
        return int(count)

    async def movements(self, event: str, limit: int) -> tuple[list[Movement], int]:
        movements = [
            replace(json.decode(content, type=Movement), amount_minor=int(amount_minor))
            for content, amount_minor in await self._tables.read(_MOVEMENTS, event, limit)
        ]
        ((count,),) = await self._tables.read(_COUNT_MOVEMENTS, event)
        return movements, count

    async def events_with(self, organizer: str, figures: Collection[str]) -> list[str]:
        query = _EVENTS_WITH.format(placeholders(len(figures), after=1))
        return sorted({event for (event,) in await self._tables.read(query, organizer, *figures)})

    async def events_invoiced_since(self, organizer: str, day: str) -> set[str]:
        query = f"{_INVOICED_EVENTS} AND day >= $2"
        return {event for (event,) in await self._tables.read(query, organizer, day)}

    async def events_invoicing(self, organizer: str, orders: Sequence[str]) -> set[str]:
        query = f"{_INVOICED_EVENTS} AND order_id IN {placeholders(len(orders), after=1)}"
        return {event for (event,) in await self._tables.read(query, organizer, *orders)}

    async def event_terms(self, organizer: str) -> dict[str, EventTerms]:
        terms: dict[str, EventTerms] = {}
        for content, events in await self._tables.read(_EVENT_TERMS, organizer):
            terms |= dict.fromkeys(events.split(), json.decode(content, type=EventTerms))
        return dict(sorted(terms.items()))


def _outline_columns(change: EventChanges) -> tuple[str | None, bytes | None, int]:
    if change.outline is None:
        return None, None, 0
    return change.outline.day, json.encode(change.outline), change.seq


def _sale_columns(row: OrderRow) -> tuple[str | None, str | None, bytes | None]:
    if row.sale is None:
        return None, None, None
    return row.sale.day, row.sale.referral, encode_figures(row.sale.figures)


async def _replace_rows(run: Run, change: EventChanges) -> None:
    """Store an event's changed rows, and add the difference from their predecessors to the totals."""
    event = change.event
    difference = sum_figures(row.figures for row in change.rows)
    for ids in chunks([row.registration for row in change.rows]):
        if replaced := await run(_DELETE_ROWS.format(placeholders(len(ids))), *ids):
            difference.subtract(sum_figures(json.decode(figures) for (figures,) in replaced))
            for deletion in (_DELETE_MOVEMENTS, _DELETE_INVOICES):
                await run(deletion.format(placeholders(len(ids))), *ids)
    texts = {order: json.encode(text).decode() for order, text in change.texts.items()}
    rows = [
        (
            event,
            row.registration,
            row.seq,
            row.arrival,
            int(row.labels),
            row.person,
            json.encode(row.figures),
            texts.get(row.registration),
            row.format,
            change.organizer,
            *_sale_columns(row),
        )
        for row in change.rows
    ]
    movements = [
        (
            event,
            row.registration,
            row.arrival,
            number,
            part.key,
            part.at_ms,
            part.amount_minor,
            json.encode(part),
        )
        for row in change.rows
        for number, part in enumerate(row.movements)
    ]
    invoices = [
        (event, change.organizer, row.registration, *invoice)
        for row in change.rows
        for invoice in row.invoices
    ]
    totals = [(event, change.organizer, name, amount) for name, amount in difference.items() if amount]
    await insert_rows(run, _ADD_ROWS, rows)
    await insert_rows(run, _ADD_MOVEMENTS, movements)
    await insert_rows(run, _ADD_INVOICES, invoices)
    await insert_rows(run, _ADD_TOTALS, totals)
