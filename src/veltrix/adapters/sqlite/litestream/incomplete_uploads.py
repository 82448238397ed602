"""Reads replicas that have incomplete files.

Litestream 0.5.10 wrote each SFTP upload under its final name, so a stored replica can end in a truncated
file. Litestream cannot skip such a file in a restore.
"""

from __future__ import annotations

import struct
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime
from pathlib import Path
from typing import Final

from veltrix.adapters.sqlite.litestream.program import SNAPSHOT_LEVEL, Litestream, ReplicatedFile, Upload
from veltrix.adapters.sqlite.litestream.storage import DirectoryStorage, S3Storage
from veltrix.ports.errors import Unavailable

# The layout of an uploaded file, in Litestream's LTX format.
_HEADER_BYTES: Final = 100
_TRAILER: Final = struct.Struct(">QQQ")
"""The size of the page index, an unused checksum, and the file's checksum."""
_CHECKSUM_FLAG: Final = 1 << 63
"""The bit that is set in every valid checksum."""


class TolerantLitestream(Litestream):
    """Skips the incomplete files on an SFTP server, or in a directory that is a copy from one."""

    def uploads(self, name: str) -> set[Upload]:
        uploads = super().uploads(name)
        # A failed upload ended its session, so only the newest file of each level can be incomplete.
        newest = {upload.level: upload for upload in sorted(uploads)}
        return uploads - {upload for upload in newest.values() if not is_complete(self.files[name], upload)}

    def restore(self, name: str, target: Path, point: int | str, timeout_s: float | None = None) -> None:
        try:
            super().restore(name, target, point, timeout_s)
        except Unavailable:
            if isinstance(self.files[name].storage, S3Storage):
                raise
            self._restore_complete_uploads(name, target, point)

    def _restore_complete_uploads(self, name: str, target: Path, point: int | str) -> None:
        """Restore from a local copy of only the complete uploads, because Litestream cannot skip a file."""
        file = self.files[name]
        uploads = self.uploads(name)
        if isinstance(point, str):
            restore_time = datetime.fromisoformat(point)
            point = max((upload.last_txid for upload in uploads if upload.created < restore_time), default=0)
        with tempfile.TemporaryDirectory(dir=target.parent) as directory:
            for upload in _complete_chain(file, uploads, point):
                path = Path(directory, file.path_of(upload))
                path.parent.mkdir(parents=True, exist_ok=True)
                with path.open("wb") as copy:
                    file.storage.download(file.path_of(upload), copy)
            Litestream({name: replace(file, storage=DirectoryStorage(directory))}).restore(
                name, target, point
            )


def is_complete(file: ReplicatedFile, upload: Upload) -> bool:
    """Return whether an upload ends with a plausible LTX trailer.

    S3 uploads are atomic, and always complete.
    """
    if isinstance(file.storage, S3Storage):
        return True
    if upload.size < _HEADER_BYTES + _TRAILER.size:
        return False
    trailer = file.storage.read(file.path_of(upload), upload.size - _TRAILER.size)
    index_size, unused, checksum = _TRAILER.unpack_from(trailer.ljust(_TRAILER.size, b"\0"))
    return bool(0 < index_size < upload.size and not unused and checksum & _CHECKSUM_FLAG)


def _complete_chain(file: ReplicatedFile, uploads: set[Upload], transaction: int) -> Iterator[Upload]:
    """Yield the complete files needed to restore `transaction`, in order, stopping at the first gap."""
    preferred = sorted(
        uploads,
        key=lambda upload: (upload.level == SNAPSHOT_LEVEL, upload.last_txid, upload.level),
        reverse=True,
    )
    last_covered = 0
    while True:
        candidates = (
            upload
            for upload in preferred
            if upload.first_txid <= last_covered + 1 <= upload.last_txid <= transaction
        )
        chosen = next((upload for upload in candidates if is_complete(file, upload)), None)
        if chosen is None:
            return
        yield chosen
        last_covered = chosen.last_txid
