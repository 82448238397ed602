"""A TCP proxy that can drop connections, or swallow everything that is sent."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress


class Relay:
    """A TCP proxy. `cut` aborts and refuses connections, and `mute` keeps them open but forwards nothing."""

    def __init__(self, target: str) -> None:
        self.redirect(target)
        self._server: asyncio.Server | None = None
        self._writers: set[asyncio.StreamWriter] = set()
        self._forwarding = asyncio.Event()
        self._forwarding.set()
        self._refusing = False
        self.address = ""

    async def start(self) -> None:
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        self.address = f"127.0.0.1:{self._server.sockets[0].getsockname()[1]}"

    def redirect(self, target: str) -> None:
        """Forward new connections to `target`. Open ones stay as they are."""
        host, _, port = target.rpartition(":")
        self._target = (host, int(port))

    def cut(self) -> None:
        """Abort all connections, and refuse new ones."""
        self._refusing = True
        for writer in list(self._writers):
            writer.transport.abort()

    def mute(self) -> None:
        """Stop forwarding in both directions, but keep the connections open."""
        self._forwarding.clear()

    def heal(self) -> None:
        """Forward again."""
        self._refusing = False
        self._forwarding.set()

    async def close(self) -> None:
        self.heal()
        self.cut()
        assert self._server is not None
        self._server.close()
        await self._server.wait_closed()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if self._refusing:
            writer.transport.abort()
            return
        upstream_reader, upstream_writer = await asyncio.open_connection(*self._target)
        self._writers |= {writer, upstream_writer}
        with suppress(asyncio.CancelledError):  # the test is over
            await asyncio.gather(self._pump(reader, upstream_writer), self._pump(upstream_reader, writer))
        self._writers -= {writer, upstream_writer}

    async def _pump(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError):
            while data := await reader.read(65_536):
                await self._forwarding.wait()
                writer.write(data)
                await writer.drain()
        writer.transport.abort()


@asynccontextmanager
async def relay(target: str) -> AsyncIterator[Relay]:
    """Run a proxy to `target`, which is given as "host:port"."""
    proxy = Relay(target)
    await proxy.start()
    try:
        yield proxy
    finally:
        await proxy.close()
