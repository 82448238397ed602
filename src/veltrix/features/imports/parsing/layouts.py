"""Loads `layouts.toml`, the vocabulary for importing attendee lists.

A layout maps column headings to import fields, and status words to a `Meaning`. Each known product's export
has a layout; the unnamed "ordinary" layout applies to all other lists.
"""

from __future__ import annotations

import re
import tomllib
import unicodedata
from collections.abc import Iterable, Mapping
from enum import StrEnum
from functools import cache
from importlib.resources import files
from typing import Final

import msgspec

from veltrix.formats.formatting.name_matching import fold_name

OWN_PRODUCT: Final = "Veltrix"
"""The product name in the layouts that describe Veltrix's own readable export."""
_CUE_SEARCH_MAX_CHARS: Final = 200
_YES_OR_NO_PREFIX: Final = re.compile(
    r"(?P<yes>(?:yes|ja|oui) ?[,!.–-])|(?:no|nein|non) ?[,!.–]|(?:sorry|unfortunately|leider|désolée?)\b",
    re.IGNORECASE,
)


class Meaning(StrEnum):
    """What a cell says about a person. `BLANK` is a product's placeholder for an empty cell."""

    YES = "yes"
    NO = "no"
    ATTENDING = "attending"
    PAID = "paid"
    METHOD = "method"
    """The cell names a payment method, such as "cash"."""
    FREE = "free"
    UNPAID = "unpaid"
    UNDECIDED = "undecided"
    ENDED = "ended"
    """The person has cancelled or declined."""
    BLANK = "blank"


class Layout(msgspec.Struct, forbid_unknown_fields=True):
    """The headings and vocabulary of one kind of list."""

    name: str = ""
    marks: list[list[str]] = []
    """Sets of headings. A file that has all headings of one set was exported by this product."""
    prepaid: bool = False
    """Whether orders count as paid unless a cell says otherwise."""
    lists_tickets: bool = False
    """Whether one cell may list several tickets."""
    method_headings: list[str] = []
    """Headings under which "cash" may only say how somebody intends to pay."""
    filler_words: list[str] = []
    """Words to ignore when looking for a heading's topic, such as "how" and "many"."""
    endings: list[str] = []
    """Suffixes that may follow a stem, such as "led" in "Cancelled on"."""
    qualifiers: list[str] = []
    """Words that may accompany a stem, such as "on" in "Cancelled on"."""
    name_headings: dict[str, list[str]] = {}
    """For the full, first and last name, the headings in further languages, in order of preference."""
    stems: dict[str, list[str]] = {}
    """For each field, the word stems that identify its heading, such as "cancel"."""
    topics: dict[str, list[str]] = {}
    """For each topic of a column, the words that name it, such as "kids" for children."""
    cues: dict[str, list[str]] = {}
    """Named regular expressions for free text, such as "pay later" for unpaid."""
    numbers: dict[str, list[str]] = {}
    """Numbers written as words."""
    columns: dict[str, list[str]] = {}
    """For each field, its known headings in order of preference."""
    words: dict[Meaning, list[str]] = {}
    """For each meaning, the cell texts that express it."""

    def meanings(self) -> dict[str, Meaning]:
        """The meaning of each word, by its `layout_key`."""
        layouts = (ordinary_layout(), self)
        return {
            word: meaning for layout in layouts for meaning, words in layout.words.items() for word in words
        }


def layout_key(text: str) -> str:
    """Normalize a heading or word for comparison.

    A trailing `#` becomes "number", so that `Attendee #` differs from `Attendee`.
    """
    text = unicodedata.normalize("NFKC", text).strip()
    key = "".join(filter(str.isalnum, fold_name(text)))
    if not key:
        return text
    return key + "number" if text.endswith("#") else key


def status_meaning(text: str, meanings: Mapping[str, Meaning]) -> Meaning | None:
    """What a status means, also if it is an answer such as "Yes, I'll be there". None if it is unknown."""
    meaning = meanings.get(layout_key(text)) if text else Meaning.BLANK
    if meaning is None and (answer := _YES_OR_NO_PREFIX.match(text)):
        return Meaning.YES if answer["yes"] else Meaning.NO
    meanings_with_cues = (Meaning.UNPAID, Meaning.UNDECIDED, Meaning.ENDED, Meaning.ATTENDING)
    return meaning or next((candidate for candidate in meanings_with_cues if has_cue(candidate, text)), None)


def has_cue(name: str, text: str) -> bool:
    """Whether the text matches one of the patterns under `cues.<name>` in `layouts.toml`."""
    words = re.findall(r"[^\W_]+", fold_name(text[:_CUE_SEARCH_MAX_CHARS].replace("+", " plus ")))
    return _cue_pattern(name).search(" ".join(words)) is not None


@cache
def _cue_pattern(name: str) -> re.Pattern[str]:
    return re.compile(rf"\b(?:{'|'.join(ordinary_layout().cues[name])})\b")


def ordinary_layout() -> Layout:
    return _layouts()[0]


def recognize_layout(heading: Iterable[str]) -> Layout:
    """The layout of the product that wrote this header row, or else the ordinary one."""
    keys = set(map(layout_key, heading))
    ordinary, *products = _layouts()
    return next((layout for layout in products if any(map(keys.issuperset, layout.marks))), ordinary)


@cache
def _layouts() -> list[Layout]:
    data = tomllib.loads(files(__package__).joinpath("layouts.toml").read_text(encoding="utf-8"))
    products = data.pop("products")
    layouts = msgspec.convert([data, *products], list[Layout])
    for layout in layouts:
        for texts in (
            layout.method_headings,
            layout.filler_words,
            layout.qualifiers,
            *layout.name_headings.values(),
            *layout.stems.values(),
            *layout.topics.values(),
            *layout.marks,
            *layout.columns.values(),
            *layout.words.values(),
        ):
            texts[:] = map(layout_key, texts)
    return layouts
