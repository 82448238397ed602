"""Reads the VAT IDs and tax numbers of any country as people paste them.

Only format and check digits are validated; no registry is queried. Outside the EU, Great Britain,
Switzerland and Norway, businesses have several kinds of numbers, so an unknown one is accepted as entered.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from stdnum.ch import uid as swiss
from stdnum.eu import vat as european
from stdnum.gb import vat as british
from stdnum.no import orgnr as norwegian
from stdnum.util import get_cc_module

from veltrix.domain.countries import COUNTRIES
from veltrix.formats.formatting.pasted_text import Labels, plain_text, unwrapped

_SEPARATORS: Final = re.compile(r"[\W_]+")
_WORD: Final = re.compile(r"[^\W_]+")
# Three VAT prefixes are not ISO country codes: EL (Greece), XI (Northern Ireland), and EU (businesses from
# outside the EU that are registered in it).
_EUROPEAN: Final = frozenset(country.upper() for country in european.MEMBER_STATES) | {"EL", "EU"}
_VALIDATED_COUNTRIES: Final = _EUROPEAN | {"GB", "CH", "NO"}
_COUNTRY_PREFIXES: Final = frozenset({*COUNTRIES, "EL", "XI"})
"""What a VAT ID in an electronic invoice may begin with (rule BR-CO-09 of the standard EN 16931)."""
# Patterns, separated by spaces, for the words that people paste before a number, as in "VAT reg. no. 123".
# The last two tell "no" (number) from Norway's prefix NO. It is a label if a dot follows, or if it is a "No"
# or "no" after other text and the Norwegian suffix MVA does not follow.
_LABELS: Final = Labels(
    r"vat tax gst hst ust uid mwst tva btw iva moms mva abn ein tin trn gstin bn rfc siren siret id nr cf st "
    r"\w*steuer\w* \w*nummer \w*nr n[°º] number num[ée]ro fiscale? reg(?:istration)? identification "
    r"(?<=.)(?-i:[Nn]o)(?!.*MVA) no(?=\.)"
)
_NATIONAL_NUMBERS: Final = {
    "AT": ("tin",), "DE": ("stnr",), "FR": ("siret", "siren"), "GB": ("utr",), "IT": ("codicefiscale",),
    "PL": ("regon",),
}  # fmt: skip
"""The `stdnum` modules that validate each country's national tax or company numbers."""
_LABEL_LIKE_COUNTRY_CODES: Final = frozenset({"BN", "CF", "ID", "NR", "ST"})
"""Country codes that are also the last word of labels."""
_ATTACHED_LABEL: Final = re.compile(
    r"^(?:VAT|TVA|BTW|UID|USTID(?:NR)?|P?IVA|NI[PF]|CIF|CVR|ABN)", re.IGNORECASE
)
_REMARK: Final = re.compile(r"(?<=\w) ?\(\D*$")
"""A trailing remark in parentheses that has no digits."""
_LAST_WORD: Final = re.compile(r"[\W_]+[^\W\d_]{3,}$")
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
    """Return an example VAT ID for an error message, or "" if there is none.

    The example is chosen by the prefix in `text`, or else by the `country` of the address.
    """
    typed_prefix = "".join(_candidates(text, country)[:1])[:2].upper()
    return EXAMPLES.get(_prefix_of(typed_prefix)) or EXAMPLES.get(_prefix_of(country), "")


def parse_tax_number(text: str) -> str:
    """A national tax number without its label. Its separators stay, because tax offices print them."""
    return _LABELS.remove(plain_text(text))


def parse_national_number(text: str, country: str) -> str:
    """Parse a national tax or company number, which buyers without a VAT ID enter.

    Return "" if it is invalid.
    """
    number = parse_tax_number(text)
    modules = (get_cc_module(country, name) for name in _NATIONAL_NUMBERS.get(country, ()))
    return number if any(module and module.is_valid(number) for module in modules) else ""


def parse_vat_id(text: str, country: str) -> str | None:
    """Return the VAT ID as printed on invoices, or None if it is invalid.

    `country` comes from the address.
    """
    candidates = _candidates(text, country)
    if not candidates:
        return None
    for candidate in _with_fewer_words(candidates):
        number = _compact(candidate)
        if vat_id := _format_if_valid(number, candidate) or _format_if_valid(
            _prefix_of(country) + number, candidate
        ):
            return vat_id
        if country not in _VALIDATED_COUNTRIES and _is_national_vat_id(number, country):
            return candidate.upper()
    number = _compact(candidates[0])
    # No candidate is valid. Accept the text anyway if its prefix, or else the address, belongs to a country
    # that is not validated. Four leading letters are taken as part of the number, not as a country prefix.
    has_unvalidated_prefix = number[:2] in COUNTRIES and number[:2] not in _VALIDATED_COUNTRIES
    must_be_valid = country in _VALIDATED_COUNTRIES or (
        number[:2] in _VALIDATED_COUNTRIES and not number[:4].isalpha()
    )
    return candidates[0] if has_unvalidated_prefix or not must_be_valid else None


def international_vat_id(vat_id: str, country: str) -> str:
    """A parsed VAT ID with its country in front; empty if it is another kind of tax number, such as an EIN
    of the USA."""
    number = _compact(vat_id)
    written = "".join(vat_id.split()).upper()
    prefix = number[:2]
    if prefix in _COUNTRY_PREFIXES and _format_if_valid(number, vat_id):
        return number
    if _format_if_valid(_prefix_of(country) + number, vat_id) or _is_national_vat_id(number, country):
        return number if prefix == country else _prefix_of(country) + number
    # If the number begins with four letters, the first two may equal another country's code by chance.
    has_country = prefix in _COUNTRY_PREFIXES and (prefix == country or not number[:4].isalpha())
    return written if has_country and written.startswith(prefix) else ""


def _candidates(text: str, country: str) -> list[str]:
    """Return the substrings that may be the number.

    The first starts at the digits or their country prefix; the others include earlier words, because some
    numbers begin with letters.
    """
    plain = _LABELS.remove(re.sub(r"^\D*:", "", _REMARK.sub("", plain_text(text))))
    words = list(_WORD.finditer(plain))
    start_index = next((index for index, word in enumerate(words) if re.search("[0-9]", word[0])), None)
    if start_index is None:
        return []
    previous_word = words[start_index - 1][0] if start_index else ""
    number = _compact(plain[words[start_index].start() :])
    # If the whole text is one word and the number, that word is not taken for a label.
    has_other_text = _compact(plain_text(text)) != previous_word.upper() + number
    is_label = has_other_text and _is_label(previous_word, number, country)
    if previous_word.upper() in {*_COUNTRY_PREFIXES, "EU", "CHE", "ATU"} and not is_label:
        start_index -= 1
    return [plain[word.start() :] for word in reversed(words[max(0, start_index - 2) : start_index + 1])]


def _is_label(word: str, number: str, country: str) -> bool:
    """Return whether the `word` before a number ends a label ("Tax ID") rather than being a country
    prefix.
    """
    if word == "NO":  # either "number" or Norway's prefix
        is_local = country != "NO" and _format_if_valid(_prefix_of(country) + number, number)
        return bool(is_local or not _format_if_valid(word + number, number))
    return not word.isupper() or word in _LABEL_LIKE_COUNTRY_CODES or number[:2] in _VALIDATED_COUNTRIES


def _with_fewer_words(candidates: list[str]) -> Iterator[str]:
    """Yield the candidates, and variants of them without an attached label or a trailing word."""
    for candidate in (*candidates, _ATTACHED_LABEL.sub("", candidates[0])):
        yield candidate
        yield unwrapped(_LAST_WORD.sub("", candidate))


def _format_if_valid(number: str, typed: str) -> str:
    """Return the printed form of a number whose country prefix has check rules, or "" if it is invalid."""
    prefix = _prefix_of(number[:2])
    if prefix in _EUROPEAN and european.is_valid(prefix + number[2:]):
        return european.validate(prefix + number[2:])
    if prefix == "GB" and british.is_valid(number):
        return prefix + british.validate(number)
    is_swiss = prefix == "CH" and swiss.is_valid(re.sub("(MWST|TVA|IVA|TPV|VAT)+$", "", number))
    is_norwegian = prefix == "NO" and norwegian.is_valid(re.sub("^NO|MVA$", "", number))
    return typed.upper() if is_swiss or is_norwegian else ""


def _is_national_vat_id(number: str, country: str) -> bool:
    module = get_cc_module(country, "vat") if country in COUNTRIES else None
    return module is not None and module.is_valid(number)


def _compact(text: str) -> str:
    return _SEPARATORS.sub("", text).upper()


def _prefix_of(country: str) -> str:
    """Return a country's VAT prefix, which differs from its ISO code for Greece."""
    return "EL" if country == "GR" else country
