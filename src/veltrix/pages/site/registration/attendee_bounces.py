"""Tells a registration's contact whose ticket mails have bounced, and lets the contact correct the addresses.

Routes and templates call an attendee with an address of their own a "friend".
"""

from __future__ import annotations

from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.outcomes import Refusal
from veltrix.features.messaging.deliverability import DeliverabilityChecker, DeliveryProblem
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.corrections import CorrectionOperations
from veltrix.formats.formatting.email_addresses import same_email
from veltrix.formats.formatting.email_typos import suggest_email_correction
from veltrix.foundation.commands.submitter import canonical_json
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.common.registration_view import can_change
from veltrix.pages.site.registration.registration_page import RegistrationRenderer, parse_ticket_number
from veltrix.ports.vault import Vault

_DONE_QUERY: Final = "&done=friend"


class BouncedAttendee(NamedTuple):
    """An attendee whose mail bounced. `number` is the ticket number, and `better` a suggested address."""

    number: int
    name: str
    email: str
    better: str


class BouncedAttendeesSection:
    """The part of the registration's page that lists the attendees whose ticket mail bounced."""

    def __init__(self, vault: Vault, deliverability: DeliverabilityChecker) -> None:
        self._vault = vault
        self._deliverability = deliverability

    async def bounced_attendees(self, _: HttpRequest, access: RegistrationAccess) -> list[BouncedAttendee]:
        """List the attendees whose ticket mail bounced.

        Only tickets with their own encrypted personal data are checked. The list is empty for a link to a
        single ticket (`access.ticket_number`).
        """
        registration = access.registration
        event = access.cached_event.event
        guest_numbers = {
            ticket.number for ticket in registration.tickets() if ticket.active and ticket.payload is not None
        }
        # The contact may not see the new holder of a transferred ticket.
        guest_numbers -= {
            ticket.number for ticket in registration.guests(with_ended=True) if ticket.is_transferred
        }
        if not guest_numbers or access.ticket_number is not None or not can_change(registration, event):
            return []
        (personal_data,) = await decrypt_registrations(self._vault, [registration])
        bounced = []
        for number, person in personal_data.tickets.items():
            if number not in guest_numbers or person is None:
                continue
            problem = await self._deliverability.delivery_problem(event.organizer, person.email)
            if problem is DeliveryProblem.RETURNED:
                suggestion = suggest_email_correction(person.email) or ""
                bounced.append(BouncedAttendee(number, person.name, person.email, suggestion))
        return bounced


class AttendeeBouncePages:
    def __init__(
        self,
        vault: Vault,
        pages: Pages,
        registration_pages: RegistrationRenderer,
        corrections: CorrectionOperations,
        bounces: BouncedAttendeesSection,
    ) -> None:
        self._vault = vault
        self._pages = pages
        self._registration_pages = registration_pages
        self._corrections = corrections
        self._bounces = bounces

    @html_page("POST", "/r/{link}/friend", "friendForm", Audience.CONTACT)
    async def correct_address(self, request: HttpRequest) -> HttpResponse:
        """Correct an attendee's address, so that the ticket is sent there."""
        values, access = await self._pages.read_registration_form(request)
        number = parse_ticket_number(values)
        email = values.get("email", "")[: limits.EMAIL_MAX_CHARS + 1]
        try:
            identity = self._pages.request(access, "friend", values)
            bounced = await self._bounces.bounced_attendees(request, access)
            if number not in [attendee.number for attendee in bounced]:
                if await self._attendee_has_address(access, number, email):  # the form was sent twice
                    return self._pages.redirect(request, f"/r/{access.link}", _DONE_QUERY)
                raise Problem(Refusal.UNKNOWN_TICKET.value)
            assert number is not None, "the number belongs to a bounced attendee"
            attendee_access, command = await self._corrections.build_guest_email_command(
                access, number, email, identity
            )
            return await self._pages.submit_and_redirect(
                request, attendee_access, identity, command, canonical_json(values).decode()
            )
        except Problem as problem:
            return await self._registration_pages.dialog(request, access, "friend", problem, values)

    async def _attendee_has_address(self, access: RegistrationAccess, number: int | None, email: str) -> bool:
        """Whether this ticket's attendee already has the address."""
        (personal_data,) = await decrypt_registrations(self._vault, [access.registration])
        person = None if number is None else personal_data.tickets.get(number)
        return person is not None and same_email(person.email, email)
