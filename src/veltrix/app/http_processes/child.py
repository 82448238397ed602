"""An HTTP process, which the deciding process starts: it receives requests, checks them, and answers."""

from __future__ import annotations

import asyncio
import socket
import sys
from collections.abc import Callable, Sequence
from contextlib import AsyncExitStack
from dataclasses import replace
from functools import partial
from typing import Any

from veltrix.adapters.memory import MemoryFeed
from veltrix.adapters.sql.journal import SqlJournal
from veltrix.adapters.sqlite import DocumentsFile, JournalFile
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.app.children.facts import Incoming
from veltrix.app.children.inside import SharedDocuments, connected, inherited, ledger_and_vault
from veltrix.app.children.link import Far, Handler, Link, unpickled
from veltrix.app.data_directory import signer_of
from veltrix.app.http_processes.messages import Setup, Status
from veltrix.app.http_processes.shared_times import SharedTimes
from veltrix.app.http_server import connections_of, open_to, served
from veltrix.app.process import raise_file_limit, run_on_fast_loop
from veltrix.app.registration import RegistrationPorts, registration_of
from veltrix.app.service_settings import registration_settings
from veltrix.app.telemetry import embedded_metrics, tracer_of, watch_registration
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.observability.logging import configure
from veltrix.observability.metrics import Metrics
from veltrix.ports.feed import Reply
from veltrix.ports.log import Appended, LogIdentity, LogRecord, Record

_Append = tuple[bytes, str, asyncio.Future[Appended]]
"""A record's value and trace, and who waits for its position."""


class FarLog:
    """The log of the deciding process. What is appended in one step of the event loop goes there together."""

    def __init__(self, link: Link, identity: LogIdentity) -> None:
        self._link = link
        self._identity = identity
        self._waiting: dict[int, list[_Append]] = {}

    @property
    def identity(self) -> LogIdentity:
        """Which log this is."""
        return self._identity

    async def append(self, partition: int, record: Record) -> Appended:
        """Append one record; its reply comes to this process."""
        loop = asyncio.get_running_loop()
        if not self._waiting:
            loop.call_soon(self._send)
        done: asyncio.Future[Appended] = loop.create_future()
        self._waiting.setdefault(partition, []).append((record.value, record.trace, done))
        return await done

    def _send(self) -> None:
        waiting, self._waiting = self._waiting, {}
        for partition, appends in waiting.items():
            for start in range(0, len(appends), limits.APPEND_BATCH_MAX):
                part = appends[start : start + limits.APPEND_BATCH_MAX]
                asked = self._link.ask("append", (partition, [(value, trace) for value, trace, _ in part]))
                asked.add_done_callback(partial(_appended, partition, part))

    async def bounds(self, partition: int) -> tuple[int, int]:
        """(first offset, next offset to write) of a partition."""
        first, after = await self._link.ask("bounds", partition)
        return first, after

    async def read(self, partition: int, offset: int, max_records: int, wait_s: float) -> list[LogRecord]:
        """Records that the deciding process reads, for erasures and histories."""
        found = await self._link.ask("read", (partition, offset, max_records, wait_s))
        return [LogRecord(*each) for each in found]

    async def close(self) -> None:
        """It belongs to the other process."""


def _appended(partition: int, appends: Sequence[_Append], asked: asyncio.Future[Any]) -> None:
    """Tell those who appended these records together."""
    error = asked.exception()
    first, append_ms = (0, 0) if error is not None else asked.result()
    for offset, (_, _, done) in enumerate(appends, first):
        if done.done():
            continue
        if error is None:
            done.set_result(Appended(partition, offset, append_ms))
        else:
            done.set_exception(type(error)(str(error)))


class FarReplies:
    """Receives replies from the deciding process."""

    def __init__(self, address: str) -> None:
        self.address = address
        self._receive: Callable[[Sequence[Reply]], None] = lambda _: None

    def receive(self, replies: Sequence[Reply]) -> None:
        """Hand replies to the listener."""
        self._receive(replies)

    def send(self, reply_to: str, replies: Sequence[Reply]) -> None:
        """Nothing is decided here."""

    def listen(self, receive: Callable[[Sequence[Reply]], None]) -> None:
        """Hand every reply to `receive` from now on."""
        self._receive = receive


class _HttpProcess:
    """The process while it runs."""

    def __init__(self, listeners: Sequence[socket.socket], times: SharedTimes) -> None:
        self._listeners = listeners
        self._times = times
        self._feed = MemoryFeed()
        self._replies = FarReplies("")
        self._metrics: Metrics = embedded_metrics(SystemClock())
        self._halted: dict[int, str] = {}
        self._status = Status({}, "", ())
        self._stop = asyncio.Event()

    async def run(self, connection: int) -> None:
        """Serve until the deciding process says stop, or ends."""
        facts = Incoming()
        handlers: dict[str, Handler] = {
            "replies": lambda content: self._replies.receive(facts.replies(content)),
            "facts": lambda content: self._feed.hand_out(facts.published(content)),
            "status": lambda content: self._learn(unpickled(content)),
        }
        link = await connected(connection, handlers, self._metrics, self._stop)
        setup: Setup = unpickled(await link.ask("setup", None))
        logging = setup.config.logging
        configure(logging.level, logging.format, sys.stderr)
        async with AsyncExitStack() as stack:
            await self._serve(link, setup, stack)

    async def _serve(self, link: Link, setup: Setup, stack: AsyncExitStack) -> None:
        config, metrics = _share_of(setup.config, setup.share), self._metrics
        self._replies.address = setup.address
        self._learn(setup.status)
        connections = connections_of(config.http, metrics)
        settings = registration_settings(
            config,
            setup.port,
            metrics,
            self._halted,
            log_problem=lambda: self._status.log_problem,
            diagnose=lambda: [*self._status.problems, *connections.diagnose()],
        )
        settings = replace(
            settings,
            processes=setup.share,
            rate_times=self._times,
            metrics_page=lambda accept: link.ask("metrics", accept),
            hot_events=lambda: _unpickled(link.ask("hot_events", None)),
        )
        ports = await _ports(link, setup, self._feed, self._replies, stack)
        tracer = tracer_of(config, "embedded", ports.clock, ports.entropy, metrics, stack)
        service = registration_of(config, setup.port, ports, settings, metrics, tracer, stack)
        watch_registration(metrics, service)
        await service.start()
        app = open_to(service.app, config.http.allowed_origins)
        async with served(app, self._listeners, config.http.backlog, metrics, connections):
            link.tell("serving", None)
            await self._stop.wait()
            await service.stop()

    def _learn(self, status: Status) -> None:
        self._status = status
        self._halted.clear()
        self._halted.update(status.halted)


async def _unpickled(asked: asyncio.Future[Any]) -> Any:
    return unpickled(await asked)


async def _ports(
    link: Link, setup: Setup, feed: MemoryFeed, replies: FarReplies, stack: AsyncExitStack
) -> RegistrationPorts:
    config, clock = setup.config, SystemClock()
    ledger, vault = await ledger_and_vault(config.data.directory, link, clock, stack)
    documents_file = DocumentsFile.for_reading(config.data.directory / "documents.db")
    stack.push_async_callback(documents_file.close)
    documents: Any = SharedDocuments(link, documents_file, config.data.directory)
    journal = SqlJournal(await JournalFile.open(config.data.directory / "journal.db"))
    stack.push_async_callback(journal.close)

    def far(name: str) -> Any:
        return Far(link, name)

    return RegistrationPorts(
        log=FarLog(link, setup.identity),
        queries=ledger,
        vault=vault,
        feed=feed,
        replies=replies,
        access=far("access"),
        documents=documents,
        journal=journal,
        members=far("members"),
        notification_settings=far("notification_settings"),
        deliveries=far("deliveries"),
        people=far("people"),
        clock=clock,
        entropy=SystemEntropy(),
        signer=signer_of(config),
    )


def _share_of(config: Config, processes: int) -> Config:
    """The configuration with this process's share of the limits for the whole platform."""
    http = config.http
    held, streams = (-(-most // processes) for most in (http.held_requests_max, http.streams_max))
    return replace(config, http=replace(http, held_requests_max=held, streams_max=streams))


def main() -> None:
    """Run with the numbers of inherited files: the connection to the deciding process, what rate limits
    share, and the listening sockets."""
    connection, times, *listeners = map(int, sys.argv[1:])
    raise_file_limit()

    async def run() -> None:
        process = _HttpProcess([inherited(each) for each in listeners], SharedTimes(times))
        await process.run(connection)

    run_on_fast_loop(run())


if __name__ == "__main__":
    main()
