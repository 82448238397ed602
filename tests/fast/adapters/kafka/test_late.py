"""Appends whose time was up before the event loop could look."""

from __future__ import annotations

import asyncio
import time

from tests.support.engines import free_port
from veltrix.adapters.kafka import KafkaSettings
from veltrix.adapters.kafka.appender import Appender
from veltrix.ports.errors import OutcomeUnknown, Unavailable
from veltrix.ports.log import Record


async def test_a_record_whose_time_is_up_is_not_sent_any_more() -> None:
    """A busy process learns late that the record before it failed. What waited is surely not appended."""
    settings = KafkaSettings((f"127.0.0.1:{free_port()}",), delivery_timeout_s=1.0)
    appender = Appender(settings, settings.commands, 1)
    first = asyncio.create_task(appender.append(0, Record(b"under way")))
    await asyncio.sleep(0)  # it begins
    await asyncio.sleep(0)  # it is handed over
    (under_way,) = appender._unsettled
    assert under_way.client is not None
    waiting = asyncio.create_task(appender.append(0, Record(b"waiting")))
    await asyncio.sleep(0)
    time.sleep(settings.delivery_timeout_s)  # noqa: ASYNC251 - it is busy
    while under_way.error is None or appender._client.delivered:
        time.sleep(0.01)  # noqa: ASYNC251 - and still is
    results = await asyncio.gather(first, waiting, return_exceptions=True)
    assert [type(result) for result in results] == [OutcomeUnknown, Unavailable]
    await appender.close()
