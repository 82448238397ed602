"""Authenticates door devices, the phones of check-in staff ("helpers"), and calls the API on their behalf.

A phone becomes a door device by opening a link from the organizer. A link for a series is valid for all its
occurrences (`dates`), and the phone is registered as a separate device for each.
"""

from __future__ import annotations

import hashlib
import hmac
from dataclasses import dataclass
from typing import Final

from veltrix.domain import limits
from veltrix.features.door.access import DoorAccess, DoorDevice
from veltrix.features.series.records import Occurrence
from veltrix.formats.formatting.formatter import Formatter
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.records.store import Record
from veltrix.foundation.web.cookies import cookies_of
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.pages.console.common.api import MemberApi
from veltrix.pages.console.common.pages import ConsolePages
from veltrix.ports.members import Member, Role

ACCESS_LOST_HEADER: Final = (b"x-door", b"closed")
"""Response header telling the page that the device has lost access and must delete its ticket list."""


@dataclass(frozen=True, slots=True)
class Helper:
    """The context of an authenticated request from a door device."""

    cached_event: CachedEvent
    """The event at which the device checks people in."""
    device: Record[DoorDevice]
    secret: str
    """The device's secret, from its cookie."""
    api: MemberApi
    language: str

    @property
    def csrf(self) -> str:
        """The CSRF token for this device's requests."""
        return hashlib.blake2b(self.secret.encode(), digest_size=16, person=b"veltrix-door").hexdigest()

    def may_use(self, key: str | None) -> bool:
        """Whether the device may check people in on this list."""
        return not self.device.value.lists or key in self.device.value.lists


class Devices:
    """Identifies door devices by cookie. A phone has one cookie for each event."""

    def __init__(self, console: ConsolePages, event_cache: EventCache, access: DoorAccess) -> None:
        self._event_cache = event_cache
        self._console = console
        self.access = access

    def formatter(self, helper: Helper) -> Formatter:
        return Formatter(helper.language, self._console.clock.now_ms())

    async def find_helper(self, request: HttpRequest, event: str) -> Helper | None:
        """Return the request's helper, or None if the browser is not a door device of the event."""
        cached_event = await self._event_cache.find(event)
        secret = cookies_of(request.headers).get(_cookie_name(event), "")
        device = await self.access.authenticate_device(cached_event, secret)
        if device is None:
            return None
        organizer = cached_event.event.organizer
        created_ms = device.document.created_ms
        # The device calls the API as an unstored team member who may only work this event's door.
        member = Member(device.id, organizer, Role.DOOR, created_ms, events=(event,))
        api = MemberApi(self._console.router, member, request)
        return Helper(cached_event, device, secret, api, self._console.language(request))

    async def require_helper(self, request: HttpRequest) -> Helper:
        """Return the request's helper. Raises `Problem` if authentication or the CSRF check fails."""
        helper = await self.find_helper(request, request.params["event"])
        if helper is None:
            raise Problem("unauthorized", headers=[ACCESS_LOST_HEADER])
        if request.method == "POST":
            token = request.headers.get(b"x-door", b"")
            if not hmac.compare_digest(token, helper.csrf.encode()):
                raise Problem("form_expired")
        return helper

    async def dates(self, helper: Helper) -> list[Occurrence]:
        """Return the occurrences that the helper's link covers; empty unless it is for a series."""
        event = helper.cached_event.event
        series = event.spec.series.id if helper.device.value.of_series and event.spec.series else ""
        return await self.access.dates_of(event.organizer, series)

    async def helper_for_occurrence(self, request: HttpRequest, helper: Helper, event: str) -> Helper | None:
        """Return the helper's device for another occurrence, if this browser has opened it."""
        if _cookie_name(event) not in cookies_of(request.headers):
            return None
        other = await self.find_helper(request, event)
        return other if other and other.device.value.name == helper.device.value.name else None

    async def join_occurrence(self, request: HttpRequest, helper: Helper, event: str) -> tuple[bytes, bytes]:
        """Return the Set-Cookie header for another occurrence, registering the phone if necessary.

        Raises `Problem` if the helper's link does not cover that occurrence.
        """
        if existing := await self.helper_for_occurrence(request, helper, event):
            return self.cookie(event, existing.secret, existing.device.value.until_ms)
        device = helper.device.value
        cached_event = await self._event_cache.find(event)
        link = None
        if device.of_series:
            link = await self.access.links.get(cached_event.event.organizer, device.link)
        if link is None or not await self.access.find_link(cached_event, link.value.secret):
            raise Problem("unknown_event")
        user_agent = request.headers.get(b"user-agent", b"").decode("latin-1")
        secret = await self.access.join(cached_event, link, device.name, user_agent)
        return self.cookie(event, secret, device.until_ms)

    def read_only_api(self, helper: Helper, request: HttpRequest) -> MemberApi:
        """Return an API client with read access to the event. Callers must filter what reaches the device."""
        event = helper.cached_event.event
        member = Member(helper.device.id, event.organizer, Role.VIEWER, created_ms=0, events=(event.id,))
        return MemberApi(self._console.router, member, request)

    def cookie(self, event: str, secret: str, until_ms: int) -> tuple[bytes, bytes]:
        """Return the Set-Cookie header that stores a device's secret for an event."""
        # The cookie outlives the device's access, because rescheduling the event can extend that access.
        seconds = max(0, until_ms + limits.RESCHEDULE_UNATTENDED_MS - self._console.clock.now_ms()) // 1000
        secure = "; Secure" if self._console.settings.current.base_url.startswith("https://") else ""
        text = f"{_cookie_name(event)}={secret}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Lax{secure}"
        return b"set-cookie", text.encode()


def no_access_page(console: ConsolePages, request: HttpRequest) -> HttpResponse:
    """Render the page that explains how to get check-in access."""
    response = console.render(request, "door_join.html", link=None, title="", name="", faults={}, closed=True)
    response.status = 403
    response.headers.append(ACCESS_LOST_HEADER)
    return response


def _cookie_name(event: str) -> str:
    return "veltrix_door_" + event[-12:]
