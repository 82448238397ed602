"""Serves an event's report as files: sales and form answer counts as a workbook, and answer counts as a PDF,
for example for a caterer.

In the counts, `places` is the number of people with a ticket, and `returned` the number of cancelled tickets.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Mapping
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
from veltrix.foundation.schemas.figures import FiguresOut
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

_COUNT_COLUMNS: Final = ("places", "unpaid", "waiting")
_QUESTIONS: Final = QueryParam(
    "questions", "Only these questions, by their keys, separated by commas.", {"type": "string"}
)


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
        query=(TICKET_TYPE_PARAM,),
        answers={200: BodySchema(None, xlsx_export.XLSX, "The workbook")},
        problems=("unknown_event",),
    )
    async def workbook(self, request: HttpRequest, query: Query, event: Event) -> Sendable:
        language = request.language
        report = await self._reports.build_report(event, query, language)
        workbook = await cancel_on_disconnect(
            request, xlsx_export.write_workbook(self._isolation, *_sheets(report, event, language))
        )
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


def _sheets(report: Report, event: Event, language: str) -> Iterator[xlsx_export.Sheet]:
    """Yield the three sheets: answers, sales by ticket, and sales by day."""
    translations = texts(language, "documents")["report"]
    count_columns = [
        Column(name, ColumnType.NUMBER, translations[title])
        for name, title in zip(_COUNT_COLUMNS, ("places", "not_paid", "on_waitlist"), strict=True)
    ]
    sales_columns = [
        *count_columns,
        Column("returned", ColumnType.NUMBER, translations["returned"]),
        Column("price", ColumnType.PRICE, translations["amount"]),
    ]
    labels = texts(language, "console")["figures"]
    figure_columns = [
        Column("tickets", ColumnType.NUMBER, labels["tickets"]),
        Column("people", ColumnType.NUMBER, labels["people"]),
        Column("sales", ColumnType.PRICE, labels["sales"]),
    ]

    def sheet(title: str, columns: list[Column], rows: list[list[Any]]) -> xlsx_export.Sheet:
        spec = SheetSpec(columns, event.spec.time_zone, title=translations[title], currency=report.currency)
        return xlsx_export.Sheet(spec, _single_page(rows))

    answers = [
        [sanitize_multiline(question.label), *row]
        for question in report.questions
        for row in _answer_rows(question, translations)
    ]
    answer_columns = [
        Column("question", title=translations["question"]),
        Column("name", title=translations["answer"]),
        *count_columns,
    ]
    yield sheet("answers", answer_columns, answers)
    tickets = [
        [sanitize_multiline(row.label), *_sales_cells(row), row.sales_tax_minor, *_figure_cells(row.figures)]
        for row in report.products
    ]
    name_column = Column("name", title=translations["ticket"])
    tax_column = Column("tax", ColumnType.PRICE, translations["tax"])
    yield sheet("tickets", [name_column, *sales_columns, tax_column, *figure_columns], tickets)
    days = [[day.day, *_sales_cells(day), *_figure_cells(day.figures)] for day in report.days]
    day_column = Column("day", ColumnType.DAY, translations["day"])
    yield sheet("days", [day_column, *sales_columns, *figure_columns], days)


def _sales_cells(row: TicketSales | DaySales) -> list[int]:
    return [row.places, row.unpaid, row.waiting, row.returned, row.sales_minor]


def _figure_cells(figures: FiguresOut) -> list[int]:
    return [figures.tickets, figures.people, figures.sales_minor]


async def _single_page(rows: list[list[Any]]) -> AsyncIterator[list[list[Any]]]:
    yield rows
