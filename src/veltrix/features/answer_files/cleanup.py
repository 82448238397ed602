"""Deletes uploaded files that no registration references: abandoned, replaced, erased or expired ones.

This only frees space. An erased file is unreadable immediately, because its key was in the person's data.
"""

from __future__ import annotations

from msgspec.structs import replace

from veltrix.domain import limits
from veltrix.domain.outcomes import Outcome
from veltrix.formats.encoding.requested_files import files_by_id
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.records.answer_files import AnswerFile, AnswerFileStore
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.ports.registration import Ports


class AnswerFileCleanup:
    """A background task that checks each uploaded file when its check is due."""

    def __init__(self, ports: Ports, files: AnswerFileStore, retries: Retries) -> None:
        self._ports = ports
        self._files = files
        self.work = DueWork(WorkKind.ANSWER_FILE, files.records, self._review, retries)

    async def _review(self, record: Record[AnswerFile]) -> Record[AnswerFile] | None:
        """Delete the file if it is unreferenced and past its retention period.

        The period counts from `wanted_ms`, when the file was last known to be needed. Return None after a
        deletion, and otherwise the record with its next check scheduled. A file is kept longer while a
        command that refers to it has not been decided (accepted or refused) yet.
        """
        file = record.value
        now_ms = self._ports.clock.now_ms()
        retention_ms = 0 if file.was_used else limits.UNUSED_UPLOAD_KEPT_MS
        # Make the following reads current: a stale read could miss a reference to the file.
        await self._ports.queries.sync_reads()
        registrations = list(file.registrations)
        for command in file.commands:
            decided = await self._ports.queries.decision(command)
            if decided is None:
                retention_ms = limits.UNDECIDED_UPLOAD_KEPT_MS
                continue
            decision, _ = decided
            if decision.outcome is Outcome.ACCEPTED:
                registrations.append(decision.subject)  # the id of the command's registration
        for registration in registrations:
            if await self._has_file(registration, record.id):
                await self._files.count_as_used(record)
                used = replace(file, was_used=True, wanted_ms=now_ms)
                return await self._files.records.change(record, used, due_ms=now_ms + limits.DAY_MS)
        if file.wanted_ms + retention_ms <= now_ms:
            await self._files.delete(record)
            return None
        # Back off: the longer the file has been unused, the later the next check.
        delay_ms = min(max(now_ms - file.wanted_ms, limits.ANSWER_FILE_REVIEW_MS), limits.DAY_MS)
        return await self._files.records.change(record, file, due_ms=now_ms + delay_ms)

    async def _has_file(self, registration_id: str, file_id: str) -> bool:
        if (registration := await self._ports.queries.registration(registration_id)) is None:
            return False
        (personal_data,) = await decrypt_registrations(self._ports.vault, [registration])
        return file_id in files_by_id(registration, personal_data)
