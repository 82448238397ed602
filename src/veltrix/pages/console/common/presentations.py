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

_SECTION_OR_CARD_PREFIX: Final = re.compile(r"^/(sections/\d+/(cards/\d+/)?)?")
_TRANSLATION_SUFFIX: Final = re.compile(r"/values\b.*")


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

    async def inherited(self) -> dict[str, Any]:
        """Return the presentation of the event's series or, if there is none, the event's own."""
        if not self.event.series:
            return self.stored
        return await self._visitor.api.read(dict[str, Any], presentation_path(self.event.series))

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
        self, template: str, stored_fields: Fields, submitted: Fields, problem: Problem | None, **values: Any
    ) -> HttpResponse:
        """Render a form with the stored values, or with the user's input after a failed submission."""
        faults = {
            _field_name(pointer): message
            for pointer, message in form_error_messages(self._visitor, problem).items()
        }
        return self._visitor.page(
            template,
            problem,
            event=self.event,
            fields=_shown_fields(stored_fields, submitted, problem),
            faults=faults,
            limits=limits,
            **values,
        )


def _shown_fields(stored: Fields, submitted: Fields, problem: Problem | None) -> Fields:
    """Return the values of the form's fields, including the hidden field `SEEN`.

    `SEEN` records the stored values on which the user's edit is based, to detect edits by others.
    """
    fresh_form = {SEEN: field_hashes(stored), **stored}
    if isinstance(problem, EditConflict):
        # The merge combines both users' edits. It has no `SEEN`, so the next submission wins the conflict.
        return fresh_form | problem.merge.fields
    # A submitted form brings its own `SEEN`, so edits by others since it was opened are still detected.
    return fresh_form | submitted


def _field_name(pointer: str) -> str:
    """Return the form field for a JSON pointer: `/sections/0/cards/2/line/values/en` gives `line`."""
    return _TRANSLATION_SUFFIX.sub("", _SECTION_OR_CARD_PREFIX.sub("", pointer))


def presentation_path(owner: str) -> str:
    return f"/v1/{'series' if owner.startswith(SERIES) else 'events'}/{owner}/presentation"


def original_of(text: dict[str, Any] | None) -> str:
    """Return a translatable text in its original language, or "" if there is no text."""
    return str(text["values"][text["default"]]) if text else ""
