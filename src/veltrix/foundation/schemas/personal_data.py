"""Decrypts the personal data of registrations with keys from the vault (the key store).

Erasing a person destroys their keys, and their data then reads as None.
"""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.domain.orders.registration import EncryptedPayload, Registration
from veltrix.formats.encoding.encryption import DecryptionError, Person, PersonalData, decrypt_payload
from veltrix.observability.logging import get_logger
from veltrix.ports.vault import Vault

_log = get_logger("registration")


async def decrypt_registrations(vault: Vault, registrations: Sequence[Registration]) -> list[PersonalData]:
    """Return the personal data of registrations, in their order, with one read of the key store."""
    key_ids = [
        payload.key_id for registration in registrations for payload in personal_payloads(registration)
    ]
    keys = await vault.keys(key_ids) if key_ids else {}
    return [
        PersonalData(
            decrypt_or_log(registration.payload, registration.event, keys),
            registration.payload.form_version,
            {
                ticket.number: decrypt_or_log(ticket.payload, registration.event, keys)
                for ticket in registration.items
                if ticket.payload is not None
            },
        )
        for registration in registrations
    ]


async def decrypt_payloads(
    vault: Vault, event: str, payloads: Sequence[EncryptedPayload | None]
) -> list[Person | None]:
    """Return the decrypted content of an event's payloads, in their order; None without a payload or its
    key."""
    key_ids = [payload.key_id for payload in payloads if payload is not None]
    keys = await vault.keys(key_ids) if key_ids else {}
    return [None if payload is None else decrypt_or_log(payload, event, keys) for payload in payloads]


def personal_payloads(registration: Registration) -> list[EncryptedPayload]:
    return [
        registration.payload,
        *(ticket.payload for ticket in registration.items if ticket.payload is not None),
    ]


def decrypt_or_log(payload: EncryptedPayload, event: str, keys: dict[str, bytes]) -> Person | None:
    try:
        return decrypt_payload(payload, event, keys.get(payload.key_id))
    except DecryptionError as error:
        # The caller sees an erased person; the operator has to check the key store.
        _log.error("box_broken", key=payload.key_id, error=str(error))
        return None
