"""An order's referral: the label of the link that brought its buyer, such as `newsletter`.

Anybody can write a link, and the referral is stored unencrypted and shown in spreadsheets. So it is reduced
to a short label, and never refused: a strange link must not cost a sale.
"""

from __future__ import annotations

import re
import unicodedata
from typing import Final

from veltrix.domain import limits

_WORD: Final = re.compile(r"[^\W_]+(?:[._-][^\W_]+)*")
_AT_SIGN: Final = re.compile(r"@|%(25)*40")  # also if a link was encoded too often
_LONG_NUMBER: Final = re.compile(r"\d{9,}")  # longer than a date, and so perhaps a person's number


def clean_referral(text: str) -> str:
    """Return the text as a referral, or "" if it has no words or has an e-mail address.

    For example, "Spring Newsletter!" becomes "spring-newsletter". A referral stays as it is.
    """
    text = unicodedata.normalize("NFKC", text[: limits.TEXT_MAX_CHARS]).lower()
    if _AT_SIGN.search(text):
        return ""
    words = _WORD.findall(_LONG_NUMBER.sub(" ", text))
    return "-".join(words)[: limits.REFERRAL_MAX_CHARS].rstrip("._-")
