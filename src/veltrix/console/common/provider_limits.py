"""Says which price of an event nobody could pay online, because the organizer's provider does not take it."""

from __future__ import annotations

from collections.abc import Iterator

from veltrix.console.common.events import payment_account
from veltrix.console.common.pages import Visitor
from veltrix.payments.online.provider_limits import describe_refusal, refused_price
from veltrix.schemas.events import EventOut


async def refused_price_of(visitor: Visitor, event: EventOut) -> str:
    """What is wrong, in the member's language; empty if nothing is, or if they may not know the account."""
    account = await payment_account(visitor, event)
    return "" if account is None else refused_price_text(visitor, event, account.provider)


def refused_price_text(visitor: Visitor, event: EventOut, provider: str) -> str:
    """The same for an event that is paid online, and this provider."""
    refusal = refused_price(provider, _prices(event))
    return "" if refusal is None else describe_refusal(provider, refusal, visitor.fmt)


def _prices(event: EventOut) -> Iterator[tuple[int, str]]:
    """What people may pay at once: for a ticket, or for an add-on of a free one."""
    tickets = [ticket_type for ticket_type in event.categories if ticket_type.addon_to is None]
    has_free_ticket = any(not ticket.price.amount_minor for ticket in tickets)
    for ticket_type in event.categories if has_free_ticket else tickets:
        if ticket_type.price.amount_minor:
            yield ticket_type.minimum_minor or ticket_type.price.amount_minor, ticket_type.price.currency
