"""`veltrix restore --check`: reports what is still open after a restore.

It is read-only, so the services may be running.
"""

from __future__ import annotations

from dataclasses import replace

from veltrix.app.replica.fencing import Retirement
from veltrix.config import Config
from veltrix.formats.encoding.encryption import DecryptionError
from veltrix.foundation.records.restores import RestoreStore
from veltrix.ops.payment_check import read_only_stores, read_open_items
from veltrix.ops.restoring.later_state import is_ledger_behind, require_same_installation
from veltrix.ops.restoring.losses import unreadable_data
from veltrix.ops.restoring.orders import later_orders, lost_orders, uncompared_orders
from veltrix.ops.restoring.repair import RestoreReport
from veltrix.ops.restoring.restore import is_restore_unfinished
from veltrix.ports.errors import PortError


async def check_restore(config: Config, old: Config | None = None) -> RestoreReport:
    """Return the unresolved problems after a restore, and the lost orders of the `old` data directory.

    On a server that a restored one has replaced, list the orders that the replacement may lack instead.
    """
    if not config.clustered and (retirement := Retirement.load(config.data.directory)):
        async with read_only_stores(config) as stores:
            orders = await later_orders(stores, retirement.until_ms)
        reason = f"a restored server has replaced this one, and may lack {len(orders):,} of its orders"
        return RestoreReport(reason=reason, open_items=orders)
    if is_restore_unfinished(config):
        return RestoreReport(reason="the restore is not complete; run veltrix restore")
    items = await unreadable_data(config) + await read_open_items(config)
    if old is not None:
        require_same_installation(config.data.directory, old.data.directory, old.data.directory)
        async with read_only_stores(config) as restored:
            restore = await RestoreStore(restored.documents).last()
            backup_ms = restore.backup_ms if restore else 0
            try:
                async with read_only_stores(old) as later:
                    items += await lost_orders(restored.queries, later.queries, later.vault, backup_ms)
                    if await is_ledger_behind(later.queries, old.data.directory):
                        items.append(uncompared_orders(restore))
            except (PortError, DecryptionError) as error:
                item = uncompared_orders(restore)
                items.append(replace(item, said=f"{item.said} ({error})"))
    return RestoreReport(open_items=items)
