"""Serves an event's report as files: sales and form answer counts as a workbook, and answer counts as a PDF,
for example for a caterer.

In the counts, `places` is the number of people with a ticket, and `returned` the number of cancelled tickets.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from operator import attrgetter
from typing import Any, Final

from veltrix.domain.events.event import Event
from veltrix.features.events.operations import load_own_event
from veltrix.features.printing.labels import PAPER_PARAM, parse_paper
from veltrix.features.printing.typesetting import PDF, pdf_response, render_pdf
from veltrix.features.registrations.reports import (
    TICKET_TYPE_PARAM,
    DaySales,
    QuestionTotals,
    Report,
    ReportOperations,
    TicketSales,
)
from veltrix.formats.formatting.formats import format_event_span, format_instant
from veltrix.formats.formatting.sanitizing import sanitize_multiline
from veltrix.formats.texts import texts
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.spreadsheets import xlsx_export
from veltrix.foundation.spreadsheets.column_types import ColumnType
from veltrix.foundation.spreadsheets.xlsx_writer import Column, SheetSpec
from veltrix.foundation.web.disconnects import cancel_on_disconnect
from veltrix.foundation.web.operations import ORGANIZER, BodySchema, Operation, QueryParam
from veltrix.foundation.web.problems import invalid_query
from veltrix.foundation.web.requests import HttpRequest, Sendable, attachment
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation
from veltrix.ports.system import Clock

_COUNT_TITLES: Final = {"places": "places", "unpaid": "not_paid", "waiting": "on_waitlist"}
_QUESTIONS: Final = QueryParam(
    "questions", "Only these questions, by their keys, separated by commas.", {"type": "string"}
)
_COLUMNS: Final = QueryParam(
    "columns",
    "With `figures`, tickets and days have the console's columns. The default columns also count "
    "reservations, and each person of a group.",
    {"type": "string", "enum": ["figures"]},
)

_Table = tuple[list[Column], list[list[Any]]]


class ReportFileOperations:
    def __init__(
        self, clock: Clock, event_cache: EventCache, isolation: Isolation, reports: ReportOperations
    ) -> None:
        self._clock = clock
        self._event_cache = event_cache
        self._isolation = isolation
        self._reports = reports

    @Operation(
        "GET",
        "/v1/events/{event}/report-workbook",
        "downloadReport",
        "Download a report as a workbook",
        ORGANIZER,
        "With a sheet each for answers, tickets and days, in the language of `Accept-Language`.",
        scope=Scope.READ,
        query=(TICKET_TYPE_PARAM, _COLUMNS),
        answers={200: BodySchema(None, xlsx_export.XLSX, "The workbook")},
        problems=("unknown_event",),
    )
    async def workbook(self, request: HttpRequest, query: Query, event: Event) -> Sendable:
        language = request.language
        if query.get("columns", "figures") != "figures":
            raise invalid_query("columns", "wrong_value", expected="figures")
        report = await self._reports.build_report(event, query, language)
        sales_tables = _figure_tables if "columns" in query else _count_tables
        tables = {"answers": _answer_table(report, language), **sales_tables(report, language)}
        sheets = _sheets(tables, event, report.currency, language)
        workbook = await cancel_on_disconnect(request, xlsx_export.write_workbook(self._isolation, *sheets))
        return xlsx_export.download(workbook, [attachment(f"{event.spec.slug}-report.xlsx")])

    @Operation(
        "GET",
        "/v1/events/{event}/answer-list",
        "printAnswers",
        "Print counted answers",
        ORGANIZER,
        "For example, diets and allergies for a caterer. Contains no names.",
        scope=Scope.READ,
        query=(TICKET_TYPE_PARAM, _QUESTIONS, PAPER_PARAM),
        answers={200: BodySchema(None, PDF, "The list")},
        problems=("unknown_event",),
    )
    async def answers(self, request: HttpRequest, query: Query) -> Sendable:
        language = request.language
        paper = parse_paper(query)
        event = (await load_own_event(self._event_cache, request)).event
        requested_keys = list(filter(None, query.pop("questions", "").split(",")))
        question_keys = [question.key for question in event.spec.form.questions]
        if not set(requested_keys) <= set(question_keys):
            raise invalid_query("questions", "wrong_value", expected=", ".join(question_keys))
        report = await self._reports.build_report(event, query, language)
        questions = [
            question
            for question in report.questions
            if question.question in requested_keys or not requested_keys
        ]
        data = self._template_data(event, report, questions, language) | {"paper": paper}
        return pdf_response(
            await cancel_on_disconnect(request, render_pdf(self._isolation, "answers", data)),
            f"{event.spec.slug}-answers",
        )

    def _template_data(
        self, event: Event, report: Report, questions: list[QuestionTotals], language: str
    ) -> dict[str, Any]:
        translations = texts(language, "documents")["report"]
        spec = event.spec
        keys = (report.ticket_type or "").split(",")
        titles = dict.fromkeys(sales.label for sales in report.tickets if sales.ticket_type in keys)
        now = format_instant(self._clock.now_ms(), spec.time_zone, language)
        return {
            "title": sanitize_multiline(spec.title.best(language)),
            "language": language,
            "when": format_event_span(spec, language),
            "as_of": translations["as_of"].format(time=now),
            "who": translations["with"].format(ticket=" / ".join(titles)) if titles else "",
            "heads": [
                translations["answer"],
                translations["places"],
                translations["not_paid"],
                translations["on_waitlist"],
            ],
            "questions": [
                {
                    "label": sanitize_multiline(question.label),
                    "rows": list(_answer_rows(question, translations)),
                }
                for question in questions
            ],
        }


def _answer_rows(question: QuestionTotals, translations: Mapping[str, str]) -> Iterator[list[Any]]:
    """Yield a row with counts for each answer, then rows for unlisted answers, missing answers and the sum,
    where they apply."""
    for answer in question.answers:
        yield [sanitize_multiline(answer.label), answer.places, answer.unpaid, answer.waiting]
    if question.more:
        yield [translations["more"].format(count=question.more), None, None, None]
    unanswered = question.unanswered
    if unanswered is not None and unanswered.places + unanswered.waiting:
        yield [translations["unanswered"], unanswered.places, unanswered.unpaid, unanswered.waiting]
    if question.sum is not None:
        yield [translations["total"], question.sum, None, None]


def _sheets(
    tables: Mapping[str, _Table], event: Event, currency: str, language: str
) -> Iterator[xlsx_export.Sheet]:
    titles = texts(language, "documents")["report"]
    for name, (columns, rows) in tables.items():
        spec = SheetSpec(columns, event.spec.time_zone, title=titles[name], currency=currency)
        yield xlsx_export.Sheet(spec, _single_page(rows))


def _answer_table(report: Report, language: str) -> _Table:
    translations = texts(language, "documents")["report"]
    columns = [
        Column("question", title=translations["question"]),
        Column("name", title=translations["answer"]),
        *_count_columns(translations),
    ]
    rows = [
        [sanitize_multiline(question.label), *row]
        for question in report.questions
        for row in _answer_rows(question, translations)
    ]
    return columns, rows


def _figure_tables(report: Report, language: str) -> dict[str, _Table]:
    """Return the sales by ticket and by day as the console shows them."""
    console = texts(language, "console")
    words, labels = console["reports"], console["figures"]
    people = Column("figures.people", ColumnType.NUMBER, labels["people"])
    waiting = Column("waiting", ColumnType.NUMBER, words["on_waitlist"])
    cancelled = Column("cancelled", ColumnType.NUMBER, words["returned"])
    sales = Column("figures.sales_minor", ColumnType.PRICE, labels["sales"])
    due = Column("figures.due_minor", ColumnType.PRICE, labels["due"])
    ticket_columns = [
        Column("label", title=words["ticket"]),
        Column("figures.sold", ColumnType.NUMBER, words["sold"]),
        people,
        Column("figures.reserved", ColumnType.NUMBER, labels["reserved"]),
        waiting,
        cancelled,
        sales,
        Column("figures_tax_minor", ColumnType.PRICE, words["tax"]),
        due,
    ]
    day_columns = [
        Column("day", ColumnType.DAY, words["day"]),
        Column("figures.tickets", ColumnType.NUMBER, labels["tickets"]),
        people,
        Column("figures.reserved_tickets", ColumnType.NUMBER, labels["reserved"]),
        waiting,
        cancelled,
        sales,
        due,
    ]
    return {"tickets": _table(ticket_columns, report.products), "days": _table(day_columns, report.days)}


def _count_tables(report: Report, language: str) -> dict[str, _Table]:
    """Return the sales by ticket and by day with the default columns, which count seats and charges."""
    translations, labels = texts(language, "documents")["report"], texts(language, "console")["figures"]
    counts = [
        *_count_columns(translations),
        Column("returned", ColumnType.NUMBER, translations["returned"]),
        Column("sales_minor", ColumnType.PRICE, translations["amount"]),
    ]
    figures = [
        Column("figures.tickets", ColumnType.NUMBER, labels["tickets"]),
        Column("figures.people", ColumnType.NUMBER, labels["people"]),
        Column("figures.sales_minor", ColumnType.PRICE, labels["sales"]),
    ]
    ticket = Column("label", title=translations["ticket"])
    tax = Column("sales_tax_minor", ColumnType.PRICE, translations["tax"])
    day = Column("day", ColumnType.DAY, translations["day"])
    return {
        "tickets": _table([ticket, *counts, tax, *figures], report.products),
        "days": _table([day, *counts, *figures], report.days),
    }


def _count_columns(translations: Mapping[str, str]) -> list[Column]:
    return [Column(name, ColumnType.NUMBER, translations[title]) for name, title in _COUNT_TITLES.items()]


def _table(columns: list[Column], sales: Sequence[TicketSales | DaySales]) -> _Table:
    """Fill the columns, whose names are paths of attributes. The first column has text."""
    cells_of = attrgetter(*(column.name for column in columns))
    return columns, [[sanitize_multiline(text), *numbers] for text, *numbers in map(cells_of, sales)]


async def _single_page(rows: list[list[Any]]) -> AsyncIterator[list[list[Any]]]:
    yield rows
