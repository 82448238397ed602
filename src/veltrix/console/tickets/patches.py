"""What the form of the page Tickets changes in an event.

The API replaces lists as a whole, so the event's own entries are sent again, with what somebody changed.
`Patch.places` says which field an entry came from, to show faults there.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

import msgspec

from veltrix.console.common.forms import short_name, unique
from veltrix.console.common.pages import Fields
from veltrix.console.common.ticket_types import (
    closed_to_public,
    codes_of,
    currency_of,
    is_over,
    key_of,
    ticket_types,
)
from veltrix.console.tickets.access_codes import as_sent, code_of
from veltrix.console.tickets.form_fields import ROWS, fields_of
from veltrix.console.tickets.form_parsing import Offer, Sales, admits_of, is_for_people
from veltrix.console.tickets.form_values import Row, plain
from veltrix.domain import limits
from veltrix.domain.events.event import Text
from veltrix.formatting.number_parsing import ParseFailure, parse_count
from veltrix.formatting.venues import Attendance, attendance_with
from veltrix.schemas.events import EventOut

_CODES: Final = {"c": "access_codes", "b": "code_batches"}
_NEW_CODE: Final[Mapping[str, Any]] = {
    "label": "", "categories": [], "discount": None, "locks": False, "opens_at": None, "closes_at": None
}  # fmt: skip


class Patch(NamedTuple):
    """A merge patch for an event. `places` has the fields of the form by JSON pointer. `question` is asked
    first, because nobody could register afterwards, or nobody without a code. `is_first_price`: the event
    was free until now."""

    body: dict[str, Any]
    places: Mapping[str, str]
    question: str = ""
    is_first_price: bool = False

    @property
    def is_readable(self) -> bool:
        return not _has_failure(self.body)

    def field_at(self, pointer: str) -> str:
        """The field where a fault is shown: that of the longest pointer that matches."""
        while pointer and pointer not in self.places:
            pointer = pointer.rpartition("/")[0]
        return self.places.get(pointer, "")


def patch_of(fields: Fields, event: EventOut, now_ms: int, sales: Sales) -> Patch:
    """What the form changes. `fields` are complete: what the form did not have is as the event has it."""
    form = Row(fields, fields_of(event, fields.get("lang", "en"), now_ms))
    offer = Offer(event, form, now_ms, sales)
    for letter, extra in ROWS.items():
        for row in form.rows(letter):
            offer.read(row, extra=extra)
    offer.limit_days(form)
    codes = {name: [*_codes(form, letter, event, offer)] for letter, name in _CODES.items()}
    _open_to_all(event, offer, codes)
    body: dict[str, Any] = {
        "pools": [*offer.pools.values()],
        "categories": offer.in_order(),
        "seats_per_registration": form.whole("seats_each"),
        "seats_per_person": form.whole("seats_person"),
        "one_per_email": bool(form.text("one_per_email")),
        "quantity_discounts": [_discount(row, event, offer) for row in _discount_rows(form)],
        **codes,
        **_mentions(event, offer),
    }
    for row in form.rows("t"):  # a group ticket must fit into an order
        if (
            row.changed("admits")
            and event.seats_per_registration < admits_of(row) <= limits.SEATS_PER_REGISTRATION_MAX
        ):
            body["seats_per_registration"] = admits_of(row)
    is_first_price = offer.costs and not any(ticket.may_cost for ticket in ticket_types(event))
    if offer.costs and (is_first_price or event.payment is None):
        body |= default_payment(event)
    before = msgspec.to_builtins(event)
    before |= {_CODES[letter]: [*map(as_sent, known)] for letter, known in codes_of(event).items()}
    changed = {name: value for name, value in body.items() if value != before.get(name)}
    places = {
        "/seats_per_registration": "seats_each",
        "/seats_per_person": "seats_person",
        "/payment": "currency",
    }
    places |= offer.places() | _places_of_codes(form) | _places_of_removed(body, offer)
    for index, row in enumerate(_discount_rows(form)):
        places |= {
            f"/quantity_discounts/{index}/{name}": row.prefix + name for name in ("percent", "min_tickets")
        }
    is_public = event.status == "open" and not event.needs_access_code and _is_on_sale(before, now_ms)
    if not is_public or _has_failure(changed) or _is_on_sale(body, now_ms):
        return Patch(changed, places, "", is_first_price)
    question = "lock_event" if _is_on_sale(body, now_ms, with_code=True) else "close_event"
    return Patch(changed, places, question, is_first_price)


def default_payment(event: EventOut) -> dict[str, Any]:
    """The change after which people have a way to pay: at the door, or online if there is no door."""
    venue, payment = Text(event.venue.default, event.venue.values) if event.venue else None, event.payment
    if not event.join_url or attendance_with(venue, event.join_url) is not Attendance.ONLINE:
        return {} if payment else {"payment": {"at_door": True}}
    if payment and (payment.online or payment.transfer):
        return {"payment": {"at_door": False}} if payment.at_door else {}
    return {"payment": {"at_door": False, "online": {}}}


def _has_failure(value: object) -> bool:
    if isinstance(value, dict | list):
        return any(map(_has_failure, value.values() if isinstance(value, dict) else value))
    return isinstance(value, ParseFailure)


def _is_on_sale(body: Mapping[str, Any], now_ms: int, *, with_code: bool = False) -> bool:
    """Whether people can buy a ticket, now or later: those without a code, or `with_code` anybody."""
    locked = {
        key for name in _CODES.values() for code in body[name] if code["locks"] for key in code["categories"]
    }
    return any(
        category["addon_to"] is None
        and (with_code or not (category["hidden"] or category["needs_code"] or category["key"] in locked))
        and not is_over(category["closes_at"], now_ms)
        for category in body["categories"]
    )


def _codes(form: Row, letter: str, event: EventOut, offer: Offer) -> Iterator[dict[str, Any]]:
    """The single codes or the batches: those that are kept, and new ones."""
    known = {key_of(code): as_sent(code) for code in codes_of(event)[letter]}
    taken = {*known}
    for row in form.rows(letter):
        code = known.get(row.text("key"))
        if not _is_kept(row):
            continue
        if code is None and letter == "c":
            code = {"code": row.text("code") or ParseFailure("missing"), "uses": None, **_NEW_CODE}
        elif code is None:
            key = unique(short_name(row.text("label")) or "codes", taken)
            taken.add(key)
            code = {"key": key, "count": ParseFailure("missing"), **_NEW_CODE}
        code = code_of(row, code, currency_of(event), event.time_zone)
        if offer.chosen(row) != offer.chosen(row, before=True):
            code["categories"] = offer.all_prices(offer.chosen(row))
        else:
            code["categories"] = _kept(
                code["categories"], offer, code["label"] or _text_of(event, row.text("key"))
            )
        yield code


def _discount_rows(form: Row) -> list[Row]:
    """Clearing the percentage deletes a discount. A new one must have it."""
    return [
        row
        for row in form.rows("d")
        if row.text("percent") or (row.text("min_tickets") and not row.before("percent"))
    ]


def _discount(row: Row, event: EventOut, offer: Offer) -> dict[str, Any]:
    known = {f"d{index}.": discount.categories for index, discount in enumerate(event.quantity_discounts)}
    percent, chosen = row.text("percent").removesuffix("%").strip(), offer.chosen(row)
    is_changed = chosen != offer.chosen(row, before=True)
    return {
        "min_tickets": parse_count(row.text("min_tickets")),
        "percent": parse_count(percent),
        "all_tickets": bool(row.text("all_tickets")),
        "categories": offer.all_prices(chosen)
        if is_changed
        else _kept(known.get(row.prefix, []), offer, f"{percent} %"),
    }


def _text_of(event: EventOut, key: str) -> str:
    return next((code.code for code in event.access_codes or () if code.id == key and code.code), key)


def _is_kept(row: Row) -> bool:
    """Whether a code is neither deleted nor an empty row."""
    return not row.text("gone") and any(row.text(name) for name in ("key", "code", "count", "open"))


def _places_of_codes(form: Row) -> dict[str, str]:
    """The fields of codes by pointer."""
    places: dict[str, str] = {}
    fields = {"": "code", "/discount": "value", "/uses": "uses", "/count": "count", "/closes_at": "until"}
    for letter, name in _CODES.items():
        for index, row in enumerate(filter(_is_kept, form.rows(letter))):
            places |= {f"/{name}/{index}{end}": row.prefix + field for end, field in fields.items()}
            places[f"/{name}/{index}/label"] = f"{row.prefix}label"
    return places


def _open_to_all(event: EventOut, offer: Offer, codes: Mapping[str, list[dict[str, Any]]]) -> None:
    """Let everybody buy the tickets of which the form says so, where codes kept others out.

    From then on each ticket itself says whether it needs a code, and all codes stay good for what they were.
    """
    closed = closed_to_public(event)
    whole = event.needs_access_code
    if not any(offer.is_for_all(each) and (whole or each["key"] in closed) for each in offer.categories):
        return
    for category in offer.categories:
        category["needs_code"] = not offer.is_for_all(category)
    for code in (code for each in codes.values() for code in each if code["locks"]):
        code["locks"] = False
        code["categories"] = code["categories"] or [each["key"] for each in offer.categories]


def _mentions(event: EventOut, offer: Offer) -> dict[str, Any]:
    """Check-in lists and questions for some tickets, which are also for new prices of these."""
    lists = [
        msgspec.to_builtins(entry) | {"categories": _kept(entry.categories, offer, plain(entry.title))}
        for entry in event.check_in_lists
    ]
    questions = [
        msgspec.to_builtins(question)
        | {"categories": _kept(question.categories, offer, plain(question.label))}
        for question in event.form.questions
    ]
    parts: dict[str, Any] = {"check_in_lists": lists, "programme": msgspec.to_builtins(event.programme)}
    timed = {key for item in event.programme if item.slots for key in item.slots.categories}
    tickets = {ticket_type.key for ticket_type in event.categories if ticket_type.is_for_people}
    for item, body in zip(event.programme, parts["programme"], strict=True):
        if item.slots:
            keys = item.slots.categories
            if tickets <= set(keys):  # entry times for all tickets are also for new ones
                keys = keys + [
                    each["key"]
                    for each in offer.categories
                    if is_for_people(each) and each["key"] not in timed
                ]
            kept = _kept(keys, offer, plain(item.title))
            body["slots"]["categories"] = [*dict.fromkeys(kept)] if isinstance(kept, list) else kept
    if questions != msgspec.to_builtins(event.form.questions):
        parts["form"] = {"version": event.form.version + 1, "questions": questions}
    return parts


def _kept(keys: list[str], offer: Offer, name: str) -> list[str] | ParseFailure:
    """Categories that something is for, with new prices and without removed tickets.

    If none would be left, it would be for all, so the ticket has to stay.
    """
    kept = offer.mentioned(keys)
    return ParseFailure("still_needed", given=name, key=keys[0]) if keys and not kept else kept


def _places_of_removed(body: Mapping[str, Any], offer: Offer) -> dict[str, str]:
    """The boxes that remove a ticket, by pointers to what still needs it."""
    lists = {name: body[name] for name in (*_CODES.values(), "check_in_lists", "quantity_discounts")}
    lists["form/questions"] = body.get("form", {}).get("questions", [])
    lists["programme"] = [item.get("slots", {"categories": []}) for item in body["programme"]]
    return {
        f"/{name}/{index}" + ("" if name == "programme" else "/categories"): offer.boxes[
            each["categories"].params["key"]
        ]
        for name, found in lists.items()
        for index, each in enumerate(found)
        if isinstance(each["categories"], ParseFailure)
    }
