"""The dialogs of an order's page, each named after the action that it submits (see `person.py`).

In forms and the API, `seat` is a ticket, `category` a ticket type, `spot` a reserved seat and `card` a
multi-visit pass.
"""

from __future__ import annotations

from typing import Any, Final

from msgspec import UNSET

from veltrix.console.common.edit_conflicts import EditConflict, form_error_messages
from veltrix.console.common.pages import Fields, Visitor
from veltrix.console.common.seats import taken_seat_keys
from veltrix.console.people.answers_view import last_valid_day, unsent_refund_minor
from veltrix.console.people.edit_form import current_field_values, editable_sections
from veltrix.console.people.money_view import refundable_minor
from veltrix.console.people.offered_prices import offered_prices
from veltrix.console.people.order import Order, api_path
from veltrix.domain.seats.hall import parse_hall
from veltrix.formatting.formats import format_amount_input
from veltrix.kit.seat_maps import MapTicket, SeatMap
from veltrix.ports.queries import Queries
from veltrix.registrations.note_operations import NoteOut
from veltrix.schemas.countries import country_names
from veltrix.series.rebooking.operations import OtherDatesOut
from veltrix.web.form_merging import field_hashes
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse

DIALOGS: Final = {
    "edit": "edit_person.html",
    "note": "note.html",
    "decline": "decline.html",
    "address": "correct_address.html",
    "transfer": "pass_on.html",
    "date": "change_date.html",
    "spots": "change_spots.html",
    "card": "change_pass.html",
    # Add a ticket, add an add-on, or change a ticket's type.
    **dict.fromkeys(("seats", "addons", "move"), "choose_ticket.html"),
    # Record a payment for this date, or for all dates that were booked together.
    **dict.fromkeys(("paid", "paid_all"), "record_payment.html"),
    "give_back": "refund_online.html",
}
_FIELD_OF_POINTER: Final = {
    "/amount_minor": "amount",
    "/day": "day",
    "/contact/name": "name",
    "/contact/email": "email",
    "/former_holder/email": "email",
    "/more": "visits",
    "/valid_until": "until",
    "/text": "text",
    "/note": "note",
}
"""The form field that shows an API error, by the error's JSON pointer."""
_Form = tuple[Fields, dict[str, Any]]
"""The initial values of a form's fields, and what else its template needs."""


async def person_dialog(
    visitor: Visitor,
    queries: Queries,
    order: Order,
    action: str,
    fields: Fields,
    problem: Problem | None = None,
) -> HttpResponse:
    """Render an action's dialog, with `fields` from the link that opened it or from the rejected form."""
    if isinstance(problem, EditConflict):
        fields = problem.merge.fields
    initial, values = await _form(visitor, queries, order, action, fields)
    if action == "date":
        values["dates"] = (await visitor.api.read(OtherDatesOut, f"{api_path(visitor)}/other-dates")).items
    faults = form_error_messages(visitor, problem)
    return visitor.page(
        DIALOGS[action],
        problem,
        event=order.event,
        order=order,
        action=action,
        fields=initial | fields,
        faults={_FIELD_OF_POINTER.get(pointer, pointer): text for pointer, text in faults.items()},
        **values,
    )


def note_fields(note: NoteOut) -> Fields:
    return {"text": note.text, "tags": ", ".join(note.tags)}


def holder_address(order: Order, former_order: str) -> str:
    """Return the e-mail address of the previous holder identified by `former_order`, or the contact's if
    it is empty.
    """
    addresses = {former.order: former.email for former in order.view.former_holders or ()}
    if order.view.contact:
        addresses[""] = order.view.contact.email
    return addresses.get(former_order, "")


async def _form(visitor: Visitor, queries: Queries, order: Order, action: str, fields: Fields) -> _Form:
    if action == "edit":
        parts = editable_sections(order.event, order.view)
        values = {
            "parts": parts,
            # The form sends these hashes back, so that a colleague's concurrent edit can be detected.
            "seen": field_hashes(current_field_values(parts)),
            "countries": country_names(visitor.language),
        }
        # A submitted form has an "action" field, and is shown again with only the submitted values.
        return ({} if "action" in fields else current_field_values(parts)), values
    if action == "note":
        note = await visitor.api.read(NoteOut, f"{api_path(visitor)}/note")
        return note_fields(note), {
            "version": note.version,
            "seen": field_hashes(note_fields(note), note.version),
        }
    if action == "decline":
        # Say whether the applicant gets a mail, in the words of the confirmation dialogs ("questions").
        mails = visitor.text["questions"]["mails_zero" if order.view.contact is None else "mails"].format(
            count=1
        )
        return {}, {"mailed": visitor.mail_notice(mails)}
    if action == "address":
        return {"address": holder_address(order, fields.get("order", ""))}, {}
    if action == "card" and (visit_pass := order.registration.card):
        return {"visits": str(visit_pass.visits), "until": str(last_valid_day(order.event, visit_pass))}, {}
    if action == "spots":
        return await _seats_form(visitor, order, fields)
    if action in ("seats", "addons", "move"):
        return _ticket_form(
            order, action, fields, await offered_prices(visitor, queries, order.registration.id)
        )
    if action in ("paid", "paid_all", "give_back"):
        return _money_form(visitor, order, action, fields)
    return {}, {}


async def _seats_form(visitor: Visitor, order: Order, fields: Fields) -> _Form:
    tickets_by_seat = {ticket.spot: ticket for ticket in order.tickets if ticket.spot}
    if not (tickets_by_seat and order.event.hall):
        raise Problem("not_found")
    hall = parse_hall(order.event.hall)
    tickets = []
    for seat, ticket in tickets_by_seat.items():
        field = f"spot.{ticket.number}"
        requested = fields.get(field, "")
        tickets.append(
            MapTicket(field, order.seat_label(ticket), requested if requested in hall.seats else seat)
        )
    taken = await taken_seat_keys(visitor, order.event) - tickets_by_seat.keys()
    seat_map = SeatMap(hall, taken, tickets, fields.get("hall_part", ""), visitor.language)
    return {}, {"seat_map": seat_map, "redrawing": {}}


def _ticket_form(order: Order, action: str, fields: Fields, prices: dict[str, int]) -> _Form:
    ticket = next(
        (ticket for ticket in order.registration.seats if str(ticket.number) == fields.get("seat")), None
    )
    wants_extra = action == "addons" or bool(action == "move" and ticket and ticket.addon_to)
    # A ticket can change only to a type that admits the same number of people.
    admits = {ticket_type.key: ticket_type.admits for ticket_type in order.event.categories}
    ticket_types = [
        ticket_type
        for ticket_type in order.event.categories
        if (ticket_type.addon_to is not None) == wants_extra
        and ticket_type.key in prices
        and (wants_extra or not ticket or ticket_type.admits == admits[ticket.category])
        and not (ticket and ticket_type.key == ticket.category and not ticket.slot)
    ]
    current_slot = ticket.slot if ticket and action == "move" else UNSET
    slots = {
        ticket_type.key: [
            (slot.key, order.titles[slot.key])
            for row in order.slot_rows.values()
            if ticket_type.key in row.settings.categories
            for slot in row.slots
            if slot.free or slot.key == current_slot
        ]
        for ticket_type in ticket_types
    }
    chosen = {"category": ticket_types[0].key if ticket_types else ""}
    if ticket and current_slot:
        chosen = {"category": ticket.category} | {f"slot.{key}": current_slot for key in slots}
    return chosen, {"seat": ticket, "categories": ticket_types, "prices": prices, "slots": slots}


def _money_form(visitor: Visitor, order: Order, action: str, fields: Fields) -> _Form:
    payment = order.payment
    currency = payment.currency if payment else order.event.categories[0].price.currency
    owed_minor = unsent_refund_minor(payment) if payment else 0
    if action == "give_back":
        online = [online for online in order.online if online.id == fields.get("payment")]
        remaining_minor = sum(refundable_minor(order, chosen) for chosen in online)
        suggested_minor = min(owed_minor, remaining_minor) or remaining_minor
    elif fields.get("refund"):
        suggested_minor = owed_minor
    else:
        suggested_minor = (
            order.booking.due_minor if action == "paid_all" or not payment else payment.due_minor
        )
    initial = {
        "amount": format_amount_input(suggested_minor, currency, visitor.language)
        if suggested_minor > 0
        else "",
        "source": "at_door" if payment and payment.method == "at_door" else "transfer",
    }
    payments = (payment.money or ()) if payment else ()
    # `of_giver` marks a payment by a previous holder, who has since transferred the ticket.
    is_from_previous_holder = any(
        money.of_giver for money in payments if money.reference == fields.get("payment")
    )
    return initial, {"currency": currency, "was_passed_on": is_from_previous_holder}
