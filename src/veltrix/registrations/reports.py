"""Reports: an event's sales by ticket and day, and its counted answers."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from veltrix.commands.consistent_reads import wait_for_consistency
from veltrix.commands.event_cache import EventCache
from veltrix.domain.event import Category, Event, Question, QuestionKind, QuestionScope
from veltrix.domain.money.invoicing import part_prices
from veltrix.events.operations import owned
from veltrix.formatting.formats import language_of
from veltrix.ports.access import Scope
from veltrix.ports.people_search import Answered, Counts, PeopleSearch, ReportQuery, Sales, Standing
from veltrix.ports.queries import Queries
from veltrix.schemas.answer_labels import answer_words
from veltrix.schemas.registration_requests import YES_OR_NO
from veltrix.web.operations import ORGANIZER, STRONG, Operation, Param, Shape
from veltrix.web.problems import invalid_query
from veltrix.web.requests import Answer, Call, json_answer

_WHOLE: Final = 10_000
WITH: Final = Param(
    "category", "Count only the answers of people with this ticket or add-on.", {"type": "string"}
)
_NOBODY: Final = Standing()
_YES_NO: Final = ("true", "false")


class People(msgspec.Struct):
    """How many have a place (`places`), how many of these have not paid yet or only hold it (`unpaid`), and
    how many wait for one. People who cancelled do not count."""

    places: int
    unpaid: int
    waiting: int


class TicketSales(People):
    """The sales of a ticket or add-on. `returned` were given back. Those with a place cost `amount_minor`
    together, in minor units, with `tax_minor` of tax in it."""

    category: str
    label: str
    returned: int
    amount_minor: int
    tax_minor: int


class DaySales(People):
    """The tickets of people who registered on a day, as they are now. The amount includes add-ons."""

    day: str
    returned: int
    amount_minor: int


class AnswerTotal(People):
    """How often an answer was given: a choice's key, `true`, `false`, a country's code, a number or a text.
    `label` is how people read it."""

    answer: str | int | float
    label: str


class QuestionTotals(msgspec.Struct):
    """The answers to a question that is asked once for each registration, or for each ticket (`scope`).

    `more` is how many different answers are not listed, because they are rarer. `unanswered` is null if it is
    not known who was asked. `sum` adds up numbers of those with a place.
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
    category: str | None
    tickets: list[TicketSales]
    days: list[DaySales]
    questions: list[QuestionTotals]


class Reports:
    """The handler for reports. `read` is for those that make files of them."""

    def __init__(self, queries: Queries, event_cache: EventCache, people: PeopleSearch) -> None:
        self._queries = queries
        self._event_cache = event_cache
        self._people = people

    @Operation(
        "GET",
        "/v1/events/{event}/report",
        "getReport",
        "Count sales and answers",
        ORGANIZER,
        "Diets, T-shirt sizes and all other answers, and tickets and money by ticket and by day.",
        scope=Scope.READ,
        query=(WITH, STRONG),
        answers={200: Shape(Report, meaning="The counts")},
        problems=("unknown_event",),
    )
    async def report(self, call: Call) -> Answer:
        """Count an event's sales and answers."""
        query = call.query("category", "consistency")
        event = (await owned(self._event_cache, call)).event
        await wait_for_consistency(self._queries, query)
        return json_answer(await self.read(event, query, language_of(call.language)))

    async def read(self, event: Event, query: Mapping[str, str], language: str) -> Report:
        """The report of an event. Raises `Problem` for an unknown category."""
        category = query.get("category", "")
        known = [each.key for each in event.spec.categories]
        if "category" in query and category not in known:
            raise invalid_query("category", "wrong_value", expected=", ".join(known))
        counts = await self._people.counts(ReportQuery(event.id, event.spec.time_zone, category))
        return Report(
            event.id,
            counts.complete,
            event.spec.categories[0].currency,
            category or None,
            [
                _sales_of(each, counts.sales.get(each.key, Sales()), language)
                for each in event.spec.categories
            ],
            [
                DaySales(*_people(sales), day, sales.returned, sales.amount_minor)
                for day, sales in counts.days.items()
            ],
            [_question(each, event, counts, category, language) for each in event.spec.form.questions],
        )


def tax_in(amount_minor: int, tax_bp: int) -> int:
    """The tax that an amount contains."""
    return round(amount_minor * tax_bp / (_WHOLE + tax_bp))


def _tax_of(category: Category, amount_minor: int) -> int:
    """The tax in what tickets of a category cost together. Their parts can have rates of their own."""
    parts = part_prices(category, amount_minor)
    taxes = [tax_in(part, of.rate_bp) for part, of in zip(parts, category.tax_parts, strict=True)]
    return sum(taxes) + tax_in(amount_minor - sum(parts), category.tax_bp)


def _sales_of(category: Category, sales: Sales, language: str) -> TicketSales:
    return TicketSales(
        *_people(sales),
        category.key,
        category.title.best(language),
        sales.returned,
        sales.amount_minor,
        _tax_of(category, sales.amount_minor),
    )


def _people(standing: Standing) -> tuple[int, int, int]:
    return standing.places, standing.unpaid, standing.waiting


def _question(asked: Question, event: Event, counts: Counts, category: str, language: str) -> QuestionTotals:
    found = counts.answers.get(asked.key, Answered(_NOBODY, 0, []))
    labels = answer_words(asked, language)
    given = dict(found.answers)
    # Choices stand in the order of the form, also those that nobody made.
    listed = [*asked.choices, *(_YES_NO if asked.kind in YES_OR_NO else ())]
    order = [*listed, *(each for each in given if each not in listed)]
    return QuestionTotals(
        asked.key,
        asked.label.best(language),
        asked.kind.value,
        asked.scope.value,
        People(*_people(found.people)),
        _unanswered(asked, event, counts, category, found.people),
        [
            AnswerTotal(*_people(given.get(each, _NOBODY)), each, labels.get(str(each), str(each)))
            for each in order
        ],
        found.different - len(found.answers),
        found.sum if asked.kind is QuestionKind.NUMBER else None,
    )


def _unanswered(
    asked: Question, event: Event, counts: Counts, category: str, answered: Standing
) -> People | None:
    """Those who were asked and gave no answer."""
    whole = counts.registrations if asked.scope is QuestionScope.REGISTRATION else counts.tickets
    if asked.asked_with:
        tickets = {each.key for each in event.spec.categories if each.addon_to is None}
        if category or asked.scope is QuestionScope.REGISTRATION or not tickets.issuperset(asked.asked_with):
            return None
        each = [counts.sales.get(key, Sales()) for key in asked.asked_with]
        whole = Standing(*(sum(column) for column in zip(*map(_people, each), strict=True)))
    left = [max(0, all_ - some) for all_, some in zip(_people(whole), _people(answered), strict=True)]
    return People(*left)
