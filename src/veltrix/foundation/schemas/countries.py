"""Names of countries, from Babel, for forms, lists and invoices."""

from __future__ import annotations

import tomllib
from functools import cache, lru_cache
from importlib.resources import files
from typing import Final

from markupsafe import Markup

from veltrix.domain.countries import COUNTRIES
from veltrix.formats.formatting.name_matching import fold_name
from veltrix.formats.texts.plurals import babel_locale

_SELECTED: Final = Markup(" selected")


@cache
def country_names(language: str) -> dict[str, str]:
    """Return the name of each country by its code, sorted alphabetically, ignoring case and accents."""
    names = babel_locale(language).territories
    return {code: names[code] for code in sorted(COUNTRIES, key=lambda code: (fold_name(names[code]), code))}


def frozen_country_name(code: str, language: str) -> str:
    """Return a country's unchanging name, or "" for an unknown code.

    Babel's names change between its versions, but an invoice stores only the code and must always look the
    same, and exported lists must remain readable. Languages without frozen names use Babel's current names.
    """
    return _frozen_names().get(code, {}).get(language) or country_names(language).get(code, "")


@cache
def _frozen_names() -> dict[str, dict[str, str]]:
    return tomllib.loads(
        (files("veltrix.foundation.schemas") / "frozen_country_names.toml").read_text("utf-8")
    )


@lru_cache(maxsize=1_024)
def country_options(language: str, chosen: str) -> Markup:
    """Return the `<option>` elements of all countries. Cached, because a form repeats them for each
    attendee."""
    return Markup("\n").join(
        Markup('<option value="{}"{}>{}</option>').format(code, _SELECTED if code == chosen else "", name)
        for code, name in country_names(language).items()
    )
