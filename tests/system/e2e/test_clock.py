"""Tests that a real server whose clock was a day ahead recovers soon after the clock is corrected.

A hold is an order whose seats are reserved until a deadline. `tail` has the server's latest log lines.
"""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from tests.support.e2e.running import SkewedClockPlatform, key_of, person, until

DAY_S = 24 * 3600


@pytest.fixture
async def skewed_platform(tmp_path: Path) -> AsyncIterator[SkewedClockPlatform]:
    """A platform that starts with the clock a day ahead."""
    platform = SkewedClockPlatform(tmp_path / "data")
    platform.set_clock(DAY_S)
    await platform.start()
    yield platform
    if platform.process is not None and platform.process.returncode is None:
        await platform.stop()


@pytest.mark.alike
@pytest.mark.parametrize("restarted", [True, False], ids=["while it is stopped", "while it runs"])
@pytest.mark.slow
async def test_holds_and_sale_windows_follow_the_corrected_clock(
    skewed_platform: SkewedClockPlatform, restarted: bool
) -> None:
    """A hold made under the wrong clock still expires after ten seconds, and a sale window that seemed over
    opens again.

    The log and `doctor` report the correction.
    """
    key = await skewed_platform.key()
    now = datetime.now(UTC)
    closes_at = f"{now + timedelta(hours=12):%Y-%m-%dT%H:%M:%SZ}"
    closed_event = await skewed_platform.open_event(key, slug="closed", windows=[{"closes_at": closes_at}])
    hold_event = await skewed_platform.open_event(
        key, pools=[{"key": "main", "capacity": 1}], holds={"ttl_s": 10}
    )

    async def register(event: str, number: int) -> tuple[int, str]:
        async with skewed_platform.public() as http:
            response = await http.post(
                f"/v1/events/{event}/registrations",
                json=person(number),
                headers={"idempotency-key": key_of(number)},
            )
        body = response.json()
        return response.status_code, body["type"] if "type" in body else body["registration"]["status"]

    assert await register(closed_event, 1) == (409, "urn:veltrix:problem:window_over")
    assert [await register(hold_event, number) for number in (2, 3)] == [(201, "held"), (201, "waitlisted")]
    if restarted:
        assert await skewed_platform.stop() == 0
    skewed_platform.set_clock(0)
    if restarted:
        _, out = await skewed_platform.run("doctor", "--no-canary")
        assert "ahead of this machine's clock" in " ".join(out.split())
        await skewed_platform.start()
    await until(lambda: any("log_time_corrected" in line for line in skewed_platform.tail), "the correction")
    assert await register(closed_event, 4) == (201, "confirmed")

    def mails() -> str:
        return "\n".join(path.read_text(encoding="utf-8") for path in skewed_platform.mails())

    await until(lambda: "Subject: Your turn" in mails(), "the offer to the waitlisted person")
    statuses = [row["status"] for row in await skewed_platform.export(key, hold_event)]
    assert statuses[0] == "expired"
    assert restarted or any("clock_jumped" in line for line in skewed_platform.tail)
    code, out = await skewed_platform.run("doctor", "--url", skewed_platform.url, "--no-canary")
    assert code == 0, out
    assert "because a clock was wrong, and is right again" in " ".join(out.split())
    assert await skewed_platform.stop() == 0
    code, out = await skewed_platform.run("audit", "--json")
    assert code == 0, out
    assert json.loads(out)["verdict"] == "PASS"
