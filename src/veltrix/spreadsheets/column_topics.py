"""Judges columns whose heading alone does not say what they are, by its words and by their cells."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from enum import Enum, auto
from typing import Final

from veltrix.domain import limits
from veltrix.formatting.name_matching import fold_name
from veltrix.spreadsheets.layouts import Meaning, layout_key, ordinary_layout

_MAJORITY_SHARE: Final = 0.6
_RUNNING_NUMBERS_MIN: Final = 3


class Topic(Enum):
    """What a heading is about. Its words are in `layouts.toml`."""

    PEOPLE = auto()
    ADULTS = auto()
    CHILDREN = auto()
    GUESTS = auto()
    ATTENDING = auto()
    NAME = auto()
    PAYMENT = auto()


COUNTED: Final = frozenset({Topic.PEOPLE, Topic.ADULTS, Topic.CHILDREN, Topic.GUESTS})


def topic_of(heading: str) -> Topic | None:
    """The topic of a heading that says nothing else: "How many people are coming?" is about people, and
    "Will you attend the dinner?" has none."""
    words, topics = _words(heading) - set(ordinary_layout().filler_words), topics_in(heading)
    vocabulary = ordinary_layout().topics
    is_plain = all(any(word in vocabulary[topic.name.lower()] for topic in topics) for word in words)
    if not is_plain or (Topic.NAME in topics and len(topics) > 1):
        return None
    return next(iter(topics), None)


def topics_in(heading: str) -> list[Topic]:
    words, vocabulary = _words(heading), ordinary_layout().topics
    return [topic for topic in Topic if not words.isdisjoint(vocabulary[topic.name.lower()])]


def mostly(fits: Callable[[str], object], cells: Sequence[str]) -> bool:
    return sum(bool(fits(cell)) for cell in cells) > len(cells) * _MAJORITY_SHARE


def is_varied(cells: Sequence[str]) -> bool:
    return len(set(cells)) > len(cells) * _MAJORITY_SHARE


def is_count(cell: str) -> bool:
    return re.fullmatch("[0-9]{1,3}", cell) is not None and int(cell) <= limits.SEATS_PER_REGISTRATION_MAX


def are_counts(cells: Sequence[str]) -> bool:
    """Small whole numbers that do not number the rows."""
    running = [str(number) for number in range(1, len(cells) + 1)]
    return mostly(is_count, cells) and (len(cells) < _RUNNING_NUMBERS_MIN or list(cells) != running)


def is_noteworthy(topics: Sequence[Topic], cell: str, meaning: Meaning | None) -> bool:
    """Whether a cell of an unused column may change who comes, with how many, or what they owe."""
    if meaning is Meaning.BLANK or cell == "0":
        return False
    if meaning in (Meaning.NO, Meaning.ENDED):
        return Topic.ATTENDING in topics
    if Topic.GUESTS in topics or Topic.PAYMENT in topics:
        return True
    return is_count(cell) and not COUNTED.isdisjoint(topics)


def _words(heading: str) -> set[str]:
    """`Number of guests` counts them, but `Guest number` and `Guest #` do not."""
    text = re.sub(r"(?:number|no\.?|#) of\b", "", fold_name(heading.replace("#", " number ")))
    return set(map(layout_key, re.findall(r"[^\W_]+", text)))
