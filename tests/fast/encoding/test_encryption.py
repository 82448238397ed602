"""Boxes and keyed hashes."""

from __future__ import annotations

import hashlib
import hmac
import unicodedata
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from veltrix.encoding.encryption import (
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
    seat_answers=[{"size": "M"}, None],
    metadata={"campaign": "x"},
    consents=[Consent("terms", "1", None)],
)


def test_a_box_opens_with_its_key():
    """What was sealed is what is opened."""
    box = encrypt_person(ADA, KEY, NONCE, EVENT, COMMAND, KEY_ID, 3)
    assert decrypt_payload(box, EVENT, KEY) == ADA
    assert b"Ada" not in box.sealed


def test_without_its_key_nobody_reads_a_box():
    """A destroyed key leaves nothing to read, and that is no error."""
    assert decrypt_payload(encrypt_person(ADA, KEY, NONCE, EVENT, COMMAND, KEY_ID, 3), EVENT, None) is None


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
def test_a_box_belongs_where_it_was_sealed(change):
    """A box that was moved to another command, key or form, or altered, does not open."""
    box = encrypt_person(ADA, KEY, NONCE, EVENT, COMMAND, KEY_ID, 3)
    with pytest.raises(DecryptionError):
        decrypt_payload(replace(box, **change), EVENT, KEY)


def test_a_box_belongs_to_one_event_and_key():
    """A box of another event, or under another key, does not open."""
    box = encrypt_person(ADA, KEY, NONCE, EVENT, COMMAND, KEY_ID, 3)
    with pytest.raises(DecryptionError):
        decrypt_payload(box, "evt_" + "9" * 32, KEY)
    with pytest.raises(DecryptionError):
        decrypt_payload(box, EVENT, b"x" * 32)


@given(st.integers(0, 200), st.integers(0, 7))
def test_no_bit_of_a_box_can_change(position, bit):
    """Whichever bit is turned, the box does not open."""
    box = encrypt_person(ADA, KEY, NONCE, EVENT, COMMAND, KEY_ID, 3)
    sealed = bytearray(box.sealed)
    sealed[position % len(sealed)] ^= 1 << bit
    with pytest.raises(DecryptionError):
        decrypt_payload(replace(box, sealed=bytes(sealed)), EVENT, KEY)


def test_hashes_are_kept_apart():
    """Persons, codes and requests have hashes of their own domain, HMAC-SHA256 cut to 128 bits."""
    hashes = KeyedHashes(KEY)
    assert hashes.person("x") == hmac.digest(KEY, b"p\0x", hashlib.sha256).hex()[:32]
    assert len({hashes.person("x"), hashes.access_code("x"), hashes.request(b"x")}) == 3
    assert hashes.access_code(" Summer ") == hashes.access_code("SUMMER")
    assert KeyedHashes(b"x" * 32).person("x") != hashes.person("x")


@pytest.mark.parametrize("code", ["Early Bird", "early–bird", "ÉTÉ 2031", "STRASSE", "\ua7c0x", "su\u200bn"])
def test_codes_of_the_last_release_are_found(code):
    """Whatever an organizer chose as a code there, people get in with it as it is written."""
    stored = unicodedata.normalize("NFC", code).casefold()
    key = hmac.new(b"k" * 32, b"a\0" + stored.encode(), hashlib.sha256).digest()[:16].hex()
    assert key in KeyedHashes(b"k" * 32).access_codes(code)
