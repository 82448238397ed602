"""Translates the error of a failed online refund into an explanation for the organizer."""

from __future__ import annotations

from typing import Final

from veltrix.formats.texts import texts

_REASONS: Final = {
    "expired_or_canceled_card": "card_ended",
    "lost_or_stolen_card": "card_lost",
    "declined": "declined",
    "insufficient_funds": "no_funds",
    "balance_insufficient": "no_funds",
    "merchant_request": "stopped",
    "charge_disputed": "disputed",
    "refund_disputed_payment": "disputed",
    "charge_for_pending_refund_disputed": "disputed",
    "charge_already_refunded": "too_much",
    "amount_too_large": "too_much",
    "more would go back than was paid": "too_much",
    "the bank has taken the money back": "taken",
    "the provider had already made another refund of this payment": "other_refund",
}
"""Text keys by Stripe error code or internal failure message."""


def describe_refund_failure(detail: str, language: str) -> str:
    """Explain a failed refund's `detail` to the organizer; empty if there is no detail.

    If the provider rejected the request, `detail` reads like "Stripe refused (400): CODE, MESSAGE". Otherwise
    it is only a code or an internal message. A provider's reason that has no translation is shown unchanged.
    """
    provider_reason = detail.partition("): ")[2]
    error_code = (provider_reason or detail).partition(",")[0]
    key = _REASONS.get(error_code)
    is_untranslated_reason = bool(provider_reason) and key is None
    if not detail or is_untranslated_reason:
        return detail
    return str(texts(language, "console")["online_payment"]["reasons"][key or "other"])
