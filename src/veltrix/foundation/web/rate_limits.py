"""Token-bucket rate limits for each client address, and finding that address behind trusted proxies.

A bucket is stored as one number, the time when it is full again, so that processes can share buckets cheaply.
"""

from __future__ import annotations

import ipaddress
import math
from collections import OrderedDict
from collections.abc import Iterable, Mapping
from functools import lru_cache, partial
from typing import Protocol

from starlette.types import Scope

from veltrix.domain import limits
from veltrix.ports.system import Clock

Network = ipaddress.IPv4Network | ipaddress.IPv6Network

_HOPS_MAX = 20
_CHECKED_ADDRESSES_CACHED = 4_096
_ROUNDING_TOLERANCE = 1e-6
_IPV6_PREFIX = 64
_IPV6_SITE_PREFIX = 48
_IPV4_MAPPED_PREFIX = "::ffff:"


class BucketStore(Protocol):
    """Stores by key the time when a bucket is full again, for a limited number of keys."""

    def get(self, key: str, default: float) -> float: ...

    def put(self, key: str, time_s: float) -> None:
        """Set the time of a key; another key may be evicted."""
        ...

    def count_later_than(self, time_s: float) -> int:
        """How many keys have a later time."""
        ...


class LocalBucketStore:
    """Buckets in the memory of this process. Evicts the least recently written key."""

    def __init__(self, max_keys: int = limits.RATE_ADDRESSES_MAX) -> None:
        self._max_keys = max_keys
        self._times: OrderedDict[str, float] = OrderedDict()
        self.get = self._times.get

    def put(self, key: str, time_s: float) -> None:
        if key in self._times:
            self._times.move_to_end(key)
        elif len(self._times) >= self._max_keys:
            self._times.popitem(last=False)
        self._times[key] = time_s

    def count_later_than(self, time_s: float) -> int:
        return sum(full_at_s > time_s for full_at_s in self._times.values())


class RateLimiter:
    """Limits requests by client address to `rate_per_s` on average, with bursts of `burst`. Forwarded headers
    are accepted only from trusted proxies.

    The `buckets` may be shared with other processes, and with other limiters if each has its own `name`.
    """

    def __init__(
        self,
        clock: Clock,
        rate_per_s: float,
        burst: float,
        trusted_proxies: Iterable[str],
        buckets: BucketStore | None = None,
        name: str = "",
    ) -> None:
        self._clock = clock
        self._rate_per_s = rate_per_s
        self._burst = burst
        self._trusted_proxies = [ipaddress.ip_network(network, strict=False) for network in trusted_proxies]
        # Each request asks about its proxy and its client, and parsing an address is slow.
        self._is_trusted = lru_cache(_CHECKED_ADDRESSES_CACHED)(
            partial(is_in_networks, networks=self._trusted_proxies)
        )
        self._buckets = LocalBucketStore() if buckets is None else buckets
        self._key_prefix = name

    def __len__(self) -> int:
        """The number of buckets that are not full."""
        return self._buckets.count_later_than(self._clock.monotonic_s())

    def set_limits(self, rate_per_s: float, burst: float) -> None:
        """Change the limits. Full buckets shrink to the new burst."""
        self._rate_per_s = rate_per_s
        self._burst = burst

    def address(self, scope: Scope, headers: Mapping[bytes, bytes]) -> str:
        """The client's address: the last one before our own proxies."""
        client = scope.get("client")
        peer = _as_ipv4(client[0]) if client else ""
        if not self._trusted_proxies or not self._is_trusted(peer):
            return peer
        hops = forwarded_for(headers)
        if b"forwarded" in headers and b"x-forwarded-for" in headers:
            # A proxy writes one of these headers, and passes the other on as the client sent it.
            legacy_hops = forwarded_for({b"x-forwarded-for": headers[b"x-forwarded-for"]})
            if legacy_hops[-1:] != hops[-1:]:
                return peer
        for hop in reversed(hops):
            if not self._is_trusted(hop):
                return hop
        return hops[0] if hops else peer

    def wait_s(self, address: str, resource: str = "") -> int:
        """Seconds until a token is available, without taking one."""
        now_s = self._clock.monotonic_s()
        return self._wait_s(self._buckets.get(self._key(address, resource), now_s) - now_s)

    def take(self, address: str, resource: str = "", dedup_key: str = "") -> int:
        """Take a token and return 0, or return the seconds until a token is available.

        Each `resource` has a separate bucket. Repeated calls with the same `dedup_key` take no token,
        for as long as an empty bucket needs to refill.
        """
        now_s = self._clock.monotonic_s()
        key = self._key(address, resource)
        repeat_key = f"{key} {dedup_key}" if dedup_key else ""
        if repeat_key and self._buckets.get(repeat_key, now_s) > now_s:
            return 0
        full_at_s = max(now_s, self._buckets.get(key, now_s))
        wait_s = self._wait_s(full_at_s - now_s)
        if not wait_s:
            self._buckets.put(key, full_at_s + 1.0 / self._rate_per_s)
            if repeat_key:
                self._buckets.put(repeat_key, now_s + self._burst / self._rate_per_s)
        return wait_s

    def _key(self, address: str, resource: str) -> str:
        key = self._key_prefix + client_network(address)
        return f"{key} {resource}" if resource else key

    def _wait_s(self, until_full_s: float) -> int:
        """Seconds until a token is available, if the bucket is full again in `until_full_s`."""
        missing_tokens = 1.0 - (self._burst - until_full_s * self._rate_per_s)
        if missing_tokens > _ROUNDING_TOLERANCE:
            return max(1, math.ceil(missing_tokens / self._rate_per_s))
        return 0


def client_network(address: str) -> str:
    """What counts as one client: an IPv4 address, or the /64 network of an IPv6 address."""
    if ":" not in address:
        return address
    try:
        network = ipaddress.ip_network((address.partition("%")[0], _IPV6_PREFIX), strict=False)
    except ValueError:
        return address
    return str(network.network_address)


def site_network(address: str) -> str:
    """Return the network within which one visitor can easily switch addresses: the /24 for IPv4, or the
    /48 for IPv6.
    """
    if ":" not in address:
        return address.rpartition(".")[0]
    try:
        return str(ipaddress.ip_network((address.partition("%")[0], _IPV6_SITE_PREFIX), strict=False))
    except ValueError:
        return address


def is_in_networks(address: str, networks: Iterable[Network]) -> bool:
    try:
        parsed = ipaddress.ip_address(address)
    except ValueError:
        return False
    return any(parsed in network for network in networks)


def forwarded_for(headers: Mapping[bytes, bytes]) -> list[str]:
    """The addresses in Forwarded (RFC 7239) or X-Forwarded-For, the client first."""
    forwarded = headers.get(b"forwarded")
    addresses: list[str] = []
    if forwarded is not None:
        for element in _last_hops(forwarded):
            for pair in element.split(";"):
                name, _, value = pair.strip().partition("=")
                if name.lower() == "for":
                    addresses.append(bare_address(value.strip().strip('"')))
        return addresses
    hops = _last_hops(headers.get(b"x-forwarded-for", b""))
    return [bare_address(hop.strip()) for hop in hops if hop.strip()]


def _last_hops(header: bytes) -> list[str]:
    """Split a bounded part of the header. Its end is kept, because our own proxies append there."""
    tail = header[-limits.HEADER_VALUE_MAX_CHARS * 4 :].decode("latin-1")
    return tail.split(",")[-_HOPS_MAX:]


def bare_address(text: str) -> str:
    """An address without brackets and port. Other text is only cut to a bounded length."""
    if text.startswith("["):
        text = text[1:].partition("]")[0]
    elif text.count(":") == 1:
        text = text.partition(":")[0]
    return _as_ipv4(text[:64])


def _as_ipv4(address: str) -> str:
    """Unwrap an IPv4-mapped IPv6 address, as dual-stack sockets report it. Others are unchanged."""
    prefix, rest = address[: len(_IPV4_MAPPED_PREFIX)], address[len(_IPV4_MAPPED_PREFIX) :]
    if prefix.lower() == _IPV4_MAPPED_PREFIX and "." in rest:
        return rest
    return address
