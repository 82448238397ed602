"""Stores files uploaded as answers to form questions, within a quota for each organizer.

1. `save` stores an upload under a token, `upload_…`, which the visitor then submits with the form.
2. `attach` turns the token into the stored answer, `filekey_…`, which yields the file's id and secret key.
3. `features/answer_files/cleanup.py` later finds the file in a registration and counts it as used, or deletes
   it.

Clients see the answer only in a displayed form without the secret, `file_…`. Anybody can upload, so files
that are not yet used have a smaller quota, of which one IP network gets only a part.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from copy import deepcopy
from typing import Any, Final, Protocol, TypeVar

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.formats.encoding.encryption import NONCE_BYTES, DecryptionError, decrypt_secret, encrypt_secret
from veltrix.formats.encoding.file_answers import file_id, file_key, shown_answer, stored_answer
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.observability.logging import get_logger
from veltrix.ports.documents import FILE_PART
from veltrix.ports.registration import Ports

_ANSWER_FILE_PART_BYTES: Final = 128 * 1024  # a file counts as at least one part, which bounds their number

KIND: Final = "answer_file"
_USAGE_ID: Final = "all"
_log = get_logger("registration")


class AnswerFile(msgspec.Struct):
    """The metadata of an uploaded file."""

    counted_bytes: int
    """The size that counts towards the quota, at least the size of one stored part."""
    wanted_ms: int
    """When the file was last attached or confirmed to be in use."""
    commands: list[str] = []
    """The ids of the commands that attached the file."""
    was_used: bool = False
    is_deleted: bool = False
    registrations: list[str] = []
    """The registrations that use the file, if a restore found uses that this record lacked."""


class _Usage(msgspec.Struct):
    """An organizer's storage use. `unused` maps file ids to their size and the uploader's hashed network."""

    used_bytes: int = 0
    unused: dict[str, tuple[int, str]] = {}

    @property
    def unused_bytes(self) -> int:
        return sum(size for size, _ in self.unused.values())

    def free_bytes(self, quota_bytes: int) -> int:
        return min(limits.UNUSED_UPLOADS_MAX_BYTES, quota_bytes - self.used_bytes) - self.unused_bytes


class _Answers(Protocol):
    @property
    def answers(self) -> dict[str, Any] | None: ...


class _Body(_Answers, Protocol):
    """A request body with answers for the whole registration, and for each ticket."""

    @property
    def tickets(self) -> Sequence[_Answers]: ...


B = TypeVar("B", bound=_Body)


class AnswerFileStore:
    def __init__(self, ports: Ports, signer: Signer) -> None:
        self._ports = ports
        self.records = RecordStore(ports.documents, signer, ports.entropy, KIND, AnswerFile)
        self._parts = RecordStore(ports.documents, signer, ports.entropy, FILE_PART, bytes)
        self._usage = RecordStore(ports.documents, signer, ports.entropy, "answer_file_usage", _Usage)

    async def save(self, organizer: str, token: str, content: bytes, network: str, quota_bytes: int) -> None:
        """Store an upload, unless it is stored already. Raises `Problem` uploads_full."""
        answer = stored_answer(token)
        now_ms = self._ports.clock.now_ms()
        part_bytes = _ANSWER_FILE_PART_BYTES
        file = file_id(answer)
        size = max(len(content), part_bytes)

        def reserve(usage: _Usage | None) -> _Usage | None:
            """Return the usage with this file added, or None (no write) if it is already counted."""
            usage = usage or _Usage()
            if file in usage.unused:
                return None
            usage.unused[file] = size, network
            _check_quota(organizer, usage, network, quota_bytes)
            return usage

        # The record comes first, so that the cleanup finds whatever a crash leaves behind.
        due_ms = now_ms + limits.UNUSED_UPLOAD_KEPT_MS
        record = await self.records.get(organizer, file)
        await self.records.add(
            self.records.new(organizer, file, AnswerFile(size, now_ms), now_ms, due_ms=due_ms)
        )
        if record is not None and record.value.commands:
            return  # a repeated upload of a file that is already attached
        try:
            await self._usage.update(organizer, _USAGE_ID, reserve, now_ms)
        except Problem:
            if record is None:
                await self.records.remove(organizer, file)
            raise
        encrypted = encrypt_secret(
            content, file_key(answer), self._ports.entropy.token(NONCE_BYTES), organizer, file
        )
        parts = (
            self._parts.new(
                organizer, f"{file}.{start:09}", encrypted[start : start + part_bytes], now_ms, about=file
            )
            for start in range(0, len(encrypted), part_bytes)
        )
        await self._parts.add(*parts)

    async def is_full(self, organizer: str, quota_bytes: int) -> bool:
        """Return whether a file of the largest size would be refused, whoever sends it."""
        usage = await self._usage.get(organizer, _USAGE_ID)
        return usage is not None and usage.value.free_bytes(quota_bytes) < limits.ANSWER_FILE_MAX_BYTES

    async def read(self, organizer: str, answer: str) -> bytes | None:
        """Return a file's decrypted content, or None if it is missing or unreadable."""
        file = file_id(answer)
        try:
            parts = sorted(await self._parts.load_all(organizer, about=file), key=lambda part: part.id)
        except DecryptionError:
            return None
        encrypted = b"".join(part.value for part in parts)
        return decrypt_secret(encrypted, file_key(answer), organizer, file) if parts else None

    async def exists(self, organizer: str, answer: str) -> bool:
        return await self.records.get(organizer, file_id(answer)) is not None

    async def verify_restored(self, organizer: str, answer: str, registration: str) -> bool:
        """After a restore from backup, return whether a registration's file is readable; delete it if not."""
        if (record := await self.records.get(organizer, file_id(answer))) is None:
            return False
        if await self.read(organizer, answer) is None:
            await self.delete(record)
            return False
        # The restored record may predate the file's use. Note the use, so that the cleanup keeps the file.
        if not record.value.commands:
            await self.records.change(
                record, msgspec.structs.replace(record.value, registrations=[registration])
            )
        return True

    async def attach(self, event: Event, command: str, body: B, own: Iterable[str] = ()) -> B:
        """Mark the body's files as used by a command, and return a copy with their stored answers.

        An answer may be an upload token, the displayed form of one of the sender's existing answers (`own`),
        or a stored answer that the server itself resubmits. Raises `Problem` for an unusable file.
        """
        body = deepcopy(body)
        faults = []
        stored_by_displayed = {shown_answer(answer): answer for answer in own}
        by_pointer = {f"/seats/{index}": ticket.answers for index, ticket in enumerate(body.tickets)}
        for pointer, answers in ({"": body.answers} | by_pointer).items():
            for key in event.spec.form.file_keys:
                if not answers or not (sent := answers.get(key)):
                    continue
                answers[key] = answer = stored_by_displayed.get(str(sent)) or stored_answer(str(sent))
                if not await self.add_use(event.organizer, file_id(answer), command):
                    faults.append(FieldFault(f"{pointer}/answers/{key}", "answer_file"))
        if faults:
            raise invalid_body(*faults)
        return body

    async def add_use(self, organizer: str, file: str, command: str) -> bool:
        """Mark a file as used by a command. Return False if the file is deleted or has too many uses."""

        def add(stored: AnswerFile | None) -> AnswerFile | None:
            if stored is None or stored.is_deleted or len(stored.commands) >= limits.ANSWER_FILE_USES_MAX:
                return None
            commands = sorted({*stored.commands, command})
            return msgspec.structs.replace(stored, commands=commands, wanted_ms=self._ports.clock.now_ms())

        # Applying `add` to the previous record shows whether the update was accepted.
        return add(await self.schedule_review(organizer, file, add)) is not None

    async def schedule_review(
        self,
        organizer: str,
        file: str,
        change: Callable[[AnswerFile | None], AnswerFile | None] = lambda stored: stored,
    ) -> AnswerFile | None:
        """Apply `change` to a file's record and schedule it for the cleanup task.

        Return the previous value.
        """
        now_ms = self._ports.clock.now_ms()
        return await self.records.update(
            organizer, file, change, now_ms, due_ms=now_ms + limits.ANSWER_FILE_REVIEW_MS
        )

    async def count_as_used(self, record: Record[AnswerFile]) -> None:
        def move(usage: _Usage | None) -> _Usage | None:
            if usage is None or usage.unused.pop(record.id, None) is None:
                return None
            return _Usage(usage.used_bytes + record.value.counted_bytes, usage.unused)

        await self._usage.update(record.document.organizer, _USAGE_ID, move, self._ports.clock.now_ms())

    async def delete(self, record: Record[AnswerFile]) -> None:
        """Delete a file, unless a command has attached it since the record was read."""
        if not await self.records.change(record, msgspec.structs.replace(record.value, is_deleted=True)):
            return
        organizer = record.document.organizer
        # Delete the content parts, which are stored with `about` set to the file's id.
        had_content = await self._ports.documents.forget(organizer, record.id)

        def release(usage: _Usage | None) -> _Usage | None:
            # A file that is not among the unused ones was counted as used. Requiring content keeps a repeated
            # deletion from subtracting its size twice.
            if usage is not None and usage.unused.pop(record.id, None) is None and had_content:
                usage.used_bytes -= record.value.counted_bytes
            return usage

        await self._usage.update(organizer, _USAGE_ID, release, self._ports.clock.now_ms())
        await self.records.remove(organizer, record.id)


def _check_quota(organizer: str, usage: _Usage, network: str, quota_bytes: int) -> None:
    network_bytes = sum(size for size, sender in usage.unused.values() if sender == network)
    if network_bytes > limits.UNUSED_UPLOADS_NETWORK_MAX_BYTES:
        raise Problem("uploads_full")
    if usage.free_bytes(quota_bytes) < 0:
        _log.warning(
            "uploads_full", organizer=organizer, used_bytes=usage.used_bytes, unused_bytes=usage.unused_bytes
        )
        raise Problem("uploads_full")
