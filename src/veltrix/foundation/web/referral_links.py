"""Reads the referral from a page's URL, and writes it into the links that lead on to the checkout.

It travels as the parameter `ref`, without a cookie. Proxies leave `utm_source` out of their cache keys, so no
cached response may depend on that parameter. On pages, `referral.js` passes it on as `ref` instead.
"""

from __future__ import annotations

from typing import Final
from urllib.parse import quote

from starlette.types import Scope

from veltrix.domain.orders.referrals import clean_referral
from veltrix.foundation.web.url_repair import lenient_query

REFERRAL_FIELD: Final = "ref"
"""The name of the query parameter, and of the checkout's hidden field."""


def url_referral(scope: Scope) -> str:
    """The referral in the URL's `ref`, or ""."""
    if b"ref=" not in scope["query_string"]:
        return ""
    return clean_referral(lenient_query(scope).get(REFERRAL_FIELD, ""))


def redirected_referral(scope: Scope) -> str:
    """The referral that a redirect must pass on, as no script runs. Such a redirect must not be cached."""
    return url_referral(scope) or clean_referral(lenient_query(scope).get("utm_source", ""))


def referral_query(referral: str, separator: str = "&") -> str:
    """The text to append to a link, such as `&ref=newsletter`; "" without a referral."""
    return f"{separator}{REFERRAL_FIELD}={quote(referral)}" if referral else ""
