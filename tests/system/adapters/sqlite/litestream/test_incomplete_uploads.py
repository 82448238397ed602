"""Tests that SQLite replication survives interrupted uploads, with a real SFTP server (SeaweedFS).

A stored replica can have truncated files. Litestream uploads transactions at level 0, compacts
them into levels 1 and 2, and stores full copies at level `SNAPSHOT_LEVEL`. A session is one run of
Litestream, with its own folder. A trial restore is the replicator's periodic check of the replica.
"""

import asyncio
import sqlite3
from contextlib import closing, suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from urllib.parse import urlsplit

import pytest
from anyio.from_thread import start_blocking_portal

from tests.support.e2e.running import until
from tests.support.replica.damage import add_spare_page, damage_spare_page
from tests.support.replica.replicating import newest_session, replicating, wait_until_caught_up
from tests.support.replica.storage import replica_settings, running_s3_server
from veltrix.adapters.sqlite.litestream.incomplete_uploads import is_complete
from veltrix.adapters.sqlite.litestream.manifest import LOG, VAULT
from veltrix.adapters.sqlite.litestream.program import SNAPSHOT_LEVEL, Litestream, ReplicatedFile
from veltrix.adapters.sqlite.litestream.replica import Replica
from veltrix.adapters.sqlite.litestream.storage import DirectoryStorage, SftpStorage
from veltrix.adapters.sqlite.litestream.trial import run_trial_restore
from veltrix.domain import limits
from veltrix.ops.restoring.download import download_latest
from veltrix.ports.errors import Unavailable

LARGE_WRITE_BYTES = 1 << 20
NEVER_S = 1e9


class FaultyProxy:
    """Relays to the server. Calls `fault` once, when a connection has sent a part of a large file."""

    def __init__(self, port):
        self.port = port
        self.fault = None

    async def relay(self, reader, writer):
        server_reader, server_writer = await asyncio.open_connection("127.0.0.1", self.port)
        await asyncio.gather(self._copy(reader, server_writer), self._copy(server_reader, writer))

    async def _copy(self, reader, writer):
        sent = 0
        with closing(writer), suppress(OSError):
            while chunk := await reader.read(1 << 16):
                sent += len(chunk) if self.fault else 0
                if self.fault and sent > LARGE_WRITE_BYTES // 4:
                    fault, self.fault, sent = self.fault, None, 0
                    fault()
                writer.write(chunk)
                await writer.drain()


def disconnect():
    raise ConnectionResetError


class ReplicatedLog:
    """The local log database, with access to the files of its newest session on the server.

    `network` is the proxy in front of that server, with which tests interrupt an upload.
    """

    def __init__(self, directory, storage, network):
        self.log = directory / "data" / LOG
        self.storage = storage
        self.network = network
        files = {
            name: ReplicatedFile(self.log.with_name(name), storage, checkpoint_pages=50)
            for name in (LOG, VAULT, "documents.db")
        }
        self.replica = Replica(files, retention_s=NEVER_S)
        self.log.parent.mkdir()
        for file in files.values():
            with closing(sqlite3.connect(file.path)) as database:
                database.execute("PRAGMA journal_mode = WAL")
        self._tables = 0
        self.write()

    @property
    def litestream(self):
        return newest_session(self.replica)

    def write(self, size=10):
        """Write a new table, whose separate pages keep later uploads from masking a lost one."""
        self._tables += 1
        with closing(sqlite3.connect(self.log, timeout=60)) as log:
            log.execute("PRAGMA journal_mode = WAL")
            log.execute(f"CREATE TABLE t{self._tables} AS SELECT randomblob({size}) AS content")

    def uploads(self, *levels):
        """List the uploads at these compaction levels, including incomplete ones."""
        uploads = Litestream(self.litestream.files).uploads(LOG)
        return sorted(upload for upload in uploads if not levels or upload.level in levels)

    def has_complete(self, level):
        uploads = self.uploads(level)
        return bool(uploads) and all(is_complete(self.litestream.files[LOG], upload) for upload in uploads)

    def read(self, upload):
        return self.storage.read(self.litestream.files[LOG].path_of(upload))

    def put(self, upload, content):
        path = self.litestream.files[LOG].path_of(upload)
        self.storage.prepare(path.rpartition("/")[0], is_new=False)
        self.storage.write(path, content)

    def remove(self, uploads):
        for upload in uploads:
            self.storage.remove(self.litestream.files[LOG].path_of(upload))

    def replicating(self):
        return replicating(self.replica)

    async def replicate_a_write(self, replicator):
        self.write()
        await wait_until_caught_up(replicator)

    async def run(self, *levels):
        """Replicate until there is a snapshot and a file at each of `levels`."""
        with self.replicating() as replicator:
            await self.replicate_a_write(replicator)
            await until(lambda: all(map(self.has_complete, (SNAPSHOT_LEVEL, *levels))), "the files")
            await self.replicate_a_write(replicator)

    def check_restore(self, at=None):
        copy = self.log.parent.with_name(LOG)
        if at:
            self.litestream.restore(LOG, copy, at.isoformat())
        else:
            download_latest(self.litestream, LOG, copy.parent)
        with closing(sqlite3.connect(copy)) as restored, closing(sqlite3.connect(self.log)) as log:
            for number in range(1, self._tables + 1):
                query = f"SELECT * FROM t{number}"
                assert restored.execute(query).fetchall() == log.execute(query).fetchall()
        copy.unlink()


def accepts_uploads(storage):
    """Try an upload, because SeaweedFS can refuse uploads just after starting."""
    with suppress(Unavailable):
        storage.prepare("", is_new=True)
        storage.write("probe", bytes(LARGE_WRITE_BYTES))
        return True


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """Run the SFTP server and its proxy in a separate thread, because the tests block."""
    storage = running_s3_server(tmp_path_factory.mktemp("sftp"))
    with start_blocking_portal() as portal, portal.wrap_async_context_manager(storage) as running:
        network = FaultyProxy(urlsplit(running.sftp_settings["VELTRIX_REPLICA_URL"]).port)
        relay = portal.call(asyncio.start_server, network.relay, "127.0.0.1", 0)
        yield running.sftp_settings, network, relay.sockets[0].getsockname()[1]
        portal.call(relay.close)


@pytest.fixture
async def replica(server, tmp_path, monkeypatch):
    """Yield a `ReplicatedLog` whose snapshots and compactions run only at startup, for levels without a
    file.
    """
    variables, network, port = server
    monkeypatch.setenv("PATH", replica_settings(tmp_path)["PATH"])
    monkeypatch.setattr(limits, "REPLICA_SYNC_S", 0.1)
    monkeypatch.setattr("veltrix.adapters.sqlite.litestream.replicator.REPLICA_RETRY_S", 0.1)
    monkeypatch.setattr(limits, "REPLICA_SNAPSHOT_S", NEVER_S)
    monkeypatch.setattr(limits, "REPLICA_COMPACTION_S", NEVER_S / 100)
    login = {
        "password": variables["VELTRIX_REPLICA_PASSWORD"],
        "host-key": f"127.0.0.1 {variables['VELTRIX_REPLICA_HOST_KEY']}",
        "key-path": "",
    }
    url = f"sftp://tickets@127.0.0.1:{port}/buckets/replicas/{tmp_path.name}"
    with closing(SftpStorage(url, login)) as storage:
        await until(lambda: accepts_uploads(storage), "the server")
        yield ReplicatedLog(tmp_path, storage, network)


async def test_a_lost_connection_leaves_no_gap(replica):
    with replica.replicating() as replicator:
        await replica.replicate_a_write(replicator)
        await until(lambda: replica.has_complete(SNAPSHOT_LEVEL), "the snapshot")
        replica.network.fault = disconnect
        replica.write(LARGE_WRITE_BYTES)
        await replica.replicate_a_write(replicator)
    assert replica.network.fault is None
    assert replica.has_complete(0)
    replica.check_restore()


async def test_a_restore_skips_incomplete_files(replica):
    """A kill has interrupted an upload at every level. The restore changes nothing on the server."""
    await replica.run()
    last = replica.uploads(0)[-1]
    content = replica.read(replica.uploads(SNAPSHOT_LEVEL)[0])
    replica.remove(replica.uploads(1, 2))
    for level, size in {1: 0, 2: 100, SNAPSHOT_LEVEL: len(content) - 1}.items():
        replica.put(last._replace(level=level, first_txid=1), content[:size])
    replica.check_restore(at=datetime.now(UTC) + timedelta(seconds=1))
    replica.put(last._replace(first_txid=last.last_txid + 1, last_txid=last.last_txid + 1), content[:200])
    before = replica.uploads()
    replica.check_restore()
    assert replica.uploads() == before
    await replica.run(0)
    replica.check_restore()


async def test_file_truncated_at_any_length_is_incomplete(replica, tmp_path):
    await replica.run()
    for upload in replica.uploads(0, SNAPSHOT_LEVEL):
        content = replica.read(upload)
        copy = replace(replica.litestream.files[LOG], storage=DirectoryStorage(str(tmp_path)))
        path = tmp_path / copy.path_of(upload)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
        sizes = [size for size in range(len(content) + 1) if is_complete(copy, upload._replace(size=size))]
        assert sizes == [len(content)]


async def test_a_trial_restore_reports_a_gap_until_it_is_closed(replica, monkeypatch):
    for name in ("FIRST_TRIAL", "TRIAL", "TRIAL_RETRY", "EXPIRY"):
        monkeypatch.setattr(limits, f"REPLICA_{name}_S", 0.2)
    with replica.replicating() as replicator:
        await wait_until_caught_up(replicator)
        await until(
            lambda: replica.has_complete(SNAPSHOT_LEVEL) and replicator.status.restored_ms, "a first trial"
        )
        await replica.replicate_a_write(replicator)
        needed = replica.uploads(0)[-1]
        await replica.replicate_a_write(replicator)
        content = replica.read(needed)
        replica.put(needed, content[:-1])
        await until(lambda: replicator.status.restore_error.startswith(LOG), "the report")
        replica.put(needed, content)
        await until(lambda: not replicator.status.restore_error, "the end of the report")


async def test_trial_restore_finds_a_damaged_page_and_deletes_its_copy(replica):
    add_spare_page(replica.log)
    damage_spare_page(replica.log)
    await replica.run()
    error = run_trial_restore(replica.litestream, {LOG: replica.litestream.transactions(LOG)[0]})
    assert error == "log.db: its copy is damaged"
    assert list(replica.log.parent.rglob(LOG)) == [replica.log]


def test_veltrix_and_litestream_refuse_a_wrong_host_key(replica):
    other = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 43
    storage = SftpStorage(replica.storage.url, {"password": "unused", "key-path": "", "host-key": other})
    with pytest.raises(Unavailable, match="host key"):
        storage.names("")
    with pytest.raises(Unavailable, match="ssh-keyscan -t ecdsa"):
        Litestream({LOG: ReplicatedFile(replica.log, storage, checkpoint_pages=50)}).uploads(LOG)
