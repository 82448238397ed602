"""The organizer's check-in tab of an event.

The organizer creates a link here and sends it to door staff ("helpers"). Each phone that opens the link
becomes a door device, which can scan tickets. The tab also edits the check-in lists, which define which
tickets are admitted, when and how often, such as "Lunch: VIP tickets, once, from 12:00".

The signed-in member of the organizer's team (`visitor`) can also check a ticket in by typing its code.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from datetime import timedelta
from typing import Any, Final

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec
from veltrix.domain.events.times import is_reached
from veltrix.domain.outcomes import Refusal
from veltrix.domain.slots.timetable import Slot, find_slot
from veltrix.features.door.access import DoorLinkOut, DoorsOut
from veltrix.features.door.sale_schemas import DoorSummaryOut
from veltrix.features.series.schemas import SeriesOut, recurrence_of
from veltrix.formats.formatting.formats import local_day
from veltrix.formats.formatting.number_parsing import parse_count
from veltrix.formats.formatting.qr_codes import qr_code
from veltrix.formats.formatting.slot_labels import slot_label
from veltrix.formats.formatting.time_parsing import typed_instant
from veltrix.formats.formatting.venues import online_ticket_keys
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.schemas.events import CheckInListOut, EventOut
from veltrix.foundation.schemas.recurrence import is_finite
from veltrix.foundation.schemas.registration_responses import CheckedIn
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import ask_confirmation, count_recipients, has_confirmed
from veltrix.pages.console.common.event_days import split_into_days
from veltrix.pages.console.common.events import read_event, text_of, ticket_type_titles
from veltrix.pages.console.common.forms import slugify, unique_key
from veltrix.pages.console.common.pages import (
    ConsolePages,
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.common.ticket_types import is_over, ticket_types
from veltrix.pages.console.door.class_list import past_scan_time
from veltrix.pages.console.door.devices import Devices
from veltrix.pages.console.door.helper_page import HelperPages
from veltrix.pages.console.door.scans import RESULT_BY_PROBLEM_CODE, scan_result
from veltrix.ports.access import Scope
from veltrix.ports.errors import PortError

_MEMBER_DEVICE_LIFETIME_MS: Final = 18 * 3_600_000
_DIALOG_TEMPLATES: Final = {"link": "new_door_link.html", "lists": "new_check_in_list.html"}
"""The template of each dialog, by the value of `show` or `action`."""
_LIST_FIELDS: Final = {
    "opens_at": "opens",
    "closes_at": "closes",
    "times": "times",
    "expires_at": "expires_at",
}
"""The form field that shows the errors of each API field of a check-in list or link."""


class DoorPages(PageGroup):
    def __init__(
        self, console: ConsolePages, event_cache: EventCache, devices: Devices, helpers: HelperPages
    ) -> None:
        super().__init__(console)
        self._event_cache = event_cache
        self._devices = devices
        self._helpers = helpers

    @console_page("GET", "/events/{event}/door", "door", Scope.CHECK_IN)
    async def page(self, visitor: Visitor) -> HttpResponse:
        """Show the tab, or the dialog or helper link named by the `show` parameter."""
        event = await read_event(visitor)
        dialog = visitor.query.get("show", "")
        if dialog == "ticket":
            day = (await self._event_cache.latest(event.id)).event.spec.current_day(visitor.fmt.now_ms)
            unclosed_list_keys = (
                check_in_list.key
                for check_in_list in event.check_in_lists
                if not is_over(check_in_list.closes_at, visitor.fmt.now_ms)
            )
            # Preselect the current day's list, or else the first list that has not closed.
            fields = {"list": day.key if day else next(unclosed_list_keys, "")}
            return _render(visitor, "check_ticket.html", event, ticket=None, fields=fields)
        if dialog == "takings":  # the money that each device has collected
            summary = await visitor.api.read(DoorSummaryOut, f"/v1/events/{event.id}/door-summary")
            names = {
                device: await self._devices.access.device_name(visitor.member.organizer, device)
                for device in {total.device for total in summary.totals}
            }
            return _render(visitor, "door_takings.html", event, summary=summary, names=names)
        if dialog in _DIALOG_TEMPLATES:
            visitor.require(Scope.WRITE)
            return _render(
                visitor,
                _DIALOG_TEMPLATES[dialog],
                event,
                fields={
                    "times": "1",
                    "all_dates": visitor.query.get("all_dates", ""),
                    "expires_at": await _suggested_last_day(visitor, event),
                },
            )
        # Any other value of `show` may be the id of a helper link.
        return await self._page(visitor, event, link=dialog)

    @console_page("GET", "/series/{series}/door", "seriesDoor", Scope.WRITE)
    async def series_page(self, visitor: Visitor) -> HttpResponse:
        """Show the check-in tab of a series' next occurrence.

        Links created there are valid for all occurrences.
        """
        whole_series = await visitor.enter_series()
        if not whole_series.next_event:
            return visitor.redirect(whole_series.path)
        return await self._page(
            visitor, await visitor.api.read(EventOut, f"/v1/events/{whole_series.next_event}")
        )

    @console_form("/events/{event}/door", "checkTicket", Scope.CHECK_IN)
    async def check(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Check a ticket in, or undo its check-in. Resubmitting the form has no further effect."""
        event = await read_event(visitor)
        if not self.console.can_save():
            return _read_only_page(visitor, event)
        scan: dict[str, object] = {
            "ticket": fields.get("ticket", "").strip(),
            "undo": bool(fields.get("undo")),
        }
        scan["scan_id"] = fields.get("key") or visitor.new_key()
        if fields.get("list"):
            scan["list"] = fields["list"]
        spec = (await self._event_cache.latest(event.id)).event.spec
        if (day := spec.day(fields.get("list"))) and visitor.api.may(
            Scope.WRITE
        ):  # the office enters past days
            scan["scanned_at"] = past_scan_time(spec, day, visitor.fmt.now_ms)
        try:
            ticket = await visitor.api.call(CheckedIn, "POST", f"/v1/events/{event.id}/check-ins", scan)
        except Problem as problem:
            if scan_result(problem) == "lost":
                words = visitor.text["doors"]["refused"]["lost"]
                faults = {"ticket": f"{words['title']}. {words['text']}"}
                return _render(visitor, "check_ticket.html", event, ticket=None, fields=fields, faults=faults)
            # Every refusal that means a cancelled ticket gets the same message.
            shown_problem = (
                Problem(Refusal.UNKNOWN_TICKET) if scan_result(problem) == "cancelled" else problem
            )
            faults = {"ticket": " ".join(visitor.faults(shown_problem).values())}
            # `members` holds the additional JSON fields of the error response.
            if first_check_in := problem.members.get("checked_in"):
                when = visitor.fmt.ago(first_check_in.time, event.time_zone, with_time=True)
                faults["ticket"] = visitor.text["door"]["used"].format(time=when)
            if valid_day_keys := problem.members.get("valid_days"):
                days = (
                    visitor.fmt.day(
                        event.actual(day.planned_start), event.time_zone, weekday=True, short=True
                    )
                    for day in event.days
                    if day.key in valid_day_keys
                )
                faults["ticket"] = visitor.text["door"]["wrong_day"].format(days=", ".join(days))
            return _render(
                visitor, "check_ticket.html", event, shown_problem, ticket=None, fields=fields, faults=faults
            )
        slots = _slots_at_door(spec, ticket, fields.get("list", ""))
        return _render(
            visitor,
            "check_ticket.html",
            event,
            ticket=ticket,
            fields=fields,
            slots=[slot_label(spec, slot, visitor.fmt) for slot in slots],
            warning=_warnings(visitor, spec, ticket, slots),
        )

    @console_form("/events/{event}/door/here", "openDoor", Scope.DOOR)
    async def open_on_this_device(self, visitor: Visitor, _fields: Fields) -> HttpResponse:
        """Open the check-in page on this device, under the member's name, until they sign out."""
        event = await read_event(visitor)
        try:
            return await self._open_check_in(visitor, event)
        except PortError:
            if self.console.can_save():  # a brief outage
                raise
            return _read_only_page(visitor, event)

    async def _open_check_in(self, visitor: Visitor, event: EventOut) -> HttpResponse:
        helper = await self._devices.find_helper(visitor.request, event.id)
        if helper is not None:
            await self._devices.access.bind_to_session(helper.device, visitor.visit.session)
            return visitor.redirect(f"/door/{event.id}")
        cached_event = await self._event_cache.find(event.id)
        name = self.console.sign_ins.profile(visitor.member).name or visitor.member.organizer
        until_ms = self.console.clock.now_ms() + _MEMBER_DEVICE_LIFETIME_MS
        user_agent = visitor.request.headers.get(b"user-agent", b"").decode("latin-1")
        secret = await self._devices.access.create_device(
            cached_event, name, user_agent, until_ms, lists=[], session=visitor.visit.session
        )
        return self._helpers.redirect_to_check_in(event.id, secret, until_ms)

    @console_form("/events/{event}/doors", "manageDoors", Scope.WRITE)
    async def manage(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Create or revoke a helper link, revoke a device, split the event into days, or edit the check-in
        lists.
        """
        event = await read_event(visitor)
        path = f"/v1/events/{event.id}"
        action = fields.get("action", "")
        try:
            if action == "link":
                lists = [key for key in _list_titles(visitor, event) if fields.get(f"list.{key}")]
                permissions = {
                    name: bool(fields.get(name)) for name in ("all_dates", "may_sell", "may_refund")
                }
                body = {"label": fields.get("label", ""), "lists": lists, **permissions}
                if permissions["all_dates"] and (last_day := fields.get("expires_at")):
                    body["expires_at"] = typed_instant(last_day, event.time_zone, end_of_day=True)
                key = fields.get("key", "")
                link = await visitor.api.call(DoorLinkOut, "POST", f"{path}/doors", body, key=key)
                return _render(
                    visitor, "door_link.html", event, link=link, qr=qr_code(link.url), changed=True
                )
            if action == "end":  # revoke a link or a device
                await visitor.api.delete(f"{path}/doors/{fields.get('door', '')}")
            elif action == "days":
                recipient_count = await count_recipients(visitor, event)
                if recipient_count and not has_confirmed(fields):
                    return ask_confirmation(
                        visitor,
                        event,
                        fields,
                        "move_event",
                        recipient_count,
                        back_url=f"/console/events/{event.id}/door",
                    )
                await visitor.api.patch(
                    path, {"days": event.days or _suggested_days(event)}, version=event.version
                )
            else:
                check_in_lists = _changed_lists(event, fields, visitor.text["doors"]["entrance"])
                await visitor.api.patch(path, {"check_in_lists": check_in_lists}, version=event.version)
        except Problem as problem:
            # These actions have no dialog in which to show the error.
            if action not in _DIALOG_TEMPLATES or fields.get("remove"):
                return await self._page(visitor, event, problem)
            default_field = "label" if action == "link" else "title"
            faults = {
                _LIST_FIELDS.get(pointer.rpartition("/")[2], default_field): text
                for pointer, text in visitor.faults(problem).items()
            }
            return _render(visitor, _DIALOG_TEMPLATES[action], event, problem, fields=fields, faults=faults)
        return visitor.redirect(f"/console/events/{event.id}/door", "saved")

    async def _page(
        self, visitor: Visitor, event: EventOut, problem: Problem | None = None, link: str = ""
    ) -> HttpResponse:
        """Render the tab or, if `link` is the id of a helper link, that link's QR code."""
        doors = DoorsOut([], [], [])
        if visitor.api.may(Scope.WRITE):
            doors = await visitor.api.read(DoorsOut, f"/v1/events/{event.id}/doors")
        if shown_link := next((candidate for candidate in doors.links if candidate.id == link), None):
            return _render(visitor, "door_link.html", event, link=shown_link, qr=qr_code(shown_link.url))
        return _render(
            visitor,
            "door.html",
            event,
            problem,
            doors=doors,
            reasons=RESULT_BY_PROBLEM_CODE,
            rules={
                check_in_list.key: " · ".join(_describe_list_rules(visitor, event, check_in_list))
                for check_in_list in event.check_in_lists
            },
            offers_days=bool(_suggested_days(event)),
            secure=_can_scan(self.console.settings.current.base_url),
        )


def _read_only_page(visitor: Visitor, event: EventOut) -> HttpResponse:
    """Render the page that explains how to admit people while nothing can be saved, as on a full disk."""
    response = _render(visitor, "door_read_only.html", event, may_print=visitor.api.may(Scope.READ))
    response.status = 503
    return response


def _render(
    visitor: Visitor, template: str, event: EventOut, problem: Problem | None = None, **values: Any
) -> HttpResponse:
    return visitor.page(
        template,
        problem,
        event=event,
        back=f"/console/events/{event.id}/door",
        titles=ticket_type_titles(visitor, event),
        ticket_types=ticket_types(event),
        lists=_list_titles(visitor, event),
        **values,
    )


def _slots_at_door(spec: EventSpec, ticket: CheckedIn, list_key: str) -> list[Slot]:
    """Return the ticket's booked time slots that matter at this check-in list.

    A `row` is a sequence of slots, such as hourly guided tours. At the tours' own list, which has the row's
    key, the booked tour matters. Elsewhere, the entry times booked with the ticket type itself matter.
    """
    slots = [slot for key in ticket.slots or () if (slot := find_slot(spec, key))]
    slots_of_list = [slot for slot in slots if slot.row.key == list_key]
    return slots_of_list or [slot for slot in slots if ticket.ticket_type in slot.row.ticket_types]


def _warnings(visitor: Visitor, spec: EventSpec, ticket: CheckedIn, slots: list[Slot]) -> str:
    """Return what the person at the door should know about a ticket that was checked in."""
    is_online = ticket.ticket_type in online_ticket_keys(spec)
    warnings = (
        visitor.text["doors"]["online_ticket"] if is_online else "",
        _time_warning(visitor, slots),
        _answer_warning(visitor, spec, ticket),
    )
    return " · ".join(filter(None, warnings))


def _answer_warning(visitor: Visitor, spec: EventSpec, ticket: CheckedIn) -> str:
    questions = (question for question in spec.form.questions if question.key in (ticket.unanswered or ()))
    labels = ", ".join(question.label.best(visitor.language) for question in questions)
    return str(visitor.text["doors"]["unanswered"].format(questions=labels)) if labels else ""


def _time_warning(visitor: Visitor, slots: list[Slot]) -> str:
    """Return a warning if the guest is early or late for their slots. Mirrors `offTime` in door.js."""
    now_ms = visitor.fmt.now_ms
    unfinished_slots = [slot for slot in slots if not is_reached(slot.ends_ms, now_ms)]
    is_on_time = any(is_reached(slot.starts_ms, now_ms + limits.SLOT_EARLY_MS) for slot in unfinished_slots)
    if not slots or is_on_time:
        return ""
    return str(visitor.text["doors"]["early" if unfinished_slots else "late"])


async def _suggested_last_day(visitor: Visitor, event: EventOut) -> str:
    """Suggest a year for a link to a series that has no end, and so no last date with which to expire."""
    today = local_day(visitor.fmt.now_ms, event.time_zone)
    # The margin leaves room for the rest of the last day, and for a clock change.
    last_day = today + timedelta(days=limits.DOOR_SERIES_LINK_DAYS_MAX - 2)
    if event.series and local_day(event.planned_start_ms(), event.time_zone) < last_day:
        with suppress(Problem):  # the member may have access only to this date
            series = await visitor.api.read(SeriesOut, f"/v1/series/{event.series}")
            return "" if is_finite(recurrence_of(series), series.time_zone) else last_day.isoformat()
    return ""


def _list_titles(visitor: Visitor, event: EventOut) -> dict[str, str]:
    """Return the titles of all check-in lists by key.

    Besides the organizer's own lists, there is one for each day of a multi-day event, and one for each
    programme item whose time slots are sold as an add-on.
    """
    fmt = visitor.fmt
    cancelled_day_keys = {day.key for day in event.days if day.cancelled}
    titles = {
        day.key: fmt.when(event.actual(day.planned_start), event.time_zone, short=True) for day in event.days
    }
    titles |= {
        check_in_list.key: text_of(check_in_list.title, visitor) for check_in_list in event.check_in_lists
    }
    addon_keys = {ticket_type.key for ticket_type in event.ticket_types if not ticket_type.is_for_people}
    for item in event.programme:
        if item.slots and item.slots.ticket_types[0] in addon_keys:
            titles[item.slots.key] = f"{text_of(item.title, visitor)} · {item.time}"
    return {key: title for key, title in titles.items() if key not in cancelled_day_keys}


def _suggested_days(event: EventOut) -> list[dict[str, str]]:
    """Suggest days for a multi-day event whose tickets would otherwise admit only once."""
    needs_no_suggestion = event.days or event.check_in_lists or event.series
    return [] if needs_no_suggestion else split_into_days(event.planned_start, event.planned_end)


def _can_scan(base_url: str) -> bool:
    """Whether browsers allow the camera and offline work at this address."""
    return base_url.startswith(("https://", "http://localhost", "http://127.0.0.1"))


def _describe_list_rules(visitor: Visitor, event: EventOut, check_in_list: CheckInListOut) -> Iterator[str]:
    """Yield descriptions of whom a list admits, how often and when."""
    words = visitor.text["door"]
    fmt = visitor.fmt
    zone = event.time_zone
    titles = ticket_type_titles(visitor, event) if check_in_list.ticket_types else {}
    yield ", ".join(dict.fromkeys(titles[key] for key in check_in_list.ticket_types)) or words["everybody"]
    yield words["often"].format(count=check_in_list.times) if check_in_list.times else words["any_times"]
    if check_in_list.opens_at:
        yield words["from"].format(time=fmt.when(check_in_list.opens_at, zone, short=True))
    if check_in_list.closes_at:
        yield fmt.deadline(check_in_list.closes_at, zone)


def _changed_lists(event: EventOut, fields: Fields, entrance_title: str) -> list[Any]:
    """Return the event's check-in lists after the removal or addition that the form requests.

    The implicit entrance exists only without lists and days, so the first list adds a list for the entrance.
    """
    lists = event.check_in_lists
    if removed := fields.get("remove"):
        return [check_in_list for check_in_list in lists if check_in_list.key != removed]
    title, times = fields.get("title", "").strip(), fields.get("times", "").strip()
    added = {
        "key": unique_key(
            slugify(title) or "list",
            {*(check_in_list.key for check_in_list in lists), *(day.key for day in event.days)},
        ),
        "title": title,
        "categories": [
            key
            for ticket_type in ticket_types(event)
            if fields.get(f"for.{ticket_type.key}")
            for key in ticket_type.keys
        ],
        "times": parse_count(times) if times else 1,
        "opens_at": typed_instant(fields.get("opens", ""), event.time_zone),
        "closes_at": typed_instant(fields.get("closes", ""), event.time_zone),
    }
    entrance_key = slugify(entrance_title)
    if lists or event.days or added["key"] == entrance_key:
        return [*lists, added]
    slot_row_keys = {item.slots.key for item in event.programme if item.slots}
    return [{"key": unique_key(entrance_key, slot_row_keys), "title": entrance_title}, added]
