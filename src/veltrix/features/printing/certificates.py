"""Lets attendees download their own certificates, once the organizer has released them."""

from __future__ import annotations

from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.features.printing.designs import PrintDesigns
from veltrix.features.printing.labels import PAPER_PARAM, parse_paper
from veltrix.features.printing.layouts import PrintLayouts
from veltrix.features.printing.print_data import AttendeePrintData
from veltrix.features.printing.typesetting import PDF, pdf_response, render_pdf
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.disconnects import cancel_on_disconnect
from veltrix.foundation.web.operations import PUBLIC, REGISTRATION_READ_ERRORS, BodySchema, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, Sendable
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation


async def certified_tickets(designs: PrintDesigns, access: RegistrationAccess) -> list[int]:
    """Return the numbers of the caller's tickets whose certificates are released and earned.

    The design is read only if one of the tickets was checked in, so order pages in a rush do not read it.
    """
    event, registration = access.cached_event.event, access.registration
    used = [
        ticket
        for ticket in registration.tickets()
        if ticket.checked_in_ms is not None
        and (ticket.number == access.ticket_number if access.ticket_number else not ticket.is_transferred)
    ]
    if not used or registration.status is not RegistrationStatus.CONFIRMED:
        return []
    design = (await designs.find(event)).certificates
    days = event.spec.scheduled_days()
    return [
        ticket.number
        for ticket in used
        if design.released and design.is_earned(event.spec, sum(map(ticket.is_checked_in, days)))
    ]


class CertificateOperations:
    def __init__(
        self, isolation: Isolation, people: AttendeePrintData, designs: PrintDesigns, layouts: PrintLayouts
    ) -> None:
        self._isolation = isolation
        self._people = people
        self._designs = designs
        self._layouts = layouts

    @Operation(
        "GET",
        "/v1/registrations/{ref}/certificates",
        "getCertificates",
        "Download a registration's certificates",
        PUBLIC,
        "A page for each ticket that has earned one, if the event's print design has `released` them.",
        scope=Scope.READ,
        open_to=Audience.HOLDER,
        query=(PAPER_PARAM,),
        answers={200: BodySchema(None, PDF, "The certificates")},
        problems=(*REGISTRATION_READ_ERRORS, "not_found"),
    )
    async def download(self, request: HttpRequest, query: Query, access: RegistrationAccess) -> Sendable:
        event = access.cached_event.event
        design = (await self._designs.find(event)).certificates
        language = await self._layouts.certificate_language(event, design, request.language)
        numbers = await certified_tickets(self._designs, access)
        people = await self._people.load_tickets(access.cached_event, access.registration, numbers, language)
        if not people:
            raise Problem("not_found")
        data = await self._layouts.certificates(event, design, parse_paper(query), language)
        rendering = render_pdf(self._isolation, "certificates", data | {"people": people})
        return pdf_response(await cancel_on_disconnect(request, rendering), f"{event.spec.slug}-certificates")
