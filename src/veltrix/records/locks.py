"""Turns: work that must not overlap, in whichever registration processes it runs.

A turn is a record that its holder renews. When the holder's process dies, the record runs out, and the next
one takes over.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Final
from weakref import WeakValueDictionary

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.observability.logging import get_logger
from veltrix.ports.documents import Documents
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock, Entropy
from veltrix.records.store import Record, Records

_log = get_logger("registration")
_LOOK_AGAIN_S: Final = 0.1
_LEASE_MS: Final = round(limits.JOB_LEASE_S * 1000)


class Turn:
    """Somebody's turn. When `lost` is true, another one may have begun: change nothing more."""

    __slots__ = ("lost",)

    def __init__(self) -> None:
        self.lost = False


class Turns:
    """Gives turns: one at a time for each name."""

    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy, clock: Clock) -> None:
        self._records = Records(documents, signer, entropy, "turn", bytes)
        self._clock = clock
        self._here: WeakValueDictionary[tuple[str, str], asyncio.Lock] = WeakValueDictionary()
        """Those who wait in this process, in their order."""

    @asynccontextmanager
    async def take(self, organizer: str, name: str) -> AsyncIterator[Turn]:
        """Wait for a turn, and hold it. It is lost from the start if the store cannot be reached."""
        turn = Turn()
        async with self._here.setdefault((organizer, name), asyncio.Lock()):
            try:
                record = await self._taken(organizer, name)
            except PortError as error:
                _log.warning("turn_not_taken", turn=name, error=str(error))
                turn.lost = True
                yield turn
                return
            over = asyncio.Event()
            keeping = asyncio.create_task(self._keep(record, turn, over), name=f"turns/{name}")
            try:
                yield turn
            finally:
                over.set()
                await asyncio.wait([keeping])

    async def _taken(self, organizer: str, name: str) -> Record[bytes]:
        """The record of a turn, once nobody else has it."""
        while True:
            now_ms = self._clock.now_ms()
            known = await self._records.get(organizer, name)
            if known is None:
                # The time as version: whoever held a turn that was deleted since cannot renew this one.
                new = self._records.new(
                    organizer, name, b"", now_ms, expires_ms=now_ms + _LEASE_MS, version=now_ms
                )
                if all(await self._records.add(new)):
                    return new
            elif known.document.expires_ms <= now_ms:
                taken = await self._records.change(known, b"", expires_ms=now_ms + _LEASE_MS)
                if taken is not None:
                    return taken
            else:
                await asyncio.sleep(_LOOK_AGAIN_S)

    async def _keep(self, record: Record[bytes], turn: Turn, over: asyncio.Event) -> None:
        """Renew a turn until it is over, and then give it back."""
        while not turn.lost:
            with suppress(TimeoutError):
                async with asyncio.timeout(limits.JOB_RENEW_S):
                    await over.wait()
            now_ms = self._clock.now_ms()
            try:
                lasts_ms = 0 if over.is_set() else _LEASE_MS
                kept = await self._records.change(record, b"", expires_ms=now_ms + lasts_ms)
            except PortError as error:
                _log.warning("turn_not_renewed", turn=record.id, error=str(error))
                turn.lost = over.is_set() or now_ms + _LEASE_MS // 2 >= record.document.expires_ms
                continue
            if over.is_set():
                return
            turn.lost = kept is None
            record = kept or record
