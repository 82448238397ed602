"""An event's registration form and its questions."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from enum import StrEnum
from typing import Final

from msgspec import Struct, field

from veltrix.domain import limits
from veltrix.domain.events.settings import AddedLater
from veltrix.domain.events.text import Text
from veltrix.domain.values import replace


class QuestionKind(StrEnum):
    """The type of an answer. `boolean`: a checkbox, which must be ticked if it is required. `yes_no`: either
    answer counts. `consent`: rules that somebody accepts; unless it is required, it is revocable.
    `permission`: a revocable opt-in, such as for photos; it is never required. `file`: a PDF or a photo."""

    TEXT = "text"
    CHOICE = "choice"
    BOOLEAN = "boolean"
    LONG_TEXT = "long_text"
    MULTIPLE = "multiple"
    NUMBER = "number"
    DATE = "date"
    COUNTRY = "country"
    EMAIL = "email"
    PHONE = "phone"
    CONSENT = "consent"
    PERMISSION = "permission"
    YES_NO = "yes_no"
    FILE = "file"


CHECKBOXES: Final = (QuestionKind.BOOLEAN, QuestionKind.CONSENT, QuestionKind.PERMISSION)
YES_OR_NO: Final = (*CHECKBOXES, QuestionKind.YES_NO)


class QuestionScope(StrEnum):
    """Whether a question is asked once for each registration, or for every seat."""

    REGISTRATION = "registration"
    TICKET = "seat"


class Condition(Struct, frozen=True):
    """A condition for asking a question: an earlier `question` of the same scope has one of `answers`.

    An answer is the key of a choice, "true" or "false".
    """

    question: str
    answers: tuple[str, ...]

    def is_met_by(self, answer: object) -> bool:
        if isinstance(answer, bool):
            answer = str(answer).lower()
        choices = answer if isinstance(answer, list) else [answer]
        return any(choice in self.answers for choice in choices)


class Question(Struct, frozen=True):
    """A question of the registration form.

    `minimum` and `maximum` limit a number. `min_age` and `max_age` limit a date of birth, in completed years
    on the event's first day.
    """

    key: str
    label: Text
    kind: QuestionKind = QuestionKind.TEXT
    scope: QuestionScope = QuestionScope.REGISTRATION
    required: bool = False
    choices: Mapping[str, Text] = field(default_factory=dict)
    """The label of each choice, by its stable key."""
    asked_with: AddedLater[tuple[str, ...]] = ()
    """The keys of the ticket types for which the question is asked; empty for all."""
    former: AddedLater[Mapping[str, Text] | None] = None
    """Choices that are no longer offered, kept so that existing answers can be displayed."""
    help: AddedLater[Text | None] = None
    only_if: AddedLater[Condition | None] = None
    minimum: AddedLater[float | None] = None
    maximum: AddedLater[float | None] = None
    min_age: AddedLater[int | None] = None
    max_age: AddedLater[int | None] = None
    allow_later: AddedLater[bool] = False
    """Whether a required file may be uploaded after ordering."""
    blank_form: AddedLater[str | None] = None
    """The URL path of a PDF for people to fill in."""

    def wording(self, language: str) -> str:
        """The label and help that a reader of this language sees. A consent is given to these words."""
        texts = (self.label, self.help) if self.help else (self.label,)
        return "\n".join(text.best(language) for text in texts)

    @property
    def wordings(self) -> set[str]:
        """The wording in each of the question's languages."""
        languages = [*self.label.values, *(self.help.values if self.help else ())]
        return {self.wording(language) for language in languages}

    @property
    def is_permission(self) -> bool:
        """Whether a tick is a voluntary consent, which can be withdrawn at any time."""
        return self.kind in (QuestionKind.PERMISSION, QuestionKind.CONSENT) and not self.required

    @property
    def is_for_children(self) -> bool:
        """Whether the age limit implies a minor, who is unlikely to be the buyer."""
        return self.max_age is not None and self.max_age < limits.ADULT_MIN_AGE

    @property
    def fixed_answers(self) -> tuple[str, ...]:
        """The answers that another question can depend on."""
        return ("true", "false") if self.kind in YES_OR_NO else tuple(self.choices)

    @property
    def known_choices(self) -> Mapping[str, Text]:
        """All choices that somebody may have made."""
        return {**self.choices, **(self.former or {})}


class Form(Struct, frozen=True):
    """The questions with their version. Answers to versions from `min_version` on are still accepted."""

    version: int = 1
    min_version: int = 1
    questions: tuple[Question, ...] = ()

    @property
    def file_keys(self) -> list[str]:
        return [question.key for question in self.questions if question.kind is QuestionKind.FILE]

    @property
    def permissions(self) -> list[Question]:
        return [question for question in self.questions if question.is_permission]

    @property
    def donor_keys(self) -> set[str]:
        """The keys of the questions for somebody who only donates: the consents and permissions."""
        keys = set[str]()
        for question in self.questions:
            # A plain checkbox counts as a consent only if it must be ticked.
            is_consent = (
                question.required if question.kind is QuestionKind.BOOLEAN else question.kind in CHECKBOXES
            )
            if is_consent and (not question.only_if or question.only_if.question in keys):
                keys.add(question.key)
        return keys

    def for_donors(self) -> Form:
        """Return a copy that still accepts all answers, but requires only those that donors are asked for."""
        keys = self.donor_keys
        questions = (
            question if question.key in keys else replace(question, required=False)
            for question in self.questions
        )
        return replace(self, questions=tuple(questions))

    def with_deferrable_files(self) -> Form:
        """Return a copy in which all files can be uploaded later, for organizers and recipients of a
        transfer.
        """
        questions = (
            replace(question, allow_later=True) if question.kind is QuestionKind.FILE else question
            for question in self.questions
        )
        return replace(self, questions=tuple(questions))

    def with_former_choices(self, chosen_keys: Collection[str] | None = None) -> Form:
        """Return a copy that offers former choices again, limited to `chosen_keys` if given."""
        if not any(question.former for question in self.questions):
            return self
        questions = list(self.questions)
        for index, question in enumerate(questions):
            if question.former:
                choices = {
                    key: text
                    for key, text in question.known_choices.items()
                    if key in question.choices or chosen_keys is None or key in chosen_keys
                }
                questions[index] = replace(question, choices=choices)
        return replace(self, questions=tuple(questions))


def skipped_questions(questions: Iterable[Question], answers: Mapping[str, object]) -> set[str]:
    """The keys of the questions that are not asked, because of the answers to earlier ones."""
    skipped: set[str] = set()
    for question in questions:
        condition = question.only_if
        if condition and (
            condition.question in skipped or not condition.is_met_by(answers.get(condition.question))
        ):
            skipped.add(question.key)
    return skipped


def is_asked(question: Question, ticket_types: Collection[str]) -> bool:
    """Whether the question applies to a ticket with these type and add-on keys. A donation has none."""
    return any(not question.asked_with or key in question.asked_with for key in ticket_types)
