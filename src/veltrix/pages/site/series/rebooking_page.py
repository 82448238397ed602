"""The sections and forms of a registration's page for moving to another date, and for claiming a refund.

Each date (occurrence) of a series is an event of its own. If the series allows it, a buyer can rebook from
Monday to Friday, which replaces Monday's registration with a new one. If the organizer has cancelled Monday,
the buyer can claim the money back instead.
"""

from __future__ import annotations

from typing import Any, Final

from msgspec import UNSET

from veltrix.domain.commands import ReturnMoney
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import EventStatus
from veltrix.domain.money.returns import used_items
from veltrix.domain.orders.registration import ACTIVE, Registration
from veltrix.domain.slots.schedule import scheduled_for
from veltrix.domain.statement import if_decided, statement_of
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.booked_occurrences import BookingLookup, is_same_person
from veltrix.features.series.rebooking.offers import Rebookings
from veltrix.features.series.rebooking.replacement import due_again_minor
from veltrix.formats.texts import texts
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.registration.refund_status import RefundStatus
from veltrix.pages.site.registration.registration_page import RegistrationRenderer
from veltrix.pages.site.series.date_choice import date_choice
from veltrix.ports.vault import Vault

_ORDER_PAGE_DATES_SEARCHED: Final = 60
"""How many occurrences the order page searches for free seats. The rebooking dialog searches all of them."""


class RebookingSections:
    """The parts of the registration's page that offer another occurrence, or a refund."""

    def __init__(
        self,
        vault: Vault,
        signer: Signer,
        event_cache: EventCache,
        pages: Pages,
        rebookings: Rebookings,
        refunds: RefundStatus,
        bookings: BookingLookup,
    ) -> None:
        self._vault = vault
        self._bookings = bookings
        self._signer = signer
        self._event_cache = event_cache
        self._pages = pages
        self._rebookings = rebookings
        self._refunds = refunds

    async def rebooking_section(
        self, request: HttpRequest, access: RegistrationAccess
    ) -> dict[str, Any] | None:
        """Return the template data for rebooking, or None if there is nothing to show.

        - `dates`: the first alternative occurrence, if any.
        - `instead`: the start and link of the replacement, if the order was already rebooked.
        - `why`: the reason why rebooking is impossible.
        - `choice`: the `DateChoice`, only for the dialog.
        - `has_paid`: whether there is a payment that moves to the new date.
        - `same_refunds`: whether the refund deadlines stay, instead of moving with the date.
        """
        # `access.ticket_number` is set for a link to a single ticket, which may not rebook the whole order.
        if access.ticket_number is not None or access.cached_event.event.spec.series is None:
            return None
        if replacement := await self._replacement(request, access):
            return {"dates": [], "instead": replacement, "why": ""}
        if reason := await self._refusal_reason(request, access):
            return {"dates": [], "instead": None, "why": reason, "series": ""}
        is_dialog = request.scope["path"].rstrip("/").endswith("/date")
        searched = None if is_dialog else _ORDER_PAGE_DATES_SEARCHED
        alternatives = await self._rebookings.alternatives(
            access.registration, access.cached_event.event, limit=1, searched=searched
        )
        language = self._pages.language(request)
        event = access.cached_event.event
        series_path = "" if event.spec.series is None else f"/e/{event.organizer}/{event.spec.series.id}"
        if alternatives is None:  # it cannot be rebooked; an empty list means that no date has room
            is_cancelled = event.status is EventStatus.CANCELLED and access.registration.status in ACTIVE
            # For a cancelled occurrence, the cancellation mail promised information on this page.
            # `is_date` is false for the event that sells the series' passes.
            if not (is_cancelled and event.spec.is_date):
                return None
            # Rebooking may be allowed although no date is available yet, as in a course.
            allowed_series = await self._rebookings.series_if_allowed(access.registration, event)
            reason = "" if allowed_series else texts(language, "pages")["date_not"]
            return {"dates": [], "instead": None, "why": reason, "series": series_path}
        fmt = self._pages.formatter(request)
        choice = None
        if alternatives and is_dialog:
            choice = await date_choice(self._rebookings, request, access, alternatives[0], fmt)
        due_minor = due_again_minor(event, access.registration)  # refunded money must be paid again
        due = fmt.money(due_minor, access.registration.currency) if due_minor else ""
        refunds_from_ms = await self._rebookings.replacements.refunds_from_ms(
            access.registration, access.cached_event.event
        )
        return {
            "dates": alternatives,
            "instead": None,
            "why": "",
            "due": due,
            "has_paid": statement_of(event, access.registration).paid_minor > 0,
            "choice": choice,
            "same_refunds": refunds_from_ms is not None,
            "series": series_path,
        }

    async def _refusal_reason(self, request: HttpRequest, access: RegistrationAccess) -> str:
        """Return why an order made in test mode or with a pass cannot be rebooked, if others could be.

        Otherwise return "".
        """
        registration = access.registration
        words = texts(self._pages.language(request), "pages")
        uses_pass = registration.visit is not UNSET
        if not (registration.is_test_mode or uses_pass):
            return ""
        if not await self._rebookings.series_if_allowed(registration, access.cached_event.event):
            return ""
        if not uses_pass:
            return str(words["date_test_mode"])
        if not await self._bookings.holds_pass(registration):
            return str(words["date_not"])
        is_cancelled = access.cached_event.event.status is EventStatus.CANCELLED
        return str(words["date_on_pass" if is_cancelled else "date_by_pass"])

    async def _replacement(self, request: HttpRequest, access: RegistrationAccess) -> tuple[str, str] | None:
        """The start time and link of the registration that replaced this one."""
        replacement = await self._rebookings.find_replacement(
            access.cached_event.event.organizer, access.registration
        )
        if replacement is None or not await is_same_person(self._vault, access.registration, replacement):
            return None
        spec = scheduled_for(replacement, (await self._event_cache.find(replacement.event)).event.spec)
        when = self._pages.formatter(request).when(spec.starts_ms(), spec.time_zone)
        return when, self._signer.link(replacement.id, replacement.holder)

    async def refund_section(self, request: HttpRequest, access: RegistrationAccess) -> str:
        """The formatted refund that can be claimed for a cancelled occurrence; empty if there is none."""
        refund_minor = await self.claimable_refund_minor(access)
        return (
            self._pages.formatter(request).money(refund_minor, access.registration.currency)
            if refund_minor
            else ""
        )

    async def claimable_refund_minor(self, access: RegistrationAccess) -> int:
        """The refund that can be claimed for a cancelled occurrence. Zero where the organizer decides: for
        donations, for tickets that were used or already cancelled, and after a chargeback."""
        registration = access.registration
        event = access.cached_event.event
        if (
            access.ticket_number is not None
            or event.status is not EventStatus.CANCELLED
            or not event.spec.is_date
        ):
            return 0
        statement = statement_of(event, registration)
        if used_items(registration) or registration.status not in ACTIVE or statement.undecided_minor:
            return 0
        if await self._refunds.chargebacks(access):
            return 0
        # Simulate the organizer's decision to refund, and return how much more would then be owed.
        refunded = if_decided(event, registration, percent=_claimed_percent(registration))
        return statement_of(event, refunded).owed_minor - statement.owed_minor


def _claimed_percent(registration: Registration) -> int:
    """Return the `percent` of the refund decision, where 0 means that no percentage is given.

    A decision without a percentage refunds everything, including donations. A percentage applies only to the
    tickets, so an order with donations gets 100.
    """
    return 100 if registration.donations() else 0


class RebookingPages:
    def __init__(
        self,
        signer: Signer,
        system_commands: SystemCommands,
        pages: Pages,
        registration_pages: RegistrationRenderer,
        rebookings: Rebookings,
        sections: RebookingSections,
    ) -> None:
        self._signer = signer
        self._system_commands = system_commands
        self._pages = pages
        self._registration_pages = registration_pages
        self._rebookings = rebookings
        self._sections = sections

    @html_page("POST", "/r/{link}/money-back", "moneyBackForm", Audience.CONTACT)
    async def claim_refund(self, request: HttpRequest) -> HttpResponse:
        """Refund a cancelled occurrence, as if the organizer had decided to."""
        _, access = await self._pages.read_registration_form(request)
        registration = access.registration
        query = ""
        if await self._sections.claimable_refund_minor(access):
            command = ReturnMoney(registration.id, percent=_claimed_percent(registration) or UNSET)
            # The command's id derives from this name, so a double click submits the same command.
            request_name = f"{registration.id}/{registration.version}"
            if (
                await self._system_commands.submit_named(
                    access.cached_event, command, "money back", request_name
                )
                is None
            ):
                query = "&done=pending"  # the command is not decided yet
        return self._pages.redirect(request, f"/r/{access.link}", query)

    @html_page("POST", "/r/{link}/date", "dateForm", Audience.CONTACT, "date_taken")
    async def rebook(self, request: HttpRequest) -> HttpResponse:
        """Rebook to the chosen occurrence, and redirect to the new registration."""
        values, access = await self._pages.read_registration_form(request)
        if access.ticket_number is not None:
            raise Problem("organizers_only")
        try:
            new_registration = await self._rebookings.rebook(
                access.registration,
                access.cached_event.event,
                values.get("date", ""),
                by_link=True,
                request=request,
                slot=values.get("slot", ""),
            )
        except Problem as problem:
            return await self._registration_pages.page(request, access, problem=problem)
        # Do not reveal the new registration's secret link if somebody else holds it by now.
        if not await self._rebookings.has_same_holder(access.registration, new_registration):
            return self._pages.redirect(request, f"/r/{access.link}")
        link = self._signer.link(new_registration.id, new_registration.holder)
        return self._pages.redirect(request, f"/r/{link}", "&done=date")

    @html_page("GET", "/r/{link}/money-back", "moneyBackPage", Audience.EVERYBODY)
    async def redirect_to_registration(self, request: HttpRequest) -> HttpResponse:
        """A form's URL was opened with GET: redirect to the registration."""
        return self._pages.redirect(request, f"/r/{request.params['link']}")
