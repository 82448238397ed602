"""The page and dialogs for an event's sections of cards: its speakers, hosts and sponsors.

A card shows one person or sponsor on the event's page. The form fields `section` and `card` contain the keys
of the edited section and card. The form for a new entry already contains its key, so submitting the form
twice adds only one entry.
"""

from __future__ import annotations

from typing import Any

from veltrix.domain import limits
from veltrix.foundation.records.brandings import image_path
from veltrix.foundation.web.multipart import is_multipart
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.edit_conflicts import merge_edits
from veltrix.pages.console.common.events import read_event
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
from veltrix.pages.console.common.uploads import attach_errors_to_field, read_upload, upload_image
from veltrix.ports.access import Scope

_Entry = dict[str, Any]


class CardPages(PageGroup):
    @console_page("GET", "/events/{event}/settings/cards", "cardSections", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        edited = await _read(visitor)
        sections, inherited = edited.stored["sections"], (await edited.inherited())["sections"]
        return visitor.page(
            "card_sections.html",
            event=edited.event,
            sections=sections,
            inherited={section["key"]: section for section in inherited},
            removed=[section for section in inherited if not _find(sections, section["key"])],
            images=image_path(edited.event.organizer, ""),
            limits=limits,
        )

    @console_form("/events/{event}/settings/cards", "arrangeCards", Scope.WRITE)
    async def arrange(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Remove a card or a section, move it up, or give a date's section the value of its series."""
        edited = await _read(visitor)
        entries = edited.body["sections"]
        entry = _find(entries, fields.get("section"))
        if "card" in fields:
            entries = entry.get("cards", [])
            entry = _find(entries, fields["card"])
        if fields.get("action") == "inherit":
            _inherit(edited.body["sections"], (await edited.inherited())["sections"], fields.get("section"))
        elif entry:
            index = entries.index(entry)
            del entries[index]
            if fields.get("action") != "remove":
                entries.insert(max(index - 1, 0), entry)
        await edited.save()
        return visitor.redirect(_list_page(visitor), "saved")

    @console_page("GET", "/events/{event}/settings/section", "cardSection", Scope.WRITE)
    async def section(self, visitor: Visitor) -> HttpResponse:
        return _section_dialog(await _read(visitor), _keys(visitor, "section"))

    @console_form("/events/{event}/settings/section", "saveCardSection", Scope.WRITE)
    async def save_section(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        edited = await _read(visitor)
        with on_problem(_section_dialog, edited, fields):
            section = _find_or_add(edited.body["sections"], fields.get("section"))
            merged = merge_edits(fields, _section_fields(section))
            title = edited_text(section.get("title"), merged["title"], edited.event.title.default)
            section |= {"title": title or "", "logos": bool(merged["logos"])}
            return await edited.review_and_save(fields, _list_page(visitor))

    @console_page("GET", "/events/{event}/settings/card", "sectionCard", Scope.WRITE)
    async def card(self, visitor: Visitor) -> HttpResponse:
        return _card_dialog(visitor, await _read(visitor), _keys(visitor, "section", "card"))

    @console_page("POST", "/events/{event}/settings/card", "saveSectionCard", Scope.WRITE)
    async def save_card(self, visitor: Visitor) -> HttpResponse:
        """Add or change a card."""
        edited = await _read(visitor)
        fields = _keys(visitor, "section", "card")
        with on_problem(_card_dialog, visitor, edited, fields):
            await _read_card_form(visitor, fields)
            section = _find(edited.body["sections"], fields["section"])
            if not section:
                raise Problem("not_found")
            card = _find_or_add(section["cards"], fields["card"])
            merged = merge_edits(fields, _card_fields(card))
            card |= {name: merged[name].strip() for name in ("name", "url", "picture")}
            card["line"] = edited_text(card.get("line"), merged["line"], edited.event.title.default)
            return await edited.review_and_save(fields, _list_page(visitor))


async def _read(visitor: Visitor) -> EditedPresentation:
    return await EditedPresentation.read(visitor, await read_event(visitor))


async def _read_card_form(visitor: Visitor, fields: Fields) -> None:
    """Add the submitted fields to `fields`.

    A picture is stored at once, so that it need not be uploaded again if another field is invalid.
    """
    if not is_multipart(visitor.request):  # the review of translations sends no file
        fields |= await visitor.form()
        return
    try:
        upload = await read_upload(visitor, limits.IMAGE_MAX_BYTES)
        fields |= upload.fields
        # A card's picture is stored as an image of the kind "logo".
        if upload.content:
            fields |= {"picture": await upload_image(visitor, upload.content, "logo"), "remove": ""}
        elif fields.get("remove"):
            fields["picture"] = ""
    except Problem as problem:
        raise attach_errors_to_field(problem, "file") from None


def _keys(visitor: Visitor, *names: str) -> Fields:
    """Read the named entry keys from the query string, and generate a new key for each missing one."""
    return {name: visitor.query.get(name) or visitor.new_key() for name in names}


def _find(entries: list[_Entry], key: str | None) -> _Entry:
    return next((entry for entry in entries if entry["key"] == key), {})


def _find_or_add(entries: list[_Entry], key: str | None) -> _Entry:
    if not _find(entries, key):
        entries.append({"key": key})
    return _find(entries, key)


def _inherit(sections: list[_Entry], inherited: list[_Entry], key: str | None) -> None:
    """Replace a section with that of the series. A removed one returns after its predecessors there."""
    if not (section := _find(inherited, key)):
        return
    if own := _find(sections, key):
        own.update(section)
        return
    earlier_keys = {earlier["key"] for earlier in inherited[: inherited.index(section)]}
    positions = (position for position, own in enumerate(sections, 1) if own["key"] in earlier_keys)
    sections.insert(max(positions, default=0), section)


def _list_page(visitor: Visitor) -> str:
    return f"/console/events/{visitor.event_id}/settings/cards"


def _section_fields(section: _Entry) -> Fields:
    return {"title": original_of(section.get("title")), "logos": "1" if section.get("logos") else ""}


def _card_fields(card: _Entry) -> Fields:
    fields = {name: card.get(name, "") for name in ("name", "url", "picture")}
    return fields | {"line": original_of(card.get("line"))}


def _section_dialog(
    edited: EditedPresentation, fields: Fields, problem: Problem | None = None
) -> HttpResponse:
    section = _find(edited.stored["sections"], fields.get("section"))
    return edited.dialog("card_section.html", _section_fields(section), fields, problem)


def _card_dialog(
    visitor: Visitor, edited: EditedPresentation, fields: Fields, problem: Problem | None = None
) -> HttpResponse:
    section = _find(edited.stored["sections"], fields["section"])
    if not (section or problem):
        return visitor.redirect(_list_page(visitor))
    card = _find(section.get("cards", []), fields["card"])
    return edited.dialog("section_card.html", _card_fields(card), fields, problem, section=section)
