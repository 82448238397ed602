"""Opens and audits a deployment's stores for CLI commands, even while its services run.

Each function uses the SQLite files of a single machine or the servers of a cluster, as configured.
"""

from __future__ import annotations

import os
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from typing import TYPE_CHECKING

from veltrix.adapters import sqlite
from veltrix.adapters.generations import with_generation_offsets
from veltrix.adapters.sql.access import SqlAccess
from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.adapters.sql.members import SqlMembers
from veltrix.app.cluster_extra import require_cluster_libraries
from veltrix.app.data_directory import DataDirectory, signer_of
from veltrix.app.sqlite_documents import SqliteDocuments
from veltrix.ports.errors import Mismatch, PortError

if TYPE_CHECKING:
    from veltrix.config import Config
    from veltrix.domain.credentials import Signer
    from veltrix.ops.audit import AuditReport, Step
    from veltrix.ops.journal_audit import JournalReport
    from veltrix.ops.vault_audit import VaultReport
    from veltrix.ports.access import Access
    from veltrix.ports.documents import Documents
    from veltrix.ports.journal import JournalStore
    from veltrix.ports.log import Log
    from veltrix.ports.members import Members
    from veltrix.ports.notification.notices import Deliveries
    from veltrix.ports.queries import Queries


async def audit(config: Config, progress: Step) -> AuditReport:
    """Audit the ledger, the draws, the journal and the vault of the data directory or the cluster."""
    from veltrix.adapters.drand.signatures import is_valid_signature
    from veltrix.app.sealed_history import audit_copy
    from veltrix.domain.draws.protocol import QUICKNET
    from veltrix.ops.draw_audit import DrawAudit
    from veltrix.ops.temporary_stores import audit_on_disk  # imported lazily: it loads the in-memory ledger

    draws = DrawAudit(partial(is_valid_signature, config.draws.test_beacon_key or QUICKNET.public_key))
    queries: Queries
    async with AsyncExitStack() as stack:
        if config.clustered:
            require_cluster_libraries()
            from veltrix.app.engines import open_for_audit

            log, postgres = await open_for_audit(config, stack)
            report = await audit_on_disk(log, postgres, progress, draws.read)
            queries = postgres
        else:
            DataDirectory.of(config).refuse_half_copied()
            DataDirectory.of(config).refuse_lost_ledger()
            directory = config.data.directory
            log = sqlite_log = await sqlite.SqliteLog.open(directory / "log.db", read_only=True)
            stack.push_async_callback(sqlite_log.close)
            queries = ledger = await sqlite.SqliteLedger.open(directory / "ledger.db", read_only=True)
            stack.push_async_callback(ledger.close)
            report = await audit_on_disk(with_generation_offsets(log), ledger, progress, draws.read)
            report.add_problem(await audit_copy(directory, ledger))
        report.add_draws(draws)
        if report.passed:
            report.add_journal(await audit_journal(config, queries, log.identity.partitions, progress))
            progress("Decrypting", 0, 1)
            report.add_vault(await _audit_vault(config))
        return report


async def _audit_vault(config: Config) -> VaultReport:
    """Audit the vault, or skip it if it is inaccessible.

    Backups can store the vault separately, and the audit's database role cannot read keys.
    """
    from veltrix.ops.vault_audit import VaultReport
    from veltrix.ops.vault_recovery import audit_vault

    try:
        return await audit_vault(config)
    except PortError as error:
        return VaultReport(skipped=str(error))


async def audit_journal(config: Config, queries: Queries, partitions: int, progress: Step) -> JournalReport:
    """Audit the journal. Skipped without the master key, which decrypts the records of legacy rebookings."""
    from veltrix.adapters.system import SystemClock, SystemEntropy
    from veltrix.features.history.rebookings import RebookingJobFinder
    from veltrix.ops.journal_audit import JournalAudit, JournalReport
    from veltrix.ops.temporary_stores import temporary_stores

    key_file = config.secrets.master_key_file
    if not os.access(key_file, os.R_OK):
        return JournalReport(skipped=f"the master key {key_file} cannot be read")
    try:
        signer = links_signer(config)
    except Mismatch as error:
        return JournalReport(skipped=str(error))
    async with AsyncExitStack() as stack:
        store, documents = await _journal_and_documents(config, stack)
        rebookings = RebookingJobFinder(documents, signer, SystemEntropy())
        _, derived = await stack.enter_async_context(temporary_stores())
        return await JournalAudit(queries, partitions, store, documents, rebookings, derived).run(
            SystemClock().now_ms(), partial(progress, "Balancing")
        )


async def _journal_and_documents(config: Config, stack: AsyncExitStack) -> tuple[JournalStore, Documents]:
    """Open the journal and the documents read-only. A missing file is treated as an empty store."""
    from veltrix.adapters.memory import MemoryDocuments, MemoryJournal
    from veltrix.adapters.sql.journal import SqlJournal

    if config.clustered:
        from veltrix.adapters.postgres.tables import PostgresTables
        from veltrix.app.engines import AUDIT_ROLE, open_postgres

        tables = PostgresTables(await open_postgres(config, "veltrix-audit", AUDIT_ROLE, stack))
        return SqlJournal(tables), SqlDocuments(tables)
    store: JournalStore = MemoryJournal()
    documents: Documents = MemoryDocuments()
    if journal_file := sqlite.JournalFile.for_reading_if_created(config.data.directory / "journal.db"):
        store = SqlJournal(journal_file)
        stack.push_async_callback(store.close)
    if documents_file := sqlite.DocumentsFile.for_reading_if_created(config.data.directory / "documents.db"):
        documents = SqlDocuments(documents_file)
        stack.push_async_callback(documents.close)
    return store, documents


@asynccontextmanager
async def opened_trace_stores(config: Config) -> AsyncIterator[tuple[Log, Queries, Deliveries, Signer]]:
    """The log, ledger and deliveries for `veltrix trace`, and the signer that reads links and tokens."""
    async with AsyncExitStack() as stack:
        if config.clustered:
            require_cluster_libraries()
            from veltrix.adapters.postgres import PostgresNotices
            from veltrix.app.engines import AUDIT_ROLE, open_for_audit, open_postgres, shared_signer

            log, ledger = await open_for_audit(config, stack)
            postgres = await open_postgres(config, "veltrix-trace", AUDIT_ROLE, stack)
            yield log, ledger, PostgresNotices(postgres), shared_signer(config)
            return
        DataDirectory.of(config).refuse_half_copied()
        directory = config.data.directory
        sqlite_log = await sqlite.SqliteLog.open(directory / "log.db", read_only=True)
        stack.push_async_callback(sqlite_log.close)
        sqlite_ledger = await sqlite.SqliteLedger.open(directory / "ledger.db", read_only=True)
        stack.push_async_callback(sqlite_ledger.close)
        notices = await sqlite.SqliteNotices.open(directory / "notices.db")
        stack.push_async_callback(notices.close)
        yield with_generation_offsets(sqlite_log), sqlite_ledger, notices, signer_of(config)


@asynccontextmanager
async def api_keys(config: Config) -> AsyncIterator[Access]:
    """Open the store of API keys."""
    async with AsyncExitStack() as stack:
        if config.clustered:
            require_cluster_libraries()
            from veltrix.app.engines import open_api_keys

            yield await open_api_keys(config, stack)
            return
        DataDirectory.of(config).refuse_unusable()
        access = SqlAccess(await sqlite.AccessFile.open(config.data.directory / "access.db"))
        stack.push_async_callback(access.close)
        yield access


@asynccontextmanager
async def members(config: Config) -> AsyncIterator[Members]:
    """Open the store of organizers' team members."""
    async with AsyncExitStack() as stack:
        if config.clustered:
            require_cluster_libraries()
            from veltrix.app.engines import open_members

            yield await open_members(config, stack)
            return
        DataDirectory.of(config).refuse_unusable()
        store = SqlMembers(await sqlite.MembersFile.open(config.data.directory / "members.db"))
        stack.push_async_callback(store.close)
        yield store


@asynccontextmanager
async def documents(config: Config) -> AsyncIterator[Documents]:
    """Open the document store, which holds records outside the ledger, such as jobs and notes."""
    async with AsyncExitStack() as stack:
        if config.clustered:
            require_cluster_libraries()
            from veltrix.app.engines import open_documents

            yield await open_documents(config, stack)
            return
        DataDirectory.of(config).refuse_unusable()
        store = await SqliteDocuments.open(config.data.directory)
        stack.push_async_callback(store.close)
        yield store


def links_signer(config: Config) -> Signer:
    """The signer of links, tokens and address hashes, with the deployment's key."""
    if config.clustered:
        from veltrix.app.engines import shared_signer

        return shared_signer(config)
    return signer_of(config)


def store_remedy(config: Config) -> str:
    """Return the advice for a check that could not open the stores."""
    return "fix PostgreSQL first" if config.clustered else "fix the data directory or its disk first"
