"""Tests that the working tree behaves like the last release.

`play` runs the same stories (scripted scenarios, and random ones by seed) against two checkouts. Every
difference must match an `ExpectedChange` entry, which has a reason, patterns for the step and the field, and
the old and new value. The environment variable STORIES selects stories by a regular expression.

The comparison ignores new fields, the wording of problems, random ids, positions in the log, and the content
of pages, mails and documents. Times count in steps of ten minutes.
"""

from __future__ import annotations

import itertools
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.cluster.releases import LAST_COMMIT, check_out
from tests.support.paths import ROOT
from tests.support.released.behaviour.comparison import changes, play
from tests.support.released.behaviour.intended import INTENDED
from tests.support.released.rules_replay import (
    Recording,
    compress,
    recorded_versions,
)
from tests.support.released.rules_sources import simulated_logs
from tests.support.released.write_rules import recorded_log
from veltrix import __version__
from veltrix.lab.simulator.explore import FIRST_DISASTER_SEED, seeds_with

SEEDS = (0, 6, 9)
"""The random stories of a normal run. A full run uses all seeds below `FULL_RUN_SEED_COUNT`."""
FULL_RUN_SEED_COUNT = 24
UNRECORDED_SEED = 5_000
"""Where the search for simulator seeds starts, so that their commands are in no stored recording."""
REPLAY_SCRIPT = """
import pathlib, sys
from tests.support.released.rules_replay import first_difference, read_recording
sys.exit(next(filter(None, map(first_difference, read_recording(pathlib.Path(sys.argv[1])).logs)), 0))
"""


@pytest.fixture(scope="module")
def last_release(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A checkout of the last release."""
    return check_out(
        LAST_COMMIT, tmp_path_factory.mktemp("release"), "docs/api", "tests/support", "tests/released/rules"
    )


def test_only_intended_behaviour_differs(last_release: Path, tmp_path: Path, full: bool):
    """Statuses, fields, webhooks, exit codes and the recipients of mails are those of the last release."""
    story_filter = os.environ.get("STORIES")
    seeds = range(FULL_RUN_SEED_COUNT) if full else SEEDS
    released, current = play(last_release, ROOT, tmp_path, story_filter or ".*", seeds)
    assert released
    assert [
        label for label, result in released.items() if ": examples" in label and result["exit_code"]
    ] == []
    differences = changes(released, current)
    unintended = [
        str(change)[:400] for change in differences if not any(entry.explains(change) for entry in INTENDED)
    ]
    if unintended:
        heading = f"Fix these {len(unintended)} differences, or add them to INTENDED in intended.py:"
        pytest.fail("\n".join([heading, *unintended[:100]]), pytrace=False)
    assert (
        story_filter or [entry.why for entry in INTENDED if not any(map(entry.explains, differences))] == []
    )


@pytest.mark.parametrize(
    ("changed", "fields"),
    [
        ({"status": 409, "body": {}}, ["status"]),
        ({"body": {"due_minor": 6, "detail": "It is due"}}, ["body.due_minor"]),
        ({"body": {"due_minor": 5}}, ["body.detail"]),
        ({"body": {"due_minor": 5, "detail": "Please pay", "new": 1}}, []),
        ({"mails": ["ada@example.org"] * 2}, ["mails[]"]),
        ({"webhooks": [{"name": "registration.changed reg_1"}]}, ["webhooks[]"]),
    ],
)
def test_everything_but_additions_and_wording_is_a_difference(changed, fields):
    result = {
        "status": 200,
        "body": {"due_minor": 5, "detail": "It is due"},
        "mails": ["ada@example.org"],
        "webhooks": [],
    }
    assert [change.field for change in changes({"step": result}, {"step": result | changed})] == fields


def test_the_last_release_decides_new_simulator_logs_alike(last_release: Path, tmp_path: Path, full: bool):
    """The last release must decide newly simulated commands byte for byte as the working tree does.

    Both use the release's newest version of the decision rules. Rolling updates depend on this.
    """
    version = max(recorded_versions(last_release / "tests/released/rules"))
    seed_sources = (
        seeds_with({"invoices", "bookings", "cards"}, UNRECORDED_SEED),
        seeds_with({"courses", "rebookings"}, FIRST_DISASTER_SEED + UNRECORDED_SEED),
    )
    seeds = [
        seed
        for source in seed_sources
        for seed in itertools.islice(source, FULL_RUN_SEED_COUNT if full else 1)
    ]
    logs = [recorded_log(log) for seed in seeds for log in simulated_logs(version, seed)]
    assert sum(step.result.decision["rules_version"] == version for log in logs for step in log.steps) > 100
    for log in logs:
        # The only intended difference: the release starts a partition at rules 1, which decide its adoption.
        first = log.steps[0].result.decision
        assert (first["kind"], first["rules_version"]) == ("adopt_rules", version)
        first["rules_version"] = 1
    file = tmp_path / "logs.json.xz"
    file.write_bytes(compress(Recording(version, __version__, logs)))
    environment = os.environ | {"PYTHONPATH": str(last_release / "src")}
    subprocess.run([sys.executable, "-c", REPLAY_SCRIPT, file], cwd=last_release, env=environment, check=True)
