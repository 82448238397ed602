"""Runs a real Prometheus, and evaluates the queries of the shipped dashboards and rules against it."""

from __future__ import annotations

import json
import re
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from scripts.dashboards import BOARDS
from scripts.provisioning import RULES
from tests.support.clock import HANG_TIMEOUT_S
from tests.support.engines import answers_http, free_port, running, unavailable
from tests.support.observability.alerting.cases import metrics_of
from tests.support.paths import ROOT
from veltrix.lab.cluster.tools import EngineMissing, Tools
from veltrix.observability.catalogue import CATALOGUE, Type
from veltrix.observability.grafana import DASHBOARDS
from veltrix.observability.prometheus import Target, prometheus_file
from veltrix.observability.rules.alerts import alerts, recordings
from veltrix.observability.rules.model import Alert, Recording

DASHBOARD_FILES = sorted((ROOT / "deploy" / DASHBOARDS).glob("*.json"))
STEP_S = 5


@dataclass(frozen=True)
class PanelQuery:
    """A query of a panel, as Grafana would send it."""

    board: str
    panel: str
    expr: str
    labels: frozenset[str]
    over_time: bool
    may_be_empty: str
    """The reason why the panel may have no data, or "" if it must have some."""

    def __str__(self) -> str:
        return f"{self.board}: {self.panel}: {self.expr}"


def queries(rate_interval_s: int) -> Iterator[PanelQuery]:
    """Yield every query of every panel that is shipped, its variables filled in as for "All"."""
    reasons = {
        (board.uid, panel.heading): panel.no_data_reason
        for board in BOARDS
        for panel in board.panels()
        if panel.no_data_reason
    }
    for path in DASHBOARD_FILES:
        for panel in json.loads(path.read_text(encoding="utf-8"))["panels"]:
            for target in panel.get("targets", []):
                expr = target["expr"].replace("$__rate_interval", f"{rate_interval_s}s")
                yield PanelQuery(
                    path.stem,
                    panel["title"],
                    re.sub(r"\$(instance|partition)", ".*", expr),
                    frozenset(re.findall(r"\{\{(\w+)\}\}", target.get("legendFormat", ""))),
                    bool(target.get("range")),
                    reasons.get((path.stem, panel["title"]), ""),
                )


@dataclass(frozen=True)
class Prometheus:
    """A client for the HTTP API of a Prometheus server."""

    url: str

    def get(self, path: str, **parameters: str | float) -> Any:
        """Return the response's data, or fail with Prometheus's error message."""
        address = f"{self.url}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(address, timeout=20) as response:
                return json.load(response)["data"]
        except urllib.error.HTTPError as error:
            raise AssertionError(f"{parameters}: {error.read().decode()}") from None

    def query(self, expr: str) -> list[dict[str, Any]]:
        """Run an instant query."""
        data = self.get("query", query=expr)
        assert data["resultType"] in ("vector", "scalar"), data
        return list(data["result"]) if data["resultType"] == "vector" else [{"metric": {}}]

    def over_time(self, expr: str) -> list[dict[str, Any]]:
        """Return the series that an expression has had within the last minute."""
        now_s = time.time()
        data = self.get("query_range", query=expr, start=now_s - 60, end=now_s, step=STEP_S)
        assert data["resultType"] == "matrix"
        return list(data["result"])

    def query_problem(self, query: PanelQuery) -> str:
        """Describe the series or labels missing from a query's result, or return ""."""
        series = self.over_time(query.expr) if query.over_time else self.query(query.expr)
        if not series:
            return "" if query.may_be_empty else f"{query}: no series"
        lacking = {label for entry in series for label in query.labels - entry["metric"].keys()}
        return f"{query}: no label {sorted(lacking)}" if lacking else ""

    def query_problems(self, rate_interval_s: int) -> list[str]:
        """Return the problems of all dashboard queries."""
        return [problem for query in queries(rate_interval_s) if (problem := self.query_problem(query))]

    def missing_metrics(self, groups: frozenset[str]) -> list[str]:
        """Return the metrics of these groups that an alert uses but no process exposes."""
        shown = {metric.exposed: metric for metric in CATALOGUE if metric.group in groups}
        return sorted(
            name
            for name in {name for alert in alerts() for name in metrics_of(alert.expr)}
            if (metric := shown.get(re.sub(r"_(bucket|count|sum)$", "", name)))
            and not self.query(
                f"count({metric.name}_count)" if metric.type is Type.HISTOGRAM else f"count({name})"
            )
        )

    def failing_rules(self) -> dict[str, str]:
        """Assert that all rules are loaded, and return the error of each unhealthy rule."""
        loaded = self.rules()
        assert loaded.keys() == shipped_rules().keys()
        return {key: str(rule.get("lastError")) for key, rule in loaded.items() if rule["health"] != "ok"}

    def rules(self) -> dict[str, dict[str, Any]]:
        """Return each rule that is loaded, by its name and labels, as Prometheus sees it."""
        return {
            rule_key(rule["name"], rule["labels"]): rule
            for group in self.get("rules")["groups"]
            for rule in group["rules"]
        }

    def alert(self, name: str) -> str:
        """Return the state of an alert: inactive, pending or firing."""
        states = [rule["state"] for rule in self.rules().values() if rule["name"] == name]
        return str(max(states, key=("inactive", "pending", "firing").index))

    def targets(self) -> Mapping[str, str]:
        """Return the health of each target, by instance."""
        return {
            target["labels"]["instance"]: target["health"] for target in self.get("targets")["activeTargets"]
        }


def rule_key(name: str, labels: Mapping[str, str]) -> str:
    return f"{name} {sorted(labels.items())}"


def shipped_rules() -> dict[str, Alert | Recording]:
    """Return all alerting and recording rules by `rule_key`."""
    alert_rules: dict[str, Alert | Recording] = {
        rule_key(alert.name, {"severity": alert.severity.value} | dict(alert.labels)): alert
        for alert in alerts()
    }
    return alert_rules | {rule_key(rule.record, rule.labels): rule for rule in recordings()}


@contextmanager
def prometheus(
    tools: Tools, directory: Path, targets: Sequence[Target], interval_s: int = 1
) -> Iterator[Prometheus]:
    """Run Prometheus with short scrape and evaluation intervals. The rules' `for` durations are unchanged."""
    program = tools.prometheus()
    if program is None:
        unavailable(EngineMissing("Prometheus", "prometheus in PATH"))
    rules = directory / "veltrix.rules.yml"
    shipped = (ROOT / "deploy" / RULES).read_text(encoding="utf-8")
    rules.write_text(re.sub(r"interval: \d+s", f"interval: {interval_s}s", shipped), encoding="utf-8")
    configuration = directory / "prometheus.yml"
    configuration.write_text(prometheus_file(targets, str(rules), (), interval_s), encoding="utf-8")
    address = f"127.0.0.1:{free_port()}"
    command = [
        str(program),
        f"--config.file={configuration}",
        f"--web.listen-address={address}",
        f"--storage.tsdb.path={directory / 'prometheus-data'}",
        "--log.level=warn",
    ]
    with running(command, directory / "prometheus.log") as process:
        process.wait_until(lambda: answers_http(f"http://{address}/-/ready"), "Prometheus")
        yield Prometheus(f"http://{address}")


def until(
    condition: Callable[[], object], what: Callable[[], str], timeout_s: float = HANG_TIMEOUT_S
) -> None:
    """Poll until the condition holds, because Prometheus does not signal a scrape."""
    deadline_s = time.monotonic() + timeout_s
    while not condition():
        if time.monotonic() > deadline_s:
            raise AssertionError(f"waited {timeout_s:.0f} s in vain: {what()}")
        time.sleep(0.25)
