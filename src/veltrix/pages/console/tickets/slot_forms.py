"""Converts the console's time slot dialogs into bodies for the API's PATCH request on an event.

A slot is a bookable time, and a row is the slots of one programme item. For example, the row
"Mathematics" at a parents' evening has twelve 10-minute slots from 17:00.

Each patch edits a copy (`body`) of three lists of the event: the `programme`, which holds the rows; the
ticket types with which slots are booked; and the `pools`, which are the capacities of those types. Pools are
resized with the slots, so that only the slots limit the sale.
"""

from __future__ import annotations

from collections.abc import Collection
from datetime import date
from typing import Any

import msgspec

from veltrix.domain import limits
from veltrix.domain.slots.timetable import MORNING
from veltrix.foundation.schemas.events import EventOut, SlotRowOut
from veltrix.foundation.web.problems import FieldFault, invalid_body
from veltrix.pages.console.common.forms import slugify, unique_key
from veltrix.pages.console.common.pages import Fields
from veltrix.pages.console.common.slot_rows import SlotRowView
from veltrix.pages.console.common.text_edits import edited_text
from veltrix.pages.console.common.ticket_types import currency_of, ticket_types, vat_rate, venue_pool
from veltrix.pages.console.tickets.form_values import Row as FormValues
from veltrix.pages.console.tickets.form_values import default_text
from veltrix.pages.console.tickets.hall_edits import parse_bounded_count
from veltrix.pages.console.tickets.patches import default_payment
from veltrix.pages.console.tickets.slot_times import RowTimes, require_number, row_times, time_fields

AS_ENTRY_TIME, AS_ADDON, SLOTS_ONLY = "entry", "extra", "only"
"""The ways to sell slots: as a ticket's entry time, as an add-on, or as the only thing to attend."""
_Body = dict[str, Any]


def row_fields(event: EventOut, view: SlotRowView) -> Fields:
    """Return the initial values of the dialog that edits a row. A ticked checkbox has the value "1"."""
    item, row, slots = view.item, view.settings, view.shown_slots
    day_offset = date.fromisoformat(slots[0].start_time[:10]) - date.fromisoformat(event.starts_at[:10])
    return {
        "title": default_text(item.title),
        "place": default_text(row.place),
        # The day's key in a multi-day event, or else its number, counted from 1.
        "day": row.day or str(item.day if row.weekdays else day_offset.days + 1),
        **time_fields(view),
        "exclusive": "1" if row.exclusive else "",
        "capacity": str(row.capacity),
        "min_people": str(row.min_people),
        "once": "1" if row.once else "",  # at most one slot of this row per ticket
        **{f"weekday.{number}": "1" for number in row.weekdays},
    }


def parse_row_titles(lines: str, used_keys: set[str]) -> list[tuple[str, str, str]]:
    """Parse lines such as `Mathematics, Room 12` into a unique key, a title and a location each.

    The new keys are added to `used_keys`. Raises `Problem`.
    """
    rows = []
    nonempty_lines = [text for line in lines.splitlines() if (text := line.strip(" \t,"))]
    if len(nonempty_lines) > limits.PROGRAMME_MAX:
        raise invalid_body(
            FieldFault(
                "/titles", "many_entries", {"count": len(nonempty_lines), "most": limits.PROGRAMME_MAX}
            )
        )
    for line in nonempty_lines:
        title, comma, location = line.replace("\t", ",").rpartition(",")
        title, location = (title.strip(), location.strip()) if comma else (location, "")
        # Leave four characters for a numeric suffix. The outer `slugify` drops a hyphen at the cut.
        key = unique_key(slugify(slugify(title)[: limits.SLOT_ROW_KEY_MAX_CHARS - 4]) or "slots", used_keys)
        used_keys.add(key)
        rows.append((key, title, location))
    return rows


def is_private(form: FormValues) -> bool:
    """Whether the form makes the slots exclusive, so that one order books a whole slot."""
    # The dialog hides the choice for add-ons, but still submits it.
    return bool(form.text("exclusive")) and form.text("kind") not in (AS_ADDON, SLOTS_ONLY)


def row_settings(form: FormValues, times: RowTimes) -> _Body:
    """Return a row's times and capacity, as fields of the API's `slots` object. Raises `Problem`."""
    capacity = parse_bounded_count("capacity", form.text("capacity"), limits.CAPACITY_MAX)
    settings = times.slot_fields | {"capacity": capacity}
    if not is_private(form):
        return settings
    largest_group = min(capacity, limits.TICKETS_PER_REGISTRATION_MAX)
    min_people = parse_bounded_count("min_people", form.text("min_people") or "1", largest_group)
    return settings | {"exclusive": True} | ({"min_people": min_people} if min_people > 1 else {})


def largest_party(body: _Body) -> int:
    """Return the order limit that lets one order fill any exclusive slot; 0 if there is none."""
    largest: int = max((row["capacity"] for row in _slot_rows(body) if row.get("exclusive")), default=0)
    return min(largest, limits.TICKETS_PER_REGISTRATION_MAX)


def add_rows_patch(event: EventOut, form: FormValues, addon_title: str) -> _Body:
    """Return a patch that adds a row of slots for each line of the field `titles`. Raises `Problem`."""
    used_keys = {item.slots.key for item in event.programme if item.slots}
    used_keys |= {entry.key for entry in event.check_in_lists} | {day.key for day in event.days}
    body = _editable_fields(event)
    rows = parse_row_titles(form.text("titles"), used_keys)
    if not rows:
        raise invalid_body(FieldFault("/titles", "missing"))
    type_keys = _ticket_type_keys(event, body, form, addon_title)
    times = row_times(event, form)
    for key, title, location in rows:
        item = {"title": None, "slots": {"key": key, "categories": type_keys, "place": None}}
        body["programme"].append(_fill_item(item, times, form, title, location))
    return _patch(event, body)


def change_row_patch(event: EventOut, form: FormValues, row: SlotRowOut, times: RowTimes) -> _Body:
    """Return the patch that applies the form to an existing row. Raises `Problem`."""
    body = _editable_fields(event)
    _fill_item(_programme_item(body, row), times, form, form.text("title"), form.text("place"))
    return _patch(event, body)


def close_slots_patch(event: EventOut, row: SlotRowOut, numbers: Collection[int]) -> _Body:
    """Return a patch that closes unbooked slots. A draft drops a fully closed row and its unused add-ons."""
    body = _editable_fields(event)
    item = _programme_item(body, row)
    closed = {*row.closed, *numbers}
    item["slots"]["closed"] = sorted(closed)
    if event.status == "draft" and len(closed) == row.count:
        body["programme"].remove(item)
        slot_type_keys = {key for other in _slot_rows(body) for key in other["categories"]}
        addon_keys = {
            ticket_type.key for ticket_type in event.ticket_types if ticket_type.addon_to is not None
        }
        unused_keys = (set(row.ticket_types) & addon_keys) - slot_type_keys
        body["categories"] = [
            type_body for type_body in body["categories"] if type_body["key"] not in unused_keys
        ]
        # An add-on's pool has the add-on's key. Remove the pool too, unless another ticket type uses it.
        unused_keys -= {pool for type_body in body["categories"] for pool in type_body["pools"]}
        body["pools"] = [pool for pool in body["pools"] if pool["key"] not in unused_keys]
        for type_body in body["categories"]:
            if type_body.get("days") == [] and not slot_type_keys:
                del type_body["days"]  # the ticket was valid only for slots, and none is left
    return _patch(event, body)


def _editable_fields(event: EventOut) -> _Body:
    parts = {"programme": event.programme, "categories": event.ticket_types, "pools": event.pools}
    return {name: msgspec.to_builtins(part) for name, part in parts.items()}


def _slot_rows(body: _Body) -> list[_Body]:
    return [item["slots"] for item in body["programme"] if "slots" in item]


def _programme_item(body: _Body, row: SlotRowOut) -> _Body:
    return next(item for item in body["programme"] if item.get("slots", {}).get("key") == row.key)


def _ticket_type_keys(event: EventOut, body: _Body, form: FormValues, addon_title: str) -> list[str]:
    """Return the keys of the ticket types with which the new rows are booked.

    An entry time belongs to the admission ticket itself. Any other slot is booked with an add-on, which is
    added to `body` if necessary.
    """
    admission_keys = {ticket_type.key for ticket_type in event.ticket_types if ticket_type.is_for_people}
    admission_types = [type_body for type_body in body["categories"] if type_body["key"] in admission_keys]
    if form.text("kind") == AS_ENTRY_TIME:
        chosen = [
            key
            for ticket_type in ticket_types(event)
            if form.text(f"for.{ticket_type.key}")
            for key in ticket_type.keys
        ]
        return chosen or [ticket_type["key"] for ticket_type in admission_types]
    for ticket_type in admission_types:
        if form.text("kind") == SLOTS_ONLY:
            # With an empty list of days, the ticket is valid only for its booked slots.
            ticket_type.setdefault("days", [])
    currency = currency_of(event)
    price = {"amount_minor": require_number(form.amount("price", currency), "price"), "currency": currency}
    slot_type_keys = {key for row in _slot_rows(body) for key in row["categories"]}
    for type_body in body["categories"]:
        # Rows with the same price share an add-on. `addon_to == []` means that it goes with any ticket type.
        if type_body["key"] in slot_type_keys and type_body["addon_to"] == [] and type_body["price"] == price:
            return [type_body["key"]]
    key = unique_key("slots", {entry["key"] for entry in (*body["categories"], *body["pools"])})
    # `_patch` sets the real capacity.
    body["pools"].append({"key": key, "capacity": 0})
    body["categories"].append(
        {
            "key": key,
            "title": edited_text(None, addon_title, form.language),
            "pools": [key],
            "addon_to": [],
            "price": price,
            "tax_percent": vat_rate(event),
        }
    )
    if price["amount_minor"] and event.payment is None:
        body |= default_payment(event)
    return [key]


def _fill_item(item: _Body, times: RowTimes, form: FormValues, title: str, location: str) -> _Body:
    if not title:
        raise invalid_body(FieldFault("/title", "missing"))
    item.pop("next_date", None)
    item |= times.item_fields | {"title": edited_text(item["title"], title, form.language)}
    for name in ("offsets", "exclusive", "min_people", "surplus"):  # the API omits their defaults
        item["slots"].pop(name, None)
    item["slots"] |= row_settings(form, times) | {
        "place": edited_text(item["slots"]["place"], location, form.language),
        "once": bool(form.text("once")),
        "weekdays": [number for number in range(1, 8) if form.text(f"weekday.{number}")],
    }
    return item


def _patch(event: EventOut, body: _Body) -> _Body:
    """Sort the programme, adjust pools and the order limit to the slots, and return the changed fields."""
    # Items after midnight (`next_date`) come last in their day.
    body["programme"].sort(
        key=lambda item: (item["day"], item.get("next_date", item["time"] < MORNING), item["time"])
    )
    before = _editable_fields(event)
    if largest_party(body) > max(largest_party(before), event.tickets_per_registration):
        body["seats_per_registration"] = largest_party(body)
    event_capacity = next((pool.capacity for pool in event.pools if pool.key == venue_pool(event)), 0)
    for pool in body["pools"]:
        old_capacity, new_capacity = _slot_capacity(before, pool["key"]), _slot_capacity(body, pool["key"])
        # A pool follows its slots if it matched them before (12 slots for 2 people: 24), or if it gets its
        # first slots and had no limit below the event's capacity.
        tracks_slots = pool["capacity"] == old_capacity or (
            not old_capacity and pool["capacity"] >= event_capacity
        )
        if new_capacity and tracks_slots:  # otherwise it is a limit that the organizer has chosen
            pool["capacity"] = min(new_capacity, limits.CAPACITY_MAX)
    return {name: value for name, value in body.items() if value != before.get(name)}


def _slot_capacity(body: _Body, pool_key: str) -> int:
    """Return the total slot capacity of a pool's ticket types; 0 unless all of them need a slot.

    A type with empty `days` and no slots of its own admits only to slots booked as add-ons, so those slots
    count.
    """
    slot_type_keys = {key for row in _slot_rows(body) for key in row["categories"]}
    slot_addon_keys = slot_type_keys & {
        type_body["key"] for type_body in body["categories"] if type_body["addon_to"] is not None
    }
    pool_type_keys = set[str]()
    for type_body in body["categories"]:
        if pool_key in type_body["pools"]:
            pool_type_keys |= (
                slot_addon_keys
                if type_body.get("days") == [] and type_body["key"] not in slot_type_keys
                else {type_body["key"]}
            )
    rows = [row for row in _slot_rows(body) if pool_type_keys.intersection(row["categories"])]
    if not pool_type_keys <= slot_type_keys:
        return 0
    return sum((row["count"] - len(row.get("surplus", ()))) * row["capacity"] for row in rows)
