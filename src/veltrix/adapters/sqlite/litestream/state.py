"""The replication state that is stored in the data directory: the last session and the status."""

from __future__ import annotations

import fcntl
import os
import re
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from veltrix.adapters.sqlite.durable_files import write_durably

_CLAIM: Final = "generation.json"
_STATUS: Final = "replica.json"


class Session(NamedTuple):
    """One run of Litestream, with its own folder in the replica (the continuous backup).

    The session that sorts last owns the replica. `generation` grows with each restore. `log` is a hash of the
    command log's id, which identifies the installation. The default `Session()` stands for a replica without
    sessions.
    """

    generation: int = 0
    started_ms: int = 0
    log: str = ""

    @classmethod
    def parse(cls, name: str) -> Session | None:
        match = re.fullmatch(r"(\d{13})-(\d{13})-(\w+)", name)
        return cls(int(match[1]), int(match[2]), match[3]) if match else None

    def __str__(self) -> str:
        return f"{self.generation:013}-{self.started_ms:013}-{self.log}"


class Claim(msgspec.Struct, frozen=True):
    """The local record of which session in the replica belongs to this data directory."""

    session: Session = Session()
    inherited_ms: int = 0
    """The time up to which this directory's data was restored from the previous generation, or 0."""

    @classmethod
    def load(cls, directory: Path) -> Claim:
        try:
            return msgspec.json.decode((directory / _CLAIM).read_bytes(), type=cls)
        except FileNotFoundError:
            return cls()

    def save(self, directory: Path) -> None:
        write_durably(directory / _CLAIM, msgspec.json.encode(self))


class Status(msgspec.Struct):
    """The health of the replica (the backup) at `urls`.

    A time of 0 means never, and an empty error means success.
    """

    urls: list[str] = []
    synced_ms: int = 0
    """The time up to which the replica is complete."""
    error: str = ""
    """Why the last upload failed."""
    restored_ms: int = 0
    """The time of the last successful trial restore."""
    restore_error: str = ""
    expiry_error: str = ""
    """Why the last deletion of expired data failed."""
    emptied_ms: int = 0
    """When the replica was last found deleted."""

    @classmethod
    def load(cls, directory: Path) -> Status | None:
        try:
            with (directory / _STATUS).open("rb") as file:
                fcntl.flock(file, fcntl.LOCK_SH)
                return msgspec.json.decode(file.read(), type=cls)
        except (FileNotFoundError, msgspec.DecodeError):
            return None

    def save(self, directory: Path) -> None:
        """Overwrite the file in place without fsync, so that frequent saves cost one page per writeback."""
        with os.fdopen(os.open(directory / _STATUS, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            file.write(msgspec.json.encode(self).ljust(os.fstat(file.fileno()).st_size))

    @staticmethod
    def delete(directory: Path) -> None:
        (directory / _STATUS).unlink(missing_ok=True)
