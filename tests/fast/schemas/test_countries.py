"""Names of countries."""

from veltrix.domain.countries import COUNTRIES
from veltrix.schemas.countries import country_names, frozen_country_name


def test_polish_needs_no_code():
    """All countries have a name, also on invoices, and Ł does not come after Z."""
    names = country_names("pl")
    assert names.keys() == COUNTRIES
    assert names["DE"] == frozen_country_name("DE", "pl") == "Niemcy"
    assert [names[code] for code in names if code in ("MT", "LV", "LT")] == ["Litwa", "Łotwa", "Malta"]


def test_accents_do_not_count_in_the_order():
    """Österreich is among the countries with O."""
    assert [code for code in country_names("de") if code in ("PK", "AT", "OM")] == ["OM", "AT", "PK"]
