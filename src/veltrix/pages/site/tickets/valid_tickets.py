"""Loads the valid tickets behind the link of a registration or a single ticket, for the ticket page, the PDF,
the calendar file and wallet passes."""

from __future__ import annotations

from typing import NamedTuple

from veltrix.domain.events.event import Event
from veltrix.domain.slots.schedule import ScheduleEntry, party_schedule
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.formats.encoding.encryption import Person
from veltrix.foundation.commands.feature_interfaces import OnlineSales
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.common.registration_view import RegistrationPageView, RegistrationViewBuilder
from veltrix.pages.site.common.ticket_view import TicketView
from veltrix.ports.presentation import HolderDetails
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault


class ValidTickets(NamedTuple):
    """The valid tickets behind a link, with their registration and event in the reader's language.

    `contact` is None after erasure.
    """

    access: RegistrationAccess
    """The registration that the link grants access to."""
    event: Event
    view: RegistrationPageView
    ticket_views: list[TicketView]
    """The tickets that have a ticket code."""
    contact: Person | None
    holder: HolderDetails

    @property
    def schedule(self) -> list[ScheduleEntry]:
        return party_schedule(
            self.event.spec, self.access.registration, [ticket.number for ticket in self.ticket_views]
        )


class ValidTicketLoader:
    def __init__(
        self,
        vault: Vault,
        clock: Clock,
        links: Links,
        online_sales: OnlineSales,
        pages: Pages,
        registrations: RegistrationOperations,
    ) -> None:
        self._vault = vault
        self._clock = clock
        self._links = links
        self._online_sales = online_sales
        self._pages = pages
        self._registrations = registrations

    async def load_valid_tickets(self, request: HttpRequest) -> ValidTickets:
        """The valid tickets behind the link of a request. Raises `Problem` not_found if there is none."""
        pages = self._pages
        access = await self._registrations.resolve_for_page(request)
        await pages.load_event_branding(request, access.cached_event.event)
        event = pages.translated(request, access.cached_event.event)
        (personal_data,) = await decrypt_registrations(self._vault, [access.registration])
        language = pages.language(request)
        now_ms = self._clock.now_ms()
        builder = RegistrationViewBuilder(
            access.registration,
            event,
            personal_data,
            self._links.signer,
            self._links,
            language,
            now_ms,
            access.ticket_number,
        )
        builder.accepts_real_payments = await self._online_sales.accepts_real_payments(event)
        view = builder.view()
        tickets = [ticket for ticket in view.tickets if ticket.ticket_code]
        if not tickets:
            raise Problem("not_found")
        holder = await pages.holder_details(request, access)
        return ValidTickets(access, event, view, tickets, personal_data.person, holder)
