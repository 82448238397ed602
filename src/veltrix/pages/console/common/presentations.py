"""Reads and saves the presentation of an event, or of a whole series, for the console's forms.

A presentation is content that the event's pages show and that no business rule reads, such as speaker cards
and instructions for ticket holders.
"""

from __future__ import annotations

import re
from copy import deepcopy
from typing import Any, Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.identifiers import SERIES
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.form_merging import SEEN, field_hashes, merge_patch
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.edit_conflicts import EditConflict, form_error_messages
from veltrix.pages.console.common.pages import Fields, Visitor
from veltrix.pages.console.common.text_edits import review_translations

_POINTER_AFFIXES: Final = re.compile(r"^/(sections/\d+/(cards/\d+/)?)?|/values\b.*")
"""What surrounds the field name in a JSON pointer such as `/sections/0/cards/2/text/values/en`."""


class EditedPresentation:
    """A presentation as the API's JSON. Forms change `body` in place, while `stored` stays as it was read."""

    def __init__(self, visitor: Visitor, event: EventOut, response: HttpResponse) -> None:
        self._visitor = visitor
        self._version = int(dict(response.headers)[b"etag"].strip(b'"'))
        self.event = event
        self.stored: dict[str, Any] = msgspec.json.decode(response.body)
        self.body = deepcopy(self.stored)

    @classmethod
    async def read(cls, visitor: Visitor, event: EventOut) -> EditedPresentation:
        response = await visitor.api.send("GET", presentation_path(event.id))
        assert isinstance(response, HttpResponse), "this operation does not stream"
        return cls(visitor, event, response)

    async def save(self) -> None:
        if self.body != self.stored:
            body = merge_patch({}, self.body)  # omits the removed texts and translations
            await self._visitor.api.put(presentation_path(self.event.id), body, version=self._version)

    async def review_and_save(self, fields: Fields, next_page: str) -> HttpResponse:
        """Ask about the translations of changed texts, or else save. Raises `Problem`."""
        if review := await review_translations(self._visitor, self.event, fields, self.body, self.stored):
            return review
        await self.save()
        return self._visitor.redirect(next_page, "saved")

    def dialog(
        self, template: str, current: Fields, submitted: Fields, problem: Problem | None, **values: Any
    ) -> HttpResponse:
        """Render a form whose fields are named like the end of their JSON pointers."""
        typed = problem.merge.fields if isinstance(problem, EditConflict) else submitted
        faults = {
            _POINTER_AFFIXES.sub("", pointer): message
            for pointer, message in form_error_messages(self._visitor, problem).items()
        }
        return self._visitor.page(
            template,
            problem,
            event=self.event,
            fields={SEEN: field_hashes(current), **current, **typed},
            faults=faults,
            limits=limits,
            **values,
        )


def presentation_path(owner: str) -> str:
    return f"/v1/{'series' if owner.startswith(SERIES) else 'events'}/{owner}/presentation"


def original_of(text: dict[str, Any] | None) -> str:
    """Return a translatable text in its original language, or "" if there is no text."""
    return str(text["values"][text["default"]]) if text else ""
