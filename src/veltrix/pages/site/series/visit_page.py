"""The form with which the holder of a pass (a ticket for several visits to a series) books one occurrence.

If the occurrence has time slots or reserved seating, a dialog asks for them first. A visit is a single
ticket, so the dialog reuses the checkout's fields for ticket 0: `s0.category` is the ticket type, `s0.spot`
the seat, and `s0.t.*` are the appointments (add-ons with a time slot).
"""

from __future__ import annotations

import msgspec
from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.passes import pass_terms_of
from veltrix.features.events.seat_availability import SeatAvailability
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.features.series.occupancy import ticket_types_at
from veltrix.features.series.passes.operations import PassOperations
from veltrix.features.series.passes.visits import VisitIn, VisitStage
from veltrix.foundation.schemas.registration_requests import TimedAddOnIn
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.pages.site.common.event_summary import with_zone
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.common.slot_fields import slot_request
from veltrix.pages.site.common.slot_picker import SlotPicker
from veltrix.pages.site.common.ticket_types import ON_SALE, TicketTypeViewBuilder
from veltrix.pages.site.event.seat_selection import checkout_map
from veltrix.pages.site.registration.registration_page import RegistrationRenderer
from veltrix.ports.queries import EventView


class VisitPages:
    def __init__(
        self,
        availability: SeatAvailability,
        pages: Pages,
        registrations: RegistrationOperations,
        registration_pages: RegistrationRenderer,
        passes: PassOperations,
    ) -> None:
        self._availability = availability
        self._pages = pages
        self._registrations = registrations
        self._registration_pages = registration_pages
        self._passes = passes

    # "card_too_early" is the error code for a visit within the buyer's withdrawal period.
    @html_page("POST", "/r/{link}/visits", "visitForm", Audience.CONTACT, "card_too_early")
    async def book(self, request: HttpRequest) -> HttpResponse:
        """Book an occurrence, and redirect to the pass's page.

        If the form has the field `redraw`, show the dialog for time and seat instead, provided there is a
        choice.
        """
        values, access = await self._pages.read_registration_form(request)
        view = None
        try:
            view = await self._passes.occurrence_for(access, values.get("event", ""))
            if "redraw" in values and (dialog := await self._render_dialog(request, access, view, values)):
                return dialog
            slots = slot_request(
                values, ticket_index=0, type_key=values.get("s0.category", ""), spec=view.event.spec
            )
            appointments = msgspec.convert(slots.get("timed_addons", []), list[TimedAddOnIn])
            choice = VisitIn(
                view.event.id,
                slots.get("slot", UNSET),
                values.get("s0.spot") or UNSET,
                timed_addons=appointments[: limits.TIMED_ADDONS_PER_TICKET_MAX],
            )
            visit = await self._passes.book_visit(
                access, self._pages.request(access, "visits", values), choice
            )
        except Problem as problem:
            dialog = await self._render_dialog(request, access, view, values, problem) if view else None
            return dialog or await self._registration_pages.page(
                request, await self._registrations.resolve_for_page(request), problem=problem
            )
        done = "visit" if visit.value.stage is VisitStage.BOOKED else "pending"
        return self._pages.redirect(request, f"/r/{access.link}", f"&done={done}")

    @html_page("GET", "/r/{link}/visits", "visitPage", Audience.EVERYBODY)
    async def redirect_to_registration(self, request: HttpRequest) -> HttpResponse:
        """The form's URL was opened with GET: redirect to the pass's page."""
        return self._pages.redirect(request, f"/r/{request.params['link']}")

    async def _render_dialog(
        self,
        request: HttpRequest,
        access: RegistrationAccess,
        view: EventView,
        values: dict[str, str],
        problem: Problem | None = None,
    ) -> HttpResponse | None:
        """Render the choice of time and seat, or return None if there is none.

        Paid add-ons are bought on the ticket's page.
        """
        pages = self._pages
        event = view.event
        await pages.load_event_branding(request, event)
        spec = pages.translated(request, event).spec
        fmt = pages.formatter(request)
        pass_terms = pass_terms_of(access.cached_event.event.spec, access.registration)[0]
        # The terms name the ticket type of a visit. Use its current price step, such as early bird.
        (type_key,) = ticket_types_at(view, [pass_terms.visit_ticket_type])
        hidden_fields = {"key": pages.new_idempotency_key(), "event": event.id, "s0.category": type_key}
        # `full_minor` is the price before discounts.
        free_addons = [
            addon
            for addon in TicketTypeViewBuilder(spec, fmt.language, fmt.now_ms, view.pools).views()
            if addon.fits(type_key) and addon.offer in ON_SALE and not addon.full_minor
        ]
        picker = SlotPicker(view, fmt, may_wait=False)
        seat_map = None
        entry_times = picker.entry_groups([type_key], values.values())
        appointments = picker.addon_groups("s0.t.", type_key, free_addons, values.values())
        if spec.choose_seats and spec.hall:
            occupancy = await self._availability.occupancy(event)
            seat_map = checkout_map(spec, occupancy, values | hidden_fields, fmt.language, reservation=None)
        if not (entry_times or appointments or seat_map):
            return None
        return pages.render_form(
            request,
            "visit.html",
            {},
            problem,
            link=access.link,
            when=with_zone(fmt.day(spec.starts_ms(), spec.time_zone, weekday=True), spec, fmt),
            sent=hidden_fields,
            entries=entry_times,
            appointments=appointments,
            seat_map=seat_map,
            redrawing={},  # the seat map's redraw button needs no extra HTML attributes
        )
