"""Tests argument validation of `veltrix cluster rehearse`, which injects faults into a local cluster.

A profile is the cluster's size: `small` or `ha` (highly available).
"""

from __future__ import annotations

import pytest

from tests.support.cli.console import veltrix
from veltrix.lab.cluster.plan import Profile, make_plan


def test_an_unknown_fault_is_refused_before_a_cluster_is_started(tmp_path):
    result = veltrix(tmp_path, "cluster", "rehearse", "--fault", "nope", "-d", str(tmp_path / "cluster"))
    assert result.returncode == 2
    assert "there is no fault nope" in " ".join(result.stderr.split())
    assert not (tmp_path / "cluster").exists()


@pytest.mark.parametrize("command", ["up", "rehearse"])
def test_profile_that_differs_from_the_existing_cluster_is_refused(tmp_path, command):
    """On the smaller cluster, some faults would be skipped silently."""
    make_plan(Profile.SMALL, 0).write(tmp_path / "cluster.json")
    result = veltrix(tmp_path, "cluster", command, "--profile", "ha", "-d", str(tmp_path))
    assert result.returncode == 3, result.stderr
    assert "the cluster is small with 0 test hosts" in " ".join(result.stderr.split())
