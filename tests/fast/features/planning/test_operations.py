"""Tests of the capacity planning API: predictions for a sale, and the server benchmark that they need.

The benchmark is called a measurement, and its result a calibration. `BlockingCalibrator` is a fake benchmark
that runs until the test finishes or fails it. The status "manual" means that only the operator can start a
measurement.
"""

import asyncio

import pytest

from tests.support.console.calibrator import BlockingCalibrator
from tests.support.outages import in_simulated_time, simulated_platform
from tests.support.planning import CALIBRATION
from tests.support.platform import order_body, running_platform
from veltrix.domain import limits
from veltrix.domain.values import replace
from veltrix.features.planning.measurements import PLAN_MEASURING_EVERY_S, PLAN_MEASURING_MAX_S, Measurements
from veltrix.features.planning.store import save_calibration
from veltrix.ports.isolation import Limit, TaskFailed

SEATS = {"pools": [{"key": "main", "capacity": 2_000}]}


async def test_plan_depends_on_free_seats_and_arrival_pattern():
    async with running_platform() as platform:
        await save_calibration(platform.documents, CALIBRATION)
        event, earlier = await platform.open_event(**SEATS), await platform.open_event(slug="earlier")
        await platform.register(event, order_body("Ada"))
        await platform.register(earlier, order_body("Bo"))

        async def plan(**query):
            response = await platform.organizer.get(
                f"/v1/events/{event}/plan", params={"people": 100_000, **query}
            )
            assert response.status_code == 200, response.text
            return response.json()

        at_once = await plan()
        assert (at_once["people"], at_once["seats"], at_once["measurement"]) == (100_000, 1_999, "done")
        prediction = at_once["prediction"]
        answered = prediction["all_answered_s"]
        assert 10 < answered["low"] < answered["likely"] < answered["high"]
        assert prediction["bottleneck"] and 1 <= len(prediction["changes"]) <= 3
        assert (prediction["curve"]["waiting"][0], prediction["curve"]["waiting"][-1]) == (100_000, 0)
        spread = (await plan(within_s=3_600))["prediction"]
        assert spread["bottleneck"] is None and spread["all_answered_s"]["likely"] >= 3_600
        assert await plan(like=earlier) == at_once


@pytest.mark.parametrize(
    ("query", "field"),
    [
        ("people=0", "people"),
        (f"people={limits.PLAN_PEOPLE_MAX + 1}", "people"),
        ("people=1.5", "people"),
        ("people=²", "people"),
        ("people=" + "9" * 500, "people"),
        ("within_s=-1", "within_s"),
        (f"within_s={limits.PLAN_DURATION_MAX_S + 1}", "within_s"),
        ("like=", "like"),
        ("like={event}", "like"),
        ("like={event}&within_s=5", "like"),
    ],
)
async def test_invalid_parameter_is_refused_with_its_name(query, field):
    """`like` must name an event with registrations, which supply the arrival pattern."""
    async with running_platform() as platform:
        event = await platform.open_event()
        response = await platform.organizer.get(f"/v1/events/{event}/plan?{query.format(event=event)}")
        assert response.status_code == 400
        assert [error["field"] for error in response.json()["errors"]] == [f"query:{field}"]


async def test_other_organizers_events_are_treated_as_unknown():
    async with running_platform() as platform:
        foreign_event = await platform.open_event()
        await platform.register(foreign_event, order_body("Ada"))
        platform.organizer = platform.client(await platform.new_key("write", organizer="other"))
        own_event = await platform.open_event()
        assert (await platform.organizer.get(f"/v1/events/{foreign_event}/plan")).status_code == 404
        foreign = await platform.organizer.get(f"/v1/events/{own_event}/plan?like={foreign_event}")
        unknown = await platform.organizer.get(f"/v1/events/{own_event}/plan?like=none")
        assert foreign.status_code == 400
        assert foreign.json()["errors"] == unknown.json()["errors"]


async def test_failed_prediction_task_returns_503():

    class FailingIsolation:
        async def run(self, *_):
            raise TaskFailed(Limit.TIME)

    async with running_platform(isolation=FailingIsolation()) as platform:
        await save_calibration(platform.documents, CALIBRATION)
        assert (
            await platform.organizer.get(f"/v1/events/{await platform.open_event()}/plan")
        ).status_code == 503


async def _measurement_status(platform, event):
    await asyncio.sleep(1)
    plan = (await platform.organizer.get(f"/v1/events/{event}/plan")).json()
    assert (plan["prediction"] is not None) == (plan["measurement"] == "done")
    return plan["measurement"]


async def _start_measurement(platform):
    return (await platform.organizer.post("/v1/measurement")).json()["status"]


@in_simulated_time
async def test_the_server_is_measured_once_for_each_version():
    calibrator = BlockingCalibrator()
    async with simulated_platform(calibrator=calibrator) as platform:
        await save_calibration(platform.documents, replace(CALIBRATION, version="0.1.0"))
        event = await platform.open_event()
        assert await _measurement_status(platform, event) == "possible"
        assert calibrator.runs == 0
        assert await asyncio.gather(_start_measurement(platform), _start_measurement(platform)) == [
            "running",
            "running",
        ]
        await calibrator.finish(platform.documents)
        assert await _measurement_status(platform, event) == "done"
        await asyncio.sleep(PLAN_MEASURING_EVERY_S)
        assert await _start_measurement(platform) == "done"
        assert calibrator.runs == 1


@pytest.mark.parametrize("hangs", [False, True])
@in_simulated_time
async def test_failed_or_hung_measurement_blocks_new_ones_for_a_while(hangs):
    calibrator = BlockingCalibrator()
    async with simulated_platform(calibrator=calibrator) as platform:
        event = await platform.open_event()
        await _start_measurement(platform)
        await (asyncio.sleep(PLAN_MEASURING_MAX_S) if hangs else calibrator.fail())
        assert await _measurement_status(platform, event) == "manual"
        assert await _start_measurement(platform) == "manual"
        await asyncio.sleep(PLAN_MEASURING_EVERY_S)
        assert await _start_measurement(platform) == "running"
        assert await _measurement_status(platform, event) == "running"
        assert calibrator.runs == 2


async def test_nothing_is_measured_in_a_rush_or_by_a_second_process():
    """Without a calibrator, as in a cluster, the operator must measure manually."""
    async with running_platform() as platform:
        assert await _start_measurement(platform) == "manual"
        calibrator = BlockingCalibrator()
        rushed, first, second = (
            Measurements(platform.documents, platform.clock, calibrator, lambda is_rush=is_rush: is_rush)
            for is_rush in (True, False, False)
        )
        await rushed.start()
        assert await rushed.status() == "busy"
        await asyncio.gather(first.start(), second.start())
        workers = [asyncio.create_task(process.run()) for process in (rushed, first, second)]
        await asyncio.sleep(0)
        assert calibrator.runs == 1
        for worker in workers:
            worker.cancel()
        await asyncio.wait(workers)


@pytest.mark.parametrize(("running", "expected"), [(3, 3), (0, 0), (None, CALIBRATION.setup.http_processes)])
async def test_plan_uses_the_number_of_running_http_processes(running, expected):
    """The calibration may have run with other settings. A cluster (`None`) keeps the stored number."""
    async with running_platform() as platform:
        await save_calibration(platform.documents, CALIBRATION)
        calibration = await Measurements(
            platform.documents, platform.clock, None, lambda: False, running
        ).calibration()
        assert calibration.setup == replace(CALIBRATION.setup, http_processes=expected)
