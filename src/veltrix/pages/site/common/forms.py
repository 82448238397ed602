"""Converts the registration form's fields to API request bodies, and validation errors back to field names.

A visitor first chooses quantities, such as `n.adult=2`. `apply_quantities` expands them into one group of
fields per ticket: `s0.category=adult` and `s1.category=adult`, with the count in `seats=2`. The next page
adds details to each group, such as the answer `s1.q.diet=vegan`. Answers about the whole order have no ticket
prefix (`q.company`). Finally, `register_body_from_form` builds the request.

Throughout, `values` are the form's fields by name, and `spec.ticket_types` are the event's ticket types and
add-ons.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final
from urllib.parse import unquote_to_bytes

import msgspec

from veltrix.domain import limits
from veltrix.domain.countries import COUNTRIES
from veltrix.domain.events.event import EventSpec, Form, Question, QuestionKind, QuestionScope, TicketType
from veltrix.domain.events.questions import CHECKBOXES, is_asked, skipped_questions
from veltrix.domain.money.pricing import TicketChoice, price_steps
from veltrix.domain.orders.groups import item_count
from veltrix.formats.encoding.encryption import Answer
from veltrix.formats.encoding.file_answers import file_name, shown_answers
from veltrix.formats.formatting.date_parsing import parse_date
from veltrix.formats.formatting.locales import decimal_point
from veltrix.formats.formatting.number_parsing import (
    ParseFailure,
    pad_if_ambiguous,
    parse_amount,
    parse_decimal,
    whole_number,
)
from veltrix.formats.formatting.pasted_text import plain_text
from veltrix.formats.formatting.phone_numbers import parse_phone_number
from veltrix.foundation.schemas.registration_requests import BUYER_FIELDS, RegisterBody
from veltrix.foundation.web.form_errors import form_error
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.referral_links import REFERRAL_FIELD
from veltrix.foundation.web.requests import parse_msgspec_error
from veltrix.pages.site.common.slot_fields import addon_slots, slot_request
from veltrix.pages.site.common.ticket_types import TicketTypeView

_FIELDS_MAX = 1_000
QUANTITY_PREFIX: Final = "n."
"""The name prefix of the quantity fields."""
_TICKET_FIELD: Final = re.compile(r"s([0-9]{1,2})\.(.+)", re.DOTALL)
_CONTACT_INDEX: Final = 0
_NO_TYPE: Final = ""
"""The type key of the contact's ticket while nothing is selected."""


def read_form(raw: bytes) -> dict[str, str]:
    """The fields of a submitted form. Raises `Problem`."""
    if not raw.isascii() or raw.count(b"&") >= _FIELDS_MAX:
        raise invalid_body()
    values = {}
    try:
        for field in filter(None, raw.decode().replace("+", " ").split("&")):
            name, _, value = field.partition("=")
            if "%" in field:  # few fields have escapes, so this is faster than `parse_qsl`
                name, value = unquote_to_bytes(name).decode(), unquote_to_bytes(value).decode()
            values[name] = value
    except UnicodeDecodeError:
        raise invalid_body() from None
    return values


def requested_ticket_count(values: dict[str, str], maximum: int) -> int:
    """Return the number of tickets that the form requests, clamped to between 1 and `maximum`."""
    match = re.match(r"\s*(\d{1,3})(?!\d)", values.get("seats", ""))
    return min(max(int(match[1]), 1), maximum) if match else 1


def apply_quantities(values: dict[str, str], spec: EventSpec) -> list[int]:
    """Rewrite the ticket fields in `values` to match the quantities, and return the new tickets' indexes.

    Existing tickets keep the visitor's input, and change their type if necessary. A ticket at a later price
    step (regular after early bird) counts towards the quantity of the earlier step. The first ticket is never
    removed, because it is the contact's; its type is "" if nothing is selected.

    For example, with one existing adult ticket, `n.adult=1` and `n.child=2` keep ticket 0 and return [1, 2].
    """
    addon_fields = {QUANTITY_PREFIX + addon.key for addon in spec.ticket_types if addon.addon_to is not None}
    if not any(name.startswith(QUANTITY_PREFIX) for name in values.keys() - addon_fields):
        return []
    requested_keys = _requested_type_keys(values, spec)
    kept_keys_by_index, added_keys = _reuse_tickets(_existing_type_keys(values), requested_keys, spec)
    _renumber_tickets(values, list(kept_keys_by_index))
    type_keys = [*kept_keys_by_index.values(), *added_keys] or [_NO_TYPE]
    values |= {f"s{index}.category": type_key for index, type_key in enumerate(type_keys)}
    values["seats"] = str(len(type_keys))
    return list(range(len(kept_keys_by_index), len(type_keys)))


def _requested_type_keys(values: Mapping[str, str], spec: EventSpec) -> list[str]:
    """Return one type key for each requested ticket. A group ticket counts once for each of its members."""
    keys = [ticket_type.key for ticket_type in spec.ticket_types if ticket_type.addon_to is None]
    donations_last = sorted(keys, key=spec.is_donation)  # because the first ticket is the contact's
    requested_keys = []
    for key in donations_last:
        requested_keys += [key] * (_quantity(values, key) * item_count(spec, key))
    return requested_keys[: limits.TICKETS_PER_REGISTRATION_MAX]


def _existing_type_keys(values: Mapping[str, str]) -> list[str]:
    """Return the type key of each ticket that the form already has."""
    type_keys = []
    index = 0
    while f"s{index}.category" in values:
        type_keys.append(values[f"s{index}.category"])
        index += 1
    return type_keys


def _reuse_tickets(
    existing_keys: Sequence[str], requested_keys: Sequence[str], spec: EventSpec
) -> tuple[dict[int, str], list[str]]:
    """Return the type keys of the tickets that stay, in order and by their old index, and of those to add."""
    unassigned = list(requested_keys)
    kept: dict[int, str] = {}
    spare_indexes = []
    for index, type_key in enumerate(existing_keys):
        if counted_key := _counted_as(type_key, unassigned, spec):
            unassigned.remove(counted_key)
            kept[index] = type_key
        else:
            spare_indexes.append(index)
    # A ticket whose type is no longer requested changes its type, so that the visitor's input is not lost.
    for index in spare_indexes:
        if unassigned:
            kept[index] = unassigned.pop(0)
    # The contact's ticket must stay, so it takes the type of the last ticket, which is removed instead.
    if existing_keys and _CONTACT_INDEX not in kept:
        kept[_CONTACT_INDEX] = kept.pop(max(kept)) if kept else _NO_TYPE
    return dict(sorted(kept.items())), unassigned


def _counted_as(type_key: str, requested_keys: Sequence[str], spec: EventSpec) -> str | None:
    """Return the requested type that a ticket counts towards: its own, or else an earlier price step."""
    if type_key in requested_keys:
        return type_key
    ticket_type = spec.ticket_type(type_key)
    return next((key for key in dict.fromkeys(requested_keys) if ticket_type in price_steps(spec, key)), None)


def _quantity(values: Mapping[str, str], key: str) -> int:
    match = re.match(r"\s*(\d{1,3})(?!\d)", values.get(QUANTITY_PREFIX + key, ""))
    return min(int(match[1]) if match else 0, limits.TICKETS_PER_REGISTRATION_MAX)


def assign_addons(
    values: dict[str, str], tickets: Mapping[int, str], addons: Sequence[TicketTypeView]
) -> bool:
    """Distribute the requested add-ons over the tickets, and return whether all could be assigned.

    Existing assignments are kept where possible. `tickets` maps indexes to ticket type keys.
    """
    remaining_quantity = {}
    for addon in addons:
        if QUANTITY_PREFIX + addon.key not in values:
            continue
        remaining_quantity[addon.key] = _quantity(values, addon.key)
        for index, type_key in tickets.items():
            name = addon_field(index, addon.key, addon.group)
            if values.get(name) == addon.key and addon.fits(type_key) and remaining_quantity[addon.key]:
                remaining_quantity[addon.key] -= 1
            elif values.get(name) == addon.key:
                del values[name]
    # Assign the add-ons that fit the fewest tickets first.
    for addon in sorted(addons, key=lambda addon: sum(map(addon.fits, tickets.values()))):
        for index, type_key in tickets.items():
            name = addon_field(index, addon.key, addon.group)
            if remaining_quantity.get(addon.key) and addon.fits(type_key) and not values.get(name):
                values[name] = addon.key
                remaining_quantity[addon.key] -= 1
    return not any(remaining_quantity.values())


def _renumber_tickets(values: dict[str, str], kept_indexes: list[int]) -> None:
    """Keep only these tickets' fields, numbered from 0."""
    if (
        any(position != index for position, index in enumerate(kept_indexes))
        or f"s{len(kept_indexes)}.category" in values
    ):
        fields = [(name, _TICKET_FIELD.fullmatch(name)) for name in values]
        ticket_fields = {name: (int(match[1]), match[2]) for name, match in fields if match}
        ticket_values = {name: values.pop(name) for name in ticket_fields}
        for name, (index, field) in ticket_fields.items():
            if index in kept_indexes:
                values[f"s{kept_indexes.index(index)}.{field}"] = ticket_values[name]


def copy_first_ticket(values: dict[str, str], name: str, ticket_types: Iterable[TicketType]) -> None:
    """Copy the first ticket's answers and free add-ons to the ticket whose button `name` (such as `s1.same`)
    was pressed.

    Files and paid add-ons must be chosen for each ticket.
    """
    match = re.fullmatch(r"(s[0-9]{1,2}\.)same", name)
    if match is None:
        return
    free_keys = {ticket_type.key for ticket_type in ticket_types if not ticket_type.may_cost}

    def copyable_fields(prefix: str) -> dict[str, str]:
        addon_prefixes = (f"{prefix}a.", f"{prefix}g.")
        return {
            field: text
            for field, text in values.items()
            if (field.startswith(f"{prefix}q.") and not file_name(text))
            or (field.startswith(addon_prefixes) and text in free_keys)
        }

    first_ticket_fields = copyable_fields("s0.")
    for field in copyable_fields(match[1]):
        del values[field]
    values |= {
        match[1] + field_name.removeprefix("s0."): text for field_name, text in first_ticket_fields.items()
    }


def addons_chosen(
    values: Mapping[str, str], index: int, ticket_types: Iterable[TicketType | TicketTypeView]
) -> list[str]:
    """Return the keys of the add-ons that are chosen for the ticket at this index."""
    chosen = []
    for ticket_type in ticket_types:
        if ticket_type.addon_to is not None:
            name = addon_field(index, ticket_type.key, ticket_type.group)
            if values.get(name) == ticket_type.key:
                chosen.append(ticket_type.key)
    return sorted(chosen)


def addon_field(index: int, key: str, group: str | None) -> str:
    """Return the name of the field that chooses an add-on for a ticket.

    An independent add-on has its own field (`s0.a.parking`), whereas alternatives share one (`s0.g.meal`).
    """
    return f"s{index}.a.{key}" if group is None else f"s{index}.g.{group}"


def register_body_from_form(
    values: dict[str, str], spec: EventSpec, language: str, locale: str
) -> RegisterBody:
    """The API request body for these fields. `language` is the page's, and `locale` that of mails. Raises
    `Problem` invalid_body."""
    count = requested_ticket_count(values, limits.TICKETS_PER_REGISTRATION_MAX)
    tickets = []
    for index in range(count):
        type_key = values.get(f"s{index}.category", "")
        addons = addons_chosen(values, index, spec.ticket_types)
        ticket: dict[str, object] = {"category": type_key}
        if item_count(spec, type_key) > 1:
            ticket["joins_group"] = True
        if addons:
            ticket["addons"] = addons
        if seat_id := values.get(f"s{index}.spot"):
            ticket["spot"] = seat_id
        # Time slots are part of the programme. A slot booked as an add-on can have questions too.
        if spec.programme:
            ticket |= slot_request(values, index, type_key, spec)
            addons = [*addons, *(slot.row.ticket_types[0] for slot in addon_slots(values, index, spec))]
        price = values.get(price_field(index, type_key), "").strip()
        if price:
            ticket["price_minor"] = _parse_chosen_price(price, index, spec.ticket_type(type_key), language)
        name, email = (values.get(f"s{index}.{field}", "").strip() for field in ("attendee", "email"))
        if name or email:
            ticket["attendee"] = {"name": name, "email": email} if email else {"name": name}
        questions = [question for question in spec.form.questions if is_asked(question, (type_key, *addons))]
        # The attendee will give their name and answers later.
        if values.get(f"s{index}.later"):
            ticket |= {"attendee": None, "answers": None, "answers_later": True}
        elif not spec.is_donation(type_key):
            ticket["answers"] = (
                parse_form_answers(values, f"s{index}.q.", questions, QuestionScope.TICKET, language) or None
            )
        tickets.append(ticket)
    body: dict[str, Any] = {
        "contact": {"name": values.get("name", ""), "email": values.get("email", ""), "locale": locale},
        "seats": tickets,
        "answers": parse_form_answers(
            values, "q.", spec.form.questions, QuestionScope.REGISTRATION, language
        ),
        "form_version": whole_number(values.get("form_version", "")),
        "access_code": values.get("code", "").strip() or None,
    }
    if values.get("invitation"):
        body["invitation"] = values["invitation"]
    if values.get("member") and any(spec.membership_terms(str(ticket["category"])) for ticket in tickets):
        body["membership_proof"] = values["member"]
    if REFERRAL_FIELD in values:
        body["referral"] = values[REFERRAL_FIELD]
    if values.get("payment"):
        body["payment"] = values["payment"]
    if values.get("invoice"):
        buyer = {name: values.get(f"invoice.{name}", "").strip() for name in BUYER_FIELDS}
        body["invoice"] = {name: text for name, text in buyer.items() if text}
    try:
        return msgspec.convert(body, RegisterBody)
    except msgspec.ValidationError as error:
        raise invalid_body(parse_msgspec_error(str(error))) from None


def _parse_chosen_price(text: str, index: int, ticket_type: TicketType | None, language: str) -> int:
    """Parse the price that the buyer entered for a ticket. Raises `Problem` invalid_body."""
    currency = "EUR" if ticket_type is None else ticket_type.currency
    minor = parse_amount(text, currency, language)
    if isinstance(minor, ParseFailure):
        raise invalid_body(FieldFault(f"/seats/{index}/price_minor", minor.code, minor.params))
    return minor


def chosen_prices(
    values: Mapping[str, str], type_keys: Iterable[str], spec: EventSpec, language: str
) -> list[int | None]:
    """The price that the buyer entered for each ticket; None where it is fixed, missing or invalid."""
    currencies = {
        ticket_type.key: ticket_type.currency
        for ticket_type in spec.ticket_types
        if ticket_type.minimum_minor is not None
    }
    prices = []
    for index, key in enumerate(type_keys):
        price = None
        if key in currencies:
            price = parse_amount(values.get(price_field(index, key), ""), currencies[key], language)
        prices.append(price if isinstance(price, int) and price >= 0 else None)
    return prices


def ticket_choices(
    values: Mapping[str, str], type_keys: Sequence[str], spec: EventSpec, language: str
) -> list[TicketChoice]:
    """Return the selection to be priced: each ticket with its add-ons and any price that the buyer
    entered.
    """
    prices = chosen_prices(values, type_keys, spec, language)
    choices = []
    for index, key in enumerate(type_keys):
        addon_keys = []
        if not spec.is_donation(key):
            fitting_addons = (addon for addon in spec.ticket_types if addon.adds_to(key))
            addon_keys = addons_chosen(values, index, fitting_addons)
        choices.append(TicketChoice(key, tuple(addon_keys), prices[index]))
    return choices


def price_field(index: int, key: str) -> str:
    """The name of the field for a price that the buyer chooses."""
    return f"s{index}.price.{key}"


def parse_form_answers(
    values: Mapping[str, str],
    prefix: str,
    questions: Collection[Question],
    scope: QuestionScope,
    language: str,
) -> dict[str, Answer]:
    """Parse the answers to the questions of this scope.

    Browsers do not send unticked checkboxes, so a missing checkbox means no. Answers to conditional questions
    that do not apply are dropped, because browsers without JavaScript show and send all questions.
    """
    answers: dict[str, Answer] = {}
    for question in questions:
        if question.scope is scope:
            answer = parse_form_answer(values, prefix, question, language)
            if answer is not None:
                answers[question.key] = answer
    skipped = skipped_questions(questions, answers)
    return {key: answer for key, answer in answers.items() if key not in skipped}


def parse_form_answer(
    values: Mapping[str, str], prefix: str, question: Question, language: str
) -> Answer | None:
    """The answer to a question; None if there is none."""
    field = prefix + question.key
    if question.kind is QuestionKind.YES_NO:
        return {"true": True, "false": False}.get(values.get(field, ""))
    if question.kind in CHECKBOXES:
        return values.get(field) == "true"
    if question.kind is QuestionKind.MULTIPLE:
        return [key for key in question.choices if values.get(f"{field}.{key}")] or None
    text = values.get(field, "")
    return (_in_api_format(text, question.kind, language) or text) if text.strip() else None


def _in_api_format(text: str, kind: QuestionKind, language: str) -> str | None:
    """Convert an entered number, date or phone number to the API's format. Return None for other input."""
    if kind is QuestionKind.NUMBER and (number := parse_decimal(text, language)) is not None:
        if text.isdecimal():
            return plain_text(text)  # with its leading zeros
        return f"{number:f}".replace(".", decimal_point(language))
    if kind is QuestionKind.DATE and (day := parse_date(text, language)):
        return day.isoformat()
    return parse_phone_number(text) if kind is QuestionKind.PHONE else None


def can_display_answer(question: Question, answer: Answer | None) -> bool:
    """Whether the question's field can display this answer. After the form has changed, an older answer may
    not fit; it is kept until it is replaced."""
    if answer is None:
        return True
    if question.kind is QuestionKind.MULTIPLE:
        return isinstance(answer, list) and question.choices.keys() >= set(answer)
    if question.kind is QuestionKind.CHOICE:
        return answer in question.choices
    return question.kind is not QuestionKind.COUNTRY or answer in COUNTRIES


def answers_to_fields(prefix: str, answers: Mapping[str, Answer], form: Form) -> dict[str, str]:
    """Answers as form fields. A browser does not send unticked checkboxes, so those are left out."""
    kinds = {question.key: question.kind for question in form.questions}
    fields: dict[str, str] = {}
    for key, answer in shown_answers(answers).items():
        if isinstance(answer, list):
            fields |= {f"{prefix}{key}.{choice}": "true" for choice in answer}
        elif kinds.get(key) is QuestionKind.NUMBER:
            fields[prefix + key] = pad_if_ambiguous(str(answer))
        elif answer is not False or kinds.get(key) is QuestionKind.YES_NO:
            fields[prefix + key] = str(answer).lower() if isinstance(answer, bool) else str(answer)
    return fields


def lacks_fields(values: Mapping[str, str], index: int, spec: EventSpec) -> bool:
    """Whether a ticket has questions or add-ons that the page did not show, or does not allow the
    chosen add-ons. That happens when a visitor without JavaScript chooses another ticket."""
    # The hidden field `drawn` lists the type and add-ons for which the page was rendered: "adult parking".
    rendered_for = values.get(f"s{index}.drawn")
    if rendered_for is None:
        return False
    type_key = values.get(f"s{index}.category", "")
    addons = addons_chosen(values, index, spec.ticket_types)
    offered = {ticket_type.key for ticket_type in spec.ticket_types if ticket_type.adds_to(type_key)}
    if not offered.issuperset(addons):
        return True
    rendered_type_key = rendered_for.partition(" ")[0]
    rendered_inputs = set(_visible_inputs(spec, rendered_type_key, rendered_for.split()))
    return not rendered_inputs.issuperset(_visible_inputs(spec, type_key, addons))


def _visible_inputs(spec: EventSpec, type_key: str, addon_keys: Collection[str]) -> Iterator[str]:
    """Identify the inputs that the form shows for a ticket type with these add-ons.

    The prefixes "=" (price) and "?" (question) only keep equal keys of different kinds apart.
    """
    yield from (ticket_type.key for ticket_type in spec.ticket_types if ticket_type.adds_to(type_key))
    yield from (
        f"={ticket_type.key}"
        for ticket_type in spec.ticket_types
        if ticket_type.key == type_key and ticket_type.minimum_minor is not None
    )
    for question in spec.form.questions:
        if question.scope is QuestionScope.TICKET and is_asked(question, (type_key, *addon_keys)):
            yield f"?{question.key}"


def field_for_pointer(pointer: str) -> str:
    """Return the form field for a JSON pointer: `/seats/1/answers/diet` gives `s1.q.diet`."""
    parts = pointer.split("/")[1:]
    if parts[:1] == ["contact"] and len(parts) > 1:
        return parts[1]
    if parts[:1] in (["invoice"], ["buyer"]):
        return ".".join(parts)
    if parts[:1] == ["answers"] and len(parts) > 1:
        return f"q.{parts[1]}"
    if parts == ["access_code"]:
        return "code"
    if parts[:1] == ["seats"] and len(parts) > 2:
        prefix = f"s{parts[1]}."
        name = parts[2]
        if name == "answers" and len(parts) > 3:
            return f"{prefix}q.{parts[3]}"
        return f"{prefix}email" if name == "attendee" and parts[3:] == ["email"] else prefix + name
    return parts[0] if len(parts) == 1 else ""


def faults_by_field(problem: Problem | None, language: str) -> dict[str, str]:
    """Error messages by form field."""
    faults = [] if problem is None else problem.errors
    return {field_for_pointer(fault.field): form_error(fault, language) for fault in faults}


def is_decided(problem: Problem) -> bool:
    """Return whether the error is a recorded refusal, which a retry with the same Idempotency-Key repeats."""
    return "decision" in problem.members or problem.code == "key_reused"


def ticket_questions(form: Form, type_keys: Collection[str]) -> list[Question]:
    """Return the per-ticket questions that apply to these ticket types and add-ons."""
    return [
        question
        for question in form.questions
        if question.scope is QuestionScope.TICKET and is_asked(question, type_keys)
    ]
