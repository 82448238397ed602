"""Tests that URL-safe Base64 decodes alike on every Python. Warnings are errors in tests."""

import base64

import pytest

from veltrix.formats.encoding.url_tokens import decode_base64url


@pytest.mark.parametrize("validate", [False, True])
@pytest.mark.parametrize("encode", [base64.urlsafe_b64encode, base64.b64encode])
def test_both_alphabets_decode_without_padding_or_warning(encode, validate):
    for content in (b"\xfb\xff\xfe", b"\xfb\xff", b"\xfb"):
        assert decode_base64url(encode(content).decode().rstrip("="), validate=validate) == content


@pytest.mark.parametrize("text", ["Y", "YW.j", "YWJjä"])
def test_invalid_text_is_refused(text):
    with pytest.raises(ValueError):
        decode_base64url(text, validate=True)
