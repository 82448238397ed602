"""Turns the typed methods that `Operation` decorates into request handlers, and completes their declarations.

A method takes only the arguments that it needs. They are read from left to right, so their order is the order
of errors.

- `request: HttpRequest`
- `key: ApiKey` and `organizer: str`: the caller, in an operation that needs an API key.
- `draft: str` or `draft_id: str`: the path parameter `{draft}`.
- `query: Query`: the parameters declared in `Operation.query`. Unknown parameters are rejected. If a method
  has no `query` argument, that check comes before all others.
- `body: DraftIn`: the decoded and sanitized JSON body. See also `NoBody` and `UnreadBody`.
- `Event`, `CachedEvent` or `RegistrationAccess`: what the path names
  (`services/registration/wiring/arguments.py`).

A leading underscore marks an argument that is only checked. Keyword-only arguments keep their defaults.

The return type is the response: a struct (200), `None` (204), `Created[T]` (201), or `JsonResponse[T]` (200
with headers). A method that returns a file describes it in `Operation.answers`.
"""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from functools import cache, wraps
from types import NoneType, UnionType
from typing import Annotated, Any, Generic, TypeAlias, TypeVar, get_args, get_origin, get_type_hints

import msgspec

from veltrix.foundation.web.lenient_operations import OPTIONAL_BODIES, UNCHECKED_QUERIES
from veltrix.foundation.web.operations import BodySchema, Operation, TypedHandler, declared_operations
from veltrix.foundation.web.read_only_fields import without_read_only
from veltrix.foundation.web.requests import (
    Handler,
    HttpRequest,
    HttpResponse,
    JsonResponse,
    Sendable,
    decode_body,
    json_response,
    sanitize_body,
)

T = TypeVar("T")

Query: TypeAlias = dict[str, str]
NoBody: TypeAlias = None
"""The operation needs no body. One that is sent must have a JSON media type, and is ignored."""
Loader: TypeAlias = Callable[[HttpRequest], Awaitable[object]]
"""Loads what the path of a request names. Raises `Problem` if the caller may not see it."""

_decoder: Callable[[Any], msgspec.json.Decoder[Any]] = cache(msgspec.json.Decoder)


@dataclass(frozen=True, slots=True)
class UnreadBody(Generic[T]):
    """A request body that is read on demand, for handlers that check something else first or do their own
    sanitizing.
    """

    _request: HttpRequest
    _decoder: msgspec.json.Decoder[T]
    _max_bytes: int
    _is_required: bool

    async def read(self) -> T:
        return sanitize_body(await self.read_unsanitized())

    async def read_unsanitized(self) -> T:
        default = b"" if self._is_required else b"{}"
        return await self._request.unsanitized_json(self._decoder, self._max_bytes, default)


class OperationBinder:
    def __init__(self, loaders: Mapping[type, Loader], body_max_bytes: int) -> None:
        self._loaders = loaders
        self._body_max_bytes = body_max_bytes

    def bind(self, *handlers: object) -> list[Operation]:
        """The operations of these handlers, in order. A handler is an object or a single bound method."""
        return [
            self._bind(operation, method)
            for handler in handlers
            for operation, method in declared_operations(handler)
        ]

    def _bind(self, operation: Operation, method: TypedHandler) -> Operation:
        if not operation.is_typed:
            return msgspec.structs.replace(
                operation, handler=operation.adapter(method) if operation.adapter else method
            )
        arguments, result = _signature(method)
        replay = operation.replay
        return msgspec.structs.replace(
            operation,
            body=operation.body or _body_schemas(arguments.get("body", NoneType), operation.example),
            answers=operation.answers or _response_schemas(operation, result),
            handler=self._handler(operation, method),
            replay=self._handler(operation, replay) if callable(replay) else "",
        )

    def _handler(self, operation: Operation, method: TypedHandler) -> Handler:
        arguments, _ = _signature(method)
        readers = [self._reader(operation, name, type_) for name, type_ in arguments.items()]
        checks_query = "query" not in arguments and operation.name not in UNCHECKED_QUERIES

        @wraps(method)
        async def handler(request: HttpRequest) -> Sendable:
            if checks_query:
                _read_query(operation, request)
            values = []
            for read in readers:
                value = read(request)
                values.append(await value if inspect.iscoroutine(value) else value)
            result: msgspec.Struct | Sendable | None = await method(*values)
            if result is None:
                return HttpResponse(204)
            return json_response(result) if isinstance(result, msgspec.Struct) else result

        return handler

    def _reader(self, operation: Operation, name: str, type_: Any) -> Callable[[HttpRequest], object]:
        """The function that gets this argument from a request; it may be asynchronous."""
        if type_ in self._loaders:
            return self._loaders[type_]
        match name:
            case "request":
                return lambda request: request
            case "key" if operation.needs_key:
                return lambda request: request.organizer_key
            case "organizer" if operation.needs_key:
                return lambda request: request.organizer_key.organizer
            case "query":
                return lambda request: _read_query(operation, request)
            case "body":
                return self._body_reader(operation, type_)
        parameter = name.removesuffix("_id")
        is_in_path = type_ is str and f"{{{parameter}}}" in operation.path
        assert is_in_path, f"{operation.name}: nothing provides the argument `{name}`; see {__name__}"
        return lambda request: request.params[parameter]

    def _body_reader(self, operation: Operation, type_: Any) -> Callable[[HttpRequest], object]:
        max_bytes = operation.upload_max_bytes or self._body_max_bytes
        if type_ is NoneType:
            return lambda request: request.discard_body(max_bytes)
        body_type = _unwrap(type_, UnreadBody)
        is_required = operation.body_required and operation.name not in OPTIONAL_BODIES

        def unread(request: HttpRequest) -> UnreadBody[Any]:
            return UnreadBody(request, _decoder(body_type), max_bytes, is_required)

        async def read_writable(request: HttpRequest) -> Any:
            sent = await request.unsanitized_json(_decoder(dict[str, Any]), max_bytes)
            request_type = body_type
            if operation.body:
                request_type = operation.body[0].patch_of or operation.body[0].type
            request.sent_version = sent.get("version")
            writable = without_read_only(sent, request_type, operation.accepts)
            return sanitize_body(decode_body(_decoder(body_type), msgspec.json.encode(writable)))

        if operation.accepts:
            return read_writable
        if get_origin(type_) is UnreadBody:
            return unread
        return lambda request: unread(request).read()


def _read_query(operation: Operation, request: HttpRequest) -> Query:
    return request.query(*(param.name for param in operation.query))


def _signature(method: TypedHandler) -> tuple[dict[str, Any], Any]:
    """The types of the positional arguments by name, and the return type."""
    return _function_signature(getattr(method, "__func__", method))


@cache
def _function_signature(function: TypedHandler) -> tuple[dict[str, Any], Any]:
    hints = get_type_hints(function, include_extras=True)
    method = function.__qualname__
    names = (*inspect.signature(function).parameters, "return")
    untyped = [name for name in names if name not in hints and name != "self"]
    assert not untyped, f"{method}: annotate the type of `{untyped[0]}`"
    assert inspect.iscoroutinefunction(function), f"{method}: declare it with `async def`"
    result = hints.pop("return")
    keyword_only = function.__kwdefaults__ or ()
    return {name.lstrip("_"): type_ for name, type_ in hints.items() if name not in keyword_only}, result


def _unwrap(type_: Any, wrapper: type) -> Any:
    return get_args(type_)[0] if get_origin(type_) is wrapper else type_


def _body_schemas(type_: Any, example: object) -> tuple[BodySchema, ...]:
    return () if type_ is NoneType else (BodySchema(_unwrap(type_, UnreadBody), example=example),)


def _response_schemas(operation: Operation, result: Any) -> dict[int, BodySchema | None]:
    response, status = get_args(result) if get_origin(result) is Annotated else (result, 200)
    body = _unwrap(response, JsonResponse)
    if body is NoneType:
        return {204: None}
    alternatives = get_args(body) if isinstance(body, UnionType) else ()
    assert all(hasattr(type_, "__struct_fields__") for type_ in alternatives or (body,)), (
        f"{operation.name}: return a struct instead of {result}, or describe the response in `answers`"
    )
    return {status: BodySchema(alternatives or body, meaning=operation.returns)}
