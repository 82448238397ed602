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

from tests.support.docs.server.wheel import build_wheel
from tests.support.paths import ROOT
from tests.support.programs import installed

VERSION = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]["version"]


@pytest.mark.slow
def test_a_release_is_complete_and_reproducible(tmp_path):
    """Two builds have the same checksums. The installed wheel runs the demo, without a checkout around it."""
    checksums = []
    for name in ("one", "two"):
        command = [
            str(installed("release") / "bin/python"),
            str(ROOT / "scripts" / "release.py"),
            str(tmp_path / name),
        ]
        environment = os.environ | {"SOURCE_DATE_EPOCH": "1750000000"}
        checksums.append(
            subprocess.run(command, env=environment, check=True, capture_output=True, text=True).stdout
        )
    assert checksums[0] == checksums[1]
    kinds = {line.partition(VERSION)[2] for line in checksums[0].splitlines()}
    assert kinds == {"-py3-none-any.whl", ".tar.gz", ".cdx.json", ".tgz", ".md"}
    (sbom,) = (tmp_path / "one").glob("*.cdx.json")
    components = {component["name"] for component in json.loads(sbom.read_text())["components"]}
    assert {"uvicorn", "zxing-wasm"} < components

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
    demo_run = subprocess.run(
        demo, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False
    )
    assert demo_run.returncode == 0, demo_run.stdout + demo_run.stderr
    assert "VERDICT PASS" in demo_run.stdout
    assert "make " not in demo_run.stdout
    version_command = [sys.executable, "-m", "veltrix", "--version"]
    version_run = subprocess.run(
        version_command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=True
    )
    commit = subprocess.run(
        ["git", "rev-parse", "HEAD"], cwd=ROOT, capture_output=True, text=True, check=True
    )
    assert version_run.stdout == f"veltrix {VERSION} ({commit.stdout[:8]})\n"


def test_wheel_pins_the_tested_runtime_dependencies(tmp_path):
    with zipfile.ZipFile(build_wheel(ROOT, tmp_path)) as wheel:
        metadata = wheel.read(f"veltrix-{VERSION}.dist-info/METADATA").decode()
    requirements = [
        Requirement(line) for line in re.findall("^Requires-Dist: (.*)$", metadata, flags=re.MULTILINE)
    ]
    applicable = [
        requirement
        for requirement in requirements
        if requirement.marker is None or requirement.marker.evaluate({"extra": ""})
    ]
    pinned = {
        requirement.name.lower() for requirement in applicable if str(requirement.specifier).startswith("==")
    }
    assert {requirement.name.lower() for requirement in applicable} == pinned
    assert {"uvloop", "pyasn1"} < pinned
    assert "hatchling" not in pinned
    assert [
        str(requirement)
        for requirement in applicable
        if not requirement.specifier.contains(version(requirement.name))
    ] == []
