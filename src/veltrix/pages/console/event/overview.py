"""An event's overview page (figures and tasks), its status actions and the live view.

A status action is posted twice: the first request returns a confirmation page, whose form repeats the
request. When an event is cancelled, that form's field `return_money` chooses the refunds:

- "1" refunds everything, and "" postpones the refunds.
- "unused" refunds the tickets that were not checked in.
- "tickets" refunds all tickets, but no donations.
- "remaining" refunds the rest of a multi-day event that is under way, starting at `from_day`.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Coroutine
from datetime import datetime
from typing import Any, Final, NamedTuple, TypeVar

from veltrix.domain import limits
from veltrix.features.bulk.job_operations import JobOut
from veltrix.features.invitations.schemas import InvitationPage
from veltrix.features.payments.online.operations import UnsentRefunds
from veltrix.features.registrations.summaries import EventSummary, PaymentTotals
from veltrix.formats.formatting.name_matching import fold_name
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.schemas.days import CancellationImpact
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.seat_counts import PlacesOut, Seats
from veltrix.foundation.web.cookies import cookies_of
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import ask_confirmation, count_recipients, has_confirmed
from veltrix.pages.console.common.events import (
    is_paid,
    online_keys_of,
    read_event,
    summary_of,
    text_of,
    ticket_type_titles,
)
from veltrix.pages.console.common.mail_forecast import mail_forecast
from veltrix.pages.console.common.navigation import public_url
from veltrix.pages.console.common.pages import (
    ConsolePages,
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.common.sale_status import places_of
from veltrix.pages.console.common.ticket_types import is_over, ticket_limit, ticket_types
from veltrix.pages.console.event.checklist import checklist_of
from veltrix.pages.console.event.comparable_events import comparable_events
from veltrix.pages.console.event.draw import draw_card
from veltrix.pages.console.event.reports import Answers, short_answers
from veltrix.pages.console.event.sales_chart import HOUR_MS, Chart, Curve, chart_of, curve_of
from veltrix.pages.console.event.tasks import event_task_lines
from veltrix.pages.console.people.invitations import read_invitations
from veltrix.ports.access import Scope

_ACTIONS: Final = ("open", "close", "cancel", "delete")
_CANCEL_DATE: Final = "cancel_date"
"""The name of the confirmation for cancelling one occurrence of a series."""
_ARCHIVED_BY_ACTION: Final = {"archive": True, "restore": False}
_COMPARISON_COOKIE: Final = "veltrix_beside"
"""Per-event cookie that stores the event chosen for comparison."""
_NO_COMPARISON: Final = "none"
_COMPARISON_COOKIE_S: Final = 365 * 86_400
_HOURS_PER_DAY: Final = 24
_Result = TypeVar("_Result")
_ANSWERS_TIMEOUT_S: Final = 0.1
_SUMMARY_TIMEOUT_S: Final = 0.7


class SalesRow(NamedTuple):
    """The sales of one ticket type."""

    ticket_type: str
    """The comma-separated keys of the price steps, to filter the People tab."""
    title: str
    price: str
    sold: int
    reserved: int
    taken: int
    """What uses the capacity, which includes reservations and visits with a pass."""
    waiting: int
    most: int
    """The ticket type's capacity, or 0 if no capacity is shown (see `ticket_limit`)."""
    is_online: bool


class OverviewPages(PageGroup):
    def __init__(self, console: ConsolePages, event_cache: EventCache) -> None:
        super().__init__(console)
        self._event_cache = event_cache
        self._read_tasks: set[asyncio.Task[Any]] = set()

    @console_page("GET", "/events/{event}", "event", Scope.READ)
    async def overview(self, visitor: Visitor) -> HttpResponse:
        """Show an event's sales, compared with a similar or chosen earlier event."""
        return await self._overview(visitor)

    @console_page("GET", "/events/{event}/live", "liveView", Scope.READ)
    async def live(self, visitor: Visitor) -> HttpResponse:
        """Show the live sales counters, for watching the first minutes of a sale."""
        event = await read_event(visitor)
        seats, places = await _seats(visitor, event)
        return visitor.page("live.html", event=event, seats=seats, places=places)

    @console_form("/events/{event}", "eventAction", Scope.WRITE)
    async def act(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Open, close, cancel, archive or delete the event."""
        event_id = visitor.event_id
        action = fields.get("action", "")
        fields["key"] = fields.get("key") or visitor.new_key()
        if action in _ARCHIVED_BY_ACTION:
            return await self._archive(visitor, fields, action)
        if action not in _ACTIONS:
            raise Problem("not_found")
        if not has_confirmed(fields):
            current_event = await read_event(visitor)
            if (
                action == "open"
                and current_event.status == "draft"
                and (is_paid(current_event) or current_event.draw)
            ):
                # Payments and draws need setup, which that page checks first.
                return visitor.redirect(f"/console/events/{event_id}/opening")
            if action == "cancel":
                if current_event.status == "ended" and not visitor.navigation.may_revive:
                    return await self._overview(visitor, Problem("event_ended"))
                return await _ask_to_cancel(visitor, current_event, fields, self.console.clock.now_ms())
            return ask_confirmation(
                visitor,
                current_event,
                fields,
                f"{action}_event",
                await count_recipients(visitor, current_event),
            )
        with on_problem(self._overview, visitor):
            if action == "delete":
                await visitor.api.delete(f"/v1/events/{event_id}", key=fields["key"])
                return visitor.redirect("/console", "event_delete")
            await visitor.api.post(f"/v1/events/{event_id}/{action}", key=fields["key"])
        # Choose the success message. The field `sure` lists the confirmations that the member has given.
        success_key = "date_cancel" if _CANCEL_DATE in fields["sure"].split() else f"event_{action}"
        if action == "cancel" and (refund_choice := fields.get("return_money")):
            # The refund job is a second request, so it needs a different idempotency key.
            body = {"action": "return_money", "at_once": True}
            key = f"{fields['key']}+"
            if refund_choice == "remaining":
                body["from_day"] = fields.get("from_day", "")
            elif refund_choice == "unused":
                body["unused"] = True
            elif refund_choice == "tickets":
                body |= {"action": "return_part", "percent": 100}
            job = await visitor.api.call(JobOut, "POST", f"/v1/events/{event_id}/actions", body, key=key)
            return visitor.redirect(f"/console/events/{event_id}/jobs/{job.id}", success_key)
        return visitor.redirect(f"/console/events/{event_id}", success_key)

    async def _archive(self, visitor: Visitor, fields: Fields, action: str) -> HttpResponse:
        """Put an event that is over into the archive, or take it out."""
        event = visitor.event_id
        change = {"archived": _ARCHIVED_BY_ACTION[action]}
        try:
            await visitor.api.patch(f"/v1/events/{event}", change, key=fields["key"])
        except Problem as problem:
            return await self._overview(visitor, problem)
        return visitor.redirect(f"/console/events/{event}", f"event_{action}")

    async def _overview(self, visitor: Visitor, problem: Problem | None = None) -> HttpResponse:
        event = await read_event(visitor)
        if event.status == "draft":
            return visitor.page(
                "draft.html", problem, event=event, checklist=await checklist_of(visitor, event)
            )
        seats, places = await _seats(visitor, event)
        totals = await self._in_time(summary_of(visitor, event.id), _SUMMARY_TIMEOUT_S)
        domain_event = (await self._event_cache.latest(event.id)).event
        sales_curve = curve_of(event, totals.hours if totals else [])
        comparable = await comparable_events(visitor, event)
        compared = _comparison_event(visitor, event, comparable)
        same_hour_yesterday = visitor.fmt.now_ms // HOUR_MS - _HOURS_PER_DAY
        response = visitor.page(
            "event.html",
            problem,
            event=event,
            seats=seats,
            places=places,
            public_url=public_url(event, visitor.organizer_slug),
            totals=totals,
            sold=_sales_rows(visitor, event, totals) if totals else [],
            waiting=_waiting(event, totals) if totals else seats.waiting,
            draw=draw_card(visitor, event, domain_event, totals),
            lately=sum(count for hour, count in sales_curve.hours.items() if hour > same_hour_yesterday),
            tasks=await event_task_lines(visitor, event) if totals else [],
            invited=await read_invitations(visitor, event) if totals and event.invited_only else None,
            answers=await self._answers(visitor, event, totals) if totals else None,
            choices={choice.id: _label(visitor, event, choice) for choice in comparable},
            beside=compared and compared.id,
            chart=await _chart(visitor, event, sales_curve, compared),
        )
        if "beside" in visitor.query:
            value = _NO_COMPARISON if compared is None else compared.id
            page = f"/console/events/{event.id}"
            response.headers.append(
                self.console.cookie(_COMPARISON_COOKIE, value, _COMPARISON_COOKIE_S, path=page)
            )
        return response

    async def _answers(self, visitor: Visitor, event: EventOut, totals: EventSummary) -> Answers | None:
        """Return the counts of answers, unless a large event's answers have yet to be decrypted."""
        if sum(totals.registrations.values()) <= limits.SUMMARY_DECRYPTED_MAX:
            return await short_answers(visitor, event)
        return await self._in_time(short_answers(visitor, event), _ANSWERS_TIMEOUT_S)

    async def _in_time(self, read: Coroutine[Any, Any, _Result], timeout_s: float) -> _Result | None:
        """Return the result, or None if it is late. The read then continues in the background."""

        def on_done(task: asyncio.Task[Any]) -> None:
            self._read_tasks.discard(task)
            if not task.cancelled():
                task.exception()  # a persistent error surfaces on the next request

        read_task = asyncio.create_task(read)
        self._read_tasks.add(read_task)
        read_task.add_done_callback(on_done)
        done, _ = await asyncio.wait([read_task], timeout=timeout_s)
        return read_task.result() if done else None


async def _seats(visitor: Visitor, event: EventOut) -> tuple[Seats, PlacesOut]:
    seats = await visitor.api.read(Seats, f"/v1/events/{event.id}/seats")
    return seats, places_of(seats)


def _sales_rows(visitor: Visitor, event: EventOut, totals: EventSummary) -> list[SalesRow]:
    """Return a row for each ticket type and add-on, omitting types whose sale ended with nothing sold."""
    titles = ticket_type_titles(visitor, event)
    sales_rows = []
    stepped_types, online_keys = ticket_types(event), online_keys_of(event)
    for stepped_type in stepped_types:
        step_totals = [row for row in totals.tickets if row.ticket_type in stepped_type.keys]
        final_step = stepped_type.last
        taken, waiting = sum(row.taken for row in step_totals), sum(row.waiting for row in step_totals)
        has_ended_unsold = not (taken or waiting) and is_over(final_step.closes_at, visitor.fmt.now_ms)
        if not step_totals or has_ended_unsold:
            continue
        sold_step_keys = {row.ticket_type for row in step_totals if row.taken} or {final_step.key}
        prices = (
            ticket_type.price for ticket_type in event.ticket_types if ticket_type.key in sold_step_keys
        )
        price = " / ".join(visitor.fmt.price(step.amount_minor, step.currency) for step in prices)
        limit = 0 if event.status == "cancelled" else ticket_limit(event, stepped_type, stepped_types)
        # The totals count seats, but the row counts tickets: 8 seats are 2 group tickets for four.
        taken, waiting, limit = (seats // stepped_type.item_count for seats in (taken, waiting, limit))
        sales_rows.append(
            SalesRow(
                ticket_type=",".join(stepped_type.keys),
                title=titles[stepped_type.key],
                price=price,
                sold=sum(row.figures.sold for row in step_totals),
                reserved=sum(row.figures.reserved for row in step_totals),
                taken=taken,
                waiting=waiting,
                most=limit,
                is_online=stepped_type.key in online_keys,
            )
        )
    return sales_rows


def _waiting(event: EventOut, totals: EventSummary) -> int:
    """Count the people on the waitlist. One order may be for several people."""
    admission_keys = {ticket_type.key for ticket_type in event.ticket_types if ticket_type.is_for_people}
    return sum(row.waiting for row in totals.tickets if row.ticket_type in admission_keys)


async def _chart(visitor: Visitor, event: EventOut, curve: Curve, compared: EventOut | None) -> Chart | None:
    compared_curve = None
    if compared is not None and curve.hours:
        totals = await summary_of(visitor, compared.id)
        compared_curve = curve_of(compared, totals.hours)
    return chart_of(curve, compared_curve, event.time_zone, visitor.fmt)


async def _ask_to_cancel(visitor: Visitor, event: EventOut, fields: Fields, now_ms: int) -> HttpResponse:
    """Ask to confirm a cancellation, showing the refunds and any amount that is not sent automatically.

    `options` are the values and labels of the field `return_money` (see the module's docstring).
    """
    path = f"/v1/events/{event.id}"
    question = _CANCEL_DATE if _is_occurrence(event) else "cancel_event"
    people = await count_recipients(visitor, event)
    payment_totals = (await visitor.api.read(EventSummary, f"{path}/summary")).payments
    invited = (await visitor.api.read(InvitationPage, f"{path}/invitations", limit=1)).counts
    people += invited.none - invited.unsent  # invitees who were mailed and have not replied
    impact = await visitor.api.read(CancellationImpact, f"{path}/cancellation-impact")
    words = visitor.text["questions"]["choices"]
    note = await _cancellation_note(visitor, event, impact, people)
    if payment_totals is not None and impact.written_off_minor:  # chargeback debts that are dropped
        amount = visitor.fmt.money(impact.written_off_minor, payment_totals.currency)
        note = f"{words['written_off'].format(money=amount)} {note}".strip()
    if payment_totals is None or not payment_totals.payers:
        return ask_confirmation(visitor, event, fields, question, people, note=note)
    unsent = await visitor.api.read(UnsentRefunds, f"{path}/unsent-refunds")  # owed, but cannot be sent
    money = visitor.fmt.money(payment_totals.returnable_minor - unsent.unsent_minor, payment_totals.currency)
    unsent_amount = visitor.fmt.money(unsent.unsent_minor, payment_totals.currency)
    payers = payment_totals.payers - unsent.registrations
    # `choice` names the confirmation's extra field and its label. Without `options`, it offers no list.
    choice = "return_money"
    options = _refund_options(visitor, impact, payment_totals, money)
    if _is_full_refund_promised(event, now_ms):
        if not options:
            fields, choice = fields | {"return_money": "1"}, "return_promised"  # the organizer has no choice
    elif impact.from_day:
        # A multi-day event is under way, so the organizer may refund only the remaining days.
        amount = visitor.fmt.money(impact.refund_minor, payment_totals.currency)
        options = [
            ("remaining", words["return_remaining"].format(money=amount, who=impact.refunded_registrations)),
            *(options or [("1", words["return_all_days"].format(money=money, who=payers))]),
            ("", words["return_later"]),
        ]
        if unsent.unsent_minor:
            part = visitor.fmt.money(impact.unsent_minor, payment_totals.currency)
            note = f"{words['unsent_days'].format(remaining=part, all=unsent_amount)} {note}".strip()
        fields = fields | {"from_day": impact.from_day}
        return ask_confirmation(
            visitor, event, fields, question, people, choice=choice, note=note, options=options
        )
    elif options:
        options.append(("", words["return_later"]))
    if _is_occurrence(event) and not (impact.used_tickets or _is_full_refund_promised(event, now_ms)):
        note = f"{words['date_choice']} {note}".strip()
    if unsent.unsent_minor:
        note = f"{visitor.text['bulk']['unsent'].format(amount=unsent_amount)} {note}".strip()
    return ask_confirmation(
        visitor, event, fields, question, people, str(payers), money, choice, note=note, options=options
    )


def _refund_options(
    visitor: Visitor, impact: CancellationImpact, totals: PaymentTotals, full_refund: str
) -> list[tuple[str, str]]:
    """Return the refunds to choose from, smallest first, if there are used tickets or donations."""
    words = visitor.text["questions"]["choices"]
    options = []
    if impact.used_tickets and not impact.from_day:
        unused = visitor.fmt.money(impact.unused_refund_minor, totals.currency)
        options.append(("unused", words["return_unused"].format(money=unused)))
    if totals.donated_minor:
        tickets = visitor.fmt.money(totals.ticket_refund_minor, totals.currency)
        donations = visitor.fmt.money(totals.donated_minor, totals.currency)
        options.append(("tickets", words["return_tickets"].format(money=tickets)))
        options.append(("1", words["return_donations_too"].format(money=full_refund, amount=donations)))
    elif options:
        options.append(("1", words["return_used_too"].format(money=full_refund, count=impact.used_tickets)))
    return options


async def _cancellation_note(
    visitor: Visitor, event: EventOut, impact: CancellationImpact, people: int
) -> str:
    notes = [visitor.text["reschedule"]["may_have_happened"]] if event.status == "ended" else []
    if impact.paid_elsewhere:
        amount = visitor.fmt.money(impact.elsewhere_minor, event.ticket_types[0].price.currency)
        words = visitor.text["questions"]["choices"]
        notes.append(words["paid_elsewhere"].format(count=impact.paid_elsewhere, money=amount))
    return " ".join([*notes, await mail_forecast(visitor, event.time_zone, people, bulk=False)]).strip()


def _is_full_refund_promised(event: EventOut, now_ms: int) -> bool:
    """Whether people can have the full price back at this time, because the event was moved."""
    until = event.full_refund_until
    return until is not None and now_ms < datetime.fromisoformat(until).timestamp() * 1000


def _is_occurrence(event: EventOut) -> bool:
    """Whether the event is an occurrence of a series.

    A series can also have an event that only sells multi-visit passes.
    """
    return bool(event.series) and not event.ticket_types[0].pass_terms


def _comparison_event(visitor: Visitor, event: EventOut, choices: list[EventOut]) -> EventOut | None:
    """Return the earlier event to compare sales with.

    This is the event in the `beside` parameter or the cookie or, by default, the latest event of the same
    series or name.
    """
    chosen = visitor.query.get("beside") or cookies_of(visitor.request.headers).get(_COMPARISON_COOKIE, "")
    if chosen == _NO_COMPARISON:
        return None
    same_name_events = (
        choice
        for choice in choices
        if (event.series and choice.series == event.series)
        or _title_without_year(choice, visitor) == _title_without_year(event, visitor)
    )
    return next((choice for choice in choices if choice.id == chosen), next(same_name_events, None))


def _title_without_year(event: EventOut, visitor: Visitor) -> str:
    return re.sub(r"\W*\d+\W*", "", fold_name(text_of(event.title, visitor)))


def _label(visitor: Visitor, event: EventOut, other: EventOut) -> str:
    """Label an earlier event by its title or, if the titles are equal, by its start."""
    if other.title != event.title:
        return text_of(other.title, visitor)
    return visitor.fmt.when(other.start, other.time_zone, short=True)
