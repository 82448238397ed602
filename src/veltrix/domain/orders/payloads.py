"""Lists the encrypted data of a registration with its owners."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from veltrix.domain.orders.registration import EncryptedPayload, Registration


class OwnedPayload(NamedTuple):
    """An encrypted payload (`box`) with its owner."""

    box: EncryptedPayload
    person: str | None
    """The keyed hash of the owner's e-mail address; None for invoice data."""


def payload_of(registration: Registration, ticket_number: int | None) -> OwnedPayload:
    """The data of a ticket's own holder, or else of the contact."""
    for ticket in registration.seats:
        if ticket.number == ticket_number and ticket.box is not None:
            return OwnedPayload(ticket.box, ticket.person or registration.person)
    return OwnedPayload(registration.box, registration.person)


def payloads_of(registration: Registration) -> Iterator[OwnedPayload]:
    """All encrypted data that a registration stores."""
    yield OwnedPayload(registration.box, registration.person)
    for ticket in registration.seats:
        if ticket.box is not None:
            yield OwnedPayload(ticket.box, ticket.person or registration.person)
    for former in registration.former_holders or ():
        yield OwnedPayload(former.box, former.person)
    by_key = {invoice.box.key_id: invoice.box for invoice in registration.invoices or () if invoice.box}
    for box in by_key.values():
        yield OwnedPayload(box, None)
    if registration.invoice_wish:
        yield OwnedPayload(registration.invoice_wish.box, None)
