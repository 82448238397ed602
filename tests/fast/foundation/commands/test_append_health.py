"""Tests of `AppendHealth`, which makes an HTTP process unready when appends to the command log keep failing.

Failures must persist for `APPENDS_FAIL_S`. `record_failure` and `record_success` take a partition number.
`record_check` takes the result of a periodic check of the log: an error text, or "" if the log is usable.
"""

from __future__ import annotations

import pytest

from tests.support.manual_clock import ManualClock
from tests.support.platform import fast_settings, running_platform
from veltrix.foundation.commands.append_health import APPENDS_FAIL_S, APPENDS_RETRY_S, AppendHealth
from veltrix.observability.logging import captured
from veltrix.ports.errors import Unavailable


@pytest.fixture
def clock() -> ManualClock:
    return ManualClock()


def advance(clock: ManualClock, seconds: float) -> None:
    clock.ms += round(seconds * 1000)


def test_brief_or_isolated_append_failures_keep_process_ready(clock: ManualClock):
    """A load balancer must not remove the process during a leader election."""
    health = AppendHealth(clock)
    health.record_failure(0, "timed out")
    advance(clock, APPENDS_FAIL_S - 1)
    health.record_failure(0, "timed out")
    assert health.can_append
    health.record_success(1)
    advance(clock, APPENDS_FAIL_S - 1)
    health.record_failure(0, "timed out")
    assert health.can_append
    advance(clock, 10 * APPENDS_RETRY_S)
    health.record_failure(0, "timed out")
    assert health.can_append, "two failures that are far apart are no outage"


def test_persistent_append_failures_make_process_unready_until_retry_time(clock: ManualClock):
    """An unready process gets no requests, so it becomes ready again once the log has looked usable for a
    while.

    Until an append succeeds, a single failure makes it unready again.
    """
    health = AppendHealth(clock)
    health.record_failure(0, "too few copies")
    advance(clock, APPENDS_FAIL_S)
    health.record_failure(0, "too few copies")
    assert not health.can_append
    health.record_check("")
    assert not health.can_append
    advance(clock, APPENDS_RETRY_S)
    health.record_check("")
    assert health.can_append
    health.record_failure(0, "too few copies")
    assert not health.can_append
    health.record_success(0)
    assert health.can_append
    health.record_failure(0, "timed out")
    assert health.can_append


def test_one_partition_that_fails_alone_leaves_the_process_ready(clock: ManualClock):
    """Otherwise every process would become unready, blocking all other events.

    Two failing partitions without a working one count as a failure of the whole log.
    """
    health = AppendHealth(clock, partitions=12)
    health.record_failure(5, "a new leader was elected, and nobody has sent anything since")
    advance(clock, 10 * APPENDS_RETRY_S)
    for _ in range(10):
        health.record_failure(3, "no leader")
        advance(clock, APPENDS_FAIL_S)
    assert health.can_append
    health.record_failure(4, "no leader")
    assert not health.can_append


def test_a_log_that_cannot_be_used_is_noticed_without_requests(clock: ManualClock):
    """A successful append temporarily overrides the failed check."""
    health = AppendHealth(clock)
    health.record_check("the disk is full")
    assert health.can_append
    advance(clock, APPENDS_FAIL_S)
    health.record_check("the disk is full")
    assert (health.can_append, health.error) == (False, "the disk is full")
    health.record_success(0)
    assert health.can_append
    advance(clock, APPENDS_FAIL_S)
    assert not health.can_append
    health.record_check("")
    assert health.can_append


async def test_readyz_gives_503_with_remedy_only_when_commands_cannot_be_accepted():
    """Other problems are reported with 200: all processes share them, so a load balancer would remove them
    all.
    """
    async with running_platform(fast_settings(ready_checks={"reply_slot_held": lambda: False})) as platform:
        response = await platform.public.get("/readyz")
        document = response.json()
        assert (response.status_code, document["status"]) == (200, "ready")
        assert document["checks"]["reply_slot_held"] is False
        [problem] = document["problems"]
        assert "no partition for replies is free" in problem["problem"]
        assert "kafka.reply_partitions" in problem["remedy"]
        health = platform.service.foundation.submitter.gateway.append_health
        health.clock = ManualClock()
        health.record_check("the disk of /data is full")
        advance(health.clock, APPENDS_FAIL_S)
        refused = await platform.public.get("/readyz")
        assert (refused.status_code, refused.json()["checks"]["commands_accepted"]) == (503, False)
        [problem] = [entry for entry in refused.json()["problems"] if entry["check"] == "commands_accepted"]
        assert "requests get 503: the disk of /data is full" in problem["problem"]
        assert problem["remedy"] == "repair Kafka, or on one machine the disk"


async def test_repeated_failures_of_one_partition_are_logged_once():
    async with running_platform(partitions=2) as platform:
        gateway = platform.service.foundation.submitter.gateway
        with captured() as lines:
            for _ in range(50):
                gateway._record_append_failure("unavailable", 0, Unavailable("no leader"))
                gateway.append_health.record_success(1)
        logged = [(line["message"], line["partition"]) for line in lines]
        assert logged == [("appends_fail", 0)]
