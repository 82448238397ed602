"""Localized country names and their sort order."""

from veltrix.domain.countries import COUNTRIES
from veltrix.foundation.schemas.countries import country_names, frozen_country_name


def test_polish_country_names_are_complete_and_sorted_alphabetically():
    names = country_names("pl")
    assert names.keys() == COUNTRIES
    assert names["DE"] == frozen_country_name("DE", "pl") == "Niemcy"
    assert [names[code] for code in names if code in ("MT", "LV", "LT")] == ["Litwa", "Łotwa", "Malta"]


def test_country_sort_order_ignores_accents():
    """Österreich is among the countries with O."""
    assert [code for code in country_names("de") if code in ("PK", "AT", "OM")] == ["OM", "AT", "PK"]
