"""Kafka appends that time out while the event loop is blocked."""

from __future__ import annotations

import asyncio
import time

from tests.support.engines import free_port
from veltrix.adapters.kafka import KafkaSettings
from veltrix.adapters.kafka.appender import Appender
from veltrix.ports.errors import OutcomeUnknown, Unavailable
from veltrix.ports.log import Record


async def test_queued_record_is_not_sent_after_its_deadline() -> None:
    """The outcome of the record in flight is unknown, but the queued record is definitely not appended."""
    # No broker listens on this port, so every delivery times out.
    settings = KafkaSettings((f"127.0.0.1:{free_port()}",), delivery_timeout_s=1.0)
    appender = Appender(settings, topic=settings.commands, partitions=1)
    first = asyncio.create_task(appender.append(0, Record(b"under way")))
    await asyncio.sleep(0)  # the append starts
    await asyncio.sleep(0)  # the record reaches the producer
    (in_flight,) = appender._unsettled
    assert in_flight.client is not None
    waiting = asyncio.create_task(appender.append(0, Record(b"waiting")))
    await asyncio.sleep(0)
    time.sleep(settings.delivery_timeout_s)  # noqa: ASYNC251 - blocks the loop on purpose
    # Wait until the producer's thread has seen the timeout, and has emptied its list of delivery reports
    # (`delivered`) by passing them to the blocked loop.
    while in_flight.error is None or appender._client.delivered:
        time.sleep(0.01)  # noqa: ASYNC251 - keeps the loop blocked
    results = await asyncio.gather(first, waiting, return_exceptions=True)
    assert [type(result) for result in results] == [OutcomeUnknown, Unavailable]
    await appender.close()
