"""What the searches for later changes share: the restored stores, the later state, and its audit log."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

from veltrix.domain import limits
from veltrix.domain.commands import Envelope
from veltrix.formats.encoding.encryption import DecryptionError
from veltrix.foundation.records.audit_log import AuditLogRecord, audit_records
from veltrix.foundation.records.store import Record
from veltrix.ops.restoring.later_state import LaterState, surviving
from veltrix.ports.errors import PortError
from veltrix.ports.members import Members

if TYPE_CHECKING:
    from veltrix.ops.restoring.session import RestoreSession


class Origin(NamedTuple):
    """When a change was made, and by which key or member. Changes on the command line have neither."""

    at_ms: int = 0
    by: str = ""


@dataclass(slots=True)
class LaterChange:
    """A change after the backup that took something away, and the function that repeats it."""

    organizer: str
    text: str
    repeat: Callable[[], Awaitable[object]]
    origin: Origin = field(default_factory=Origin)
    skipped: str = ""
    """Why the change is not repeated; empty if it is."""


@dataclass(slots=True)
class Comparison:
    session: RestoreSession
    members: Members
    later: LaterState
    organizers: list[str]
    skip_after_ms: int | None
    audit_entries: list[Record[AuditLogRecord]] = field(default_factory=list)
    """The entries that the backup lacks."""
    _origins: dict[tuple[str, str, str, str], Origin] = field(default_factory=dict)
    """The last use of each operation, by organizer, operation, event and target."""

    async def read_audit_log(self) -> None:
        """Read the entries that the backup lacks, as far as they have survived."""
        foundation = self.session.foundation
        with suppress(PortError, DecryptionError):
            documents = surviving(self.later.documents)
            entries = audit_records(documents, foundation.signer, foundation.ports.entropy)
            for organizer in self.organizers:
                # Entries come newest first, so the scan ends at the newest entry of the backup.
                known = await foundation.audit_log.records.page(organizer, limit=1)
                async for record in entries.scan(organizer):
                    if known and record.position <= known[0].position:
                        break
                    self.audit_entries.append(record)
                    entry, document = record.value, record.document
                    origin = Origin(document.created_ms, entry.name)
                    # Index the entry by the first part of its target, and by "" for `origin` calls that name
                    # no target. `setdefault` keeps the newest entry.
                    for target in (entry.target.partition("/")[0], ""):
                        self._origins.setdefault((organizer, entry.operation, document.event, target), origin)

    def origin(self, organizer: str, *operations: str, target: str = "", event: str = "") -> Origin:
        """Return the last use of one of these operations. An empty `target` matches all."""
        return max(self._origins.get((organizer, name, event, target), Origin()) for name in operations)

    def origin_of_command(self, envelope: Envelope, operation: str) -> Origin:
        """Return the command's time and its likely author.

        A command does not name its author. An audit entry is written when its request ends, so the author is
        taken from the first entry of `operation` that follows the command.
        """
        sent_ms = envelope.stamp_ms or 0
        following_entries = (
            Origin(entry.document.created_ms, entry.value.name)
            for entry in self.audit_entries
            if (entry.value.operation, entry.document.organizer) == (operation, envelope.organizer)
            and 0 <= entry.document.created_ms - sent_ms <= limits.WAIT_MAX_S * 1000
        )
        return Origin(sent_ms, min(following_entries, default=Origin()).by)

    def removal(
        self, organizer: str, text: str, repeat: Callable[[], Awaitable[object]], origin: Origin
    ) -> LaterChange:
        """Return a change that may be a thief's, so that the operator can skip it by its time."""
        is_late = self.skip_after_ms is not None and origin.at_ms > self.skip_after_ms
        return LaterChange(organizer, text, repeat, origin, "after the given time" if is_late else "")
