"""Validates the URL of a webhook endpoint when it is saved, to reject it early and with a reason."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Iterable
from typing import Final

from yarl import URL

from veltrix.adapters.outbound.addresses import AddressPolicy, parse_ip_literal
from veltrix.adapters.outbound.guard import HostResolver
from veltrix.domain import limits
from veltrix.ports.notification.channel import UrlRejection, UrlRejectionReason

_LOCAL: Final = re.compile(r"(?:.*\.)?(?:localhost|local|internal|localdomain)\.?", re.IGNORECASE)
_INVALID_CHARACTERS: Final = re.compile(r"[\x00-\x20\x7f\\]")
_PORT_MAX: Final = 65_535


class WebhookDestinations:
    """Applies the rules of `adapters/outbound/guard.py`, and parses URLs with the same library as the
    client."""

    def __init__(self, networks: Iterable[str] = (), *, names: HostResolver | None = None) -> None:
        self._policy = AddressPolicy(networks)
        self._resolver = names

    async def validate_url(self, url: str) -> UrlRejection | None:
        """Return why the URL is rejected, or None if webhooks may be posted to it."""
        if _INVALID_CHARACTERS.search(url):
            return UrlRejection(UrlRejectionReason.NO_URL)
        try:
            parsed = URL(url)
            host, port = parsed.host, parsed.port
        except ValueError:
            return UrlRejection(UrlRejectionReason.NO_URL)
        if parsed.scheme not in ("https", "http") or not host or not 0 < (port or 0) <= _PORT_MAX:
            return UrlRejection(UrlRejectionReason.NO_URL)
        if parsed.user is not None or parsed.password is not None:
            return UrlRejection(UrlRejectionReason.CREDENTIALS)
        if "#" in url:
            return UrlRejection(UrlRejectionReason.FRAGMENT)
        addresses = await self._resolve(host)
        for address in addresses:
            reason = self._policy.refusal(address)
            if reason is not None:
                return UrlRejection(UrlRejectionReason.NOT_PUBLIC, f"{address} ({reason})")
        is_allowlisted = bool(addresses) and all(self._policy.is_listed(address) for address in addresses)
        if parsed.scheme == "http" and not is_allowlisted:
            return UrlRejection(UrlRejectionReason.NOT_HTTPS)
        if not addresses and _LOCAL.fullmatch(host):
            return UrlRejection(
                UrlRejectionReason.NOT_PUBLIC, f"{host} (a name of this machine or its network)"
            )
        return None

    async def close(self) -> None:
        """Stop resolving names; safe to call twice."""
        if self._resolver is not None:
            await self._resolver.close()
            self._resolver = None

    async def _resolve(self, host: str) -> list[str]:
        """Return the host's IP addresses, or an empty list if it does not resolve in time."""
        ip_literal = parse_ip_literal(host)
        if ip_literal is not None:
            return [ip_literal]
        self._resolver = self._resolver or HostResolver()
        try:
            async with asyncio.timeout(limits.WEBHOOK_LOOKUP_S):
                return await self._resolver.addresses(host)
        except (OSError, TimeoutError, UnicodeError):
            return []
