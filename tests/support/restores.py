"""Makes a test platform behave as if it had just been restored from a backup, without losing any data.

It runs the safety measures of a restore, such as skipping ticket numbers that may have been issued since the
backup.
"""

from tests.support.clock import wall_clock
from veltrix.domain.limits import NEWEST_RULES
from veltrix.ops.restoring.pauses import pause_events
from veltrix.ops.restoring.precautions import take_precautions


async def simulate_restore(platform, after_ms=1):
    """Advance the clock past all earlier activity, and apply a restore's safety measures."""
    wall_clock.advance(after_ms)
    await take_precautions(platform.service.foundation, NEWEST_RULES)


async def simulate_restore_and_pause(platform, *, all_sales=False):
    """Simulate a restore, then pause events and announce the restore to organizers."""
    await simulate_restore(platform)
    await pause_events(platform.service, all_sales=all_sales)
