"""Folders of the checkout that tests read."""

from pathlib import Path

ROOT = Path(__file__).parents[2]
SOURCE = ROOT / "src" / "veltrix"
DEPLOY = ROOT / "deploy"
SUPPORT = ROOT / "tests" / "support"
GOLDEN = ROOT / "tests" / "golden"
RELEASED = ROOT / "tests" / "released"
SCENARIOS = ROOT / "tests" / "scenarios"
