"""Tests `veltrix simulate`, the deterministic fault simulator, in subprocesses.

`explore` runs a number of seeds, `soak` runs seeds for a given time, `replay` repeats a seed or a scenario
file, and `shrink` minimizes a failing run into such a file.
"""

from __future__ import annotations

import json

import pytest

from tests.support.cli.console import veltrix


def test_explore_reports_verdict_and_coverage_as_json(tmp_path):
    result = veltrix(tmp_path, "simulate", "explore", "--seeds", "2", "--seconds", "2", "--json")
    report = json.loads(result.stdout)
    assert result.returncode == 0
    assert report["verdict"] == "PASS"
    assert report["seeds"] == 2
    assert report["failed"] == []
    assert report["twice"] == 1  # one seed is run again to check determinism
    assert report["reached"]
    assert not report["reached"].keys() & set(report["missed"])
    assert report["simulated_s"] > 4


def test_replaying_a_seed_twice_prints_the_same_output(tmp_path):
    first, second = (veltrix(tmp_path, "simulate", "replay", "3", "--seconds", "2") for _ in range(2))
    assert first.returncode == 0
    assert "VERDICT PASS" in first.stdout
    assert "nemesis" in first.stdout  # the fault injector's trace lines
    assert "earlier lines" in first.stdout
    assert first.stdout == second.stdout


def test_soak_without_failures_writes_an_empty_failures_file(tmp_path):
    arguments = ("--minutes", "0.0001", "--seconds", "1", "--base", "7", "--failures", "bad.txt")
    result = veltrix(tmp_path, "simulate", "soak", *arguments)
    assert result.returncode == 0
    assert "1 seeds from 7" in result.stdout
    assert (tmp_path / "bad.txt").read_text(encoding="utf-8") == ""


def test_shrinking_a_passing_seed_fails_and_writes_no_scenario(tmp_path):
    result = veltrix(tmp_path, "simulate", "shrink", "3", "--seconds", "1")
    assert result.returncode == 1
    assert "nothing to shrink" in result.stdout
    assert not list(tmp_path.glob("*.json"))


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('{"scenario": 1, "wire": 99}', "wire: it has wire version 99"),
        ('{"scenario": 1, "wire": 1, "python": "2.7"}', "Python 2.7 made it"),
        ("nonsense", "it is not valid JSON"),
        (None, "is neither a seed nor a file"),
    ],
)
def test_a_scenario_that_cannot_be_replayed_is_refused(tmp_path, text, message):
    if text is not None:
        (tmp_path / "kept.json").write_text(text, encoding="utf-8")
    result = veltrix(tmp_path, "simulate", "replay", "kept.json")
    assert result.returncode == 2
    assert message in result.stderr
    assert "What to do:" in result.stderr
    assert "Traceback" not in result.stderr


def test_unknown_feature_is_refused_with_the_valid_choices(tmp_path):
    result = veltrix(tmp_path, "simulate", "explore", "--with", "dragons")
    assert result.returncode == 2
    assert "use one of holders, guests," in " ".join(result.stderr.replace("│", "").split())


def test_features_that_no_run_combines_are_refused(tmp_path):
    """The search for such a seed would never end."""
    refused = veltrix(tmp_path, "simulate", "explore", "--with", "courses", "--with", "draws")
    assert refused.returncode == 2
    assert "a run with courses has no draws" in " ".join(refused.stderr.replace("│", "").split())
