"""Tests for the background job runner: crash recovery, retries, idempotency and stopping."""

from __future__ import annotations

import asyncio

import msgspec
import pytest

from tests.support.house import a_house, until
from tests.support.outages import a_simulated_house, in_simulated_time, let_pass, stalled_kinds
from veltrix.domain import limits
from veltrix.jobs.runner import JobKind, JobRunner, JobStatus
from veltrix.jobs.stalls import WorkKind
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.errors import Unavailable
from veltrix.web.problems import Problem

KEY = ApiKey("key_1", "acme", frozenset({Scope.WRITE}), "", 0)


class Params(msgspec.Struct):
    size: int = 0


class Progress(msgspec.Struct, omit_defaults=True):
    """A job's progress: the number of its next step."""

    next: int = 0


def kind_with(step):
    return JobKind("test", Params, Progress, step)


UNREGISTERED = kind_with(None)


async def ended(jobs: JobRunner, job: str):
    async with asyncio.timeout(30):
        while True:
            record = await jobs.records.get("acme", job)
            if record.value.ended_ms:
                return record.value
            await asyncio.sleep(0)


async def test_another_process_continues_after_the_last_saved_step(monkeypatch):
    """The first process dies in the third step, so only that step runs twice."""
    monkeypatch.setattr(limits, "JOB_POLL_S", 0.01)
    done: list[tuple[str, int]] = []
    hanging = asyncio.Event()

    def make_step(name, dies_at):
        async def step(context):
            number = context.progress.next
            done.append((name, number))
            if number == dies_at:
                hanging.set()
                await asyncio.Event().wait()
            context.progress.next = number + 1
            context.count("seen")
            return None if number == 4 else 0

        return step

    async with a_house(deciding=False) as house:
        first, second = (
            JobRunner(
                house.service.base.ports.documents,
                house.service.base.ports.clock,
                house.service.base.ports.entropy,
                house.service.base.signer,
                house.service.base.submitter.gateway,
                house.service.base.stores.retries,
                house.service.base.meters,
            ),
            JobRunner(
                house.service.base.ports.documents,
                house.service.base.ports.clock,
                house.service.base.ports.entropy,
                house.service.base.signer,
                house.service.base.submitter.gateway,
                house.service.base.stores.retries,
                house.service.base.meters,
            ),
        )
        first.register(kind := kind_with(make_step("first", 2)))
        second.register(kind_with(make_step("second", None)))
        record = await first.start(KEY, kind, Params(), total=5)
        first_task = asyncio.create_task(first.run())
        await hanging.wait()
        first_task.cancel()
        abandoned = await first.records.get("acme", record.id)
        await first.records.change(abandoned, abandoned.value, due_ms=1)  # expire the lease
        second_task = asyncio.create_task(second.run())
        job = await ended(second, record.id)
        second_task.cancel()
        await first.close()
    assert done == [("first", 0), ("first", 1), ("first", 2), ("second", 2), ("second", 3), ("second", 4)]
    assert (job.status, job.done, job.counts) == (JobStatus.DONE, 5, {"seen": 5})


async def test_a_job_is_stopped_between_steps_and_keeps_its_progress():
    step_started, release_step = asyncio.Event(), asyncio.Event()

    async def step(context):
        step_started.set()
        await release_step.wait()
        context.count("seen")
        return 0

    async with a_house(deciding=False) as house:
        jobs = house.service.jobs
        jobs.register(kind := kind_with(step))
        path = f"/v1/jobs/{(await jobs.start(KEY, kind, Params(), total=9)).id}"
        await step_started.wait()
        stopped = (await house.organizer.delete(path)).json()
        assert (stopped["status"], stopped["stopping"]) == ("running", True)
        release_step.set()
        job = await ended(jobs, path.rpartition("/")[2])
        assert (job.status, job.done) == (JobStatus.STOPPED, 1)
        later = await jobs.start(KEY, kind, Params(), due_ms=house.clock.now_ms() + 60_000)
        assert (await house.organizer.delete(f"/v1/jobs/{later.id}")).json()["status"] == "stopped"
        other = house.client(await house.new_key("write", organizer="other"))
        assert (await other.delete(path)).status_code == 404
        assert (await other.get("/v1/jobs")).json()["items"] == []
        first = (await house.organizer.get("/v1/jobs?limit=1")).json()
        second = (
            await house.organizer.get("/v1/jobs", params={"limit": 1, "cursor": first["next_cursor"]})
        ).json()
        assert {item["id"] for item in first["items"] + second["items"]} == {job_id(path), later.id}
        assert second["next_cursor"] is None


def job_id(path: str) -> str:
    return path.rpartition("/")[2]


async def test_transient_errors_are_retried_and_a_client_error_fails_the_job(monkeypatch):
    monkeypatch.setattr(limits, "RETRY_MIN_S", 0.0)
    monkeypatch.setattr(limits, "JOB_POLL_S", 0.01)
    errors = [Unavailable("away"), ValueError("a defect"), Problem("overloaded"), Problem("unknown_event")]

    async def step(_):
        raise errors.pop(0)

    async with a_house(deciding=False) as house:
        jobs = house.service.jobs
        jobs.register(kind := kind_with(step))
        record = await jobs.start(KEY, kind, Params())
        await ended(jobs, record.id)
        assert not errors
        job = (await house.organizer.get(f"/v1/jobs/{record.id}", headers={"accept-language": "de"})).json()
        assert (job["status"], job["problem"]) == ("failed", "Diese Veranstaltung gibt es nicht")


async def test_jobs_wait_while_many_requests_are_open():
    """Requests made by the jobs themselves do not count."""
    async with a_house(deciding=False) as house:
        jobs, gateway = house.service.jobs, house.service.base.submitter.gateway
        throttle = jobs.create_throttle()
        jobs.open_requests = gateway.held = 5
        await throttle()
        gateway.held += limits.CROWD_HELD
        waiting = asyncio.create_task(throttle())
        for _ in range(100):
            await asyncio.sleep(0)
        assert not waiting.done()
        gateway.held = jobs.open_requests = 0
        await waiting


async def test_idempotency_key_returns_the_same_job_and_rejects_other_params():
    async with a_house(deciding=False) as house:
        jobs = house.service.jobs
        records = [await jobs.start(KEY, UNREGISTERED, Params(1), once="one") for _ in range(2)]
        assert records[0].id == records[1].id
        with pytest.raises(Problem, match="key_reused"):
            await jobs.start(KEY, UNREGISTERED, Params(2), once="one")


async def test_expired_documents_are_deleted():
    async with a_house(deciding=False) as house:
        records = house.service.jobs.records
        job = (await house.service.jobs.start(KEY, UNREGISTERED, Params())).value
        old = records.new("acme", "old", job, 1, expires_ms=1)
        await records.add(old)
        house.service.jobs._last_expiry_s = -1e9
        house.service.jobs._wake.set()
        await until(lambda: ("acme", "job", "old") not in house.documents._documents)


async def stored_by_another_release(jobs: JobRunner, **fields) -> str:
    """Store a due job with these raw fields, as another release might, and return its id."""
    record = await jobs.start(KEY, UNREGISTERED, Params())
    await jobs.records.change(record, msgspec.structs.replace(record.value, **fields), due_ms=1)
    return record.id


async def test_failed_job_saves_progress_and_keeps_fields_from_newer_releases(monkeypatch):
    """`next` is omitted from the stored state because it is back at its default."""
    monkeypatch.setattr(limits, "JOB_POLL_S", 0.01)

    async def step(context):
        context.progress.next = 0
        raise Problem("unknown_event")

    async with a_house(deciding=False) as house:
        jobs, order = house.service.jobs, {"size": 1, "newer": True}
        job_id = await stored_by_another_release(jobs, order=order, state={"next": 3, "newer": [1]})
        jobs.register(kind_with(step))
        job = await ended(jobs, job_id)
        assert (job.status, job.order, job.state) == (JobStatus.FAILED, order, {"newer": [1]})


@in_simulated_time
async def test_a_job_with_unreadable_params_is_stalled_until_it_is_stopped():
    steps = []

    async def step(context):
        steps.append(context)

    async with a_simulated_house() as house:
        jobs = house.service.jobs
        job_id = await stored_by_another_release(jobs, order={"size": "large"})
        jobs.register(kind_with(step))
        await let_pass(hours=1)
        job = (await jobs.records.get("acme", job_id)).value
        assert (job.status, job.problem, steps) == (JobStatus.WAITING, "internal", [])
        assert await stalled_kinds(house) == {WorkKind.JOB}
        assert (await house.organizer.delete(f"/v1/jobs/{job_id}")).json()["status"] == "stopped"
        assert await stalled_kinds(house) == set()


@pytest.mark.parametrize("error", [ValueError("a defect"), Problem("forbidden", params={"scope": "write"})])
@in_simulated_time
async def test_job_failing_halfway_is_reported_as_stalled_and_later_resumes(error):
    """`attempts` stays at 0, because release 0.7.0 would abandon a job with too many attempts."""
    errors = [error]

    async def step(context):
        if context.job.done and errors:
            raise error
        context.count("seen")
        return 0 if context.job.done < 2 else None

    async with a_simulated_house() as house:
        jobs = house.service.jobs
        jobs.register(kind := kind_with(step))
        job_id = (await jobs.start(KEY, kind, Params())).id
        await let_pass(hours=2)
        (job,) = (await house.organizer.get("/v1/jobs")).json()["items"]
        (stalled,) = (await house.organizer.get("/v1/stalled-work")).json()["items"]
        assert (job["status"], job["done"]) == ("waiting", 1)
        assert (stalled["id"], stalled["job_kind"], stalled["since"]) == (
            job_id,
            "test",
            job["stalled_since"],
        )
        assert (await jobs.records.get("acme", job_id)).value.attempts == 0
        other = house.client(await house.new_key("read", organizer="other"))
        assert (await other.get("/v1/stalled-work")).json()["items"] == []
        errors.clear()
        await let_pass(hours=0.1, retries=1)
        assert (await jobs.records.get("acme", job_id)).value.status is JobStatus.DONE
        assert (await house.organizer.get("/v1/stalled-work")).json()["items"] == []


@in_simulated_time
async def test_job_that_keeps_crashing_is_marked_failing_and_retried_after_backoff():
    steps = []

    async def step(context):
        steps.append(context.job.problem)

    async with a_simulated_house() as house:
        jobs = house.service.jobs
        await stored_by_another_release(jobs, status=JobStatus.RUNNING, attempts=limits.JOB_CRASHES_MAX)
        jobs.register(kind_with(step))
        await asyncio.sleep(10)
        assert steps == ["internal"]
