"""The stored names of organizers, which never change: opt-outs, tokens and partitions depend on them."""

import re
from typing import Final

ORGANIZER_PATTERN: Final = re.compile(r"[a-z0-9](?:[a-z0-9-]{0,62}[a-z0-9])?", re.ASCII)
CANARY_ORGANIZER: Final = "veltrix-canary"
"""The organizer of the test events of `veltrix doctor`."""
FORMER_CANARY_ORGANIZER: Final = "veltrix-doctor"
"""The name of the test events' organizer up to release 1.0.0.

A real organizer may have this name, because that release offered it at the first sign-in. Such an organizer
can choose a public alias (`features/organizers/aliases.py`).
"""
RESERVED_ORGANIZERS: Final = frozenset({CANARY_ORGANIZER, FORMER_CANARY_ORGANIZER})
