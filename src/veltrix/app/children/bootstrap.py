"""Startup code for the child processes of `veltrix serve`.

A child connects to the main process and opens the SQLite files that they share: the ledger (events and
registrations), the vault (encryption keys) and the documents. Only the main process writes to these files.
"""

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
from veltrix.app.children.link import Handler, Link, RemotePort
from veltrix.app.sqlite_documents import SqliteDocuments
from veltrix.observability.merged import values_of
from veltrix.observability.metrics import Metrics
from veltrix.ports.system import Clock


class SharedLedger(SqliteLedger):
    """A ledger that reads the file directly, but uses the Bloom filters of the main process."""

    remote: RemotePort

    async def may_hold_several(self, people: Sequence[str]) -> set[str]:
        """Return the people who may have more than one registration."""
        repeat_holders: set[str] = await self.remote.may_hold_several(people)
        return repeat_holders


class SharedVault(SqliteVault):
    """A vault that reads the file directly and forwards writes to the main process, the only writer."""

    remote: RemotePort

    async def reserve(self, count: int) -> list[tuple[str, bytes]]:
        keys: list[tuple[str, bytes]] = await self.remote.reserve(count)
        return keys

    async def destroy(self, key_ids: Sequence[str]) -> None:
        await self.remote.destroy(key_ids)


class SharedDocuments(RemotePort):
    """A document store that reads the file directly and forwards writes to the main process."""

    def __init__(self, link: Link, file: DocumentsFile, directory: Path) -> None:
        super().__init__(link, "documents")
        local = SqliteDocuments(file, directory)
        self.document, self.due, self.next_due = local.document, local.due, local.next_due
        self.documents, self.latest = local.documents, local.latest


def inherited_socket(descriptor: int) -> socket.socket:
    """Wrap an inherited file descriptor in a non-blocking socket."""
    sock = socket.socket(fileno=descriptor)
    sock.setblocking(False)
    return sock


async def connect_to_parent(
    descriptor: int, handlers: Mapping[str, Handler], metrics: Metrics, stop: asyncio.Event
) -> Link:
    """Connect to the main process, which can read `metrics` and set `stop`. Exit if the link is lost."""
    loop = asyncio.get_running_loop()
    # Ignore SIGTERM: systemd sends it to all processes, but the main one stops its children in order.
    loop.add_signal_handler(signal.SIGTERM, lambda: None)
    common: dict[str, Handler] = {
        "values": lambda _: msgspec.msgpack.encode(values_of(metrics.read())),
        "stop": lambda _: stop.set(),
    }
    link = Link({**handlers, **common}, lambda: os._exit(0))
    await loop.create_connection(lambda: link, sock=inherited_socket(descriptor))
    return link


async def open_ledger_and_vault(
    directory: Path, link: Link, clock: Clock, stack: AsyncExitStack
) -> tuple[SharedLedger, SharedVault]:
    """Open the ledger and the vault that the main process writes. `stack` closes them."""
    ledger = await SharedLedger.open(directory / "ledger.db", clock=clock, read_only=True)
    stack.push_async_callback(ledger.close)
    ledger.remote = RemotePort(link, "queries")
    vault = await SharedVault.open(directory / "vault.db")
    stack.push_async_callback(vault.close)
    vault.remote = RemotePort(link, "vault")
    return ledger, vault
