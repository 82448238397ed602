"""A pool of encryption keys that are stored in advance. The personal data of each command is encrypted with a
key of its own, and registrations should not wait for the key store (the vault)."""

from __future__ import annotations

import asyncio
from collections import deque
from contextlib import suppress
from typing import Final

from veltrix.foundation.web.problems import Problem
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.simulated import buggify
from veltrix.ports.vault import Vault

_log = get_logger("registration")

_WAIT_MAX_S: Final = 5.0
_RETRY_MIN_S: Final = 0.1
_RETRY_MAX_S: Final = 5.0


class KeyReserve:
    """Unused keys, as (id, key). Refilled in the background by `block` keys when `low` or fewer are left."""

    def __init__(self, vault: Vault, block: int, low: int) -> None:
        self._vault = vault
        self._block_size = block
        self._low_watermark = low
        self._keys: deque[tuple[str, bytes]] = deque()
        self._requests: deque[asyncio.Future[tuple[str, bytes]]] = deque()
        self._callers_waiting = 0  # includes callers that have their key, but have not resumed yet
        self._refilling: asyncio.Task[None] | None = None

    def __len__(self) -> int:
        return len(self._keys)

    @property
    def ready(self) -> bool:
        """Whether a key is available."""
        return bool(self._keys)

    async def start(self) -> None:
        """Fetch the first block, then keep refilling in the background."""
        if not self._keys:  # a start may be repeated
            self._keys.extend(await self._vault.reserve(self._block_size))
        self._refill()

    async def stop(self) -> None:
        """Stop refilling, and destroy the unused keys."""
        if self._refilling is not None:
            self._refilling.cancel()
            with suppress(asyncio.CancelledError):
                await self._refilling
        unused = [key_id for key_id, _ in self._keys]
        self._keys.clear()
        try:
            await self._vault.destroy(unused)
        except PortError as error:
            _log.warning("keys_not_released", keys=len(unused), error=str(error))

    def _take_now(self) -> tuple[str, bytes] | None:
        """Take an (id, key) pair, or return None if the reserve is empty."""
        if len(self._keys) <= self._low_watermark:
            self._refill()
        return self._keys.popleft() if self._keys else None

    async def take(self) -> tuple[str, bytes]:
        """Take an (id, key) pair, waiting up to 5 s for a refill. Raises `Problem` unavailable.

        Callers continue in order of arrival, so that no registration overtakes another here.
        """
        if not self._callers_waiting and (key := self._take_now()):
            return key
        loop = asyncio.get_running_loop()
        request: asyncio.Future[tuple[str, bytes]] = loop.create_future()
        self._requests.append(request)
        loop.call_soon(self._serve_requests)
        self._callers_waiting += 1
        try:
            async with asyncio.timeout(_WAIT_MAX_S):
                return await request
        except TimeoutError:
            raise Problem("unavailable").retry_after(1) from None
        finally:
            self._callers_waiting -= 1

    def _serve_requests(self) -> None:
        while self._requests:
            request = self._requests.popleft()
            if request.done():  # its caller has given up
                continue
            if (key := self._take_now()) is None:
                self._requests.appendleft(request)
                return
            request.set_result(key)

    def _refill(self) -> None:
        if self._refilling is None or self._refilling.done():
            self._refilling = asyncio.create_task(self._fill(), name="key-reserve")

    async def _fill(self) -> None:
        # Logs repeated failures, and computes the backoff delay.
        failure_log = _log.backoff("keys_not_reserved", _RETRY_MIN_S, _RETRY_MAX_S)
        while len(self._keys) <= self._low_watermark:
            try:
                # Simulation tests sometimes use a tiny block, so that the reserve runs empty.
                block = 3 if buggify("reserve.tiny_block") else self._block_size
                self._keys.extend(await self._vault.reserve(block))
            except PortError as error:
                await asyncio.sleep(failure_log.record_failure(error, left=len(self._keys)))
            else:
                failure_log.record_success()
                self._serve_requests()
