"""Texts whose wording depends on a number. Babel has each language's rule for choosing the form."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache, lru_cache
from gettext import c2py
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from babel import Locale

_SAMPLE_NUMBERS: Final = range(200)
"""Sample numbers that cover every plural category that translators fill in."""


class PluralText(dict[str, str]):
    """The forms of a text by CLDR plural category. It is formatted like a string; `count` selects the form.

    It is a dictionary so that pages can pass it to their scripts as JSON.
    """

    def __init__(self, language: str, forms: Mapping[str, Any]) -> None:
        super().__init__(forms)
        self._language = language

    def format(self, **values: Any) -> str:
        """Format the plural form that `values["count"]` selects."""
        return self.format_map(values)

    def format_map(self, values: Mapping[str, Any]) -> str:
        """Like `format`. The number may already be formatted, such as "1,200".

        A value that is not a number, such as invalid user input, gets the form `other`.
        """
        form = self.get(_category(str(values["count"]), self._language)) or self["other"]
        return str(form.format_map(values))


@lru_cache(maxsize=256)
def _category(number: str, language: str) -> str:
    digits = "".join(filter(str.isdecimal, number))
    try:
        return babel_locale(language).plural_form(int(digits))
    except ValueError:
        return "other"


@cache
def form_indexes(language: str, formula: str, form_count: int) -> Mapping[str, int]:
    """Map each CLDR plural category to its `msgstr` index, using the catalogue's plural formula.

    Return {} if the formula is invalid or yields an index out of range.
    """
    try:
        index_of = c2py(formula)
        indexes = {babel_locale(language).plural_form(number): index_of(number) for number in _SAMPLE_NUMBERS}
    except (ValueError, ZeroDivisionError):
        return {}
    if not all(index in range(form_count) for index in indexes.values()):
        return {}
    # In some languages no whole number has the category "other". The last form then stands in for it.
    return {"other": form_count - 1} | indexes


@cache
def babel_locale(language: str) -> Locale:
    from babel import Locale  # loading it would delay every start

    return Locale.parse(language, sep="-")
