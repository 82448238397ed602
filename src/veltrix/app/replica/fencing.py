"""Keeps an old server from running after a restored server has taken over its replica (continuous backup).

Each restore begins a new generation, which the data directory stores in its `Claim`. A server that finds a
newer generation in the replica retires: it stops, alerts the operator, and refuses to start again.
"""

from __future__ import annotations

import os
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

import msgspec

from veltrix.adapters.sqlite.durable_files import write_durably
from veltrix.adapters.sqlite.litestream.replica import Superseded
from veltrix.adapters.sqlite.litestream.state import Claim, Session
from veltrix.app.data_directory import DataDirectory
from veltrix.config import Config
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import Mismatch, PortError

_log = get_logger("problems")
_MARKER: Final = "superseded"


class Retired(Mismatch):
    """This server was superseded and has sent its alerts, so another start would change nothing."""


class Retirement(msgspec.Struct):
    """The content of the marker file of a superseded server."""

    until_ms: int
    """The time of the log up to which the successor has this server's data."""
    alerted: list[str] = []
    """The setting names of the alert destinations that were notified."""

    @classmethod
    def load(cls, directory: Path) -> Retirement | None:
        marker = directory / _MARKER
        return msgspec.json.decode(marker.read_bytes(), type=cls) if marker.is_file() else None

    def save(self, directory: Path) -> None:
        write_durably(directory / _MARKER, msgspec.json.encode(self))


def begin_generation(directory: Path, inherited_ms: int) -> None:
    """Give a restored directory a new generation, which supersedes earlier servers once it replicates.

    `inherited_ms` is the time up to which the old server's data was restored. The generation number is the
    time of the restore, so the later of two restored copies wins. The replica itself is not changed.
    """
    claim = Claim.load(directory)
    # If the restore is repeated, keep the first value: the log now also has the first restore's commands.
    is_repeated_restore = claim.inherited_ms and not claim.session.started_ms  # restored, never replicated
    if is_repeated_restore:
        inherited_ms = claim.inherited_ms
    generation = max(int(time.time() * 1000), claim.session.generation + 1)
    Claim(Session(generation), inherited_ms).save(directory)


def is_retired(config: Config) -> bool:
    return not config.clustered and os.path.isfile(config.data.directory / _MARKER)  # noqa: PTH113 - Path.is_file raises PermissionError


def refuse_retired(data: DataDirectory) -> None:
    if Retirement.load(data.path):
        raise Mismatch(retirement_message(data))


def retirement_message(data: DataDirectory) -> str:
    return (
        "a restored server has taken over the replica, so this server no longer sells or sends mail; "
        f"`{data.command('restore', '--check')}` lists the orders that only this server has. To give up the "
        f"other server instead, delete {data.path / _MARKER} and run `{data.command('restore')}`"
    )


@asynccontextmanager
async def unless_superseded(config: Config) -> AsyncIterator[None]:
    """Run the block unless this server has retired, and retire the server if the block raises `Superseded`.

    A retired server raises `Retired`. While an alert is undelivered it raises `Mismatch` instead, so that the
    service manager restarts it and the alert is retried.
    """
    data = DataDirectory.of(config)
    if (retirement := Retirement.load(data.path)) is None:
        try:
            yield
        except Superseded as superseded:
            retirement = Retirement(superseded.until_ms)
            retirement.save(data.path)
        else:
            return
    from veltrix.app.problems.destinations import alert_destinations  # takes long to import

    failure: type[Mismatch] = Retired
    for name, send in alert_destinations(config).items():
        if name not in retirement.alerted:
            try:
                await send("Problem: an old server has stopped", f"Problem: {retirement_message(data)}")
                retirement.alerted.append(name)
                retirement.save(data.path)
            except PortError as error:
                _log.warning("alert_not_sent", setting=name, error=str(error))
                failure = Mismatch
    raise failure(retirement_message(data))
