"""The programs of scripts/release-tools.sh."""

import subprocess
from pathlib import Path

from tests.support.engines import unavailable
from tests.support.paths import ROOT

DEPLOY = ROOT / "deploy"


def tools() -> Path:
    """The environment that has them."""
    script = ["sh", str(ROOT / "scripts" / "release-tools.sh"), "--where"]
    place = Path(subprocess.run(script, check=True, capture_output=True, text=True).stdout.strip())
    if not (place / "complete").exists():
        unavailable("the files in deploy/: run make release-tools")
    return place
