"""Looks up the payer of an online payment. After a ticket transfer, the payer is no longer the ticket's
holder."""

from __future__ import annotations

from veltrix.commands.buyers import find_buyer
from veltrix.encoding.encryption import Person
from veltrix.payments.online.holdings import Holding
from veltrix.payments.online.records import PaymentRecord
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault
from veltrix.schemas.personal_data import decrypt_payloads


async def payer_of(queries: Queries, vault: Vault, value: PaymentRecord, holding: Holding) -> Person | None:
    """The payer with their present address. None if they were erased or are unknown."""
    buyer = await find_buyer(queries, holding.registration, holding.line.payment.payer)
    if buyer is None:
        return await payer_in_record(queries, vault, value)
    (person,) = await decrypt_payloads(vault, buyer.registration.event, [buyer.box])
    return person


async def payer_in_record(queries: Queries, vault: Vault, value: PaymentRecord) -> Person | None:
    """Who began the checkout, for transfers under rules 10 or earlier, which did not record the previous
    holder. None if they were erased, or if somebody paid at the door."""
    registration = await queries.registration(value.registration)
    if value.at_door or registration is None:
        return None
    still_holds = registration.person == value.person or not registration.is_passed_on
    box = registration.box if still_holds else value.payer
    (person,) = await decrypt_payloads(vault, registration.event, [box])
    return person
