"""A running process reconnects to a new primary, after a promotion or after `pg_upgrade`."""

from __future__ import annotations

import asyncio
import signal
from pathlib import Path

import asyncpg

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.conformance.postgres_faults import until
from tests.support.engines import directory_for, free_port, running
from veltrix.adapters.postgres import Postgres, PostgresSettings
from veltrix.lab.cluster.postgres import init_command, start_command
from veltrix.lab.cluster.tools import Account, Tools, unprivileged_account
from veltrix.ops.setup.cluster_files.postgres import SUPERUSER, PostgresNode
from veltrix.ports.errors import OutcomeUnknown, Unavailable


async def run(account: Account, directory: Path, command: list[str]) -> None:
    process = await asyncio.create_subprocess_exec(
        *account.wrap_command(command),
        cwd=directory,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    output, _ = await process.communicate()
    assert process.returncode == 0, output.decode()


async def test_a_running_process_finds_the_upgraded_server(engine_tools: Tools):
    """`pg_upgrade` goes back to timeline 1. A process that knows the old server, on timeline 2, uses the new
    one without a restart, and never returns to the old one."""
    account = unprivileged_account()
    port = free_port()
    pool = None

    async def is_reachable() -> bool:
        assert pool is not None
        try:
            await pool.check()
        except (Unavailable, asyncpg.PostgresError):
            return False
        return True

    with directory_for("upgrade") as directory:
        account.chown(directory)
        old, new = (PostgresNode(name, "127.0.0.1", port, directory / name) for name in ("old", "new"))
        for node in (old, new):
            await run(account, directory, [*init_command(engine_tools, node), "--no-sync"])
        start_old, start_new = (
            account.wrap_command(start_command(engine_tools, node, {"fsync": "off"})) for node in (old, new)
        )
        (old.data / "standby.signal").touch()  # it starts as a standby without a primary
        pool = await Postgres.open(PostgresSettings((old.address,), user=SUPERUSER, database="postgres"))
        try:
            with running(start_old, directory / "old.log", signal.SIGINT):
                connection = await until(lambda: try_connect(port))
                assert await connection.fetchval("SELECT pg_promote()")
                await until(is_reachable)
                connection.terminate()
            programs = str(engine_tools.postgres_programs())
            await run(
                account,
                directory,
                [str(engine_tools.postgres("pg_upgrade")), f"--old-datadir={old.data}",
                 f"--new-datadir={new.data}", f"--old-bindir={programs}", f"--new-bindir={programs}",
                 f"--username={SUPERUSER}", f"--socketdir={directory}"],
            )  # fmt: skip
            with running(start_new, directory / "new.log", signal.SIGINT):
                await until(is_reachable)
            with running(start_old, directory / "again.log", signal.SIGINT):
                (await until(lambda: try_connect(port))).terminate()
                try:
                    await pool.check()
                except Unavailable as error:
                    assert "from before the last upgrade" in str(error)
                else:
                    raise AssertionError("the old server is used again")
        finally:
            await pool.close()


async def test_calls_to_a_lost_primary_end_together_when_its_successor_is_found(engine_tools: Tools):
    """After SIGTERM, the old server refuses logins but keeps its sessions, so only the pool can end them."""
    account = unprivileged_account()
    with directory_for("promotion") as directory:
        account.chown(directory)
        old, new = (PostgresNode(name, "127.0.0.1", free_port(), directory / name) for name in ("old", "new"))
        await run(account, directory, [*init_command(engine_tools, old), "--no-sync"])
        await run(account, directory, ["cp", "-pR", "old", "new"])
        (new.data / "standby.signal").touch()
        start_old, start_new = (
            account.wrap_command(start_command(engine_tools, node, {"fsync": "off"})) for node in (old, new)
        )
        settings = PostgresSettings(
            (old.address, new.address),
            user=SUPERUSER,
            database="postgres",
            connect_timeout_s=HANG_TIMEOUT_S,
            statement_timeout_s=10 * HANG_TIMEOUT_S,
        )
        with (
            running(start_old, directory / "old.log", signal.SIGQUIT) as old_server,
            running(start_new, directory / "new.log", signal.SIGQUIT),
        ):
            observer = await until(lambda: try_connect(old.port))
            standby = await until(lambda: try_connect(new.port))
            pool = await Postgres.open(settings)
            calls = asyncio.gather(pool.read(hang), pool.read(hang), pool.write(hang), return_exceptions=True)
            all_hang = "SELECT count(*) = 3 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
            await until(lambda: observer.fetchval(all_hang))
            old_server.process.terminate()
            await until(lambda: refuses_logins(old.port))
            assert pool.connections == (3, 3)
            assert await standby.fetchval("SELECT pg_promote()")

            await pool.check()

            assert (pool.primary, pool.connections) == (new.address, (1, 0))
            assert [type(error) for error in await calls] == [Unavailable, Unavailable, OutcomeUnknown]
            await pool.close()
            await observer.close()
            await standby.close()


async def hang(connection: asyncpg.Connection) -> None:
    await connection.execute("SELECT pg_sleep(86400)")


async def refuses_logins(port: int) -> bool:
    if connection := await try_connect(port):
        await connection.close()
    return connection is None


async def try_connect(port: int) -> asyncpg.Connection | None:
    """Return a connection, or None if the server is not ready."""
    try:
        return await asyncpg.connect(host="127.0.0.1", port=port, user=SUPERUSER, database="postgres")
    except (OSError, asyncpg.PostgresError):
        return None
