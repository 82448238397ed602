"""Copies a registration's stored tickets and their holders into a `Register` command for another occurrence.

Personal data is encrypted for one event, so each holder's data is encrypted again under a new key. The data
was accepted before, and is not validated against the new occurrence's form. A consent that this form words
differently is left out.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TypeVar

from msgspec import UNSET
from msgspec.structs import replace

from veltrix.domain.commands import ChosenAddOn, Guest, Register
from veltrix.domain.events.event import EventSpec, Form
from veltrix.domain.orders.registration import Registration, Source, Ticket
from veltrix.domain.rules.lookup import active_addons
from veltrix.features.registrations.consents import without_unseen_consents
from veltrix.formats.encoding.encryption import Consent, Person, PersonalData
from veltrix.formats.encoding.requested_files import files_by_id
from veltrix.formats.formatting.email_addresses import canonical_email
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.records.answer_files import AnswerFileStore
from veltrix.foundation.schemas.registration_responses import format_timestamp

T = TypeVar("T")


class RegistrationCopier:
    def __init__(self, submitter: CommandSubmitter, files: AnswerFileStore) -> None:
        self._submitter = submitter
        self._files = files

    async def build_command(
        self, old: Registration, old_form: Form, data: PersonalData, target: CachedEvent, command_id: str
    ) -> Register:
        """Build the command for the active tickets of `old`, whose decrypted data is `data`."""
        assert data.person is not None, "the order of an erased person is not rebooked"
        spec = target.event.spec
        indexes = copied_indexes(old)
        tickets = old.tickets_and_donations()
        for file in files_by_id(old, data):
            await self._files.add_use(target.event.organizer, file, command_id)

        async def copy_holder(person: Person) -> Guest:
            copied = replace(
                person,
                attendees=_select(person.attendees, indexes),
                ticket_answers=_select(person.ticket_answers, indexes),
                consents=list(_copied_consents(person, old, spec.form)),
                combined="",
            )
            return await self._encrypt(
                without_unseen_consents(copied, old_form, spec.form), target, command_id
            )

        contact = await copy_holder(data.person)
        holders = (data.tickets.get(ticket.number) for ticket in tickets)
        guests = [await copy_holder(replace(holder, quiet=False)) if holder else None for holder in holders]
        addons = [
            (index, addon)
            for index, ticket in enumerate(tickets)
            for addon in active_addons(old, ticket.number)
        ]
        slots = [item.slot or None for item in (*tickets, *(addon for _, addon in addons))]
        seats = [old.seat_of(ticket) for ticket in tickets]
        prices = [_chosen_price_minor(spec, ticket) for ticket in tickets]
        command = Register(
            contact.person,
            contact.payload,
            tuple(ticket.ticket_type for ticket in tickets),
            spec.form.version,
            source=Source.ORGANIZER,
            addons=tuple(ChosenAddOn(index, addon.ticket_type) for index, addon in addons) or UNSET,
            guests=tuple(guests) if any(guests) else UNSET,
            prices=tuple(prices) if any(price is not None for price in prices) else UNSET,
            slots=tuple(slots) if any(slots) else UNSET,
            seats=tuple(seats) if spec.hall and any(seats) else UNSET,
        )
        transferred = tuple(index for index, ticket in enumerate(tickets) if ticket.is_transferred)
        command.transferred = transferred or UNSET
        command.referral, command.first_sold_ms = old.referral, old.sold_ms
        return command

    async def _encrypt(self, person: Person, target: CachedEvent, command_id: str) -> Guest:
        event = target.event
        payload = await self._submitter.encrypt(person, event.id, command_id, event.spec.form.version)
        return Guest(target.hashes.person(canonical_email(person.email) or command_id), payload)


def copied_indexes(registration: Registration) -> list[int]:
    """The indexes in `items` of the active tickets, without add-ons."""
    return [index for index, _ in registration.indexed(registration.tickets_and_donations())]


def _select(by_ticket: Sequence[T | None], indexes: Sequence[int]) -> list[T | None]:
    """Return the values at these ticket indexes, or [] if none of these tickets has a value."""
    selected = [by_ticket[index] if index < len(by_ticket) else None for index in indexes]
    return selected if any(selected) else []


def _copied_consents(person: Person, old: Registration, form: Form) -> Iterator[Consent]:
    """Yield the consents with their original times.

    A key such as "photos.2" is a consent for the second ticket. Such a consent gets the ticket's new
    position, or is dropped if the ticket is not copied.
    """
    new_positions = {str(index + 1): position for position, index in enumerate(copied_indexes(old), 1)}
    for consent in person.consents:
        dated = replace(consent, time=consent.time or format_timestamp(old.decided_ms))
        key, _, position = consent.key.rpartition(".")
        is_for_ticket = any(question.key == key for question in form.questions)
        if not is_for_ticket:
            yield dated
        elif position in new_positions:
            yield replace(dated, key=f"{key}.{new_positions[position]}")


def _chosen_price_minor(target: EventSpec, ticket: Ticket) -> int | None:
    """The ticket's price if buyers choose what to pay for its type."""
    ticket_type = target.ticket_type(ticket.ticket_type)
    return ticket.price_minor if ticket_type and ticket_type.minimum_minor is not None else None
