"""Divides a payment provider's rate limit among the processes that use it, on one machine or in a cluster.

A process that sends many requests for an organizer notes its backlog in one record, which all such processes
read. Shares follow the backlogs, so that no buyer waits at one process while another has room.
"""

from __future__ import annotations

from functools import cached_property
from typing import Final, NamedTuple

from veltrix.domain.credentials import Signer
from veltrix.features.payments.online.throttle import SENDER_LEASE_S
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.registration import Ports

_RECORD_ID: Final = "senders"
_LEASE_MS: Final = round(SENDER_LEASE_S * 1000)
_RENEW_AFTER_MS: Final = _LEASE_MS // 3
_RECORD_KEPT_MS: Final = 60_000


class _Sender(NamedTuple):
    noted_ms: int
    waiting_requests: int


class ProviderSenders:
    def __init__(self, ports: Ports, signer: Signer) -> None:
        self._clock = ports.clock
        self._entropy = ports.entropy
        self._records = RecordStore(
            ports.documents, signer, ports.entropy, "provider_senders", dict[str, _Sender]
        )

    @cached_property
    def _process(self) -> str:
        return self._entropy.token(8).hex()

    async def claim_share(self, organizer: str, waiting_requests: int) -> float:
        """Note this process's backlog, and return its fraction of the limit. Raises `PortError`."""
        now_ms = self._clock.now_ms()
        own = {self._process: _Sender(now_ms, waiting_requests)}

        def current(stored: dict[str, _Sender] | None) -> dict[str, _Sender]:
            """Leave out the processes that have stopped sending. Their clocks may be ahead."""
            senders = (stored or {}).items()
            return {name: sender for name, sender in senders if abs(now_ms - sender.noted_ms) < _LEASE_MS}

        def renew(stored: dict[str, _Sender] | None) -> dict[str, _Sender] | None:
            senders = current(stored)
            noted_ms, noted_requests = senders.get(self._process, (0, 0))
            is_unchanged = noted_requests == waiting_requests and now_ms - noted_ms < _RENEW_AFTER_MS
            return None if is_unchanged else senders | own

        previous = await self._records.update(
            organizer, _RECORD_ID, renew, now_ms, expires_ms=now_ms + _RECORD_KEPT_MS
        )
        return waiting_requests / sum(
            sender.waiting_requests for sender in (current(previous) | own).values()
        )
