"""Unit tests for parsing the Idempotency-Key, Prefer, Accept-Language, If-Match and forwarding headers.

A parser either ignores a malformed value or raises `HeaderFault`.
"""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from veltrix.domain.events.event import Text
from veltrix.formats.texts import CONSOLE_LANGUAGES
from veltrix.foundation.web import headers
from veltrix.foundation.web.headers import HeaderFault, Preference
from veltrix.foundation.web.rate_limits import bare_address, forwarded_for

BARE_KEYS = st.text(st.characters(min_codepoint=0x21, max_codepoint=0x7E), min_size=1, max_size=60).filter(
    lambda text: not text.startswith('"')
)
PRINTABLE_KEYS = st.text(
    st.characters(min_codepoint=0x20, max_codepoint=0x7E), min_size=1, max_size=60
).filter(str.strip)


@given(BARE_KEYS)
def test_quoted_idempotency_key_equals_the_bare_key(key):
    """See RFC 8941."""
    quoted = '"' + key.replace("\\", "\\\\").replace('"', '\\"') + '"'
    assert (
        headers.parse_idempotency_key(key.encode()) == headers.parse_idempotency_key(quoted.encode()) == key
    )


@given(PRINTABLE_KEYS, st.sampled_from(["", ";a=1", '; b="c"']))
def test_a_quoted_key_may_hold_any_printable_character(key, parameters):
    """Parameters after the quoted string (RFC 8941) are not part of the key."""
    quoted = '"' + key.replace("\\", "\\\\").replace('"', '\\"') + '"' + parameters
    assert headers.parse_idempotency_key(quoted.encode()) == key


@given(st.binary(max_size=400))
def test_arbitrary_idempotency_key_bytes_parse_or_raise_header_fault(value):
    try:
        key = headers.parse_idempotency_key(value)
    except HeaderFault as fault:
        assert fault.code in ("key_shape", "key_length")
    else:
        assert 1 <= len(key) <= 256
        assert key.isprintable()


@pytest.mark.parametrize("value", [b"", b'""', b'"', b'"a', b"a b", b"k" * 257, b'"\xff"', b'"a\tb"', b'" "'])
def test_empty_overlong_unterminated_or_unprintable_key_is_rejected(value):
    with pytest.raises(HeaderFault):
        headers.parse_idempotency_key(value)


def test_a_strong_key_has_room_for_128_bits():
    """A UUID and 22 characters of base64 will do; 21 characters will not."""
    assert headers.is_strong_key("0193f6f2-6c34-7d1f-9d5a-3f6d5f1f0c11")
    assert headers.is_strong_key("x" * 22)
    assert not headers.is_strong_key("x" * 21)


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        (b"wait=5", Preference(wait_s=5.0, applied=b"wait=5")),
        (b'wait="5"', Preference(wait_s=5.0, applied=b"wait=5")),
        (b"respond-async", Preference(wait_s=0.0, applied=b"respond-async")),
        (b"respond-async, wait=3", Preference(wait_s=3.0, applied=b"respond-async, wait=3")),
        (b"wait=99999", Preference(wait_s=60.0, applied=b"wait=60")),
        (b"wait=0", Preference(wait_s=0.0, applied=b"wait=0")),
        (b"WAIT=2, wait=9", Preference(wait_s=2.0, applied=b"wait=2")),
        (b"return=minimal", Preference(wait_s=None, applied=b"")),
        (b"wait=-1", Preference(wait_s=None, applied=b"")),
        (b"wait=1e3", Preference(wait_s=None, applied=b"")),
        (b"wait", Preference(wait_s=None, applied=b"")),
        (b"", Preference(wait_s=None, applied=b"")),
        (b"x" * 500, Preference(wait_s=None, applied=b"")),
    ],
)
def test_prefer_header_is_parsed_and_invalid_values_are_ignored(value, expected):
    """See RFC 7240."""
    assert headers.parse_prefer(value) == expected


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        (b"de", "de"),
        (b"de-AT, en;q=0.5", "de"),
        (b"it, de;q=0.4, en;q=0.8", "en"),
        (b"it", "en"),
        (b"en;q=0, de;q=0.1", "de"),
        (b"*", "en"),
        (b"de;q=x", "de"),
        (b"\xff\xfe", "en"),
        (b"," * 300, "en"),
    ],
)
def test_the_best_language_is_chosen(value, expected):
    """Only the console's languages are candidates, which excludes Italian. The fallback is English."""
    assert headers.best_language(value) == expected


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        (b"de-CH, en;q=0.3", "de-CH"),
        (b"en;q=0.3, de-CH", "de-CH"),
        (b"en ; q=0.3 , de_CH;level=1; Q=0.5", "de-CH"),
        (b"nl-NL, nl;q=0.9, en-US;q=0.8", "en-US"),
        (b"it-CH, en;q=0.5", "it-CH"),
        (b"*", "it"),
        (b"!", "it"),
        (b"", "it"),
        (None, "it"),
        (b"zh-Hant-TW", "zh-Hant-TW"),
    ],
)
def test_locale_follows_accept_language_and_defaults_to_the_events_language(value, expected):
    assert headers.preferred_locale(value, Text("it", {"it": "Festa"})) == expected


@pytest.mark.parametrize(
    ("value", "expected"),
    [(None, None), (b"*", None), (b'"3"', {3}), (b'W/"3", "v4"', {3, 4})],
)
def test_if_match_is_parsed_into_versions(value, expected):
    assert headers.parse_if_match(value) == expected


@pytest.mark.parametrize("value", [b"3", b'"x"', b'"3', b"", b'"3", 4', b'"9999999999"'])
def test_faulty_entity_tags_are_refused(value):
    """An unreadable precondition must not be treated as absent."""
    with pytest.raises(HeaderFault):
        headers.parse_if_match(value)


@given(st.binary(max_size=300))
def test_arbitrary_header_bytes_raise_nothing_but_header_fault(value):
    headers.parse_prefer(value)
    assert headers.best_language(value) in CONSOLE_LANGUAGES
    assert headers.preferred_locale(value, Text("en", {"en": "Party"}))
    forwarded_for({b"forwarded": value})
    forwarded_for({b"x-forwarded-for": value})
    try:
        headers.parse_if_match(value)
    except HeaderFault as fault:
        assert fault.code == "etag_shape"


@pytest.mark.parametrize(
    ("given_headers", "expected"),
    [
        ({b"x-forwarded-for": b"10.0.0.1, 10.0.0.2:80"}, ["10.0.0.1", "10.0.0.2"]),
        ({b"forwarded": b'for=10.0.0.1;proto=http, For="[2001:db8::1]:443"'}, ["10.0.0.1", "2001:db8::1"]),
        ({b"forwarded": b"for=unknown", b"x-forwarded-for": b"10.0.0.1"}, ["unknown"]),
        ({}, []),
    ],
)
def test_forwarding_headers_yield_addresses_with_the_client_first(given_headers, expected):
    assert forwarded_for(given_headers) == expected


@given(st.text(max_size=200))
def test_address_length_is_bounded(text):
    """Addresses are used as keys in the rate limiter."""
    assert len(bare_address(text)) <= 64
