"""Runs `veltrix serve`: opens the listening socket, starts child processes, and runs all services.

`platform.registration` is the service that handles HTTP requests, or the pool of processes that run it.
"""

from __future__ import annotations

import asyncio
import socket
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Final

from veltrix.adapters.sqlite import DataDirectoryLock
from veltrix.adapters.sqlite.database import check_space, check_version
from veltrix.adapters.sqlite.faults import check_files
from veltrix.adapters.sqlite.uploaded_files import migrate_uploads_to_files
from veltrix.app.data_directory import DataDirectory
from veltrix.app.http_processes.parent import HttpProcesses
from veltrix.app.http_server import listen_on, monitored_event_loop, serve_http, uncancel, with_cors
from veltrix.app.machine import http_processes_of
from veltrix.app.notice_process.parent import NoticeProcess
from veltrix.app.process import notify_systemd
from veltrix.app.replica.fencing import unless_superseded
from veltrix.app.replica.setup import checked_replica
from veltrix.app.replica.upkeep import upkeep
from veltrix.app.sealed_history import prepare_history
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import Unavailable

if TYPE_CHECKING:
    from veltrix.app.embedded import Platform

_HTTP_PROCESSES_FOR_NOTICE_PROCESS: Final = 2  # with fewer, the main process sends the notices
_PROGRESS_INTERVAL_S: Final = 2.0
_START_EXTENSION_US: Final = 900 * 10**6

_log = get_logger("serve")


@dataclass(frozen=True, slots=True)
class Started:
    """The addresses and data directory of a started server."""

    url: str
    local_url: str
    data: Path
    channel: str
    """How mail is delivered: `smtp`, or `spool` for files in a directory."""
    sign_in_url: str
    """The sign-in link that creates the first owner account; empty if an account exists."""


class _StartProgress:
    """Logs the progress of long work before the start, and asks systemd to keep waiting."""

    def __init__(self) -> None:
        self._step = ""
        self._logged_s = 0.0

    def __call__(self, step: str, done: int, total: int) -> None:
        now_s = time.monotonic()
        if step != self._step or now_s - self._logged_s >= _PROGRESS_INTERVAL_S:
            self._step, self._logged_s = step, now_s
            _log.info("preparing_history", step=step, done=done, total=total)
            notify_systemd(f"EXTEND_TIMEOUT_USEC={_START_EXTENSION_US}")


@asynccontextmanager
async def _serving(
    platform: Platform, listener: socket.socket, config: Config
) -> AsyncIterator[asyncio.Task[None]]:
    """Serve HTTP while the block runs, in this process or in child processes."""
    if isinstance(platform.registration, HttpProcesses):
        async with monitored_event_loop(platform.metrics):
            yield asyncio.create_task(platform.registration.wait_until_ended(), name="http")
        return
    assert platform.connections is not None, "this process serves HTTP"
    app = with_cors(platform.registration.app, config.http.allowed_origins)
    async with serve_http(
        app, [listener], config.http.backlog, platform.metrics, platform.connections
    ) as serving:
        yield serving


def _listener(config: Config) -> socket.socket:
    """Open the listening socket."""
    try:
        return listen_on("http", config.http.host, config.http.port, config.http.backlog)
    except Unavailable:
        if not config.data.directory.is_dir():
            raise
        with DataDirectoryLock(config.data.directory):  # "directory in use" explains more than "port in use"
            raise


async def serve(config: Config, *, ready: Callable[[Started], None] | None = None) -> None:
    """Serve until cancelled, then shut down gracefully. `ready` is called once requests are accepted.

    Raises `Unavailable` if it cannot listen on the address, the disk is full or SQLite is too old, `Mismatch`
    if the directory is in use, and whatever `embedded` raises.
    """
    # Refuse to run if a server that was restored from this one's replica (continuous backup) has replaced it.
    async with unless_superseded(config):
        await _serve(config, ready)


async def _describe_start(platform: Platform, config: Config, port: int) -> Started:
    token = await platform.first_sign_in()
    url = config.http.url(port)
    return Started(
        url=url,
        local_url=config.http.local_url(port),
        data=config.data.directory,
        channel=config.notification.channel,
        sign_in_url=f"{url}/console/sign-in/{token}" if token else "",
    )


async def _serve(config: Config, ready: Callable[[Started], None] | None) -> None:
    check_version()  # SQLite's version; these checks run before any file is created
    data = DataDirectory.of(config)
    data.refuse_incomplete()
    replica = await asyncio.to_thread(checked_replica, config) if config.replica.url else None
    with closing(_listener(config)) as listener, DataDirectoryLock(config.data.directory) as lock:
        check_space(config.data.directory, limits.START_FREE_BYTES)
        data.refuse_outdated()
        if replica is not None:
            check_files(data.path)  # the first upload would copy any damage into the replica
        if data.is_ledger_lost:
            _log.warning("ledger_missing")
        await prepare_history(data, _StartProgress())
        data.note_version()
        migrate_uploads_to_files(data.path)  # moves uploads that old releases stored in SQLite into files
        port = listener.getsockname()[1]
        # Write the URLs to the lock file, where CLI commands look them up.
        lock.publish(config.http.url(port), config.http.local_url(port))
        http_process_count = http_processes_of(config.http)
        # With enough HTTP processes, mails and webhooks also get a process of their own.
        notice_process = NoticeProcess() if http_process_count >= _HTTP_PROCESSES_FOR_NOTICE_PROCESS else None
        http_processes = None
        if http_process_count:
            http_processes = HttpProcesses(
                listener, http_process_count, config.data.directory, notice_process
            )
            await http_processes.launch()
        from veltrix.app.embedded import embedded  # slow; overlaps with the children's imports

        # `upkeep` replicates the databases, and stamps them so that an outdated file can be detected.
        async with embedded(config, port, http_processes) as platform, upkeep(data.path, replica):
            await platform.start()
            try:
                async with _serving(platform, listener, config) as serving:
                    try:
                        if ready is not None:
                            ready(await _describe_start(platform, config, port))
                        await asyncio.shield(serving)
                    except asyncio.CancelledError:
                        uncancel()
                    finally:
                        # Finish the open requests while the HTTP server is still running.
                        await platform.registration.stop()
            finally:
                await platform.stop()
