"""When registration says that it cannot accept commands."""

from __future__ import annotations

import pytest

from tests.support.house import a_house, quick
from tests.support.manual_clock import ManualClock
from veltrix.commands.append_health import AppendHealth
from veltrix.domain.limits import APPENDS_FAIL_S, APPENDS_RETRY_S
from veltrix.observability.logging import captured
from veltrix.ports.errors import Unavailable


@pytest.fixture
def clock() -> ManualClock:
    """A clock that the test moves."""
    return ManualClock()


def later(clock: ManualClock, seconds: float) -> None:
    """Let time pass."""
    clock.ms += round(seconds * 1000)


def test_one_slow_append_changes_nothing(clock: ManualClock):
    """Failures that are over before the limit, and failures of one partition while others accept, keep the
    process ready: a load balancer must not remove it for a leader that is being replaced."""
    health = AppendHealth(clock)
    health.record_failure(0, "timed out")
    later(clock, APPENDS_FAIL_S - 1)
    health.record_failure(0, "timed out")
    assert health.can_append
    health.record_success(1)
    later(clock, APPENDS_FAIL_S - 1)
    health.record_failure(0, "timed out")
    assert health.can_append
    later(clock, 10 * APPENDS_RETRY_S)
    health.record_failure(0, "timed out")
    assert health.can_append, "two failures that are far apart are no outage"


def test_appends_that_keep_failing_make_it_unready_until_they_may_work(clock: ManualClock):
    """It is unready after the limit. As no request comes then, it is ready again once the log has looked
    usable for a while; the next failure makes it unready at once, and a success ends all doubt."""
    health = AppendHealth(clock)
    health.record_failure(0, "too few copies")
    later(clock, APPENDS_FAIL_S)
    health.record_failure(0, "too few copies")
    assert not health.can_append
    health.record_check("")
    assert not health.can_append
    later(clock, APPENDS_RETRY_S)
    health.record_check("")
    assert health.can_append
    health.record_failure(0, "too few copies")
    assert not health.can_append
    health.record_success(0)
    assert health.can_append
    health.record_failure(0, "timed out")
    assert health.can_append


def test_one_partition_that_fails_alone_leaves_the_process_ready(clock: ManualClock):
    """Its events get 503 from every process. If that made them all unready, nobody could register for any
    other event. Two partitions that fail, and none that works, are the whole log."""
    health = AppendHealth(clock, partitions=12)
    health.record_failure(5, "a new leader was elected, and nobody has sent anything since")
    later(clock, 10 * APPENDS_RETRY_S)
    for _ in range(10):
        health.record_failure(3, "no leader")
        later(clock, APPENDS_FAIL_S)
    assert health.can_append
    health.record_failure(4, "no leader")
    assert not health.can_append


def test_a_log_that_cannot_be_used_is_noticed_without_requests(clock: ManualClock):
    """The check of the log alone makes the process unready after the limit, and ready again at once; an
    append that succeeds all the same proves more than the check."""
    health = AppendHealth(clock)
    health.record_check("the disk is full")
    assert health.can_append
    later(clock, APPENDS_FAIL_S)
    health.record_check("the disk is full")
    assert (health.can_append, health.error) == (False, "the disk is full")
    health.record_success(0)
    assert health.can_append
    later(clock, APPENDS_FAIL_S)
    assert not health.can_append
    health.record_check("")
    assert health.can_append


async def test_readyz_says_why_nothing_is_accepted_and_what_to_do():
    """While the log cannot be used, `/readyz` answers 503 with the cause and the remedy. Problems that do not
    concern accepting, and a missing reply partition, are told with 200: every process has them at once, and a
    load balancer would remove all."""
    async with a_house(quick(ready_checks={"reply_slot_held": lambda: False})) as house:
        answer = await house.public.get("/readyz")
        document = answer.json()
        assert (answer.status_code, document["status"]) == (200, "ready")
        assert document["checks"]["reply_slot_held"] is False
        [problem] = document["problems"]
        assert "no partition for replies is free" in problem["problem"]
        assert "kafka.reply_partitions" in problem["remedy"]
        health = house.service.base.submitter.gateway.appends
        health.clock = ManualClock()
        health.record_check("the disk of /data is full")
        later(health.clock, APPENDS_FAIL_S)
        refused = await house.public.get("/readyz")
        assert (refused.status_code, refused.json()["checks"]["commands_accepted"]) == (503, False)
        [problem] = [one for one in refused.json()["problems"] if one["check"] == "commands_accepted"]
        assert "requests get 503: the disk of /data is full" in problem["problem"]
        assert problem["remedy"] == "repair Kafka, or on one machine the disk"


async def test_partitions_that_fail_beside_others_are_logged_once():
    """Where one partition fails and another works, the log has one line for each change, however many
    requests come."""
    async with a_house(partitions=2) as house:
        gateway = house.service.base.submitter.gateway
        with captured() as lines:
            for _ in range(50):
                gateway._append_failed("unavailable", 0, Unavailable("no leader"))
                gateway.appends.record_success(1)
        told = [(line["message"], line["partition"]) for line in lines]
        assert told == [("appends_fail", 0)]
