"""Tests for `BacklogGauges`, the metrics about unsent notices (outgoing mails and webhooks).

A held notice may already have been delivered, so it waits until an operator releases or drops it.
"""

from __future__ import annotations

from collections.abc import Mapping

import pytest

from tests.support.manual_clock import ManualClock
from tests.support.notification.harness import NOW_MS
from veltrix.adapters.memory import MemoryNotices
from veltrix.ports.notification.notices import Notice, PlannedNotices
from veltrix.services.notification.metrics import BacklogGauges, NoMetrics


class CountingNotices(MemoryNotices):
    """A notice store that counts calls to `held()`."""

    held_queries = 0

    async def held(self) -> int:
        self.held_queries += 1
        return await super().held()


class RecordingMetrics(NoMetrics):
    """Metrics that record the reported number of held notices."""

    held: int | None = None

    def queues(self, by_channel: Mapping[str, int], held: int, unknown_attempts: int) -> None:
        self.held = held


@pytest.mark.parametrize("held", [False, True])
async def test_held_notices_are_queried_only_if_some_may_exist(held: bool) -> None:
    """The query scans every notice ever sent and blocks requests meanwhile."""
    notices = CountingNotices(clock=ManualClock())
    metrics = RecordingMetrics()
    notice = Notice(
        "ntc_1",
        "org_1",
        "evt_1",
        partition=0,
        seq=1,
        kind="confirmed",
        registration="reg_1",
        recipient="p",
        channel="spool",
        key_id="key_1",
        created_ms=NOW_MS,
    )
    await notices.record(partition=0, after_seq=0, upto_seq=1, planned=PlannedNotices([notice]))
    if held:
        await notices.hold(partition=0, upto_seq=1)
    await BacklogGauges(notices, notices, ManualClock(), metrics).update(NOW_MS, None)
    assert (metrics.held, notices.held_queries) == (held, held)  # both counts are 1, or both are 0
