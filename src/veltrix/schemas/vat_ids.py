"""Validates and normalizes entered VAT IDs, which may have spaces, dots, lower case or no country prefix.

Only format and check digits are validated; no registry is queried. IDs of countries with unknown formats are
accepted as entered.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from stdnum.ch import uid as swiss
from stdnum.eu import vat as european
from stdnum.exceptions import ValidationError
from stdnum.gb import vat as british
from stdnum.no import orgnr as norwegian

from veltrix.domain.countries import COUNTRIES

_SEPARATORS: Final = re.compile(r"[\s./\-\u2010-\u2015]+")
_EUROPEAN: Final = frozenset(country.upper() for country in european.MEMBER_STATES) | {"EL", "EU"}
_GREECE, _BRITISH = "GR", "GB"
_NON_EU_VALIDATORS: Final[dict[str, tuple[str, Callable[[str], str]]]] = {
    "CH": ("(MWST|TVA|IVA|VAT)$", swiss.validate),
    "NO": ("^NO|MVA$", norwegian.validate),
}
"""By country: the pattern of affixes to remove, and the validator of the remaining number."""
EXAMPLES: Final = {
    vat_id[:2]: vat_id
    for vat_id in (
        "ATU12345675", "BE0123456749", "BG123456786", "CY10345678D", "CZ12345679",
        "DE123456788", "DK12345674", "EE103456784", "EL123456783", "ESB12345674",
        "FI12345671", "FR11123456782", "HR12345678903", "HU12345676", "IE1234567T",
        "IT12345670017", "LT123456715", "LU12345613", "LV40123456783", "MT12345634",
        "NL123456782B01", "PL1234567819", "PT503456780", "RO12345674", "SE123456789701",
        "SI12345679", "SK2023456710", "GB123456727", "CHE-123.456.788", "NO123456785MVA",
    )
}  # fmt: skip
"""Fictitious IDs with correct check digits, by prefix."""


def example_vat_id(text: str, country: str) -> str:
    """An example for an error message, by the entered prefix or else the address's `country`; empty if there
    is none."""
    typed_prefix = text.strip()[:2].upper() if any(char.isdigit() for char in text) else ""
    return EXAMPLES.get(typed_prefix) or EXAMPLES.get(_prefix_of(country), "")


def _prefix_of(country: str) -> str:
    return "EL" if country == _GREECE else country


def parse_vat_id(text: str, country: str) -> str | None:
    """The entered VAT ID as it is printed on invoices; None if it is invalid. `country` is that of the
    address."""
    number = _SEPARATORS.sub("", text).upper()
    if not any(char.isdigit() for char in number):
        return None
    country_prefix = _prefix_of(country)
    prefix = number[:2]
    known_prefixes = {*_EUROPEAN, *_NON_EU_VALIDATORS, _BRITISH}
    if prefix in known_prefixes:
        return _validate(number, prefix, text)
    if prefix in COUNTRIES or country_prefix not in known_prefixes:
        return text.strip()
    return _validate(country_prefix + number, country_prefix, text)


def _validate(number: str, country: str, text: str) -> str | None:
    try:
        if country in _EUROPEAN:
            return european.validate(number)
        if country == _BRITISH:
            return country + british.validate(number)
        affixes, validate = _NON_EU_VALIDATORS[country]
        validate(re.sub(affixes, "", number))
    except ValidationError:
        return None
    return text.strip().upper()
