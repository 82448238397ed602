"""Formats postal addresses by their country's conventions, using the data of google-i18n-address.

That data is not always right, so input that does not match it is kept as typed rather than rejected. In a
layout, `%A` is the street, `%C` the city, `%S` the region, `%Z` the postcode and `%n` a line break.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import cache
from typing import Final, NamedTuple

from i18naddress import load_validation_data

from veltrix.domain.countries import COUNTRIES
from veltrix.formats.formatting.name_matching import fold_name

_DEFAULT_LAYOUT: Final = "%A%n%Z %C"
_FIELD: Final = re.compile("([^%]*)%([ACSZ])")
_UNUSED: Final = re.compile("%[NODX]|(?<!%)[A-ZÅ]{4,}")
"""Matches the layout parts that are dropped: names, districts, sorting codes and literal country names."""
_KEEPS_PREFIX: Final = frozenset({"AZ", "LT", "LU", "MD", "PR"})
"""Countries whose postcodes keep a prefix.

Elsewhere a prefix such as `CH-` is outdated or only for mail from abroad.
"""
_TYPED_PREFIX: Final = re.compile(r"[A-Z]{1,3}(?=\d)")
_REGION_BY_POSTCODE: Final = frozenset({"AU", "BR", "CA", "IT", "US"})
"""Countries whose addresses need a state or province, which can be derived from the postcode."""
_EAST_ASIAN: Final = re.compile("[\u3040-\u9fff\uac00-\ud7af]")


class PostalAddress(NamedTuple):
    """A postal address. `region` is a state, province or county; `country` is an ISO 3166 code or empty."""

    street: str
    postal_code: str
    city: str
    region: str
    country: str


def needs_postcode(country: str) -> bool:
    return not country or "Z" in _rules(country).get("require", "")


def normalize_postcode(typed: str, country: str) -> str:
    """Normalize a postcode: `n11aa` to `N1 1AA`, `00950` to `00-950`, `D-20457` to `20457`."""
    rules = _rules(country)
    plain = " ".join(typed.split())
    # In the country data, `zip` is the postcode pattern and `zipex` a list of examples.
    pattern = rules.get("zip")
    compact = "".join(filter(str.isalnum, plain)).upper()
    if not pattern:
        return plain
    if plain.upper() != compact and re.fullmatch(pattern, plain.upper()):
        return plain.upper()
    prefix = _TYPED_PREFIX.match(compact)
    # Some countries' patterns include the country code, so also try to remove or add such a prefix.
    alternative = compact[prefix.end() :] if prefix else f"{country}{compact}"
    for code in (compact, alternative):
        for example in rules.get("zipex", "").split(","):
            candidate = _spaced_like(code, example)
            if re.fullmatch(pattern, candidate):
                return candidate
    return plain


def address_lines(address: PostalAddress) -> list[str]:
    """The lines between the name and the country."""
    code = normalize_postcode(address.postal_code, address.country)
    rules = _rules(address.country)
    city = address.city.strip()
    values = {"A": address.street.strip(), "C": city, "S": _region(address, code), "Z": code}
    is_local = _EAST_ASIAN.search(address.street + city) is not None
    # `fmt` is the layout for the local script, and `lfmt` the layout for Latin script.
    layout = (None if is_local else rules.get("lfmt")) or rules.get("fmt", _DEFAULT_LAYOUT)
    # Some layouts have a prefix such as "CH-" before the postcode. It is removed from the layout, and added
    # to the postcode only if the country still uses it and it was not typed already.
    prefix = rules.get("postprefix", "")
    if address.country not in _KEEPS_PREFIX or not code[:1].isdigit():
        layout = layout.replace(f"{prefix}%Z", "%Z")
    elif prefix:
        layout, values["Z"] = layout.replace(f"{prefix}%Z", "%Z"), prefix + code
    lines = (_fill(line, values) for line in _complete_layout(layout, is_local=is_local).split("%n"))
    return [line for line in lines if line]


@cache
def _rules(country: str) -> Mapping[str, str]:
    return dict(load_validation_data(country)[country]) if country in COUNTRIES else {}


def _spaced_like(code: str, example: str) -> str:
    """Insert the example's space or hyphen into the code, at the same distance from the end."""
    separator = re.search("[ -]", example)
    if separator is None:
        return code
    tail = len(example) - separator.end()
    return f"{code[:-tail]}{separator[0]}{code[-tail:]}"


def _complete_layout(layout: str, *, is_local: bool) -> str:
    """Return the layout without unused fields, adding the city and the postcode if they are missing."""
    layout = _UNUSED.sub("", layout)
    if "%C" not in layout:
        if "%S" in layout:
            layout = layout.replace("%S", "%S %C" if is_local else "%C%n%S")
        else:
            layout = layout.replace("%Z", "%C %Z") if "%Z" in layout else f"{layout}%n%C"
    return layout if "%Z" in layout else layout.replace("%C", "%C %Z")


def _fill(line: str, values: Mapping[str, str]) -> str:
    """Fill in one line of a layout, keeping punctuation only between two values."""
    text = ""
    for before, field in _FIELD.findall(line):
        if values[field]:
            text += ((before or " ") if text else before.strip(" ,-/")) + values[field]
    return " ".join(text.split())


def _region(address: PostalAddress, code: str) -> str:
    """Return the region to print, or "" if the city already includes it, as in `San Francisco, CA`."""
    rules = _rules(address.country)
    region = address.region.strip()
    if address.country not in _REGION_BY_POSTCODE:
        return "" if fold_name(region) == fold_name(address.city) else region
    # The country data lists the regions' abbreviations, names and postcode patterns, separated by "~".
    keys, names, patterns = (rules.get(f"sub_{name}", "").split("~") for name in ("keys", "names", "zips"))
    # Both a region's abbreviation and its full name lead to the abbreviation.
    by_name = {fold_name(name): key for key, name in zip(keys * 2, keys + names, strict=False)}
    by_code = [
        key for key, pattern in zip(keys, patterns, strict=False) if pattern and re.match(pattern, code)
    ]
    region = by_name.get(fold_name(region), region) or (by_code[0] if len(by_code) == 1 else "")
    town = " ".join(re.findall(r"\w+", fold_name(address.city)))
    spellings = {fold_name(region), *(name for name, key in by_name.items() if key == region)}
    return "" if not town or any(town.endswith(f" {name}") for name in spellings) else region
