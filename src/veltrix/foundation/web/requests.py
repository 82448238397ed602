"""`HttpRequest` and `HttpResponse`, the thin layer over ASGI that all handlers use, and the decoding and
sanitizing of JSON bodies. Invalid input raises `Problem`, which becomes an error response."""

from __future__ import annotations

import asyncio
import codecs
import hashlib
import re
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Annotated, Any, Final, Generic, Protocol, TypeAlias, TypeVar
from urllib.parse import parse_qsl, unquote

import msgspec
from starlette.types import Message, Receive, Scope, Send

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec, SeriesMembership
from veltrix.formats.formatting.sanitizing import has_encoding_error, sanitize_line, sanitize_multiline
from veltrix.formats.texts import LANGUAGES
from veltrix.foundation.web import headers
from veltrix.foundation.web.authorization import AccessRule
from veltrix.foundation.web.body_validation import collect_faults
from veltrix.foundation.web.outage_retries import NO_RETRIES
from veltrix.foundation.web.page_context import NO_ORGANIZER
from veltrix.foundation.web.problems import (
    FieldFault,
    Problem,
    invalid_body,
    invalid_header,
    invalid_query,
    size_fault,
)
from veltrix.ports.access import ApiKey

_UPLOAD_DROPPED_MAX_BYTES: Final = 512 * 1024 * 1024
"""A refused upload up to this size is still read and discarded, so that the browser shows the response."""

Headers = list[tuple[bytes, bytes]]
AccessCheck = Callable[[], Awaitable[None]]
"""Raises `Problem` if the sender of a request has lost access since sending it."""
T = TypeVar("T")

JSON: Final = b"application/json"
PATCH_TYPES: Final = ("application/merge-patch+json", "application/json")
"""The media types for PATCH. Other JSON types are accepted too, except JSON Patch, which is a list of
steps."""
_JSON_ENDINGS: Final = ("+json", "/json")
_JSON_PATCH: Final = "application/json-patch+json"
BODY_TIMEOUT_S: Final = 30.0
CLIENT_CLOSED: Final = "veltrix.client_closed"
"""The HTTP server adds this key to a request's ASGI scope when the client closes the connection."""
_encoder = msgspec.json.Encoder()


class ClientDisconnected(Exception):
    """The client disconnected before it had sent the whole request."""


class Sendable(Protocol):
    """Any response that a handler can return."""

    status: int

    async def send(self, request: HttpRequest, send: Send) -> None: ...


@dataclass(slots=True)
class HttpResponse:
    """A response with its whole body in memory. `private` adds `Cache-Control: no-store`."""

    status: int
    body: bytes = b""
    headers: Headers = field(default_factory=list)
    content_type: bytes = JSON
    private: bool = True

    async def send(self, request: HttpRequest, send: Send) -> None:
        head = [
            (b"content-type", self.content_type),
            (b"content-length", b"%d" % len(self.body)),
            (b"x-trace-id", request.trace_id.encode()),
            *self.headers,
        ]
        if self.private:
            head.append((b"cache-control", b"no-store"))
        if self.status in (204, 304):  # no body, so omit Content-Type and Content-Length
            del head[:2]
        await send({"type": "http.response.start", "status": self.status, "headers": head})
        body = b"" if request.method == "HEAD" else self.body
        await send({"type": "http.response.body", "body": body})


@dataclass(slots=True)
class JsonResponse(HttpResponse, Generic[T]):
    """A response whose body is a `T` in JSON."""

    value: T | None = None
    """The body before its encoding."""


Created: TypeAlias = Annotated[JsonResponse[T], 201]
"""The return type of an operation that responds with 201; see `created_response`."""


@dataclass(slots=True)
class StreamingResponse:
    """A response whose body is generated while it is sent.

    `recheck_access` is called before each chunk and raises `Problem` once the client has lost access. The
    connection is then closed, so that the client knows that the body is incomplete. `on_close` is called when
    sending ends.
    """

    chunks: Callable[[], AsyncGenerator[bytes, None]]
    content_type: bytes
    headers: Headers = field(default_factory=list)
    status: int = 200
    on_close: Callable[[], None] = lambda: None
    recheck_access: AccessCheck | None = None

    async def send(self, request: HttpRequest, send: Send) -> None:
        """Send the body in chunks, as fast as the client reads."""
        try:
            await self._send(request, send)
        finally:
            self.on_close()

    async def _send(self, request: HttpRequest, send: Send) -> None:
        head = [
            (b"content-type", self.content_type),
            (b"x-trace-id", request.trace_id.encode()),
            (b"cache-control", b"no-store"),
            *self.headers,
        ]
        await send({"type": "http.response.start", "status": self.status, "headers": head})
        if request.method != "HEAD":
            async with aclosing(self.chunks()) as chunks:
                async for chunk in chunks:
                    if self.recheck_access is not None:
                        await self.recheck_access()
                    await send({"type": "http.response.body", "body": chunk, "more_body": True})
        await send({"type": "http.response.body", "body": b""})


Handler = Callable[["HttpRequest"], Awaitable[Sendable]]


class HttpRequest:
    """An HTTP request, with the context that the router and handlers attach to it.

    General attributes:

    - `operation`: the access rule of the matched operation.
    - `key`: the organizer's verified API key, if any.
    - `recheck_access`: a callback that checks that a team member still has access.
    - `trace`: the `traceparent` of this server's span.
    - `series`: set for an internal request that applies a series' change to one of its events.
    - `in_process`: the console or a job sent the request.
    - `needs_strong_read`: reads must bypass caches (`consistency=strong`).
    - `is_dry_run`: set by a handler that only previews a change or makes none, to skip the audit log.
    - `sent_version`: the read-only `version` of an object that the client sent back.
    - `page`: the branding and languages of an HTML response.
    - `retry_policy`: how a form's steps are retried during an outage.

    For `Idempotency.RECORD`:

    - `result`: the id of the handler's result, which is passed to the operation's `replay`.
    - `seed`: the key for `derive_bytes`.
    - `is_resumed`: an earlier attempt was interrupted.
    """

    __slots__ = (
        "_first_message",
        "headers",
        "in_process",
        "is_dry_run",
        "is_resumed",
        "key",
        "method",
        "needs_strong_read",
        "operation",
        "page",
        "params",
        "receive",
        "recheck_access",
        "result",
        "retry_policy",
        "scope",
        "seed",
        "sent_version",
        "series",
        "trace",
        "trace_id",
    )  # fmt: skip

    def __init__(
        self, scope: Scope, receive: Receive, params: Mapping[str, str], trace_id: str = "", trace: str = ""
    ) -> None:
        self.scope = scope
        self.receive = receive
        self.method: str = scope["method"]
        self.params = params
        self.sent_version: object = None
        self.trace_id = trace_id
        self.trace = trace
        self.operation: AccessRule
        self.seed: bytes
        self.result = ""
        self.retry_policy = NO_RETRIES
        self.is_dry_run = False
        self.is_resumed = False
        self.in_process = False
        self.needs_strong_read = False
        self.key: ApiKey | None = None
        self.recheck_access: AccessCheck | None = None
        self.page = NO_ORGANIZER
        self.series: SeriesMembership | None = None
        pairs: list[tuple[bytes, bytes]] = scope["headers"]
        self.headers = dict(pairs)
        if len(self.headers) < len(pairs):
            self.headers = joined_headers(pairs)

    def use_event_languages(self, spec: EventSpec) -> None:
        """Render pages in the languages of this event."""
        self.page = self.page._replace(languages=spec.languages, event_language=spec.title.default)

    @property
    def language(self) -> str:
        """The API's best language for Accept-Language. Public pages choose among their organizer's."""
        accepted = self.headers.get(b"accept-language")
        return LANGUAGES[0] if accepted is None else headers.best_language(accepted)

    @property
    def organizer_key(self) -> ApiKey:
        """The API key, in operations that require one."""
        assert self.key is not None, "an operation with a scope is only called with a key"
        return self.key

    def idempotency_key(self) -> str | None:
        """The key in Idempotency-Key or X-Idempotency-Key. Raises `Problem`."""
        plain = self.headers.get(b"idempotency-key")
        prefixed = self.headers.get(b"x-idempotency-key")
        if plain is None and prefixed is None:
            return None
        if prefixed is None and plain is not None and headers.is_bare_key(plain):
            return plain.decode("ascii")
        try:
            key = headers.parse_idempotency_key(plain or prefixed or b"")
            if plain is not None and prefixed is not None and headers.parse_idempotency_key(prefixed) != key:
                raise headers.HeaderFault("Idempotency-Key", "keys_differ")
        except headers.HeaderFault as fault:
            raise invalid_header(fault) from None
        return key

    @property
    def recorded_key(self) -> str:
        """The Idempotency-Key, sent or generated, in operations with `Idempotency.RECORD`."""
        key = self.idempotency_key()
        assert key is not None, "the key is generated before the handler is called"
        return key

    def derive_bytes(self, purpose: str, size: int) -> bytes:
        """Up to 64 bytes for an id or a secret: unpredictable, but the same when the request is repeated."""
        return hashlib.blake2b(purpose.encode(), key=self.seed, digest_size=size).digest()

    def if_match(self) -> frozenset[int] | None:
        """The versions that If-Match accepts, None for any. Raises `Problem`."""
        try:
            return headers.parse_if_match(self.headers.get(b"if-match"))
        except headers.HeaderFault as fault:
            raise invalid_header(fault) from None

    def query(self, *allowed: str) -> dict[str, str]:
        """The query parameters. Raises `Problem` if one is unknown or given twice."""
        return _parse_query(self.scope["query_string"], allowed)

    def take_query(self, *names: str) -> dict[str, str]:
        """Remove these parameters from the query, so that the handler does not see them, and return them.
        Raises `Problem` if one is given twice."""
        if not self.scope["query_string"]:
            return {}
        taken, others = list[bytes](), list[bytes]()
        for pair in self.scope["query_string"].split(b"&"):
            name = unquote(pair.partition(b"=")[0])
            if name in names:
                taken.append(pair)
            else:
                others.append(pair)
        self.scope = {**self.scope, "query_string": b"&".join(others)}
        return _parse_query(b"&".join(taken), names)

    async def body(self, max_bytes: int, timeout_s: float | None = None) -> bytes:
        """The whole body. Raises `Problem` if it is too large or comes too slowly."""
        body = self._received_body(max_bytes)
        return body if body is not None else await self._wait_for_body(max_bytes, timeout_s)

    async def file(self, max_bytes: int) -> bytes:
        """Read a body that is a file, or a form with a file. Raises `Problem`.

        A moderately oversized upload is read and discarded first, because browsers do not show a response
        that arrives before the upload ends.
        """
        try:
            return await self.body(max_bytes, limits.UPLOAD_TIMEOUT_S)
        except Problem as problem:
            if problem.code == "body_too_large":
                problem.errors = [FieldFault("", "large_file", {"most": f"{max_bytes / 2**20:.4g}"})]
                await self.drain_upload()
            raise

    async def drain_upload(self) -> None:
        """Read and discard an upload, unless its size is unknown or excessive, or the client sent Expect."""
        length = self.headers.get(b"content-length", b"")
        if not length.isdigit() or int(length) > _UPLOAD_DROPPED_MAX_BYTES or b"expect" in self.headers:
            return
        with suppress(TimeoutError):
            async with asyncio.timeout(limits.UPLOAD_TIMEOUT_S):
                while (await self.receive()).get("more_body", False):
                    pass

    async def peek_body(self, max_bytes: int, timeout_s: float | None = None) -> bytes:
        """Like `body`, but it can be read once more."""
        body = await self.body(max_bytes, timeout_s)
        self.replay_body(body, self.receive)
        return body

    def replay_body(self, body: bytes, receive: Receive) -> None:
        """Make an already consumed body readable again. Later ASGI messages come from `receive`."""

        async def receive_again() -> Message:
            self.receive = receive
            return {"type": "http.request", "body": body}

        self.receive = receive_again

    def _received_body(self, max_bytes: int) -> bytes | None:
        """Return the whole body if it has already arrived, which is the usual case.

        Otherwise return None, and keep any part that has arrived in `_first_message`.
        """
        content_length = self.headers.get(b"content-length")
        if content_length is not None and content_length.isdigit() and int(content_length) > max_bytes:
            raise body_too_large(max_bytes)
        self._first_message = message = receive_nowait(self.receive)
        if message is None or message["type"] != "http.request" or message.get("more_body", False):
            return None
        body: bytes = message.get("body", b"")
        if len(body) > max_bytes:
            raise body_too_large(max_bytes)
        return body

    async def _wait_for_body(self, max_bytes: int, timeout_s: float | None = None) -> bytes:
        try:
            async with asyncio.timeout(timeout_s or BODY_TIMEOUT_S):
                return await self._read_chunks(self._first_message or await self.receive(), max_bytes)
        except TimeoutError:
            raise Problem("request_timeout", headers=[(b"connection", b"close")]) from None

    async def _read_chunks(self, message: Message, max_bytes: int) -> bytes:
        parts = []
        size = 0
        while True:
            if message["type"] == "http.disconnect":
                raise ClientDisconnected
            parts.append(message.get("body", b""))
            size += len(parts[-1])
            if size > max_bytes:
                raise body_too_large(max_bytes)
            if not message.get("more_body", False):
                return b"".join(parts)
            message = await self.receive()

    async def json(self, decoder: msgspec.json.Decoder[T], max_bytes: int, default: bytes = b"") -> T:
        """Return the decoded body with sanitized strings. A `default` makes the body optional."""
        return sanitize_body(await self.unsanitized_json(decoder, max_bytes, default))

    async def unsanitized_json(
        self, decoder: msgspec.json.Decoder[T], max_bytes: int, default: bytes = b""
    ) -> T:
        """Like `json`, without sanitizing the strings."""
        if not default:
            self._require_json()
        body = self._received_body(max_bytes)
        if body is None:
            body = await self._wait_for_body(max_bytes)
        if default and body.strip():  # some clients name a type for a body that they do not send
            self._require_json()
        return decode_body(decoder, body or default, default)

    async def discard_body(self, max_bytes: int) -> None:
        """Read and ignore a body. If there is one, its type must be JSON."""
        if await self.body(max_bytes):
            self._require_json()

    def _require_json(self) -> None:
        """Refuse a body whose type is not JSON. Without a type, it counts as JSON."""
        content_type = self.headers.get(b"content-type")
        if content_type is None or content_type == JSON:
            return
        sent_type = media_type(content_type)
        if sent_type and (not sent_type.endswith(_JSON_ENDINGS) or sent_type == _JSON_PATCH):
            is_patch = self.method == "PATCH"
            types = PATCH_TYPES if is_patch else ("application/json",)
            raise Problem(
                "unsupported_media_type",
                params={"types": ", ".join(types)},
                headers=[accept_patch()] if is_patch else [],
            )


def _parse_query(raw: bytes, allowed: Sequence[str]) -> dict[str, str]:
    if not raw:
        return {}
    try:
        pairs = parse_qsl(raw.decode("ascii"), keep_blank_values=True, errors="strict", max_num_fields=50)
    except ValueError:
        raise invalid_query("", "wrong_type", expected="percent-encoded UTF-8") from None
    params: dict[str, str] = {}
    for name, value in pairs:
        if name not in allowed:
            raise invalid_query(name[:64], "unknown_field")
        if name in params:
            raise invalid_query(name, "too_many", most=1)
        # E-mail addresses have no spaces: a space was a plus sign that was not percent-encoded.
        params[name] = value.strip().replace(" ", "+") if name == "email" else sanitize_line(value)
    return params


def accept_patch() -> tuple[bytes, bytes]:
    """The Accept-Patch header (RFC 5789)."""
    return b"accept-patch", ", ".join(PATCH_TYPES).encode()


def receive_nowait(receive: Receive) -> Message | None:
    """The client's next ASGI message if it has already arrived; otherwise None."""
    # Run the coroutine for one step: it finishes without suspending only if a message is ready.
    waiting = receive().__await__()
    try:
        next(waiting)
    except StopIteration as done:
        message: Message = done.value
        return message
    waiting.close()
    return None


def joined_headers(pairs: Sequence[tuple[bytes, bytes]]) -> dict[bytes, bytes]:
    """Headers by name. Repeated ones are joined to a list (RFC 9110, 5.3)."""
    by_name = dict(pairs)
    if len(by_name) == len(pairs):
        return by_name
    by_name = {}
    for name, value in pairs:
        by_name[name] = by_name[name] + b", " + value if name in by_name else value
    return by_name


def media_type(content_type: bytes | None) -> str:
    """The media type without its parameters, in lower case."""
    return (content_type or b"").decode("latin-1").partition(";")[0].strip().lower()


def require_media_type(content_type: bytes | None, types: tuple[str, ...]) -> str:
    """The media type. Raises `Problem` if it is not one of these."""
    sent_type = media_type(content_type)
    if sent_type not in types:
        raise Problem("unsupported_media_type", params={"types": ", ".join(types)})
    return sent_type


def convert_body(values: object, body_type: type[T]) -> T:
    """Build a request body from plain values, such as a form's. Raises `Problem` invalid_body."""
    try:
        return msgspec.convert(values, body_type)
    except msgspec.ValidationError as error:
        raise invalid_body(parse_msgspec_error(str(error))) from None


def body_too_large(max_bytes: int) -> Problem:
    """A problem for a body that is too large. The rest is not read, so the connection closes."""
    return Problem("body_too_large", params={"most_bytes": max_bytes}, headers=[(b"connection", b"close")])


def decode_body(decoder: msgspec.json.Decoder[T], raw: bytes, default: bytes = b"") -> T:
    """Decode JSON. Raises `Problem` with the invalid fields.

    `default` replaces an empty body, if the body is optional.
    """
    try:
        return decoder.decode(raw)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        pass
    raw = raw.removeprefix(codecs.BOM_UTF8)
    if default and raw.strip() in (b"", b"null"):
        raw = default
    try:
        try:
            return _decode_numbers(decoder, raw)
        except msgspec.ValidationError as error:  # raised early: the rest may not be JSON
            faults = collect_faults(
                whole_floats_to_int(msgspec.json.decode(raw)), decoder.type, parse_msgspec_error
            )
            raise invalid_body(*(faults or [parse_msgspec_error(str(error))])) from None
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        match = re.search(r"\(byte (\d+)\)", str(error))  # without a position, the JSON ends too early
        position = match.group(1) if match else len(raw)
        raise Problem("malformed_json", errors=[FieldFault("", "no_json", {"at": position})]) from None


def _decode_numbers(decoder: msgspec.json.Decoder[T], raw: bytes) -> T:
    """Decode JSON in which whole numbers may be written as `1.0`."""
    try:
        return decoder.decode(raw)
    except msgspec.ValidationError as error:
        if "got `float`" not in str(error):
            raise
    return msgspec.convert(whole_floats_to_int(msgspec.json.decode(raw)), decoder.type)


_EXACT_FLOAT_MAX: Final = 2**53
"""Above this, a float may differ from the number that was written."""


def whole_floats_to_int(value: Any) -> Any:
    """The same JSON value with whole floats as integers. JSON Schema treats them as equal."""
    if isinstance(value, float):
        return int(value) if value.is_integer() and abs(value) <= _EXACT_FLOAT_MAX else value
    if isinstance(value, dict):
        return {name: whole_floats_to_int(item) for name, item in value.items()}
    return [whole_floats_to_int(item) for item in value] if isinstance(value, list) else value


_MSGSPEC_ERROR = re.compile(r"(?s)(.*?)(?: - at `(?:key in )?\$(.*)`)?")


def parse_msgspec_error(message: str) -> FieldFault:
    """A fault from msgspec's message, such as "Expected `str`, got `int` - at `$.seats[0].category`"."""
    match = _MSGSPEC_ERROR.fullmatch(message)
    assert match is not None
    text = match.group(1)
    path = match.group(2) or ""
    # msgspec does not name a key inside a dictionary, so the fault is at the dictionary.
    pointer = re.sub(r"\[(\d+)\]", r"/\1", path.partition("[...]")[0]).replace(".", "/")
    field_match = re.search(r"field `(.*)`", text)
    if text.startswith("Object missing required field") and field_match:
        return FieldFault(f"{pointer}/{field_match.group(1)}", "missing")
    if text.startswith("Object contains unknown field") and field_match:
        return FieldFault(f"{pointer}/{field_match.group(1)}", "unknown_field")
    if text.startswith("Invalid enum value"):
        return FieldFault(pointer, "no_choice")
    expected = re.sub(r"^Expected ", "", text.partition(", got ")[0]).replace("`", "")
    if re.search(r" of length | [<>]=? |out of range", text):
        return size_fault(pointer, expected)
    if "matching regex" in text:
        return FieldFault(pointer, "wrong_form")
    return FieldFault(pointer, "wrong_type", {"expected": expected})


def json_response(value: T, status: int = 200, headers: Headers | None = None) -> JsonResponse[T]:
    return JsonResponse(status, _encoder.encode(value), headers if headers is not None else [], value=value)


def attachment(file_name: str) -> tuple[bytes, bytes]:
    """The header that makes a response a download. The name is not escaped, so it must not be free text."""
    return b"content-disposition", f'attachment; filename="{file_name}"'.encode()


def created_response(value: T, location: str) -> Created[T]:
    return json_response(value, 201, [(b"location", location.encode())])


Sanitizer = Callable[[str], str]

_SANITIZE_TITLE: Final[Sanitizer] = partial(sanitize_line, hyphens=True)
_SANITIZE_DESCRIPTION: Final[Sanitizer] = partial(sanitize_multiline, hyphens=True)
_FIELD_SANITIZERS: Final[Mapping[str, Sanitizer]] = {
    **dict.fromkeys(("title", "venue", "label", "choices"), _SANITIZE_TITLE),
    **dict.fromkeys(("description", "html"), _SANITIZE_DESCRIPTION),
    **dict.fromkeys(("answers", "hall", "metadata", "text"), sanitize_multiline),
    "email": str,  # `veltrix.formats.formatting.email_addresses` reads addresses as they were typed
}
"""The sanitizer for these fields and everything inside them. Other strings are sanitized as a single line.

A struct with the class variable `FIELD_SANITIZERS` replaces this table for its own fields.
"""


def sanitize_body(value: T, sanitizer: Sanitizer | None = None) -> T:
    """Sanitize all strings of a body (see `veltrix.formats.formatting.sanitizing`), in place where possible.

    Invalid strings are left unchanged, so that validation can name their field.
    """
    result: Any = value
    if type(result) is str:  # not an enum
        result = result if has_encoding_error(result) else (sanitizer or sanitize_line)(result)
    elif isinstance(value, msgspec.Struct):
        sanitizers = getattr(value, "FIELD_SANITIZERS", _FIELD_SANITIZERS)
        for name in value.__struct_fields__:
            original = getattr(value, name)
            sanitized = sanitize_body(original, sanitizer or sanitizers.get(name))
            if sanitized is not original:
                msgspec.structs.force_setattr(value, name, sanitized)  # it may be frozen
    elif isinstance(value, dict):
        result = {
            sanitize_body(key): sanitize_body(item, sanitizer or _FIELD_SANITIZERS.get(key))
            for key, item in value.items()
        }
    elif isinstance(value, list):
        result = [sanitize_body(item, sanitizer) for item in value]
    return result  # type: ignore[no-any-return]  # each branch keeps the type
