"""The Grafana and Prometheus configuration of a local cluster."""

from __future__ import annotations

import os
from pathlib import Path

import yaml

from veltrix.lab.cluster.local import LocalCluster
from veltrix.lab.cluster.monitoring import Monitoring, grafana_command
from veltrix.lab.cluster.plan import Profile, make_plan
from veltrix.lab.cluster.tools import Tools
from veltrix.ops.setup.cluster_files.topology import Kind


def test_grafana_command_binds_to_loopback_for_both_executable_names(tmp_path: Path):
    """Grafana is not started, because Debian has no package for it."""
    (tmp_path / "bin").mkdir()
    (tmp_path / "public").mkdir()
    command, environment = grafana_command(tmp_path / "bin" / "grafana", tmp_path / "watching", 3000)
    assert command == [str(tmp_path / "bin" / "grafana"), "server", f"--homepath={tmp_path}"]
    assert environment["GF_SERVER_HTTP_ADDR"] == "127.0.0.1"
    assert environment["GF_PATHS_PROVISIONING"] == str(tmp_path / "watching" / "grafana")
    assert environment["PATH"] == os.environ["PATH"]
    command, _ = grafana_command(tmp_path / "bin" / "grafana-server", tmp_path / "watching", 3000)
    assert command[1:] == [f"--homepath={tmp_path}"]


def test_alerts_and_panels_link_to_the_manual_of_the_cluster(tmp_path: Path):
    """The shipped files link to an example host. A file:// link would not work, because browsers block it."""
    plan = make_plan(Profile.SMALL, hosts=0)
    monitoring = Monitoring(LocalCluster(plan, tmp_path, Tools(tmp_path / "no engines", search_system=False)))
    monitoring.up(lambda *_: None)
    provisioning = yaml.safe_load((monitoring.directory / "grafana/dashboards/veltrix.yml").read_text())
    boards = list(Path(provisioning["providers"][0]["options"]["path"]).glob("*.json"))
    assert boards
    (site,) = plan.endpoints(Kind.REGISTRATION, "http")
    for file in (monitoring.directory / "veltrix.rules.yml", *boards):
        assert f"http://{site}/docs/runbooks.md" in file.read_text("utf-8"), file.name
