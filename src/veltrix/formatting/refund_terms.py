"""Describes the refund terms of cancelled tickets in translated sentences, for pages and mails."""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.domain.event import EventSpec
from veltrix.domain.money.refunds import may_return_moved, promised_to
from veltrix.domain.registration import PromisedRefund, Registration
from veltrix.domain.rules.bridge.accounts import account_of
from veltrix.formatting.formats import format_instant, format_percent
from veltrix.texts import texts

_FULL_PERCENT = 100


def refund_terms(promised: Sequence[PromisedRefund], now_ms: int, zone: str, language: str) -> str:
    """The refund steps that still apply, each with its deadline. Empty if no refund was promised."""
    page_texts = texts(language, "pages")
    remaining = [step for step in promised if now_ms < step.until_ms]
    if not remaining:
        return str(page_texts["refund_steps_over"]) if promised else ""
    steps = [
        page_texts["refund_step_all" if step.percent == _FULL_PERCENT else "refund_step"].format(
            percent=format_percent(step.percent * 100, language),
            time=format_instant(step.until_ms, zone, language),
        )
        for step in remaining
    ]
    return str(page_texts["refund_steps"].format(steps=", ".join(steps)))


def refund_terms_for(spec: EventSpec, registration: Registration, now_ms: int, language: str) -> str:
    """The refund terms of one registration. After its event was moved, the offer of a full refund comes
    first, then the steps that last longer."""
    promised, zone = promised_to(spec, registration) if registration.payment else (), spec.time_zone
    offer = spec.full_refund
    if offer is None or not may_return_moved(spec, registration, now_ms):
        return refund_terms(promised, now_ms, zone, language)
    account = account_of(spec, registration)
    is_paid_by_others = any(payment.payer != account.order for payment in account.payments)
    text_key = "full_refund_payer" if is_paid_by_others else "full_refund"
    page_texts = texts(language, "pages")
    full_refund_text: str = page_texts[text_key].format(time=format_instant(offer.until_ms, zone, language))
    later_steps = [step for step in promised if offer.until_ms < step.until_ms]
    if not later_steps:
        return full_refund_text
    later_terms = refund_terms(later_steps, now_ms, zone, language)
    return f"{full_refund_text} {page_texts['full_refund_later']} {later_terms}"
