"""Starts the HTTP child processes from the main process, and handles their remote calls.

Children send commands (write requests) to be appended to the log. The main process returns a reply with each
command's outcome (its decision), and broadcasts the resulting facts to all children. A child's `address` is
its unique name.
"""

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
from veltrix.app.children.facts import FactEncoder
from veltrix.app.children.link import Handler, handle_remote_call, pickled
from veltrix.app.children.pool import Child, ChildPool, ChildSpec
from veltrix.app.http_processes.messages import Setup, Status
from veltrix.app.http_processes.shared_times import shared_file
from veltrix.app.http_server import reuse_port_socket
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

_STATUS_INTERVAL_S: Final = 1.0
_PEAK_WINDOW_S: Final = 0.5
_UNSENT_MAX_BYTES: Final = 32 * 1024 * 1024
_STOP_TIMEOUT_S: Final = 30.0
_MODULE: Final = "veltrix.app.http_processes.child"


@dataclass(frozen=True, slots=True)
class ParentResources:
    """The resources of the main process that HTTP processes use."""

    config: Config
    port: int
    ports: RegistrationPorts
    append_all: Callable[[int, Sequence[Record]], Awaitable[Appended]]
    """Appends records to a log partition, and returns the position of the first record."""
    reply_channels: dict[str, MemoryReplies]
    """The reply channel of each child, by its address."""
    metrics: Metrics
    status: Callable[[], Status]


@dataclass(slots=True)
class OpenCommands:
    """Counts the commands of an HTTP process that have no reply yet."""

    _count: int = 0
    _peak: int = 0
    _peak_at_s: float = float("-inf")

    def add(self, now_s: float, count: int = 1) -> None:
        """Count newly received commands."""
        self._count += count
        if self._count >= self._peak or now_s - self._peak_at_s > _PEAK_WINDOW_S:
            self._peak, self._peak_at_s = self._count, now_s

    def remove(self, count: int) -> None:
        """Subtract commands that have received a reply."""
        self._count = max(0, self._count - count)

    def recent_peak(self, now_s: float) -> int:
        """Return the peak number of open commands in the last half second.

        Commands arrive in bursts, so the current count would understate the load. The peak expires, so a lost
        reply does not make an idle process look busy.
        """
        return self._peak if now_s - self._peak_at_s <= _PEAK_WINDOW_S else 0


class HttpProcesses:
    """A pool of processes that serve HTTP on one listening socket.

    The optional `notice_process` sends mails and webhooks. It is launched with the pool and receives the
    same facts, and its metrics are merged with the pool's.
    """

    def __init__(
        self, listener: socket.socket, count: int, directory: Path, notice_process: NoticeProcess | None
    ) -> None:
        self.notice_process = notice_process
        self._listener = listener
        self._count = count
        self._resources: asyncio.Future[ParentResources] = asyncio.get_running_loop().create_future()
        # The children share a hash table for rate limits, so they must hash strings alike.
        seed = {"PYTHONHASHSEED": str(int.from_bytes(os.urandom(4), "big"))}
        spec = ChildSpec(
            "http",
            _MODULE,
            _STOP_TIMEOUT_S,
            self._handlers,
            self._on_child_exit,
            self._inherited_descriptors,
            seed,
        )
        self._pool = ChildPool(spec, count)
        self._commands: dict[str, OpenCommands] = {}
        self._tasks: list[asyncio.Task[None]] = []
        self._metrics_page: MergedPage | None = None
        self._encoder = FactEncoder()
        self._rate_limit_file = shared_file(directory)

    async def launch(self) -> None:
        """Start the processes, which wait for `provide_resources`."""
        await self._pool.launch()
        if self.notice_process is not None:
            await self.notice_process.pool.launch()

    def provide_resources(self, resources: ParentResources) -> None:
        """Provide the resources that the children are waiting for, and start sending facts and status."""
        self._resources.set_result(resources)
        self._tasks = [
            asyncio.create_task(self._publish(resources.ports.feed), name="http-processes/facts"),
            asyncio.create_task(self._broadcast_status(resources), name="http-processes/status"),
        ]

    @property
    def held(self) -> int:
        """The approximate number of requests that are waiting for a decision."""
        now_s = time.monotonic()
        return sum(commands.recent_peak(now_s) for commands in self._commands.values())

    async def start(self) -> None:
        """Wait until a child serves requests. Raises `Unavailable` if none can start."""
        if not await self._pool.wait_until_serving():
            raise Unavailable("no HTTP process can start; see the log")

    async def wait_until_ended(self) -> None:
        """Wait until the pool has stopped restarting its processes."""
        await self._pool.wait_until_ended()

    async def stop(self) -> None:
        """Stop the children after they finish their pending requests. Safe to call twice."""
        await self._pool.stop()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        if self._tasks:
            os.close(self._rate_limit_file)
        self._tasks = []

    @contextmanager
    def _inherited_descriptors(self) -> Iterator[Sequence[int]]:
        shared = self._rate_limit_file, self._listener.fileno()
        extra_listener = reuse_port_socket(self._listener) if self._count > 1 else None
        with extra_listener or nullcontext():  # close our copy, so that it closes with the child
            yield shared if extra_listener is None else (*shared, extra_listener.fileno())

    def _on_child_exit(self, address: str, reason: str) -> None:
        self._commands.pop(address, None)
        if self._resources.done():
            self._resources.result().reply_channels.pop(address, None)
        if reason:
            _log.error("http_process_ended", member=address, reason=reason)

    def _notice_children(self) -> list[Child]:
        return [] if self.notice_process is None else list(self.notice_process.pool.children.values())

    def _all_children(self) -> list[Child]:
        return [*self._pool.children.values(), *self._notice_children()]

    def _handlers(self, address: str) -> Mapping[str, Handler]:
        commands = self._commands[address] = OpenCommands()

        async def setup(_: Any) -> bytes:
            resources = await asyncio.shield(self._resources)
            replies = MemoryReplies(address, resources.reply_channels)
            replies.listen(lambda batch: self._reply(address, batch))
            log_identity = resources.ports.log.identity
            return pickled(
                Setup(
                    resources.config, resources.port, log_identity, address, self._count, resources.status()
                )
            )

        async def append(value: Sequence[Any]) -> tuple[int, int]:
            partition, items = value
            commands.add(time.monotonic(), len(items))
            records = [Record(command, trace, address) for command, trace in items]
            appended = await self._resources.result().append_all(partition, records)
            return appended.offset, appended.append_ms

        async def bounds(partition: int) -> tuple[int, int]:
            return await self._resources.result().ports.log.bounds(partition)

        async def read(arguments: Sequence[Any]) -> list[tuple[Any, ...]]:
            return [astuple(record) for record in await self._resources.result().ports.log.read(*arguments)]

        async def call(content: bytes) -> bytes:
            result: bytes = await handle_remote_call(self._resources.result().ports, content)
            return result

        def hot_events(_: Any) -> bytes:
            """Return the pickled report of the events with the most traffic."""
            return pickled(self._resources.result().metrics.hot.document(limits.HOT_EVENTS_SHOWN))

        return {
            "setup": setup,
            "append": append,
            "bounds": bounds,
            "read": read,
            "call": call,
            "metrics": self._render_metrics,
            "hot_events": hot_events,
        }

    def _reply(self, address: str, replies: Sequence[Reply]) -> None:
        child = self._pool.children.get(address)
        if child is not None:
            self._commands[address].remove(len(replies))
            child.link.send("replies", self._encoder.encode_replies(address, replies))

    async def _publish(self, feed: Feed) -> None:
        """Forward published facts to the children. A slow child is skipped, and later notices the gap."""
        async for batch in feed.subscribe():
            for child in self._notice_children():
                if child.link.unsent_bytes < _UNSENT_MAX_BYTES:
                    child.link.send("held", self.held)  # mail is delayed while many requests wait
            recipients = [
                child for child in self._all_children() if child.link.unsent_bytes < _UNSENT_MAX_BYTES
            ]
            contents = self._encoder.encode_published(batch, [child.address for child in recipients])
            for child, content in zip(recipients, contents, strict=True):
                child.link.send("facts", content)

    async def _broadcast_status(self, resources: ParentResources) -> None:
        while True:
            await asyncio.sleep(_STATUS_INTERVAL_S)
            content = pickled(resources.status())
            for child in self._pool.children.values():
                child.link.send("status", content)

    async def _render_metrics(self, accept: str) -> tuple[bytes, str]:
        """Render the summed metrics of all processes, and return the body and its content type."""
        resources = self._resources.result()
        await asyncio.gather(*(child.refresh_metrics() for child in self._all_children()))
        if self._metrics_page is None:
            self._metrics_page = MergedPage(
                resources.metrics, lambda: [child.process.pid for child in self._all_children()]
            )
        return self._metrics_page.render(
            accept, {child.address: child.values for child in self._all_children()}
        )
