"""Chooses the name that a mail server gets in EHLO: a full domain name or an address (RFC 5321, 4.1.1.1)."""

from __future__ import annotations

import re
import socket
from ipaddress import ip_address
from typing import Final, Literal

from aiosmtplib import SMTP, SMTPHeloError, SMTPResponse
from aiosmtplib.typing import Default

_LABEL: Final = r"[A-Za-z0-9](?:[A-Za-z0-9-]{0,61}[A-Za-z0-9])?"
_FULL_NAME: Final = re.compile(rf"(?!localhost\.){_LABEL}(?:\.{_LABEL})+")
_UNKNOWN_COMMAND: Final = (500, 502)
_NO_NAME: Final = "none.invalid"  # never sent; without any name the library would ask a name server


class Client(SMTP):
    """An SMTP client that gives its address in EHLO if it has no name."""

    async def ehlo(
        self,
        *,
        hostname: str | None = None,
        timeout: float | Literal[Default.token] | None = Default.token,  # noqa: ASYNC109 - the library's
    ) -> SMTPResponse:
        """Send EHLO."""
        if self.local_hostname == _NO_NAME and self.transport is not None:
            self.local_hostname = address_literal(self.transport.get_extra_info("sockname")[0])
        return await super().ehlo(hostname=hostname, timeout=timeout)

    async def greet(self) -> None:
        """Send EHLO, or HELO to a server that does not know EHLO (RFC 5321, 3.2)."""
        try:
            await self.ehlo()
        except SMTPHeloError as error:
            if error.code not in _UNKNOWN_COMMAND:
                raise
            await self.helo()


def default_hello_name() -> str:
    """Return this host's name if fully qualified, else a placeholder that `Client` replaces with its address.

    No DNS lookup is made, because it could be slow.
    """
    name = socket.gethostname()
    return name if _FULL_NAME.fullmatch(name) else _NO_NAME


def address_literal(address: str) -> str:
    """Format an IP address as an SMTP address literal (RFC 5321, 4.1.3)."""
    ip = ip_address(address.partition("%")[0])
    return f"[{ip}]" if ip.version == 4 else f"[IPv6:{ip}]"
