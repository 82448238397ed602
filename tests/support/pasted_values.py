"""Messy copy-and-paste input for testing both the server's and the browser's parsers."""

from __future__ import annotations

from random import Random

TICKET = "T1AAAAAAOIB234567QRSTUVWX"
AMOUNTS = [
    *((text, "EUR", "fr", 1250) for text in ("12 euros 50", "12 Euro 50")),
    *((text, "EUR", "de", 1250) for text in ("12,50", "12.5", "12,50 €", "EUR 12.50", "12€50", "12, 50")),
    *(
        (text, "EUR", "en", 1250)
        for text in ("Betrag: 12,50 €", "Price 12.50", "“12.50”", "12,50.", "１２，５０")
    ),
    *((text, "EUR", "fr", 1200) for text in ("12,-", "12,– €", "12.--", "12", "12.", "12 euros")),
    *((text, "EUR", "en", 125000) for text in ("1'250.00", "1.250,00", "1\u202f250,00", "1’250.–", "1,250")),
    ("1.250", "EUR", "de", 125000),
    ("Fr. 12.50", "CHF", "de", 1250),
    ("1.250", "JPY", "en", 1250),
    ("1.250", "KWD", "en", 1250),
    ("1,00,000.50", "INR", "en", 10000050),
    ("0.29", "EUR", "en", 29),
    ("kostenlos", "EUR", "de", 0),
    ("1,250", "EUR", "de", None),
    ("12,50", "JPY", "de", None),
    *((text, "EUR", "en", None) for text in ("1.250", "12 50", "10-20", "12 $", "USD: 12", "1e3", "25²", "")),
    *((text, "EUR", "en", None) for text in ("Price (CHF): 12", "12:50", "50 cent", "1.2.3", "12,505.505")),
]
"""Test cases of text, currency, language, and the expected amount in minor units, or None if invalid."""
_INVISIBLE = "\u200b\u200e\u200f\u202a\u202c\u2060\u2066\ufeff\u00ad\ufe0f"
_TYPOGRAPHIC = {" ": " \u00a0\u202f\u2009\u3000", "-": "-\u2010\u2011\u2013\u2014\u2212", "'": "'’ʼ"}
_QUOTES = (("", ""), ('"', '"'), ("„", "“"), ("«\u00a0", "\u00a0»"), ("‘", "’"))


def decorated(random: Random, value: str, labels: tuple[str, ...] = ()) -> str:
    """Return the value with a label, quotes, and typographic, full-width and invisible characters."""
    opening, closing = random.choice(_QUOTES)
    is_wide = random.random() < 0.2
    text = ""
    for char in random.choice(("", *labels)) + opening + value + closing:
        if char in _TYPOGRAPHIC:
            text += random.choice(_TYPOGRAPHIC[char])
        else:
            text += chr(ord(char) + 0xFEE0) if is_wide and char.isascii() else char
        text += random.choice(_INVISIBLE) if random.random() < 0.1 else ""
    return random.choice(("", " ", "\ufeff")) + text + random.choice(("", " ", "\n"))


def grouped(random: Random, value: str) -> str:
    """Return the value split into groups by a random separator, and sometimes in lower case."""
    size, separator = random.choice((2, 4, 5)), random.choice(("", " ", "-", "."))
    text = separator.join(value[start : start + size] for start in range(0, len(value), size))
    return random.choice((text, text.lower()))
