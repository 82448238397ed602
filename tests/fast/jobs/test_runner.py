"""Background jobs: they survive their process, do nothing twice, and can be stopped."""

from __future__ import annotations

import asyncio

import pytest

from tests.support.house import a_house, until
from veltrix.domain import limits
from veltrix.jobs.runner import Jobs, JobStatus
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.errors import Unavailable
from veltrix.web.problems import Problem

KEY = ApiKey("key_1", "acme", frozenset({Scope.WRITE}), "", 0)


async def ended(jobs: Jobs, job: str):
    """The job, once it has ended."""
    async with asyncio.timeout(30):
        while True:
            found = await jobs.records.get("acme", job)
            if found.value.ended_ms:
                return found.value
            await asyncio.sleep(0)


async def test_another_process_continues_after_the_last_saved_step(monkeypatch):
    """A process dies in its third step: the other repeats that one, and none before."""
    monkeypatch.setattr(limits, "JOB_POLL_S", 0.01)
    done: list[tuple[str, int]] = []
    hanging = asyncio.Event()

    def steps(name, dies_at):
        async def step(running):
            number = running.job.state.get("next", 0)
            done.append((name, number))
            if number == dies_at:
                hanging.set()
                await asyncio.Event().wait()
            running.job.state["next"] = number + 1
            running.count("seen")
            return None if number == 4 else 0

        return step

    async with a_house(deciding=False) as house:
        first, second = Jobs(house.service.core), Jobs(house.service.core)
        first.add_kind("count", steps("first", 2))
        second.add_kind("count", steps("second", None))
        made = await first.start(KEY, "count", {}, total=5)
        dying = asyncio.create_task(first.run())
        await hanging.wait()
        dying.cancel()
        left = await first.records.get("acme", made.id)
        await first.records.change(left, left.value, due_ms=1)  # the claim has run out
        living = asyncio.create_task(second.run())
        job = await ended(second, made.id)
        living.cancel()
        await first.close()
    assert done == [("first", 0), ("first", 1), ("first", 2), ("second", 2), ("second", 3), ("second", 4)]
    assert (job.status, job.done, job.counts) == (JobStatus.DONE, 5, {"seen": 5})


async def test_a_job_is_stopped_between_steps_and_keeps_its_progress():
    """DELETE answers at once; the step in progress is finished and counted."""
    inside, go_on = asyncio.Event(), asyncio.Event()

    async def step(running):
        inside.set()
        await go_on.wait()
        running.count("seen")
        return 0

    async with a_house(deciding=False) as house:
        jobs = house.service.jobs
        jobs.add_kind("wait", step)
        path = f"/v1/jobs/{(await jobs.start(KEY, 'wait', {}, total=9)).id}"
        await inside.wait()
        stopped = (await house.organizer.delete(path)).json()
        assert (stopped["status"], stopped["stopping"]) == ("running", True)
        go_on.set()
        job = await ended(jobs, path.rpartition("/")[2])
        assert (job.status, job.done) == (JobStatus.STOPPED, 1)
        later = await jobs.start(KEY, "wait", {}, due_ms=house.clock.now_ms() + 60_000)
        assert (await house.organizer.delete(f"/v1/jobs/{later.id}")).json()["status"] == "stopped"
        other = house.client(await house.new_key("write", organizer="other"))
        assert (await other.delete(path)).status_code == 404
        assert (await other.get("/v1/jobs")).json()["items"] == []
        first = (await house.organizer.get("/v1/jobs?limit=1")).json()
        second = (
            await house.organizer.get("/v1/jobs", params={"limit": 1, "cursor": first["next_cursor"]})
        ).json()
        assert {each["id"] for each in first["items"] + second["items"]} == {job_id(path), later.id}
        assert second["next_cursor"] is None


def job_id(path: str) -> str:
    """The id in a job's path."""
    return path.rpartition("/")[2]


async def test_a_failed_step_is_repeated_and_a_refusal_ends_the_job(monkeypatch):
    """A store that is away costs nothing but time; a problem of the request is shown."""
    monkeypatch.setattr(limits, "JOB_RETRY_MAX_S", 0.0)
    monkeypatch.setattr(limits, "JOB_POLL_S", 0.01)
    errors = [Unavailable("away"), ValueError("a defect"), Problem("overloaded"), Problem("unknown_event")]

    async def step(_):
        raise errors.pop(0)

    async with a_house(deciding=False) as house:
        jobs = house.service.jobs
        jobs.add_kind("fail", step)
        made = await jobs.start(KEY, "fail", {})
        await ended(jobs, made.id)
        assert not errors
        job = (await house.organizer.get(f"/v1/jobs/{made.id}", headers={"accept-language": "de"})).json()
        assert (job["status"], job["problem"]) == ("failed", "Diese Veranstaltung gibt es nicht")


async def test_jobs_wait_while_many_requests_are_open():
    """Their own requests do not count."""
    async with a_house(deciding=False) as house:
        jobs, gateway = house.service.jobs, house.service.core.gateway
        give_way = jobs.courtesy()
        jobs.requests = gateway.held = 5
        await give_way()
        gateway.held += limits.CROWD_HELD
        waiting = asyncio.create_task(give_way())
        for _ in range(100):
            await asyncio.sleep(0)
        assert not waiting.done()
        gateway.held = jobs.requests = 0
        await waiting


async def test_the_same_key_starts_one_job():
    """Repeating a request gives the same job; another order under its key is refused."""
    async with a_house(deciding=False) as house:
        jobs = house.service.jobs
        made = [await jobs.start(KEY, "later", {"a": 1}, once="one") for _ in range(2)]
        assert made[0].id == made[1].id
        with pytest.raises(Problem, match="key_reused"):
            await jobs.start(KEY, "later", {"a": 2}, once="one")


async def test_expired_documents_are_deleted():
    """The service deletes what has expired, of every kind."""
    async with a_house(deciding=False) as house:
        records = house.service.jobs.records
        job = (await house.service.jobs.start(KEY, "unknown", {})).value
        old = records.new("acme", "old", job, 1, expires_ms=1)
        await records.add(old)
        house.service.jobs._expired_s = -1e9
        house.service.jobs._wake.set()
        await until(lambda: ("acme", "job", "old") not in house.documents._documents)
