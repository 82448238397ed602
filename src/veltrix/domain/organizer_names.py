"""The stored names of organizers, which never change: opt-outs, tokens and partitions depend on them."""

import re
from typing import Final

ORGANIZER_PATTERN: Final = re.compile(r"[a-z0-9](?:[a-z0-9-]{0,62}[a-z0-9])?", re.ASCII)
CANARY_ORGANIZER: Final = "veltrix-canary"
"""The organizer of the test events of `veltrix doctor`."""
FORMER_CANARY_ORGANIZER: Final = "veltrix-doctor"
"""The organizer of the test events that stored data may still have.

A real organizer may have this name, and can then choose a public alias (`features/organizers/aliases.py`).
"""
RESERVED_ORGANIZERS: Final = frozenset({CANARY_ORGANIZER, FORMER_CANARY_ORGANIZER})
