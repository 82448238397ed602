"""Builds the view model for choosing time slots, in the checkout and on the order page.

A slot is a bookable time within an event: a ticket's entry time, or the time of an add-on such as a tour. All
slots of one programme item form a row, for example tours at 10:00, 11:00 and 12:00. `row.ticket_types` holds
the keys of the ticket types or add-ons that book the row's slots.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import cache
from typing import NamedTuple

from veltrix.domain import limits
from veltrix.domain.slots.timetable import Slot, clashing_slot, is_on_days_of, item_slots
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.slot_labels import slot_place, slot_time
from veltrix.formats.texts import texts
from veltrix.pages.site.common.slot_fields import WAITLIST_SUFFIX, entry_fields
from veltrix.pages.site.common.ticket_types import TicketTypeView
from veltrix.ports.queries import EventView


class SlotOption(NamedTuple):
    """A slot that the form lists."""

    value: str
    label: str
    name: str
    """The slot's title, which the notes of overlapping options mention."""
    note: str
    price: str
    is_chosen: bool
    is_offered: bool
    """Whether the option can be selected."""
    slot: Slot
    most: int
    """The most people for whom an order can book the slot or join its waitlist."""


class SlotGroup(NamedTuple):
    """Slot options that are shown under one heading."""

    field: str
    """The name of the form field."""
    title: str
    detail: str
    is_row: bool
    """True for the successive times of a row; False for different items that run at the same time."""
    is_single: bool
    """Whether at most one option can be chosen."""
    options: list[SlotOption]


class SlotPicker:
    """Builds the groups of slot options. With `may_wait`, full slots are offered if there is a waitlist."""

    def __init__(self, view: EventView, fmt: Formatter, *, may_wait: bool = True) -> None:
        self._view = view
        self._spec = view.event.spec
        self._fmt = fmt
        self._may_wait = may_wait and self._spec.waitlist is not None
        self._text = texts(fmt.language, "pages")["slots"]
        self._time = cache(lambda at_ms: fmt.time(at_ms, self._spec.time_zone))

    def entry_groups(
        self,
        type_keys: Collection[str],
        chosen: Collection[str],
        price_by_type: Mapping[str, str] | None = None,
    ) -> list[SlotGroup]:
        """The entry times for tickets of these types. Rows with the same heading are shown as one.

        If the prices differ, each time shows that of the first type in `price_by_type` that books it.
        """
        fields = entry_fields(self._spec)
        groups = dict[tuple[str, str, str], list[SlotOption]]()
        rows = list(self._rows(type_keys))
        prices = {
            slot.key: next(
                (price for key, price in (price_by_type or {}).items() if key in slot.ticket_types), ""
            )
            for slots in rows
            for slot in slots
        }
        prices_differ = len(set(prices.values()) - {""}) > 1
        for slots in rows:
            options = [
                self._option(slot, chosen, price=prices[slot.key] if prices_differ else "")._replace(
                    value=slot.key
                )
                for slot in slots
            ]
            heading = fields[slots[0].row.key], options[0].name, self._day_and_place(slots[0])
            groups.setdefault(heading, []).extend(options)
        return [
            self._row_group(field, options)._replace(is_single=True)
            for (field, *_), options in groups.items()
        ]

    def addon_groups(
        self,
        field_prefix: str,
        type_key: str,
        addons: Iterable[TicketTypeView],
        chosen: Collection[str],
        booked: Sequence[Slot] = (),
    ) -> list[SlotGroup]:
        """Return the add-on slots that a ticket of this type can get in addition to those `booked`.

        An item with several times, such as appointments, is one group. Items with a single time, such as
        parallel workshops, are grouped by that time. `chosen` has the keys of the selected slots.
        """
        # An add-on shows no price if it is free even before discounts (`full_minor`).
        price_by_type = {addon.key: addon.price if addon.full_minor else "" for addon in addons}
        row_groups = []
        by_time = defaultdict[tuple[int, int], list[SlotOption]](list)
        for slots in self._rows(price_by_type):
            first_slot = slots[0]
            row = first_slot.row
            # `row.once` limits a ticket to one of the row's slots, and `row.count` is their number.
            is_already_booked = (row.once or row.count == 1) and any(
                other.row.key == row.key for other in booked
            )
            if is_already_booked or not is_on_days_of(self._spec, type_key, first_slot):
                continue
            options = [
                self._option(slot, chosen, booked, price_by_type[row.ticket_types[0]]) for slot in slots
            ]
            if row.count > 1:
                row_groups.append(self._row_group(field_prefix + row.key, options))
            else:
                note = _joined(slot_place(first_slot, self._fmt.language), options[0].note)
                by_time[first_slot.planned_times_ms].append(
                    options[0]._replace(label=options[0].name, note=note)
                )
        single_slot_groups = [
            SlotGroup(
                field=field_prefix + options[0].slot.row.key,
                title=slot_time(self._spec, options[0].slot, self._fmt),
                detail="",
                is_row=False,
                is_single=len(options) > 1,
                options=options,
            )
            for _, options in sorted(by_time.items())
        ]
        return single_slot_groups + row_groups

    def _rows(self, type_keys: Collection[str]) -> Iterator[list[Slot]]:
        """Yield the slots on sale of each programme item that is for one of these ticket types."""
        for item in self._spec.programme:
            is_wanted = item.slots and any(key in type_keys for key in item.slots.ticket_types)
            slots = item_slots(self._spec, item) if is_wanted else ()
            fitting = (slot for slot in slots if any(key in type_keys for key in slot.ticket_types))
            if on_sale := [slot for slot in fitting if slot.is_on_sale(self._fmt.now_ms)]:
                yield on_sale

    def _day_and_place(self, slot: Slot) -> str:
        spec, fmt = self._spec, self._fmt
        # The first ten characters of a local time are its date.
        is_one_day = spec.planned_start[:10] == spec.planned_end[:10]
        day = "" if is_one_day else fmt.day(slot.starts_ms, spec.time_zone, weekday=True, short=True)
        return _joined(day, slot_place(slot, fmt.language))

    def _row_group(self, field: str, options: list[SlotOption]) -> SlotGroup:
        spec = self._spec
        first_slot = options[0].slot
        row = first_slot.row
        group_size = self._text["exclusive_range" if row.min_people > 1 else "exclusive"]
        shows_duration = row.offsets or row.exclusive or spec.is_addon_row(row)
        shows_group_size = row.exclusive and row.capacity > 1
        has_room = any(self._view.free_in(option.slot) for option in options)
        detail = _joined(
            self._day_and_place(first_slot),
            self._format_duration(row.minutes) if shows_duration else "",
            group_size.format(least=row.min_people, most=row.capacity) if shows_group_size else "",
            options[0].price if spec.is_addon_row(row) else "",
            "" if has_room else self._text["full"],
        )
        title = self._text["entry_time"] if first_slot.title == spec.title else options[0].name
        return SlotGroup(
            field=field,
            title=title,
            detail=detail,
            is_row=True,
            is_single=row.once,
            options=options,
        )

    def _is_scarce(self, slot: Slot, free: int) -> bool:
        """Return whether to show how few seats are left.

        A slot with 4 of 4 seats free is merely small. It counts as scarce only if an order may have more than
        4 tickets.
        """
        return free <= limits.FEW_TICKETS_LEFT and free < max(
            slot.capacity, self._spec.tickets_per_registration
        )

    def _format_duration(self, minutes: int) -> str:
        hours, rest = divmod(minutes, 60)
        return str(
            self._text["minutes"].format(count=minutes) if rest else self._text["hours"].format(count=hours)
        )

    def _option(
        self, slot: Slot, chosen: Collection[str], booked: Sequence[Slot] = (), price: str = ""
    ) -> SlotOption:
        text = self._text
        language = self._fmt.language
        free_seats = self._view.free_in(slot)
        note = ""
        if clashing := clashing_slot(slot, booked):
            note = (
                text["busy"]
                if slot.row.count > 1
                else text["overlaps"].format(other=clashing.title.best(language))
            )
        elif not free_seats:
            note = text["waitlist" if self._may_wait else "full"]
        elif slot.capacity > 1 and not slot.row.exclusive and self._is_scarce(slot, free_seats):
            note = text["left"].format(count=free_seats)
        is_offered = clashing is None and (free_seats > 0 or self._may_wait)
        # The suffix tells the server that the visitor knowingly chose a full slot.
        value = slot.key if free_seats else slot.key + WAITLIST_SUFFIX
        label = self._time(slot.planned_start_ms)
        return SlotOption(
            value=value,
            label=label,
            name=slot.title.best(language),
            note=note,
            price=price,
            is_chosen=is_offered and slot.key in chosen,
            is_offered=is_offered,
            slot=slot,
            most=slot.capacity if self._may_wait else free_seats,
        )


def _joined(*parts: str) -> str:
    return " · ".join(filter(None, parts))
