"""Converts the questions that an event asks at checkout between the API's JSON and the organizer's form.

The form is flat, so each question is a numbered row of fields. A third question "Diet" has the fields
`q2.key=diet`, `q2.label=Diet`, `q2.kind=choice` and `q2.choice.vegan=Vegan`. Answers refer to the keys of
questions and choices, so the keys stay the same when the texts are edited. A new question has no key yet.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

import msgspec

from veltrix.domain.events.event import QuestionKind
from veltrix.formats.formatting.number_parsing import (
    ParseFailure,
    pad_if_ambiguous,
    parse_decimal,
    whole_number,
)
from veltrix.foundation.schemas.events import EventOut
from veltrix.pages.console.common.forms import slugify, unique_key
from veltrix.pages.console.common.pages import Fields
from veltrix.pages.console.common.text_edits import edited_text
from veltrix.pages.console.common.ticket_types import step_groups

_LABEL_FIELD: Final = re.compile(r"q(\d{1,3})\.label", re.ASCII)
_KINDS_WITH_CHOICES: Final = (QuestionKind.CHOICE.value, QuestionKind.MULTIPLE.value)
_KIND_BY_LIMIT: Final = {"minimum": "number", "maximum": "number", "min_age": "date", "max_age": "date"}
"""The question kind to which each limit option applies."""
_OPTIONS: Final = ("help", "only_if", "allow_later", *_KIND_BY_LIMIT)


def fields_of(event: Mapping[str, Any]) -> Fields:
    """Convert the API's questions to form fields."""
    fields: Fields = {}
    for row, question in enumerate(event["form"]["questions"]):
        fields |= {
            f"q{row}.key": question["key"],
            # The sort position. Moving a question changes this field, but not the row number.
            f"q{row}.place": str(row),
            f"q{row}.label": default_text(question["label"]),
            f"q{row}.kind": question["kind"],
            f"q{row}.required": "1" if question["required"] else "",
            # Whether to ask once per ticket ("seat") instead of once per order.
            f"q{row}.each": "1" if question["scope"] == "seat" else "",
            **{f"q{row}.choice.{key}": default_text(text) for key, text in question["choices"].items()},
            # The ticket types for which the question is asked.
            **{f"q{row}.ticket.{keys}": "1" for keys in _checked_types(event, question["categories"])},
            **{
                f"q{row}.{name}": pad_if_ambiguous(f"{question[name]:.15g}")
                for name in _KIND_BY_LIMIT
                if name in question
            },
            f"q{row}.help": default_text(question.get("help")),
            # Whether a requested file may be uploaded after checkout.
            f"q{row}.allow_later": "1" if question.get("allow_later") else "",
        }
        # "diet vegan halal" shows this question only if "diet" was answered with one of these two choices.
        if condition := question.get("only_if"):
            fields[f"q{row}.only_if"] = " ".join((condition["question"], *condition["answers"]))
    return fields


def _checked_types(event: Mapping[str, Any], chosen: list[str]) -> list[str]:
    """Return a checkbox name for each chosen ticket type: the keys of its price steps, joined by commas."""
    groups = step_groups(msgspec.convert(event, EventOut), chosen) if chosen else []
    return [",".join(keys) for keys in groups if keys[0] in chosen]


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
    existing_by_key = {other["key"]: other for other in event["form"]["questions"]}
    parsed: list[dict[str, Any]] = []
    field_by_pointer: dict[str, str] = {}
    for row in rows_of(fields):
        label = fields[f"q{row}.label"].strip()
        existing = existing_by_key.get(fields.get(f"q{row}.key", ""))
        # Leaving a question out deletes it. The field `gone` requests that explicitly.
        if not label or fields.get(f"q{row}.gone"):
            continue
        # Note which field shows each of the API's validation errors.
        pointer = f"/form/questions/{len(parsed)}"
        field_by_pointer |= {pointer: f"q{row}.label", f"{pointer}/choices": f"q{row}.choices"}
        field_by_pointer |= {
            f"{pointer}/choices/{key}": f"q{row}.choice.{key}" for key in choices_of(fields, row)
        }
        field_by_pointer |= {f"{pointer}/{name}": f"q{row}.{name}" for name in _OPTIONS}
        used_keys = {*existing_by_key, *(other["key"] for other in parsed)}
        kind = fields.get(f"q{row}.kind", "text")
        question = dict(existing or {"key": unique_key(slugify(label) or "question", used_keys)})
        question |= {
            "label": edited_text(existing and existing["label"], label, event["title"]["default"]),
            "kind": kind,
            "required": bool(fields.get(f"q{row}.required")),
            "scope": "seat" if fields.get(f"q{row}.each") else "registration",
            "choices": {},
        }
        if kind in _KINDS_WITH_CHOICES:
            question["choices"] = _parse_choices(fields, f"q{row}.choice", existing, event)
        question |= _parse_options(fields, f"q{row}.", existing or {}, event)
        parsed.append({name: value for name, value in question.items() if value is not None})
    # The form's version rises only if the questions or their order have changed.
    if parsed == event["form"]["questions"] and [*existing_by_key] == [other["key"] for other in parsed]:
        return {}, field_by_pointer
    return {"form": {"version": event["form"]["version"] + 1, "questions": parsed}}, field_by_pointer


def _parse_options(
    fields: Fields, prefix: str, existing: Mapping[str, Any], event: Mapping[str, Any]
) -> dict[str, Any]:
    """Parse a question's options, with None for those that are unset or do not apply to its kind."""
    row_fields = {
        name.removeprefix(prefix): text.strip() for name, text in fields.items() if name.startswith(prefix)
    }
    condition_question, _, condition_answers = row_fields.get("only_if", "").partition(" ")
    ticket_type_keys = [
        key
        for name, text in row_fields.items()
        if text and name.startswith("ticket.")
        for key in name.removeprefix("ticket.").split(",")
    ]
    kind = row_fields.get("kind")
    is_file = kind == QuestionKind.FILE
    condition = {"question": condition_question, "answers": condition_answers.split()}
    options: dict[str, Any] = {
        "help": edited_text(existing.get("help"), row_fields.get("help", ""), event["title"]["default"]),
        "categories": [*dict.fromkeys(ticket_type_keys)] if row_fields.get("each") else [],
        "only_if": condition if condition_question else None,
        # The document that attendees download to fill in. It is not edited here.
        "blank_form": existing.get("blank_form") if is_file else None,
        "allow_later": True if is_file and row_fields.get("allow_later") else None,
    }
    language = fields.get("lang", "en")
    for name, limited_kind in _KIND_BY_LIMIT.items():
        options[name] = _parse_limit(row_fields.get(name, ""), language) if kind == limited_kind else None
    return options


def _parse_limit(text: str, language: str) -> float | ParseFailure | None:
    if not text:
        return None
    if (number := parse_decimal(text, language)) is None:
        return ParseFailure("answer_number")
    return int(number) if number == int(number) else float(number)


def default_text(text: Mapping[str, Any] | None) -> str:
    """Return a translatable text in its default language, which is the language that the form edits."""
    return "" if text is None else str(text["values"][text["default"]])


def _sort_position(fields: Fields, row: int) -> int:
    position = whole_number(fields.get(f"q{row}.place", ""))
    return row if position is None else position


def _parse_choices(
    fields: Fields, prefix: str, question: Mapping[str, Any] | None, event: Mapping[str, Any]
) -> dict[str, Any]:
    """Parse a question's choices by key.

    Each existing choice has a field such as `q2.choice.vegan`, and clearing it removes the choice. New
    choices are entered in `q2.choices`, one per line.
    """
    existing = question["choices"] if question else {}
    # Choices that were removed earlier get their old key back if their text is entered again.
    removed = question["former_choices"] if question else {}
    choices = {
        key: edited_text(text, fields.get(f"{prefix}.{key}", default_text(text)), event["title"]["default"])
        for key, text in existing.items()
        if fields.get(f"{prefix}.{key}", default_text(text)).strip()
    }
    texts = {default_text(text) for text in choices.values()}
    removed_key_by_text = {default_text(text): key for key, text in removed.items()}
    for line in filter(None, map(str.strip, fields.get(f"{prefix}s", "").splitlines())):
        if line not in texts:
            key = removed_key_by_text.get(line) or unique_key(
                slugify(line) or "choice", {*existing, *removed, *choices}
            )
            choices[key] = removed.get(key) or edited_text(None, line, event["title"]["default"])
            texts.add(line)
    return choices
