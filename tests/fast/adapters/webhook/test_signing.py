"""Webhook signatures, checked against the `standardwebhooks` and `cryptography` packages.

Scheme v1 is symmetric (HMAC), v1a is asymmetric (Ed25519), and v2a is asymmetric and also signs the endpoint
id.
"""

from __future__ import annotations

import base64
import binascii
import re
import time

import pytest
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from hypothesis import given
from hypothesis import strategies as st
from standardwebhooks import Webhook, WebhookAsymmetric, WebhookVerificationError

from tests.support.notification.harness import SeededRandomBytes
from veltrix.adapters.webhook.signing import BadSecret, signatures
from veltrix.features.messaging.webhook_endpoints import new_secret, scheme_of, verification_key
from veltrix.ports.notification.settings import Scheme

WEBHOOK_ID = "ntc_00112233445566778899aabbccddeeff"
ENDPOINT_ID = "ep_ffeeddccbbaa99887766554433221100"


def headers(signature: str, at_s: int) -> dict[str, str]:
    return {"webhook-id": WEBHOOK_ID, "webhook-timestamp": str(at_s), "webhook-signature": signature}


@given(st.binary(min_size=1, max_size=64), st.text(st.characters(exclude_categories=["Cs"]), max_size=500))
def test_reference_library_verifies_symmetric_signature(key, text):
    secret = "whsec_" + base64.b64encode(key).decode()
    at_s = int(time.time())
    body = text.encode()
    signed = headers(signatures([secret], ENDPOINT_ID, WEBHOOK_ID, at_s, body), at_s)
    Webhook(secret).verify(body, signed, json_parse=False)
    with pytest.raises(WebhookVerificationError):
        Webhook(secret).verify(body + b"!", signed, json_parse=False)


def test_signature_matches_standard_webhooks_example():
    secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
    signature = signatures(
        [secret], ENDPOINT_ID, "msg_p5jXN8AQM9LWM0D4loKWxJek", 1614265330, b'{"test": 2432232314}'
    )
    assert signature == "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="


def test_an_asymmetric_signature_verifies_with_the_public_key_alone():
    secret = new_secret(Scheme.V1A, SeededRandomBytes())
    public = verification_key(secret)
    assert public.startswith("whpk_")
    assert secret.startswith("whsk_")
    kind, _, encoded = signatures([secret], ENDPOINT_ID, WEBHOOK_ID, 1_700_000_000, b'{"a":1}').partition(",")
    assert kind == "v1a"
    key = Ed25519PublicKey.from_public_bytes(base64.b64decode(public.removeprefix("whpk_")))
    key.verify(base64.b64decode(encoded), WEBHOOK_ID.encode() + b'.1700000000.{"a":1}')
    with pytest.raises(InvalidSignature):
        key.verify(base64.b64decode(encoded), WEBHOOK_ID.encode() + b'.1700000000.{"a":2}')


@given(st.binary(max_size=500), st.integers(0, 99))
def test_reference_library_verifies_v2a_signature_only_for_its_endpoint(body, seed):
    secret = new_secret(Scheme.V2A, SeededRandomBytes(seed))
    at_s = int(time.time())
    signed_headers = headers(signatures([secret], ENDPOINT_ID, WEBHOOK_ID, at_s, body), at_s)
    public = [verification_key(secret)]
    WebhookAsymmetric(ENDPOINT_ID, public).verify(body, signed_headers, json_parse=False)
    with pytest.raises(WebhookVerificationError):
        WebhookAsymmetric(ENDPOINT_ID, public).verify(body + b"!", signed_headers, json_parse=False)
    with pytest.raises(WebhookVerificationError):
        WebhookAsymmetric("ep_another", public).verify(body, signed_headers, json_parse=False)


def test_previous_release_cannot_sign_with_v2a_secret():
    """The secret begins with the key, as before, but is not the strict base64 that signing required."""
    secret = new_secret(Scheme.V2A, SeededRandomBytes())
    seed = base64.b64decode(secret.removeprefix("whsk_").removesuffix(".v2a"))[:32]
    public = Ed25519PrivateKey.from_private_bytes(seed).public_key().public_bytes_raw()
    assert "whpk_" + base64.b64encode(public).decode() == verification_key(secret)
    with pytest.raises(binascii.Error):
        base64.b64decode(secret.removeprefix("whsk_"), validate=True)


def test_scheme_is_recognized_from_secret():
    assert [scheme_of(new_secret(scheme, SeededRandomBytes())) for scheme in Scheme] == list(Scheme)


def test_post_is_signed_with_every_active_secret():
    old, new = new_secret(Scheme.V1, SeededRandomBytes(1)), new_secret(Scheme.V1, SeededRandomBytes(2))
    pair = new_secret(Scheme.V1A, SeededRandomBytes(3))
    at_s = int(time.time())
    signature = signatures([new, old, pair], ENDPOINT_ID, WEBHOOK_ID, at_s, b"{}")
    assert [part.split(",")[0] for part in signature.split(" ")] == ["v1", "v1", "v1a"]
    for secret in (old, new):
        Webhook(secret).verify(b"{}", headers(signature, at_s))
    unrelated_secret = new_secret(Scheme.V1, SeededRandomBytes(4))
    with pytest.raises(Exception, match="No matching signature"):
        Webhook(unrelated_secret).verify(b"{}", headers(signature, at_s))


def test_new_symmetric_secret_has_standard_format():
    secret = new_secret(Scheme.V1, SeededRandomBytes())
    assert re.fullmatch(r"whsec_[A-Za-z0-9+/]+=*", secret)
    assert 24 <= len(base64.b64decode(secret.removeprefix("whsec_"))) <= 64
    assert verification_key(secret) == secret
    assert secret != new_secret(Scheme.V1, SeededRandomBytes(8))


@pytest.mark.parametrize(
    "secret", ["", "whsec_", "whsec_***", "whsk_AAAA", "secret", "whpk_" + "A" * 43 + "="]
)
def test_invalid_secret_raises_error_that_does_not_reveal_it(secret):
    with pytest.raises(BadSecret) as raised:
        signatures([secret], ENDPOINT_ID, WEBHOOK_ID, 1, b"{}")
    body = secret.partition("_")[2]
    assert not body or body not in str(raised.value)
