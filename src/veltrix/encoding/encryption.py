"""Encrypts personal data, and makes the keyed hashes that identify people without naming them.

An encrypted payload is AES-256-GCM under a random key of its own: version byte, nonce, ciphertext with tag.
The event, command, key id and form version are authenticated with it, so a payload that was moved elsewhere
does not decrypt. Keyed hashes are HMAC-SHA256 under a key of the event with a prefix for each purpose: 128
bits in hex.
"""

from __future__ import annotations

import unicodedata
from hashlib import blake2b
from typing import Final

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.hmac import HMAC

from veltrix.domain.registration import EncryptedPayload, Registration
from veltrix.formatting.sanitizing import code_spellings, code_variants

BOX_VERSION: Final = 1
NONCE_BYTES: Final = 12
KEY_BYTES: Final = 32
_TAG_BYTES: Final = 16
_HASH_BYTES: Final = 16
_VERSION_BYTE: Final = bytes([BOX_VERSION])

Answer = str | bool | int | float | list[str]


class PayloadBroken(ValueError):
    """The payload does not decrypt under its key: it was altered or moved, or has an unknown version."""


class Attendee(msgspec.Struct, omit_defaults=True):
    """The person on a seat, if that is not the contact."""

    name: str
    email: str | None = None


class Consent(msgspec.Struct, omit_defaults=True):
    """What the person agreed to. Without `time` it was when the command was decided. `withdrawn` is when they
    took it back."""

    key: str
    version: str
    time: str | None = None
    withdrawn: str | None = None


class EntryBefore(msgspec.Struct):
    """The entry in somebody's calendar for the date instead of which they took another one. Its SEQUENCE is
    not above `sequence`."""

    uid: str
    sequence: int


class DateBefore(msgspec.Struct):
    """The date instead of which somebody took another one: the local time when it `starts`, and whether it
    was `booked` with others."""

    starts: str
    booked: bool


class Person(msgspec.Struct, omit_defaults=True):
    """The personal data of a command. `attendees` and `seat_answers` have an entry for each seat.

    `quiet`: they get no mail about being registered. `listed`: they get one about all dates that they booked
    together instead. `entry`: what is in their calendar, and moves to this date. `of_contact`: the ticket was
    passed on to them by the contact of its registration, and not by its attendee. `instead_of`: the date that
    they gave up for this one.
    """

    name: str
    email: str
    locale: str = "en"
    attendees: list[Attendee | None] = []
    answers: dict[str, Answer] = {}
    seat_answers: list[dict[str, Answer] | None] = []
    metadata: dict[str, str] = {}
    consents: list[Consent] = []
    quiet: bool = False
    listed: bool = False
    entry: EntryBefore | None = None
    of_contact: bool = False
    instead_of: DateBefore | None = None

    def entry_of(self, registration: str, sequence: int) -> tuple[str, int]:
        """The UID and SEQUENCE of their calendar entry, after the fact with this number."""
        if self.entry is None:
            return registration, sequence
        return self.entry.uid, self.entry.sequence + sequence

    def booked_with_others(self, registration: Registration) -> bool:
        """Whether other dates may belong to theirs. One that was taken instead has a booking in any case."""
        if self.instead_of is not None and not self.instead_of.booked:
            return False
        return bool(registration.booking) and not registration.is_passed_on


_encoder = msgspec.json.Encoder()
_decoder = msgspec.json.Decoder(Person)


def seal(
    person: Person, key: bytes, nonce: bytes, event: str, command: str, key_id: str, form: int
) -> EncryptedPayload:
    """Encrypt the personal data of a command. Each key is used only once, and the nonce is random
    nevertheless."""
    return seal_content(_encoder.encode(person), key, nonce, event, command, key_id, form)


def seal_content(
    plain: bytes, key: bytes, nonce: bytes, event: str, command: str, key_id: str, form: int = 0
) -> EncryptedPayload:
    """Encrypt something else of a command in the same way, such as what is on an invoice."""
    aad = _aad(event, command, key_id, form)
    return EncryptedPayload(
        key_id, command, form, _VERSION_BYTE + nonce + AESGCM(key).encrypt(nonce, plain, aad)
    )


def decrypt_payload(box: EncryptedPayload, event: str, key: bytes | None) -> Person | None:
    """Decrypt personal data; None if its key is gone because the person was erased. Raises
    `PayloadBroken`."""
    plaintext = open_content(box, event, key)
    try:
        return None if plaintext is None else _decoder.decode(plaintext)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise PayloadBroken(f"box of key {box.key_id} does not open: {type(error).__name__}") from None


def open_content(box: EncryptedPayload, event: str, key: bytes | None) -> bytes | None:
    """Decrypt the result of `seal_content`; None if its key is gone. Raises `PayloadBroken`."""
    if key is None:
        return None
    sealed = box.sealed
    if len(sealed) < 1 + NONCE_BYTES + _TAG_BYTES or sealed[0] != BOX_VERSION:
        raise PayloadBroken(f"box of key {box.key_id} has no known version")
    aad = _aad(event, box.command, box.key_id, box.form_version)
    try:
        return AESGCM(key).decrypt(sealed[1 : 1 + NONCE_BYTES], sealed[1 + NONCE_BYTES :], aad)
    except InvalidTag as error:
        raise PayloadBroken(f"box of key {box.key_id} does not open: {type(error).__name__}") from None


def _aad(event: str, command: str, key_id: str, form: int) -> bytes:
    return f"{event}\0{command}\0{key_id}\0{form}".encode()


def _fold(text: str) -> str:
    """Casefold and normalize until nothing changes, because each may undo the other."""
    while True:
        folded = unicodedata.normalize("NFC", unicodedata.normalize("NFC", text).casefold())
        if folded == text:
            return folded
        text = folded


class KeyedHashes:
    """The hashes of one event under its key: for people, access codes and requests.

    Creating an HMAC takes four times as long as using it, so there is one for each purpose that is copied.
    """

    __slots__ = ("_code", "_person", "_request", "_single_use")

    def __init__(self, key: bytes) -> None:
        self._person = _keyed(key, b"p\0")
        self._code = _keyed(key, b"a\0")
        self._request = _keyed(key, b"f\0")
        self._single_use = _keyed(key, b"s\0")

    def person(self, email: str) -> str:
        """The hash of the person with this canonical e-mail address."""
        return _hash(self._person, email.encode())

    def access_code(self, code: str) -> str:
        """The hash of a new access code, ignoring letter case and surrounding spaces."""
        return _hash(self._code, code_spellings(code)[0].encode())

    def access_codes(self, code: str) -> list[str]:
        """All possible hashes of a code that somebody typed or copied, the most likely first."""
        typed = (*code_spellings(code), _fold(code.strip()))  # the last is release 0.1's
        spellings = dict.fromkeys((*typed, *code_variants(typed[0])))
        return [_hash(self._code, each.encode()) for each in spellings]

    def single_use_code(self, content: bytes) -> str:
        """The hash that a single-use code is made of."""
        return _hash(self._single_use, content)

    def request(self, canonical: bytes) -> str:
        """The fingerprint of a request in canonical form."""
        return _hash(self._request, canonical)


def _keyed(key: bytes, domain: bytes) -> HMAC:
    keyed = HMAC(key, SHA256())
    keyed.update(domain)
    return keyed


def _hash(keyed: HMAC, content: bytes) -> str:
    copied = keyed.copy()
    copied.update(content)
    return copied.finalize()[:_HASH_BYTES].hex()


def seal_secret(secret: bytes, key: bytes, nonce: bytes, owner: str, name: str) -> bytes:
    """Encrypt an organizer's secret, such as an endpoint's signing key, under a key of the deployment.

    `owner` and `name` (the endpoint's and the secret's id) are authenticated with it.
    """
    return _VERSION_BYTE + nonce + AESGCM(key).encrypt(nonce, secret, f"{owner}\0{name}".encode())


def open_secret(sealed: bytes, key: bytes, owner: str, name: str) -> bytes:
    """Decrypt the result of `seal_secret`. Raises `PayloadBroken`, also for the key of another deployment."""
    if len(sealed) < 1 + NONCE_BYTES + _TAG_BYTES or sealed[0] != BOX_VERSION:
        raise PayloadBroken(f"secret {name} has no known version")
    try:
        return AESGCM(key).decrypt(
            sealed[1 : 1 + NONCE_BYTES], sealed[1 + NONCE_BYTES :], f"{owner}\0{name}".encode()
        )
    except InvalidTag:
        raise PayloadBroken(f"secret {name} does not open: was it sealed under another master key?") from None


def members_key(secret: bytes) -> bytes:
    """The key that members' names and addresses are encrypted with, from the secret of links."""
    return blake2b(secret, digest_size=KEY_BYTES, person=b"veltrix-members").digest()


class AddressHashes:
    """Hashes of e-mail addresses for lists that outlive an event. They differ for each organizer."""

    __slots__ = ("_keyed",)

    def __init__(self, key: bytes) -> None:
        self._keyed = _keyed(key, b"o\0")

    @classmethod
    def under(cls, secret: bytes) -> AddressHashes:
        """The hashes of a deployment, from the secret of its links (`Signer.secret`). Registration and
        notification both have it, so they make the same hashes."""
        return cls(_keyed(secret, b"addresses").finalize())

    def of(self, organizer: str, canonical: str) -> str:
        """The hash of a canonical address (`addresses.canonical_email`) for this organizer."""
        return _hash(self._keyed, f"{organizer}\0{canonical}".encode())
