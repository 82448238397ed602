"""Checks the model of early failover with Spin, which needs a C compiler."""

import re
import subprocess
from pathlib import Path

import pytest

from tests.support.programs import program

pytestmark = pytest.mark.slow

MODEL = Path(__file__).parents[3] / "support/failover/election.pml"
SAFEGUARDS = sorted(set(re.findall(r"WITHOUT_(\w+)", MODEL.read_text())))


def search(directory: Path, without: str = "") -> str:
    """Visit all states, up to the first error, and return the report."""
    switches = [f"-DWITHOUT_{name}={name == without:d}" for name in SAFEGUARDS]
    for command in (
        [program("spin"), *switches, "-a", MODEL],
        [program("gcc"), "-O1", "-w", "-DSAFETY", "-DNOREDUCE", "-DMEMLIM=3000", "-o", "pan", "pan.c"],
        ["./pan", "-E", "-n", "-m100000", "-w24"],
    ):
        report = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=True).stdout
    return report


def test_no_acknowledged_commit_is_lost_in_any_state(tmp_path):
    report = search(tmp_path)
    assert "errors: 0" in report
    assert not re.search("not completed|too small", report)


@pytest.mark.parametrize("safeguard", SAFEGUARDS)
def test_a_commit_is_lost_without_each_safeguard(tmp_path, safeguard):
    assert re.search("assertion violated .*acknowledged", search(tmp_path, without=safeguard))
