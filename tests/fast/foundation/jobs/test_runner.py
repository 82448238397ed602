"""Tests of the background job runner: crash recovery, retries, idempotency and stopping.

A job runs in steps, and its progress is saved after each. A stored job has its progress in `state`. Most
tests need no command processor (`deciding=False`).
"""

from __future__ import annotations

import asyncio
import itertools
from dataclasses import replace

import msgspec
import pytest

from tests.support.outages import advance_hours, in_simulated_time, simulated_platform, stalled_kinds
from tests.support.platform import running_platform, until
from veltrix.domain import limits
from veltrix.foundation.commands.intake import Stage
from veltrix.foundation.jobs.runner import JOB_CRASHES_MAX, JobKind, JobRunner, JobStatus
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.jobs.steps import Step
from veltrix.foundation.web.problems import Problem
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.errors import Unavailable

API_KEY = ApiKey("key_1", "acme", frozenset({Scope.WRITE}), "", created_ms=0)


class Params(msgspec.Struct):
    size: int = 0


class Progress(msgspec.Struct, omit_defaults=True):
    """A job's progress: the number of its next step."""

    next: int = 0


def job_kind_with_step(step):
    return JobKind("test", Params, Progress, step)


UNREGISTERED_KIND = job_kind_with_step(None)


async def wait_for_job_end(jobs: JobRunner, job: str):
    async with asyncio.timeout(30):
        while True:
            record = await jobs.records.get("acme", job)
            if record.value.ended_ms:
                return record.value
            await asyncio.sleep(0)


async def test_another_process_continues_after_the_last_saved_step(monkeypatch):
    """The first process dies in the third step, so only that step runs twice."""
    monkeypatch.setattr("veltrix.foundation.jobs.due_times.JOB_POLL_S", 0.01)
    executed_steps: list[tuple[str, int]] = []
    hanging = asyncio.Event()

    def make_step(name, dies_at):
        async def step(context):
            number = context.progress.next
            executed_steps.append((name, number))
            if number == dies_at:
                hanging.set()
                await asyncio.Event().wait()
            context.progress.next = number + 1
            context.count("seen")
            return Step.DONE if number == 4 else Step.CONTINUE

        return step

    async with running_platform(deciding=False) as platform:
        first_runner = JobRunner(
            platform.service.foundation.ports.documents,
            platform.service.foundation.ports.clock,
            platform.service.foundation.ports.entropy,
            platform.service.foundation.signer,
            platform.service.foundation.submitter.gateway,
            platform.service.foundation.rush,
            platform.service.foundation.stores.retries,
            platform.service.foundation.meters,
        )
        second_runner = JobRunner(
            platform.service.foundation.ports.documents,
            platform.service.foundation.ports.clock,
            platform.service.foundation.ports.entropy,
            platform.service.foundation.signer,
            platform.service.foundation.submitter.gateway,
            platform.service.foundation.rush,
            platform.service.foundation.stores.retries,
            platform.service.foundation.meters,
        )
        first_runner.register(kind := job_kind_with_step(make_step("first", 2)))
        second_runner.register(job_kind_with_step(make_step("second", None)))
        record = await first_runner.start(API_KEY, kind, Params(), total=5)
        first_task = asyncio.create_task(first_runner.run())
        await hanging.wait()
        first_task.cancel()
        abandoned = await first_runner.records.get("acme", record.id)
        await first_runner.records.change(abandoned, abandoned.value, due_ms=1)  # expire the lease
        second_task = asyncio.create_task(second_runner.run())
        job = await wait_for_job_end(second_runner, record.id)
        second_task.cancel()
        await first_runner.close()
    assert executed_steps == [
        ("first", 0),
        ("first", 1),
        ("first", 2),
        ("second", 2),
        ("second", 3),
        ("second", 4),
    ]
    assert (job.status, job.done, job.counts) == (JobStatus.DONE, 5, {"seen": 5})


async def test_a_job_is_stopped_between_steps_and_keeps_its_progress():
    step_started, release_step = asyncio.Event(), asyncio.Event()

    async def step(context):
        step_started.set()
        await release_step.wait()
        context.count("seen")
        return Step.CONTINUE

    async with running_platform(deciding=False) as platform:
        jobs = platform.service.jobs
        jobs.register(kind := job_kind_with_step(step))
        path = f"/v1/jobs/{(await jobs.start(API_KEY, kind, Params(), total=9)).id}"
        await step_started.wait()
        stopped = (await platform.organizer.delete(path)).json()
        assert (stopped["status"], stopped["stopping"]) == ("running", True)
        release_step.set()
        job = await wait_for_job_end(jobs, path.rpartition("/")[2])
        assert (job.status, job.done) == (JobStatus.STOPPED, 1)
        scheduled_job = await jobs.start(API_KEY, kind, Params(), due_ms=platform.clock.now_ms() + 60_000)
        assert (await platform.organizer.delete(f"/v1/jobs/{scheduled_job.id}")).json()["status"] == "stopped"
        other_organizer = platform.client(await platform.new_key("write", organizer="other"))
        assert (await other_organizer.delete(path)).status_code == 404
        assert (await other_organizer.get("/v1/jobs")).json()["items"] == []
        first_page = (await platform.organizer.get("/v1/jobs?limit=1")).json()
        second_page = (
            await platform.organizer.get("/v1/jobs", params={"limit": 1, "cursor": first_page["next_cursor"]})
        ).json()
        assert {item["id"] for item in first_page["items"] + second_page["items"]} == {
            job_id_from_path(path),
            scheduled_job.id,
        }
        assert second_page["next_cursor"] is None


def job_id_from_path(path: str) -> str:
    return path.rpartition("/")[2]


async def test_transient_errors_are_retried_and_a_client_error_fails_the_job(monkeypatch):
    monkeypatch.setattr(limits, "RETRY_MIN_S", 0.0)
    monkeypatch.setattr("veltrix.foundation.jobs.due_times.JOB_POLL_S", 0.01)
    errors = [Unavailable("away"), ValueError("a defect"), Problem("overloaded"), Problem("unknown_event")]

    async def step(_):
        raise errors.pop(0)

    async with running_platform(deciding=False) as platform:
        jobs = platform.service.jobs
        jobs.register(kind := job_kind_with_step(step))
        record = await jobs.start(API_KEY, kind, Params())
        await wait_for_job_end(jobs, record.id)
        assert not errors
        job = (
            await platform.organizer.get(f"/v1/jobs/{record.id}", headers={"accept-language": "de"})
        ).json()
        assert (job["status"], job["problem"]) == ("failed", "Diese Veranstaltung gibt es nicht")


async def test_jobs_wait_while_many_requests_are_open():
    """Jobs pause once the number of pending requests reaches a limit, not counting the jobs' own five."""
    async with running_platform(deciding=False) as platform:
        jobs = platform.service.jobs
        gateway = platform.service.foundation.submitter.gateway
        throttle = jobs.create_throttle()
        jobs.rush.job_requests = gateway.waiting_requests = 5
        await throttle()
        gateway.waiting_requests += limits.RUSH_OPEN_REQUESTS
        waiting = asyncio.create_task(throttle())
        for _ in range(100):
            await asyncio.sleep(0)
        assert not waiting.done()
        gateway.waiting_requests = jobs.rush.job_requests = 0
        await waiting


async def test_a_crowd_that_waits_for_pages_is_a_rush():
    async with running_platform(deciding=False) as platform:
        jobs, intake = platform.service.jobs, platform.service.foundation.submitter.gateway.intake
        crowd = asyncio.gather(*(intake.wait_to_be_read(Stage.ARRIVAL, "/e/{event}", "") for _ in range(100)))
        await asyncio.sleep(0)
        assert jobs.rush.is_rush()
        await crowd
        await asyncio.sleep(2 * limits.RUSH_CALM_S)
        assert not jobs.rush.is_rush()


async def test_jobs_do_not_use_the_lulls_between_batches_of_decisions():
    async with running_platform(deciding=False) as platform:
        gateway = platform.service.foundation.submitter.gateway
        waiting = asyncio.create_task(platform.service.jobs.create_throttle()())
        for requests in [limits.RUSH_OPEN_REQUESTS, 0] * 20:
            gateway.waiting_requests = requests
            await asyncio.sleep(limits.RUSH_CALM_S / 2)
        assert not waiting.done()
        await asyncio.sleep(limits.RUSH_CALM_S)
        assert waiting.done()


async def test_idempotency_key_returns_the_same_job_and_rejects_other_params():
    async with running_platform(deciding=False) as platform:
        jobs = platform.service.jobs
        records = [await jobs.start(API_KEY, UNREGISTERED_KIND, Params(1), dedup_key="one") for _ in range(2)]
        assert records[0].id == records[1].id
        with pytest.raises(Problem, match="key_reused"):
            await jobs.start(API_KEY, UNREGISTERED_KIND, Params(2), dedup_key="one")


async def test_expired_documents_are_deleted():
    async with running_platform(deciding=False) as platform:
        records = platform.service.jobs.records
        job = (await platform.service.jobs.start(API_KEY, UNREGISTERED_KIND, Params())).value
        old = records.new("acme", "old", value=job, created_ms=1, expires_ms=1)
        await records.add(old)
        platform.service.jobs._last_expiry_s = -1e9
        platform.service.jobs._wake.set()
        await until(lambda: ("acme", "job", "old") not in platform.documents._documents)


async def store_raw_job(jobs: JobRunner, **fields) -> str:
    """Store a due job with these raw fields, as another release might, and return its id."""
    record = await jobs.start(API_KEY, UNREGISTERED_KIND, Params())
    await jobs.records.change(record, msgspec.structs.replace(record.value, **fields), due_ms=1)
    return record.id


async def test_failed_job_saves_progress_and_keeps_fields_from_newer_releases(monkeypatch):
    """`next` is omitted from the stored state because it is back at its default."""
    monkeypatch.setattr("veltrix.foundation.jobs.due_times.JOB_POLL_S", 0.01)

    async def step(context):
        context.progress.next = 0
        raise Problem("unknown_event")

    async with running_platform(deciding=False) as platform:
        jobs = platform.service.jobs
        order = {"size": 1, "newer": True}
        job_id = await store_raw_job(jobs, params=order, state={"next": 3, "newer": [1]})
        jobs.register(job_kind_with_step(step))
        job = await wait_for_job_end(jobs, job_id)
        assert (job.status, job.params, job.state) == (JobStatus.FAILED, order, {"newer": [1]})


@in_simulated_time
async def test_a_job_with_unreadable_params_is_stalled_until_it_is_stopped():
    steps = []

    async def step(context):
        steps.append(context)
        return Step.DONE

    async with simulated_platform() as platform:
        jobs = platform.service.jobs
        job_id = await store_raw_job(jobs, params={"size": "large"})
        jobs.register(job_kind_with_step(step))
        await advance_hours(hours=1)
        job = (await jobs.records.get("acme", job_id)).value
        assert job.status == JobStatus.WAITING
        assert job.problem == "internal"
        assert steps == []
        assert await stalled_kinds(platform) == {WorkKind.JOB}
        assert (await platform.organizer.delete(f"/v1/jobs/{job_id}")).json()["status"] == "stopped"
        assert await stalled_kinds(platform) == set()


@pytest.mark.parametrize("error", [ValueError("a defect"), Problem("forbidden", params={"scope": "write"})])
@in_simulated_time
async def test_job_failing_halfway_is_reported_as_stalled_and_later_resumes(error):
    """`attempts` stays at 0, because release 0.7.0 would abandon a job with too many attempts."""
    errors = [error]

    async def step(context):
        if context.job.done and errors:
            raise error
        context.count("seen")
        return Step.CONTINUE if context.job.done < 2 else Step.DONE

    async with simulated_platform() as platform:
        jobs = platform.service.jobs
        jobs.register(kind := job_kind_with_step(step))
        job_id = (await jobs.start(API_KEY, kind, Params())).id
        await advance_hours(hours=2)
        (job,) = (await platform.organizer.get("/v1/jobs")).json()["items"]
        (stalled,) = (await platform.organizer.get("/v1/stalled-work")).json()["items"]
        assert (job["status"], job["done"]) == ("waiting", 1)
        assert stalled["id"] == job_id
        assert stalled["job_kind"] == "test"
        assert stalled["since"] == job["stalled_since"]
        assert (await jobs.records.get("acme", job_id)).value.attempts == 0
        other_organizer = platform.client(await platform.new_key("read", organizer="other"))
        assert (await other_organizer.get("/v1/stalled-work")).json()["items"] == []
        errors.clear()
        await advance_hours(hours=0.1, retries=1)
        assert (await jobs.records.get("acme", job_id)).value.status is JobStatus.DONE
        assert (await platform.organizer.get("/v1/stalled-work")).json()["items"] == []


@in_simulated_time
async def test_job_that_keeps_crashing_is_marked_failing_and_retried_after_backoff():
    steps = []

    async def step(context):
        steps.append(context.job.problem)
        return Step.DONE

    async with simulated_platform() as platform:
        jobs = platform.service.jobs
        await store_raw_job(jobs, status=JobStatus.RUNNING, attempts=JOB_CRASHES_MAX)
        jobs.register(job_kind_with_step(step))
        await asyncio.sleep(10)
        assert steps == ["internal"]


@pytest.mark.parametrize("is_repeated", [False, True], ids=["error", "conflict"])
@pytest.mark.parametrize("write_number", range(1, 8))  # the claim, then a renewal and a save for each step
@in_simulated_time
async def test_a_job_finishes_whichever_write_loses_its_answer(write_number, is_repeated):
    """The write is committed, but the runner sees an error, or a conflict because the write was repeated."""

    async def step(context):
        await asyncio.sleep(1.5 * limits.JOB_RENEW_S)
        context.count("seen")
        return Step.DONE if context.job.done == 3 else Step.CONTINUE

    async with simulated_platform() as platform:
        jobs = platform.service.jobs
        change, writes = jobs.records.change, itertools.count(1)

        async def lose_one_answer(*arguments, **fields):
            changed = await change(*arguments, **fields)
            if next(writes) != write_number:
                return changed
            if is_repeated:
                return await change(*arguments, **fields)
            raise Unavailable("the answer was lost")

        jobs.records.change = lose_one_answer
        jobs.register(kind := job_kind_with_step(step))
        record = await jobs.start(API_KEY, kind, Params(), total=3)
        job = (await jobs.wait_for(record, wait_s=300)).value
    assert next(writes) > write_number
    assert (job.status, job.done, job.stopping) == (JobStatus.DONE, 3, False)


async def test_organizers_take_turns_however_many_jobs_one_has_queued():
    started: list[str] = []

    async def step(context):
        started.append(context.organizer)
        await asyncio.sleep(1)
        return Step.DONE

    async with running_platform(deciding=False) as platform:
        base = platform.service.foundation
        ports = base.ports
        runner = JobRunner(
            ports.documents,
            ports.clock,
            ports.entropy,
            base.signer,
            base.submitter.gateway,
            base.rush,
            base.stores.retries,
            base.meters,
        )
        runner.register(kind := job_kind_with_step(step))
        for due_ms, organizer in enumerate("a" * 70 + "bbbccc", 1):
            await runner.start(replace(API_KEY, organizer=organizer), kind, Params(), due_ms=due_ms)
        running = asyncio.create_task(runner.run())
        await asyncio.sleep(10)
        running.cancel()
        await runner.close()
    assert "".join(started[:11]) == "abcabcabcaa"
