"""Converts stored answers to form questions (choice keys, country codes, booleans) to translated labels, for
display and exports."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from veltrix.domain.events.event import Question, QuestionKind
from veltrix.domain.events.questions import YES_OR_NO
from veltrix.formats.encoding.encryption import Answer
from veltrix.formats.encoding.file_answers import file_name
from veltrix.formats.texts import texts
from veltrix.foundation.schemas.countries import country_names


def labels_for_answers(question: Question, language: str) -> Mapping[str, str]:
    """Return the label of each possible answer by its stored value; empty for questions without fixed
    answers."""
    if question.kind is QuestionKind.COUNTRY:
        return country_names(language)
    if question.kind in YES_OR_NO:
        labels: Mapping[str, Any] = texts(language, "console")["people"]
        return {answer: labels[answer] for answer in ("true", "false")}
    return {key: text.best(language) for key, text in question.known_choices.items()}


def format_answer(answer: Answer | None, labels: Mapping[str, str]) -> str | int | float | None:
    """Return an answer for display. Numbers stay numbers."""
    if isinstance(answer, bool):
        answer = "true" if answer else "false"
    if isinstance(answer, list):
        return ", ".join(labels.get(choice, choice) for choice in answer)
    return labels.get(answer, file_name(answer) or answer) if isinstance(answer, str) else answer
