"""Reads the cookies that browsers send."""

from __future__ import annotations

from starlette.requests import cookie_parser

from veltrix.foundation.web.requests import HttpRequest


def cookies_of(request: HttpRequest) -> dict[str, str]:
    """Return the request's cookies by name.

    The standard library's parser stops at the first malformed cookie, which other applications on the same
    host may set.
    """
    return cookie_parser(request.headers.get(b"cookie", b"").decode("latin-1"))
