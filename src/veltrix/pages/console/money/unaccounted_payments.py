"""The page for unaccounted payments: money at the payment provider that the orders do not account for.

The organizer assigns such a payment to an order, refunds it, or marks it as handled.
"""

from __future__ import annotations

import re
from typing import Final
from urllib.parse import quote

from veltrix.features.payments.online.unaccounted_operations import (
    EXCESS_FIELD,
    UnaccountedList,
    UnaccountedOut,
)
from veltrix.features.registrations.lists import RegistrationPage
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import ask_confirmation, has_confirmed
from veltrix.pages.console.common.member_events import older_events_link
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.money.questions import Question
from veltrix.pages.console.money.views import event_options, paid_events, person_page
from veltrix.pages.kit.parts import Link
from veltrix.ports.access import Scope

UNACCOUNTED_PAGE: Final = "/console/finances/unaccounted"
_API: Final = "/v1/unaccounted-payments"
_MATCHES_SHOWN: Final = 10


class UnaccountedPages(PageGroup):
    @console_page("GET", "/finances/unaccounted", "unaccountedPayments", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        return await _page(visitor)

    @console_form("/finances/unaccounted", "settleUnaccounted", Scope.WRITE)
    async def submit(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        action = fields.get("action", "")
        if action == "refund" and not has_confirmed(fields):
            return await _ask_before_refund(visitor, fields)
        # The confirmation field `sure` starts with the excess that the member has agreed to refund.
        confirmed_excess = re.match(r"[0-9]{1,15}", fields.get("sure", ""))
        body = {
            "action": action,
            "registration": fields.get("registration", ""),
            "excess_minor": int(confirmed_excess[0]) if confirmed_excess else 0,
        }
        try:
            await visitor.api.post(f"{_API}/{quote(fields.get('payment', ''), safe='')}/settle", body)
        except Problem as problem:
            if problem.errors and problem.errors[0].field == EXCESS_FIELD:
                return await _ask_before_refund(visitor, fields, problem.errors[0].params["expected"])
            return await _page(visitor, problem)
        return visitor.redirect(UNACCOUNTED_PAGE, "saved")


async def count_unaccounted(visitor: Visitor) -> int:
    """Count the unaccounted payments; 0 for members who are restricted to specific events."""
    return 0 if visitor.member.events else (await visitor.api.read(UnaccountedList, _API)).total


async def _ask_before_refund(visitor: Visitor, fields: Fields, excess_minor: int = 0) -> HttpResponse:
    """Ask to confirm a refund of `excess_minor` or, if that is 0, of the whole payment.

    An excess arises when a payment is assigned to an order that owes less. The confirmation field `sure`
    sends the confirmed excess back.
    """
    payments = await visitor.api.read(UnaccountedList, _API)
    payment = next((payment for payment in payments.items if payment.id == fields.get("payment")), None)
    if payment is None:
        return await _page(visitor, Problem("unknown_payment"))
    words = visitor.text["unaccounted"]
    paid = visitor.fmt.money(payment.amount_minor, payment.currency)
    due = visitor.fmt.money(payment.amount_minor - excess_minor, payment.currency)
    refund = visitor.fmt.money(excess_minor or payment.amount_minor, payment.currency)
    note = f"{words['excess'].format(paid=paid, due=due)} {words['assign_text']}" if excess_minor else ""
    payer = payment.name or payment.email or words["unnamed"]
    confirmed_fields = fields | {"sure": str(excess_minor)}
    return ask_confirmation(
        visitor, None, confirmed_fields, "refund_unaccounted", people=0, who=payer, money=refund, note=note
    )


async def _page(visitor: Visitor, problem: Problem | None = None) -> HttpResponse:
    payments = await visitor.api.read(UnaccountedList, _API)
    for payment in payments.items:
        if payment.id == visitor.query.get("payment"):
            return await _assign_dialog(visitor, payment, problem)
    questions = [_question(visitor, payment) for payment in payments.items]
    return visitor.page(
        "unaccounted.html", problem, questions=questions, unlisted=payments.total - len(questions)
    )


async def _assign_dialog(visitor: Visitor, payment: UnaccountedOut, problem: Problem | None) -> HttpResponse:
    """Render the dialog in which the member searches for the order to assign a payment to."""
    events = await paid_events(visitor, visitor.query.get("event"), payment.event)
    query = visitor.query
    search_text = query.get("find", payment.email or payment.name or "").strip()
    ids = [event.id for event in events]
    same_title_ids = [event.id for event in events if payment.title in event.title.values.values()]
    preferred_ids = (query.get("event"), payment.event, *same_title_ids, *ids)
    event = next((event_id for event_id in preferred_ids if event_id in ids), "")
    matches = []
    if event and search_text:
        path = f"/v1/events/{event}/registrations"
        matches = (await visitor.api.read(RegistrationPage, path, q=search_text, limit=_MATCHES_SHOWN)).items
    return visitor.page(
        "assign_unaccounted.html",
        problem,
        back=UNACCOUNTED_PAGE,
        question=_question(visitor, payment),
        events=event_options(visitor, events),
        older_events=await older_events_link(visitor),
        fields={"event": event, "find": search_text},
        matches=matches,
    )


def _question(visitor: Visitor, payment: UnaccountedOut) -> Question:
    """Describe a payment, including the id by which the organizer can find it at the provider."""
    words = visitor.text["unaccounted"]
    amount = visitor.fmt.money(payment.amount_minor, payment.currency)
    explanation = words[payment.kind if payment.state == "open" else "waiting"]
    answers = [Link(visitor.text["payments"]["dealt_with"], "", action="handled")]
    if payment.kind == "unknown_payment":
        assign = Link(words["assign"], f"{UNACCOUNTED_PAGE}?payment={payment.id}", dialog=True)
        answers[:0] = assign, Link(words["refund"].format(amount=amount), "", dialog=True, action="refund")
    at_provider = f"{payment.provider.capitalize()} {payment.provider_id}"
    day = visitor.fmt.day(payment.at, short=True)
    return Question(
        payment.id,
        amount,
        payment.name or payment.email or "",
        " · ".join(filter(None, (payment.name and payment.email, payment.title, day, at_provider))),
        f"{explanation} {words['failed'].format(why=payment.detail)}" if payment.detail else explanation,
        answers=answers if payment.state == "open" else (),
        payer_href=person_page(payment.event, payment.registration)
        if payment.event and payment.registration
        else "",
    )
