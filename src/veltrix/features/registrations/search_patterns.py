"""Builds the patterns with which a search finds answers, invoice numbers and phone numbers.

Each order has a search text, in which `text_search.py` looks for the words of an organizer's query. But
organizers type what the console shows, whereas the search text has the stored values:

- For "Vegetarian", it has a marker with the keys of the question and the choice (`answer_mark`).
- For an invoice number, it has a marker too (`invoice_mark`).
- For "+49 30 123456", it has the phone number as the buyer typed it, perhaps "030/123 456".

This module translates the query into those values. That adds no work to a purchase, and finds a choice by
its current label.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from functools import cache
from typing import Final

from veltrix.domain.countries import COUNTRIES
from veltrix.domain.events.event import Form, QuestionKind
from veltrix.features.registrations.order_rows.search_text import answer_mark, invoice_mark, spellings
from veltrix.formats.formatting.phone_numbers import parse_phone_number
from veltrix.formats.texts import CONSOLE_LANGUAGES
from veltrix.foundation.schemas.countries import country_names

AnswerLabels = Mapping[str, Mapping[str, str]]
"""The spellings of each answer's labels, by the keys of question and answer."""
Finder = Callable[[str], re.Match[str] | None]
"""Searches an order's search text, and returns None if there is no match."""

# The parts of the regular expressions for phone numbers.
_SEPARATORS: Final = "[ /.]*"  # what may stand between two digits
_NUMBER_START: Final = r"(?<![\w+#])(?<!\d[ /.])"  # not within a word or a longer number
_INTERNATIONAL: Final = r"(?:\+|00) ?"  # what precedes a country code
_COUNTRY_CODE_DIGITS: Final = (1, 2, 3)
_NATIONAL_DIGITS_MIN: Final = 3


def answer_labels(form: Form) -> AnswerLabels:
    """Return the searchable labels of the questions that have fixed answers, in all their languages."""
    labels = {}
    for question in form.questions:
        if question.kind is QuestionKind.COUNTRY:
            labels[question.key] = _country_labels()
        elif question.known_choices:
            labels[question.key] = {
                key: spellings(label.values.values()) for key, label in question.known_choices.items()
            }
    return labels


@cache
def _country_labels() -> Mapping[str, str]:
    return {
        code: spellings(country_names(language)[code] for language in CONSOLE_LANGUAGES) for code in COUNTRIES
    }


def word_finder(query: str, word: str, phonetic: str, labels: AnswerLabels) -> Finder | None:
    """Return a function that searches a text for the other forms of `word`, or None if there are none.

    These forms are an answer whose label contains the word, an invoice number, and a phone number in another
    spelling. `word` is one word of `query`, and `phonetic` is its search key (see `search_words`).
    """
    marks = [
        answer_mark(question, answer)
        for question, answers in labels.items()
        for answer, label in answers.items()
        if word in label or phonetic in label
    ]
    if any(map(str.isdigit, query)):
        marks.append(invoice_mark(query))
    if not marks:
        return None
    find_mark = re.compile("|".join(map(re.escape, marks))).search
    number = parse_phone_number(query) or parse_phone_number(word)
    if not number:
        return find_mark
    digits = re.sub(r"\D", "", number)
    find_number = re.compile("|".join(_phone_patterns(digits, has_plus="+" in number))).search
    # All spellings share their last digits. Checking those first rules out most texts fifty times faster.
    find_ending = re.compile(_SEPARATORS.join(digits[-_NATIONAL_DIGITS_MIN:])).search
    return lambda text: find_mark(text) or (find_ending(text) and find_number(text))


def _phone_patterns(digits: str, *, has_plus: bool) -> Iterator[str]:
    """Yield regular expressions for a phone number in any grouping, with and without a country code.

    The country is unknown, so a code may have any length, and a national number may be from anywhere.
    """
    yield _SEPARATORS.join(digits)
    significant = digits.lstrip("0")
    # Each split is a pattern for the country code, and the digits that follow the code.
    if has_plus or digits.startswith("00"):
        splits = [(significant[:length], significant[length:]) for length in _COUNTRY_CODE_DIGITS]
    else:
        splits = [(r"\d{1,3}", significant)]
    for country, rest in splits:
        national = rest.removeprefix("0")
        if len(national) >= _NATIONAL_DIGITS_MIN:
            prefix = f"(?:{_INTERNATIONAL}{country}{_SEPARATORS})?(?:0{_SEPARATORS})?"
            yield f"{_NUMBER_START}{prefix}{_SEPARATORS.join(national)}"
