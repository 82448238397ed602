"""The order rows are built from the data of every release, whose processes wrote facts without rows."""

from contextlib import AsyncExitStack

import pytest

from tests.support.order_rows import row_differences, text_differences
from tests.support.released.stored import ORGANIZER, RELEASES
from veltrix.adapters.sql.order_rows import SqlOrderRows
from veltrix.adapters.sqlite import JournalFile, SqliteLedger, SqliteVault
from veltrix.adapters.system import SystemClock
from veltrix.domain import limits
from veltrix.features.registrations.order_rows.reader import OrderRows
from veltrix.ports.order_rows import Label

pytestmark = pytest.mark.extended


@pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.folder.name)
async def test_rows_from_a_releases_facts_equal_its_ledger(release, tmp_path, monkeypatch):
    monkeypatch.setattr(limits, "READER_PAGE_FACTS", 5)  # so that past states are stored and replaced
    data = tmp_path / "data"
    release.unpack_embedded(data)
    async with AsyncExitStack() as stack:
        ledger = await SqliteLedger.open(data / "ledger.db", read_only=True)
        store = SqlOrderRows(await JournalFile.open(data / "journal.db", synchronous="OFF"))
        vault = await SqliteVault.open(data / "vault.db")
        for opened in (ledger, store, vault):
            stack.push_async_callback(opened.close)
        partitions = 1 + max(head.partition for head in await ledger.heads())
        orders = OrderRows(store, ledger, partitions, SystemClock())
        assert await orders.of_organizer(ORGANIZER, Label.ORDER)
        assert await row_differences(orders, ledger, partitions, ORGANIZER) == []
        assert await text_differences(store, ledger, vault, ORGANIZER) == []
