"""Requests as handlers see them, and the answers that they return."""

from __future__ import annotations

import asyncio
import codecs
import re
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final, Protocol, TypeVar
from urllib.parse import parse_qsl

import msgspec
from starlette.types import Message, Receive, Scope, Send

from veltrix.domain.event import EventSpec, OfSeries
from veltrix.domain.money.refunds import Course
from veltrix.formatting.sanitizing import is_broken, line, prose
from veltrix.ports.access import ApiKey
from veltrix.ports.branding import NO_BRANDING
from veltrix.texts import LANGUAGES
from veltrix.web import headers
from veltrix.web.authorization import AccessRule
from veltrix.web.body_validation import faults_of
from veltrix.web.problems import (
    FaultAt,
    Problem,
    invalid_body,
    invalid_header,
    invalid_query,
    size_fault,
)

Headers = list[tuple[bytes, bytes]]
Still = Callable[[], Awaitable[None]]
"""Raises `Problem` if whoever sent a request may not send it any more."""
T = TypeVar("T")

JSON: Final = b"application/json"
BODY_TIMEOUT_S: Final = 30.0
_encoder = msgspec.json.Encoder()


class ClientGone(Exception):
    """The client disconnected before it had sent the whole request."""


class Sendable(Protocol):
    """An answer that a handler returns."""

    status: int

    async def send(self, call: Call, send: Send) -> None:
        """Send the answer."""
        ...


@dataclass(slots=True)
class Answer:
    """An answer with its whole body."""

    status: int
    body: bytes = b""
    headers: Headers = field(default_factory=list)
    content_type: bytes = JSON
    private: bool = True

    async def send(self, call: Call, send: Send) -> None:
        """Send the answer."""
        head = [
            (b"content-type", self.content_type),
            (b"content-length", b"%d" % len(self.body)),
            (b"x-trace-id", call.trace_id.encode()),
            *self.headers,
        ]
        if self.private:
            head.append((b"cache-control", b"no-store"))
        if self.status in (204, 304):  # these have no body, and its length is unknown here
            del head[:2]
        await send({"type": "http.response.start", "status": self.status, "headers": head})
        body = b"" if call.method == "HEAD" else self.body
        await send({"type": "http.response.body", "body": body})


@dataclass(slots=True)
class StreamedAnswer:
    """An answer whose body is generated while it is sent.

    `still` raises `Problem` as soon as the client may not have the rest. The connection is closed then, so
    that the client knows that something is missing.
    """

    chunks: Callable[[], AsyncGenerator[bytes, None]]
    content_type: bytes
    headers: Headers = field(default_factory=list)
    status: int = 200
    closed: Callable[[], None] = lambda: None
    still: Still | None = None

    async def send(self, call: Call, send: Send) -> None:
        """Send the answer in chunks, as fast as the client reads."""
        try:
            await self._send(call, send)
        finally:
            self.closed()

    async def _send(self, call: Call, send: Send) -> None:
        head = [
            (b"content-type", self.content_type),
            (b"x-trace-id", call.trace_id.encode()),
            (b"cache-control", b"no-store"),
            *self.headers,
        ]
        await send({"type": "http.response.start", "status": self.status, "headers": head})
        if call.method != "HEAD":
            async with aclosing(self.chunks()) as chunks:
                async for chunk in chunks:
                    if self.still is not None:
                        await self.still()
                    await send({"type": "http.response.body", "body": chunk, "more_body": True})
        await send({"type": "http.response.body", "body": b""})


Handler = Callable[["Call"], Awaitable[Sendable]]


class Call:
    """A request as a handler sees it.

    The router sets its `operation`. `key` is the organizer's valid API key, if there is one. `still` is set
    for members. `trace` is the `traceparent` of our own span. Pages about an event use `event_language` if
    none of the client's languages is available, are offered in its `languages` if it has some, and show the
    organizer's `branding`. `sites` may show this page in a frame. `caution` names the text that says why
    nobody pays real money for the event online. `invoices` is set if people can get some: the seller's
    country, and whether they are receipts. `series` is set when a series changes one of its dates.
    `course` is set if the event is sold only with others, and `few_dates` if it sells cards with more
    visits than there are dates left.
    """

    __slots__ = (
        "_first_message", "branding", "caution", "course", "event_language", "few_dates", "headers",
        "invoices", "key", "languages", "method", "operation", "params", "receive", "scope", "series",
        "sites", "still", "trace", "trace_id",
    )  # fmt: skip

    def __init__(
        self, scope: Scope, receive: Receive, params: Mapping[str, str], trace_id: str = "", trace: str = ""
    ) -> None:
        self.scope = scope
        self.receive = receive
        self.method: str = scope["method"]
        self.params = params
        self.trace_id = trace_id
        self.trace = trace
        self.operation: AccessRule
        self.key: ApiKey | None = None
        self.still: Still | None = None
        self.event_language = ""
        self.languages: tuple[str, ...] = ()
        self.branding = NO_BRANDING
        self.sites: tuple[str, ...] = ()
        self.invoices: tuple[str, bool] | None = None
        self.caution = ""
        self.course: Course | None = None
        self.few_dates: int | None = None
        self.series: OfSeries | None = None
        pairs: list[tuple[bytes, bytes]] = scope["headers"]
        self.headers = dict(pairs)
        if len(self.headers) < len(pairs):
            self.headers = joined_headers(pairs)

    def speak(self, spec: EventSpec) -> None:
        """Answer with pages in the languages of this event."""
        self.event_language, self.languages = spec.title.default, spec.languages

    @property
    def language(self) -> str:
        """The language for this client's texts."""
        accepted = self.headers.get(b"accept-language")
        return LANGUAGES[0] if accepted is None else headers.language(accepted)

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
            one = headers.idempotency_key(plain or prefixed or b"")
            if plain is not None and prefixed is not None and headers.idempotency_key(prefixed) != one:
                raise headers.HeaderFault("Idempotency-Key", "keys_differ")
        except headers.HeaderFault as fault:
            raise invalid_header(fault) from None
        return one

    def if_match(self) -> frozenset[int] | None:
        """The versions that If-Match accepts, None for any. Raises `Problem`."""
        try:
            return headers.if_match(self.headers.get(b"if-match"))
        except headers.HeaderFault as fault:
            raise invalid_header(fault) from None

    def query(self, *known: str) -> dict[str, str]:
        """The query parameters. Raises `Problem` if one is unknown or given twice."""
        raw: bytes = self.scope["query_string"]
        if not raw:
            return {}
        try:
            pairs = parse_qsl(raw.decode("ascii"), keep_blank_values=True, errors="strict", max_num_fields=50)
        except ValueError:
            raise invalid_query("", "wrong_type", expected="percent-encoded UTF-8") from None
        found: dict[str, str] = {}
        for name, value in pairs:
            if name not in known:
                raise invalid_query(name[:64], "unknown_field")
            if name in found:
                raise invalid_query(name, "too_many", most=1)
            # No address has a space: it was a plus sign that was not encoded.
            found[name] = value.strip().replace(" ", "+") if name == "email" else line(value)
        return found

    async def body(self, most_bytes: int, timeout_s: float | None = None) -> bytes:
        """The whole body. Raises `Problem` if it is too large or comes too slowly."""
        body = self._received_body(most_bytes)
        return body if body is not None else await self._awaited_body(most_bytes, timeout_s)

    def _received_body(self, most_bytes: int) -> bytes | None:
        """The whole body if it has arrived, as it usually has. Else `_first_message` keeps what has."""
        announced = self.headers.get(b"content-length")
        if announced is not None and announced.isdigit() and int(announced) > most_bytes:
            raise too_large(most_bytes)
        self._first_message = message = received(self.receive)
        if message is None or message["type"] != "http.request" or message.get("more_body", False):
            return None
        body: bytes = message.get("body", b"")
        if len(body) > most_bytes:
            raise too_large(most_bytes)
        return body

    async def _awaited_body(self, most_bytes: int, timeout_s: float | None = None) -> bytes:
        try:
            async with asyncio.timeout(timeout_s or BODY_TIMEOUT_S):
                return await self._gather(self._first_message or await self.receive(), most_bytes)
        except TimeoutError:
            raise Problem("request_timeout", headers=[(b"connection", b"close")]) from None

    async def _gather(self, message: Message, most_bytes: int) -> bytes:
        parts, size = [], 0
        while True:
            if message["type"] == "http.disconnect":
                raise ClientGone
            parts.append(message.get("body", b""))
            size += len(parts[-1])
            if size > most_bytes:
                raise too_large(most_bytes)
            if not message.get("more_body", False):
                return b"".join(parts)
            message = await self.receive()

    async def json(self, decoder: msgspec.json.Decoder[T], most_bytes: int, empty: bytes = b"") -> T:
        """The decoded body with cleaned texts. `empty` replaces a missing body, if the body is optional."""
        return cleaned(await self.json_as_sent(decoder, most_bytes, empty))

    async def json_as_sent(self, decoder: msgspec.json.Decoder[T], most_bytes: int, empty: bytes = b"") -> T:
        """The decoded body, without cleaning its texts."""
        if not empty:
            self._require_json()
        body = self._received_body(most_bytes)
        if body is None:
            body = await self._awaited_body(most_bytes)
        if empty and body.strip():  # some clients name a type for a body that they do not send
            self._require_json()
        return decode(decoder, body or empty, empty)

    async def no_body(self, most_bytes: int) -> None:
        """Read and ignore a body. If there is one, its type must be JSON."""
        if await self.body(most_bytes):
            self._require_json()

    def _require_json(self) -> None:
        """Refuse a body whose type is not JSON. Without a type, it counts as JSON."""
        content_type = self.headers.get(b"content-type")
        if content_type is None or content_type == JSON:
            return
        kind = media_type(content_type)
        if kind and (not kind.endswith(_JSON_ENDINGS) or kind == _JSON_PATCH):
            patches = self.method == "PATCH"
            types = PATCH_TYPES if patches else PATCH_TYPES[1:]
            raise Problem(
                "unsupported_media_type",
                params={"types": ", ".join(types)},
                headers=[accept_patch()] if patches else [],
            )


PATCH_TYPES: Final = ("application/merge-patch+json", "application/json")
"""The media types for PATCH. Other JSON types are accepted too, except JSON Patch, which is a list of
steps."""
_JSON_ENDINGS: Final = ("+json", "/json")
_JSON_PATCH: Final = "application/json-patch+json"


def accept_patch() -> tuple[bytes, bytes]:
    """The Accept-Patch header (RFC 5789)."""
    return b"accept-patch", ", ".join(PATCH_TYPES).encode()


def received(receive: Receive) -> Message | None:
    """The client's next message, if it has arrived already. Does not wait."""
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
    found = dict(pairs)
    if len(found) == len(pairs):
        return found
    found = {}
    for name, value in pairs:
        found[name] = found[name] + b", " + value if name in found else value
    return found


def media_type(content_type: bytes | None) -> str:
    """The media type without its parameters, in lower case."""
    return (content_type or b"").decode("latin-1").partition(";")[0].strip().lower()


def require_type(content_type: bytes | None, types: tuple[str, ...]) -> str:
    """The media type. Raises `Problem` if it is not one of these."""
    found = media_type(content_type)
    if found not in types:
        raise Problem("unsupported_media_type", params={"types": ", ".join(types)})
    return found


def too_large(most_bytes: int) -> Problem:
    """A problem for a body that is too large. The rest is not read, so the connection closes."""
    return Problem("body_too_large", params={"most_bytes": most_bytes}, headers=[(b"connection", b"close")])


def decode(decoder: msgspec.json.Decoder[T], raw: bytes, empty: bytes = b"") -> T:
    """Decode JSON. Raises `Problem` with the invalid fields.

    `empty` replaces an empty body, if the body is optional.
    """
    try:
        return decoder.decode(raw)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        pass
    raw = raw.removeprefix(codecs.BOM_UTF8)
    if empty and raw.strip() in (b"", b"null"):
        raw = empty
    try:
        try:
            return _decode_numbers(decoder, raw)
        except msgspec.ValidationError as error:  # found before the end, which may be no JSON
            found = faults_of(whole_to_int(msgspec.json.decode(raw)), decoder.type, fault_of)
            raise invalid_body(*(found or [fault_of(str(error))])) from None
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        place = re.search(r"\(byte (\d+)\)", str(error))  # without a position, the JSON ends too early
        at = place.group(1) if place else len(raw)
        raise Problem("malformed_json", errors=[FaultAt("", "no_json", {"at": at})]) from None


def _decode_numbers(decoder: msgspec.json.Decoder[T], raw: bytes) -> T:
    """Decode JSON in which whole numbers may be written as `1.0`."""
    try:
        return decoder.decode(raw)
    except msgspec.ValidationError as error:
        if "got `float`" not in str(error):
            raise
    return msgspec.convert(whole_to_int(msgspec.json.decode(raw)), decoder.type)


_EXACT_FLOAT_MAX: Final = 2**53
"""Above this, a float may differ from the number that was written."""


def whole_to_int(value: Any) -> Any:
    """The same JSON value with whole floats as integers. JSON Schema treats them as equal."""
    if isinstance(value, float):
        return int(value) if value.is_integer() and abs(value) <= _EXACT_FLOAT_MAX else value
    if isinstance(value, dict):
        return {name: whole_to_int(each) for name, each in value.items()}
    return [whole_to_int(each) for each in value] if isinstance(value, list) else value


_AT = re.compile(r"(?s)(.*?)(?: - at `(?:key in )?\$(.*)`)?")


def fault_of(message: str) -> FaultAt:
    """A fault from msgspec's message, such as "Expected `str`, got `int` - at `$.seats[0].category`"."""
    match = _AT.fullmatch(message)
    assert match is not None
    text, path = match.group(1), match.group(2) or ""
    # msgspec does not name a key inside a dictionary, so the fault is at the dictionary.
    pointer = re.sub(r"\[(\d+)\]", r"/\1", path.partition("[...]")[0]).replace(".", "/")
    named = re.search(r"field `(.*)`", text)
    if text.startswith("Object missing required field") and named:
        return FaultAt(f"{pointer}/{named.group(1)}", "missing")
    if text.startswith("Object contains unknown field") and named:
        return FaultAt(f"{pointer}/{named.group(1)}", "unknown_field")
    if text.startswith("Invalid enum value"):
        return FaultAt(pointer, "no_choice")
    expected = re.sub(r"^Expected ", "", text.partition(", got ")[0]).replace("`", "")
    if re.search(r" of length | [<>]=? |out of range", text):
        return size_fault(pointer, expected)
    if "matching regex" in text:
        return FaultAt(pointer, "wrong_form")
    return FaultAt(pointer, "wrong_type", {"expected": expected})


def json_answer(value: Any, status: int = 200, headers: Headers | None = None) -> Answer:
    """A value as a JSON answer."""
    return Answer(status, _encoder.encode(value), headers if headers is not None else [])


Cleaner = Callable[[str], str]

_WORDS: Final[Cleaner] = partial(line, hyphens=True)
_LONG_WORDS: Final[Cleaner] = partial(prose, hyphens=True)
_FIELDS: Final[Mapping[str, Cleaner]] = {
    **dict.fromkeys(("title", "venue", "label", "choices"), _WORDS),
    **dict.fromkeys(("description", "html"), _LONG_WORDS),
    **dict.fromkeys(("answers", "metadata", "text"), prose),
    "email": str,  # `veltrix.formatting.email_addresses` reads addresses as they were typed
}
"""How to clean the texts of these fields, and of everything inside them. Other texts are a single line."""


def cleaned(value: T, how: Cleaner | None = None) -> T:
    """Clean the texts of a body (see `veltrix.formatting.sanitizing`), in place where possible.

    Invalid texts stay as they are, so that validation can name their field.
    """
    changed: Any = value
    if type(changed) is str:  # not an enum
        changed = changed if is_broken(changed) else (how or line)(changed)
    elif isinstance(value, msgspec.Struct):
        for name in value.__struct_fields__:
            before = getattr(value, name)
            after = cleaned(before, how or _FIELDS.get(name))
            if after is not before:
                setattr(value, name, after)
    elif isinstance(value, dict):
        changed = {cleaned(key): cleaned(each, how or _FIELDS.get(key)) for key, each in value.items()}
    elif isinstance(value, list):
        changed = [cleaned(each, how) for each in value]
    return changed  # type: ignore[no-any-return]  # each branch keeps the type
