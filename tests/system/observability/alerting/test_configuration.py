"""Validates the Prometheus and Alertmanager configurations with promtool and amtool."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.engines import unavailable
from tests.support.paths import ROOT
from veltrix.lab.cluster.tools import EngineMissing, Tools
from veltrix.observability.prometheus import INHIBITIONS, Target, alertmanager_file, prometheus_file

DEPLOY = ROOT / "deploy"
ALERTMANAGER = DEPLOY / "alertmanager" / "alertmanager.yml"


@pytest.fixture
def amtool(engine_tools: Tools) -> Path:
    try:
        return engine_tools.amtool()
    except EngineMissing as missing:
        unavailable(missing)


def run_tool(*command: str | Path) -> str:
    """Run a command, assert that it succeeds, and return its output."""
    result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=HANG_TIMEOUT_S)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def test_amtool_accepts_the_shipped_and_the_local_configuration(amtool: Path, tmp_path: Path):
    local = tmp_path / "alertmanager.yml"
    local.write_text(
        alertmanager_file([{"name": "nobody"}], critical="nobody", warning="nobody"), encoding="utf-8"
    )
    # One rule is not in `INHIBITIONS`: a critical error-budget alert mutes the warning of the same name.
    for path in (ALERTMANAGER, local):
        assert f"{len(INHIBITIONS) + 1} inhibit rules" in run_tool(amtool, "check-config", path)


@pytest.mark.parametrize(("severity", "receiver"), [("critical", "on-call"), ("warning", "working-hours")])
def test_alerts_are_routed_by_severity(amtool: Path, severity: str, receiver: str):
    route = ["config", "routes", "test", f"--config.file={ALERTMANAGER}", f"severity={severity}"]
    assert run_tool(amtool, *route).strip() == receiver


def test_promtool_accepts_the_shipped_configuration_and_names_that_need_quoting(
    engine_tools: Tools, tmp_path: Path
):
    generated = tmp_path / "prometheus.yml"
    targets = [Target("registration", 'a "quoted": {name} # 1', "127.0.0.1:1")]
    generated.write_text(prometheus_file(targets, "/nowhere/rules.yml"), encoding="utf-8")
    try:
        promtool = engine_tools.promtool()
    except EngineMissing as missing:
        unavailable(missing)
    for path in (DEPLOY / "prometheus" / "prometheus.yml", generated):
        run_tool(promtool, "check", "config", "--syntax-only", path)
