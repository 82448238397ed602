"""Local fakes of Apple's push service and the Google Wallet API."""

from __future__ import annotations

import asyncio
import json
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs

from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.events import DataReceived, RequestReceived, StreamEnded
from joserfc import jwt
from joserfc.jwk import RSAKey

from tests.support.serving import served_app


class FakeApplePush(asyncio.Protocol):
    """One HTTP/2 connection to the push service. Device tokens in `gone` get status 410."""

    def __init__(self, pushes: list[tuple[str, str, bytes]], gone: set[str]) -> None:
        self._pushes, self._gone = pushes, gone
        self._connection = H2Connection(H2Configuration(client_side=False))
        self._requests: dict[int, list[Any]] = {}

    def connection_made(self, transport: Any) -> None:
        self._transport = transport
        self._connection.initiate_connection()
        transport.write(self._connection.data_to_send())

    def data_received(self, data: bytes) -> None:
        for event in self._connection.receive_data(data):
            if isinstance(event, RequestReceived):
                headers = {name.decode(): value.decode() for name, value in event.headers}
                self._requests[event.stream_id] = [headers, b""]
            elif isinstance(event, DataReceived):
                self._requests[event.stream_id][1] += event.data
            elif isinstance(event, StreamEnded):
                self._respond(event.stream_id, *self._requests.pop(event.stream_id))
        self._transport.write(self._connection.data_to_send())

    def _respond(self, stream: int, headers: dict[str, str], body: bytes) -> None:
        device_token = headers[":path"].removeprefix("/3/device/")
        self._pushes.append((device_token, headers["apns-topic"], body))
        status, reason = (
            ("410", b'{"reason": "Unregistered"}') if device_token in self._gone else ("200", b"")
        )
        self._connection.send_headers(stream, [(":status", status)], end_stream=not reason)
        if reason:
            self._connection.send_data(stream, reason, end_stream=True)


@asynccontextmanager
async def apple_push_server(
    certificates: Path, key: Path, authority: Path, gone: set[str]
) -> AsyncIterator[Any]:
    """Run the push service with mandatory client certificates. Yield its URL and the received pushes."""
    pushes: list[tuple[str, str, bytes]] = []
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=str(authority))
    tls.verify_mode = ssl.CERT_REQUIRED
    tls.verify_flags &= ~ssl.VERIFY_X509_STRICT  # the test certificates have no key identifiers
    tls.load_cert_chain(certificates, key)
    tls.set_alpn_protocols(["h2"])
    loop = asyncio.get_running_loop()
    server = await loop.create_server(lambda: FakeApplePush(pushes, gone), "127.0.0.1", 0, ssl=tls)
    try:
        yield f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}", pushes
    finally:
        server.close()


class FakeGoogleWallet:
    """An ASGI fake of Google's token endpoint and Wallet API for one service account."""

    def __init__(self, key: bytes) -> None:
        self._key = RSAKey.import_key(key)
        self.objects: dict[str, dict[str, Any]] = {}
        self.is_down = False

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        body = b""
        while True:
            message = await receive()
            body += message.get("body", b"")
            if not message.get("more_body"):
                break
        status, response = self._handle(scope["method"], scope["path"], dict(scope["headers"]), body)
        await send({"type": "http.response.start", "status": status, "headers": []})
        await send({"type": "http.response.body", "body": json.dumps(response).encode()})

    def _handle(self, method: str, path: str, headers: Any, body: bytes) -> tuple[int, dict[str, Any]]:
        if self.is_down:
            return 503, {}
        if path == "/token":
            claims = jwt.decode(parse_qs(body.decode())["assertion"][0], self._key).claims
            assert claims["scope"].endswith("wallet_object.issuer")
            return 200, {"access_token": "let-me-in", "expires_in": 3600}
        if headers.get(b"authorization") != b"Bearer let-me-in":
            return 401, {}
        wallet_object = json.loads(body)
        if method == "POST":
            if wallet_object["id"] in self.objects:
                return 409, {}
        elif path.rpartition("/")[2] not in self.objects:
            return 404, {}
        self.objects[wallet_object["id"]] = wallet_object
        return 200, wallet_object


@asynccontextmanager
async def google_wallet_server(key: bytes) -> AsyncIterator[tuple[str, FakeGoogleWallet]]:
    """Serve the fake API, and yield its URL and the fake."""
    fake = FakeGoogleWallet(key)
    async with served_app(fake) as url:
        yield url, fake
