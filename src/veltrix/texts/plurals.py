"""Texts whose wording depends on a number. Babel has each language's rule for choosing the form."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cache, lru_cache
from typing import Any, Final

CATEGORIES: Final = frozenset({"zero", "one", "two", "few", "many", "other"})
"""The plural categories of the Unicode CLDR. A category is not a number: French `one` includes 0."""


class PluralText(dict[str, Any]):
    """The forms of a text, which is formatted like a string: `{ one = "1 day", other = "{count} days" }`.

    A key is a plural category or an exact number, such as `0`, which takes precedence. The value `count`
    selects the form, unless the key `by` names another value. Forms can be nested, for a second number.
    It is a dictionary so that pages can pass it to their scripts as JSON.
    """

    def __init__(self, language: str, forms: Mapping[str, Any]) -> None:
        super().__init__(forms)
        self._language = language

    def format(self, **values: Any) -> str:
        """The form for the number among `values`, filled in."""
        return self.format_map(values)

    def format_map(self, values: Mapping[str, Any]) -> str:
        """Like `format`. The number may already be formatted, such as "1,200".

        A value that is not a number, such as invalid user input, gets the form `other`.
        """
        digits, category = _digits_and_category(str(values[self.get("by", "count")]), self._language)
        form = self.get(digits) or self.get(category) or self["other"]
        return str(form.format_map(values))


@lru_cache(maxsize=256)
def _digits_and_category(number: str, language: str) -> tuple[str, str]:
    digits = "".join(filter(str.isdecimal, number))
    try:
        return digits, plural_rule(language)(int(digits))
    except ValueError:
        return digits, "other"


def has_plural_forms(table: Mapping[str, Any]) -> bool:
    """Whether a TOML table is one text with its forms, and not a group of texts."""
    return "other" in table and all(key in CATEGORIES or key == "by" or key.isdecimal() for key in table)


def plural(context: Mapping[str, Any], count: int, **forms: str) -> str:
    """For mail templates, with Jinja's context: `{{ plural(3, one="a day", other="{count} days") }}`."""
    return PluralText(context["language"], forms).format(count=count)


@cache
def plural_rule(language: str) -> Callable[[int], str]:
    """The function that gives a number's plural category."""
    from babel import Locale  # loading it would delay every start

    return Locale.parse(language, sep="-").plural_form
