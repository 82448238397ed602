"""Renders the dialogs in which an organizer changes an order.

Each dialog is named after the action that it submits. For example, the link `?open=paid` on the order's page
opens "record a payment", prefilled with the amount due. `person.py` handles the submitted form, and has the
dialog rendered again if the API rejects it.
"""

from __future__ import annotations

from typing import Any, Final

from msgspec import UNSET

from veltrix.domain.seats.hall import parse_hall
from veltrix.features.registrations.note_operations import NoteOut
from veltrix.features.series.rebooking.operations import OtherDatesOut
from veltrix.formats.formatting.formats import format_amount_input
from veltrix.foundation.schemas.countries import country_names
from veltrix.foundation.web.form_merging import field_hashes
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.edit_conflicts import EditConflict, form_error_messages
from veltrix.pages.console.common.pages import Fields, Visitor
from veltrix.pages.console.common.seats import taken_seat_keys
from veltrix.pages.console.people.answers_view import last_valid_day, unsent_refund_minor
from veltrix.pages.console.people.edit_form import current_field_values, editable_sections
from veltrix.pages.console.people.money_view import refundable_minor
from veltrix.pages.console.people.offered_prices import offered_prices
from veltrix.pages.console.people.order import Order, api_path
from veltrix.pages.console.people.ticket_change import end_options
from veltrix.pages.kit.seat_maps import MapTicket, SeatMap
from veltrix.ports.queries import Queries

DIALOGS: Final = {
    "edit": "edit_person.html",
    "note": "note.html",
    "decline": "decline.html",
    "address": "correct_address.html",
    "transfer": "pass_on.html",
    "date": "change_date.html",
    "end-ticket": "end_ticket.html",
    # Choose other reserved seats.
    "spots": "change_seats.html",
    # Change the visits or the expiry of a multi-visit pass.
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
    "/from_day": "from_day",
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
    # A colleague saved in the meantime, so show both people's edits merged.
    if isinstance(problem, EditConflict):
        fields = problem.merge.fields
    initial, context = await _form(visitor, queries, order, action, fields)
    if action == "date":
        context["dates"] = (await visitor.api.read(OtherDatesOut, f"{api_path(visitor)}/other-dates")).items
    faults = form_error_messages(visitor, problem)
    return visitor.page(
        DIALOGS[action],
        problem,
        event=order.event,
        order=order,
        action=action,
        fields=initial | fields,
        faults={_FIELD_OF_POINTER.get(pointer, pointer): text for pointer, text in faults.items()},
        **context,
    )


def note_fields(note: NoteOut) -> Fields:
    return {"text": note.text, "tags": ", ".join(note.tags)}


def holder_address(order: Order, former_order: str) -> str:
    """Return the e-mail address to correct: a previous holder's, or by default the current contact's.

    Somebody who has transferred their tickets keeps an order id of their own, which is `former_order`.
    """
    addresses = {former.order: former.email for former in order.view.former_holders or ()}
    if order.view.contact:
        addresses[""] = order.view.contact.email
    return addresses.get(former_order, "")


async def _form(visitor: Visitor, queries: Queries, order: Order, action: str, fields: Fields) -> _Form:
    if action == "edit":
        sections = editable_sections(order.event, order.view)
        context = {
            "parts": sections,
            # The form sends these hashes back, so that a colleague's concurrent edit can be detected.
            "seen": field_hashes(current_field_values(sections)),
            "countries": country_names(visitor.language),
        }
        # A submitted form has an "action" field, and is shown again with only the submitted values.
        return ({} if "action" in fields else current_field_values(sections)), context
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
    if action == "card" and (visit_pass := order.registration.pass_state):
        return {"visits": str(visit_pass.visits), "until": str(last_valid_day(order.event, visit_pass))}, {}
    if action == "end-ticket":
        return await _end_form(visitor, queries, order, fields)
    if action == "spots":
        return await _seats_form(visitor, order, fields)
    if action in ("seats", "addons", "move"):
        return _ticket_form(
            order, action, fields, await offered_prices(visitor, queries, order.registration.id)
        )
    if action in ("paid", "paid_all", "give_back"):
        return _money_form(visitor, order, action, fields)
    return {}, {}


async def _end_form(visitor: Visitor, queries: Queries, order: Order, fields: Fields) -> _Form:
    """Offer the first day that a ticket loses, and suggest the day after the last held one."""
    view = await queries.event(order.event.id)
    stored = await queries.registration(order.registration.id)
    if view is None or stored is None:
        raise Problem("not_found")
    days = end_options(visitor, view.event, stored, fields)
    spec = view.event.spec
    coming = spec.coming_days(visitor.fmt.now_ms)
    held = [day for day in spec.scheduled_days() if day not in coming]
    later = spec.days[spec.days.index(held[-1]) + 1 :] if held else spec.days
    later_keys = (day.key for day in later if day.key in days)
    return {"from_day": next(later_keys, "")}, {"days": list(days.items())}


async def _seats_form(visitor: Visitor, order: Order, fields: Fields) -> _Form:
    """Prepare the seat map on which the order's tickets get other reserved seats."""
    tickets_by_seat = {ticket.seat: ticket for ticket in order.tickets if ticket.seat}
    if not (tickets_by_seat and order.event.hall):
        raise Problem("not_found")
    hall = parse_hall(order.event.hall)
    map_tickets = []
    for seat, ticket in tickets_by_seat.items():
        field = f"spot.{ticket.number}"
        requested = fields.get(field, "")
        map_tickets.append(
            MapTicket(field, order.ticket_label(ticket), requested if requested in hall.seats else seat)
        )
    # The order's own seats remain selectable.
    taken = await taken_seat_keys(visitor, order.event) - tickets_by_seat.keys()
    seat_map = SeatMap(hall, taken, map_tickets, fields.get("hall_part", ""), visitor.language)
    # The button that redraws the map needs no extra HTML attributes.
    return {}, {"seat_map": seat_map, "redrawing": {}}


def _ticket_form(order: Order, action: str, fields: Fields, prices: dict[str, int]) -> _Form:
    """Prepare the choice of a ticket type and, if the type has time slots, of a slot.

    The action "seats" adds a ticket, "addons" adds an add-on to an existing ticket, and "move" changes an
    existing ticket. The field `seat` holds the existing ticket's number. `prices` has only the types on
    offer.
    """
    ticket = next(
        (ticket for ticket in order.registration.items if str(ticket.number) == fields.get("seat")), None
    )
    wants_addon = action == "addons" or bool(action == "move" and ticket and ticket.addon_to)
    people_by_type = {ticket_type.key: ticket_type.admits for ticket_type in order.event.ticket_types}
    ticket_types = [
        ticket_type
        for ticket_type in order.event.ticket_types
        if (ticket_type.addon_to is not None) == wants_addon and ticket_type.key in prices
    ]
    if ticket and not wants_addon:  # a ticket can change only to a type that admits equally many people
        ticket_types = [other for other in ticket_types if other.admits == people_by_type[ticket.ticket_type]]
    if ticket and not ticket.slot:  # the current type is offered only so that the time slot can be changed
        ticket_types = [other for other in ticket_types if other.key != ticket.ticket_type]
    current_slot = ticket.slot if ticket and action == "move" else UNSET
    # An exclusive slot has free places only for the order that booked it.
    own_slots = [own.slot for own in order.registration.items if own.status == "active" and not own.addon_to]
    slots = {
        ticket_type.key: [
            (slot.key, order.titles[slot.key])
            for slot_row in order.slot_rows.values()
            if ticket_type.key in slot_row.settings.ticket_types
            for slot in slot_row.slots
            if ticket_type.key in slot_row.ticket_types_at(slot, order.event)
            or (ticket and (ticket.ticket_type, current_slot) == (ticket_type.key, slot.key))
            if slot.free or slot.key == current_slot or (slot.key in own_slots and slot.taken < slot.capacity)
        ]
        for ticket_type in ticket_types
    }
    initial = {"category": ticket_types[0].key if ticket_types else ""}
    if own_slots and (party_slot := own_slots[0]):
        initial |= {f"slot.{key}": party_slot for key in slots}
    if ticket and current_slot:
        initial = {"category": ticket.ticket_type} | {f"slot.{key}": current_slot for key in slots}
    return initial, {"ticket": ticket, "ticket_types": ticket_types, "prices": prices, "slots": slots}


def _money_form(visitor: Visitor, order: Order, action: str, fields: Fields) -> _Form:
    """Prepare a dialog that records a payment or makes a refund, and suggest the amount."""
    balance = order.payment
    currency = balance.currency if balance else order.event.ticket_types[0].price.currency
    refund_owed_minor = unsent_refund_minor(balance) if balance else 0
    payments = (balance.money or ()) if balance else ()
    received = [payment for payment in payments if payment.reference == fields.get("payment")]
    if action == "give_back":
        selected = [payment for payment in order.online if payment.id == fields.get("payment")]
        remaining_minor = sum(refundable_minor(order, payment) for payment in selected)
        # Suggest the payment's share of what is owed, or else as much of that as it covers. If nothing is
        # owed, suggest all that remains of the payment.
        share_minor = sum(payment.give_back_minor or 0 for payment in received) or remaining_minor
        suggested_minor = min(share_minor, refund_owed_minor, remaining_minor) or remaining_minor
    elif fields.get("refund"):
        suggested_minor = refund_owed_minor
    else:
        suggested_minor = (
            order.booking.due_minor if action == "paid_all" or not balance else balance.due_minor
        )
    initial = {
        "amount": format_amount_input(suggested_minor, currency, visitor.language)
        if suggested_minor > 0
        else "",
        "source": "at_door" if balance and balance.method == "at_door" else "transfer",
    }
    # `of_giver` marks a payment by a previous holder, who has since transferred the ticket.
    is_from_previous_holder = any(payment.of_giver for payment in received)
    return initial, {"currency": currency, "was_passed_on": is_from_previous_holder}
