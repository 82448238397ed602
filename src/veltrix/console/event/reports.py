"""The page of an event's reports: counted answers, and sales by ticket and by day."""

from __future__ import annotations

from datetime import date
from typing import Any, Final

from veltrix.console.common.events import event_of, titles_of
from veltrix.console.common.pages import ConsolePages, Visitor, console_page, signed_in
from veltrix.formatting.formats import format_day
from veltrix.ports.access import Scope
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse, Sendable
from veltrix.web.url_repair import lenient_query

_CHOSEN: Final = ("choice", "multiple", "boolean")
_LISTED: Final = (*_CHOSEN, "text", "long_text", "number")
_FILES: Final = {"workbook": "report-workbook", "answers": "answer-list"}
_ASKED: Final = "q."
_SHORT: Final = 5


class ReportPages:
    """Handlers of reports."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/events/{event}/reports", "reports", Scope.READ)
    @signed_in
    async def page(self, visitor: Visitor) -> HttpResponse:
        """All counts, or those of people with one ticket or add-on."""
        event, chosen = await event_of(visitor), lenient_query(visitor.call.scope).get("category", "")
        path, problem = f"/v1/events/{event['id']}/report", None
        try:
            report = await visitor.api.get(path, category=chosen)
        except Problem as refused:
            report, problem = await visitor.api.get(path), refused
        for question in report["questions"]:
            if question["unanswered"] is not None:
                question["unanswered"] |= {"answer": "", "label": visitor.text["reports"]["unanswered"]}
        return visitor.page(
            "reports.html",
            problem,
            event=event,
            report=report,
            chosen=chosen,
            titles=titles_of(visitor, event),
            listed=[each["question"] for each in report["questions"] if each["kind"] in _LISTED],
            day=lambda text: format_day(date.fromisoformat(text), visitor.language),
        )

    @console_page("GET", "/events/{event}/reports/{name}", "reportFile", Scope.READ)
    @signed_in
    async def file(self, visitor: Visitor) -> Sendable:
        """The report as a spreadsheet, or some of its answers as PDF."""
        name, given = visitor.call.params["name"], lenient_query(visitor.call.scope)
        if name not in _FILES:
            raise Problem("not_found")
        query = {"category": given["category"]} if given.get("category") else {}
        if questions := [each.removeprefix(_ASKED) for each in given if each.startswith(_ASKED)]:
            query["questions"] = ",".join(questions)
        path = f"/v1/events/{visitor.call.params['event']}/{_FILES[name]}"
        return await visitor.api.send("GET", path, query=query)


async def short_answers(visitor: Visitor, event: dict[str, Any]) -> dict[str, Any] | None:
    """The answers to the first question with choices, for the overview. None if there is none, or if the
    member may not see people."""
    asked = [each for each in event["form"]["questions"] if each["kind"] in _CHOSEN]
    if not asked or not visitor.api.may(Scope.READ):
        return None
    report = await visitor.api.get(f"/v1/events/{event['id']}/report")
    found = {each["question"]: each for each in report["questions"]}
    given = [found[each["key"]] for each in asked if found[each["key"]]["answered"]["places"]]
    return next(
        (
            each | {"answers": [answer for answer in each["answers"] if answer["places"]][:_SHORT]}
            for each in given
        ),
        None,
    )
