"""The types that connect loggers (`logging.py`) with their output (`pipeline.py`)."""

from collections.abc import Callable
from typing import Any

Fields = dict[str, Any]
Sink = Callable[[int, Fields], None]
"""Writes one log entry, given its level and its fields."""
