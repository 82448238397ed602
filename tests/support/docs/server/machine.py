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
"""What Veltrix needs, on the machine. Veltrix itself is not there, or pip would take it for installed."""


def needs_root() -> None:
    """Skip the test where this cannot be tried."""
    if os.geteuid() != 0 or shutil.which("unshare") is None or not Path("/etc/debian_version").exists():
        unavailable("the commands of docs/operators/index.md: only root on Debian or Ubuntu can try them")


def build_wheel(source: Path, folder: Path) -> Path:
    """The wheel of a checkout."""
    build = [sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory", str(folder)]
    before = set(folder.glob("*.whl"))
    subprocess.run(build, cwd=source, check=True, capture_output=True)
    (wheel,) = set(folder.glob("*.whl")) - before
    return wheel


def run_as_root(folder: Path, commands: str, **variables: str) -> str:
    """What the commands print. They begin in `folder`, where packages are; its `machine` has the disk.

    Dependencies are those of this checkout. `$TOOLS/python-with-tests` is a Python that knows the tests.
    """
    site = Path(next(path for path in sys.path if path.endswith("site-packages")))
    links = folder / "machine" / LIBRARIES.lstrip("/")
    links.mkdir(parents=True)
    for each in site.iterdir():
        if "veltrix" not in each.name:
            (links / each.name).symlink_to(each)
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
    apart = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
    command = [*apart, "bash", str(HERE / "machine.sh"), str(folder / "machine"), str(script)]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout
