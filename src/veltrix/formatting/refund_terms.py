"""Says in words what comes back for tickets that are given back: on pages, and in mails."""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.domain.event import EventSpec
from veltrix.domain.money.refunds import may_return_moved, promised_to
from veltrix.domain.registration import PromisedRefund, Registration
from veltrix.formatting.formats import amount, minute, percent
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


def terms_for(spec: EventSpec, found: Registration, now_ms: int, language: str) -> str:
    """The same for one registration. After its event was moved, the full price comes first, and then what
    holds for longer."""
    promised, zone = promised_to(spec, found) if found.payment else (), spec.time_zone
    offer = spec.full_refund
    if offer is None or not may_return_moved(spec, found, now_ms):
        return refund_terms(promised, now_ms, zone, language)
    name = "full_refund_giver" if found.payment and found.payment.goes_to_giver() else "full_refund"
    words = texts(language, "pages")
    moved: str = words[name].format(time=minute(offer.until_ms, zone, language))
    later = [each for each in promised if offer.until_ms < each.until_ms]
    if not later:
        return moved
    return f"{moved} {words['full_refund_later']} {refund_terms(later, now_ms, zone, language)}"


def to_giver(giver_minor: int, back_minor: int, currency: str, language: str) -> str:
    """That so much of what comes back goes to whoever paid and passed the ticket on. Empty if nothing
    does."""
    if giver_minor <= 0:
        return ""
    name = "back_part_to_giver" if giver_minor < back_minor else "back_to_giver"
    return str(texts(language, "pages")[name].format(amount=amount(giver_minor, currency, language)))
