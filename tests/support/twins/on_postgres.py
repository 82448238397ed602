"""Moves an installation's data to PostgreSQL. Only the log and the ownership of partitions stay in SQLite."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

from tests.support.conformance.on_postgres import PLATFORM, VAULT, empty_tables, settings_of
from tests.support.engines import PostgresServer
from veltrix.adapters.postgres import Postgres, PostgresLedger, PostgresNotices, PostgresTables, PostgresVault
from veltrix.adapters.postgres.roles import OWNER
from veltrix.adapters.sql.access import SqlAccess
from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.adapters.sql.journal import SqlJournal
from veltrix.adapters.sql.members import SqlMembers
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.adapters.sql.order_rows import SqlOrderRows
from veltrix.adapters.system import SystemClock
from veltrix.app.embedded import _Stores


class _SerialPostgres(Postgres):
    """Runs one call at a time, so that concurrent work always ends in the same order."""

    async def _run_into_future(self, future, work, *, writing) -> None:
        async with asyncio.get_running_loop().database_call():
            await super()._run_into_future(future, work, writing=writing)

    @asynccontextmanager
    async def snapshot(self):
        async with asyncio.get_running_loop().database_call(), super().snapshot() as link:
            yield link


async def _virtual_now_ms(_store) -> int:
    return SystemClock().now_ms()


@asynccontextmanager
async def on_postgres(server: PostgresServer, directory: Path) -> AsyncIterator[None]:
    """Each start gets new adapters, on the same connections."""
    databases = PLATFORM, VAULT
    async with asyncio.get_running_loop().database_call():
        for name in databases:
            await empty_tables(server, directory, name)
    platform, vault = [await _SerialPostgres.open(settings_of(server, OWNER, name)) for name in databases]
    open_sqlite, prepare_sqlite_vault = _Stores.open, _Stores.prepare_vault

    async def open_stores(stack, config, clock) -> _Stores:
        stores, tables = await open_sqlite(stack, config, clock), PostgresTables(platform)
        await prepare_sqlite_vault(stores, config)
        return replace(
            stores,
            ledger=PostgresLedger(platform, clock=clock),
            notices=PostgresNotices(platform),
            notification_settings=SqlNotificationSettings(tables),
            vault=PostgresVault(vault),
            access=SqlAccess(tables),
            members=SqlMembers(tables),
            documents=SqlDocuments(tables),
            journal=SqlJournal(tables),
            order_rows=SqlOrderRows(tables),
        )

    try:
        with (
            patch.object(_Stores, "open", open_stores),
            patch.object(_Stores, "prepare_vault"),
            patch.object(PostgresLedger, "now_ms", _virtual_now_ms),
            patch.object(PostgresNotices, "now_ms", _virtual_now_ms),
        ):
            yield
    finally:
        await platform.close()
        await vault.close()
