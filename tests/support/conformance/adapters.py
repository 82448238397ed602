"""The registry of adapters that the conformance suites test.

A port is an interface to storage or an external service, and an adapter implements it, for example in memory
or on PostgreSQL. Add a new adapter here, and all tests of its port run with it.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Generic, Protocol, TypeVar

import pytest

from tests.support.conformance.on_etcd import etcd_coordinator, etcd_settings
from tests.support.conformance.on_kafka import kafka_feed, kafka_log, kafka_replies
from tests.support.conformance.on_postgres import (
    postgres_access,
    postgres_documents,
    postgres_journal,
    postgres_ledger,
    postgres_members,
    postgres_notices,
    postgres_order_rows,
    postgres_outreach,
    postgres_vault,
)
from tests.support.conformance.on_simulation import (
    ENGINE,
    simulated_coordinator,
    simulated_feed,
    simulated_ledger,
    simulated_log,
    simulated_notices,
    simulated_replies,
    simulated_vault,
)
from tests.support.conformance.provider_harnesses import (
    BuiltInProviderHarness,
    DoubleHarness,
    ProviderHarness,
    SimulatedHarness,
)
from tests.support.conformance.served_smtp import ServedSmtp
from veltrix.adapters.memory import (
    MemoryAccess,
    MemoryClusterSettings,
    MemoryCoordinator,
    MemoryDocuments,
    MemoryFeed,
    MemoryJournal,
    MemoryLedger,
    MemoryLog,
    MemoryMailbox,
    MemoryMembers,
    MemoryNotices,
    MemoryNotificationSettings,
    MemoryOrderRows,
    MemoryReplies,
    MemorySettingsStore,
    MemoryVault,
)
from veltrix.adapters.spool import Spool
from veltrix.adapters.sql.access import SqlAccess
from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.adapters.sql.journal import SqlJournal
from veltrix.adapters.sql.members import SqlMembers
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.adapters.sql.order_rows import SqlOrderRows
from veltrix.adapters.sqlite import (
    AccessFile,
    DocumentsFile,
    JournalFile,
    MembersFile,
    OutreachFile,
    SqliteCoordinator,
    SqliteLedger,
    SqliteLog,
    SqliteNotices,
    SqliteVault,
)
from veltrix.adapters.sqlite.tables import TablesFile
from veltrix.ports.access import Access
from veltrix.ports.coordinator import Coordinator
from veltrix.ports.documents import Documents
from veltrix.ports.feed import Feed, Replies
from veltrix.ports.history import SealableHistory
from veltrix.ports.journal import JournalStore
from veltrix.ports.ledger import Ledger, LedgerRows
from veltrix.ports.log import Log
from veltrix.ports.members import Members
from veltrix.ports.notification.admin_actions import ActionExecutor
from veltrix.ports.notification.channel import MailTransport
from veltrix.ports.notification.notices import Deliveries, Notices
from veltrix.ports.notification.settings import NotificationSettingsStore
from veltrix.ports.order_rows import OrderRowStore
from veltrix.ports.queries import Queries
from veltrix.ports.settings import ClusterSettings
from veltrix.ports.vault import Vault


class Closable(Protocol):
    """An adapter that can be closed."""

    async def close(self) -> None:
        """Close."""


class ClosableFeed(Feed, Closable, Protocol):
    """A feed that may hold connections."""


class ClosableReplies(Replies, Closable, Protocol):
    """A reply channel that may hold connections."""


class LedgerAdapter(Ledger, Queries, LedgerRows, SealableHistory, Protocol):
    """The ports that every ledger adapter implements."""


class NoticeStoreAdapter(Notices, Deliveries, ActionExecutor, Protocol):
    """The three ports that every adapter of the notification store implements."""


Port = TypeVar("Port", bound=Closable)


@dataclass(frozen=True)
class AdapterSpec(Generic[Port]):
    """A description of how to open an adapter in a directory.

    `persistent` means that its state survives closing. `own_clock` means that append times come from its
    server, not from the test's clock.

    `engine` names a fixture of `shared_engines`, which is requested lazily and passed to `open`. All tests
    share that server, so the adapter derives the names of its resources from the directory.
    """

    open: Callable[..., Awaitable[Port]]
    persistent: bool = False
    engine: str = ""
    own_clock: bool = False

    def options(self, request: pytest.FixtureRequest) -> dict[str, Any]:
        """Return the extra options for `open`, or skip the test if the engine is unavailable."""
        return {"engine": request.getfixturevalue(self.engine)} if self.engine else {}


@dataclass
class AdapterUnderTest(Generic[Port]):
    """An open adapter under test, and how to open it again."""

    entry: AdapterSpec[Port]
    directory: Path
    options: dict[str, Any]
    adapter: Port
    _opened: list[Port] = field(default_factory=list)

    @classmethod
    async def open(cls, entry: AdapterSpec[Port], directory: Path, **options: Any) -> AdapterUnderTest[Port]:
        """Open the adapter. `options` are also used whenever it is opened again."""
        return cls(entry, directory, options, await entry.open(directory, **options))

    async def reopen(self, **options: Any) -> Port:
        """Close the adapter and open it again on the same stored state."""
        await self.adapter.close()
        self.adapter = await self.entry.open(self.directory, **(self.options | options))
        return self.adapter

    async def open_second_instance(self) -> Port:
        """Open a second instance on the same stored state, as another process would."""
        opened = await self.entry.open(self.directory, **self.options)
        self._opened.append(opened)
        return opened

    async def close(self) -> None:
        for opened in (self.adapter, *self._opened):
            await opened.close()


async def open_adapter_under_test(
    request: pytest.FixtureRequest, directory: Path, **options: Any
) -> AdapterUnderTest[Any]:
    """Open the adapter that a parametrized fixture requests."""
    entry: AdapterSpec[Any] = request.param
    return await AdapterUnderTest.open(entry, directory, **entry.options(request), **options)


def params(registry: dict[str, AdapterSpec[Any]], *, persistent_only: bool = False) -> list[Any]:
    """Return the registry's adapters as fixture parameters."""
    return [
        pytest.param(entry, id=name)
        for name, entry in registry.items()
        if entry.persistent or not persistent_only
    ]


def _in_memory(make: Callable[..., Port]) -> AdapterSpec[Port]:
    async def open_adapter(_: Path, **options: Any) -> Port:
        return make(**options)

    return AdapterSpec(open_adapter)


def _in_file(open_adapter: Callable[..., Awaitable[Port]], name: str) -> AdapterSpec[Port]:
    async def open_file(directory: Path, **options: Any) -> Port:
        return await open_adapter(directory / name, **options)

    return AdapterSpec(open_file, persistent=True)


def _in_tables(store: Callable[[Any], Port], file: type[TablesFile], name: str) -> AdapterSpec[Port]:
    async def open_file(directory: Path) -> Port:
        return store(await file.open(directory / name))

    return AdapterSpec(open_file, persistent=True)


LOGS: dict[str, AdapterSpec[Log]] = {
    "memory": _in_memory(MemoryLog),
    "sqlite": _in_file(SqliteLog.open, "log.db"),
    "kafka": AdapterSpec(kafka_log, persistent=True, engine="kafka_broker", own_clock=True),
    "simulated": AdapterSpec(simulated_log, persistent=True, engine=ENGINE),
}
LEDGERS: dict[str, AdapterSpec[LedgerAdapter]] = {
    "memory": _in_memory(MemoryLedger),
    "sqlite": _in_file(SqliteLedger.open, "ledger.db"),
    "postgres": AdapterSpec(postgres_ledger, persistent=True, engine="postgres_server"),
    "simulated": AdapterSpec(simulated_ledger, persistent=True, engine=ENGINE),
}
VAULTS: dict[str, AdapterSpec[Vault]] = {
    "memory": _in_memory(MemoryVault),
    "sqlite": _in_file(SqliteVault.open, "vault.db"),
    "postgres": AdapterSpec(postgres_vault, persistent=True, engine="postgres_server"),
    "simulated": AdapterSpec(simulated_vault, persistent=True, engine=ENGINE),
}
COORDINATORS: dict[str, AdapterSpec[Coordinator]] = {
    "memory": _in_memory(MemoryCoordinator),
    "sqlite": _in_file(SqliteCoordinator.open, "coordinator.db"),
    "etcd": AdapterSpec(etcd_coordinator, persistent=True, engine="etcd_server"),
    "simulated": AdapterSpec(simulated_coordinator, persistent=True, engine=ENGINE),
}
_stores: dict[Path, MemorySettingsStore] = {}


async def _memory_settings(directory: Path) -> ClusterSettings:
    return MemoryClusterSettings(_stores.setdefault(directory, MemorySettingsStore()))


CLUSTER_SETTINGS: dict[str, AdapterSpec[ClusterSettings]] = {
    "memory": AdapterSpec(_memory_settings),
    "etcd": AdapterSpec(etcd_settings, engine="etcd_server"),
}
NOTICES: dict[str, AdapterSpec[Notices]] = {
    "memory": _in_memory(MemoryNotices),
    "sqlite": _in_file(SqliteNotices.open, "notices.db"),
    "postgres": AdapterSpec(postgres_notices, persistent=True, engine="postgres_server"),
    "simulated": AdapterSpec(simulated_notices, persistent=True, engine=ENGINE),
}
DELIVERIES: dict[str, AdapterSpec[NoticeStoreAdapter]] = {
    "memory": _in_memory(MemoryNotices),
    "sqlite": _in_file(SqliteNotices.open, "notices.db"),
    "postgres": AdapterSpec(postgres_notices, persistent=True, engine="postgres_server"),
}
NOTIFICATION_SETTINGS: dict[str, AdapterSpec[NotificationSettingsStore]] = {
    "memory": _in_memory(MemoryNotificationSettings),
    "sqlite": _in_tables(SqlNotificationSettings, OutreachFile, "outreach.db"),
    "postgres": AdapterSpec(postgres_outreach, persistent=True, engine="postgres_server"),
}
ACCESS: dict[str, AdapterSpec[Access]] = {
    "memory": _in_memory(MemoryAccess),
    "sqlite": _in_tables(SqlAccess, AccessFile, "access.db"),
    "postgres": AdapterSpec(postgres_access, persistent=True, engine="postgres_server"),
}


DOCUMENTS: dict[str, AdapterSpec[Documents]] = {
    "memory": _in_memory(MemoryDocuments),
    "sqlite": _in_tables(SqlDocuments, DocumentsFile, "documents.db"),
    "postgres": AdapterSpec(postgres_documents, persistent=True, engine="postgres_server"),
}
JOURNALS: dict[str, AdapterSpec[JournalStore]] = {
    "memory": _in_memory(MemoryJournal),
    "sqlite": _in_tables(SqlJournal, JournalFile, "journal.db"),
    "postgres": AdapterSpec(postgres_journal, persistent=True, engine="postgres_server"),
}
ORDER_ROWS: dict[str, AdapterSpec[OrderRowStore]] = {
    "memory": _in_memory(MemoryOrderRows),
    "sqlite": _in_tables(SqlOrderRows, JournalFile, "journal.db"),
    "postgres": AdapterSpec(postgres_order_rows, persistent=True, engine="postgres_server"),
}
MEMBERS: dict[str, AdapterSpec[Members]] = {
    "memory": _in_memory(MemoryMembers),
    "sqlite": _in_tables(SqlMembers, MembersFile, "members.db"),
    "postgres": AdapterSpec(postgres_members, persistent=True, engine="postgres_server"),
}


async def _spool(directory: Path) -> MailTransport:
    return Spool(directory / "spool")


async def _synced_spool(directory: Path) -> MailTransport:
    return Spool(directory / "spool", sync=True)


CHANNELS: dict[str, AdapterSpec[MailTransport]] = {
    "memory": _in_memory(MemoryMailbox),
    "spool": AdapterSpec(_spool),
    "spool, synced": AdapterSpec(_synced_spool),
    "smtp": AdapterSpec(ServedSmtp.open),
}
PAYMENT_PROVIDERS: dict[str, AdapterSpec[ProviderHarness]] = {
    "stripe": AdapterSpec(DoubleHarness.stripe),
    "mollie": AdapterSpec(DoubleHarness.mollie),
    "practice": AdapterSpec(BuiltInProviderHarness.open),
    "simulated": AdapterSpec(SimulatedHarness.open),
}


class _ClosableMemoryFeed(MemoryFeed):
    async def close(self) -> None:
        pass


class _ClosableMemoryReplies(MemoryReplies):
    async def close(self) -> None:
        pass


FEEDS: dict[str, AdapterSpec[ClosableFeed]] = {
    "memory": _in_memory(_ClosableMemoryFeed),
    "kafka": AdapterSpec(kafka_feed, engine="kafka_broker"),
    "simulated": AdapterSpec(simulated_feed, engine=ENGINE),
}
REPLIES: dict[str, AdapterSpec[ClosableReplies]] = {
    "memory": _in_memory(_ClosableMemoryReplies),
    "kafka": AdapterSpec(kafka_replies, engine="kafka_broker"),
    "simulated": AdapterSpec(simulated_replies, engine=ENGINE),
}
