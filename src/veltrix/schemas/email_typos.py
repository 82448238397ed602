"""Finds typing errors in the domains of well-known mail providers: `gmial.com` was probably meant to be
`gmail.com`. The page's script does the same while people type (`assets/address.js`).

This is a question to people and never a rule, because any domain may exist.
"""

from __future__ import annotations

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
"""The providers that most people have their address at. The more common one comes first."""
_SHORT: Final = 7
"""Domains of up to so many characters are like others that exist: in them only swapped letters are errors."""


def meant(email: str) -> str | None:
    """The address that was probably meant; None if nothing looks wrong."""
    local, _, domain = email.strip().rpartition("@")
    domain = domain.lower()
    if not local or not domain or domain in DOMAINS:
        return None
    found = next((each for each in DOMAINS if _is_slip(domain, each)), None)
    return None if found is None else f"{local}@{found}"


def _is_slip(typed: str, known: str) -> bool:
    """Whether one letter is missing, too many or another one, or two are swapped."""
    shorter, longer = sorted((typed, known), key=len)
    at = next((place for place, letter in enumerate(shorter) if letter != longer[place]), len(shorter))
    if len(typed) == len(known):
        swapped = typed[at : at + 2] == known[at : at + 2][::-1] and typed[at + 2 :] == known[at + 2 :]
        return swapped or (len(known) > _SHORT and typed[at + 1 :] == known[at + 1 :])
    return len(known) > _SHORT and shorter[at:] == longer[at + 1 :]
