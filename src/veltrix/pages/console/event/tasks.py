"""Builds the "Needs you" list of tasks that require the organizer's attention."""

from __future__ import annotations

from typing import NamedTuple

from veltrix.features.tasks.kinds import TaskKind
from veltrix.features.tasks.operations import OpenTasks
from veltrix.formats.encoding.change_webhooks import PublicTask
from veltrix.foundation.schemas.events import EventOut
from veltrix.pages.console.common.pages import Visitor
from veltrix.pages.console.common.sale_status import sale_of
from veltrix.pages.kit.parts import Link, Tone
from veltrix.ports.members import Role


class TaskLine(NamedTuple):
    text: str
    link: Link | None
    tone: Tone
    subject: str = ""


def task_line(visitor: Visitor, task: PublicTask) -> TaskLine:
    """Build a task's line, with a link only if the member's role can resolve the task."""
    label = visitor.text["tasks"][task.kind].get("link")
    path = task.url.removeprefix(visitor.console.settings.current.base_url)
    link = Link(label, path) if label and visitor.member.role in (Role.OWNER, task.role) else None
    return TaskLine(task.text, link, "bad" if task.urgent else "warn", task.subject)


async def event_task_lines(visitor: Visitor, event: EventOut) -> list[TaskLine]:
    """Return the lines for an event's open tasks, plus a line that announces a scheduled sale."""
    tasks = (await visitor.api.read(OpenTasks, "/v1/tasks", event=event.id)).tasks
    if visitor.has_saved_mails:
        tasks = [task for task in tasks if task.kind != TaskKind.MAIL_NOT_SET_UP]
    lines = [task_line(visitor, task) for task in tasks]
    if (sale := sale_of(event, visitor.fmt.now_ms)).state == "planned":
        words = visitor.text["tasks"]["planned"]
        text = words["text"].format(said=visitor.fmt.when(sale.opens_ms, event.time_zone, short=True))
        lines.append(TaskLine(text, Link(words["link"], f"/console/events/{event.id}/live"), "good"))
    return lines
