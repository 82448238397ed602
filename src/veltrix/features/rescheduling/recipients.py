"""Finds the people whom an announcement reaches, for the previews of a changed event or day."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import NamedTuple

from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import all_addressees
from veltrix.domain.orders.registration import Registration, Source
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.ports.vault import Vault


class OrderRecipients(NamedTuple):
    order: Registration
    mailboxes: set[str]
    """The recipients' identifiers. Orders that share an address share an identifier, and get one mail."""
    lacks_address: bool
    """Whether the order's contact gave no e-mail address."""


async def with_recipients(
    vault: Vault, event: str, pages: AsyncIterator[list[Registration]], kind: NoticeKind
) -> AsyncIterator[OrderRecipients]:
    """Yield each order with the people who would get its mail."""
    async for page in pages:
        # Only the organizer can add an order without an address.
        payloads = [None if order.source is Source.PUBLIC else order.payload for order in page]
        for order, contact in zip(page, await decrypt_payloads(vault, event, payloads), strict=True):
            lacks_address = contact is not None and not contact.email
            mailboxes = {
                addressee.recipient or addressee.key_id
                for addressee in all_addressees(order, kind)
                if not (lacks_address and addressee.key_id == order.payload.key_id)
            }
            yield OrderRecipients(order, mailboxes, lacks_address)
