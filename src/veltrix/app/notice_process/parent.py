"""Starts and stops the notification child process from the main process of `veltrix serve`."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final

from veltrix.app.children.link import Handler, handle_remote_call, pickled
from veltrix.app.children.pool import ChildPool, ChildSpec
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import Unavailable

if TYPE_CHECKING:
    from veltrix.app.registration import RegistrationPorts

_log = get_logger("notification")

_STOP_TIMEOUT_S: Final = 2 * (limits.DRAIN_MAX_S + limits.BACKOFF_MAX_S)
"""The longest time that the service may need to stop planning and then stop sending."""


class NoticeProcess:
    """A handle for the child that queues and sends notices (mails and webhooks).

    `HttpProcesses` forwards the changes to notify about to this child.
    """

    def __init__(self) -> None:
        module = "veltrix.app.notice_process.child"
        self.pool = ChildPool(
            ChildSpec("notices", module, _STOP_TIMEOUT_S, self._handlers, _on_child_exit), count=1
        )
        self._setup = b""
        self._ports: RegistrationPorts | None = None
        self._started = asyncio.Event()

    def provide_resources(self, config: Config, port: int, ports: RegistrationPorts) -> None:
        """Provide the configuration and the ports that the child will use."""
        self._setup, self._ports = pickled((config, port)), ports

    async def start(self) -> None:
        """Let the child start working, and wait until it is ready. Raises `Unavailable` on failure.

        The child reads no encryption keys before this call, so pending erasures can be completed first.
        """
        self._started.set()
        if not await self.pool.wait_until_serving():
            raise Unavailable("the process for notices cannot start; see the log")

    async def stop(self) -> None:
        """Stop the child after its current deliveries. Safe to call twice."""
        await self.pool.stop()

    def _handlers(self, _address: str) -> Mapping[str, Handler]:
        async def setup(_: Any) -> bytes:
            await self._started.wait()
            return self._setup

        return {"setup": setup, "call": lambda content: handle_remote_call(self._ports, content)}


def _on_child_exit(address: str, reason: str) -> None:
    if reason:
        _log.error("notice_process_ended", member=address, reason=reason)
