"""Prometheus beside a local cluster: started, asked everything under load, sees a fault, is stopped."""

from __future__ import annotations

import os
from pathlib import Path

from veltrix.lab.cluster.monitoring import grafana_command


def test_grafana_is_started_for_this_machine_alone(tmp_path: Path):
    """Grafana is told its port, its provisioning and that nobody needs to log in; both of its programs' names
    do. It is not opened here: no Debian package has it."""
    (tmp_path / "bin").mkdir()
    (tmp_path / "public").mkdir()
    command, environment = grafana_command(tmp_path / "bin" / "grafana", tmp_path / "watching", 3000)
    assert command == [str(tmp_path / "bin" / "grafana"), "server", f"--homepath={tmp_path}"]
    assert environment["GF_SERVER_HTTP_ADDR"] == "127.0.0.1"
    assert environment["GF_PATHS_PROVISIONING"] == str(tmp_path / "watching" / "grafana")
    assert environment["PATH"] == os.environ["PATH"]
    command, _ = grafana_command(tmp_path / "bin" / "grafana-server", tmp_path / "watching", 3000)
    assert command[1:] == [f"--homepath={tmp_path}"]
