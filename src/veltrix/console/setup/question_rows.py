"""Converts an event's registration questions to and from the fields of the settings form.

Each question is a numbered row of fields, such as `q2.label`. Within a row, `key` identifies an existing
question, `place` is its sort position, `gone` deletes it, and `each` asks it once per ticket (API scope
`seat`). `only_if` holds the key of another question, followed by the answers that reveal this question.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

from veltrix.console.common.forms import slugify, unique_key
from veltrix.console.common.pages import Fields
from veltrix.console.setup.event_presets import kept_translations
from veltrix.domain.events.event import QuestionKind
from veltrix.formatting.number_parsing import (
    ParseFailure,
    pad_if_ambiguous,
    parse_decimal,
    whole_number,
)

_LABEL_FIELD: Final = re.compile(r"q(\d{1,3})\.label", re.ASCII)
_KINDS_WITH_CHOICES: Final = (QuestionKind.CHOICE.value, QuestionKind.MULTIPLE.value)
_KIND_BY_LIMIT: Final = {"minimum": "number", "maximum": "number", "min_age": "date", "max_age": "date"}
"""The question kind to which each limit option applies."""
_OPTIONS: Final = ("help", "only_if", "allow_later", *_KIND_BY_LIMIT)


def fields_of(questions: list[dict[str, Any]]) -> Fields:
    """Convert the API's questions to form fields."""
    fields: Fields = {}
    for row, question in enumerate(questions):
        fields |= {
            f"q{row}.key": question["key"],
            f"q{row}.place": str(row),
            f"q{row}.label": default_text(question["label"]),
            f"q{row}.kind": question["kind"],
            f"q{row}.required": "1" if question["required"] else "",
            f"q{row}.each": "1" if question["scope"] == "seat" else "",
            **{f"q{row}.choice.{key}": default_text(text) for key, text in question["choices"].items()},
            **{f"q{row}.ticket.{key}": "1" for key in question["categories"]},
            **{
                f"q{row}.{name}": pad_if_ambiguous(f"{question[name]:.15g}")
                for name in _KIND_BY_LIMIT
                if name in question
            },
            f"q{row}.help": default_text(question.get("help")),
            f"q{row}.allow_later": "1" if question.get("allow_later") else "",
        }
        if condition := question.get("only_if"):
            fields[f"q{row}.only_if"] = " ".join((condition["question"], *condition["answers"]))
    return fields


def rows_of(fields: Fields) -> list[int]:
    """Return the row numbers in display order."""
    rows = [int(match[1]) for match in map(_LABEL_FIELD.fullmatch, fields) if match]
    return sorted(rows, key=lambda row: (_sort_position(fields, row), row))


def choices_of(fields: Fields, row: int) -> list[str]:
    """Return the keys of a question's existing choices."""
    prefix = f"q{row}.choice."
    return [name.removeprefix(prefix) for name in fields if name.startswith(prefix)]


def move_question(fields: Fields, row: int, step: int) -> Fields:
    """Return the fields with a question moved down (`step` 1) or up (`step` -1)."""
    rows = rows_of(fields)
    if row in rows:
        position = rows.index(row)
        rows.insert(max(0, position + step), rows.pop(position))
    return fields | {f"q{row}.place": str(position) for position, row in enumerate(rows)}


def parse_questions(fields: Fields, event: Mapping[str, Any]) -> tuple[dict[str, Any], dict[str, str]]:
    """Parse the questions. Return the patch (empty if unchanged) and the field names by JSON pointer."""
    existing_by_key = {entry["key"]: entry for entry in event["form"]["questions"]}
    parsed: list[dict[str, Any]] = []
    field_by_pointer: dict[str, str] = {}
    for row in rows_of(fields):
        label = fields[f"q{row}.label"].strip()
        existing = existing_by_key.get(fields.get(f"q{row}.key", ""))
        if not label or fields.get(f"q{row}.gone"):
            continue
        pointer = f"/form/questions/{len(parsed)}"
        field_by_pointer |= {pointer: f"q{row}.label", f"{pointer}/choices": f"q{row}.choices"}
        field_by_pointer |= {
            f"{pointer}/choices/{key}": f"q{row}.choice.{key}" for key in choices_of(fields, row)
        }
        field_by_pointer |= {f"{pointer}/{name}": f"q{row}.{name}" for name in _OPTIONS}
        used_keys = {*existing_by_key, *(entry["key"] for entry in parsed)}
        kind = fields.get(f"q{row}.kind", "text")
        question = (
            (existing or {"key": unique_key(slugify(label) or "question", used_keys)})
            | {
                "label": edited_text(existing and existing["label"], label, event),
                "kind": kind,
                "required": bool(fields.get(f"q{row}.required")),
                "scope": "seat" if fields.get(f"q{row}.each") else "registration",
                "choices": _parse_choices(fields, f"q{row}.choice", existing, event)
                if kind in _KINDS_WITH_CHOICES
                else {},
            }
            | _parse_options(fields, f"q{row}.", existing or {}, event)
        )
        parsed.append({name: value for name, value in question.items() if value is not None})
    if parsed == event["form"]["questions"] and [*existing_by_key] == [entry["key"] for entry in parsed]:
        return {}, field_by_pointer
    return {"form": {"version": event["form"]["version"] + 1, "questions": parsed}}, field_by_pointer


def _parse_options(
    fields: Fields, prefix: str, existing: Mapping[str, Any], event: Mapping[str, Any]
) -> dict[str, Any]:
    """Parse a question's options, with None for those that are unset or do not apply to its kind."""
    row_fields = {
        name.removeprefix(prefix): text.strip() for name, text in fields.items() if name.startswith(prefix)
    }
    parent, _, answers = row_fields.get("only_if", "").partition(" ")
    ticket_type_keys = [
        name.removeprefix("ticket.")
        for name, text in row_fields.items()
        if text and name.startswith("ticket.")
    ]
    return {
        "help": edited_text(existing.get("help"), row_fields.get("help", ""), event),
        "categories": ticket_type_keys if row_fields.get("each") else [],
        "only_if": {"question": parent, "answers": answers.split()} if parent else None,
        "blank_form": existing.get("blank_form") if row_fields.get("kind") == QuestionKind.FILE else None,
        "allow_later": True
        if row_fields.get("kind") == QuestionKind.FILE and row_fields.get("allow_later")
        else None,
        **{
            name: _parse_limit(row_fields.get(name, ""), fields.get("lang", "en"))
            if row_fields.get("kind") == kind
            else None
            for name, kind in _KIND_BY_LIMIT.items()
        },
    }


def _parse_limit(text: str, language: str) -> float | ParseFailure | None:
    if not text:
        return None
    if (number := parse_decimal(text, language)) is None:
        return ParseFailure("answer_number")
    return int(number) if number == int(number) else float(number)


def default_text(text: Mapping[str, Any] | None) -> str:
    """Return a translatable text in its default language, which is the language that the form edits."""
    return "" if text is None else str(text["values"][text["default"]])


def edited_text(before: Mapping[str, Any] | None, text: str, event: Mapping[str, Any]) -> Any:
    """Apply an edit to a translatable text, keeping custom translations.

    New texts use the event's language.
    """
    text = text.strip().replace("\r\n", "\n")
    if not text:
        return None
    default_language = event["title"]["default"] if before is None else before["default"]
    return {
        "default": default_language,
        "values": ({} if before is None else kept_translations(before, text)) | {default_language: text},
    }


def _sort_position(fields: Fields, row: int) -> int:
    position = whole_number(fields.get(f"q{row}.place", ""))
    return row if position is None else position


def _parse_choices(
    fields: Fields, name: str, question: Mapping[str, Any] | None, event: Mapping[str, Any]
) -> dict[str, Any]:
    """Parse a question's choices by key.

    Existing choices have one field each, so edits keep their keys. New choices are entered one per line.
    """
    existing = question["choices"] if question else {}
    # Choices that were removed earlier get their old key back if their text is entered again.
    former = question["former_choices"] if question else {}
    choices = {
        key: edited_text(text, fields.get(f"{name}.{key}", default_text(text)), event)
        for key, text in existing.items()
        if fields.get(f"{name}.{key}", default_text(text)).strip()
    }
    texts = {default_text(text) for text in choices.values()}
    former_keys = {default_text(text): key for key, text in former.items()}
    for line in filter(None, map(str.strip, fields.get(f"{name}s", "").splitlines())):
        if line not in texts:
            key = former_keys.get(line) or unique_key(
                slugify(line) or "choice", {*existing, *former, *choices}
            )
            choices[key] = former.get(key) or edited_text(None, line, event)
            texts.add(line)
    return choices
