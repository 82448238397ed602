"""The real Litestream and a real SFTP server, with uploads that end early."""

import asyncio
import sqlite3
import time
from contextlib import closing, contextmanager, suppress
from datetime import UTC, datetime, timedelta
from io import BytesIO
from urllib.parse import urlsplit

import pytest
from anyio.from_thread import start_blocking_portal

from tests.support.e2e.running import until
from tests.support.replica.damage import add_spare_page, damage_spare_page
from tests.support.replica.storage import an_s3_server
from veltrix.adapters.sqlite.litestream.manifest import LOG
from veltrix.adapters.sqlite.litestream.program import Litestream, ReplicatedFile, UploadFailed
from veltrix.adapters.sqlite.litestream.replicator import Replicator
from veltrix.adapters.sqlite.litestream.storage import sftp_client
from veltrix.adapters.sqlite.litestream.trial import TrialRestore
from veltrix.adapters.sqlite.litestream.uploads import SNAPSHOT
from veltrix.adapters.sqlite.litestream.wal_guard import WalGuard
from veltrix.domain import limits
from veltrix.ops.restoring.download import download_latest
from veltrix.ports.errors import Unavailable

LARGE = 1 << 20
YEARS_S = 1e9


class Network:
    """Relays to the server. Calls `fault` once, when a connection has sent a part of a large file."""

    def __init__(self, port):
        self.port, self.fault = port, None

    async def relay(self, reader, writer):
        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", self.port)
        await asyncio.gather(self._copy(reader, far_writer), self._copy(far_reader, writer))

    async def _copy(self, reader, writer):
        sent = 0
        with closing(writer), suppress(OSError):
            while chunk := await reader.read(1 << 16):
                sent += len(chunk) if self.fault else 0
                if self.fault and sent > LARGE // 4:
                    fault, self.fault, sent = self.fault, None, 0
                    fault()
                writer.write(chunk)
                await writer.drain()


def disconnect():
    raise ConnectionResetError


class Replica:
    """One database, and its directory on the server."""

    def __init__(self, directory, settings, network):
        self.log, self.settings, self.network = directory / "data" / LOG, settings, network
        self.litestream = Litestream({LOG: ReplicatedFile(self.log, settings, 50)}, retention_s=1)
        self.log.parent.mkdir()
        self._tables = 0
        self.write()

    def write(self, size=10):
        """Each write has its own pages, so no later upload makes up for a lost one."""
        self._tables += 1
        with closing(sqlite3.connect(self.log, timeout=60)) as log:
            log.execute("PRAGMA journal_mode = WAL")
            log.execute(f"CREATE TABLE t{self._tables} AS SELECT randomblob({size}) AS content")

    def uploads(self, *levels):
        return sorted(each for each in self.litestream.uploads(LOG) if not levels or each.level in levels)

    def has_complete(self, level):
        if not (uploads := self.uploads(level)):
            return False
        with sftp_client(self.settings) as client:
            return all(each.is_complete(client.open) for each in uploads)

    def read(self, upload):
        with sftp_client(self.settings) as client, client.open(upload.path) as file:
            return file.read()

    def put(self, upload, content):
        with sftp_client(self.settings) as client:
            with suppress(OSError):
                client.mkdir(f"ltx/{upload.level}")
            client.putfo(BytesIO(content), upload.path)

    def remove(self, uploads):
        with sftp_client(self.settings) as client:
            for upload in uploads:
                client.remove(upload.path)

    @contextmanager
    def replicating(self):
        replicator = Replicator(self.litestream, 0)
        replicator.start()
        try:
            yield replicator
        finally:
            replicator.stop()

    async def replicate_a_write(self, replicator):
        self.write()
        now_ms = time.time() * 1000
        await until(lambda: replicator.synced_ms > now_ms, "the write")

    async def run(self, *levels):
        """One session, until there is a snapshot and a file at each of `levels`."""
        with self.replicating() as replicator:
            await self.replicate_a_write(replicator)
            await until(lambda: all(map(self.has_complete, (SNAPSHOT, *levels))), "the files")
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


def accepts_uploads(settings):
    """SeaweedFS can refuse them in its first seconds."""
    with suppress(Unavailable), sftp_client(settings | {"url": settings["url"].rpartition("/")[0]}) as client:
        return client.putfo(BytesIO(bytes(LARGE)), "probe").st_size == LARGE


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """Has its own thread, because the tests block."""
    storage = an_s3_server(tmp_path_factory.mktemp("sftp"))
    with start_blocking_portal() as portal, portal.wrap_async_context_manager(storage) as running:
        network = Network(urlsplit(running.sftp_settings["VELTRIX_REPLICA_URL"]).port)
        relay = portal.call(asyncio.start_server, network.relay, "127.0.0.1", 0)
        yield running.sftp_settings, network, relay.sockets[0].getsockname()[1]
        portal.call(relay.close)


@pytest.fixture
async def replica(server, tmp_path, monkeypatch):
    """Snapshots and compactions happen only at a start, and only at levels without a file."""
    variables, network, port = server
    monkeypatch.setenv("PATH", variables["PATH"])
    monkeypatch.setattr(limits, "REPLICA_SYNC_S", 0.1)
    monkeypatch.setattr(limits, "REPLICA_RETRY_S", 0.1)
    monkeypatch.setattr(limits, "REPLICA_SNAPSHOT_S", YEARS_S)
    monkeypatch.setattr(limits, "REPLICA_COMPACTION_S", YEARS_S / 100)
    settings = {
        "url": f"sftp://tickets@127.0.0.1:{port}/buckets/replicas/{tmp_path.name}",
        "password": variables["VELTRIX_REPLICA_PASSWORD"],
        "host-key": f"127.0.0.1 {variables['VELTRIX_REPLICA_HOST_KEY']}",
        "key-path": "",
    }
    await until(lambda: accepts_uploads(settings), "the server")
    return Replica(tmp_path, settings, network)


async def test_a_wal_restart_breaks_a_running_snapshot(replica):
    """So the snapshot counts as pending from the start. If one fails anyway, the next start repeats it."""
    pending = []

    def restart_during_the_snapshot():
        if b"writeLTXFromDB" not in daemon._request("/debug/pprof/goroutine?debug=1", None, 60):
            replica.network.fault = restart_during_the_snapshot
            return
        pending.append(daemon.is_snapshot_pending(LOG))
        guard.restart(lambda: daemon.capture(replica.log, 60), truncate=True)

    def has_failed():
        try:
            daemon.require_running()
        except UploadFailed as error:
            return "write snapshot ltx: read page" in str(error)

    with closing(WalGuard(replica.log)) as guard:
        guard.start()
        replica.write(LARGE)
        with replica.litestream.daemon() as daemon:
            pending.append(daemon.is_snapshot_pending(LOG))
            replica.network.fault = restart_during_the_snapshot
            daemon.capture(replica.log, 60)
            await until(has_failed, "the failure")
    assert pending == [True, True]
    assert replica.uploads(SNAPSHOT)
    assert not replica.has_complete(SNAPSHOT)
    for _ in ("taken", "skipped"):
        with closing(WalGuard(replica.log)) as guard:
            guard.start()
            with replica.litestream.daemon() as daemon:
                daemon.upload(replica.log)
                await until(lambda: not daemon.is_snapshot_pending(LOG), "the snapshot's turn")
                assert replica.has_complete(SNAPSHOT)
    replica.check_restore()


async def test_a_lost_connection_leaves_no_gap(replica):
    """Left running, Litestream would continue after the incomplete file."""
    with replica.replicating() as replicator:
        await until(lambda: replica.has_complete(SNAPSHOT), "the snapshot")
        await replica.replicate_a_write(replicator)
        replica.network.fault = disconnect
        replica.write(LARGE)
        await replica.replicate_a_write(replicator)
    assert replica.network.fault is None
    assert replica.has_complete(0)
    replica.check_restore()


async def test_a_restore_skips_incomplete_files_and_a_start_removes_them(replica):
    """A kill has interrupted an upload at every level. The restore changes nothing on the server."""
    await replica.run()
    last, content = replica.uploads(0)[-1], replica.read(replica.uploads(SNAPSHOT)[0])
    replica.remove(replica.uploads(1, 2))
    for level, size in {1: 0, 2: 100, SNAPSHOT: len(content) - 1}.items():
        replica.put(last._replace(level=level, first=1), content[:size])
    replica.check_restore(at=datetime.now(UTC) + timedelta(seconds=1))
    replica.put(last._replace(first=last.last + 1, last=last.last + 1), content[:200])
    before = replica.uploads()
    replica.check_restore()
    assert replica.uploads() == before
    await replica.run(0, 1)
    replica.check_restore()


@pytest.mark.parametrize("level", [1, SNAPSHOT])
async def test_no_transaction_number_is_used_twice(replica, level):
    """A compaction or snapshot is all that is left of its transactions, because it overtook their upload."""
    await replica.run()
    replica.remove(replica.uploads(1, 2, SNAPSHOT))
    await replica.run(1)
    (kept,) = replica.uploads(level)
    replica.remove(set(replica.uploads()) - {kept})
    replica.put(kept._replace(level=0, first=kept.last), b"")
    await replica.run(0, 1)
    replica.check_restore()


async def test_only_a_whole_file_is_complete(replica):
    """Wherever it is cut."""
    await replica.run()
    for upload in replica.uploads(0, SNAPSHOT):
        content = replica.read(upload)
        for size in range(len(content) + 1):
            is_complete = upload._replace(size=size).is_complete(lambda _, whole=content: BytesIO(whole))
            assert is_complete == (size == len(content))


async def test_a_trial_restore_reports_a_gap_until_it_is_closed(replica, monkeypatch):
    """Although all uploads succeed."""
    for name in ("FIRST_TRIAL", "TRIAL", "TRIAL_RETRY"):
        monkeypatch.setattr(limits, f"REPLICA_{name}_S", 0.2)
    await replica.run()
    await replica.run(1)
    with replica.replicating() as replicator:
        await replica.replicate_a_write(replicator)
        needed = replica.uploads(0)[-1]
        await replica.replicate_a_write(replicator)
        content = replica.read(needed)
        replica.put(needed, content[:-1])
        await until(lambda: replicator.restore_error.startswith(LOG), "the report")
        replica.put(needed, content)
        await until(lambda: not replicator.restore_error, "the end of the report")


async def test_a_trial_restore_finds_a_damaged_page(replica):
    """It leaves no copy behind."""
    add_spare_page(replica.log)
    damage_spare_page(replica.log)
    await replica.run()
    trial = TrialRestore(replica.litestream, {LOG: replica.litestream.transactions(LOG)[0]})
    assert trial.run() == "log.db: its copy is damaged"
    assert list(replica.log.parent.rglob(LOG)) == [replica.log]


def test_another_host_key_is_refused(replica):
    """As by Litestream."""
    other = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 43
    with pytest.raises(Unavailable, match="host key"), sftp_client(replica.settings | {"host-key": other}):
        pass
