"""Messages and remote calls between the main process and a child, over a socket.

Messages sent in one iteration of the event loop share a frame, so thousands of requests a second need about a
hundred frames. Both ends run the same version and trust each other, so objects may be pickled.
"""

from __future__ import annotations

import asyncio
import pickle
from collections.abc import Awaitable, Callable, Mapping
from struct import Struct
from typing import Any, Final, cast

import msgspec

from veltrix.observability.logging import get_logger
from veltrix.ports.errors import Unavailable

_log = get_logger("serve")

_LENGTH_PREFIX: Final = Struct("<I")
"""The length prefix of a frame."""
_RESPONSE: Final = ""
"""The message kind of a successful response."""
_ERROR: Final = "!"
"""The message kind of a response that carries a pickled exception."""
_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(list[tuple[str, int, Any]]).decode

Handler = Callable[[Any], Any]
"""Takes a message's payload. For a request, it returns the response or an awaitable of it."""


class Link(asyncio.Protocol):
    """One end of the connection. `handlers` is keyed by message kind; `on_lost` is called on disconnect.

    A message is (kind, request id, payload), where the id 0 means that no response is expected.
    Payloads must be encodable by msgpack; use `pickled` for other values.
    """

    def __init__(self, handlers: Mapping[str, Handler], on_lost: Callable[[], None]) -> None:
        self._handlers = handlers
        self._on_lost = on_lost
        self._loop = asyncio.get_running_loop()
        self._received = bytearray()
        self._outgoing: list[tuple[str, int, Any]] = []
        self._pending_requests: dict[int, asyncio.Future[Any]] = {}
        self._last_request_id = 0
        self._tasks: set[asyncio.Task[None]] = set()
        self._transport: asyncio.Transport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)

    def connection_lost(self, exc: Exception | None) -> None:
        """Fail all pending requests and cancel running handlers."""
        self._transport = None
        for future in self._pending_requests.values():
            if not future.done():
                future.set_exception(Unavailable("the other process has ended"))
        self._pending_requests.clear()
        for task in self._tasks:
            task.cancel()
        self._on_lost()

    @property
    def unsent_bytes(self) -> int:
        """The number of bytes in the transport's write buffer."""
        return 0 if self._transport is None else self._transport.get_write_buffer_size()

    def close(self) -> None:
        """Close the connection after everything was sent."""
        if self._transport is not None:
            self._flush()
            self._transport.close()

    def send(self, kind: str, value: Any) -> None:
        """Send a one-way message. Does nothing once the connection is lost."""
        self._enqueue((kind, 0, value))

    def request(self, kind: str, value: Any) -> asyncio.Future[Any]:
        """Send a request. The returned future has the response, the handler's error, or `Unavailable`."""
        future: asyncio.Future[Any] = self._loop.create_future()
        if self._transport is None:
            future.set_exception(Unavailable("the other process has ended"))
            return future
        self._last_request_id = request_id = self._last_request_id + 1
        self._pending_requests[request_id] = future
        self._enqueue((kind, request_id, value))
        return future

    def data_received(self, data: bytes) -> None:
        """Handle all complete messages."""
        received = self._received
        received += data
        offset = 0
        while len(received) - offset >= _LENGTH_PREFIX.size:
            end = offset + _LENGTH_PREFIX.size + _LENGTH_PREFIX.unpack_from(received, offset)[0]
            if len(received) < end:
                break
            content = bytes(memoryview(received)[offset + _LENGTH_PREFIX.size : end])
            offset = end
            for item in _decode(content):
                self._handle(*item)
        if offset:
            del received[:offset]

    def _enqueue(self, item: tuple[str, int, Any]) -> None:
        if not self._outgoing:
            self._loop.call_soon(self._flush)
        self._outgoing.append(item)

    def _flush(self) -> None:
        if self._outgoing and self._transport is not None:
            content = _encode(self._outgoing)
            self._transport.write(_LENGTH_PREFIX.pack(len(content)) + content)
        self._outgoing = []

    def _handle(self, kind: str, request_id: int, value: Any) -> None:
        if kind in (_RESPONSE, _ERROR):
            future = self._pending_requests.pop(request_id, None)
            if future is None or future.done():
                return
            if kind == _ERROR:
                future.set_exception(unpickled(value))
            else:
                future.set_result(value)
            return
        try:
            response = self._handlers[kind](value)
        except Exception as error:
            self._report_failure(kind, request_id, error)
            return
        if request_id and isinstance(response, Awaitable):
            task = self._loop.create_task(self._respond(kind, request_id, response))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)
        elif request_id:
            self._enqueue((_RESPONSE, request_id, response))

    async def _respond(self, kind: str, request_id: int, response: Awaitable[Any]) -> None:
        try:
            self._enqueue((_RESPONSE, request_id, await response))
        except Exception as error:
            self._report_failure(kind, request_id, error)

    def _report_failure(self, kind: str, request_id: int, error: Exception) -> None:
        if request_id:
            self._enqueue((_ERROR, request_id, pickled(error)))
        else:
            _log.error("message_failed", kind=kind, error=f"{type(error).__name__}: {error}")


def pickled(value: object) -> bytes:
    return pickle.dumps(value, pickle.HIGHEST_PROTOCOL)


def unpickled(content: bytes) -> Any:
    return pickle.loads(content)  # noqa: S301 - both processes are parts of one server


class RemotePort:
    """Proxy that calls the async methods of a named port in the other process."""

    def __init__(self, link: Link, name: str) -> None:
        self._link = link
        self._name = name

    def __getattr__(self, method: str) -> Callable[..., Awaitable[Any]]:
        async def call(*args: Any, **options: Any) -> Any:
            content = pickled((self._name, method, args, options))
            return unpickled(await self._link.request("call", content))

        return call


async def handle_remote_call(ports: object, content: bytes) -> bytes:
    """Run a call from a `RemotePort` on the local `ports`, and return the pickled result."""
    name, method, args, options = unpickled(content)
    return pickled(await getattr(getattr(ports, name), method)(*args, **options))
