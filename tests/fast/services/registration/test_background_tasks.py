"""Tests that the server reports a crashed background task in its log and at `/readyz`."""

from tests.support.payments.shop import eventually
from tests.support.platform import running_platform
from veltrix.observability.logging import captured
from veltrix.services.registration.work_monitor import WorkMonitor


async def test_crashed_background_task_is_logged_and_reported_while_the_process_stays_ready(monkeypatch):

    async def fail(_):
        raise RuntimeError("a defect")

    monkeypatch.setattr(WorkMonitor, "run", fail)
    with captured() as lines:
        async with running_platform() as platform:

            async def problems():
                return (await platform.public.get("/readyz")).raise_for_status().json().get("problems")

            (problem,) = await eventually(problems)
    assert problem["problem"] == "background work has stopped: registration/monitor"
    assert [line["message"] for line in lines if line["level"] == "error"] == ["background_task_failed"]
