"""Runs a script as root on a machine that looks like a fresh Debian server (see machine.sh)."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.support.engines import unavailable
from tests.support.paths import ROOT

HERE = Path(__file__).parent
LIBRARIES = "/opt/libraries"
"""The location of the dependencies. It excludes Veltrix, which pip would otherwise consider installed."""


def needs_root() -> None:
    """Skip the test unless it runs as root on Debian or Ubuntu."""
    if os.geteuid() != 0 or shutil.which("unshare") is None or not Path("/etc/debian_version").exists():
        unavailable("root on Debian or Ubuntu, to follow the server guide")


def build_wheel(source: Path, folder: Path) -> Path:
    """Build a checkout's wheel in `folder`, and return its path."""
    build = [sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory", str(folder)]
    before = set(folder.glob("*.whl"))
    subprocess.run(build, cwd=source, check=True, capture_output=True)
    (wheel,) = set(folder.glob("*.whl")) - before
    return wheel


def run_as_root(folder: Path, commands: str, **variables: str) -> str:
    """Run commands in `folder` and return their output. `folder/machine` holds the machine's disk.

    Dependencies come from this checkout. `$TOOLS/python-with-tests` is a Python that can import the tests.
    """
    site = Path(next(path for path in sys.path if path.endswith("site-packages")))
    links = folder / "machine" / LIBRARIES.lstrip("/")
    links.mkdir(parents=True)
    for package in site.iterdir():
        if "veltrix" not in package.name:
            (links / package.name).symlink_to(package)
    python = folder / "python-with-tests"
    python.write_text(f'#!/bin/sh\nPYTHONPATH={ROOT}:{ROOT}/src:{LIBRARIES} exec {sys.executable} "$@"\n')
    python.chmod(0o755)
    script = folder / "commands.sh"
    script.write_text(f"cd {folder}\n{commands}")
    environment = {
        "HOME": "/root",
        "TOOLS": str(folder),
        "PYTHONPATH": LIBRARIES,
        "PIP_NO_DEPS": "1",
        "PIP_NO_INDEX": "1",
        "PIP_ROOT_USER_ACTION": "ignore",
    } | variables
    unshare = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
    command = [*unshare, "bash", str(HERE / "machine.sh"), str(folder / "machine"), str(script)]
    result = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout
