"""Adds the search texts to the order rows that were written without them.

A text needs the vault, and costs about as much as the rest of its row, so rows are often written without it.
A search computes any missing texts itself, so this background work only makes searches faster. It
therefore does not begin during a rush.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from veltrix.domain import limits
from veltrix.features.registrations.order_rows.search_text import encrypt_texts
from veltrix.features.registrations.order_rows.writer import OrderRowWriter, read_orders
from veltrix.foundation.records.fact_reader import Throttle
from veltrix.observability.logging import get_logger
from veltrix.ports.order_rows import OrderRowStore
from veltrix.ports.queries import Queries
from veltrix.ports.registration import Ports
from veltrix.ports.system import Entropy
from veltrix.ports.vault import Vault

_log = get_logger("registration")


async def write_search_texts(
    ports: Ports, rows: OrderRowWriter, create_throttle: Callable[[], Throttle]
) -> None:
    """Add the missing texts whenever `rows` has written rows without them, until cancelled."""
    failure_log = _log.backoff(
        "search_texts_not_stored", limits.ORDER_ROWS_DELAY_S, limits.READER_RETRY_MAX_S
    )
    while True:
        await asyncio.sleep(limits.ORDER_ROWS_DELAY_S)
        if rows.is_rush():
            continue
        rows.has_written.clear()
        throttle = create_throttle()
        for partition in sorted(rows.written_partitions):
            rows.written_partitions.remove(partition)
            try:
                await throttle()
                while await write_text_page(
                    ports.order_rows, ports.queries, ports.vault, ports.entropy, partition
                ):
                    await throttle()
                if await ports.order_rows.without_text(partition, 1):
                    rows.note_written(partition)
                failure_log.record_success()
            except Exception as error:
                rows.note_written(partition)
                await asyncio.sleep(failure_log.record_failure(error, kind=type(error).__name__))
        await rows.has_written.wait()


async def write_text_page(
    store: OrderRowStore, queries: Queries, vault: Vault, entropy: Entropy, partition: int
) -> bool:
    """Store the texts for a page of rows. Return False if none are missing, or the cursor moved meanwhile."""
    cursor = (await store.cursors()).get(partition)
    seqs = await store.without_text(partition, limits.ORDER_ROWS_PAGE)
    if not cursor or not seqs:
        return False
    orders = await read_orders(queries, partition, seqs)
    return await store.add_texts(partition, cursor, await encrypt_texts(vault, entropy, orders))
