"""Creates and checks API keys."""

from __future__ import annotations

import base64
import hashlib
import hmac
import re
from collections import OrderedDict
from collections.abc import Iterable, Mapping
from typing import Final

from veltrix.domain.identifiers import KEY
from veltrix.ports.access import Access, ApiKey, Scope
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock, Entropy
from veltrix.web.operations import Operation
from veltrix.web.problems import Problem
from veltrix.web.requests import Call, Sendable

KEY_PREFIX: Final = "vk_"
_ID_BYTES: Final = 16
_SECRET_BYTES: Final = 32
_KNOWN_MAX: Final = 1_000
_KNOWN_FOR_S: Final = 2.0
_KNOWN_WITHOUT_STORE_S: Final = 60.0
_KEY: Final = re.compile(r"vk_([0-9a-f]{32})_([A-Za-z0-9_-]{43})", re.ASCII)
_CHALLENGE: Final = (b"www-authenticate", b'Bearer realm="veltrix"')


def new_api_key(
    organizer: str, scopes: Iterable[Scope], entropy: Entropy, clock: Clock, label: str = ""
) -> tuple[ApiKey, str]:
    """A new key: as it is stored, and as text for its owner, who sees it once."""
    key_id = entropy.token(_ID_BYTES).hex()
    secret = base64.urlsafe_b64encode(entropy.token(_SECRET_BYTES)).decode().rstrip("=")
    stored = ApiKey(
        id=KEY + key_id,
        organizer=organizer,
        scopes=frozenset(scopes),
        secret_hash=_hash(secret),
        created_ms=clock.now_ms(),
        label=label,
    )
    return stored, f"{KEY_PREFIX}{key_id}_{secret}"


class Authenticator:
    """Checks API keys. A key is cached for two seconds, so a revocation takes that long. While the store is
    unavailable, cached keys stay valid for up to another minute."""

    def __init__(self, access: Access, clock: Clock) -> None:
        self._access = access
        self._clock = clock
        self._known: OrderedDict[str, tuple[ApiKey, float, float]] = OrderedDict()

    async def identify(self, call: Call) -> ApiKey | None:
        """The API key of a call, or None without one. Raises `Problem` unauthorized."""
        value = call.headers.get(b"authorization")
        if value is None:
            return None
        kind, _, token = value.decode("latin-1").partition(" ")
        match = _KEY.fullmatch(token.strip())
        if kind.lower() != "bearer" or match is None:
            raise _unauthorized()
        found = await self._find(KEY + match.group(1))
        # Compared even without a stored key, so that timing does not reveal which ids exist.
        stored = found.secret_hash if found is not None else _hash("")
        if not hmac.compare_digest(_hash(match.group(2)), stored) or found is None:
            raise _unauthorized()
        return found

    async def _find(self, key_id: str) -> ApiKey | None:
        now_s = self._clock.monotonic_s()
        known = self._known.get(key_id)
        if known is not None and now_s < known[1]:
            return known[0]
        try:
            found = await self._access.find(key_id)
        except PortError:
            if known is None or now_s > known[2] + _KNOWN_WITHOUT_STORE_S:
                raise
            self._known[key_id] = (known[0], now_s + _KNOWN_FOR_S, known[2])
            return known[0]
        self._known.pop(key_id, None)
        if found is not None:
            self._known[key_id] = (found, now_s + _KNOWN_FOR_S, now_s)
            if len(self._known) > _KNOWN_MAX:
                self._known.popitem(last=False)
        return found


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
    """Raise `Problem` if the key may not call this operation with these parameters of the path.

    A key for single events gets no operation about all of them, except those that leave out the others. Where
    others are let in too, `Registrations.subject` and the handler find out whether the key or a link counts.
    """
    if operation.scope is not None and operation.open_to is None:
        require_scope(key, operation.scope)
    if key is None or not key.events:
        return
    if "event" in params:
        if not key.sees(params["event"]):
            raise Problem("unknown_event")
    elif "series" in params:
        if not key.sees(params["series"]):
            raise Problem("unknown_series")
    elif operation.open_to is None and "ref" not in params and not operation.by_event:
        raise Problem("single_events_only")


async def call_as(key: ApiKey, operation: Operation, call: Call) -> Sendable:
    """The answer of an operation that is called inside the process with this key. Raises `Problem`."""
    call.operation, call.key = operation, key
    require_access(key, operation, call.params)
    return await operation.handler(call)


def _unauthorized() -> Problem:
    return Problem("unauthorized", headers=[_CHALLENGE])


def _hash(secret: str) -> str:
    return hashlib.sha256(secret.encode()).hexdigest()
