"""Limits the request rate of each client address."""

from __future__ import annotations

import ipaddress
import math
from collections import OrderedDict
from collections.abc import Iterable, Mapping
from typing import Protocol

from starlette.types import Scope

from veltrix.domain import limits
from veltrix.ports.system import Clock

Network = ipaddress.IPv4Network | ipaddress.IPv6Network

_HOPS_MAX = 20
_ROUNDING = 1e-6
_IPV6_PREFIX = 64
_MAPPED = "::ffff:"


class Times(Protocol):
    """A time by key, for a limited number of keys."""

    def get(self, key: str, default: float) -> float:
        """The time of a key."""
        ...

    def put(self, key: str, time_s: float) -> None:
        """Set the time of a key; another key may be forgotten."""
        ...

    def later_than(self, time_s: float) -> int:
        """How many keys have a later time."""
        ...


class OwnTimes:
    """Times that only this process knows. Forgets the key that was set the longest ago."""

    def __init__(self, most: int = limits.RATE_ADDRESSES_MAX) -> None:
        self._most = most
        self._times: OrderedDict[str, float] = OrderedDict()
        self.get = self._times.get

    def put(self, key: str, time_s: float) -> None:
        """Set the time of a key."""
        if key in self._times:
            self._times.move_to_end(key)
        elif len(self._times) >= self._most:
            self._times.popitem(last=False)
        self._times[key] = time_s

    def later_than(self, time_s: float) -> int:
        """How many keys have a later time."""
        return sum(each > time_s for each in self._times.values())


class RateLimits:
    """Limits requests by client address: `rate_per_s` on average, `burst` at once. Forwarded headers count
    only from trusted proxies.

    Each address has the time when it has its whole burst again. `times` may be shared with other limits, if
    each has a `name`, and with other processes.
    """

    def __init__(
        self,
        clock: Clock,
        rate_per_s: float,
        burst: float,
        trusted: Iterable[str],
        times: Times | None = None,
        name: str = "",
    ) -> None:
        self._clock = clock
        self._rate_per_s = rate_per_s
        self._burst = burst
        self._trusted = [ipaddress.ip_network(network, strict=False) for network in trusted]
        self._times = OwnTimes() if times is None else times
        self._name = name

    def __len__(self) -> int:
        """The number of addresses that have used a part of their burst."""
        return self._times.later_than(self._clock.monotonic_s())

    def limit(self, rate_per_s: float, burst: float) -> None:
        """Change the limits. Full buckets shrink to the new burst."""
        self._rate_per_s = rate_per_s
        self._burst = burst

    def address(self, scope: Scope, headers: Mapping[bytes, bytes]) -> str:
        """The client's address: the last one before our own proxies."""
        client = scope.get("client")
        peer = _as_ipv4(client[0]) if client else ""
        if not self._trusted or not self._is_trusted(peer):
            return peer
        hops = forwarded_for(headers)
        if b"forwarded" in headers and b"x-forwarded-for" in headers:
            # A proxy writes one of these headers, and passes the other on as the client sent it.
            others = forwarded_for({b"x-forwarded-for": headers[b"x-forwarded-for"]})
            if others[-1:] != hops[-1:]:
                return peer
        for hop in reversed(hops):
            if not self._is_trusted(hop):
                return hop
        return hops[0] if hops else peer

    def wait_s(self, address: str, about: str = "") -> int:
        """Seconds until there is a token; takes none."""
        now_s = self._clock.monotonic_s()
        return self._wait_s(self._times.get(self._key(address, about), now_s) - now_s)

    def take(self, address: str, about: str = "", once: str = "") -> int:
        """Take a token. Returns 0, or the seconds until the next one.

        Each thing that it is `about` has tokens of its own. Repeating `once` takes no other token until the
        burst is whole again.
        """
        now_s, key = self._clock.monotonic_s(), self._key(address, about)
        repeated = f"{key} {once}" if once else ""
        if repeated and self._times.get(repeated, now_s) > now_s:
            return 0
        full_s = max(now_s, self._times.get(key, now_s))
        wait_s = self._wait_s(full_s - now_s)
        if not wait_s:
            self._times.put(key, full_s + 1.0 / self._rate_per_s)
            if repeated:
                self._times.put(repeated, now_s + self._burst / self._rate_per_s)
        return wait_s

    def _key(self, address: str, about: str) -> str:
        return f"{self._name}{household(address)} {about}" if about else self._name + household(address)

    def _wait_s(self, until_full_s: float) -> int:
        """Seconds until there is a token, if the burst is whole again in `until_full_s`."""
        lacking = 1.0 - (self._burst - until_full_s * self._rate_per_s)
        return max(1, math.ceil(lacking / self._rate_per_s)) if lacking > _ROUNDING else 0

    def _is_trusted(self, address: str) -> bool:
        return is_in(address, self._trusted)


def household(address: str) -> str:
    """What one client has: its IPv4 address, or the /64 network of its IPv6 address."""
    if ":" not in address:
        return address
    try:
        network = ipaddress.ip_network((address.partition("%")[0], _IPV6_PREFIX), strict=False)
    except ValueError:
        return address
    return str(network.network_address)


def is_in(address: str, networks: Iterable[Network]) -> bool:
    """Whether an address is in one of these networks."""
    try:
        parsed = ipaddress.ip_address(address)
    except ValueError:
        return False
    return any(parsed in network for network in networks)


def forwarded_for(headers: Mapping[bytes, bytes]) -> list[str]:
    """The addresses in Forwarded (RFC 7239) or X-Forwarded-For, the client first."""
    forwarded = headers.get(b"forwarded")
    found: list[str] = []
    if forwarded is not None:
        for element in (
            forwarded[-limits.HEADER_VALUE_MAX_CHARS * 4 :].decode("latin-1").split(",")[-_HOPS_MAX:]
        ):
            for pair in element.split(";"):
                name, _, value = pair.strip().partition("=")
                if name.lower() == "for":
                    found.append(bare_address(value.strip().strip('"')))
        return found
    listed = headers.get(b"x-forwarded-for", b"")[-limits.HEADER_VALUE_MAX_CHARS * 4 :].decode("latin-1")
    return [bare_address(hop.strip()) for hop in listed.split(",")[-_HOPS_MAX:] if hop.strip()]


def bare_address(text: str) -> str:
    """An address without brackets and port. Other text is only cut to a bounded length."""
    if text.startswith("["):
        text = text[1:].partition("]")[0]
    elif text.count(":") == 1:
        text = text.partition(":")[0]
    return _as_ipv4(text[:64])


def _as_ipv4(address: str) -> str:
    """An IPv4 address as itself, also where sockets for both versions write it as an IPv6 address."""
    plain = address[len(_MAPPED) :] if address[: len(_MAPPED)].lower() == _MAPPED else ""
    return plain if "." in plain else address
