"""The law of order rows: the stored rows equal rows rebuilt from nothing, and those of the ledger."""

import sys

from veltrix.adapters.memory import MemoryOrderRows
from veltrix.adapters.system import SystemClock
from veltrix.ports.order_rows import Label
from veltrix.ports.paging import all_events
from veltrix.registrations.order_rows.reader import EventOrders, OrderRows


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


async def platform_row_differences(platform, organizer: str = "acme") -> list[str]:
    orders = platform.service.foundation.orders
    return await row_differences(orders, platform.ledger, platform.log.identity.partitions, organizer)
