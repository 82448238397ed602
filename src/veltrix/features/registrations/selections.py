"""Parses selections: subsets of an event's registrations, such as `{"status": "waitlisted", "q": "müller"}`.

Lists, exports, printouts and bulk actions share these query parameters. A stored selection is evaluated again
each time it is used.

The database can apply `FILTER_PARAMS`, which become a `Filter`. Personal data is encrypted there, so
`SEARCH_PARAMS` need the in-memory search index (`PeopleSearch`), and become a `PeopleQuery`.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import replace
from enum import StrEnum
from typing import Final, TypeVar

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.identifiers import REGISTRATION, is_id
from veltrix.domain.money.payment_reference import read_payment_reference
from veltrix.domain.orders.registration import VISIBLE_STATUSES, PaymentState
from veltrix.formats.formatting.codes import bare_codes, compact_code, find_ticket_code
from veltrix.formats.formatting.name_matching import fold_name
from veltrix.foundation.web.metadata_filter import METADATA_PARAM, parse_metadata_filter
from veltrix.foundation.web.operations import QueryParam
from veltrix.foundation.web.problems import invalid_query
from veltrix.ports.people_search import Pending, PeopleQuery, PeopleSearch
from veltrix.ports.queries import Filter

_Value = TypeVar("_Value", bound=StrEnum)
_BOUNCED_MAIL: Final = "returned"
_SUSPICIOUS: Final = "^(true|(mailbox|network)-reg_[0-9a-f]{32})$"
"""The values of `suspicious`: "true", or the id of a group of unpaid orders from one mailbox or network."""


def _enum_list_param(name: str, meaning: str, values: Collection[StrEnum]) -> QueryParam:
    """Return a query parameter that takes some of these values, separated by commas."""
    alternatives = "|".join(values)
    description = f"{meaning}, separated by commas: {', '.join(f'`{value}`' for value in values)}"
    return QueryParam(
        name, description, {"type": "string", "pattern": f"^({alternatives})(,({alternatives}))*$"}
    )


FILTER_PARAMS: Final = (
    _enum_list_param("status", "Only these statuses", VISIBLE_STATUSES),
    _enum_list_param("payment", "Only these states of payment", tuple(PaymentState)),
    QueryParam(
        "category",
        "Only registrations with a ticket or add-on of one of these comma-separated categories.",
        {"type": "string"},
    ),
    QueryParam(
        "addon", "Only registrations with this add-on, also together with `category`.", {"type": "string"}
    ),
    QueryParam(
        "checked_in",
        "Whether somebody was checked in with one of the tickets.",
        {"type": "string", "enum": ["true", "false"]},
    ),
)
"""The parameters that need no personal data."""
SEARCH_PARAMS: Final = (
    QueryParam(
        "tag",
        "Only people with one of these tags, separated by commas.",
        {"type": "string", "maxLength": limits.SEARCH_TEXT_MAX_CHARS},
    ),
    QueryParam(
        "answer",
        "Only people who gave this answer: the question's key, a colon, and the answer or a choice's key. "
        "`diet:` finds those who gave none.",
        {"type": "string", "maxLength": limits.SEARCH_TEXT_MAX_CHARS, "pattern": "^[^:]+:"},
    ),
    QueryParam(
        "slot",
        "Only people who have or wait for this time slot (`maths/7`), or any slot of this row (`maths`). "
        "A cancelled slot or row selects the active registrations that had it.",
        {"type": "string", "maxLength": limits.SEARCH_TEXT_MAX_CHARS},
    ),
    METADATA_PARAM,
    QueryParam(
        "q",
        "Any part of a name, address, answer, note, ticket code or payment reference; all words must occur."
        " Or a reserved seat (`E/9`) or its row (`E/`).",
        {"type": "string", "maxLength": limits.SEARCH_TEXT_MAX_CHARS},
    ),
    QueryParam(
        "registrations",
        f"Only these registrations: up to {limits.SELECTED_REGISTRATIONS_MAX} ids, separated by commas.",
        {"type": "string", "pattern": f"^{REGISTRATION}[0-9a-f]{{32}}(,{REGISTRATION}[0-9a-f]{{32}})*$"},
    ),
    QueryParam(
        "twice",
        "`true`: only people who have more than one active registration.",
        {"type": "string", "enum": ["true"]},
    ),
    QueryParam(
        "suspicious",
        "`true`: only unpaid orders from a network or mailbox with many such orders. Or the id of one of "
        "the summary's `suspicious_groups`.",
        {"type": "string", "pattern": _SUSPICIOUS},
    ),
    QueryParam(
        "pending",
        "`transfer`: only overdue bank transfers in their grace period. `shortfall`: only reservations that "
        "are nearly paid, and past their deadline. `refund_elsewhere`: only tickets that were paid "
        "elsewhere, and that you have yet to refund. `slot`: only sold tickets that lack a time slot. "
        "`mixed_money`: only orders with both test money and real money. `withheld_invoice`: only orders "
        "whose invoice a restore may have lost. "
        "`cancelled_day`: only sold, unused tickets whose days are all cancelled.",
        {"type": "string", "enum": [pending.value for pending in Pending]},
    ),
    QueryParam(
        "mail",
        "`returned`: only people to whom a mail could not be delivered.",
        {"type": "string", "enum": [_BOUNCED_MAIL]},
    ),
)
"""The parameters that search in personal data, notes, tags and mails, or name registrations."""
SELECTION_PARAM_NAMES: Final = tuple(param.name for param in (*FILTER_PARAMS, *SEARCH_PARAMS))
"""The names of all parameters of a selection."""


async def select_registration_ids(
    people: PeopleSearch, signer: Signer, event: Event, parameters: Mapping[str, str]
) -> tuple[str, ...]:
    """Return the ids of all registrations that are in a selection now, oldest first.

    The order is that of their arrival, even if a draw has reordered them since.

    Waits until the search index has loaded the event. Raises `Problem` for an invalid parameter, and
    `Unavailable`.
    """
    query = replace(people_query(signer, event, parameters), undrawn_order=True)
    while True:
        result = await people.find(query)  # waits briefly while the index is loading
        if result.complete:
            # The index returns the newest first.
            return result.registrations[::-1]


def people_query(signer: Signer, event: Event, parameters: Mapping[str, str]) -> PeopleQuery:
    """Return the search index query for a selection. Raises `Problem` for an invalid parameter."""
    unknown = next((name for name in parameters if name not in SELECTION_PARAM_NAMES), None)
    if unknown is not None:
        raise invalid_query(unknown[:64], "unknown_field")
    for name in ("q", "answer", "tag", "slot"):
        if len(parameters.get(name, "")) > limits.SEARCH_TEXT_MAX_CHARS:
            raise invalid_query(name, "too_long", most=limits.SEARCH_TEXT_MAX_CHARS)
    # Each default below is a valid value, so that an absent parameter passes its check.
    if parameters.get("mail", _BOUNCED_MAIL) != _BOUNCED_MAIL:
        raise invalid_query("mail", "wrong_value", expected=_BOUNCED_MAIL)
    if parameters.get("twice", "true") != "true":
        raise invalid_query("twice", "wrong_value", expected="true")
    if not re.fullmatch(_SUSPICIOUS, parameters.get("suspicious", "true")):
        raise invalid_query("suspicious", "wrong_value", expected="true")
    if parameters.get("pending", Pending.TRANSFER) not in tuple(Pending):
        raise invalid_query("pending", "wrong_value", expected=", ".join(Pending))
    return PeopleQuery(
        parse_filter(event, parameters),
        _search_text(signer, event, parameters.get("q", "")),
        answer=_parse_answer_filter(event, parameters.get("answer")),
        tags=tuple(tag for part in parameters.get("tag", "").split(",") if (tag := part.strip())),
        registrations=_parse_registration_ids(parameters.get("registrations")),
        mail_returned="mail" in parameters,
        twice="twice" in parameters,
        suspicious=parameters.get("suspicious", ""),
        pending=Pending(parameters["pending"]) if "pending" in parameters else None,
        slot=parameters.get("slot", ""),
        metadata=parse_metadata_filter(parameters),
    )


def has_answer(answers: Mapping[str, object], question: str, expected_answer: str) -> bool:
    """Whether one ticket of a selected order meets the parameter `answer`."""
    answer = answers.get(question, "")
    return any(
        fold_name(str(part)) == fold_name(expected_answer)
        for part in (answer if isinstance(answer, list) else [answer])
    )


def parse_filter(event: Event, parameters: Mapping[str, str]) -> Filter:
    """Return the conditions of a selection that need no personal data. Raises `Problem` for an invalid
    parameter."""
    ticket_types = event.spec.ticket_types
    allowed = {
        "category": [ticket_type.key for ticket_type in ticket_types],
        "addon": [ticket_type.key for ticket_type in ticket_types if ticket_type.addon_to is not None],
        "checked_in": ["true", "false"],
    }
    for name, values in allowed.items():
        if name not in parameters:
            continue
        # Only `category` takes several values.
        chosen = parameters[name].split(",") if name == "category" else [parameters[name]]
        if not set(chosen) <= set(values):
            raise invalid_query(name, "wrong_value", expected=", ".join(values))
    return Filter(
        event.id,
        _parse_enum_list(parameters, "status", VISIBLE_STATUSES),
        payments=_parse_enum_list(parameters, "payment", tuple(PaymentState)),
        ticket_type=parameters.get("category"),
        addon=parameters.get("addon"),
        checked_in=parameters["checked_in"] == "true" if "checked_in" in parameters else None,
    )


def _parse_registration_ids(text: str | None) -> frozenset[str] | None:
    """Return the ids in the `registrations` parameter; None without it. Raises `Problem`."""
    if text is None:
        return None
    ids = frozenset(text.split(","))
    if len(ids) > limits.SELECTED_REGISTRATIONS_MAX:
        raise invalid_query("registrations", "too_many", most=limits.SELECTED_REGISTRATIONS_MAX)
    if not all(is_id(REGISTRATION, registration_id) for registration_id in ids):
        raise invalid_query("registrations", "wrong_value", expected=f"{REGISTRATION}…,{REGISTRATION}…")
    return ids


def _search_text(signer: Signer, event: Event, text: str) -> str:
    """Convert a pasted ticket code or payment reference to its indexed form. Return other text unchanged."""
    for code in map(compact_code, (find_ticket_code(text) or "", *bare_codes(text))):
        if (ticket_number := signer.ticket_number_of(code)) is not None:
            return f"#{ticket_number}#"  # the marks keep ticket 42 from matching ticket 142
        if read_payment_reference(code, event.id) is not None:
            return code
    return text


def _parse_answer_filter(event: Event, text: str | None) -> tuple[str, str] | None:
    if text is None:
        return None
    question, colon, answer = text.partition(":")
    question_keys = [form_question.key for form_question in event.spec.form.questions]
    if not colon or question not in question_keys:
        raise invalid_query("answer", "wrong_value", expected=", ".join(f"{key}:…" for key in question_keys))
    return question, answer


def _parse_enum_list(
    query: Mapping[str, str], name: str, values: Collection[_Value]
) -> frozenset[_Value] | None:
    """Return the values in a query parameter; None without it. Raises `Problem`."""
    if name not in query:
        return None
    chosen = query[name].split(",")
    if not set(chosen) <= set(values):
        raise invalid_query(name, "wrong_value", expected=", ".join(values))
    return frozenset(value for value in values if value in chosen)
