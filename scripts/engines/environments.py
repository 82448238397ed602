"""Installs Python and npm packages into environments of their own."""

import os
import shutil
import sys
from pathlib import Path

from scripts.engines.commands import run, works_unprivileged
from scripts.engines.directory import CHECKOUT, ENGINES, publish

PATRONI_LOCK = CHECKOUT / "requirements-patroni.lock"
PRETIX_LOCK = CHECKOUT / "requirements-pretix.lock"


def install_python_lock(folder: Path, lock: Path) -> None:
    """Make the folder a virtual environment with the packages of a lock."""
    _create(folder, sys.executable, "--require-hashes", "-r", lock)


def install_npm_lock(folder: Path, project: Path) -> None:
    """Install the locked packages of an npm project into the folder's node_modules."""
    for name in ("package.json", "package-lock.json"):
        shutil.copy(project / name, folder)
    node = ENGINES / "node/bin"
    options = ("--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier", "--loglevel=error")
    run(node / "npm", "ci", *options, cwd=folder, PATH=f"{node}{os.pathsep}{os.environ['PATH']}")


def fetch_patroni(folder: Path) -> None:
    """Install Patroni for an unprivileged user, who cannot write bytecode there later."""
    _create(folder, _unprivileged_python(folder), "--compile", "--require-hashes", "-r", PATRONI_LOCK)
    publish(folder / "bin/patroni")


def fetch_pretix(folder: Path) -> None:
    """Install pretix with bytecode, as pip would, so that no measured process compiles its modules."""
    _create(folder, sys.executable, "--compile", "--require-hashes", "-r", PRETIX_LOCK)


def _create(folder: Path, python: str | Path, *packages: str | Path) -> None:
    run(python, "-m", "venv", "--without-pip", folder)
    run("sh", CHECKOUT / "scripts/install.sh", folder / "bin/python", *packages)


def _unprivileged_python(folder: Path) -> Path:
    """Return a Python that Patroni's user can run. If there is none, copy ours into the folder."""
    for python in (Path("/usr/bin/python3"), Path("/usr/local/bin/python3"), Path(sys.executable).resolve()):
        if works_unprivileged(python, "-c", "import sys, venv; sys.exit(sys.version_info < (3, 10))"):
            return python
    unneeded = shutil.ignore_patterns("test", "__pycache__", "site-packages")
    shutil.copytree(sys.base_prefix, folder / "python", symlinks=True, ignore=unneeded)
    return folder / f"python/bin/python3.{sys.version_info.minor}"
