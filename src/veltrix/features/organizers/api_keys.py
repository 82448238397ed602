"""API keys of organizers: list, create and revoke them. A key is shown once: only its hash is stored."""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.foundation.records.creators import Creators
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.authentication import API_KEY_BYTES, api_key_from
from veltrix.foundation.web.operations import TEAM, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.access import Access, ApiKey, Scope
from veltrix.ports.system import Clock


class ApiKeyIn(msgspec.Struct, forbid_unknown_fields=True):
    """A new key. `write` includes `read`."""

    scopes: Annotated[list[Scope], Meta(min_length=1, max_length=len(Scope), examples=[["write"]])]
    label: Annotated[str, Meta(max_length=limits.TEXT_MAX_CHARS, examples=["Website"])] = ""


class ApiKeyOut(msgspec.Struct):
    """A key without its secret. `label` is a note for your team."""

    id: str
    scopes: list[Scope]
    label: str
    created_at: str
    created_by: str | UnsetType = UNSET
    # The ids of the owners whose sign-in links led to the session in which the key was created.
    sponsors: tuple[str, ...] | UnsetType = UNSET


class ApiKeyPage(msgspec.Struct):
    """All keys, the oldest first."""

    items: list[ApiKeyOut]
    next_cursor: str | None = None


class NewApiKey(msgspec.Struct):
    """A new key. `secret` is what programs send as `Authorization: Bearer …`, and is never shown again."""

    key: ApiKeyOut
    secret: str


class ApiKeyOperations:
    def __init__(self, access: Access, clock: Clock, creators: Creators) -> None:
        self._access = access
        self._clock = clock
        self._creators = creators

    @Operation(
        "GET",
        "/v1/keys",
        "listKeys",
        "List API keys",
        TEAM,
        scope=Scope.ADMIN,
        returns="The complete list",
    )
    async def list_keys(self, request: HttpRequest) -> ApiKeyPage:
        return ApiKeyPage([await self._response(key) for key in await self._keys(request)])

    @Operation(
        "POST",
        "/v1/keys",
        "createKey",
        "Create an API key",
        TEAM,
        "Only this response has the secret.",
        scope=Scope.ADMIN,
        replay="_replay_creation",
        example={"scopes": ["read"], "label": "Website"},
        returns="The key with its secret",
        problems=("too_many_api_keys", "unknown_api_key"),
    )
    async def create(self, request: HttpRequest, body: ApiKeyIn) -> NewApiKey:
        key, secret = self._requested_key(request, body)
        keys = await self._keys(request)
        if all(existing.id != key.id for existing in keys):
            if len(keys) >= limits.API_KEYS_PER_ORGANIZER_MAX:
                raise Problem("too_many_api_keys", params={"most": limits.API_KEYS_PER_ORGANIZER_MAX})
            await self._creators.add(request.organizer_key, key.id)
            await self._access.add(key)
        return NewApiKey(await self._response(key), secret)

    async def _replay_creation(self, request: HttpRequest, body: ApiKeyIn) -> NewApiKey:
        """Answer a retried creation request with the same key and secret, unless the key was revoked."""
        key, secret = self._requested_key(request, body)
        stored = await self._access.find(key.id)
        if stored is None:
            raise Problem("unknown_api_key")
        return NewApiKey(await self._response(stored), secret)

    def _requested_key(self, request: HttpRequest, body: ApiKeyIn) -> tuple[ApiKey, str]:
        """Derive the key and its secret from the request, so that a retry produces the same key."""
        random_bytes = request.derive_bytes("API key", API_KEY_BYTES)
        organizer = request.organizer_key.organizer
        return api_key_from(random_bytes, organizer, body.scopes, self._clock, body.label)

    @Operation(
        "DELETE",
        "/v1/keys/{key}",
        "revokeKey",
        "Revoke an API key",
        TEAM,
        "It stops working within seconds.",
        scope=Scope.ADMIN,
        problems=("unknown_api_key",),
    )
    async def revoke(self, request: HttpRequest, key_id: str) -> None:
        if all(key.id != key_id for key in await self._keys(request)):
            raise Problem("unknown_api_key")
        await self._access.revoke(key_id)
        await self._creators.remove(request.organizer_key.organizer, key_id)

    async def _keys(self, request: HttpRequest) -> list[ApiKey]:
        organizer = request.organizer_key.organizer
        return [key for key in await self._access.keys() if key.organizer == organizer]

    async def _response(self, key: ApiKey) -> ApiKeyOut:
        creator = await self._creators.find(key.organizer, key.id)
        sponsors = await self._creators.sponsors(key.organizer, key.id) or UNSET
        return ApiKeyOut(
            key.id, sorted(key.scopes), key.label, format_timestamp(key.created_ms), creator, sponsors
        )
