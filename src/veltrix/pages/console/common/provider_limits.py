"""Warns about ticket prices that the organizer's payment provider rejects, such as those below its
minimum.
"""

from __future__ import annotations

from collections.abc import Iterator

from veltrix.features.payments.online.provider_limits import describe_refusal, refused_price
from veltrix.foundation.schemas.events import EventOut
from veltrix.pages.console.common.events import payment_account
from veltrix.pages.console.common.pages import Visitor


async def refused_price_of(visitor: Visitor, event: EventOut) -> str:
    """Return a warning if the organizer's provider rejects a price of the event, or else "".

    There is no warning without online payments, or if the signed-in member may not read the provider account.
    """
    account = await payment_account(visitor, event)
    return "" if account is None else refused_price_text(visitor, event, account.provider)


def refused_price_text(visitor: Visitor, event: EventOut, provider: str) -> str:
    """Describe a price of the event that `provider` rejects; empty if it accepts all."""
    refusal = refused_price(visitor.console.provider_traits[provider], _prices(event))
    return "" if refusal is None else describe_refusal(provider, refusal, visitor.fmt)


def _prices(event: EventOut) -> Iterator[tuple[int, str]]:
    """Yield the (amount, currency) of each price that could be the whole amount of an order.

    An add-on is ordered with a ticket, so its price counts only if some ticket is free.
    """
    tickets = [ticket_type for ticket_type in event.ticket_types if ticket_type.addon_to is None]
    has_free_ticket = any(not ticket.price.amount_minor for ticket in tickets)
    candidates = event.ticket_types if has_free_ticket else tickets
    for ticket_type in candidates:
        if ticket_type.price.amount_minor:
            # `minimum_minor` is the lowest amount if buyers choose the price themselves.
            yield ticket_type.minimum_minor or ticket_type.price.amount_minor, ticket_type.price.currency
