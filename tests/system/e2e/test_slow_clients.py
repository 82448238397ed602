"""Tests a server with a low open-file limit while clients hold connections without finishing a request.

In the JSON of `veltrix doctor`, `looks` are the checks, `said` is a check's message, and `poor` is a warning.
"""

from __future__ import annotations

import asyncio
import json
from pathlib import Path

import httpx

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.e2e.running import ServerProcess, key_of, person

OPEN_FILES_MAX = 300
CLIENTS = 400


async def hold_connection(url: str, number: int) -> None:
    """Connect from one of ten loopback addresses, and never finish the headers."""
    address = httpx.URL(url)
    reader, writer = await asyncio.open_connection(
        address.host, address.port, local_addr=(f"127.0.1.{number % 10 + 1}", 0)
    )
    try:
        writer.write(b"GET / HTTP/1.1\r\nhost: veltrix\r\n")
        await reader.read()
    finally:
        writer.transport.abort()


async def register_with_retry(url: str, event: str) -> int:
    """Retry a registration with the same idempotency key, and return the final status code."""
    async with asyncio.timeout(HANG_TIMEOUT_S):
        while True:
            try:
                async with httpx.AsyncClient(base_url=url, trust_env=False, timeout=30) as client:
                    response = await client.post(
                        f"/v1/events/{event}/registrations",
                        json=person(1),
                        headers={"idempotency-key": key_of(1)},
                    )
            except httpx.TransportError:
                continue
            if response.status_code != 503:
                return response.status_code


async def test_slow_clients_lock_nobody_out(tmp_path: Path) -> None:
    """There are more slow clients than file descriptors.

    Each HTTP process that is affected logs that once, and `doctor` has a remedy.
    """
    ulimit_prefix = ("sh", "-c", f'ulimit -n {OPEN_FILES_MAX}; exec "$@"', "sh")
    platform = ServerProcess(tmp_path / "data", ulimit_prefix)
    await platform.start()
    event = await platform.open_event(await platform.key())
    crowd = [asyncio.create_task(hold_connection(platform.url, number)) for number in range(CLIENTS)]
    try:
        assert await register_with_retry(platform.url, event) == 201
        code, out = await platform.run("doctor", "--url", platform.url, "--json", "--no-canary")
        assert code == 0, out
        checks = json.loads(out)["looks"]
        [warning] = [check for check in checks if (check["name"], check["state"]) == ("registration", "poor")]
        assert "all connections that the open-file limit allows are taken" in warning["said"]
        assert "ulimit -n" in warning["remedy"]
        http_processes = len(platform.children("http")) or 1
    finally:
        for client in crowd:
            client.cancel()
        await asyncio.gather(*crowd, return_exceptions=True)
        await platform.stop()
    lines = [json.loads(line) for line in platform.tail if "connections_limited" in line]
    assert {line["reason"] for line in lines} == {"full"}
    assert len(lines) <= http_processes
