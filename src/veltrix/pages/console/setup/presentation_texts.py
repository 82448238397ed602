"""The dialog that edits one text of an event's presentation, such as the instructions for attendees.

The dialog for the instructions also has fields for each ticket type: additional instructions and, for a
hybrid event, a checkbox `join/<key>` that gives the type's holders the link for joining online.
"""

from __future__ import annotations

from typing import Any, Final

from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.edit_conflicts import merge_edits
from veltrix.pages.console.common.events import is_hybrid, read_event
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.common.presentations import EditedPresentation, original_of
from veltrix.pages.console.common.text_edits import edited_text
from veltrix.pages.console.common.ticket_types import ticket_types
from veltrix.ports.access import Scope
from veltrix.ports.presentation import TEXT_FIELDS

_TYPE_INSTRUCTIONS: Final = "category_instructions"


class PresentationTextPages(PageGroup):
    @console_page("GET", "/events/{event}/settings/texts/{part}", "presentationText", Scope.WRITE)
    async def dialog(self, visitor: Visitor) -> HttpResponse:
        return (await _read_form(visitor)).render({})

    @console_form("/events/{event}/settings/texts/{part}", "savePresentationText", Scope.WRITE)
    async def save(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        form = await _read_form(visitor)
        settings_page = f"/console/events/{visitor.event_id}/settings"
        with on_problem(form.render, fields):
            if fields.get("action") == "inherit":
                form.edited.body |= form.inherited
                await form.edited.save()
                return visitor.redirect(settings_page, "saved")
            form.apply(fields)
            return await form.edited.review_and_save(fields, settings_page)


class _TextForm:
    """The dialog's form for the presentation text `name`: its current values, and how edits are applied."""

    def __init__(self, edited: EditedPresentation, name: str, inherited: dict[str, Any]) -> None:
        self.edited = edited
        parts = (name, _TYPE_INSTRUCTIONS) if name == "instructions" else (name,)
        self.inherited = {part: inherited[part] for part in parts if inherited[part] != edited.stored[part]}
        """The series' texts in which this date differs."""
        self._name = name
        stepped_types = ticket_types(edited.event) if name == "instructions" else []
        # A ticket type's settings are stored on its last price step.
        self._types = [stepped.last for stepped in stepped_types if not stepped.last.is_donation]
        self._keys = [ticket_type.key for ticket_type in self._types]
        self._current = {name: original_of(edited.stored[name])} | self._fields_of_types()

    def _fields_of_types(self) -> Fields:
        """Return the fields of each ticket type. A sole ticket type has them only if they are in use."""
        texts = self.edited.stored[_TYPE_INSTRUCTIONS]
        # The keys of the types whose holders get the link for joining: None means all, and [] means nobody.
        link_types = self.edited.stored["join_categories"]
        has_several_types = len(self._keys) > 1
        fields = {
            f"{_TYPE_INSTRUCTIONS}/{key}": original_of(texts.get(key))
            for key in self._keys
            if has_several_types or key in texts
        }
        if is_hybrid(self.edited.event) and (has_several_types or link_types == []):
            # Everybody gets the link if it is not restricted, or if none of the listed types exists.
            is_for_all = link_types is None or (link_types and set(link_types).isdisjoint(self._keys))
            fields |= {f"join/{key}": "1" if is_for_all or key in link_types else "" for key in self._keys}
        return fields

    def render(self, submitted: Fields, problem: Problem | None = None) -> HttpResponse:
        return self.edited.dialog(
            "presentation_text.html",
            self._current,
            submitted,
            problem,
            name=self._name,
            types=self._types,
            is_edited=bool(self.inherited),
        )

    def apply(self, submitted: Fields) -> None:
        """Apply the changed fields to the presentation. Raises `EditConflict`."""
        body, language = self.edited.body, self.edited.event.title.default
        merged = merge_edits(submitted, self._current)
        for field, current_text in self._current.items():
            if merged[field] == current_text:
                continue
            group, _, name = field.rpartition("/")
            if group == "join":
                chosen = [key for key in self._keys if merged[f"join/{key}"]]
                body["join_categories"] = None if chosen == self._keys else chosen
            else:
                texts = body[group] if group else body
                texts[name] = edited_text(texts.get(name), merged[field], language)


async def _read_form(visitor: Visitor) -> _TextForm:
    if (name := visitor.request.params["part"]) not in TEXT_FIELDS:
        raise Problem("not_found")
    edited = await EditedPresentation.read(visitor, await read_event(visitor))
    return _TextForm(edited, name, await edited.inherited())
