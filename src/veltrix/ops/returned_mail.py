"""Builds the services for the CLI commands that handle bounces and suppressed addresses."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager

from veltrix.adapters.sqlite import SqliteLedger, SqliteVault
from veltrix.adapters.system import SystemClock
from veltrix.app.cluster_extra import require_cluster_libraries
from veltrix.app.data_directory import DataDirectory
from veltrix.app.notification_ports import open_notification_ports
from veltrix.config import Config
from veltrix.features.messaging.bounces import BounceHandler
from veltrix.features.messaging.suppressions import SuppressionService
from veltrix.formats.encoding.encryption import AddressHashes
from veltrix.ops.stores import links_signer
from veltrix.ports.queries import Queries
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.vault import Vault


def create_suppression_service(config: Config, notification_ports: NotificationPorts) -> SuppressionService:
    return SuppressionService(
        notification_ports, AddressHashes.from_secret(links_signer(config).secret), SystemClock(), lifted=None
    )


@asynccontextmanager
async def opened_bounce_handler(config: Config) -> AsyncIterator[BounceHandler]:
    async with AsyncExitStack() as stack:
        notification_ports = await stack.enter_async_context(open_notification_ports(config))
        queries, vault = await _open_ledger_and_vault(config, stack)
        signer = links_signer(config)
        yield BounceHandler(
            notification_ports.notification_settings,
            notification_ports.deliveries,
            queries,
            vault,
            signer,
            AddressHashes.from_secret(signer.secret),
            SystemClock(),
        )


async def _open_ledger_and_vault(config: Config, stack: AsyncExitStack) -> tuple[Queries, Vault]:
    if config.clustered:
        require_cluster_libraries()
        from veltrix.adapters.postgres import PostgresLedger, PostgresVault
        from veltrix.app.engines import REGISTRATION_ROLE, open_postgres

        name = "veltrix-bounce"
        postgres = await open_postgres(config, name, REGISTRATION_ROLE, stack)
        vault_postgres = await open_postgres(config, name, REGISTRATION_ROLE, stack, vault=True)
        return PostgresLedger(postgres), PostgresVault(vault_postgres)
    DataDirectory.of(config).refuse_unusable()
    directory = config.data.directory
    ledger = await SqliteLedger.open(directory / "ledger.db", read_only=True)
    stack.push_async_callback(ledger.close)
    vault = await SqliteVault.open(directory / "vault.db")
    stack.push_async_callback(vault.close)
    return ledger, vault
