"""Locates the programs that scripts/release-tools.sh installs."""

import subprocess
from pathlib import Path

from tests.support.engines import unavailable
from tests.support.paths import ROOT

DEPLOY = ROOT / "deploy"


def tools() -> Path:
    """Return the directory of the release tools, or report them as unavailable."""
    script = ["sh", str(ROOT / "scripts" / "release-tools.sh"), "--where"]
    directory = Path(subprocess.run(script, check=True, capture_output=True, text=True).stdout.strip())
    if not (directory / "complete").exists():
        unavailable("the files in deploy/: run make release-tools")
    return directory
