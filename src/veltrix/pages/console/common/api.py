"""The client through which the admin console's pages call the public HTTP API.

A page that calls `api.read(MemberPage, "/v1/members")` runs the same handler as an external client would,
with the same validation and permission checks. The call stays in this process, and its permissions come from
the signed-in team member's role.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any, Final, TypeVar
from urllib.parse import urlencode

import msgspec

from veltrix.formats.formatting.formats import language_of
from veltrix.formats.formatting.number_parsing import ParseFailure
from veltrix.formats.texts import CONSOLE_LANGUAGES
from veltrix.foundation.web.authentication import call_as, has_scope
from veltrix.foundation.web.headers import parse_accept_language
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, Sendable
from veltrix.foundation.web.routing import InProcessRouter
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.members import Member, Role

SCOPES_BY_ROLE: Final[Mapping[Role, frozenset[Scope]]] = {
    Role.OWNER: frozenset({Scope.WRITE, Scope.DOOR, Scope.ADMIN}),
    Role.MANAGER: frozenset({Scope.WRITE, Scope.DOOR}),
    Role.VIEWER: frozenset({Scope.READ}),
    Role.DOOR: frozenset({Scope.DOOR}),
}
"""What each role may do through the API."""
_Response = TypeVar("_Response")


def key_of(member: Member, sponsors: tuple[str, ...] = ()) -> ApiKey:
    """Return an API key with the member's permissions. It is not stored, and has no secret."""
    scopes = SCOPES_BY_ROLE[member.role]
    events = frozenset(member.events)
    return ApiKey(
        id=member.id,
        organizer=member.organizer,
        scopes=scopes,
        secret_hash="",
        created_ms=member.created_ms,
        label="console",
        events=events,
        sponsors=sponsors,
    )


class MemberApi:
    """Calls the API as one team member. An error response raises `Problem`.

    In all methods, `key` is the Idempotency-Key, and `version` is the resource version expected by If-Match.
    """

    def __init__(
        self, router: InProcessRouter, member: Member, request: HttpRequest, sponsors: tuple[str, ...] = ()
    ) -> None:
        self._router = router
        self._request = request
        self._api_key = key_of(member, sponsors)
        self.has_written = False
        """Whether any request other than GET was sent."""

    def may(self, scope: Scope) -> bool:
        """Whether the member has this scope."""
        return has_scope(self._api_key, scope)

    def sees(self, event: str) -> bool:
        """Whether the member may access this event.

        An empty id stands for no particular event and is allowed.
        """
        return not event or self._api_key.can_access_event(event)

    async def read(self, response_type: type[_Response], path: str, /, **query: object) -> _Response:
        """The response to a GET request. Empty query parameters are left out."""
        parameters = {name: str(value) for name, value in query.items() if value}
        return msgspec.convert(await self._json("GET", path, query=parameters), response_type)

    async def find(self, response_type: type[_Response], path: str, missing: str) -> _Response | None:
        """Like `read`, but None instead of the problem with the code `missing`."""
        try:
            return await self.read(response_type, path)
        except Problem as problem:
            if problem.code != missing:
                raise
            return None

    async def call(
        self,
        response_type: type[_Response],
        method: str,
        path: str,
        body: object = None,
        *,
        key: str = "",
        query: Mapping[str, str] | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> _Response:
        """Send a request and decode the response as `response_type`."""
        response = await self._json(method, path, body, key=key, query=query, headers=headers)
        return msgspec.convert(response, response_type)

    async def post(
        self, path: str, body: object = None, *, key: str = "", query: Mapping[str, str] | None = None
    ) -> None:
        await self._json("POST", path, body, key=key, query=query)

    async def put(self, path: str, body: object, *, version: int | None = None) -> None:
        await self._json("PUT", path, body, headers=_if_match(version))

    async def patch(self, path: str, body: object, *, key: str = "", version: int | None = None) -> None:
        await self._json("PATCH", path, body, key=key, headers=_if_match(version))

    async def delete(self, path: str, *, key: str = "", query: Mapping[str, str] | None = None) -> None:
        await self._json("DELETE", path, key=key, query=query)

    async def _json(
        self,
        method: str,
        path: str,
        body: object = None,
        *,
        key: str = "",
        query: Mapping[str, str] | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> Any:
        """Send a request and return the decoded JSON.

        The API responds with 202 if a write is still queued. The request is then repeated with the same
        Idempotency-Key, which fetches the outcome without writing twice, until the retries are used up.
        """
        if faults := list(_parse_faults(body)):
            raise invalid_body(*faults)
        encoded_body = b"" if body is None else msgspec.json.encode(body)
        retry_policy = self._request.retry_policy
        key = key or retry_policy.new_key()
        attempt = partial(self.send, method, path, encoded_body, key=key, query=query, headers=headers)
        response = await retry_policy.retry(attempt, lambda response: response.status == 202)
        if not isinstance(response, HttpResponse):
            raise TypeError(f"{method} {path} streams its answer; use `send`")
        if response.status == 202:
            raise Problem("overloaded").retry_after(5)
        return msgspec.json.decode(response.body) if response.body else None

    async def send(
        self,
        method: str,
        path: str,
        body: bytes = b"",
        *,
        key: str = "",
        query: Mapping[str, str] | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> Sendable:
        """Call an API operation with an ASGI request derived from the browser's, and return the raw
        response.
        """
        endpoint, params = self._router.find(path)
        operation = endpoint.operations.get(method)
        if operation is None:
            raise Problem("not_found")
        self.has_written |= method != "GET"
        browser_languages = parse_accept_language(self._request.headers.get(b"accept-language", b""))
        query_language = lenient_query(self._request.scope).get("lang", "")
        request_headers = {
            "accept-language": language_of(query_language, *browser_languages, among=CONSOLE_LANGUAGES),
            **(headers or {}),
        }
        if key:
            request_headers["idempotency-key"] = key
        if body:
            request_headers.setdefault("content-type", "application/json")
        asgi_scope = {
            **self._request.scope,
            "method": method,
            "path": path,
            "query_string": urlencode(query or {}).encode(),
            "headers": [
                (name.encode(), value.encode("latin-1", "replace")) for name, value in request_headers.items()
            ],
        }
        messages = [{"type": "http.request", "body": body, "more_body": False}]

        async def receive() -> Any:
            """Deliver the body once, and then the browser's own messages, such as a disconnect."""
            return messages.pop() if messages else await self._request.receive()

        request = HttpRequest(asgi_scope, receive, params, self._request.trace_id, self._request.trace)
        return await call_as(self._api_key, operation, request)


def _if_match(version: int | None) -> dict[str, str]:
    return {} if version is None else {"if-match": f'"{version}"'}


def _parse_faults(value: object, pointer: str = "") -> Iterator[FieldFault]:
    """Yield a field error, located by a JSON pointer, for each `ParseFailure` in a request body.

    A page puts a `ParseFailure` in place of a form value that it cannot parse, such as the price "abc".
    """
    if isinstance(value, ParseFailure):
        yield FieldFault(pointer, value.code, value.params)
    elif isinstance(value, dict):
        for name, item in value.items():
            yield from _parse_faults(item, f"{pointer}/{name}")
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from _parse_faults(item, f"{pointer}/{index}")
