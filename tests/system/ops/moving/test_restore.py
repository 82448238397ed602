"""Tests the recovery of a real cluster whose PostgreSQL, Kafka or etcd was lost or reset to an older state.

Kafka holds the log of commands, in two partitions. PostgreSQL holds the ledger (decisions and facts) and the
vault (keys for personal data). etcd grants partitions to processes with a term, an (epoch, revision) pair
that must never decrease. If these stores disagree, the cluster must refuse to work and suggest a command that
repairs it.
"""

from __future__ import annotations

import asyncio
import json
import subprocess
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, aclosing, asynccontextmanager
from datetime import UTC, datetime
from typing import Any

import asyncpg
import httpx
import pytest
from confluent_kafka.admin import AdminClient

from tests.support.access_kinds import Site, session
from tests.support.clock import HANG_TIMEOUT_S
from tests.support.cluster.running import open_event, register
from tests.support.domain.partition import ORGANIZER, event_spec
from tests.support.engines import answers_http, directory_for, free_port, running
from tests.support.moving.prepared import Cluster
from veltrix.adapters.etcd import EtcdClient, EtcdClusterSettings, EtcdCoordinator
from veltrix.adapters.etcd.client import delete, put
from veltrix.adapters.etcd.epoch import raise_epoch
from veltrix.adapters.kafka import KafkaFeed
from veltrix.adapters.memory import MemoryReplies
from veltrix.adapters.postgres import PostgresLedger, PostgresNotices, PostgresVault
from veltrix.adapters.system import SystemClock
from veltrix.app.engines import kafka_settings, open_etcd, open_log, open_postgres
from veltrix.app.erasure_check import require_erased_keys_destroyed
from veltrix.app.log_check import LogCheck
from veltrix.app.prepare import prepare
from veltrix.app.saved_settings import SavedSettings
from veltrix.domain.commands import Actor, Command, CreateEvent, Envelope, ErasePerson, OpenEvent, Register
from veltrix.domain.identifiers import command_id, first_offset
from veltrix.domain.limits import BASE_RULES
from veltrix.domain.orders.registration import EncryptedPayload
from veltrix.domain.values import replace
from veltrix.formats.encoding.encryption import Person, encrypt_person
from veltrix.formats.encoding.wire import encode_command
from veltrix.lab.cluster import etcd as etcd_engine
from veltrix.lab.cluster.tools import Tools
from veltrix.observability.metrics import NullMetrics
from veltrix.ops.restoring.restore import adopt_log, resolve_held_notices, restore
from veltrix.ports.errors import Mismatch
from veltrix.ports.log import Log, Record
from veltrix.ports.notification.notices import Notice, PlannedNotices
from veltrix.ports.settings import SettingsDocument
from veltrix.services.processing.service import ProcessingService


def _ignore_progress(title: str, done: int, total: int) -> None:
    """Discard a progress report."""


class EngineClients:
    """Direct connections to a cluster's log, ledger, vault and etcd, with the services' database roles."""

    def __init__(self, cluster: Cluster, etcd: EtcdClient, log: Log, stack: AsyncExitStack) -> None:
        self.cluster = cluster
        self.etcd = etcd
        self.log = log
        self.stack = stack
        self.command_count = 0
        self.last_offset = -1

    async def ledger(self, role: str = "veltrix_processing") -> PostgresLedger:
        return PostgresLedger(await open_postgres(self.cluster.config, "test", role, self.stack))

    async def vault(self, role: str) -> PostgresVault:
        return PostgresVault(await open_postgres(self.cluster.config, "test", role, self.stack, vault=True))

    async def append_command(self, body: Command, event: str = "", name: str = "") -> int:
        """Append a command to partition 0; returns its offset."""
        envelope_id = command_id([name or f"{id(self)}/{self.command_count}", str(self.command_count)])
        self.command_count += 1
        now_ms = SystemClock().now_ms()
        envelope = Envelope(envelope_id, ORGANIZER, event, body, Actor.ORGANIZER, now_ms, "f")
        if isinstance(body, Register):
            keys = await (await self.vault("veltrix_registration")).keys([key_id := body.payload.key_id])
            payload = encrypt_person(
                Person(body.person, "", "en"),
                key=keys[key_id],
                nonce=bytes(12),
                event=event,
                command=envelope_id,
                key_id=key_id,
                form_version=1,
            )
            envelope = replace(envelope, body=replace(body, payload=payload))
        self.last_offset = (await self.log.append(0, Record(encode_command(envelope)))).offset
        return self.last_offset

    async def register(self, event: str, person: str) -> str:
        """Append a registration, and return the id of the key that encrypts its personal data."""
        vault = await self.vault("veltrix_registration")
        ((key_id, _),) = await vault.reserve(1)
        await self.append_command(
            Register(
                person,
                EncryptedPayload(key_id, "", form_version=1, sealed=b"sealed"),
                ("std",),
                form_version=1,
            ),
            event,
        )
        return key_id

    async def process_log(self) -> dict[int, str]:
        """Process until everything is published or a partition stops.

        Return the failure reasons by partition.
        """
        ledger = await self.ledger()
        async with AsyncExitStack() as stack:
            feed = await KafkaFeed.open(kafka_settings(self.cluster.config, "test"), listen=False)
            stack.push_async_callback(feed.close)
            coordinator = await EtcdCoordinator.open(self.etcd, group="processing")
            stack.push_async_callback(coordinator.close)
            service = ProcessingService(
                self.log, ledger, feed, MemoryReplies(), await self.vault("veltrix_processing"), coordinator,
                SystemClock(), NullMetrics(), ticks=False,
            )  # fmt: skip
            await service.start()
            try:
                async with asyncio.timeout(HANG_TIMEOUT_S):
                    while not service.failed and not await self._is_caught_up(ledger):  # noqa: ASYNC110 - no signal
                        await asyncio.sleep(0.05)
                return dict(service.failed)
            finally:
                await service.stop()

    async def _is_caught_up(self, ledger: PostgresLedger) -> bool:
        for partition in range(self.log.identity.partitions):
            head = await ledger.head(partition)
            _, end = await self.log.bounds(partition)
            if partition == 0:
                end = max(end, self.last_offset + 1)  # cached bounds may lack the last command
            if head is None or head.next_offset < end or head.relayed_seq < head.next_seq - 1:
                return False
        return True

    async def create_event(self, name: str) -> str:
        """Create an event, append the command that opens it, and return its id."""
        ((hash_key, _),) = await (await self.vault("veltrix_registration")).reserve(1)
        await self.append_command(CreateEvent(event_spec(), hash_key), name=name)
        assert await self.process_log() == {}
        (row,) = await self.cluster.sql("SELECT id FROM ledger.events")
        await self.append_command(OpenEvent(), str(row[0]))
        return str(row[0])


@asynccontextmanager
async def connect_engines(cluster: Cluster) -> AsyncIterator[EngineClients]:
    async with AsyncExitStack() as stack:
        etcd = await open_etcd(cluster.config, stack)
        postgres = await open_postgres(cluster.config, "test", "veltrix_processing", stack)
        log, _ = await open_log(cluster.config, "test", postgres, stack)
        yield EngineClients(cluster, etcd, log, stack)


async def _execute_as_superuser(cluster: Cluster, *statements: str) -> None:
    connection = await asyncpg.connect(
        host=cluster.server.host, port=cluster.server.port, user=cluster.server.superuser, database="postgres"
    )
    try:
        for statement in statements:
            await connection.execute(statement)
    finally:
        await connection.close()


async def _copy_database(cluster: Cluster, source: str, target: str) -> None:
    """Replace `target` with a copy of `source`, to simulate a backup or a restore."""
    await _execute_as_superuser(
        cluster,
        f"DROP DATABASE IF EXISTS {target} WITH (FORCE)",
        f"CREATE DATABASE {target} TEMPLATE {source} OWNER veltrix_owner",
    )


async def _delete_topics(broker: str, *topics: str) -> None:
    admin = AdminClient({"bootstrap.servers": broker})
    await asyncio.gather(*map(asyncio.wrap_future, admin.delete_topics(list(topics)).values()))
    async with asyncio.timeout(HANG_TIMEOUT_S):
        while admin.list_topics(timeout=10).topics.keys() & topics:  # noqa: ASYNC110 - Kafka gives no signal
            await asyncio.sleep(0.1)


async def _empty_etcd(etcd: EtcdClient) -> None:
    listing = await etcd.run(etcd.list, etcd.prefix)
    await etcd.run(etcd.txn, [], [delete(entry.key) for entry in listing.entries])


@asynccontextmanager
async def _serving(cluster: Cluster, key: str) -> AsyncIterator[tuple[str, httpx.AsyncClient]]:
    """Runs the services. Yields registration's URL and an organizer's client."""
    *_, url = [await cluster.run(kind) for kind in ("processing", "ticker", "registration")]
    headers = {"authorization": f"Bearer {key}", "prefer": "wait=20"}
    async with httpx.AsyncClient(
        base_url=url, headers=headers, trust_env=False, timeout=HANG_TIMEOUT_S
    ) as client:
        yield url, client
    await cluster.stop()


async def _until_listed(client: httpx.AsyncClient, path: str, text: str, *, listed: bool = True) -> None:
    async with asyncio.timeout(HANG_TIMEOUT_S):
        while (text in (await client.get(path)).raise_for_status().text) != listed:  # noqa: ASYNC110 - no signal
            await asyncio.sleep(0.1)


async def _rows(cluster: Cluster, vault: bool = False) -> list[tuple[object, ...]]:
    """Return the ledger's facts, or the vault's key ids if `vault` is true."""
    query = "SELECT id FROM vault.keys ORDER BY id" if vault else "SELECT * FROM ledger.facts ORDER BY 1, 2"
    return await cluster.sql(query, vault=vault)


async def test_restore_replays_the_decisions_that_an_older_ledger_lacks(cluster: Cluster) -> None:
    """Intake and processing stop because the facts of Berta's and Carla's orders are missing from the ledger.

    `veltrix restore` reproduces both facts exactly, and holds back their mails, which may have been sent.
    """
    database = cluster.config.postgres.database
    async with connect_engines(cluster) as clients:
        event = await clients.create_event("a")
        await clients.register(event, "anna")
        assert await clients.process_log() == {}
    await _copy_database(cluster, database, f"{database}_backup")
    async with connect_engines(cluster) as clients:
        for person in ("berta", "carla"):
            await clients.register(event, person)
        assert await clients.process_log() == {}
        facts = await _rows(cluster)
    await _copy_database(cluster, f"{database}_backup", database)
    await prepare(cluster.config, {})
    assert len(await _rows(cluster)) == len(facts) - 2
    async with connect_engines(cluster) as clients:
        assert "veltrix restore" in (await clients.process_log())[0]
        feed = await KafkaFeed.open(kafka_settings(cluster.config, "test"), listen=False)
        clients.stack.push_async_callback(feed.close)
        intake = LogCheck(clients.log, await clients.ledger("veltrix_registration"), feed)
        await intake.check()
        assert "veltrix restore" in intake.halted[0]
    report = await restore(cluster.config, _ignore_progress)
    assert (report.passed, report.audit, report.decided) == (True, "PASS", {0: 2, 1: 0}), report
    assert report.compared == 2
    restored = await _rows(cluster)
    assert [row for row in restored if row in facts] == facts, "every original fact must be reproduced"
    async with connect_engines(cluster) as clients:
        postgres = await open_postgres(cluster.config, "test", "veltrix_notification", clients.stack)
        notices = PostgresNotices(postgres)
        last_seq = len(facts)
        pending_notices = [
            Notice(
                id=f"ntc_{seq}",
                organizer="o",
                event=event,
                partition=0,
                seq=seq,
                kind="k",
                registration="r",
                recipient=f"p{seq}",
                channel="email",
                key_id="key",
                created_ms=1,
                trace="",
            )
            for seq in (last_seq, last_seq + 1)
        ]
        await notices.record(
            partition=0, after_seq=0, upto_seq=last_seq + 1, planned=PlannedNotices(pending_notices)
        )
        assert [
            claim.notice.seq for claim in await notices.claim(now_ms=10**15, limit=9, lease_ms=1_000)
        ] == [last_seq + 1]
        assert await clients.process_log() == {}
    assert await resolve_held_notices(cluster.config, send=None) == 1
    assert await resolve_held_notices(cluster.config, send=True) == 1
    await _execute_as_superuser(cluster, f"DROP DATABASE {database}_backup")


async def test_vault_with_erased_keys_is_refused_until_restore_destroys_them_again(cluster: Cluster) -> None:
    vault_database = cluster.config.postgres.vault_database
    async with connect_engines(cluster) as clients:
        event = await clients.create_event("v")
        anna_key_id = await clients.register(event, "anna")
        berta_key_id = await clients.register(event, "berta")
        assert await clients.process_log() == {}
    await _copy_database(cluster, vault_database, f"{vault_database}_backup")
    async with connect_engines(cluster) as clients:
        await clients.append_command(ErasePerson("anna"), event)
        assert await clients.process_log() == {}
        vault_client = await clients.vault("veltrix_registration")
        assert list(await vault_client.keys([anna_key_id, berta_key_id])) == [berta_key_id]
        await require_erased_keys_destroyed(
            await clients.ledger("veltrix_registration"), vault_client, partitions=2
        )
    await _copy_database(cluster, f"{vault_database}_backup", vault_database)
    await prepare(cluster.config, {})
    async with connect_engines(cluster) as clients:
        vault_client = await clients.vault("veltrix_registration")
        assert len(await vault_client.keys([anna_key_id, berta_key_id])) == 2
        with pytest.raises(Mismatch, match="veltrix restore"):
            await require_erased_keys_destroyed(
                await clients.ledger("veltrix_registration"), vault_client, partitions=2
            )
    report = await restore(cluster.config, _ignore_progress)
    assert (report.passed, report.erasures) == (True, 1)
    async with connect_engines(cluster) as clients:
        vault_client = await clients.vault("veltrix_registration")
        assert list(await vault_client.keys([anna_key_id, berta_key_id])) == [berta_key_id]
        await require_erased_keys_destroyed(
            await clients.ledger("veltrix_notification"), vault_client, partitions=2
        )
    await _execute_as_superuser(cluster, f"DROP DATABASE {vault_database}_backup")


async def test_recreated_topic_is_refused_until_adopted_as_a_new_log_generation(
    cluster: Cluster, kafka_broker: str
) -> None:
    async with connect_engines(cluster) as clients:
        event = await clients.create_event("n")
        await clients.register(event, "anna")
        assert await clients.process_log() == {}
    await _delete_topics(kafka_broker, kafka_settings(cluster.config, "test").commands)
    assert "restore --new-log" in (await prepare(cluster.config, {}))["etcd"][-1]
    with pytest.raises(Mismatch, match="restore --new-log"):
        async with connect_engines(cluster):
            raise AssertionError("the log was opened")
    report = await adopt_log(cluster.config, _ignore_progress)
    assert report.generation == 1
    assert await prepare(cluster.config, {})
    async with connect_engines(cluster) as clients:
        assert clients.log.identity.generation == 1
        _, end = await clients.log.bounds(0)  # after the restore's own commands
        assert end > first_offset(1)
        await clients.register(event, "berta")
        assert await clients.process_log() == {}
    rows = await cluster.sql("SELECT person, arrival FROM ledger.registrations ORDER BY arrival")
    assert [person for person, _ in rows] == ["anna", "berta"]
    (row,) = await cluster.sql("SELECT next_offset FROM ledger.partitions WHERE partition = 0")
    assert row == (end + 1,)
    with pytest.raises(Mismatch, match="belongs to this ledger"):
        await adopt_log(cluster.config, _ignore_progress)


async def test_an_etcd_from_a_snapshot_is_refused_until_the_epoch_is_raised(
    cluster: Cluster, etcd_server: str, engine_tools: Tools
) -> None:
    """The restored etcd issues ownership terms below those in the ledger."""
    async with connect_engines(cluster) as clients:
        await clients.append_command(CreateEvent(event_spec(), "key_hash"))
        assert await clients.process_log() == {}
        with directory_for("etcd-restored") as directory:
            snapshot = directory / "snapshot"
            _etcdctl(engine_tools, etcd_server, "snapshot", "save", str(snapshot))
            for number in range(200):  # advance etcd's revision past the snapshot
                await clients.etcd.run(clients.etcd.txn, [], [put(f"{clients.etcd.prefix}/{number}", b"")])
            await clients.append_command(OpenEvent(), "evt_nobody")
            assert await clients.process_log() == {}
            port, peer = free_port(), free_port()
            member = etcd_engine.EtcdMember("etcd", "127.0.0.1", port, peer, directory)
            _etcdctl(
                engine_tools, etcd_server, "snapshot", "restore", str(snapshot), "--name=etcd",
                f"--data-dir={directory / 'data'}", f"--initial-cluster=etcd=http://127.0.0.1:{peer}",
                f"--initial-advertise-peer-urls=http://127.0.0.1:{peer}", "--initial-cluster-token=restored",
            )  # fmt: skip
            start = etcd_engine.start_command(engine_tools, member, [member], "restored")
            with running(start, directory / "log") as server:
                server.wait_until(lambda: answers_http(f"http://{member.address}/health"), "etcd")
                restored_etcd: Any = replace(cluster.config.etcd, endpoints=(member.address,))
                restored_cluster = replace(cluster, config=replace(cluster.config, etcd=restored_etcd))
                async with connect_engines(restored_cluster) as restored_clients:
                    await restored_clients.append_command(OpenEvent(), "evt_nobody")
                    failure, *_ = (await restored_clients.process_log()).values()  # either partition is first
                    assert "veltrix cluster epoch raise --to 2" in failure
                    assert await restored_clients.etcd.run(raise_epoch, restored_clients.etcd, 2) == 2
                    assert await restored_clients.process_log() == {}
    (row,) = await cluster.sql("SELECT epoch, next_offset FROM ledger.partitions WHERE partition = 0")
    assert row == (2, 3)  # the raised epoch, and three decided commands


async def test_a_restore_names_lost_orders_and_completes_erasures(cluster: Cluster) -> None:
    """Both databases are restored while the log survives. An event created after the backup stays usable."""
    databases = (cluster.config.postgres.database, cluster.config.postgres.vault_database)
    key = await cluster.key()
    async with _serving(cluster, key) as (url, organizer):
        event = await open_event(url, key)
        await register(url, event, [1, 2])
        invitations = f"/v1/events/{event}/invitations"
        (await organizer.post(invitations, json={"addresses": "greta@example.org"})).raise_for_status()
        await _until_listed(organizer, invitations, "greta@")
        await _until_listed(organizer, "/v1/jobs", '"status":"done"')
    assert len(await _rows(cluster, vault=True)) < 10, "registration has released its unused keys"
    for name in databases:
        await _copy_database(cluster, name, f"{name}_backup")
    lost_since = datetime.now(UTC)
    async with _serving(cluster, key) as (url, organizer):
        newer_event = await open_event(url, key, "newer")
        lost_orders = await register(url, event, [3]) + await register(url, newer_event, [4])
        for email in ("greta@example.org", "person1@example.org"):
            (await organizer.post(f"/v1/events/{event}/erasures", json={"email": email})).raise_for_status()
    for name in databases:
        await _copy_database(cluster, f"{name}_backup", name)
        await _execute_as_superuser(cluster, f"DROP DATABASE {name}_backup")
    code, out, err = await cluster.veltrix("restore", "--json")
    assert code == 0, out + err
    report = json.loads(out)
    assert (report["verdict"], report["lost_period"]["repeat"]) == ("OPEN", ["revocations"])
    assert datetime.fromisoformat(report["lost_period"]["since"]) <= lost_since
    reported_ids = {
        item["details"]["registration"] or item["details"]["event"] for item in report["open_items"]
    }
    assert reported_ids == {newer_event, *(response.json()["registration"]["id"] for response in lost_orders)}
    code, out, _ = await cluster.veltrix("restore", "--check")
    assert code == 1, out
    assert out.count("cannot decrypt") == 2, out
    assert "PASS" not in out, out
    async with _serving(cluster, key) as (url, organizer):
        assert "greta@" not in (await organizer.get(invitations)).raise_for_status().text
        people = (await organizer.get(f"/v1/events/{event}/registrations")).text
        assert "person1@" not in people
        assert "person2@" in people
        assert (await register(url, newer_event, [5]))[0].status_code == 201


async def test_an_interrupted_restore_leaves_no_records_of_erased_people(cluster: Cluster) -> None:
    """After the replay, a second run could no longer find out whose records to delete."""
    database = cluster.config.postgres.database
    key = await cluster.key()
    async with _serving(cluster, key) as (url, organizer):
        event_path = f"/v1/events/{await open_event(url, key)}"
        await organizer.post(f"{event_path}/invitations", json={"addresses": "greta@example.org"})
        await _until_listed(organizer, f"{event_path}/invitations", "greta@")
        await _until_listed(organizer, "/v1/jobs", '"status":"done"')
    databases = database, cluster.config.postgres.vault_database
    for name in databases:
        await _copy_database(cluster, name, f"{name}_backup")
    async with _serving(cluster, key) as (_, organizer):
        (
            await organizer.post(f"{event_path}/erasures", json={"email": "greta@example.org"})
        ).raise_for_status()
    for name in databases:
        await _copy_database(cluster, f"{name}_backup", name)
        await _execute_as_superuser(cluster, f"DROP DATABASE {name}_backup")

    def interrupt_after_the_replay(step: str, _done: int, _total: int) -> None:
        if step == "Decrypting":
            raise InterruptedError

    with pytest.raises(InterruptedError):
        await restore(cluster.config, interrupt_after_the_replay)
    assert (await cluster.veltrix("restore"))[0] == 0
    async with _serving(cluster, key) as (_, organizer):
        assert "greta@" not in (await organizer.get(f"{event_path}/invitations")).raise_for_status().text


async def _admin_key(cluster: Cluster) -> str:
    scopes = "--scope", "admin", "--scope", "write"
    _, out, _ = await cluster.veltrix("key", "create", "--organizer", "acme", *scopes, "--json")
    return str(json.loads(out)["key"])


async def test_a_restore_ends_sign_ins_and_suspends_access_until_it_is_confirmed(cluster: Cluster) -> None:
    key = await _admin_key(cluster)
    async with _serving(cluster, key) as (url, _):
        site = Site(lambda: httpx.AsyncClient(base_url=url, trust_env=False, timeout=HANG_TIMEOUT_S), key)
        signed_in = await session(site)
        assert await signed_in.works()
    code, out, err = await cluster.veltrix("restore", "--suspend-access", "--json")
    assert code == 0, out + err
    report = json.loads(out)
    assert {"revoked API keys", "erased people"}.intersection(report["may_have_returned"]) == {
        "revoked API keys"
    }
    assert [item["kind"] for item in report["open_items"]] == ["suspended_access"]
    async with _serving(cluster, key) as (url, _):
        assert not await site.answers("/v1/events", key)
        site.key = await _admin_key(cluster)
        await site.api(
            "POST", "/restore/resolve", {"confirm": (await site.api("GET", "/restore"))["suspended"]}
        )
        assert (await site.answers("/v1/events", key), await signed_in.works()) == (True, False)


async def test_postgres_alone_is_enough_to_recover(cluster: Cluster, kafka_broker: str) -> None:
    """After Kafka and etcd are lost, the settings are back, and a sale, an erasure and an audit succeed."""
    key = await cluster.key()
    topics = kafka_settings(cluster.config, "test")
    pin = f"processing.rules_version={BASE_RULES}"
    assert (await cluster.veltrix("cluster", "settings", "set", pin))[0] == 0
    async with connect_engines(cluster) as clients:
        await clients.etcd.run(raise_epoch, clients.etcd, 5)
    async with _serving(cluster, key) as (url, organizer):
        event = await open_event(url, key)
        tickets = [{"category": "std", "attendee": {"name": "Greta", "email": "greta@example.org"}}]
        body = {"contact": {"name": "Ada", "email": "ada@example.org"}, "seats": tickets}
        registrations_path = f"/v1/events/{event}/registrations"
        (
            await organizer.post(registrations_path, json=body, headers={"idempotency-key": "a" * 32})
        ).raise_for_status()
    async with connect_engines(cluster) as clients:
        await _empty_etcd(clients.etcd)
    await _delete_topics(kafka_broker, topics.commands, topics.facts, topics.replies)
    await prepare(cluster.config, {})
    code, out, err = await cluster.veltrix("restore", "--new-log")
    assert code == 0, out + err
    assert "repeat their erasures and revocations from 2" in out, out + err
    async with _serving(cluster, key) as (url, organizer):
        assert (await register(url, event, [1]))[0].status_code == 201
        await _until_listed(organizer, registrations_path, "Greta")
        await organizer.post(f"/v1/events/{event}/erasures", json={"email": "greta@example.org"})
        await _until_listed(organizer, registrations_path, "Greta", listed=False)
    assert await cluster.sql("SELECT DISTINCT epoch, rules_version FROM ledger.partitions") == [
        (6, BASE_RULES)
    ]
    code, out, err = await cluster.veltrix("audit")
    assert code == 0, out + err
    assert "checkpoint" in out, out + err


async def test_an_empty_etcd_needs_only_a_new_epoch(cluster: Cluster) -> None:
    """A running process copies the settings to PostgreSQL and restores them.

    The new epoch exceeds the ledger's.
    """
    async with connect_engines(cluster) as clients:
        await clients.etcd.run(raise_epoch, clients.etcd, 5)
        event = await clients.create_event("e")
        etcd_settings = EtcdClusterSettings(clients.etcd)
        pinned_settings = SettingsDocument(version=1, values={"processing.rules_version": BASE_RULES})
        await etcd_settings.set(pinned_settings)
        postgres = await open_postgres(cluster.config, "test", "veltrix_processing", clients.stack)
        async with (
            aclosing(SavedSettings(clients.etcd, postgres).watch()) as changes,
            asyncio.timeout(HANG_TIMEOUT_S),
        ):
            assert await anext(changes) == pinned_settings
            next_change = asyncio.ensure_future(anext(changes))
            while not await cluster.sql("SELECT FROM ledger.settings"):  # noqa: ASYNC110 - no signal
                await asyncio.sleep(0.05)
            await _empty_etcd(clients.etcd)
            while await etcd_settings.history() != [pinned_settings]:  # noqa: ASYNC110 - the watch is under test
                await asyncio.sleep(0.05)
            await etcd_settings.set(SettingsDocument(2))
            assert (await next_change).version == 2
    assert json.loads((await cluster.veltrix("cluster", "epoch", "raise", "--json"))[1]) == {"epoch": 6}
    async with connect_engines(cluster) as clients:
        await clients.register(event, "anna")
        assert await clients.process_log() == {}


def _etcdctl(tools: Tools, endpoint: str, *arguments: str) -> None:
    result = subprocess.run(
        [str(tools.etcdctl()), f"--endpoints={endpoint}", *arguments],
        capture_output=True,
        text=True,
        check=False,
        env={"ETCDCTL_API": "3"},
    )
    assert result.returncode == 0, result.stderr
