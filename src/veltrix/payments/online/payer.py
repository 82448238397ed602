"""Looks up the payer of an online payment. After a ticket transfer, the payer is no longer the ticket's
holder."""

from __future__ import annotations

from veltrix.encoding.encryption import Person
from veltrix.payments.online.records import PaymentRecord
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault
from veltrix.schemas.personal_data import decrypt_payloads


async def payer_of(queries: Queries, vault: Vault, value: PaymentRecord) -> Person | None:
    """Who began the payment, with their present address if they still have that registration. None if they
    were erased, or if somebody paid at the door."""
    found = await queries.registration(value.registration)
    if value.at_door or found is None:
        return None
    same = found.person == value.person or not found.is_passed_on
    box = found.box if same else value.payer
    (person,) = await decrypt_payloads(vault, found.event, [box])
    return person
