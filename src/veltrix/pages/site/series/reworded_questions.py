"""Asks each wording of a question that the dates of a booking word differently.

Suppose that the question `sponsor` names Acme in February and Gamma in March. The form then has two fields,
such as `q.sponsor~3f9a1c07` and `q.sponsor~b2e4d816`, whose suffix (the "variant") is a hash of the wording.
A date gets only the answer to its own variant, and so none to a wording that the form did not show.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from hashlib import blake2b
from typing import Final

from markupsafe import Markup

from veltrix.domain.values import replace
from veltrix.pages.site.common.question_view import QuestionView

_ANSWER_FIELD: Final = re.compile(
    r"(?P<question>(s[0-9]+\.)?q\.(?P<key>[^.~]+))(?P<variant>~\w+)?(?P<choice>.*)"
)


def variants_of(questions: Iterable[QuestionView]) -> dict[str, str]:
    """Return the variant of each question, by key. It includes that of the question on which it depends."""
    variants = dict[str, str]()
    for question in questions:
        parent = variants[question.only_if.question] if question.only_if else ""
        wording = "\n".join((question.kind, question.label, question.hint, parent))
        variants[question.key] = "~" + blake2b(wording.encode(), digest_size=4).hexdigest()
    return variants


def reworded_keys(forms: Iterable[Sequence[QuestionView]]) -> set[str]:
    """Return the keys of the questions that have more than one wording in these forms."""
    first_variants = dict[str, str]()
    reworded = set[str]()
    for questions in forms:
        for key, variant in variants_of(questions).items():
            if first_variants.setdefault(key, variant) != variant:
                reworded.add(key)
    return reworded


def distinct_questions(
    dates: Sequence[tuple[str, Sequence[QuestionView]]], reworded: Collection[str]
) -> list[QuestionView]:
    """Merge the questions of several dates, each of which is given with its formatted start.

    A wording that at most half of the dates use names these dates in its hint.
    """
    distinct = dict[tuple[str, str], QuestionView]()
    starts = defaultdict[tuple[str, str], list[str]](list)
    for start, questions in dates:
        variants = {key: variant for key, variant in variants_of(questions).items() if key in reworded}
        for question in questions:
            variant = variants.get(question.key, "")
            condition = question.only_if
            if condition:
                condition = replace(
                    condition, question=condition.question + variants.get(condition.question, "")
                )
            distinct[question.key, variant] = question._replace(variant=variant, only_if=condition)
            starts[question.key, variant].append(start)
    merged = []
    for identity, question in distinct.items():
        hints = [question.hint] if question.hint else []
        if question.variant and len(starts[identity]) <= len(dates) / 2:
            hints.insert(0, Markup(" · ").join(starts[identity]))
        merged.append(question._replace(hint=Markup("<br>").join(hints)))
    return merged


def answers_without_variant(values: Iterable[str], reworded: Collection[str]) -> set[str]:
    """Return the fields that were shown before their question was reworded for some of the dates."""
    fields = filter(None, map(_ANSWER_FIELD.fullmatch, values))
    return {field[0] for field in fields if field["key"] in reworded and not field["variant"]}


def fields_for_date(values: Mapping[str, str], questions: Sequence[QuestionView]) -> dict[str, str]:
    """Return the form's fields, with the answers to this date's variants under their usual names."""
    variants = variants_of(questions)
    fields = dict(values)
    for field in filter(None, map(_ANSWER_FIELD.fullmatch, values)):
        if field["variant"] and field["variant"] == variants.get(field["key"]):
            fields[field["question"] + field["choice"]] = values[field[0]]
    return fields


def errors_for_variants(
    errors: Mapping[str, str], questions: Sequence[QuestionView], values: Mapping[str, str]
) -> dict[str, str]:
    """Show an error about a reworded question at its unanswered variants, or else at all of them."""
    shown = dict[str, str]()
    for name, message in errors.items():
        names = [name + question.variant for question in questions if name.endswith(f"q.{question.key}")]
        unanswered = [each for each in names if not values.get(each)]
        shown |= dict.fromkeys(unanswered or names or [name], message)
    return shown
