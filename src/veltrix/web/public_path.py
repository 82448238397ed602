"""Serves everything below the path of `http.public_url`, such as `https://example.org/tickets`.

Handlers, templates and redirects use paths without it: `/e/…`. This module removes the path from requests and
adds it to answers, so nothing else needs to know it.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

from starlette.types import Scope

from veltrix.web.requests import JSON, Answer

URL_ATTRIBUTES: Final = (
    "href", "src", "action", "formaction",
    "data-api", "data-frame", "data-keep", "data-live", "data-page", "data-path",
    "data-registered", "data-stream", "data-worker",
)  # fmt: skip
"""The attributes of our pages that hold URLs."""
_IN_HTML: Final = [f' {name}="/'.encode() for name in URL_ATTRIBUTES]
_HTML: Final = b"text/html"


class PublicPath:
    """The path of the public URL, without a slash at its end; empty for a host of its own."""

    def __init__(self, public_url: str) -> None:
        self.path = urlsplit(public_url).path.rstrip("/")
        self._bytes = self.path.encode()

    def without(self, scope: Scope) -> Scope | None:
        """The request with its path as handlers know it; None if it is not below the public path.

        Some proxies remove the public path themselves. Requests without it are therefore answered too.
        """
        given: str = scope["path"]
        if not self.path or not (given + "/").startswith(self.path + "/"):
            return None
        return {**scope, "path": given[len(self.path) :] or "/"}

    def added(self, answer: Answer) -> Answer:
        """The answer with the public path in its redirects, cookies and links."""
        if not self.path:
            return answer
        body, headers = answer.body, []
        for name, value in answer.headers:
            if name == b"location" and value.startswith(b"/"):
                if answer.content_type == JSON:  # some bodies repeat the header
                    body = body.replace(
                        b'"location":"%s"' % value, b'"location":"%s%s"' % (self._bytes, value)
                    )
                headers.append((name, self._bytes + value))
            elif name == b"set-cookie":
                headers.append((name, value.replace(b"; Path=/", b"; Path=%s/" % self._bytes, 1)))
            else:
                headers.append((name, value))
        if answer.content_type.startswith(_HTML):
            body = self._in_html(body)
        return replace(answer, body=body, headers=headers)

    def _in_html(self, body: bytes) -> bytes:
        """Templates escape quotation marks, so people's texts contain no attribute."""
        for start in _IN_HTML:
            body = body.replace(start, start[:-1] + self._bytes + b"/")
        return body
