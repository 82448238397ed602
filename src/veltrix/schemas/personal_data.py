"""Decrypts the personal data of registrations, as far as its keys still exist."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from veltrix.domain.registration import EncryptedPayload, Registration
from veltrix.encoding.encryption import PayloadBroken, Person, decrypt_payload
from veltrix.observability.logging import get_logger
from veltrix.ports.vault import Vault

_log = get_logger("registration")


@dataclass(slots=True)
class RegistrationData:
    """The personal data of a registration; None where it was erased. `seats`: holders of seats that were
    transferred alone, by seat number."""

    person: Person | None
    form_version: int
    seats: dict[int, Person | None] = field(default_factory=dict)


async def decrypt_registrations(
    vault: Vault, registrations: Sequence[Registration]
) -> list[RegistrationData]:
    """The personal data of registrations, in their order, with one read of the key store."""
    wanted = [box.key_id for registration in registrations for box in _boxes(registration)]
    keys = await vault.keys(wanted) if wanted else {}
    return [
        RegistrationData(
            _open(registration.box, registration.event, keys),
            registration.box.form_version,
            {
                seat.number: _open(seat.box, registration.event, keys)
                for seat in registration.seats
                if seat.box is not None
            },
        )
        for registration in registrations
    ]


async def decrypt_payloads(
    vault: Vault, event: str, boxes: Sequence[EncryptedPayload | None]
) -> list[Person | None]:
    """The decrypted content of an event's payloads, in their order; None without a payload or its key."""
    wanted = [box.key_id for box in boxes if box is not None]
    keys = await vault.keys(wanted) if wanted else {}
    return [None if box is None else _open(box, event, keys) for box in boxes]


def _boxes(registration: Registration) -> list[EncryptedPayload]:
    return [registration.box, *(seat.box for seat in registration.seats if seat.box is not None)]


def _open(box: EncryptedPayload, event: str, keys: dict[str, bytes]) -> Person | None:
    try:
        return decrypt_payload(box, event, keys.get(box.key_id))
    except PayloadBroken as error:
        # The caller sees an erased person; the operator has to check the key store.
        _log.error("box_broken", key=box.key_id, error=str(error))
        return None
