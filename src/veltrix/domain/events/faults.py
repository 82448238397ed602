"""The result of validating an event."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple


class Fault(NamedTuple):
    """A validation error of a field. `code` is the key of its message in `faults/`."""

    field: str
    code: str
    params: Mapping[str, object] = {}
