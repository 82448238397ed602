"""A cluster on managed PostgreSQL and Kafka: no superuser, a connection pooler, and unchangeable topics."""

import asyncio
from dataclasses import replace

import pytest
from confluent_kafka import admin as kafka

from tests.support.cluster.running import open_event, register
from tests.support.conformance.on_kafka import settings_for
from tests.support.conformance.on_postgres import execute, settings_of
from tests.support.conformance.own_postgres import own_postgres, pgbouncer
from tests.support.moving.prepared import Cluster, temporary_cluster
from veltrix.adapters.kafka import prepare_topics
from veltrix.adapters.kafka.settings import MESSAGE_MAX_BYTES, client_config
from veltrix.adapters.kafka.topics import Admin
from veltrix.adapters.postgres import Postgres
from veltrix.adapters.postgres.connections import find_primary
from veltrix.adapters.postgres.roles import ROLES, create_roles
from veltrix.app.prepare import prepare
from veltrix.config import Secret
from veltrix.ports.errors import Mismatch


async def test_cluster_is_prepared_and_operated_without_a_superuser(
    tmp_path, engine_tools, kafka_broker, etcd_server
):
    passwords = {role: f"secret-of-{role}" for role in ROLES}
    with own_postgres(engine_tools, passwords=True) as server:
        cluster = await Cluster.make(tmp_path / "cluster", kafka_broker, server, etcd_server, prepared=False)
        login = replace(cluster.config.postgres, user="admin", password=Secret("admin"))
        config = replace(cluster.config, postgres=login)
        await execute(server, "postgres", "CREATE ROLE admin LOGIN PASSWORD 'admin'")
        with pytest.raises(Mismatch, match="CREATEROLE and CREATEDB"):
            await prepare(config, passwords)
        await execute(server, "postgres", "ALTER ROLE admin CREATEROLE CREATEDB")
        for _ in range(2):
            await prepare(config, passwords)
        file = tmp_path / "passwords.toml"
        file.write_text("".join(f'{role} = "{password}"\n' for role, password in passwords.items()))
        file.chmod(0o600)
        code, out, err = await cluster.veltrix("restore", "--passwords", str(file))
        assert code == 0, out + err
        assert "VERDICT PASS" in out, out + err
        owner_login = '[postgres]\nuser = "veltrix_owner"\npassword = "secret-of-veltrix_owner"'
        cluster.file.write_text(cluster.file.read_text().replace("[postgres]", owner_login))
        for command in ("audit", "vault scrub", "cluster settings get"):
            code, out, err = await cluster.veltrix(*command.split())
            assert code == 0, out + err
            assert "not checked" not in out, out + err
            assert "Warning" not in err, out + err


async def test_cluster_sells_through_pgbouncer_with_default_settings(
    tmp_path, engine_tools, kafka_broker, postgres_server, etcd_server
):
    with pgbouncer(engine_tools, postgres_server) as pooler:
        async with temporary_cluster(tmp_path / "cluster", kafka_broker, pooler, etcd_server) as cluster:
            await cluster.run("processing")
            await cluster.run("ticker")
            url = await cluster.run("registration")
            responses = await register(url, await open_event(url, await cluster.key()), range(3))
            assert [response.status_code for response in responses] == [201] * 3
            assert (await cluster.veltrix("audit"))[0] == 0


async def test_timeouts_apply_when_the_pooler_ignores_startup_parameters(engine_tools, postgres_server):
    ignored = "ignore_startup_parameters = statement_timeout,lock_timeout"
    with pgbouncer(engine_tools, postgres_server, ignored) as pooler:
        postgres = await Postgres.open(settings_of(pooler, pooler.superuser, "postgres"))
        query = "SELECT current_setting('statement_timeout'), current_setting('lock_timeout')"
        assert tuple(await postgres.read(lambda connection: connection.fetchrow(query))) == ("5s", "2s")
        await postgres.close()


@pytest.mark.parametrize("mode", ["transaction", "statement", "transaction\nserver_round_robin = 1"])
async def test_a_pooler_that_shares_sessions_is_refused(engine_tools, postgres_server, mode):
    """The pool is tested with one server connection and with several."""
    with pgbouncer(engine_tools, postgres_server, f"pool_mode = {mode}") as pooler:
        postgres = await Postgres.open(settings_of(pooler, pooler.superuser, "postgres"))
        for clients in (1, 2, 4):
            await asyncio.gather(
                *(execute(pooler, "postgres", "SELECT pg_sleep(0.1)") for _ in range(clients))
            )
            with pytest.raises(Mismatch, match="set its pool_mode to session"):
                await postgres.check()
        await postgres.close()


WAL_FUNCTION = "pg_current_wal_insert_lsn"
REMOVE_FUNCTION = f"ALTER FUNCTION {WAL_FUNCTION} RENAME TO removed"


def refusing_function(condition):
    """Return the statements that replace the WAL function by one that raises an error, as Aurora's does."""
    return f"""{REMOVE_FUNCTION}; CREATE FUNCTION pg_catalog.{WAL_FUNCTION}() RETURNS pg_lsn LANGUAGE plpgsql
        AS $$ BEGIN RAISE {condition} USING MESSAGE = '{WAL_FUNCTION} is off'; END $$"""


async def test_a_server_without_the_wal_functions_is_refused_with_that_cause(engine_tools):
    databases = {
        "disabled": refusing_function("object_not_in_prerequisite_state"),
        "unsupported": refusing_function("feature_not_supported"),
        "missing": REMOVE_FUNCTION,
        "forbidden": f"REVOKE EXECUTE ON FUNCTION {WAL_FUNCTION} FROM PUBLIC",
    }
    with own_postgres(engine_tools) as server:
        await execute(server, "postgres", "CREATE ROLE customer LOGIN")
        for database, statements in databases.items():
            await execute(server, "postgres", f"CREATE DATABASE {database}")
            await execute(server, database, statements)
            settings = settings_of(server, "customer", database)
            with pytest.raises(Mismatch, match=rf"refuses the WAL functions \(.*{WAL_FUNCTION}"):
                await find_primary(settings, "test", settings.addresses())


async def create_managed_topics(settings, log_retention_ms):
    """Create topics with the manual's settings, which the client may use but not change."""
    admin = Admin(settings)
    topics = dict.fromkeys((settings.commands, settings.facts, settings.replies), 1)
    common_config = {"max.message.bytes": str(2 * MESSAGE_MAX_BYTES)}
    log_config = common_config | {"message.timestamp.type": "LogAppendTime", "retention.ms": log_retention_ms}
    for topic in topics:
        await admin.create(
            topic,
            partitions=1,
            replication=1,
            config=log_config if topic == settings.commands else common_config,
        )
    await admin.wait_for_leaders(topics)
    resource = kafka.ResourceType.TOPIC, settings.topic_prefix, kafka.ResourcePatternType.PREFIXED
    acls = [
        kafka.AclBinding(*resource, "User:*", "*", kafka.AclOperation[name], kafka.AclPermissionType.ALLOW)
        for name in ("READ", "WRITE", "DESCRIBE_CONFIGS")
    ]
    acl_client = kafka.AdminClient(client_config(settings))
    await asyncio.gather(*map(asyncio.wrap_future, acl_client.create_acls(acls).values()))


async def test_managed_topics_are_accepted_only_with_safe_settings(tmp_path, kafka_broker):
    topic_layout = {"partitions": 1, "replication": 1, "min_insync": 1, "reply_partitions": 1}
    safe, unsafe = settings_for(tmp_path / "safe", kafka_broker), settings_for(tmp_path, kafka_broker)
    await create_managed_topics(safe, "-1")
    await create_managed_topics(unsafe, "86400000")
    assert [step.split()[0] for step in await prepare_topics(safe, **topic_layout)] == ["kept"] * 3
    with pytest.raises(Mismatch, match=r"administrator to set retention\.ms=-1$"):
        await prepare_topics(unsafe, **topic_layout)
    with pytest.raises(Mismatch, match=r"more partitions.*administrator"):
        await prepare_topics(safe, **topic_layout | {"partitions": 2})


async def test_preparation_needs_no_database_named_postgres(engine_tools):
    """Aiven has only `defaultdb`. Where the databases exist, not even that is needed."""
    with own_postgres(engine_tools) as server:
        await execute(server, "template1", "CREATE ROLE admin LOGIN CREATEROLE CREATEDB")
        await execute(server, "template1", "ALTER DATABASE postgres RENAME TO defaultdb")
        await execute(server, "defaultdb", "REVOKE CONNECT ON DATABASE template1 FROM PUBLIC")
        admin = replace(settings_of(server, "admin", "veltrix"), statement_timeout_s=60)
        passwords = dict.fromkeys(ROLES, "secret")
        runs = await asyncio.gather(*(create_roles(admin, passwords=passwords) for _ in range(3)))
        assert sum("database veltrix_vault" in changes for changes in runs) == 1
        await execute(server, "template1", "DROP DATABASE defaultdb")
        assert await create_roles(admin) == []


def refuse_like_confluent_cloud(config):
    """Apply the limits of docs.confluent.io/cloud/current/topics/manage.html to the settings in question."""
    free = ("cleanup.policy", "message.timestamp.type", "retention.bytes", "retention.ms")
    ranges = {
        "max.message.bytes": range(8 << 20),
        "min.insync.replicas": (1, 2),
        "segment.bytes": range(50 << 20, 1 << 30),
    }
    for name, value in config.items():
        if name not in free and (name not in ranges or int(value) not in ranges[name]):
            raise Mismatch(f"{name} violates the policy; ask Kafka's administrator")


@pytest.mark.parametrize("unclean_elections", ["false", "true"])
async def test_provider_may_fix_settings_at_safe_values(
    tmp_path, kafka_broker, monkeypatch, unclean_elections
):
    class Provider(Admin):
        async def create(self, name, partitions, replication, config):
            refuse_like_confluent_cloud(config)
            fixed = {"unclean.leader.election.enable": unclean_elections}
            await super().create(name, partitions, replication, config | fixed)

        async def alter(self, name, config):
            refuse_like_confluent_cloud(config)
            await super().alter(name, config)

    monkeypatch.setattr("veltrix.adapters.kafka.topics.Admin", Provider)
    settings = settings_for(tmp_path, kafka_broker)
    preparing = prepare_topics(settings, partitions=1, replication=1, min_insync=1, reply_partitions=1)
    if unclean_elections == "false":
        assert [step.split()[0] for step in await preparing] == ["created"] * 3
    else:
        with pytest.raises(Mismatch, match="administrator to set unclean"):
            await preparing
