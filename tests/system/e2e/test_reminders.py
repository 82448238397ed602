"""A real server sends reminders on time, and does not repeat them after it is killed."""

from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta

import pytest

from tests.support.e2e.running import SkewedClockPlatform, key_of, person, until

AHEAD_S = 600
"""Seconds until the reminders are due. The test skips this time by advancing the clock."""


@pytest.fixture
async def platform(tmp_path):
    """A platform whose clock the test advances."""
    started = SkewedClockPlatform(tmp_path / "data")
    started.set_clock(0)
    await started.start()
    yield started
    await started.stop()


async def test_only_confirmed_attendees_are_reminded_once_a_day_before_the_start(
    platform: SkewedClockPlatform,
) -> None:
    """Eight mails are expected: three for the orders, two reminders, and three about the new start time."""
    key = await platform.key()
    now = datetime.now(UTC).replace(microsecond=0)  # an event begins at a whole second
    start = now + timedelta(hours=24, seconds=AHEAD_S)
    event = await platform.open_event(
        key,
        time_zone="UTC",
        starts_at=f"{start:%Y-%m-%dT%H:%M:%S}",
        ends_at=f"{start + timedelta(hours=2):%Y-%m-%dT%H:%M:%S}",
        pools=[{"key": "main", "capacity": 2}],
    )
    async with platform.organizer(key) as client, platform.public() as http:
        template = {
            "subject": "Tomorrow: {{ title }}",
            "text": "{{ name }}: {{ date }} {{ time }} {{ link }}",
        }
        assert (await client.put("/v1/templates/reminder/en", json=template)).status_code == 200
        for number in range(3):
            response = await http.post(
                f"/v1/events/{event}/registrations",
                json=person(number),
                headers={"idempotency-key": key_of(number)},
            )
            assert response.status_code == 201, response.text
            status = "waitlisted" if number == 2 else "confirmed"
            assert response.json()["registration"]["status"] == status

    def reminders() -> list[str]:
        texts = [path.read_text(encoding="utf-8") for path in platform.mails()]
        return [text for text in texts if "Subject: Tomorrow: Autumn evening" in text]

    assert reminders() == []
    due = start - timedelta(hours=24)
    skipped_s = int((due - datetime.now(UTC)).total_seconds()) - 2
    platform.set_clock(skipped_s)
    await until(lambda: len(reminders()) == 2, "two reminders")
    assert datetime.now(UTC) + timedelta(seconds=skipped_s) >= due
    await platform.kill()
    await platform.start()
    async with platform.organizer(key) as client:
        listed = (await client.get("/v1/notices", params={"kind": "reminder"})).json()["items"]
        assert len(listed) == 2
        moved = await client.patch(
            f"/v1/events/{event}", json={"starts_at": f"{start + timedelta(minutes=30):%Y-%m-%dT%H:%M:%S}"}
        )
        assert moved.status_code == 200, moved.text
        await until(lambda: len(platform.mails()) >= 3 + 2 + 3, "three mails about the new time")
    assert len(reminders()) == 2
    assert await platform.stop() == 0
    code, out = await platform.run("audit", "--json")
    assert code == 0, out
    assert json.loads(out)["verdict"] == "PASS"
