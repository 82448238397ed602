"""Locates what scripts/engines installs. A test that asks for something missing is reported as not run."""

import os
import shutil
from pathlib import Path

from tests.support.engines import unavailable
from tests.support.paths import ROOT

ENGINES = ROOT / ".engines"
PATH = f"{ENGINES / 'bin'}{os.pathsep}{os.environ['PATH']}"


def program(name: str) -> str:
    """Return a program in .engines, or else the system's."""
    return shutil.which(name, path=PATH) or unavailable(name)


def installed(tool: str) -> Path:
    """Return the folder of a tool that scripts/engines/catalogue.py lists."""
    if not (ENGINES / "stamps" / tool).exists():
        unavailable(tool)
    return ENGINES / tool
