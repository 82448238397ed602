"""The page where organizers translate all texts of an event into one language.

Each form field is named by a hash of its original text. Identical texts are therefore translated once, and a
translation is never attached to a text that someone has changed in the meantime.
"""

from __future__ import annotations

from typing import Any, Final

from veltrix.formats.texts import language_names
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.form_merging import SEEN, VERSION, field_hashes, merge_form
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.edit_conflicts import EDIT_CONFLICT_PROBLEM, conflict_messages
from veltrix.pages.console.common.events import event_json, languages_of, patch_event, read_event
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.common.presentations import EditedPresentation
from veltrix.pages.console.common.text_edits import TextInJson, outdated_translations, texts_in, typed_text
from veltrix.pages.kit.parts import Link
from veltrix.ports.access import Scope

_TRANSLATABLE_FIELDS: Final = ("title", "description", "venue", "categories", "form", "programme", "payment")
_FIELD_PREFIX: Final = "text."


class TranslationPages(PageGroup):
    @console_page("GET", "/events/{event}/settings/translations", "translations", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        return await _page(visitor, await read_event(visitor), submitted={}, faults={})

    @console_form("/events/{event}/settings/translations", "saveTranslations", Scope.WRITE)
    async def save(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        event = await read_event(visitor)
        presentation = await EditedPresentation.read(visitor, event)
        body = _translatable(presentation)
        language = _requested_language(visitor, event, body)
        texts = _texts(body, language)
        current = _fields(texts, language)
        merged = merge_form(fields, current)
        is_outdated = any(name.startswith(_FIELD_PREFIX) and name not in current for name in fields)
        if is_outdated or not merged.is_conflict_free:
            return await _page(
                visitor, event, merged.fields, conflict_messages(visitor, merged), EDIT_CONFLICT_PROBLEM
            )
        for text in texts:
            submitted = typed_text(merged.fields[text.field])
            if submitted != current[text.field]:
                text.translate(language, submitted)
        try:
            await presentation.save()
            if patch := _patch(event, body):
                await patch_event(visitor, event, patch, fields)
        except Problem as problem:
            faults = {
                text.field: fault
                for pointer, fault in visitor.faults(problem).items()
                for text in texts
                if f"{pointer}/".startswith(f"{text.pointer}/")
            }
            return await _page(visitor, event, merged.fields, faults, problem)
        return visitor.redirect(_url(event, language), "saved")


def _patch(event: EventOut, translated: dict[str, Any]) -> dict[str, Any]:
    before = event_json(event)
    patch = {part: translated[part] for part in _TRANSLATABLE_FIELDS if translated[part] != before[part]}
    if "form" in patch:
        patch["form"]["version"] += 1
    if "venue" in patch:  # a translated venue must not trigger mails or refunds
        patch |= {"notify": False, "full_refund_until": event.full_refund_until}
    return patch


def _translatable(presentation: EditedPresentation) -> dict[str, Any]:
    """Return the parts of the event and of its presentation that have texts."""
    event = event_json(presentation.event)
    return {**{part: event[part] for part in _TRANSLATABLE_FIELDS}, **presentation.body}


def _texts(body: dict[str, Any], language: str) -> list[TextInJson]:
    """Return the event's translatable texts whose original language is not `language`."""
    return [text for text in texts_in(body) if text.language != language]


def _fields(texts: list[TextInJson], language: str) -> Fields:
    """Return the current translations by field; empty if any text sharing the field lacks one."""
    missing = {text.field for text in texts if language not in text.values}
    return {text.field: "" if text.field in missing else text.values[language] or "" for text in texts}


def _target_languages(visitor: Visitor, event: EventOut, body: dict[str, Any]) -> list[str]:
    """Return the target languages, ending with the event's default language if texts need it too."""
    default_language, *others = languages_of(visitor, event)
    return others if others and not _texts(body, default_language) else [*others, default_language]


def _requested_language(visitor: Visitor, event: EventOut, body: dict[str, Any]) -> str:
    languages = _target_languages(visitor, event, body)
    if (language := visitor.query.get("into", languages[0])) not in languages:
        raise Problem("not_found")
    return language


def _url(event: EventOut, language: str) -> str:
    return f"/console/events/{event.id}/settings/translations?into={language}"


async def _page(
    visitor: Visitor,
    event: EventOut,
    submitted: Fields,
    faults: dict[str, str],
    problem: Problem | None = None,
) -> HttpResponse:
    body = _translatable(await EditedPresentation.read(visitor, event))
    language = _requested_language(visitor, event, body)
    names = language_names()
    texts = _texts(body, language)
    current = _fields(texts, language)
    return visitor.page(
        "translations.html",
        problem,
        event=event,
        into=language,
        outdated=[] if all(current.values()) else await outdated_translations(visitor, event, language),
        targets=[
            Link(names.get(tag, tag), _url(event, tag), current=tag == language)
            for tag in _target_languages(visitor, event, body)
        ],
        originals={text.field: text for text in texts}.values(),
        state={SEEN: field_hashes(current, event.version), VERSION: event.version, "key": visitor.new_key()},
        fields=current | submitted,
        faults=faults,
    )
