"""Reads the cookies that browsers send."""

from __future__ import annotations

from starlette.requests import cookie_parser

from veltrix.web.requests import HttpRequest


def cookies_of(request: HttpRequest) -> dict[str, str]:
    """A request's cookies by name. Python's own parser stops at the first one that it does not like, and
    programs on the same host set such cookies."""
    return cookie_parser(request.headers.get(b"cookie", b"").decode("latin-1"))
