"""The API operation that moves tickets to other reserved seats."""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.commands import ChangeSeats
from veltrix.domain.outcomes import Refusal
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations, change_operation
from veltrix.formats.encoding.schema_names import published_as
from veltrix.foundation.schemas.registration_requests import SeatKey, TicketNumber
from veltrix.foundation.schemas.registration_responses import Changed
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.requests import HttpRequest, JsonResponse


@published_as("SpotChoice")
class SeatChoice(msgspec.Struct, forbid_unknown_fields=True):
    """A ticket and its new reserved seat."""

    ticket_number: TicketNumber = msgspec.field(name="seat")
    seat: SeatKey = msgspec.field(name="spot")


@published_as("SpotsBody")
class SeatChangeBody(msgspec.Struct, forbid_unknown_fields=True):
    """Give tickets other reserved seats."""

    tickets: Annotated[
        list[SeatChoice], Meta(min_length=1, max_length=limits.TICKETS_PER_REGISTRATION_MAX)
    ] = msgspec.field(name="seats")


class SeatChanges:
    def __init__(self, registrations: RegistrationOperations) -> None:
        self._registrations = registrations

    @change_operation(
        "spots",
        "Change reserved seats",
        "All tickets move, each within its pool, or none does. By link, the event must have `choose_spots`.",
        Audience.CONTACT,
        {"seats": [{"seat": 1, "spot": "Stalls/C/1"}]},
        Refusal.ORGANIZER_MUST_CHANGE,
        Refusal.UNKNOWN_TICKET,
        Refusal.TICKET_CHECKED_IN,
        Refusal.SEAT_NOT_OFFERED,
        Refusal.SEAT_TAKEN,
        operation_id="changeSpots",
    )
    async def change(
        self, request: HttpRequest, body: SeatChangeBody, access: RegistrationAccess
    ) -> JsonResponse[Changed]:
        ticket_numbers = tuple(choice.ticket_number for choice in body.tickets)
        seat_keys = tuple(choice.seat for choice in body.tickets)
        command = ChangeSeats(access.registration.id, ticket_numbers, seat_keys)
        return await self._registrations.submit_action(request, "spots", access, command, body)
