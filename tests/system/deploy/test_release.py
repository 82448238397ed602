"""`make release`, and the package that it builds."""

import json
import os
import re
import subprocess
import sys
import tomllib
import zipfile
from importlib.metadata import version

import pytest
from packaging.requirements import Requirement

from tests.support.deploy.tools import tools
from tests.support.docs.server.machine import build_wheel
from tests.support.paths import ROOT

VERSION = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]["version"]


@pytest.mark.slow
def test_a_release_is_complete_and_reproducible(tmp_path):
    """Two builds have the same checksums. The installed wheel runs the demo, without a checkout around it."""
    sums = []
    for name in ("one", "two"):
        command = [
            str(tools() / "bin" / "python"),
            str(ROOT / "scripts" / "release.py"),
            str(tmp_path / name),
        ]
        environment = os.environ | {"SOURCE_DATE_EPOCH": "1750000000"}
        sums.append(
            subprocess.run(command, env=environment, check=True, capture_output=True, text=True).stdout
        )
    assert sums[0] == sums[1]
    kinds = {line.partition(VERSION)[2] for line in sums[0].splitlines()}
    assert kinds == {"-py3-none-any.whl", ".tar.gz", ".cdx.json", ".tgz", ".md"}
    (parts,) = (tmp_path / "one").glob("*.cdx.json")
    assert "uvicorn" in {part["name"] for part in json.loads(parts.read_text())["components"]}

    (wheel,) = (tmp_path / "one").glob("*.whl")
    site = tmp_path / "site"
    install = [
        sys.executable,
        "-m",
        "pip",
        "install",
        "--quiet",
        "--no-deps",
        "--target",
        str(site),
        str(wheel),
    ]
    subprocess.run(install, check=True, capture_output=True)
    # The dependencies are those of this environment; the package itself comes from the wheel.
    environment = {key: value for key, value in os.environ.items() if not key.startswith("VELTRIX_")}
    environment |= {"PYTHONPATH": str(site), "XDG_STATE_HOME": str(tmp_path / "state")}
    demo = [sys.executable, "-m", "veltrix", "demo", "--people", "20"]
    done = subprocess.run(demo, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "VERDICT PASS" in done.stdout
    assert "make " not in done.stdout
    told = [sys.executable, "-m", "veltrix", "--version"]
    said = subprocess.run(told, cwd=tmp_path, env=environment, capture_output=True, text=True, check=True)
    commit = subprocess.run(
        ["git", "rev-parse", "HEAD"], cwd=ROOT, capture_output=True, text=True, check=True
    )
    assert said.stdout == f"veltrix {VERSION} ({commit.stdout[:8]})\n"


def test_the_package_asks_for_the_versions_that_were_tested(tmp_path):
    """Whoever installs it next year gets what these tests ran with, and nothing that only builds it."""
    with zipfile.ZipFile(build_wheel(ROOT, tmp_path)) as wheel:
        about = wheel.read(f"veltrix-{VERSION}.dist-info/METADATA").decode()
    needed = [Requirement(line) for line in re.findall("^Requires-Dist: (.*)$", about, flags=re.MULTILINE)]
    here = [each for each in needed if each.marker is None or each.marker.evaluate({"extra": ""})]
    exact = {each.name.lower() for each in here if str(each.specifier).startswith("==")}
    assert {each.name.lower() for each in here} == exact
    assert {"uvloop", "pyasn1"} < exact
    assert "hatchling" not in exact
    assert [str(each) for each in here if not each.specifier.contains(version(each.name))] == []
