"""Console pages that list, add, edit and cancel an event's time slots, and show who booked them.

A slot is a bookable time, and a row is the slots of one programme item. For example, the row
"Mathematics" at a parents' evening has twelve 10-minute slots from 17:00.

The pages can also edit all occurrences of a recurring event at once. `event.id` is then the id of the series,
which starts with `SERIES`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

from veltrix.domain import limits
from veltrix.domain.events.times import is_reached
from veltrix.domain.identifiers import SERIES
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.registration_requests import parse_instant
from veltrix.foundation.schemas.slots import SlotBooking, SlotBookingPage, SlotOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import ask_confirmation, count_recipients
from veltrix.pages.console.common.events import patch_event, read_event
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.common.slot_rows import SlotRowView, read_slot_rows, slot_names, slot_number
from veltrix.pages.console.common.text_edits import review_translations
from veltrix.pages.console.common.ticket_types import currency_of, ticket_types
from veltrix.pages.console.setup.settings_dialogs import programme_days
from veltrix.pages.console.tickets.entry_hours import timed_ticket_types
from veltrix.pages.console.tickets.form_values import Row as FormValues
from veltrix.pages.console.tickets.slot_corrections import ask_about_doubtful_times, with_cancelled_slots
from veltrix.pages.console.tickets.slot_forms import (
    AS_ADDON,
    AS_ENTRY_TIME,
    SLOTS_ONLY,
    add_rows_patch,
    change_row_patch,
    close_slots_patch,
    row_fields,
)
from veltrix.pages.console.tickets.slot_times import RowTimes, row_times
from veltrix.ports.access import Scope

_ROW_PATH: Final = "/events/{event}/slots/rows/{row}"
_FORM_FIELD_BY_API_FIELD: Final = {
    "count": "times",
    "offsets": "times",
    "programme": "titles",
    "amount_minor": "price",
}
"""The form field that shows an API field's errors, where the names differ."""


class SlotPages(PageGroup):
    @console_page("GET", "/events/{event}/slots", "slots", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        event = await read_event(visitor)
        all_rows = (await read_slot_rows(visitor, event)).values()
        ever_booked = await _ever_booked_keys(
            visitor, event, [slot for row in all_rows if not row.open_slots for slot in row.slots]
        )
        rows = [
            row for row in all_rows if row.open_slots or any(slot.key in ever_booked for slot in row.slots)
        ]
        booked = [slot for row in rows if row.settings.exclusive for slot in row.slots if slot.taken]
        # The first ticket in each exclusive slot names the party.
        parties = {
            booking.slot: booking
            for booking in reversed(await _bookings(visitor, event, booked))
            if not booking.waiting
        }
        return visitor.page(
            "slots.html",
            event=event,
            rows=rows,
            parties=parties,
            has_entry_times=bool(timed_ticket_types(event)),
        )

    @console_page("GET", "/events/{event}/slots/new", "newSlots", Scope.WRITE)
    async def new(self, visitor: Visitor) -> HttpResponse:
        event = await read_event(visitor)
        first_day = event.days[0] if event.days else event
        # Suggest the hours of the first day (HH:MM), and at most one slot of the row per ticket (`once`).
        fields = {"times": f"{first_day.starts_at[11:16]}-{first_day.ends_at[11:16]}", "once": "1"}
        if rows := await read_slot_rows(visitor, event):  # a new row usually has the same times
            *_, last_row = rows.values()
            fields = row_fields(event, last_row) | {"kind": _sale_mode(event, last_row)}
        return await _form(
            visitor,
            event,
            None,
            fields | {f"for.{ticket_type.key}": "1" for ticket_type in ticket_types(event)},
        )

    @console_form("/events/{event}/slots/new", "addSlots", Scope.WRITE)
    async def add(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        event = await read_event(visitor)
        if "preview" in fields:
            return await _form(visitor, event, None, fields)
        with on_problem(_form, visitor, event, None, fields):
            patch = add_rows_patch(event, FormValues(fields, original={}), visitor.text["slots"]["category"])
            times = _submitted_times(event, None, fields)
            if question := ask_about_doubtful_times(visitor, event, fields, times):
                return question
            await _save(visitor, event, patch, fields)
        return visitor.redirect(_path(event), "saved")

    @console_page("GET", _ROW_PATH, "slotRow", Scope.READ)
    async def row(self, visitor: Visitor) -> HttpResponse:
        event = await read_event(visitor)
        rows = await read_slot_rows(visitor, event)
        row = _row_in_path(visitor, rows)
        ever_booked = await _ever_booked_keys(visitor, event, list(filter(row.is_closed, row.slots)))
        row = row._replace(
            slots=[slot for slot in row.slots if slot.key in ever_booked or not row.is_closed(slot)]
            or row.slots
        )
        bookings = defaultdict(list)
        for booking in await _bookings(visitor, event, row.slots):
            bookings[booking.slot].append(booking)
        return visitor.page(
            "slot_row.html", event=event, row=row, bookings=bookings, labels=slot_names(visitor, event, rows)
        )

    @console_page("GET", f"{_ROW_PATH}/edit", "editSlots", Scope.WRITE)
    async def edit(self, visitor: Visitor) -> HttpResponse:
        event, row = await _event_and_row(visitor)
        return await _form(visitor, event, row, row_fields(event, row))

    @console_form(f"{_ROW_PATH}/edit", "changeSlots", Scope.WRITE)
    async def change(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        event, row = await _event_and_row(visitor)
        if "preview" in fields:
            return await _form(visitor, event, row, fields)
        with on_problem(_form, visitor, event, row, fields):
            typed = _submitted_times(event, row, fields)
            times = with_cancelled_slots(event, row, typed)
            patch = change_row_patch(event, FormValues(fields, original={}), row.settings, times)
            if review := await review_translations(visitor, event, fields, patch):
                return review
            if question := ask_about_doubtful_times(visitor, event, fields, typed, row):
                return question
            if "move_slots" not in fields.get("sure", ""):
                order_count = await _count_affected_orders(visitor, event, row, times, fields)
                if order_count:
                    times_text = _format_times(visitor, event, typed)
                    return ask_confirmation(visitor, event, fields, "move_slots", order_count, times_text)
            await _save(visitor, event, patch, fields)
        return visitor.redirect(_path(event, row), "saved")

    @console_page("GET", f"{_ROW_PATH}/cancel", "cancelSlotsForm", Scope.WRITE)
    async def cancel_form(self, visitor: Visitor) -> HttpResponse:
        event, row = await _event_and_row(visitor)
        return await _cancel_dialog(visitor, event, row, {"slot": visitor.query.get("slot", "")})

    @console_form(f"{_ROW_PATH}/cancel", "cancelSlots", Scope.WRITE)
    async def cancel(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Cancel one slot or the rest of a row. Slots that cannot have bookings are simply closed."""
        event, row = await _event_and_row(visitor)
        slot_key = fields.get("slot", "")
        slots = _slots_to_cancel(visitor, event, row, slot_key)
        with on_problem(_cancel_dialog, visitor, event, row, fields):
            if _can_have_bookings(event):
                body = {
                    "slots": [slot.key for slot in slots],
                    "note": " ".join(fields.get("note", "").split()),
                }
                await visitor.api.post(f"/v1/events/{event.id}/slots/cancel", body, key=fields.get("key", ""))
            else:
                numbers = list(map(slot_number, slots))
                await _save(visitor, event, close_slots_patch(event, row.settings, numbers), fields)
        # A draft drops a row once all its slots are closed, so the row's page may no longer exist.
        return visitor.redirect(_path(event, row if slot_key and event.status != "draft" else None), "saved")


def _path(event: EventOut, row: SlotRowView | None = None) -> str:
    return f"/console/events/{event.id}/slots" + (f"/rows/{row.settings.key}" if row else "")


def _sale_mode(event: EventOut, row: SlotRowView) -> str:
    """Return how the row's slots are sold: as entry times, as add-ons, or as the only thing to attend."""
    admission_types = [ticket_type for ticket_type in event.ticket_types if ticket_type.addon_to is None]
    if any(ticket_type.key in row.settings.ticket_types for ticket_type in admission_types):
        return AS_ENTRY_TIME
    # A ticket with an empty list of days admits only to its booked slots.
    return SLOTS_ONLY if any(ticket_type.days == [] for ticket_type in admission_types) else AS_ADDON


def _can_have_bookings(event: EventOut) -> bool:
    """Whether the event can have bookings: drafts have none, and a series has them on its occurrences."""
    return event.status != "draft" and not event.id.startswith(SERIES)


def _row_in_path(visitor: Visitor, rows: Mapping[str, SlotRowView]) -> SlotRowView:
    row = rows.get(visitor.request.params["row"])
    if row is None:
        raise Problem("not_found")
    return row


async def _event_and_row(visitor: Visitor) -> tuple[EventOut, SlotRowView]:
    event = await read_event(visitor)
    return event, _row_in_path(visitor, await read_slot_rows(visitor, event))


def _slots_to_cancel(visitor: Visitor, event: EventOut, row: SlotRowView, slot_key: str) -> list[SlotOut]:
    """Return the slot with this key or, without a key, the row's slots that are not over.

    If all slots are over, or the event cannot have bookings, the whole row is returned.
    """
    if slot_key:
        return [slot for slot in row.slots if slot.key == slot_key]
    now_ms = visitor.fmt.now_ms if _can_have_bookings(event) else 0
    return [
        slot for slot in row.shown_slots if not is_reached(event.actual(slot.end_time), now_ms)
    ] or row.slots


async def _save(visitor: Visitor, event: EventOut, patch: dict[str, Any], fields: Fields) -> None:
    if patch:
        await patch_event(visitor, event, patch, fields)


async def _ever_booked_keys(visitor: Visitor, event: EventOut, slots: Sequence[SlotOut]) -> set[str]:
    """Return the keys of the slots with a current or ended booking. Other cancelled slots are hidden."""
    return {booking.slot for booking in await _bookings(visitor, event, slots, with_ended=True)}


async def _bookings(
    visitor: Visitor, event: EventOut, slots: Sequence[SlotOut], *, with_ended: bool = False
) -> list[SlotBooking]:
    """Return the bookings of some slots, by filtering those of their common row or else of the event."""
    row_keys = {slot.item for slot in slots}
    row_key = row_keys.pop() if len(row_keys) == 1 else ""
    keys = {slot.key for slot in slots}
    bookings = list[SlotBooking]()
    cursor = ""
    ended = "true" if with_ended else "false"
    if not (slots and _can_have_bookings(event)):
        return bookings
    while True:
        path = f"/v1/events/{event.id}/slots/bookings"
        page = await visitor.api.read(
            SlotBookingPage, path, item=row_key, limit=limits.PAGE_MAX_ROWS, cursor=cursor, ended=ended
        )
        bookings += [booking for booking in page.items if booking.slot in keys]
        if not (cursor := page.next_cursor or ""):
            break
    return bookings


def _submitted_times(event: EventOut, row: SlotRowView | None, fields: Fields) -> RowTimes:
    stays_on_day = row is not None and row.settings.day == fields.get("day")
    return row_times(
        event, FormValues(fields, original={}), row.shown_slots[0].start_time if row and stays_on_day else ""
    )


def _format_times(visitor: Visitor, event: EventOut, times: RowTimes) -> str:
    starts_ms = times.starts_ms
    fmt = visitor.fmt
    if event.id.startswith(SERIES):
        when = fmt.hours(starts_ms[0], times.ends_ms, event.time_zone)
    else:
        when = fmt.when(starts_ms[0], event.time_zone, times.ends_ms)
    return f"{when} · {visitor.text['slots']['slot_count'].format(count=len(starts_ms))}"


async def _count_affected_orders(
    visitor: Visitor, event: EventOut, row: SlotRowView, times: RowTimes, fields: Fields
) -> int:
    """Count the orders whose time or place changes. For a series, the result is an upper bound."""
    moved = row.slots  # a new place or duration affects every slot
    keeps_place = fields.get("place", "").strip() == row_fields(event, row)["place"]
    if keeps_place and times.slot_fields["minutes"] == row.settings.minutes:
        # If all existing start times remain, slots were only added.
        if {parse_instant(slot.start_time) for slot in row.slots} <= set(times.starts_ms):
            return 0
        pairs = zip(row.slots, times.starts_ms, strict=False)
        moved = [slot for slot, starts_ms in pairs if parse_instant(slot.start_time) != starts_ms]
    if event.id.startswith(SERIES):
        return await count_recipients(visitor, event)
    return len({booking.registration for booking in await _bookings(visitor, event, moved)})


def _mail_hint(visitor: Visitor, bookings: Iterable[SlotBooking]) -> str:
    """Return the sentence that says how many people will be mailed; empty if there are no bookings."""
    return visitor.mail_count_notice(len({booking.registration for booking in bookings}))


async def _form(
    visitor: Visitor, event: EventOut, row: SlotRowView | None, fields: Fields, problem: Problem | None = None
) -> HttpResponse:
    days = [
        (day.key, visitor.fmt.day(event.actual(day.starts_at), event.time_zone, weekday=True))
        for day in event.days
        if not day.cancelled
    ]
    faults = {}
    fallback = "title" if row else "titles"
    for pointer, text in visitor.faults(problem).items():
        api_field = pointer.partition("/values")[0].rpartition("/")[2]  # without a text's language
        name = _FORM_FIELD_BY_API_FIELD.get(api_field, api_field)
        # The field `key` is the hidden idempotency key, which cannot show an error.
        faults[name if name in fields and name != "key" else fallback] = text
    times_preview = ""
    with suppress(Problem):  # invalid times are reported when the form is saved
        times_preview = _format_times(visitor, event, _submitted_times(event, row, fields))
    return visitor.page(
        "slot_form.html",
        problem,
        event=event,
        row=row,
        back=_path(event, row),
        fields=fields,
        faults=faults,
        days=days or programme_days(visitor, event),
        currency=currency_of(event),
        tickets=[ticket_type.last for ticket_type in ticket_types(event) if ticket_type.last.is_for_people],
        resolved=times_preview,
    )


async def _cancel_dialog(
    visitor: Visitor, event: EventOut, row: SlotRowView, fields: Fields, problem: Problem | None = None
) -> HttpResponse:
    slot_key = fields.get("slot", "")
    slots = _slots_to_cancel(visitor, event, row, slot_key)
    if not slots:
        raise Problem("not_found")
    bookings = await _bookings(visitor, event, slots)
    refund_minor = sum(booking.refund_minor for booking in bookings)
    parties = {(booking.slot, booking.registration) for booking in bookings}
    return visitor.page(
        "cancel_slots.html",
        problem,
        event=event,
        row=row,
        only=slot_key,
        fields=fields,
        note_max_chars=limits.CHANGE_NOTE_MAX_CHARS,
        slots=slots,
        back=_path(event, row),
        # Exclusive slots are booked by parties, and other slots by single tickets.
        booked=len(parties) if row.settings.exclusive else len(bookings),
        mailed=_mail_hint(visitor, bookings),
        reasons=visitor.fault_texts(problem),
        refund=visitor.fmt.money(refund_minor, currency_of(event)) if refund_minor else "",
    )
