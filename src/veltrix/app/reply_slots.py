"""Gives a registration process its own Kafka partition (a slot) for the replies to its commands.

The slot is reserved through an etcd lease, represented by a `Grant`. If the lease is lost, another slot is
reserved.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from veltrix.adapters.kafka import KafkaReplies, KafkaSettings
from veltrix.observability.logging import get_logger
from veltrix.ports.coordinator import Coordinator, Grant
from veltrix.ports.errors import PortError, Unavailable
from veltrix.ports.feed import Reply

_log = get_logger("registration")

_RETRY_S: Final = 1.0
_SLOT = "reply/"


class SlotReplies:
    """Receives replies on a reserved partition.

    While it has none, requests read their results from the database.
    """

    def __init__(self, settings: KafkaSettings, coordinator: Coordinator, slots: int) -> None:
        self._settings = settings
        self._coordinator = coordinator
        self._slots = [f"{_SLOT}{number}" for number in range(slots)]
        self._receive: Callable[[Sequence[Reply]], None] = lambda replies: None
        self._replies: KafkaReplies | None = None
        self._grant: Grant | None = None
        self._address = ""
        self._holding: asyncio.Task[None] | None = None

    @property
    def address(self) -> str:
        """The reply address that commands carry; empty without a slot."""
        return self._address

    @property
    def held(self) -> bool:
        """Whether replies can arrive."""
        return bool(self._address)

    async def open(self, wait_s: float) -> None:
        """Reserve a slot and open its partition. Raises `Unavailable`."""
        try:
            async with asyncio.timeout(max(wait_s, _RETRY_S)):
                await self._acquire_slot()
        except TimeoutError:
            raise Unavailable(
                f"all {len(self._slots)} reply partitions are in use; stop a registration process, "
                "or raise kafka.reply_partitions and run `veltrix cluster prepare`"
            ) from None
        self._holding = asyncio.create_task(self._keep_slot(), name="reply-slot")

    def send(self, reply_to: str, replies: Sequence[Reply]) -> None:
        """Send replies; drops what cannot be sent."""
        if self._replies is not None:
            self._replies.send(reply_to, replies)

    def listen(self, receive: Callable[[Sequence[Reply]], None]) -> None:
        """Call `receive` with all replies from now on."""
        self._receive = receive

    async def close(self) -> None:
        """Release the slot; safe to call twice."""
        if self._holding is not None:
            self._holding.cancel()
            await asyncio.gather(self._holding, return_exceptions=True)
        await self._release_slot()

    async def _keep_slot(self) -> None:
        """Reserve another slot when this one is lost."""
        while True:
            try:
                if self._grant is None:
                    await self._acquire_slot()
                assert self._grant is not None
                await self._grant.lost.wait()
                _log.warning("reply_slot_lost", slot=self._grant.resource)
            except PortError as error:
                _log.warning("no_reply_slot", error=str(error))
                await asyncio.sleep(_RETRY_S)
            await self._release_slot()

    async def _acquire_slot(self) -> None:
        grant = await self._coordinator.acquire_any(self._slots)
        try:
            replies = await KafkaReplies.open(self._settings, slot=int(grant.resource.removeprefix(_SLOT)))
        except BaseException:
            with suppress(PortError):
                await self._coordinator.release(grant)
            raise
        replies.listen(self._forward)
        self._grant, self._replies, self._address = grant, replies, replies.address
        _log.info("reply_slot_taken", slot=grant.resource)

    def _forward(self, replies: Sequence[Reply]) -> None:
        self._receive(replies)

    async def _release_slot(self) -> None:
        grant, replies = self._grant, self._replies
        self._grant, self._replies, self._address = None, None, ""
        if replies is not None:
            await replies.close()
        if grant is not None:
            with suppress(PortError):
                await self._coordinator.release(grant)
