"""The real Litestream replicates busy files, with days shortened to seconds."""

import shutil
import sqlite3
import time
from contextlib import closing, contextmanager, suppress

import pytest

from tests.support.e2e.running import until
from tests.support.replica.storage import replica_settings
from veltrix.adapters.sqlite import SqliteVault
from veltrix.adapters.sqlite.litestream.manifest import read_manifest
from veltrix.adapters.sqlite.litestream.program import Litestream, ReplicatedFile
from veltrix.adapters.sqlite.litestream.replicator import Replicator
from veltrix.domain import limits
from veltrix.ops.restoring.download import download_latest

FILES = {"log.db": 50, "ledger.db": 50, "vault.db": limits.REPLICA_VAULT_WAL_PAGES}


@pytest.fixture
async def litestream(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", replica_settings(tmp_path)["PATH"])
    monkeypatch.setattr(limits, "REPLICA_SYNC_S", 0.1)
    await (await SqliteVault.open(tmp_path / "data/vault.db")).close()
    for name in ("log.db", "ledger.db"):
        with closing(sqlite3.connect(tmp_path / "data" / name)) as database:
            database.executescript("PRAGMA journal_mode = WAL; CREATE TABLE rows (content BLOB)")
    files = {
        name: ReplicatedFile(tmp_path / "data" / name, {"path": str(tmp_path / "replica" / name)}, pages)
        for name, pages in FILES.items()
    }
    return Litestream(files, retention_s=1)


@contextmanager
def replicating(litestream):
    replicator = Replicator(litestream, 0)
    replicator.start()
    try:
        yield replicator
    finally:
        replicator.stop()


def holders(directory, key):
    """Compression leaves most of a random key as it is."""
    found = []
    for file in directory.rglob("*"):
        with suppress(OSError):
            if not file.name.endswith("-shm") and key[8:24] in file.read_bytes():
                found.append(file)
    return found


def test_no_transaction_is_lost_at_a_checkpoint(litestream, tmp_path):
    """A writer that hardly pauses sees its WAL restart many times, and the replica has every row."""
    wal, salts, deadline_s = tmp_path / "data/log.db-wal", set(), time.monotonic() + 120
    with closing(sqlite3.connect(tmp_path / "data/log.db", isolation_level=None)) as log:
        log.execute("PRAGMA wal_autocheckpoint = 0")
        with replicating(litestream) as replicator:
            while len(salts) < 20:
                assert time.monotonic() < deadline_s, replicator.error
                log.execute("INSERT INTO rows VALUES (randomblob(3000))")
                with wal.open("rb") as header:
                    salts.add(header.read(24))
                time.sleep(0.002)
        download_latest(litestream, "log.db", tmp_path)
        with closing(sqlite3.connect(tmp_path / "log.db")) as restored:
            assert set(restored.execute("SELECT * FROM rows")) == set(log.execute("SELECT * FROM rows"))


async def test_a_destroyed_key_leaves_the_machine_and_the_replica(litestream, tmp_path, monkeypatch):
    """After the retention period no file has it, and other keys can still be restored."""
    monkeypatch.setattr(limits, "REPLICA_SNAPSHOT_S", 6.0)
    monkeypatch.setattr(limits, "REPLICA_COMPACTION_S", 0.1)
    vault = await SqliteVault.open(tmp_path / "data/vault.db")
    with replicating(litestream):
        (erased, secret), (_, kept) = await vault.reserve(2)
        await until(lambda: bool(holders(tmp_path / "replica", secret)), "the key in the replica")
        await vault.destroy([erased])
        await until(lambda: not holders(tmp_path, secret), "the end of the key")
    await vault.close()
    download_latest(litestream, "vault.db", tmp_path)
    assert kept in (tmp_path / "vault.db").read_bytes()


async def test_other_data_does_not_replace_a_replica(litestream, tmp_path):
    """Data that was never replicated needs an empty destination."""
    with replicating(litestream) as first:
        await until(lambda: first.synced_ms > 0, "the replica")
    with closing(sqlite3.connect(tmp_path / "data/log.db")) as log:
        log.execute("DROP TABLE replica_manifest")
    before = litestream.transactions("log.db")
    with replicating(litestream) as second:
        await until(lambda: "choose an empty destination" in second.error, "the refusal")
    assert (second.synced_ms, litestream.transactions("log.db")) == (0, before)


@pytest.mark.parametrize("is_replaced", [False, True])
async def test_an_unmounted_disk_is_reported_and_leaves_no_gap(
    litestream, tmp_path, monkeypatch, is_replaced
):
    """Also if another disk has taken its place meanwhile."""
    monkeypatch.setattr(limits, "REPLICA_RETRY_S", 0.1)
    replica = tmp_path / "replica"

    async def unmount(name):
        replica.rename(tmp_path / name)
        await until(lambda: "mount its disk" in replicator.error, "the error")
        with suppress(FileNotFoundError):  # the next mount hides what an upload has left
            replica.rename(tmp_path / f"below-{name}")

    async def replicate_a_row():
        with closing(sqlite3.connect(tmp_path / "data/log.db", isolation_level=None)) as log:
            log.execute("INSERT INTO rows VALUES (1)")
        now_ms = time.time() * 1000
        await until(lambda: replicator.synced_ms > now_ms, "the row")

    with replicating(litestream) as replicator:
        await replicate_a_row()
        await unmount("disk")
        if is_replaced:
            replica.mkdir()
            await replicate_a_row()
            await unmount("other")
        (tmp_path / "disk").rename(replica)
        await replicate_a_row()
    download_latest(litestream, "log.db", tmp_path)
    with closing(sqlite3.connect(tmp_path / "log.db")) as restored:
        assert len(restored.execute("SELECT * FROM rows").fetchall()) == 2 + is_replaced


async def test_an_incomplete_last_upload_is_left_out(litestream, tmp_path):
    """The state before it is restored."""
    with replicating(litestream) as replicator:
        await until(lambda: replicator.synced_ms > 0, "the replica")
    following = f"{litestream.transactions('log.db')[0] + 1:016x}"
    (tmp_path / f"replica/log.db/ltx/0/{following}-{following}.ltx").touch()
    download_latest(litestream, "log.db", tmp_path)
    assert read_manifest(tmp_path / "log.db") == read_manifest(tmp_path / "data/log.db")


async def test_a_snapshot_that_overtook_its_transactions_hides_no_later_write(litestream, tmp_path):
    """A kill has left the snapshot without them, so Litestream would use their numbers again."""
    path, replica = tmp_path / "data/log.db", tmp_path / "replica/log.db/ltx"
    tables = []

    def write():
        tables.append(f"t{len(tables)}")
        with closing(sqlite3.connect(path, timeout=60)) as log:
            log.execute(f"CREATE TABLE {tables[-1]} AS SELECT '{tables[-1]}'")

    async def replicate(writes):
        with replicating(litestream) as replicator:
            for _ in range(writes):
                write()
                now_ms = time.time() * 1000
                await until(lambda since_ms=now_ms: replicator.synced_ms > since_ms, "the write")
            await until(lambda: any(replica.glob("9/*.ltx")), "the snapshot")

    await replicate(3)
    shutil.rmtree(replica / "9")
    await replicate(1)
    for file in sorted(replica.glob("[012]/*.ltx"))[1:]:
        file.unlink()
    await replicate(8)
    download_latest(litestream, "log.db", tmp_path)
    with closing(sqlite3.connect(tmp_path / "log.db")) as restored:
        assert [restored.execute(f"SELECT * FROM {name}").fetchone()[0] for name in tables] == tables
