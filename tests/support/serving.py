"""Serves an application on a loopback port."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Any

import uvicorn

from tests.support.platform import Platform


@asynccontextmanager
async def served(platform: Platform) -> AsyncIterator[str]:
    """Serve the platform over HTTP, and yield its URL."""
    async with served_app(platform.service.app) as url:
        yield url


@asynccontextmanager
async def served_app(app: Any, port: int = 0, **tls: str) -> AsyncIterator[str]:
    """Serve an ASGI application, and yield its URL. `tls` holds Uvicorn's certificate options."""
    listener = socket.create_server(("127.0.0.1", port))  # takes connections before the server runs
    config = uvicorn.Config(
        app,
        log_config=None,
        access_log=False,
        lifespan="off",
        timeout_graceful_shutdown=1,
        ws="none",
        **tls,
    )
    server = uvicorn.Server(config)
    serving = asyncio.create_task(server.serve([listener]))
    try:
        yield f"{'https' if tls else 'http'}://127.0.0.1:{listener.getsockname()[1]}"
    finally:
        server.should_exit = True
        with suppress(asyncio.CancelledError):
            await serving
