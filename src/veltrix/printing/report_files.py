"""Reports as a workbook, and counted answers as a list to print, such as for a caterer."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Mapping
from typing import Any, Final

from veltrix.commands.event_cache import EventCache
from veltrix.domain.event import Event
from veltrix.events.operations import owned
from veltrix.formatting.formats import language_of, minute, span
from veltrix.formatting.sanitizing import prose
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation
from veltrix.ports.system import Clock
from veltrix.printing.labels import PAPER, paper_of
from veltrix.printing.typesetting import PDF, pdf_answer, typeset
from veltrix.registrations.reports import WITH, QuestionTotals, Report, Reports
from veltrix.spreadsheets import xlsx_export
from veltrix.spreadsheets.xlsx_writer import Column, Kind, WriteOrder
from veltrix.texts import texts
from veltrix.web.disconnects import unless_gone
from veltrix.web.operations import ORGANIZER, Operation, Param, Shape
from veltrix.web.problems import invalid_query
from veltrix.web.requests import Call, Sendable, StreamedAnswer

_NUMBERS: Final = ("places", "unpaid", "waiting")
_QUESTIONS: Final = Param(
    "questions", "Only these questions, by their keys, separated by commas.", {"type": "string"}
)


class ReportFiles:
    """Handlers of a report's files."""

    def __init__(self, clock: Clock, event_cache: EventCache, isolation: Isolation, reports: Reports) -> None:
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
        query=(WITH,),
        answers={200: Shape(None, xlsx_export.XLSX, "The workbook")},
        problems=("unknown_event",),
    )
    async def workbook(self, call: Call) -> Sendable:
        """The report as a spreadsheet."""
        query, language = call.query("category"), language_of(call.language)
        event = (await owned(self._event_cache, call)).event
        report = await self._reports.read(event, query, language)
        written = await unless_gone(
            call, xlsx_export.write_workbook(self._isolation, *_sheets(report, event, language))
        )
        name = f'attachment; filename="{event.spec.slug}-report.xlsx"'
        return StreamedAnswer(
            lambda: xlsx_export.chunks(written),
            xlsx_export.XLSX.encode(),
            [(b"content-disposition", name.encode())],
            closed=written.close,
        )

    @Operation(
        "GET",
        "/v1/events/{event}/answer-list",
        "printAnswers",
        "Print counted answers",
        ORGANIZER,
        "Such as diets and allergies for a caterer. It has no names.",
        scope=Scope.READ,
        query=(WITH, _QUESTIONS, PAPER),
        answers={200: Shape(None, PDF, "The list")},
        problems=("unknown_event",),
    )
    async def answers(self, call: Call) -> Sendable:
        """Counted answers as PDF."""
        query, language = call.query("category", "questions", "paper"), language_of(call.language)
        paper, event = paper_of(query), (await owned(self._event_cache, call)).event
        chosen = list(filter(None, query.pop("questions", "").split(",")))
        known = [each.key for each in event.spec.form.questions]
        if not set(chosen) <= set(known):
            raise invalid_query("questions", "wrong_value", expected=", ".join(known))
        report = await self._reports.read(event, query, language)
        questions = [each for each in report.questions if each.question in chosen or not chosen]
        data = self._printed(event, report, questions, language) | {"paper": paper}
        return pdf_answer(
            await unless_gone(call, typeset(self._isolation, "answers", data)), f"{event.spec.slug}-answers"
        )

    def _printed(
        self, event: Event, report: Report, questions: list[QuestionTotals], language: str
    ) -> dict[str, Any]:
        """What the template shows."""
        words, spec = texts(language, "console")["reports"], event.spec
        titles = {each.category: each.label for each in report.tickets}
        now = minute(self._clock.now_ms(), spec.time_zone, language)
        return {
            "title": prose(spec.title.best(language)),
            "language": language,
            "when": span(spec.starts_ms(), spec.ends_ms(), spec.time_zone, language),
            "as_of": words["as_of"].format(time=now),
            "who": words["with"].format(ticket=titles[report.category]) if report.category else "",
            "heads": [words["answer"], words["places"], words["not_paid"], words["on_waitlist"]],
            "questions": [
                {"label": prose(each.label), "rows": list(_rows(each, words))} for each in questions
            ],
        }


def _rows(question: QuestionTotals, words: Mapping[str, str]) -> Iterator[list[Any]]:
    """The answers to a question with their numbers; at the end those who gave none."""
    for each in question.answers:
        yield [prose(each.label), each.places, each.unpaid, each.waiting]
    if question.more:
        yield [words["more"].format(count=question.more), None, None, None]
    nobody = question.unanswered
    if nobody is not None and nobody.places + nobody.waiting:
        yield [words["unanswered"], nobody.places, nobody.unpaid, nobody.waiting]
    if question.sum is not None:
        yield [words["total"], question.sum, None, None]


def _sheets(report: Report, event: Event, language: str) -> Iterator[xlsx_export.Sheet]:
    """Answers, tickets and days."""
    words = texts(language, "console")["reports"]
    numbers = [
        Column(name, Kind.NUMBER, words[title])
        for name, title in zip(_NUMBERS, ("places", "not_paid", "on_waitlist"), strict=True)
    ]
    sales = [
        *numbers,
        Column("returned", Kind.NUMBER, words["returned"]),
        Column("price", Kind.PRICE, words["amount"]),
    ]

    def sheet(title: str, columns: list[Column], rows: list[list[Any]]) -> xlsx_export.Sheet:
        order = WriteOrder(columns, event.spec.time_zone, title=words[title], currency=report.currency)
        return xlsx_export.Sheet(order, _once(rows))

    answers = [
        [prose(question.label), *row] for question in report.questions for row in _rows(question, words)
    ]
    yield sheet(
        "answers",
        [Column("question", title=words["question"]), Column("name", title=words["answer"]), *numbers],
        answers,
    )
    tickets = [
        [
            prose(each.label),
            each.places,
            each.unpaid,
            each.waiting,
            each.returned,
            each.amount_minor,
            each.tax_minor,
        ]
        for each in report.tickets
    ]
    yield sheet(
        "tickets",
        [Column("name", title=words["ticket"]), *sales, Column("tax", Kind.PRICE, words["tax"])],
        tickets,
    )
    days = [
        [each.day, each.places, each.unpaid, each.waiting, each.returned, each.amount_minor]
        for each in report.days
    ]
    yield sheet("days", [Column("day", Kind.DAY, words["day"]), *sales], days)


async def _once(rows: list[list[Any]]) -> AsyncIterator[list[list[Any]]]:
    yield rows
