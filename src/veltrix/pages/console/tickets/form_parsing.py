"""Parses the ticket types and extras (add-ons) of the Tickets form into parts of an API request body.

The form has one row of fields per ticket type, but the API's `categories` have one entry per price step. The
row "Regular, €20, but €15 for the first 50" thus becomes two steps. The final step (€20) has the type's key
and settings, and goes on sale `after` the earlier step.

Limits are stored as pools of seats. Both steps count against the venue pool, which all tickets share, and
against the type's own pool. The €15 step also has a pool of 50.

`patches.py` calls `parse_row` for each row and then collects the results. Only changed fields are parsed, so
other values stay exactly as stored. `form_fields.py` describes the fields.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from datetime import UTC, datetime
from itertools import pairwise
from typing import Any, Final, NamedTuple

import msgspec

from veltrix.domain import limits
from veltrix.formats.formatting.number_parsing import ParseFailure
from veltrix.formats.formatting.venues import ONLINE_POOL, takes_online_seat
from veltrix.foundation.schemas.events import EventOut, TicketTypeOut
from veltrix.foundation.schemas.figures import FiguresOut
from veltrix.pages.console.common.events import is_hybrid
from veltrix.pages.console.common.forms import slugify, unique_key
from veltrix.pages.console.common.text_edits import edited_text
from veltrix.pages.console.common.ticket_types import (
    SteppedTicketType,
    currency_of,
    is_over,
    price_areas,
    step_pool,
    ticket_types,
    vat_rate,
    venue_pool,
)
from veltrix.pages.console.tickets.form_fields import HIDDEN
from veltrix.pages.console.tickets.form_values import Row
from veltrix.pages.console.tickets.tax_parts import parse_tax_parts, scale_tax_parts

TicketTypeBody = dict[str, Any]
"""A price step in a request's `categories`. Invalid input appears in it as `ParseFailure`."""

_NEW_TYPE_DEFAULTS: Final[Mapping[str, Any]] = {
    "title": None, "price": {"amount_minor": 0, "currency": "EUR"}, "opens_at": None, "closes_at": None,
    "summary": None, "addon_to": None, "group": None, "hidden": False, "after": None, "tax_percent": 0.0,
    "minimum_minor": None, "needs_code": False, "tax_parts": [], "worth_minor": None, "card": None,
    "needs_approval": False,
}  # fmt: skip
"""The default fields of a new ticket type."""
_SHARED_STEP_FIELDS: Final = ("summary", "hidden", "needs_code", "needs_approval", "tax_percent", "opens_at")
"""The fields that all price steps of a ticket type share."""
_FINAL_STEP_FIELDS: Final = {
    "": "title", "/price": "price", "/minimum_minor": "least", "/tax_percent": "tax", "/opens_at": "opens",
    "/closes_at": "closes", "/summary": "summary", "/group": "group", "/pools": "seats",
    "/needs_approval": "approval", "/tax_parts": "part_price", "/worth_minor": "worth", "/admits": "admits",
    "/tax_parts/0/title": "part", "/tax_parts/0/tax_percent": "part_tax",
    "/membership": "members", "/membership/list": "members", "/membership/per_member": "per_member",
}  # fmt: skip
"""The form field that shows the errors of each JSON pointer within a `categories` entry."""
_EARLIER_STEP_FIELDS: Final = {
    "": "price",
    "/price": "price",
    "/title": "title",
    "/closes_at": "until",
    "/pools": "sold",
}


class Sales(NamedTuple):
    """Ticket counts by price step key. `taken` counts the tickets that hold a seat."""

    taken: Mapping[str, int]
    taken_or_waitlisted: Mapping[str, int]
    figures: Mapping[str, FiguresOut]


class TicketTypesParser:
    """Applies the form's changes to an event's ticket types, extras and pools."""

    def __init__(self, event: EventOut, form: Row, now_ms: int, sales: Sales) -> None:
        self._event = event
        self._is_draft: bool = event.status == "draft"  # publishing fixes the currency and the pools
        self._now = datetime.fromtimestamp(now_ms // 1000, UTC).isoformat()
        self._now_ms = now_ms
        self._sales = sales
        self._currency = (form.text("currency") if self._is_draft else "") or currency_of(event)
        self._currency_changed = self._is_draft and form.changed("currency")
        self._stored_types = {stored_type.key: stored_type for stored_type in ticket_types(event)}
        self._vat = vat_rate(event)
        # The price areas of a seating plan are pools too. Their sizes follow from the plan, so none of them
        # is treated as the venue pool.
        self._areas = price_areas(event)
        self._venue_pool = "" if venue_pool(event) in self._areas else venue_pool(event)
        # The price steps of each parsed ticket type, with the final step last.
        self._parsed_types: list[list[TicketTypeBody]] = []
        self._public_keys: set[str] = set()
        self._is_reordered = False
        # Form field names for error messages, by price step key plus JSON pointer, or by "pool KEY".
        self._error_fields: dict[str, str] = {}
        self.delete_fields: dict[str, str] = {}
        """The form field that deleted a ticket type, by the key of each of its price steps."""
        self.new_online_keys: list[str] = []
        """The keys of the new ticket types that take online seats."""
        self.pools: dict[str, dict[str, Any]] = {pool.key: msgspec.to_builtins(pool) for pool in event.pools}
        self._used_keys = {*self.pools, *(stored_step.key for stored_step in event.ticket_types)}
        for row in form.rows("p"):  # the rows "p0.", "p1.", … are the shared pools
            self._parse_shared_capacity(row)

    def parse_row(self, row: Row, *, extra: bool) -> None:
        """Parse the row of a ticket type or extra. An empty new row is skipped."""
        stored_type = self._stored_types.get(row.text("key"))
        # "gone" marks a row for deletion, and "open" marks the row that is being edited.
        if row.text("gone") and self._delete(row, stored_type):
            return
        if stored_type is None and not any(row.text(name) for name in ("title", "price", "open")):
            return
        # "place" is the row's position in the list.
        self._is_reordered = self._is_reordered or (stored_type is not None and row.changed("place"))
        final_step = self._parse_final_step(row, stored_type, extra=extra)
        steps = self._parse_earlier_steps(row, stored_type, final_step)
        # `after` links each price step to the step before it.
        if steps:
            final_step["after"] = steps[-1]["key"]
        elif stored_type is not None and stored_type.steps:
            # All earlier steps were removed, so the final step follows whatever the first of them followed.
            final_step["after"] = stored_type.steps[0].after
        self._parsed_types.append([*steps, final_step])
        self._record_error_fields(final_step, row, _FINAL_STEP_FIELDS)
        if not row.text("who"):  # no restriction on who may buy
            self._public_keys.update(step["key"] for step in self._parsed_types[-1])

    def apply_day_capacities(self, form: Row) -> None:
        """Apply per-day capacities: each ticket takes a seat in the pool of every day it is valid on."""
        days = [day.key for day in self._event.days]
        if form.text("seats_day") and self._venue_pool:
            for day in days:
                self._resize(day, form, "seats_day")
            # Resize the venue pool, and the pools of ticket types that are as large, so that they do not
            # limit sales: 100 seats per day ("seats_day") on three days allow 300 day tickets.
            venue_capacity = self.pools[self._venue_pool]["capacity"]
            if isinstance(seats := form.integer("seats_day"), int):
                type_pools = [stored.pool for stored in self._stored_types.values() if not stored.is_extra]
                for pool in (self._venue_pool, *type_pools):
                    if pool and pool not in days and self.pools[pool]["capacity"] == venue_capacity:
                        self.pools[pool]["capacity"] = seats * len(days)
        # Reassign the day pools of each step, unless its days are unchanged and no daily capacity is set.
        stored_days = {stored_step.key: stored_step.days or None for stored_step in self._event.ticket_types}
        for step in self.ticket_types:
            valid_days = step.get("days") or None
            is_new = step["key"] not in stored_days
            is_changed = form.text("seats_day") or is_new or stored_days[step["key"]] != valid_days
            is_at_venue = isinstance(step["pools"], list) and not takes_online_seat(step["pools"])
            if is_changed and is_for_people(step) and is_at_venue:
                others = [pool for pool in step["pools"] if pool not in days]
                step["pools"] = others + [day for day in valid_days or days if day in self.pools]

    # -- results

    @property
    def ticket_types(self) -> list[TicketTypeBody]:
        """The price steps of all parsed ticket types and extras, as entries of the API's `categories`."""
        return [step for steps in self._parsed_types for step in steps]

    @property
    def keys(self) -> list[str]:
        """The keys of all tickets and extras."""
        return [steps[-1]["key"] for steps in self._parsed_types]

    @property
    def has_prices(self) -> bool:
        """Whether any price step has a price or lets the buyer choose an amount."""
        return any(
            step["price"]["amount_minor"] or step["minimum_minor"] is not None for step in self.ticket_types
        )

    def price_step_keys(self, keys: Collection[str]) -> list[str]:
        """Return the keys of all price steps of these ticket types."""
        return [step["key"] for steps in self._parsed_types if steps[-1]["key"] in keys for step in steps]

    def checked_types(self, row: Row, *, before: bool = False) -> list[str]:
        """Return the keys of the ticket types checked in a row; with `before`, as they were before the
        edit.
        """
        if before:
            return [key for key in self.keys if row.original_text(f"for.{key}")]
        return [key for key in self.keys if row.text(f"for.{key}")]

    def updated_references(self, keys: list[str]) -> list[str]:
        """Return the keys without deleted price steps, and with new steps of the same ticket types."""
        remaining = {step["key"] for step in self.ticket_types}
        existing = {stored_step.key for stored_step in self._event.ticket_types}
        return [key for key in keys if key in remaining] + [
            key for key in self.price_step_keys(keys) if key not in existing
        ]

    def is_public(self, step: TicketTypeBody) -> bool:
        """Whether the form makes this price step available without a code."""
        return step["key"] in self._public_keys

    def ordered_steps(self) -> list[TicketTypeBody]:
        """Return all price steps, in their original order unless any were moved, added or removed."""
        stored_keys = [stored_step.key for stored_step in self._event.ticket_types]
        step_by_key = {step["key"]: step for step in self.ticket_types}
        if step_by_key.keys() == set(stored_keys) and not self._is_reordered:
            return [step_by_key[key] for key in stored_keys]
        return [*step_by_key.values()]

    def fields_by_pointer(self) -> dict[str, str]:
        """Map JSON pointers in the request body to form fields, so that API errors appear at their field."""
        fields = {"/categories": next(iter(self.delete_fields.values()), "")}  # if all were deleted
        for index, step in enumerate(self.ordered_steps()):
            for suffix in _FINAL_STEP_FIELDS | _EARLIER_STEP_FIELDS:
                if field := self._error_fields.get(f"{step['key']}{suffix}"):
                    fields[f"/categories/{index}{suffix}"] = field
        for index, pool in enumerate(self.pools):
            if field := self._error_fields.get(f"pool {pool}"):
                fields[f"/pools/{index}"] = field
        return fields

    # -- parsing

    def _parse_shared_capacity(self, row: Row) -> None:
        """Parse a shared capacity, and resize the ticket types that have no limit of their own."""
        pool = self.pools.get(row.text("key"))
        if pool is None or not row.changed("seats"):
            return
        old_capacity = pool["capacity"]
        self._resize(pool["key"], row, "seats")
        for stored_type in self._stored_types.values():
            own_pool = self.pools.get(stored_type.pool)
            if (
                pool["key"] == self._seats_pool(stored_type.key)
                and own_pool is not None
                and own_pool["capacity"] == old_capacity
            ):
                own_pool["capacity"] = self.pools[pool["key"]]["capacity"]

    def _seats_pool(self, type_key: str) -> str:
        """Return the pool from which a ticket type without a price area takes its seats."""
        stored_type = self._stored_types.get(type_key)
        return ONLINE_POOL if stored_type and takes_online_seat(stored_type.last.pools) else self._venue_pool

    def _resize(self, pool: str, row: Row, name: str) -> None:
        """Set a pool's capacity from the field `name`, which counts tickets rather than seats.

        An empty field means the capacity of the row's price area, or else of the venue or the online seats.
        """
        self._error_fields[f"pool {pool}"] = row.prefix + name
        capacity: Any = row.integer(name)
        people_count = people_per_ticket(row.top_level_row) or 1
        seats_pool = self._seats_pool(row.top_level_row.text("key"))
        shared_pool = self.pools.get(row.text("area") or seats_pool)
        if isinstance(capacity, int):
            capacity *= people_count
            # A limit that is typed for a ticket type (a row "t") must be below the shared capacity.
            is_new_type_limit = name == "seats" and row.prefix.startswith("t") and row.changed(name)
            shared_seats = shared_pool and shared_pool["capacity"]
            if is_new_type_limit and isinstance(shared_seats, int) and capacity >= shared_seats:
                # The advice to add seats must not make anybody enlarge a room for online guests.
                is_room = is_hybrid(self._event) and (row.text("area") or seats_pool) != ONLINE_POOL
                capacity = ParseFailure("beyond_room" if is_room else "beyond_seats", count=shared_seats)
        elif capacity is None:
            capacity = (
                ParseFailure("missing")
                if shared_pool is None or pool == seats_pool
                else shared_pool["capacity"]
            )
        type_keys = (stored_step.key for stored_step in self._event.ticket_types if pool in stored_step.pools)
        sold = sum(self._sales.taken.get(key, 0) for key in type_keys)
        if isinstance(capacity, int) and capacity < sold:
            capacity = ParseFailure("fewer_than_sold", count=sold // people_count)
        self.pools[pool] = {"key": pool, "capacity": capacity}

    def _delete(self, row: Row, stored_type: SteppedTicketType | None) -> bool:
        """Record a ticket type's deletion, and return whether it can be left out of the request.

        After publication, an existing ticket type can only be hidden.
        """
        if stored_type is None:
            return True
        if self._is_draft:
            for pool in (
                stored_type.pool,
                *(step_pool(step, stored_type.last) for step in stored_type.steps),
            ):
                self.pools.pop(pool, None)
        self.delete_fields |= dict.fromkeys(stored_type.keys, f"{row.prefix}gone")
        return self._is_draft

    def _parse_final_step(
        self, row: Row, stored_type: SteppedTicketType | None, *, extra: bool
    ) -> TicketTypeBody:
        """Parse a row into its final price step. `stored_type` is None for a new row."""
        step: TicketTypeBody = (
            self._create_final_step(row, extra=extra)
            if stored_type is None
            else msgspec.to_builtins(stored_type.last)
        )
        zone = self._event.time_zone
        if row.changed("title") or stored_type is None:
            text = row.text("title")
            step["title"] = (
                edited_text(step["title"], text, row.language) if text else ParseFailure("missing")
            )
        if row.changed("summary"):
            step["summary"] = edited_text(step["summary"], row.text("summary"), row.language)
        # "least" is the minimum of a pay-what-you-want price.
        if row.changed("price", "least") or self._currency_changed:
            self._set_price(row, step)
        if row.changed("tax"):
            step["tax_percent"] = row.percent("tax")
        elif stored_type is None or (not stored_type.may_cost and row.changed("price", "least")):
            # A new or previously free type gets the event's VAT rate. A donation admits nobody and has none.
            step["tax_percent"] = self._vat if people_per_ticket(row) else 0.0
        if row.changed("part", "part_price", "part_tax"):
            step["tax_parts"] = parse_tax_parts(row, step)
        if row.changed("worth"):
            worth = row.amount("worth", step["price"]["currency"])
            step["worth_minor"] = worth if row.text("worth") else None
        if row.changed("opens"):
            step["opens_at"] = row.instant("opens", zone)
        if row.changed("closes", "off"):
            step["closes_at"] = row.instant("closes", zone)
        if row.changed("who"):
            step |= {"hidden": row.text("who") == HIDDEN, "needs_code": bool(row.text("who"))}
        if row.changed("approval"):
            step["needs_approval"] = bool(row.text("approval"))
        if row.changed("members", "per_member"):
            step["membership"] = _parse_membership(row)
        self._set_admits_and_pools(row, stored_type, step)
        if extra:
            self._set_extra(row, step)
        else:
            self._set_days(row, step)
        # A published type cannot be removed, so deleting hides it and ends its sale.
        if row.text("gone"):
            step |= {"hidden": True, "needs_code": True}
        return step | self._end_of_sale_fields(row, step)

    def _create_final_step(self, row: Row, *, extra: bool) -> TicketTypeBody:
        """Create the step of a new ticket type or extra."""
        key = self._reserve_key(slugify(row.text("title")) or "ticket")
        pools = self._create_pools(row, key, extra=extra)
        price = {"amount_minor": 0, "currency": self._currency}
        return {
            **_NEW_TYPE_DEFAULTS,
            "key": key,
            "pools": pools,
            "price": price,
            "addon_to": [] if extra else None,
        }

    def _create_pools(self, row: Row, key: str, *, extra: bool) -> list[str]:
        """Return the pools of a new row. The last one is its own, so that the row can be limited later.

        The quantity of the first online ticket type becomes the number of online seats.
        """
        is_online = row.text("area") == ONLINE_POOL and ONLINE_POOL not in self._areas
        if is_online:
            self.new_online_keys.append(key)
        if is_online and all(ONLINE_POOL not in step.pools for step in self._event.ticket_types):
            self.pools.pop(ONLINE_POOL, None)  # a deleted type may have left the pool behind
            if row.text("seats"):
                self._resize(ONLINE_POOL, row, "seats")
            else:
                self.pools[ONLINE_POOL] = {"key": ONLINE_POOL, "capacity": limits.ONLINE_SEATS}
            return [ONLINE_POOL]
        # A title such as "Online" must not use up the key of the online seats.
        own_pool = self._reserve_key(key) if key == ONLINE_POOL else key
        self._resize(own_pool, row, "seats")
        shared_pool = ONLINE_POOL if is_online else self._venue_pool
        return [own_pool] if extra or not shared_pool else [shared_pool, own_pool]

    def _reserve_key(self, base_key: str) -> str:
        key = unique_key(base_key, self._used_keys)
        self._used_keys.add(key)
        return key

    def _set_price(self, row: Row, step: TicketTypeBody) -> None:
        """Set the price and, if buyers choose what to pay, the minimum."""
        currency = self._currency if self._currency_changed else step["price"]["currency"]
        price = row.amount("price", currency)
        minimum = None
        if row.text("least"):
            minimum = row.amount("least", currency)
            price = price or minimum
        step |= {"price": {"amount_minor": price, "currency": currency}, "minimum_minor": minimum}

    def _set_admits_and_pools(
        self, row: Row, stored_type: SteppedTicketType | None, step: TicketTypeBody
    ) -> None:
        """Set how many people the ticket admits, and its pools. A donation needs no pool."""
        if row.changed("admits"):
            step["admits"] = row.integer("admits") if row.text("admits") else 1
            if stored_type and not self._is_draft:
                return  # the API refuses the change
        if not (people_per_ticket(row) or row.text("seats")):
            self.pools.pop(stored_type.pool if stored_type else step["pools"][-1], None)
            step["pools"] = []
            return
        if self._venue_pool and not step["pools"]:
            step["pools"] = [self._venue_pool]
        self._set_area(row, step)
        if stored_type is not None and row.changed("seats", "area", "admits"):
            self._set_limit(row, stored_type, step)

    def _set_area(self, row: Row, step: TicketTypeBody) -> None:
        if row.changed("area"):
            others = [pool for pool in step["pools"] if pool not in (*self._areas, row.text("area"))]
            step["pools"] = [row.text("area"), *others] if row.text("area") else others

    def _set_days(self, row: Row, step: TicketTypeBody) -> None:
        """Set the days on which a ticket is valid: None for all days, or `[]` for only its booked time
        slots.
        """
        days = [day.key for day in self._event.days]
        if row.changed("slots_only", *(f"day.{key}" for key in days)):
            ticked_days = [key for key in days if row.text(f"day.{key}")]
            step["days"] = ticked_days if ticked_days or row.text("slots_only") else None

    def _set_extra(self, row: Row, step: TicketTypeBody) -> None:
        """Set an extra's group of alternatives and the ticket types to which it can be added."""
        if row.changed("group"):
            # A name without Latin letters or digits has no slug, and is passed on for the API to report.
            step["group"] = slugify(row.text("group")) or row.text("group") or None
        if self.checked_types(row) != self.checked_types(row, before=True):
            step["addon_to"] = self.price_step_keys(self.checked_types(row))
        elif step["addon_to"]:
            # An empty list would mean all ticket types, so deleting the last listed type is an error.
            step["addon_to"] = self.updated_references(step["addon_to"]) or ParseFailure("no_ticket_left")

    def _set_limit(self, row: Row, stored_type: SteppedTicketType, step: TicketTypeBody) -> None:
        """Set an existing ticket type's limit. Once the type is ordered, a limit can only be resized."""
        if stored_type.pool:
            self._resize(stored_type.pool, row, "seats")
        elif not any(map(self._sales.taken_or_waitlisted.get, stored_type.keys)):
            pool = self._reserve_key(step["key"])
            self._resize(pool, row, "seats")
            step["pools"] = [*step["pools"], pool]
        else:
            step["pools"] = ParseFailure("late_limit")

    def _parse_earlier_steps(
        self, row: Row, stored_type: SteppedTicketType | None, final_step: TicketTypeBody
    ) -> list[TicketTypeBody]:
        """Parse the price steps before the last one."""
        stored_steps = (
            {} if stored_type is None else {stored_step.key: stored_step for stored_step in stored_type.steps}
        )
        steps: list[TicketTypeBody] = []
        for step_row in row.rows("s"):
            stored_step = stored_steps.get(step_row.text("key"))
            if step_row.text("until") or step_row.text("sold") or step_row.text("price"):
                steps.append(self._parse_earlier_step(row, step_row, stored_step, final_step))
            elif stored_step is not None and not self._is_draft:  # it was on sale, and ends now
                closes_at = (
                    stored_step.closes_at if is_over(stored_step.closes_at, self._now_ms) else self._now
                )
                steps.append(
                    msgspec.to_builtins(stored_step)
                    | {"closes_at": closes_at}
                    | _shared_step_fields(final_step)
                )
            elif stored_step is not None and stored_type is not None:
                self.pools.pop(step_pool(stored_step, stored_type.last), None)
        for previous, step in pairwise(steps):
            step["after"] = previous["key"]
        return steps

    def _parse_earlier_step(
        self, row: Row, step_row: Row, stored_step: TicketTypeOut | None, final_step: TicketTypeBody
    ) -> TicketTypeBody:
        """Parse an earlier price step, which ends on a date, after a quantity, or both."""
        step: TicketTypeBody
        if stored_step:
            step = msgspec.to_builtins(stored_step)
        else:
            key = self._reserve_key(final_step["key"])
            step = {**final_step, "key": key, "after": None, "minimum_minor": None}
        step |= _shared_step_fields(final_step)
        if stored_step is None or step_row.changed("title") or row.changed("title"):
            step_title = step_row.text("title")
            if step_title:
                stored_title = step["title"] if stored_step else None
                step["title"] = edited_text(stored_title, step_title, row.language)
            else:
                step["title"] = final_step["title"]
        if stored_step is None or step_row.changed("price") or self._currency_changed:
            currency = final_step["price"]["currency"]
            step["price"] = {"amount_minor": step_row.amount("price", currency), "currency": currency}
        step |= {
            "tax_parts": scale_tax_parts(final_step, step["price"]["amount_minor"]),
            "worth_minor": final_step["worth_minor"],
        }
        if stored_step is None or step_row.changed("until"):
            step["closes_at"] = step_row.instant("until", self._event.time_zone)
        self._limit_step(step_row, stored_step, step, final_step)
        if step["closes_at"] is None and not step_row.text("sold"):
            step["closes_at"] = ParseFailure("no_end")
        self._record_error_fields(step, step_row, _EARLIER_STEP_FIELDS)
        self._record_error_fields(step, row, _FINAL_STEP_FIELDS)
        return step | self._end_of_sale_fields(row, step)

    def _limit_step(
        self,
        step_row: Row,
        stored_step: TicketTypeOut | None,
        step: TicketTypeBody,
        final_step: TicketTypeBody,
    ) -> None:
        """Set a price step's pools: those of the last step, plus its own if it has a quantity limit."""
        if isinstance(final_step["pools"], ParseFailure):
            return
        pool = step_pool(stored_step, self._stored_types[final_step["key"]].last) if stored_step else ""
        # "sold" is the quantity after which the step ends. A published step cannot lose its pool.
        if step_row.text("sold") and not pool and self._sales.taken_or_waitlisted.get(step["key"]):
            step["pools"] = ParseFailure("late_limit")
            return
        if step_row.text("sold") and not pool:
            pool = self._reserve_key(step["key"])
        if pool and self._is_draft and not step_row.text("sold"):
            del self.pools[pool]
            pool = ""
        elif pool and (
            stored_step is None or step_row.changed("sold") or step_row.top_level_row.changed("admits")
        ):
            self._resize(pool, step_row, "sold")
        pools = [*final_step["pools"], *([pool] if pool else [])]
        if set(pools) != set(step["pools"]):
            step["pools"] = pools

    def _end_of_sale_fields(self, row: Row, step: TicketTypeBody) -> dict[str, Any]:
        """Return the fields that take a price step off sale now, if the form requests that."""
        ends_sale = row.text("gone") or (row.text("off") and row.changed("off"))
        if not ends_sale or is_over(step["closes_at"], self._now_ms):
            return {}
        sold = self._sales.taken_or_waitlisted.get(step["key"], 0)
        if row.text("gone") and sold:
            self._error_fields[f"{step['key']}/closes_at"] = f"{row.prefix}gone"
            return {"closes_at": ParseFailure("sold_already", count=sold)}
        return {"closes_at": self._now, "opens_at": None}

    def _record_error_fields(
        self, step: TicketTypeBody, row: Row, fields_by_suffix: Mapping[str, str]
    ) -> None:
        """Record which form field shows the errors of each part of a step, unless one is already recorded."""
        named = {f"{step['key']}{suffix}": row.prefix + name for suffix, name in fields_by_suffix.items()}
        self._error_fields = named | self._error_fields


def people_per_ticket(row: Row) -> int:
    """Return how many people the row's ticket admits; 1 if the field is empty or invalid."""
    admits = row.integer("admits")
    return admits if isinstance(admits, int) else 1


def is_for_people(step: TicketTypeBody) -> bool:
    """Return whether the price step admits people, unlike an extra or a donation."""
    return step["addon_to"] is None and step.get("admits") != 0


def _parse_membership(row: Row) -> dict[str, Any] | None:
    if not row.text("members"):
        return None
    return {
        "list": row.text("members"),
        "per_member": row.integer("per_member") if row.text("per_member") else 1,
    }


def _shared_step_fields(final_step: TicketTypeBody) -> TicketTypeBody:
    names = (*_SHARED_STEP_FIELDS, "days", "admits", "membership", "entry_hours")
    return {name: final_step[name] for name in names if name in final_step}
