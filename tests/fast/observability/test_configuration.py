"""Tests for Grafana's provisioning files."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml

from tests.support.paths import ROOT

DEPLOY = ROOT / "deploy"


@pytest.mark.parametrize(
    "path", sorted((DEPLOY / "grafana" / "provisioning").rglob("*.yml")), ids=lambda path: path.parent.name
)
def test_grafana_provisioning_file_has_a_version_and_one_source(path: Path):
    document = yaml.safe_load(path.read_text(encoding="utf-8"))
    assert document["apiVersion"] == 1
    (source,) = document.get("datasources") or document["providers"]
    assert source["type"] in ("prometheus", "file")
