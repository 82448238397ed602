"""Chooses between Apple Wallet and Google Wallet by a request's User-Agent."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

_WALLET_BY_USER_AGENT: Final = {b"iphone": "apple", b"android": "google"}


def wallets_for_device(headers: Mapping[bytes, bytes], offered: Sequence[str]) -> list[str]:
    """Filter the offered wallets: Apple Wallet for an iPhone, Google Wallet for Android, and all wallets
    for other devices.
    """
    user_agent = headers.get(b"user-agent", b"").lower()
    native_wallet = next(
        (wallet for marker, wallet in _WALLET_BY_USER_AGENT.items() if marker in user_agent), None
    )
    return [wallet for wallet in offered if native_wallet in (None, wallet)]
