"""Says which price of an event nobody could pay online, because the organizer's provider does not take it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from veltrix.console.common.events import payment_account
from veltrix.console.common.pages import Visitor
from veltrix.formatting.formats import amount
from veltrix.payments.online.provider_limits import refused_price


async def refused_price_of(visitor: Visitor, event: dict[str, Any]) -> str:
    """What is wrong, in the member's language; empty if nothing is, or if they may not know the account."""
    account = await payment_account(visitor, event)
    return "" if account is None else said(visitor, event, account["provider"])


def said(visitor: Visitor, event: dict[str, Any], provider: str) -> str:
    """The same for an event that is paid online, and this provider."""
    found = refused_price(provider, _prices(event))
    if found is None:
        return ""
    text: str = visitor.text["refused_price"][found.why]
    return text.format(
        provider=visitor.text["payment_account"]["providers"][provider],
        currency=found.currency,
        price=amount(found.price_minor, found.currency, visitor.language),
        limit=amount(found.limit_minor, found.currency, visitor.language),
    )


def _prices(event: dict[str, Any]) -> Iterator[tuple[int, str]]:
    """What people may pay at once: for a ticket, or for an add-on of a free one."""
    tickets = [each for each in event["categories"] if each["addon_to"] is None]
    free = any(not each["price"]["amount_minor"] for each in tickets)
    for each in event["categories"] if free else tickets:
        price_minor, currency = each["price"]["amount_minor"], each["price"]["currency"]
        if price_minor:
            yield each["minimum_minor"] or price_minor, currency
