"""Finds the tickets that an invited guest can still add for a companion."""

from __future__ import annotations

from veltrix.domain.money.repricing import added_ticket_minor
from veltrix.domain.orders.registration import ACTIVE
from veltrix.domain.rules.changing import party_size
from veltrix.domain.rules_versions import Fix
from veltrix.features.invitations.links import InvitationLinks
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.foundation.commands.gateway import CommandGateway
from veltrix.foundation.web.requests import HttpRequest
from veltrix.pages.site.common.event_view import event_view
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.common.ticket_types import ON_SALE, TicketTypeView
from veltrix.ports.queries import Queries


class CompanionSection:
    """The part of an invited guest's registration page that offers tickets for companions."""

    def __init__(
        self, queries: Queries, pages: Pages, invitations: InvitationLinks, gateway: CommandGateway
    ) -> None:
        self._gateway = gateway
        self._queries = queries
        self._pages = pages
        self._invitations = invitations

    async def tickets(self, request: HttpRequest, access: RegistrationAccess) -> list[TicketTypeView]:
        """Return the ticket types on sale that fit the invitation's remaining number of companions.

        Prices follow the rules version that is active for the event, so they match what will be charged. The
        list is empty for a link to a single ticket (`access.seat`).
        """
        registration = access.registration
        event = access.cached_event.event
        if access.seat is not None or registration.status not in ACTIVE:
            return []
        allowance = await self._invitations.allowance(event, registration)
        if (
            allowance is None
            or not registration.invitation
            or party_size(registration) > allowance.companions
        ):
            return []
        view = await self._queries.event(event.id)
        fmt = self._pages.formatter(request)
        pools = () if view is None else view.pools
        page = event_view(self._pages.translated(request, event), fmt.language, fmt.now_ms, pools)
        # Newer versions of the business rules price an added ticket in the same way as the checkout.
        uses_checkout_prices = await self._gateway.has_rules(
            access.cached_event.partition, Fix.UNIFORM_SALE_CHECKS.since
        )
        # `admits` is the number of people per ticket, and is 0 for a donation. These people must fit into the
        # party, which may consist of the invited guest (1) and the allowed companions.
        return [
            type_view._replace(
                price=fmt.price(
                    added_ticket_minor(
                        event, registration, ticket_type, fmt.now_ms, as_checkout=uses_checkout_prices
                    ),
                    type_view.currency,
                )
            )
            for type_view in page.on_sale
            if 0 < type_view.admits <= 1 + allowance.companions - party_size(registration)
            if not page.closed
            and type_view.offer in ON_SALE
            and (ticket_type := event.spec.ticket_type(type_view.key))
        ]
