"""The check-in tab of an event: links for helpers, their devices, check-in lists, and a field for codes."""

from __future__ import annotations

from typing import Any, Final

from veltrix.commands.event_cache import EventCache
from veltrix.console.common.events import event_of, titles_of
from veltrix.console.common.forms import new_key, short_name, unique
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.console.door.devices import Devices
from veltrix.console.door.helper_page import HelperPages
from veltrix.console.door.scans import RESULTS, ticket_of
from veltrix.console.setup.event_patches import instant_of
from veltrix.formatting.qr_codes import qr_code
from veltrix.ports.access import Scope
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse

_HERE_MS: Final = 18 * 3_600_000


class DoorPages:
    """Handlers of the check-in tab."""

    def __init__(
        self, console: ConsolePages, event_cache: EventCache, devices: Devices, helpers: HelperPages
    ) -> None:
        self._event_cache = event_cache
        self.console = console
        self._devices = devices
        self._helpers = helpers

    @console_page("GET", "/events/{event}/door", "door", Scope.CHECK_IN)
    @signed_in
    async def page(self, visitor: Visitor) -> HttpResponse:
        """Everything about checking in."""
        return await self._page(visitor)

    @console_page("POST", "/events/{event}/door", "checkTicket", Scope.CHECK_IN)
    @signed_in
    async def check(self, visitor: Visitor) -> HttpResponse:
        """Check a ticket in, or undo that. Sending the same form again is the same scan."""
        fields = await visitor.form()
        ticket = fields.get("ticket", "").strip()
        scan = {"ticket": ticket, "scan_id": fields.get("key", ""), "undo": bool(fields.get("undo"))}
        if fields.get("list"):
            scan["list"] = fields["list"]
        try:
            seat = await visitor.api.post(f"/v1/events/{visitor.call.params['event']}/check-ins", scan)
        except Problem as problem:
            return await self._page(visitor, problem)
        undone, key = bool(fields.get("undo")), fields.get("list", "")
        return await self._page(visitor, seat=ticket_of(seat), ticket=ticket, list=key, undone=undone)

    @console_page("POST", "/events/{event}/door/here", "openDoor", Scope.DOOR)
    @signed_in
    async def here(self, visitor: Visitor) -> HttpResponse:
        """Open the check-in page on this device, under the member's name, until they sign out."""
        await visitor.form()
        event = await event_of(visitor)
        known = await self._devices.helper(visitor.call, event["id"])
        if known is not None:
            await self._devices.access.bind_to_session(known.device, visitor.visit.session)
            return visitor.go(f"/door/{event['id']}")
        entry = await self._event_cache.find(event["id"])
        name = self.console.sign_ins.profile(visitor.member).name or visitor.member.organizer
        until_ms = self.console.clock.now_ms() + _HERE_MS
        browser = visitor.call.headers.get(b"user-agent", b"").decode("latin-1")
        secret = await self._devices.access.create_device(
            entry, name, browser, until_ms, [], session=visitor.visit.session
        )
        return self._helpers.opened(event["id"], secret, until_ms)

    @console_page("POST", "/events/{event}/doors", "manageDoors", Scope.WRITE)
    @signed_in
    async def manage(self, visitor: Visitor) -> HttpResponse:
        """Make or end a link, lock out a device, or change the check-in lists."""
        fields = await visitor.form()
        event = await event_of(visitor)
        path, action = f"/v1/events/{event['id']}", fields.get("action", "")
        try:
            if action == "link":
                lists = [each["key"] for each in event["check_in_lists"] if fields.get(f"list.{each['key']}")]
                await visitor.api.post(f"{path}/doors", {"label": fields.get("label", ""), "lists": lists})
            elif action == "end":
                await visitor.api.ask("DELETE", f"{path}/doors/{fields.get('door', '')}")
            else:
                changed = _changed_lists(event, fields)
                await visitor.api.patch(path, {"check_in_lists": changed}, version=event["version"])
        except Problem as problem:
            return await self._page(visitor, problem, fields=fields)
        return visitor.go(f"/console/events/{event['id']}/door", "saved")

    async def _page(self, visitor: Visitor, problem: Problem | None = None, **values: object) -> HttpResponse:
        event = await event_of(visitor)
        doors: dict[str, Any] = {"links": [], "devices": [], "conflicts": []}
        if visitor.api.may(Scope.WRITE):
            doors = await visitor.api.get(f"/v1/events/{event['id']}/doors")
        shown: dict[str, object] = {"seat": None, "undone": False, "ticket": "", "list": "", "fields": {}}
        shown["faults"] = [] if problem is None else list(visitor.faults(problem).values())
        shown["secure"] = _can_scan(self.console.settings.current.base_url)
        return visitor.page(
            "door.html", problem, event=event, key=new_key(visitor), doors=doors, qr=qr_code,
            titles=titles_of(visitor, event), reasons=RESULTS, **(shown | values),
        )  # fmt: skip


def _can_scan(base_url: str) -> bool:
    """Whether browsers allow the camera and offline work at this address."""
    return base_url.startswith(("https://", "http://localhost", "http://127.0.0.1"))


def _changed_lists(event: dict[str, Any], fields: Fields) -> list[dict[str, Any]]:
    """The event's check-in lists without the one to remove, or with the new one."""
    lists: list[dict[str, Any]] = event["check_in_lists"]
    removed = fields.get("remove")
    if removed:
        return [each for each in lists if each["key"] != removed]
    title, zone = fields.get("title", "").strip(), event["time_zone"]
    times = fields.get("times", "").strip()
    made = {
        "key": unique(short_name(title) or "list", {each["key"] for each in lists}),
        "title": title,
        "categories": [each["key"] for each in event["categories"] if fields.get(f"for.{each['key']}")],
        "times": int(times) if times.isdecimal() else 1,
        "opens_at": instant_of(fields, "opens", zone),
        "closes_at": instant_of(fields, "closes", zone),
    }
    return [*lists, made]
