"""VAT IDs as people type them: with spaces, dots and small letters, and sometimes without their country.

Nobody is asked whether an ID is in use. One of a country whose IDs are not known here counts as typed.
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
_EUROPEAN: Final = frozenset(each.upper() for each in european.MEMBER_STATES) | {"EL", "EU"}
_GREECE, _BRITISH = "GR", "GB"
_OTHERS: Final[dict[str, tuple[str, Callable[[str], str]]]] = {
    "CH": ("(MWST|TVA|IVA|VAT)$", swiss.validate),
    "NO": ("^NO|MVA$", norwegian.validate),
}
"""What does not belong to the number, and what checks it."""
EXAMPLES: Final = {
    each[:2]: each
    for each in (
        "ATU12345675", "BE0123456749", "BG123456786", "CY10345678D", "CZ12345679",
        "DE123456788", "DK12345674", "EE103456784", "EL123456783", "ESB12345674",
        "FI12345671", "FR11123456782", "HR12345678903", "HU12345676", "IE1234567T",
        "IT12345670017", "LT123456715", "LU12345613", "LV40123456783", "MT12345634",
        "NL123456782B01", "PL1234567819", "PT503456780", "RO12345674", "SE123456789701",
        "SI12345679", "SK2023456710", "GB123456727", "CHE-123.456.788", "NO123456785MVA",
    )
}  # fmt: skip
"""Made-up IDs with the right check digits, by what they begin with."""


def example_for(text: str, country: str) -> str:
    """How the VAT ID looks that somebody tried to type, with an address in `country`; empty if unknown."""
    typed = text.strip()[:2].upper() if any(each.isdigit() for each in text) else ""
    return EXAMPLES.get(typed) or EXAMPLES.get(_prefix_of(country), "")


def _prefix_of(country: str) -> str:
    return "EL" if country == _GREECE else country


def read_vat_id(text: str, country: str) -> str | None:
    """The VAT ID that somebody typed, as it is written on invoices; None if it is none. `country` is that of
    the address."""
    number = _SEPARATORS.sub("", text).upper()
    if not any(each.isdigit() for each in number):
        return None
    home = _prefix_of(country)
    prefix = number[:2]
    known = {*_EUROPEAN, *_OTHERS, _BRITISH}
    if prefix in known:
        return _checked(number, prefix, text)
    if prefix in COUNTRIES or home not in known:
        return text.strip()
    return _checked(home + number, home, text)


def _checked(number: str, country: str, text: str) -> str | None:
    try:
        if country in _EUROPEAN:
            return european.validate(number)
        if country == _BRITISH:
            return country + british.validate(number)
        rest, validate = _OTHERS[country]
        validate(re.sub(rest, "", number))
    except ValidationError:
        return None
    return text.strip().upper()
