"""The schedule on an order's page, and the dialog that adds a time slot or swaps a slot or an add-on.

A slot is a bookable time within an event. For example, ticket 7 has entry at 10:00, and its add-on 8 is a
workshop at 14:00. The dialog's query string says what to do: `seat=7` changes the entry time, `seat=8`
changes the workshop, and `add=7` adds another timed add-on to the ticket.

An `item` is a ticket or an add-on.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from msgspec import UNSET

from veltrix.domain.commands import ChooseAddOn, Move
from veltrix.domain.events.event import Event, EventSpec, EventStatus
from veltrix.domain.money.pricing import AppliedCode
from veltrix.domain.money.returns import judge_return
from veltrix.domain.orders.registration import SEATED, Registration, Ticket
from veltrix.domain.outcomes import Refusal
from veltrix.domain.rules.admission import ticket_code_at
from veltrix.domain.rules.lookup import active_addons, active_ticket
from veltrix.domain.slots.private import private_party
from veltrix.domain.slots.schedule import (
    addons_without_slot,
    closed_slots,
    has_begun_slot,
    is_attended,
    overlapping_slots,
)
from veltrix.domain.slots.timetable import clashing_slot, exclusive_slot_keys, find_slot, item_slots
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.formats.formatting.slot_labels import slot_place, slot_time, ticket_kind_label
from veltrix.formats.texts import texts
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.common.registration_view import RegistrationPageView, can_change
from veltrix.pages.site.common.slot_fields import WAITLIST_SUFFIX
from veltrix.pages.site.common.slot_picker import SlotGroup, SlotPicker
from veltrix.pages.site.common.ticket_types import (
    ON_SALE,
    TicketTypeAvailability,
    TicketTypeView,
    TicketTypeViewBuilder,
)
from veltrix.pages.site.registration.added_questions import AddedQuestions
from veltrix.ports.queries import EventView, PoolView, Queries


class ScheduleLine(NamedTuple):
    """A slot or add-on in a schedule.

    `dialog` is the query string of its change dialog, or "" if it is fixed.
    """

    title: str
    detail: str
    state: str
    dialog: str


class TicketSchedule(NamedTuple):
    """One ticket's schedule.

    `name` is empty for a single ticket. `dialog` is the query string to add a slot.
    """

    name: str
    lines: list[ScheduleLine]
    dialog: str


def order_schedule(
    access: RegistrationAccess, event: Event, view: RegistrationPageView, fmt: Formatter
) -> list[TicketSchedule]:
    """Return each ticket's schedule: its slots, and the add-ons that can be swapped.

    An entry time that several tickets share is listed once.
    """
    spec, order = event.spec, access.registration
    text = texts(fmt.language, "pages")
    # Add-ons with the same `group` are alternatives, such as menus, and can be swapped for each other.
    has_choices = spec.slot_rows or any(ticket_type.group for ticket_type in spec.ticket_types)
    if not has_choices or not can_change(order, event):
        return []
    items_by_number = {ticket.number: ticket for ticket in order.places(with_ended=True)}
    may_change = access.ticket_number is None  # a link to a single ticket cannot change the order

    def line(item: Ticket, state: str = "") -> ScheduleLine:
        slot = find_slot(spec, item.slot)
        is_used = item.checked_in_ms is not None or is_attended(spec, order, item)
        is_changeable = may_change and not is_used and not has_begun_slot(spec, [item], fmt.now_ms)
        # An inactive add-on cannot be changed, so its dialog adds a new slot to its ticket.
        dialog = f"add={item.addon.ticket}" if item.addon and not item.active else f"seat={item.number}"
        title = slot.title.best(fmt.language) if slot else ticket_kind_label(spec, item.kind, fmt)
        details = (slot_time(spec, slot, fmt), slot_place(slot, fmt.language)) if slot else ()
        if overlaps := overlapping_slots(spec, order, item):
            state = state or text["slots"]["overlaps"].format(other=overlaps[0].title.best(fmt.language))
        return ScheduleLine(title, " · ".join(filter(None, details)), state, dialog if is_changeable else "")

    tickets = [ticket for ticket in view.tickets if ticket.active and not ticket.is_donation]
    addons_in_full_slots = addons_without_slot(order)
    cancelled_slots = closed_slots(spec, order)
    # The entry times come first, without a name. In reverse order, the first ticket of each time is kept.
    ticket_by_entry_slot = {
        items_by_number[ticket.number].slot: items_by_number[ticket.number] for ticket in reversed(tickets)
    }
    schedules = [
        TicketSchedule("", [line(ticket) for ticket in ticket_by_entry_slot.values() if ticket.slot], "")
    ]
    for ticket in tickets:
        addons = [(items_by_number[addon.number], addon.state) for addon in ticket.addons]
        lines = [
            line(addon, state)
            for addon, state in addons
            if addon in addons_in_full_slots
            or addon.slot in cancelled_slots
            or (addon.active and (addon.slot or _alternative_addon_keys(spec, addon)))
        ]
        may_add = (
            may_change
            and event.status is EventStatus.OPEN
            and _has_time_for_addon(spec, order, items_by_number[ticket.number], fmt)
        )
        label = ticket.attendee or text["numbered_ticket"].format(number=ticket.place)
        name = label if len(tickets) > 1 else ""
        if not name:  # the order's only ticket has its entry time and its add-ons in one list
            lines = schedules.pop().lines + lines
        schedules.append(TicketSchedule(name, lines, f"add={ticket.number}" if may_add else ""))
    return [schedule for schedule in schedules if schedule.lines or schedule.dialog]


def _addons_on_sale(
    spec: EventSpec, ticket: Ticket, fmt: Formatter, pools: Sequence[PoolView] = ()
) -> list[TicketTypeView]:
    """The add-ons that are sold with this ticket now, even if they are full."""
    code = ticket_code_at(spec, ticket, fmt.now_ms)
    applied_code = AppliedCode(code, None) if code else None
    listed_states = (*ON_SALE, TicketTypeAvailability.FULL)
    views = TicketTypeViewBuilder(spec, fmt.language, fmt.now_ms, pools, applied=applied_code).views()
    return [addon for addon in views if addon.fits(ticket.ticket_type) and addon.offer in listed_states]


def _timed_addons(spec: EventSpec, ticket: Ticket, fmt: Formatter) -> list[TicketTypeView]:
    timed = spec.timed_ticket_types
    return [addon for addon in _addons_on_sale(spec, ticket, fmt) if addon.key in timed] if timed else []


def _has_time_for_addon(spec: EventSpec, order: Registration, ticket: Ticket, fmt: Formatter) -> bool:
    """Whether any slot of the ticket's add-ons fits beside the booked slots, even if it is full."""
    keys = {addon.key for addon in _timed_addons(spec, ticket, fmt)}
    booked = [slot for addon in active_addons(order, ticket.number) if (slot := find_slot(spec, addon.slot))]
    return any(
        clashing_slot(slot, booked) is None
        for item in spec.programme
        if item.slots and keys.intersection(item.slots.ticket_types)
        for slot in item_slots(spec, item)
    )


def _alternative_addon_keys(spec: EventSpec, ticket: Ticket) -> list[str]:
    """Return the keys of the other add-ons in this add-on's group."""
    own_type = spec.ticket_type(ticket.ticket_type)
    return [
        other.key
        for other in spec.ticket_types
        if own_type and own_type.group and other.group == own_type.group and other is not own_type
    ]


class SlotChoicePages:
    def __init__(
        self, queries: Queries, pages: Pages, registrations: RegistrationOperations, questions: AddedQuestions
    ) -> None:
        self._questions = questions
        self._queries = queries
        self._pages = pages
        self._registrations = registrations

    @html_page("GET", "/r/{link}/slots", "slotsPage", Audience.CONTACT)
    async def show(self, request: HttpRequest) -> HttpResponse:
        access = await self._registrations.resolve_for_page(request)
        return await self._render_dialog(request, access, lenient_query(request.scope))

    @html_page("POST", "/r/{link}/slots", "slotsForm", Audience.CONTACT)
    async def choose(self, request: HttpRequest) -> HttpResponse:
        values, access = await self._pages.read_registration_form(request)
        try:
            command = _build_command(access, values)
            if isinstance(command, Move):
                await self._registrations.member_moves.check_new_day(access, command)
            content = repr(sorted(values.items()))
            return await self._questions.submit(request, access, "slots", values, command, content)
        except Problem as problem:
            return await self._render_dialog(request, access, values, problem)

    async def _render_dialog(
        self,
        request: HttpRequest,
        access: RegistrationAccess,
        values: Mapping[str, str],
        problem: Problem | None = None,
    ) -> HttpResponse:
        order = access.registration
        pages = self._pages
        event_view = await self._queries.event(order.event)
        item = _requested_item(order, values)
        if event_view is None or item is None or not can_change(order, event_view.event):
            return pages.redirect(request, f"/r/{access.link}", "&all=1")
        await pages.load_branding(request, event_view.event.organizer, order.event)
        spec = pages.translated(request, event_view.event).spec
        fmt = pages.formatter(request)
        is_adding = "add" in values
        # The admission ticket: the item itself, or the ticket to which the add-on belongs.
        ticket = (active_ticket(order, item.addon.ticket) if item.addon else None) or item
        alternative_keys = [] if is_adding or item.slot else _alternative_addon_keys(spec, item)
        may_remove = (
            item.addon and not item.price_minor and judge_return(spec, order, item, fmt.now_ms).is_offered
        )
        return pages.page_with_problem(
            request,
            "order_slots.html",
            problem,
            link=access.link,
            sent={"key": pages.new_idempotency_key(), "add" if is_adding else "seat": item.number},
            current="" if is_adding else ticket_kind_label(spec, item.kind, fmt),
            price=fmt.money(item.price_minor, item.currency) if item.addon and item.price_minor else "",
            groups=_slot_groups(event_view, order, ticket, None if is_adding else item, fmt),
            extras=[
                addon
                for addon in _addons_on_sale(spec, ticket, fmt, event_view.pools)
                if addon.key in alternative_keys
            ],
            # The tickets that the visitor can select to move along. A private slot offers no such choice.
            party=[]
            if is_adding or private_party(spec, order, item)
            else [
                (member.number, order.place_of(member.number))
                for member in _tickets_in_same_slot(order, item)
            ],
            may_remove=may_remove,
            values={},
            errors={},
        )


def _requested_item(order: Registration, values: Mapping[str, str]) -> Ticket | None:
    """Return the active ticket or add-on whose number is in the field `add` or `seat`."""
    return active_ticket(order, whole_number(values.get("add", values.get("seat", ""))) or 0)


def _tickets_in_same_slot(order: Registration, item: Ticket) -> list[Ticket]:
    """Return the order's tickets that have the same entry time as `item` and are not checked in."""
    return [
        ticket
        for ticket in order.tickets()
        if item.slot and ticket.slot == item.slot and ticket.checked_in_ms is None
    ]


def _slot_groups(
    view: EventView, order: Registration, ticket: Ticket, changed_item: Ticket | None, fmt: Formatter
) -> list[SlotGroup]:
    """Return the slots on offer, starting with the group of the current slot.

    `changed_item` is the ticket or add-on whose slot changes, or None when a slot is added. If it already has
    a place in its slot, waitlists of full slots are not offered.
    """
    spec = view.event.spec
    has_place = changed_item is not None and changed_item.has_place and order.status in SEATED
    current_slots = [changed_item.slot] if changed_item and changed_item.slot else []
    if changed_item and not current_slots:
        return []
    # Leave out the item's own place and the order's exclusive slots, so that they do not appear full.
    taken = Counter(view.slots_taken) - Counter(current_slots if has_place else ())
    own_slot_keys = [own.slot for own in order.tickets()] if has_place else []
    for key in exclusive_slot_keys(spec).intersection(own_slot_keys):
        del taken[key]
    picker = SlotPicker(replace(view, slots_taken=taken), fmt, may_wait=not has_place)
    if changed_item is ticket:  # the entry time changes, and not the slot of an add-on
        return picker.entry_groups([ticket.ticket_type], current_slots)
    other_slots = (
        find_slot(spec, addon.slot)
        for addon in active_addons(order, ticket.number)
        if addon is not changed_item
    )
    groups = picker.addon_groups(
        "",
        ticket.ticket_type,
        _timed_addons(spec, ticket, fmt),
        current_slots,
        list(filter(None, other_slots)),
    )
    return sorted(groups, key=lambda group: not any(option.is_chosen for option in group.options))


def _build_command(access: RegistrationAccess, values: Mapping[str, str]) -> Move | ChooseAddOn:
    """Build the dialog's command: `ChooseAddOn` adds a slot, and `Move` changes a slot or an item's type."""
    order = access.registration
    spec = access.cached_event.event.spec
    item = _requested_item(order, values)
    slot = find_slot(spec, values.get("slot", "").removesuffix(WAITLIST_SUFFIX))
    if item is not None and values.get("category") in (
        item.ticket_type,
        *_alternative_addon_keys(spec, item),
    ):
        return Move(order.id, item.number, values["category"])
    if item is None or slot is None:
        raise Problem(Refusal.SLOT_NOT_OFFERED.value)
    # A slot belongs to a `row` of the programme, which names the add-on type that is sold for it.
    if "add" in values:
        return ChooseAddOn(order.id, item.number, slot.row.ticket_types[0], slot.key)
    if item.addon:
        return Move(order.id, item.number, slot.row.ticket_types[0], slot=slot.key)
    # The entry time changes. The checkboxes `with.<number>` select the tickets that move together.
    first, *others = [ticket for ticket in order.tickets() if values.get(f"with.{ticket.number}")] or [item]
    other_numbers = tuple(ticket.number for ticket in others) or UNSET
    return Move(order.id, first.number, first.ticket_type, slot=slot.key, together=other_numbers)
