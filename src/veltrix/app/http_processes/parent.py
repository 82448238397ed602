"""Runs HTTP processes from the deciding process: starts them and answers them."""

from __future__ import annotations

import asyncio
import os
import socket
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import astuple, dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from veltrix.adapters.memory import MemoryReplies
from veltrix.app.children.facts import Outgoing
from veltrix.app.children.link import Handler, call_near, pickled
from veltrix.app.children.pool import Child, Kind, Pool
from veltrix.app.http_processes.messages import Setup, Status
from veltrix.app.http_processes.shared_times import shared_file
from veltrix.app.http_server import listen_beside
from veltrix.app.notice_process.parent import NoticeProcess
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.observability.logging import get_logger
from veltrix.observability.merged import MergedPage
from veltrix.observability.metrics import Metrics
from veltrix.ports.errors import Unavailable
from veltrix.ports.feed import Feed, Reply
from veltrix.ports.log import Appended, Record

if TYPE_CHECKING:
    from veltrix.app.registration import RegistrationPorts

_log = get_logger("http_processes")

_STATUS_S: Final = 1.0
_BUSY_S: Final = 0.5
_UNSENT_MAX_BYTES: Final = 32 * 1024 * 1024
_STOPPING_S: Final = 30.0
_MODULE: Final = "veltrix.app.http_processes.child"


@dataclass(frozen=True, slots=True)
class Served:
    """What the deciding process offers. `addresses` are where replies go.

    `append_all` appends some records to the log, and returns the position of the first one.
    """

    config: Config
    port: int
    ports: RegistrationPorts
    append_all: Callable[[int, Sequence[Record]], Awaitable[Appended]]
    addresses: dict[str, MemoryReplies]
    metrics: Metrics
    status: Callable[[], Status]


@dataclass(slots=True)
class OpenCommands:
    """Counts the commands of an HTTP process that have no reply yet."""

    _count: int = 0
    _most: int = 0
    _most_s: float = float("-inf")

    def add(self, now_s: float, count: int = 1) -> None:
        """So many commands have come."""
        self._count += count
        if self._count >= self._most or now_s - self._most_s > _BUSY_S:
            self._most, self._most_s = self._count, now_s

    def remove(self, count: int) -> None:
        """So many have a reply."""
        self._count = max(0, self._count - count)

    def most(self, now_s: float) -> int:
        """How many were open at once in the last half second.

        Commands come in groups, and in between the process works on other requests. After so long without a
        command, nobody waits, even if a reply was lost.
        """
        return self._most if now_s - self._most_s <= _BUSY_S else 0


class HttpProcesses:
    """A number of processes that serve HTTP on one listening socket.

    If there is a process for `notices`, it is launched with them, and shares their facts and page of metrics.
    """

    def __init__(
        self, listener: socket.socket, count: int, directory: Path, notices: NoticeProcess | None
    ) -> None:
        self.notices = notices
        self._listener = listener
        self._count = count
        self._served: asyncio.Future[Served] = asyncio.get_running_loop().create_future()
        seed = {"PYTHONHASHSEED": str(int.from_bytes(os.urandom(4), "big"))}
        kind = Kind("http", _MODULE, _STOPPING_S, self._handlers, self._ended, self._files, seed)
        self._pool = Pool(kind, count)
        self._commands: dict[str, OpenCommands] = {}
        self._tasks: list[asyncio.Task[None]] = []
        self._page: MergedPage | None = None
        self._facts = Outgoing()
        self._times = shared_file(directory)

    async def launch(self) -> None:
        """Start the processes, which wait for `offer`."""
        await self._pool.launch()
        if self.notices is not None:
            await self.notices.pool.launch()

    def offer(self, served: Served) -> None:
        """Let them begin."""
        self._served.set_result(served)
        self._tasks = [
            asyncio.create_task(self._publish(served.ports.feed), name="http-processes/facts"),
            asyncio.create_task(self._tell_status(served), name="http-processes/status"),
        ]

    @property
    def held(self) -> int:
        """About how many requests wait for a decision."""
        now_s = time.monotonic()
        return sum(commands.most(now_s) for commands in self._commands.values())

    async def start(self) -> None:
        """Return once requests are answered. Raises `Unavailable` if no process can start."""
        if not await self._pool.serving():
            raise Unavailable("no HTTP process can start; see the log")

    async def ended(self) -> None:
        """Return when no process can run any more."""
        await self._pool.ended()

    async def stop(self) -> None:
        """Let them answer what waits, and end them. Safe to call twice."""
        await self._pool.stop()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        if self._tasks:
            os.close(self._times)
        self._tasks = []

    @contextmanager
    def _files(self) -> Iterator[Sequence[int]]:
        shared = self._times, self._listener.fileno()
        own = listen_beside(self._listener) if self._count > 1 else None
        with own or nullcontext():  # nobody else keeps it, so that it ends with the process
            yield shared if own is None else (*shared, own.fileno())

    def _ended(self, address: str, reason: str) -> None:
        self._commands.pop(address, None)
        if self._served.done():
            self._served.result().addresses.pop(address, None)
        if reason:
            _log.error("http_process_ended", member=address, reason=reason)

    def _senders(self) -> list[Child]:
        """The process for notices, while one runs."""
        return [] if self.notices is None else list(self.notices.pool.children.values())

    def _all(self) -> list[Child]:
        return [*self._pool.children.values(), *self._senders()]

    def _handlers(self, address: str) -> Mapping[str, Handler]:
        commands = self._commands[address] = OpenCommands()

        async def setup(_: Any) -> bytes:
            served = await asyncio.shield(self._served)
            replies = MemoryReplies(address, served.addresses)
            replies.listen(lambda found: self._reply(address, found))
            log = served.ports.log.identity
            return pickled(Setup(served.config, served.port, log, address, self._count, served.status()))

        async def append(value: Sequence[Any]) -> tuple[int, int]:
            partition, said = value
            commands.add(time.monotonic(), len(said))
            records = [Record(command, trace, address) for command, trace in said]
            appended = await self._served.result().append_all(partition, records)
            return appended.offset, appended.append_ms

        async def bounds(partition: int) -> tuple[int, int]:
            return await self._served.result().ports.log.bounds(partition)

        async def read(place: Sequence[Any]) -> list[tuple[Any, ...]]:
            return [astuple(each) for each in await self._served.result().ports.log.read(*place)]

        async def call(content: bytes) -> bytes:
            answer: bytes = await call_near(self._served.result().ports, content)
            return answer

        def hot_events(_: Any) -> bytes:
            return pickled(self._served.result().metrics.hot.document(limits.HOT_EVENTS_SHOWN))

        return {
            "setup": setup,
            "append": append,
            "bounds": bounds,
            "read": read,
            "call": call,
            "metrics": self._metrics,
            "hot_events": hot_events,
        }

    def _reply(self, address: str, replies: Sequence[Reply]) -> None:
        child = self._pool.children.get(address)
        if child is not None:
            self._commands[address].remove(len(replies))
            child.link.tell("replies", self._facts.replies(address, replies))

    async def _publish(self, feed: Feed) -> None:
        """Pass published facts on. A process that reads slowly misses some, and notices the gap."""
        async for batch in feed.subscribe():
            for child in self._senders():
                if child.link.unsent_bytes < _UNSENT_MAX_BYTES:
                    child.link.tell("held", self.held)
            reading = [child for child in self._all() if child.link.unsent_bytes < _UNSENT_MAX_BYTES]
            contents = self._facts.published(batch, [child.address for child in reading])
            for child, content in zip(reading, contents, strict=True):
                child.link.tell("facts", content)

    async def _tell_status(self, served: Served) -> None:
        while True:
            await asyncio.sleep(_STATUS_S)
            content = pickled(served.status())
            for child in self._pool.children.values():
                child.link.tell("status", content)

    async def _metrics(self, accept: str) -> tuple[bytes, str]:
        """The metrics of all processes, added up."""
        served = self._served.result()
        await asyncio.gather(*(child.measure() for child in self._all()))
        if self._page is None:
            self._page = MergedPage(served.metrics, lambda: [child.process.pid for child in self._all()])
        return self._page.render(accept, {child.address: child.values for child in self._all()})
