"""Serves response bodies that are identical for all clients.

Each body is compressed once per content coding, and clients revalidate it by its ETag.
"""

from __future__ import annotations

import asyncio
import gzip
import hashlib
import re
import zlib
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Final

import brotli
from starlette.types import Scope

from veltrix.domain import limits
from veltrix.foundation.web.requests import Headers, HttpRequest, HttpResponse

_CODINGS: Final = (b"br", b"gzip")
"""The supported content codings, in order of preference."""
_WEIGHT: Final = re.compile(rb";q=([01](?:\.[0-9]{0,3})?)$")
_STEP_BYTES: Final = 128 * 1024
BROTLI_FASTEST: Final = 1
BROTLI_QUICK: Final = 5
BROTLI_SMALLEST: Final = 11
REPEATABLE: Final = "veltrix.response.repeatable"
"""The name of an ASGI extension that lets the HTTP server cache a response.

The application sends a message of this type before a response that depends only on method, URL,
`Accept-Encoding` and `If-None-Match`. The server calls the message's `repeat` callback on each cache hit.
"""
Repeat = Callable[[Scope, Mapping[bytes, bytes]], bytes]
"""A callback that lets the server answer a request from its cache, counts it, and returns its trace id.

It returns b"" if the request must go to the application instead.
"""


class SharedResponse(HttpResponse):
    """A response whose body may be compressed, and is therefore sent unchanged.

    If Veltrix is served under a path prefix such as /tickets, the body's links must already include it.
    """

    __slots__ = ()


class SharedContent:
    """A body, compressed when a client first asks for a coding. `headers` must include `Vary`."""

    __slots__ = ("_bodies", "_content_type", "_etag", "_headers", "_quality", "body")

    def __init__(self, body: bytes, content_type: bytes, headers: Headers, quality: int) -> None:
        self.body = body
        self._bodies: dict[bytes, bytes] = {}
        self._content_type = content_type
        self._quality = quality
        # The ETag covers the headers too, because a 304 cannot remove a header from the client's cached copy.
        # It is weak, because all codings share it.
        self._etag = b'"%b"' % hashlib.sha256(body + repr(headers).encode()).hexdigest()[:16].encode()
        self._headers = [*headers, (b"etag", b"W/" + self._etag)]

    def is_same_as(self, other: SharedContent) -> bool:
        return self._etag == other._etag

    def respond(self, request: HttpRequest, cache_control: bytes) -> SharedResponse:
        headers = [*self._headers, (b"cache-control", cache_control)]
        client_etags = request.headers.get(b"if-none-match", b"")
        if self._etag in client_etags or client_etags == b"*":
            return SharedResponse(304, b"", headers, self._content_type, private=False)
        body = self.body
        if coding := best_coding(request.headers.get(b"accept-encoding", b"")):
            body = self._bodies.get(coding) or self._compress(coding)
            headers.append((b"content-encoding", coding))
        return SharedResponse(200, body, headers, self._content_type, private=False)

    async def compress_in_steps(self) -> None:
        """Prepare all codings of a body that is too large to compress in one step of the event loop. For
        text without repetitions, such as hashes."""
        # Adding 16 to `wbits` selects the gzip format.
        as_gzip = zlib.compressobj(wbits=16 + zlib.MAX_WBITS, strategy=zlib.Z_HUFFMAN_ONLY)
        as_brotli = brotli.Compressor(quality=self._quality)
        gzip_parts, brotli_parts = [], []
        for start in range(0, len(self.body), _STEP_BYTES):
            part = self.body[start : start + _STEP_BYTES]
            gzip_parts.append(as_gzip.compress(part))
            brotli_parts.append(as_brotli.process(part))
            await asyncio.sleep(0)
        self._bodies[b"gzip"] = b"".join([*gzip_parts, as_gzip.flush()])
        self._bodies[b"br"] = b"".join([*brotli_parts, as_brotli.finish()])

    def _compress(self, coding: bytes) -> bytes:
        self._bodies[coding] = (
            brotli.compress(self.body, quality=self._quality)
            if coding == b"br"
            else gzip.compress(self.body, mtime=0)
        )
        return self._bodies[coding]


@lru_cache(maxsize=64)
def best_coding(accept_encoding: bytes) -> bytes:
    """The coding that the client weights highest (RFC 9110, 12.5.3); empty for none."""
    weights = {}
    for part in accept_encoding[: limits.HEADER_VALUE_MAX_CHARS].lower().replace(b" ", b"").split(b","):
        weight = _WEIGHT.search(part)
        weights[part.partition(b";")[0]] = 1.0 if weight is None else float(weight[1])
    offered = {coding: weights.get(coding, weights.get(b"*", 0.0)) for coding in _CODINGS}
    best = max(offered, key=offered.__getitem__)
    return best if offered[best] and offered[best] >= weights.get(b"identity", 0.0) else b""
