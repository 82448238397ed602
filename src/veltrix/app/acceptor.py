"""Accepts all pending connections in each iteration of the event loop.

uvloop accepts only one per iteration. Under load iterations are long, so the listen backlog would overflow
and clients would get no response.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from typing import Final

_RETRY_DELAY_S: Final = 0.1


class Acceptor:
    """Accepts connections on a listening socket until it is closed.

    `free_slots` returns how many more connections are allowed. At the limit, one connection is accepted per
    iteration, and is then refused or replaces an idle one.
    """

    def __init__(
        self,
        listener: socket.socket,
        backlog: int,
        new_protocol: Callable[[], asyncio.Protocol],
        free_slots: Callable[[], int],
    ) -> None:
        self._listener = listener
        self._backlog = backlog
        self._new_protocol = new_protocol
        self._free_slots = free_slots
        self._loop = asyncio.get_running_loop()
        self._connecting: set[asyncio.Task[None]] = set()
        self._retry: asyncio.TimerHandle | None = None
        listener.setblocking(False)
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # connections inherit it
        listener.listen(backlog)
        self._watch()

    def close(self) -> None:
        """Stop accepting connections, but leave the listener open."""
        if self._retry is not None:
            self._retry.cancel()
        self._loop.remove_reader(self._listener.fileno())

    async def wait_closed(self) -> None:
        """Wait until all accepted connections have their protocol."""
        await asyncio.gather(*self._connecting)

    def _watch(self) -> None:
        self._loop.add_reader(self._listener.fileno(), self._accept)

    def _accept(self) -> None:
        free_slots = self._free_slots() - len(self._connecting)
        max_accepted = max(1, min(self._backlog, free_slots))
        for _ in range(max_accepted):
            try:
                client, _ = self._listener.accept()
            except (BlockingIOError, ConnectionAbortedError):
                return
            except OSError:  # out of files or memory
                self.close()
                self._retry = self._loop.call_later(_RETRY_DELAY_S, self._watch)
                return
            task = self._loop.create_task(self._connect(client))
            self._connecting.add(task)
            task.add_done_callback(self._connecting.discard)

    async def _connect(self, client: socket.socket) -> None:
        try:
            await self._loop.connect_accepted_socket(self._new_protocol, client)
        except OSError:  # the client has left already
            client.close()
