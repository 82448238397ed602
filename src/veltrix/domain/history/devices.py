"""Tells which stored decisions name the box office device that sent their command."""

from __future__ import annotations

from typing import Final

from veltrix.domain.outcomes import Decision

_FIRST_RULES_WITH_DEVICES: Final = 12


def records_device(decision: Decision) -> bool:
    """Whether a fact of this decision that names no device shows that no device sent the command."""
    return decision.rules_version >= _FIRST_RULES_WITH_DEVICES
