"""`make release`, and the package that it builds."""

import tomllib

import yaml

from tests.support.deploy.tools import DEPLOY
from tests.support.paths import ROOT

VERSION = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]["version"]


def test_versions_agree():
    """The chart installs the version that it is released with. Its own version is that one as SemVer."""
    chart = yaml.safe_load((DEPLOY / "helm" / "veltrix" / "Chart.yaml").read_text("utf-8"))
    assert (chart["version"], chart["appVersion"]) == (VERSION.replace(".dev", "-dev"), VERSION)
