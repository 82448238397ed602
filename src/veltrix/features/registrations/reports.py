"""An event's report: sales by ticket type and by day, and counts of form answers.

Each count has three figures, such as "vegan: 12 with a place, 2 of them unpaid, and 3 on the waitlist". The
search index supplies them as a `Standing`, and the API returns them as `People`. This module adds labels, tax
and the number of missing answers.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from typing import Final

import msgspec

from veltrix.domain.events.event import Event, EventSpec, Question, QuestionKind, QuestionScope, TicketType
from veltrix.domain.money.invoicing import part_prices
from veltrix.domain.money.vat import type_as_sold
from veltrix.features.registrations.answer_labels import labels_for_answers
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.slot_labels import addon_row_labels
from veltrix.foundation.schemas.figures import FiguresOut, figures_out
from veltrix.foundation.web.operations import ORGANIZER, Operation, QueryParam
from veltrix.foundation.web.problems import invalid_query
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.people_search import Answered, Counts, PeopleSearch, ReportQuery, Sales, Standing

_BASIS_POINTS: Final = 10_000
TICKET_TYPE_PARAM: Final = QueryParam(
    "category",
    "Count only the answers of people with one of these comma-separated tickets or add-ons.",
    {"type": "string"},
)
_ZERO_COUNTS: Final = Standing()


class People(msgspec.Struct):
    """How many have a seat (`places`), how many of these have not paid yet or only hold it (`unpaid`), and
    how many are on the waitlist. Cancelled registrations do not count."""

    places: int
    unpaid: int
    waiting: int


class TicketSales(People):
    """The sales of a ticket or add-on. `returned` were cancelled. Those with a seat cost `amount_minor` in
    total, in minor units, including `tax_minor` of tax."""

    ticket_type: str = msgspec.field(name="category")
    label: str
    returned: int
    amount_minor: int
    tax_minor: int
    sales_minor: int
    # The tax in `sales_minor`, which is what the books have: sales, reservations and the unrefunded prices of
    # a cancelled event.
    sales_tax_minor: int
    cancelled: int  # like `returned`, but a group ticket counts once
    figures: FiguresOut
    # The tax in `figures.sales_minor`, which counts only the sales.
    figures_tax_minor: int


class DaySales(People):
    """The tickets that were first sold on a day, as they are now. The amount includes add-ons."""

    day: str
    returned: int
    amount_minor: int
    sales_minor: int
    cancelled: int
    figures: FiguresOut


class AnswerTotal(People):
    """How often an answer was given: a choice's key, `true`, `false`, a country's code, a number or a text.
    `label` is its display text."""

    answer: str | int | float
    label: str


class QuestionTotals(msgspec.Struct):
    """The answers to a question that is asked once for each registration, or for each ticket (`scope`).

    `more` is the number of rarer answers that are not listed. `unanswered` is null if it is not known who was
    asked. `sum` adds up the numeric answers of attendees with a seat.
    """

    question: str
    label: str
    kind: str
    scope: str
    answered: People
    unanswered: People | None
    answers: list[AnswerTotal]
    more: int
    sum: int | float | None


class Report(msgspec.Struct):
    """Sales and answers of an event. Labels are in the reader's language (`Accept-Language`). `complete` is
    false while registrations are still being counted."""

    event: str
    complete: bool
    currency: str
    ticket_type: str | None = msgspec.field(name="category")
    tickets: list[TicketSales]
    days: list[DaySales]
    questions: list[QuestionTotals]
    products: list[TicketSales]


class ReportOperations:
    """Serves reports as JSON, and builds them for the workbook and PDF downloads."""

    def __init__(self, people: PeopleSearch) -> None:
        self._people = people

    @Operation(
        "GET",
        "/v1/events/{event}/report",
        "getReport",
        "Count sales and answers",
        ORGANIZER,
        "Diets, T-shirt sizes and all other answers, and tickets and money by ticket and by day.",
        scope=Scope.READ,
        query=(TICKET_TYPE_PARAM,),
        returns="The counts",
        problems=("unknown_event",),
    )
    async def report(self, request: HttpRequest, query: Query, event: Event) -> Report:
        return await self.build_report(event, query, request.language)

    async def build_report(self, event: Event, query: Mapping[str, str], language: str) -> Report:
        """Return the report of an event. Raises `Problem` for an unknown ticket type."""
        ticket_type_filter = query.get("category", "")
        ticket_type_keys = [ticket_type.key for ticket_type in event.spec.ticket_types]
        if "category" in query and not set(ticket_type_filter.split(",")).issubset(ticket_type_keys):
            raise invalid_query("category", "wrong_value", expected=", ".join(ticket_type_keys))
        counts = await self._people.counts(ReportQuery(event.id, event.spec.time_zone, ticket_type_filter))
        return Report(
            event=event.id,
            complete=counts.complete,
            currency=event.spec.ticket_types[0].currency,
            ticket_type=ticket_type_filter or None,
            tickets=[
                _sales_of(
                    event,
                    [(ticket_type, counts.sales.get(ticket_type.key, Sales()))],
                    ticket_type.title.best(language),
                )
                for ticket_type in event.spec.ticket_types
            ],
            days=[
                DaySales(
                    *_head_counts(sales),
                    day,
                    sales.returned,
                    sales.amount_minor,
                    sales.charged_minor,
                    sales.cancelled,
                    figures_out(sales.figures),
                )
                for day, sales in counts.days.items()
            ],
            questions=[
                _question_totals(question, event, counts, ticket_type_filter, language)
                for question in event.spec.form.questions
            ],
            products=_product_sales(event, counts, language),
        )


def included_tax(amount_minor: int, tax_bp: int) -> int:
    """Return the tax included in a gross amount, at a rate in basis points."""
    return round(amount_minor * tax_bp / (_BASIS_POINTS + tax_bp))


def _tax_of(ticket_type: TicketType, amount_minor: int) -> int:
    """Return the tax included in a ticket type's total sales. Parts of its price can have their own rates."""
    parts = part_prices(ticket_type, amount_minor)
    taxes = [
        included_tax(part_minor, tax_part.rate_bp)
        for part_minor, tax_part in zip(parts, ticket_type.tax_parts, strict=True)
    ]
    return sum(taxes) + included_tax(amount_minor - sum(parts), ticket_type.tax_bp)


def _product_sales(event: Event, counts: Counts, language: str) -> list[TicketSales]:
    """Return the sales as buyers see the products.

    Each slot row of an add-on, such as one workshop, has a line of its own. Price steps with the same title
    share one line. A price step is a ticket type that follows another one (`after`), as "Regular" follows
    "Early bird".
    """
    spec = event.spec
    fmt = Formatter(language, spec.planned_start_ms())
    lines = defaultdict[tuple[str, str], list[tuple[TicketType, Sales]]](list)
    for ticket_type in spec.ticket_types:
        row_labels = addon_row_labels(spec, ticket_type, fmt)
        sales_by_row = {row: Sales() for row in row_labels or [""]} | counts.row_sales.get(
            ticket_type.key, {}
        )
        for row, sales in sales_by_row.items():
            label = row_labels.get(row, ticket_type.title.best(language))
            lines[_earliest_step(spec, ticket_type), label].append((ticket_type, sales))
    return [_sales_of(event, parts, label) for (_, label), parts in lines.items()]


def _earliest_step(spec: EventSpec, step: TicketType) -> str:
    """Return the key of the first price step, even if buyers need a code for it."""
    for _ in spec.ticket_types:  # the loop is bounded, in case the steps form a cycle
        step = spec.ticket_type(step.after or "") or step
    return step.key


def _sales_of(event: Event, parts: list[tuple[TicketType, Sales]], label: str) -> TicketSales:
    """Add up the sales of one or more ticket types, under the key of the first."""
    total = Sales()
    tax_minor = charged_tax_minor = figures_tax_minor = 0
    for ticket_type, type_sales in parts:
        for rates, sales in type_sales.by_rates.items():
            total.add(sales, rates)
            as_sold = type_as_sold(event, ticket_type, rates)
            tax_minor += _tax_of(as_sold, sales.amount_minor)
            charged_tax_minor += _tax_of(as_sold, sales.charged_minor)
            figures_tax_minor += _tax_of(as_sold, sales.figures.sales_minor)
    first_type, _ = parts[0]
    return TicketSales(
        *_head_counts(total),
        ticket_type=first_type.key,
        label=label,
        returned=total.returned,
        amount_minor=total.amount_minor,
        tax_minor=tax_minor,
        sales_minor=total.charged_minor,
        sales_tax_minor=charged_tax_minor,
        cancelled=total.cancelled,
        figures=figures_out(total.figures),
        figures_tax_minor=figures_tax_minor,
    )


def _head_counts(counts: Standing) -> tuple[int, int, int]:
    return counts.places, counts.unpaid, counts.waiting


def _question_totals(
    question: Question, event: Event, counts: Counts, ticket_type_filter: str, language: str
) -> QuestionTotals:
    answered = counts.answers.get(question.key, Answered(_ZERO_COUNTS, 0, []))
    if question.kind is QuestionKind.FILE:  # names of files are not worth counting
        answered = Answered(answered.people, 0, [])
    labels = labels_for_answers(question, language)
    counts_by_answer = dict(answered.answers)
    # Choices are listed in the form's order, including those that nobody selected.
    form_choices = question.fixed_answers
    ordered_answers = [*form_choices, *(answer for answer in counts_by_answer if answer not in form_choices)]
    return QuestionTotals(
        question=question.key,
        label=question.label.best(language),
        kind=question.kind.value,
        scope=question.scope.value,
        answered=People(*_head_counts(answered.people)),
        unanswered=_unanswered(question, event, counts, ticket_type_filter, answered.people),
        answers=[
            AnswerTotal(
                *_head_counts(counts_by_answer.get(answer, _ZERO_COUNTS)),
                answer,
                labels.get(str(answer), str(answer)),
            )
            for answer in ordered_answers
        ],
        more=answered.different - len(answered.answers),
        sum=answered.sum if question.kind is QuestionKind.NUMBER else None,
    )


def _unanswered(
    question: Question, event: Event, counts: Counts, ticket_type_filter: str, answered: Standing
) -> People | None:
    """Return how many were asked a question and gave no answer, or None if it is unknown who was asked."""
    if question.only_if:  # asked only after a certain answer to another question
        return None
    asked = counts.registrations if question.scope is QuestionScope.REGISTRATION else counts.tickets
    # If the question is asked only for certain ticket types, their sales show how many were asked. That fails
    # with a filter, which sales ignore, and for registrations or add-ons, which could count twice.
    if question.asked_with:
        admission_types = {
            ticket_type.key for ticket_type in event.spec.ticket_types if ticket_type.is_for_people
        }
        if (
            ticket_type_filter
            or question.scope is QuestionScope.REGISTRATION
            or not admission_types.issuperset(question.asked_with)
        ):
            return None
        sales = [counts.sales.get(key, Sales()) for key in question.asked_with]
        asked = Standing(*(sum(column) for column in zip(*map(_head_counts, sales), strict=True)))
    remaining = [
        max(0, total_count - answered_count)
        for total_count, answered_count in zip(_head_counts(asked), _head_counts(answered), strict=True)
    ]
    return People(*remaining)
