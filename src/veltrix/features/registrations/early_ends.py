"""The API operation that ends a ticket before its last day."""

from __future__ import annotations

import msgspec

from veltrix.domain.commands import EndTicket
from veltrix.domain.outcomes import Refusal
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations, change_operation
from veltrix.foundation.schemas.registration_requests import Key, TicketNumber
from veltrix.foundation.schemas.registration_responses import Changed
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.requests import HttpRequest, JsonResponse


class EndTicketBody(msgspec.Struct, forbid_unknown_fields=True):
    """A ticket, and the first day that it loses."""

    ticket_number: TicketNumber = msgspec.field(name="seat")
    from_day: Key


class EarlyEnds:
    def __init__(self, registrations: RegistrationOperations) -> None:
        self._registrations = registrations

    @change_operation(
        "end-ticket",
        "End a ticket from a day on (organizers only)",
        "The price falls by the share of the lost days, and what is overpaid then is refunded. The ticket "
        "keeps its place and its add-ons. It must keep a day, and cannot lose one on which it was checked "
        "in: otherwise the problem is `not_on_list`.",
        Audience.NOBODY,
        {"seat": 1, "from_day": "day-2"},
        Refusal.UNKNOWN_TICKET,
        Refusal.NOT_CONFIRMED,
        Refusal.NOT_ON_LIST,
        "organizers_only",
        operation_id="endTicket",
    )
    async def end(
        self, request: HttpRequest, body: EndTicketBody, access: RegistrationAccess
    ) -> JsonResponse[Changed]:
        command = EndTicket(access.registration.id, body.ticket_number, body.from_day)
        return await self._registrations.submit_action(request, "end-ticket", access, command, body)
