"""Groups of an event's people, chosen by the query parameters of their list.

A group is kept as a JSON object of these parameters, such as `{"status": "waitlisted", "q": "müller"}`, and
found anew when it is used.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from enum import StrEnum
from typing import Final, TypeVar

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event
from veltrix.domain.identifiers import REGISTRATION, is_id
from veltrix.domain.registration import SHOWN, PaymentState
from veltrix.ports.people_search import PeopleQuery, PeopleSearch
from veltrix.ports.queries import Filter
from veltrix.web.metadata_filter import METADATA, wanted_entry
from veltrix.web.operations import Param
from veltrix.web.problems import invalid_query

_Value = TypeVar("_Value", bound=StrEnum)
_RETURNED: Final = "returned"


def _one_of(name: str, meaning: str, values: Collection[StrEnum]) -> Param:
    """A query parameter that takes some of these values, separated by commas."""
    known = "|".join(values)
    said = f"{meaning}, separated by commas: {', '.join(f'`{value}`' for value in values)}"
    return Param(name, said, {"type": "string", "pattern": f"^({known})(,({known}))*$"})


FILTERS: Final = (
    _one_of("status", "Only these statuses", SHOWN),
    _one_of("payment", "Only these states of payment", tuple(PaymentState)),
    Param("category", "Only registrations with a ticket or add-on of this category.", {"type": "string"}),
    Param("addon", "Only registrations with this add-on, also together with `category`.", {"type": "string"}),
    Param(
        "checked_in",
        "Whether somebody was checked in with one of the tickets.",
        {"type": "string", "enum": ["true", "false"]},
    ),
)
"""The parameters that need no personal data."""
SEARCHES: Final = (
    Param(
        "tag",
        "Only people with one of these tags, separated by commas.",
        {"type": "string", "maxLength": limits.SEARCH_TEXT_MAX_CHARS},
    ),
    Param(
        "answer",
        "Only people who gave this answer: the question's key, a colon, and the answer or a choice's key. "
        "`diet:` finds those who gave none.",
        {"type": "string", "maxLength": limits.SEARCH_TEXT_MAX_CHARS, "pattern": "^[^:]+:"},
    ),
    METADATA,
    Param(
        "q",
        "Any part of a name, address, answer, note, ticket code or payment reference; all words must occur.",
        {"type": "string", "maxLength": limits.SEARCH_TEXT_MAX_CHARS},
    ),
    Param(
        "registrations",
        f"Only these registrations: up to {limits.CHOSEN_MAX} ids, separated by commas.",
        {"type": "string", "pattern": f"^{REGISTRATION}[0-9a-f]{{32}}(,{REGISTRATION}[0-9a-f]{{32}})*$"},
    ),
    Param(
        "twice",
        "`true`: only people who have more than one active registration.",
        {"type": "string", "enum": ["true"]},
    ),
    Param(
        "mail",
        "`returned`: only people to whom a mail could not be delivered.",
        {"type": "string", "enum": [_RETURNED]},
    ),
)
"""The parameters that search in personal data, notes, tags and mails, or name registrations."""
SELECTION: Final = tuple(each.name for each in (*FILTERS, *SEARCHES))
"""The parameters that choose a group."""


async def selected(
    people: PeopleSearch, signer: Signer, event: Event, parameters: Mapping[str, str]
) -> tuple[str, ...]:
    """The ids of all registrations of a group at this moment, in order of arrival.

    Waits until the event's people are read. Raises `Problem` for a wrong parameter, and `Unavailable`.
    """
    query = people_query(signer, event, parameters)
    while True:
        found = await people.find(query)  # waits a moment for people who are still being read
        if found.complete:
            return found.registrations[::-1]


def people_query(signer: Signer, event: Event, parameters: Mapping[str, str]) -> PeopleQuery:
    """The search for a group. Raises `Problem` for a wrong parameter."""
    unknown = next((name for name in parameters if name not in SELECTION), None)
    if unknown is not None:
        raise invalid_query(unknown[:64], "unknown_field")
    for name in ("q", "answer", "tag"):
        if len(parameters.get(name, "")) > limits.SEARCH_TEXT_MAX_CHARS:
            raise invalid_query(name, "too_long", most=limits.SEARCH_TEXT_MAX_CHARS)
    if parameters.get("mail", _RETURNED) != _RETURNED:
        raise invalid_query("mail", "wrong_value", expected=_RETURNED)
    if parameters.get("twice", "true") != "true":
        raise invalid_query("twice", "wrong_value", expected="true")
    text = parameters.get("q", "")
    seat = signer.seat_of(text)
    return PeopleQuery(
        filter_of(event, parameters),
        text if seat is None else f"#{seat}#",
        answer=_answer(event, parameters.get("answer")),
        tags=tuple(tag for each in parameters.get("tag", "").split(",") if (tag := each.strip())),
        registrations=_registrations(parameters.get("registrations")),
        mail_returned="mail" in parameters,
        twice="twice" in parameters,
        metadata=wanted_entry(parameters),
    )


def filter_of(event: Event, parameters: Mapping[str, str]) -> Filter:
    """The conditions that need no personal data. Raises `Problem` for a wrong parameter."""
    categories = event.spec.categories
    known = {
        "category": [each.key for each in categories],
        "addon": [each.key for each in categories if each.addon_to is not None],
        "checked_in": ["true", "false"],
    }
    for name, values in known.items():
        if name in parameters and parameters[name] not in values:
            raise invalid_query(name, "wrong_value", expected=", ".join(values))
    return Filter(
        event.id,
        _chosen(parameters, "status", SHOWN),
        payments=_chosen(parameters, "payment", tuple(PaymentState)),
        category=parameters.get("category"),
        addon=parameters.get("addon"),
        checked_in=parameters["checked_in"] == "true" if "checked_in" in parameters else None,
    )


def _registrations(text: str | None) -> frozenset[str] | None:
    """The registrations that are named; None if none are. Raises `Problem`."""
    if text is None:
        return None
    ids = frozenset(text.split(","))
    if len(ids) > limits.CHOSEN_MAX:
        raise invalid_query("registrations", "too_many", most=limits.CHOSEN_MAX)
    if not all(is_id(REGISTRATION, each) for each in ids):
        raise invalid_query("registrations", "wrong_value", expected=f"{REGISTRATION}…,{REGISTRATION}…")
    return ids


def _answer(event: Event, text: str | None) -> tuple[str, str] | None:
    if text is None:
        return None
    question, colon, answer = text.partition(":")
    known = [each.key for each in event.spec.form.questions]
    if not colon or question not in known:
        raise invalid_query("answer", "wrong_value", expected=", ".join(f"{key}:…" for key in known))
    return question, answer


def _chosen(query: Mapping[str, str], name: str, values: Collection[_Value]) -> frozenset[_Value] | None:
    """The values in a query parameter; None without it. Raises `Problem`."""
    if name not in query:
        return None
    chosen = query[name].split(",")
    if not set(chosen) <= set(values):
        raise invalid_query(name, "wrong_value", expected=", ".join(values))
    return frozenset(each for each in values if each in chosen)
