"""Decides when to notify an organization of its to-do items (tasks), and when to send its sales summary.

A task groups the cases of one kind: "3 refunds are owed" is one task with three cases. A notification is due
if a task is new, has new cases, has been open for long, or is near its deadline. `TaskNotifier` stores the
state between calls.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Final
from zoneinfo import ZoneInfo

import msgspec

from veltrix.features.tasks.kinds import Notify, Task
from veltrix.features.tasks.task_list import TaskListing

_NOTIFICATION_GAP_MS: Final = 300_000
"""The shortest time between two task notifications to an organization."""
_NEW_CASES_DELAY_MS: Final = 3_600_000
"""How long after a task's notification its further cases are held back."""
_FIRST_REMINDER_MS: Final = 7 * 86_400_000
"""The time until the first reminder of a task that is still open."""
_LATER_REMINDER_MS: Final = 30 * 86_400_000
"""The time between later reminders."""
_SUMMARY_HOUR: Final = 7


class LastNotification(msgspec.Struct):
    """The last notification of an open task."""

    event: str
    at_ms: int
    cases: frozenset[str]
    """The ids of the cases that were open at that time."""
    recalled_ms: int
    """The deadline whose reminder was already sent, or 0."""
    is_repeat: bool = False
    """Whether the notification was only a reminder, without new cases."""


class Sale(msgspec.Struct):
    """The change of an event's tickets and sales since the last summary."""

    event: str
    tickets: int
    sales_minor: int


class NotificationState(msgspec.Struct):
    """The record of the notifications that an organization has received."""

    tasks: dict[str, LastNotification] = {}
    tasks_ms: int = 0
    """The time of the last task notification."""
    sold: dict[str, tuple[int, int]] = {}
    """Each watched event's tickets and sales at `summary_ms`, the time of the last summary."""
    summary_ms: int = 0
    counts_sales: bool = False
    """False if the stored `sold` has the places taken and the money held instead."""

    def take_tasks(self, listing: TaskListing, now_ms: int) -> list[Task]:
        """Return the tasks that are due for a notification, and mark them as notified."""
        tasks = {task.id: task for task in listing.tasks if task.kind.spec.notify is not Notify.NEVER}
        # Forget finished tasks. If an event's data is outdated, its unlisted tasks may still be open.
        self.tasks = {
            task_id: last
            for task_id, last in self.tasks.items()
            if task_id in tasks or last.event in listing.outdated_events or not listing.has_all_events
        }
        if now_ms < self.tasks_ms + _NOTIFICATION_GAP_MS:
            return []
        due_tasks = [
            task for task in tasks.values() if _is_notification_due(task, self.tasks.get(task.id), now_ms)
        ]
        for task in due_tasks:
            reminded_deadline_ms = task.deadline_ms if task.is_near_deadline(now_ms) else 0
            is_repeat = task.id in self.tasks and self.tasks[task.id].cases.issuperset(task.cases)
            self.tasks[task.id] = LastNotification(
                task.event, now_ms, frozenset(task.cases), reminded_deadline_ms, is_repeat
            )
            self.tasks_ms = now_ms
        return due_tasks

    def take_sales(self, listing: TaskListing, zone: str, now_ms: int) -> list[Sale]:
        """Return the sales since the last summary and record the new totals, at most once each morning.

        The first call only records the totals, and so does a call while `counts_sales` is false.
        """
        # Wait until the totals of every event have been computed at least once.
        has_all_totals = all(snapshot.counted_ms for snapshot in listing.snapshots.values())
        if not has_all_totals:
            return []
        if not self.counts_sales:
            self.sold = {
                event: (snapshot.tickets, snapshot.sales_minor)
                for event, snapshot in listing.snapshots.items()
            }
            self.summary_ms, self.counts_sales = now_ms, True
        if now_ms < _next_morning_ms(self.summary_ms, zone):
            return []
        sales = []
        previous_totals, self.sold = self.sold, {}
        for event, snapshot in listing.snapshots.items():
            view = listing.views[event]
            totals = self.sold[event] = snapshot.tickets, snapshot.sales_minor
            # The totals of an ended event are forgotten. If it is rescheduled, do not report them as new.
            has_moved = view.event.created_ms < self.summary_ms < view.event.moves.rescheduled_ms
            tickets_before, sales_before_minor = previous_totals.get(event, totals if has_moved else (0, 0))
            sale = Sale(event, snapshot.tickets - tickets_before, snapshot.sales_minor - sales_before_minor)
            # Report nothing for an event that had ended by the last summary.
            is_news = self.summary_ms < view.event.spec.effective_end_ms()
            if is_news and (sale.tickets or sale.sales_minor):
                sales.append(sale)
        self.summary_ms = now_ms
        return sorted(
            sales, key=lambda sale: (-sale.tickets, listing.views[sale.event].event.spec.planned_start_ms())
        )


def _is_notification_due(task: Task, last: LastNotification | None, now_ms: int) -> bool:
    """Return whether a task is due for a notification. New cases are batched while earlier ones are open."""
    if last is None or (task.is_near_deadline(now_ms) and last.recalled_ms != task.deadline_ms):
        return True
    has_new_cases = not last.cases.issuperset(task.cases)
    if not has_new_cases:
        can_wait = last.is_repeat or task.deadline_ms > now_ms  # a deadline has its own reminder
        return now_ms - last.at_ms >= (_LATER_REMINDER_MS if can_wait else _FIRST_REMINDER_MS)
    are_earlier_cases_closed = last.cases.isdisjoint(task.cases)
    return are_earlier_cases_closed or now_ms >= last.at_ms + _NEW_CASES_DELAY_MS


def _next_morning_ms(after_ms: int, zone: str) -> float:
    after = datetime.fromtimestamp(after_ms / 1000, ZoneInfo(zone))
    morning = after.replace(hour=_SUMMARY_HOUR, minute=0, second=0, microsecond=0)
    return (morning if morning > after else morning + timedelta(days=1)).timestamp() * 1000
