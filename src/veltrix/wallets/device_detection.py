"""Which wallet a phone has."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

_PHONES: Final = {b"iphone": "apple", b"android": "google"}


def wallets_of(headers: Mapping[bytes, bytes], offered: Sequence[str]) -> list[str]:
    """The wallets to offer to whoever sent a request: that of their phone, on other devices all."""
    browser = headers.get(b"user-agent", b"").lower()
    own = next((wallet for sign, wallet in _PHONES.items() if sign in browser), None)
    return [each for each in offered if own in (None, each)]
