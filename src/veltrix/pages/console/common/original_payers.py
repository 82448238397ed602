"""Describes refunds owed to the original payer of a transferred ticket."""

from __future__ import annotations

from typing import Any

from veltrix.pages.console.common.pages import Visitor


def describe_owed_to_payer(visitor: Visitor, payer: dict[str, Any]) -> str:
    """Return a sentence naming the refund's recipient. `payer` is the refund's `owed_to`."""
    words = visitor.text["online_payment"]
    return str(words["owed_to" if payer["email"] else "owed_to_unknown"].format(**payer))
