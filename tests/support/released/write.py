"""Records a release for compatibility tests: its new public interface, stored data and API responses.

Run `make released NAME=0.7.0` on the release commit, and commit the new folder in tests/released. The
scenarios in `tests.support.filling` create sample data, on a single machine ("embedded") and on a cluster.
Then every GET operation is called. Later versions load the data, repeat the requests and compare the
responses.
"""

from __future__ import annotations

import asyncio
import io
import json
import lzma
import re
import shutil
import sqlite3
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import AsyncExitStack, closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from tests.support.drand import PUBLIC_KEY
from tests.support.filling.announcements import CLUB, create_announcement_samples, refresh_stored_tasks
from tests.support.filling.beacon_draw import finish_beacon_draw, open_beacon_draw
from tests.support.filling.changed_plans import change_plans
from tests.support.filling.course_term import teach_course
from tests.support.filling.court_season import run_court_season
from tests.support.filling.fill import fill
from tests.support.filling.followers import gather_followers
from tests.support.filling.guest_lists import change_guest_lists
from tests.support.filling.hybrid_series import create_hybrid_series
from tests.support.filling.mail_accounts import MICROSOFT_CUSTOMER, own_mail_accounts
from tests.support.filling.member_sales import sell_to_members
from tests.support.filling.money import MERCHANT, Merchant
from tests.support.filling.outside import ExternalServices, external_services
from tests.support.filling.overtaking import overtake_waitlist
from tests.support.filling.platform import RemotePlatform
from tests.support.filling.privacy_requests import handle_privacy_requests
from tests.support.filling.provider import Provider
from tests.support.filling.rooms import HOST, let_room
from tests.support.filling.served import (
    FULL_SCOPES,
    URL,
    AdjustableClock,
    ClientFactory,
    config_of,
    moved_clock,
    new_key,
    run_in_cluster,
    served,
    spooled,
)
from tests.support.filling.venues import fill_venues
from tests.support.moving.prepared import Cluster
from tests.support.paths import RELEASED, ROOT
from tests.support.released.offered import public_interface, released_interface
from tests.support.released.questions import (
    get_operations,
    is_refusal,
    listed_examples,
    questions_for,
    unanswered,
)
from tests.support.released.stored import DATABASES, Responses, fetch_responses
from tests.support.shared_engines import Engines, hosting
from veltrix.adapters.kafka import KafkaLog
from veltrix.adapters.sqlite.uploaded_files import FILES
from veltrix.app.engines import ServiceKind, kafka_settings
from veltrix.domain import limits
from veltrix.lab.cluster.tools import Tools

PARTITIONS = 12
ORGANIZERS = ("acme", "beta", MERCHANT, CLUB, MICROSOFT_CUSTOMER, HOST)
ADVANCE_SALE_MS = 32 * limits.DAY_MS
"""How long ago the first invoices were written: in an earlier month, whatever the day."""
SERVICES = (ServiceKind.PROCESSING, ServiceKind.TICKER, ServiceKind.NOTIFICATION, ServiceKind.REGISTRATION)


def write_lines(path: Path, lines: Iterable[Any]) -> None:
    """Write xz-compressed JSON Lines, without the checkout's path, which references to the manual contain."""
    text = "".join(json.dumps(line, ensure_ascii=False) + "\n" for line in lines)
    path.write_bytes(lzma.compress(text.replace(f"{ROOT}/docs/", "docs/").encode(), preset=9))


async def populate(
    platform: RemotePlatform, services: ExternalServices, provider: Provider, clock: AdjustableClock
) -> list[str]:
    """Populate a platform whose clock is `ADVANCE_SALE_MS` behind, and choose the requests to record.

    Leave the clock stopped, and return the paths of all GET operations.
    """
    merchant = Merchant(platform, provider, clock)
    await merchant.sell_in_advance()
    await clock.later(ADVANCE_SALE_MS / 1000)
    # `fill` moves the clock ahead of PostgreSQL's, which delays mails. Steps that wait for mail come first.
    await create_announcement_samples(platform)
    await handle_privacy_requests(platform)  # its erasure would delete the uploaded list of members
    await gather_followers(platform, await sell_to_members(platform))
    await let_room(platform)
    async with own_mail_accounts(platform, services.microsoft):
        draw = await open_beacon_draw(platform)  # a ticket lottery seeded by a public randomness beacon
        await change_guest_lists(platform)  # its erasure would delete the bank statement that `fill` uploads
        await fill(platform)
        await fill_venues(platform)
        await change_plans(platform)
        await create_hybrid_series(platform)
        await overtake_waitlist(platform)
        await run_court_season(platform)
        await teach_course(platform)
        await finish_beacon_draw(platform, draw)
        await merchant.sell()
        await merchant.leave_refund_requested()
    # An example is a set of parameter values, such as ids, with which to call GET operations.
    for payout in provider.payouts:
        platform.record_example(MERCHANT, payout=payout.id)
    for organizer in ORGANIZERS:
        platform.examples += [example async for example in listed_examples(platform, organizer)]
        await refresh_stored_tasks(platform, organizer)  # refreshes the organizer's stored to-do list
    operations = get_operations(await platform.api("", "GET", "/openapi.json"))
    # Plan requests ("questions") for each operation, with every example that fits its parameters.
    platform.recorded_requests += questions_for(operations, platform.examples)
    return list(operations)


def write_context(
    folder: Path, deployment: str, platform: RemotePlatform, provider: Provider, time_ms: int
) -> None:
    """Write what a replay needs: the time, the users, the beacon's key and the provider's state."""
    metadata = {"time_ms": time_ms, "users": platform.users, "beacon_key": PUBLIC_KEY}
    (folder / f"{deployment}.json").write_text(json.dumps(metadata, indent=1) + "\n", encoding="utf-8")
    write_lines(folder / f"{deployment}-provider.json.xz", [provider.state()])


async def write_responses(
    folder: Path, deployment: str, platform: RemotePlatform, connect: ClientFactory, operations: list[str]
) -> None:
    """Record all responses. Fail unless every operation has a successful one."""
    responses = await fetch_responses(connect, platform.users, platform.recorded_requests)
    missing = unanswered(operations, responses)
    assert not missing, f"no successful answer; add data or an example in tests/support/filling: {missing}"
    for request, response in responses.items():
        # Refusals such as 404 are worth recording, but rate limits (429) and server errors are not.
        assert not is_refusal(response) or response["status"] < 429, f"{request} failed: {response}"
    write_answers(folder, deployment, responses)


def write_answers(folder: Path, deployment: str, responses: Responses) -> None:
    lines = [{"who": who, "path": path, "answer": response} for (who, path), response in responses.items()]
    write_lines(folder / f"{deployment}-answers.jsonl.xz", lines)


async def write_embedded(folder: Path, directory: Path) -> None:
    """Record the data directory and responses of `veltrix serve`."""
    async with external_services() as services, moved_clock() as clock:
        with closing(Provider()) as provider:
            clock.set(clock.now_ms() - ADVANCE_SALE_MS)
            config = config_of(directory, services.settings + provider.settings)
            keys = {name: await new_key(config, name, FULL_SCOPES) for name in ORGANIZERS}
            async with served(config) as connect:
                read_sent_mails = partial(spooled, config)
                platform = RemotePlatform(connect, URL, services.url, clock.later, read_sent_mails, keys)
                operations = await populate(platform, services, provider, clock)
            write_context(folder, "embedded", platform, provider, clock.now_ms())
            write_data_directory(folder, config.data.directory)
            # Restart without command processing, so that the responses match the archived data.
            async with served(config, decides=False) as connect:
                await write_responses(folder, "embedded", platform, connect, operations)


def write_data_directory(folder: Path, data: Path) -> None:
    """Archive the data directory, without the encryption keys that no logged command uses."""
    with (
        closing(sqlite3.connect(data / "log.db")) as log,
        closing(sqlite3.connect(data / "vault.db")) as vault,
    ):
        records = b" ".join(value for (value,) in log.execute("SELECT value FROM records"))
        used = [(f"key_{key.decode()}",) for key in re.findall(rb"\bkey_([0-9a-f]{32})\b", records)]
        vault.execute("CREATE TEMP TABLE used (id TEXT)")
        vault.executemany("INSERT INTO used VALUES (?)", used)
        vault.execute("DELETE FROM keys WHERE id NOT IN (SELECT id FROM used)")  # most keys are spares
        vault.commit()
        vault.execute("VACUUM")
    with tarfile.open(folder / "embedded.tar.xz", "w:xz", preset=9) as archive:
        for file in sorted([*data.iterdir(), *data.glob(f"{FILES}/*")]):
            if file.is_file() and file.stat().st_size:
                entry = tarfile.TarInfo(file.relative_to(data).as_posix())
                entry.size, entry.mode = file.stat().st_size, 0o600
                archive.addfile(entry, io.BytesIO(file.read_bytes()))


async def write_cluster(folder: Path, directory: Path, engines: Engines) -> None:
    """Record the databases, log, master key and responses of a cluster."""
    async with external_services() as services, moved_clock() as clock, AsyncExitStack() as stack:
        provider = stack.enter_context(closing(Provider()))
        engine = engines.kafka(), engines.postgres(), engines.etcd()
        settings = services.settings + provider.settings
        cluster = await Cluster.make(directory / "cluster", *engine, PARTITIONS, settings)
        stack.push_async_callback(cluster.drop)
        config = cluster.config
        keys = {name: await cluster.key(name, *FULL_SCOPES) for name in ORGANIZERS}
        clock.set(clock.now_ms() - ADVANCE_SALE_MS)
        async with run_in_cluster(config, *SERVICES) as connect:
            url = str(config.http.public_url)
            platform = RemotePlatform(connect, url, services.url, clock.later, partial(spooled, config), keys)
            operations = await populate(platform, services, provider, clock)
        write_context(folder, "cluster", platform, provider, clock.now_ms())
        await write_stores(folder, cluster)
        async with run_in_cluster(config, ServiceKind.REGISTRATION) as connect:
            await write_responses(folder, "cluster", platform, connect, operations)


async def write_stores(folder: Path, cluster: Cluster) -> None:
    """Dump the log and both databases."""
    await write_log(folder, cluster)
    for kind, setting in DATABASES.items():
        dump = dump_database(cluster, getattr(cluster.config.postgres, setting))
        (folder / f"{kind}.sql.xz").write_bytes(lzma.compress(dump, preset=9))


async def write_log(folder: Path, cluster: Cluster) -> None:
    """Write the log and the master key, and delete the unused reserve keys from the vault."""
    log = await KafkaLog.open(kafka_settings(cluster.config, "tests"), write=False)
    commands = []
    for partition in range(PARTITIONS):
        offset, end = await log.bounds(partition)
        while offset < end:
            for record in await log.read(partition, offset, 1_000, 5.0):
                fields = {"offset": record.offset, "append_ms": record.append_ms}
                headers = {"trace": record.trace, "reply_to": record.reply_to}
                value = {"value": record.value.decode()}
                commands.append({"partition": partition} | fields | value | headers)
                offset = record.offset + 1
    await log.close()
    write_lines(folder / "cluster-commands.jsonl.xz", commands)
    (folder / "cluster-master.key").write_bytes(cluster.config.secrets.master_key_file.read_bytes())
    used = set(re.findall(r"\bkey_([0-9a-f]{32})\b", json.dumps(commands)))
    await cluster.sql(f"DELETE FROM vault.keys WHERE id <> ALL ('{{{','.join(used)}}}')", vault=True)


def dump_database(cluster: Cluster, database: str) -> bytes:
    server = cluster.server
    command = [
        *(
            str(Tools.from_environment().postgres("pg_dump")),
            "--inserts",
            "--rows-per-insert=1000",
            "--no-comments",
        ),
        *("--host", server.host, "--port", str(server.port), "--username", server.superuser, database),
    ]
    text = subprocess.run(command, check=True, capture_output=True).stdout
    for_psql = (b"\\restrict", b"\\unrestrict")  # newer versions begin and end with them
    return b"".join(line for line in text.splitlines(keepends=True) if not line.startswith(for_psql))


@contextmanager
def new_recording(folder: Path) -> Iterator[tuple[Path, Path]]:
    """Yield an output folder and a working directory. Only a complete recording reaches `folder`."""
    if folder.exists():
        raise SystemExit(f"{folder.relative_to(RELEASED)} is released, and its recording never changes.")
    with tempfile.TemporaryDirectory() as directory:
        unfinished = Path(directory) / "recording"
        unfinished.mkdir()
        yield unfinished, Path(directory)
        shutil.copytree(unfinished, folder)


def main(name: str) -> None:
    folder = RELEASED / name
    with new_recording(folder) as (unfinished, directory), hosting() as engines:
        asyncio.run(write_embedded(unfinished, directory))
        asyncio.run(write_cluster(unfinished, directory, engines))
    new = sorted(set(public_interface()) - released_interface())
    (folder / "offered.txt").write_text("\n".join([*new, ""]), encoding="utf-8")
    sys.stdout.write(f"{folder}: {sum(file.stat().st_size for file in folder.iterdir()):,} bytes\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
