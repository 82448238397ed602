"""Reads every row of a SQLite data directory, table by table, so that `veltrix move` can copy it to
PostgreSQL.

Tables have their PostgreSQL names, and rows are converted to PostgreSQL's columns: composite ids are split
into partition and number, JSON is decompressed, and integer flags become booleans where needed.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import lru_cache, partial
from pathlib import Path
from typing import Any, Final

from veltrix.adapters.sqlite.compression import decompress_json
from veltrix.adapters.sqlite.database import Database, DatabaseKind
from veltrix.adapters.sqlite.faults import error_text
from veltrix.adapters.sqlite.notice_schema import KIND as NOTICES
from veltrix.adapters.sqlite.schema import KIND as LEDGER
from veltrix.adapters.sqlite.schema import NUMBER_MASK, PARTITION_SHIFT, SELECT_SEALS
from veltrix.adapters.sqlite.tables import AccessFile, DocumentsFile, MembersFile, OutreachFile
from veltrix.adapters.sqlite.uploaded_files import read_parts
from veltrix.adapters.sqlite.vault import KIND as VAULT
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.identifiers import KEY
from veltrix.formats.encoding.wire import decode_spec
from veltrix.ports.documents import FILE_PART
from veltrix.ports.errors import Unavailable
from veltrix.ports.ledger import PartitionHead, Term
from veltrix.ports.notification.notices import HELD

Rows = list[tuple[Any, ...]]
PAGE_ROWS: Final = 1_000

_FILES: Final[dict[str, DatabaseKind]] = {
    "ledger.db": LEDGER,
    "notices.db": NOTICES,
    "outreach.db": OutreachFile.kind,
    "access.db": AccessFile.kind,
    "members.db": MembersFile.kind,
    "documents.db": DocumentsFile.kind,
    "vault.db": VAULT,
}
_DECISION_COLUMNS: Final = (
    "outcome, log_time_ms, rules_version, command, kind, refusal, detail, organizer, event, subject, "
    "person, key_id, fingerprint, first_seq, facts, own_seq, original, committed_ms"
)
_NOTICE_COLUMNS: Final = (
    "place, id, organizer, event, partition, seq, kind, registration, recipient, channel, key_id, "
    "created_ms, trace, status, due_ms, attempts, fence, detail, tried_ms, coalesce(tried_before, 0), "
    "expires_ms, planned_ms, thread, ordered IS NOT NULL"
)


@dataclass(frozen=True, slots=True)
class _Table:
    """The file and the sorted query that provide a table's rows, and an optional row converter."""

    file: str
    query: str
    adapt: Callable[[tuple[Any, ...]], tuple[Any, ...]] | None = None


def _convert_event(row: tuple[Any, ...]) -> tuple[Any, ...]:
    *columns, starts_ms, remind_ms, reminded_ms, encoded_spec = row
    spec = decode_spec(encoded_spec)
    if starts_ms is None:  # the row was written before this column existed
        event_id, _, organizer, _, status, version, hash_key, created_ms, changed_ms, _ = columns
        event = Event(
            event_id, organizer, spec, hash_key, created_ms, changed_ms, EventStatus(status), version
        )
        starts_ms = spec.last_start_ms()
        remind_ms = event.remind_ms()
    return (*columns, starts_ms, remind_ms, reminded_ms, spec.one_per_email, encoded_spec)


def _split_id(row: tuple[Any, ...]) -> tuple[Any, ...]:
    """Replace the row's composite id with its partition and its number."""
    row_id, *other_columns = row
    return (row_id >> PARTITION_SHIFT, row_id & NUMBER_MASK, *other_columns)


def _convert_fact(row: tuple[Any, ...]) -> tuple[Any, ...]:
    return _split_id(_uncompressed(row))


def _uncompressed(row: tuple[Any, ...]) -> tuple[Any, ...]:
    *columns, compressed_json = row
    return (*columns, decompress_json(compressed_json))


def _convert_notice(row: tuple[Any, ...]) -> tuple[Any, ...]:
    """Convert the column `ordered` to a boolean."""
    *columns, ordered = row
    return (*columns, bool(ordered))


def _convert_endpoint(row: tuple[Any, ...]) -> tuple[Any, ...]:
    """Convert the columns `ordered` and `enabled` to booleans."""
    endpoint_id, organizer, url, kinds, ordered, on_unknown, description, enabled, *rest = row
    return (endpoint_id, organizer, url, kinds, bool(ordered), on_unknown, description, bool(enabled), *rest)


def _convert_key(row: tuple[Any, ...]) -> tuple[Any, ...]:
    key_id, key = row
    return (key_id.removeprefix(KEY), key)


_TABLES: Final[dict[str, _Table]] = {
    "ledger.events": _Table(
        "ledger.db",
        "SELECT id, partition, organizer, slug, status, version, hash_key, created_ms, changed_ms, ends_ms, "
        "starts_ms, remind_ms, reminded_ms, spec FROM events ORDER BY id",
        _convert_event,
    ),
    "ledger.counters": _Table("ledger.db", "SELECT event, next_seat, code_uses FROM counters ORDER BY event"),
    "ledger.pools": _Table(
        "ledger.db", "SELECT event, pool, capacity, taken, ceiling FROM pools ORDER BY event, pool"
    ),
    "ledger.registrations": _Table(
        "ledger.db",
        "SELECT id, partition, event, arrival, status, person, active_seats, hold_number, hold_deadline_ms, "
        "hold_ends_ms, exclusive, snapshot FROM registrations ORDER BY id",
        _uncompressed,
    ),
    "ledger.seats": _Table(
        "ledger.db",
        "SELECT event, number, registration, status, category, price_minor, currency, holder, checked_in_ms "
        "FROM seats ORDER BY event, number",
    ),
    "ledger.spots": _Table("ledger.db", "SELECT event, spot, seat FROM spots ORDER BY event, spot"),
    "ledger.guests": _Table(
        "ledger.db",
        "SELECT event, person, registration FROM guests ORDER BY event, person, registration",
    ),
    "ledger.decisions": _Table(
        "ledger.db", f"SELECT id, {_DECISION_COLUMNS} FROM decisions ORDER BY id", _split_id
    ),
    "ledger.facts": _Table("ledger.db", "SELECT id, data FROM facts ORDER BY id", _convert_fact),
    "ledger.published": _Table("ledger.db", "SELECT id, at_ms FROM published ORDER BY id", _split_id),
    "ledger.seals": _Table("ledger.db", SELECT_SEALS),
    "notification.positions": _Table("notices.db", "SELECT partition, seq FROM positions ORDER BY partition"),
    "notification.notices": _Table(
        "notices.db", f"SELECT {_NOTICE_COLUMNS} FROM notices ORDER BY place", _convert_notice
    ),
    "notification.jobs": _Table(
        "notices.db",
        "SELECT place, partition, seq, organizer, event, kind, after_arrival, trace, expires_ms FROM jobs "
        "ORDER BY place",
    ),
    "notification.holds": _Table(
        "notices.db", f"SELECT partition, seq, '{HELD}' FROM holds ORDER BY partition"
    ),
    "notification.attempts": _Table(
        "notices.db",
        "SELECT place, number, started_ms, ended_ms, outcome, code, detail, excerpt FROM attempts "
        "ORDER BY place, number",
    ),
    "notification.targets": _Table(
        "notices.db",
        "SELECT name, state, since_ms, why, failures, opened, blocked_until_ms, version, paced_ms "
        "FROM targets ORDER BY name",
    ),
    "notification.mail_usage": _Table(
        "notices.db", "SELECT target, usage, version FROM mail_usage ORDER BY target"
    ),
    "notification.bounces": _Table(
        "notices.db",
        "SELECT organizer, address, created_ms, detail FROM bounces ORDER BY organizer, address",
    ),
    "notification.progress": _Table("notices.db", "SELECT seq, place FROM progress"),
    "outreach.endpoints": _Table(
        "outreach.db",
        "SELECT id, organizer, url, kinds, ordered, on_unknown, description, enabled, created_ms, "
        "changed_ms, rate_per_s, format FROM endpoints ORDER BY id",
        _convert_endpoint,
    ),
    "outreach.secrets": _Table(
        "outreach.db", "SELECT id, endpoint, scheme, sealed, created_ms, ends_ms FROM secrets ORDER BY id"
    ),
    "outreach.suppressions": _Table(
        "outreach.db",
        "SELECT organizer, address, category, reason, created_ms, detail FROM suppressions "
        "ORDER BY organizer, address, category",
    ),
    "outreach.templates": _Table(
        "outreach.db",
        "SELECT organizer, kind, locale, version, subject, text, html, created_ms FROM templates "
        "ORDER BY organizer, kind, locale, version",
    ),
    "outreach.orders": _Table(
        "outreach.db",
        "SELECT seq, kind, organizer, created_ms, wanted, target, addresses, payload, given_by, request "
        "FROM orders ORDER BY seq",
    ),
    "registration.api_keys": _Table(
        "access.db",
        "SELECT id, organizer, scopes, secret_hash, created_ms, label FROM api_keys ORDER BY id",
    ),
    "registration.members": _Table(
        "members.db",
        "SELECT id, organizer, role, created_ms, address, sealed, events FROM members ORDER BY id",
    ),
    # A file may lack the sixth column, `sponsors`. The appended '' replaces it, and is otherwise cut off.
    "registration.sessions": _Table(
        "members.db", "SELECT *, '' FROM sessions ORDER BY token", lambda row: row[:6]
    ),
    "registration.documents": _Table(
        "documents.db",
        "SELECT organizer, kind, id, created_ms, event, about, due_ms, expires_ms, version, content "
        "FROM documents ORDER BY organizer, kind, id",
    ),
    "vault.keys": _Table(
        "vault.db", "SELECT id, key FROM keys WHERE key IS NOT NULL ORDER BY number", _convert_key
    ),
}

# Tables that files of older versions lack, and the rows to use instead.
_DEFAULT_ROWS: Final[dict[str, Rows]] = {
    "mail_usage": [],
    "published": [],
    "spots": [],
    "guests": [],
    "holds": [],
    "attempts": [],
    "targets": [],
    "bounces": [],
    "progress": [(0, 0)],
}


class Dump:
    """Reader for a data directory that is not in use. Raises `Mismatch` for files of another version."""

    def __init__(self, directory: Path) -> None:
        self._read_parts = lru_cache(1)(partial(read_parts, directory))
        self._databases = {
            name: Database(directory / name, kind, read_only=True)
            for name, kind in _FILES.items()
            if (directory / name).exists()
        }

    @property
    def tables(self) -> tuple[str, ...]:
        """The names of all tables except the partitions' heads."""
        return tuple(_TABLES)

    def heads(self) -> list[PartitionHead]:
        """Return the head (owner and progress) of each log partition."""
        columns = (
            "partition, epoch, revision, owner, next_offset, log_time_ms, rules_version, next_seq, "
            "relayed_seq, last_hash, topic_id"
        )
        rows = self._query_pages("ledger.db", f"SELECT {columns} FROM partitions ORDER BY partition")
        return [PartitionHead(row[0], Term(row[1], row[2]), *row[3:]) for page in rows for row in page]

    def count(self, table: str) -> int:
        source = _TABLES[table]
        query = f"SELECT count(*) FROM ({source.query})"
        return next((int(page[0][0]) for page in self._query_pages(source.file, query)), 0)

    def rows(self, table: str) -> Iterator[Rows]:
        """Yield a table's rows in pages, sorted by key."""
        source = _TABLES[table]
        adapt = self._with_file_content if table == "registration.documents" else source.adapt
        for page in self._query_pages(source.file, source.query):
            yield page if adapt is None else [adapt(row) for row in page]

    def _with_file_content(self, row: tuple[Any, ...]) -> tuple[Any, ...]:
        """Fill in the content of a document that is part of an uploaded file, which is stored outside
        SQLite.
        """
        organizer, kind, part_id, _, _, file_id, *_, content = row
        if kind != FILE_PART:
            return row
        return (*row[:-1], self._read_parts(organizer, file_id).get(part_id, content))

    def _query_pages(self, file: str, query: str) -> Iterator[Rows]:
        database = self._databases.get(file)
        if database is None:
            return
        connection = database.connect()
        try:
            table_exists = "SELECT count(*) FROM sqlite_master WHERE type = 'table' AND name = ?"
            for table, default_rows in _DEFAULT_ROWS.items():
                if f"FROM {table}" in query and not connection.execute(table_exists, (table,)).fetchone()[0]:
                    if default_rows:
                        yield default_rows  # the file was created by an older version
                    return
            cursor = connection.execute(query)
            while page := cursor.fetchmany(PAGE_ROWS):
                yield page
        except (sqlite3.Error, MemoryError) as error:
            raise Unavailable(f"{file} cannot be read: {error_text(error)}") from error
        finally:
            connection.close()
