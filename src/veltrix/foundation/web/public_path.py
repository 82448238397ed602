"""Serves the application below the path prefix of `http.public_url`, such as `https://example.org/tickets`.

Handlers, templates and redirects use paths without the prefix: `/e/…`. This module strips it from requests
and adds it to responses, so no other code needs to know it.
"""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

from starlette.types import Scope

from veltrix.foundation.web.requests import JSON, HttpResponse
from veltrix.foundation.web.shared_content import SharedResponse

URL_ATTRIBUTES: Final = (
    "href", "src", "action", "formaction",
    "data-countdown", "data-frame", "data-keep", "data-live", "data-page", "data-path",
    "data-root", "data-stream", "data-worker",
)  # fmt: skip
"""The attributes of our pages that hold URLs."""
_URL_ATTRIBUTE_STARTS: Final = [f' {name}="/'.encode() for name in URL_ATTRIBUTES]
_REFRESH_START: Final = re.compile(rb' content="\d+;url=(?=/)')
_HTML: Final = b"text/html"


class PublicPath:
    """The path prefix of the public URL, without a trailing slash; empty if there is none."""

    def __init__(self, public_url: str) -> None:
        self.path = urlsplit(public_url).path.rstrip("/")
        self._bytes = self.path.encode()

    def strip_prefix(self, scope: Scope) -> Scope | None:
        """The ASGI scope without the prefix in its path; None if the path does not have the prefix.

        Some proxies strip the prefix themselves, so requests without it are served too.
        """
        request_path: str = scope["path"]
        if not self.path or not (request_path + "/").startswith(self.path + "/"):
            return None
        return {**scope, "path": request_path[len(self.path) :] or "/"}

    def add_prefix(self, response: HttpResponse) -> HttpResponse:
        """The response with the prefix in its redirects, cookies and links."""
        if not self.path or isinstance(response, SharedResponse):
            return response
        body = response.body
        headers = []
        for name, value in response.headers:
            if name == b"location" and value.startswith(b"/"):
                if response.content_type == JSON:  # some bodies repeat the header
                    body = body.replace(
                        b'"location":"%s"' % value, b'"location":"%s%s"' % (self._bytes, value)
                    )
                headers.append((name, self._bytes + value))
            elif name == b"set-cookie":
                headers.append((name, value.replace(b"; Path=/", b"; Path=%s/" % self._bytes, 1)))
            else:
                headers.append((name, value))
        if response.content_type.startswith(_HTML):
            body = self._add_prefix_in_html(body)
        return replace(response, body=body, headers=headers)

    def _add_prefix_in_html(self, body: bytes) -> bytes:
        """Prefix the URLs in HTML.

        Replacing bytes is safe, because templates escape quotation marks in user content.
        """
        for start in _URL_ATTRIBUTE_STARTS:
            body = body.replace(start, start[:-1] + self._bytes + b"/")
        return _REFRESH_START.sub(lambda start: start[0] + self._bytes, body)
