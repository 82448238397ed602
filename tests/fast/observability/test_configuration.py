"""Tests for Grafana's provisioning files and for the YAML writer that generates the monitoring
configuration.
"""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from tests.support.paths import ROOT
from veltrix.observability.yaml import to_yaml

DEPLOY = ROOT / "deploy"


@pytest.mark.parametrize(
    "path", sorted((DEPLOY / "grafana" / "provisioning").rglob("*.yml")), ids=lambda path: path.parent.name
)
def test_grafana_provisioning_file_has_a_version_and_one_source(path: Path):
    document = yaml.safe_load(path.read_text(encoding="utf-8"))
    assert document["apiVersion"] == 1
    (source,) = document.get("datasources") or document["providers"]
    assert source["type"] in ("prometheus", "file")


YAML_STRINGS = st.text(st.characters(exclude_categories=["Cs", "Cc"]) | st.just("\n"), max_size=20)
YAML_SCALARS = YAML_STRINGS | st.integers(-(10**9), 10**9) | st.booleans() | st.none()
YAML_VALUES = st.recursive(
    YAML_SCALARS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(YAML_STRINGS, inner, max_size=3),
    max_leaves=8,
)


@given(st.dictionaries(YAML_STRINGS, YAML_VALUES, min_size=1, max_size=4))
def test_generated_yaml_round_trips_through_pyyaml(document):
    assert yaml.safe_load(to_yaml(document)) == document
