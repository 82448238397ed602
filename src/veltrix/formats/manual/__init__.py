"""The manual that is installed with Veltrix: its files, its pages as HTML, and a search."""

from pathlib import Path
from typing import Final

_INSTALLED: Final = Path(__file__).parents[2] / "docs"
MANUAL: Final = _INSTALLED if _INSTALLED.is_dir() else Path(__file__).parents[4] / "docs"
"""The folder with the Markdown files: in the wheel, or else in the checkout."""
