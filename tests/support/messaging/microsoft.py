"""A double of Microsoft's token endpoint on loopback, with one tenant and one app."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from email import message_from_bytes
from urllib.parse import parse_qsl

APP = {"tenant": "club.example.org", "client_id": "00000000-0000-4000-8000-000000000001"}
SECRET = "made~up+secret&"


@dataclass
class FakeTokenEndpoint:
    """Issues OAuth tokens of realistic length. `tokens` lists the valid ones."""

    tokens: list[str] = field(default_factory=list)
    lifetime_s: int = 3599
    requests: int = 0
    url: str = ""

    async def respond(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.requests += 1
        line = await reader.readline()
        headers = message_from_bytes(await reader.readuntil(b"\r\n\r\n"))
        form = dict(parse_qsl((await reader.readexactly(int(headers["content-length"]))).decode()))
        status = 401
        body = json.dumps({"error": "invalid_client"})
        if line.startswith(f"POST /{APP['tenant']}/oauth2/v2.0/token ".encode()) and form == {
            "grant_type": "client_credentials",
            "client_id": APP["client_id"],
            "client_secret": SECRET,
            "scope": "https://outlook.office365.com/.default",
        }:
            self.tokens.append(f"{self.requests}.{'t' * 2000}")
            token = {"token_type": "Bearer", "expires_in": self.lifetime_s, "access_token": self.tokens[-1]}
            status = 200
            body = json.dumps(token)
        writer.write(f"HTTP/1.1 {status} \r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        writer.close()


@asynccontextmanager
async def running_token_endpoint() -> AsyncIterator[FakeTokenEndpoint]:
    double = FakeTokenEndpoint()
    async with await asyncio.start_server(double.respond, "127.0.0.1", 0) as server:
        double.url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        yield double
