"""Hypothesis strategies for texts in records."""

from __future__ import annotations

import string
from random import Random


def letters(count: int) -> str:
    """Letters that cannot be compressed, as an index of PostgreSQL would do with others."""
    return "".join(Random(count).choices(string.ascii_letters, k=count))
