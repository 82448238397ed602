"""Generates the files of Prometheus, Alertmanager and Grafana. Each host monitors all three hosts."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from veltrix.observability.grafana import DASHBOARDS, grafana_dashboards, grafana_source
from veltrix.observability.prometheus import (
    SCRAPE_INTERVAL_S,
    Target,
    alertmanager_file,
    graphs_page,
    prometheus_file,
)
from veltrix.observability.rules.alerts import rules_file
from veltrix.observability.rules.model import RUNBOOKS
from veltrix.observability.yaml import to_yaml
from veltrix.ops.setup.cluster_files.alert_mails import email_configs
from veltrix.ops.setup.cluster_files.credentials import Credentials, Files, Tls
from veltrix.ops.setup.cluster_files.inputs import Inputs
from veltrix.ops.setup.cluster_files.topology import SERVICES, Topology

PORTS: Final = {"scrape": 8444, "grafana": 9130, "prometheus": 9190, "alertmanager": 9193, "gossip": 9194}
"""The monitoring ports. They differ from the defaults, which Kafka or the operator's own tools may use."""
_USER: Final = "monitoring"


def deploy_directory() -> Path:
    """Return the folder deploy/ of the installed package or of this checkout."""
    package = Path(__file__).parents[3]
    return package / "deploy" if (package / "deploy").is_dir() else package.parents[1] / "deploy"


def dashboards(runbooks: str) -> dict[str, str]:
    """Return Grafana's dashboards by file name, with links to the runbooks at this URL."""
    files = sorted((deploy_directory() / DASHBOARDS).glob("*.json"))
    return {file.name: file.read_text("utf-8").replace(RUNBOOKS, runbooks) for file in files}


def prometheus_files(directory: Path, topology: Topology, credentials: Credentials, inputs: Inputs) -> Files:
    """Return the files of Prometheus and Alertmanager. The metrics come through each host's HAProxy."""
    tls = Tls.in_directory(directory)
    identity = {"cert_file": tls.identity, "key_file": tls.identity}
    client = identity | {"ca_file": tls.authority}
    server = identity | {"client_ca_file": tls.authority, "client_auth_type": "RequireAndVerifyClientCert"}
    targets = [
        Target(node.kind, node.name, f"{node.host}:{PORTS['scrape']}")
        for node in topology.nodes_of(*SERVICES)
    ]
    receiver = {"name": "operator", "email_configs": email_configs(inputs)}
    return credentials.issue(_USER, [_USER]) | {
        "prometheus.yml": prometheus_file(
            targets,
            "veltrix.rules.yml",
            [f"127.0.0.1:{PORTS['alertmanager']}"],
            scheme="https",
            tls_config=client,
            relabel_configs=[{"source_labels": ["service"], "target_label": "__param_service"}],
        ),
        "veltrix.rules.yml": rules_file(_runbooks(inputs)),
        "pages/graphs.html": graphs_page(SCRAPE_INTERVAL_S),
        "alertmanager.yml": alertmanager_file([receiver], critical="operator", warning="operator"),
        "gossip.yml": to_yaml(
            {"tls_server_config": server, "tls_client_config": client | {"server_name": _USER}}
        ),
    }


def grafana_files(directory: Path, credentials: Credentials, inputs: Inputs) -> Files:
    return {
        "password.env": f"GF_SECURITY_ADMIN_PASSWORD={credentials.password('grafana')}\n",
        "datasources/veltrix.yml": grafana_source(f"http://127.0.0.1:{PORTS['prometheus']}"),
        "dashboards/veltrix.yml": grafana_dashboards(str(directory / "boards")),
        **{f"boards/{name}": text for name, text in dashboards(_runbooks(inputs)).items()},
    }


def _runbooks(inputs: Inputs) -> str:
    return f"{inputs.public_url}/docs/runbooks.md"
