"""What the metrics tell about notices that are still to be sent."""

from __future__ import annotations

from collections.abc import Mapping

import pytest

from tests.support.manual_clock import ManualClock
from tests.support.notification.stage import NOW_MS
from veltrix.adapters.memory import MemoryNotices
from veltrix.notification.metrics import BacklogGauges, NoMetrics
from veltrix.ports.notification.notices import Notice, Planned


class Counted(MemoryNotices):
    """Notices that know how often somebody looked for held ones."""

    looked = 0

    async def held(self) -> int:
        """Count the look."""
        self.looked += 1
        return await super().held()


class Told(NoMetrics):
    """Metrics that remember how many notices are held."""

    held: int | None = None

    def queues(self, by_channel: Mapping[str, int], held: int, unknown_attempts: int) -> None:
        """Remember it."""
        self.held = held


@pytest.mark.parametrize("held", [False, True])
async def test_held_notices_are_looked_for_only_if_there_can_be_some(held: bool) -> None:
    """The search reads every notice that was ever sent, and no request is answered meanwhile."""
    notices, told = Counted(clock=ManualClock()), Told()
    notice = Notice("ntc_1", "org_1", "evt_1", 0, 1, "confirmed", "reg_1", "p", "spool", "key_1", NOW_MS)
    await notices.record(0, 0, 1, Planned([notice]))
    if held:
        await notices.hold(0, 1)
    await BacklogGauges(notices, notices, ManualClock(), told).update(NOW_MS, None)
    assert (told.held, notices.looked) == (held, held)
