"""The dialog that attaches a blank form to a file-upload question, for attendees to download and fill in."""

from __future__ import annotations

from veltrix.domain import limits
from veltrix.features.answer_files.blank_forms import BlankForm
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.events import event_json, read_event
from veltrix.pages.console.common.pages import PageGroup, Visitor, console_page
from veltrix.pages.console.common.uploads import post_file, read_upload
from veltrix.ports.access import Scope


class BlankFormPages(PageGroup):
    @console_page("GET", "/events/{event}/settings/blank-form", "blankForm", Scope.WRITE)
    async def dialog(self, visitor: Visitor) -> HttpResponse:
        return _dialog(visitor, await read_event(visitor))

    @console_page("POST", "/events/{event}/settings/blank-form", "saveBlankForm", Scope.WRITE)
    async def save(self, visitor: Visitor) -> HttpResponse:
        event = await read_event(visitor)
        form = event_json(event)["form"]
        question = form["questions"][_index(visitor, event)]
        form["version"] += 1
        try:
            upload = await read_upload(visitor, limits.BLANK_FORM_MAX_BYTES)
            question["blank_form"] = None
            if "remove" not in upload.fields:
                stored = await post_file(visitor, BlankForm, "/v1/blank-forms", upload, {"name": upload.name})
                question["blank_form"] = stored.blank_form
            await visitor.api.patch(
                f"/v1/events/{event.id}",
                {"form": form},
                key=upload.fields.get("key", ""),
                version=event.version,
            )
        except Problem as problem:
            return _dialog(visitor, event, problem)
        return visitor.redirect(f"/console/events/{event.id}/settings/questions", "saved")


def _index(visitor: Visitor, event: EventOut) -> int:
    """Return the position of the question whose key is in the `row` parameter. Raises `Problem`."""
    for index, question in enumerate(event.form.questions):
        if question.key == visitor.query.get("row"):
            return index
    raise Problem("not_found")


def _dialog(visitor: Visitor, event: EventOut, problem: Problem | None = None) -> HttpResponse:
    question = event.form.questions[_index(visitor, event)]
    faults = {"file": " ".join(visitor.faults(problem).values())} if problem and problem.errors else {}
    return visitor.page("blank_form.html", problem, event=event, question=question, faults=faults)
