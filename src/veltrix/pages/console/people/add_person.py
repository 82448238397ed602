"""The dialog in which an organizer registers a guest manually, such as a speaker or a caller.

The form becomes an API request for an order with tickets of one type and their add-ons. If these have a
price, the organizer chooses an `arrangement`: free of charge, already paid, or to be paid later.
"""

from __future__ import annotations

from collections.abc import Container

from veltrix.domain.events.programme import row_key_of, ticket_kind_key
from veltrix.domain.orders.registration import Arrangement
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.formats.texts import language_names
from veltrix.foundation.schemas.countries import country_names
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.registration_responses import Registered
from veltrix.foundation.schemas.seat_counts import Seats
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import has_confirmed
from veltrix.pages.console.common.events import read_event, ticket_type_titles
from veltrix.pages.console.common.forms import price_of
from veltrix.pages.console.common.pages import (
    ConsolePages,
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.common.seats import free_seat_options
from veltrix.pages.console.common.slot_rows import SlotRowView, read_slot_rows, slot_names
from veltrix.pages.console.common.ticket_types import area_names
from veltrix.pages.console.people.edit_form import blank_sections, parse_section_answers
from veltrix.pages.console.people.offered_prices import offered_prices
from veltrix.pages.console.people.overtaking import ask_for_new_guest, has_chosen_to_admit
from veltrix.ports.access import Scope
from veltrix.ports.queries import Queries

_ADDON_FIELD_PREFIX = "addon."
_PAID = "paid"
"""The form's option "already paid". The API takes it as the flag `paid`, not as an `Arrangement`."""
_ARRANGEMENTS = (Arrangement.FREE.value, _PAID, Arrangement.PAY_LATER.value)


class AddPersonPages(PageGroup):
    def __init__(self, console: ConsolePages, queries: Queries) -> None:
        super().__init__(console)
        self._queries = queries

    @console_page("GET", "/events/{event}/add", "addPerson", Scope.WRITE)
    async def add(self, visitor: Visitor) -> HttpResponse:
        """The form to register somebody by hand."""
        return await self._form(visitor, {})

    @console_form("/events/{event}/add", "addPersonForm", Scope.WRITE)
    async def register(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Register the guest. Sale periods, access codes and payment deadlines do not apply."""
        event = await read_event(visitor)
        with on_problem(self._form, visitor, fields):
            quantity = _quantity(event, fields)
            body = await self._order_body(visitor, event, fields, quantity)
            if has_chosen_to_admit(fields):
                body["ahead_of_waitlist"] = True
            elif not has_confirmed(fields) and (kinds := _ticket_kinds(event, fields) * quantity):
                mails = int(body.get("mail") is not False)
                if question := await ask_for_new_guest(visitor, self._queries, event, fields, kinds, mails):
                    return question
            registered = await visitor.api.call(
                Registered, "POST", f"/v1/events/{event.id}/registrations", body, key=fields.get("key", "")
            )
        return visitor.redirect(f"/console/events/{event.id}/people/{registered.registration.id}", "added")

    @staticmethod
    async def _order_body(
        visitor: Visitor, event: EventOut, fields: Fields, quantity: int
    ) -> dict[str, object]:
        """Return the API's request. Only the first ticket gets the answers and the chosen seat."""
        type_key = fields.get("category", "")
        addons = [
            name.removeprefix(_ADDON_FIELD_PREFIX) for name in fields if name.startswith(_ADDON_FIELD_PREFIX)
        ]
        slot_fields, slot_addons = _slot_request(event, fields.get("slot", ""), type_key)
        order_answers, ticket_answers = (
            parse_section_answers(section, fields, [type_key, *addons, *slot_addons])
            for section in blank_sections(event)
        )
        ticket_body: dict[str, object] = {"category": type_key, **slot_fields}
        ticket_body |= {"addons": addons} if addons else {}
        locale = fields.get("locale") or _languages(visitor, event)[0]
        body: dict[str, object] = {
            "contact": {"name": fields.get("name", ""), "email": fields.get("email", ""), "locale": locale},
            "answers": order_answers,
        }
        if event.status == "closed":
            body["while_closed"] = True
        # The checkbox for the confirmation mail is submitted as "" if it is not ticked.
        if fields.get("mail") == "" or not fields.get("email"):
            body["mail"] = False
        if _has_price(event, {type_key, *addons, *slot_addons}):
            arrangement = fields.get("arrangement", Arrangement.PAY_LATER)
            body |= {"paid": True} if arrangement == _PAID else {"arrangement": arrangement}
            if arrangement == _PAID:
                ticket_body |= _paid_price_request(event, fields)
        elif event.holds:  # confirm the free ticket instead of only reserving it
            body["arrangement"] = Arrangement.FREE
        first_ticket = ticket_body | await _seat_request(visitor, event, fields.get("spot", ""), type_key)
        # A donation has no attendee to answer questions.
        first_ticket["answers"] = ticket_answers if _ticket_kinds(event, fields) else {}
        body["seats"] = [first_ticket, *[ticket_body | {"answers_later": True}] * (quantity - 1)]
        return body

    async def _form(self, visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
        faults = visitor.faults(problem)
        event = await read_event(visitor)
        may_arrange = _has_price(event)
        availability = await visitor.api.read(Seats, f"/v1/events/{event.id}/seats")
        slot_rows = await read_slot_rows(visitor, event)
        return visitor.page(
            "add_person.html",
            problem,
            event=event,
            is_full=not any(pool.free for pool in availability.pools),
            waiting=availability.waiting,
            max_quantity=event.tickets_per_registration,
            languages=[(tag, language_names().get(tag, tag)) for tag in _languages(visitor, event)],
            prices=await offered_prices(visitor, self._queries),
            parts=blank_sections(event),
            slots=_slot_options(visitor, event, slot_rows),
            # The ticket types and add-ons that are booked with a time slot.
            timed={key for row in slot_rows.values() for key in row.settings.ticket_types},
            seats=await free_seat_options(visitor, event),
            areas=area_names(event, visitor.text["seating"]["areas"]),
            countries=country_names(visitor.language),
            arrangements=_ARRANGEMENTS if may_arrange else (),
            pays_online=event.payment is not None and event.payment.online is not None,
            fields={"arrangement": Arrangement.PAY_LATER.value, "mail": "1", "quantity": "1"} | fields,
            faults={_field_of(pointer): text for pointer, text in faults.items()},
        )


def _slot_options(visitor: Visitor, event: EventOut, rows: dict[str, SlotRowView]) -> list[tuple[str, str]]:
    """List the slots that can be booked. A slot that only some of its row's ticket types book names those."""
    labels = slot_names(visitor, event, rows)
    titles = ticket_type_titles(visitor, event)
    options = []
    for row in rows.values():
        for slot in row.slots:
            if slot.free and (type_keys := row.ticket_types_at(slot, event)):
                label = labels[slot.key]
                if len(type_keys) < len(row.settings.ticket_types):
                    label += f" · {visitor.fmt.comma.join(titles[key] for key in type_keys)}"
                options.append((slot.key, label))
    return options


def _quantity(event: EventOut, fields: Fields) -> int:
    """Return how many tickets the guest gets. Raises `Problem` for more than an order may have."""
    quantity = whole_number(fields.get("quantity") or "1")
    most = max(1, event.tickets_per_registration // max(1, len(_ticket_kinds(event, fields))))
    if not quantity:
        raise invalid_body(FieldFault("/quantity", "too_small", {"least": 1}))
    if quantity > most:
        raise invalid_body(FieldFault("/quantity", "too_large", {"most": most}))
    return quantity


def _ticket_kinds(event: EventOut, fields: Fields) -> tuple[str, ...]:
    """Return the type and slot of each person whom one chosen ticket admits. A donation admits nobody."""
    type_key = fields.get("category", "")
    people = next((offered.admits for offered in event.ticket_types if offered.key == type_key), 0)
    slot = fields.get("slot", "")
    _, slot_addons = _slot_request(event, slot, type_key)
    return (ticket_kind_key(type_key, None if slot_addons else slot or None),) * people


def _languages(visitor: Visitor, event: EventOut) -> list[str]:
    """Return all languages of mails, beginning with those of the event's pages, and first its title's."""
    offered = sorted(event.languages or visitor.offered_languages, key=lambda tag: tag != event.title.default)
    return list(dict.fromkeys((*offered, *language_names())))


def _slot_request(event: EventOut, slot: str, type_key: str) -> tuple[dict[str, object], list[str]]:
    """Return the ticket fields that book a time slot, and the keys of the add-ons that this requires.

    A slot is either booked with the ticket type itself, like a museum's entry time, or sold as an add-on,
    like a guided tour. `item.slots.ticket_types` names the ticket types, or the one add-on, that book it.
    """
    for item in event.programme:
        if item.slots and item.slots.key == row_key_of(slot) and type_key not in item.slots.ticket_types:
            addon_key = item.slots.ticket_types[0]
            return {"timed_addons": [{"category": addon_key, "slot": slot}]}, [addon_key]
    return {"slot": slot} if slot else {}, []


async def _seat_request(visitor: Visitor, event: EventOut, seat: str, type_key: str) -> dict[str, object]:
    """Return the ticket fields that request this reserved seat.

    Raises `Problem` if the seat is unavailable, since the API would choose another.
    """
    if not seat:
        return {}
    options = await free_seat_options(visitor, event)
    pools = next((ticket_type.pools for ticket_type in event.ticket_types if ticket_type.key == type_key), [])
    if not any(seat in dict(options.get(pool, ())) for pool in pools):
        raise invalid_body(FieldFault("/spot", "seat_not_free"))
    return {"spot": seat}


def _field_of(pointer: str) -> str:
    """Return the form field that shows the API's error for this JSON pointer."""
    if pointer in ("/spot", "/quantity"):
        return pointer.removeprefix("/")
    return "price" if pointer.endswith("/price_minor") else pointer.removeprefix("/contact/")


def _paid_price_request(event: EventOut, fields: Fields) -> dict[str, object]:
    """Return the request field for the price that the organizer typed, or else that the form showed."""
    if fields.get("price", "").strip():
        currency = event.ticket_types[0].price.currency
        typed_price = price_of(fields | {"currency": currency}, "price")
        return {"price_minor": typed_price["amount_minor"]}
    shown_minor = whole_number(fields.get("shown_minor", ""))
    return {} if shown_minor is None else {"price_minor": shown_minor}


def _has_price(event: EventOut, keys: Container[str] | None = None) -> bool:
    """Whether any ticket type or add-on has a price, considering only `keys` if given."""
    return any(
        ticket_type.price.amount_minor
        for ticket_type in event.ticket_types
        if keys is None or ticket_type.key in keys
    )
