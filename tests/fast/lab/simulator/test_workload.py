"""The people of the simulator: how they ask again."""

from __future__ import annotations

import asyncio
from random import Random
from types import SimpleNamespace
from typing import Any

import pytest

from veltrix.lab.simulator import workload
from veltrix.lab.simulator.chance import Dice
from veltrix.lab.simulator.cluster import Answered
from veltrix.lab.simulator.loop import SimulatedLoop
from veltrix.lab.simulator.plans import draw_visits
from veltrix.lab.simulator.workload import ClientRequest, Workload


class Hosts:
    """Stands in for a cluster. `answers` are given one after the other, the last one for ever; a host that is
    `dead` says nothing."""

    def __init__(self, *answers: Answered, dead: bool = False) -> None:
        self.loop = SimulatedLoop(Random(1))
        names = ["alive", "dead"] if dead else ["alive"]
        self.hosts = {name: SimpleNamespace(name=name, kind="registration") for name in names}
        self.asked_s: list[float] = []
        self._answers = list(answers)

    async def request(self, _: str, host: Any, *said: Any) -> Answered | None:
        """Answer at once, or not at all."""
        self.asked_s.append(self.loop.time())
        if host.name == "dead":
            await asyncio.sleep(said[-1])
            return None
        return self._answers.pop(0) if len(self._answers) > 1 else self._answers[0]


def undecided(hosts: Hosts, count: int) -> Workload:
    """People who have no decision yet."""
    people = Workload(hosts, Dice("1"), {})  # type: ignore[arg-type]  # it stands in for one
    people.history += [ClientRequest("register", f"key-{number}", "evt", {}, 0.0) for number in range(count)]
    return people


def test_whoever_has_no_decision_does_not_wait_for_the_others():
    """One process of two never answers, and hundreds ask: that takes a minute or two, not half an hour."""
    hosts = Hosts(Answered(201, {}, 0.0), dead=True)
    people = undecided(hosts, 400)
    hosts.loop.run(people.ask_again())
    assert all(said.settled for said in people.history)
    assert hosts.loop.time() < 300


def test_who_is_told_when_to_come_back_does_not_come_sooner(monkeypatch: pytest.MonkeyPatch):
    """As long as Retry-After says, give or take a half."""
    monkeypatch.setattr(workload, "POLITE_SHARE", 1.0)
    hosts = Hosts(Answered(503, {}, 3.0), Answered(201, {}, 0.0))
    hosts.loop.run(undecided(hosts, 1).ask_again())
    first_s, second_s = hosts.asked_s
    assert 1.5 <= second_s - first_s <= 4.5


def test_after_the_end_nobody_tries_again_before_calm():
    """Who would come back later than the last client is left to `ask_again`."""
    hosts = Hosts(Answered(503, {}, 0.0))
    people = undecided(hosts, 1)
    people.until_s = 0.1
    hosts.loop.run(people._ask_until_decided(people.history[0], most=6))
    assert len(hosts.asked_s) == 1


def test_nobody_comes_when_it_is_over():
    """The last of a crowd would ask when nobody waits for their answers any more: seed 1797733338009 did."""
    for seed in (*range(40), 1797733338009):
        visits = draw_visits(seed, 10.0)
        assert [visit.number for visit in visits] == list(range(len(visits)))
        assert all(visit.at_s <= 10.0 for visit in visits)
