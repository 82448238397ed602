"""National profiles of the electronic invoice: which one an invoice follows, and what a seller needs for it.

The profile is chosen when an invoice is requested, and stored with its texts. Without one, it is plain
EN 16931. Nothing is made up to satisfy a profile.
"""

from __future__ import annotations

import re
from typing import Final

from stdnum.fr import siren

from veltrix.features.invoices.content import InvoiceParty, Profile

_EMAIL: Final = re.compile(r"[^@\s]+@([^@.\s]+\.)+[^@.\s]+")
_SIREN_OR_SIRET: Final = re.compile(r"(?<![0-9W])((?:[0-9][\s.]?){8}[0-9])(?:(?:[\s.]?[0-9]){5})?(?![0-9])")
"""A French company number. Nine digits after a W are an association's number from another register."""
_FRENCH_VAT_ID: Final = re.compile(r"FR..(?!000)([0-9]{9})")
"""A French VAT ID, which ends with the SIREN except in Monaco."""
FRENCH_VAT_PERCENTS: Final = frozenset(
    {0, 0.9, 1.05, 1.75, 2.1, 5.5, 7, 8.5, 9.2, 9.6, 10, 13, 19.6, 20, 20.6}
)
"""The only rates that the French rules accept."""


def choose_profile(seller: InvoiceParty, buyer: InvoiceParty) -> Profile | None:
    if buyer.leitweg_id and not missing_for(Profile.XRECHNUNG, seller):
        return Profile.XRECHNUNG
    if seller.country == "FR" and not missing_for(Profile.FRANCE, seller):
        return Profile.FRANCE
    return None


def missing_for(profile: Profile, seller: InvoiceParty) -> list[str]:
    """Return the names of the seller details that the profile requires and that are missing."""
    email = seller.email.strip() if _EMAIL.fullmatch(seller.email.strip()) else ""
    if profile is Profile.FRANCE:
        needed = {"siren": siren_of(seller), "email": email}
    else:
        needed = {
            "contact": seller.contact,
            "phone": seller.phone,
            "email": email,
            "postal_code": seller.postal_code,
        }
    return [name for name, value in needed.items() if not value]


def siren_of(party: InvoiceParty) -> str:
    """Return the French company number (SIREN), or "" if there is none.

    It is taken from a text such as "RCS Paris 123 456 782", a SIRET or the VAT ID.
    """
    candidates = [
        *_SIREN_OR_SIRET.findall(f"{party.registration}, {party.tax_number}"),
        *_FRENCH_VAT_ID.findall("".join(party.vat_id.split()).upper()),
    ]
    numbers = (re.sub(r"[\s.]", "", candidate) for candidate in candidates)
    return next((number for number in numbers if siren.is_valid(number)), "")
