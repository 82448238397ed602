"""Tests of the measurements, verdicts and reports of a rehearsal, which injects a fault into a cluster under
load.

Each fault has a recovery goal for one measure, such as the pause in deciding (processing) commands or in
their intake. A process is fenced when another has taken over its log partition, and must then stop deciding.
All inputs are made up; no cluster runs.
"""

from contextlib import nullcontext
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest
from typer.testing import CliRunner

from veltrix.cli.lab.rehearse import cluster_app
from veltrix.domain.values import replace
from veltrix.lab.browsers.visit import Visit
from veltrix.lab.calibration.machine import read_recovery_times
from veltrix.lab.cluster.plan import Profile, make_plan
from veltrix.lab.cluster.processes import Registry
from veltrix.lab.invariants.history import Answer, Attempt, EventRules, History, Outcome
from veltrix.lab.invariants.history import Kind as Asked
from veltrix.lab.rehearsal import cpu_pressure, report
from veltrix.lab.rehearsal.faults import FAULTS, FAULTS_BY_NAME, FaultContext
from veltrix.lab.rehearsal.fencing import RehearsalTimeline, fencing_evidence
from veltrix.lab.rehearsal.journeys import longest_wait_s, slow_after_s, wait_after_s
from veltrix.lab.rehearsal.measures import (
    MetricsSample,
    OffsetWatcher,
    acceptance_times,
    decision_times,
    longest_stall,
    read_sample,
)
from veltrix.lab.rehearsal.rehearse import Rehearsal
from veltrix.lab.rehearsal.report import BEGIN_MARKER, CHECKS, END_MARKER, Result
from veltrix.ops.setup.cluster_files.topology import Kind

PASSING_RESULT = Result(
    fault="processing-kill",
    measure="deciding",
    goal_s=3.0,
    deciding_s=2.0,
    commands=100,
    checks=dict.fromkeys(CHECKS, 0),
    audit="PASS",
    at_unix_s=1_900_000_000.0,
)


@pytest.mark.parametrize(
    ("pairs", "stall_s"),
    [
        ([(0.0, 0.1), (1.0, 1.1), (2.0, 2.1), (9.0, 9.1)], 0.0),  # no requests in the gaps
        ([(0.0, 0.1), (1.0, 4.5), (2.0, 4.6), (5.0, 5.1)], 3.5),  # from the fault at 1 s on
        ([(0.0, 0.1), (0.5, 4.5), (2.0, 4.6)], 3.5),  # a stall that began before the fault
        ([(0.0, 0.1), (1.2, 1.3), (1.4, 3.0), (2.0, 3.1)], 1.6),  # begins later than the fault
        ([(0.0, 0.1), (1.0, 1.2), (1.2, 1.4)], 0.0),  # too short to count
        ([(0.0, 0.1), (30.0, 38.0), (31.0, 39.0)], 0.0),  # begins after the repair
        ([], 0.0),
    ],
)
def test_stall_is_a_period_with_pending_requests_and_no_responses(pairs, stall_s):
    """Each pair is (sent, answered) in seconds. The fault lasts from 1 s to 20 s."""
    # For a stall after the repair, add prompt responses until 30 s, so that the gap begins after the fault.
    if pairs and pairs[-1][0] > 20:
        pairs = [*pairs, *((second, second + 0.1) for second in range(1, 30))]
    assert longest_stall(pairs, from_s=1.0, until_s=20.0).length_s == pytest.approx(stall_s)


def test_recovery_is_the_end_of_the_stall_even_if_the_fault_began_late():
    assert longest_stall([(1.0, 1.1), (3.0, 3.1), (4.0, 9.0)], from_s=1.0, until_s=20.0) == (5.0, 9.0)


def make_attempt(key: str, sent_s: float, read_s: float | None, **changes: Any) -> Attempt:
    request = Attempt(
        number=0,
        person=0,
        kind=Asked.REGISTER,
        key=key,
        email="a@example.org",
        name="a",
        ticket_types=("std",),
        sent_ns=round(sent_s * 1e9),
        outcome=Outcome.ACCEPTED,
    )
    request.received_ns = None if read_s is None else round(read_s * 1e9)
    for name, value in changes.items():
        setattr(request, name, value)
    return request


def test_latency_of_retried_command_counts_from_first_attempt():
    """For clients that do not wait for the decision, a 202 marks the time of acceptance."""
    answer = Answer(partition=0, offset=1)
    history = History(
        EventRules("evt", {}, {}),
        (
            make_attempt("a", 1.0, None, outcome=Outcome.RESET, retried=True, impatient=True),
            make_attempt(
                "a", 2.0, 2.5, status_code=202, settled_ns=round(6.0e9), answer=answer, impatient=True
            ),
            make_attempt("b", 3.0, 4.0, answer=answer),
            make_attempt("c", 3.0, 5.0, status_code=503, outcome=Outcome.UNAVAILABLE),
        ),
    )
    assert decision_times(history) == [(1.0, 6.0), (3.0, 4.0)]
    assert acceptance_times(history) == [(1.0, 2.5)]


def test_metrics_sample_has_offsets_fenced_and_owned_counts():
    sample = read_sample(
        b'veltrix_next_offset{partition="3"} 17.0\nveltrix_next_offset{partition="11"} 1e3\n'
        b"veltrix_fenced_total 2.0\nveltrix_terms_held 4.0\nother 1.0\n"
    )
    assert dict(sample.offsets) == {3: 17, 11: 1000}
    assert sample.fenced_count == 2
    assert sample.owned_partitions == 4


def make_watcher(**seen: list[tuple[float, dict[int, int]]]) -> OffsetWatcher:
    """Return a watcher with the given (time, offsets) samples for each process name."""
    plan = make_plan(Profile.SMALL, hosts=0, processing=2)
    samples = {
        name.replace("_", "-"): [
            MetricsSample(at_s, offsets, fenced_count=0, owned_partitions=1) for at_s, offsets in rows
        ]
        for name, rows in seen.items()
    }
    return OffsetWatcher(plan.nodes_of(Kind.PROCESSING), samples)


def test_partition_pause_is_measured_across_a_change_of_owner():
    """A partition advances when any process reports a new highest offset.

    The pause of partition 5 lasts from the fault at 2.5 s until its next advance at 6 s.
    """
    offsets = make_watcher(
        processing_1=[(1.0, {5: 10}), (2.0, {5: 20}), (3.0, {5: 20})],
        processing_2=[(2.5, {5: 15}), (6.0, {5: 21}), (6.5, {5: 30})],
    )
    assert offsets.progress_times(5) == [1.0, 2.0, 6.0, 6.5]
    assert offsets.longest_pause_s(5, 2.5, 20.0) == pytest.approx(3.5)
    assert offsets.decider_of(5) == "processing-2"
    assert offsets.decider_of(6) is None


@pytest.mark.parametrize(
    ("after", "log", "expected"),
    [
        (10, "", []),
        (10, '{"message":"fenced","partition":5}\n', []),
        (12, "", ["processing-1 went on deciding partition 5 beyond 10"]),
        (12, '{"message":"partition_taken","partition":5}\n', []),  # legitimately took the partition back
    ],
)
def test_fenced_process_that_keeps_deciding_is_reported(tmp_path, after, log, expected):
    offsets = make_watcher(processing_1=[(1.0, {5: 10}), (9.0, {5: after})], processing_2=[(2.0, {5: 11})])
    registry = Registry(tmp_path)
    (tmp_path / "logs").mkdir()
    registry.log("processing-1").write_text(log)
    registry.log("processing-2").write_text(
        'garbage\n{"message":"partition_taken","partition":5,"next_offset":10}\n'
    )
    cluster: Any = SimpleNamespace(registry=registry)
    context = FaultContext(cluster, (5,), offsets, displaced_deciders=[offsets.nodes[0]])
    evidence, violations = fencing_evidence(
        context, RehearsalTimeline(injection_started_s=1.5, healing_started_s=8.0)
    )
    assert violations == expected
    assert any("took partitions under higher terms" in text for text in evidence)
    assert ("processing-1 left partition 5 at 10, taken at 10" in evidence) == (after == 10)
    registry.log("processing-2").write_text("")
    assert (
        "nobody took the partitions of processing-1"
        in fencing_evidence(context, RehearsalTimeline(1.5, healing_started_s=8.0))[1]
    )


def test_verdict_is_fail_for_violations_and_slow_for_missed_goals():
    assert PASSING_RESULT.verdict == "PASS"
    assert replace(PASSING_RESULT, deciding_s=3.5).verdict == "SLOW"
    assert replace(PASSING_RESULT, goal_s=None, deciding_s=60.0).verdict == "PASS"
    assert replace(PASSING_RESULT, measure="intake", deciding_s=9.0).verdict == "PASS"
    assert replace(PASSING_RESULT, measure="intake", intake_s=9.0).verdict == "SLOW"
    assert replace(PASSING_RESULT, measure="hand-over", hand_over_s=4.0).verdict == "SLOW"
    assert replace(PASSING_RESULT, after_recovery_s=5.1).verdict == "SLOW"
    assert replace(PASSING_RESULT, checks={"error pages": 1}).verdict == "FAIL"
    for bad in ({"audit": "FAIL"}, {"fenced": False}, {"error": "x"}, {"checks": {"lost": 1}}):
        assert replace(PASSING_RESULT, **bad).verdict == "FAIL"
    assert report.as_json([PASSING_RESULT, replace(PASSING_RESULT, deciding_s=9.0)])["verdict"] == "FAIL"


def test_with_a_limit_for_the_wait_no_other_time_decides():
    limited = replace(PASSING_RESULT, wait_limit_s=5.0, deciding_s=4.0, after_recovery_s=9.0)
    assert replace(limited, longest_wait_s=5.0).verdict == "PASS"
    assert replace(limited, longest_wait_s=5.1, deciding_s=0.0, after_recovery_s=0.0).verdict == "SLOW"


def test_additional_browsers_order_free_tickets():
    control = FAULTS_BY_NAME["nothing"]
    assert Rehearsal(rate_per_s=40).browser_rates(control) == [2.5, 2.5]
    assert Rehearsal(rate_per_s=40, browsers_per_s=100).browser_rates(control) == [97.5, 2.5]
    assert Rehearsal(rate_per_s=40, browsers_per_s=100).scaled(0.5).browser_rates(control) == [48.75, 1.25]


def test_results_round_trip_and_table_replaces_marked_section(tmp_path):
    measured = replace(PASSING_RESULT, victims=("a",), journeys=9, browsers_per_s=100, api_clients_per_s=8)
    results = [
        replace(measured, deciding_s=seconds, longest_wait_s=seconds + 1) for seconds in (1.0, 4.0, 2.0)
    ]
    for result in results:
        report.append_result(tmp_path / "kept", result)
    assert report.read_results(tmp_path / "kept") == results
    assert report.read_results(tmp_path / "none") == []
    (row,) = report.group_by_fault(results)
    assert row.verdict == "SLOW"
    page = tmp_path / "page.md"
    page.write_text(f"before\n{BEGIN_MARKER}\nformer\n{END_MARKER}\nafter\n", encoding="utf-8")
    report.write_markdown(page, report.markdown(results, "here"))
    text = page.read_text(encoding="utf-8")
    assert text.startswith("before\n")
    assert text.endswith("\nafter\n")
    assert "| The process that decides the events is killed | off | 100 | 8 | 3 | 5.0 |" in text
    assert "| deciding 3, catching up 5 | SLOW (deciding 4.0) |" in text
    assert "| FAIL |" in report.markdown([*results, replace(PASSING_RESULT, audit="FAIL")], "here")
    assert "former" not in text
    report.write_markdown(tmp_path / "new.md", "alone")
    assert (tmp_path / "new.md").read_text(encoding="utf-8") == "alone\n"


def test_each_setting_of_early_failover_has_its_own_row_and_plans_count_on_the_lease(tmp_path):
    lease = replace(PASSING_RESULT, fault="postgres-node-kill", deciding_s=22.0)
    early = replace(lease, deciding_s=3.0, has_early_failover=True, wait_limit_s=5.0)
    rows = report.group_by_fault([lease, early, early])
    assert [(row.cells()[0], len(row.results)) for row in rows] == [("on", 2), ("off", 1)]
    assert rows[0].cells()[-1] == "5"
    report.append_result(tmp_path / report.RESULTS_FILE, early)
    assert not read_recovery_times(tmp_path).is_node_rehearsed
    report.append_result(tmp_path / report.RESULTS_FILE, lease)
    assert read_recovery_times(tmp_path).node_s == 22


def test_cpu_pressure_is_the_stalled_share_of_the_time(tmp_path, monkeypatch):
    monkeypatch.setattr(cpu_pressure, "_PRESSURE_FILE", file := tmp_path / "cpu")
    assert cpu_pressure.CpuPressure().share() is None
    monkeypatch.setattr(cpu_pressure, "time", SimpleNamespace(monotonic=iter([100, 110]).__next__))
    file.write_text("some avg10=0.00 total=5000000\nfull avg10=0.00 total=0\n")
    pressure = cpu_pressure.CpuPressure()
    file.write_text("some avg10=9.00 total=7500000\nfull avg10=0.00 total=0\n")
    assert pressure.share() == 0.25


def test_every_fault_has_a_name_and_a_description():
    """A fault that needs separate test hosts must also require a high-availability cluster."""
    assert len(FAULTS_BY_NAME) == len(FAULTS)
    assert all(fault.description and fault.duration_s > 0 for fault in FAULTS)
    assert {fault.name for fault in FAULTS if fault.needs_test_hosts} == {
        "host-cut",
        "host-deaf",
        "host-mute",
        "host-slow",
        "disk-slow",
    }
    assert all(fault.needs_ha for fault in FAULTS if fault.needs_test_hosts)


@pytest.mark.parametrize(
    ("name", "controller", "victim"),
    [
        ("kafka-controller-kill", 1, 1),
        ("kafka-controller-kill", 2, 2),
        ("kafka-broker-kill", 1, 2),
        ("kafka-broker-kill", 2, 3),
        ("kafka-leader-kill", 1, 2),
        ("kafka-leader-kill", 2, 2),
    ],
)
def test_each_kafka_fault_kills_the_node_that_it_names(monkeypatch, name, controller, victim):
    """Node 2 leads most partitions, and node 3 the rest."""
    plan = make_plan(Profile.HA, hosts=0)
    brokers = plan.nodes_of(Kind.KAFKA)
    cluster = Mock(plan=plan, leader_of={Kind.KAFKA: brokers[controller - 1]}.get)
    monkeypatch.setattr("veltrix.lab.rehearsal.faults.partition_leaders", lambda *_: [2, 3, 2])
    FAULTS_BY_NAME[name].inject(FaultContext(cluster, (), OffsetWatcher(())))
    cluster.kill.assert_called_once_with((brokers[victim - 1],))


def test_recovery_from_starvation_ends_with_the_last_long_wait():
    def visit(arrived_s, seen_s):
        return Visit(0, None, "en", 1, "ticket", False, arrived_ns=arrived_s * 1e9, seen_ns=seen_s * 1e9)

    backlog, relapse, normal = visit(10, 130), visit(180, 190), visit(192, 195)
    assert slow_after_s([normal], 120, limit_s=5) == 0
    assert slow_after_s([backlog, normal], 120, limit_s=5) == 10
    assert slow_after_s([backlog, relapse, normal], 120, limit_s=5) == 70

    fault = FAULTS_BY_NAME["cpu-starvation"]
    starved = replace(PASSING_RESULT, measure=fault.measure, goal_s=fault.goal_s, deciding_s=130.0)
    assert replace(starved, recovery_s=60.0, after_recovery_s=50.0).verdict == "PASS"
    assert replace(starved, recovery_s=61.0).verdict == "SLOW"
    assert Rehearsal().adapted_to(fault).cool_down_s > fault.goal_s, "a relapse would go unnoticed"


def test_waits_exclude_time_on_payment_provider_page():
    """The payer waits from 1 s to 22 s, pays, and waits again from 30 s to 31 s.

    `wait_after_s` counts only the remainder of a wait that is in progress when the cluster recovers.
    """
    payer = Visit(0, None, "en", 1, "ticket", False, arrived_ns=1e9, provider_ns=(22e9, 30e9), seen_ns=31e9)
    latecomer = Visit(1, None, "en", 1, "ticket", False, arrived_ns=40e9, provider_ns=(), seen_ns=41e9)
    assert longest_wait_s([payer, latecomer]) == 22
    assert [wait_after_s([payer, latecomer], recovered_s) for recovered_s in (20, 25, 30)] == [2, 0, 1]


@pytest.mark.parametrize(
    ("changes", "exit_codes"),
    [
        ({}, [0, 0]),
        ({"deciding_s": 9.0}, [1, 0]),
        ({"checks": {"error pages": 1}}, [1, 1]),
        ({"error": "x"}, [1, 1]),
    ],
)
def test_allow_slow_forgives_only_a_missed_time_goal(tmp_path, monkeypatch, changes, exit_codes):
    make_plan(Profile.SMALL, hosts=0).write(tmp_path / "cluster.json")
    monkeypatch.setattr("veltrix.lab.rehearsal.stage.set_up_stage", lambda *_: nullcontext())
    monkeypatch.setattr("veltrix.lab.rehearsal.rehearse.warm_up", AsyncMock())
    monkeypatch.setattr(
        "veltrix.lab.rehearsal.rehearse.rehearse", AsyncMock(return_value=replace(PASSING_RESULT, **changes))
    )
    monkeypatch.setattr("veltrix.lab.cluster.local.LocalCluster.down", lambda _: None)
    command = ["rehearse", "--fault", "processing-kill", "-d", str(tmp_path)]
    runs = [
        CliRunner().invoke(cluster_app, command + options, catch_exceptions=False)
        for options in ([], ["--allow-slow"])
    ]
    assert [run.exit_code for run in runs] == exit_codes
