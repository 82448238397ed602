"""API operations for rebooking: list the occurrences of a series that a registration can move to, and move
it.

The API calls these occurrences "other dates". `access` is the caller's authorized access to the
registration. `access.link` is the ticket holder's secret link, or None if staff make the request.
"""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain.identifiers import EVENT
from veltrix.domain.orders.registration import Registration
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.series.rebooking.offers import Rebookings
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import PUBLIC, REGISTRATION_READ_ERRORS, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.access import Scope

_EXAMPLE_EVENT_ID = EVENT + "1" * 32


class OtherDateIn(msgspec.Struct, forbid_unknown_fields=True):
    """The date to rebook to."""

    event: Annotated[str, Meta(max_length=64, examples=[_EXAMPLE_EVENT_ID])]
    slot: Annotated[str, Meta(min_length=1, max_length=64)] | UnsetType = UNSET  # the time slot on that date


class OtherDateOut(msgspec.Struct):
    """A date with room for all tickets of a registration. The tickets keep their prices."""

    event: str
    starts_at: str
    free: int  # the number of free seats


class NewDateOut(msgspec.Struct):
    """The registration for the new date. `link` is null once it is transferred."""

    registration: str
    event: str
    link: str | None
    url: str | None


class OtherDatesOut(msgspec.Struct):
    """The next dates available for rebooking; empty if the registration cannot be rebooked now."""

    items: list[OtherDateOut]
    instead: NewDateOut | None  # the registration that replaced this one, if it was already rebooked
    next_cursor: str | None = None


class RebookingOperations:
    def __init__(
        self,
        links: Links,
        rebookings: Rebookings,
    ) -> None:
        self._links = links
        self._rebookings = rebookings

    @Operation(
        "GET",
        "/v1/registrations/{ref}/other-dates",
        "listOtherDates",
        "List the dates available for rebooking",
        PUBLIC,
        scope=Scope.READ,
        open_to=Audience.CONTACT,
        returns="The dates, the earliest first",
        problems=REGISTRATION_READ_ERRORS,
    )
    async def list_alternatives(self, request: HttpRequest, access: RegistrationAccess) -> OtherDatesOut:
        registration = access.registration
        event = access.cached_event.event
        by_staff = access.link is None
        alternatives = await self._rebookings.alternatives(registration, event, by_staff=by_staff) or []
        items = [
            OtherDateOut(view.event.id, view.event.spec.starts_local, view.places.left)
            for view in alternatives
            if _caller_sees(request, view.event.id)
        ]
        replacement = await self._rebookings.find_replacement(event.organizer, registration)
        instead = None
        if replacement is not None and _caller_sees(request, replacement.event):
            instead = await self._build_response(access, replacement)
        return OtherDatesOut(items, instead)

    @Operation(
        "POST",
        "/v1/registrations/{ref}/other-dates",
        "takeOtherDate",
        "Rebook to another date of the series",
        PUBLIC,
        "Creates a registration for the new date and moves the payments to it. A retry returns the same "
        "registration. The series' `changeable_until` does not apply to organizers.",
        scope=Scope.WRITE,
        replay="rebook",
        open_to=Audience.CONTACT,
        example={"event": _EXAMPLE_EVENT_ID},
        returns="The new registration",
        problems=(
            *REGISTRATION_READ_ERRORS,
            "date_taken",
            "refund_in_file",
            "person_erased",
            "overloaded",
            "mailbox_unpaid",
            "network_unpaid",
        ),
    )
    async def rebook(self, request: HttpRequest, body: OtherDateIn, access: RegistrationAccess) -> NewDateOut:
        registration = access.registration
        event = access.cached_event.event
        if not _caller_sees(request, body.event):
            # An event that the caller may not see is reported as unavailable.
            raise Problem("date_taken")
        replacement = await self._rebookings.rebook(
            registration,
            event,
            body.event,
            by_link=access.link is not None,
            request=request,
            slot=body.slot or "",
        )
        return await self._build_response(access, replacement)

    async def _build_response(self, access: RegistrationAccess, replacement: Registration) -> NewDateOut:
        if not await self._rebookings.has_same_holder(access.registration, replacement):
            return NewDateOut(replacement.id, replacement.event, link=None, url=None)
        link = self._links.signer.link(replacement.id, replacement.holder)
        return NewDateOut(replacement.id, replacement.event, link, self._links.page(link))


def _caller_sees(request: HttpRequest, event: str) -> bool:
    """Whether the caller may see an event: a member's access can be limited to some events."""
    return request.key is None or request.key.can_access_event(event)
