"""`veltrix restore --check`: the verdict as of now. Changes nothing, and the services may be running."""

from __future__ import annotations

from veltrix.config import Config
from veltrix.ops.payment_check import read_open_items
from veltrix.ops.restoring.losses import unreadable_data
from veltrix.ops.restoring.repair import RestoreReport
from veltrix.ops.restoring.restore import unfinished


async def check_restore(config: Config) -> RestoreReport:
    if unfinished(config):
        return RestoreReport(reason="the restore is not complete; run veltrix restore")
    return RestoreReport(open_items=await unreadable_data(config) + await read_open_items(config))
