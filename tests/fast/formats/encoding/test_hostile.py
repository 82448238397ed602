"""Fuzz and boundary tests of the decoders for commands and facts.

Any input must either decode or raise `WireError`, whose `refusal` gives the reason. The tests damage the
valid samples in `ENVELOPES` and `FACTS`. An encoded command is a JSON envelope with a format version `v`, a
`kind` and a `body`, in which `box` is the encrypted personal data.
"""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Any

import msgspec
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from tests.support.wire.examples import ENVELOPES, FACTS
from veltrix.domain import limits
from veltrix.domain.commands import KINDS
from veltrix.domain.facts import FactKind
from veltrix.domain.outcomes import Refusal
from veltrix.formats.encoding.wire import (
    WireError,
    decode_command,
    decode_fact,
    describe_invalid_value,
    encode_command,
    encode_fact,
)

DEEPLY_NESTED = b"[" * 50_000
INT_MAX = 2**53 - 1

json_values = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=20),
    lambda container: (
        st.lists(container, max_size=4) | st.dictionaries(st.text(max_size=8), container, max_size=4)
    ),
    max_leaves=10,
)


def command_json(kind: str = "register") -> dict[str, Any]:
    """Return the sample command of this kind as a JSON object."""
    value: dict[str, Any] = json.loads(encode_command(ENVELOPES[kind]))
    return value


def refusal_of(value: object) -> Refusal:
    """Assert that decoding fails, and return the reason."""
    raw = value if isinstance(value, bytes) else json.dumps(value).encode()
    with pytest.raises(WireError) as caught:
        decode_command(raw)
    return caught.value.refusal


@given(st.binary(max_size=300))
@example(b"")
@example(b"\xff\xfe")
@example(DEEPLY_NESTED)
@example(b'{"v":' + DEEPLY_NESTED)
@example(b'{"v":1,"kind":"register","body":' + DEEPLY_NESTED)
@example(b"NaN")
@example(b"\x00")
def test_random_bytes_raise_wire_error(raw: bytes):
    for decode in (decode_command, decode_fact):
        with pytest.raises(WireError):
            decode(raw)


@given(kind=st.sampled_from(list(KINDS)), data=st.data())
def test_corrupted_command_is_rejected_or_round_trips(kind: str, data: st.DataObject):
    raw = corrupt(encode_command(ENVELOPES[kind]), data)
    try:
        decoded = decode_command(raw)
    except WireError as error:
        assert error.refusal in (Refusal.MALFORMED, Refusal.UNKNOWN_VERSION)
    else:
        assert decode_command(encode_command(decoded)) == decoded


@given(kind=st.sampled_from(FactKind), data=st.data())
def test_corrupted_fact_is_rejected_or_round_trips(kind: FactKind, data: st.DataObject):
    raw = corrupt(encode_fact(FACTS[kind]), data)
    try:
        decoded = decode_fact(raw)
    except WireError as error:
        assert error.refusal in (Refusal.MALFORMED, Refusal.UNKNOWN_VERSION)
    else:
        assert decode_fact(encode_fact(decoded)) == decoded


def corrupt(raw: bytes, data: st.DataObject) -> bytes:
    """Return the bytes with a random slice replaced."""
    start = data.draw(st.integers(0, len(raw)))
    end = data.draw(st.integers(start, min(len(raw), start + 20)))
    return raw[:start] + data.draw(st.binary(max_size=8)) + raw[end:]


@given(kind=st.sampled_from(list(KINDS)), replacement=json_values, data=st.data())
def test_arbitrary_json_in_any_field_raises_nothing_but_wire_error(
    kind: str, replacement: Any, data: st.DataObject
):
    value = command_json(kind)
    container = data.draw(st.sampled_from([value, value["body"] or value]))
    container[data.draw(st.sampled_from(sorted(container)))] = replacement
    with suppress(WireError):
        decode_command(json.dumps(value).encode())


@pytest.mark.parametrize(
    ("change", "refusal"),
    [
        ({"v": 2}, Refusal.UNKNOWN_VERSION),
        ({"v": 0}, Refusal.UNKNOWN_VERSION),
        ({"v": 2, "kind": 7, "body": None}, Refusal.UNKNOWN_VERSION),
        ({"kind": "dance"}, Refusal.UNKNOWN_VERSION),
        ({"kind": "dance", "actor": "nobody"}, Refusal.UNKNOWN_VERSION),
        ({"kind": 7}, Refusal.MALFORMED),
        ({"v": "1"}, Refusal.MALFORMED),
        ({"v": True}, Refusal.MALFORMED),
        ({"actor": "nobody"}, Refusal.MALFORMED),
        ({"body": None}, Refusal.MALFORMED),
        ({"body": {}}, Refusal.MALFORMED),
        ({"id": ""}, Refusal.MALFORMED),
        ({"id": "cmd_1"}, Refusal.MALFORMED),
        ({"id": "CMD_" + "0" * 32}, Refusal.MALFORMED),
        ({"id": "cmd_" + "0" * 31 + "\n"}, Refusal.MALFORMED),
        ({"stamp_ms": 1.5}, Refusal.MALFORMED),
        ({"stamp_ms": INT_MAX + 1}, Refusal.MALFORMED),
        ({"holder": 10**30}, Refusal.MALFORMED),
        ({"holder": -(10**30)}, Refusal.MALFORMED),
        ({"organizer": "org\x00"}, Refusal.MALFORMED),
    ],
    ids=str,
)
def test_invalid_envelope_is_refused_as_unknown_version_or_malformed(
    change: dict[str, Any], refusal: Refusal
):
    """An unknown version or kind takes precedence over all other errors."""
    assert refusal_of({**command_json(), **change}) is refusal


INTEGER_FIELDS = [
    ("mark_restored", "restored_ms"),
    ("mark_restored", "skip_seats"),
    ("register", "form_version"),
    ("change_answers", "form_version"),
    ("extend_hold", "ttl_s"),
    ("expire_hold", "hold_number"),
    ("cancel", "seat"),
    *((kind, "amount_minor") for kind in ("begin_refund", "end_refund", "record_refund", "reverse_payment")),
    ("move", "seat"),
    ("transfer", "seat"),
    ("check_in", "seat"),
    ("check_in", "holder"),
    ("check_in", "scanned_at_ms"),
    ("change_event", "if_version"),
    ("restore_vat", "if_version"),
    ("follow_event", "event_version"),
    ("adopt_rules", "version"),
    ("choose_addon", "seat"),
    ("end_ticket", "seat"),
    ("record_payment", "amount_minor"),
    ("record_dispute", "withdrawn_minor"),
    ("record_dispute", "offset_minor"),
    ("correct_time", "ledger_ms"),
    ("correct_hold", "hold_number"),
    ("correct_hold", "ahead_ms"),
    ("use_card", "starts_ms"),
    ("correct_card", "more"),
    ("fix_round", "latest_round"),
]


@pytest.mark.parametrize(("kind", "field"), INTEGER_FIELDS, ids=str)
def test_integer_beyond_53_bits_is_malformed(kind: str, field: str):
    """Other JSON parsers cannot represent larger integers exactly."""
    value = command_json(kind)
    for number in (0, INT_MAX, -INT_MAX):
        value["body"][field] = number
        assert msgspec.to_builtins(decode_command(json.dumps(value).encode()).body)[field] == number
    for number in (INT_MAX + 1, -INT_MAX - 1, 10**30):
        value["body"][field] = number
        assert refusal_of(value) is Refusal.MALFORMED


def test_integer_field_list_is_complete():
    integer_fields = {
        (kind, field)
        for kind in KINDS
        for field, value in command_json(kind)["body"].items()
        if isinstance(value, int) and not isinstance(value, bool)
    }
    assert integer_fields == set(INTEGER_FIELDS)


ENCRYPTED_PAYLOAD = {"key_id": "key_1", "command": "cmd_1", "form_version": 1, "sealed": ""}
LENGTH_CHECK_EXEMPT_FIELDS = ("status", "id", "kind", "actor", "source", "sealed")
"""Fields exempt from the length check: they have a fixed format, or only the record size limits them."""


@pytest.mark.parametrize("kind", KINDS)
def test_every_text_of_a_command_is_bounded(kind: str):
    """An overlong text still decodes, because old logs may contain one, but is reported as invalid."""
    assert describe_invalid_value(ENVELOPES[kind]) == ""
    value = command_json(kind)
    max_chars = limits.COMMAND_TEXT_MAX_CHARS
    for container, prefix in (
        (value, ""),
        (value["body"], "body."),
        (value["body"].get("box", {}), "body.box."),
    ):
        for name, text in list(container.items()):
            if isinstance(text, str) and name not in LENGTH_CHECK_EXEMPT_FIELDS:
                container[name] = "x" * max_chars
                assert describe_invalid_value(decode_command(json.dumps(value).encode())) == ""
                container[name] = "x" * (max_chars + 1)
                message = describe_invalid_value(decode_command(json.dumps(value).encode()))
                assert (
                    message
                    == f"{prefix}{name} has {max_chars + 1} characters; at most {max_chars} are accepted"
                )
                container[name] = text


@pytest.mark.parametrize(
    ("kind", "change", "expected_prefix"),
    [
        ("register", {"categories": ["std", "x" * 501]}, "body.categories"),
        ("register", {"addons": [{"seat": 0, "category": "x" * 501}]}, "body.addons"),
        ("register", {"guests": [None, {"person": "x" * 501, "box": ENCRYPTED_PAYLOAD}]}, "body.guests"),
        (
            "register",
            {"guests": [{"person": "x", "box": ENCRYPTED_PAYLOAD | {"key_id": "x" * 501}}]},
            "body.guests",
        ),
        ("check_in", {"scanned_at_ms": -1}, "body.scanned_at_ms"),
        ("correct_time", {"ledger_ms": limits.CLOCK_MAX_MS + 1}, "a clock shows"),
    ],
    ids=str,
)
def test_overlong_nested_texts_and_impossible_times_are_reported(
    kind: str, change: dict[str, Any], expected_prefix: str
):
    """A text may have 500 characters."""
    value = command_json(kind)
    value["body"].update(change)
    assert describe_invalid_value(decode_command(json.dumps(value).encode())).startswith(expected_prefix)


@pytest.mark.parametrize("path", ["pools.0.capacity", "categories.1.window.opens_ms", "form.version"])
def test_numbers_inside_a_specification_are_bounded_too(path: str):
    value = command_json("create_event")
    *parents, last = path.split(".")
    container = value["body"]["spec"]
    for step in parents:
        container = container[int(step)] if step.isdecimal() else container[step]
    container[last] = "here"
    for digits in (16, 30, 5_000):
        raw = json.dumps(value).replace('"here"', "9" * digits).encode()
        assert refusal_of(raw) is Refusal.MALFORMED
    container[last] = 1
    decode_command(json.dumps(value).encode())


@pytest.mark.parametrize(
    ("person", "refused"),
    [("a\x00b", True), ("a\\u0000b", False), ("a\\\x00b", True), ("\\\\u0000", False), ("\x01", False)],
)
def test_a_text_with_a_nul_is_malformed(person: str, refused: bool):
    """Some stores cannot hold NUL. A text that only spells out its escape sequence is valid."""
    value = command_json()
    value["body"]["person"] = person
    raw = json.dumps(value).encode()
    if refused:
        assert refusal_of(raw) is Refusal.MALFORMED
    else:
        assert getattr(decode_command(raw).body, "person", None) == person


@pytest.mark.parametrize("escape", [rb"\ud800", rb"\udc00", rb"\ud800\ud800", rb"\ud83d"])
def test_lone_surrogate_is_malformed(escape: bytes):
    raw = encode_command(ENVELOPES["register"]).replace(b'"std"', b'"st' + escape + b'"')
    assert refusal_of(raw) is Refusal.MALFORMED


@pytest.mark.parametrize("duplicate", [b'"v":2', b'"kind":"transfer"', b'"kind":"dance"'])
def test_a_version_or_kind_that_is_given_twice_is_malformed(duplicate: bytes):
    """Duplicate JSON keys are ambiguous, and these two determine how the rest is decoded."""
    raw = encode_command(ENVELOPES["register"])
    assert refusal_of(raw[:-1] + b"," + duplicate + b"}") is Refusal.MALFORMED


def test_record_above_the_size_limit_is_refused_before_parsing():
    raw = encode_command(ENVELOPES["register"])
    assert decode_command(raw.ljust(limits.RECORD_MAX_BYTES)) == ENVELOPES["register"]
    assert refusal_of(raw.ljust(limits.RECORD_MAX_BYTES + 1)) is Refusal.OVERSIZED
    assert refusal_of(b"\xff" * (limits.RECORD_MAX_BYTES + 1)) is Refusal.OVERSIZED


INVALID_FACT_FIELDS: list[tuple[str, Any]] = [
    ("specversion", "2.0"),
    ("specversion", 1.0),
    ("type", "veltrix.registration.confirmed.v2"),
    ("type", "veltrix.registration.eaten.v1"),
    ("type", "other.registration.confirmed.v1"),
    ("type", "registration.confirmed.v1"),
    ("id", "3"),
    ("id", "3-x"),
    ("id", "3-1_0"),
    ("id", "3--1"),
    ("id", "+3-1"),
    ("id", "٣-2147483700"),
    ("id", "3-" + "9" * 5_000),
    ("sequence", "7"),
    ("offset", 7),
    ("offset", "-7"),
    ("offset", "7.0"),
    ("time", "2027-01-15T08:00:00.123"),
    ("time", "2027-01-15 08:00:00.123Z"),
    ("time", "2027-01-15T09:00:00.123+01:00"),
    ("time", "2027-02-30T08:00:00.123Z"),
    ("time", "0001-01-01T00:00:00.000Z"),
    ("time", "2027-01-15T08:00:00.1 3Z"),
    ("time", "yesterday"),
    ("data", None),
]


@pytest.mark.parametrize(("field", "replacement"), INVALID_FACT_FIELDS, ids=str)
def test_fact_with_an_unknown_inconsistent_or_non_canonical_envelope_is_rejected(
    field: str, replacement: Any
):
    value = json.loads(encode_fact(FACTS[FactKind.REGISTRATION_CONFIRMED]))
    value[field] = replacement
    with pytest.raises(WireError):
        decode_fact(json.dumps(value).encode())
