"""Tests `veltrix cluster settings` and `veltrix cluster epoch` on a real etcd.

Cluster settings are versioned overrides of the configuration file. The epoch is the leading part of the
fencing tokens, which operators raise after replacing etcd.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from hashlib import sha256
from pathlib import Path
from typing import Any

import pytest

Run = Callable[..., Any]


@pytest.fixture
def cluster(run_in_process: Run, etcd_server: str, tmp_path: Path) -> Run:
    """Return a runner for `veltrix cluster` commands that uses a private etcd prefix."""
    file = tmp_path / "veltrix.toml"
    prefix = sha256(str(tmp_path).encode()).hexdigest()[:16]
    file.write_text(
        f'[etcd]\nendpoints = ["{etcd_server}"]\nprefix = "/tests/{prefix}"\n'
        '[kafka]\nbootstrap_servers = ["127.0.0.1:1"]\n[postgres]\nhosts = ["127.0.0.1:1"]\n'
        "[http]\nrate_burst = 60000\n"
    )
    return lambda *arguments: run_in_process("cluster", *arguments, VELTRIX_CONFIG=str(file))


def test_each_setting_change_and_rollback_creates_a_version(cluster: Run):
    assert "Version 0" in cluster("settings", "get").stdout
    result = cluster("settings", "set", "http.rate_burst=70000", "http.wait_default=5 s", "--note", "a sale")
    assert result.stdout == "Current version: 1 (http.rate_burst=70000, http.wait_default=5 s).\n"
    assert cluster("settings", "set", "http.rate_burst=").returncode == 0
    shown = json.loads(cluster("settings", "get", "--json").stdout)
    rows = {row["key"]: (row["value"], row["source"]) for row in shown["settings"]}
    assert shown["version"] == 2
    assert rows["http.rate_burst"] == (60_000, "configuration")
    assert rows["http.wait_default"] == ("5 s", "cluster")
    assert "Current version: 3 (http.rate_burst=70000, " in cluster("settings", "rollback", "1").stdout
    assert "Current version: 4 (no values)" in cluster("settings", "rollback", "0").stdout
    history = json.loads(cluster("settings", "history", "--json").stdout)
    assert [entry["version"] for entry in history] == [4, 3, 2, 1]
    assert [entry["note"] for entry in history[1:]] == ["rolled back to version 1", "", "a sale"]
    assert "a sale" in cluster("settings", "history").stdout


def test_invalid_setting_changes_are_explained_and_not_applied(cluster: Run):
    result = cluster("settings", "set", "http.rate_brust=1", "http.port=8081", "processing.batch_max=100")
    assert result.returncode == 2
    assert "Nothing was changed" in result.stderr
    assert "did you mean http.rate_burst?" in result.stderr
    assert "http.port cannot change while processes run" in result.stderr
    assert cluster("settings", "set", "http.rate_per_address=60001").returncode == 2, "beyond the burst"
    assert cluster("settings", "set", "logging.level=debug", "--version", "7").returncode == 1
    rollback = cluster("settings", "rollback", "17")
    assert rollback.returncode == 1
    assert "version 17 is not in the history" in rollback.stderr
    assert json.loads(cluster("settings", "history", "--json").stdout) == []
    assert cluster("settings", "history").stdout == "No settings were changed yet.\n"
    assert cluster("settings", "get", "http.port").returncode == 2


def test_the_epoch_only_rises(cluster: Run):
    assert json.loads(cluster("epoch", "show", "--json").stdout)["epoch"] == 1
    assert json.loads(cluster("epoch", "raise", "--json").stdout) == {"epoch": 2}
    assert "The epoch is now 7" in cluster("epoch", "raise", "--to", "7").stdout
    refused = cluster("epoch", "raise", "--to", "7")
    assert refused.returncode == 3
    assert "can only be raised" in refused.stderr
    assert cluster("epoch", "show").stdout.startswith("Epoch 7; etcd is at revision ")


def test_unconfigured_or_unreachable_etcd_error_names_the_setting(run_in_process: Run, tmp_path: Path):
    result = run_in_process("cluster", "settings", "get")
    assert result.returncode == 2
    assert "[etcd] endpoints" in result.stderr
    file = tmp_path / "veltrix.toml"
    file.write_text(
        '[etcd]\nendpoints = ["127.0.0.1:1"]\n'
        '[kafka]\nbootstrap_servers = ["127.0.0.1:1"]\n[postgres]\nhosts = ["127.0.0.1:1"]\n'
    )
    result = run_in_process("cluster", "epoch", "show", VELTRIX_CONFIG=str(file))
    assert result.returncode == 3
    assert "127.0.0.1:1" in result.stderr
    assert "etcd.endpoints" in result.stderr
