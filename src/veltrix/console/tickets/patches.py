"""What the form of the page Tickets changes in an event.

The API replaces lists as a whole, so the event's own entries are sent again, with what somebody changed.
`Patch.places` says which field an entry came from, to show faults there.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from veltrix.console.common.forms import short_name, unique
from veltrix.console.common.pages import Fields
from veltrix.console.tickets.access_codes import as_sent, code_of
from veltrix.console.tickets.form_fields import ROWS, currency_of, fields_of
from veltrix.console.tickets.form_parsing import Offer, Sales
from veltrix.console.tickets.form_values import Row, plain
from veltrix.console.tickets.ticket_types import EVENT, closed_to_public
from veltrix.formatting.number_parsing import ParseFailure

_CODES: Final = {"c": "access_codes", "b": "code_batches"}
_NEW_CODE: Final[Mapping[str, Any]] = {
    "label": "", "categories": [], "discount": None, "locks": False, "opens_at": None, "closes_at": None
}  # fmt: skip


class Patch(NamedTuple):
    """A merge patch for an event. `places` has the fields of the form by JSON pointer."""

    body: dict[str, Any]
    places: Mapping[str, str]


def patch_of(fields: Fields, event: EVENT, now_ms: int, sales: Sales) -> Patch:
    """What the form changes. `fields` are complete: what the form did not have is as the event has it."""
    form = Row(fields, fields_of(event, fields.get("lang", "en"), now_ms))
    offer = Offer(event, form, now_ms, sales)
    for letter, extra in ROWS.items():
        for row in form.rows(letter):
            offer.read(row, extra=extra)
    codes = {name: [*_codes(form, letter, event, offer)] for letter, name in _CODES.items()}
    _open_to_all(event, offer, codes)
    body: dict[str, Any] = {
        "pools": [*offer.pools.values()],
        "categories": offer.in_order(),
        "seats_per_registration": form.whole("seats_each"),
        "seats_per_person": form.whole("seats_person"),
        "one_per_email": bool(form.text("one_per_email")),
        **codes,
        **_mentions(event, offer),
    }
    if event["payment"] is None and offer.costs:
        body["payment"] = {"at_door": True}
    before = {name: [as_sent(code, letter) for code in event[name]] for letter, name in _CODES.items()}
    changed = {name: value for name, value in body.items() if value != {**event, **before}.get(name)}
    places = {
        "/seats_per_registration": "seats_each",
        "/seats_per_person": "seats_person",
        "/payment": "currency",
    }
    return Patch(changed, places | offer.places() | _places_of_codes(form) | _places_of_removed(body, offer))


def _codes(form: Row, letter: str, event: EVENT, offer: Offer) -> Iterator[dict[str, Any]]:
    """The single codes or the batches: those that are kept, and new ones."""
    name = _CODES[letter]
    known = {code.get("id") or code["key"]: as_sent(code, letter) for code in event[name]}
    taken = {*known}
    for row in form.rows(letter):
        code = known.get(row.text("key"))
        if row.text("gone") or (code is None and not row.text("code") and not row.text("count")):
            continue
        if code is None and letter == "c":
            code = {"code": row.text("code"), "uses": None, **_NEW_CODE}
        elif code is None:
            key = unique(short_name(row.text("label")) or "codes", taken)
            taken.add(key)
            code = {"key": key, "count": 1, **_NEW_CODE}
        made = code_of(row, code, currency_of(event), event["time_zone"])
        if offer.chosen(row) != offer.chosen(row, before=True):
            made["categories"] = offer.all_prices(offer.chosen(row))
        else:
            made["categories"] = _kept(made["categories"], offer, made["label"] or row.text("key"))
        yield made


def _places_of_codes(form: Row) -> dict[str, str]:
    """The fields of codes by pointer."""
    places: dict[str, str] = {}
    fields = {"": "code", "/discount": "value", "/uses": "uses", "/count": "count", "/closes_at": "until"}
    for letter, name in _CODES.items():
        rows = [row for row in form.rows(letter) if not row.text("gone")]
        rows = [row for row in rows if any(row.text(each) for each in ("key", "code", "count"))]
        for index, row in enumerate(rows):
            places |= {f"/{name}/{index}{end}": row.prefix + field for end, field in fields.items()}
            places[f"/{name}/{index}/label"] = f"{row.prefix}label"
    return places


def _open_to_all(event: EVENT, offer: Offer, codes: Mapping[str, list[dict[str, Any]]]) -> None:
    """Let everybody buy the tickets of which the form says so, where codes kept others out.

    From then on each ticket itself says whether it needs a code, and all codes stay good for what they were.
    """
    closed = closed_to_public(event)
    whole = event["needs_access_code"]
    if not any(offer.is_for_all(each) and (whole or each["key"] in closed) for each in offer.categories):
        return
    for category in offer.categories:
        category["needs_code"] = not offer.is_for_all(category)
    for code in (code for each in codes.values() for code in each if code["locks"]):
        code["locks"] = False
        code["categories"] = code["categories"] or [each["key"] for each in offer.categories]


def _mentions(event: EVENT, offer: Offer) -> dict[str, Any]:
    """Check-in lists and questions for some tickets, which are also for new prices of these."""
    lists = [
        each | {"categories": _kept(each["categories"], offer, plain(each["title"]))}
        for each in event["check_in_lists"]
    ]
    questions = [
        each | {"categories": _kept(each["categories"], offer, plain(each["label"]))}
        for each in event["form"]["questions"]
    ]
    made: dict[str, Any] = {"check_in_lists": lists}
    if questions != event["form"]["questions"]:
        made["form"] = {"version": event["form"]["version"] + 1, "questions": questions}
    return made


def _kept(keys: list[str], offer: Offer, name: str) -> list[str] | ParseFailure:
    """Categories that something is for, with new prices and without removed tickets.

    If none would be left, it would be for all, so the ticket has to stay.
    """
    kept = offer.mentioned(keys)
    return ParseFailure("still_needed", given=name, key=keys[0]) if keys and not kept else kept


def _places_of_removed(body: Mapping[str, Any], offer: Offer) -> dict[str, str]:
    """The boxes that remove a ticket, by pointers to what still needs it."""
    lists = {name: body[name] for name in (*_CODES.values(), "check_in_lists")}
    lists["form/questions"] = body.get("form", {}).get("questions", [])
    return {
        f"/{name}/{index}/categories": offer.boxes[each["categories"].params["key"]]
        for name, found in lists.items()
        for index, each in enumerate(found)
        if isinstance(each["categories"], ParseFailure)
    }
