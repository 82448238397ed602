"""`veltrix move`: copies a single-machine deployment into an empty cluster, keeping ids, offsets and times.

1. Lock the data directory and seal its history. Check that the cluster is empty, and that no service runs.
2. Mark the cluster's ledger as being imported, so that no process uses it (`DatabaseImport.mark`).
3. Copy the command log, record by record, to the same partition, offset and append time, and read it back.
4. Copy encryption keys, ledger, notices and API keys, and compare every row.
5. Audit both sides, mark the data directory as moved, then remove the mark of step 2.

An interrupted move can be run again. The data directory stays usable until step 5.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack, aclosing
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace

from veltrix.adapters.etcd.client import EtcdClient
from veltrix.adapters.etcd.names import KeyNames
from veltrix.adapters.generations import with_generation_offsets
from veltrix.adapters.kafka import KafkaLog
from veltrix.adapters.kafka.log_copy import LogCopy
from veltrix.adapters.master_key import create_master_key, read_master_key, set_aside
from veltrix.adapters.postgres import Postgres, PostgresLedger
from veltrix.adapters.postgres.database_import import DatabaseImport
from veltrix.adapters.postgres.roles import OWNER
from veltrix.adapters.sqlite import DataDirectoryLock, SqliteLedger, SqliteLog
from veltrix.adapters.sqlite.dump import Dump
from veltrix.app.data_directory import DataDirectory, Moved
from veltrix.app.engines import kafka_settings, open_etcd, open_postgres, postgres_settings
from veltrix.app.sealed_history import prepare_history
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.ops.audit import Row, Step
from veltrix.ops.temporary_stores import audit_on_disk
from veltrix.ports.errors import Mismatch
from veltrix.ports.history import Seal, StoredDecision
from veltrix.ports.ledger import MOVING_TOPIC_PREFIX, LedgerRows, PartitionHead
from veltrix.ports.log import Log

_CLIENT_NAME: Final = "veltrix-move"
_FILES: Final = ("log.db", "ledger.db", "notices.db", "vault.db", "access.db", "master.key")


@dataclass(slots=True)
class MoveReport:
    """The result of a move."""

    source: str
    partitions: int = 0
    records: int = 0
    undecided: int = 0
    """The number of copied commands that the cluster still has to process."""
    resumed: bool = False
    before: bool = False
    """Whether an earlier run had already completed the move."""
    rows: dict[str, int] = field(default_factory=dict)
    """The number of copied rows, by table."""
    audits: dict[str, str] = field(default_factory=dict)
    master_key: str = ""
    """A message that says what was done with the master key file."""
    reason: str = ""
    """Why the move failed; empty on success."""

    @property
    def passed(self) -> bool:
        """Whether everything was copied, and log and ledger match on both sides."""
        return not self.reason

    def to_json(self) -> dict[str, Any]:
        """Return the report as `--json` prints it."""
        return {"verdict": "PASS" if self.passed else "FAIL", **asdict(self)}


async def move(config: Config, source: Path, command: str, step: Step) -> MoveReport:
    """Move the data directory `source` into the cluster of `config`; `step` reports progress.

    `command` is the command line with which an operator can repeat the move.

    Raises `Mismatch` with the remedy if it must not start, and `Unavailable` if an engine fails; then the
    same move can be run again.
    """
    data = DataDirectory(source, source / "master.key")
    if data.restoring is not None:
        data.refuse_incomplete()
    missing = [name for name in _FILES if not (source / name).is_file()]
    if missing:
        raise Mismatch(
            f"{source} is not a complete deployment: {', '.join(missing)} is missing; use another directory"
        )
    data.refuse_lost_files()
    async with AsyncExitStack() as stack:
        stack.enter_context(DataDirectoryLock(source))
        if data.moved is None:
            await prepare_history(data, step)
        operation = await _Move.open(stack, config, data, command, step)
        return await operation.run()


@dataclass(slots=True)
class _Move:
    """A move in progress, with the open stores of the source and the target."""

    config: Config
    data: DataDirectory
    command: str
    progress: Step
    """The progress callback."""
    dump: Dump
    """The reader of the source's database rows."""
    heads: list[PartitionHead]
    """The position of each partition in the source's ledger."""
    source_log: SqliteLog
    source_ledger: SqliteLedger
    etcd: EtcdClient
    log_copy: LogCopy
    """The writer that copies log records to Kafka."""
    target_log: KafkaLog
    main_import: DatabaseImport
    """The import into the cluster's main database. `vault_import` is for the encryption keys."""
    vault_import: DatabaseImport
    postgres: Postgres
    report: MoveReport

    @classmethod
    async def open(
        cls, stack: AsyncExitStack, config: Config, data: DataDirectory, command: str, step: Step
    ) -> _Move:
        """Open both sides without changing them."""
        source = data.path
        dump = Dump(source)
        source_log = await SqliteLog.open(source / "log.db", read_only=True)
        stack.push_async_callback(source_log.close)
        source_ledger = await SqliteLedger.open(source / "ledger.db", read_only=True)
        stack.push_async_callback(source_ledger.close)
        etcd = await open_etcd(config, stack)
        log_copy = LogCopy(kafka_settings(config, _CLIENT_NAME))
        target_log = await KafkaLog.open(
            kafka_settings(config, _CLIENT_NAME),
            generation=source_log.identity.generation,
            write=False,
            partitions=config.log.partitions,
        )
        stack.push_async_callback(target_log.close)
        main_import = await DatabaseImport.open(postgres_settings(config, _CLIENT_NAME, OWNER), vault=False)
        stack.callback(main_import.close)
        vault_import = await DatabaseImport.open(
            postgres_settings(config, _CLIENT_NAME, OWNER, vault=True), vault=True
        )
        stack.callback(vault_import.close)
        postgres = await open_postgres(config, _CLIENT_NAME, OWNER, stack)
        return cls(
            config,
            data,
            command,
            step,
            dump,
            dump.heads(),
            source_log,
            source_ledger,
            etcd,
            log_copy,
            target_log,
            main_import,
            vault_import,
            postgres,
            MoveReport(str(source)),
        )

    async def run(self) -> MoveReport:
        """Run all steps."""
        self._check_source()
        if await self._is_already_moved():
            return self.report
        await self._check_target()
        # `with_generation_offsets` converts the log's raw offsets to the offsets that the ledger uses.
        await self._audit("source", with_generation_offsets(self.source_log), self.source_ledger)
        if not self.report.passed:
            return self.report
        if not self.report.resumed:
            await self.main_import.mark(self._source_log_id, self.target_log.identity.partitions)
        await self._copy_log()
        await self._copy_rows()
        if self.report.passed:
            await self._audit(
                "target",
                with_generation_offsets(self.target_log),
                _CompletedLedgerView(PostgresLedger(self.postgres), self),
            )
        if self.report.passed:
            self.report.master_key = self._copy_master_key()
            target_identity = self.target_log.identity
            marker = Moved(target_identity.topic_id, self.command)
            self.data.mark_moved(marker)
            await self.main_import.complete(
                self.heads, target_identity.topic_id, self.target_log.identity.partitions
            )
            self.data.mark_moved(replace(marker, complete=True))
        return self.report

    @property
    def _source_log_id(self) -> str:
        return self.source_log.identity.topic_id

    def _check_source(self) -> None:
        """Raise `Mismatch` if the source is inconsistent, or needs newer rules or more partitions."""
        for head in self.heads:
            if head.rules_version > limits.NEWEST_RULES:
                raise Mismatch(
                    f"partition {head.partition} of {self.data.path} uses rules version "
                    f"{head.rules_version}, which this version of Veltrix does not support; use a newer one"
                )
            if head.topic_id != self._source_log_id:
                raise Mismatch(
                    f"log and ledger of {self.data.path} do not belong together; see veltrix restore"
                )
        if self.source_log.identity.partitions > self.config.log.partitions:
            raise Mismatch(
                f"{self.data.path} has {self.source_log.identity.partitions} partitions, the "
                "cluster has only "
                f"{self.config.log.partitions}; raise log.partitions and run veltrix cluster prepare"
            )

    async def _is_already_moved(self) -> bool:
        """Whether an earlier run completed the move. Raises `Mismatch` if another cluster has the data."""
        if (marker := self.data.moved) is None:
            return False
        target_log_ids = await self.main_import.logs()
        # The target's ledger names the cluster's log once the move is complete. Until then, it names the
        # source's log with `MOVING_TOPIC_PREFIX`.
        if target_log_ids == [marker.log]:
            self.data.mark_moved(replace(marker, complete=True))
            self.report.before = True
        elif target_log_ids != [MOVING_TOPIC_PREFIX + self._source_log_id]:
            self.data.refuse_moved()
        return self.report.before

    async def _check_target(self) -> None:
        """Refuse a running cluster, and one with data other than that of an interrupted move."""
        running = await self.etcd.run(self.etcd.list, KeyNames(self.etcd.prefix).members)
        if running.entries:
            raise Mismatch(f"{len(running.entries)} process(es) of the cluster are running; stop them first")
        target_log_ids = await self.main_import.logs()
        command_end_offsets, fact_end_offsets = await self.log_copy.ends()
        if target_log_ids == [MOVING_TOPIC_PREFIX + self._source_log_id]:
            self.report.resumed = True
        else:
            occupied = [*await self.main_import.occupied(), *await self.vault_import.occupied()]
            occupied += [
                f"{name} in Kafka"
                for name, ends in (("commands", command_end_offsets), ("facts", fact_end_offsets))
                if any(ends.values())
            ]
            if occupied:
                raise Mismatch(
                    f"the cluster is not empty: {', '.join(occupied)}. The target must be a new cluster "
                    "after veltrix cluster prepare"
                )

    async def _audit(self, side: str, log: Log, ledger: LedgerRows) -> None:
        audit_report = await audit_on_disk(
            log, ledger, lambda part, done, total: self.progress(f"{part} the {side}", done, total)
        )
        self.report.audits[side] = "PASS" if audit_report.passed else "FAIL"
        if not audit_report.passed:
            self.report.reason = f"audit of the {side}: {audit_report.reason}"

    async def _copy_log(self) -> None:
        """Append the missing records, then read all of them back."""
        copied_ends, _ = await self.log_copy.ends()
        bounds = [
            await self.source_log.bounds(partition)
            for partition in range(self.source_log.identity.partitions)
        ]
        total = sum(end for _, end in bounds)
        await self.log_copy.begin()
        done = 0
        for partition, (_, end) in enumerate(bounds):
            offset = copied_ends.get(partition, 0)
            if offset > end:
                raise Mismatch(f"partition {partition} of the cluster's log is longer than the source's")
            while offset < end:
                page = await self.source_log.read(partition, offset, limits.READ_BATCH_MAX, wait_s=0)
                await self.log_copy.append(partition, page)
                offset += len(page)
                self.progress("Copying the log", done + offset, total)
            done += end
        await self.log_copy.end()
        done = 0
        for partition, (_, end) in enumerate(bounds):
            await self._compare_log(partition, end, done, total)
            done += end
        self.report.partitions, self.report.records = len(bounds), total
        next_offsets = {head.partition: head.next_offset for head in self.heads}
        start_offset = self._first_offset
        self.report.undecided = sum(
            end - max(0, next_offsets.get(partition, start_offset) - start_offset)
            for partition, (_, end) in enumerate(bounds)
        )

    @property
    def _first_offset(self) -> int:
        from veltrix.domain.identifiers import first_offset

        return first_offset(self.source_log.identity.generation)

    async def _compare_log(self, partition: int, end: int, done: int, total: int) -> None:
        """Compare offsets, bytes, times and headers with the source."""
        offset = 0
        while offset < end:
            target_records = await self.target_log.read(
                partition, offset, limits.READ_BATCH_MAX, limits.READ_WAIT_S
            )
            source_records = (
                await self.source_log.read(partition, offset, len(target_records), wait_s=0)
                if target_records
                else []
            )
            for original, copied in zip(source_records, target_records, strict=False):
                if original != copied:
                    raise Mismatch(
                        f"record {original.offset} of partition {partition} differs in the cluster's log. "
                        "Delete the topic, run veltrix cluster prepare and move again"
                    )
            offset += len(source_records)
            self.progress("Reading the log back", done + offset, total)
        if (await self.target_log.bounds(partition))[1] != end:
            raise Mismatch(f"partition {partition} of the cluster's log is longer than the source's")

    async def _copy_rows(self) -> None:
        """Copy all tables, and compare every row."""
        tables = [(self.vault_import, name) for name in self.vault_import.tables]
        tables += [(self.main_import, name) for name in self.main_import.tables]
        total = sum(self.dump.count(name) for _, name in tables)
        done = 0
        for database, name in tables:
            await database.fill(name, self.dump.rows(name))
            done += self.dump.count(name)
            self.progress("Copying rows", done, total)
        for database, name in tables:
            self.report.rows[name], mismatch = await database.compare(name, self.dump.rows(name))
            self.report.reason = self.report.reason or mismatch
            self.progress("Comparing rows", sum(self.report.rows.values()), total)

    def _copy_master_key(self) -> str:
        """Copy the master key. An unused one in the target is renamed."""
        key = read_master_key(self.data.key_file)
        path = self.config.secrets.master_key_file
        action = "copied"
        if path.exists():
            if path.samefile(self.data.key_file) or read_master_key(path) == key:
                return f"{path} is the same"
            action = f"copied; the unused key is now {set_aside(path)}"
        create_master_key(path, key)
        return f"{path}: {action}; copy the same file to every machine"


@dataclass(slots=True)
class _CompletedLedgerView:
    """A view of the target ledger as it will be once the move's mark is removed."""

    ledger: PostgresLedger
    move: _Move

    async def rows(self) -> AsyncGenerator[Row, None]:
        """Yield the rows of `partitions` from the source, and all other rows from the target."""
        topic_id = self.move.target_log.identity.topic_id
        for head in self.move.heads:
            yield (
                "partitions",
                (
                    *(head.partition, topic_id, head.next_offset, head.log_time_ms, head.rules_version),
                    *(head.next_seq, head.last_hash),
                ),
            )
        async with aclosing(self.ledger.rows()) as rows:
            async for row in rows:
                if row[0] != "partitions":
                    yield row

    async def decisions(self, partition: int, from_offset: int, limit: int) -> list[StoredDecision]:
        return await self.ledger.decisions(partition, from_offset, limit)

    async def seals(self) -> dict[int, Seal]:
        return await self.ledger.seals()

    async def quarantined(self, partition: int) -> dict[int, str]:
        """Offset and reason of every quarantined record."""
        return await self.ledger.quarantined(partition)
