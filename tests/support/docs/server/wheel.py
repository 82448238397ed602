"""Builds the package that operators install."""

import subprocess
import sys
from pathlib import Path


def build_wheel(source: Path, folder: Path) -> Path:
    """Build a checkout's wheel in `folder`, and return its path."""
    build = [sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory", str(folder)]
    before = set(folder.glob("*.whl"))
    subprocess.run(build, cwd=source, check=True, capture_output=True)
    (wheel,) = set(folder.glob("*.whl")) - before
    return wheel
