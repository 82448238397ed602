"""Decides which IP addresses webhooks may go to: public ones, and networks that an operator allows.

Anybody who may save an endpoint makes this machine connect to it. Without this check they could reach the
operator's own network (server-side request forgery). The tables are IANA's registries of special-purpose
addresses (RFC 6890), applied strictly: only addresses that are certainly public are allowed, and for IPv6
only global unicast.
"""

from __future__ import annotations

import ipaddress
import socket
from collections.abc import Iterable
from typing import Final

from veltrix.domain.limits import NOWHERE

Address = ipaddress.IPv4Address | ipaddress.IPv6Address
Network = ipaddress.IPv4Network | ipaddress.IPv6Network

_IPV4: Final = (
    ("0.0.0.0/8", "this network"),
    ("10.0.0.0/8", "private"),
    ("100.64.0.0/10", "shared by a provider's customers (CGNAT)"),
    ("127.0.0.0/8", "loopback"),
    ("169.254.0.0/16", "link-local"),
    ("172.16.0.0/12", "private"),
    ("192.0.0.0/24", "set aside for protocols"),
    ("192.0.2.0/24", "for documentation"),
    ("192.31.196.0/24", "set aside for name servers (AS112)"),
    ("192.52.193.0/24", "set aside for multicast tunnels"),
    ("192.88.99.0/24", "a 6to4 relay"),
    ("192.168.0.0/16", "private"),
    ("192.175.48.0/24", "set aside for name servers (AS112)"),
    ("198.18.0.0/15", "for benchmarks"),
    ("198.51.100.0/24", "for documentation"),
    ("203.0.113.0/24", "for documentation"),
    ("224.0.0.0/4", "multicast"),
    ("240.0.0.0/4", "reserved"),
)
_IPV6: Final = (
    ("::/128", "unspecified"),
    ("::1/128", "loopback"),
    ("::/96", "IPv4-compatible"),
    ("64:ff9b::/96", "translated to IPv4 (NAT64)"),
    ("64:ff9b:1::/48", "translated to IPv4 (NAT64)"),
    ("100::/64", "discarded"),
    ("100:0:0:1::/64", "reserved"),
    ("2001::/32", "tunnelled (Teredo)"),
    ("2001:2::/48", "for benchmarks"),
    ("2001::/23", "set aside for protocols"),
    ("2001:db8::/32", "for documentation"),
    ("2002::/16", "tunnelled (6to4)"),
    ("2620:4f:8000::/48", "set aside for name servers (AS112)"),
    ("3fff::/20", "for documentation"),
    ("5f00::/16", "for segment routing"),
    ("fc00::/7", "private (ULA)"),
    ("fe80::/10", "link-local"),
    ("fec0::/10", "site-local"),
    ("ff00::/8", "multicast"),
)
_REFUSED_IPV4: Final = tuple((ipaddress.IPv4Network(text), purpose) for text, purpose in _IPV4)
_REFUSED_IPV6: Final = tuple((ipaddress.IPv6Network(text), purpose) for text, purpose in _IPV6)
_GLOBAL_UNICAST: Final = ipaddress.IPv6Network("2000::/3")
_NAT64: Final = ipaddress.IPv6Network("64:ff9b::/96")


class AddressPolicy:
    """Allows public addresses and addresses in `networks`.

    A trial copy of an installation passes `NOWHERE` as `networks`, which allows no address at all.
    """

    def __init__(self, networks: Iterable[str] = ()) -> None:
        self._is_isolated = networks == NOWHERE
        self._networks: list[Network] = [] if self._is_isolated else [*map(ipaddress.ip_network, networks)]

    def is_listed(self, host: str) -> bool:
        """Whether the address is in `networks`."""
        return self._is_in_networks(_unwrap_ipv4(_parse_address(host)))

    def refusal(self, host: str) -> str | None:
        """Why nothing may be sent to the IP address `host`, in a few words; None if it is allowed.

        `host` has the form of a socket's address, perhaps with a zone. Raises `ValueError` for a host name:
        resolve it first, and check its addresses.
        """
        if self._is_isolated:
            return "out of reach for a trial copy"
        address = _unwrap_ipv4(_parse_address(host))
        if isinstance(address, ipaddress.IPv6Address) and address in _NAT64:
            # An operator with DNS64 allows the translator's prefix. That must not allow the addresses behind
            # it.
            translated = ipaddress.IPv4Address(int(address) & 0xFFFF_FFFF)
            if not self._is_in_networks(translated) and special_use(translated) is not None:
                return f"translated to {special_use(translated)} (NAT64)"
        return None if self._is_in_networks(address) else special_use(address)

    def _is_in_networks(self, address: Address) -> bool:
        return any(address.version == network.version and address in network for network in self._networks)


def special_use(address: Address) -> str | None:
    """Return the purpose that an address is reserved for, or None if it is public."""
    if isinstance(address, ipaddress.IPv4Address):
        return next((purpose for network, purpose in _REFUSED_IPV4 if address in network), None)
    if address.ipv4_mapped is not None:
        return special_use(address.ipv4_mapped)
    reserved_for = next((purpose for network, purpose in _REFUSED_IPV6 if address in network), None)
    return reserved_for or (None if address in _GLOBAL_UNICAST else "reserved")


def parse_ip_literal(host: str) -> str | None:
    """The IP address of a URL's host in any notation; None for a host name.

    Resolvers accept `0x7f.1`, `0177.1`, `127.1` and `2130706433` as 127.0.0.1, so these are addresses too.
    """
    bare = host.strip("[]")
    try:
        return str(_parse_address(bare))
    except ValueError:
        pass
    if not bare or not all(part and part[0].isdigit() for part in bare.rstrip(".").split(".")):
        return None
    try:
        return socket.inet_ntoa(socket.inet_aton(bare.rstrip(".")))
    except (OSError, UnicodeError):
        return None


def _parse_address(host: str) -> Address:
    return ipaddress.ip_address(host.partition("%")[0])


def _unwrap_ipv4(address: Address) -> Address:
    """The IPv4 address of an IPv4-mapped IPv6 address, which is what the kernel connects to."""
    mapped = address.ipv4_mapped if isinstance(address, ipaddress.IPv6Address) else None
    return address if mapped is None else mapped
