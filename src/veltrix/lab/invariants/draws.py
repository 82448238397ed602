"""Checks that each listed entry of a draw is decided once, in the order that the protocol gives."""

from __future__ import annotations

from collections.abc import Iterable

from veltrix.domain.facts import NumberedFact
from veltrix.ops.draw_audit import DrawAudit, SignatureCheck


def check_draws(facts: Iterable[NumberedFact], is_valid_signature: SignatureCheck) -> list[str]:
    """Check the facts of one partition. That a draw neither oversells nor skips a party is for `seats.py`."""
    audit = DrawAudit(is_valid_signature)
    for numbered in facts:
        audit.read(numbered)
    return audit.problems
