"""Writes the folder of a release: what it offers first, and data that it stored, for later versions to open.

`make released NAME=0.7.0` runs this on the commit of the release; commit the folder that it makes below
tests/released. The data are made by using the platform (`filling`): an embedded one, and a cluster on
engines of its own.
"""

from __future__ import annotations

import asyncio
import io
import json
import lzma
import re
import sqlite3
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Iterable
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

from tests.support.filling.fill import fill
from tests.support.filling.outside import outside
from tests.support.filling.platform import Platform
from tests.support.filling.served import (
    Connect,
    config_of,
    moved_clock,
    run_in_cluster,
    served,
    spooled,
    to_fill,
)
from tests.support.moving.prepared import Cluster
from tests.support.paths import RELEASED
from tests.support.released.offered import offered
from tests.support.released.stored import DATABASES, answers_to
from tests.support.shared_engines import Engines, hosting
from veltrix.adapters.kafka import KafkaLog
from veltrix.app.engines import Kind, kafka_settings
from veltrix.lab.cluster.tools import Tools

PARTITIONS = 12
SERVICES = (Kind.PROCESSING, Kind.TICKER, Kind.NOTIFICATION, Kind.REGISTRATION)


def write_lines(path: Path, lines: Iterable[Any]) -> None:
    """Compressed JSON, a value a line."""
    text = "".join(json.dumps(line, ensure_ascii=False) + "\n" for line in lines)
    path.write_bytes(lzma.compress(text.encode(), preset=9))


async def write_answers(folder: Path, of: str, platform: Platform, connect: Connect, time_ms: int) -> None:
    """What can be read, and by whom."""
    about = {"time_ms": time_ms, "users": platform.users}
    (folder / f"{of}.json").write_text(json.dumps(about, indent=1) + "\n", encoding="utf-8")
    answers = await answers_to(connect, platform.users, platform.questions)
    lines = [{"who": who, "path": path, "answer": answer} for (who, path), answer in answers.items()]
    write_lines(folder / f"{of}-answers.jsonl.xz", lines)


async def write_embedded(folder: Path, directory: Path) -> None:
    """The data directory of `veltrix serve`, and what it answers."""
    async with to_fill(directory) as (platform, clock):
        await fill(platform)
        time_ms = clock.now_ms()
    config = config_of(directory)
    data = config.data.directory
    with (
        closing(sqlite3.connect(data / "log.db")) as log,
        closing(sqlite3.connect(data / "vault.db")) as vault,
    ):
        records = b" ".join(value for (value,) in log.execute("SELECT value FROM records"))
        used = [(f"key_{key.decode()}",) for key in re.findall(rb"\bkey_([0-9a-f]{32})\b", records)]
        vault.execute("CREATE TEMP TABLE used (id TEXT)")
        vault.executemany("INSERT INTO used VALUES (?)", used)
        vault.execute("DELETE FROM keys WHERE id NOT IN (SELECT id FROM used)")  # most are only a reserve
        vault.commit()
        vault.execute("VACUUM")
    with tarfile.open(folder / "embedded.tar.xz", "w:xz", preset=9) as archive:
        for file in sorted(data.iterdir()):
            if file.is_file() and file.stat().st_size:
                entry = tarfile.TarInfo(file.name)
                entry.size, entry.mode = file.stat().st_size, 0o600
                archive.addfile(entry, io.BytesIO(file.read_bytes()))
    async with moved_clock() as clock:
        clock.set(time_ms)
        async with served(config, decides=False) as connect:
            await write_answers(folder, "embedded", platform, connect, time_ms)


async def write_cluster(folder: Path, directory: Path, engines: Engines) -> None:
    """The databases and the log of a cluster, its master key, and what it answers."""
    async with outside() as others, moved_clock() as clock:
        engine = engines.kafka(), engines.postgres(), engines.etcd()
        cluster = await Cluster.make(directory / "cluster", *engine, PARTITIONS, others.settings)
        config = cluster.config
        try:
            keys = {name: await cluster.key(name, "admin", "write", "door") for name in ("acme", "beta")}
            async with run_in_cluster(config, *SERVICES) as connect:
                mails = partial(spooled, config)
                url = str(config.http.public_url)
                platform = Platform(connect, url, others.url, clock.later, mails, keys)
                await fill(platform)
            time_ms = clock.now_ms()
            await write_log(folder, cluster)
            for kind, setting in DATABASES.items():
                dump = dumped(cluster, getattr(config.postgres, setting))
                (folder / f"{kind}.sql.xz").write_bytes(lzma.compress(dump, preset=9))
            async with run_in_cluster(config, Kind.REGISTRATION) as connect:
                await write_answers(folder, "cluster", platform, connect, time_ms)
        finally:
            await cluster.drop()


async def write_log(folder: Path, cluster: Cluster) -> None:
    """The log, and the master key. Forgets the keys that no record uses, because most are only a reserve."""
    log = await KafkaLog.open(kafka_settings(cluster.config, "tests"), write=False)
    commands = []
    for partition in range(PARTITIONS):
        offset, end = await log.bounds(partition)
        while offset < end:
            for record in await log.read(partition, offset, 1_000, 5.0):
                fields = {"offset": record.offset, "append_ms": record.append_ms}
                more = {"trace": record.trace, "reply_to": record.reply_to}
                value = {"value": record.value.decode()}
                commands.append({"partition": partition} | fields | value | more)
                offset = record.offset + 1
    await log.close()
    write_lines(folder / "cluster-commands.jsonl.xz", commands)
    (folder / "cluster-master.key").write_bytes(cluster.config.secrets.master_key_file.read_bytes())
    used = set(re.findall(r"\bkey_([0-9a-f]{32})\b", json.dumps(commands)))
    await cluster.sql(f"DELETE FROM vault.keys WHERE id <> ALL ('{{{','.join(used)}}}')", vault=True)


def dumped(cluster: Cluster, database: str) -> bytes:
    """The statements that restore a database."""
    server = cluster.server
    command = [
        *(str(Tools.here().postgres("pg_dump")), "--inserts", "--rows-per-insert=1000", "--no-comments"),
        *("--host", server.host, "--port", str(server.port), "--username", server.superuser, database),
    ]
    text = subprocess.run(command, check=True, capture_output=True).stdout
    for_psql = (b"\\restrict", b"\\unrestrict")  # newer versions begin and end with them
    return b"".join(line for line in text.splitlines(keepends=True) if not line.startswith(for_psql))


def main(name: str) -> None:
    """Write all of it."""
    folder = RELEASED / name
    folder.mkdir()
    with tempfile.TemporaryDirectory() as directory, hosting() as engines:
        asyncio.run(write_embedded(folder, Path(directory)))
        asyncio.run(write_cluster(folder, Path(directory), engines))
    before = {
        line for file in folder.parent.glob("*/offered.txt") for line in file.read_text("utf-8").splitlines()
    }
    new = [line for line in offered() if line not in before]
    (folder / "offered.txt").write_text("\n".join([*new, ""]), encoding="utf-8")
    sys.stdout.write(f"{folder}: {sum(file.stat().st_size for file in folder.iterdir()):,} bytes\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
