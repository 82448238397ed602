"""Counts the processes that share a payment provider's rate limit, on one machine or in a cluster.

A process that sends many requests for an organizer notes that in one record, which all such processes read.
"""

from __future__ import annotations

from functools import cached_property
from typing import Final

from veltrix.domain.credentials import Signer
from veltrix.features.payments.online.throttle import SENDER_LEASE_S
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.registration import Ports

_RECORD_ID: Final = "senders"
_LEASE_MS: Final = round(SENDER_LEASE_S * 1000)
_RENEW_AFTER_MS: Final = _LEASE_MS // 3
_RECORD_KEPT_MS: Final = 60_000


class ProviderSenders:
    def __init__(self, ports: Ports, signer: Signer) -> None:
        self._clock = ports.clock
        self._entropy = ports.entropy
        # For each process, the time at which it last noted that it sends.
        self._records = RecordStore(
            ports.documents, signer, ports.entropy, "provider_senders", dict[str, int]
        )

    @cached_property
    def _process(self) -> str:
        return self._entropy.token(8).hex()

    async def join(self, organizer: str) -> int:
        """Note that this process sends, and return how many processes do. Raises `PortError`."""
        now_ms = self._clock.now_ms()

        def current(senders: dict[str, int] | None) -> dict[str, int]:
            """Leave out the processes that have stopped sending. Their clocks may be ahead."""
            return {name: at_ms for name, at_ms in (senders or {}).items() if abs(now_ms - at_ms) < _LEASE_MS}

        def renew(stored: dict[str, int] | None) -> dict[str, int] | None:
            senders = current(stored)
            is_fresh = now_ms - senders.get(self._process, 0) < _RENEW_AFTER_MS
            return None if is_fresh else senders | {self._process: now_ms}

        previous = await self._records.update(
            organizer, _RECORD_ID, renew, now_ms, expires_ms=now_ms + _RECORD_KEPT_MS
        )
        return len({self._process, *current(previous)})
