"""Resolves host names, and selects the addresses that webhooks may go to.

The check uses the address that the socket is about to connect to, after the name was resolved. So it cannot
be bypassed by a name that had another address when the endpoint was saved, or by an unusual notation.
"""

from __future__ import annotations

import asyncio
import errno
import socket
from collections.abc import Awaitable, Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final

import aiohappyeyeballs

from veltrix.adapters.outbound.addresses import AddressPolicy

HAPPY_EYEBALLS_S: Final = 0.25
"""The delay before the next address is tried in parallel (RFC 8305)."""
_OUTBOUND_LOOKUPS_MAX: Final = 8
_OUTBOUND_NAMES_KEPT_S: Final = 10

AddrInfo = tuple[Any, Any, int, str, tuple[Any, ...]]
"""A result of `socket.getaddrinfo`."""
ResolveFunction = Callable[[str, int], Awaitable[list[AddrInfo]]]


class Forbidden(OSError):
    """The address is not allowed. The message has the address and the reason."""

    def __init__(self, host: str, reason: str) -> None:
        super().__init__(errno.EACCES, f"{host} is {reason}")
        self.explanation = f"{host} is {reason}"


class Guard:
    """Filters resolved addresses by an `AddressPolicy`.

    Connections without TLS set `listed_only`, which allows only the networks that the operator has listed.
    """

    def __init__(self, policy: AddressPolicy, *, listed_only: bool = False) -> None:
        self._policy = policy
        self._listed_only = listed_only

    def select(self, infos: list[AddrInfo]) -> list[AddrInfo]:
        """The allowed addresses. Raises `Forbidden` if there are none."""
        allowed = [info for info in infos if self.refusal(_ip_address(info)) is None]
        if allowed:
            return allowed
        address = _ip_address(infos[0])
        raise Forbidden(address, self.refusal(address) or "")

    def refusal(self, host: str) -> str | None:
        """Why an address is not allowed; None if it is."""
        reason = self._policy.refusal(host)
        if reason is None and self._listed_only and not self._policy.is_listed(host):
            return "reached without TLS, which is for networks in webhooks.allow_networks only"
        return reason


class HostResolver:
    """Resolves host names on its own threads, so that a slow name server does not block others.

    Results are cached for `_OUTBOUND_NAMES_KEPT_S`, and simultaneous requests for a name share one
    lookup. Tests pass `lookup` to replace the operating system's resolver.
    """

    def __init__(self, lookup: ResolveFunction | None = None) -> None:
        self._threads = ThreadPoolExecutor(_OUTBOUND_LOOKUPS_MAX, "webhook-names")
        self._lookup = lookup or self._system_lookup
        self._cache: dict[tuple[str, int], tuple[float, asyncio.Task[list[AddrInfo]]]] = {}

    async def resolve(self, host: str, port: int) -> list[AddrInfo]:
        """Resolve a host name or IP address, using the cache. Raises `OSError` on failure."""
        loop = asyncio.get_running_loop()
        now_s = loop.time()
        until_s, task = self._cache.get((host, port), (0.0, None))
        if task is None or until_s < now_s:
            self._evict_expired(now_s)
            task = loop.create_task(self._resolve_uncached(host, port), name=f"webhook-name/{host}")
            task.add_done_callback(_retrieve_exception)
            self._cache[host, port] = (now_s + _OUTBOUND_NAMES_KEPT_S, task)
        try:
            return await asyncio.shield(task)
        except (OSError, UnicodeError):
            self._cache.pop((host, port), None)
            raise

    async def addresses(self, host: str) -> list[str]:
        """The addresses of a name as text, without the cache. Raises `OSError` if it has none."""
        return [_ip_address(info) for info in await self._resolve_uncached(host, 0)]

    async def close(self) -> None:
        """Stop resolving, without waiting for lookups that hang."""
        self._threads.shutdown(wait=False, cancel_futures=True)
        for _, task in self._cache.values():
            task.cancel()
        self._cache.clear()

    async def _resolve_uncached(self, host: str, port: int) -> list[AddrInfo]:
        infos = await self._lookup(host, port)
        if not infos:
            raise socket.gaierror(socket.EAI_NONAME, "the name has no address")
        return infos

    def _evict_expired(self, now_s: float) -> None:
        for key, (until_s, task) in list(self._cache.items()):
            if until_s < now_s and task.done():
                del self._cache[key]

    async def _system_lookup(self, host: str, port: int) -> list[AddrInfo]:
        return await asyncio.get_running_loop().run_in_executor(
            self._threads,
            lambda: socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_ADDRCONFIG),
        )


class GuardedSockets:
    """Opens sockets for other clients, with the same address restrictions as for webhooks."""

    def __init__(self, networks: Iterable[str] = (), *, resolver: HostResolver | None = None) -> None:
        self._policy = AddressPolicy(networks)
        self._resolver = resolver or HostResolver()

    async def connect(self, host: str, port: int, encrypted: bool) -> socket.socket:
        """Connect to an allowed address of the host. Raises `Forbidden` or another `OSError`."""
        guard = Guard(self._policy, listed_only=not encrypted)
        infos = guard.select(await self._resolver.resolve(host, port))
        return await aiohappyeyeballs.start_connection(infos, happy_eyeballs_delay=HAPPY_EYEBALLS_S)

    async def close(self) -> None:
        await self._resolver.close()


def _ip_address(info: AddrInfo) -> str:
    _family, _type, _protocol, _canonical_name, socket_address = info
    address: str = socket_address[0]
    return address


def _retrieve_exception(task: asyncio.Task[list[AddrInfo]]) -> None:
    """Mark an error as handled: callers that still wait get it anyway."""
    if not task.cancelled():
        task.exception()
