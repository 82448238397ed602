"""Runs searches for people and event reports in a child process, so that they do not delay registrations.

The child starts on the first request and exits with its parent. Each message consists of its length and a
pickled value.
"""

from __future__ import annotations

import asyncio
import pickle
import sys
from contextlib import AsyncExitStack, suppress
from typing import Any, Final, cast

from veltrix.adapters.sqlite import SqliteLedger, SqliteVault
from veltrix.app.cluster_extra import require_cluster_libraries
from veltrix.app.process import child_environment
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.features.registrations.people_index import PeopleIndex
from veltrix.ports.errors import PortError, Unavailable
from veltrix.ports.people_search import (
    Counts,
    GuestList,
    PeopleFound,
    PeopleQuery,
    ReportQuery,
    Totals,
)
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault

_LENGTH_BYTES: Final = 8
_SEARCH_TIMEOUT_S: Final = 20.0


class PeopleSearchProcess:
    """Client for the search process. It sends one request at a time, and its methods raise `Unavailable`."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._lock = asyncio.Lock()
        self._process: asyncio.subprocess.Process | None = None

    async def find(self, query: PeopleQuery) -> PeopleFound:
        return cast(PeopleFound, await self._call("find", query))

    async def totals(self, event: str, wait_s: float = limits.SEARCH_WAIT_S) -> Totals:
        return cast(Totals, await self._call("totals", event, wait_s))

    async def counts(self, query: ReportQuery) -> Counts:
        return cast(Counts, await self._call("counts", query))

    async def guest_list(self, event: str) -> GuestList:
        return cast(GuestList, await self._call("guest_list", event))

    async def refresh(self) -> None:
        if self._process is not None:
            await self._call("refresh")

    async def close(self) -> None:
        """End the process."""
        await self._kill()

    async def _call(self, method: str, *arguments: object) -> object:
        async with self._lock:
            try:
                async with asyncio.timeout(_SEARCH_TIMEOUT_S):
                    result, failure = await self._exchange(_message((method, arguments)))
            except (OSError, EOFError, pickle.UnpicklingError) as error:
                await self._kill()
                raise Unavailable(f"people cannot be searched: {type(error).__name__}") from error
            except BaseException:
                await self._kill()  # a late reply would be mistaken for the next request's
                raise
        if failure:
            raise Unavailable(f"people cannot be searched: {failure}")
        return result

    async def _exchange(self, request: bytes) -> Any:
        if self._process is None or self._process.returncode is not None:
            self._process = await self._start()
        process = self._process
        assert process.stdin is not None and process.stdout is not None, "both are pipes"
        process.stdin.write(request)
        await process.stdin.drain()
        return await _receive(process.stdout)

    async def _start(self) -> asyncio.subprocess.Process:
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-P", "-m", "veltrix.app.people_search"),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            env=child_environment(),
            start_new_session=True,  # Ctrl-C must reach only the server, which then ends the child
        )
        assert process.stdin is not None, "stdin is a pipe"
        process.stdin.write(_message(self._config))
        return process

    async def _kill(self) -> None:
        process, self._process = self._process, None
        if process is not None and process.returncode is None:
            process.kill()
            await process.wait()


def people_search(config: Config, stack: AsyncExitStack) -> PeopleSearchProcess:
    """Create the search client. `stack` stops its process."""
    search = PeopleSearchProcess(config)
    stack.push_async_callback(search.close)
    return search


async def _serve_requests() -> None:
    """Handle requests from standard input until the parent closes it."""
    reader = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(
        lambda: asyncio.StreamReaderProtocol(reader), sys.stdin
    )
    async with AsyncExitStack() as stack:
        index = PeopleIndex(*await _open_stores(await _receive(reader), stack))
        stack.push_async_callback(index.close)
        while True:
            method, arguments = await _receive(reader)
            try:
                reply = await getattr(index, method)(*arguments), ""
            except PortError as error:
                reply = None, str(error) or type(error).__name__
            sys.stdout.buffer.write(_message(reply))
            sys.stdout.buffer.flush()


def _message(content: object) -> bytes:
    pickled = pickle.dumps(content)
    return len(pickled).to_bytes(_LENGTH_BYTES, "big") + pickled


async def _receive(reader: asyncio.StreamReader) -> Any:
    length = int.from_bytes(await reader.readexactly(_LENGTH_BYTES), "big")
    return pickle.loads(await reader.readexactly(length))  # noqa: S301 - only parent and child have the pipes


async def _open_stores(config: Config, stack: AsyncExitStack) -> tuple[Queries, Vault]:
    if config.clustered:
        require_cluster_libraries()
        from veltrix.adapters.postgres import PostgresLedger, PostgresVault
        from veltrix.app.engines import REGISTRATION_ROLE, open_postgres

        name = "veltrix-search"
        postgres = await open_postgres(config, name, REGISTRATION_ROLE, stack)
        vault = PostgresVault(await open_postgres(config, name, REGISTRATION_ROLE, stack, vault=True))
        return PostgresLedger(postgres), vault
    ledger = await SqliteLedger.open(config.data.directory / "ledger.db", read_only=True)
    stack.push_async_callback(ledger.close)
    keys = SqliteVault.for_reading(config.data.directory / "vault.db")
    stack.push_async_callback(keys.close)
    return ledger, keys


if __name__ == "__main__":
    with suppress(EOFError):
        asyncio.run(_serve_requests())
