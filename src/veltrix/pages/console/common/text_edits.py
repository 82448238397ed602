"""Applies edits to translatable texts, and has the organizer review the translations of changed texts.

Each text has an original in its default language. If the organizer changes the original, a review page asks
to correct or confirm each translation. A translation that is neither corrected nor confirmed is removed from
the event, but stays listed on the page for translations.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from hashlib import blake2b
from typing import Any, Final, NamedTuple

from veltrix.domain import limits
from veltrix.formats.texts import language_names
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.events import event_json
from veltrix.pages.console.common.pages import Fields, Visitor

_OUTDATED_TRANSLATIONS_MAX: Final = 50  # the most that are listed for one event and language

_PREFIX: Final = "translation."


class TextInJson(NamedTuple):
    """A translatable text. `values` belongs to an event's JSON and is modified in place."""

    pointer: str
    language: str
    values: dict[str, Any]

    @property
    def original(self) -> str:
        return str(self.values[self.language])

    @property
    def field(self) -> str:
        """The name of the form field. Texts with the same original share it."""
        return f"text.{_digest(self.original)}"

    def translations(self) -> list[tuple[str, str]]:
        return [
            (language, text) for language, text in self.values.items() if text and language != self.language
        ]

    def translate(self, language: str, translation: str) -> None:
        """Set or remove a translation. Outside lists, a merge patch needs null for a removal."""
        self.values[language] = translation or None
        is_inside_list = any(segment.isdigit() for segment in self.pointer.split("/"))
        if not translation and is_inside_list:
            del self.values[language]


def texts_in(value: Any, pointer: str = "") -> Iterator[TextInJson]:
    """Yield the translatable texts in a JSON value, except for former choices and past changes."""
    if (
        isinstance(value, dict)
        and isinstance(value.get("default"), str)
        and isinstance(value.get("values"), dict)
    ):
        yield TextInJson(pointer, value["default"], value["values"])
    elif isinstance(value, dict | list) and not pointer.endswith(("/former_choices", "/changes")):
        children = value.items() if isinstance(value, dict) else enumerate(value)
        for key, child in children:
            yield from texts_in(child, f"{pointer}/{key}")


def typed_text(text: str) -> str:
    return text.strip().replace("\r\n", "\n")


def edited_text(before: Mapping[str, Any] | None, text: str, language: str) -> Any:
    """Return the text `before` with `text` as its original, or None if `text` is blank.

    `language` is the original's language if there was no text before.
    """
    if not (text := typed_text(text)):
        return None
    before = before or {"default": language, "values": {}}
    return {"default": before["default"], "values": before["values"] | {before["default"]: text}}


async def review_translations(
    visitor: Visitor, event: EventOut, fields: Fields, patch: dict[str, Any], stored: object = None
) -> HttpResponse | None:
    """Return the review page if `patch` changes originals whose translations are not reviewed yet.

    Otherwise apply the review's answers in `fields` to `patch`, and return None.

    `stored` is the JSON that has the current texts, by default the event's.
    """
    outdated = [
        (f"{_PREFIX}{text.field}.{language}", text, language)
        for text, language in _outdated(stored or event_json(event), patch)
    ]
    records, now_ms = visitor.console.outdated_translations, visitor.fmt.now_ms
    if any(name not in fields for name, _, _ in outdated):
        # Restore the corrections of an earlier review, after which the API refused the rest of the form.
        for name, text, language in outdated:
            if typed := await records.get(event.organizer, _input_id(event, text, language)):
                fields = {name: typed.value} | fields
        return visitor.page(
            "translation_review.html",
            event=event,
            fields=fields,
            sent=[
                (name, value)
                for name, value in fields.items()
                if name not in ("csrf", "lang") and not name.startswith(_PREFIX)
            ],
            outdated={name: (text, language) for name, text, language in outdated},
            language_names=language_names(),
        )
    for name, text, language in outdated:
        translation = typed_text(fields[name])
        is_corrected = bool(translation) and translation != typed_text(text.values[language])
        is_confirmed = bool(translation and fields.get(f"{name}.confirmed"))
        if is_corrected:  # keep the correction for a day, in case the API refuses the form
            record_id, expires_ms = _input_id(event, text, language), now_ms + limits.DAY_MS
            typed = await records.get(event.organizer, record_id)
            await records.put(event.organizer, record_id, typed, translation, now_ms, expires_ms=expires_ms)
        elif not is_confirmed:
            await _set_aside(visitor, event, language, text.values[language])
            translation = ""
        text.translate(language, translation)
    return None


async def outdated_translations(visitor: Visitor, event: EventOut, language: str) -> list[str]:
    """Return the translations that were removed from the event as outdated, the newest first."""
    records = await visitor.console.outdated_translations.page(
        event.organizer, _OUTDATED_TRANSLATIONS_MAX, about=_subject(event, language)
    )
    return [record.value for record in records]


async def _set_aside(visitor: Visitor, event: EventOut, language: str, translation: str) -> None:
    records, subject = visitor.console.outdated_translations, _subject(event, language)
    record_id = f"{subject}/{_digest(translation)}"
    await records.add(records.new(event.organizer, record_id, translation, visitor.fmt.now_ms, about=subject))


def _input_id(event: EventOut, text: TextInJson, language: str) -> str:
    """Return the id of the record that keeps a corrected translation until the form is saved."""
    return f"{event.id}/{event.version}/{language}/{text.field}"


def _subject(event: EventOut, language: str) -> str:
    return f"{event.series or event.id}/{language}"


def _digest(text: str) -> str:
    return blake2b(text.encode(), digest_size=8).hexdigest()


def _outdated(current: object, patch: dict[str, Any]) -> Iterator[tuple[TextInJson, str]]:
    """Yield each text and language where `patch` keeps a stored translation but changes its original."""
    # The stored originals, by the language and the text of their translation.
    originals: dict[tuple[str, str], set[str]] = {}
    for stored in texts_in(current):
        for language, translation in stored.translations():
            originals.setdefault((language, translation), set()).add(typed_text(stored.original))
    for text in texts_in(patch):
        for language, translation in text.translations():
            stored_originals = originals.get((language, translation))
            if stored_originals and typed_text(text.original) not in stored_originals:
                yield text, language
