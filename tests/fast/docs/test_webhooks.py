"""Runs the signature verification snippets of docs/api/webhooks.md against real signatures.

`example_source(name)` returns the snippet with that label. A snippet stores the verified payload in `fact`.
The schemes v1a and v2a use public keys, and v2a also signs the endpoint id.
"""

from __future__ import annotations

import base64
import json
import time

import pytest
from cryptography.exceptions import InvalidSignature

from tests.support.docs.webhooks import example_source
from tests.support.notification.harness import SeededRandomBytes
from tests.support.webhook.receiver import SECRET
from veltrix.adapters.webhook.signing import signatures
from veltrix.features.messaging.webhook_endpoints import new_secret, verification_key
from veltrix.ports.notification.settings import Scheme

BODY = b'{"type":"x"}'
ENDPOINT = "ep_00112233445566778899aabbccddeeff"


def signed_headers(secret: str) -> dict[str, str]:
    now_s = int(time.time())
    signature = signatures([secret], ENDPOINT, "ntc_1", now_s, BODY)
    return {"webhook-id": "ntc_1", "webhook-timestamp": str(now_s), "webhook-signature": signature}


def test_shared_secret_snippet_returns_the_fact_and_rejects_a_forged_body():
    namespace = {"secret": SECRET, "body": BODY, "headers": signed_headers(SECRET)}
    exec(example_source("verify"), namespace)
    assert namespace["fact"] == json.loads(BODY)
    with pytest.raises(Exception, match="signature"):
        exec(example_source("verify"), {**namespace, "body": BODY + b" "})


def test_v2a_snippet_returns_the_fact_and_rejects_a_forged_body_or_endpoint():
    secret = new_secret(Scheme.V2A, SeededRandomBytes())
    namespace = {
        "public_key": verification_key(secret),
        "endpoint": ENDPOINT,
        "body": BODY,
        "headers": signed_headers(secret),
    }
    exec(example_source("verify-v2a"), namespace)
    assert namespace["fact"] == json.loads(BODY)
    for forged in ({"body": BODY + b" "}, {"endpoint": ENDPOINT[::-1]}):
        with pytest.raises(Exception, match="signature"):
            exec(example_source("verify-v2a"), namespace | forged)


def test_v1a_snippet_accepts_a_signed_body_and_rejects_a_forged_one():
    secret = new_secret(Scheme.V1A, SeededRandomBytes())
    public_key = verification_key(secret)
    namespace = {"public_key": public_key, "body": BODY, "headers": signed_headers(secret)}
    exec(example_source("verify-v1a"), namespace)
    with pytest.raises(InvalidSignature):
        exec(example_source("verify-v1a"), {**namespace, "body": BODY + b" "})
    assert len(base64.b64decode(public_key.removeprefix("whpk_"))) == 32
