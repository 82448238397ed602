"""Tests which sales the daily summary reports after an update."""

from types import SimpleNamespace

from tests.support.platform import running_platform
from veltrix.domain.limits import DAY_MS
from veltrix.features.tasks.news import NotificationState, Sale
from veltrix.features.tasks.task_list import Snapshot


async def test_the_first_summary_after_an_update_counts_from_the_update():
    """Release 1.2.0 stored 12 people for 3 tables, which must not be read as tickets."""
    async with running_platform() as platform:
        event = await platform.open_event(starts_at="2031-06-08T14:00", ends_at="2031-06-08T18:00")
        views, now_ms = {event: await platform.ledger.event(event)}, platform.clock.now_ms()

    def listing(tables):
        snapshot = Snapshot(counted_ms=now_ms, tickets=tables, sales_minor=tables * 10_000)
        return SimpleNamespace(views=views, snapshots={event: snapshot})

    state = NotificationState(sold={event: (12, 30_000)}, summary_ms=now_ms - 1)
    assert state.take_sales(listing(tables=3), "UTC", now_ms) == []
    assert state.take_sales(listing(tables=4), "UTC", now_ms + DAY_MS) == [Sale(event, 1, 10_000)]
