"""Opens a `RestoreSession` on the configured stores and payment providers."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager

from veltrix.adapters.isolation import Processes
from veltrix.adapters.memory import MemoryFeed
from veltrix.adapters.sql.journal import SqlJournal
from veltrix.adapters.sql.order_rows import SqlOrderRows
from veltrix.adapters.sql.tables import Tables
from veltrix.adapters.sqlite import JournalFile
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.app.notification_ports import open_notification_ports
from veltrix.app.service_settings import payment_providers_of
from veltrix.config import Config
from veltrix.foundation.commands.settings import Settings
from veltrix.foundation.web.meters import NoMeters
from veltrix.observability.tracing import OFF
from veltrix.ops import stores
from veltrix.ops.audit import Step
from veltrix.ops.restoring.session import RestoreSession, start_restore_session
from veltrix.ops.rules_pin import pinned_version
from veltrix.ports.feed import Replies
from veltrix.ports.log import Log
from veltrix.ports.queries import Queries
from veltrix.ports.registration import Ports
from veltrix.ports.vault import Vault
from veltrix.services.registration.wiring.foundation import Externals


@asynccontextmanager
async def opened_session(
    config: Config, log: Log, queries: Queries, vault: Vault, replies: Replies, progress: Step
) -> AsyncIterator[RestoreSession]:
    """Open a restore session. The caller must run the processing service with the same `replies`.

    A cluster's stores are reopened, because only the registration service's database role may write records
    and read keys.
    """
    async with AsyncExitStack() as stack:
        journal: Tables
        if config.clustered:
            from veltrix.adapters.postgres import PostgresLedger, PostgresTables, PostgresVault
            from veltrix.app.engines import REGISTRATION_ROLE, open_postgres

            connection_args = config, "veltrix-restore", REGISTRATION_ROLE, stack
            postgres = await open_postgres(*connection_args)
            queries = PostgresLedger(postgres)
            journal = PostgresTables(postgres)
            vault = PostgresVault(await open_postgres(*connection_args, vault=True))
        else:
            journal = await JournalFile.open(config.data.directory / "journal.db")
            stack.push_async_callback(journal.close)
        ports = Ports(
            log=log,
            queries=queries,
            vault=vault,
            feed=MemoryFeed(),
            replies=replies,
            access=await stack.enter_async_context(stores.api_keys(config)),
            clock=SystemClock(),
            entropy=SystemEntropy(),
            documents=await stack.enter_async_context(stores.documents(config)),
            journal=SqlJournal(journal),
            order_rows=SqlOrderRows(journal),
        )
        providers = payment_providers_of(config)
        for provider in providers.values():
            stack.push_async_callback(provider.close_connections)
        externals = Externals(
            ports=ports,
            signer=stores.links_signer(config),
            isolation=Processes(1),
            meters=NoMeters(),
            tracer=OFF,
            payment_providers=providers,
            notification=await stack.enter_async_context(open_notification_ports(config)),
            console=None,
            people=None,
        )
        settings = Settings(base_url=config.http.url(), invoice_years=config.payments.invoice_years)
        yield await stack.enter_async_context(
            start_restore_session(externals, settings, progress, await pinned_version(config))
        )
