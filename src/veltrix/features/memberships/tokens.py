"""Creates and reads the tokens and codes that prove a member's address. Nothing is stored.

A token is the encrypted address, so that links and cookies do not show it. It says nothing about
memberships: each order looks the address up. A code is short enough to type, and is exchanged for a token.

Both work on the day of their issue and the next, in UTC. So whoever has reached the daily limit of mails
always has one that works.
"""

from __future__ import annotations

import base64
import hmac
from typing import Final, NamedTuple

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESSIV

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.formats.encoding.url_tokens import decode_base64url
from veltrix.formats.formatting.email_addresses import mailbox_of
from veltrix.ports.system import Clock

CODE_DIGITS: Final = 8


class ProvenAddress(NamedTuple):
    email: str
    last_day: int
    """The last day on which the proof works, counted from 1970."""


class ProofTokens:
    def __init__(self, signer: Signer, clock: Clock) -> None:
        self._clock = clock
        self._cipher = AESSIV(hmac.digest(signer.secret, b"membership proof", "sha256"))
        self._code_key = hmac.digest(signer.secret, b"membership code", "sha256")
        self._mark_key = hmac.digest(signer.secret, b"membership mark", "sha256")

    def prove(self, email: str, *, days: int = 1) -> ProvenAddress:
        """Return a proof that works today and for `days` further days."""
        return ProvenAddress(email, self._today() + days)

    def token(self, organizer: str, proof: ProvenAddress) -> str:
        """Return the token of a proof. It is deterministic, so that a repeated form is the same request."""
        encrypted = self._cipher.encrypt(msgspec.msgpack.encode(proof), [organizer.encode()])
        return base64.urlsafe_b64encode(encrypted).decode().rstrip("=")

    def read(self, organizer: str, token: str) -> ProvenAddress | None:
        """Return the proof in a token; None if it is invalid, expired or for another organizer."""
        try:
            content = self._cipher.decrypt(decode_base64url(token), [organizer.encode()])
        except (ValueError, InvalidTag):
            return None
        proof = msgspec.msgpack.decode(content, type=ProvenAddress)
        return proof if self._today() <= proof.last_day else None

    def mark(self, organizer: str, email: str) -> str:
        """Return a keyed hash by which a device notes the mailbox that it asked for. It proves nothing."""
        return hmac.digest(self._mark_key, f"{organizer}\0{mailbox_of(email)}".encode(), "sha256")[:16].hex()

    def code(self, organizer: str, email: str) -> str:
        return self._code_of_day(organizer, email, self._today())

    def is_code(self, organizer: str, email: str, typed: str) -> bool:
        digits = "".join(str(int(character)) for character in typed if character.isdecimal())
        today = self._today()
        codes = [self._code_of_day(organizer, email, day) for day in (today, today - 1)]
        return any(hmac.compare_digest(digits, code) for code in codes)

    def _code_of_day(self, organizer: str, email: str, day: int) -> str:
        digest = hmac.digest(self._code_key, f"{organizer}\0{email}\0{day}".encode(), "sha256")
        return str(int.from_bytes(digest, "big") % 10**CODE_DIGITS).zfill(CODE_DIGITS)

    def _today(self) -> int:
        return self._clock.now_ms() // limits.DAY_MS
