"""Fixtures of the conformance suites: one per port (interface), parametrized over its adapters in
`adapters.py`.

The `persistent_` fixtures include only adapters whose state survives closing.
"""

from __future__ import annotations

from asyncio import AbstractEventLoop
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any

import pytest

from tests.support.conformance.adapters import (
    ACCESS,
    CHANNELS,
    CLUSTER_SETTINGS,
    COORDINATORS,
    DELIVERIES,
    DOCUMENTS,
    FEEDS,
    JOURNALS,
    LEDGERS,
    LOGS,
    MEMBERS,
    NOTICES,
    NOTIFICATION_SETTINGS,
    ORDER_ROWS,
    PAYMENT_PROVIDERS,
    REPLIES,
    VAULTS,
    AdapterSpec,
    AdapterUnderTest,
    LedgerAdapter,
    NoticeStoreAdapter,
    open_adapter_under_test,
    params,
)
from tests.support.conformance.on_simulation import ENGINE, Worlds, simulated_loop
from tests.support.conformance.provider_harnesses import ProviderHarness
from tests.support.manual_clock import ManualClock
from veltrix.ports.access import Access
from veltrix.ports.coordinator import Coordinator
from veltrix.ports.documents import Documents
from veltrix.ports.feed import Feed, Replies
from veltrix.ports.journal import JournalStore
from veltrix.ports.log import Log
from veltrix.ports.members import Members
from veltrix.ports.notification.channel import MailTransport
from veltrix.ports.notification.notices import Notices
from veltrix.ports.notification.settings import NotificationSettingsStore
from veltrix.ports.order_rows import OrderRowStore
from veltrix.ports.settings import ClusterSettings
from veltrix.ports.vault import Vault


@pytest.fixture
def _asyncio_loop_factory(request: pytest.FixtureRequest) -> Callable[[], AbstractEventLoop] | None:
    """Select the simulated event loop for simulated adapters, and asyncio's default for all others.

    pytest-asyncio's hook would run every test on every loop, so this overrides the fixture that it sets.
    """
    parameters: dict[str, Any] = getattr(getattr(request.node, "callspec", None), "params", {})
    simulated = any(
        isinstance(value, AdapterSpec) and value.engine == ENGINE for value in parameters.values()
    )
    return simulated_loop if simulated else None


@pytest.fixture
def simulated_engines() -> Worlds:
    """The simulated servers of one test, by directory."""
    return {}


@pytest.fixture
def clock() -> ManualClock:
    """A clock that stands still until the test moves it."""
    return ManualClock()


@pytest.fixture(params=params(LOGS))
async def log(request, tmp_path: Path, clock: ManualClock) -> AsyncIterator[AdapterUnderTest[Log]]:
    """A log of two partitions."""
    under_test = await open_adapter_under_test(request, tmp_path, partitions=2, clock=clock)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(LOGS, persistent_only=True))
async def persistent_log(request, tmp_path: Path) -> AsyncIterator[AdapterUnderTest[Log]]:
    """A persistent log of two partitions."""
    under_test = await open_adapter_under_test(request, tmp_path, partitions=2)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(LEDGERS))
async def ledger(
    request, tmp_path: Path, clock: ManualClock
) -> AsyncIterator[AdapterUnderTest[LedgerAdapter]]:
    """A store of events, registrations and the outcomes of commands."""
    under_test = await open_adapter_under_test(request, tmp_path, clock=clock)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(LEDGERS, persistent_only=True))
async def persistent_ledger(request, tmp_path: Path) -> AsyncIterator[AdapterUnderTest[LedgerAdapter]]:
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(VAULTS))
async def vault(request, tmp_path: Path) -> AsyncIterator[AdapterUnderTest[Vault]]:
    """A store of the keys that encrypt personal data."""
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(VAULTS, persistent_only=True))
async def persistent_vault(request, tmp_path: Path) -> AsyncIterator[AdapterUnderTest[Vault]]:
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(COORDINATORS))
async def coordinator(request, tmp_path: Path) -> AsyncIterator[AdapterUnderTest[Coordinator]]:
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(CLUSTER_SETTINGS))
async def cluster_settings(request, tmp_path: Path) -> AsyncIterator[AdapterUnderTest[ClusterSettings]]:
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(COORDINATORS, persistent_only=True))
async def persistent_coordinator(request, tmp_path: Path) -> AsyncIterator[AdapterUnderTest[Coordinator]]:
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(NOTICES))
async def notices(request, tmp_path: Path) -> AsyncIterator[AdapterUnderTest[Notices]]:
    """A store of queued mails and webhooks."""
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(NOTICES, persistent_only=True))
async def persistent_notices(request, tmp_path: Path) -> AsyncIterator[AdapterUnderTest[Notices]]:
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(DELIVERIES))
async def deliveries(request, tmp_path: Path) -> AsyncIterator[AdapterUnderTest[NoticeStoreAdapter]]:
    """A notice store that also implements the delivery queries and admin actions."""
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(DELIVERIES, persistent_only=True))
async def persistent_deliveries(
    request, tmp_path: Path
) -> AsyncIterator[AdapterUnderTest[NoticeStoreAdapter]]:
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(NOTIFICATION_SETTINGS))
async def notification_settings(
    request, tmp_path: Path
) -> AsyncIterator[AdapterUnderTest[NotificationSettingsStore]]:
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(NOTIFICATION_SETTINGS, persistent_only=True))
async def persistent_notification_settings(
    request, tmp_path: Path
) -> AsyncIterator[AdapterUnderTest[NotificationSettingsStore]]:
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(ACCESS))
async def access(request, tmp_path: Path) -> AsyncIterator[AdapterUnderTest[Access]]:
    """A store of API keys."""
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(ACCESS, persistent_only=True))
async def persistent_access(request, tmp_path: Path) -> AsyncIterator[AdapterUnderTest[Access]]:
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(DOCUMENTS))
async def documents(request, tmp_path: Path) -> AsyncIterator[AdapterUnderTest[Documents]]:
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(JOURNALS))
async def journal_store(request, tmp_path: Path) -> AsyncIterator[AdapterUnderTest[JournalStore]]:
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(ORDER_ROWS))
async def order_row_store(request, tmp_path: Path) -> AsyncIterator[AdapterUnderTest[OrderRowStore]]:
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(MEMBERS))
async def members(request, tmp_path: Path) -> AsyncIterator[AdapterUnderTest[Members]]:
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(CHANNELS))
async def channel(request, tmp_path: Path) -> AsyncIterator[AdapterUnderTest[MailTransport]]:
    """A mail transport whose destination accepts mail."""
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()


@pytest.fixture(params=params(FEEDS))
async def feed(request, tmp_path: Path) -> AsyncIterator[Feed]:
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test.adapter
    await under_test.close()


@pytest.fixture(params=params(REPLIES))
async def replies(request, tmp_path: Path) -> AsyncIterator[Replies]:
    """A channel that returns decisions to the process that submitted the commands."""
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test.adapter
    await under_test.close()


@pytest.fixture(params=params(PAYMENT_PROVIDERS))
async def payment_provider(request, tmp_path: Path) -> AsyncIterator[AdapterUnderTest[ProviderHarness]]:
    """A payment provider's adapter in its test harness."""
    under_test = await open_adapter_under_test(request, tmp_path)
    yield under_test
    await under_test.close()
