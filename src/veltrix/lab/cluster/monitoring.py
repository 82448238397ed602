"""Runs Prometheus for a local cluster, and Alertmanager and Grafana where they are installed.

The cluster works without them, and starting it waits for them only for a limited time.
"""

from __future__ import annotations

import json
import os
import shutil
import signal
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from veltrix.adapters.outbound.blocking import open_response
from veltrix.lab.cluster.local import ClusterError, LocalCluster
from veltrix.lab.cluster.plan import LOOPBACK, Plan, free_ports
from veltrix.lab.cluster.processes import stop_all
from veltrix.lab.cluster.tools import INSTALL_HINT, Tools
from veltrix.observability.grafana import grafana_dashboards, grafana_source
from veltrix.observability.prometheus import Target, alertmanager_file, graphs_page, prometheus_file
from veltrix.observability.rules.alerts import rules_file
from veltrix.ops.setup.cluster_files.monitoring import dashboards
from veltrix.ops.setup.cluster_files.topology import SERVICES, Kind

PROMETHEUS: Final = "prometheus"
ALERTMANAGER: Final = "alertmanager"
GRAFANA: Final = "grafana"
MONITORS: Final = (PROMETHEUS, ALERTMANAGER, GRAFANA)

# Frequent enough to show a fault that lasts seconds, and cheap enough for the machine that runs the cluster.
SCRAPE_S: Final = 5
RETENTION: Final = "2d"
READY_S: Final = 30.0
STOP_S: Final = 20.0
_PORTS_FILE: Final = "watching.json"
_DIRECTORY: Final = "watching"
_READY_PATHS: Final = {PROMETHEUS: "/-/ready", ALERTMANAGER: "/-/ready", GRAFANA: "/api/health"}
_POLL_S: Final = 0.2

ProgressCallback = Callable[[str, int, int], None]


@dataclass(frozen=True, slots=True)
class MonitorStatus:
    """A monitoring program as `veltrix cluster status` shows it.

    `state` is "ready", "starting", "dead" (it ended by itself), "down" or "not installed".
    """

    name: str
    pid: int | None
    state: str
    url: str


def targets(plan: Plan) -> list[Target]:
    """Return a Prometheus scrape target for each Veltrix process of the cluster."""
    return [
        Target(
            node.kind.value,
            node.name,
            node.endpoint("http" if node.kind is Kind.REGISTRATION else "operations"),
        )
        for node in plan.nodes_of(*SERVICES)
    ]


@dataclass(frozen=True, slots=True)
class Monitoring:
    """The monitoring programs of a cluster."""

    cluster: LocalCluster

    @property
    def directory(self) -> Path:
        """Return the directory for configuration and data."""
        return self.cluster.directory / _DIRECTORY

    def up(self, on_progress: ProgressCallback) -> list[str]:
        """Start the installed programs, wait until they are ready, and return any error messages."""
        with self.cluster.lock():
            programs = self._programs()
            ports = self._ports()
            self._write_configuration(ports, programs)
            problems = [] if programs[PROMETHEUS] else [f"Prometheus is not installed; {INSTALL_HINT}"]
            started = [(name, program) for name, program in programs.items() if program]
            for name, program in started:
                if self.cluster.registry.find(name) is None:
                    self._start(name, program, ports[name])
            for number, (name, _) in enumerate(started):
                on_progress(f"waiting for {name}", number, len(started))
                problems += self._wait(name, ports[name])
        return problems

    def down(self) -> None:
        """Stop all monitoring programs, keeping their data."""
        registry = self.cluster.registry
        running = [registry.find(name) for name in MONITORS]
        stop_all([process for process in running if process], signal.SIGTERM, STOP_S)
        for name in MONITORS:
            registry.forget(name)

    def remove(self) -> None:
        """Delete the monitoring data and configuration."""
        shutil.rmtree(self.directory, ignore_errors=True)
        (self.cluster.directory / _PORTS_FILE).unlink(missing_ok=True)

    def status(self) -> list[MonitorStatus]:
        """Return the state of each program, or an empty list if none was ever started."""
        ports = self._saved_ports()
        if not ports:
            return []
        programs = self._programs()
        return [self._status_of(name, ports[name], bool(programs.get(name))) for name in MONITORS]

    def url(self, name: str) -> str:
        return _url(self._ports()[name])

    def graphs_url(self) -> str:
        """Return the URL of Grafana's dashboards, or else of Prometheus's graphs of the main queries."""
        if self.cluster.registry.find(GRAFANA):
            return f"{self.url(GRAFANA)}/dashboards"
        return f"{self.url(PROMETHEUS)}/user/graphs.html"

    def _status_of(self, name: str, port: int, installed: bool) -> MonitorStatus:
        process = self.cluster.registry.find(name)
        if process is not None:
            state = "ready" if _is_ready(name, port) else "starting"
            return MonitorStatus(name, process.pid, state, _url(port))
        if installed and self.cluster.registry.should_be_running(name):
            return MonitorStatus(name, None, "dead", _url(port))
        return MonitorStatus(name, None, "down" if installed else "not installed", "")

    def _programs(self) -> Mapping[str, Path | None]:
        tools: Tools = self.cluster.tools
        return {
            PROMETHEUS: tools.prometheus(),
            ALERTMANAGER: tools.alertmanager(),
            GRAFANA: tools.grafana(),
        }

    def _saved_ports(self) -> dict[str, int]:
        try:
            ports = json.loads((self.cluster.directory / _PORTS_FILE).read_text(encoding="utf-8"))
            return {name: int(ports[name]) for name in MONITORS}
        except (OSError, ValueError, KeyError, TypeError):
            return {}

    def _ports(self) -> dict[str, int]:
        """Return each program's port. Ports are saved for the life of the cluster, so that bookmarks work."""
        ports = self._saved_ports()
        if not ports:
            ports = dict(zip(MONITORS, free_ports(len(MONITORS)), strict=True))
            (self.cluster.directory / _PORTS_FILE).write_text(json.dumps(ports) + "\n", encoding="utf-8")
        return ports

    def _write_configuration(self, ports: Mapping[str, int], programs: Mapping[str, Path | None]) -> None:
        site = self.cluster.plan.endpoints(Kind.REGISTRATION, "http")[0]
        runbooks = f"http://{site}/docs/runbooks.md"
        directory = self.directory
        alertmanagers = [f"{LOOPBACK}:{ports[ALERTMANAGER]}"] if programs.get(ALERTMANAGER) else []
        rules = directory / "veltrix.rules.yml"
        receivers = [{"name": "nobody"}]
        contents = {
            rules: rules_file(runbooks),
            directory / "prometheus.yml": prometheus_file(
                targets(self.cluster.plan), str(rules), alertmanagers, SCRAPE_S
            ),
            directory / "pages/graphs.html": graphs_page(),
            directory / "alertmanager.yml": alertmanager_file(receivers, critical="nobody", warning="nobody"),
            directory / "grafana/datasources/veltrix.yml": grafana_source(_url(ports[PROMETHEUS])),
            directory / "grafana/dashboards/veltrix.yml": grafana_dashboards(str(directory / "boards")),
        }
        contents |= {directory / "boards" / name: text for name, text in dashboards(runbooks).items()}
        for path, content in contents.items():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(content, encoding="utf-8")

    def _start(self, name: str, program: Path, port: int) -> None:
        address = f"{LOOPBACK}:{port}"
        directory = self.directory
        environment: Mapping[str, str] | None = None
        command: Sequence[str] = [
            str(program),
            f"--config.file={directory / f'{name}.yml'}",
            f"--web.listen-address={address}",
            "--log.level=warn",
        ]
        if name == PROMETHEUS:
            data = directory / "prometheus"
            command = [
                *command,
                f"--storage.tsdb.path={data}",
                f"--storage.tsdb.retention.time={RETENTION}",
                f"--web.user-assets={directory / 'pages'}",
            ]
        elif name == ALERTMANAGER:
            # An empty cluster address disables Alertmanager's clustering.
            command = [*command, f"--storage.path={directory / 'alertmanager'}", "--cluster.listen-address="]
        else:
            command, environment = grafana_command(program, directory, port)
        try:
            self.cluster.registry.start(name, command, directory, environment)
        except OSError as error:
            raise ClusterError(
                f"{name} cannot be started: {error}", f"see {self.cluster.registry.log(name)}"
            ) from error

    def _wait(self, name: str, port: int) -> list[str]:
        """Wait until the program is ready. Return an error message if it exits or times out."""
        registry = self.cluster.registry
        deadline_s = time.monotonic() + READY_S
        while not _is_ready(name, port):
            ended = registry.find(name) is None
            if ended or time.monotonic() > deadline_s:
                failure = "ended" if ended else f"does not answer after {READY_S:.0f} s"
                return [f"{name} {failure}, see {registry.log(name)}:\n{registry.log_tail(name, 3)}"]
            time.sleep(_POLL_S)
        return []


def grafana_command(program: Path, directory: Path, port: int) -> tuple[list[str], dict[str, str]]:
    """Return Grafana's command and environment: provisioned, on the loopback only, without login."""
    has_server_subcommand = program.name == "grafana"
    command = [str(program), *(["server"] if has_server_subcommand else [])]
    homes = (Path("/usr/share/grafana"), program.resolve().parents[1])
    home = next((path for path in homes if (path / "public").is_dir()), None)
    if home is not None:
        command.append(f"--homepath={home}")
    settings = {
        "GF_SERVER_HTTP_ADDR": LOOPBACK,
        "GF_SERVER_HTTP_PORT": str(port),
        "GF_PATHS_DATA": str(directory / "grafana" / "data"),
        "GF_PATHS_LOGS": str(directory / "grafana" / "logs"),
        "GF_PATHS_PROVISIONING": str(directory / "grafana"),
        "GF_AUTH_ANONYMOUS_ENABLED": "true",
        "GF_AUTH_ANONYMOUS_ORG_ROLE": "Viewer",
        "GF_ANALYTICS_REPORTING_ENABLED": "false",
        "GF_ANALYTICS_CHECK_FOR_UPDATES": "false",
    }
    return command, dict(os.environ) | settings


def _url(port: int) -> str:
    return f"http://{LOOPBACK}:{port}"


def _is_ready(name: str, port: int) -> bool:
    try:
        with open_response("GET", _url(port) + _READY_PATHS[name], timeout_s=2) as response:
            return response.status_code == 200
    except OSError:
        return False
