"""Unit tests of the authenticated encryption of personal data, and of keyed hashes.

A payload's ciphertext (`sealed`) is bound to its event, command, key id and form version .
Personal data is erased by destroying its key, which the tests represent as a key of None.
"""

from __future__ import annotations

import hashlib
import hmac
import unicodedata

import pytest
from hypothesis import given
from hypothesis import strategies as st

from veltrix.domain.values import replace
from veltrix.formats.encoding.encryption import (
    Attendee,
    Consent,
    DecryptionError,
    KeyedHashes,
    Person,
    decrypt_payload,
    encrypt_person,
)

KEY, NONCE = b"k" * 32, b"n" * 12
EVENT, COMMAND, KEY_ID = "evt_" + "0" * 32, "cmd_" + "1" * 32, "key_" + "2" * 32
ADA = Person(
    "Ada",
    "ada@example.org",
    "en",
    attendees=[None, Attendee("Byron")],
    answers={"diet": "none", "news": True},
    ticket_answers=[{"size": "M"}, None],
    metadata={"campaign": "x"},
    consents=[Consent("terms", "1", time=None)],
)


def test_payload_round_trips_and_hides_its_plaintext():
    payload = encrypt_person(ADA, KEY, NONCE, EVENT, COMMAND, KEY_ID, form_version=3)
    assert decrypt_payload(payload, EVENT, KEY) == ADA
    assert b"Ada" not in payload.sealed


def test_decrypting_with_a_destroyed_key_returns_none():
    assert (
        decrypt_payload(encrypt_person(ADA, KEY, NONCE, EVENT, COMMAND, KEY_ID, form_version=3), EVENT, None)
        is None
    )


@pytest.mark.parametrize(
    "change",
    [
        {"command": "cmd_" + "9" * 32},
        {"key_id": "key_" + "9" * 32},
        {"form_version": 4},
        {"sealed": b""},
        {"sealed": b"\x01" * 10},
        {"sealed": b"\x02" + b"x" * 60},
    ],
)
def test_payload_with_altered_metadata_or_ciphertext_is_rejected(change):
    payload = encrypt_person(ADA, KEY, NONCE, EVENT, COMMAND, KEY_ID, form_version=3)
    with pytest.raises(DecryptionError):
        decrypt_payload(replace(payload, **change), EVENT, KEY)


def test_payload_is_rejected_for_another_event_or_key():
    payload = encrypt_person(ADA, KEY, NONCE, EVENT, COMMAND, KEY_ID, form_version=3)
    with pytest.raises(DecryptionError):
        decrypt_payload(payload, "evt_" + "9" * 32, KEY)
    with pytest.raises(DecryptionError):
        decrypt_payload(payload, EVENT, b"x" * 32)


@given(st.integers(0, 200), st.integers(0, 7))
def test_any_flipped_bit_is_detected(position, bit):
    payload = encrypt_person(ADA, KEY, NONCE, EVENT, COMMAND, KEY_ID, form_version=3)
    ciphertext = bytearray(payload.sealed)
    ciphertext[position % len(ciphertext)] ^= 1 << bit
    with pytest.raises(DecryptionError):
        decrypt_payload(replace(payload, sealed=bytes(ciphertext)), EVENT, KEY)


def test_keyed_hashes_are_domain_separated():
    """Equal input hashes differently for each purpose: the HMAC-SHA256, cut to 128 bits, covers a prefix."""
    hashes = KeyedHashes(KEY)
    assert hashes.person("x") == hmac.digest(KEY, b"p\0x", hashlib.sha256).hex()[:32]
    assert len({hashes.person("x"), hashes.access_code("x"), hashes.request(b"x")}) == 3
    assert hashes.access_code(" Summer ") == hashes.access_code("SUMMER")
    assert KeyedHashes(b"x" * 32).person("x") != hashes.person("x")


@pytest.mark.parametrize("code", ["Early Bird", "early–bird", "ÉTÉ 2031", "STRASSE", "\ua7c0x", "su\u200bn"])
def test_access_codes_hashed_by_the_previous_release_still_match(code):
    normalized = unicodedata.normalize("NFC", code).casefold()
    old_hash = hmac.new(b"k" * 32, b"a\0" + normalized.encode(), hashlib.sha256).digest()[:16].hex()
    assert old_hash in KeyedHashes(b"k" * 32).access_codes(code)
