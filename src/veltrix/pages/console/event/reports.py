"""An event's report page: the answers to the registration form's questions, and sales by ticket type and
day.
"""

from __future__ import annotations

from typing import Any, Final, NamedTuple
from urllib.parse import urlencode

from veltrix.features.registrations.reports import AnswerTotal, QuestionTotals, Report
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse, Sendable
from veltrix.pages.console.common.events import read_event, summary_of, ticket_type_choices
from veltrix.pages.console.common.navigation import REPORTS_PAGE
from veltrix.pages.console.common.pages import PageGroup, Visitor, console_page
from veltrix.pages.console.event.draw import requested_by_type
from veltrix.ports.access import Scope

_CHOICE_KINDS: Final = ("choice", "multiple", "boolean", "yes_no")
_PRESELECTED_KINDS: Final = (*_CHOICE_KINDS, "text", "long_text", "number")
"""The kinds of questions that are preselected in the print dialog."""
_ENDPOINT_BY_FILE: Final = {"workbook": "report-workbook", "answers": "answer-list"}
_QUESTION_FIELD_PREFIX: Final = "q."
_OVERVIEW_ANSWERS_MAX: Final = 5
_REPORT_ANSWERS_MAX: Final = 10
_FILTER_MAX_CHARS: Final = 200


class AnswerLine(NamedTuple):
    """An answer and its count. `href` lists the people who gave it; empty if it is too long for a filter."""

    label: str
    href: str
    detail: str
    people: int


class Answers(NamedTuple):
    question: QuestionTotals
    lines: list[AnswerLine]
    is_shortened: bool = False


class ReportPages(PageGroup):
    @console_page("GET", "/events/{event}/reports", "reports", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        """Show the report, optionally filtered by ticket type.

        The query parameter `question` opens a dialog with all answers to one question, and `print` opens the
        print dialog.
        """
        event = await read_event(visitor)
        query = visitor.query
        path = f"/v1/events/{event.id}/report"
        ticket_type = query.get("category", "")
        problem = None
        try:
            report = await visitor.api.read(Report, path, category=ticket_type)
        except Problem as error:
            report, problem, ticket_type = await visitor.api.read(Report, path), error, ""
        values: dict[str, Any] = {"event": event, "chosen": ticket_type}
        if "print" in query:
            listed = [
                question.question for question in report.questions if question.kind in _PRESELECTED_KINDS
            ]
            return visitor.page("print_answers.html", questions=report.questions, listed=listed, **values)
        for question in report.questions:
            if question.question == query.get("question"):
                answers = _answers(visitor, event, question)
                return visitor.page("all_answers.html", answers=answers, **values)
        totals = await summary_of(visitor, event.id)
        return visitor.page(
            "reports.html",
            problem,
            requested=requested_by_type(visitor, event, totals) if event.draw else [],
            figures=totals.figures if totals.payments else None,
            report=report,
            by_source=_sales_by_source(report),
            questions=[
                _answers(visitor, event, question, _REPORT_ANSWERS_MAX) for question in report.questions
            ],
            titles=ticket_type_choices(visitor, event, ticket_type.split(",")),
            **values,
        )

    @console_page("GET", "/events/{event}/reports/{name}", "reportFile", Scope.READ)
    async def file(self, visitor: Visitor) -> Sendable:
        """The report as a spreadsheet, or some of its answers as PDF."""
        name = visitor.request.params["name"]
        parameters = visitor.query
        if name not in _ENDPOINT_BY_FILE:
            raise Problem("not_found")
        query = {"category": parameters["category"]} if parameters.get("category") else {}
        if name == "workbook":
            query["columns"] = "figures"
        if questions := [
            field.removeprefix(_QUESTION_FIELD_PREFIX)
            for field in parameters
            if field.startswith(_QUESTION_FIELD_PREFIX)
        ]:
            query["questions"] = ",".join(questions)
        path = f"/v1/events/{visitor.event_id}/{_ENDPOINT_BY_FILE[name]}"
        return await visitor.api.send("GET", path, query=query)


def _sales_by_source(report: Report) -> str:
    """Return the link to the event's sales by source in all years that have any; empty without sales."""
    if not report.days:
        return ""
    first_year, last_year = report.days[0].day[:4], report.days[-1].day[:4]
    query = {
        "scope": report.event,
        "by": "referrals",
        "from": f"{first_year}-01-01",
        "to": f"{last_year}-12-31",
    }
    return f"{REPORTS_PAGE}?{urlencode(query)}#table"


async def short_answers(visitor: Visitor, event: EventOut) -> Answers | None:
    """Return answer counts for the overview page, from the first choice question that somebody has
    answered.
    """
    if not any(question.kind in _CHOICE_KINDS for question in event.form.questions):
        return None
    report = await visitor.api.read(Report, f"/v1/events/{event.id}/report")
    if not report.complete:
        return None
    for question in report.questions:
        if question.kind in _CHOICE_KINDS and question.answered.places:
            answers = [answer for answer in question.answers if answer.places][:_OVERVIEW_ANSWERS_MAX]
            return Answers(question, [_line(event, question, answer, "") for answer in answers])
    return None


def _answers(
    visitor: Visitor, event: EventOut, question: QuestionTotals, limit: int | None = None
) -> Answers:
    words = visitor.text["reports"]
    answers = question.answers[:limit]
    unanswered = question.unanswered
    # Add a line for the people who gave no answer. `places` counts those who have seats.
    if question.kind != "file" and unanswered and unanswered.places + unanswered.waiting:
        answers.append(
            AnswerTotal(unanswered.places, unanswered.unpaid, unanswered.waiting, "", words["unanswered"])
        )
    lines = []
    for answer in answers:
        counts = {"unpaid": answer.unpaid, "waiting": answer.waiting}
        detail = " · ".join(words[name].format(count=count) for name, count in counts.items() if count)
        lines.append(_line(event, question, answer, detail))
    return Answers(question, lines, limit is not None and len(question.answers) > limit)


def _line(event: EventOut, question: QuestionTotals, answer: AnswerTotal, detail: str) -> AnswerLine:
    answer_filter = f"{question.question}:{answer.answer}"
    query = urlencode({"answer": answer_filter, "status": "confirmed,held,waitlisted"})
    href = f"/console/events/{event.id}/people?{query}" if len(answer_filter) <= _FILTER_MAX_CHARS else ""
    return AnswerLine(answer.label, href, detail, answer.places)
