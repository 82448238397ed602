"""What every child process does: it connects to the deciding process, and opens the files that it reads."""

from __future__ import annotations

import asyncio
import os
import signal
import socket
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack
from pathlib import Path

import msgspec

from veltrix.adapters.sqlite import DocumentsFile, SqliteLedger, SqliteVault
from veltrix.app.children.link import Far, Handler, Link
from veltrix.app.sqlite_documents import SqliteDocuments
from veltrix.observability.merged import values_of
from veltrix.observability.metrics import Metrics
from veltrix.ports.system import Clock


class SharedLedger(SqliteLedger):
    """Reads the file. The deciding process knows whom nobody needs to look for among millions."""

    far: Far

    async def may_hold_several(self, people: Sequence[str]) -> set[str]:
        """Those who may have been given more than one registration."""
        found: set[str] = await self.far.may_hold_several(people)
        return found


class SharedVault(SqliteVault):
    """Reads keys from the file. The deciding process makes and destroys them: its file has one writer."""

    far: Far

    async def reserve(self, count: int) -> list[tuple[str, bytes]]:
        """Create keys."""
        made: list[tuple[str, bytes]] = await self.far.reserve(count)
        return made

    async def destroy(self, key_ids: Sequence[str]) -> None:
        """Overwrite keys."""
        await self.far.destroy(key_ids)


class SharedDocuments(Far):
    """Reads documents from the file, and leaves writing to the deciding process."""

    def __init__(self, link: Link, file: DocumentsFile, directory: Path) -> None:
        super().__init__(link, "documents")
        local = SqliteDocuments(file, directory)
        self.document, self.due = local.document, local.due
        self.documents, self.latest = local.documents, local.latest


def inherited(number: int) -> socket.socket:
    """The socket that this process got under a number."""
    found = socket.socket(fileno=number)
    found.setblocking(False)
    return found


async def connected(
    number: int, handlers: Mapping[str, Handler], metrics: Metrics, stop: asyncio.Event
) -> Link:
    """The link to the deciding process, which reads `metrics` and sets `stop`. This process ends with it."""
    loop = asyncio.get_running_loop()
    # systemd sends it to all processes at once; the deciding one stops the others in order.
    loop.add_signal_handler(signal.SIGTERM, lambda: None)
    common: dict[str, Handler] = {
        "values": lambda _: msgspec.msgpack.encode(values_of(metrics.read())),
        "stop": lambda _: stop.set(),
    }
    link = Link({**handlers, **common}, lambda: os._exit(0))
    await loop.create_connection(lambda: link, sock=inherited(number))
    return link


async def ledger_and_vault(
    directory: Path, link: Link, clock: Clock, stack: AsyncExitStack
) -> tuple[SharedLedger, SharedVault]:
    """The files that the deciding process writes and this one reads; `stack` closes them."""
    ledger = await SharedLedger.open(directory / "ledger.db", clock=clock, read_only=True)
    stack.push_async_callback(ledger.close)
    ledger.far = Far(link, "queries")
    vault = await SharedVault.open(directory / "vault.db")
    stack.push_async_callback(vault.close)
    vault.far = Far(link, "vault")
    return ledger, vault
