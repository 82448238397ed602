"""The dialog in which buyers change their reserved seats."""

from __future__ import annotations

from veltrix.domain.commands import ChangeSeats
from veltrix.domain.seats.hall import hall_of
from veltrix.features.events.seat_availability import SeatAvailability
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.formats.formatting.slot_labels import ticket_kind_label
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.pages.kit.seat_maps import MapTicket, SeatMap
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.common.registration_view import can_change


class SeatChoicePages:
    def __init__(
        self, availability: SeatAvailability, pages: Pages, registrations: RegistrationOperations
    ) -> None:
        self._availability = availability
        self._pages = pages
        self._registrations = registrations

    @html_page("GET", "/r/{link}/spots", "spotsPage", Audience.CONTACT)
    async def show(self, request: HttpRequest) -> HttpResponse:
        return await self._render_dialog(request, await self._registrations.resolve_for_page(request), {})

    @html_page("POST", "/r/{link}/spots", "spotsForm", Audience.CONTACT)
    async def choose(self, request: HttpRequest) -> HttpResponse:
        values, access = await self._pages.read_registration_form(request)
        chosen = _chosen_seats(access, values)
        # The "redraw" button shows another part of the hall without saving the choice.
        if "redraw" in values or not chosen:
            return await self._render_dialog(request, access, values)
        command = ChangeSeats(
            access.registration.id, ticket_numbers=tuple(chosen), seats=tuple(chosen.values())
        )
        try:
            # The identity and the content let a repeated submission be recognized.
            identity = self._pages.request(access, "spots", values)
            return await self._pages.submit_and_redirect(
                request, access, identity, command, content=repr(chosen)
            )
        except Problem as problem:
            return await self._render_dialog(request, access, values, problem)

    async def _render_dialog(
        self,
        request: HttpRequest,
        access: RegistrationAccess,
        values: dict[str, str],
        problem: Problem | None = None,
    ) -> HttpResponse:
        order = access.registration
        event = access.cached_event.event
        pages = self._pages
        hall = hall_of(event.spec)
        chosen = _chosen_seats(access, values)
        if not (hall and chosen and event.spec.choose_seats and can_change(order, event)):
            # `all=1` shows the whole order page, which might otherwise redirect to the tickets.
            return pages.redirect(request, f"/r/{access.link}", extra_query="&all=1")
        await pages.load_event_branding(request, event)
        spec = pages.translated(request, event).spec
        fmt = pages.formatter(request)
        taken = (await self._availability.taken(event)).difference(order.reserved_seats().values())
        tickets = [
            MapTicket(
                field=f"spot.{ticket.number}",
                title=ticket_kind_label(spec, ticket.kind, fmt),
                seat=chosen[ticket.number],
            )
            for ticket in order.tickets(with_ended=True)
            if ticket.number in chosen
        ]
        return pages.page_with_problem(
            request,
            "order_seats.html",
            problem,
            link=access.link,
            key=pages.new_idempotency_key(),
            seat_map=SeatMap(hall, taken, tickets, values.get("hall_part", ""), fmt.language),
            redrawing={},  # the "redraw" button needs no extra HTML attributes
            values={},
            errors={},
        )


def _chosen_seats(access: RegistrationAccess, values: dict[str, str]) -> dict[int, str]:
    """Return the seat key for each ticket number: the seat chosen in the form, or else the current seat."""
    hall = hall_of(access.cached_event.event.spec)
    seats = {}
    for number, current in access.registration.reserved_seats().items():
        requested = values.get(f"spot.{number}", "")
        seats[number] = requested if hall and requested in hall.seats else current
    return seats
