"""Looks up the payer of an online payment. After a ticket transfer, the payer is no longer the ticket's
holder."""

from __future__ import annotations

from veltrix.features.payments.online.records import PaymentRecord
from veltrix.features.payments.online.shares import PaymentShare
from veltrix.formats.encoding.encryption import Person
from veltrix.foundation.commands.buyers import find_buyer
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault


async def payer_of(
    queries: Queries, vault: Vault, payment: PaymentRecord, share: PaymentShare
) -> Person | None:
    """Return the payer with their current address, or None if they were erased or are unknown."""
    # The registration's account identifies a payer by the id of their order.
    buyer = await find_buyer(queries, share.registration, share.line.payment.payer)
    if buyer is None:
        return await payer_in_record(queries, vault, payment)
    (person,) = await decrypt_payloads(vault, buyer.registration.event, [buyer.payload])
    return person


async def payer_in_record(queries: Queries, vault: Vault, payment: PaymentRecord) -> Person | None:
    """Return the person who began the checkout, or None if they were erased or paid at the door.

    This is the fallback for ticket transfers that did not record the previous holder.
    """
    registration = await queries.registration(payment.registration)
    if payment.at_door or registration is None:
        return None
    still_holds = registration.person == payment.person or not registration.is_passed_on
    # Prefer the registration's current contact data to the copy in the payment's record.
    encrypted_contact = registration.payload if still_holds else payment.payer
    (person,) = await decrypt_payloads(vault, registration.event, [encrypted_contact])
    return person
