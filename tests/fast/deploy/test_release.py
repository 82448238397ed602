"""Checks that the Helm chart is released with the package's version."""

import tomllib

import yaml

from tests.support.paths import DEPLOY, ROOT

VERSION = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]["version"]


def test_helm_chart_versions_match_the_package_version():
    chart = yaml.safe_load((DEPLOY / "helm" / "veltrix" / "Chart.yaml").read_text("utf-8"))
    assert (chart["version"], chart["appVersion"]) == (VERSION.replace(".dev", "-dev"), VERSION)
