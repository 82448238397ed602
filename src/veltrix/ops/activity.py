"""Summarizes the audit log by author and operation, so that an operator can spot a stolen credential."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from veltrix.foundation.records.audit_log import AuditLogRecord
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.ops.open_items import printable
from veltrix.ports.queries import Queries

_TARGETS_SHOWN: Final = 3


@dataclass(slots=True)
class Activity:
    """The uses of one operation by one key, member or device."""

    organizer: str
    by: str
    """The id of the key, member or device, whose display name is `name`."""
    name: str
    operation: str
    event: str
    """The changed event's slug, or its id if the event is unknown. Empty if the changes have targets."""
    first_at: str
    last_at: str = ""
    count: int = 0
    targets: list[str] = field(default_factory=list)
    """The targets of the first few uses: what they changed or created."""

    def __str__(self) -> str:
        has_omitted_targets = bool(self.targets) and self.count > len(self.targets)
        targets = [*self.targets, "…"] if has_omitted_targets else self.targets
        author = self.by if self.name == self.by else f"{self.name} ({self.by})"
        changes = " ".join([f"{self.count:,} ×", self.operation, *targets])
        event = f" in {self.event}" if self.event else ""
        last = f"; last at {self.last_at}" if self.count > 1 else ""
        return f"{self.first_at}  {self.organizer}: {author}: {changes}{event}{last}"


async def summarize_activity(entries: Iterable[Record[AuditLogRecord]], queries: Queries) -> list[Activity]:
    """Return the activities in the order of their first changes."""
    activities: dict[tuple[str, str, str], Activity] = {}
    for record in sorted(entries, key=lambda record: record.position):
        entry, document = record.value, record.document
        at = format_timestamp(document.created_ms)
        event = "" if entry.target else document.event
        new_activity = Activity(
            document.organizer, entry.by, printable(entry.name), entry.operation, printable(event), at
        )
        activity = activities.setdefault((entry.by, entry.operation, event), new_activity)
        activity.last_at = at
        activity.count += 1
        if entry.target and len(activity.targets) < _TARGETS_SHOWN:
            activity.targets.append(printable(entry.target))
    for activity in activities.values():
        if activity.event and (view := await queries.event(activity.event)):
            activity.event = view.event.spec.slug
    return list(activities.values())
