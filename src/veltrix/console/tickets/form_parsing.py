"""Parses the ticket types and extras (add-ons) of the Tickets form into parts of an API request body.

A ticket type may have several price steps, such as an early-bird price before the regular price. The API's
`categories` have one entry per step, and the final step's key identifies the ticket type. A pool is a
capacity limit; the venue pool is shared by all tickets. `form_fields` describes the field names. In addition,
`gone` marks a row for deletion, `open` marks the row being edited, and a price step's `sold` is the quantity
after which the step ends.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from datetime import UTC, datetime
from itertools import pairwise
from typing import Any, Final, NamedTuple

import msgspec

from veltrix.console.common.forms import slugify, unique_key
from veltrix.console.common.ticket_types import (
    SteppedTicketType,
    currency_of,
    is_over,
    price_areas,
    step_pool,
    ticket_types,
    vat_rate,
    venue_pool,
)
from veltrix.console.tickets.form_fields import HIDDEN
from veltrix.console.tickets.form_values import Row, edited_text
from veltrix.console.tickets.tax_parts import parse_tax_parts, scale_tax_parts
from veltrix.formatting.number_parsing import ParseFailure
from veltrix.schemas.events import CategoryOut, EventOut

TicketTypeBody = dict[str, Any]
"""An entry of a request's `categories`. Invalid input appears in it as `ParseFailure`."""

_NEW_TYPE_DEFAULTS: Final[Mapping[str, Any]] = {
    "title": None, "price": {"amount_minor": 0, "currency": "EUR"}, "opens_at": None, "closes_at": None,
    "summary": None, "addon_to": None, "group": None, "hidden": False, "after": None, "tax_percent": 0.0,
    "minimum_minor": None, "needs_code": False, "tax_parts": [], "worth_minor": None, "card": None,
    "needs_approval": False,
}  # fmt: skip
"""The default fields of a new ticket type."""
_SHARED_STEP_FIELDS: Final = ("summary", "hidden", "needs_code", "needs_approval", "tax_percent", "opens_at")
"""The fields that all price steps of a ticket type share."""
_LAST_STEP_FIELDS: Final = {
    "": "title", "/price": "price", "/minimum_minor": "least", "/tax_percent": "tax", "/opens_at": "opens",
    "/closes_at": "closes", "/summary": "summary", "/group": "group", "/pools": "seats",
    "/needs_approval": "approval", "/tax_parts": "part_price", "/worth_minor": "worth", "/admits": "admits",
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
        self._existing_types = {ticket.key: ticket for ticket in ticket_types(event)}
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
        self.pools: dict[str, dict[str, Any]] = {pool.key: msgspec.to_builtins(pool) for pool in event.pools}
        self._used_keys = {*self.pools, *(ticket_type.key for ticket_type in event.categories)}
        for row in form.rows("p"):  # the rows "p0.", "p1.", … are the shared pools
            self._parse_shared_capacity(row)

    def parse_row(self, row: Row, *, extra: bool) -> None:
        """Parse the row of a ticket type or extra. An empty new row is skipped."""
        ticket = self._existing_types.get(row.text("key"))
        if row.text("gone") and self._delete(row, ticket):
            return
        if ticket is None and not any(row.text(name) for name in ("title", "price", "open")):
            return
        # "place" is the row's position in the list.
        self._is_reordered = self._is_reordered or (ticket is not None and row.changed("place"))
        final_step = self._parse_last_step(row, ticket, extra=extra)
        steps = self._parse_earlier_steps(row, ticket, final_step)
        # `after` links each price step to the step before it.
        if steps:
            final_step["after"] = steps[-1]["key"]
        elif ticket is not None and ticket.steps:
            final_step["after"] = ticket.steps[0].after
        self._parsed_types.append([*steps, final_step])
        self._record_error_fields(final_step, row, _LAST_STEP_FIELDS)
        if not row.text("who"):  # no restriction on who may buy
            self._public_keys.update(entry["key"] for entry in self._parsed_types[-1])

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
                for pool in (
                    self._venue_pool,
                    *(ticket.pool for ticket in self._existing_types.values() if not ticket.is_extra),
                ):
                    if pool and pool not in days and self.pools[pool]["capacity"] == venue_capacity:
                        self.pools[pool]["capacity"] = seats * len(days)
        # Reassign the day pools of each entry, unless its days are unchanged and no daily capacity is set.
        stored_days = {ticket_type.key: ticket_type.days or None for ticket_type in self._event.categories}
        for entry in self.categories:
            valid_days = entry.get("days") or None
            is_changed = form.text("seats_day") or stored_days.get(entry["key"], ()) != valid_days
            if is_changed and is_for_people(entry) and isinstance(entry["pools"], list):
                others = [pool for pool in entry["pools"] if pool not in days]
                entry["pools"] = others + [day for day in valid_days or days if day in self.pools]

    # -- results

    @property
    def categories(self) -> list[TicketTypeBody]:
        """The price steps of all parsed ticket types and extras, as entries of the API's `categories`."""
        return [entry for steps in self._parsed_types for entry in steps]

    @property
    def keys(self) -> list[str]:
        """The keys of all tickets and extras."""
        return [steps[-1]["key"] for steps in self._parsed_types]

    @property
    def has_prices(self) -> bool:
        """Whether any price step has a price or lets the buyer choose an amount."""
        return any(
            entry["price"]["amount_minor"] or entry["minimum_minor"] is not None for entry in self.categories
        )

    def price_step_keys(self, keys: Collection[str]) -> list[str]:
        """Return the keys of all price steps of these ticket types."""
        return [entry["key"] for steps in self._parsed_types if steps[-1]["key"] in keys for entry in steps]

    def checked_types(self, row: Row, *, before: bool = False) -> list[str]:
        """Return the keys of the ticket types checked in a row; with `before`, as they were before the
        edit.
        """
        if before:
            return [key for key in self.keys if row.original_text(f"for.{key}")]
        return [key for key in self.keys if row.text(f"for.{key}")]

    def updated_references(self, keys: list[str]) -> list[str]:
        """Return the keys without deleted price steps, and with new steps of the same ticket types."""
        remaining = {entry["key"] for entry in self.categories}
        existing = {ticket_type.key for ticket_type in self._event.categories}
        return [key for key in keys if key in remaining] + [
            key for key in self.price_step_keys(keys) if key not in existing
        ]

    def is_public(self, entry: TicketTypeBody) -> bool:
        """Whether the form makes this price step available without a code."""
        return entry["key"] in self._public_keys

    def ordered_steps(self) -> list[TicketTypeBody]:
        """Return all price steps, in their original order unless any were moved, added or removed."""
        stored_keys = [ticket_type.key for ticket_type in self._event.categories]
        step_by_key = {entry["key"]: entry for entry in self.categories}
        if step_by_key.keys() == set(stored_keys) and not self._is_reordered:
            return [step_by_key[key] for key in stored_keys]
        return [*step_by_key.values()]

    def fields_by_pointer(self) -> dict[str, str]:
        """Map JSON pointers in the request body to form fields, so that API errors appear at their field."""
        fields = {"/categories": next(iter(self.delete_fields.values()), "")}  # if all were deleted
        for index, entry in enumerate(self.ordered_steps()):
            for suffix in _LAST_STEP_FIELDS | _EARLIER_STEP_FIELDS:
                if field := self._error_fields.get(f"{entry['key']}{suffix}"):
                    fields[f"/categories/{index}{suffix}"] = field
        for index, pool in enumerate(self.pools):
            if field := self._error_fields.get(f"pool {pool}"):
                fields[f"/pools/{index}"] = field
        return fields

    # -- parsing

    def _parse_shared_capacity(self, row: Row) -> None:
        """Parse a shared capacity, and resize the ticket types that have no lower limit of their own."""
        pool = self.pools.get(row.text("key"))
        if pool is None or not row.changed("seats"):
            return
        old_capacity = pool["capacity"]
        self._resize(pool["key"], row, "seats")
        for ticket in self._existing_types.values():
            own_pool = self.pools.get(ticket.pool)
            if (
                pool["key"] == self._venue_pool
                and own_pool is not None
                and own_pool["capacity"] >= old_capacity
            ):
                own_pool["capacity"] = self.pools[pool["key"]]["capacity"]

    def _resize(self, pool: str, row: Row, name: str) -> None:
        """Set a pool's capacity from the field `name`, which counts tickets rather than seats.

        An empty field means the capacity of the row's price area, or else of the venue pool.
        """
        self._error_fields[f"pool {pool}"] = row.prefix + name
        capacity: Any = row.integer(name)
        seat_count = people_per_ticket(row.top_level_row) or 1
        if isinstance(capacity, int):
            capacity *= seat_count
        elif capacity is None:
            shared_pool = self.pools.get(row.text("area") or self._venue_pool)
            capacity = (
                ParseFailure("missing")
                if shared_pool is None or pool == self._venue_pool
                else shared_pool["capacity"]
            )
        type_keys = (ticket_type.key for ticket_type in self._event.categories if pool in ticket_type.pools)
        sold = sum(self._sales.taken.get(key, 0) for key in type_keys)
        if isinstance(capacity, int) and capacity < sold:
            capacity = ParseFailure("fewer_than_sold", count=sold // seat_count)
        self.pools[pool] = {"key": pool, "capacity": capacity}

    def _delete(self, row: Row, ticket: SteppedTicketType | None) -> bool:
        """Record a ticket type's deletion, and return whether it can be left out of the request.

        After publication, an existing ticket type can only be hidden.
        """
        if ticket is None:
            return True
        if self._is_draft:
            for pool in (ticket.pool, *(step_pool(step, ticket.last) for step in ticket.steps)):
                self.pools.pop(pool, None)
        self.delete_fields |= dict.fromkeys(ticket.keys, f"{row.prefix}gone")
        return self._is_draft

    def _parse_last_step(self, row: Row, ticket: SteppedTicketType | None, *, extra: bool) -> TicketTypeBody:
        """Parse a row into the entry for its last price step."""
        body: TicketTypeBody = (
            self._create_entry(row, extra=extra) if ticket is None else msgspec.to_builtins(ticket.last)
        )
        zone = self._event.time_zone
        if row.changed("title") or ticket is None:
            text = row.text("title")
            body["title"] = (
                edited_text(body["title"], text, row.language) if text else ParseFailure("missing")
            )
        if row.changed("summary"):
            body["summary"] = edited_text(body["summary"], row.text("summary"), row.language)
        if row.changed("price", "least") or self._currency_changed:
            self._set_price(row, body)
        if row.changed("tax"):
            body["tax_percent"] = row.percent("tax")
        elif ticket is None or (not ticket.may_cost and row.changed("price", "least")):
            body["tax_percent"] = self._vat if people_per_ticket(row) else 0.0
        if row.changed("part", "part_price", "part_tax"):
            body["tax_parts"] = parse_tax_parts(row, body)
        if row.changed("worth"):
            worth = row.amount("worth", body["price"]["currency"])
            body["worth_minor"] = worth if row.text("worth") else None
        if row.changed("opens"):
            body["opens_at"] = row.instant("opens", zone)
        if row.changed("closes", "off"):
            body["closes_at"] = row.instant("closes", zone)
        if row.changed("who"):
            body |= {"hidden": row.text("who") == HIDDEN, "needs_code": bool(row.text("who"))}
        if row.changed("approval"):
            body["needs_approval"] = bool(row.text("approval"))
        self._set_admits_and_pools(row, ticket, body)
        if extra:
            self._set_extra(row, body)
        else:
            self._set_days(row, body)
        if row.text("gone"):
            body |= {"hidden": True, "needs_code": True}
        return body | self._end_of_sale_fields(row, body)

    def _create_entry(self, row: Row, *, extra: bool) -> TicketTypeBody:
        """Create the entry for a new ticket type or extra, with its own pool so that it can be limited
        later.
        """
        key = self._reserve_key(slugify(row.text("title")) or "ticket")
        self._resize(key, row, "seats")
        pools = [key] if extra or not self._venue_pool else [self._venue_pool, key]
        price = {"amount_minor": 0, "currency": self._currency}
        return {
            **_NEW_TYPE_DEFAULTS,
            "key": key,
            "pools": pools,
            "price": price,
            "addon_to": [] if extra else None,
        }

    def _reserve_key(self, base_key: str) -> str:
        key = unique_key(base_key, self._used_keys)
        self._used_keys.add(key)
        return key

    def _set_price(self, row: Row, body: TicketTypeBody) -> None:
        """Set the price and, if buyers choose what to pay, the minimum."""
        currency = self._currency if self._currency_changed else body["price"]["currency"]
        price = row.amount("price", currency)
        minimum = None
        if row.text("least"):
            minimum = row.amount("least", currency)
            price = price or minimum
        body |= {"price": {"amount_minor": price, "currency": currency}, "minimum_minor": minimum}

    def _set_admits_and_pools(self, row: Row, ticket: SteppedTicketType | None, body: TicketTypeBody) -> None:
        """Set how many people the ticket admits, and its pools. A donation needs no pool."""
        if row.changed("admits"):
            body["admits"] = row.integer("admits") if row.text("admits") else 1
            if ticket and not self._is_draft:
                return  # the API refuses the change
        if not (people_per_ticket(row) or row.text("seats")):
            self.pools.pop(ticket.pool if ticket else body["key"], None)
            body["pools"] = []
            return
        if self._venue_pool and not body["pools"]:
            body["pools"] = [self._venue_pool]
        self._set_area(row, body)
        if ticket is not None and row.changed("seats", "area", "admits"):
            self._set_limit(row, ticket.pool, body)

    def _set_area(self, row: Row, body: TicketTypeBody) -> None:
        if row.changed("area"):
            others = [pool for pool in body["pools"] if pool not in self._areas]
            body["pools"] = [row.text("area"), *others] if row.text("area") else others

    def _set_days(self, row: Row, body: TicketTypeBody) -> None:
        days = [day.key for day in self._event.days]
        if row.changed("slots_only", *(f"day.{key}" for key in days)):
            body["days"] = [key for key in days if row.text(f"day.{key}")] or (
                [] if row.text("slots_only") else None
            )

    def _set_extra(self, row: Row, body: TicketTypeBody) -> None:
        """Set an extra's group of alternatives and the ticket types to which it can be added."""
        if row.changed("group"):
            body["group"] = slugify(row.text("group")) or None
        if self.checked_types(row) != self.checked_types(row, before=True):
            body["addon_to"] = self.price_step_keys(self.checked_types(row))
        elif body["addon_to"]:
            body["addon_to"] = self.updated_references(body["addon_to"]) or ParseFailure("no_ticket_left")

    def _set_limit(self, row: Row, pool: str, body: TicketTypeBody) -> None:
        """Set an existing ticket type's limit. After publication, a limit can be resized but not added."""
        if pool:
            self._resize(pool, row, "seats")
        elif self._is_draft:
            pool = self._reserve_key(body["key"])
            self._resize(pool, row, "seats")
            body["pools"] = [*body["pools"], pool]
        else:
            body["pools"] = ParseFailure("late_limit")

    def _parse_earlier_steps(
        self, row: Row, ticket: SteppedTicketType | None, final_step: TicketTypeBody
    ) -> list[TicketTypeBody]:
        """Parse the price steps before the last one."""
        existing = {} if ticket is None else {step.key: step for step in ticket.steps}
        entries: list[TicketTypeBody] = []
        for step_row in row.rows("s"):
            step = existing.get(step_row.text("key"))
            if step_row.text("until") or step_row.text("sold") or step_row.text("price"):
                entries.append(self._parse_earlier_step(row, step_row, step, final_step))
            elif step is not None and not self._is_draft:  # it was on sale, and ends now
                closes_at = step.closes_at if is_over(step.closes_at, self._now_ms) else self._now
                entries.append(
                    msgspec.to_builtins(step) | {"closes_at": closes_at} | _shared_step_fields(final_step)
                )
            elif step is not None and ticket is not None:
                self.pools.pop(step_pool(step, ticket.last), None)
        for previous, entry in pairwise(entries):
            entry["after"] = previous["key"]
        return entries

    def _parse_earlier_step(
        self, row: Row, step_row: Row, step: CategoryOut | None, final_step: TicketTypeBody
    ) -> TicketTypeBody:
        """Parse an earlier price step, which ends on a date, after a quantity, or both."""
        body: TicketTypeBody = (
            msgspec.to_builtins(step)
            if step
            else {
                **final_step,
                "key": self._reserve_key(final_step["key"]),
                "after": None,
                "minimum_minor": None,
            }
        )
        body |= _shared_step_fields(final_step)
        if step is None or step_row.changed("title") or row.changed("title"):
            step_title = step_row.text("title")
            body["title"] = (
                edited_text(body["title"] if step else None, step_title, row.language)
                if step_title
                else final_step["title"]
            )
        if step is None or step_row.changed("price") or self._currency_changed:
            currency = final_step["price"]["currency"]
            body["price"] = {"amount_minor": step_row.amount("price", currency), "currency": currency}
        body |= {
            "tax_parts": scale_tax_parts(final_step, body["price"]["amount_minor"]),
            "worth_minor": final_step["worth_minor"],
        }
        if step is None or step_row.changed("until"):
            body["closes_at"] = step_row.instant("until", self._event.time_zone)
        self._limit_step(step_row, step, body, final_step)
        if body["closes_at"] is None and not step_row.text("sold"):
            body["closes_at"] = ParseFailure("no_end")
        self._record_error_fields(body, step_row, _EARLIER_STEP_FIELDS)
        self._record_error_fields(body, row, _LAST_STEP_FIELDS)
        return body | self._end_of_sale_fields(row, body)

    def _limit_step(
        self, step_row: Row, step: CategoryOut | None, body: TicketTypeBody, final_step: TicketTypeBody
    ) -> None:
        """Set a price step's pools: those of the last step, plus its own if it has a quantity limit."""
        if isinstance(final_step["pools"], ParseFailure):
            return
        pool = step_pool(step, self._existing_types[final_step["key"]].last) if step else ""
        if step_row.text("sold") and not pool and step is not None and not self._is_draft:
            body["pools"] = ParseFailure("late_limit")
            return
        if step_row.text("sold") and not pool:
            pool = self._reserve_key(body["key"])
        if pool and self._is_draft and not step_row.text("sold"):
            del self.pools[pool]
            pool = ""
        elif pool and (step is None or step_row.changed("sold") or step_row.top_level_row.changed("admits")):
            self._resize(pool, step_row, "sold")
        pools = [*final_step["pools"], *([pool] if pool else [])]
        if set(pools) != set(body["pools"]):
            body["pools"] = pools

    def _end_of_sale_fields(self, row: Row, body: TicketTypeBody) -> dict[str, Any]:
        """Return the fields that take a price step off sale now, if the form requests that."""
        ends_sale = row.text("gone") or (row.text("off") and row.changed("off"))
        if not ends_sale or is_over(body["closes_at"], self._now_ms):
            return {}
        sold = self._sales.taken_or_waitlisted.get(body["key"], 0)
        if row.text("gone") and sold:
            self._error_fields[f"{body['key']}/closes_at"] = f"{row.prefix}gone"
            return {"closes_at": ParseFailure("sold_already", count=sold)}
        return {"closes_at": self._now, "opens_at": None}

    def _record_error_fields(
        self, entry: TicketTypeBody, row: Row, fields_by_suffix: Mapping[str, str]
    ) -> None:
        """Record which form field shows the errors of each part of an entry, unless one is already
        recorded.
        """
        named = {f"{entry['key']}{suffix}": row.prefix + name for suffix, name in fields_by_suffix.items()}
        self._error_fields = named | self._error_fields


def people_per_ticket(row: Row) -> int:
    """Return how many people the row's ticket admits; 1 if the field is empty or invalid."""
    admits = row.integer("admits")
    return admits if isinstance(admits, int) else 1


def is_for_people(entry: TicketTypeBody) -> bool:
    """Return whether the entry admits people, unlike an extra or a donation."""
    return entry["addon_to"] is None and entry.get("admits") != 0


def _shared_step_fields(final_step: TicketTypeBody) -> TicketTypeBody:
    return {name: final_step[name] for name in (*_SHARED_STEP_FIELDS, "days", "admits") if name in final_step}
