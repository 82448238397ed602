"""Computes the offer of a full refund that buyers get automatically when their event moves."""

from __future__ import annotations

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec, FullRefund
from veltrix.domain.events.times import known_or
from veltrix.domain.values import replace


def with_full_refund(spec: EventSpec, now_ms: int) -> EventSpec:
    """Offer a full refund for two weeks, or until the start. This never shortens an existing offer.

    The offer ends sooner if the event later gets an earlier start (see `with_offer_until_start`).
    """
    until_ms = _capped_at_start_ms(spec, now_ms + limits.FULL_REFUND_DAYS * limits.DAY_MS)
    if until_ms <= now_ms:
        return spec
    previous = spec.full_refund or FullRefund(until_ms=0)
    offer = FullRefund(max(until_ms, previous.until_ms), now_ms, previous.earliest_end_ms)
    return replace(spec, full_refund=offer)


def with_requested_offer(spec: EventSpec, now_ms: int) -> EventSpec:
    """Return the settings with a full refund offer, for use in a command that changes the event.

    A new offer has a `before_ms` of 0. The rule replaces that with the command's log time, so that the offer
    covers all orders placed until the command is decided.
    """
    offer = with_full_refund(spec, now_ms).full_refund
    is_new = offer is not spec.full_refund
    if not offer or not is_new:
        return spec
    return replace(spec, full_refund=replace(offer, before_ms=0))


def with_offer_until_start(spec: EventSpec) -> EventSpec:
    """Shorten an automatic offer that would outlast the event's start."""
    offer = spec.full_refund
    if offer is None:
        return spec
    until_ms = max(offer.earliest_end_ms, _capped_at_start_ms(spec, offer.until_ms))
    return replace(spec, full_refund=replace(offer, until_ms=until_ms))


def _capped_at_start_ms(spec: EventSpec, until_ms: int) -> int:
    return min(until_ms, known_or(spec.remainder().starts_ms(), until_ms))
