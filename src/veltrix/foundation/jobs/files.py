"""Temporary files with personal data: exports and uploaded lists. They are stored encrypted, in parts, and
deleted after a day.

Erasing a person deletes all files of the event, because any of them may contain that person.
"""

from __future__ import annotations

import io
from collections.abc import AsyncGenerator, AsyncIterator
from typing import Any, Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.foundation.jobs.runner import JobRunner
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.web.operations import ORGANIZER, BodySchema, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import StreamingResponse, attachment
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.documents import Documents
from veltrix.ports.system import Clock, Entropy

ANY_EVENT: Final = "any"
"""The placeholder event id of a file that may list people of any event. Every erasure deletes it."""
_PART_BYTES: Final = 512 * 1024


class StoredFile(msgspec.Struct):
    """A reference to a stored file. `name` is the file name for downloads."""

    id: str
    event: str
    name: str
    content_type: str
    parts: int
    """The number of stored parts."""
    size: int
    expires_ms: int


class FileProgress(msgspec.Struct, omit_defaults=True):
    """The progress of a job that writes a file for download."""

    file: StoredFile | None = None


class ArchiveBuffer(io.RawIOBase):
    """A write-only stream that buffers an archive's output until `drain` is called."""

    def __init__(self) -> None:
        super().__init__()
        self._buffer = bytearray()

    def writable(self) -> bool:
        return True

    def write(self, part: Any) -> int:
        self._buffer += part
        return len(part)

    def drain(self) -> bytes:
        """Return the buffered bytes and empty the buffer."""
        content, self._buffer = bytes(self._buffer), bytearray()
        return content


class TemporaryFiles:
    def __init__(self, documents: Documents, clock: Clock, entropy: Entropy, signer: Signer) -> None:
        self._documents, self._clock, self._entropy = documents, clock, entropy
        self._parts = RecordStore(documents, signer, entropy, "file-part", bytes)
        self._erasures = RecordStore(documents, signer, entropy, "file-erasures", int)

    async def write(
        self,
        organizer: str,
        event: str,
        name: str,
        content_type: str,
        content: AsyncIterator[bytes],
        erasures: int | None = None,
    ) -> StoredFile:
        """Store a file. Raises `Problem` unavailable if a person was erased meanwhile; the caller should
        retry. If the content was read before this call, pass the `erasure_count` from before that read.
        """
        assert event, "no erasure would delete the file"
        now_ms = self._clock.now_ms()
        if erasures is None:
            erasures = await self.erasure_count(organizer, event)
        expires_ms = now_ms + limits.FILE_KEPT_DAYS * limits.DAY_MS
        file = StoredFile(
            self._entropy.token(16).hex(), event, name, content_type, parts=0, size=0, expires_ms=expires_ms
        )
        buffer = bytearray()

        async def store(part: bytes) -> None:
            record = self._parts.new(
                organizer, f"{file.id}.{file.parts}", part, now_ms,
                event=event, about=event_files_subject(event), expires_ms=file.expires_ms,
            )  # fmt: skip
            await self._parts.add(record)
            file.parts, file.size = file.parts + 1, file.size + len(part)

        async for chunk in content:
            buffer += chunk
            while len(buffer) >= _PART_BYTES:
                await store(bytes(buffer[:_PART_BYTES]))
                del buffer[:_PART_BYTES]
        if buffer:
            await store(bytes(buffer))
        if await self.erasure_count(organizer, event) != erasures:
            for number in range(file.parts):
                await self._parts.remove(organizer, f"{file.id}.{number}")
            raise Problem("unavailable")
        return file

    async def read(self, organizer: str, file: StoredFile) -> AsyncGenerator[bytes, None]:
        """Yield the file's parts. Raises `Problem` unknown_file if they were deleted."""
        for number in range(file.parts):
            part = await self._parts.get(organizer, f"{file.id}.{number}")
            if part is None:
                raise Problem("unknown_file")
            yield part.value

    async def keep_until(self, organizer: str, file: StoredFile, expires_ms: int) -> None:
        for number in range(file.parts):
            if (part := await self._parts.get(organizer, f"{file.id}.{number}")) is not None:
                await self._parts.change(part, part.value, expires_ms=expires_ms)

    async def exists(self, organizer: str, file: StoredFile) -> bool:
        return not file.parts or await self._parts.get(organizer, f"{file.id}.0") is not None

    async def delete_for_event(self, organizer: str, event: str) -> None:
        """Delete all files of an event after an erasure, including those that are still being written."""
        await self._delete(organizer, event)
        await self._delete(organizer, ANY_EVENT)

    async def _delete(self, organizer: str, event: str) -> None:
        counter = await self._erasures.get(organizer, event)
        now_ms = self._clock.now_ms()
        expires_ms = now_ms + 2 * limits.FILE_KEPT_DAYS * limits.DAY_MS
        erasure_count = 1 if counter is None else counter.value + 1
        # Losing the race against a concurrent erasure is harmless: the counter changes either way.
        await self._erasures.put(organizer, event, counter, erasure_count, now_ms, expires_ms=expires_ms)
        await self._documents.forget(organizer, event_files_subject(event))

    async def erasure_count(self, organizer: str, event: str) -> int:
        """The number of recent erasures in an event. `write` compares it before and after writing."""
        counter = await self._erasures.get(organizer, event)
        return 0 if counter is None else counter.value


class JobFileOperations:
    def __init__(self, jobs: JobRunner, files: TemporaryFiles) -> None:
        self._jobs = jobs
        self._files = files

    @Operation(
        "GET",
        "/v1/jobs/{job}/file",
        "getJobFile",
        "Download the file of a background job",
        ORGANIZER,
        "It is deleted after a day, or when somebody is erased from the event.",
        scope=Scope.READ,
        filters_by_event=True,
        answers={
            200: BodySchema(
                None,
                "application/octet-stream",
                "The file, with its own content type",
                other_media_types=("*/*",),
            )
        },
        problems=("unknown_job", "unknown_file"),
    )
    async def download(self, organizer: str, key: ApiKey, job_id: str) -> StreamingResponse:
        record = await self._jobs.find(key, job_id)
        file = msgspec.convert(record.value.state, FileProgress).file
        if file is None or not await self._files.exists(organizer, file):
            raise Problem("unknown_file")
        headers = [
            attachment(file.name),
            (b"content-length", b"%d" % file.size),
        ]
        return StreamingResponse(
            lambda: self._files.read(organizer, file), file.content_type.encode(), headers
        )


def event_files_subject(event: str) -> str:
    """Return the index key (`about`) of an event's file parts, by which an erasure finds and deletes them."""
    return f"{event}.files"
