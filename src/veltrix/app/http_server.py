"""The HTTP server of a process (uvicorn)."""

from __future__ import annotations

import asyncio
import errno
import gc
import socket
import sys
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from functools import partial
from typing import Any, Final, cast

import uvicorn
from starlette.middleware.cors import CORSMiddleware
from starlette.types import ASGIApp

from veltrix.app.acceptor import Acceptor
from veltrix.app.connections import ConnectionLimits, Connections, protocol_of
from veltrix.app.process import file_limit, watch_event_loop
from veltrix.config.model import Http
from veltrix.observability.metrics import Metrics
from veltrix.ports.errors import Unavailable

# Many requests make millions of short-lived objects and few cycles: collect rarely, and exclude the objects
# that exist before the first request. The middle generation stays small, because its collection pauses a
# process that has just loaded a large event.
_GC_THRESHOLD: Final = (50_000, 4, 400)
_SHUTDOWN_S: Final = 10
_STARTED_POLL_S: Final = 0.005
_DATE_REFRESH_S: Final = 1.0  # the resolution of the Date header
# Headers that browsers do not allow by default (Fetch, CORS protocol).
_REQUEST_HEADERS: Final = (
    "authorization", "content-type", "idempotency-key", "x-idempotency-key", "if-match", "if-none-match",
    "last-event-id", "prefer", "traceparent", "tracestate",
)  # fmt: skip
_RESPONSE_HEADERS: Final = (
    "etag", "idempotency-key", "idempotent-replayed", "ignored-fields", "location", "preference-applied",
    "retry-after", "x-trace-id",
)  # fmt: skip
_METHODS: Final = ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE")
_REMEDIES: Final = {
    errno.EADDRINUSE: "stop the program that uses it, or choose another port (0 takes a free one)",
    errno.EACCES: "choose a port from 1024 on, which needs no special rights",
}


class _Server(uvicorn.Server):
    """uvicorn with our `Acceptor`, and without its signal handlers; the command line handles signals."""

    def __init__(self, config: uvicorn.Config, connections: Connections) -> None:
        super().__init__(config)
        self._connections = connections
        self._stopped = asyncio.Event()

    def stop(self) -> None:
        """Begin a graceful shutdown."""
        self.should_exit = True
        self._stopped.set()

    async def main_loop(self) -> None:
        """Keep the Date header current until `stop`. uvicorn's own loop polls ten times a second."""
        while not await self.on_tick(counter=0):
            with suppress(TimeoutError):
                async with asyncio.timeout(_DATE_REFRESH_S):
                    await self._stopped.wait()

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        await super().startup([])
        protocol: Any = self.config.http_protocol_class
        new_protocol = partial(protocol, self.config, self.server_state, {}, asyncio.get_running_loop())
        self.servers = [
            cast(
                "asyncio.Server",
                Acceptor(listener, self.config.backlog, new_protocol, self._connections.free_slots),
            )
            for listener in sockets or ()
        ]

    @contextmanager
    def capture_signals(self) -> Iterator[None]:
        yield


def listen_on(section: str, host: str, port: int, backlog: int) -> socket.socket:
    """A listening socket. `section` is the configuration section, for errors. Raises `Unavailable`."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        return socket.create_server((host, port), family=family, backlog=backlog)
    except OSError as error:
        remedy = _REMEDIES.get(error.errno or 0, "choose an address of this machine, such as 127.0.0.1")
        raise Unavailable(
            f"cannot listen on {section}.host {host!r}, {section}.port {port}: "
            f"{error.strerror or error}; {remedy}"
        ) from error


def reuse_port_socket(listener: socket.socket) -> socket.socket | None:
    """Bind another socket to the listener's address with SO_REUSEPORT. Return None if that is unsupported.

    Linux spreads new connections evenly over such sockets. Processes that share one socket would receive very
    uneven numbers of connections.
    """
    if sys.platform != "linux":
        return None
    sibling = socket.socket(listener.family, listener.type)
    try:
        for sock in (listener, sibling):
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        sibling.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if listener.family == socket.AF_INET6:
            v6_only = listener.getsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY)
            sibling.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, v6_only)
        sibling.bind(listener.getsockname())
    except OSError:
        sibling.close()
        return None
    return sibling


def with_cors(app: ASGIApp, origins: Sequence[str]) -> ASGIApp:
    """Allow scripts of these websites to call the application (CORS). It uses no cookies."""
    if not origins:
        return app
    return CORSMiddleware(
        app,
        allow_origins=origins,
        allow_methods=_METHODS,
        allow_headers=_REQUEST_HEADERS,
        expose_headers=_RESPONSE_HEADERS,
    )


@asynccontextmanager
async def serve_http(
    app: ASGIApp,
    listeners: Sequence[socket.socket],
    backlog: int,
    metrics: Metrics,
    connections: Connections,
) -> AsyncIterator[asyncio.Task[None]]:
    """Serve while the block runs; yields the server's task. Raises `Unavailable` if it does not start."""
    server = _Server(server_config(app, backlog, connections), connections)
    serving = asyncio.create_task(server.serve(sockets=list(listeners)), name="http")
    watching = asyncio.create_task(connections.watch(), name="connections")
    try:
        await _wait_until_started(server, serving)
        async with monitored_event_loop(metrics):
            yield serving
    finally:
        server.stop()
        await asyncio.gather(serving, return_exceptions=True)
        watching.cancel()
        await asyncio.gather(watching, return_exceptions=True)


@asynccontextmanager
async def monitored_event_loop(metrics: Metrics) -> AsyncIterator[None]:
    """Measure event loop lag while the block runs, and tune the garbage collector for short pauses."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(*_GC_THRESHOLD)
    watching = asyncio.create_task(watch_event_loop(metrics.loop_lag), name="loop-lag")
    try:
        yield
    finally:
        watching.cancel()
        await asyncio.gather(watching, return_exceptions=True)


def connections_of(http: Http | None, metrics: Metrics) -> Connections:
    """Create a server's connection tracker, with limits from `http` and the open-file limit."""
    if http is None:
        return Connections(ConnectionLimits.from_file_limit(file_limit()), metrics)
    return Connections(
        ConnectionLimits.from_file_limit(
            file_limit(), http.connections_per_address, http.trusted_proxies, http.headers_timeout_s
        ),
        metrics,
    )


def uncancel() -> None:
    """Clear the current task's cancellation, so that it can shut down gracefully."""
    task = asyncio.current_task()
    if task is not None:
        task.uncancel()


def server_config(app: ASGIApp, backlog: int, connections: Connections) -> uvicorn.Config:
    """Return the Uvicorn configuration for an app. The benchmarks use it too."""
    return uvicorn.Config(
        app,
        http=protocol_of(connections),
        ws="none",
        lifespan="off",
        loop="none",
        access_log=False,
        log_config=None,
        log_level="warning",
        server_header=False,
        proxy_headers=False,
        backlog=backlog,
        timeout_graceful_shutdown=_SHUTDOWN_S,
    )


async def _wait_until_started(server: _Server, serving: asyncio.Task[None]) -> None:
    while not server.started:  # uvicorn gives no signal
        if serving.done():
            await serving
            raise Unavailable("the HTTP server stopped before it was ready")
        await asyncio.sleep(_STARTED_POLL_S)
