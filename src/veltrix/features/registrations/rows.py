"""Builds the rows of lists, exports and printouts: registrations or tickets, with decrypted personal data and
the organizer's notes.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import EventSpec
from veltrix.domain.events.programme import ticket_kind_key
from veltrix.domain.orders.registration import ACTIVE, Registration, RegistrationStatus, Ticket
from veltrix.domain.slots.timetable import find_slot
from veltrix.features.registrations.metadata import exported_metadata
from veltrix.formats.encoding.encryption import Answer as FormAnswer
from veltrix.formats.encoding.encryption import PersonalData
from veltrix.formats.encoding.schema_names import published_as
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.records.notes import NoteStore
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.schemas.registration_responses import (
    RegistrationOut,
    add_details,
    add_organizer_balance,
    add_payments,
    format_timestamp,
    registration_out,
    row_out,
)
from veltrix.ports.vault import Vault

RegistrationBatches = AsyncIterator[list[Registration]]


@published_as("SeatRow")
class ExportedTicket(msgspec.Struct):
    """One seat in an export by seat. `name` and `email` are the attendee's, or else the contact's. `answers`
    has those of the registration and of the seat. `days` is only there if the event has days."""

    registration: str
    arrival: str
    registration_status: str
    number: int
    ticket_type: str = msgspec.field(name="category")
    status: str
    amount_minor: int
    currency: str
    ticket_code: str | None = msgspec.field(name="ticket")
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
    days: dict[str, str] | UnsetType = UNSET
    slot: str | UnsetType = UNSET
    slot_starts_at: str | UnsetType = UNSET
    seat: str | UnsetType = msgspec.field(default=UNSET, name="spot")
    referral: str | UnsetType = UNSET

    @property
    def kind(self) -> str:
        return ticket_kind_key(self.ticket_type, self.slot)


def days_attended(spec: EventSpec, ticket: Ticket) -> dict[str, str]:
    """Return when a ticket was last checked in on each of the event's days, by their keys."""
    return {
        visits.list_key: format_timestamp(visits.at_ms)
        for visits in ticket.visits or ()
        if spec.day(visits.list_key) is not None
    }


class RegistrationRows:
    def __init__(self, vault: Vault, signer: Signer, notes: NoteStore) -> None:
        self._vault = vault
        self._signer = signer
        self._notes = notes

    async def build(
        self, cached_event: CachedEvent, registrations: list[Registration]
    ) -> list[tuple[RegistrationOut, PersonalData]]:
        """Return the row of each registration, paired with its decrypted data."""
        spec = cached_event.event.spec
        decrypted = await decrypt_registrations(self._vault, registrations)
        rows = [
            (row_out(add_details(registration_out(registration, None), registration, spec), data), data)
            for registration, data in zip(registrations, decrypted, strict=True)
        ]
        await self._notes.add_to(cached_event.event.organizer, [row for row, _ in rows])
        for registration, (row, _) in zip(registrations, rows, strict=True):
            # The empty mapping leaves out the names of previous holders who paid.
            add_payments(row, add_organizer_balance(row, cached_event.event, registration), {})
            if registration.status not in ACTIVE:
                for ticket in row.items:
                    ticket.status = "cancelled"
        return rows

    async def build_pages(
        self, cached_event: CachedEvent, pages: RegistrationBatches, by: str
    ) -> AsyncIterator[Sequence[RegistrationOut | ExportedTicket]]:
        """Yield pages of rows: one row per ticket if `by` is "seat", otherwise one per registration."""
        spec = cached_event.event.spec
        async for page in pages:
            rows = await self.build(cached_event, page)
            for row, _ in rows:
                row.metadata = row.metadata and exported_metadata(row)
            if by == "seat":
                ticket_rows = []
                for registration, (row, decrypted) in zip(page, rows, strict=True):
                    ticket_rows += self.ticket_rows(spec, registration, row, decrypted)
                yield ticket_rows
            else:
                yield [row for row, _ in rows]

    def ticket_rows(
        self, spec: EventSpec, registration: Registration, row: RegistrationOut, decrypted: PersonalData
    ) -> list[ExportedTicket]:
        contact = row.contact or None
        rows = []
        for ticket_out in row.items:
            ticket = registration.item(ticket_out.number)
            attendee = ticket_out.attendee or None
            ticket_code = None
            if ticket.active and ticket.admits and registration.status is RegistrationStatus.CONFIRMED:
                # `holder` is a version counter, so a ticket transfer invalidates the earlier code.
                ticket_code = self._signer.ticket_code(registration.event, ticket.number, ticket.holder)
            # The holder of a guest's ticket or a transferred ticket is not the contact.
            has_own_holder = ticket_out.number in decrypted.tickets
            holder = attendee if has_own_holder else attendee or contact
            is_erased = attendee is None if has_own_holder else bool(row.erased)
            slot = find_slot(spec, ticket.slot)
            rows.append(
                ExportedTicket(
                    row.id,
                    row.arrival,
                    row.status,
                    ticket_out.number,
                    ticket_out.ticket_type,
                    ticket_out.status,
                    ticket_out.price.amount_minor,
                    ticket_out.price.currency,
                    ticket_code,
                    ticket_out.checked_in_at or None,
                    holder.name if holder else None,
                    holder.email if holder else None,
                    contact.name if contact else None,
                    contact.email if contact else None,
                    is_erased,
                    (row.answers or {}) | (ticket_out.answers or {}),
                    row.metadata or {},
                    ticket_out.addon_to or None,
                    row.note or "",
                    row.tags or [],
                    days_attended(spec, ticket) if spec.days else UNSET,
                    ticket.slot,
                    format_timestamp(slot.planned_start_ms) if slot else UNSET,
                    ticket_out.seat,
                    registration.referral,
                )
            )
        return rows
