"""Flattens an event into the form fields of the console's Tickets page. `patches.py` converts them back.

Each listed object is a numbered row of fields. If the first ticket type costs €20, or €15 for the first 50
buyers, its row has `t0.price=20` and the nested row `t0.s0.price=15`, `t0.s0.sold=50`. These successive
prices are its price steps. A row's `key` identifies its object, and `place` is its sort position.

Capacities are stored as pools of seats. A ticket can count against several pools: the venue's, its type's and
its price step's.
"""

from __future__ import annotations

from typing import Final

from veltrix.foundation.schemas.access_codes import AccessCodeOut
from veltrix.foundation.schemas.events import EventOut
from veltrix.pages.console.common.pages import Fields
from veltrix.pages.console.common.ticket_types import (
    Code,
    SteppedTicketType,
    area_of,
    code_protected_keys,
    codes_of,
    currency_of,
    is_over,
    key_of,
    price_areas,
    seats_pool,
    step_pool,
    ticket_types,
    venue_pool,
)
from veltrix.pages.console.tickets.form_values import (
    amount_text,
    default_text,
    format_local_time,
    last_day,
    percent_text,
)

NEEDS_CODE, HIDDEN = "code", "hidden"
"""Access restrictions: the ticket type requires a code, or is also hidden without one."""
FREE, PERCENT, AMOUNT_OFF, FIXED_PRICE = "free", "percent", "less", "price"
"""The kinds of discount that a code can give."""
IS_EXTRA_BY_LETTER: Final = {"t": False, "x": True}
"""The prefix letters of ticket types ("t") and of extras ("x"), which are add-ons to a ticket."""


def fields_of(event: EventOut, language: str, now_ms: int) -> Fields:
    """Return all form fields with their current values. Amounts are formatted for `language`."""
    capacities = _capacities(event)
    types = ticket_types(event)
    fields = {
        "currency": currency_of(event),
        # The most tickets per order, and per person.
        "seats_each": str(event.tickets_per_registration),
        "seats_person": str(event.tickets_per_person or ""),
        "one_per_email": _checkbox_value(event.one_per_email),
    }
    type_keys = [ticket_type.key for ticket_type in types]
    for row, pool_key in enumerate(_shared_pools(event, types)):
        fields |= {f"p{row}.key": pool_key, f"p{row}.seats": str(capacities[pool_key])}
    for letter, is_extra in IS_EXTRA_BY_LETTER.items():
        types_of_kind = [ticket_type for ticket_type in types if ticket_type.is_extra == is_extra]
        for row, ticket_type in enumerate(types_of_kind):
            row_fields = {"key": ticket_type.key, "place": str(row)}
            row_fields |= _ticket_type_fields(ticket_type, event, language, now_ms)
            # Extras of one group exclude each other. `addon_to` lists the types that an extra goes with.
            if is_extra:
                row_fields["group"] = ticket_type.last.group or ""
                row_fields |= _ticket_type_checkboxes(ticket_type.last.addon_to or [], type_keys)
            row_fields |= _price_step_fields(ticket_type, capacities, event.time_zone, language)
            fields |= {f"{letter}{row}.{name}": text for name, text in row_fields.items()}
    for row, discount in enumerate(event.quantity_discounts):
        row_fields = {"percent": str(discount.percent), "min_tickets": str(discount.min_tickets)}
        row_fields["all_tickets"] = _checkbox_value(discount.all_tickets)
        row_fields |= _ticket_type_checkboxes(discount.ticket_types, type_keys)
        fields |= {f"d{row}.{name}": text for name, text in row_fields.items()}
    # The letter is "c" for access codes, and "b" for batches of single-use codes.
    for letter, codes in codes_of(event).items():
        for row, code in enumerate(codes):
            row_fields = _code_fields(code, event, language)
            row_fields |= _ticket_type_checkboxes(code.ticket_types, type_keys)
            fields |= {f"{letter}{row}.{name}": text for name, text in row_fields.items()}
    return fields


def _capacities(event: EventOut) -> dict[str, int]:
    return {pool.key: pool.capacity for pool in event.pools}


def _shared_pools(event: EventOut, types: list[SteppedTicketType]) -> list[str]:
    """Return the keys of the pools that get a row of their own, the event-wide pool first.

    The pool of one ticket type or price step is edited in that type's row. The pool of a price area gets its
    size from the seating plan.
    """
    event_wide_pool = venue_pool(event)
    excluded = {event_wide_pool, *(ticket_type.pool for ticket_type in types)}
    excluded |= {step_pool(step, ticket_type.last) for ticket_type in types for step in ticket_type.steps}
    excluded |= {day.key for day in event.days if day.cancelled}  # their pools limit nothing
    others = [pool.key for pool in event.pools if pool.key not in excluded]
    return [pool for pool in (event_wide_pool, *others) if pool and pool not in price_areas(event)]


def _ticket_type_fields(
    ticket_type: SteppedTicketType, event: EventOut, language: str, now_ms: int
) -> Fields:
    """Return a ticket type's own fields. Its settings are stored on its final price step."""
    final_step = ticket_type.last
    zone = event.time_zone
    currency = final_step.price.currency
    has_ended = is_over(final_step.closes_at, now_ms)
    tax_part = final_step.tax_parts[0] if final_step.tax_parts else None
    membership = final_step.membership
    restriction = ""
    if final_step.hidden:
        restriction = HIDDEN
    elif ticket_type.key in code_protected_keys(event):
        restriction = NEEDS_CODE

    def amount_or_zero(minor: int | None) -> str:
        """Format an optional amount. `amount_text` would leave 0 blank, which means "not set"."""
        return "0" if minor == 0 else amount_text(minor, currency, language)

    return {
        "title": default_text(final_step.title),
        "summary": default_text(final_step.summary),
        "price": amount_text(final_step.price.amount_minor, currency, language),
        # The minimum of a pay-what-you-want price.
        "least": amount_or_zero(final_step.minimum_minor),
        "admits": "" if final_step.admits == 1 else str(final_step.admits),  # people per ticket
        "seats": _own_limit_text(ticket_type, event),
        **({"area": area_of(event, ticket_type)} if event.hall else {}),
        # Who may buy the ticket type; empty for everybody.
        "who": restriction,
        "approval": _checkbox_value(final_step.needs_approval),
        "members": "" if membership is None else membership.list_id,
        "per_member": "" if membership is None else str(membership.per_member),
        "tax": percent_text(final_step.tax_percent, language),
        # A part of the price with its own tax rate, such as food.
        "part": default_text(tax_part.title) if tax_part else "",
        "part_price": amount_text(tax_part.amount_minor, currency, language) if tax_part else "",
        "part_tax": percent_text(tax_part.tax_percent, language) if tax_part else "",
        # The ticket's value. Any amount paid above it is a donation.
        "worth": amount_or_zero(final_step.worth_minor),
        "opens": format_local_time(final_step.opens_at, zone),
        "closes": "" if has_ended else format_local_time(final_step.closes_at, zone),
        "off": _checkbox_value(has_ended),
        "slots_only": _checkbox_value(final_step.days == []),  # valid for time slots, but for no whole day
        **{f"day.{key}": "1" for key in final_step.days or ()},
    }


def _own_limit_text(ticket_type: SteppedTicketType, event: EventOut) -> str:
    """Return the ticket type's own limit in tickets; empty if it follows the shared capacity.

    Pools count seats, so a pool of 40 allows 10 family tickets for four.
    """
    capacities = _capacities(event)
    shared_capacity = capacities.get(seats_pool(event, ticket_type))
    own_capacity = capacities.get(ticket_type.pool)
    if own_capacity is None or own_capacity == shared_capacity:
        return ""
    return str(own_capacity // ticket_type.item_count)


def _price_step_fields(
    ticket_type: SteppedTicketType, capacities: dict[str, int], zone: str, language: str
) -> Fields:
    """Return the rows of the earlier price steps. Each lasts `until` a day, or until a quantity is `sold`."""
    fields: Fields = {}
    for row, step in enumerate(ticket_type.steps):
        title = default_text(step.title)
        pool = step_pool(step, ticket_type.last)
        fields |= {
            f"s{row}.key": step.key,
            f"s{row}.until": last_day(step.closes_at, zone),
            f"s{row}.sold": str(capacities[pool] // ticket_type.item_count) if pool else "",
            f"s{row}.price": amount_text(step.price.amount_minor, step.price.currency, language) or "0",
            f"s{row}.title": "" if title == default_text(ticket_type.last.title) else title,
        }
    return fields


def _code_fields(code: Code, event: EventOut, language: str) -> Fields:
    discount = code.discount
    currency = currency_of(event)
    kind, value = "", ""
    if discount and discount.percent is not None:
        kind = PERCENT
        value = percent_text(discount.percent, language)
    elif discount and discount.amount_minor is not None:
        kind = AMOUNT_OFF
        value = amount_text(discount.amount_minor, currency, language)
    elif discount:
        value = amount_text(discount.price_minor, currency, language)
        kind = FIXED_PRICE if value else FREE
    return {
        "key": key_of(code),
        "label": code.label,
        "kind": kind,
        "value": value,
        "until": last_day(code.closes_at, event.time_zone),
        **({"uses": str(code.uses or "")} if isinstance(code, AccessCodeOut) else {"count": str(code.count)}),
    }


def _ticket_type_checkboxes(chosen: list[str], keys: list[str]) -> Fields:
    """Return the ticked checkboxes for the ticket types to which an extra, discount or code applies."""
    return {f"for.{key}": "1" for key in keys if key in chosen}


def _checkbox_value(value: bool) -> str:
    return "1" if value else ""
