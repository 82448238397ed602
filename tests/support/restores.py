"""The precautions of a restore, without the loss of data."""

from tests.support.clock import wall_clock
from veltrix.domain.limits import NEWEST_RULES
from veltrix.ops.restoring.pauses import pause_events
from veltrix.ops.restoring.precautions import take_precautions


async def restored(house, rules_version=NEWEST_RULES, after_ms=1):
    """Do what a restore does, at a later time than everything before."""
    wall_clock.advance(after_ms)
    await take_precautions(house.service.base, rules_version)


async def paused(house, *, all_sales=False):
    """Also pause events, and announce the restore to organizers."""
    await restored(house)
    await pause_events(house.service, all_sales=all_sales)
