"""Helpers that advance the clock past the retention period of an event's form answers."""

import asyncio
from datetime import timedelta

from tests.support.clock import wall_clock, within
from tests.support.platform import POLL_S
from tests.support.processing.keys import wait_for_relay


async def advance_past_event(platform, days):
    """Set the clock to `days` after the end of the default test event."""
    event_ends_ms = 1_935_417_600_000  # 1 May 2031, 18:00 in Berlin
    wall_clock.advance(
        event_ends_ms + timedelta(days=days) // timedelta(milliseconds=1) - platform.clock.now_ms()
    )


async def wait_for_event_jobs(platform, event):
    """Wait until the event has jobs and all have ended, and return them."""
    jobs = []
    async with within(30):
        while not jobs or not all(job["ended_at"] for job in jobs):
            await asyncio.sleep(POLL_S)
            jobs = (await platform.organizer.get("/v1/jobs", params={"event": event})).json()["items"]
    return jobs


async def delete_answers(platform, event):
    """Trigger deletion for an event with one day of retention, and wait until the old keys are destroyed."""
    await advance_past_event(platform, days=2)
    await platform.service.features.answer_deletion.start_due_jobs()
    assert {job["status"] for job in await wait_for_event_jobs(platform, event)} == {"done"}
    await wait_for_relay(platform, event)
