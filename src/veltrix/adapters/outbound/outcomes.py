"""The three outcomes of an outgoing request."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass


class NotSent(Exception):
    """Nothing of the request was sent."""


class NoResponse(Exception):
    """The request was sent, at least in part, but no valid response arrived. The server may have acted."""


@dataclass(frozen=True, slots=True)
class ClientResponse:
    """An HTTP response. Header names are case-insensitive, and the body may be only an excerpt."""

    status: int
    headers: Mapping[str, str]
    body: bytes
