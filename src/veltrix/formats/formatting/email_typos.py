"""Detects typos in the domains of well-known mail providers: `gmial.com` probably means `gmail.com`.

The result is only a suggestion and never a validation error, because any domain may exist. The page's script
does the same in the browser (`assets/address.js`).
"""

from __future__ import annotations

from functools import lru_cache
from typing import Final

DOMAINS: Final = (
    "gmail.com", "googlemail.com", "outlook.com", "outlook.de", "outlook.fr", "hotmail.com",
    "hotmail.de", "hotmail.fr", "hotmail.co.uk", "live.com", "live.de", "live.fr", "msn.com",
    "yahoo.com", "yahoo.de", "yahoo.fr", "yahoo.co.uk", "ymail.com", "icloud.com", "me.com",
    "mac.com", "aol.com", "aol.de", "proton.me", "protonmail.com", "pm.me", "gmx.de", "gmx.net",
    "gmx.at", "gmx.ch", "gmx.com", "gmx.fr", "web.de", "t-online.de", "freenet.de", "posteo.de",
    "mailbox.org", "arcor.de", "vodafone.de", "bluewin.ch", "orange.fr", "wanadoo.fr", "free.fr",
    "laposte.net", "sfr.fr", "neuf.fr", "btinternet.com", "outlook.be", "outlook.es", "outlook.it",
    "outlook.at", "hotmail.be", "hotmail.es", "hotmail.it", "yahoo.be", "yahoo.es", "yahoo.it",
    "yahoo.at",
)  # fmt: skip
"""The most common providers, the more common first."""
_SHORT_DOMAIN_CHARS: Final = 7
"""Domains up to this length resemble other real ones, so only swapped letters count as typos in them."""


def suggest_email_correction(email: str) -> str | None:
    """Return the address that was probably meant; None if nothing looks wrong."""
    local, _, domain = email.strip().rpartition("@")
    domain = domain.lower()
    if not local or not domain or domain in DOMAINS:
        return None
    intended = _intended_domain(domain)
    return None if intended is None else f"{local}@{intended}"


@lru_cache(maxsize=1_024)
def _intended_domain(domain: str) -> str | None:
    similar = (provider for provider in DOMAINS if abs(len(provider) - len(domain)) <= 1)
    return next((provider for provider in similar if _is_typo(domain, provider)), None)


def _is_typo(typed: str, known: str) -> bool:
    """Return whether one letter is missing, added or replaced, or two adjacent ones are swapped."""
    shorter, longer = sorted((typed, known), key=len)
    first_difference = next(
        (index for index, letter in enumerate(shorter) if letter != longer[index]), len(shorter)
    )
    # The parts from the first difference on.
    shorter_rest, longer_rest = shorter[first_difference:], longer[first_difference:]
    is_short_domain = len(known) <= _SHORT_DOMAIN_CHARS
    if len(typed) == len(known):
        is_swapped = shorter_rest[:2] == longer_rest[:2][::-1] and shorter_rest[2:] == longer_rest[2:]
        is_replaced = shorter_rest[1:] == longer_rest[1:]
        return is_swapped or (is_replaced and not is_short_domain)
    is_missing_or_added = shorter_rest == longer_rest[1:]
    return is_missing_or_added and not is_short_domain
