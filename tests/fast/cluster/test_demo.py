"""The plot, the verdict and the displays of the cluster demo, on a made-up cluster in virtual time."""

import asyncio
import io
import re
import time
from collections.abc import Iterable
from dataclasses import dataclass, replace
from types import SimpleNamespace
from unittest.mock import AsyncMock
from xml.etree import ElementTree

import httpx2
import pytest
from rich.console import Console

from veltrix.lab.browsers.pages import Result
from veltrix.lab.browsers.visit import Visit
from veltrix.lab.cluster.plan import Profile, make_plan
from veltrix.lab.cluster_demo import sale
from veltrix.lab.cluster_demo.recording import LEADERS, Recording
from veltrix.lab.cluster_demo.report import write_report
from veltrix.lab.cluster_demo.view import View
from veltrix.lab.cluster_demo.watching import watch_prometheus
from veltrix.lab.rehearsal.journeys import fit_rate
from veltrix.ops.setup.cluster_files.topology import Kind

PLAN = make_plan(Profile.HA, hosts=0)


@dataclass
class MadeUpCluster:
    """Stands in for the faults' context and for the browsers. Each failover takes 2 s, except Kafka's."""

    kafka_failover_s: float = 2.0
    result_in_outage: Result = Result.TICKET
    failures: Iterable[str] = ()
    rush_failures: Iterable[str] = ()
    held_per_s: float = 100.0
    rush_s: float = 30.0
    audit: str = "PASS"

    def __post_init__(self):
        self.recording = Recording(time.monotonic(), states={node.name: "ready" for node in PLAN.nodes})
        self.victims = []
        self.rates = {}
        self.recovers_s = 0.0
        for kind in LEADERS:
            self.recording.see_leader(kind, f"{kind}-1")

    def leader(self, kind):
        return PLAN.nodes_of(kind)[0]

    def busiest_decider(self):
        return self.leader(Kind.PROCESSING)

    def busiest_broker(self):
        return self.leader(Kind.KAFKA)

    def kill(self, node):
        self.victims.append(node)
        self.recording.states[node.name] = "dead"
        pause_s = self.kafka_failover_s if node.kind is Kind.KAFKA else 2.0
        self.recovers_s = time.monotonic() + pause_s
        asyncio.get_running_loop().call_later(pause_s, self.recording.see_leader, node.kind, f"{node.kind}-2")

    async def browse(self, stage, load, event, admit):
        """Let one visit a second stand for all."""
        visits = []
        self.rates[event] = load.rate_per_s
        async with asyncio.TaskGroup() as group:
            for number in range(int(load.duration_s)):
                visit = Visit(number, None, "en", 1, "ticket", False, arrived_ns=int(time.monotonic() * 1e9))
                if not admit(visit):
                    break
                visits.append(visit)
                group.create_task(self.serve(visit))
                await asyncio.sleep(1)
        return SimpleNamespace(visits=visits, failures=list(self.failures))

    async def run_rush(self, stage, rush, admit):
        await asyncio.sleep(self.rush_s)
        return SimpleNamespace(failures=list(self.rush_failures), seen_after_s=lambda share: self.rush_s)

    async def serve(self, visit):
        outage_s = max(0, self.recovers_s - time.monotonic())
        await asyncio.sleep(outage_s + (0.2 if self.rates["free"] <= self.held_per_s else 2.5))
        visit.result = self.result_in_outage if outage_s else Result.TICKET
        visit.seen_ns = int(time.monotonic() * 1e9) if visit.result is Result.TICKET else 0


@pytest.fixture
def play(monkeypatch, tmp_path):
    async def play(**behaviour):
        cluster = MadeUpCluster(**behaviour)
        # A thread would end the virtual time.
        monkeypatch.setattr(
            asyncio, "to_thread", AsyncMock(side_effect=lambda call, argument: call(argument))
        )
        monkeypatch.setattr(sale, "browse", cluster.browse)
        monkeypatch.setattr(sale, "run_rush", cluster.run_rush)
        monkeypatch.setattr(sale, "wait_until_ready", AsyncMock())
        monkeypatch.setattr(
            sale, "audit", lambda _: {"verdict": cluster.audit, "commands": 9, "reason": "<differs>"}
        )
        stage = SimpleNamespace(url="", api_key="", cluster=None, spool=tmp_path)
        await sale.Sale(stage, "free", "paid", cluster, cluster.recording).play()
        write_report(cluster.recording, tmp_path)
        return cluster.recording

    return play


def verdicts(recording):
    return [recording.row(phase)[-1] for phase in recording.phases]


async def test_slow_recovery_is_reported_for_its_own_fault_and_the_demo_passes(play):
    recording = await play(kafka_failover_s=40)
    assert verdicts(recording) == ["PASS", "PASS", "SLOW", "PASS", "PASS", "PASS"]
    assert recording.row(recording.phases[2])[:2] == ["Kafka leader killed", "40 s"]
    assert recording.verdict.startswith("PASS")
    assert recording.verdict.endswith("Phases with a wait above the goal: Kafka leader killed.")


@pytest.mark.parametrize(("held_per_s", "rate_per_s", "crowd"), [(100, 50, "10,000"), (30, 25, "5,000")])
async def test_slow_machine_lowers_the_rate_and_the_rush_and_says_so(play, held_per_s, rate_per_s, crowd):
    recording = await play(held_per_s=held_per_s)
    assert recording.rate_per_s == rate_per_s
    assert (
        recording.rush == f"Then {crowd} browsers ordered at once, and the last ticket appeared after 30 s."
    )
    assert any("too slow" in line for line in recording.log) == (rate_per_s < 50)


async def test_recovery_that_never_comes_ends_the_faults_and_fails(play):
    recording = await play(kafka_failover_s=10_000)
    assert verdicts(recording) == ["PASS", "PASS", "FAIL"]
    assert recording.verdict.startswith("FAIL: still waiting for a successor of kafka-1")


@pytest.mark.parametrize(
    ("behaviour", "reason"),
    [
        ({"result_in_outage": Result.ERROR}, "buyers have no ticket"),
        ({"failures": ["1 lost, such as: reg_1"]}, "1 lost, such as: reg_1"),
        ({"rush_failures": ["7 unanswered"]}, "7 unanswered"),
        ({"audit": "FAIL"}, "the audit failed: &lt;differs&gt;"),
    ],
)
async def test_error_page_or_broken_guarantee_fails(play, tmp_path, behaviour, reason):
    assert (await play(**behaviour)).verdict.startswith("FAIL")
    assert reason in (tmp_path / "report.html").read_text()


async def test_order_that_is_lost_during_the_warm_up_fails(play):
    recording = await play(failures=iter(["1 lost, such as: reg_1"]))  # only the first sale has it
    assert recording.verdict == "FAIL: 1 lost, such as: reg_1"


async def test_report_loads_nothing_and_marks_each_fault_before_its_new_leader(play, tmp_path):
    await play()
    assert not re.search(r"src=|href=|url\(", (tmp_path / "report.html").read_text())
    picture = ElementTree.parse(tmp_path / "timeline.svg")
    positions = {label.text: float(label.get("x")) for label in picture.iterfind("{*}text")}
    marks = [positions[text] for kind, role in LEADERS.items() for text in (role.split()[0], f"{kind}-2")]
    assert marks == sorted(set(marks))


async def test_live_view_shows_leaders_dead_nodes_figures_and_alerts(play):
    recording = await play(rush_s=0)
    recording = replace(recording, alerts={"VeltrixBrokerDown": "firing"}, figures={"undecided": 7.0})
    console = Console(file=io.StringIO(), width=80)
    console.print(View(PLAN, recording, console).panel())
    text = " ".join(console.file.getvalue().split())
    for part in (
        "✗ kafka-1 ★ kafka-2 ● kafka-3",
        "BrokerDown firing",
        "7 undecided",
        "2.0/s",
        "0 with an error",
    ):
        assert part in text


async def test_live_view_counts_the_wait_of_a_buyer_who_has_no_ticket_yet():
    recording = MadeUpCluster().recording
    recording.visits.append(Visit(0, None, "en", 1, "ticket", False, arrived_ns=int(time.monotonic() * 1e9)))
    await asyncio.sleep(17)
    console = Console(file=io.StringIO(), width=80)
    console.print(View(PLAN, recording, console).panel())
    assert re.search(r"Longest wait +17.0 s", console.file.getvalue())


async def test_alert_is_logged_once_for_each_state_and_does_not_end_when_prometheus_fails():
    recording = Recording()

    def respond(request):
        if states is None:
            return httpx2.Response(503)
        matches = [state for state in states if state in request.url.params["query"]]
        return httpx2.Response(
            200, json={"data": {"result": [{"metric": {"alertname": "Down"}} for _ in matches]}}
        )

    async with httpx2.AsyncClient(transport=httpx2.MockTransport(respond)) as client:
        watcher = asyncio.create_task(watch_prometheus(client, "http://127.0.0.1", recording))
        for states in (["pending"], ["firing", "pending"], None, ["firing"], []):  # noqa: B007 - for `respond`
            await asyncio.sleep(5)
        watcher.cancel()
    assert [line.split()[-1] for line in recording.log] == ["pending", "firing", "ended"]


@pytest.mark.parametrize(("held_per_s", "chosen_per_s"), [(100, 16), (10, 8), (5, 4), (1, 4)])
async def test_rate_is_halved_until_the_warm_machine_holds_it(held_per_s, chosen_per_s):
    cold_waits_s = [20.0]

    async def trial(rate_per_s):
        return cold_waits_s.pop() if cold_waits_s else 0.5 if rate_per_s <= held_per_s else 2.9

    assert await fit_rate(16, trial, lambda text: None) == chosen_per_s
