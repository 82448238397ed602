"""Audits a deployment's vault (its store of encryption keys), and recovers or replaces lost keys."""

from __future__ import annotations

import os
from contextlib import AsyncExitStack, suppress
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING

from veltrix.adapters.memory import MemoryDocuments
from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.adapters.sqlite import DataDirectoryLock, DocumentsFile, SqliteLedger, SqliteVault
from veltrix.app.cluster_extra import require_cluster_libraries
from veltrix.app.data_directory import DataDirectory, signer_of
from veltrix.config import Config
from veltrix.formats.encoding.encryption import KEY_BYTES
from veltrix.ops.vault_audit import VaultAudit, VaultReport
from veltrix.ports.documents import Documents
from veltrix.ports.errors import Mismatch
from veltrix.ports.vault import Vault

if TYPE_CHECKING:
    from veltrix.adapters.postgres import PostgresLedger, PostgresVault


async def audit_vault(config: Config) -> VaultReport:
    async with AsyncExitStack() as stack:
        audit = await _open_audit(config, stack, await _open_vault(config, stack))
        return await audit.run()


async def recover_invoice_keys(config: Config, source: Path | str) -> int:
    """Copy lost invoice keys from a backup vault, and return their number.

    `source` is a vault file, or a database name on the cluster's vault servers. On a single machine, raises
    `Mismatch` while Veltrix runs.
    """
    async with AsyncExitStack() as stack:
        backup: Vault
        if isinstance(source, Path):
            backup = SqliteVault.for_reading(source)
            stack.push_async_callback(backup.close)
        else:
            postgres = replace(config.postgres, vault_database=source)
            backup = await _open_vault(replace(config, postgres=postgres), stack)
        vault = await _open_vault(config, stack, write=True)
        audit = await _open_audit(config, stack, vault)
        today = datetime.now(UTC).date().isoformat()
        years = config.payments.invoice_years
        return await vault.recover(await audit.recoverable_keys(backup, today, years))


async def replace_hash_keys(config: Config) -> None:
    """Generate a new key for hashing e-mail addresses for each event that lost its key.

    An event without this key cannot even be cancelled.
    """
    async with AsyncExitStack() as stack:
        vault = await _open_vault(config, stack, write=True)
        events = await (await _open_audit(config, stack, vault)).events()
        # `recover` keeps the keys that exist, so only the lost keys are replaced.
        await vault.recover({event.hash_key: os.urandom(KEY_BYTES) for event in events})


async def _open_audit(config: Config, stack: AsyncExitStack, vault: Vault) -> VaultAudit:
    ledger: SqliteLedger | PostgresLedger
    documents: Documents = MemoryDocuments()  # stays empty if the data directory has no documents.db
    if config.clustered:
        from veltrix.adapters import postgres
        from veltrix.app.engines import REGISTRATION_ROLE, open_postgres

        pool = await open_postgres(config, "veltrix-vault", REGISTRATION_ROLE, stack)
        ledger = postgres.PostgresLedger(pool)
        documents = SqlDocuments(postgres.PostgresTables(pool))
    else:
        ledger = await SqliteLedger.open(config.data.directory / "ledger.db", read_only=True)
        stack.push_async_callback(ledger.close)
        if documents_file := DocumentsFile.for_reading_if_created(config.data.directory / "documents.db"):
            documents = SqlDocuments(documents_file)
            stack.push_async_callback(documents.close)
    signer = None
    if os.access(config.secrets.master_key_file, os.R_OK):
        with suppress(Mismatch):  # the report says what was not checked
            signer = signer_of(config)
    return VaultAudit(ledger, ledger, vault, documents, signer)


async def _open_vault(
    config: Config, stack: AsyncExitStack, *, write: bool = False
) -> SqliteVault | PostgresVault:
    if config.clustered:
        require_cluster_libraries()
        from veltrix.adapters.postgres import PostgresVault
        from veltrix.app.engines import REGISTRATION_ROLE, open_postgres

        return PostgresVault(
            await open_postgres(config, "veltrix-vault", REGISTRATION_ROLE, stack, vault=True)
        )
    directory = DataDirectory.of(config)
    directory.refuse_half_copied()
    if write:
        directory.refuse_incomplete()
        stack.enter_context(DataDirectoryLock(config.data.directory))
    vault = await SqliteVault.open(directory.vault) if write else SqliteVault.for_reading(directory.vault)
    stack.push_async_callback(vault.close)
    return vault
