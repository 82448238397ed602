"""Finds the tickets that an invited guest can still add for a companion."""

from __future__ import annotations

from veltrix.domain.money.repricing import added_ticket_minor
from veltrix.domain.orders.registration import ACTIVE
from veltrix.domain.rules.changing import party_size
from veltrix.features.invitations.links import InvitationLinks
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.foundation.web.requests import HttpRequest
from veltrix.pages.site.common.event_view import event_view
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.common.ticket_types import ON_SALE, TicketTypeView
from veltrix.ports.queries import Queries


class CompanionSection:
    """The part of an invited guest's registration page that offers tickets for companions."""

    def __init__(self, queries: Queries, pages: Pages, invitations: InvitationLinks) -> None:
        self._queries = queries
        self._pages = pages
        self._invitations = invitations

    async def tickets(self, request: HttpRequest, access: RegistrationAccess) -> list[TicketTypeView]:
        """Return the ticket types on sale that fit the invitation's remaining number of companions.

        The list is empty for a link to a single ticket (`access.ticket_number`).
        """
        registration = access.registration
        event = access.cached_event.event
        if access.ticket_number is not None or registration.status not in ACTIVE:
            return []
        allowance = await self._invitations.allowance(event, registration)
        if allowance is None or not registration.invitation:
            return []
        # The party consists of the invited guest and the companions.
        companions_left = 1 + allowance.companions - party_size(registration)
        if companions_left <= 0:
            return []
        view = await self._queries.event(event.id)
        fmt = self._pages.formatter(request)
        pools = () if view is None else view.pools
        page = event_view(self._pages.translated(request, event), fmt.language, fmt.now_ms, pools)
        if page.closed:
            return []
        offers = []
        for type_view in page.for_visitor(member_allowances={}).on_sale:
            ticket_type = event.spec.ticket_type(type_view.key)
            fits_party = 0 < type_view.admits <= companions_left  # a donation admits nobody
            if ticket_type and fits_party and type_view.offer in ON_SALE:
                price_minor = added_ticket_minor(event, registration, ticket_type, fmt.now_ms)
                offers.append(type_view._replace(price=fmt.price(price_minor, type_view.currency)))
        return offers
