"""Guesses what the columns of an imported attendee list mean, if their headings are freely worded.

The multilingual word lists are in `layouts.toml`. `ordinary_layout()` returns those that apply to any
spreadsheet, as opposed to the export of a particular ticket shop.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from enum import Enum, auto
from functools import cache
from typing import Final

from veltrix.domain import limits
from veltrix.features.imports.parsing.layouts import Meaning, layout_key, ordinary_layout
from veltrix.formats.formatting.name_matching import fold_name
from veltrix.formats.formatting.number_parsing import whole_number

_MAJORITY_SHARE: Final = 0.6
_ROW_NUMBERS_MIN: Final = 3
"""From this many cells on, a column with 1, 2, 3, … is taken for row numbers."""


class Topic(Enum):
    """What a heading is about. Its words are in `layouts.toml`."""

    PEOPLE = auto()
    ADULTS = auto()
    CHILDREN = auto()
    GUESTS = auto()
    ATTENDING = auto()
    NAME = auto()
    PAYMENT = auto()
    CANCELLATION = auto()


HEADCOUNT_TOPICS: Final = frozenset({Topic.PEOPLE, Topic.ADULTS, Topic.CHILDREN, Topic.GUESTS})


def topic_of(heading: str) -> Topic | None:
    """Return a heading's topic if all its words are topic words or filler words, otherwise None.

    "How many people are coming?" is about people. "Will you attend the dinner?" has no topic, because of
    "dinner".
    """
    words = _words(heading) - set(ordinary_layout().filler_words)
    topics = topics_in(heading)
    vocabulary = ordinary_layout().topics
    all_words_known = all(
        any(word in vocabulary.get(topic.name.lower(), ()) for topic in topics) for word in words
    )
    if not all_words_known or (Topic.NAME in topics and len(topics) > 1):
        return None
    return next(iter(topics), None)


def topics_in(heading: str) -> list[Topic]:
    """Return every topic that some word of the heading belongs to."""
    words = _words(heading)
    vocabulary = ordinary_layout().topics
    topics = [topic for topic in Topic if not words.isdisjoint(vocabulary.get(topic.name.lower(), ()))]
    is_about_cancelling = any(word.startswith(tuple(ordinary_layout().stems["cancelled"])) for word in words)
    return [*topics, Topic.CANCELLATION] if is_about_cancelling else topics


def field_by_stem(heading: str) -> str | None:
    """Return the import field that a heading names, such as "cancelled" for "Cancelled on".

    One word must have a stem of the field. All others must be qualifiers: neutral words such as "on" or
    "date".
    """
    layout = ordinary_layout()
    words = _words(heading)
    for name in layout.stems:
        matching = set(filter(_word_forms(name).fullmatch, words))
        if matching and (words - matching).issubset(layout.qualifiers):
            return name
    return None


def mentions_cancellation(cell: str) -> bool:
    """Return whether a cell contains a word for "cancelled", or consists of a phrase such as "not coming"."""
    text = fold_name(cell)
    is_cancellation_phrase = text.replace(" ", "") in ordinary_layout().words[Meaning.ENDED]
    return is_cancellation_phrase or _word_forms("cancelled").search(text) is not None


@cache
def _word_forms(name: str) -> re.Pattern[str]:
    """Compile a pattern that matches a field's word stems, with an optional ending and qualifier."""
    layout = ordinary_layout()
    stems, endings, qualifiers = map("|".join, (layout.stems[name], layout.endings, layout.qualifiers))
    return re.compile(rf"\b(?:{stems})(?:{endings})?s?(?:{qualifiers})?\b")


def most_match(predicate: Callable[[str], object], cells: Sequence[str]) -> bool:
    return sum(bool(predicate(cell)) for cell in cells) > len(cells) * _MAJORITY_SHARE


def are_mostly_distinct(cells: Sequence[str]) -> bool:
    return len(set(cells)) > len(cells) * _MAJORITY_SHARE


def is_count(cell: str) -> bool:
    return whole_number(cell) in range(limits.TICKETS_PER_REGISTRATION_MAX + 1)


def are_counts(cells: Sequence[str]) -> bool:
    """Return whether the cells are mostly small integers, and not just row numbers."""
    row_numbers = [str(number) for number in range(1, len(cells) + 1)]
    return most_match(is_count, cells) and (len(cells) < _ROW_NUMBERS_MIN or list(cells) != row_numbers)


def is_noteworthy(topics: Sequence[Topic], cell: str, meaning: Meaning | None) -> bool:
    """Whether an unmapped cell deserves a warning, as it may affect attendance, party size or payment."""
    if meaning is Meaning.BLANK or cell == "0":
        return False
    if meaning in (Meaning.NO, Meaning.ENDED):  # ENDED: the person has cancelled or declined
        return Topic.ATTENDING in topics
    if Topic.GUESTS in topics or Topic.PAYMENT in topics or Topic.CANCELLATION in topics:
        return True
    return is_count(cell) and not HEADCOUNT_TOPICS.isdisjoint(topics)


def _words(heading: str) -> set[str]:
    """Return a heading's normalized words.

    "Number of" is dropped, so that "Number of guests" differs from "Guest number".
    """
    # Separate the French "d'" and "l'" from the next word, as in "nombre d'enfants".
    heading = re.sub(r"\b([dl])['’]", r"\1 ", heading.replace("#", " number "), flags=re.IGNORECASE)
    text = re.sub(r"(?:number|no\.?|#) of\b", "", fold_name(heading))
    return set(map(layout_key, re.findall(r"[^\W_]+", text)))
