"""Remembers the rate limits that Mollie reports for each merchant, separately for reads and writes."""

from __future__ import annotations

import re
from collections.abc import Mapping
from hashlib import sha256
from typing import Final

from cachetools import LRUCache

from veltrix.domain import limits
from veltrix.ports.payment_provider import RateLimit

_RATES_KEPT: Final = 2_000
_RATE: Final = re.compile(r";\s*q=([1-9][0-9]{0,8})\s*(?:[;,]|$)")
"""Finds the rate in `"get-v2-payments";q=20;w=3`. Mollie's `q` is per second, whatever `w` is."""


class MollieRates:
    def __init__(self) -> None:
        self._rates = LRUCache[tuple[bytes, str], int](_RATES_KEPT)

    def note(self, secret: str, method: str, headers: Mapping[str, str]) -> None:
        """Note the rate in the response to a GET or POST. Some merchants get no such header."""
        if match := _RATE.search(headers.get("ratelimit-policy", "")):
            self._rates[_key(secret, method)] = min(int(match[1]), limits.PROVIDER_RATE_MAX // 2)

    def limit(self, secret: str) -> RateLimit | None:
        """Return the account's limit. A buyer needs one write and one read, so the lower rate counts."""
        rates = filter(None, (self._rates.get(_key(secret, method)) for method in ("GET", "POST")))
        rate = min(rates, default=None)
        return None if rate is None else RateLimit(total=2 * rate, endpoint=rate)


def _key(secret: str, method: str) -> tuple[bytes, str]:
    return sha256(secret.encode()).digest(), method
