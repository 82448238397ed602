"""Names of countries, for a form's list."""

from __future__ import annotations

from functools import cache, lru_cache
from typing import Final
from unicodedata import combining, normalize

from markupsafe import Markup

from veltrix.domain.countries import COUNTRIES
from veltrix.texts import texts


@cache
def country_names(language: str) -> dict[str, str]:
    """The name of each country by its code, in alphabetical order."""
    names = texts(language, "countries")
    assert names.keys() == COUNTRIES, "every country has a name"
    return dict(sorted(names.items(), key=lambda each: _letters(each[1])))


def _letters(name: str) -> str:
    """A name without accents, which do not count in the alphabet."""
    return "".join(each for each in normalize("NFD", name) if not combining(each))


@lru_cache(maxsize=1_024)
def country_options(language: str, chosen: str) -> Markup:
    """The options of a list of countries. Cached, because each attendee's question has the whole list."""
    return Markup("\n").join(
        Markup('<option value="{}"{}>{}</option>').format(code, _SELECTED if code == chosen else "", name)
        for code, name in country_names(language).items()
    )


_SELECTED: Final = Markup(" selected")
