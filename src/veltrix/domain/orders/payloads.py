"""Lists the encrypted data of a registration with its owners."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from veltrix.domain.orders.registration import EncryptedPayload, Registration


class OwnedPayload(NamedTuple):
    """An encrypted payload with its owner."""

    payload: EncryptedPayload
    person: str | None
    """The keyed hash of the owner's e-mail address; None for invoice data."""


def payload_of(registration: Registration, ticket_number: int | None) -> OwnedPayload:
    """Return the payload of a ticket's own holder, or the contact's payload if the ticket has none."""
    for ticket in registration.items:
        if ticket.number == ticket_number and ticket.payload is not None:
            return OwnedPayload(ticket.payload, ticket.person or registration.person)
    return OwnedPayload(registration.payload, registration.person)


def payloads_of(registration: Registration) -> Iterator[OwnedPayload]:
    """All encrypted data that a registration stores."""
    yield OwnedPayload(registration.payload, registration.person)
    for ticket in registration.items:
        if ticket.payload is not None:
            yield OwnedPayload(ticket.payload, ticket.person or registration.person)
    for former in registration.former_holders or ():
        yield OwnedPayload(former.payload, former.person)
    by_key = {
        invoice.payload.key_id: invoice.payload for invoice in registration.invoices or () if invoice.payload
    }
    for payload in by_key.values():
        yield OwnedPayload(payload, None)
    if registration.invoice_wish:
        yield OwnedPayload(registration.invoice_wish.payload, None)
