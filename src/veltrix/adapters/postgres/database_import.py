"""Copies rows from another store into an empty, migrated PostgreSQL database. Used by `veltrix move`.

`mark` first sets the log id in `ledger.partitions` to a placeholder that begins with `MOVING_TOPIC_PREFIX`.
No real log matches it, so no service can take over a partition, and an interrupted copy starts again from the
beginning. `fill` and `compare` then copy and verify each table, and `complete` writes the real log id.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final

from veltrix.adapters.postgres.connections import Link, find_primary
from veltrix.adapters.postgres.errors import port_error
from veltrix.adapters.postgres.migrator import pending_changes
from veltrix.adapters.postgres.settings import PostgresSettings
from veltrix.ports.errors import Mismatch, PortError
from veltrix.ports.ledger import MOVING_TOPIC_PREFIX, NO_RULES_ADOPTED, PartitionHead
from veltrix.ports.notification.notices import NoticeStatus

Rows = list[tuple[Any, ...]]

# The columns of each table, and how many of them form its sort key.
_COLUMNS: Final[dict[str, tuple[str, int]]] = {
    "ledger.events": (
        "id partition organizer slug status version hash_key created_ms changed_ms ends_ms "
        "starts_ms remind_ms reminded_ms one_per_email spec",
        1,
    ),
    "ledger.counters": ("event next_seat code_uses", 1),
    "ledger.pools": ("event pool capacity taken ceiling", 2),
    "ledger.registrations": (
        "id partition event arrival status person active_seats hold_number hold_deadline_ms hold_ends_ms "
        "exclusive snapshot",
        1,
    ),
    "ledger.seats": (
        "event number registration status category price_minor currency holder checked_in_ms",
        2,
    ),
    "ledger.spots": ("event spot seat", 2),
    "ledger.guests": ("event person registration", 3),
    "ledger.decisions": (
        "partition offset outcome log_time_ms rules_version command kind refusal detail organizer event "
        "subject person key_id fingerprint first_seq facts own_seq original committed_ms",
        2,
    ),
    "ledger.facts": ("partition seq data", 2),
    "ledger.published": ("partition seq at_ms", 2),
    "ledger.seals": ("partition base_rules end_offset sha256", 1),
    "notification.positions": ("partition seq", 1),
    "notification.notices": (
        "place id organizer event partition seq kind registration recipient channel key_id created_ms trace "
        "status due_ms attempts fence detail tried_ms tried_before expires_ms planned_ms "
        "thread ordered",
        1,
    ),
    "notification.jobs": ("place partition seq organizer event kind after_arrival trace expires_ms", 1),
    "notification.attempts": ("place number started_ms ended_ms outcome code detail excerpt", 2),
    "notification.targets": (
        "name state since_ms why failures opened blocked_until_ms version paced_ms",
        1,
    ),
    "notification.mail_usage": ("target usage version", 1),
    "notification.bounces": ("organizer address created_ms detail", 2),
    "notification.progress": ("seq place", 1),
    "notification.holds": ("partition seq detail", 1),
    "outreach.endpoints": (
        "id organizer url kinds ordered on_unknown description enabled created_ms changed_ms rate_per_s"
        " format",
        1,
    ),
    "outreach.secrets": ("id endpoint scheme sealed created_ms ends_ms", 1),
    "outreach.suppressions": ("organizer address category reason created_ms detail", 3),
    "outreach.templates": ("organizer kind locale version subject text html created_ms", 4),
    "outreach.orders": (
        "seq kind organizer created_ms wanted target addresses payload given_by request",
        1,
    ),
    "registration.api_keys": ("id organizer scopes secret_hash created_ms label", 1),
    "registration.members": ("id organizer role created_ms address sealed events", 1),
    "registration.sessions": ("token member created_ms seen_ms agent sponsors", 1),
    "registration.documents": (
        "organizer kind id created_ms event about due_ms expires_ms version content",
        3,
    ),
    "vault.keys": ("id key", 1),
}
# These tables always have one row. They count as empty unless that row matches the filter.
_SINGLE_ROW_FILTERS: Final = {"notification.progress": "WHERE seq > 0 OR place > 0"}
_OWNER: Final = "veltrix move"


class DatabaseImport:
    """Fills the main database or the vault (the database of encryption keys). Use `open` to create one."""

    def __init__(self, link: Link, vault: bool) -> None:
        self._link = link
        self._connection = link.connection
        self._vault = vault

    @classmethod
    async def open(cls, settings: PostgresSettings, *, vault: bool) -> DatabaseImport:
        """Connect as the database's owner. Raises `Mismatch` unless this version of Veltrix prepared it."""
        link = await find_primary(settings, settings.application, settings.addresses())
        importer = cls(link, vault)
        try:
            await importer._begin(settings.database)
        except Exception as error:
            link.drop()
            raise port_error(error, writing=False) or error from error
        return importer

    async def _begin(self, database: str) -> None:
        await self._connection.execute("SET statement_timeout = 0")  # copying a table may take long
        await self._connection.execute("SET idle_in_transaction_session_timeout = 0")
        pending = (await pending_changes(self._connection, vault=self._vault)).names
        if pending:
            raise Mismatch(
                f"the database {database} lacks {', '.join(pending)}; run: veltrix cluster prepare"
            )

    @property
    def tables(self) -> tuple[str, ...]:
        """The tables to fill."""
        return tuple(name for name in _COLUMNS if name.startswith("vault.") == self._vault)

    async def logs(self) -> list[str]:
        """Return the ids of the logs that the ledger is bound to."""
        rows = await self._connection.fetch("SELECT DISTINCT topic_id FROM ledger.partitions ORDER BY 1")
        return [topic_id for (topic_id,) in rows]

    async def occupied(self) -> list[str]:
        """Return the names of the tables that have rows."""
        return [
            name
            for name in self.tables
            if await self._connection.fetchval(
                f"SELECT EXISTS (SELECT FROM {name} {_SINGLE_ROW_FILTERS.get(name, '')})"
            )
        ]

    async def mark(self, source: str, log_partitions: int) -> None:
        """Record where the data comes from, so that no process takes a partition meanwhile."""
        topic_id = MOVING_TOPIC_PREFIX + source
        rows = [
            # An empty partition: term (0, 0), offset 0, log time 0, next fact 1.
            (partition, 0, 0, _OWNER, 0, 0, NO_RULES_ADOPTED, 1, 0, "", topic_id, log_partitions, "")
            for partition in range(log_partitions)
        ]
        async with self._connection.transaction():
            await self._connection.execute("DELETE FROM ledger.partitions")
            await self._connection.copy_records_to_table("partitions", schema_name="ledger", records=rows)

    async def fill(self, table: str, pages: Iterable[Rows]) -> None:
        """Replace a table's contents with the rows in `pages`."""
        schema, _, name = table.partition(".")
        columns = _COLUMNS[table][0].split()
        try:
            async with self._connection.transaction():
                await self._connection.execute(f"DELETE FROM {table}")
                for page in pages:
                    await self._connection.copy_records_to_table(
                        name, schema_name=schema, columns=columns, records=page
                    )
        except Exception as error:
            raise _table_error(table, error) from error

    async def compare(self, table: str, pages: Iterator[Rows]) -> tuple[int, str]:
        """Compare a table with `pages`. Return the count of equal rows, and the first difference or ""."""
        column_names, key_length = _COLUMNS[table]
        columns = [f'"{column}"' for column in column_names.split()]
        # PostgreSQL stores a key's id as a UUID, whereas the source has it without hyphens.
        selected = ["translate(id::text, '-', '')", *columns[1:]] if table == "vault.keys" else columns
        query = f"SELECT {', '.join(selected)} FROM {table} ORDER BY {', '.join(columns[:key_length])}"
        equal_rows = 0
        async with self._connection.transaction(readonly=True):
            cursor = await self._connection.cursor(query)
            for page in pages:
                copied = await cursor.fetch(len(page))
                for row, copied_row in zip(page, copied, strict=False):
                    if row != tuple(copied_row):
                        return (
                            equal_rows,
                            f"{table}: row {row[:key_length]} is {tuple(copied_row)[:key_length]} "
                            "in the copy, or differs",
                        )
                    equal_rows += 1
                if len(copied) < len(page):
                    return (
                        equal_rows,
                        f"{table}: the row {page[len(copied)][:key_length]} is missing in the copy",
                    )
            if await cursor.fetch(1):
                return equal_rows, f"{table}: the copy has more rows"
        return equal_rows, ""

    async def complete(self, heads: Sequence[PartitionHead], topic_id: str, log_partitions: int) -> None:
        """Set the counters and remove the mark. From then on the database is a working ledger."""
        statuses = [status.value for status in NoticeStatus]
        counts = ", ".join(
            f"{status} = (SELECT count(*) FROM notification.notices WHERE status = '{status}')"
            for status in statuses
        )
        rows = [
            (
                # The term (0, 0) lets any process take the partition over.
                *(head.partition, 0, 0, _OWNER, head.next_offset, head.log_time_ms, head.rules_version),
                *(head.next_seq, head.relayed_seq, head.last_hash, topic_id, log_partitions, ""),
            )
            for head in heads
        ]
        async with self._connection.transaction():
            # The number of notices per status is spread over several rows (slots). Put it all into slot 0.
            zeros = ", ".join(f"{status} = 0" for status in statuses)
            await self._connection.execute(f"UPDATE notification.tallies SET {zeros}")
            await self._connection.execute(f"UPDATE notification.tallies SET {counts} WHERE slot = 0")
            for table in ("notices", "jobs"):
                await self._connection.execute(
                    f"SELECT setval(pg_get_serial_sequence('notification.{table}', 'place'), "
                    f"(SELECT coalesce(max(place), 0) + 1 FROM notification.{table}), false)"
                )
            await self._connection.execute("UPDATE outreach.revisions SET revision = revision + 1")
            await self._connection.execute("DELETE FROM ledger.partitions")
            await self._connection.copy_records_to_table("partitions", schema_name="ledger", records=rows)
        await self._connection.execute("ANALYZE")

    def close(self) -> None:
        """Close the connection."""
        self._link.drop()


def _table_error(table: str, error: Exception) -> Exception:
    translated = port_error(error, writing=True)
    return type(translated)(f"{table}: {translated}") if isinstance(translated, PortError) else error
