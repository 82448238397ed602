"""Checks the time slots chosen in an order form, so that the checkout can show errors and a summary.

A slot is a bookable time within an event: either a ticket's entry time, or the time of an add-on such as a
workshop. If a slot is full and the event has a waitlist, the buyer waits instead of getting an error: with
the whole order for an entry time, and with only the add-on otherwise.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence

from veltrix.domain import limits
from veltrix.domain.slots.timetable import Slot, clashing_slot, find_slot, is_on_days_of
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.slot_labels import slot_label
from veltrix.formats.texts import texts
from veltrix.pages.site.common.slot_fields import (
    WAITLIST_SUFFIX,
    addon_slots,
    entry_fields,
    entry_slot,
    entry_slots,
)
from veltrix.ports.queries import EventView


class SlotSelection:
    """The result of checking the chosen slots against the current availability.

    `values` are the submitted form fields, and `tickets` has the ticket type key of each ordered ticket.
    """

    def __init__(
        self, view: EventView, values: Mapping[str, str], tickets: Sequence[str], fmt: Formatter
    ) -> None:
        self._view = view
        self._spec = view.event.spec
        self._values = values
        self._tickets = tickets
        self._fmt = fmt
        self._text = texts(fmt.language, "pages")["slots"]
        self._people_by_slot = Counter[str]()  # how many people this order puts into each slot, by its key
        self.entry_fault = ""
        """The error message about the entry time, if any."""
        self.waits = False
        """Whether the entry time is full, so that the order would be waitlisted."""
        self.fields: dict[str, str] = {}
        """The keys of the chosen entry slots, by form field name."""
        self.faults: list[str] = []
        """The error messages about add-ons."""
        self.granted: list[list[Slot]] = [[] for _ in tickets]
        """For each ticket, the slots of its add-ons that have room."""
        self.lines = Counter[tuple[str, bool]]()
        """The lines of the order summary: a quantity for each (slot label, whether waitlisted).

        Each entry time is listed once. An add-on's slot is listed only if it is waitlisted.
        """
        types_with_slots = self._spec.timed_ticket_types
        if not types_with_slots:
            return
        for index, type_key in enumerate(tickets):
            has_entry_time = type_key in types_with_slots
            if has_entry_time:
                self._check_entry_time(type_key)
            self._check_addons(index, type_key, needs_addon_slot=not has_entry_time)
        self._check_minimum_group_sizes()

    def _check_minimum_group_sizes(self) -> None:
        for key, people in self._people_by_slot.items():
            slot = find_slot(self._spec, key)
            if slot and people < slot.row.min_people:
                self.entry_fault = self._text["too_small"].format(least=slot.row.min_people)

    def _add_person(self, slot: Slot) -> bool:
        """Count one more use of the slot by this order, and return whether the slot has room for it."""
        self._people_by_slot[slot.key] += 1
        return self._people_by_slot[slot.key] <= self._view.free_in(slot)

    def _check_entry_time(self, type_key: str) -> None:
        slot = entry_slot(self._values, type_key, self._spec)
        if slot is None or not slot.is_on_sale(self._fmt.now_ms):
            self.entry_fault = self._mismatch(type_key) or self._text["choose_time"]
            return
        field_name = entry_fields(self._spec)[slot.row.key]
        self.fields[field_name] = slot.key
        self.lines[slot_label(self._spec, slot, self._fmt), False] = 1
        if self._add_person(slot):
            return
        exceeds_capacity = self._people_by_slot[slot.key] > slot.capacity
        self.waits = self._spec.waitlist is not None and not exceeds_capacity
        if not self.waits:
            message = self._text["too_large" if exceeds_capacity else "too_few"]
            self.entry_fault = message.format(most=slot.capacity)

    def _mismatch(self, type_key: str) -> str:
        """Explain that a time was chosen for which this ticket type is not sold; empty if none was."""
        language = self._fmt.language
        for slot in entry_slots(self._values, self._spec):
            is_for_other_tickets = type_key not in slot.row.ticket_types and any(
                key in slot.ticket_types for key in self._tickets
            )
            if is_for_other_tickets or not slot.is_on_sale(self._fmt.now_ms):
                continue
            titles = {
                ticket_type.key: ticket_type.title.best(language) for ticket_type in self._spec.ticket_types
            }
            time = self._fmt.time(slot.planned_start_ms, self._spec.time_zone)
            fitting = dict.fromkeys(
                titles[ticket_type.key]
                for ticket_type in self._spec.ticket_types
                if ticket_type.key in slot.ticket_types and not (ticket_type.hidden or ticket_type.withdrawn)
            )
            fault = str(self._text["other_ticket"].format(ticket=titles[type_key], time=time))
            advice = self._text["fitting_tickets"].format(tickets=self._fmt.comma.join(fitting))
            return f"{fault} {advice}" if fitting else fault
        return ""

    def _check_addons(self, index: int, type_key: str, *, needs_addon_slot: bool) -> None:
        spec = self._spec
        text = self._text
        ticket_type = self._spec.ticket_type(type_key)
        slots = [
            slot for slot in addon_slots(self._values, index, spec) if is_on_days_of(spec, type_key, slot)
        ]
        # A ticket that is valid on no day admits only to its slots, so it needs at least one.
        if needs_addon_slot and not slots and ticket_type and ticket_type.valid_days == ():
            self.faults.append(text["choose_time"])
        if len(slots) > limits.TIMED_ADDONS_PER_TICKET_MAX:
            self.faults.append(text["too_many"].format(most=limits.TIMED_ADDONS_PER_TICKET_MAX))
            return
        for position, slot in enumerate(slots):
            label = slot_label(spec, slot, self._fmt)
            is_on_sale = slot.is_on_sale(self._fmt.now_ms)
            if other := clashing_slot(slot, slots[:position]):
                self.faults.append(text["clash"].format(slot=label, other=slot_label(spec, other, self._fmt)))
            has_room = is_on_sale and self._add_person(slot)
            may_wait = is_on_sale and spec.waitlist is not None
            # Nobody is waitlisted without a warning. Either the form showed the slot as full, so that its
            # value has the suffix, or part of the group fits, and the summary shows who has to wait.
            was_shown_as_full = slot.key + WAITLIST_SUFFIX in self._values.values()
            was_warned = was_shown_as_full or self._view.free_in(slot) > 0
            if has_room:
                self.granted[index].append(slot)
            elif not (may_wait and was_warned):
                self.faults.append(text["taken"].format(slot=label))
            if may_wait and not has_room:
                self.lines[label, True] += 1
