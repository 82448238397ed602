"""Months of failures in the model: what is computed agrees with what can be computed by hand."""

from __future__ import annotations

import json
from pathlib import Path

from tests.support.cli.console import veltrix


def test_the_command_says_what_breaks_it(tmp_path: Path):
    """`veltrix simulate availability` ends with a verdict, for programs too."""
    done = veltrix(tmp_path, "simulate", "availability", "--runs", "3", "--json")
    assert done.returncode == 0, done.stderr
    document = json.loads(done.stdout)
    assert document["verdict"] == "PASS"
    assert [one["title"].partition(":")[0] for one in document["profiles"]] == ["ha", "as found"]
    assert any(one["accepted"] < 0.9999 for one in document["what_if"])
    wrong = veltrix(tmp_path, "simulate", "availability", "--faults", "nope")
    assert wrong.returncode == 2
    assert "nope" in wrong.stderr
