"""Encrypts personal data, and computes the keyed hashes that identify people without naming them.

The log and the ledger are immutable, so each payload has a random key of its own, and erasure destroys that
key. A payload is AES-256-GCM: version byte, nonce, ciphertext with tag. The event, command, key id and form
version are authenticated with it, so a moved payload does not decrypt. Keyed hashes are HMAC-SHA256 under a
key of the event, with a prefix for each purpose: 128 bits in hex.
"""

from __future__ import annotations

import unicodedata
from dataclasses import dataclass, field
from hashlib import blake2b
from typing import Final

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, AESSIV
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.hmac import HMAC

from veltrix.domain.commands import Actor
from veltrix.domain.orders.registration import EncryptedPayload, Registration
from veltrix.formats.formatting.sanitizing import code_spellings, code_variants

PAYLOAD_VERSION: Final = 1
NONCE_BYTES: Final = 12
KEY_BYTES: Final = 32
_TAG_BYTES: Final = 16
_HASH_BYTES: Final = 16
_PERSON_PREFIX: Final = b"p\0"
_VERSION_BYTE: Final = bytes([PAYLOAD_VERSION])

Answer = str | bool | int | float | list[str]
"""An answer to a form question."""


class DecryptionError(ValueError):
    """The payload does not decrypt under its key: it was altered or moved, or has an unknown version."""


class Attendee(msgspec.Struct, omit_defaults=True):
    """The attendee of a seat, if different from the contact."""

    name: str
    email: str | None = None


class Consent(msgspec.Struct, omit_defaults=True):
    """What the person agreed to. Without `time`, it was given when the command was decided. `withdrawn` is
    the time of its withdrawal. `text` is the wording of the form's question at that time."""

    key: str
    version: str
    time: str | None = None
    withdrawn: str | None = None
    text: str | None = None


_SEQUENCE_MAX: Final = 2**31 - 1  # RFC 5545, 3.3.8


class EntryBefore(msgspec.Struct):
    """After a rebooking: the attendee's calendar entry for the original occurrence. Its SEQUENCE is at most
    `sequence`."""

    uid: str
    sequence: int


class DateBefore(msgspec.Struct):
    """After a rebooking: the local time when the original occurrence `starts`, and whether it was `booked`
    together with others."""

    starts: str
    booked: bool


class Person(msgspec.Struct, omit_defaults=True):
    """The personal data of a command. `attendees` and `seat_answers` have an entry for each seat.

    `quiet`: send no confirmation mail. `listed`: one mail for the whole booking is sent instead.
    `of_contact`: the ticket was transferred to this person by the contact of its registration, not by its
    attendee. After a rebooking, `instead_of` is the original occurrence and `entry` the calendar entry that
    moves to this one. `decline_note` is what the organizer wrote when declining the application.
    `combined` is the hash of a mailbox that was beyond its limit, and got a combined mail instead.
    """

    name: str
    email: str
    locale: str = "en"
    attendees: list[Attendee | None] = []
    answers: dict[str, Answer] = {}
    ticket_answers: list[dict[str, Answer] | None] = msgspec.field(default_factory=list, name="seat_answers")
    metadata: dict[str, str] = {}
    consents: list[Consent] = []
    quiet: bool = False
    listed: bool = False
    entry: EntryBefore | None = None
    of_contact: bool = False
    instead_of: DateBefore | None = None
    decline_note: str = ""
    combined: str = ""
    metadata_authors: dict[str, Actor] = {}
    """Who wrote each key of `metadata`. A stored key may have no author."""

    def calendar_uid_and_sequence(self, registration: str, sequence: int) -> tuple[str, int]:
        """The UID and SEQUENCE of the person's calendar entry, after the fact with this sequence number."""
        if self.entry is None:
            return registration, sequence
        return self.entry.uid, min(self.entry.sequence + sequence, _SEQUENCE_MAX)

    def booked_with_others(self, registration: Registration) -> bool:
        """Whether the registration may be one of several in a booking. Having a booking id is not enough:
        every rebooking has one."""
        if self.instead_of is not None and not self.instead_of.booked:
            return False
        return bool(registration.booking) and not registration.is_passed_on


@dataclass(slots=True)
class PersonalData:
    """The decrypted personal data of a registration. Erased people are None."""

    person: Person | None
    """The registration's contact."""
    form_version: int
    tickets: dict[int, Person | None] = field(default_factory=dict)
    """The ticket holders whose data is encrypted separately, by ticket number."""


_encoder = msgspec.json.Encoder()
_decoder = msgspec.json.Decoder(Person)


def encrypt_person(
    person: Person, key: bytes, nonce: bytes, event: str, command: str, key_id: str, form_version: int
) -> EncryptedPayload:
    """Encrypt the personal data of a command. The nonce is random, although each key is used only once."""
    return encrypt_content(_encoder.encode(person), key, nonce, event, command, key_id, form_version)


def encrypt_content(
    plaintext: bytes, key: bytes, nonce: bytes, event: str, command: str, key_id: str, form_version: int = 0
) -> EncryptedPayload:
    """Encrypt other content of a command in the same way as personal data, such as an invoice."""
    aad = _associated_data(event, command, key_id, form_version)
    return EncryptedPayload(
        key_id, command, form_version, _VERSION_BYTE + nonce + AESGCM(key).encrypt(nonce, plaintext, aad)
    )


def decrypt_payload(payload: EncryptedPayload, event: str, key: bytes | None) -> Person | None:
    """Decrypt personal data. Return None if the key was destroyed by an erasure. Raises `DecryptionError`."""
    plaintext = decrypt_content(payload, event, key)
    try:
        return None if plaintext is None else _decoder.decode(plaintext)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise DecryptionError(f"box of key {payload.key_id} does not open: {type(error).__name__}") from None


def decrypt_content(payload: EncryptedPayload, event: str, key: bytes | None) -> bytes | None:
    """Decrypt the result of `encrypt_content`; None if its key is gone. Raises `DecryptionError`."""
    if key is None:
        return None
    encrypted = payload.sealed
    if len(encrypted) < 1 + NONCE_BYTES + _TAG_BYTES or encrypted[0] != PAYLOAD_VERSION:
        raise DecryptionError(f"box of key {payload.key_id} has no known version")
    aad = _associated_data(event, payload.command, payload.key_id, payload.form_version)
    try:
        return AESGCM(key).decrypt(encrypted[1 : 1 + NONCE_BYTES], encrypted[1 + NONCE_BYTES :], aad)
    except InvalidTag as error:
        raise DecryptionError(f"box of key {payload.key_id} does not open: {type(error).__name__}") from None


def _associated_data(event: str, command: str, key_id: str, form_version: int) -> bytes:
    return f"{event}\0{command}\0{key_id}\0{form_version}".encode()


def _fold(text: str) -> str:
    """Casefold and normalize until nothing changes, because each may undo the other."""
    while True:
        folded = unicodedata.normalize("NFC", unicodedata.normalize("NFC", text).casefold())
        if folded == text:
            return folded
        text = folded


class KeyedHashes:
    """Computes an event's keyed hashes of people, access codes and requests, and encrypts access codes.

    Creating an HMAC takes four times as long as using it, so one is prepared for each purpose and copied.
    """

    __slots__ = ("_code", "_code_key", "_draw", "_origin", "_person", "_request", "_single_use")

    def __init__(self, key: bytes) -> None:
        self._person = _prefixed_hmac(key, _PERSON_PREFIX)
        self._code = _prefixed_hmac(key, b"a\0")
        self._code_key = _prefixed_hmac(key, b"e\0").finalize()
        self._draw = _prefixed_hmac(key, b"d\0")
        self._origin = _prefixed_hmac(key, b"n\0")
        self._request = _prefixed_hmac(key, b"f\0")
        self._single_use = _prefixed_hmac(key, b"s\0")

    def person(self, email: str) -> str:
        """The hash of the person with this canonical e-mail address."""
        return _hash(self._person, email.encode())

    def origin(self, name: str) -> str:
        """The hash of a network, or of a mailbox."""
        return _hash(self._origin, name.encode())

    def access_code(self, code: str) -> str:
        """The hash of a new access code, ignoring letter case and surrounding spaces."""
        return _hash(self._code, code_spellings(code)[0].encode())

    def access_codes(self, code: str) -> list[str]:
        """All possible hashes of an entered code, the most likely first."""
        entered_spellings = (*code_spellings(code), _fold(code.strip()))  # some stored hashes use `_fold`
        spellings = dict.fromkeys((*entered_spellings, *code_variants(entered_spellings[0])))
        return [_hash(self._code, spelling.encode()) for spelling in spellings]

    def encrypt_code(self, code: str) -> bytes:
        """Encrypt an access code deterministically (AES-SIV), so that resending it does not change the
        event.
        """
        return AESSIV(self._code_key).encrypt(code.encode(), None)

    def decrypt_code(self, encrypted: bytes) -> str:
        """Decrypt the result of `encrypt_code`. Raises `DecryptionError`."""
        try:
            return AESSIV(self._code_key).decrypt(encrypted, None).decode()
        except InvalidTag:
            raise DecryptionError("an access code does not open") from None

    def draw_secret(self) -> str:
        """The secret of the event's only draw, in hex. Nobody may see it before the list is fixed.

        Deriving the secret from the event's key keeps it out of the log until it is revealed, and leaves
        nothing more to back up. In return, an event cannot have a second draw.
        """
        return self._draw.copy().finalize().hex()

    def single_use_code(self, content: bytes) -> str:
        """The hash that a single-use code is made of."""
        return _hash(self._single_use, content)

    def request(self, canonical: bytes) -> str:
        """The fingerprint of a request in canonical form."""
        return _hash(self._request, canonical)


def person_hash(key: bytes, email: str) -> str:
    """Like `KeyedHashes(key).person(email)`, and several times as fast for a key that is used once."""
    return _hash(_prefixed_hmac(key, _PERSON_PREFIX), email.encode())


def _prefixed_hmac(key: bytes, prefix: bytes) -> HMAC:
    keyed = HMAC(key, SHA256())
    keyed.update(prefix)
    return keyed


def _hash(keyed: HMAC, content: bytes) -> str:
    copied = keyed.copy()
    copied.update(content)
    return copied.finalize()[:_HASH_BYTES].hex()


def encrypt_secret(secret: bytes, key: bytes, nonce: bytes, owner: str, name: str) -> bytes:
    """Encrypt an organizer's secret, such as an endpoint's signing key, under a key of the deployment.

    `owner` and `name` (the endpoint's and the secret's id) are authenticated with it.
    """
    return _VERSION_BYTE + nonce + AESGCM(key).encrypt(nonce, secret, f"{owner}\0{name}".encode())


def decrypt_secret(encrypted: bytes, key: bytes, owner: str, name: str) -> bytes:
    """Decrypt the result of `encrypt_secret`. Raises `DecryptionError`, also for the key of another
    deployment."""
    if len(encrypted) < 1 + NONCE_BYTES + _TAG_BYTES or encrypted[0] != PAYLOAD_VERSION:
        raise DecryptionError(f"secret {name} has no known version")
    try:
        return AESGCM(key).decrypt(
            encrypted[1 : 1 + NONCE_BYTES], encrypted[1 + NONCE_BYTES :], f"{owner}\0{name}".encode()
        )
    except InvalidTag:
        raise DecryptionError(
            f"secret {name} does not open: was it sealed under another master key?"
        ) from None


def members_key(secret: bytes) -> bytes:
    """The key that encrypts members' names and addresses, derived from the secret that signs links."""
    return blake2b(secret, digest_size=KEY_BYTES, person=b"veltrix-members").digest()


class AddressHashes:
    """Hashes of e-mail addresses for lists that outlive an event. They differ for each organizer."""

    __slots__ = ("_keyed",)

    def __init__(self, key: bytes) -> None:
        self._keyed = _prefixed_hmac(key, b"o\0")

    @classmethod
    def from_secret(cls, secret: bytes) -> AddressHashes:
        """The hashes of a deployment, derived from `Signer.secret`. The registration and notification
        services both have it, so they compute the same hashes."""
        return cls(_prefixed_hmac(secret, b"addresses").finalize())

    def of(self, organizer: str, canonical: str) -> str:
        """The hash of a canonical address (`email_addresses.canonical_email`) for this organizer."""
        return _hash(self._keyed, f"{organizer}\0{canonical}".encode())
