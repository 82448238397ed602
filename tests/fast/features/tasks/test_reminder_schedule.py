"""Tests the reminder schedule for organizer tasks (to-do items in the console) that stay open.

`NotificationState.take_tasks` returns the tasks that are due for a notification at the given time.
"""

from types import SimpleNamespace

from veltrix.domain.limits import DAY_MS
from veltrix.features.tasks.kinds import Task, TaskKind
from veltrix.features.tasks.news import NotificationState


def test_open_task_gets_a_reminder_after_a_week_and_then_monthly():
    history = NotificationState()
    listing = SimpleNamespace(tasks=[Task.from_cases(TaskKind.REFUNDS, "evt_1", ["reg_1"])], outdated=())
    assert [day for day in range(1, 70) if history.take_tasks(listing, day * DAY_MS)] == [1, 8, 38, 68]
