"""Summarizes the audit log by author and operation, so that an operator can recognize a thief's work."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from veltrix.adapters.system import SystemEntropy
from veltrix.config import Config
from veltrix.formats.encoding.encryption import DecryptionError
from veltrix.foundation.records.audit_log import KIND, AuditLogRecord
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.ops.open_items import printable
from veltrix.ops.stores import documents, links_signer
from veltrix.ports.access import ApiKey
from veltrix.ports.errors import PortError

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
    """The first things that were changed or created."""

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
        first = Activity(document.organizer, entry.by, printable(entry.name), entry.operation, first_at)
        activity = activities.setdefault((entry.by, entry.operation), first)
        activity.count += 1
        if entry.target and len(activity.targets) < _TARGETS_SHOWN:
            activity.targets.append(printable(entry.target))
    return list(activities.values())


async def read_activity(config: Config, key: ApiKey) -> list[Activity]:
    """Return what a key has changed, as far as the audit log can be read."""
    with suppress(PortError, DecryptionError):
        async with documents(config) as store:
            log = RecordStore(store, links_signer(config), SystemEntropy(), KIND, AuditLogRecord)
            entries = [entry async for entry in log.scan(key.organizer) if entry.value.by == key.id]
            return summarize_activity(entries)
    return []
