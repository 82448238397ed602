"""Registrations and seats as lists and exports show them, with their personal data and notes."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence

import msgspec
from msgspec import UNSET

from veltrix.commands.event_cache import CachedEvent
from veltrix.domain.credentials import Signer
from veltrix.domain.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.encoding.encryption import Answer as FormAnswer
from veltrix.ports.vault import Vault
from veltrix.records.notes import Note, Notes
from veltrix.schemas.personal_data import RegistrationData, decrypt_registrations
from veltrix.schemas.registration_responses import (
    RegistrationOut,
    add_details,
    registration_out,
    row_out,
)

Pages = AsyncIterator[list[Registration]]


class SeatRow(msgspec.Struct):
    """One seat in an export by seat. `name` and `email` are the attendee's, or else the contact's. `answers`
    has those of the registration and of the seat."""

    registration: str
    arrival: str
    registration_status: str
    number: int
    category: str
    status: str
    amount_minor: int
    currency: str
    ticket: str | None
    checked_in_at: str | None
    name: str | None
    email: str | None
    contact_name: str | None
    contact_email: str | None
    erased: bool
    answers: dict[str, FormAnswer]
    metadata: dict[str, str]
    addon_to: int | None
    note: str
    tags: list[str]


class Rows:
    """Makes the rows of registrations."""

    def __init__(self, vault: Vault, signer: Signer, notes: Notes) -> None:
        self._vault = vault
        self._signer = signer
        self._notes = notes

    async def of(
        self, entry: CachedEvent, registrations: list[Registration]
    ) -> list[tuple[RegistrationOut, RegistrationData]]:
        """The responses for registrations, with the decrypted data of each."""
        spec, ids = entry.event.spec, [each.id for each in registrations]
        opened = await decrypt_registrations(self._vault, registrations)
        notes = await self._notes.of(entry.event.organizer, ids)
        made = [
            (row_out(add_details(registration_out(registration, None), registration, spec), each), each)
            for registration, each in zip(registrations, opened, strict=True)
        ]
        for registration, (row, _) in zip(registrations, made, strict=True):
            note = notes[row.id].note if row.id in notes else Note()
            row.note, row.tags = note.text, note.tags
            if registration.status not in ACTIVE:
                for seat in row.seats:
                    seat.status = "cancelled"
        return made

    async def by(
        self, entry: CachedEvent, pages: Pages, by: str
    ) -> AsyncIterator[Sequence[RegistrationOut | SeatRow]]:
        """Pages of rows: registrations, or seats."""
        async for page in pages:
            rows = await self.of(entry, page)
            if by == "seat":
                yield [seat for registration, (row, opened) in zip(page, rows, strict=True)
                       for seat in self.seat_rows(registration, row, opened)]  # fmt: skip
            else:
                yield [row for row, _ in rows]

    def seat_rows(
        self, registration: Registration, row: RegistrationOut, opened: RegistrationData
    ) -> list[SeatRow]:
        """The rows of a registration's seats."""
        contact = row.contact or None
        made = []
        for seat, out in zip(registration.seats, row.seats, strict=True):
            attendee = out.attendee or None
            ticket = None
            if seat.active and seat.addon is UNSET and registration.status is RegistrationStatus.CONFIRMED:
                ticket = self._signer.ticket(registration.event, seat.number, seat.holder)
            handed_on = out.number in opened.seats  # then the contact no longer has it
            who = attendee if handed_on else attendee or contact
            made.append(
                SeatRow(
                    row.id,
                    row.arrival,
                    row.status,
                    out.number,
                    out.category,
                    out.status,
                    out.price.amount_minor,
                    out.price.currency,
                    ticket,
                    out.checked_in_at or None,
                    who.name if who else None,
                    who.email if who else None,
                    contact.name if contact else None,
                    contact.email if contact else None,
                    attendee is None if handed_on else bool(row.erased),
                    (row.answers or {}) | (out.answers or {}),
                    row.metadata or {},
                    out.addon_to or None,
                    row.note or "",
                    row.tags or [],
                )
            )
        return made
