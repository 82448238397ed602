"""Creates and submits passkey credentials, as an authenticator and the console's scripts do."""

from __future__ import annotations

import hashlib
import json
import secrets
import struct
from urllib.parse import urlsplit

import cbor2
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from webauthn.helpers import bytes_to_base64url

from tests.support.console.browsing import Browser

_PRESENT_AND_VERIFIED, _HAS_KEY = 0x05, 0x40


class Authenticator:
    """A device with one passkey for the site at `origin`. Its methods return a credential as JSON."""

    def __init__(self, origin):
        self._origin = origin
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._id = secrets.token_bytes(16)
        self._user = ""
        self._uses = 0

    async def create(self, browser):
        options = (await browser.client.get("/console/account/passkey")).json()
        self._user = options["user"]["id"]
        point = self._key.public_key().public_numbers()
        x, y = (number.to_bytes(32, "big") for number in (point.x, point.y))
        public_key = cbor2.dumps({1: 2, 3: -7, -1: 1, -2: x, -3: y})  # COSE key: EC2, ES256, P-256
        model = bytes(16)  # unknown
        data = self._data(_HAS_KEY) + model + struct.pack(">H", len(self._id)) + self._id + public_key
        return self._credential(
            clientDataJSON=self._client_data("create", options),
            attestationObject=cbor2.dumps({"fmt": "none", "attStmt": {}, "authData": data}),
        )

    async def get(self, browser):
        options = (await browser.client.get("/console/sign-in/passkey")).json()
        data, client_data = self._data(), self._client_data("get", options)
        signature = self._key.sign(data + hashlib.sha256(client_data).digest(), ec.ECDSA(SHA256()))
        return self._credential(clientDataJSON=client_data, authenticatorData=data, signature=signature)

    def _data(self, flags=0):
        self._uses += 1
        site = hashlib.sha256(urlsplit(self._origin).hostname.encode()).digest()
        return site + struct.pack(">BI", _PRESENT_AND_VERIFIED | flags, self._uses)

    def _client_data(self, action, options):
        data = {"type": f"webauthn.{action}", "challenge": options["challenge"], "origin": self._origin}
        return json.dumps(data).encode()

    def _credential(self, **parts):
        response = {name: bytes_to_base64url(part) for name, part in parts.items()}
        ids = dict.fromkeys(("id", "rawId"), bytes_to_base64url(self._id))
        return json.dumps(ids | {"type": "public-key", "response": response | {"userHandle": self._user}})


async def submit_credential(platform, credential):
    """Submit the credential from a new browser session, and return the response."""
    browser = Browser(platform.client())
    await browser.open("/console/sign-in")
    await browser.send({"credential": credential}, "/console/sign-in/passkey")
    return browser.page
