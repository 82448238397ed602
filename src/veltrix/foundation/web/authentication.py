"""Creates and verifies organizers' API keys (`vk_ID_SECRET`, sent as bearer tokens), and checks their scopes.
Only a hash of the secret is stored."""

from __future__ import annotations

import base64
import hashlib
import hmac
import re
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from cachetools import LRUCache

from veltrix.domain.identifiers import KEY
from veltrix.foundation.web.operations import Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, Sendable
from veltrix.ports.access import Access, ApiKey, Scope
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock, Entropy

KEY_PREFIX: Final = "vk_"
_ID_BYTES: Final = 16
_SECRET_BYTES: Final = 32
API_KEY_BYTES: Final = _ID_BYTES + _SECRET_BYTES
_CACHED_KEYS_MAX: Final = 1_000
_CACHE_TTL_S: Final = 2.0
_OUTAGE_CACHE_TTL_S: Final = 60.0
_KEY: Final = re.compile(r"vk_([0-9a-f]{32})_([A-Za-z0-9_-]{43})", re.ASCII)
_CHALLENGE: Final = (b"www-authenticate", b'Bearer realm="veltrix"')


def new_api_key(
    organizer: str, scopes: Iterable[Scope], entropy: Entropy, clock: Clock, label: str = ""
) -> tuple[ApiKey, str]:
    """Create a key. Returns the record to store and the token, which its owner sees only once."""
    random_bytes = entropy.token(_ID_BYTES) + entropy.token(_SECRET_BYTES)
    return api_key_from(random_bytes, organizer, scopes, clock, label)


def api_key_from(
    random_bytes: bytes, organizer: str, scopes: Iterable[Scope], clock: Clock, label: str
) -> tuple[ApiKey, str]:
    """Like `new_api_key`, from `API_KEY_BYTES` random bytes."""
    key_id = random_bytes[:_ID_BYTES].hex()
    secret = base64.urlsafe_b64encode(random_bytes[_ID_BYTES:]).decode().rstrip("=")
    stored = ApiKey(
        id=KEY + key_id,
        organizer=organizer,
        scopes=frozenset(scopes),
        secret_hash=_hash(secret),
        created_ms=clock.now_ms(),
        label=label,
    )
    return stored, f"{KEY_PREFIX}{key_id}_{secret}"


class _CachedKey(NamedTuple):
    key: ApiKey
    expires_s: float
    loaded_s: float


class Authenticator:
    """Verifies API keys. A key is cached for two seconds, so a revocation takes that long. While the store is
    unavailable, cached keys stay valid for up to another minute."""

    def __init__(self, access: Access, clock: Clock) -> None:
        self._access = access
        self._clock = clock
        self._cache: LRUCache[str, _CachedKey] = LRUCache(_CACHED_KEYS_MAX)

    async def identify(self, request: HttpRequest) -> ApiKey | None:
        """The request's API key, or None without an Authorization header. Raises `Problem` unauthorized."""
        value = request.headers.get(b"authorization")
        if value is None:
            return None
        scheme, _, token = value.decode("latin-1").partition(" ")
        match = _KEY.fullmatch(token.strip())
        if scheme.lower() != "bearer" or match is None:
            raise _unauthorized()
        api_key = await self._find(KEY + match.group(1))
        # Compared even without a stored key, so that timing does not reveal which ids exist.
        stored_hash = api_key.secret_hash if api_key is not None else _hash("")
        if not hmac.compare_digest(_hash(match.group(2)), stored_hash) or api_key is None:
            raise _unauthorized()
        return api_key

    async def _find(self, key_id: str) -> ApiKey | None:
        now_s = self._clock.monotonic_s()
        cached = self._cache.get(key_id)
        if cached is not None and now_s < cached.expires_s:
            return cached.key
        try:
            api_key = await self._access.find(key_id)
        except PortError:
            cached = self._cache.get(key_id)  # a concurrent read may have seen its revocation
            if cached is None or now_s > cached.loaded_s + _OUTAGE_CACHE_TTL_S:
                raise
            self._cache[key_id] = _CachedKey(cached.key, now_s + _CACHE_TTL_S, cached.loaded_s)
            return cached.key
        self._cache.pop(key_id, None)
        if api_key is not None:
            self._cache[key_id] = _CachedKey(api_key, now_s + _CACHE_TTL_S, now_s)
        return api_key


_INCLUDED_IN: Final = {Scope.READ: Scope.WRITE, Scope.CHECK_IN: Scope.DOOR}


def has_scope(key: ApiKey, scope: Scope) -> bool:
    """Whether the key has this scope. `write` includes `read`, and `door` includes `check-in`."""
    return scope in key.scopes or _INCLUDED_IN.get(scope) in key.scopes


def require_scope(key: ApiKey | None, scope: Scope) -> ApiKey:
    """The key, if it has this scope. Raises `Problem` unauthorized or forbidden."""
    if key is None:
        raise _unauthorized()
    if has_scope(key, scope):
        return key
    challenge = b'Bearer realm="veltrix", error="insufficient_scope", scope="%s"' % scope.value.encode()
    raise Problem("forbidden", params={"scope": scope.value}, headers=[(b"www-authenticate", challenge)])


def require_access(key: ApiKey | None, operation: Operation, params: Mapping[str, str]) -> None:
    """Raise `Problem` if the key may not call this operation with these path parameters.

    A key that is restricted to some events may not call organizer-wide operations, except those that filter
    by event. If the operation is also `open_to` callers without a key, its handler decides whether the key or
    a link applies.
    """
    if operation.scope is not None and operation.open_to is None:
        require_scope(key, operation.scope)
    if key is None or not key.events:
        return
    if "event" in params:
        if not key.can_access_event(params["event"]):
            raise Problem("unknown_event")
    elif "series" in params:
        if not key.can_access_event(params["series"]):
            raise Problem("unknown_series")
    elif operation.open_to is None and "ref" not in params and not operation.filters_by_event:
        raise Problem("single_events_only")


async def call_as(key: ApiKey, operation: Operation, request: HttpRequest) -> Sendable:
    """Call an operation in-process with this key and return its response. Raises `Problem`."""
    request.operation, request.key, request.in_process = operation, key, True
    require_access(key, operation, request.params)
    return await operation.handler(request)


def _unauthorized() -> Problem:
    return Problem("unauthorized", headers=[_CHALLENGE])


def _hash(secret: str) -> str:
    return hashlib.sha256(secret.encode()).hexdigest()
