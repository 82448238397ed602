"""Tests that a real server with two HTTP worker processes behaves like a single one.

Another child process (`notice`) sends the mails. The sample event has 100 seats, so 40 orders leave 60 free.
"""

from __future__ import annotations

import asyncio
import re
from contextlib import AsyncExitStack

import psutil
import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.e2e.running import ServerProcess, key_of, person, until
from veltrix.domain import limits

PEOPLE = 40
STREAMS_MAX = 12
SETTINGS = {
    "VELTRIX_HTTP_PROCESSES": "2",
    "VELTRIX_HTTP_RATE_PER_ADDRESS": "1",
    "VELTRIX_HTTP_RATE_BURST": "200",
    "VELTRIX_HTTP_STREAMS_MAX": str(STREAMS_MAX),
}
REGISTRATIONS_METRIC = 'veltrix_commands_accepted_total{kind="register"}'
QUEUED_MAILS_METRIC = 'veltrix_notices_planned_total{kind="confirmed"}'


@pytest.mark.parametrize("platform", [SETTINGS], indirect=True, ids=["two"])
async def test_http_processes_share_limits_and_metrics_and_are_replaced_when_killed(
    platform: ServerProcess,
) -> None:
    """The workers must neither exit before the main process nor outlive it."""
    key = await platform.key()
    event = await platform.open_event(key)
    path = f"/v1/events/{event}/registrations"

    async def register(number: int) -> int:
        async with platform.public() as http:  # a connection of its own, which any process may accept
            response = await http.post(path, json=person(number), headers={"idempotency-key": key_of(number)})
        return response.status_code

    async def free_seats() -> list[str]:
        """Return a stream's updates until it shows that all 40 people have registered."""
        updates = []
        async with (
            platform.public() as http,
            http.stream("GET", f"/v1/events/{event}/seats/stream") as stream,
        ):
            async for line in stream.aiter_lines():
                if line.startswith("data:"):
                    updates.append(line)
                    if '"free":60' in line.replace(" ", ""):
                        return updates
        return updates

    [sender] = platform.children("notice")
    sender.suspend()  # so that it has unread updates, which are lost when it is killed
    for child in platform.children("http"):
        child.terminate()  # as systemd does with all processes; workers wait for the main process
    streams = [asyncio.create_task(free_seats()) for _ in range(6)]
    assert await asyncio.gather(*map(register, range(PEOPLE))) == [201] * PEOPLE
    sender.kill()
    await until(lambda: len(platform.mails()) == PEOPLE, "the mails, from another process")
    async with asyncio.timeout(HANG_TIMEOUT_S):
        await asyncio.gather(*streams)
        opened = await _streams_opened(platform, event, STREAMS_MAX + 1)
        while opened < STREAMS_MAX // 2:
            # A process frees a closed stream at its next heartbeat. Meanwhile the rate limit recovers too.
            await asyncio.sleep(limits.STREAM_HEARTBEAT_S + 1)
            opened = await _streams_opened(platform, event, STREAMS_MAX + 1)
    assert opened <= STREAMS_MAX

    assert await _metric(platform, REGISTRATIONS_METRIC) == PEOPLE
    assert await _metric(platform, QUEUED_MAILS_METRIC) == PEOPLE
    [mail] = platform.mails("person1@")
    async with platform.organizer(key) as http:  # an erasure searches the log for the person's records
        erased = await http.post(
            f"/v1/events/{event}/erasures", json={"email": person(1)["contact"]["email"]}
        )
    assert erased.status_code == 200, erased.text
    await until(lambda: not mail.exists(), "the erasure of the mail")
    first, second = platform.children("http")
    first.kill()
    await until(
        lambda: not first.is_running() and len(platform.children("http")) == 2,
        "another HTTP process",
    )
    assert await _metric(platform, REGISTRATIONS_METRIC) == PEOPLE, "a counter fell"

    statuses = await asyncio.gather(*map(register, range(PEOPLE, 300)))
    assert 429 in statuses
    assert statuses.count(201) <= 200 - PEOPLE, "the processes must share one burst limit"

    children = platform.children()
    await platform.kill()
    await until(lambda: not any(child.is_running() for child in children), "the end of all processes")
    assert second in children
    assert not psutil.pid_exists(first.pid)


async def _streams_opened(platform: ServerProcess, event: str, wanted: int) -> int:
    """Try to open `wanted` streams at once, and return how many were accepted."""
    async with AsyncExitStack() as stack:
        responses = []
        for _ in range(wanted):
            http = await stack.enter_async_context(platform.public())
            responses.append(
                await stack.enter_async_context(http.stream("GET", f"/v1/events/{event}/seats/stream"))
            )
        assert {response.status_code for response in responses} <= {
            200,
            503,
        }  # all 503 until the first have ended
        return sum(response.status_code == 200 for response in responses)


async def _metric(platform: ServerProcess, name: str) -> int:
    async with platform.public() as http:
        page = (await http.get("/metrics")).text
    match = re.search(rf"^{re.escape(name)} (\S+)$", page, re.MULTILINE)
    assert match is not None, page[:3000]
    return round(float(match[1]))
