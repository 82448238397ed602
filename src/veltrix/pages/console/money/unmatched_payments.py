"""Dialogs that resolve unmatched bank transfers, which the API calls payment questions.

They cover the event in the request path or, without one, all events.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any, Final, NamedTuple
from urllib.parse import quote

from veltrix.domain import limits
from veltrix.features.payments.bank.unmatched_operations import PaymentQuestion, PaymentQuestionList
from veltrix.features.payments.booking_operations import DatesTogetherOut
from veltrix.features.registrations.lists import RegistrationPage
from veltrix.formats.formatting.formats import format_amount_input
from veltrix.formats.formatting.number_parsing import parse_amount
from veltrix.foundation.schemas.registration_responses import RegistrationOut, RegistrationView
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.member_events import older_events_link
from veltrix.pages.console.common.pages import Fields, Visitor
from veltrix.pages.console.money.questions import transfer_question
from veltrix.pages.console.money.views import (
    event_in_path,
    event_options,
    event_query,
    paid_events,
    payments_page,
)
from veltrix.pages.kit.parts import Link

_API_PATH: Final = "/v1/payment-questions"
_MATCHES_SHOWN: Final = 10
_AMOUNT_FIELD_PREFIX: Final = "amount."


class Candidate(NamedTuple):
    """A registration to which a transfer may belong. `share` is the prefilled amount."""

    registration: RegistrationOut
    name: str | None
    due_minor: int
    share: str


async def read_unmatched_payments(visitor: Visitor, *, dismissed: bool = False) -> PaymentQuestionList:
    return await visitor.api.read(
        PaymentQuestionList, _API_PATH, dismissed=dismissed and "true", **event_query(visitor)
    )


async def resolve_unmatched_payment(visitor: Visitor, fields: Fields) -> None:
    """Record a payment as suggested or for the chosen people, or dismiss or reopen it. Raises `Problem`."""
    path = f"{_API_PATH}/{quote(fields.get('payment', ''))}"
    action = fields.get("action", "")
    if action in ("dismiss", "reopen"):
        await visitor.api.post(f"{path}/{action}", {}, query=event_query(visitor))
        return
    body: dict[str, Any] = {"accept_less": action == "accept"}
    if action == "divide":
        body["parts"] = _parse_split(fields, visitor.language)
    await visitor.api.post(f"{path}/record", body, query=event_query(visitor))


async def question_dialog(
    visitor: Visitor, rejected_fields: Fields, problem: Problem | None
) -> HttpResponse | None:
    """Render the dialog that the query string requests, or redisplay the dialog whose form was rejected.

    Return None if no dialog applies.
    """
    params = rejected_fields | visitor.query
    if payment_id := params.get("payment"):
        for question in (await read_unmatched_payments(visitor)).items:
            if question.id == payment_id:
                return await _assign_dialog(visitor, question, params, problem)
    return await _dismissed_dialog(visitor, problem) if params.get("dismissed") else None


async def _dismissed_dialog(visitor: Visitor, problem: Problem | None) -> HttpResponse:
    reopen = [Link(visitor.text["payments"]["reopen"], "", action="reopen")]
    return visitor.page(
        "dismissed_payments.html",
        problem,
        event=await event_in_path(visitor),
        back=payments_page(visitor),
        days=limits.DISMISSED_PAYMENT_DAYS,
        questions=[
            replace(transfer_question(visitor, question), explanation="", people=(), answers=reopen, menu=())
            for question in (await read_unmatched_payments(visitor, dismissed=True)).items
        ],
    )


async def _assign_dialog(
    visitor: Visitor, question: PaymentQuestion, params: Fields, problem: Problem | None
) -> HttpResponse:
    event = await event_in_path(visitor)
    if event:
        events = [event]
    else:
        suggested_event_id = question.event.id if question.event else None
        events = await paid_events(visitor, params.get("event"), suggested_event_id)
    ids = [other.id for other in events]
    preferred_ids = (params.get("event"), question.event and question.event.id, *ids)
    search_event_id = next((event_id for event_id in preferred_ids if event_id and event_id in ids), "")
    return visitor.page(
        "assign_payment.html",
        problem,
        event=event,
        back=payments_page(visitor),
        question=transfer_question(visitor, question),
        currency=question.currency,
        events=[] if event else event_options(visitor, events),
        older_events="" if event else await older_events_link(visitor),
        fields=params | {"event": search_event_id},
        fault_texts=visitor.fault_texts(problem),
        candidates=await _candidates(visitor, search_event_id, question, params),
    )


async def _candidates(
    visitor: Visitor, event: str, question: PaymentQuestion, params: Fields
) -> list[Candidate]:
    """Return the registrations to offer for a transfer.

    These are the API's suggestions, the search results, and the registrations already in the submitted form.
    """
    candidates = {}
    search_text = params.get("find", "").strip()
    for part in question.suggestion:
        view = await visitor.api.read(RegistrationView, f"/v1/registrations/{part.registration}")
        share = format_amount_input(part.amount_minor, question.currency, visitor.language)
        candidates[part.registration] = await _candidate(
            visitor, view.registration, part.name, "" if search_text else share
        )
    entered_ids = [
        name.removeprefix(_AMOUNT_FIELD_PREFIX) for name in params if name.startswith(_AMOUNT_FIELD_PREFIX)
    ]
    for query in ({"q": search_text}, {"registrations": ",".join(entered_ids)}):
        if event and any(query.values()):
            path = f"/v1/events/{event}/registrations"
            matches = await visitor.api.read(RegistrationPage, path, **query, limit=_MATCHES_SHOWN)
            for match in matches.items:
                if match.id not in candidates:
                    name = match.contact.name if match.contact else None
                    candidates[match.id] = await _candidate(visitor, match, name, "")
    listed = list(candidates.values())
    if search_text and len(listed) == len(question.suggestion) + 1:  # exactly one new search result
        full_amount = format_amount_input(question.amount_minor, question.currency, visitor.language)
        listed[-1] = listed[-1]._replace(share=full_amount)
    return listed


async def _candidate(
    visitor: Visitor, registration: RegistrationOut, name: str | None, share: str
) -> Candidate:
    """Build a candidate with the whole booking's amount due, since a transfer covers all its occurrences."""
    booking = await visitor.api.read(DatesTogetherOut, f"/v1/registrations/{registration.id}/dates")
    due_minor = booking.due_minor or (registration.payment.due_minor if registration.payment else 0)
    return Candidate(registration, name, due_minor, share)


def _parse_split(fields: Fields, language: str) -> list[dict[str, Any]]:
    """Parse how the form divides a transfer among registrations."""
    currency = fields.get("currency", "EUR")
    return [
        {
            "registration": name.removeprefix(_AMOUNT_FIELD_PREFIX),
            "amount_minor": parse_amount(text, currency, language),
        }
        for name, text in fields.items()
        if name.startswith(_AMOUNT_FIELD_PREFIX) and text.strip()
    ]
