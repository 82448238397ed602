"""Converts the organizer's to-do items (tasks) to localized text with a link.

The API, the console, mails and webhooks all use this representation.
"""

from __future__ import annotations

from veltrix.domain.events.event import Event
from veltrix.encoding.change_webhooks import PublicTask
from veltrix.formatting.formatter import Formatter
from veltrix.ports.queries import EventView
from veltrix.schemas.registration_responses import format_timestamp
from veltrix.tasks.kinds import Task
from veltrix.texts import texts


def event_label(event: Event, fmt: Formatter) -> str:
    """Return the event's title and day, which distinguishes the occurrences of a series."""
    spec = event.spec
    return f"{spec.title.best(fmt.language)} · {fmt.day(spec.starts_ms(), spec.time_zone)}"


def public_task(task: Task, view: EventView | None, fmt: Formatter, base_url: str) -> PublicTask:
    """Build the localized form of a task.

    `view` is the task's event. For an organization-wide task, it is the event being viewed, if any.
    """
    spec = task.kind.spec
    words = texts(fmt.language, "console")["tasks"][task.kind]
    event = view.event if view else None
    subject = event_label(event, fmt) if event and task.event else ""
    if event and (task.is_near_deadline(fmt.now_ms) or task.deadline_ms not in (0, event.spec.starts_ms())):
        subject += f" · {fmt.deadline(task.deadline_ms, event.spec.time_zone, 'by')}"
    return PublicTask(
        task.id,
        task.kind.value,
        task.event or None,
        task.count,
        words["text"].format(count=task.count, said=spec.detail(task, fmt) if spec.detail else ""),
        subject,
        base_url + _page(task.path or spec.path, event),
        spec.role.value,
        spec.urgent,
        format_timestamp(task.deadline_ms) if task.deadline_ms else None,
    )


def _page(path: str, event: Event | None) -> str:
    if path.startswith("/console"):
        return path
    if event is not None:
        return f"/console/events/{event.id}{path}"
    return "/console/finances" if path.startswith("/payments") else "/console"
