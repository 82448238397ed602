"""Runs people searches and event reports in a child process, so that they do not delay registrations.

The child starts on the first request and exits with its parent. Requests and replies are lines of JSON.
"""

from __future__ import annotations

import asyncio
import os
import pickle
import sys
from contextlib import AsyncExitStack
from typing import Final

import msgspec

from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.adapters.sqlite import DocumentsFile, SqliteLedger, SqliteVault
from veltrix.adapters.system import SystemEntropy
from veltrix.app.cluster_extra import require_cluster_libraries
from veltrix.app.data_directory import signer_of
from veltrix.app.process import child_environment
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.ports.errors import PortError, Unavailable
from veltrix.ports.people_search import (
    Counts,
    GuestList,
    Movements,
    PeopleFound,
    PeopleQuery,
    ReportQuery,
    Totals,
)
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault
from veltrix.records.notes import NoteStore
from veltrix.registrations.people_index import PeopleIndex

_LENGTH_BYTES: Final = 8
_REQUEST_MAX_BYTES: Final = 1024 * 1024


class _Request(msgspec.Struct):
    """A request to the child. One of the first five fields is set; those ending in `_of` hold an event id.

    `offset` and `limit` select a page of payments.
    """

    query: PeopleQuery | None = None
    totals_of: str = ""
    report: ReportQuery | None = None
    money_of: str = ""
    guests_of: str = ""
    offset: int = 0
    limit: int = 0


class _Reply(msgspec.Struct):
    found: PeopleFound | None = None
    totals: Totals | None = None
    counts: Counts | None = None
    money: Movements | None = None
    guests: GuestList | None = None
    error: str = ""


class PeopleSearchProcess:
    """Client for the search process. It sends one request at a time, and its methods raise `Unavailable`."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._lock = asyncio.Lock()
        self._process: asyncio.subprocess.Process | None = None

    async def find(self, query: PeopleQuery) -> PeopleFound:
        reply = await self._call(_Request(query))
        assert reply.found is not None, "a search was asked for"
        return reply.found

    async def totals(self, event: str) -> Totals:
        """Count an event's registrations."""
        reply = await self._call(_Request(totals_of=event))
        assert reply.totals is not None, "totals were asked for"
        return reply.totals

    async def counts(self, query: ReportQuery) -> Counts:
        """Count an event's sales and form answers."""
        reply = await self._call(_Request(report=query))
        assert reply.counts is not None, "counts were requested"
        return reply.counts

    async def money(self, event: str, offset: int, limit: int) -> Movements:
        """Return a page of an event's payments."""
        reply = await self._call(_Request(money_of=event, offset=offset, limit=limit))
        assert reply.money is not None, "payments were asked for"
        return reply.money

    async def guest_list(self, event: str) -> GuestList:
        reply = await self._call(_Request(guests_of=event))
        assert reply.guests is not None, "the guest list was requested"
        return reply.guests

    async def close(self) -> None:
        """End the process."""
        await self._kill()

    async def _call(self, request: _Request) -> _Reply:
        async with self._lock:
            try:
                async with asyncio.timeout(limits.SEARCH_TIMEOUT_S):
                    line = await self._exchange(msgspec.json.encode(request) + b"\n")
                reply = msgspec.json.decode(line, type=_Reply)
            except (OSError, TimeoutError, ValueError) as error:
                await self._kill()
                raise Unavailable(f"people cannot be searched: {type(error).__name__}") from error
            except BaseException:
                await self._kill()  # a late reply would be mistaken for the next request's
                raise
        if reply.error:
            raise Unavailable(f"people cannot be searched: {reply.error}")
        return reply

    async def _exchange(self, request: bytes) -> bytes:
        if self._process is None or self._process.returncode is not None:
            self._process = await self._start()
        process = self._process
        assert process.stdin is not None and process.stdout is not None, "both are pipes"
        process.stdin.write(request)
        await process.stdin.drain()
        return await process.stdout.readline()

    async def _start(self) -> asyncio.subprocess.Process:
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-P", "-m", "veltrix.app.people_search"),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            env=child_environment(),
            limit=limits.SEARCH_ANSWER_MAX_BYTES,
            start_new_session=True,  # Ctrl-C is for the platform, which then ends this process
        )
        assert process.stdin is not None, "stdin is a pipe"
        settings = pickle.dumps(self._config)
        process.stdin.write(len(settings).to_bytes(_LENGTH_BYTES, "big") + settings)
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
    settings = _read_exactly(int.from_bytes(_read_exactly(_LENGTH_BYTES), "big"))
    config: Config = pickle.loads(settings)  # noqa: S301 - written by the platform that started this process
    loop = asyncio.get_running_loop()
    reader = asyncio.StreamReader(limit=_REQUEST_MAX_BYTES)
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
    async with AsyncExitStack() as stack:
        index = PeopleIndex(*await _open_stores(config, stack))
        stack.push_async_callback(index.close)
        while request := await reader.readline():
            try:
                reply = await _reply(index, msgspec.json.decode(request, type=_Request))
            except PortError as error:
                reply = _Reply(error=str(error))
            sys.stdout.buffer.write(msgspec.json.encode(reply) + b"\n")
            sys.stdout.buffer.flush()


async def _reply(index: PeopleIndex, request: _Request) -> _Reply:
    if request.query is not None:
        return _Reply(await index.find(request.query))
    if request.report is not None:
        return _Reply(counts=await index.counts(request.report))
    if request.guests_of:
        return _Reply(guests=await index.guest_list(request.guests_of))
    if request.money_of:
        return _Reply(money=await index.money(request.money_of, request.offset, request.limit))
    return _Reply(totals=await index.totals(request.totals_of))


def _read_exactly(size: int) -> bytes:
    """Read exactly `size` bytes of standard input. A buffered read could consume the first request."""
    content = b""
    while len(content) < size:
        chunk = os.read(0, size - len(content))
        if not chunk:
            raise SystemExit(0)
        content += chunk
    return content


async def _open_stores(config: Config, stack: AsyncExitStack) -> tuple[Queries, Vault, NoteStore]:
    signer = signer_of(config)
    if config.clustered:
        require_cluster_libraries()
        from veltrix.adapters.postgres import PostgresLedger, PostgresTables, PostgresVault
        from veltrix.app.engines import REGISTRATION_ROLE, open_postgres

        name = "veltrix-search"
        postgres = await open_postgres(config, name, REGISTRATION_ROLE, stack)
        vault = PostgresVault(await open_postgres(config, name, REGISTRATION_ROLE, stack, vault=True))
        notes = NoteStore(SqlDocuments(PostgresTables(postgres)), vault, signer, SystemEntropy())
        return PostgresLedger(postgres), vault, notes
    ledger = await SqliteLedger.open(config.data.directory / "ledger.db", read_only=True)
    stack.push_async_callback(ledger.close)
    keys = await SqliteVault.open(config.data.directory / "vault.db")
    stack.push_async_callback(keys.close)
    documents = SqlDocuments(await DocumentsFile.open(config.data.directory / "documents.db"))
    stack.push_async_callback(documents.close)
    return ledger, keys, NoteStore(documents, keys, signer, SystemEntropy())


if __name__ == "__main__":
    asyncio.run(_serve_requests())
