"""What the event that sells cards says, in all languages."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from veltrix.domain.event import Text
from veltrix.domain.languages import best_tag
from veltrix.texts import LANGUAGES, texts


def in_all_languages(key: str, **values: object) -> dict[str, Any]:
    """A text about cards, as the API takes it."""
    return _text({each: _of(each)[key].format(**values) for each in LANGUAGES})


def title_of_sale(series: Text) -> dict[str, Any]:
    """The title of the event: in the languages of the series' title, and in all others that pages have."""
    tags = [*series.values, *(each for each in LANGUAGES if best_tag((each,), series.values) is None)]
    values = {tag: _of(tag)["title"].format(title=series.best(tag)) for tag in tags}
    return {"default": series.default, "values": values}


def summary_of_card(months: int, ticket: Text | None) -> dict[str, Any]:
    """How long a card is valid, and the ticket of its visits if there are several kinds."""
    values = {}
    for language in LANGUAGES:
        words = _of(language)
        time = words["months"].format(count=months)
        summary = words["summary"] if ticket is None else words["summary_of"]
        values[language] = summary.format(time=time, ticket=ticket and ticket.best(language))
    return _text(values)


def _text(values: dict[str, str]) -> dict[str, Any]:
    return {"default": LANGUAGES[0], "values": values}


def _of(language: str) -> Mapping[str, str]:
    """What is written about cards, for readers of a language."""
    known = language.partition("-")[0]
    words: Mapping[str, str] = texts(known if known in LANGUAGES else LANGUAGES[0], "series")["card"]
    return words
