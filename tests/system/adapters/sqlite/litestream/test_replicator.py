"""Tests continuous backup of busy SQLite files to a directory, with the real Litestream and shortened
intervals.

Each run of Litestream is a session with its own folder, and the newest session owns the replica. A restore
starts a new generation, whose sessions supersede all earlier ones. Litestream keeps transactions in `ltx/0`
to `ltx/2`, and snapshots in `ltx/9`.
"""

import shutil
import sqlite3
import time
from contextlib import closing, nullcontext, suppress

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.e2e.running import until
from tests.support.replica.replicating import newest_session, replicating, wait_until_caught_up
from tests.support.replica.storage import replica_settings
from veltrix.adapters.sqlite import DocumentsFile, SqliteVault
from veltrix.adapters.sqlite.litestream.manifest import read_manifest
from veltrix.adapters.sqlite.litestream.program import ReplicatedFile
from veltrix.adapters.sqlite.litestream.replica import Replica
from veltrix.adapters.sqlite.litestream.retention import expire
from veltrix.adapters.sqlite.litestream.state import Claim
from veltrix.adapters.sqlite.litestream.storage import DirectoryStorage
from veltrix.app.replica.fencing import begin_generation
from veltrix.app.replica.setup import REPLICA_VAULT_WAL_PAGES
from veltrix.domain import limits
from veltrix.ops.restoring.download import download_latest
from veltrix.ports.errors import Unavailable

CHECKPOINT_PAGES_BY_FILE = {
    "log.db": 50,
    "ledger.db": 50,
    "documents.db": 50,
    "vault.db": REPLICA_VAULT_WAL_PAGES,
}


@pytest.fixture
async def replica(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", replica_settings(tmp_path)["PATH"])
    monkeypatch.setattr("veltrix.adapters.sqlite.litestream.replicator.REPLICA_RETRY_S", 0.1)
    monkeypatch.setattr(limits, "REPLICA_SYNC_S", 0.1)
    await (await SqliteVault.open(tmp_path / "data/vault.db")).close()
    await (await DocumentsFile.open(tmp_path / "data/documents.db")).close()
    for name in ("log.db", "ledger.db"):
        with closing(sqlite3.connect(tmp_path / "data" / name)) as database:
            database.executescript("PRAGMA journal_mode = WAL; CREATE TABLE rows (content BLOB)")
    return replica_in(tmp_path / "data")


def replica_in(directory):
    storage = DirectoryStorage(str(directory.with_name("replica")))
    files = {
        name: ReplicatedFile(directory / name, storage, pages)
        for name, pages in CHECKPOINT_PAGES_BY_FILE.items()
    }
    return Replica(files, retention_s=1)


def execute(replica, script, name="log.db"):
    with closing(sqlite3.connect(replica.directory / name, timeout=60)) as database:
        database.executescript(script)


def files_with_key(directory, key):
    """Find files that contain the middle of a random key, which survives compression."""
    matches = []
    for file in directory.rglob("*"):
        with suppress(OSError):
            if not file.name.endswith("-shm") and key[8:24] in file.read_bytes():
                matches.append(file)
    return matches


def test_no_transaction_is_lost_at_a_checkpoint(replica, tmp_path):
    """Each WAL restart changes the salt in the WAL header.

    The writer continues until it has seen 20 salts.
    """
    wal = tmp_path / "data/log.db-wal"
    salts = set()
    deadline_s = time.monotonic() + HANG_TIMEOUT_S
    with closing(sqlite3.connect(tmp_path / "data/log.db", isolation_level=None)) as log:
        log.execute("PRAGMA wal_autocheckpoint = 0")
        with replicating(replica) as replicator:
            while len(salts) < 20:
                assert time.monotonic() < deadline_s, replicator.status.error
                log.execute("INSERT INTO rows VALUES (randomblob(3000))")
                with wal.open("rb") as header:
                    salts.add(header.read(24))
                time.sleep(0.002)
        download_latest(newest_session(replica), "log.db", tmp_path)
        with closing(sqlite3.connect(tmp_path / "log.db")) as restored:
            assert set(restored.execute("SELECT * FROM rows")) == set(log.execute("SELECT * FROM rows"))


async def test_destroyed_key_is_in_no_local_or_replica_file_after_retention(replica, tmp_path, monkeypatch):
    monkeypatch.setattr(limits, "REPLICA_SNAPSHOT_S", 6.0)
    monkeypatch.setattr(limits, "REPLICA_COMPACTION_S", 0.1)
    for name in ("FIRST_TRIAL", "TRIAL_RETRY", "EXPIRY"):
        monkeypatch.setattr(limits, f"REPLICA_{name}_S", 2)
    vault = await SqliteVault.open(tmp_path / "data/vault.db")
    with replicating(replica):
        (erased_id, erased_key), (_, kept_key) = await vault.reserve(2)
        await until(lambda: bool(files_with_key(tmp_path / "replica", erased_key)), "the key in the replica")
        await vault.destroy([erased_id])
        await until(lambda: not files_with_key(tmp_path, erased_key), "the end of the key")
    await vault.close()
    download_latest(newest_session(replica), "vault.db", tmp_path)
    assert kept_key in (tmp_path / "vault.db").read_bytes()


async def test_other_data_does_not_replace_a_replica(replica, tmp_path):
    """A different installation is told to choose an empty destination, and does not count as superseded."""
    with replicating(replica) as first:
        await wait_until_caught_up(first)
    execute(replica, "CREATE TABLE identity AS SELECT 'another log'")
    (replica.directory / "generation.json").unlink()
    before = replica.sessions()
    with replicating(replica) as second:
        await until(lambda: "choose an empty destination" in second.status.error, "the refusal")
    assert (second.superseded, replica.sessions()) == (None, before)


@pytest.mark.parametrize("is_replaced", [False, True])
async def test_an_unmounted_disk_is_reported_and_leaves_no_gap(replica, tmp_path, is_replaced):
    disk = tmp_path / "replica"

    async def unmount(name):
        disk.rename(tmp_path / name)
        await until(lambda: "mount its disk" in replicator.status.error, "the error")
        with suppress(FileNotFoundError):  # the next mount hides what an upload has left
            disk.rename(tmp_path / f"below-{name}")

    async def replicate_a_row():
        with closing(sqlite3.connect(tmp_path / "data/log.db", isolation_level=None)) as log:
            log.execute("INSERT INTO rows VALUES (1)")
        now_ms = time.time() * 1000
        await until(lambda: replicator.status.synced_ms > now_ms, "the row")

    with replicating(replica) as replicator:
        await replicate_a_row()
        await unmount("disk")
        if is_replaced:
            disk.mkdir()
            await replicate_a_row()
            await unmount("other")
        (tmp_path / "disk").rename(disk)
        await replicate_a_row()
    download_latest(newest_session(replica), "log.db", tmp_path)
    with closing(sqlite3.connect(tmp_path / "log.db")) as restored:
        assert len(restored.execute("SELECT * FROM rows").fetchall()) == 2 + is_replaced


async def test_restore_ignores_an_incomplete_last_upload(replica, tmp_path):
    with replicating(replica) as replicator:
        await until(lambda: replicator.status.synced_ms > 0, "the replica")
    next_txid = f"{newest_session(replica).transactions('log.db')[0] + 1:016x}"
    (
        tmp_path / f"replica/generations/{replica.sessions()[-1]}/log.db/ltx/0/{next_txid}-{next_txid}.ltx"
    ).touch()
    download_latest(newest_session(replica), "log.db", tmp_path)
    assert read_manifest(tmp_path / "log.db") == read_manifest(tmp_path / "data/log.db")


async def test_a_snapshot_that_overtook_its_transactions_hides_no_later_write(replica, tmp_path):
    """A kill has left a snapshot without its transactions. The next session does not build on either."""
    for number in range(2):
        with replicating(replica) as replicator:
            await wait_until_caught_up(replicator)
            execute(replica, f"INSERT INTO rows VALUES ({number})")
            await until(lambda: any(tmp_path.glob("replica/**/log.db/ltx/9/*.ltx")), "the snapshot")
        for file in tmp_path.glob("replica/**/log.db/ltx/[012]/*.ltx") if number == 0 else ():
            file.unlink()
    download_latest(newest_session(replica), "log.db", tmp_path)
    with closing(sqlite3.connect(tmp_path / "log.db")) as restored:
        assert restored.execute("SELECT * FROM rows").fetchall() == [(0,), (1,)]


async def test_an_emptied_replica_is_copied_again_and_remembered(replica, tmp_path):
    """The loss is noticed although no data changes."""
    with replicating(replica) as replicator:
        await wait_until_caught_up(replicator)
        assert not replicator.status.emptied_ms
        (tmp_path / "replica/generations").rename(tmp_path / "deleted")
        await until(lambda: replicator.status.emptied_ms, replicator.status)
        await wait_until_caught_up(replicator)
    download_latest(newest_session(replica), "log.db", tmp_path)


async def test_only_the_owner_expires_old_sessions_and_deleted_files(replica, tmp_path):
    """Within the retention period everything stays. A file is copied once, for all sessions."""
    files, copies = replica.directory / "files", tmp_path / "replica/files"
    files.mkdir()
    for name in ("kept", "erased"):
        (files / name).write_text(name)
    copied_ns = set()
    for _ in range(2):
        with replicating(replica) as replicator:
            await wait_until_caught_up(replicator)
        copied_ns.add((copies / "kept").stat().st_mtime_ns)
    assert len(copied_ns) == 1
    (files / "erased").unlink()
    (tmp_path / "replica/log.db/ltx").mkdir(parents=True)  # as release 0.9.0 left it
    sessions = _, older, owner = replica.sessions()

    for replica.retention_s, running in ((3_600, owner), (0, older)):
        expire(replica, running)
        assert replica.sessions() == sessions
        assert (copies / "erased").exists()
    expire(replica, owner)

    assert (replica.sessions(), replica.storage.names("files")) == ([owner], ["kept"])
    assert sorted(replica.storage.names("generations")) == [str(owner), f"{owner}.complete"]
    download_latest(newest_session(replica), "log.db", tmp_path)


async def test_of_two_restored_copies_the_later_one_owns_the_replica(replica, tmp_path):
    """The earlier copy has never replicated, and must not take over when its machine returns.

    5 and 7 are arbitrary timestamps up to which each copy was restored.
    """
    with replicating(replica) as replicator:
        await wait_until_caught_up(replicator)
    earlier, later = (replica_in(shutil.copytree(replica.directory, tmp_path / name)) for name in "ab")
    begin_generation(earlier.directory, 5)
    await until(lambda: time.time() * 1000 > Claim.load(earlier.directory).session.generation + 1, "time")
    begin_generation(later.directory, 7)
    replica.require_owner(replica.sessions())
    with replicating(later) as replicator:
        await wait_until_caught_up(replicator)
    for outdated in (replica, earlier):
        with replicating(outdated) as replicator:
            replicator.first_round_done.wait(HANG_TIMEOUT_S)
        assert replicator.superseded.until_ms == 7
    assert replica.sessions()[-1] == Claim.load(later.directory).session


@pytest.mark.parametrize(("version", "is_accepted"), [("v0.5.25", True), ("0.5.10", False), ("0.6.0", False)])
def test_only_later_patch_releases_of_litestream_are_accepted(tmp_path, monkeypatch, version, is_accepted):
    (tmp_path / "litestream").write_text(f"#!/bin/sh\necho {version}")
    (tmp_path / "litestream").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    refusal = f"needs Litestream .* unsupported version {version}; .* veltrix setup"
    with nullcontext() if is_accepted else pytest.raises(Unavailable, match=refusal):
        replica_in(tmp_path / "data")
