"""Tests the shipped Prometheus alert rules with promtool."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.engines import unavailable
from tests.support.observability.alerting import engines, money, objectives, processes, serving
from tests.support.observability.alerting.cases import (
    HEALTHY,
    STEP_S,
    Case,
    flat,
    metrics_of,
    process_labels,
    rising,
)
from tests.support.observability.prometheus_server import queries
from tests.support.paths import ROOT
from veltrix.lab.cluster.tools import EngineMissing, Tools
from veltrix.observability.catalogue import CATALOGUE, Metric, Type
from veltrix.observability.rules.alerts import DECIDING, ENGINES, GROUPS, INTAKE, NOTICES, PROCESSES, alerts
from veltrix.observability.rules.model import RUNBOOKS, Group
from veltrix.observability.rules.money import MONEY
from veltrix.observability.rules.objectives import OBJECTIVE_ALERTS, OBJECTIVE_RECORDINGS

RULES = ROOT / "deploy" / "prometheus" / "veltrix.rules.yml"
CASES: dict[str, tuple[list[Group], list[Case]]] = {
    "objectives": ([OBJECTIVE_RECORDINGS, OBJECTIVE_ALERTS], objectives.CASES),
    "processes": ([PROCESSES], processes.CASES),
    "intake": ([INTAKE], serving.INTAKE),
    "deciding": ([DECIDING], serving.DECIDING),
    "notices": ([NOTICES], serving.NOTICES),
    "money": ([MONEY], money.CASES),
    "engines": ([ENGINES], engines.CASES),
}
"""The rule groups of each topic, and their test cases: input series with the alerts that must fire."""
ALL_CASES = [case for _, cases in CASES.values() for case in cases]
ALERT_NAMES = sorted({alert.name for alert in alerts()})


@pytest.fixture
def promtool(engine_tools: Tools) -> Path:
    try:
        return engine_tools.promtool()
    except EngineMissing as missing:
        unavailable(missing)


def write_yaml(directory: Path, name: str, document: Mapping[str, object]) -> str:
    """Write `document` as JSON, which is valid YAML, and return the path."""
    path = directory / name
    path.write_text(json.dumps(document, ensure_ascii=False), encoding="utf-8")
    return str(path)


def run(promtool: Path, *arguments: str) -> None:
    """Run promtool and assert that it succeeds."""
    command = [str(promtool), *arguments]
    result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=HANG_TIMEOUT_S)
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.parametrize("name", CASES)
def test_alerts_fire_when_they_should_and_not_otherwise(name: str, promtool: Path, tmp_path: Path):
    groups, cases = CASES[name]
    assert {case.step_s for case in cases} == {cases[0].step_s}
    files = []
    for alert in sorted(
        {case.alert for case in cases}
    ):  # promtool evaluates all rules of a file for each case
        rules = {"groups": [_filter_group(alert, group.document(RUNBOOKS)) for group in groups]}
        document = {
            "rule_files": [write_yaml(tmp_path, f"{alert}.rules.yml", rules)],
            "group_eval_order": [group.name for group in groups],
            "evaluation_interval": f"{cases[0].step_s}s",
            "tests": [case.document() for case in cases if case.alert == alert],
        }
        files.append(write_yaml(tmp_path, f"{alert}.tests.yml", document))
    run(promtool, "test", "rules", *files)


def _filter_group(alert: str, group: dict[str, Any]) -> dict[str, Any]:
    """Return the group with only one alert's rules and the recording rules."""
    return group | {"rules": [rule for rule in group["rules"] if rule.get("alert", alert) == alert]}


def test_no_alert_fires_on_a_healthy_platform(promtool: Path, tmp_path: Path):
    document = {
        "rule_files": [str(RULES)],
        "evaluation_interval": f"{STEP_S}s",
        "tests": [
            {
                "interval": f"{STEP_S}s",
                "input_series": [{"series": name, "values": values} for name, values in HEALTHY.items()],
                "alert_rule_test": [
                    {"eval_time": "30m", "alertname": name, "exp_alerts": []} for name in ALERT_NAMES
                ],
            }
        ],
    }
    run(promtool, "test", "rules", write_yaml(tmp_path, "tests.yml", document))


def test_every_alert_has_a_case_in_which_it_fires():
    """Of the alerts with several time windows, only one is required to have a case for every window."""
    fired = {
        (case.alert, firing.labels["severity"], firing.labels.get("window", ""))
        for case in ALL_CASES
        for firing in case.fires
    }
    shipped = {(alert.name, alert.severity.value, alert.labels.get("window", "")) for alert in alerts()}
    exempt_windows = {
        (name, severity, window)
        for name, severity, window in shipped
        if window and name != "VeltrixAcceptedBudgetBurns"
    }
    assert shipped - exempt_windows - fired == set()
    assert {name for name, *_ in shipped} == {name for name, *_ in fired}


def test_healthy_series_include_every_metric_that_an_alert_reads():
    """Otherwise an alert could stay silent only because its input is missing."""
    available = {name.partition("{")[0] for name in HEALTHY}
    missing = {}
    for alert in alerts():
        absent = metrics_of(alert.expr) - available
        if absent:
            missing[alert.name] = absent
    assert missing == {}


def test_every_group_has_cases():
    covered = [group.name for groups, _ in CASES.values() for group in groups]
    assert sorted(covered) == sorted(group.name for group in GROUPS)


def test_shipped_rules_pass_promtool_lint(promtool: Path):
    run(promtool, "check", "rules", "--lint=all", "--lint-fatal", str(RULES))


def rising_series(metric: Metric) -> dict[str, str]:
    """Return rising series for a metric, with a placeholder value for each label."""
    labels = 'job="veltrix", service="registration", instance="registration-1"'
    labels += "".join(f', {label}="something"' for label in metric.labels if f"{label}=" not in labels)
    if metric.type is Type.HISTOGRAM:
        buckets = {f'{metric.name}_bucket{{{labels}, le="{le}"}}': rising(10) for le in ("1.0", "+Inf")}
        return buckets | {f"{metric.name}_{suffix}{{{labels}}}": rising(10) for suffix in ("sum", "count")}
    return {f"{metric.exposed}{{{labels}}}": rising(10)}


def test_dashboard_queries_that_may_be_empty_return_data_when_metrics_rise(promtool: Path, tmp_path: Path):
    series = {"up{" + process_labels("processing") + "}": flat(0)}  # an alert fires
    for metric in CATALOGUE:
        series |= rising_series(metric)
    exprs = [query.expr for query in queries(rate_interval_s=60) if query.may_be_empty]
    assert len(exprs) > 5
    document = {
        "rule_files": [str(RULES)],
        "evaluation_interval": "60s",
        "tests": [
            {
                "interval": f"{STEP_S}s",
                "input_series": [{"series": name, "values": values} for name, values in series.items()],
                "promql_expr_test": [
                    {
                        "expr": f"count({expr}) > bool 0",
                        "eval_time": "10m",
                        "exp_samples": [{"labels": "{}", "value": 1}],
                    }
                    for expr in exprs
                ],
            }
        ],
    }
    run(promtool, "test", "rules", write_yaml(tmp_path, "tests.yml", document))
