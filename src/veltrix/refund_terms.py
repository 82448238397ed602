"""Says in words what comes back for tickets that are given back: on pages, and in mails."""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.domain.registration import PromisedRefund
from veltrix.formats import amount, minute, percent
from veltrix.texts import texts

_ALL = 100


def refund_terms(promised: Sequence[PromisedRefund], now_ms: int, zone: str, language: str) -> str:
    """What comes back from now on, and until when. Empty if nothing was promised."""
    words = texts(language, "pages")
    left = [each for each in promised if now_ms < each.until_ms]
    if not left:
        return str(words["refund_steps_over"]) if promised else ""
    steps = [
        words["refund_step_all" if each.percent == _ALL else "refund_step"].format(
            percent=percent(each.percent * 100, language), time=minute(each.until_ms, zone, language)
        )
        for each in left
    ]
    return str(words["refund_steps"].format(steps=", ".join(steps)))


def to_giver(giver_minor: int, back_minor: int, currency: str, language: str) -> str:
    """That so much of what comes back goes to whoever paid and passed the ticket on. Empty if nothing
    does."""
    if giver_minor <= 0:
        return ""
    name = "back_part_to_giver" if giver_minor < back_minor else "back_to_giver"
    return str(texts(language, "pages")[name].format(amount=amount(giver_minor, currency, language)))
