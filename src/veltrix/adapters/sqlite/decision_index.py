"""Secondary index of decisions by command id and person, written in batches.

A decision is the stored outcome of one command in the log. A person is identified by a keyed hash.

Both keys are random, so an ordinary index would dirty one page for nearly every row, which is more than all
other writes of a registration. Instead, `decisions_by_command` and `decisions_by_person` are filled in sorted
batches of `INDEX_BATCH_SIZE` decisions, in the commit that advances `next_offset` past the batch. Each
process caches the remaining, unindexed decisions on demand, so a crash needs no recovery.

The tables are sorted by block (a range of decision ids, see `blocks.py`) first, so a batch changes only the
pages of the newest block. A lookup searches every block.
"""

from __future__ import annotations

import sqlite3
from collections import defaultdict
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from typing import Final

from veltrix.adapters.sqlite.schema import (
    ASSIGNS_HOLDER,
    INDEX_RANGE_STATEMENTS,
    IS_FIRST_DECISION,
    row_id_of,
)

INDEX_BATCH_SIZE: Final = 2_048
"""Decisions per batch. Smaller batches write more pages; larger ones take over 10 ms to commit."""

_PARTITIONS: Final = "SELECT partition, next_offset FROM partitions"
_SELECT_RANGE: Final = (
    f"SELECT id, {IS_FIRST_DECISION}, command, {ASSIGNS_HOLDER}, "
    "person FROM decisions WHERE id >= ? AND id < ?"
)


def first_unindexed_id(partition: int, next_offset: int) -> int:
    """Return the partition's lowest decision id that the index tables do not cover yet."""
    batch_start_offset = next_offset - next_offset % INDEX_BATCH_SIZE
    return row_id_of(partition, batch_start_offset)


def index_statements(partition: int, old_offset: int, new_offset: int) -> list[tuple[str, tuple[int, int]]]:
    """Return the statements and parameters that index the batches completed by `new_offset`, if any."""
    start_id = first_unindexed_id(partition, old_offset)
    end_id = first_unindexed_id(partition, new_offset)
    if start_id == end_id:
        return []
    return [(statement, (start_id, end_id)) for statement in INDEX_RANGE_STATEMENTS]


@dataclass(slots=True)
class _PartitionCache:
    """The unindexed decisions of one partition, with ids from `start` up to but excluding `end`."""

    start: int
    end: int
    commands: dict[str, int] = field(default_factory=dict)
    """Maps a command id to the id of its first decision. Later decisions concern duplicates."""
    people: defaultdict[str, list[tuple[int, int]]] = field(default_factory=lambda: defaultdict(list))
    """Maps a person to (decision id, whether that decision gave the person a registration) pairs."""


class UnindexedDecisions:
    """In-memory index of the decisions that the index tables lack. Each lookup first reads new rows."""

    def __init__(self) -> None:
        self._partitions: dict[int, _PartitionCache] = {}

    def ids_for_commands(self, connection: sqlite3.Connection, commands: Collection[str]) -> str:
        """Return the id of each command's first decision, as a JSON array for use in queries."""
        self._refresh(connection)
        ids: list[int] = []
        for cache in self._partitions.values():
            ids += [cache.commands[command] for command in commands if command in cache.commands]
        return str(ids)

    def ids_for_people(
        self, connection: sqlite3.Connection, people: Collection[str], *, holder: bool = False
    ) -> str:
        """Return the ids of the decisions about these people, as a JSON array for use in queries.

        With `holder`, include only decisions that gave the person a registration.
        """
        self._refresh(connection)
        ids: list[int] = []
        for cache in self._partitions.values():
            for person in people:
                for decision_id, is_holder in cache.people.get(person, ()):
                    if is_holder or not holder:
                        ids.append(decision_id)
        return str(ids)

    def commands_and_holders(self, connection: sqlite3.Connection) -> Iterator[tuple[str, str]]:
        """Yield `(command, "")` for each command and `("", person)` for each registration given to a
        person.
        """
        self._refresh(connection)
        for cache in self._partitions.values():
            for command in cache.commands:
                yield command, ""
            for person, entries in cache.people.items():
                for _, is_holder in entries:
                    if is_holder:
                        yield "", person

    def _refresh(self, connection: sqlite3.Connection) -> None:
        for partition, next_offset in connection.execute(_PARTITIONS).fetchall():
            start = first_unindexed_id(partition, next_offset)
            end = row_id_of(partition, next_offset)
            cache = self._partitions.get(partition)
            if cache is None or cache.start != start:
                cache = self._partitions[partition] = _PartitionCache(start, start)
            if cache.end < end:
                for decision_id, is_first, command, is_holder, person in connection.execute(
                    _SELECT_RANGE, (cache.end, end)
                ):
                    if is_first:
                        cache.commands[command] = decision_id
                    if person is not None:
                        cache.people[person].append((decision_id, is_holder))
                cache.end = end


def by_commands_query(commands_query: str, blocks: str, unindexed: str) -> str:
    """Build a query for the id of each command's first decision.

    `commands_query` selects the command ids as the column `lookup_key`. `blocks` and `unindexed` are SQL
    expressions for the JSON arrays from `Blocks` and `UnindexedDecisions`.
    """
    return f"""
    SELECT found.id FROM ({commands_query}) wanted CROSS JOIN json_each({blocks}) blocks
    CROSS JOIN decisions_by_command found ON found.block = blocks.value AND found.command = wanted.lookup_key
    UNION ALL SELECT value FROM json_each({unindexed})
    """


def by_people_query(people_query: str, blocks: str, unindexed: str, *, holder: bool = False) -> str:
    """Build a query for the ids of the decisions about some people; see `by_commands_query`.

    With `holder`, include only decisions that gave the person a registration.
    """
    return f"""
    SELECT found.id FROM ({people_query}) wanted CROSS JOIN json_each({blocks}) blocks
    CROSS JOIN decisions_by_person found ON found.block = blocks.value AND found.person = wanted.lookup_key
        {"AND found.holder = 1" if holder else ""}
    UNION ALL SELECT value FROM json_each({unindexed})
    """
