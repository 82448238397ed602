"""Converts the form of the console's Tickets page into a JSON merge patch for the event.

The form has a row of fields for each ticket type (`t0.price`), access code (`c0.code`) and so on. `patch_of`
rebuilds the event's lists from all rows, and sends those lists that changed.

The API's `categories` have one entry per price step: a ticket type with an early-bird price is two entries.
Codes, discounts, questions and time slots list the keys of the steps to which they apply. Adding a step or
deleting a ticket type must therefore update those lists too.

Invalid input is put into the patch as a `ParseFailure`, and is later shown at its form field.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from veltrix.domain import limits
from veltrix.formats.formatting.number_parsing import ParseFailure, parse_count
from veltrix.foundation.schemas.events import EventOut
from veltrix.pages.console.common.events import is_hybrid, online_keys_of
from veltrix.pages.console.common.forms import slugify, unique_key
from veltrix.pages.console.common.pages import Fields
from veltrix.pages.console.common.ticket_types import (
    code_protected_keys,
    codes_of,
    currency_of,
    is_over,
    key_of,
    ticket_types,
)
from veltrix.pages.console.tickets.access_codes import code_request_body, parse_code_row
from veltrix.pages.console.tickets.form_fields import IS_EXTRA_BY_LETTER, fields_of
from veltrix.pages.console.tickets.form_parsing import (
    Sales,
    TicketTypesParser,
    is_for_people,
    people_per_ticket,
)
from veltrix.pages.console.tickets.form_values import Row, default_text

_GROUP_TICKETS_PER_ORDER: Final = 3
"""How many group tickets fit into one order after the console has raised the order limit for them."""

_CODE_FIELD_BY_LETTER: Final = {"c": "access_codes", "b": "code_batches"}
"""The API field for each prefix letter of the form's code rows."""
_NEW_CODE_DEFAULTS: Final[Mapping[str, Any]] = {
    "label": "", "categories": [], "discount": None, "locks": False, "opens_at": None, "closes_at": None
}  # fmt: skip


class Patch(NamedTuple):
    """A merge patch for an event, with the details that the page needs to confirm it and to show errors."""

    body: dict[str, Any]
    field_by_pointer: Mapping[str, str]
    """The form field for each JSON pointer into `body`."""
    confirmation: str = ""
    """The name of the confirmation to show if the patch ends the public sale; otherwise empty."""
    is_first_price: bool = False
    """Whether the patch adds a price to an event that was free."""
    new_online_keys: Sequence[str] = ()
    """The ticket types for online guests that the patch adds."""

    @property
    def is_fully_parsed(self) -> bool:
        """Whether all input could be parsed."""
        return not _has_failure(self.body)

    def field_at(self, pointer: str) -> str:
        """Return the form field for an API error's JSON pointer, by longest matching prefix."""
        while pointer and pointer not in self.field_by_pointer:
            pointer = pointer.rpartition("/")[0]
        return self.field_by_pointer.get(pointer, "")


def patch_of(fields: Fields, event: EventOut, now_ms: int, sales: Sales) -> Patch:
    """Build the patch. `fields` must be complete, with current values for fields that were not submitted."""
    form = Row(fields, fields_of(event, fields.get("lang", "en"), now_ms))
    parser = _parse_ticket_types(event, form, now_ms, sales)
    codes = {
        name: [*_parse_codes(form, letter, event, parser)] for letter, name in _CODE_FIELD_BY_LETTER.items()
    }
    _unlock_public_types(event, parser, codes)
    body: dict[str, Any] = {
        "pools": [*parser.pools.values()],
        "categories": parser.ordered_steps(),
        "seats_per_registration": form.integer("seats_each"),
        "seats_per_person": form.integer("seats_person"),
        "one_per_email": bool(form.text("one_per_email")),
        "quantity_discounts": [_parse_discount(row, event, parser) for row in _discount_rows(form)],
        **codes,
        **_updated_references(event, parser),
    }
    for row in form.rows("t"):
        if row.changed("admits"):
            body |= _order_limit_for_group(event, people_per_ticket(row))
    is_first_price = parser.has_prices and not any(
        ticket_type.may_cost for ticket_type in ticket_types(event)
    )
    if parser.has_prices and (is_first_price or event.payment is None):
        body |= default_payment(event)
    # Send only the fields that differ from the stored event.
    stored = msgspec.to_builtins(event)
    stored |= {
        _CODE_FIELD_BY_LETTER[letter]: [*map(code_request_body, existing)]
        for letter, existing in codes_of(event).items()
    }
    changed = {name: value for name, value in body.items() if value != stored.get(name)}
    # Note at which form field each of the API's validation errors is to be shown.
    error_fields = {
        "/seats_per_registration": "seats_each",
        "/seats_per_person": "seats_person",
        "/payment": "currency",
    }
    error_fields |= (
        parser.fields_by_pointer() | _code_fields_by_pointer(form) | _delete_fields_by_pointer(body, parser)
    )
    for index, row in enumerate(_discount_rows(form)):
        error_fields |= {
            f"/quantity_discounts/{index}/{name}": row.prefix + name for name in ("percent", "min_tickets")
        }
    # Ask for confirmation if the public can buy tickets now, but could not after the change.
    is_public = event.status == "open" and not event.needs_access_code and _is_on_sale(stored, now_ms)
    confirmation = ""
    if is_public and not _has_failure(changed) and not _is_on_sale(body, now_ms):
        # "lock_event" warns that only people with a code can still buy, and "close_event" that nobody can.
        confirmation = "lock_event" if _is_on_sale(body, now_ms, with_code=True) else "close_event"
    return Patch(changed, error_fields, confirmation, is_first_price, parser.new_online_keys)


def default_payment(event: EventOut) -> dict[str, Any]:
    """Return a patch that ensures a usable payment method: at the door, or online for an online event."""
    payment = event.payment
    if not event.join_url or is_hybrid(event):
        return {} if payment else {"payment": {"at_door": True}}
    # An event that is only online has no door at which to pay.
    if payment and (payment.online or payment.transfer):
        return {"payment": {"at_door": False}} if payment.at_door else {}
    return {"payment": {"at_door": False, "online": {}}}


def _has_failure(value: object) -> bool:
    if isinstance(value, dict | list):
        return any(map(_has_failure, value.values() if isinstance(value, dict) else value))
    return isinstance(value, ParseFailure)


def _is_on_sale(body: Mapping[str, Any], now_ms: int, *, with_code: bool = False) -> bool:
    """Return whether any ticket is on sale now or later.

    Tickets that need a code count only if `with_code`.
    """
    locked_keys = {
        key
        for name in _CODE_FIELD_BY_LETTER.values()
        for code in body[name]
        if code["locks"]
        for key in code["categories"]
    }
    return any(
        step["addon_to"] is None
        and (with_code or not (step["hidden"] or step["needs_code"] or step["key"] in locked_keys))
        and not is_over(step["closes_at"], now_ms)
        for step in body["categories"]
    )


def _parse_ticket_types(event: EventOut, form: Row, now_ms: int, sales: Sales) -> TicketTypesParser:
    parser = TicketTypesParser(event, form, now_ms, sales)
    for letter, extra in IS_EXTRA_BY_LETTER.items():
        for row in form.rows(letter):
            parser.parse_row(row, extra=extra)
    parser.apply_day_capacities(form)
    return parser


def _parse_codes(
    form: Row, letter: str, event: EventOut, parser: TicketTypesParser
) -> Iterator[dict[str, Any]]:
    """Yield the request bodies of the kept and new access codes (`letter` "c") or code batches ("b")."""
    existing = {key_of(code): code_request_body(code) for code in codes_of(event)[letter]}
    used_keys = {*existing}
    for row in form.rows(letter):
        code = existing.get(row.text("key"))
        if not _is_kept(row):
            continue
        if code is None and letter == "c":
            code = {"code": row.text("code") or ParseFailure("missing"), "uses": None, **_NEW_CODE_DEFAULTS}
        elif code is None:
            key = unique_key(slugify(row.text("label")) or "codes", used_keys)
            used_keys.add(key)
            code = {"key": key, "count": ParseFailure("missing"), **_NEW_CODE_DEFAULTS}
        code = parse_code_row(row, code, currency_of(event), event.time_zone)
        # If the organizer ticked other ticket types, use those. Otherwise, bring the stored list up to date.
        if parser.checked_types(row) != parser.checked_types(row, before=True):
            code["categories"] = parser.price_step_keys(parser.checked_types(row))
        else:
            code["categories"] = _updated_keys(
                code["categories"], parser, code["label"] or _access_code_text(event, row.text("key"))
            )
        yield code


def _discount_rows(form: Row) -> list[Row]:
    """Return the discount rows to save. Clearing an existing row's percentage deletes the discount."""
    return [
        row
        for row in form.rows("d")
        if row.text("percent") or (row.text("min_tickets") and not row.original_text("percent"))
    ]


def _parse_discount(row: Row, event: EventOut, parser: TicketTypesParser) -> dict[str, Any]:
    existing = {
        f"d{index}.": discount.ticket_types for index, discount in enumerate(event.quantity_discounts)
    }
    percent = row.text("percent").removesuffix("%").strip()
    chosen = parser.checked_types(row)
    step_keys: list[str] | ParseFailure
    if chosen != parser.checked_types(row, before=True):
        step_keys = parser.price_step_keys(chosen)
    else:
        step_keys = _updated_keys(existing.get(row.prefix, []), parser, f"{percent} %")
    return {
        "min_tickets": parse_count(row.text("min_tickets")),
        "percent": parse_count(percent),
        "all_tickets": bool(row.text("all_tickets")),
        "categories": step_keys,
    }


def _access_code_text(event: EventOut, key: str) -> str:
    return next((code.code for code in event.access_codes or () if code.id == key and code.code), key)


def _is_kept(row: Row) -> bool:
    """Whether a code is neither deleted nor an empty row."""
    return not row.text("gone") and any(row.text(name) for name in ("key", "code", "count", "open"))


def _code_fields_by_pointer(form: Row) -> dict[str, str]:
    """Map the JSON pointers of codes and batches to their form fields."""
    by_pointer: dict[str, str] = {}
    fields = {"": "code", "/discount": "value", "/uses": "uses", "/count": "count", "/closes_at": "until"}
    for letter, name in _CODE_FIELD_BY_LETTER.items():
        for index, row in enumerate(filter(_is_kept, form.rows(letter))):
            by_pointer |= {f"/{name}/{index}{suffix}": row.prefix + field for suffix, field in fields.items()}
            by_pointer[f"/{name}/{index}/label"] = f"{row.prefix}label"
    return by_pointer


def _unlock_public_types(
    event: EventOut, parser: TicketTypesParser, codes: Mapping[str, list[dict[str, Any]]]
) -> None:
    """Make ticket types public where the form says so but codes currently lock them.

    A code with `locks` closes its ticket types, or the whole event if it lists none, to people without a
    code. Suppose that a code locks "Member" and "Guest", and the organizer makes "Guest" public. The code
    then stops locking, and "Member" gets `needs_code` instead. All codes remain valid.
    """
    locked_keys = code_protected_keys(event)
    is_event_locked = event.needs_access_code
    if not any(
        parser.is_public(step) and (is_event_locked or step["key"] in locked_keys)
        for step in parser.ticket_types
    ):
        return
    for step in parser.ticket_types:
        step["needs_code"] = not parser.is_public(step)
    for code in (code for group in codes.values() for code in group if code["locks"]):
        code["locks"] = False
        code["categories"] = code["categories"] or [step["key"] for step in parser.ticket_types]


def _updated_references(event: EventOut, parser: TicketTypesParser) -> dict[str, Any]:
    """Update the ticket type keys in check-in lists, questions and time slots."""
    check_in_lists = [
        msgspec.to_builtins(check_in_list)
        | {"categories": _updated_keys(check_in_list.ticket_types, parser, default_text(check_in_list.title))}
        for check_in_list in event.check_in_lists
    ]
    questions = [
        msgspec.to_builtins(question)
        | {"categories": _updated_keys(question.ticket_types, parser, default_text(question.label))}
        for question in event.form.questions
    ]
    updates: dict[str, Any] = {
        "check_in_lists": check_in_lists,
        "programme": msgspec.to_builtins(event.programme),
    }
    slot_type_keys = {key for item in event.programme if item.slots for key in item.slots.ticket_types}
    # Online guests take no place in the room's time slots.
    online_keys = {*online_keys_of(event), *parser.price_step_keys(parser.new_online_keys)}
    admission_keys = {step.key for step in event.ticket_types if step.is_for_people} - online_keys
    for item, item_body in zip(event.programme, updates["programme"], strict=True):
        if item.slots:
            keys = item.slots.ticket_types
            if admission_keys <= set(keys):  # slots that cover all ticket types also cover new types
                keys = keys + [
                    step["key"]
                    for step in parser.ticket_types
                    if is_for_people(step) and step["key"] not in slot_type_keys | online_keys
                ]
            updated_keys = _updated_keys(keys, parser, default_text(item.title))
            item_body["slots"]["categories"] = (
                [*dict.fromkeys(updated_keys)] if isinstance(updated_keys, list) else updated_keys
            )
    if questions != msgspec.to_builtins(event.form.questions):
        updates["form"] = {"version": event.form.version + 1, "questions": questions}
    return updates


def _order_limit_for_group(event: EventOut, people: int) -> dict[str, int]:
    """Raise the order limit if no group ticket fits, or if the default limit allows only one."""
    limit = event.tickets_per_registration
    is_default_limit = limit == limits.TICKETS_PER_REGISTRATION
    required_groups = 2 if is_default_limit else 1
    if limit >= required_groups * people:
        return {}
    return {
        "seats_per_registration": min(people * _GROUP_TICKETS_PER_ORDER, limits.TICKETS_PER_REGISTRATION_MAX)
    }


def _updated_keys(keys: list[str], parser: TicketTypesParser, owner_name: str) -> list[str] | ParseFailure:
    """Update a list of price step keys for new steps and deleted ticket types.

    If no key remains, return a failure that names the list's owner, such as a code, because an empty list
    would mean all ticket types.
    """
    kept = parser.updated_references(keys)
    return ParseFailure("still_needed", given=owner_name, key=keys[0]) if keys and not kept else kept


def _delete_fields_by_pointer(body: Mapping[str, Any], parser: TicketTypesParser) -> dict[str, str]:
    """Map each failure of `_updated_keys`, by JSON pointer, to the field that deleted the ticket type.

    The error "still needed by the code SUMMER" thus appears at the ticket type instead of at the code.
    """
    lists = {
        name: body[name] for name in (*_CODE_FIELD_BY_LETTER.values(), "check_in_lists", "quantity_discounts")
    }
    lists["form/questions"] = body.get("form", {}).get("questions", [])
    lists["programme"] = [item.get("slots", {"categories": []}) for item in body["programme"]]
    field_by_pointer = {}
    for name, entries in lists.items():
        for index, entry in enumerate(entries):
            failure = entry["categories"]
            if isinstance(failure, ParseFailure):
                pointer = f"/{name}/{index}" if name == "programme" else f"/{name}/{index}/categories"
                field_by_pointer[pointer] = parser.delete_fields[failure.params["key"]]
    return field_by_pointer
