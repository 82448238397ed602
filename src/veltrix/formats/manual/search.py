"""Finds the sections of the manual that contain the words of a query, or their synonyms."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from textwrap import shorten
from typing import Final

from veltrix.formats.manual.pages import Section, all_pages
from veltrix.formats.manual.synonyms import SYNONYMS

_EXCERPT_CHARS: Final = 160
_EXCERPT_LEAD_CHARS: Final = 40
_MANUAL_SEARCH_WORDS_MAX: Final = 8
_MANUAL_SEARCH_HITS_MAX: Final = 12
_ENDING: Final = re.compile(r"(?<=\w{3})(?:ings?|ie[sd]|e[sd]?|y|(?<!s)s)\b")
_REFERENCE_PAGE: Final = re.compile(
    r"\b(?:reference|configuration|metrics|logs|runbooks|operations|problems|kinds|new)\.md"
)
_STOP_WORDS: Final = "a an the and or of to for in on with how what do can must need want is i we my our"

_Term = Sequence[str]
"""The stems of a word or phrase of the query, and those of its synonyms."""


@dataclass(frozen=True, slots=True)
class Hit:
    title: str
    path: str
    excerpt: str


@dataclass(frozen=True, slots=True)
class _Entry:
    title: str
    page: str
    section: Section
    title_stems: str
    stems: str
    """The title and the section's text, as `_stems` returns them."""


def words_of(query: str) -> list[str]:
    return re.findall(r"\w+", query.lower())[:_MANUAL_SEARCH_WORDS_MAX]


def search(words: Sequence[str]) -> list[Hit]:
    """Return the matching sections: guides first, then reference pages, then pages for contributors.

    If no section has all terms, half of them suffice. Within each group, sections rank by the number of
    matching terms; a term in the title counts twice. In a tie, API pages and empty sections come last, and
    then the density of matches decides.
    """
    stop_word_stems = _stems(_STOP_WORDS)
    terms = [term for term in _terms(_stems(" ".join(words))) if term[0] not in stop_word_stems]

    def terms_in(stems: str) -> int:
        return sum(bool(_count(term, stems)) for term in terms)

    def rank(entry: _Entry) -> tuple[float, ...]:
        return (
            entry.page.startswith("contributors/"),
            bool(_REFERENCE_PAGE.search(entry.page)),
            -terms_in(entry.stems) - terms_in(entry.title_stems),
            entry.page.startswith("api/"),
            not entry.section.text,
            -sum(_count(term, entry.stems) for term in terms) / len(entry.stems),
        )

    counts = [(entry, count) for entry in _index() if (count := terms_in(entry.stems))]
    matches = [entry for entry, count in counts if count == len(terms)]
    matches = matches or [entry for entry, count in counts if 2 * count >= len(terms)]
    return [
        Hit(entry.title, f"{entry.page}#{entry.section.anchor}", _excerpt(entry.section.text, terms[0]))
        for entry in sorted(matches, key=rank)[:_MANUAL_SEARCH_HITS_MAX]
    ]


def _stems(text: str) -> str:
    """Remove English endings, and enclose each word in spaces, so that only whole words match."""
    return _ENDING.sub("", "".join(f" {word} " for word in re.findall(r"[^\W_]+", text.lower())))


def _terms(stems: str) -> Iterator[_Term]:
    """Split a query into the longest phrases that have synonyms, and single words."""
    while stems:
        first_word = f" {stems.split(maxsplit=1)[0]} "
        phrase = max(filter(stems.startswith, _synonyms()), key=len, default=first_word)
        yield _synonyms().get(phrase, [phrase])
        stems = stems.removeprefix(phrase)


def _count(term: _Term, stems: str) -> int:
    return sum(map(stems.count, term))


@cache
def _synonyms() -> Mapping[str, _Term]:
    groups = [list(map(_stems, group.split(","))) for group in SYNONYMS]
    return {phrase: group for group in groups for phrase in group}


@cache
def _index() -> list[_Entry]:
    entries = []
    for path, page in all_pages().items():
        for section in page.sections:
            title = page.title if section.heading == page.title else f"{page.title}: {section.heading}"
            entries.append(_Entry(title, path, section, _stems(title), _stems(f"{title} {section.text}")))
    return entries


def _excerpt(text: str, term: _Term) -> str:
    """Return a short passage around the term's first match, or else the start of the text."""
    # A phrase consists of stems, so each of its words may have any ending.
    phrase_patterns = (r"\b" + r"\w*\W+".join(phrase.split()) for phrase in term)
    match = re.search("|".join(phrase_patterns), text.lower())
    start = text.rfind(" ", 0, max(0, match.start() - _EXCERPT_LEAD_CHARS)) + 1 if match else 0
    excerpt = shorten(text[start : start + 2 * _EXCERPT_CHARS], _EXCERPT_CHARS, placeholder=" …")
    return f"… {excerpt}" if start else excerpt
