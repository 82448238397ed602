"""Converts HTML form fields to API request bodies, and faults back to fields.

The fields of the first seat begin with `s0.`. Its add-ons are `s0.a.KEY`, or `s0.g.GROUP` if only one of a
group can be chosen. `s0.price.TICKET` is what somebody wants to pay for it. Answers are `s0.q.KEY` or
`q.KEY`, with a field `….CHOICE` for each choice of which there can be several. `s0.drawn` names the ticket
and add-ons for which the page showed questions. With `s0.later`, the attendee answers them.

`n.TICKET` is how many tickets of a kind somebody wants. `take_counts` makes seats of that.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any, Final
from urllib.parse import parse_qsl

import msgspec

from veltrix.domain import limits
from veltrix.domain.countries import COUNTRIES
from veltrix.domain.event import Category, EventSpec, Form, Question, QuestionKind, QuestionScope
from veltrix.encoding.encryption import Answer
from veltrix.schemas.registration_requests import BUYER_FIELDS, YES_OR_NO, RegisterBody, is_asked
from veltrix.site.common.ticket_types import CategoryView, decimal_of, minor_of
from veltrix.texts import texts
from veltrix.web.problems import Explained, FaultAt, Problem, invalid_body
from veltrix.web.requests import fault_of

_FIELDS_MAX = 1_000
COUNT: Final = "n."
"""What the names of the number fields begin with."""
_SEAT_FIELD: Final = re.compile(r"s([0-9]{1,2})\.(.+)", re.DOTALL)


def read_form(raw: bytes) -> dict[str, str]:
    """The fields of a submitted form. Raises `Problem`."""
    try:
        pairs = parse_qsl(
            raw.decode("ascii"), keep_blank_values=True, errors="strict", max_num_fields=_FIELDS_MAX
        )
    except ValueError:
        raise invalid_body() from None
    return dict(pairs)


def seats_asked(values: dict[str, str], most: int) -> int:
    """The number of seats in the form."""
    found = re.match(r"\s*([0-9]{1,3})(?![0-9])", values.get("seats", ""))
    return min(max(int(found[1]), 1), most) if found else 1


def take_counts(values: dict[str, str], spec: EventSpec) -> list[int]:
    """Give the form the seats that its number fields ask for, and return the places of the new ones.

    Seats keep what was typed for them, if need be with another ticket. The first one always stays, because it
    is that of the person who registers; without any ticket it has the category "".
    """
    if not any(name.startswith(COUNT) for name in values):
        return []
    left = []
    for each in spec.categories:
        found = re.match(r"\s*([0-9]{1,3})(?![0-9])", values.get(COUNT + each.key, ""))
        left += [each.key] * min(int(found[1]) if found else 0, limits.SEATS_PER_REGISTRATION_MAX)
    left = left[: limits.SEATS_PER_REGISTRATION_MAX]
    seats: list[tuple[int, str]] = []
    while (category := values.get(f"s{len(seats)}.category")) is not None:
        kept = category in left
        if kept:
            left.remove(category)
        seats.append((len(seats), category if kept else ""))
    for place, (index, category) in enumerate(seats):
        if not category and left:
            seats[place] = index, left.pop(0)
    if seats and not seats[0][1]:
        last = next((each for each in reversed(seats) if each[1]), None)
        if last is not None:
            seats.remove(last)
            seats[0] = 0, last[1]
    kept_seats = [each for each in seats if each[1] or not each[0]]
    _renumber(values, [index for index, _ in kept_seats])
    categories = [category for _, category in kept_seats] + left
    values |= {f"s{index}.category": category for index, category in enumerate(categories)}
    values["seats"] = str(len(categories))
    return list(range(len(kept_seats), len(categories)))


def _renumber(values: dict[str, str], kept: list[int]) -> None:
    """Keep only these seats' fields, numbered from 0."""
    if any(place != index for place, index in enumerate(kept)) or f"s{len(kept)}.category" in values:
        fields = [(name, _SEAT_FIELD.fullmatch(name)) for name in values]
        found = {name: (int(match[1]), match[2]) for name, match in fields if match}
        typed = {name: values.pop(name) for name in found}
        for name, (index, field) in found.items():
            if index in kept:
                values[f"s{kept.index(index)}.{field}"] = typed[name]


def copy_first(values: dict[str, str], name: str, categories: Iterable[Category]) -> None:
    """Give a seat the answers and free add-ons of the first one, as its button `s1.same` asks for. What costs
    money is chosen for each ticket."""
    found = re.fullmatch(r"(s[0-9]{1,2}\.)same", name)
    if found is None:
        return
    free = {each.key for each in categories if not each.may_cost}

    def copied(seat: str) -> dict[str, str]:
        extras = (f"{seat}a.", f"{seat}g.")
        return {
            field: text
            for field, text in values.items()
            if field.startswith(f"{seat}q.") or (field.startswith(extras) and text in free)
        }

    first = copied("s0.")
    for field in copied(found[1]):
        del values[field]
    values |= {found[1] + each.removeprefix("s0."): text for each, text in first.items()}


def addons_chosen(
    values: Mapping[str, str], seat: int, categories: Iterable[Category | CategoryView]
) -> list[str]:
    """The add-ons among these categories that are chosen for a seat."""
    chosen = []
    for category in categories:
        if category.addon_to is not None:
            name = addon_field(seat, category.key, category.group)
            if values.get(name) == category.key:
                chosen.append(category.key)
    return sorted(chosen)  # as the page's script does, so that both send the same request


def addon_field(seat: int, key: str, group: str | None) -> str:
    """The name of the field that chooses an add-on."""
    return f"s{seat}.a.{key}" if group is None else f"s{seat}.g.{group}"


def body_of(values: dict[str, str], spec: EventSpec, language: str) -> RegisterBody:
    """The API request body for these fields. Raises `Problem` invalid_body."""
    count = seats_asked(values, limits.SEATS_PER_REGISTRATION_MAX)
    seats = []
    for index in range(count):
        category, addons = values.get(f"s{index}.category", ""), addons_chosen(values, index, spec.categories)
        seat: dict[str, object] = {"category": category}
        if addons:
            seat["addons"] = addons
        price = values.get(price_field(index, category), "").strip()
        if price:
            seat["price_minor"] = _chosen_minor(price, index, spec.category(category))
        name, email = (values.get(f"s{index}.{field}", "").strip() for field in ("attendee", "email"))
        if name or email:
            seat["attendee"] = {"name": name, "email": email} if email else {"name": name}
        asked = [each for each in spec.form.questions if is_asked(each, (category, *addons))]
        # None without answers, as the page's script sends it: both must count as the same request.
        if values.get(f"s{index}.later"):
            seat |= {"attendee": None, "answers": None, "answers_later": True}
        else:
            seat["answers"] = answers_of(values, f"s{index}.q.", asked, QuestionScope.SEAT) or None
        seats.append(seat)
    version = values.get("form_version", "")
    body: dict[str, Any] = {
        "contact": {"name": values.get("name", ""), "email": values.get("email", ""), "locale": language},
        "seats": seats,
        "answers": answers_of(values, "q.", spec.form.questions, QuestionScope.REGISTRATION),
        "form_version": int(version) if re.fullmatch(r"[0-9]{1,9}", version) else None,
        "access_code": values.get("code", "").strip() or None,
    }
    if values.get("payment"):
        body["payment"] = values["payment"]
    if values.get("invoice"):
        buyer = {name: values.get(f"invoice.{name}", "").strip() for name in BUYER_FIELDS}
        body["invoice"] = {name: text for name, text in buyer.items() if text}
    try:
        return msgspec.convert(body, RegisterBody)
    except msgspec.ValidationError as error:
        raise invalid_body(fault_of(str(error))) from None


def _chosen_minor(text: str, seat: int, category: Category | None) -> int:
    """The price that somebody typed for a seat. Raises `Problem` invalid_body."""
    currency = "EUR" if category is None else category.currency
    minor = minor_of(text, currency)
    if minor is None:
        example = decimal_of(1_250, currency)
        raise invalid_body(FaultAt(f"/seats/{seat}/price_minor", "no_number", {"example": example}))
    return minor


def chosen_prices(values: Mapping[str, str], tickets: Iterable[str], spec: EventSpec) -> list[int | None]:
    """What people want to pay for these tickets, so far as it can be read."""
    currencies = {each.key: each.currency for each in spec.categories if each.minimum_minor is not None}
    return [
        minor_of(values.get(price_field(seat, key), "").strip(), currencies[key])
        if key in currencies
        else None
        for seat, key in enumerate(tickets)
    ]


def price_field(seat: int, key: str) -> str:
    """The name of the field with the price that somebody chooses."""
    return f"s{seat}.price.{key}"


def answers_of(
    values: Mapping[str, str], prefix: str, asked: Iterable[Question], scope: QuestionScope
) -> dict[str, Answer]:
    """The answers. Browsers do not send unticked checkboxes, so a missing one means no."""
    answers: dict[str, Answer] = {}
    for question in asked:
        if question.scope is scope:
            answer = answer_of(values, prefix, question)
            if answer is not None:
                answers[question.key] = answer
    return answers


def answer_of(values: Mapping[str, str], prefix: str, question: Question) -> Answer | None:
    """The answer to a question; None if there is none."""
    field = prefix + question.key
    if question.kind in YES_OR_NO:
        return values.get(field) == "true"
    if question.kind is QuestionKind.MULTIPLE:
        return [key for key in question.choices if values.get(f"{field}.{key}")] or None
    text = values.get(field, "")
    return text if text.strip() else None


def can_show(question: Question, answer: Answer | None) -> bool:
    """Whether the question's field can have this answer. After a change of the form, older ones may not fit;
    they stay until they are replaced."""
    if answer is None:
        return True
    if question.kind is QuestionKind.MULTIPLE:
        return isinstance(answer, list) and question.choices.keys() >= set(answer)
    if question.kind is QuestionKind.CHOICE:
        return answer in question.choices
    return question.kind is not QuestionKind.COUNTRY or answer in COUNTRIES


def fields_of(prefix: str, answers: Mapping[str, Answer]) -> dict[str, str]:
    """Answers as form fields. A browser does not send unticked checkboxes, so false is left out."""
    fields: dict[str, str] = {}
    for key, answer in answers.items():
        if isinstance(answer, list):
            fields |= {f"{prefix}{key}.{choice}": "true" for choice in answer}
        elif answer is not False:
            fields[prefix + key] = "true" if answer is True else str(answer)
    return fields


def lacks_fields(values: Mapping[str, str], seat: int, spec: EventSpec) -> bool:
    """Whether a seat's ticket has questions or add-ons that the page did not show, or does not go with the
    chosen add-ons. That happens without JavaScript, when somebody chooses another ticket."""
    drawn = values.get(f"s{seat}.drawn")
    if drawn is None:
        return False
    ticket, addons = values.get(f"s{seat}.category", ""), addons_chosen(values, seat, spec.categories)
    offered = {each.key for each in spec.categories if each.adds_to(ticket)}
    if not offered.issuperset(addons):
        return True
    return not set(_shown(spec, ticket, addons)) <= set(_shown(spec, drawn.partition(" ")[0], drawn.split()))


def _shown(spec: EventSpec, ticket: str, chosen: Collection[str]) -> Iterator[str]:
    """The questions and add-ons that are shown for this ticket with these add-ons."""
    yield from (each.key for each in spec.categories if each.adds_to(ticket))
    yield from (
        f"={each.key}" for each in spec.categories if each.key == ticket and each.minimum_minor is not None
    )
    for question in spec.form.questions:
        if question.scope is QuestionScope.SEAT and is_asked(question, (ticket, *chosen)):
            yield f"?{question.key}"


def field_of(pointer: str) -> str:
    """The form field for a JSON pointer into the request body."""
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
        seat, name = f"s{parts[1]}.", parts[2]
        if name == "answers" and len(parts) > 3:
            return f"{seat}q.{parts[3]}"
        return f"{seat}email" if name == "attendee" and parts[3:] == ["email"] else seat + name
    return parts[0] if len(parts) == 1 else ""


def faults_by_field(errors: list[Explained], language: str) -> dict[str, str]:
    """Error messages by form field."""
    colon = texts(language, "formats")["colon"]
    return {field_of(error.field): f"{error.fault}{colon} {error.remedy}" for error in errors}


def is_decided(problem: Problem) -> bool:
    """Whether the problem is a decision, which stays the same for its Idempotency-Key."""
    return "decision" in problem.members or problem.code == "key_reused"


def seat_questions(form: Form, categories: Collection[str]) -> list[Question]:
    """The questions of each seat that somebody with these categories is asked."""
    return [
        each for each in form.questions if each.scope is QuestionScope.SEAT and is_asked(each, categories)
    ]
