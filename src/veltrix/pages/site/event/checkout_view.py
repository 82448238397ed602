"""The view model of the two checkout pages: the choice of tickets, and the buyer's details with the total.

The selection lives in the form. For example, `seats=2&s0.category=early&s1.category=early` asks for two
tickets of the type "early". If only one early-bird ticket is left, `Checkout` moves the second to the next
price step, the ticket type that follows it, and computes the total from that.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import starmap
from typing import Any, Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec
from veltrix.domain.events.programme import ticket_kind_key
from veltrix.domain.events.terms import QuantityDiscount
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.domain.money.pricing import (
    AppliedCode,
    Quote,
    QuoteLine,
    first_step,
    marginal_prices,
    price_steps,
    quote,
    sells_at,
    ticket_types_across_steps,
)
from veltrix.domain.orders.groups import group_start_indexes, item_count, missing_members
from veltrix.domain.orders.registration import PaymentMethod
from veltrix.domain.slots.timetable import exclusive_slot_keys
from veltrix.features.series.occupancy import free_seats_for
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.formats.formatting.refund_terms import discount_text
from veltrix.formats.formatting.slot_labels import ticket_kind_label
from veltrix.formats.texts import texts
from veltrix.pages.site.common.event_view import EventPageView, for_donors, without_door
from veltrix.pages.site.common.forms import (
    QUANTITY_PREFIX,
    assign_addons,
    chosen_prices,
    price_field,
    requested_ticket_count,
    ticket_choices,
    ticket_questions,
)
from veltrix.pages.site.common.slot_fields import addon_slots
from veltrix.pages.site.common.slot_picker import SlotGroup, SlotPicker
from veltrix.pages.site.common.ticket_forms import TicketForm, ticket_form
from veltrix.pages.site.common.ticket_types import (
    ON_SALE,
    TicketTypeAvailability,
    TicketTypeView,
    free_by_pool,
    seats_in_scarcest_pool,
    would_be_waitlisted,
)
from veltrix.pages.site.event.slot_selection import SlotSelection
from veltrix.ports.queries import EventView

_DETAILS_FIELD: Final = re.compile(r"name|email|payment|invoice(\..+)?|q\..+|s[0-9]+\..+")
"""The form fields of the details page. `q.` starts an answer, and `s0.` a field of the first ticket."""
_CHOICE_FIELDS: Final = ("s0.category", "seats", "step")
"""A URL with any of these fields preselects the first ticket type."""
_NO_LONGER_SOLD: Final = (TicketTypeAvailability.FULL, TicketTypeAvailability.OVER)


class TicketRow(NamedTuple):
    """A ticket type or add-on in the selection list of the event page."""

    ticket_type: TicketTypeView
    note: str
    later_price: str
    """The price of the next price step, if it differs."""
    chosen: int
    """The selected quantity."""
    most: int
    """The maximum quantity; 0 if the type cannot be selected."""
    prices: list[int]
    """The price of each successive ticket in minor units. The last price applies to all further tickets."""


class SummaryLine(NamedTuple):
    """A line of the order summary, for identical tickets or add-ons."""

    title: str
    quantity: int
    price_minor: int
    full_minor: int
    """The price before discounts."""
    waits: bool
    """Whether the add-on joins a waitlist, and therefore costs nothing yet."""
    has_quantity_discount: bool

    @classmethod
    def of(cls, title: str, dates: Sequence[QuoteLine]) -> SummaryLine:
        """Build the line for one ticket or add-on by summing its prices over all booked dates."""
        price_minor = sum(line.price_minor for line in dates)
        full_minor = sum(line.full_minor for line in dates)
        return cls(
            title,
            quantity=1,
            price_minor=price_minor,
            full_minor=full_minor,
            waits=dates[0].waits,
            has_quantity_discount=any(line.has_quantity_discount for line in dates),
        )

    @staticmethod
    def counted(lines: Iterable[SummaryLine]) -> list[SummaryLine]:
        """Merge the lines that are equal."""
        return [
            line._replace(
                quantity=count, price_minor=count * line.price_minor, full_minor=count * line.full_minor
            )
            for line, count in Counter(lines).items()
        ]


def quote_form(
    view: EventView,
    values: Mapping[str, str],
    tickets: Sequence[str],
    applied: AppliedCode | None,
    fmt: Formatter,
) -> Quote:
    """What these tickets cost now, with the add-ons and prices that the form has for them."""
    spec = view.event.spec
    choices = ticket_choices(values, tickets, spec, fmt.language)
    if spec.programme:
        # Include the add-ons that each ticket books for a time slot, such as a workshop.
        timed = zip(choices, SlotSelection(view, values, tickets, fmt).granted, strict=True)
        choices = [
            choice._replace(addons=(*choice.addons, *(slot.row.ticket_types[0] for slot in slots)))
            for choice, slots in timed
        ]
    return quote(spec, choices, fmt.now_ms, free_by_pool(view), applied)


def has_too_low_price(
    values: Mapping[str, str], tickets: Sequence[str], spec: EventSpec, language: str
) -> bool:
    prices = chosen_prices(values, tickets, spec, language)
    return any(
        price is not None and ticket_type is not None and not sells_at(ticket_type, price)
        for ticket_type, price in zip(map(spec.ticket_type, tickets), prices, strict=True)
    )


class Checkout:
    """A visitor's ticket selection at current prices, with the values that the checkout templates need.

    `values` holds the form fields.
    `applied` is the visitor's access code, and `is_new_code` says that it was entered in this request.
    `online_types` are the only ticket types that get the link to join, if not all do.
    """

    has_several_dates = False

    def __init__(
        self,
        view: EventView,
        page_view: EventPageView,
        values: Mapping[str, str],
        applied: AppliedCode | None,
        fmt: Formatter,
        *,
        is_new_code: bool = False,
        online_types: Sequence[str] | None = None,
    ) -> None:
        self.view = view
        self.page = page_view
        self._spec = view.event.spec
        self.applied, self._fmt = applied, fmt
        self._code = None if applied is None else applied.code
        self._free = free_by_pool(view)
        self._text = texts(fmt.language, "pages")
        self.values = dict(values)
        self.online_types = online_types
        self.asks_attendance = self._may_ask_attendance()
        """Whether the event page's form has one choice between the room and online, instead of quantities."""
        if self.asks_attendance:
            # Preselect the first ticket type that has seats left (`FREE`), or else the first one on sale.
            default = min(
                page_view.on_sale, key=lambda ticket: ticket.offer is not TicketTypeAvailability.FREE
            )
            self.values.setdefault("s0.category", default.key)
        self._tickets = self._tickets_on_sale(is_new_code=is_new_code)
        self.steps = ticket_types_across_steps(self._spec, self._tickets, fmt.now_ms, self._free, self._code)
        """Each ticket's price step: ["early", "regular"] for two tickets if one early-bird ticket is left."""
        addons = [addon for addon in page_view.addons if addon.offer in ON_SALE]
        admission_types = {
            index: key for index, key in enumerate(self.steps) if not self._spec.is_donation(key)
        }
        if self.is_donation:
            self.page = for_donors(page_view, self._spec)
        elif online_types and not set(online_types).isdisjoint(self.steps):
            # Online attendees get the link to join only after paying, so they cannot pay at the door.
            self.page = without_door(page_view)
        self._are_addons_assigned = assign_addons(self.values, admission_types, addons)
        self.slots = SlotSelection(view, self.values, self.steps, fmt)
        self.quote = quote_form(view, self.values, self.steps, applied, fmt)

    def _may_ask_attendance(self) -> bool:
        """Whether the form can simply ask if the visitor attends in person or online.

        That requires an order for one person, and the same questions and approval for all ticket types.
        """
        if not self.online_types or len(self.page.tickets) == 1 or self._spec.hall or not self._is_plain:
            return False
        if "step" in self.values or "invitation" in self.values or self.values.get("redraw") == "tickets":
            return False
        if requested_ticket_count(self.values, limits.TICKETS_PER_REGISTRATION_MAX) > 1:
            return False
        distinct_forms = {
            (
                ticket.needs_approval,
                *(asked.key for asked in ticket_questions(self._spec.form, (ticket.key,))),
            )
            for ticket in self.page.on_sale
        }
        return len(distinct_forms) == 1

    @cached_property
    def _max_items(self) -> int:
        """The limit of tickets, plus the donations in the form."""
        indexes = range(requested_ticket_count(self.values, limits.TICKETS_PER_REGISTRATION_MAX))
        donations = sum(
            self._spec.is_donation(self.values.get(f"s{index}.category", "")) for index in indexes
        )
        return min(self.page.tickets_max + donations, limits.TICKETS_PER_REGISTRATION_MAX)

    def _tickets_on_sale(self, *, is_new_code: bool) -> list[str]:
        """Return the key of a ticket type on sale for each ticket in the form, replacing outdated price
        steps.

        A new ticket defaults to the previous ticket's type. The first ticket is preselected if the event or
        the access code has only one type. A newly entered code switches as many tickets as it covers to the
        code's ticket type. A donation is never a default.
        """
        count = requested_ticket_count(self.values, self._max_items)
        locked_keys = {ticket.key for ticket in self.page.tickets if self.page.is_locked(ticket)}
        if any(self.values.get(f"s{index}.category") in locked_keys for index in range(count)):
            return []  # a members' ticket is never replaced with a dearer one
        code_type_keys = () if self._code is None else self._code.ticket_types
        # The access code's ticket types come first.
        keys_on_sale = sorted(
            (ticket.key for ticket in self.page.on_sale if ticket.admits),
            key=lambda key: key not in code_type_keys,
        )
        # An empty value means that the visitor chose no tickets, and None that the form has no such field.
        first_requested_key = self.values.get("s0.category")
        if not self.page.on_sale or (first_requested_key == "" and not is_new_code):
            return []
        candidates = [key for key in keys_on_sale if key in code_type_keys] or keys_on_sale
        # With several types to choose from, select nothing until the visitor has made a choice.
        has_choice = len(candidates) > 1 or any(map(self.page.is_locked, self.page.tickets))
        if has_choice and (first_requested_key == "" or self.values.keys().isdisjoint(_CHOICE_FIELDS)):
            return []
        count_to_switch = 0
        if is_new_code and self.applied is not None and keys_on_sale and keys_on_sale[0] in code_type_keys:
            count_to_switch = count if self.applied.left is None else self.applied.left
        chosen_keys: list[str] = []
        for index in range(count):
            requested = self.values.get(f"s{index}.category", "")
            # Keep the requested type if it is on sale, or else take the first of its price steps that is.
            acceptable_keys = [
                requested,
                *(step.key for step in price_steps(self._spec, first_step(self._spec, requested))),
            ]
            ticket = next(filter(None, map(self.page.ticket_of, acceptable_keys)), "")
            if (
                index < count_to_switch
                and ticket not in code_type_keys
                and not self._spec.is_donation(ticket)
            ):
                ticket = keys_on_sale[0]
            if not (ticket or keys_on_sale):
                return []
            if not ticket:
                can_repeat_previous = chosen_keys and chosen_keys[-1] in keys_on_sale
                ticket = chosen_keys[-1] if can_repeat_previous else keys_on_sale[0]
            chosen_keys.append(ticket)
        # A group ticket needs one entry per person, so complete any partial group.
        return chosen_keys + missing_members(self._spec, chosen_keys)

    @property
    def obstacle(self) -> str:
        """Why this selection cannot be ordered; empty if it can."""
        if not self._tickets:
            return str(self._text["no_ticket"])
        # The count is clamped to one above the limit, so that exceeding the limit can be noticed.
        if (
            "s0.category" in self.values
            and requested_ticket_count(self.values, self._max_items + 1) > self._max_items
        ):
            return str(self._text["too_many_tickets"].format(count=self.page.tickets_max))
        if self._are_addons_assigned:
            return self.slots.entry_fault
        requested_addons = (
            addon
            for addon in self.page.addons
            if whole_number(self.values.get(QUANTITY_PREFIX + addon.key, ""))
        )
        groups = [addon.group for addon in requested_addons if addon.group]
        return str(self._text["extras_one_of" if len(set(groups)) < len(groups) else "extras_need_tickets"])

    @cached_property
    def entry_groups(self) -> list[SlotGroup]:
        tickets = [ticket.key for ticket in self.page.on_sale]
        prices = {
            ticket.key: ticket.price
            for ticket in self.page.on_sale
            if ticket.admits and not self.page.is_locked(ticket)
        }
        return SlotPicker(self.view, self._fmt).entry_groups(tickets, set(self.values.values()), prices)

    @property
    def addon_sections(self) -> dict[str | None, list[TicketRow]]:
        """The rows of add-ons by their group."""
        sections: dict[str | None, list[TicketRow]] = {}
        for row in self.addon_rows:
            sections.setdefault(row.ticket_type.group, []).append(row)
        return sections

    @property
    def is_one_step(self) -> bool:
        """Whether the event page has the form: there are no quantities to choose and nothing to pay."""
        return self._is_plain and bool(self._tickets) and (self.asks_attendance or len(self.ticket_rows) <= 1)

    @property
    def _is_plain(self) -> bool:
        """Whether all tickets are free, for one person, and need no add-on, slot, code or membership."""
        page = self.page
        if page.closed or page.addons or self._spec.slot_rows or self._spec.membership_lists:
            return False
        return not (
            self.needs_code
            or any(ticket.price_minor or ticket.choice or ticket.admits != 1 for ticket in page.orderable)
        )

    @property
    def needs_code(self) -> bool:
        is_locked = not self.page.on_sale and any(
            ticket.offer is TicketTypeAvailability.LOCKED for ticket in self.page.tickets
        )
        return self.applied is None and (self.page.needs_code or is_locked)

    @cached_property
    def ticket_rows(self) -> list[TicketRow]:
        """One row per ticket type, omitting past and future price steps."""
        tickets = [ticket for ticket in self.page.tickets if ticket.offer is not TicketTypeAvailability.NEXT]
        current = [
            ticket
            for ticket in tickets
            if ticket.offer is not TicketTypeAvailability.OVER
            and not (ticket.has_successor and ticket.offer in _NO_LONGER_SOLD)
        ]
        counts = Counter(self._tickets)
        return [self._row(ticket, counts[ticket.key]) for ticket in current or tickets]

    @cached_property
    def addon_rows(self) -> list[TicketRow]:
        counts = Counter(addon.key for form in self.tickets for addon in form.addons)
        hidden = (TicketTypeAvailability.NEXT, TicketTypeAvailability.OVER)
        return [
            self._row(addon, counts[addon.key]) for addon in self.page.addons if addon.offer not in hidden
        ]

    def _row(self, ticket_type: TicketTypeView, chosen: int) -> TicketRow:
        step_keys = [step.key for step in price_steps(self._spec, ticket_type.key, self._code)]
        next_step_key = step_keys[1] if len(step_keys) > 1 else None
        next_step = next((ticket for ticket in self.page.tickets if ticket.key == next_step_key), None)
        note = ticket_type.note
        max_quantity = self.page.tickets_max if ticket_type.admits else self._spec.tickets_per_registration
        if ticket_type.offer is TicketTypeAvailability.FREE and (
            ticket_type.free > limits.FEW_TICKETS_LEFT
            or ticket_type.free > free_seats_for(self.view, ticket_type.key)  # its entry times have fewer
        ):
            note = ""
        if ticket_type.key in self.page.member_allowances and not self._spec.sells_passes:
            max_quantity = min(
                max_quantity, self.page.member_allowances[ticket_type.key] * ticket_type.admits
            )
        if self.page.closed or ticket_type.offer not in ON_SALE or self.page.is_locked(ticket_type):
            max_quantity = 0
        elif self._spec.waitlist is None:
            # A sold-out price step hands over to the next, so only the last step's pools limit the quantity.
            last_step_key = next(reversed(ticket_type.steps), ticket_type.key)
            last_step = self._spec.ticket_type(last_step_key)
            max_quantity = min(
                max_quantity, seats_in_scarcest_pool(self._free, (last_step or ticket_type).pools)
            )
        if max_quantity and (slot_limits := self._slot_limits(ticket_type.key)):
            max_quantity = min(max_quantity, max(slot_limits))
            note = self._text["slots"]["full"] if max_quantity < ticket_type.admits else note
        later_price = (
            next_step.price if next_step is not None and next_step.price != ticket_type.price else ""
        )
        people_per_ticket = ticket_type.admits or 1
        return TicketRow(
            ticket_type=ticket_type,
            note="" if self._spec.sells_passes else note,
            later_price=later_price,
            chosen=chosen // people_per_ticket,
            most=max_quantity // people_per_ticket,
            prices=self._prices(ticket_type, max_quantity),
        )

    def _slot_limits(self, type_key: str) -> list[int]:
        """The most people that each entry time of the ticket type takes."""
        options = (option for group in self.entry_groups for option in group.options)
        return [option.most for option in options if type_key in option.slot.ticket_types]

    def _prices(self, ticket_type: TicketTypeView, count: int) -> list[int]:
        """Return `TicketRow.prices` for up to `count` people.

        For example, [1000, 1000, 1500] means that two tickets cost 10.00, and every further ticket 15.00.
        """
        step_keys = ticket_types_across_steps(
            self._spec, [ticket_type.key] * count, self._fmt.now_ms, self._free, self._code
        )
        # There is one price per person. A group ticket's price is on its first person.
        prices_per_person = marginal_prices(self._spec, step_keys, self.applied, self._fmt.now_ms)
        people_per_ticket = ticket_type.admits or 1
        prices = prices_per_person[::people_per_ticket]
        if ticket_type.addon_to is not None:  # a waitlisted add-on costs nothing yet
            prices[ticket_type.free :] = [0] * (count - ticket_type.free)
        while len(prices) > 1 and prices[-1] == prices[-2]:
            prices.pop()
        return prices

    @property
    def discounts(self) -> list[str]:
        """The quantity discounts for the tickets on sale."""
        return [
            discount_text(discount, titles if discount.ticket_types else (), self._fmt.language)
            for discount in self._spec.quantity_discounts
            if (titles := self._discounted_titles(discount))
        ]

    def _discounted_titles(self, discount: QuantityDiscount) -> list[str]:
        tickets = (row.ticket_type for row in self.ticket_rows if row.most and not row.ticket_type.choice)
        return [
            ticket.title
            for ticket in tickets
            if ticket.full_minor and ticket.admits and discount.covers(ticket.key)
        ]

    @property
    def shows_running_total(self) -> bool:
        """Whether the page can compute the total by adding up the rows' prices.

        It cannot if several rows share a limited access code or a quantity discount, or if the buyer enters a
        price in the next step.
        """
        rows = [row for row in (*self.ticket_rows, *self.addon_rows) if row.most]
        uses_left = None if self.applied is None else self.applied.left
        is_code_shared = sum(row.ticket_type.is_code_applied for row in rows) > 1
        if uses_left is not None and uses_left < self.page.tickets_max and is_code_shared:
            return False
        if any(len(self._discounted_titles(discount)) > 1 for discount in self._spec.quantity_discounts):
            return False
        return bool(rows and self.currency) and not any(row.ticket_type.choice for row in rows)

    @property
    def carried(self) -> dict[str, str]:
        """The details that a visitor typed before going back to the tickets."""
        has_own_field = self.page.is_single_choice and not self.page.closed
        return {
            name: text
            for name, text in self.values.items()
            if _DETAILS_FIELD.fullmatch(name) and not (name == "s0.category" and has_own_field)
        }

    def all_errors(self, errors: dict[str, str]) -> dict[str, str]:
        """Return all error messages by form field, given those of the submitted order."""
        return self.price_errors | errors

    @cached_property
    def offers_addons(self) -> bool:
        """Whether the details step lets the buyer assign add-ons to individual tickets.

        Within a group whose members are asked nothing else, it does not matter who has which add-on.
        """
        people = self._spec.without_donations(self.steps)
        # A private (exclusive) slot is booked by one group alone.
        has_private_slot = not exclusive_slot_keys(self._spec).isdisjoint(self.slots.fields.values())
        is_group = has_private_slot or all(item_count(self._spec, key) > 1 for key in people)
        if is_group and not (self.page.names or self.page.ticket_questions):
            return False
        has_addons = any(line.ticket_type.addon_to is not None for line in self.quote.lines)
        return len(people) > 1 and (has_addons or "extras" in self.values)

    @cached_property
    def tickets(self) -> list[TicketForm]:
        """The form section of each selected ticket."""
        # For each ticket, the index of the first ticket of its group, which carries the group's price.
        group_leaders = group_start_indexes(self._spec, self.steps)
        groups_using_code = {group_leaders[line.ticket] for line in self.quote.lines if line.uses_code}
        is_used_up = self.applied is not None and len(groups_using_code) == self.applied.left
        forms = [
            ticket_form(
                self.values,
                index,
                step,
                self.page,
                offers_addons=self.offers_addons,
                is_beyond_code=is_used_up and group_leaders[index] not in groups_using_code,
                is_included=group_leaders[index] != index,
            )
            for index, step in enumerate(self.steps)
        ]
        return list(starmap(self._with_slots, enumerate(forms))) if self.page.timed_addons else forms

    def _with_slots(self, index: int, form: TicketForm) -> TicketForm:
        """Add the add-ons that have time slots, such as workshops, to a ticket's form section."""
        addons = [
            addon._replace(price=form.price_of(addon))
            for addon in self.page.timed_addons
            if addon.fits(form.ticket_type) and not form.is_donation
        ]
        chosen = addon_slots(self.values, index, self._spec)
        groups = []
        if self.values.get("redraw") != "total":  # a script that updates the total needs no slot options
            picker = SlotPicker(self.view, self._fmt)
            groups = picker.addon_groups(
                f"s{index}.t.", form.ticket_type, addons, {slot.key for slot in chosen}
            )
        return form._replace(
            offered=(*form.offered, *(addon.key for addon in addons)),
            asks=form.asks or bool(groups or chosen),
            slot_groups=groups,
            timed=[slot.row.ticket_types[0] for slot in chosen],
        )

    @property
    def drawn(self) -> dict[str, str]:
        """The hidden fields that record for which ticket types and add-ons the questions were rendered."""
        return {f"s{index}.drawn": " ".join(form.chosen) for index, form in enumerate(self.tickets)}

    def named_lines(self) -> Iterator[tuple[str, QuoteLine]]:
        """Yield the quote's lines with their labels, tickets before add-ons. A group is one line."""
        shown = {view.key for view in (*self.page.tickets, *self.page.addons, *self.page.timed_addons)}
        # A quote lists a ticket's add-ons in the order of their slots.
        slots = [iter(granted) for granted in self.slots.granted]
        for line in sorted(self.quote.lines, key=lambda line: line.ticket_type.addon_to is not None):
            key, slot_key = line.ticket_type.key, None
            if line.ticket_type.addon_to is not None and key in self._spec.timed_ticket_types:
                slot_key = next(
                    (slot.key for slot in slots[line.ticket] if key in slot.row.ticket_types), None
                )
            if key in shown and not line.is_included:
                yield ticket_kind_label(self._spec, ticket_kind_key(key, slot_key), self._fmt), line

    @cached_property
    def lines(self) -> list[SummaryLine]:
        return SummaryLine.counted(SummaryLine.of(label, [line]) for label, line in self.named_lines())

    @cached_property
    def price_errors(self) -> dict[str, str]:
        """By field, what is wrong with the prices that the buyer typed. With any, there is no total."""
        prices = chosen_prices(self.values, self.steps, self._spec, self._fmt.language)
        errors = {}
        for index, (form, price) in enumerate(zip(self.tickets, prices, strict=True)):
            ticket_type = self._spec.ticket_type(form.ticket_type)
            if not (
                ticket_type
                and form.choice
                and self.values.get(price_field(index, ticket_type.key), "").strip()
            ):
                continue
            if price is None:
                errors[f"s{index}.price_minor"] = self._text["price_unreadable"].format(
                    usual=form.choice.usual
                )
            elif not sells_at(ticket_type, price):
                minimum = self._fmt.money(ticket_type.minimum_minor or 0, ticket_type.currency)
                errors[f"s{index}.price_minor"] = self._text["price_too_low"].format(least=minimum)
        return errors

    @property
    def total_minor(self) -> int:
        return self.quote.total_minor

    @cached_property
    def currency(self) -> str:
        """The currency of the total; empty if everything is free, or with several currencies."""
        on_sale = [*self.page.orderable, *self.page.addons, *self.page.timed_addons]
        currencies = {
            ticket_type.currency for ticket_type in on_sale if ticket_type.full_minor or ticket_type.choice
        }
        return currencies.pop() if len(currencies) == 1 else ""

    @property
    def decimals(self) -> int:
        return MINOR_DIGITS.get(self.currency, 2)

    @property
    def includes_tax(self) -> bool:
        return any(row.ticket_type.taxed for row in (*self.ticket_rows, *self.addon_rows))

    @property
    def has_payment_step(self) -> bool:
        pays_ahead = any(way.value != PaymentMethod.AT_DOOR for way in self.page.ways_to_pay)
        return pays_ahead and self.total_minor > 0 and not (self.waits or self.is_decided_later)

    @cached_property
    def applies(self) -> bool:
        """Whether the selected tickets require the organizer's approval."""
        return self._spec.needs_approval_for(self.steps)

    @property
    def is_for_members(self) -> bool:
        """Whether a selected ticket requires a membership, so that the order has the proven address."""
        return any(map(self._spec.membership_terms, self.steps))

    @property
    def is_donation(self) -> bool:
        return self._spec.are_donations(self.steps)

    @property
    def enters(self) -> bool:
        """Whether the selected tickets enter a draw."""
        return self.page.enters and not self.is_donation

    @property
    def is_decided_later(self) -> bool:
        """Whether the organizer or a draw decides the order later. The payment method is chosen only then."""
        return self.applies or self.enters

    @cached_property
    def waits(self) -> bool:
        """Whether ordering now would join the waitlist."""
        return self.page.waits or self.slots.waits or would_be_waitlisted(self.view, self.steps)

    @property
    def promises(self) -> dict[str, str]:
        """The hidden fields that record whether the page promised a seat or the waitlist, by ticket type."""
        return {
            f"gets.{ticket.key}": "waitlist" if would_be_waitlisted(self.view, [ticket.key]) else "seat"
            for ticket in self.page.on_sale
        }

    @property
    def waits_for_several(self) -> bool:
        """Whether the tickets draw on several capacity pools, any of which may fill up while the order
        waits.
        """
        pools = {pool for ticket in self.page.orderable if ticket.key in self.steps for pool in ticket.pools}
        return len(pools) > 1

    @property
    def ticket_rules(self) -> dict[str, Any]:
        """The data from which the form's script predicts whether an order gets seats or is waitlisted.

        `stepPools` are the capacity pools whose selling out ends a price step.
        """
        orderable = self.page.orderable
        return {
            "pools": {ticket.key: ticket.pools for ticket in orderable},
            "stepPools": [pool for ticket in orderable for pool in ticket.steps.get(ticket.key, ())],
            "waitlist": self.page.waitlist,
            "strict": self.page.strict and not self.is_donation,
            "timed": bool(self._spec.slot_rows),  # only the server knows which slots are free
        }
