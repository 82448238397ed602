"""Configures the replica, a continuous Litestream backup of the SQLite files, and checks it at startup."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from veltrix.adapters.sqlite.litestream.manifest import LOG, VAULT
from veltrix.adapters.sqlite.litestream.program import ReplicatedFile
from veltrix.adapters.sqlite.litestream.replica import Replica
from veltrix.adapters.sqlite.litestream.storage import DirectoryStorage, S3Storage, SftpStorage, Storage
from veltrix.adapters.sqlite.recovery.stamps import SIDE_DATABASES
from veltrix.app.data_directory import DataDirectory
from veltrix.config import Config
from veltrix.config.replica import ReplicaDestination
from veltrix.ports.errors import Mismatch, PortError

_REPLICA_WAL_PAGES: Final = 4_000
REPLICA_VAULT_WAL_PAGES: Final = 2  # after any change, because the WAL has copies of destroyed keys

REPLICATED: Final = (VAULT, *SIDE_DATABASES, "ledger.db", LOG)
"""The replicated databases. The journal and the coordinator are rebuilt after a restore instead."""


def replica_of(config: Config) -> Replica:
    storage = _storage(config.replica)
    directory = config.data.directory
    files = {name: ReplicatedFile(directory / name, storage, _REPLICA_WAL_PAGES) for name in REPLICATED}
    if config.vault_replica.url:
        storage = _storage(config.vault_replica)
    files[VAULT] = ReplicatedFile(directory / VAULT, storage, REPLICA_VAULT_WAL_PAGES)
    return Replica(files, config.replica.retention_s)


def refuse_empty_machine(data: DataDirectory, replica: Replica) -> None:
    """Raise `Mismatch` if the data directory is empty but the replica has data that should be restored."""
    if not data.log.exists() and replica.sessions():
        raise Mismatch(
            f"{data.path} is empty, but replica.url has a replica; to continue with it, run: "
            f"{data.command('restore', '--replica')}"
        )


def checked_replica(config: Config) -> Replica:
    """Return the configured replica, after checking that this server may start with it.

    Raises `Superseded`, or `Mismatch` if the machine needs a restore or the master key is not saved.
    """
    replica = replica_of(config)
    data = DataDirectory.of(config)
    refuse_empty_machine(data, replica)
    with suppress(PortError):  # the replicator reports these errors, and sales continue
        # A session is one run of a replicating server. The sessions show whether another has taken over.
        replica.require_owner(replica.sessions())
    if not data.is_key_saved():
        raise Mismatch(
            "the replica is useless without the master key, which it does not contain; to save the key, run: "
            f"{data.command('vault', 'save-key')}"
        )
    return replica


def _storage(destination: ReplicaDestination) -> Storage:
    url = destination.url or ""
    password = destination.password.reveal() if destination.password else None
    if url.startswith("s3:"):
        return S3Storage(url, {"access-key-id": destination.access_key_id, "secret-access-key": password})
    if url.startswith("sftp:"):
        key_file = str(destination.ssh_key_file or "")
        return SftpStorage(
            url, {"password": password, "key-path": key_file, "host-key": destination.host_key}
        )
    return DirectoryStorage(url)
