"""An orderly stop of the process loses nothing of a job's running step."""

import asyncio

from tests.support.platform import running_platform
from tests.support.restarts import restart_after
from tests.support.slots import MUSEUM, slot_order_body


async def test_cancellation_is_counted_although_the_service_stops_before_its_decision():
    async with running_platform() as platform:
        event = await platform.open_event(**MUSEUM)
        await platform.register(event, slot_order_body("Ada", "entry/1"))
        request = platform.organizer.post(f"/v1/events/{event}/slots/cancel", json={"slots": ["entry/1"]})
        await restart_after(platform, "cancel", request)
        await asyncio.sleep(5)
        (job,) = (await platform.organizer.get("/v1/jobs")).json()["items"]
        assert (job["status"], job["counts"]) == ("done", {"done": 1})
