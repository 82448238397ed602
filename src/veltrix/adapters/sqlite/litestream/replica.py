"""The layout of a replica (the continuous backup of a data directory), and the check of its owner.

A session is one run of Litestream. A server that was restored from the replica is the successor of the
server that wrote it, and its sessions have a higher generation number. The local `Claim` records the last
session of this data directory.

    generations/SESSION/NAME.db/   Litestream's files. No two runs of Litestream share a folder.
    generations/SESSION.complete   A marker, written once the session can be restored.
    files/                         Uploaded files, which all sessions share.
    NAME.db/                       A stored replica without sessions, which is only read.

A restore reads the newest complete session. A server writes only to its own session, and deletes only
older ones, so a server that has not yet noticed its successor cannot damage the successor's data.
"""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import sha256
from typing import Final

from veltrix.adapters.sqlite.database import single_row
from veltrix.adapters.sqlite.litestream.incomplete_uploads import TolerantLitestream
from veltrix.adapters.sqlite.litestream.manifest import LOG, read_manifest
from veltrix.adapters.sqlite.litestream.program import (
    RELEASE,
    Litestream,
    ReplicatedFile,
    installation_problem,
)
from veltrix.adapters.sqlite.litestream.state import Claim, Session, Status
from veltrix.adapters.sqlite.litestream.storage import Storage
from veltrix.domain.values import replace
from veltrix.ports.errors import Mismatch, Unavailable

GENERATIONS: Final = "generations"
COMPLETE_SUFFIX: Final = ".complete"


class Superseded(Exception):
    """Another server was restored from the replica and now owns it.

    The other server has this server's data up to `until_ms`.
    """

    def __init__(self, until_ms: int) -> None:
        self.until_ms = until_ms


class Replica:
    """The replica of `files`, which are keyed by name. Methods block, and raise `Unavailable`."""

    def __init__(self, files: Mapping[str, ReplicatedFile], retention_s: float) -> None:
        self.files = files
        self.retention_s = retention_s
        self.directory = files[LOG].path.parent
        self.storage = files[LOG].storage
        # All distinct storages, with the command log's storage last.
        other_storages = {file.storage for file in files.values()} - {self.storage}
        self.storages = [*other_storages, self.storage]
        if problem := installation_problem():
            raise Unavailable(
                f"replica.url needs Litestream {RELEASE} or a later 0.5 release, but {problem}; "
                "install that release, or run veltrix setup"
            )

    def litestream(self, session: Session) -> Litestream:
        prefix = f"{GENERATIONS}/{session}/" if session.started_ms else ""
        return TolerantLitestream({name: replace(file, prefix=prefix) for name, file in self.files.items()})

    def sessions(self) -> list[Session]:
        """Return the complete sessions, oldest first. `Session()` stands for the files in the root."""
        root_sessions = [Session()] if self.storage.names(LOG) else []
        return root_sessions + complete_sessions(self.storage)

    def log_id(self) -> str:
        """Return a short hash of the command log's id, which identifies this installation."""
        topic_id, *_ = single_row(self.files[LOG].path, "identity") or ("",)
        return sha256(topic_id.encode()).hexdigest()[:8]

    def require_owner(self, sessions: list[Session]) -> None:
        """Raise `Superseded` if a later session exists, and `Mismatch` if the replica is of another log."""
        claim = Claim.load(self.directory)
        if not sessions:
            return
        # A replica without sessions has no log id, and counts as ours if the local log has a manifest.
        newest = sessions[-1]
        is_ours = newest.log == self.log_id() or (not newest.log and read_manifest(self.files[LOG].path))
        if not is_ours:
            raise Mismatch("replica.url has a replica of other data; choose an empty destination")
        if newest <= claim.session:
            return
        successors = {session.generation: session for session in sessions if session > claim.session}
        # Each marker file holds the time up to which that successor has its predecessor's data.
        times_ms = [
            int(self.storage.read(f"{GENERATIONS}/{session}{COMPLETE_SUFFIX}"))
            for session in successors.values()
        ]
        if sessions[0] > claim.session:
            # Our session has expired, so our direct successor's marker may be gone too. That successor cannot
            # have more than we last uploaded.
            times_ms.append((Status.load(self.directory) or Status()).synced_ms)
        raise Superseded(min(times_ms))

    def publish(self, session: Session) -> None:
        """Mark a session as complete.

        The local claim is saved first. Otherwise, after a crash, this server would mistake its own session
        for a successor's.
        """
        claim = Claim(session, Claim.load(self.directory).inherited_ms)
        claim.save(self.directory)
        for storage in self.storages:
            storage.write(f"{GENERATIONS}/{session}{COMPLETE_SUFFIX}", b"%d" % claim.inherited_ms)

    def close(self) -> None:
        for storage in self.storages:
            storage.close()


def complete_sessions(storage: Storage) -> list[Session]:
    """The sessions that are marked as complete, the oldest first. Takes one request."""
    names = (
        name.removesuffix(COMPLETE_SUFFIX)
        for name in storage.names(GENERATIONS)
        if name.endswith(COMPLETE_SUFFIX)
    )
    return sorted(filter(None, map(Session.parse, names)))
