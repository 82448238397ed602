"""The pages behind the link of an invitation: the RSVP page, and the checkout for the invitee.

GET requests change nothing, because mail scanners open all links. An invitation may be forwarded, so these
pages never show an order or a ticket. The order's link goes only to the browser that placed the order and to
the invited address.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

from markupsafe import Markup

from veltrix.domain.events.event import EventSpec, EventStatus
from veltrix.domain.orders.registration import PaymentState, RegistrationStatus
from veltrix.domain.rules.changing import party_size
from veltrix.features.invitations.answers import InvitationAnswers, OpenedInvitation
from veltrix.features.invitations.schemas import InvitationAnswer
from veltrix.features.invitations.store import companions_allowed
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import Operation, html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.site.common.cover_images import event_cover
from veltrix.pages.site.common.event_view import EventPageView, event_view, paragraphs, terms_fingerprint
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.event.event_page import EventPages
from veltrix.pages.site.event.event_views import Invitee, as_invited
from veltrix.pages.site.tickets.event_facts import event_facts

_STATES: Final = {RegistrationStatus.CONFIRMED: "coming", RegistrationStatus.WAITLISTED: "waiting"}


def _page(method: str, path: str, name: str) -> Operation:
    return html_page(method, f"/i/{{invitation}}{path}", name, Audience.INVITEE, "unknown_invitation")


class InvitationPages:
    def __init__(self, pages: Pages, answers: InvitationAnswers, events: EventPages) -> None:
        self._pages = pages
        self._answers = answers
        self._events = events

    @_page("GET", "", "invitationPage")
    async def show(self, request: HttpRequest) -> HttpResponse:
        return await self._render(request, await self._open(request))

    @_page("POST", "", "declineForm")
    async def decline(self, request: HttpRequest) -> HttpResponse:
        await self._pages.fields(request)  # only checks that the body is a valid form
        opened = await self._open(request)
        try:
            await self._answers.decline(request, opened)
        except Problem as problem:
            return await self._render(request, opened, problem)
        return self._pages.redirect(request, f"/i/{opened.link}")

    @_page("GET", "/order", "invitedOrderPage")
    async def checkout(self, request: HttpRequest) -> HttpResponse:
        return await self._in_checkout(request, self._events.event)

    @_page("POST", "/order", "invitedOrderForm")
    async def order(self, request: HttpRequest) -> HttpResponse:
        return await self._in_checkout(request, self._events.submit)

    async def _open(self, request: HttpRequest) -> OpenedInvitation:
        return await self._answers.open(request.params["invitation"])

    async def _in_checkout(
        self, request: HttpRequest, handler: Callable[[HttpRequest, Invitee], Awaitable[HttpResponse]]
    ) -> HttpResponse:
        """Run a handler of the ordinary checkout for the invitation's event."""
        opened = await self._open(request)
        request.params = {"event": opened.view.event.id}
        return _mark_private(await handler(request, _invitee(opened)))

    async def _render(
        self, request: HttpRequest, opened: OpenedInvitation, problem: Problem | None = None
    ) -> HttpResponse:
        pages = self._pages
        invitee = _invitee(opened)
        view = as_invited(opened.view, invitee)
        await pages.load_event_branding(request, view.event)
        event = pages.translated(request, view.event)
        fmt = pages.formatter(request)
        page_view = event_view(event, fmt.language, fmt.now_ms, view.pools, view.waiting, may_wait=True)
        cancellable = opened.cancellable if event.spec.may_return(fmt.now_ms) else None
        paid_types = [ticket for ticket in page_view.on_sale if ticket.price_minor]
        # Donations admit nobody, and sort after all real tickets.
        cheapest = min(
            page_view.on_sale, key=lambda ticket: (not ticket.admits, ticket.price_minor), default=None
        )
        response = pages.render_form(
            request,
            "invitation.html",
            {"name": opened.invitation.name},
            problem,
            event=page_view,
            facts=event_facts(event.spec, fmt),
            cover=Markup(event_cover(event, request.page.branding.colour)),  # noqa: S704 - contains no user input
            invitee=invitee,
            **pages.presentation_values(request, event, await pages.presentation(view.event)),
            message=paragraphs(opened.message),
            state=_state(opened),
            is_over=event.status in (EventStatus.CANCELLED, EventStatus.ENDED),
            means_no=lenient_query(request.scope).get("answer") == "no",
            has_order=bool(opened.registrations),
            may_add_companion=any(
                order.invitation and party_size(order) < event.spec.tickets_per_registration
                for order in opened.registrations
            ),
            cancels=0 if cancellable is None else len(cancellable.tickets()),
            price=cheapest.price if cheapest and paid_types else "",
            has_several_prices=len({ticket.price_minor for ticket in page_view.on_sale}) > 1,
            is_one_button=_is_one_button(page_view, event.spec),
            key=pages.new_idempotency_key(),
            terms=terms_fingerprint(view.event.spec),
        )
        return _mark_private(response)


def _invitee(opened: OpenedInvitation) -> Invitee:
    invitation = opened.invitation
    max_tickets = 1 + companions_allowed(opened.view.event, invitation)
    return Invitee(opened.link, invitation.name, invitation.email, max_tickets)


def _state(opened: OpenedInvitation) -> str:
    """Return the RSVP state, which selects the page's heading."""
    if opened.registrations:
        order = opened.registrations[0]
        is_unpaid = order.status is RegistrationStatus.HELD and order.payment_state() is PaymentState.DUE
        return "unpaid" if is_unpaid else _STATES.get(order.status, "accepted")
    if opened.is_used:
        return "accepted"
    return "declined" if opened.answer is InvitationAnswer.NO else "open"


def _is_one_button(event: EventPageView, spec: EventSpec) -> bool:
    """Return whether one click accepts the invitation, because there is nothing to choose, answer or pay."""
    has_choice = len(event.on_sale) != 1 or event.addons or event.needs_code or spec.membership_lists
    # `choice` marks a pay-what-you-want price. Donations and group tickets do not admit exactly one person.
    has_costs = any(ticket.price_minor or ticket.choice or ticket.admits != 1 for ticket in event.orderable)
    # `event.opens` is set only while registration has not opened yet.
    return not (has_choice or has_costs or spec.form.questions or event.opens)


def _mark_private(response: HttpResponse) -> HttpResponse:
    """Forbid caching and indexing of the response."""
    response.headers = [header for header in response.headers if header[0] != b"cache-control"]
    response.headers.append((b"x-robots-tag", b"noindex"))
    response.private = True
    return response
