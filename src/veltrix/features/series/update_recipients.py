"""Finds the attendees of updated occurrences, and gives each one mail about all their occurrences."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, Protocol

from veltrix.domain.money.orders import buyer_link
from veltrix.domain.money.returns import donated_minor
from veltrix.domain.notices import paying_previous_holders
from veltrix.domain.orders.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.features.events.calendar_sequence import calendar_entries, latest_sequence
from veltrix.features.registrations.booked_occurrences import holds_pass
from veltrix.features.series.records import Series
from veltrix.features.series.update_records import UpdateContext, What
from veltrix.formats.encoding.encryption import Person, PersonalData
from veltrix.formats.formatting.venues import may_join
from veltrix.foundation.commands.buyers import find_buyer
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.schemas.personal_data import decrypt_payloads, decrypt_registrations
from veltrix.foundation.web.links import Links
from veltrix.ports.notification.previews import CalendarEntry
from veltrix.ports.paging import registration_pages
from veltrix.ports.presentation import Presentations
from veltrix.ports.queries import EventView, Filter
from veltrix.ports.registration import Ports


class AttendeeOccurrence(NamedTuple):
    """One occurrence in the mail to one attendee."""

    view: EventView
    link: str
    previous_start: str
    """The local start time before the update."""
    registration: Registration
    guest_ticket: int | None = None
    """The number of the attendee's ticket, if that is part of another person's registration."""
    refunds: bool = False
    """Whether the payment is being refunded."""
    keeps_donation: bool = False
    """Whether the refund leaves out a paid donation."""
    holds_pass: bool = False
    """Whether the attendee holds the multi-visit pass with which the ticket was booked."""
    transferred: bool = False
    """Whether the recipient paid for the ticket but gave it away. `link` then leads to their order."""
    calendar: Sequence[CalendarEntry] = ()
    """The calendar entries, which only holders of confirmed tickets get."""
    only_join_url_changed: bool = False
    """Whether the online join link is the only change to report."""
    note: str = ""
    """What the organizer wrote about the cancellation."""


class SeriesChangeNotifier(Protocol):
    """Implemented by `series.update_mails`."""

    async def notify(
        self,
        organizer: str,
        email: str,
        name: str,
        locale: str,
        action: What,
        dates: Sequence[AttendeeOccurrence],
        dedup_key: str,
    ) -> None:
        """Mail a person what happened to their occurrences. Nobody gets two mails with the same
        `dedup_key`."""


class UpdateRecipients:
    def __init__(
        self,
        ports: Ports,
        links: Links,
        event_cache: EventCache,
        mails: SeriesChangeNotifier,
        presentations: Presentations,
    ) -> None:
        self._queries = ports.queries
        self._vault = ports.vault
        self._links = links
        self._event_cache = event_cache
        self._mails = mails
        self._presentations = presentations

    async def notify(self, context: UpdateContext, series: Series) -> None:
        """Send each attendee one mail about all their occurrences. A retry sends no duplicates."""
        # The name, locale and occurrences of each recipient, by e-mail address.
        recipients: dict[str, tuple[str, str, list[AttendeeOccurrence]]] = {}
        old_starts = context.progress.previous_starts or {}
        action = context.params.what
        refunds = action is What.CANCEL and context.params.refund
        only_link = bool(context.params.only_link)
        for occurrence in series.dates:
            if occurrence.event not in old_starts:
                continue
            view = await self._queries.event(occurrence.event)
            if view is None:
                continue
            async for page in registration_pages(self._queries, Filter(occurrence.event, ACTIVE)):
                await context.throttle()
                calendar_sequence = await latest_sequence(
                    self._queries, await self._event_cache.find(occurrence.event)
                )
                for registration, decrypted in zip(
                    page, await decrypt_registrations(self._vault, page), strict=True
                ):
                    if only_link and not may_join(view.event, registration):
                        continue
                    keeps_donation = bool(context.params.keep_donations and donated_minor(registration))
                    booked = AttendeeOccurrence(
                        view,
                        link="",
                        previous_start=old_starts[occurrence.event],
                        registration=registration,
                        refunds=refunds and not (keeps_donation and registration.is_donation),
                        keeps_donation=keeps_donation,
                        only_join_url_changed=only_link,
                        note=context.params.closure.note if context.params.closure else "",
                    )
                    people = await self._holders(booked, decrypted, calendar_sequence)
                    if action is What.CANCEL:
                        people += await self._previous_holders(booked)
                    for person, attendee_occurrence in people:
                        has_link = any(entry.join_url for entry in attendee_occurrence.calendar)
                        # A new join link is no news for somebody who does not get the link.
                        is_irrelevant = only_link and view.event.spec.join_url and not has_link
                        if person.email and not is_irrelevant:
                            _, _, occurrences = recipients.setdefault(
                                person.email.lower(), (person.name, person.locale, [])
                            )
                            occurrences.append(attendee_occurrence)
        for email, (name, locale, occurrences) in recipients.items():
            await context.throttle()
            await self._mails.notify(context.organizer, email, name, locale, action, occurrences, context.id)

    async def _holders(
        self, booked: AttendeeOccurrence, decrypted: PersonalData, calendar_sequence: int
    ) -> list[tuple[Person, AttendeeOccurrence]]:
        """The contact and the guests, each with their own link and calendar entry."""
        registration = booked.registration
        signer = self._links.signer
        page = self._links.page
        event = booked.view.event
        presentation = await self._presentations.find(event)

        def entries(ticket_number: int | None) -> list[CalendarEntry]:
            if registration.status is not RegistrationStatus.CONFIRMED:
                return []
            return calendar_entries(
                event, registration, ticket_number, decrypted.person, calendar_sequence, presentation
            )

        people = []
        if decrypted.person is not None:
            link = page(signer.link(registration.id, registration.holder))
            has_pass = await holds_pass(self._queries, self._vault, registration)
            for_contact = booked._replace(link=link, holds_pass=has_pass, calendar=entries(None))
            people.append((decrypted.person, for_contact))
        for ticket in registration.guests():
            if (guest := decrypted.tickets.get(ticket.number)) is not None:
                link = page(signer.ticket_link(registration.id, ticket.number, ticket.holder))
                for_guest = booked._replace(
                    link=link, guest_ticket=ticket.number, refunds=False, calendar=entries(ticket.number)
                )
                people.append((guest, for_guest))
        return people

    async def _previous_holders(self, booked: AttendeeOccurrence) -> list[tuple[Person, AttendeeOccurrence]]:
        """Return the previous holders who paid for the registration, each with their order link."""
        people = []
        for buyer in paying_previous_holders(booked.registration):
            if contact := await find_buyer(self._queries, booked.registration, buyer.order):
                (person,) = await decrypt_payloads(self._vault, contact.registration.event, [contact.payload])
                link = self._links.page(buyer_link(self._links.signer, contact))
                if person is not None:
                    people.append((person, booked._replace(link=link, transferred=True)))
        return people
