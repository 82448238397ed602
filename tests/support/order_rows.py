"""The law of order rows: the stored rows equal rows rebuilt from nothing, and those of the ledger."""

import re
import sys
from contextlib import contextmanager
from unittest.mock import patch

import msgspec

from veltrix.adapters.memory import MemoryOrderRows
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.features.registrations.order_rows import writer
from veltrix.features.registrations.order_rows.figures import order_row
from veltrix.features.registrations.order_rows.reader import EventOrders, OrderRows
from veltrix.features.registrations.order_rows.search_text import decrypt_texts, search_text
from veltrix.features.registrations.order_rows.text_writer import write_text_page
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.ports.order_rows import Label
from veltrix.ports.paging import all_events, all_registrations
from veltrix.ports.queries import Filter


async def contents(orders: EventOrders) -> dict:
    return {
        "totals": dict(orders.totals),
        "duplicates": await orders.duplicates(),
        "movements": await orders.movements(sys.maxsize),
        "orders": {order.id: order async for page in orders.pages(Label.ORDER) for order in page},
    } | {label.name: sorted(await orders.ids(label)) for label in Label}


async def row_differences(stored: OrderRows, ledger, partitions: int, organizer: str) -> list[str]:
    rebuilt = OrderRows(MemoryOrderRows(), ledger, partitions, SystemClock())
    terms, rebuilt_terms = await stored.event_terms(organizer), await rebuilt.event_terms(organizer)
    differences = []
    if terms != rebuilt_terms or list(terms) != [
        view.event.id async for view in all_events(ledger, organizer)
    ]:
        differences.append(f"events: stored {terms}, rebuilt {rebuilt_terms}")
    for event in terms:
        actual = await contents(await stored.of_event(event))
        sources = {
            "rebuilt": await rebuilt.of_event(event),
            "ledger": await rebuilt._scan(event, sys.maxsize),
        }
        for source, orders in sources.items():
            differences += [
                f"{name} of {event}: stored {actual[name]}, {source} {expected}"
                for name, expected in (await contents(orders)).items()
                if actual[name] != expected
            ]
    return differences


async def text_differences(store, ledger, vault, organizer: str) -> list[str]:
    """Add the missing search texts, and compare all stored texts with those of the ledger's orders."""
    for partition in await store.cursors():
        while await store.without_text(partition, 1):
            await write_text_page(store, ledger, vault, SystemEntropy(), partition)
    differences = []
    for event in await store.event_terms(organizer):
        rows = await store.texts([event], 0, sys.maxsize)
        actual = await decrypt_texts(vault, [row.text for row in rows if row.labels])
        orders = [order async for order in all_registrations(ledger, Filter(event))]
        texts = map(search_text, orders, await decrypt_registrations(vault, orders))
        unmarked = {row.registration for row in rows if row.labels and not row.text.has_marks}
        expected = {
            text.registration: _without_marks(text) if text.registration in unmarked else text
            for text in texts
        }
        if actual != expected:
            differences.append(f"search texts of {event}: stored {actual}, ledger {expected}")
    return differences


def _without_marks(text):
    """Return a text as release 1.1.0 stored it. A search that needs the marks computes the text again."""
    return msgspec.structs.replace(text, words=re.sub(r"\n\t.*\t", "", text.words))


async def platform_row_differences(platform, organizer: str = "acme") -> list[str]:
    orders, ledger = platform.service.foundation.orders, platform.ledger
    return [
        *await row_differences(orders, ledger, platform.log.identity.partitions, organizer),
        *await text_differences(platform.order_rows, ledger, platform.vault, organizer),
    ]


@contextmanager
def rows_of_an_earlier_release():
    """Make every writer store rows of format 1, which lack figures and sales, and no outlines of events."""

    def older_row(*arguments):
        return order_row(*arguments)._replace(format=1, figures={}, sale=None)

    with patch.object(writer, "order_row", older_row), patch.object(writer, "outline_of", lambda _: None):
        yield
