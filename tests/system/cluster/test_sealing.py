"""Tests when `veltrix cluster prepare` updates and seals the recorded ledger of an earlier release.

A member's key in etcd stands for a running process.
"""

from contextlib import AsyncExitStack
from dataclasses import dataclass

import pytest

from tests.support.conformance.on_postgres import execute
from tests.support.moving.prepared import Cluster
from tests.support.paths import RELEASED
from tests.support.released.stored import PREVIOUS_RELEASE, Release
from veltrix.adapters.etcd import EtcdClient, EtcdClusterSettings
from veltrix.adapters.etcd.client import put
from veltrix.adapters.etcd.membership import Membership
from veltrix.adapters.etcd.names import KeyNames
from veltrix.adapters.kafka import inspect_topics
from veltrix.adapters.postgres.roles import OWNER
from veltrix.app.cluster_update import NotReady
from veltrix.app.engines import kafka_settings, open_etcd
from veltrix.app.prepare import prepare
from veltrix.domain.limits import BASE_RULES
from veltrix.ports.settings import SettingsDocument

PIN = "processing.rules_version"
OLDER_RULES = BASE_RULES - 1
SEALED = "sealed the history of 12 partition(s)"
LAST_USE_S = 1_000_000


@dataclass
class OldCluster:
    cluster: Cluster
    etcd: EtcdClient

    async def load(self, release):
        name, server = self.cluster.config.postgres.database, self.cluster.server
        await execute(server, "postgres", f"DROP DATABASE {name} WITH (FORCE)")
        await execute(server, "postgres", f"CREATE DATABASE {name} OWNER {OWNER}")
        await execute(server, name, release.sql("platform"))
        topics = await inspect_topics(kafka_settings(self.cluster.config, "tests"))
        await self.cluster.sql(f"UPDATE ledger.partitions SET topic_id = '{topics.commands.topic_id}'")

    async def run_process(self, rules=BASE_RULES):
        key = f"{KeyNames(self.etcd.prefix).members}processing/{rules}"
        await self.etcd.run(self.etcd.txn, [], [put(key, Membership(rules=rules).encode())])

    async def pin(self, version):
        await EtcdClusterSettings(self.etcd).set(
            SettingsDocument(1, {PIN: version, "log.undecided_max": 777})
        )

    async def use_older_rules(self):
        """Let older rules have decided the first 20 commands of each partition, one in each second."""
        await self.cluster.sql(f"""
            UPDATE ledger.decisions
            SET rules_version = {OLDER_RULES}, committed_ms = 1000 * ({LAST_USE_S} - 19 + "offset")
            WHERE "offset" < 20
        """)

    async def record_backup(self, at_s):
        await self.cluster.sql(f"INSERT INTO ledger.backups VALUES (to_timestamp({at_s}))")

    async def prepare(self):
        return await prepare(self.cluster.config, {})

    async def assert_refused(self, reason):
        schema_step = "SELECT * FROM migrations.versions"
        before = await self.cluster.sql(schema_step)
        with pytest.raises(NotReady, match=f"{reason}.* stop all services"):
            await self.prepare()
        assert await self.cluster.sql(schema_step) == before


@pytest.fixture
async def old(tmp_path, monkeypatch, kafka_broker, postgres_server, etcd_server):
    """A stopped cluster that the previous release created and filled."""
    monkeypatch.setattr("veltrix.app.prepare._LEASE_WAITS", 0)
    cluster = await Cluster.make(tmp_path / "cluster", kafka_broker, postgres_server, etcd_server)
    async with AsyncExitStack() as stack:
        stack.push_async_callback(cluster.drop)
        old = OldCluster(cluster, await open_etcd(cluster.config, stack))
        await old.load(PREVIOUS_RELEASE)
        yield old


async def test_running_cluster_that_began_with_the_base_rules_needs_no_backup(old):
    await old.run_process()
    await old.pin(BASE_RULES)
    assert SEALED in (await old.prepare())["postgres"]
    assert (await old.prepare())["postgres"] == []
    assert (await EtcdClusterSettings(old.etcd).get()).values[PIN] == BASE_RULES


async def test_one_process_of_an_older_release_prevents_the_update(old):
    await old.run_process()
    await old.run_process(OLDER_RULES)
    await old.assert_refused(f"knows only rules up to {OLDER_RULES}")


async def test_lower_pin_prevents_the_update(old):
    await old.run_process()
    await old.pin(OLDER_RULES)
    await old.assert_refused(f"pinned at {OLDER_RULES}.*settings set {PIN}={BASE_RULES}")


async def test_partition_on_older_rules_prevents_the_update(old):
    await old.run_process()
    await old.cluster.sql(f"UPDATE ledger.partitions SET rules_version = {OLDER_RULES} WHERE partition = 3")
    await old.assert_refused(f"partition 3 still decides by rules {OLDER_RULES}")


async def test_a_backup_must_follow_the_last_use_of_older_rules(old):
    await old.run_process()
    await old.use_older_rules()
    await old.assert_refused("no backup is recorded.*INSERT INTO ledger.backups")
    await old.record_backup(LAST_USE_S - 0.5)
    await old.assert_refused("no backup is recorded")
    await old.record_backup(LAST_USE_S + 0.5)
    assert SEALED in (await old.prepare())["postgres"]


async def test_stopped_cluster_opens_without_a_backup_and_loses_its_pin(old):
    await old.load(Release(RELEASED / "1.2.0"))
    await old.pin(OLDER_RULES)

    steps = await old.prepare()

    assert SEALED in steps["postgres"] and f"removed {PIN}={OLDER_RULES}" in steps["etcd"]
    assert (await EtcdClusterSettings(old.etcd).get()).values == {"log.undecided_max": 777}
    ((saved,),) = await old.cluster.sql("SELECT document FROM ledger.settings ORDER BY version DESC LIMIT 1")
    assert b'"values":{"log.undecided_max":777}' in saved
    await old.run_process()
    assert (await old.prepare())["postgres"] == []


async def test_lease_of_a_killed_process_is_awaited(old, monkeypatch):
    monkeypatch.setattr("veltrix.app.prepare._LEASE_WAITS", 3)
    key = f"{KeyNames(old.etcd.prefix).members}processing/killed"
    await old.etcd.run(old.etcd.put_expiring, key, Membership(rules=OLDER_RULES).encode(), 2)
    assert SEALED in (await old.prepare())["postgres"]


@pytest.mark.parametrize("is_migrated", [False, True])
async def test_processing_does_not_start_before_the_history_is_sealed(old, is_migrated):
    if is_migrated:
        await old.prepare()
        await old.cluster.sql("DELETE FROM ledger.seals WHERE partition = 3")
    code, _, error = await old.cluster.veltrix("run", "processing")
    assert code and "veltrix cluster prepare" in " ".join(error.split())
    assert not is_migrated or "partition 3 has decisions" in error
