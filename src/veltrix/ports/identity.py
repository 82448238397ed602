"""The interface to an OpenID Connect identity provider."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol


@dataclass(frozen=True, slots=True)
class Identity:
    """An account at a provider, which is identified by `issuer` and `subject`.

    `name` is a name or e-mail address for display only, because it may change or pass to somebody else.
    """

    issuer: str
    subject: str
    name: str = ""


@dataclass(frozen=True, slots=True)
class Request:
    """The parameters of one sign-in attempt. `back_url` is the redirect URL; the other values are random."""

    back_url: str
    state: str
    nonce: str
    verifier: str
    """The PKCE code verifier (RFC 7636)."""


class IdentityProvider(Protocol):
    """An identity provider.

    Methods raise `Unavailable` if it does not respond, and `Rejected` for an invalid response.
    """

    @property
    def name(self) -> str:
        """The provider's display name."""
        ...

    async def address(self, request: Request) -> str:
        """Return the URL where the browser signs in."""
        ...

    async def identity(self, request: Request, code: str) -> Identity:
        """Exchange an authorization code for the user's identity."""
        ...

    async def close(self) -> None:
        """Close; safe to call twice."""
        ...
