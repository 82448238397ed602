"""Builds the view models of a registration form's custom questions, in the visitor's language."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import NamedTuple

from jinja2.utils import urlize
from markupsafe import Markup

from veltrix.domain.events.questions import YES_OR_NO, Condition, Form, Question, QuestionKind, QuestionScope
from veltrix.formats.texts import texts


class QuestionView(NamedTuple):
    """A question ready for rendering.

    `hint` has the help text and limits. `condition_text` explains `only_if` to visitors without JavaScript,
    who see all questions.
    """

    key: str
    label: str
    kind: str
    required: bool
    choices: list[tuple[str, str]]
    asked_with: tuple[str, ...]
    """The keys of the ticket types to which the question applies; empty for all types."""
    hint: Markup
    only_if: Condition | None
    condition_text: str
    allow_later: bool
    is_for_children: bool
    variant: str = ""
    """The suffix of the field's name, if the dates of a booking word the question differently."""

    def is_asked(self, chosen: Collection[str]) -> bool:
        """Whether the question applies to a ticket and add-ons of these types."""
        return not self.asked_with or any(key in chosen for key in self.asked_with)


def question_views(form: Form, scope: QuestionScope, language: str) -> list[QuestionView]:
    return [
        QuestionView(
            question.key,
            question.label.best(language),
            question.kind.value,
            question.required,
            _choices(question, language),
            question.asked_with,
            Markup("<br>").join(_hints(question, language)),
            question.only_if,
            _condition_text(form, question.only_if, language) if question.only_if else "",
            question.allow_later,
            question.is_for_children,
        )
        for question in form.questions
        if question.scope is scope
    ]


def _choices(question: Question, language: str) -> list[tuple[str, str]]:
    if question.kind in YES_OR_NO:
        return [(key, texts(language, "pages")["question"][key]) for key in question.fixed_answers]
    return [(key, label.best(language)) for key, label in question.choices.items()]


def _hints(question: Question, language: str) -> Iterator[str]:
    words = texts(language, "pages")["question"]
    if question.help is not None:
        yield Markup(urlize(question.help.best(language), rel="noopener", target="_blank"))  # noqa: S704 - escaped
    if question.blank_form:
        yield Markup('<a href="{}" target="_blank">{}</a>').format(question.blank_form, words["blank_form"])
    for name, minimum, maximum in (
        ("number", question.minimum, question.maximum),
        ("age", question.min_age, question.max_age),
    ):
        bounds = {
            key: f"{bound:.15g}"
            for key, bound in (("least", minimum), ("most", maximum))
            if bound is not None
        }
        if bounds:
            text_key = "_".join((name, *bounds))  # such as "age_least" or "number_least_most"
            yield words[text_key].format_map(bounds)
    if question.is_permission:
        yield texts(language, "pages")["permission_hint"]
    if question.kind is QuestionKind.FILE:
        yield words["file_later" if question.allow_later else "file"]


def _condition_text(form: Form, condition: Condition, language: str) -> str:
    parent = next(question for question in form.questions if question.key == condition.question)
    answers = " / ".join(label for key, label in _choices(parent, language) if key in condition.answers)
    return str(
        texts(language, "pages")["question"]["only_if"].format(
            question=parent.label.best(language), answers=answers
        )
    )
