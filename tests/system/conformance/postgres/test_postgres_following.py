"""All pools of a process follow the newest primary, although the former one still answers.

`tests/fast/adapters/postgres/test_primary_watch.py` tests how soon they do, on virtual time.
"""

import math
from contextlib import AsyncExitStack, suppress

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.conformance.on_postgres import PLATFORM, VAULT, prepare
from tests.support.conformance.own_postgres import own_postgres
from tests.support.conformance.postgres_faults import superuser, until
from tests.support.conformance.relay import relay
from tests.support.conformance.replicated_postgres import promote, require_standby, standby_of
from veltrix.adapters.postgres import Postgres, PostgresSettings, PostgresVault, primary_watch
from veltrix.adapters.postgres.roles import NOTIFICATION, PROCESSING, REGISTRATION
from veltrix.ports.errors import Unavailable


@pytest.fixture
async def old(engine_tools):
    with own_postgres(engine_tools) as server:
        await prepare(server)
        yield server


@pytest.fixture
async def new(engine_tools, old):
    """The synchronous standby of `old`."""
    with standby_of(engine_tools, old) as server:
        await require_standby(old)
        yield server


@pytest.fixture
async def open_pool():
    async def open_pool(*hosts, database=PLATFORM, role=REGISTRATION, timeout_s=10 * HANG_TIMEOUT_S):
        pool = await Postgres.open(PostgresSettings(hosts, database, role, statement_timeout_s=timeout_s))
        pools.push_async_callback(pool.close)
        await until(lambda: server_of(pool))
        return pool

    async with AsyncExitStack() as pools:
        yield open_pool


def address(server):
    return f"{server.host}:{server.port}"


async def server_of(pool):
    """Return the port of the server that a read reaches, or None if the read fails."""
    with suppress(Unavailable):
        return await pool.read(lambda connection: connection.fetchval("SELECT inet_server_port()"))


async def until_reading_from(server, pool):
    async def has_moved():
        return await server_of(pool) == server.port

    await until(has_moved)


async def test_reading_pools_move_together_and_a_separate_vault_stays(old, new, open_pool, engine_tools):
    """The separate server is the youngest, so its system identifier would beat any timeline."""
    with own_postgres(engine_tools) as separate:
        separate_vault = await open_pool(address(separate), database="postgres", role=separate.superuser)
        ledger = await open_pool(address(old), address(new))
        vault = await open_pool(address(new), address(old), database=VAULT, role=NOTIFICATION)
        await promote(new)
        await until_reading_from(new, ledger)
        assert await until(lambda: server_of(vault)) == new.port
        assert await server_of(separate_vault) == separate.port
        assert [pool.figures.failovers for pool in (ledger, vault, separate_vault)] == [1, 1, 0]


async def test_separate_vault_follows_its_own_primary(postgres_server, old, new, open_pool):
    ledger = await open_pool(address(postgres_server), database="postgres", role=postgres_server.superuser)
    vault = await open_pool(address(old), address(new), database=VAULT)
    await promote(new)
    await until_reading_from(new, vault)
    assert (await server_of(ledger), ledger.figures.failovers) == (postgres_server.port, 0)


async def test_pools_follow_a_managed_address_and_never_go_back(old, new, open_pool, monkeypatch):
    """Without regular logins, only the heartbeat can show the promotion."""
    monkeypatch.setattr(primary_watch, "LOGIN_INTERVAL_S", math.inf)
    async with relay(address(old)) as managed, superuser(old) as admin:
        ledger, vault = await open_pool(managed.address), await open_pool(managed.address, database=VAULT)
        await until(lambda: admin.fetch("SELECT FROM pg_stat_activity WHERE query ~ $1", "veltrix barrier"))
        await promote(new)
        managed.redirect(address(new))
        await until_reading_from(new, ledger)
        managed.redirect(address(old))  # as an outdated DNS answer does
        assert await server_of(vault) is None
        managed.redirect(address(new))
        assert await until(lambda: server_of(vault)) == new.port


@pytest.mark.parametrize(("method", "role"), [("keys", NOTIFICATION), ("existing", PROCESSING)])
async def test_former_primary_never_reports_a_key_as_erased(old, new, open_pool, method, role):
    """The reader cannot reach the new primary, so it cannot follow."""
    writer = PostgresVault(await open_pool(address(old), database=VAULT))
    read = getattr(PostgresVault(await open_pool(address(old), database=VAULT, role=role)), method)
    impatient = PostgresVault(await open_pool(address(old), database=VAULT, role=role, timeout_s=1))
    (kept, _), (erased, _) = await writer.reserve(2)
    await writer.destroy([erased])
    assert set(await read([kept, erased])) == {kept}

    await promote(new)
    ((added, _),) = await PostgresVault(await open_pool(address(new), database=VAULT)).reserve(1)
    assert set(await read([kept])) == {kept}
    with pytest.raises(Unavailable):
        await getattr(impatient, method)([kept, added])


async def test_lower_timeline_is_used_only_when_a_standby_acknowledges_it(old, new, open_pool, engine_tools):
    """A restore, or a promotion that is undone, leaves the true primary on a lower timeline."""
    async with relay(address(new)) as to_new, superuser(old) as admin:
        pool = await open_pool(address(old), to_new.address)
        await promote(new)
        await until_reading_from(new, pool)
        to_new.cut()
        assert [await server_of(pool) for _ in range(3)] == [None] * 3
        await admin.execute("ALTER SYSTEM RESET synchronous_standby_names")
        await admin.execute("SELECT pg_reload_conf()")
        with standby_of(engine_tools, old):
            assert [await server_of(pool) for _ in range(3)] == [None] * 3, "the standby is asynchronous"
            await require_standby(old)
            await until_reading_from(old, pool)
