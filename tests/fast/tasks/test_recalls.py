"""A task that stays open is notified again."""

from types import SimpleNamespace

from veltrix.domain.limits import DAY_MS
from veltrix.tasks.kinds import Task, TaskKind
from veltrix.tasks.news import Heard


def test_an_open_task_is_recalled_after_a_week_and_then_monthly():
    """An undecided refund is not forgotten, and causes no daily mail."""
    heard = Heard()
    listing = SimpleNamespace(tasks=[Task.of(TaskKind.REFUNDS, "evt_1", ["reg_1"])], outdated=())
    assert [day for day in range(1, 70) if heard.take_tasks(listing, day * DAY_MS)] == [1, 8, 38, 68]
