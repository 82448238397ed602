"""The API operation that adds a ticket to an existing registration.

Organizers can add any ticket. Invited guests, who authenticate with their registration's link, can add only
the companions that their invitation allows.
"""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain.commands import AddTicket
from veltrix.domain.outcomes import Refusal
from veltrix.domain.values import replace
from veltrix.features.invitations.links import InvitationLinks
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations, change_operation, check_access_code
from veltrix.foundation.schemas.registration_responses import Changed
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, JsonResponse


class TicketBody(msgspec.Struct, forbid_unknown_fields=True):
    """Add a ticket of this category."""

    ticket_type: Annotated[str, Meta(min_length=1, max_length=64)] = msgspec.field(name="category")
    slot: Annotated[str, Meta(min_length=1, max_length=64)] | UnsetType = UNSET


class AddedTickets:
    def __init__(self, registrations: RegistrationOperations, invitations: InvitationLinks) -> None:
        self._registrations = registrations
        self._invitations = invitations

    @change_operation(
        "seats",
        "Add a ticket",
        "Charges the regular price, and requires a free seat that nobody is waiting for. All tickets are "
        "sent to the contact again. A link can only add the companions that its invitation allows.",
        Audience.CONTACT,
        {"category": "regular"},
        Refusal.UNKNOWN_TICKET_TYPE,
        Refusal.SLOT_NOT_OFFERED,
        Refusal.TICKETS_PER_PERSON,
        Refusal.FULL,
        Refusal.EVENT_ENDED,
        Refusal.NOT_OPEN,
        Refusal.WINDOW_NOT_OPEN_YET,
        Refusal.WINDOW_OVER,
        Refusal.TICKET_TYPE_NOT_ON_SALE,
        Refusal.ACCESS_CODE_INVALID,
        Refusal.PARTY_TOO_LARGE,
        Refusal.ORGANIZER_MUST_CHANGE,
        "organizers_only",
    )
    async def add_ticket(
        self, request: HttpRequest, body: TicketBody, access: RegistrationAccess
    ) -> JsonResponse[Changed]:
        command = replace(await self.command(access, body.ticket_type), slot=body.slot)
        return await self._registrations.submit_action(request, "seats", access, command, body)

    async def command(self, access: RegistrationAccess, ticket_type: str) -> AddTicket:
        """Build the `AddTicket` command. Raises `Problem` if the caller uses a link and has no invitation."""
        if access.link is None:
            return AddTicket(access.registration.id, ticket_type)
        allowance = await self._invitations.allowance(access.cached_event.event, access.registration)
        if allowance is None:
            raise Problem("organizers_only")
        check_access_code(access, ticket_type)
        return AddTicket(access.registration.id, ticket_type, allowance)
