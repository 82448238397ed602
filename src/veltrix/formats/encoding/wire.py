"""The wire format of commands and facts.

A command is a requested change, which is appended to the log. Commands are JSON objects with a version `v`.
Facts are CloudEvents 1.0 in structured JSON mode, with the version in their type.

Unknown versions are refused explicitly, and the files in `tests/golden` ensure that old versions stay
readable. The encoding is canonical, so that a replay can be compared byte by byte.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from operator import attrgetter
from typing import Any, Final, get_type_hints

import msgspec

from veltrix.domain import limits
from veltrix.domain.accounts.journal import Charge, Entry
from veltrix.domain.commands import (
    KIND_OF,
    KINDS,
    Actor,
    ChangeEvent,
    CheckIn,
    Command,
    CorrectTime,
    CreateEvent,
    Decline,
    Envelope,
    JoinOccurrence,
    LeaveOccurrence,
    RecordPayment,
    Register,
    RestoreVat,
)
from veltrix.domain.events.event import Event, EventSpec
from veltrix.domain.events.settings import is_added_later
from veltrix.domain.facts import Fact, FactKind, NumberedFact, Skipped
from veltrix.domain.identifiers import COMMAND
from veltrix.domain.orders.registration import EncryptedPayload, Registration
from veltrix.domain.outcomes import Refusal
from veltrix.domain.values import fields_of

COMMAND_VERSION: Final = 1
FACT_VERSION: Final = 1
NUMBER_MAX: Final = 2**53 - 1
"""The largest whole number in a command. Every JSON parser and 64-bit column can hold it."""

PENDING_DRAW: Final = '"draw_pending":true'
"""Marks a pending draw in `encode_stored_spec`. User text cannot match, because its quotes are escaped."""

_INT64_MAX_DIGITS: Final = 19
_OPTIONAL_ID_FIELDS: Final = ("order", "payer", "payment")
_COMMANDS_WITH_SPEC: Final = (CreateEvent, ChangeEvent)
_EVENT_COLUMNS: Final = frozenset(
    ("id", "organizer", "spec", "hash_key", "created_ms", "changed_ms", "status", "version", "reminded_ms")
)
_EVENT_STATE: Final = [
    (field.name, get_type_hints(Event)[field.name], field.default)
    for field in fields_of(Event)
    if field.name not in _EVENT_COLUMNS
]
"""The name, type and default of each field of an event that has no column in the ledger."""
_COMMANDS_WITH_TICKET_TYPES: Final = (*_COMMANDS_WITH_SPEC, RestoreVat)
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_TYPE_OF: Final = {kind: f"veltrix.{kind}.v{FACT_VERSION}" for kind in FactKind}
_KIND_OF_TYPE: Final = {written: kind for kind, written in _TYPE_OF.items()}


class WireError(ValueError):
    """Bytes that cannot be decoded; `refusal` is the kind of fault."""

    def __init__(self, refusal: Refusal, detail: str) -> None:
        super().__init__(detail)
        self.refusal = refusal


class _CommandOut(msgspec.Struct):
    """The JSON form of an `Envelope`: a command (`body`) and its metadata."""

    v: int
    kind: str
    id: str
    organizer: str
    event: str
    actor: Actor
    stamp_ms: int | None
    """When the request was accepted."""
    fingerprint: str
    """A keyed hash of the request body, which detects a reused idempotency key."""
    holder: int | None
    """The holder version in the sender's link. A ticket transfer raises it, which invalidates the link."""
    body: Command
    version: int | msgspec.UnsetType = msgspec.UNSET
    """The version of the registration that the request was based on."""
    ticket_number: int | msgspec.UnsetType = msgspec.field(default=msgspec.UNSET, name="seat")
    """The ticket's number, if the sender's link covers only one ticket."""


class _Version(msgspec.Struct):
    v: int


class _Head(msgspec.Struct):
    """The fields of a command that select its decoder."""

    v: int
    kind: str = ""


class _FactData(msgspec.Struct, omit_defaults=True):
    """The payload of a CloudEvent. It mirrors `Fact`, except that the kind is in the CloudEvent's type."""

    organizer: str
    event: str
    registration: Registration | None = None
    event_after: Event | None = None
    ticket_number: int | None = msgspec.field(default=None, name="seat")
    person: str | None = None
    previous: Registration | None = None
    reason: str | None = None
    scan_id: str | None = None
    skipped: tuple[Skipped, ...] = ()
    rules_version: int | None = None
    charges: tuple[Charge, ...] = ()
    entries: tuple[Entry, ...] = ()
    restored_ms: int | None = None
    device: str | None = None
    together: tuple[int, ...] = ()
    note: str | None = None


class _CloudEvent(msgspec.Struct, omit_defaults=True):
    specversion: str
    id: str
    source: str
    type: str
    time: str
    sequence: str
    offset: str
    command: str
    data: _FactData
    subject: str = ""
    traceparent: str = ""
    datacontenttype: str = ""


# Objects keep their order, so that people see the choices of a question as the organizer listed them.
_encoder = msgspec.json.Encoder()
_version_decoder = msgspec.json.Decoder(_Version)
_head_decoder = msgspec.json.Decoder(_Head)


def without_added_defaults(value: Any) -> Any:
    """Convert a value for encoding, omitting the fields marked `AddedLater` that have their default.

    A value that does not use such a field thus encodes to the same bytes as before the field was added.
    """
    if isinstance(value, tuple):
        return [without_added_defaults(item) for item in value]
    if not (fields := fields_of(type(value))):
        return value
    return {
        field.stored_name: without_added_defaults(item)
        for field in fields
        if (item := getattr(value, field.name)) is not msgspec.UNSET
        and not (item == field.default and is_added_later(field))
    }


def _command_decoder(kind: str, command: type[Command]) -> msgspec.json.Decoder[Any]:
    """Build a decoder that reads envelope and body in one pass, which is twice as fast as two passes."""
    fields: list[Any] = [
        (field.name, command if field.name == "body" else field.type)
        for field in msgspec.structs.fields(_CommandOut)
        if field.required
    ]
    fields += [("version", int | None, None), ("ticket_number", int | None, None)]  # optional in the JSON
    return msgspec.json.Decoder(msgspec.defstruct(f"_{kind}", fields, rename={"ticket_number": "seat"}))


_command_decoders = {kind: _command_decoder(kind, command) for kind, command in KINDS.items()}


def _integer_getter(command: type[Command]) -> Callable[[Any], Iterable[int | None]]:
    """A function that returns all whole numbers of a decoded command of this type."""
    names = ["stamp_ms", "holder", "version", "ticket_number"]
    for field in msgspec.structs.fields(command):
        if field.type in (int, int | None):
            names.append(f"body.{field.name}")
        elif field.type is EncryptedPayload:
            names.append(f"body.{field.name}.form_version")
    get_integers = attrgetter(*names)
    if command in _COMMANDS_WITH_SPEC:
        return lambda decoded: (*get_integers(decoded), *_integers_in(msgspec.to_builtins(decoded.body.spec)))
    if command in (LeaveOccurrence, JoinOccurrence):
        return lambda decoded: (*get_integers(decoded), *_integers_in(msgspec.to_builtins(decoded.body)))
    if command is Register:
        return lambda decoded: _with_nested_integers(get_integers(decoded), decoded.body)
    return get_integers


def _with_nested_integers(numbers: tuple[int | None, ...], body: Register) -> tuple[int | None, ...]:
    """Adds the whole numbers in a registration's add-ons, guests and invoice, which most do not have."""
    if body.addons is not msgspec.UNSET:
        numbers += tuple(addon.ticket_number for addon in body.addons)
    if body.guests is not msgspec.UNSET:
        numbers += tuple(guest.payload.form_version for guest in body.guests if guest is not None)
    if body.invoice is not msgspec.UNSET:
        numbers += (body.invoice.payload.form_version,)
    return numbers


_integer_getters = {kind: _integer_getter(command) for kind, command in KINDS.items()}


def _string_getter(command: type[Command]) -> tuple[tuple[str, ...], Callable[[Any], tuple[str | None, ...]]]:
    """The stored names of the ids, hashes and references in such a command's envelope, and their getter."""
    paths = {name: name for name in ("organizer", "event", "fingerprint")}
    for field in msgspec.structs.fields(command):
        if field.type in (str, str | None) or field.name in _OPTIONAL_ID_FIELDS:
            paths[f"body.{field.encode_name}"] = f"body.{field.name}"
        elif field.type is EncryptedPayload:
            for part in ("key_id", "command"):
                paths[f"body.{field.encode_name}.{part}"] = f"body.{field.name}.{part}"
    return tuple(paths), attrgetter(*paths.values())


def _nested_strings(body: Register) -> Iterator[tuple[str, str]]:
    """The strings in a `Register` command's lists and optional parts, each with the name of its field."""
    for ticket_type in body.ticket_types:
        yield "categories", ticket_type
    if body.booking is not msgspec.UNSET:
        yield "booking", body.booking
    if body.visit is not msgspec.UNSET:
        yield from (("visit", text) for text in (body.visit.id, body.visit.pass_id))
    if body.addons is not msgspec.UNSET:
        yield from (("addons", addon.ticket_type) for addon in body.addons)
    if body.guests is not msgspec.UNSET:
        for guest in body.guests:
            if guest is not None:
                yield from (
                    ("guests", text) for text in (guest.person, guest.payload.key_id, guest.payload.command)
                )
    if body.invoice is not msgspec.UNSET:
        invoice_request = body.invoice
        texts = (
            invoice_request.prefix,
            invoice_request.language,
            invoice_request.payload.key_id,
            invoice_request.payload.command,
        )
        yield from (("invoice", text) for text in texts)


_string_getters = {command: _string_getter(command) for command in KINDS.values()}
# The first bytes of a command of each kind as written here, up to the quotation mark after the kind.
_KIND_BY_PREFIX: Final = {f'{{"v":{COMMAND_VERSION},"kind":"{kind}'.encode(): kind for kind in KINDS}
_KIND_OFFSET: Final = len(f'{{"v":{COMMAND_VERSION},"kind":"')
_is_command_id = re.compile(COMMAND + "[0-9a-f]{32}").fullmatch
_BACKSLASH: Final = ord("\\")
"""The backslash as an integer, because searching for a `bytes` of length 1 takes ten times as long."""
_has_nul = re.compile(rb"(?<!\\)(?:\\\\)*\\u0000").search
"""Finds the JSON escape of NUL, unless its backslash is itself escaped by a preceding backslash."""
_fact_decoder = msgspec.json.Decoder(_CloudEvent)
_spec_decoder = msgspec.json.Decoder(EventSpec)
_event_state_decoder = msgspec.json.Decoder(
    msgspec.defstruct("_EventState", _EVENT_STATE, rename={"draw": "draw_progress"})
)


def encode_command(envelope: Envelope) -> bytes:
    """Encode a command for the log."""
    body = envelope.body
    return _encoder.encode(
        _CommandOut(
            COMMAND_VERSION,
            KIND_OF[type(body)],
            envelope.id,
            envelope.organizer,
            envelope.event,
            envelope.actor,
            envelope.stamp_ms,
            envelope.fingerprint,
            envelope.holder,
            without_added_defaults(body) if isinstance(body, _COMMANDS_WITH_TICKET_TYPES) else body,
            msgspec.UNSET if envelope.version is None else envelope.version,
            msgspec.UNSET if envelope.ticket_number is None else envelope.ticket_number,
        )
    )


def decode_command(value: bytes) -> Envelope:
    """Decode a command. Raises `WireError` for invalid bytes, an unknown version or an oversized record."""
    if len(value) > limits.RECORD_MAX_BYTES:
        raise WireError(Refusal.OVERSIZED, f"{len(value)} bytes; at most {limits.RECORD_MAX_BYTES} are read")
    kind = _kind_of(value)
    try:
        decoded = _command_decoders[kind].decode(value)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise WireError(Refusal.MALFORMED, f"no {kind}: {error}") from None
    if decoded.v != COMMAND_VERSION or decoded.kind != kind:
        raise WireError(Refusal.MALFORMED, "the version or the kind is given twice")
    if not _is_command_id(decoded.id):
        raise WireError(Refusal.MALFORMED, f"{decoded.id[:64]!r} is no id of a command")
    if _BACKSLASH in value and _has_nul(value):
        raise WireError(Refusal.MALFORMED, "a text has a NUL, which not every store can hold")
    numbers = [0, *filter(None, _integer_getters[kind](decoded))]
    if min(numbers) < -NUMBER_MAX or max(numbers) > NUMBER_MAX:
        raise WireError(Refusal.MALFORMED, "a number has more than 53 bits, which not every store can hold")
    return Envelope(
        decoded.id,
        decoded.organizer,
        decoded.event,
        decoded.body,
        decoded.actor,
        decoded.stamp_ms,
        decoded.fingerprint,
        decoded.holder,
        decoded.version,
        decoded.ticket_number,
    )


def describe_invalid_value(envelope: Envelope) -> str:
    """Return an error message if a string is too long or a time is out of range, otherwise "".

    The API never produces such values, and some databases cannot store them. `decode_command` accepts them,
    because old logs may contain them.
    """
    body = envelope.body
    names, get_strings = _string_getters[type(body)]
    max_chars = limits.COMMAND_TEXT_MAX_CHARS
    strings = get_strings(envelope)
    if len("".join(filter(None, strings))) > max_chars:  # fast path: usually even the total is short enough
        for name, text in zip(names, strings, strict=True):
            if text and len(text) > max_chars:
                return f"{name} has {len(text)} characters; at most {max_chars} are accepted"
    if isinstance(body, Register):
        # Fast path: in most commands, all of these optional parts are unset.
        has_no_extras = (
            body.addons is body.guests is body.invoice is body.booking is body.visit is msgspec.UNSET
        )
        if has_no_extras and len("".join(body.ticket_types)) <= max_chars:
            return ""
        for name, nested_text in _nested_strings(body):
            if len(nested_text) > max_chars:
                return (
                    f"body.{name} has a text of {len(nested_text)} characters; "
                    f"at most {max_chars} are accepted"
                )
    elif isinstance(body, CheckIn):
        if body.scanned_at_ms is not None and body.scanned_at_ms < 0:
            return f"body.scanned_at_ms is {body.scanned_at_ms}; times before 1970 are not accepted"
        for nested_text in (body.list_key or "", body.device or ""):
            if len(nested_text) > max_chars:
                return f"body has a text of {len(nested_text)} characters; at most {max_chars} are accepted"
    elif isinstance(body, RecordPayment):
        if len(body.question or "") > max_chars:
            return (
                f"body.question has {len(body.question or '')} characters; at most {max_chars} are accepted"
            )
    elif isinstance(body, CorrectTime):
        latest_ms = max(envelope.stamp_ms or 0, body.ledger_ms)
        if latest_ms > limits.CLOCK_MAX_MS:
            return f"a clock shows {latest_ms}; times after the year 3000 are not accepted"
    return _describe_invalid_note(body) if isinstance(body, Decline) else ""


def _describe_invalid_note(body: Decline) -> str:
    max_chars = limits.COMMAND_TEXT_MAX_CHARS
    for name in ("key_id", "command"):
        if (chars := len(getattr(body.payload, name, ""))) > max_chars:
            return f"body.box.{name} has {chars} characters; at most {max_chars} are accepted"
    return ""


def _kind_of(value: bytes) -> str:
    """Return an encoded command's kind. The version is checked first, because it determines the fields."""
    kind = _KIND_BY_PREFIX.get(value[: value.find(b'"', _KIND_OFFSET)])
    if kind is not None:
        return kind
    try:
        head = _head_decoder.decode(value)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise WireError(_refusal_for_undecodable(value), f"no command: {error}") from None
    if head.v != COMMAND_VERSION:
        raise WireError(Refusal.UNKNOWN_VERSION, f"version {head.v} is unknown; {COMMAND_VERSION} is read")
    if head.kind not in _command_decoders:
        raise WireError(Refusal.UNKNOWN_VERSION, f"kind {head.kind[:64]!r} is unknown")
    return head.kind


def _refusal_for_undecodable(value: bytes) -> Refusal:
    """Classify an undecodable command as `UNKNOWN_VERSION` if it names another version, else `MALFORMED`."""
    try:
        version = _version_decoder.decode(value).v
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return Refusal.MALFORMED
    return Refusal.MALFORMED if version == COMMAND_VERSION else Refusal.UNKNOWN_VERSION


def _integers_in(value: object) -> Iterator[int]:
    """Every whole number in decoded JSON."""
    if isinstance(value, int):
        yield value
    elif isinstance(value, dict):
        for item in value.values():
            yield from _integers_in(item)
    elif isinstance(value, list | tuple):
        for item in value:
            yield from _integers_in(item)


def encode_fact(numbered: NumberedFact, encoded_registration: str | bytes = b"") -> bytes:
    """Encode a fact as a CloudEvent (structured mode, JSON).

    `encoded_registration` is the fact's registration as canonical JSON, if the caller has that already.
    """
    fact = numbered.fact
    registration = fact.registration
    registration_json: Any = msgspec.Raw(encoded_registration) if encoded_registration else registration
    return _encoder.encode(
        _CloudEvent(
            specversion="1.0",
            id=f"{numbered.partition}-{numbered.seq}",
            source=f"/veltrix/partitions/{numbered.partition}",
            type=_TYPE_OF[fact.kind],
            time=rfc3339(numbered.log_time_ms),
            sequence=str(numbered.seq),
            offset=str(numbered.offset),
            command=numbered.command,
            subject=registration.id if registration is not None else fact.event,
            traceparent=numbered.trace,
            datacontenttype="application/json",
            data=_FactData(
                fact.organizer,
                fact.event,
                registration_json,
                fact.event_after and without_added_defaults(fact.event_after),
                fact.ticket_number,
                fact.person,
                fact.previous,
                fact.reason,
                fact.scan_id,
                fact.skipped,
                fact.rules_version,
                fact.charges,
                fact.entries,
                fact.restored_ms,
                fact.device,
                fact.together,
                fact.note,
            ),
        )
    )


def decode_fact(value: bytes) -> NumberedFact:
    """Decode a fact. Raises `WireError` for invalid bytes and unknown types."""
    try:
        event = _fact_decoder.decode(value)
        partition, _, seq = event.id.partition("-")
        numbers = _parse_integer(partition), _parse_integer(seq), _parse_integer(event.offset)
        log_time_ms = _parse_instant(event.time)
    except (msgspec.DecodeError, UnicodeDecodeError, ValueError, RecursionError) as error:
        raise WireError(Refusal.MALFORMED, f"no fact: {error}") from None
    kind = _KIND_OF_TYPE.get(event.type)
    if event.specversion != "1.0" or kind is None:
        raise WireError(Refusal.UNKNOWN_VERSION, f"fact type {event.type[:64]!r} is unknown")
    if event.sequence != seq:
        raise WireError(Refusal.MALFORMED, f"fact {event.id!r} has the sequence {event.sequence[:64]!r}")
    data = event.data
    fact = Fact(
        kind,
        data.event,
        data.organizer,
        data.registration,
        data.event_after,
        data.ticket_number,
        data.person,
        data.previous,
        data.reason,
        data.scan_id,
        data.skipped,
        data.rules_version,
        data.charges,
        data.entries,
        data.restored_ms,
        data.device,
        data.together,
        data.note,
    )
    return NumberedFact(*numbers, event.command, log_time_ms, event.traceparent, fact)


def _parse_integer(text: str) -> int:
    if not (text.isascii() and text.isdecimal() and len(text) <= _INT64_MAX_DIGITS):
        raise ValueError(f"{text[:64]!r} is no number")
    return int(text)


def _parse_instant(text: str) -> int:
    """Milliseconds since the epoch of a time as `rfc3339` writes it. Other forms are errors."""
    seconds, dot, rest = text.partition(".")
    if not dot or len(rest) != 4 or rest[3] != "Z":
        raise ValueError(f"{text[:64]!r} is no time in UTC with milliseconds")
    return _parse_second(seconds) * 1000 + _parse_integer(rest[:3])


def encode_spec(spec: EventSpec) -> bytes:
    """Encode an event's specification as JSON."""
    return _encoder.encode(without_added_defaults(spec))


def decode_spec(value: bytes | str) -> EventSpec:
    """Decode the result of `encode_spec` or `encode_stored_spec`."""
    return _spec_decoder.decode(value)


def encode_stored_spec(event: Event) -> bytes:
    """Encode the value of the ledger's `spec` column.

    The value also includes each field of the event that has no column, unless it has its default. New fields
    cannot have columns, because during a rolling update the processes of two releases write the same
    PostgreSQL row type.
    """
    encoded = encode_spec(event.spec)
    state = {
        name: without_added_defaults(value)
        for name, _, default in _EVENT_STATE
        if name != "draw" and (value := getattr(event, name)) != default
    }
    if event.spec.draw is not None:
        state |= {"draw_progress": event.draw, "draw_pending": event.has_pending_draw}
    if not state:
        return encoded
    # Merge the two JSON objects: drop the first one's closing brace and the second one's opening brace.
    return encoded[:-1] + b"," + _encoder.encode(state)[1:]


def decode_stored_spec(value: bytes) -> dict[str, Any]:
    """Decode the ledger's `spec` column into keyword arguments of `Event`."""
    return {"spec": decode_spec(value), **msgspec.structs.asdict(_event_state_decoder.decode(value))}


@lru_cache(maxsize=1024)
def rfc3339(ms: int) -> str:
    """An instant (ms since the epoch) as RFC 3339 in UTC with milliseconds."""
    return f"{_format_second(ms // 1000)}.{ms % 1000:03d}Z"


@lru_cache(maxsize=256)
def _format_second(seconds: int) -> str:
    """Format a whole second. The cache saves a fifth of the encoding time, as a batch spans few seconds."""
    return (_EPOCH + timedelta(seconds=seconds)).strftime("%Y-%m-%dT%H:%M:%S")


@lru_cache(maxsize=256)
def _parse_second(text: str) -> int:
    seconds = round((datetime.fromisoformat(text).replace(tzinfo=UTC) - _EPOCH).total_seconds())
    if seconds < 0 or _format_second(seconds) != text:
        raise ValueError(f"{text!r} is written otherwise")
    return seconds
