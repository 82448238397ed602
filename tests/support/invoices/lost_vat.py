"""Lets a platform in memory lose VAT histories as release 1.1.0 did."""

import asyncio

from tests.support.invoices.business import SELLER, TAXED_EVENT, register_buyer, request_invoice
from tests.support.storage import serializing
from veltrix.adapters.memory import MemoryLedger
from veltrix.domain.history.vat import without_vat_history
from veltrix.domain.values import replace

LOSING_RULES = 14
SETTLED_S = 5


async def restart(platform, *, stores_vat=False):
    """Restart processing as 1.1.0, which neither reads nor writes a history, or as a newer release."""
    ledger = platform.ledger

    async def commit(changes):
        rows = [replace(row, event=without_vat_history(row.event)) for row in changes.events]
        await MemoryLedger.commit(ledger, replace(changes, events=rows))

    async def load(partition, needs):
        loaded = await MemoryLedger.load(ledger, partition, needs)
        for state in filter(None, loaded.events.values()):
            state.event = without_vat_history(state.event)
        return loaded

    await platform.stop_processing()
    ledger.commit, ledger.load = commit, load
    if stores_vat:
        del ledger.load
        serializing(ledger)
    await platform.start_processing()


async def update(platform):
    """Adopt the newest rules, and wait for the repair."""
    await restart(platform, stores_vat=True)
    await platform.adopt_newest_rules()
    await asyncio.sleep(SETTLED_S)


async def change_vat(platform, event, percent, **options):
    patch = {"categories": [TAXED_EVENT["categories"][0] | {"tax_percent": percent}]} | options
    (await platform.organizer.patch(f"/v1/events/{event}", json=patch)).raise_for_status()


async def damaged_event(platform):
    """Return an event and two orders of €119 at 19%. After the loss, the second was invoiced at 7%."""
    await platform.wait_for_rules_adoption()
    await restart(platform)
    await platform.organizer.put("/v1/invoice-details", json=SELLER)
    event = await platform.open_event(**TAXED_EVENT)
    (ada, _), (bo, _) = await register_buyer(platform, event), await register_buyer(platform, event, "Bo")
    await request_invoice(platform, ada)
    await change_vat(platform, event, 7, keep_sold_vat=True)
    await asyncio.sleep(SETTLED_S)
    await restart(platform)
    await request_invoice(platform, bo)
    return event, ada, bo
