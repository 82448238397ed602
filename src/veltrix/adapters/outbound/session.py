"""Sends a request once with aiohttp, and reads a bounded response."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from http import HTTPStatus
from typing import Final

import aiohttp
from aiohttp.http import HttpProcessingError
from yarl import URL

from veltrix.adapters.outbound.connectors import Connector
from veltrix.adapters.outbound.outcomes import ClientResponse, NoResponse
from veltrix.domain import limits

_WEBHOOK_EXCERPT_S: Final = 1.0
_FAILURES: Final = (aiohttp.ClientError, HttpProcessingError, OSError)


class Session:
    """The requests that share a connector.

    `timeout_s` limits a whole request, and `read_timeout_s` the server's silence. With `body_max_bytes`, a
    response is valid only with its whole body. Otherwise the status is enough, and only an excerpt is read.
    """

    def __init__(
        self,
        connector: Connector,
        proxy: URL | None,
        timeout_s: float,
        read_timeout_s: float | None,
        body_max_bytes: int | None,
    ) -> None:
        self._timeout_s = timeout_s
        self._body_max_bytes = body_max_bytes
        self._session = aiohttp.ClientSession(
            connector=connector,
            proxy=proxy,
            timeout=aiohttp.ClientTimeout(sock_read=read_timeout_s),
            middlewares=(_send_once,),
            cookie_jar=aiohttp.DummyCookieJar(),
            auto_decompress=False,
            skip_auto_headers=("Accept", "Accept-Encoding", "Content-Type", "User-Agent"),
            max_field_size=limits.OUTBOUND_HEADER_MAX_BYTES,
        )

    async def request(self, method: str, url: URL, headers: Mapping[str, str], body: bytes) -> ClientResponse:
        """Send a request and return the response. Raises `NotSent` or `NoResponse`."""
        deadline_s = asyncio.get_running_loop().time() + self._timeout_s
        try:
            async with asyncio.timeout_at(deadline_s):
                response = await self._session.request(
                    method, url, headers=headers, data=body or None, allow_redirects=False
                )
            async with response:
                if response.status < HTTPStatus.OK:
                    response.close()
                    raise NoResponse("no answer: not valid HTTP")
                if self._body_max_bytes is None:
                    content = await _read_excerpt(response, deadline_s)
                else:
                    content = await _read_body(response, deadline_s, self._body_max_bytes)
        except _FAILURES as error:
            raise NoResponse(_explain(error)) from None
        return ClientResponse(response.status, response.headers, content)

    async def close(self) -> None:
        await self._session.close()


async def _send_once(
    request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType
) -> aiohttp.ClientResponse:
    """Hide the errors after which aiohttp would send a GET, PUT or DELETE again."""
    try:
        return await send(request)
    except _FAILURES as error:
        raise NoResponse(_explain(error)) from None


async def _read_body(response: aiohttp.ClientResponse, deadline_s: float, max_bytes: int) -> bytes:
    body = bytearray()
    async with asyncio.timeout_at(deadline_s):
        while chunk := await response.content.readany():
            body += chunk
            if len(body) > max_bytes:
                raise NoResponse("no answer: its body is too long")
    return bytes(body)


async def _read_excerpt(response: aiohttp.ClientResponse, deadline_s: float) -> bytes:
    """Read the beginning of the body. The outcome is known, so wait only briefly, and ignore failures."""
    excerpt = b""
    brief_deadline_s = min(deadline_s, asyncio.get_running_loop().time() + _WEBHOOK_EXCERPT_S)
    with suppress(*_FAILURES):
        async with asyncio.timeout_at(brief_deadline_s):
            while chunk := await response.content.read(limits.WEBHOOK_EXCERPT_BYTES - len(excerpt)):
                excerpt += chunk
    return excerpt


def _explain(error: Exception) -> str:
    """Say why there is no response. aiohttp's own texts can contain the URL and parts of the response."""
    match error:
        case TimeoutError():
            return "no answer in time"
        case aiohttp.ClientResponseError() | HttpProcessingError():
            return "no answer: not valid HTTP, or its headers are too long"
        case aiohttp.ServerDisconnectedError() | aiohttp.ClientPayloadError():
            return "no answer: the connection was closed"
        case _:
            return "no answer: the connection broke"
