"""Entry point of an HTTP child process of `veltrix serve`.

The child handles requests, and forwards each write as a command to the main process, which owns the command
log. The main process sends back a reply to each command, the facts that describe all changes, and its health
status.
"""

from __future__ import annotations

import asyncio
import math
import socket
import sys
from collections.abc import Callable, Sequence
from contextlib import AsyncExitStack
from dataclasses import replace
from functools import partial
from typing import Any

from veltrix.adapters.memory import MemoryFeed
from veltrix.adapters.sql.journal import SqlJournal
from veltrix.adapters.sql.order_rows import SqlOrderRows
from veltrix.adapters.sqlite import DocumentsFile, JournalFile
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.app.children.bootstrap import (
    SharedDocuments,
    connect_to_parent,
    inherited_socket,
    open_ledger_and_vault,
)
from veltrix.app.children.facts import FactDecoder
from veltrix.app.children.link import Handler, Link, RemotePort, unpickled
from veltrix.app.data_directory import signer_of
from veltrix.app.http_processes.messages import Setup, Status
from veltrix.app.http_processes.shared_times import SharedTimes
from veltrix.app.http_server import connections_of, serve_http, with_cors
from veltrix.app.process import raise_file_limit, run_on_fast_loop
from veltrix.app.registration import RegistrationPorts, build_registration_service
from veltrix.app.service_settings import registration_settings
from veltrix.app.telemetry import embedded_metrics, tracer_of, watch_registration
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.observability.logging import configure
from veltrix.observability.metrics import Metrics
from veltrix.ports.feed import Reply
from veltrix.ports.log import Appended, LogIdentity, LogRecord, Record

_Append = tuple[bytes, str, asyncio.Future[Appended]]
"""A record's value and trace context, and the future for its log position."""


class RemoteLog:
    """Proxy for the main process's log. Appends of one event loop iteration are sent as a batch."""

    def __init__(self, link: Link, identity: LogIdentity) -> None:
        self._link = link
        self._identity = identity
        self._waiting: dict[int, list[_Append]] = {}

    @property
    def identity(self) -> LogIdentity:
        return self._identity

    async def append(self, partition: int, record: Record) -> Appended:
        """Append one record; its reply comes to this process."""
        loop = asyncio.get_running_loop()
        if not self._waiting:
            loop.call_soon(self._send)
        future: asyncio.Future[Appended] = loop.create_future()
        self._waiting.setdefault(partition, []).append((record.value, record.trace, future))
        return await future

    def _send(self) -> None:
        waiting, self._waiting = self._waiting, {}
        for partition, appends in waiting.items():
            for start in range(0, len(appends), limits.APPEND_BATCH_MAX):
                batch = appends[start : start + limits.APPEND_BATCH_MAX]
                response = self._link.request(
                    "append", (partition, [(value, trace) for value, trace, _ in batch])
                )
                response.add_done_callback(partial(_resolve_appends, partition, batch))

    async def bounds(self, partition: int) -> tuple[int, int]:
        """Return the partition's first offset and its next offset to write."""
        first, next_offset = await self._link.request("bounds", partition)
        return first, next_offset

    async def read(self, partition: int, offset: int, max_records: int, wait_s: float) -> list[LogRecord]:
        """Read records through the main process, for erasures and histories."""
        rows = await self._link.request("read", (partition, offset, max_records, wait_s))
        return [LogRecord(*row) for row in rows]

    async def close(self) -> None:
        """Do nothing, because the main process owns the log."""


def _resolve_appends(partition: int, appends: Sequence[_Append], response: asyncio.Future[Any]) -> None:
    """Complete the futures of a batch of appends with their offsets, or with the error."""
    error = response.exception()
    first, append_ms = (0, 0) if error is not None else response.result()
    for offset, (_, _, future) in enumerate(appends, first):
        if future.done():
            continue
        if error is None:
            future.set_result(Appended(partition, offset, append_ms))
        else:
            future.set_exception(type(error)(str(error)))


class RemoteReplies:
    """Receives replies to commands from the main process."""

    def __init__(self, address: str) -> None:
        self.address = address
        self._receive: Callable[[Sequence[Reply]], None] = lambda _: None

    def receive(self, replies: Sequence[Reply]) -> None:
        """Hand replies to the listener."""
        self._receive(replies)

    def send(self, reply_to: str, replies: Sequence[Reply]) -> None:
        """Do nothing, because only the main process sends replies."""

    def listen(self, receive: Callable[[Sequence[Reply]], None]) -> None:
        """Hand every reply to `receive` from now on."""
        self._receive = receive


class _HttpProcess:
    """The state and main loop of an HTTP child process."""

    def __init__(self, listeners: Sequence[socket.socket], times: SharedTimes) -> None:
        self._listeners = listeners
        self._rate_limit_times = times
        self._feed = MemoryFeed()
        self._replies = RemoteReplies("")
        self._metrics: Metrics = embedded_metrics(SystemClock())
        self._halted: dict[int, str] = {}
        self._status = Status({}, "", ())
        self._stop = asyncio.Event()

    async def run(self, parent_fd: int) -> None:
        """Serve until the main process requests a stop or exits."""
        decoder = FactDecoder()
        handlers: dict[str, Handler] = {
            "replies": lambda content: self._replies.receive(decoder.decode_replies(content)),
            "facts": lambda content: self._feed.broadcast(decoder.decode_published(content)),
            "status": lambda content: self._update_status(unpickled(content)),
        }
        link = await connect_to_parent(parent_fd, handlers, self._metrics, self._stop)
        setup: Setup = unpickled(await link.request("setup", None))
        logging = setup.config.logging
        configure(logging.level, logging.format, sys.stderr)
        async with AsyncExitStack() as stack:
            await self._serve(link, setup, stack)

    async def _serve(self, link: Link, setup: Setup, stack: AsyncExitStack) -> None:
        config = _per_process_config(setup.config, setup.process_count)
        metrics = self._metrics
        self._replies.address = setup.address
        self._update_status(setup.status)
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
            processes=setup.process_count,
            rate_buckets=self._rate_limit_times,
            metrics_page=lambda accept: link.request("metrics", accept),
            hot_events=lambda: _unpickled(link.request("hot_events", None)),
        )
        ports = await _open_ports(link, setup, self._feed, self._replies, stack)
        tracer = tracer_of(config, "embedded", ports.clock, ports.entropy, metrics, stack)
        service = build_registration_service(config, setup.port, ports, settings, metrics, tracer, stack)
        watch_registration(metrics, service)
        await service.start()
        app = with_cors(service.app, config.http.allowed_origins)
        async with serve_http(app, self._listeners, config.http.backlog, metrics, connections):
            link.send("serving", None)
            await self._stop.wait()
            await service.stop()

    def _update_status(self, status: Status) -> None:
        self._status = status
        # Update in place, because the service's settings refer to this dictionary.
        self._halted.clear()
        self._halted.update(status.halted)


async def _unpickled(response: asyncio.Future[Any]) -> Any:
    return unpickled(await response)


async def _open_ports(
    link: Link, setup: Setup, feed: MemoryFeed, replies: RemoteReplies, stack: AsyncExitStack
) -> RegistrationPorts:
    config = setup.config
    clock = SystemClock()
    ledger, vault = await open_ledger_and_vault(config.data.directory, link, clock, stack)
    documents_file = DocumentsFile.for_reading(config.data.directory / "documents.db")
    stack.push_async_callback(documents_file.close)
    documents: Any = SharedDocuments(link, documents_file, config.data.directory)
    journal = await JournalFile.open(config.data.directory / "journal.db")
    stack.push_async_callback(journal.close)

    def remote(name: str) -> Any:
        return RemotePort(link, name)

    return RegistrationPorts(
        log=RemoteLog(link, setup.identity),
        queries=ledger,
        vault=vault,
        feed=feed,
        replies=replies,
        access=remote("access"),
        documents=documents,
        journal=SqlJournal(journal),
        order_rows=SqlOrderRows(journal),
        members=remote("members"),
        notification_settings=remote("notification_settings"),
        deliveries=remote("deliveries"),
        people=remote("people"),
        clock=clock,
        entropy=SystemEntropy(),
        signer=signer_of(config),
    )


def _per_process_config(config: Config, processes: int) -> Config:
    """Return the configuration with the server-wide limits divided among the processes, rounding up."""
    http = config.http
    held_requests_max = math.ceil(http.held_requests_max / processes)
    streams_max = math.ceil(http.streams_max / processes)
    return replace(config, http=replace(http, held_requests_max=held_requests_max, streams_max=streams_max))


def main() -> None:
    """Run the process. Arguments are file descriptors: parent link, rate limit memory, then listeners."""
    parent_fd, rate_limit_fd, *listeners = map(int, sys.argv[1:])
    raise_file_limit()

    async def run() -> None:
        process = _HttpProcess(
            [inherited_socket(descriptor) for descriptor in listeners], SharedTimes(rate_limit_fd)
        )
        await process.run(parent_fd)

    run_on_fast_loop(run())


if __name__ == "__main__":
    main()
