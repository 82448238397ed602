"""Records a release's data after a restore and during outages, so that later versions can test upgrading from
it.

The scenario (`Incident`) runs on a single machine, and `veltrix move` then migrates the data to a cluster.
Both states are written to tests/released/NAME/incident.
"""

from __future__ import annotations

import asyncio
import shutil
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from pathlib import Path
from unittest.mock import patch

from tests.support.filling.announcements import refresh_stored_tasks
from tests.support.filling.incident import HISTORY_MS, Incident
from tests.support.filling.money import MERCHANT
from tests.support.filling.name_expiry import (
    OLDEST_ORDERS_MS,
    announce_expiry,
    sell_old_events,
    wait_for_erasure,
    without_notice,
)
from tests.support.filling.platform import RemotePlatform
from tests.support.filling.provider import Provider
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
)
from tests.support.moving.prepared import Cluster
from tests.support.notification.mail_server import MailServer, serving
from tests.support.observability.chat import Chat
from tests.support.paths import RELEASED
from tests.support.planning import CALIBRATION
from tests.support.released import write
from tests.support.released.questions import get_operations, listed_examples, questions_for
from tests.support.serving import served_app
from tests.support.shared_engines import Engines, hosting
from tests.support.site.wallet_settings import wallet_files
from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.adapters.sqlite import DocumentsFile
from veltrix.app.engines import ServiceKind
from veltrix.app.problems.announced import AnnouncedFile
from veltrix.domain import limits
from veltrix.features.messaging.message_barriers import MessageBarrierStore
from veltrix.features.planning.store import save_calibration

SETTINGS = """
[wallet]
apple_certificate_file = "{files}/pass.pem"
apple_key_file = "{files}/key.pem"
apple_push_url = "{url}"
updates = true
[smtp]
host = "127.0.0.1"
port = {port}
security = "none"
[notification]
sender = "Tickets <tickets@example.org>"
channel = "smtp"
"""


def incident_settings(directory: Path, provider: Provider, mail_server: MailServer) -> str:
    """Return TOML settings for wallet passes, the fake payment provider and the local mail server."""
    return provider.settings + SETTINGS.format(
        files=wallet_files(directory), url=provider.url, port=mail_server.port
    )


async def _veltrix(directory: Path, *arguments: str | Path) -> int:
    command = sys.executable, "-m", "veltrix", *arguments, "--config", directory / "veltrix.toml"
    return await (await asyncio.create_subprocess_exec(*command)).wait()


@asynccontextmanager
async def _served_until_alert(directory: Path, settings: str) -> AsyncIterator[ClientFactory]:
    """After the block, the platform runs until it has stored that the operator was alerted to a problem."""
    with (
        patch.multiple(limits, ALERT_INTERVAL_S=0.5, PROBLEM_CHECK_INTERVAL_S=0.5),
        patch.object(MessageBarrierStore, "remove"),  # a message leaves its barrier, as in a crash
    ):
        async with served_app(Chat()) as url:
            config = config_of(directory, f'{settings}[alerts]\nchat_url = "{url}"\n')

            async def is_announced() -> bool:
                return any((await AnnouncedFile(config.data.directory / "announced.json").load()).values())

            async with served(config) as connect:
                yield connect
                await RemotePlatform.until(is_announced)


def no_mails() -> dict[str, str]:
    return {}


async def _play(
    directory: Path, settings: str, provider: Provider, mail_server: MailServer, clock: AdjustableClock
) -> RemotePlatform:
    """Run the incident in `directory`, and return the platform client with its users and requests."""
    # Until the restore, mails are only written to files.
    spooling = settings.replace('channel = "smtp"', 'channel = "spool"')
    keys = {MERCHANT: await new_key(config_of(directory, spooling), MERCHANT, FULL_SCOPES)}
    # The history must end ten minutes ago, because `veltrix backup` and `restore` use the real clock.
    clock.set(clock.now_ms() - HISTORY_MS - 600_000)
    config = config_of(directory, spooling)
    # The oldest orders are placed first, because the log's time cannot go back.
    await clock.later(-OLDEST_ORDERS_MS / 1000)
    async with served(config) as connect:
        platform = RemotePlatform(connect, URL, "", clock.later, no_mails, keys=keys)
        await sell_old_events(platform, clock.now_ms())
    await clock.later(OLDEST_ORDERS_MS / 1000)
    async with served(config) as connect:
        incident = Incident(
            RemotePlatform(
                connect, public_url=URL, external_url="", later=clock.later, mails=no_mails, keys=keys
            ),
            provider,
            clock,
        )
        await announce_expiry(incident.platform, months=2)
        with patch.object(limits, "READER_PAGE_FACTS", 1):  # so that reactions store a backlog
            await incident.create_history()
    with without_notice():
        async with served(config) as connect:
            incident.platform.reconnect(connect)
            await wait_for_erasure(incident.platform)
            await incident.before_backup()
    clock.ahead_ms = 0
    assert await _veltrix(directory, "backup", directory / "backups") == 0
    async with served(config) as connect:
        incident.platform.reconnect(connect)
        await incident.after_backup()
    # Lose everything that happened after the backup.
    shutil.rmtree(config.data.directory)
    await _veltrix(directory, "restore", "--suspend-access", "--from", *(directory / "backups").iterdir())
    keys |= {"suspended": keys[MERCHANT], MERCHANT: await new_key(config, MERCHANT, FULL_SCOPES)}
    # Store a server benchmark (calibration), so that the recording contains one.
    documents = SqlDocuments(await DocumentsFile.open(config.data.directory / "documents.db"))
    await save_calibration(documents, CALIBRATION)
    await documents.close()
    async with _served_until_alert(directory, settings) as connect:
        platform = incident.platform
        platform.reconnect(connect)
        await announce_expiry(platform, months=1)
        await incident.after_restore(mail_server)
        platform.examples += [example async for example in listed_examples(platform, MERCHANT)]
        await refresh_stored_tasks(platform, MERCHANT)
        operations = get_operations(await platform.api("", "GET", "/openapi.json"))
    del operations["/v1/events/{event}/plan"]  # later versions ignore this benchmark
    # Add the GET requests whose responses later versions must reproduce.
    platform.recorded_requests += questions_for(operations, platform.examples)
    return platform


async def write_incident(folder: Path, directory: Path, engines: Engines) -> None:
    """Run the incident in `directory`, and save the databases and API responses to `folder`."""
    async with serving(MailServer()) as mail_server, moved_clock() as clock:
        with closing(Provider()) as provider:
            settings = incident_settings(directory, provider, mail_server)
            platform = await _play(directory, settings, provider, mail_server, clock)
            config = config_of(directory, settings)
            for deployment in ("embedded", "cluster"):
                write.write_context(folder, deployment, platform, provider, clock.now_ms())
            write.write_data_directory(folder, config.data.directory)
            shutil.copytree(config.data.directory, directory / "moved")
            async with served(config, decides=False) as connect:
                await write.write_responses(folder, "embedded", platform, connect, operations=[])
            engine = engines.kafka(), engines.postgres(), engines.etcd()
            cluster = await Cluster.make(directory / "cluster", *engine, write.PARTITIONS, settings)
            try:
                code, *output = await cluster.veltrix("move", "--data", str(directory / "moved"))
                assert code == 0, output
                await write.write_stores(folder, cluster)
                async with run_in_cluster(cluster.config, ServiceKind.REGISTRATION) as connect:
                    await write.write_responses(folder, "cluster", platform, connect, operations=[])
            finally:
                await cluster.drop()


def main(name: str) -> None:
    with write.new_recording(RELEASED / name / "incident") as (folder, directory), hosting() as engines:
        asyncio.run(write_incident(folder, directory, engines))


if __name__ == "__main__":
    main(*sys.argv[1:])
