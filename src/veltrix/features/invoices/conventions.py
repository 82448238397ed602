"""Chooses how a new invoice follows the conventions of the seller's and the buyer's country.

The result is stored with the invoice, so that neither our updates nor those of a library change it.

Invoices without stored conventions keep the German layout. No address is refused for its postcode or state,
because the reference data has errors.
"""

from __future__ import annotations

import tomllib
from functools import cache
from importlib.resources import files
from typing import Final

from veltrix.features.invoices.content import InvoiceConventions, InvoiceParty, NumberStyle
from veltrix.formats.formatting.postal_addresses import address_lines
from veltrix.formats.texts import texts

_LETTER_PAPER: Final = frozenset("BZ CA CL CO CR GT MX NI PA PH PR SV US VE".split())  # noqa: SIM905 - shorter
"""The countries that use Letter paper, from CLDR data that Babel does not include."""


def choose_conventions(seller: InvoiceParty, buyer: InvoiceParty, language: str) -> InvoiceConventions:
    numbers, month_first = _formats(language, seller.country)
    return InvoiceConventions(
        address_lines(seller.address),
        address_lines(buyer.address),
        paper="us-letter" if seller.country in _LETTER_PAPER else "a4",
        words=_tax_words(seller.country, buyer.country, language),
        numbers=numbers,
        month_first=month_first,
    )


def _tax_words(seller: str, buyer: str, language: str) -> dict[str, str]:
    """Return the tax terms that override the language's default texts.

    `seller` and `buyer` are country codes.
    """
    templates = texts(language, "invoices")["local"]
    words = dict[str, str]()
    seller_names = _tax_names_in(seller, language)
    buyer_names = _tax_names_in(buyer, language)
    if tax := seller_names.get("tax"):
        words = {key: templates[key].replace("{tax}", tax) for key in ("price_taxed", "tax_on", "exempt")}
        words["tax"] = tax
    if name := seller_names.get("number"):
        words["vat_id"] = f"{name} {{number}}"
    if name := buyer_names.get("number"):
        words["buyer_vat_id"] = templates["buyer_vat_id"].format(name=name)
    return words


def _tax_names_in(country: str, language: str) -> dict[str, str]:
    names_by_language = _tax_names().get(country, {})
    return names_by_language.get(language) or names_by_language.get("any", {})


@cache
def _tax_names() -> dict[str, dict[str, dict[str, str]]]:
    """Return the local names of the tax (`tax`) and tax id (`number`), by country and language."""
    return tomllib.loads((files("veltrix.features.invoices") / "tax_names.toml").read_text("utf-8"))


@cache
def _formats(language: str, country: str) -> tuple[NumberStyle | None, bool]:
    """Return a country's number style, if unusual, and whether its dates start with the month.

    Both apply only in the country's own languages, because an English invoice from Germany is for foreigners.
    """
    from babel import Locale, localedata  # loading it would delay every start
    from babel.languages import get_official_languages

    name = f"{language}_{country}"
    if language not in get_official_languages(country, de_facto=True) or not localedata.exists(name):
        return None, False
    country_locale = Locale.parse(name)

    def style_of(locale: Locale) -> NumberStyle:
        symbols = locale.number_symbols["latn"]
        return NumberStyle(
            symbols.get("currencyDecimal", symbols["decimal"]),
            symbols.get("currencyGroup", symbols["group"]),
            locale.currency_formats["standard"].pattern.startswith("¤"),
        )

    style = style_of(country_locale)
    is_usual = style == style_of(Locale.parse(language, sep="-"))
    is_month_first = country_locale.date_formats["long"].pattern.startswith("M")
    return None if is_usual else style, is_month_first
