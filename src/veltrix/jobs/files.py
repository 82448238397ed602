"""Files with personal data: exports, and uploaded lists. They are encrypted, and deleted after a day.

An erasure in an event deletes all its files, because the person may be in them.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.jobs.runner import Jobs
from veltrix.ports.access import Scope
from veltrix.ports.registration import Ports
from veltrix.records.store import Records
from veltrix.web.operations import ORGANIZER, Operation, Shape
from veltrix.web.problems import Problem
from veltrix.web.requests import Call, StreamedAnswer

_PART_BYTES: Final = 512 * 1024


class StoredFile(msgspec.Struct):
    """Where a file's parts are. `name` is what it is called when somebody downloads it."""

    id: str
    event: str
    name: str
    content_type: str
    parts: int
    size: int
    expires_ms: int


class FileProgress(msgspec.Struct, omit_defaults=True):
    """The progress of a job that writes a file for download."""

    file: StoredFile | None = None


class Files:
    """The files of all events."""

    def __init__(self, ports: Ports, signer: Signer) -> None:
        self._documents, self._clock, self._entropy = ports.documents, ports.clock, ports.entropy
        self._parts = Records(ports.documents, signer, ports.entropy, "file-part", bytes)
        self._erasures = Records(ports.documents, signer, ports.entropy, "file-erasures", int)

    async def write(
        self, organizer: str, event: str, name: str, content_type: str, content: AsyncIterator[bytes]
    ) -> StoredFile:
        """Store a file. Raises `Problem` unavailable if somebody was erased meanwhile: then try again."""
        now_ms, erasures = self._clock.now_ms(), await self._erased(organizer, event)
        expires_ms = now_ms + limits.FILE_KEPT_DAYS * limits.DAY_MS
        made = StoredFile(self._entropy.token(16).hex(), event, name, content_type, 0, 0, expires_ms)
        waiting = bytearray()

        async def store(part: bytes) -> None:
            record = self._parts.new(
                organizer, f"{made.id}.{made.parts}", part, now_ms,
                event=event, about=files_of(event), expires_ms=made.expires_ms,
            )  # fmt: skip
            await self._parts.add(record)
            made.parts, made.size = made.parts + 1, made.size + len(part)

        async for chunk in content:
            waiting += chunk
            while len(waiting) >= _PART_BYTES:
                await store(bytes(waiting[:_PART_BYTES]))
                del waiting[:_PART_BYTES]
        if waiting:
            await store(bytes(waiting))
        if await self._erased(organizer, event) != erasures:
            for number in range(made.parts):
                await self._parts.remove(organizer, f"{made.id}.{number}")
            raise Problem("unavailable")
        return made

    async def read(self, organizer: str, file: StoredFile) -> AsyncGenerator[bytes, None]:
        """The file's parts. Raises `Problem` unknown_file if they were deleted."""
        for number in range(file.parts):
            part = await self._parts.get(organizer, f"{file.id}.{number}")
            if part is None:
                raise Problem("unknown_file")
            yield part.value

    async def exists(self, organizer: str, file: StoredFile) -> bool:
        """Whether the file was not deleted yet."""
        return not file.parts or await self._parts.get(organizer, f"{file.id}.0") is not None

    async def forget(self, organizer: str, event: str) -> None:
        """Delete all files of an event after somebody was erased from it, also those being written."""
        known, now_ms = await self._erasures.get(organizer, event), self._clock.now_ms()
        expires_ms = now_ms + 2 * limits.FILE_KEPT_DAYS * limits.DAY_MS
        number = 1 if known is None else known.value + 1
        # If another erasure was faster, it has the same effect.
        await self._erasures.put(organizer, event, known, number, now_ms, expires_ms=expires_ms)
        await self._documents.forget(organizer, files_of(event))

    async def _erased(self, organizer: str, event: str) -> int:
        """The number of erasures in an event lately."""
        known = await self._erasures.get(organizer, event)
        return 0 if known is None else known.value


class FileHandlers:
    """Downloads what jobs have made."""

    def __init__(self, jobs: Jobs, files: Files) -> None:
        self._jobs = jobs
        self._files = files

    @Operation(
        "GET",
        "/v1/jobs/{job}/file",
        "getJobFile",
        "Download the file that a background job made",
        ORGANIZER,
        "It is deleted after a day, or when somebody is erased from the event.",
        scope=Scope.READ,
        by_event=True,
        answers={200: Shape(None, "application/octet-stream", "The file, with its own content type")},
        problems=("unknown_job", "unknown_file"),
    )
    async def download(self, call: Call) -> StreamedAnswer:
        """The file of an export."""
        organizer = call.organizer_key.organizer
        record = await self._jobs.find(call.organizer_key, call.params["job"])
        file = msgspec.convert(record.value.state, FileProgress).file
        if file is None or not await self._files.exists(organizer, file):
            raise Problem("unknown_file")
        headers = [
            (b"content-disposition", f'attachment; filename="{file.name}"'.encode()),
            (b"content-length", b"%d" % file.size),
        ]
        return StreamedAnswer(lambda: self._files.read(organizer, file), file.content_type.encode(), headers)


def files_of(event: str) -> str:
    """What documents with personal data of an event are about: erasures delete them."""
    return f"{event}.files"
