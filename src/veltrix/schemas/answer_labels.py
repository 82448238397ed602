"""Answers as people read them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from veltrix.domain.event import Question, QuestionKind
from veltrix.encoding.encryption import Answer
from veltrix.schemas.countries import country_names
from veltrix.schemas.registration_requests import YES_OR_NO
from veltrix.texts import texts


def answer_words(question: Question, language: str) -> Mapping[str, str]:
    """The possible answers to a question by what is stored for them, if there is a list of them."""
    if question.kind is QuestionKind.COUNTRY:
        return country_names(language)
    if question.kind in YES_OR_NO:
        words: Mapping[str, Any] = texts(language, "console")["people"]
        return {answer: words[answer] for answer in ("true", "false")}
    return {key: text.best(language) for key, text in question.known_choices.items()}


def in_words(answer: Answer | None, words: Mapping[str, str]) -> str | int | float | None:
    """An answer as it is read. Numbers stay numbers."""
    if isinstance(answer, bool):
        answer = "true" if answer else "false"
    if isinstance(answer, list):
        return ", ".join(words.get(each, each) for each in answer)
    return words.get(answer, answer) if isinstance(answer, str) else answer
