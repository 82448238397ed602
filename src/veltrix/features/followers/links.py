"""Creates, reads and revokes the links that confirm a sign-up.

A token is the encrypted sign-up, so that the link does not show the address. It works only while its record
exists, which has nothing but the keyed hash of the address, and expires with the link.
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
from veltrix.formats.encoding.encryption import AddressHashes
from veltrix.formats.encoding.url_tokens import decode_base64url
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.web.problems import Problem
from veltrix.ports.documents import Documents
from veltrix.ports.system import Clock, Entropy

_ID_BYTES: Final = 8


class SignUp(NamedTuple):
    """An address that somebody has entered, and that its owner has yet to confirm."""

    organizer: str
    email: str
    event: str = ""
    """The event whose sale the person waits for; empty for following the organizer."""


class SignUpLinks:
    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy, clock: Clock) -> None:
        self._clock = clock
        self._entropy = entropy
        self._hashes = AddressHashes.from_secret(signer.secret)
        self._cipher = AESSIV(hmac.digest(signer.secret, b"sign-up", "sha256"))
        self._records = RecordStore(documents, signer, entropy, "sign-up-link", str)
        """The value is the sign-up's `event`."""

    async def create(self, sign_up: SignUp) -> str:
        """Return the token of a new link."""
        organizer, email, event = sign_up
        link_id, now_ms = self._entropy.token(_ID_BYTES).hex(), self._clock.now_ms()
        expires_ms = now_ms + limits.SIGN_UP_LINK_DAYS * limits.DAY_MS
        address = self._hashes.of(organizer, email)
        await self._records.add(
            self._records.new(organizer, link_id, event, now_ms, about=address, expires_ms=expires_ms)
        )
        encrypted = self._cipher.encrypt(msgspec.msgpack.encode((sign_up, link_id)), None)
        return base64.urlsafe_b64encode(encrypted).decode().rstrip("=")

    async def read(self, token: str) -> SignUp:
        """Raises `Problem` sign_up_link_over for a token that is invalid, expired or revoked."""
        try:
            content = self._cipher.decrypt(decode_base64url(token), None)
            sign_up, link_id = msgspec.msgpack.decode(content, type=tuple[SignUp, str])
        except (ValueError, InvalidTag, msgspec.DecodeError):
            raise Problem("sign_up_link_over") from None
        record = await self._records.get(sign_up.organizer, link_id)
        if record is None or record.document.expires_ms <= self._clock.now_ms():
            raise Problem("sign_up_link_over", params={"link_organizer": sign_up.organizer})
        return sign_up

    async def use_up(self, sign_up: SignUp) -> None:
        """Revoke all links for a sign-up that is confirmed."""
        organizer, email, event = sign_up
        await self.revoke(organizer, self._hashes.of(organizer, email), event)

    async def revoke(self, organizer: str, address_hash: str, event: str | None = None) -> None:
        """Revoke the links to an address: all of them, or those of the sign-ups with this `event`."""
        for record in await self._records.load_all(organizer, about=address_hash):
            if event in (None, record.value):
                await self._records.remove(organizer, record.id)
