"""Refills the order rows of an older format in the background.

An earlier release leaves such rows before an update, during a rolling update, and after going back. Bank
matching keeps reading them, so they are replaced page by page and never deleted in advance.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from veltrix.domain import limits
from veltrix.features.registrations.order_rows.writer import OrderRowWriter
from veltrix.foundation.records.fact_reader import Throttle
from veltrix.observability.logging import get_logger
from veltrix.ports.registration import Ports

_log = get_logger("registration")

_CANDIDATE_EVENTS: Final = 32
"""Each process picks one of this many events at random, so that processes rarely do the same work."""


async def refill_older_rows(
    ports: Ports, rows: OrderRowWriter, create_throttle: Callable[[], Throttle]
) -> None:
    """Refill at the start, and whenever another process has written rows, until cancelled."""
    failure_log = _log.backoff("order_rows_not_stored", limits.ORDER_ROWS_DELAY_S, limits.READER_RETRY_MAX_S)
    while True:
        await asyncio.sleep(limits.ORDER_ROWS_DELAY_S)
        rows.may_have_older_rows.clear()
        throttle = create_throttle()
        try:
            while events := await ports.order_rows.events_to_refill(None, _CANDIDATE_EVENTS):
                await throttle()
                position = int.from_bytes(ports.entropy.token(2)) % len(events)
                await rows.refill(events[position], throttle)
        except Exception as error:
            await asyncio.sleep(failure_log.record_failure(error, kind=type(error).__name__))
            continue
        failure_log.record_success()
        await rows.may_have_older_rows.wait()
