"""Translates an `EventQuery` into SQL for the ledger's table of events, in PostgreSQL's syntax."""

from __future__ import annotations

import json
from typing import Final

from veltrix.ports.event_query import EventOrder, EventQuery

_SORT_KEYS: Final = {
    EventOrder.ID: ("id", "ASC"),
    EventOrder.EARLIEST_START: ("first_start_ms", "ASC"),
    EventOrder.LATEST_START: ("first_start_ms", "DESC"),
    EventOrder.FIRST_CREATED: ("created_ms", "ASC"),
    EventOrder.LAST_CREATED: ("created_ms", "DESC"),
}
_LAST_OF_EACH_VALUE: Final = """id IN (
WITH RECURSIVE traits (trait) AS (
    SELECT min({column}) FROM {table} WHERE {where}
    UNION ALL
    SELECT (SELECT min({column}) FROM {table} WHERE {where} AND {column} > trait)
    FROM traits WHERE trait IS NOT NULL
)
SELECT (SELECT max(id) FROM {table} WHERE {where} AND {column} = trait) FROM traits
)"""
"""Selects the event with the greatest id for each distinct value of a column.

The query jumps from value to value in the column's index, whereas `GROUP BY` would visit every event.
"""


class EventSelection:
    """Builds one statement, and collects its `values`.

    `json_elements` is the database's function that turns a JSON array into rows.
    """

    def __init__(self, query: EventQuery, table: str, json_elements: str) -> None:
        self.values: list[object] = []
        self._query = query
        self._table = table
        self._json_elements = json_elements

    def count(self) -> str:
        return f"SELECT count(*) FROM {self._table} WHERE {self._conditions()}"

    def page(self, select: str, after: str, limit: int, skip: int) -> str:
        """Restrict `select`, which calls the table `e`, to a page. Only that page's rows are read in full.

        The page begins after the event with the id `after`, or at the start if `after` is empty.
        """
        column, direction = _SORT_KEYS[self._query.order]
        conditions = self._conditions()
        if after:
            last_id = self._bind(after)
            last_value = (
                last_id if column == "id" else f"(SELECT {column} FROM {self._table} WHERE id = {last_id})"
            )
            # Continue with later values of the sort column, or with greater ids among equal values.
            comparison = ">=" if direction == "ASC" else "<="
            conditions += (
                f" AND {column} {comparison} {last_value} AND ({column} <> {last_value} OR id > {last_id})"
            )
        # A column that is named twice keeps SQLite from sorting by its index.
        order = "ORDER BY id" if column == "id" else f"ORDER BY {column} {direction}, id"
        bounds = f"LIMIT {self._bind(limit)} OFFSET {self._bind(skip)}"
        ids = f"SELECT id FROM {self._table} WHERE {conditions} {order} {bounds}"
        return f"{select} WHERE e.id IN ({ids}) {order}"

    def _conditions(self) -> str:
        query = self._query
        due_from_ms, due_until_ms = query.answers_due_ms or (None, None)
        json_list_rows = f"(SELECT value FROM {self._json_elements}(?))"
        values_by_condition = {
            "organizer = ?": query.organizer,
            "archived = ?": query.archived,
            "first_start_ms < ?": query.starts_before_ms,
            "ends_ms > ?": query.ends_after_ms,
            "answers_due_ms >= ?": due_from_ms,
            "answers_due_ms <= ?": due_until_ms,
            f"id IN {json_list_rows}": None if query.ids is None else json.dumps([*query.ids]),
            f"id NOT IN {json_list_rows}": json.dumps([*query.excluded_ids]) if query.excluded_ids else None,
        }
        conditions = " AND ".join(
            condition.replace("?", self._bind(value))
            for condition, value in values_by_condition.items()
            if value is not None
        )
        # Literals let PostgreSQL see how rare a status is, even in a prepared statement.
        statuses = "', '".join(sorted(status.value for status in query.statuses))
        conditions += f" AND status IN ('{statuses}')"
        if query.ended_by_ms is not None:
            # With `ends_ms <=`, the database would read all past events from that index, and then sort them.
            not_over = f"{conditions} AND ends_ms > {self._bind(query.ended_by_ms)}"
            conditions += f" AND id NOT IN (SELECT id FROM {self._table} WHERE {not_over})"
        if query.having:
            conditions += f" AND {query.having} IS NOT NULL"
            if query.distinct:
                return _LAST_OF_EACH_VALUE.format(column=query.having, table=self._table, where=conditions)
        return conditions

    def _bind(self, value: object) -> str:
        self.values.append(value)
        return f"${len(self.values)}"
