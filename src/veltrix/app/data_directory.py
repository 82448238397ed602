"""Checks that a data directory is complete and consistent, before anything opens and changes it.

The directory holds the log of commands, the ledger (the state computed from the log) and the vault of
encryption keys. Two marker files can block its use.

`restoring` exists until a restore succeeds. It names the backup, because an interrupted copy must be
completed from the same backup. After the copy, `veltrix restore` can resume from any state.

`veltrix move` writes `moved` just before the cluster becomes usable, so that the directory and the cluster
never both process commands.
"""

from __future__ import annotations

import shlex
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Final

import msgspec

import veltrix
from veltrix.adapters.master_key import create_master_key, derive, read_master_key
from veltrix.adapters.sqlite.durable_files import write_durably
from veltrix.config import Config
from veltrix.domain.credentials import Signer
from veltrix.ports.errors import Mismatch

if TYPE_CHECKING:
    from veltrix.adapters.sqlite import SqliteVault

RESTORING: Final = "restoring"
MOVED: Final = "moved"
REPLICA: Final = "replica"
_VERSION: Final = "version"
_KEY_SAVED: Final = "key-saved"
"""The name of the file that holds the fingerprint of the master key that was backed up."""


class Restoring(msgspec.Struct, frozen=True, omit_defaults=True):
    """The content of the marker file `restoring`."""

    backup: str = ""
    """The backup's directory, or `REPLICA`. Empty if the source is unknown, as after a restore by hand."""
    keys: str = ""
    """The directory of the backup's keys, if they are stored separately."""
    copied: bool = False
    """Whether all files have been copied."""
    at: str = ""
    """The point in time to restore from the replica."""
    erasures: tuple[bytes, ...] = ()
    """The log records of the erasures after `at`, if the marker of a begun restore holds them."""
    pause_sales: bool = False
    skip_after_ms: int | None = None
    suspend_access: bool = False
    undecided: tuple[tuple[int, int, int], ...] = ()
    """The partition, first offset and end of the commands to list (`undecided.py`)."""


class Moved(msgspec.Struct, frozen=True):
    """The file `moved`: the id of the cluster's log, and the command that completes the move."""

    log: str
    command: str
    complete: bool = False


@dataclass(frozen=True, slots=True)
class DataDirectory:
    """A data directory, and its master key, which may be elsewhere."""

    path: Path
    key_file: Path

    @classmethod
    def of(cls, config: Config) -> DataDirectory:
        """Return the data directory of a single-machine deployment."""
        return cls(config.data.directory, config.secrets.master_key_file)

    @property
    def log(self) -> Path:
        return self.path / "log.db"

    @property
    def vault(self) -> Path:
        return self.path / "vault.db"

    @property
    def later(self) -> Path:
        """The directory with a copy of the newest surviving databases, during a restore."""
        return self.path / "later"

    @property
    def marker(self) -> Path:
        """The path of the file that marks an unfinished restore."""
        return self.path / RESTORING

    @property
    def restoring(self) -> Restoring | None:
        """The unfinished restore, if there is one."""
        try:
            text = self.marker.read_bytes()
        except (FileNotFoundError, NotADirectoryError):
            return None
        return msgspec.json.decode(text, type=Restoring) if text.strip() else Restoring()

    def mark_restoring(self, state: Restoring) -> None:
        """Write the `restoring` marker."""
        write_durably(self.marker, msgspec.json.encode(state) if state != Restoring() else b"")

    @property
    def moved(self) -> Moved | None:
        """The content of the `moved` marker, or None if the data was not moved to a cluster."""
        try:
            return msgspec.json.decode((self.path / MOVED).read_bytes(), type=Moved)
        except (FileNotFoundError, NotADirectoryError):
            return None

    def mark_moved(self, moved: Moved) -> None:
        """Write the `moved` marker, which blocks further use of this directory."""
        write_durably(self.path / MOVED, msgspec.json.encode(moved))

    @property
    def version(self) -> str:
        """The version of Veltrix that last served or restored the data, or empty if it is not stored."""
        file = self.path / _VERSION
        return file.read_text("utf-8").strip() if file.exists() else ""

    def note_version(self) -> None:
        """Record that this version has used the data. An earlier version may be unable to read it now."""
        if self.version != veltrix.__version__:
            write_durably(self.path / _VERSION, f"{veltrix.__version__}\n".encode())

    def command(self, name: str, *arguments: str | Path) -> str:
        """Return a shell command for this directory that an operator can copy."""
        return shlex.join(["veltrix", name, *map(str, arguments), "--data", str(self.path)])

    def refuse_moved(self) -> None:
        """Raise `Mismatch` if a cluster has taken the data over."""
        if (moved := self.moved) is None:
            return
        if moved.complete:
            raise Mismatch(
                f"{self.path} was moved into a cluster, which has the data now: use that. If the cluster is "
                f"given up, with all that happened there, delete {self.path / MOVED} to use this copy again"
            )
        raise Mismatch(
            f"the move of {self.path} into a cluster was interrupted at its end; complete it: "
            f"{moved.command}. Only if that cluster is lost, delete {self.path / MOVED}"
        )

    def refuse_unusable(self) -> None:
        """Raise `Mismatch` with a remedy if the data was moved or only partly copied."""
        self.refuse_moved()
        self.refuse_half_copied()

    def refuse_half_copied(self) -> None:
        """Raise `Mismatch` with the command that completes the copy, if a backup is copied only in part."""
        state = self.restoring
        if state is None or state.copied:
            return
        if state.backup == REPLICA:
            time_option = ["--at", state.at] if state.at else []
            retry_command = self.command("restore", "--replica", *time_option)
            raise Mismatch(f"{self.path} has only a part of the replica; run: {retry_command}")
        if state.backup:
            keys = ["--keys", state.keys] if state.keys else []
            retry_command = self.command("restore", "--from", state.backup, *keys)
            raise Mismatch(f"{self.path} has only a part of the backup {state.backup}; run: {retry_command}")
        if lost := self._missing_files():
            raise Mismatch(
                f"a restore of {self.path} was interrupted: {_names_with_verb(lost)} missing. "
                "Repeat it with the same "
                f"backup: {self.command('restore')} --from BACKUP"
            )

    def refuse_incomplete(self) -> None:
        """Raise `Mismatch` with a remedy if the data was moved, partly restored or partly lost."""
        self.refuse_unusable()
        if self.restoring is not None:
            raise Mismatch(f"a restore of {self.path} is incomplete; run: {self.command('restore')}")
        self.refuse_lost_files()

    def refuse_lost_files(self, *, new_log: bool = False, new_keys: bool = False) -> None:
        """Raise `Mismatch` if existing data lacks its log, vault or master key, or the key is wrong.

        `new_log` and `new_keys` skip the checks of the files that the caller is about to replace.
        """
        lost = self._missing_files()
        if self.log in lost and not new_log:
            raise Mismatch(
                f"{self.log} is missing. Put it back from a backup; if it is lost, run: "
                f"{self.command('restore', '--new-log')}"
            )
        if new_keys:
            return
        if keys := [file for file in lost if file != self.log]:
            raise Mismatch(
                f"{_names_with_verb(keys)} missing: nobody could use links and tickets, or "
                "read names. Copy back what "
                "is missing from the latest backup; if it is lost, run: "
                f"{self.command('restore', '--new-keys')}"
            )
        self.refuse_wrong_key()

    @property
    def is_ledger_lost(self) -> bool:
        return self.log.is_file() and not (self.path / "ledger.db").is_file()

    def refuse_lost_ledger(self) -> None:
        """Raise `Mismatch` if the ledger is missing, for callers that do not rebuild it."""
        if self.is_ledger_lost:
            raise Mismatch(
                f"{self.path / 'ledger.db'} is missing. Put it back; if it is lost, rebuild it from the log: "
                f"{self.command('restore')}"
            )

    def refuse_wrong_key(self) -> None:
        """Raise `Mismatch` if the data was created with a different master key."""
        if self.vault.is_file() and not self._key_matches():
            raise Mismatch(
                f"{self.key_file} is not the master key of this data: no link or ticket would work. Copy "
                f"back the one that was backed up with {self.vault}; if it is lost, run: "
                f"{self.command('restore', '--new-keys')}"
            )

    def refuse_outdated(self) -> None:
        """Raise `Mismatch` with the repairing command, if a database is missing or older than the others."""
        from veltrix.adapters.sqlite.recovery.stamps import is_log_outdated, outdated_databases

        self.refuse_short_log()
        names = [self.log.name] if is_log_outdated(self.path) else outdated_databases(self.path)
        if names:
            raise Mismatch(
                f"{_names_with_verb([self.path / name for name in names])} missing, or older than the other "
                f"databases; run: {self.command('restore')}"
            )

    def refuse_short_log(self) -> None:
        """Raise `Mismatch` if the ledger has processed more commands than the log contains."""
        from veltrix.adapters.sqlite.recovery.reconciling import is_ledger_ahead

        if is_ledger_ahead(self.path):
            raise Mismatch(
                f"{self.log} is older than the ledger. Put a newer one back; if there is none, run: "
                f"{self.command('restore', '--new-log')}"
            )

    def is_key_saved(self) -> bool:
        """Return whether the master key was backed up or lives outside the directory, as a mounted secret."""
        fingerprint_file = self.path / _KEY_SAVED
        if not self.key_file.exists():
            return False
        return not self.key_file.is_relative_to(self.path) or (
            fingerprint_file.exists() and fingerprint_file.read_bytes() == self._key_fingerprint()
        )

    def note_key_saved(self) -> None:
        """Record that the current master key has been backed up."""
        write_durably(self.path / _KEY_SAVED, self._key_fingerprint())

    def master_key(self) -> bytes:
        """Return the master key, creating it for a new directory.

        Raises `Mismatch` if it is lost or wrong.
        """
        if self.key_file.exists():
            self.refuse_wrong_key()
            return read_master_key(self.key_file)
        self.refuse_unusable()
        self.refuse_lost_files()
        return create_master_key(self.key_file)

    async def remember_master_key(self, vault: SqliteVault) -> None:
        """Store the fingerprint of the current master key in the vault."""
        await vault.remember_master_key(self._key_fingerprint())

    def _key_matches(self) -> bool:
        from veltrix.adapters.sqlite.vault import master_key_fingerprint  # imported only if needed
        from veltrix.app.known_key import master_key_may_match

        fingerprint = master_key_fingerprint(self.vault)
        if fingerprint is None:
            return master_key_may_match(self.path, read_master_key(self.key_file))
        return fingerprint == self._key_fingerprint()

    def _key_fingerprint(self) -> bytes:
        return derive(read_master_key(self.key_file), "mark")

    def _missing_files(self) -> list[Path]:
        """Return the missing files that must have existed, because files created after them exist."""
        if not self.log.is_file() and not (self.path / "ledger.db").is_file():
            return [self.log] if self.restoring is not None else []
        return [file for file in (self.log, self.vault, self.key_file) if not file.exists()]


def _names_with_verb(files: list[Path]) -> str:
    return f"{' and '.join(map(str, files))} {'are' if len(files) > 1 else 'is'}"


def master_key_of(config: Config) -> bytes:
    """The deployment's master key."""
    if config.clustered:
        return read_master_key(config.secrets.master_key_file)
    return DataDirectory.of(config).master_key()


def signer_of(config: Config) -> Signer:
    """The signer of links, tokens and address hashes."""
    return Signer(derive(master_key_of(config), "links"))
