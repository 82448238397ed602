"""Frozen steps of rules version 7 for ticket types whose price the buyer chooses."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec import UNSET

from veltrix.domain.commands import Register
from veltrix.domain.orders.registration import Ticket
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, refused
from veltrix.domain.rules.legacy import limits

CHOSEN_PRICES: Final = 7
"""The first rules version in which buyers can choose a price."""


def price_refused(context: Context, body: Register) -> StepResult | None:
    """Why a price that somebody chose is not accepted. Organizers are not bound by the minimum."""
    for key, price_minor in zip(body.ticket_types, _chosen(context, body), strict=False):
        ticket_type = context.event.spec.ticket_type(key)
        if price_minor is None or ticket_type is None:
            continue
        if ticket_type.minimum_minor is None:
            return refused(Refusal.PRICE_REFUSED, f"category {key!r} has a fixed price")
        least_minor = ticket_type.minimum_minor if context.by_registrant else 0
        if not least_minor <= price_minor <= limits.PRICE_MAX_MINOR:
            return refused(Refusal.PRICE_REFUSED, f"category {key!r} costs at least {least_minor}")
    return None


def set_chosen_prices(context: Context, body: Register, tickets: Sequence[Ticket]) -> None:
    """Give new tickets the prices that people chose for them."""
    for ticket, price_minor in zip(tickets, _chosen(context, body), strict=False):
        if price_minor is not None:
            ticket.price_minor = price_minor


def _chosen(context: Context, body: Register) -> tuple[int | None, ...]:
    """The chosen prices; none under the rules that do not know them."""
    if body.prices is UNSET or context.state.rules_version < CHOSEN_PRICES:
        return ()
    return body.prices
