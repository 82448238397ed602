"""Finds, avoids and removes incomplete uploads.

Over SFTP, Litestream 0.5.10 writes each LTX file under its final name, and then trusts that name in restores,
compactions and retention. So it is killed when an upload fails (`program.py`), and `repair` runs before it
starts. Litestream 0.5.14 uploads atomically.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime
from typing import Final, NamedTuple

from veltrix.adapters.sqlite.litestream.storage import Opener, Settings, sftp_client

SNAPSHOT: Final = 9
_HEADER: Final = struct.Struct(">16sQQ8s8xQ44x")
"""Format and database size, first and last transaction, time, and offset in the WAL."""
_END: Final = struct.Struct(">QQQ")
"""The size of the page index, an unused checksum, and the file's checksum."""
_CHECKSUM_FLAG: Final = 1 << 63
_WAL_HEADER_BYTES: Final = 32


class Upload(NamedTuple):
    """A file with the transactions from `first` to `last`. Level 0 has single ones, which others merge."""

    level: int
    last: int
    first: int
    size: int
    created: datetime

    @classmethod
    def parse(cls, row: str) -> Upload:
        """`row` is from `litestream ltx`."""
        level, first, last, size, created = row.split()
        return cls(int(level), int(last, 16), int(first, 16), int(size), datetime.fromisoformat(created))

    @property
    def path(self) -> str:
        return f"ltx/{self.level}/{self.first:016x}-{self.last:016x}.ltx"

    def is_complete(self, open_file: Opener) -> bool:
        if self.size < _HEADER.size + _END.size:
            return False
        with open_file(self.path) as file:
            file.seek(self.size - _END.size)
            index_size, unused, checksum = _END.unpack(file.read(_END.size).ljust(_END.size, b"\0"))
        return bool(0 < index_size < self.size and not unused and checksum & _CHECKSUM_FLAG)


def furthest(uploads: set[Upload]) -> Upload | None:
    """The file with the last transaction, at the lowest level that has it."""
    return max(uploads, key=lambda each: (each.last, -each.level), default=None)


def interrupted(uploads: set[Upload], open_file: Opener) -> set[Upload]:
    """Reads only the end of the newest file of each level."""
    newest = {upload.level: upload for upload in sorted(uploads)}
    return {upload for upload in newest.values() if not upload.is_complete(open_file)}


def complete_chain(uploads: set[Upload], transaction: int, open_file: Opener) -> Iterator[Upload]:
    """The complete files that lead to `transaction`, up to the first gap."""
    preferred = sorted(
        uploads, key=lambda each: (each.level == SNAPSHOT, each.last, each.level), reverse=True
    )
    reached = 0
    while True:
        following = (each for each in preferred if each.first <= reached + 1 <= each.last <= transaction)
        upload = next((each for each in following if each.is_complete(open_file)), None)
        if upload is None:
            return
        yield upload
        reached = upload.last


def repair(uploads: set[Upload], replica: Settings) -> None:
    """Remove interrupted uploads. Litestream must not be running.

    It continues with a full copy after the last file of level 0. If a snapshot or compaction got further,
    empty transactions fill that level, so that no number is used twice.
    """
    with sftp_client(replica) as client:
        incomplete = interrupted(uploads, client.open)
        for upload in incomplete:
            client.remove(upload.path)
        kept = uploads - incomplete
        newest = furthest(kept)
        if newest is None or newest.level == 0:
            return
        with client.open(newest.path) as file:
            header = file.read(_HEADER.size)
        with suppress(OSError):  # it usually exists
            client.mkdir("ltx/0")
        reached = max((each.last for each in kept if each.level != SNAPSHOT), default=0)
        for number in range(min(reached + 1, newest.last), newest.last + 1):
            with client.open(newest._replace(level=0, first=number, last=number).path, "w") as file:
                file.write(_empty_transaction(header, number))


def _empty_transaction(header: bytes, number: int) -> bytes:
    database, _, _, created, _ = _HEADER.unpack(header)
    no_pages = struct.pack(">7xQ8x", 1)  # the end marks of pages and index, and `_END` up to its checksum
    content = _HEADER.pack(database, number, number, created, _WAL_HEADER_BYTES) + no_pages
    return content + (_crc64_iso(content) | _CHECKSUM_FLAG).to_bytes(8)


def _crc64_iso(content: bytes) -> int:
    crc = mask = (1 << 64) - 1
    for byte in content:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0xD800_0000_0000_0000 if crc & 1 else 0)
    return crc ^ mask
