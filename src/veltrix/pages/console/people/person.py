"""Handlers for an order's page (a `registration` in the API) and its actions.

Every form posts an `action`. For example, `action=cancel&seat=3` cancels ticket number 3, and without `seat`
the whole order. `act` first answers with a confirmation page, which names the amount and how many people get
a mail. That page posts the same fields again, and `_perform_action` then calls the API.

Orders for several occurrences of a series that were placed together form a booking. Actions that end in
`_all` apply to the whole booking.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from veltrix.domain.orders.registration import Arrangement
from veltrix.features.registrations.note_operations import NoteOut
from veltrix.features.series.rebooking.operations import NewDateOut
from veltrix.formats.formatting.formats import written_languages
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.locales import regional
from veltrix.formats.formatting.number_parsing import ParseFailure, parse_amount, whole_number
from veltrix.formats.texts import as_message_template, texts
from veltrix.foundation.schemas.registration_responses import AttendeeOut, ContactOut
from veltrix.foundation.web.form_merging import SEEN, VERSION
from veltrix.foundation.web.problems import FieldFault, MoneyParam, Problem, invalid_body
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import ask_confirmation, has_confirmed
from veltrix.pages.console.common.edit_conflicts import merge_edits
from veltrix.pages.console.common.pages import (
    ConsolePages,
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.people.answers_view import (
    erasure_preview,
    pass_change,
    sort_with_extras,
    unsent_refund_minor,
)
from veltrix.pages.console.people.edit_form import (
    FormSection,
    build_edit_patch,
    current_field_values,
    editable_sections,
    with_unticked_choices,
)
from veltrix.pages.console.people.order import Order, api_path, read_order
from veltrix.pages.console.people.overtaking import ask_for_waiting_order
from veltrix.pages.console.people.payers import affected_payments, payer_names
from veltrix.pages.console.people.payment_reversal import (
    plan_reversal,
    reverse_payment,
)
from veltrix.pages.console.people.person_dialogs import DIALOGS, holder_address, note_fields, person_dialog
from veltrix.pages.console.people.person_view import person_page
from veltrix.pages.console.people.ticket_change import describe_change, describe_end, describe_waiver
from veltrix.ports.access import Scope
from veltrix.ports.queries import Queries

_PLAIN_REQUESTS: Final[dict[str, tuple[str, dict[str, Any] | None]]] = {
    "approve": ("approve", {}),
    "admit": ("approve", {"ahead_of_waitlist": True}),
    "confirm": ("confirm", {}),
    "release": ("release", {}),
    "tickets": ("tickets", {}),  # mail the tickets again
    "cancel_all": ("dates/cancel", None),
    "enough": ("payments", {"amount_minor": 0, "accept_less": True}),  # waive what is still due
    "keep": ("money-returns", {"keep": True}),  # deny a refund that awaits the organizer's decision
    "return": ("money-returns", {}),  # grant such a refund
    "mark_refunded": ("money-returns", {"elsewhere": True}),
    "keep_all": ("dates/money-returns", {"keep": True}),
    "return_all": ("dates/money-returns", {}),
}
"""The API path (relative to the registration) and request body of each action without form fields."""
_ACTIONS_TO_CONFIRM: Final = (
    "confirm", "cancel", "cancel_all", "release", "transfer", "move", "remind", "keep", "return",
    "take_back", "keep_all", "return_all", "enough", "approve", "end-ticket", "admit",
)  # fmt: skip
_SUCCESS_TEXTS: Final = {
    "decline": "declined",
    "give_back": "given_back",
    "return": "refund_granted",
    "return_all": "refund_granted",
    "tickets": "sent",
    "remind": "message_sent",
    "erase": "erased",
    "erase_guest": "erased",
}
"""The key of each action's success message. The default is "saved"."""
_RECIPIENT_COUNTS: Final = {
    "remind": 1,
    "keep": 1,
    "keep_all": 1,
    "return": 1,
    "return_all": 1,
    "paid_all": 1,
    "enough": 1,
    "take_back": 1,
}
"""The number of mail recipients, for actions that do not notify every ticket holder."""
_LINK_FIELDS: Final[tuple[str, ...]] = ("seat", "order", "payment", "refund", "list")
"""The query parameters with which a link may prefill a dialog."""


class PersonPages(PageGroup):
    """Handlers of the page of one order."""

    def __init__(self, console: ConsolePages, queries: Queries) -> None:
        super().__init__(console)
        self._queries = queries

    @console_page("GET", "/events/{event}/people/{registration}", "person", Scope.READ)
    async def show(self, visitor: Visitor) -> HttpResponse:
        """Show an order, or the dialog named by the `open` parameter."""
        order = await read_order(visitor)
        query = visitor.query
        if query.get("open") in DIALOGS and visitor.api.may(Scope.WRITE):
            fields = {name: query[name] for name in _LINK_FIELDS if name in query}
            return await person_dialog(visitor, self._queries, order, query["open"], fields)
        return await person_page(visitor, order)

    @console_form("/events/{event}/people/{registration}", "personAction", Scope.WRITE)
    async def act(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Change the order, its note or its tags, or send its tickets again."""
        order = await read_order(visitor)
        # Only refresh the dialog for reserved seats, without saving.
        if fields.get("redraw") == "spots":
            return await person_dialog(visitor, self._queries, order, "spots", fields)
        action = fields.setdefault("action", "")
        # "take_back" reverses a payment that was recorded by mistake. How to reverse it (`route`) is chosen
        # once and carried by the confirmation form, so that a resubmission repeats the same request.
        if action == "take_back" and "route" not in fields:
            fields = await plan_reversal(visitor, order, fields)
        try:
            if not has_confirmed(fields):
                _check_refund(visitor, order, fields)
                if confirmation_page := await _confirmation(visitor, order, fields, self._queries):
                    return confirmation_page
            if action == "date":
                return await _change_date(visitor, fields)
            await _perform_action(visitor, order, fields)
        except Problem as problem:
            if action in DIALOGS:
                return await person_dialog(
                    visitor, self._queries, await read_order(visitor), action, fields, problem
                )
            return await person_page(visitor, await read_order(visitor), problem)
        # The field `list` marks a dialog that was opened from the guest list.
        path = f"/console/events/{order.event.id}/guests" if "list" in fields else order.path
        return visitor.redirect(
            path, _SUCCESS_TEXTS.get(action, "saved") if visitor.api.has_written else "unchanged"
        )


async def _change_date(visitor: Visitor, fields: Fields) -> HttpResponse:
    """Move the order to another occurrence of its series, and redirect to its page there."""
    body = {"event": fields.get("date", "")}
    rebooked = await visitor.api.call(NewDateOut, "POST", f"{api_path(visitor)}/other-dates", body)
    return visitor.redirect(f"/console/events/{rebooked.event}/people/{rebooked.registration}", "saved")


def _check_refund(visitor: Visitor, order: Order, fields: Fields) -> None:
    """Raise `Problem` for a refund of more than was paid."""
    balance = order.payment
    amount = _amount(visitor, order, fields)
    # The action "paid" records a payment or, with the field `refund`, a refund that was made by hand.
    is_refund = fields["action"] == "paid" and fields.get("refund")
    if is_refund and balance and isinstance(amount, int) and abs(amount) > balance.paid_minor:
        maximum = MoneyParam(balance.paid_minor, balance.currency)
        fault = "too_large" if balance.paid_minor else "nothing_to_refund"
        raise invalid_body(FieldFault("/amount_minor", fault, {"most": maximum}))


def _refundable_tickets(visitor: Visitor, order: Order) -> list[tuple[int, str, str]]:
    """Return the number, label and price of each item to which a partial refund can be attributed.

    The list is empty unless there are several such items.
    """
    tickets = [
        (
            ticket.number,
            order.ticket_label(ticket),
            visitor.fmt.money(ticket.price.amount_minor, ticket.price.currency),
        )
        for ticket in sort_with_extras(order.registration.items)
        if ticket.price.amount_minor and ticket.status not in ("cancelled", "waiting", "waitlisted")
    ]
    return tickets if len(tickets) > 1 else []


async def _confirmation(
    visitor: Visitor, order: Order, fields: Fields, queries: Queries
) -> HttpResponse | None:
    """Return the confirmation page for an action, or None if it needs no confirmation."""
    contact, action, balance = order.view.contact, fields["action"], order.payment
    if person := _person_to_erase(order, fields):
        return await _erasure_confirmation(visitor, order, fields, queries, person)
    amount = _amount(visitor, order, fields)
    confirmation_name = _confirmation_name(order, fields, amount)
    if confirmation_name is None:
        return None
    money = _amount_at_stake(visitor, order, action, amount)
    choice, tickets = "", []
    # A refund of more than is owed needs further choices, such as the ticket that it applies to.
    if balance and order.is_active and isinstance(amount, int) and abs(amount) > (balance.refund_minor or 0):
        if order.can_change:
            # Ticking `cost_less` lowers the order's price by the refund. Otherwise the amount is due again.
            choice = "cost_less" if action == "paid" else ""
            if action in ("paid", "give_back") and abs(amount) < balance.paid_minor:
                tickets = _refundable_tickets(visitor, order)
        elif confirmation_name in ("refund", "give_back") and abs(amount) < balance.paid_minor:
            confirmation_name += "_part"  # the event is cancelled, so the rest becomes a fee
    note = await _confirmation_note(visitor, order, fields, queries, confirmation_name)
    name = contact.name if contact else visitor.text["people"]["erased"]
    recipient_count = _RECIPIENT_COUNTS.get(action, _count_holders(order, fields.get("seat", "")))
    if action == "admit":
        return await ask_for_waiting_order(visitor, queries, order, fields, name, recipient_count)
    if payments := affected_payments(order, fields, amount if isinstance(amount, int) else 0):
        payers = payer_names(order, payments, visitor.text["people"]["erased"])
        name, recipient_count = ", ".join(payers), len(payers)
        if action == "take_back" and payments[0].of_giver:
            recipient_count += order.registration.status == "held"  # the holder's reservation is at stake
    return ask_confirmation(
        visitor,
        order.event,
        fields,
        confirmation_name,
        recipient_count,
        who=name,
        money=money,
        choice=choice,
        note=note,
        tickets=tickets,
        lines=await describe_waiver(visitor, queries, order) if action == "enough" else (),
    )


async def _confirmation_note(
    visitor: Visitor, order: Order, fields: Fields, queries: Queries, confirmation_name: str
) -> str:
    """Return what a confirmation says about this order's special circumstances; empty if it has none."""
    action, note = fields["action"], ""
    if confirmation_name in ("refund", "refund_part") and any(online.is_contested for online in order.online):
        note = visitor.text["asks"]["disputed_text"]
    if action == "cancel" and _is_paid_elsewhere(order, fields.get("seat", "")):
        note = visitor.text["asks"]["paid_elsewhere_text"]
    if confirmation_name == "cancel_ticket":
        companions = sum(str(ticket.part_of) == fields["seat"] for ticket in order.tickets)
        if companions:
            note += " " + visitor.text["asks"]["whole_group_text"].format(count=companions + 1)
    if action in ("move", "end-ticket"):  # change a ticket's type or its days
        note = await _describe_price_change(visitor, order, fields, queries)
    if action == "cancel" and await _is_removal_published(order, queries):
        note = f"{note} {visitor.text['draw']['removal_published']}".strip()
    return note


def _count_holders(order: Order, number: str) -> int:
    """Count the addresses of the contact and the attendees: of all tickets, or of this one and its group."""
    attendees = [
        ticket.attendee
        for ticket in order.registration.items
        if ticket.status != "cancelled" and number in ("", str(ticket.number), str(ticket.part_of))
    ]
    return len({person.email for person in (order.view.contact, *attendees) if person and person.email})


def _amount_at_stake(visitor: Visitor, order: Order, action: str, typed_amount: int | ParseFailure) -> str:
    """Format the amount that a confirmation names; empty without a balance or a valid amount.

    A cancellation names what was paid, and waiving the rest ("enough") names what is due.
    """
    if not (balance := order.payment):
        return ""
    minor = {"cancel": balance.paid_minor, "enough": balance.due_minor}.get(action, typed_amount)
    return visitor.fmt.money(abs(minor), balance.currency) if isinstance(minor, int) else ""


def _person_to_erase(order: Order, fields: Fields) -> ContactOut | AttendeeOut | None:
    """Return the buyer or guest whom the action erases; None for other actions, or if the data is gone."""
    if fields["action"] == "erase_guest":
        return order.guests.get(fields.get("guest", ""))
    return order.view.contact if fields["action"] == "erase" else None


async def _erasure_confirmation(
    visitor: Visitor, order: Order, fields: Fields, queries: Queries, person: ContactOut | AttendeeOut
) -> HttpResponse:
    money, note = "", ""
    if person.email:
        money, note = await erasure_preview(visitor, order.event, person.email)
    elif order.payment and (owed_minor := unsent_refund_minor(order.payment)):
        money = visitor.fmt.money(owed_minor, order.payment.currency)
    if person is order.view.contact and await _is_removal_published(order, queries):
        note = f"{note} {visitor.text['draw']['removal_published']}".strip()
    name = "erase_owed" if money else "erase_person"
    return ask_confirmation(visitor, order.event, fields, name, 0, who=person.name, money=money, note=note)


async def _is_removal_published(order: Order, queries: Queries) -> bool:
    """Return whether the order is an entry in a draw that publishes removed entries."""
    view = await queries.event(order.event.id) if order.registration.status == "entered" else None
    return bool(view and view.event.spec.draw and view.event.spec.draw.publishes_removals)


async def _describe_price_change(visitor: Visitor, order: Order, fields: Fields, queries: Queries) -> str:
    view = await queries.event(order.event.id)
    stored = await queries.registration(order.registration.id)
    describe = describe_change if fields["action"] == "move" else describe_end
    return describe(visitor, view.event, stored, fields) if view and stored else ""


def _is_paid_elsewhere(order: Order, number: str) -> bool:
    """Whether the ticket with this number, or any ticket if `number` is empty, was paid elsewhere."""
    tickets = (ticket for ticket in order.tickets if number in ("", str(ticket.number)))
    return any(ticket.arrangement is Arrangement.PAID_ELSEWHERE for ticket in tickets)


def _confirmation_name(order: Order, fields: Fields, amount: int | ParseFailure) -> str | None:
    """Return the name of an action's confirmation; None if it needs none or its amount is invalid."""
    action = fields["action"]
    balance = order.payment
    if action in ("paid", "paid_all") and fields.get("refund"):
        return "refund" if isinstance(amount, int) else None
    if action == "give_back":  # refund an online payment through its provider
        payments = (balance.money or ()) if balance else ()
        unrefunded_minor = sum(
            received.amount_minor for received in payments if received.reference == fields.get("payment")
        )
        return "give_back" if isinstance(amount, int) and 0 < amount <= unrefunded_minor else None
    if action == "cancel" and fields.get("seat"):
        # Cancelling the only ticket cancels the order. A group's further tickets are `part_of` its first.
        ticket_numbers = [str(ticket.number) for ticket in order.tickets if not ticket.part_of]
        is_only_ticket = ticket_numbers == [fields["seat"]]
        if not is_only_ticket:
            return "cancel_ticket"
    if action == "cancel" and balance and balance.paid_minor:
        return "cancel_paid_person"
    return f"{action}_person" if action in _ACTIONS_TO_CONFIRM else None


def _amount(visitor: Visitor, order: Order, fields: Fields) -> int | ParseFailure:
    return parse_amount(
        fields.get("amount", ""), order.payment.currency if order.payment else "EUR", visitor.language
    )


async def _perform_action(visitor: Visitor, order: Order, fields: Fields) -> None:
    action = fields["action"]
    base = api_path(visitor)
    key = fields.get("key", "")
    if request := _post_request_for(visitor, order, fields):
        path, post_body = request
        await visitor.api.post(f"{base}/{path}", post_body, key=key)
        if fields.get("confirm_order"):  # offered with a payment, which may be only a part
            for registration_id in order.held_ids(whole_booking=action == "paid_all"):
                await visitor.api.post(
                    f"/v1/registrations/{registration_id}/confirm", {}, key=f"{key}/{registration_id}"
                )
    elif action == "take_back":
        await reverse_payment(visitor, order, fields)
    elif action == "remind":
        await _remind(visitor, order, key)
    elif person := _person_to_erase(order, fields):
        subject = {"email": person.email} if person.email else {"registration": order.registration.id}
        await visitor.api.post(f"/v1/events/{order.event.id}/erasures", subject, key=key)
    elif action == "edit":
        sections = editable_sections(order.event, order.view)
        merged = merge_edits(_edit_fields_for_merge(sections, fields), current_field_values(sections))
        if body := build_edit_patch(sections, merged):
            await visitor.api.patch(base, body, key=key)
    elif action == "address":
        # If the ticket has changed hands, `order` can name a previous holder whose address to correct.
        former_order, email = fields.get("order", ""), fields.get("address", "")
        if not email.strip() or email.strip() != holder_address(order, former_order):
            change = (
                {"former_holder": {"email": email, "order": former_order}}
                if former_order
                else {"contact": {"email": email}}
            )
            await visitor.api.patch(base, change, key=key)
    elif action == "note":
        note = await visitor.api.read(NoteOut, f"{base}/note")
        merged = merge_edits(fields, note_fields(note))
        tags = [tag.strip() for tag in merged["tags"].split(",") if tag.strip()]
        await visitor.api.patch(f"{base}/note", {"text": merged["text"], "tags": tags}, version=note.version)
    else:
        raise Problem("not_found")


def _post_request_for(
    visitor: Visitor, order: Order, fields: Fields
) -> tuple[str, dict[str, Any] | None] | None:
    """Return the API path (relative to the registration) and the body, or None if the action is not a
    single POST.
    """
    action = fields["action"]
    ticket_number = whole_number(fields.get("seat", ""))
    for_ticket: dict[str, Any] = {} if ticket_number is None else {"seat": ticket_number}
    if action in ("paid", "paid_all"):
        return _payment_request(visitor, order, fields)
    if action == "give_back":  # refund an online payment through its provider
        amount = _amount(visitor, order, fields)
        body = {"payment": fields.get("payment", ""), "amount_minor": amount, "accept_less": True}
        return "refunds", body | _refunded_ticket(fields)
    if action == "card":  # change a multi-visit pass
        return action, pass_change(order.event, order.registration, fields)
    if action == "spots":  # assign reserved seats
        seat_by_ticket = {ticket.number: fields.get(f"spot.{ticket.number}") for ticket in order.tickets}
        return action, {
            "seats": [{"seat": number, "spot": seat} for number, seat in seat_by_ticket.items() if seat]
        }
    ticket_choice = {"category": fields.get("category", "")}
    if slot := fields.get(f"slot.{ticket_choice['category']}"):
        ticket_choice["slot"] = slot
    bodies = {
        "cancel": for_ticket,
        "decline": {"note": fields.get("note", "")},
        "seats": ticket_choice,  # add a ticket
        "transfer": for_ticket
        | {"contact": {"name": fields.get("name", ""), "email": fields.get("email", "")}},
    }
    if for_ticket:  # these actions need a ticket number
        bodies["move"] = bodies["addons"] = for_ticket | ticket_choice
        bodies["end-ticket"] = for_ticket | {"from_day": fields.get("from_day", "")}
    return (action, bodies[action]) if action in bodies else _PLAIN_REQUESTS.get(action)


def _refunded_ticket(fields: Fields) -> dict[str, int]:
    number = whole_number(fields.get("refund_for", ""))
    return {} if number is None else {"seat": number}


def _payment_request(visitor: Visitor, order: Order, fields: Fields) -> tuple[str, dict[str, Any]]:
    """Return the API path and body that record a payment or refund, for this order or for its whole
    booking.
    """
    amount = _amount(visitor, order, fields)
    if fields.get("refund") and isinstance(amount, int):
        amount = -abs(amount)
    body = {
        "amount_minor": amount,
        "reference": fields.get("reference", ""),
        "accept_less": "cost_less" in fields,
    }
    body |= {name: fields[name] for name in ("source", "day") if fields.get(name)}
    body |= _refunded_ticket(fields)
    is_for_booking = fields["action"] == "paid_all" or (
        isinstance(amount, int) and _is_payment_for_booking(order, amount)
    )
    return "dates/payments" if is_for_booking else "payments", body


def _is_payment_for_booking(order: Order, amount_minor: int) -> bool:
    """Whether a payment that is entered on one date applies to all dates that were booked together.

    It does if all dates were cancelled, or if it exceeds the date's price. Unlike the amount due, the price
    is still the same when the form is submitted twice, so that the repetition records nothing.
    """
    if order.booking.given_up:
        return amount_minor > 0
    price_minor = order.payment.total_minor if order.payment else 0
    return len(order.booking.dates) > 1 and 0 < price_minor < amount_minor


async def _remind(visitor: Visitor, order: Order, key: str) -> None:
    """Mail a reminder of the amount due for all occurrences of the booking."""
    booking = order.booking
    localized = {}
    for language in written_languages(visitor.offered_languages, order.event.languages):
        words = texts(language, "console")["payment_reminder"]
        amount_due = Formatter(
            regional(language, visitor.request.page.branding.region), visitor.fmt.now_ms
        ).money(booking.due_minor, booking.currency)
        text = words["text_together" if len(booking.dates) > 1 else "text"]
        localized[language] = {
            "subject": as_message_template(words["subject"]),
            "text": as_message_template(text, amount=amount_due),
        }
    message = {"to": {"registrations": order.registration.id}, "texts": localized, "guests": False}
    await visitor.api.post(
        f"/v1/events/{order.event.id}/messages", message | {"send": {"when": "now"}}, key=key
    )


def _edit_fields_for_merge(sections: Sequence[FormSection], fields: Fields) -> Fields:
    """Prepare the edit form for merging. `seen_person` holds the hashes of the values it displayed."""
    submitted = {name: text for name, text in fields.items() if name not in (SEEN, VERSION)}
    prepared = with_unticked_choices(sections, submitted)
    if "seen_person" in fields:
        prepared[SEEN] = fields["seen_person"]
    return prepared
