"""An organizer's own website."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager, suppress


@asynccontextmanager
async def a_website(script: str):
    """A page on another port, which has this line of HTML."""
    page = f"<!doctype html><html lang=de><title>Club</title><body><p>Welcome</p>{script}"

    async def answer(reader, writer):
        with suppress(asyncio.IncompleteReadError):  # browsers open connections that they may need
            await reader.readuntil(b"\r\n\r\n")
        head = f"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nContent-Length: {len(page)}\r\n"
        writer.write(f"{head}Connection: close\r\n\r\n{page}".encode())
        await writer.drain()
        writer.close()

    server = await asyncio.start_server(answer, "127.0.0.1", 0)
    async with server:
        yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
