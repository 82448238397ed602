"""Summarizes the audit log by author and operation, so that an operator can spot a stolen credential."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from veltrix.foundation.records.audit_log import AuditLogRecord
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.ops.open_items import printable

_TARGETS_SHOWN: Final = 3


@dataclass(slots=True)
class Activity:
    """The uses of one operation by one key, member or device."""

    organizer: str
    by: str
    name: str
    operation: str
    first_at: str
    count: int = 0
    targets: list[str] = field(default_factory=list)
    """The targets of the first few uses: what they changed or created."""

    def __str__(self) -> str:
        targets = [*self.targets, "…"] if self.count > len(self.targets) > 0 else self.targets
        author = self.by if self.name == self.by else f"{self.name} ({self.by})"
        changes = " ".join([f"{self.count:,} ×", self.operation, *targets])
        return f"{self.first_at}  {self.organizer}: {author}: {changes}"


def summarize_activity(entries: Iterable[Record[AuditLogRecord]]) -> list[Activity]:
    """Return the activities in the order of their first changes."""
    activities: dict[tuple[str, str], Activity] = {}
    for record in sorted(entries, key=lambda record: record.position):
        entry, document = record.value, record.document
        first_at = format_timestamp(document.created_ms)
        new_activity = Activity(
            document.organizer, entry.by, printable(entry.name), entry.operation, first_at
        )
        activity = activities.setdefault((entry.by, entry.operation), new_activity)
        activity.count += 1
        if entry.target and len(activity.targets) < _TARGETS_SHOWN:
            activity.targets.append(printable(entry.target))
    return list(activities.values())
