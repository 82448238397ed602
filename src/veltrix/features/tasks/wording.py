"""Converts the organizer's to-do items (tasks) to localized text with a link.

The API, the console, mails and webhooks all use this representation.
"""

from __future__ import annotations

from veltrix.domain.events.event import Event, EventSpec
from veltrix.features.tasks.kinds import Task, TaskKind
from veltrix.formats.encoding.change_webhooks import PublicTask
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import texts
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.ports.queries import EventView


def event_label(spec: EventSpec, fmt: Formatter) -> str:
    """Return the event's title and day, which distinguishes the occurrences of a series."""
    # `remainder` omits the days that took place before a postponement, and `as_planned` restores the former
    # times. An `abandoned` event was postponed and then cancelled, so it shows its former day.
    if spec.abandoned:
        spec = spec.remainder().as_planned()
    start = (spec if spec.has_date() else spec.remainder()).starts_ms()
    return f"{spec.title.best(fmt.language)} · {fmt.day(start, spec.time_zone)}"


def public_task(task: Task, view: EventView | None, fmt: Formatter, base_url: str) -> PublicTask:
    """Build the localized form of a task.

    `view` is the task's event. For an organization-wide task, it is the event being viewed, if any.
    """
    definition = task.kind.spec
    words = texts(fmt.language, "console")["tasks"][task.kind]
    event = view.event if view else None
    subject = ""
    if event and task.event:
        # The text of a `POSTPONED` task mentions the postponement, so its label shows the former date.
        spec = event.spec.remainder().as_planned() if task.kind is TaskKind.POSTPONED else event.spec
        subject = event_label(spec, fmt)
    # Mention the deadline (0 means none). If it is just the event's start, mention it only when it is near.
    if event and (task.is_near_deadline(fmt.now_ms) or task.deadline_ms not in (0, event.spec.starts_ms())):
        subject += f" · {fmt.deadline(task.deadline_ms, event.spec.time_zone, 'by')}"
    return PublicTask(
        id=task.id,
        kind=task.kind.value,
        event=task.event or None,
        count=task.count,
        # `said` is the placeholder for a detail that depends on the kind of task.
        text=words["text"].format(
            count=task.count, said=definition.detail(task, fmt) if definition.detail else ""
        ),
        subject=subject,
        url=base_url + _page(task.path or definition.path, event),
        role=definition.role.value,
        urgent=definition.urgent,
        deadline=format_timestamp(task.deadline_ms) if task.deadline_ms else None,
    )


def _page(path: str, event: Event | None) -> str:
    """Return a task's console URL. A `path` outside "/console" is relative to the event's page."""
    if path.startswith("/console"):
        return path
    if event is not None:
        return f"/console/events/{event.id}{path}"
    return "/console/finances" if path.startswith("/payments") else "/console"
