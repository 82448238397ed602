"""Pages to download the files that attendees uploaded as answers, and to see which are missing."""

from __future__ import annotations

from veltrix.domain import limits
from veltrix.features.answer_files.downloads import AnswerFileSummary
from veltrix.foundation.web.requests import HttpResponse, Sendable
from veltrix.pages.console.common.events import read_event, text_of
from veltrix.pages.console.common.pages import PageGroup, Visitor, console_page
from veltrix.ports.access import Scope


class AnswerFilePages(PageGroup):
    @console_page("GET", "/events/{event}/answer-files", "answerFiles", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        event = await read_event(visitor)
        summary = await visitor.api.read(AnswerFileSummary, f"/v1/events/{event.id}/answer-files")
        orders = list(dict.fromkeys(file.registration for file in summary.missing))
        return visitor.page(
            "answer_files.html",
            event=event,
            summary=summary,
            labels={question.key: text_of(question.label, visitor) for question in event.form.questions},
            orders=orders[: limits.SELECTED_REGISTRATIONS_MAX],
        )

    @console_page("GET", "/events/{event}/answer-archive", "answerArchive", Scope.READ)
    async def archive(self, visitor: Visitor) -> Sendable:
        return await visitor.api.send("GET", f"/v1/events/{visitor.event_id}/answer-archive")

    @console_page("GET", "/events/{event}/answer-files/{registration}", "answerFile", Scope.READ)
    async def file(self, visitor: Visitor) -> Sendable:
        query = {name: visitor.query.get(name, "") for name in ("question", "seat")}
        path = f"/v1/registrations/{visitor.request.params['registration']}/answer-file"
        return await visitor.api.send("GET", path, query=query)
