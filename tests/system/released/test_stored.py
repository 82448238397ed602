"""Tests that data stored by each earlier release opens, passes the audit and gives the recorded responses.

The recordings are of a single server ("embedded") and of a cluster. An incident is a recording made during an
outage, with mails still queued. While responses are compared, the clock is stopped at the recording's time
and no commands are processed (`decides=False`).
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Iterator
from itertools import islice
from pathlib import Path
from unittest.mock import AsyncMock, patch

import httpx
import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.conformance.on_postgres import execute
from tests.support.drand import drand_double
from tests.support.engines import PostgresServer
from tests.support.filling.incident import QUEUED_MAILS
from tests.support.filling.money import MERCHANT
from tests.support.filling.outside import SETTINGS, beacon_settings
from tests.support.filling.platform import Question, RemotePlatform
from tests.support.filling.provider import restored_provider
from tests.support.filling.served import (
    FULL_SCOPES,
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
from tests.support.paths import RELEASED
from tests.support.platform import EVENT, new_idempotency_key, order_body
from tests.support.released.questions import schema_violations
from tests.support.released.stored import (
    DATABASES,
    INCIDENTS,
    ORGANIZER,
    PREVIOUS_FIRST,
    PREVIOUS_RELEASE,
    RELEASES,
    Difference,
    ExpectedChange,
    Release,
    RequestKey,
    differences,
    fetch_responses,
    unexplained_differences,
)
from tests.support.released.write import PARTITIONS, write_embedded
from tests.support.released.write_incident import incident_settings
from veltrix.adapters.kafka import KafkaFeed, KafkaLog, inspect_topics
from veltrix.adapters.kafka.log_copy import LogCopy
from veltrix.adapters.postgres import PostgresNotices
from veltrix.adapters.postgres.roles import OWNER
from veltrix.app.data_directory import DataDirectory
from veltrix.app.engines import ServiceKind, kafka_settings
from veltrix.app.prepare import prepare
from veltrix.config import Config
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.ops.backup import back_up
from veltrix.ops.restoring.backup_copy import copy_backup
from veltrix.ops.restoring.restore import restore as complete_restore
from veltrix.ops.stores import audit
from veltrix.ports.errors import Mismatch
from veltrix.ports.log import Record

Headers = dict[str, str]
EXTERNAL_SETTINGS = SETTINGS.format(url="http://127.0.0.1:1", client="veltrix", secret="s3cret")


@pytest.fixture(scope="session")
def every(full: bool) -> int:
    """Without `--full`, only every Nth recorded request is repeated."""
    return 1 if full else 6


@pytest.fixture(params=PREVIOUS_FIRST, ids=lambda release: release.folder.name)
def release(request: pytest.FixtureRequest) -> Release:
    selected: Release = request.param
    return selected


@pytest.fixture
def embedded_settings(release: Release) -> Iterator[str]:
    """Settings for a fake drand beacon and a fake payment provider, in the embedded recording's state."""
    with restored_provider(release.provider_state("embedded")) as provider, drand_double() as beacon:
        yield EXTERNAL_SETTINGS + provider.settings + beacon_settings(beacon, release.beacon_key("embedded"))


@pytest.fixture
def cluster_settings(release: Release) -> Iterator[str]:
    """Settings for a fake drand beacon and a fake payment provider, in the cluster recording's state."""
    with restored_provider(release.provider_state("cluster")) as provider, drand_double() as beacon:
        yield EXTERNAL_SETTINGS + provider.settings + beacon_settings(beacon, release.beacon_key("cluster"))


async def run_audit(config: Config) -> int:
    """Assert that the audit passes, and return the number of commands."""
    report = await audit(config, lambda *_: None)
    assert report.passed, report.to_json()
    assert report.vault and report.vault.decrypted, report.vault
    return int(report.to_json()["commands"])


async def assert_can_register(organizer: httpx.AsyncClient) -> None:
    """Create and open a new event, and register for it."""
    created = await organizer.post("/v1/events", json=EVENT | {"slug": "made-today"})
    assert created.status_code == 201, created.text
    event = f"/v1/events/{created.json()['id']}"
    assert (await organizer.post(f"{event}/open")).status_code == 200
    key = {"idempotency-key": new_idempotency_key()}
    registered = await organizer.post(f"{event}/registrations", json=order_body(), headers=key)
    assert registered.status_code == 201, registered.text


def bearer(key: str) -> Headers:
    return {"authorization": f"Bearer {key}"}


async def assert_same_responses(
    release: Release, deployment: str, connect: ClientFactory, organizer: Headers, every: int
) -> None:
    """Repeat every Nth recorded request, and allow only the differences listed in CORRECTED."""
    recorded = dict(islice(release.answers(deployment).items(), 0, None, every))
    users = {ORGANIZER: organizer} | release.users(deployment)
    pages = {
        request: response for request, response in recorded.items() if not request.path.startswith("/v1/")
    }
    requests = [Question(*request, pages.get(request, [])) for request in recorded]
    today = await fetch_responses(connect, users, requests)
    unexplained = unexplained_differences(recorded, today)
    assert not unexplained, f"if these are corrections, add them to CORRECTED in stored.py:\n{unexplained}"
    assert schema_violations((await connect().get("/openapi.json")).json(), today) == set()


async def test_released_data_directory_reads_the_same_and_accepts_registrations(
    release: Release, embedded_settings: str, tmp_path: Path, every: int
):
    """All requests of the previous release are repeated, even without `--full`."""
    async with moved_clock() as clock:
        clock.stop(release.time_ms("embedded"))
        config = config_of(tmp_path, embedded_settings)
        release.unpack_embedded(config.data.directory)
        command_count = await run_audit(config)
        organizer = release.users("embedded").get(ORGANIZER)
        organizer = organizer or bearer(await new_key(config, ORGANIZER, FULL_SCOPES))
        async with served(config, decides=False) as connect:
            await assert_same_responses(
                release, "embedded", connect, organizer, 1 if release is PREVIOUS_RELEASE else every
            )
        clock.set(clock.now_ms())  # resume the stopped clock
        async with served(config) as connect:
            await assert_can_register(connect(**organizer))
        assert await run_audit(config) > command_count


@pytest.mark.alike(every=len(RELEASES) - 1)  # the previous and the oldest
async def test_released_data_is_backed_up_before_its_seal_and_restored(
    release: Release, embedded_settings: str, tmp_path: Path
):
    """This is the backup with which `veltrix setup` begins an update."""
    async with moved_clock() as clock:
        clock.set(release.time_ms("embedded"))
        (tmp_path / "new").mkdir()
        old, config = config_of(tmp_path, embedded_settings), config_of(tmp_path / "new", embedded_settings)
        release.unpack_embedded(old.data.directory)
        backup = await back_up(old, tmp_path / "backups", None, None, lambda *_: None)
        assert backup.audit.passed and backup.audit.awaiting_seal, backup.audit

        copy_backup(DataDirectory.of(config), backup.directory, None, lambda *_: None)
        report = await complete_restore(config, lambda *_: None)

        assert (report.reason, report.audit, report.undecided) == ("", "PASS", 0)
        organizer = bearer(await new_key(config, ORGANIZER, FULL_SCOPES))
        async with served(config) as connect:
            await assert_can_register(connect(**organizer))
        await run_audit(config)


@pytest.mark.parametrize("release", [Release(RELEASED / "0.7.0")], ids=["0.7.0"])
async def test_unreserved_refund_files_read_the_same_once_commands_are_decided(
    release: Release, embedded_settings: str, tmp_path: Path
):
    recorded = {
        request: response
        for request, response in release.answers("embedded").items()
        if "/refund-files/" in request.path and "CstmrCdtTrfInitn" in response
    }
    assert recorded
    async with moved_clock() as clock:
        clock.stop(release.time_ms("embedded"))
        config = config_of(tmp_path, embedded_settings)
        release.unpack_embedded(config.data.directory)
        users = {ORGANIZER: bearer(await new_key(config, ORGANIZER, FULL_SCOPES))} | release.users("embedded")
        async with served(config) as connect:
            await assert_can_register(connect(**users[ORGANIZER]))
            today = await fetch_responses(connect, users, [Question(*request) for request in recorded])
    assert list(differences(recorded, today)) == []


@pytest.mark.slow
async def test_test_payments_that_a_release_booked_as_real_are_reversed(tmp_path: Path):
    """Once Stripe reports the payments of 0.9.0 as tests, its journal has no online money left."""
    release = next(release for release in RELEASES if release.folder.name == "0.9.0")
    with restored_provider(release.provider_state("embedded")) as provider, drand_double() as beacon:
        provider.mode = "test"
        config = config_of(
            tmp_path,
            EXTERNAL_SETTINGS + provider.settings + beacon_settings(beacon, release.beacon_key("embedded")),
        )
        release.unpack_embedded(config.data.directory)
        async with moved_clock() as clock:
            clock.stop(release.time_ms("embedded"))
            key = bearer(await new_key(config, MERCHANT, FULL_SCOPES))

            async def online_minor(connect: ClientFactory) -> int:
                page = (await connect(**key).get("/v1/journal/payments?limit=200")).json()
                online = [item for item in page["items"] if item["source"] == "provider"]
                return sum(item["amount_minor"] for item in online)

            async with served(config, decides=False) as connect:
                assert await online_minor(connect) > 0
            clock.set(clock.now_ms() + 2 * 86_400_000)
            async with served(config) as connect, asyncio.timeout(HANG_TIMEOUT_S):
                while await online_minor(connect):  # noqa: ASYNC110 - requests have no event to wait for
                    await asyncio.sleep(2)
            await run_audit(config)


async def restore(cluster: Cluster, release: Release) -> None:
    """Load a release's databases and log into an empty cluster, and upgrade them."""
    postgres = cluster.config.postgres
    server = cluster.server
    databases = {kind: getattr(postgres, setting) for kind, setting in DATABASES.items()}
    for kind, name in databases.items():
        await execute(server, "postgres", f"DROP DATABASE {name} WITH (FORCE)")
        await execute(server, "postgres", f"CREATE DATABASE {name} OWNER {OWNER}")
        await execute(server, name, release.sql(kind))
    await prepare(cluster.config, {})
    copy = LogCopy(kafka_settings(cluster.config, "tests"))
    await copy.begin()
    for partition, records in release.commands().items():
        await copy.append(partition, records)
    await copy.end()
    topics = await inspect_topics(kafka_settings(cluster.config, "tests"))
    # Kafka and etcd are new, so store the new topic's id and reset each partition's ownership term.
    rebind_statement = (
        f"UPDATE ledger.partitions SET topic_id = '{topics.commands.topic_id}', epoch = 0, revision = 0"
    )
    await execute(server, databases["platform"], rebind_statement)
    master_key = cluster.config.secrets.master_key_file
    master_key.parent.mkdir(exist_ok=True)
    master_key.write_bytes((release.folder / "cluster-master.key").read_bytes())
    master_key.chmod(0o600)


@pytest.fixture
async def cluster(
    release: Release,
    cluster_settings: str,
    tmp_path: Path,
    kafka_broker: str,
    postgres_server: PostgresServer,
    etcd_server: str,
) -> AsyncIterator[Cluster]:
    """A cluster loaded with a release's data."""
    engines = kafka_broker, postgres_server, etcd_server
    restored = await Cluster.make(tmp_path / "cluster", *engines, PARTITIONS, cluster_settings)
    try:
        await restore(restored, release)
        yield restored
    finally:
        await restored.drop()


@pytest.mark.alike(every=len(RELEASES) - 1)  # the previous and the oldest
async def test_released_cluster_data_reads_the_same_and_accepts_registrations(
    release: Release, cluster: Cluster, every: int
):
    async with moved_clock() as clock:
        clock.stop(release.time_ms("cluster"))
        config = cluster.config
        command_count = await run_audit(config)
        organizer = release.users("cluster").get(ORGANIZER)
        organizer = organizer or bearer(await cluster.key(ORGANIZER, *FULL_SCOPES))
        async with run_in_cluster(config, ServiceKind.REGISTRATION) as connect:
            await assert_same_responses(release, "cluster", connect, organizer, every)
            clock.set(clock.now_ms())  # resume the stopped clock
            async with run_in_cluster(config, ServiceKind.PROCESSING, ServiceKind.TICKER):
                await assert_can_register(connect(**organizer))
        assert await run_audit(config) > command_count


@pytest.mark.parametrize("release", [Release(RELEASED / "0.3.0")], ids=["0.3.0"])
@pytest.mark.parametrize("was_answered", [False, True])
async def test_a_cluster_restore_decides_only_unanswered_commands_of_sealed_rules(
    release: Release, cluster: Cluster, was_answered: bool
):
    """The log has one command more than the ledger. A published fact shows that it was answered."""
    settings = kafka_settings(cluster.config, "tests")
    heads_query = "SELECT next_offset, next_seq FROM ledger.partitions WHERE partition = 0"
    [(offset, seq)] = await cluster.sql(heads_query)
    log = await KafkaLog.open(settings, generation=0)
    await log.append(0, Record(release.commands()[0][-1].value))
    await log.close()
    if was_answered:
        fact = NumberedFact(0, seq, offset, "", 0, "", Fact(FactKind.EVENT_CHANGED, "", ORGANIZER))
        feed = await KafkaFeed.open(settings, listen=False)
        await feed.publish(0, [fact], offset + 1)
        await feed.close()
        with pytest.raises(Mismatch, match="restore a newer backup of PostgreSQL"):
            await complete_restore(cluster.config, lambda *_: None)
        assert [tuple(row) for row in await cluster.sql(heads_query)] == [(offset, seq)]
    else:
        report = await complete_restore(cluster.config, lambda *_: None)
        assert (report.audit, [command.offset for command in report.undecided_commands]) == ("PASS", [offset])


@pytest.fixture(params=INCIDENTS, ids=lambda incident: incident.folder.parent.name)
async def incident(
    request: pytest.FixtureRequest, tmp_path: Path
) -> AsyncIterator[tuple[Release, str, MailServer]]:
    """Each recorded incident, its settings, and a mail server that works again."""
    async with serving(MailServer()) as mail_server:
        with restored_provider(request.param.provider_state("embedded")) as provider:
            yield request.param, incident_settings(tmp_path, provider, mail_server), mail_server


async def wait_for_queued_mails(mail_server: MailServer, clock: AdjustableClock) -> None:
    """Let time pass until everybody has the mails that waited during the incident."""

    async def have_arrived() -> bool:
        await clock.later(0.5)
        return (
            Counter(address for _, addresses, _, _ in mail_server.accepted for address in addresses)
            >= QUEUED_MAILS
        )

    await RemotePlatform.until(have_arrived)


@pytest.mark.alike
async def test_a_data_directory_opens_during_an_incident(incident, tmp_path: Path, every: int):
    """The audit passes, everything reads as it did, and queued notices and direct mails are sent."""
    recording, settings, mail_server = incident
    async with moved_clock() as clock:
        clock.stop(recording.time_ms("embedded"))
        config = config_of(tmp_path, settings)
        recording.unpack_embedded(config.data.directory)
        await run_audit(config)
        async with served(config, decides=False) as connect:
            await assert_same_responses(recording, "embedded", connect, {}, every)
        clock.set(clock.now_ms())  # resume the stopped clock
        async with served(config):
            await wait_for_queued_mails(mail_server, clock)


@pytest.mark.alike
async def test_a_cluster_opens_during_an_incident(
    incident, tmp_path: Path, kafka_broker: str, postgres_server: PostgresServer, etcd_server: str, every: int
):
    """The audit passes, everything reads as it did, and queued notices and direct mails are sent."""
    recording, settings, mail_server = incident
    engines = kafka_broker, postgres_server, etcd_server
    cluster = await Cluster.make(tmp_path / "cluster", *engines, PARTITIONS, settings)
    try:
        await restore(cluster, recording)
        async with moved_clock() as clock:
            clock.stop(recording.time_ms("cluster"))
            await run_audit(cluster.config)
            async with run_in_cluster(cluster.config, ServiceKind.REGISTRATION) as connect:
                await assert_same_responses(recording, "cluster", connect, {}, every)
            clock.set(clock.now_ms())  # resume the stopped clock
            # By PostgreSQL's own clock, the recorded mails would have expired.
            with patch.object(PostgresNotices, "now_ms", AsyncMock(side_effect=clock.now_ms)):
                async with run_in_cluster(cluster.config, ServiceKind.NOTIFICATION):
                    await wait_for_queued_mails(mail_server, clock)
    finally:
        await cluster.drop()


@pytest.mark.slow
async def test_this_version_can_be_recorded(tmp_path: Path):
    """Recording fails unless every current GET operation has an example with a successful response."""
    await write_embedded(tmp_path, tmp_path)
    assert Release(tmp_path).answers("embedded")


def test_comparison_reports_changed_values_and_rows_but_not_new_fields():
    row = {"id": "reg_1", "seats": [{"number": 1, "status": "held"}]}
    request = RequestKey("acme", "/v1/x")
    before = {request: [row, {"id": "reg_2"}]}
    changed = {"id": "reg_1", "seats": [{"number": 1, "status": "cancelled", "new": 1}]}
    assert unexplained_differences(before, {request: [changed, {"id": "reg_3"}]}).splitlines() == [
        "/v1/x [].seats[].status reg_1 1: was 'held' and is 'cancelled'",
        "/v1/x [] reg_2: was {'id': 'reg_2'} and is None",
        "/v1/x [] reg_3: was None and is {'id': 'reg_3'}",
    ]
    assert unexplained_differences(before, before) == ""


def test_a_correction_explains_only_what_it_names():
    """A correction matches by path, field, old value and new value, each of which is optional."""
    difference = Difference("/v1/events/evt_1", "seats[].paid", "reg_1", 5, 7)
    assert ExpectedChange("all").explains(difference)
    assert ExpectedChange(
        "some", path=r"/v1/events/\w+", field=r".*\.paid", before=5, today=lambda paid: paid > 5
    ).explains(difference)
    for other in ({"path": "/v1/events"}, {"field": "paid"}, {"before": 6}, {"today": lambda paid: paid > 7}):
        assert not ExpectedChange("another", **other).explains(difference)
