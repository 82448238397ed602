"""Computes the expected outcome of one test case (cell) of the combinatorial sales tests.

A cell combines a way to get tickets (such as the waitlist), event features (such as entry times), and an
interlude: something that happens before the tickets are issued (such as a cancelled day). `cell.before` and
`cell.after` hold the settings of event and order on either side of the interlude.

The model computes what the public checkout would do, and then applies the way's `differences` from it, which
`exceptions.py` lists. A `Rule` among them is a special behaviour of that way, and a `Policy` is a restriction
from which the way is exempt. The model follows the organizers' manual and imports nothing from Veltrix.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from fractions import Fraction
from math import ceil

from tests.support.matrix.axes import (
    AMENDING_WAYS,
    FILE_QUESTION,
    PARTIAL_PERCENT,
    WAYS_KEEPING_SEATS,
    Prelude,
    Way,
    WayOut,
)
from tests.support.matrix.cells import Cell
from tests.support.matrix.exceptions import Difference, IncompatibleWith, Policy, Rule, lacking_fields
from tests.support.matrix.sales import (
    DAY_LENGTH,
    DAYS,
    DONATION,
    FIRST_DAY,
    NEXT_PRICE_STEP_TYPE,
    ORDINARY_TYPE,
    SLOT_DELAY,
    TESTED_TYPE,
    Json,
    extras_of,
    without,
)


@dataclass(frozen=True)
class Ticket:
    """An expected ticket."""

    item: Json
    """The ticket's JSON in the order request."""
    price_minor: int
    starts: tuple[datetime, ...]
    """The start time on each day for which the ticket is valid."""
    uses_code: bool
    """Whether the order's access code applies to the ticket."""
    missing_answers: frozenset[str]


@dataclass(frozen=True)
class Outcome:
    """The expected tickets and total price. If several dates are booked, they apply to each date."""

    tickets: tuple[Ticket, ...]
    total_minor: int
    refund_minor: int | None
    """The refund by the cell's way out, or else for the first ticket; None if its return is refused."""


class Model:
    def __init__(self, cell: Cell, differences: set[Difference]) -> None:
        self._cell, self._differences = cell, differences
        self._sale, self._interlude = cell.after, cell.interlude
        self._order = without(cell.after.order, *lacking_fields(differences))

    @property
    def is_excluded(self) -> bool:
        """Whether the way is incompatible with a feature or the interlude, so that the setup must be
        refused.
        """
        names = (*self._cell.features, self._cell.interlude_name)
        return any(IncompatibleWith(name) in self._differences for name in names)

    def outcome(self) -> Outcome | None:
        """Return the expected outcome, or None if the request must be refused."""
        items = self._requested_items()
        if self._is_refused(items):
            return None
        usable = [self._usable_part(item) for item in items]
        if not any(usable) or (usable != items and Rule.DROPS_LAPSED_PARTS not in self._differences):
            return None
        if all(item["category"] == DONATION for item in usable if item):
            return None
        tickets = [self._ticket(item) for item in usable if item]
        # Tickets that the buyer did not give up still count for a quantity discount.
        total = self._total(tickets, len(items))
        if self._cell.ending:
            return Outcome(tuple(tickets), total, self._refund_of_ending(tickets, total))
        if self._cell.way is Way.TICKET_TRANSFER and tickets[0].item["category"] == DONATION:
            return Outcome(tuple(tickets[1:]), self._total(tickets[1:], 1), None)  # it stays with the donor
        rows = (item["slots"] for item in self._sale.event.get("programme", ()))
        staying = sum(
            self._sale.ticket_types[ticket.item["category"]].get("admits", 1) for ticket in tickets[1:]
        )
        if self._cell.way is not Way.BOX_OFFICE and any(
            0 < staying < row.get("min_people", 0) for row in rows
        ):
            return Outcome(tuple(tickets), total, None)  # only staff shrink the smallest group
        # Cancelling the first ticket may cost the others their discount, which reduces the refund.
        first_ticket_value = total - self._total(tickets[1:], len(items) - 1)
        if Rule.RETURN_KEEPS_DISCOUNTS in self._differences:
            first_ticket_value = self._total(tickets[:1], len(items))
        terms = self._cell.before if Rule.KEEPS_TERMS in self._differences else self._sale
        refund_percent = terms.event["refund_steps"][0]["percent"]
        # The refunds for the ticket and for each of its extras are rounded separately, in the buyer's favour.
        extras = self._extra_prices(tickets[0])
        values = [first_ticket_value - sum(extras), *extras]
        refund = sum(ceil(Fraction(value * refund_percent, 100)) for value in values)
        return Outcome(tuple(tickets), total, refund)

    def _refund_of_ending(self, tickets: list[Ticket], total: int) -> int:
        """Return what goes back without a further decision of the organizer."""
        prelude, way_out = self._cell.ending
        terms = self._sale.event["refund_steps"][0]["percent"]
        promised = {Prelude.RAIN_DATE: 0, Prelude.RAIN_DATE_WITH_OFFER: 100}.get(prelude, terms)
        first = self._total(tickets[:1], len(tickets))
        donation = first if tickets[0].item["category"] == DONATION else 0
        used = total - first if prelude is Prelude.USED else 0
        # A holder who returns the last ticket loses the quantity discount of the first.
        returned = 0 if used else total - self._total(tickets[:1], 1)
        if prelude is Prelude.PASSED_ON:  # a new holder does not change the buyer's prices
            returned = total - first
        holders_part = total - donation if prelude is Prelude.PASSED_ON else total
        value, percent = {
            WayOut.HOLDER_CANCELS_ORDER: (0 if used else holders_part, promised),
            WayOut.HOLDER_CANCELS_TICKET: (returned, promised),
            WayOut.BOX_OFFICE: (returned, promised),
            WayOut.STAFF_CANCEL_TICKET: (total - first - used, promised),
            WayOut.BULK_CANCELLATION: (total - donation - used, promised),
            WayOut.PART_OF_PRICE: (total - donation, PARTIAL_PERCENT),
            WayOut.PART_OF_CANCELLED_EVENT: (total - donation, PARTIAL_PERCENT),
            WayOut.UNUSED_OF_CANCELLED_EVENT: (total - donation - used, 100),
            WayOut.ALL_OF_CANCELLED_EVENT: (total, 100),
            WayOut.BOX_OFFICE_OF_CANCELLED_EVENT: (total - first - used, 100),
        }[way_out]
        return value * percent // 100

    def _requested_items(self) -> list[Json]:
        """Return the JSON of each ordered ticket, without the fields that the way does not support."""
        omitted_fields = lacking_fields(self._differences)
        if Rule.AUTO_ASSIGNS_SEATS in self._differences:
            omitted_fields.append("spot")  # the chosen seat
        if Rule.FORGETS_ANSWERS in self._differences:
            omitted_fields.append("answers")
        items = without(self._sale.party, *omitted_fields)
        if Rule.OMITS_FILES in self._differences:
            items = without(items, FILE_QUESTION)
        # A pass books only one ticket.
        return items[-1:] if self._cell.way is Way.PASS else items

    # Validity

    @property
    def _needs_next_step(self) -> bool:
        """Whether the order needs capacity from the next price tier, because the current tier is sold out."""
        return self._sale.is_step_sold_out and self._cell.way not in WAYS_KEEPING_SEATS

    def _is_refused(self, items: list[Json]) -> bool:
        sale = self._sale
        has_ended = self._is_over(sale.days[-1]) and self._cell.way not in (
            *AMENDING_WAYS,
            *WAYS_KEEPING_SEATS,
        )
        is_full = sale.quota < len(items) and self._cell.way not in (*WAYS_KEEPING_SEATS, Way.CHANGE_OF_TYPE)
        is_full |= self._needs_next_step and Rule.NEXT_PRICE_STEP not in self._differences
        price_has_risen = _lowest_price(sale.ticket_type) > _lowest_price(self._cell.before.ticket_type)
        if has_ended or is_full or (price_has_risen and Rule.NO_MORE_EXPENSIVE_DATE in self._differences):
            return True
        needs_code = any("discount" not in code for code in sale.event.get("access_codes", ()))
        tickets = sum(item["category"] != DONATION for item in items)
        violated = {
            Policy.SALE_PERIOD: "windows" in sale.event,
            # `plan` holds settings that exist from the start, and `change` those that are made later.
            Policy.TYPE_SALE_PERIOD: "closes_at" in self._interlude.plan.ticket_type,
            Policy.WITHDRAWN_TYPE: "closes_at" in self._interlude.change.ticket_type,
            Policy.HIDDEN_TYPE: "hidden" in sale.ticket_type
            and not (needs_code and self._uses_code(items[-1])),
            Policy.REQUIRED_CODE: needs_code and "access_code" not in self._order,
            Policy.ORDER_LIMIT: tickets > sale.event.get("seats_per_registration", tickets),
            Policy.PERSONAL_LIMIT: tickets > sale.event.get("seats_per_person", tickets),
            Policy.INVITATION: "invited_only" in sale.event
            and self._cell.way not in (Way.INVITATION, Way.COMPANION),
            Policy.REQUIRED_ANSWER: any(self._missing_answers(item) - {FILE_QUESTION} for item in items),
        }
        # A policy that is listed among the way's differences does not apply to that way.
        return any(violated[policy] for policy in violated.keys() - self._differences)

    def _usable_part(self, item: Json) -> Json | None:
        """Return the ticket without add-ons whose slot has lapsed, or None if the ticket itself is
        unusable.
        """
        if not any(map(self._is_day_usable, self._days(item))):
            return None
        has_begun = self._interlude.until > DAYS[FIRST_DAY] + SLOT_DELAY
        is_too_late = has_begun and Policy.BEGUN_SLOT not in self._differences
        if "slot" in item and self._cell.way in WAYS_KEEPING_SEATS:
            is_too_late = False  # the ticket has its slot already
        if self._interlude.cancels_slot or is_too_late or not self._is_day_usable(FIRST_DAY):
            return None if "slot" in item else without(item, "timed_addons")
        return item

    def _days(self, item: Json) -> tuple[str, ...]:
        return (
            (FIRST_DAY,)
            if "slot" in item
            else self._sale.ticket_types[item["category"]].get("days", self._sale.days)
        )

    def _is_cancelled(self, day: str) -> bool:
        return self._interlude.cancels_day and day == FIRST_DAY

    def _is_over(self, day: str) -> bool:
        return self._interlude.until > DAYS[day] + DAY_LENGTH

    def _is_day_usable(self, day: str) -> bool:
        return not self._is_cancelled(day) and (
            not self._is_over(day) or Policy.PAST_PERIOD in self._differences
        )

    def _missing_answers(self, item: Json) -> frozenset[str]:
        questions = self._sale.event.get("form", {}).get("questions", ())
        asked = {question["key"] for question in questions if item["category"] in question["categories"]}
        return frozenset(asked - item.get("answers", {}).keys())

    # Prices

    def _ticket(self, item: Json) -> Ticket:
        original_type = self._cell.before.ticket_types[item["category"]]
        keeps_price = Rule.KEEPS_LIST_PRICE in self._differences
        type_key = (
            NEXT_PRICE_STEP_TYPE
            if self._needs_next_step and item["category"] == TESTED_TYPE
            else item["category"]
        )
        price = _price(original_type if keeps_price else self._sale.ticket_types[type_key])
        if Rule.GETS_LOWERED_PRICE in self._differences:
            price = min(price, _price(self._sale.ticket_types[type_key]))
        if not self._has_explicit_price(item):
            price = item.get("price_minor", price)
        price = 0 if Rule.PREPAID in self._differences else int(price * self._charged_fraction(item))
        starts = [
            DAYS[day] + SLOT_DELAY * ("slot" in item)
            for day in self._days(item)
            if not self._is_cancelled(day)
        ]
        return Ticket(
            item | {"category": type_key},
            price,
            tuple(starts),
            self._uses_code(item),
            self._missing_answers(item),
        )

    def _uses_code(self, item: Json) -> bool:
        is_added = item["category"] == TESTED_TYPE and Rule.NO_CODE_FOR_NEW_TICKET in self._differences
        is_exempt = is_added or item["category"] == DONATION
        return "access_code" in self._order and not is_exempt

    def _charged_fraction(self, item: Json) -> Fraction:
        """Return the part of a ticket's days that is charged. A recorded past visit costs the full price."""
        if item["category"] == DONATION:
            return Fraction(1)
        was_already_booked = self._cell.way in AMENDING_WAYS and item["category"] == ORDINARY_TYPE
        joins_late = self._sale.event.get("prorated") and not (
            was_already_booked or self._is_freely_priced(item) or Rule.PAYS_FOR_PAST_DAYS in self._differences
        )
        # The pages show a type's price before a slot is chosen, so the type's days count, not the slot's.
        days = charged = self._days(without(item, "slot"))
        if joins_late or Rule.DEDUCTS_REFUNDED_DAYS in self._differences:
            charged = [day for day in charged if not self._is_cancelled(day)]
        if joins_late:
            charged = [day for day in charged if not self._is_over(day)]
        return Fraction(len(charged or days), len(days))

    def _has_explicit_price(self, item: Json) -> bool:
        """Return whether the request sets the ticket's price explicitly, and the way accepts such a price."""
        return Rule.STATED_PRICE in self._differences and "price_minor" in item

    def _is_freely_priced(self, item: Json) -> bool:
        """Return whether the ticket is a donation, or has a price that buyers choose."""
        return item["category"] == DONATION or "minimum_minor" in self._sale.ticket_types[item["category"]]

    def _total(self, tickets: list[Ticket], party_size: int) -> int:
        """Sum the prices, most expensive first. Each ticket gets the better of code and quantity discount."""
        party_size -= sum(self._is_freely_priced(ticket.item) for ticket in tickets)
        total = position = 0
        for ticket in sorted(tickets, key=lambda ticket: -ticket.price_minor):
            percent = self._code_percent(ticket) or self._exported_percent(ticket.item)
            if not self._is_freely_priced(ticket.item):
                position += 1
                percent = max(percent, self._quantity_percent(position, party_size))
            price = ticket.price_minor
            if self._has_explicit_price(ticket.item):
                # The ticket gets no discount, but counts for the other tickets' discounts.
                price = ticket.item["price_minor"]
                percent = 0
            total += price * (100 - percent) // 100 + sum(self._extra_prices(ticket))
        return total

    def _extra_prices(self, ticket: Ticket) -> list[int]:
        """Return the prices of a ticket's extras, which get the code's discount but no quantity discount."""
        return [
            _price(self._sale.ticket_types[extra["category"]]) * (100 - self._code_percent(ticket)) // 100
            for extra in extras_of(ticket.item)
        ]

    def _code_percent(self, ticket: Ticket) -> int:
        code = self._sale.event["access_codes"][0] if ticket.uses_code else {}
        return code.get("discount", {}).get("percent", 0)

    def _exported_percent(self, item: Json) -> int:
        """Return the discount that a chosen price brings along from the exported order."""
        is_chosen = item["category"] != DONATION and self._is_freely_priced(item)
        is_kept = is_chosen and Rule.KEEPS_CHOSEN_DISCOUNT in self._differences
        code = self._sale.event["access_codes"][0] if is_kept and "access_code" in self._sale.order else {}
        return code.get("discount", {}).get("percent", 0)

    def _quantity_percent(self, position: int, party_size: int) -> int:
        for discount in self._sale.event.get("quantity_discounts", ()):
            if (party_size if discount.get("all_tickets") else position) >= discount["min_tickets"]:
                return discount["percent"]
        return 0


def _price(ticket_type: Json) -> int:
    return ticket_type["price"]["amount_minor"]


def _lowest_price(ticket_type: Json) -> int:
    """Return the least that a buyer must pay. If buyers choose the price, the listed one is a suggestion."""
    return ticket_type.get("minimum_minor", _price(ticket_type))
