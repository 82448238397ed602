"""Tests when the fault simulator's clients arrive and how they retry, against a fake cluster in virtual time.

A visit is the arrival of one client. At the end of a run, `Workload.retry_undecided` retries every request
that has no final response (decision) yet.
"""

from __future__ import annotations

import asyncio
from random import Random
from types import SimpleNamespace
from typing import Any

import pytest

from veltrix.lab.simulator import workload
from veltrix.lab.simulator.chance import LightRandom
from veltrix.lab.simulator.cluster import SimResponse
from veltrix.lab.simulator.loop import SimulatedLoop
from veltrix.lab.simulator.plans import generate_visits
from veltrix.lab.simulator.workload import ClientRequest, Workload


class FakeCluster:
    """A cluster that returns `answers` in order and repeats the last.

    `dead` adds a host that never responds.
    """

    def __init__(self, *answers: SimResponse, dead: bool = False) -> None:
        self.loop = SimulatedLoop(Random(1))
        names = ["alive", "dead"] if dead else ["alive"]
        self.hosts = {name: SimpleNamespace(name=name, kind="registration") for name in names}
        self.request_times_s: list[float] = []
        self._answers = list(answers)

    async def request(self, _: str, host: Any, *arguments: Any) -> SimResponse | None:
        self.request_times_s.append(self.loop.time())
        if host.name == "dead":
            await asyncio.sleep(arguments[-1])  # the request's timeout
            return None
        return self._answers.pop(0) if len(self._answers) > 1 else self._answers[0]


def undecided_workload(cluster: FakeCluster, count: int) -> Workload:
    """Return a workload with `count` requests that have no decision yet."""
    clients = Workload(cluster, LightRandom("1"), {})  # type: ignore[arg-type]  # a fake
    clients.history += [ClientRequest("register", f"key-{number}", "evt", {}, 0.0) for number in range(count)]
    return clients


def test_undecided_requests_are_retried_concurrently():
    """With one of two hosts dead, retrying 400 requests in sequence would take about half an hour."""
    cluster = FakeCluster(SimResponse(status=201, value={}, retry_after_s=0.0), dead=True)
    clients = undecided_workload(cluster, 400)
    cluster.loop.run(clients.retry_undecided())
    assert all(request.is_final for request in clients.history)
    assert cluster.loop.time() < 300


def test_client_waits_for_retry_after_with_jitter(monkeypatch: pytest.MonkeyPatch):
    """`BACKOFF_SHARE` is the share of clients that respect Retry-After. The 3 s vary by up to 50%."""
    monkeypatch.setattr(workload, "BACKOFF_SHARE", 1.0)
    cluster = FakeCluster(
        SimResponse(status=503, value={}, retry_after_s=3.0),
        SimResponse(status=201, value={}, retry_after_s=0.0),
    )
    cluster.loop.run(undecided_workload(cluster, 1).retry_undecided())
    first_s, second_s = cluster.request_times_s
    assert 1.5 <= second_s - first_s <= 4.5


def test_client_stops_retrying_when_the_workload_ends():
    """The remaining requests are left to `retry_undecided`."""
    cluster = FakeCluster(SimResponse(status=503, value={}, retry_after_s=0.0))
    clients = undecided_workload(cluster, 1)
    clients.retry_until_s = 0.1
    cluster.loop.run(clients._ask_until_decided(clients.history[0], max_attempts=6))
    assert len(cluster.request_times_s) == 1


def test_no_visit_is_scheduled_after_the_end_of_the_run():
    """Seed 1797733338009 is a regression case."""
    for seed in (*range(40), 1797733338009):
        visits = generate_visits(seed, 10.0)
        assert [visit.number for visit in visits] == list(range(len(visits)))
        assert all(visit.at_s <= 10.0 for visit in visits)
