"""Starts child processes of one kind, restarts them when they exit, and stops them."""

from __future__ import annotations

import asyncio
import socket
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec

from veltrix.app.children.link import Handler, Link
from veltrix.app.process import child_environment
from veltrix.domain import limits
from veltrix.domain.backoff import backoff_delay_s
from veltrix.observability.merged import Values
from veltrix.ports.errors import Unavailable

_PROCESS_STARTS_MAX: Final = 3  # failed starts of a child process before the server gives up
METRICS_WAIT_S: Final = 2.0  # how long to wait for the metrics of another process

_decode_values: Final = msgspec.msgpack.Decoder(Values).decode


@dataclass(slots=True)
class Child:
    """A running child process."""

    address: str
    """The child's unique name: its kind and a serial number."""
    process: asyncio.subprocess.Process
    link: Link
    serving: bool = False
    """Whether the child has reported that it is ready."""
    values: Values = field(default_factory=dict)
    """The metrics that were last fetched from the child."""

    async def refresh_metrics(self) -> None:
        """Fetch the child's metrics into `values`, keeping the old ones on a timeout."""
        if self.serving:
            with suppress(TimeoutError, Unavailable):
                async with asyncio.timeout(METRICS_WAIT_S):
                    self.values = _decode_values(await self.link.request("values", None))


@dataclass(frozen=True, slots=True)
class ChildSpec:
    """The configuration for one kind of child process."""

    name: str
    module: str
    """The module that is run with `python -m`."""
    stop_timeout_s: float
    """How long a child may take to shut down before it is killed."""
    handlers: Callable[[str], Mapping[str, Handler]]
    """Takes a child's address, and returns the handlers for its messages."""
    on_exit: Callable[[str, str], None]
    """Called with the address and the reason when a child exits.

    The reason is empty after a requested stop.
    """
    files: Callable[[], AbstractContextManager[Sequence[int]]] = lambda: nullcontext(())
    """Provides additional file descriptors for the child to inherit."""
    environment: Mapping[str, str] = field(default_factory=dict)


class ChildPool:
    """A fixed number of processes of one kind. `children` holds the running ones by address."""

    def __init__(self, kind: ChildSpec, count: int) -> None:
        self.children: dict[str, Child] = {}
        self._kind = kind
        self._count = count
        self._launch_count = 0
        self._tasks: list[asyncio.Task[None]] = []
        self._stopping = asyncio.Event()
        self._launched = asyncio.Event()
        self._ready = asyncio.Event()

    async def launch(self) -> None:
        """Start the children without waiting for readiness, so that they load in parallel with the parent."""
        self._tasks = [
            asyncio.create_task(self._keep_running(), name=f"{self._kind.name}-process/{number}")
            for number in range(self._count)
        ]
        await self._wait_for(self._launched)

    async def wait_until_serving(self) -> bool:
        """Wait until a child is ready. Return False if the children fail to start."""
        return await self._wait_for(self._ready)

    async def wait_until_ended(self) -> None:
        """Wait until the pool has stopped restarting all of its children."""
        await asyncio.wait(self._tasks)

    async def stop(self) -> None:
        """Stop the children gracefully, and kill them after the timeout. Safe to call twice."""
        self._stopping.set()
        children = list(self.children.values())
        for child in children:
            if child.serving:
                child.link.send("stop", None)
            else:  # it has no work yet, and may wait for a setup that never comes
                child.link.close()
        if children:
            exits = [asyncio.create_task(child.process.wait()) for child in children]
            await asyncio.wait(exits, timeout=self._kind.stop_timeout_s)
            for child in children:
                if child.process.returncode is None:
                    child.process.kill()
            await asyncio.gather(*exits)
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _wait_for(self, event: asyncio.Event) -> bool:
        """Wait until the event is set or a supervising task ends, and return whether it is set."""
        waiting = asyncio.create_task(event.wait())
        await asyncio.wait([waiting, *self._tasks], return_when=asyncio.FIRST_COMPLETED)
        waiting.cancel()
        return event.is_set()

    async def _keep_running(self) -> None:
        """Run one child, and restart it with backoff whenever it exits."""
        failures = 0
        while not self._stopping.is_set():
            child = await self._launch()
            code = await child.process.wait()
            child.link.close()
            del self.children[child.address]
            self._kind.on_exit(child.address, "" if self._stopping.is_set() else f"exit code {code}")
            failures = 0 if child.serving else failures + 1
            # Give up only if no child of this pool has ever become ready.
            if failures >= _PROCESS_STARTS_MAX and not self._ready.is_set():
                return
            await asyncio.sleep(backoff_delay_s(limits.BACKOFF_MIN_S, limits.BACKOFF_MAX_S, failures))

    async def _launch(self) -> Child:
        kind = self._kind
        self._launch_count += 1
        address = f"{kind.name}-{self._launch_count}"
        parent_socket, child_socket = socket.socketpair()
        with child_socket, kind.files() as inherited:
            files = [child_socket.fileno(), *inherited]
            process = await asyncio.create_subprocess_exec(
                *(sys.executable, "-P", "-m", kind.module),
                *map(str, files),
                stdin=asyncio.subprocess.DEVNULL,
                pass_fds=files,
                env={**child_environment(), **kind.environment},
                start_new_session=True,  # Ctrl-C is for this process, which then stops the child
            )
        parent_socket.setblocking(False)

        def on_serving(_: Any) -> None:
            child.serving = True
            self._ready.set()

        link = Link({**kind.handlers(address), "serving": on_serving}, lambda: None)
        child = Child(address, process, link)
        await asyncio.get_running_loop().create_connection(lambda: link, sock=parent_socket)
        self.children[address] = child
        if len(self.children) == self._count:
            self._launched.set()
        return child
