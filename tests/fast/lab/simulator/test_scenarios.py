"""Tests for scenario files, which save a run of the fault simulator as JSON: replaying the regression
scenarios and rejecting invalid files.

A scenario has a plan of faults (`strikes`), clients (`visits`) and fault injection points (`sites`), and
`found` describes the bug that it revealed. A run's `complaints` are its invariant violations, and its
`digest` is a hash of its history.
"""

from __future__ import annotations

import json

import pytest

from tests.support.paths import SCENARIOS
from tests.support.simulator.mutants.catalogue import MUTANTS
from veltrix.lab.simulator.explore import run, run_plan
from veltrix.lab.simulator.scenarios import PYTHON_VERSION, Scenario, ScenarioError, from_text, to_text

SAVED_SCENARIOS = sorted(SCENARIOS.glob("*.json"))
SEED = 3
SECONDS = 3.0


@pytest.fixture(scope="module")
def scenario() -> Scenario:
    """Return the scenario of a passing run."""
    plan = run(SEED, SECONDS).plan
    assert plan is not None
    return Scenario(plan, found="nothing; it is an example")


@pytest.mark.parametrize("path", SAVED_SCENARIOS, ids=lambda path: path.stem)
def test_saved_regression_scenario_passes(path):
    saved = from_text(path.read_text(encoding="utf-8"), any_python=True)
    assert run_plan(saved.plan).complaints == []
    assert saved.found
    assert saved.mutant in MUTANTS or not saved.mutant


def test_saved_scenarios_exist():
    assert SAVED_SCENARIOS


def test_scenario_round_trips_and_reproduces_its_run(scenario):
    loaded = from_text(to_text(scenario))
    assert loaded == scenario
    assert run_plan(loaded.plan).digest == run(SEED, SECONDS).digest


@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({"scenario": 99}, "scenario"),
        ({"wire": 99}, "wire"),
        ({"python": "2.7"}, "python"),
        ({"python": None}, "python"),
        ({"seed": -1}, "seed"),
        ({"seed": "one"}, "seed"),
        ({"seed": True}, "seed"),
        ({"seconds": 1e9}, "seconds"),
        ({"seconds": None}, "seconds"),
        ({"found": 1}, "found"),
        ({"strikes": {}}, "strikes"),
        ({"strikes": ["crash"]}, "strikes[0]"),
        ({"strikes": [{"number": 0, "at_s": 1.0, "fault": "a meteor"}]}, "strikes[0].fault"),
        ({"strikes": [{"number": 0, "at_s": -1.0, "fault": "crash"}]}, "strikes[0].at_s"),
        ({"visits": [{"at_s": 1.0}]}, "visits[0].number"),
        ({"visits": None}, "visits"),
        ({"sites": []}, "sites"),
        ({"sites": {"nowhere": 0.5}}, "sites.nowhere"),
        ({"sites": {"desk.no_reply": 2}}, "sites.desk.no_reply"),
        ({"bounds": {"SKY": 1}}, "bounds.SKY"),
        ({"conference": "yes"}, "conference"),
        ({"disaster": "a meteor"}, "disaster"),
        ({"weather": "fine"}, "weather"),
    ],
)
def test_invalid_field_is_rejected_with_fault_and_remedy(scenario, change, field):
    document = json.loads(to_text(scenario)) | change
    with pytest.raises(ScenarioError) as raised:
        from_text(json.dumps(document))
    assert raised.value.field == field
    assert raised.value.fault
    assert raised.value.remedy


@pytest.mark.parametrize("text", ["", "[1, 2]", "{", "null", '{"scenario": 1}', "\x00"])
def test_malformed_file_raises_scenario_error(text):
    with pytest.raises(ScenarioError):
        from_text(text)


def test_other_python_version_is_rejected_unless_explicitly_allowed(scenario):
    """A different Python version would produce a different run."""
    text = to_text(scenario).replace(f'"python": "{PYTHON_VERSION}"', '"python": "3.99"')
    with pytest.raises(ScenarioError, match=r"3\.99"):
        from_text(text)
    assert from_text(text, any_python=True).plan == scenario.plan
