"""Proxies that count the requests that clients send to PostgreSQL and to Kafka, without TLS."""

import asyncio
from collections import Counter
from contextlib import asynccontextmanager, closing, suppress

_STATEMENTS = (b"Q", b"E")
"""The types of PostgreSQL's messages Query and Execute."""
_KAFKA_REQUESTS = {0: "produce", 1: "fetch"}


async def _read_sized(reader, *, size_includes_itself=False) -> bytes:
    size = await reader.readexactly(4)
    return size + await reader.readexactly(int.from_bytes(size) - (4 if size_includes_itself else 0))


class CountingProxy:
    """Listens at `address`, and forwards to the server at `target`. Both have the form "host:port"."""

    def __init__(self, target: str):
        self.target, self.address = target, ""
        self.counts = Counter()

    @asynccontextmanager
    async def running(self):
        connections = []

        def accept(reader, writer):
            connections.append(asyncio.create_task(self._serve(reader, writer)))

        async with await asyncio.start_server(accept, "127.0.0.1", 0) as server:
            self.address = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
            try:
                yield self
            finally:
                server.close()
                for connection in connections:
                    connection.cancel()
                await asyncio.gather(*connections, return_exceptions=True)

    async def read_request(self, reader) -> bytes:
        raise NotImplementedError

    async def read_response(self, reader) -> bytes:
        return await reader.read(65_536)

    async def _serve(self, reader, writer):
        with closing(writer):
            server_reader, server_writer = await asyncio.open_connection(*self.target.split(":"))
            with closing(server_writer):
                await asyncio.gather(
                    self._forward(self.read_request, reader, server_writer),
                    self._forward(self.read_response, server_reader, writer),
                )

    async def _forward(self, read, reader, writer):
        try:
            with suppress(OSError, asyncio.IncompleteReadError):
                while message := await read(reader):
                    writer.write(message)
                    await writer.drain()
        finally:
            writer.close()


class PostgresProxy(CountingProxy):
    async def read_request(self, reader) -> bytes:
        kind = await reader.readexactly(1)
        if kind == b"\0":  # a startup message has no type, and begins with its size
            size = await reader.readexactly(3)
            return kind + size + await reader.readexactly(int.from_bytes(size) - 4)
        if kind in _STATEMENTS:
            self.counts["statements"] += 1
        return kind + await _read_sized(reader, size_includes_itself=True)


class KafkaProxy(CountingProxy):
    async def read_request(self, reader) -> bytes:
        request = await _read_sized(reader)
        self.counts[_KAFKA_REQUESTS.get(int.from_bytes(request[4:6]), "other")] += 1
        return request

    async def read_response(self, reader) -> bytes:
        """Advertise the proxy instead of the broker, so that clients cannot bypass it."""
        return (await _read_sized(reader)).replace(_advertised(self.target), _advertised(self.address))


def _advertised(address: str) -> bytes:
    host, port = address.split(":")
    return host.encode() + int(port).to_bytes(4)
