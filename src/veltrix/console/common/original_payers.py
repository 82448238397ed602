"""Money that belongs to whoever paid for a ticket, and not to the person who has it now."""

from __future__ import annotations

from typing import Any

from veltrix.console.common.pages import Visitor


def owed_to_giver(visitor: Visitor, giver: dict[str, Any]) -> str:
    """The sentence that says whom to send it. `giver` is `owed_to` of a refund."""
    words = visitor.text["online_payment"]
    return str(words["owed_to" if giver["email"] else "owed_to_unknown"].format(**giver))
