"""Validates the time slots chosen in an order form.

A slot is a bookable time within an event: either a ticket's entry time, or the time of an add-on such as a
workshop.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence

from veltrix.domain import limits
from veltrix.domain.slots.timetable import Slot, clashing_slot, find_slot, is_on_days_of
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.slot_labels import slot_label
from veltrix.formats.texts import texts
from veltrix.pages.site.common.slot_fields import WAITLIST_SUFFIX, addon_slots, entry_fields, entry_slot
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
        self._fmt = fmt
        self._text = texts(fmt.language, "pages")["slots"]
        self._taken = Counter[str]()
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
        """The entry times and the waitlisted slots: a count for each (label, whether waitlisted)."""
        types_with_slots = self._spec.timed_ticket_types
        # An event without time slots has nothing to check.
        for index, type_key in enumerate(tickets if types_with_slots else ()):
            if type_key in types_with_slots:
                self._add_entry(type_key)
            self._add_addons(index, type_key, needs_addon_slot=type_key not in types_with_slots)
        for key, people in self._taken.items():
            if (slot := find_slot(self._spec, key)) and people < slot.row.min_people:
                self.entry_fault = self._text["too_small"].format(least=slot.row.min_people)

    def _take(self, slot: Slot) -> bool:
        """Count one more use of the slot by this order, and return whether the slot has room for it."""
        self._taken[slot.key] += 1
        return self._taken[slot.key] <= self._view.free_in(slot)

    def _add_entry(self, type_key: str) -> None:
        slot = entry_slot(self._values, type_key, self._spec)
        if slot is None or not slot.is_on_sale(self._fmt.now_ms):
            self.entry_fault = self._text["choose_time"]
            return
        self.fields[entry_fields(self._spec)[slot.row.key]] = slot.key
        self.lines[slot_label(self._spec, slot, self._fmt), False] = 1
        if self._take(slot):
            return
        is_too_large = self._taken[slot.key] > slot.capacity
        self.waits = self._spec.waitlist is not None and not is_too_large
        if not self.waits:
            self.entry_fault = self._text["too_large" if is_too_large else "too_few"].format(
                most=slot.capacity
            )

    def _add_addons(self, index: int, type_key: str, *, needs_addon_slot: bool) -> None:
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
            has_room = is_on_sale and self._take(slot)
            may_wait = is_on_sale and spec.waitlist is not None
            # Nobody is waitlisted without a warning. Either the form showed the slot as full, so that its
            # value has the suffix, or part of the group fits, and the summary shows who has to wait.
            was_warned = slot.key + WAITLIST_SUFFIX in self._values.values() or self._view.free_in(slot) > 0
            if has_room:
                self.granted[index].append(slot)
            elif not (may_wait and was_warned):
                self.faults.append(text["taken"].format(slot=label))
            if may_wait and not has_room:
                self.lines[label, True] += 1
