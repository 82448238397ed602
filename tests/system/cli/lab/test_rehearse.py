"""`veltrix cluster rehearse` as its users call it."""

from __future__ import annotations

import pytest

from tests.support.cli.console import veltrix
from veltrix.lab.cluster.plan import Profile, make_plan


def test_an_unknown_fault_is_refused_before_a_cluster_is_started(tmp_path):
    """What is misspelt is named, with what there is, and nothing was made for it."""
    done = veltrix(tmp_path, "cluster", "rehearse", "--fault", "nope", "-d", str(tmp_path / "cluster"))
    assert done.returncode == 2
    assert "there is no fault nope" in " ".join(done.stderr.split())
    assert not (tmp_path / "cluster").exists()


@pytest.mark.parametrize("command", ["up", "rehearse"])
def test_another_cluster_than_the_one_that_is_there_is_refused(tmp_path, command):
    """Who asks for three of each engine is told that the directory has a small cluster: faults would be left
    out in silence."""
    make_plan(Profile.SMALL, 0).write(tmp_path / "cluster.json")
    done = veltrix(tmp_path, "cluster", command, "--profile", "ha", "-d", str(tmp_path))
    assert done.returncode == 3, done.stderr
    assert "the cluster is small with 0 test hosts" in " ".join(done.stderr.split())
