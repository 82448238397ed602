"""Creates and reads the tokens of the links that confirm a sign-up. Nothing is stored.

A token is the encrypted sign-up, so that the link does not show the address.
"""

from __future__ import annotations

import base64
import hmac
from typing import NamedTuple

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESSIV

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.formats.encoding.url_tokens import decode_base64url
from veltrix.foundation.web.problems import Problem
from veltrix.ports.system import Clock


class SignUp(NamedTuple):
    """An address that somebody has entered, and that its owner has yet to confirm."""

    organizer: str
    email: str
    event: str = ""
    """The event whose sale the person waits for; empty for following the organizer."""


class SignUpTokens:
    def __init__(self, signer: Signer, clock: Clock) -> None:
        self._clock = clock
        self._cipher = AESSIV(hmac.digest(signer.secret, b"sign-up", "sha256"))

    def token(self, sign_up: SignUp) -> str:
        expires_ms = self._clock.now_ms() + limits.SIGN_UP_LINK_DAYS * limits.DAY_MS
        encrypted = self._cipher.encrypt(msgspec.msgpack.encode((sign_up, expires_ms)), None)
        return base64.urlsafe_b64encode(encrypted).decode().rstrip("=")

    def read(self, token: str) -> SignUp:
        """Raises `Problem` sign_up_link_over for a token that is invalid or has expired."""
        try:
            content = self._cipher.decrypt(decode_base64url(token), None)
        except (ValueError, InvalidTag):
            raise Problem("sign_up_link_over") from None
        sign_up, expires_ms = msgspec.msgpack.decode(content, type=tuple[SignUp, int])
        if expires_ms <= self._clock.now_ms():
            raise Problem("sign_up_link_over")
        return sign_up
