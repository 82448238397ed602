"""Encrypts small values for use in URLs."""

from __future__ import annotations

import base64
from typing import TypeVar

import msgspec

from veltrix.formats.encoding.encryption import DecryptionError, decrypt_secret, encrypt_secret

_T = TypeVar("_T")


def decode_base64url(text: str, *, validate: bool = False) -> bytes:
    """Decode URL-safe Base64 without padding. Raises `ValueError`.

    The standard library's URL-safe decoders warn about "+" and "/" from Python 3.15 on, and anybody can send
    those.
    """
    standard = text.replace("-", "+").replace("_", "/")
    return base64.b64decode(standard + "=" * (-len(text) % 4), validate=validate)


def encrypt_token(value: object, key: bytes, nonce: bytes, owner: str, purpose: str) -> str:
    """Encrypt a value as URL-safe text, which decrypts only with the same `owner` and `purpose`."""
    ciphertext = encrypt_secret(msgspec.msgpack.encode(value), key, nonce, owner, purpose)
    return base64.urlsafe_b64encode(ciphertext).decode().rstrip("=")


def decrypt_token(
    text: str, decoder: msgspec.msgpack.Decoder[_T], key: bytes, owner: str, purpose: str
) -> _T | None:
    """Decrypt the result of `encrypt_token`, or return None if the text is invalid."""
    try:
        ciphertext = decode_base64url(text)
        return decoder.decode(decrypt_secret(ciphertext, key, owner, purpose))
    except (DecryptionError, msgspec.DecodeError, ValueError):
        return None
