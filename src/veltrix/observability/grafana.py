"""The files that tell Grafana where its data and its dashboards are."""

from __future__ import annotations

from typing import Final

from veltrix.observability.yaml import to_yaml

DASHBOARDS: Final = "grafana/dashboards"
"""The folder in deploy/ that `make provisioning` writes the dashboards to."""


def grafana_source(url: str) -> str:
    """The Grafana data source for Prometheus."""
    source = {"name": "Prometheus", "type": "prometheus", "access": "proxy", "url": url, "isDefault": True}
    return to_yaml({"apiVersion": 1, "datasources": [source]})


def grafana_dashboards(directory: str) -> str:
    """The Grafana provider that loads dashboards from `directory`."""
    provider = {
        "name": "veltrix",
        "folder": "Veltrix",
        "type": "file",
        "allowUiUpdates": False,
        "options": {"path": directory},
    }
    return to_yaml({"apiVersion": 1, "providers": [provider]})
