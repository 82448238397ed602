"""Creates, reads and revokes the links that confirm a sign-up.

A token is the encrypted sign-up, so that the link does not show the address. It works only while its record
exists, which has nothing but the keyed hash of the address. The links of a repeated sign-up share one record,
which expires with the newest link.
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


class Link(NamedTuple):
    """The content of a token."""

    sign_up: SignUp
    record_id: str
    expires_ms: int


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
        address, now_ms = self._hashes.of(organizer, email), self._clock.now_ms()
        expires_ms = now_ms + limits.SIGN_UP_LINK_DAYS * limits.DAY_MS
        for record in await self._records.load_all(organizer, about=address):
            if record.value == event and await self._records.change(record, event, expires_ms=expires_ms):
                break
        else:
            record_id = self._entropy.token(_ID_BYTES).hex()
            record = self._records.new(
                organizer, record_id, event, now_ms, about=address, expires_ms=expires_ms
            )
            await self._records.add(record)
        encrypted = self._cipher.encrypt(msgspec.msgpack.encode(Link(sign_up, record.id, expires_ms)), None)
        return base64.urlsafe_b64encode(encrypted).decode().rstrip("=")

    def decrypt(self, token: str) -> Link:
        """Like `read`, but also accepts a link that is expired or revoked."""
        try:
            return msgspec.msgpack.decode(self._cipher.decrypt(decode_base64url(token), None), type=Link)
        except (ValueError, InvalidTag, msgspec.DecodeError):
            raise Problem("sign_up_link_over") from None

    async def read(self, token: str) -> SignUp:
        """Raises `Problem` sign_up_link_over for a token that is invalid, expired or revoked."""
        sign_up, record_id, expires_ms = self.decrypt(token)
        record = await self._records.get(sign_up.organizer, record_id)
        if record is None or expires_ms <= self._clock.now_ms():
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
