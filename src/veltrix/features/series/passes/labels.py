"""Builds the translated titles and descriptions of the event that sells a series' passes (tickets for several
visits), in the API's format for texts."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from veltrix.domain.events.event import Text
from veltrix.domain.languages import best_tag
from veltrix.formats.formatting.formats import language_of
from veltrix.formats.texts import texts


def pass_text(key: str, languages: Sequence[str], **values: object) -> dict[str, Any]:
    """Return the catalog text `key` translated into `languages`, of which the first is the default."""
    return _text({language: _pass_words(language)[key].format(**values) for language in languages})


def pass_sale_title(series_title: Text, languages: Sequence[str]) -> dict[str, Any]:
    """The event's title, in the languages of the series' title and in `languages`."""
    tags = [
        *series_title.values,
        *(language for language in languages if best_tag((language,), series_title.values) is None),
    ]
    values = {tag: _pass_words(tag)["title"].format(title=series_title.best(tag)) for tag in tags}
    return {"default": series_title.default, "values": values}


def gift_sale_title(sale_title: Mapping[str, Any]) -> dict[str, Any]:
    """Reword the result of `pass_sale_title` for a sale whose passes all have one visit."""
    values = {
        tag: _pass_words(tag)["gift_title"].format(title=series_title_in(title, tag))
        for tag, title in sale_title["values"].items()
    }
    return {**sale_title, "values": values}


def series_title_in(sale_title: str, language: str) -> str:
    """Extract the series' title from a title that `pass_sale_title` generated.

    If the current translation does not match, assume the other stored format: "<series title>:
    <text>".
    """
    before, _, after = _pass_words(language)["title"].partition("{title}")
    if sale_title.startswith(before) and sale_title.endswith(after):
        return sale_title.removeprefix(before).removesuffix(after)
    return sale_title.rsplit(":", 1)[0].rstrip()


def pass_summary(months: int, ticket: Text | None, languages: Sequence[str]) -> dict[str, Any]:
    """Return a text that says how long a pass is valid and, if `ticket` is given, for which ticket type."""
    values = {}
    for language in languages:
        words = _pass_words(language)
        duration = words["months"].format(count=months)
        summary = words["summary"] if ticket is None else words["summary_of"]
        values[language] = summary.format(time=duration, ticket=ticket and ticket.best(language))
    return _text(values)


def _text(values: dict[str, str]) -> dict[str, Any]:
    return {"default": next(iter(values)), "values": values}


def _pass_words(language: str) -> Mapping[str, str]:
    """The texts about passes in this language, or in the default language if it is not supported."""
    words: Mapping[str, str] = texts(language_of(language), "series")["card"]
    return words
