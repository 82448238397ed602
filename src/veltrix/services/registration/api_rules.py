"""Adds the behaviour that all API operations share, such as consistent reads, paging and If-Match.

The rules are applied at startup according to each `Operation` declaration, so no handler can forget them.
Each rule wraps the handler, and adds its parameters, headers and error codes (`problems`) to the declaration,
from which `/openapi.json` is built.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Awaitable, Iterable
from contextlib import suppress
from copy import copy
from functools import wraps
from http import HTTPStatus
from typing import Any, Final
from urllib.parse import unquote_to_bytes

import msgspec

from veltrix.foundation.records.locks import Locks
from veltrix.foundation.web.cursors import paginate
from veltrix.foundation.web.headers import etag, parse_if_match
from veltrix.foundation.web.operations import CONSISTENCY_PARAM, CURSOR, Idempotency, Operation, limit_param
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body, invalid_query
from veltrix.foundation.web.read_only_fields import edited_read_only, without_read_only
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, Sendable
from veltrix.foundation.web.url_repair import API
from veltrix.ports.queries import Queries
from veltrix.services.registration.iban_masking import with_masked_ibans

_IGNORED_FIELDS_NAMED_MAX: Final = 50  # so that the header fits the buffers of proxies

_EDIT_METHODS: Final = ("PUT", "PATCH")
_REGISTRATION_PATH: Final = "/v1/registrations/{ref}"
_ETAG_VALUES: Final = 10**9  # `If-Match` takes nine digits
_DRY_RUN: Final = re.compile(rb'(?i)(?:^|[&"])(dry[-_]?run)\b(?!"?\s*[=:]\s*"?(?:false|0|no|null)\b)')
"""Matches `dry_run`, `dry-run` or `dryRun` in a query or a JSON body, unless it is false, 0, no or null."""


def apply_api_rules(
    operations: Iterable[Operation], queries: Queries, locks: Locks, body_max_bytes: int
) -> list[Operation]:
    """Return the operations in the same order, with the shared rules applied to the API operations."""
    by_route: dict[tuple[str, str], Operation] = {}
    for operation in operations:
        masked = with_masked_ibans(operation) if operation.masks_ibans else operation
        by_route[operation.method, operation.path] = masked
    for (method, path), operation in by_route.items():
        # `accepts` is a response type that clients may send back as the body, with its read-only fields.
        if operation.accepts and operation.body:
            read_before = by_route["GET", path] if method in _EDIT_METHODS else None
            by_route[method, path] = _with_ignored_fields(operation, read_before, body_max_bytes)
    read_registration = by_route["GET", _REGISTRATION_PATH]
    for (method, path), operation in by_route.items():
        if method != "GET" or not path.startswith(API):
            continue
        read = operation
        writes = [
            by_route[write_method, path]
            for write_method in (*_EDIT_METHODS, "DELETE")
            if (write_method, path) in by_route
        ]
        edit = next((write for write in writes if write.method in _EDIT_METHODS), None)
        # An editable resource gets an ETag, and the operations that change it get If-Match. An edit that is
        # `open_to` callers without an API key must opt in by declaring `if_match`.
        if edit is not None and (edit.if_match or not edit.open_to):
            if not read.etag:
                read = _with_etag(read, edit)
                by_route[edit.method, path] = _with_etag(edit, edit)  # the edit returns the new ETag
            for write in writes:
                if not write.if_match:
                    by_route[write.method, path] = _with_if_match(by_route[write.method, path], read, locks)
        if "items" in _response_fields(read) and all(param.name != "limit" for param in read.query):
            read = _with_paging(read)
        by_route[method, path] = _with_consistency(read, queries)
    for (method, path), operation in by_route.items():
        # Actions on a registration compare If-Match with the registration's own ETag.
        if (
            path.startswith(f"{_REGISTRATION_PATH}/")
            and operation.accepts_idempotency_key
            and not operation.if_match
        ):
            by_route[method, path] = _with_if_match(operation, read_registration, locks)
    return [_with_dry_run_check(operation, body_max_bytes) for operation in by_route.values()]


def _with_dry_run_check(operation: Operation, body_max_bytes: int) -> Operation:
    """Refuse a dry run that the operation would ignore. Declared bodies refuse unknown fields themselves."""
    # A ticket scan also changes data, but has a scan id instead of an Idempotency-Key.
    is_change = operation.accepts_idempotency_key or operation.idempotency is Idempotency.SCAN
    if not is_change or any(param.name == "dry_run" for param in operation.query):
        return operation

    def check_query(request: HttpRequest) -> Awaitable[Sendable]:
        query = request.scope["query_string"]
        match = _DRY_RUN.search(unquote_to_bytes(query)) if query else None
        if match:
            raise invalid_query(match[1].decode(), "unknown_field")
        return operation.handler(request)

    async def check_body_and_query(request: HttpRequest) -> Sendable:
        if match := _DRY_RUN.search(await request.peek_body(body_max_bytes)):
            raise invalid_body(FieldFault(f"/{match[1].decode()}", "unknown_field"))
        return await check_query(request)

    handler = check_query if operation.body else check_body_and_query
    return msgspec.structs.replace(operation, handler=wraps(operation.handler)(handler))


def _response_fields(operation: Operation) -> tuple[str, ...]:
    shape = operation.answers.get(200)
    return () if shape is None else getattr(shape.type, "__struct_encode_fields__", ())


def _with_consistency(operation: Operation, queries: Queries) -> Operation:
    """With `consistency=strong`, wait until the handler's reads are linearizable."""

    async def handler(request: HttpRequest) -> Sendable:
        consistency = request.take_query("consistency").get("consistency")
        if consistency is not None:
            if consistency != "strong":
                raise invalid_query("consistency", "wrong_value", expected="strong")
            request.needs_strong_read = True
            await queries.sync_reads()
        return await operation.handler(request)

    return msgspec.structs.replace(operation, handler=handler, query=(*operation.query, CONSISTENCY_PARAM))


def _with_paging(operation: Operation) -> Operation:
    """Paginate the complete list that a handler returns.

    Handlers that declare `limit` do their own paging.
    """
    assert "next_cursor" in _response_fields(operation), f"{operation.name}: add `next_cursor` beside `items`"

    async def handler(request: HttpRequest) -> Sendable:
        paging = request.take_query("cursor", "limit")
        response = await operation.handler(request)
        if paging:
            assert isinstance(response, HttpResponse)
            body = msgspec.json.decode(response.body)
            body["items"], body["next_cursor"] = paginate(body["items"], _item_name, request, paging)
            response.body = msgspec.json.encode(body)
        return response

    return msgspec.structs.replace(
        operation,
        handler=handler,
        query=(*operation.query, CURSOR, limit_param(None)),
        problems=(*operation.problems, "bad_cursor"),
    )


def _item_name(item: dict[str, Any]) -> str:
    """The item's id, or else its first field, such as the time of a history entry."""
    return str(item.get("id") or next(iter(item.values())))


def _with_etag(operation: Operation, edit: Operation) -> Operation:
    """Give a resource without a version an ETag: the hash of the fields that `edit` can set. Counters and
    states that change without an edit therefore cause no conflict."""
    editable = (edit.body[0].patch_of or edit.body[0].type).__struct_encode_fields__
    fields = [name for name in _response_fields(operation) if name in editable]
    assert fields, f"{operation.name} returns no field that {edit.name} sets"

    async def handler(request: HttpRequest) -> Sendable:
        response = await operation.handler(request)
        assert isinstance(response, HttpResponse)
        body = msgspec.json.decode(response.body)
        digest = hashlib.sha256(msgspec.json.encode([body.get(name) for name in fields], order="sorted"))
        response.headers.append((b"etag", etag(int.from_bytes(digest.digest()) % _ETAG_VALUES)))
        return response

    return msgspec.structs.replace(operation, handler=handler, etag=True)


def _with_if_match(change: Operation, read: Operation, locks: Locks) -> Operation:
    """Make `change` compare If-Match with the ETag that `read` currently returns.

    A lock lets only one of several concurrent changes with the same ETag succeed. A POST that resumes an
    interrupted attempt skips the comparison: the first attempt may have moved money, and a refusal would make
    the client send the money twice.
    """

    async def handler(request: HttpRequest) -> Sendable:
        expected = request.if_match()
        is_unauthorized = request.key is None and not change.open_to  # the handler rejects it
        if expected is None or is_unauthorized or (request.is_resumed and change.method == "POST"):
            return await change.handler(request)
        resource = hashlib.sha256(request.scope["path"].encode()).hexdigest()[:32]
        async with locks.hold(request.key.organizer if request.key else "", f"edit-{resource}") as lock:
            try:
                current = await _read_resource(read, request)
                versions = parse_if_match(dict(current.headers)[b"etag"]) or frozenset()
            except Problem as problem:
                if change.method != "DELETE" or problem.status != 404:
                    raise
                versions = expected  # it is gone: the handler says so, or replays the deletion
            if expected.isdisjoint(versions):
                raise Problem("precondition_failed")
            if lock.lost:
                raise Problem("unavailable").retry_after(1)
            return await change.handler(request)

    return msgspec.structs.replace(
        change, handler=handler, if_match=True, problems=(*change.problems, *read.problems)
    )


async def _read_resource(read: Operation, change_request: HttpRequest) -> HttpResponse:
    request = copy(change_request)
    request.method, request.headers, request.operation = "GET", {}, read
    if not read.query:
        request.scope = {**request.scope, "query_string": b""}
    response = await read.handler(request)
    assert isinstance(response, HttpResponse)
    return response


def _with_ignored_fields(write: Operation, read: Operation | None, body_max_bytes: int) -> Operation:
    """Wrap `write` so that its `Ignored-Fields` header names the read-only fields that a client tried to set.

    A field is named if the value sent differs from the resource's value both before and after the request.
    """
    request_type = write.body[0].patch_of or write.body[0].type

    async def handler(request: HttpRequest) -> Sendable:
        sent = None
        with suppress(ValueError, RecursionError):  # the operation explains a malformed body
            sent = msgspec.json.decode(await request.peek_body(body_max_bytes))
        writable = without_read_only(sent, request_type, write.accepts)
        if writable == sent:
            return await write.handler(request)
        states = []  # the resource before and after the request, as far as it is known
        if read is not None:
            with suppress(Problem):  # a repeated request may have renamed the resource
                states.append(await _read_resource(read, request))
        response = await write.handler(request)
        assert isinstance(response, HttpResponse)
        if response.status != HTTPStatus.ACCEPTED:
            states.append(response)
        bodies = [msgspec.json.decode(state.body) for state in states]
        # Some responses wrap the resource in a `registration` field.
        edited = [set(edited_read_only(sent, writable, body.get("registration", body))) for body in bodies]
        if edited and (ignored := sorted(set.intersection(*edited))[:_IGNORED_FIELDS_NAMED_MAX]):
            response.headers.append((b"ignored-fields", ", ".join(ignored).encode()))
        return response

    return msgspec.structs.replace(write, handler=handler)
