"""docs/api/webhooks.md does what it says: its receiver verifies what a real platform posts."""

from __future__ import annotations

import base64
import json
import time

import pytest
from cryptography.exceptions import InvalidSignature

from tests.support.docs.webhooks import code
from tests.support.notification.stage import Dice
from tests.support.webhook.receiver import SECRET
from veltrix.adapters.webhook.signing import signatures
from veltrix.messaging.webhook_endpoints import new_secret, verification_key
from veltrix.ports.notification.settings import Scheme

BODY = b'{"type":"x"}'
ENDPOINT = "ep_00112233445566778899aabbccddeeff"


def signed(secret: str) -> dict[str, str]:
    """Headers of a post that was signed just now."""
    at_s = int(time.time())
    signature = signatures([secret], ENDPOINT, "ntc_1", at_s, BODY)
    return {"webhook-id": "ntc_1", "webhook-timestamp": str(at_s), "webhook-signature": signature}


def test_the_library_verifies():
    """The snippet with the reference library returns the fact, and raises for a forged body."""
    given = {"secret": SECRET, "body": BODY, "headers": signed(SECRET)}
    exec(code("verify"), given)
    assert given["fact"] == json.loads(BODY)
    with pytest.raises(Exception, match="signature"):
        exec(code("verify"), {**given, "body": BODY + b" "})


def test_the_library_verifies_by_a_public_key():
    """The snippet for v2a returns the fact, and raises for a forged body or another endpoint's post."""
    secret = new_secret(Scheme.V2A, Dice())
    given = {
        "public_key": verification_key(secret),
        "endpoint": ENDPOINT,
        "body": BODY,
        "headers": signed(secret),
    }
    exec(code("verify-v2a"), given)
    assert given["fact"] == json.loads(BODY)
    for forged in ({"body": BODY + b" "}, {"endpoint": ENDPOINT[::-1]}):
        with pytest.raises(Exception, match="signature"):
            exec(code("verify-v2a"), given | forged)


def test_the_public_key_verifies():
    """The snippet for v1a accepts what was signed, and raises for a forged body."""
    secret = new_secret(Scheme.V1A, Dice())
    public_key = verification_key(secret)
    given = {"public_key": public_key, "body": BODY, "headers": signed(secret)}
    exec(code("verify-v1a"), given)
    with pytest.raises(InvalidSignature):
        exec(code("verify-v1a"), {**given, "body": BODY + b" "})
    assert len(base64.b64decode(public_key.removeprefix("whpk_"))) == 32
