"""Reads the cookies that browsers send."""

from __future__ import annotations

from collections.abc import Mapping

from starlette.requests import cookie_parser


def cookies_of(headers: Mapping[bytes, bytes]) -> dict[str, str]:
    """Return the request's cookies by name.

    The standard library's parser stops at the first malformed cookie, which other applications on the same
    host may set.
    """
    return cookie_parser(headers.get(b"cookie", b"").decode("latin-1"))
