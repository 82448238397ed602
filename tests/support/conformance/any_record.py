"""Generates long texts for tests of size limits in the ledger."""

from __future__ import annotations

import string
from random import Random


def letters(count: int) -> str:
    """Return pseudo-random letters, which a PostgreSQL index cannot compress."""
    return "".join(Random(count).choices(string.ascii_letters, k=count))
