"""Signs webhooks according to Standard Webhooks: `v1` (HMAC-SHA256), `v1a` and `v2a` (ed25519).

`v1` and `v1a` sign `notice.timestamp.body`, as in the specification, where `notice` is the message id. `v2a`
signs the SHA-256 of `endpoint.notice.timestamp.body`; the official libraries verify it instead of `v1a`. A
request has a signature for each valid secret, so that a receiver can change its secret at any time.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import hmac
from collections.abc import Sequence
from functools import lru_cache
from typing import Final

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

SYMMETRIC_PREFIX: Final = "whsec_"
PRIVATE_KEY_PREFIX: Final = "whsk_"
V2A_SUFFIX: Final = ".v2a"
"""The suffix of a key that signs `v2a`."""
_SEED_BYTES: Final = 32
_KEY_BYTES: Final = (_SEED_BYTES, 2 * _SEED_BYTES)  # the seed alone, or followed by the public key
_KEY_CACHE_SIZE: Final = 1_024


class BadSecret(ValueError):
    """An invalid signing secret. The message omits the value, which may be close to a real secret."""


def signatures(secrets: Sequence[str], endpoint: str, notice: str, at_s: int, body: bytes) -> str:
    """Return the `webhook-signature` header, with one signature per secret. Raises `BadSecret`."""
    signed = b"%s.%d.%s" % (notice.encode(), at_s, body)
    return " ".join([_signature(secret, endpoint, signed) for secret in secrets])


def _signature(secret: str, endpoint: str, payload: bytes) -> str:
    is_v2a = secret.startswith(PRIVATE_KEY_PREFIX) and secret.endswith(V2A_SUFFIX)
    key = _key(secret.removesuffix(V2A_SUFFIX) if is_v2a else secret)
    if isinstance(key, Ed25519PrivateKey):
        if is_v2a:
            digest = hashlib.sha256(b"%s.%s" % (endpoint.encode(), payload)).digest()
            return "v2a," + base64.b64encode(key.sign(digest)).decode()
        return "v1a," + base64.b64encode(key.sign(payload)).decode()
    mac = key.copy()
    mac.update(payload)
    return "v1," + base64.b64encode(mac.digest()).decode()


@lru_cache(maxsize=_KEY_CACHE_SIZE)
def _key(secret: str) -> hmac.HMAC | Ed25519PrivateKey:
    """The key of a secret. Cached, because creating an HMAC takes longer than signing a short body."""
    prefix = next(
        (candidate for candidate in (SYMMETRIC_PREFIX, PRIVATE_KEY_PREFIX) if secret.startswith(candidate)),
        None,
    )
    if prefix is None:
        raise BadSecret(f"a secret begins with {SYMMETRIC_PREFIX} or {PRIVATE_KEY_PREFIX}")
    try:
        raw = base64.b64decode(secret[len(prefix) :], validate=True)
    except (binascii.Error, ValueError):
        raise BadSecret(f"what follows {prefix} is not valid base64") from None
    if prefix == SYMMETRIC_PREFIX:
        if not raw:
            raise BadSecret("the secret is empty")
        return hmac.new(raw, digestmod=hashlib.sha256)
    if len(raw) not in _KEY_BYTES:
        raise BadSecret(f"an ed25519 key has {_SEED_BYTES} or {2 * _SEED_BYTES} bytes")
    return Ed25519PrivateKey.from_private_bytes(raw[:_SEED_BYTES])
