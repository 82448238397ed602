"""Tests that a cluster follows the majority of its clocks, and reports a process whose clock is wrong.

The ticker is the service that expires holds (temporary reservations). `wrong_clock` shifts a process's clock
by the seconds in a file.
"""

from __future__ import annotations

import asyncio
import json
from pathlib import Path

import httpx
import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.cluster.running import (
    Cluster,
    Process,
    assert_audit_passes,
    open_event,
    register,
)
from tests.support.e2e.running import wrong_clock

DAY_S = 24 * 3600

pytestmark = pytest.mark.slow


async def read_readiness(process: Process) -> str:
    async with httpx.AsyncClient(trust_env=False, timeout=20) as client:
        return (await client.get(f"{process.base_url}/readyz")).text


async def test_wrong_clocks_are_reported_and_holds_expire_on_time(cluster: Cluster, tmp_path: Path) -> None:
    """The ticker's clock is a day behind, and one registration process's clock is a day ahead."""
    behind = tmp_path / "behind"
    ahead = tmp_path / "ahead"
    behind.write_text(str(-DAY_S), encoding="ascii")
    ahead.write_text(str(DAY_S), encoding="ascii")
    await cluster.start("registration", "processing", "notification")
    [ticker] = await cluster.start("ticker", **wrong_clock(behind))
    [registration] = await cluster.start("registration", **wrong_clock(ahead))
    async with asyncio.timeout(HANG_TIMEOUT_S):
        for process, direction in ((ticker, "behind"), (registration, "ahead of")):
            while f"86,400 s {direction} most others" not in await read_readiness(process):  # noqa: ASYNC110 - polling
                await asyncio.sleep(0.1)  # another process can only be polled
    key = await cluster.key()
    event = await open_event(
        registration.base_url, key, pools=[{"key": "main", "capacity": 1}], holds={"ttl_s": 10}
    )
    for number in (1, 2):
        [response] = await register(registration.base_url, event, [number])
        assert response.status_code == 201, response.text
    headers = {"authorization": f"Bearer {key}"}
    async with (
        asyncio.timeout(HANG_TIMEOUT_S),
        httpx.AsyncClient(
            base_url=registration.base_url, headers=headers, trust_env=False, timeout=HANG_TIMEOUT_S
        ) as client,
    ):
        statuses: list[str] = []
        while statuses[:1] != ["expired"]:
            await asyncio.sleep(0.2)
            response = await client.get(f"/v1/events/{event}/export?by=registration&format=ndjson")
            statuses = [json.loads(line)["status"] for line in response.text.splitlines()]
    await assert_audit_passes(cluster, commands=4)  # create, open and two registrations
