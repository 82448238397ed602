"""The `veltrix simulate availability` command, which models months of failures."""

from __future__ import annotations

import json
from pathlib import Path

from tests.support.cli.console import veltrix


def test_availability_command_reports_scenarios_and_rejects_unknown_faults(tmp_path: Path):
    result = veltrix(tmp_path, "simulate", "availability", "--runs", "3", "--json")
    assert result.returncode == 0, result.stderr
    document = json.loads(result.stdout)
    assert document["verdict"] == "PASS"
    assert [profile["title"].partition(":")[0] for profile in document["profiles"]] == ["ha", "as found"]
    assert any(scenario["accepted"] < 0.9999 for scenario in document["what_if"])
    refused = veltrix(tmp_path, "simulate", "availability", "--faults", "nope")
    assert refused.returncode == 2
    assert "nope" in refused.stderr
