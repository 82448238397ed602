"""Checks the version 1 JSON encoding of commands and facts against frozen golden files.

`ENVELOPES` and `FACTS` hold one sample of each kind. Both are stored permanently, so their encoding must
never change.
"""

from __future__ import annotations

import json
from dataclasses import dataclass

import msgspec
import pytest

from tests.support.goldens import Goldens
from tests.support.paths import GOLDEN
from tests.support.wire.examples import ENVELOPES, FACTS
from veltrix.domain.commands import KINDS
from veltrix.domain.events.settings import AddedLater
from veltrix.domain.facts import FactKind
from veltrix.formats.encoding.wire import (
    decode_command,
    decode_fact,
    encode_command,
    encode_fact,
    without_added_defaults,
)


@pytest.mark.parametrize("kind", KINDS)
def test_command_encodes_to_and_decodes_from_its_golden_file(goldens: Goldens, kind: str):
    goldens.check(f"commands/v1/{kind}.json", encode_command(ENVELOPES[kind]) + b"\n", frozen=True)
    assert decode_command((GOLDEN / f"commands/v1/{kind}.json").read_bytes()) == ENVELOPES[kind]


@pytest.mark.parametrize("kind", FactKind)
def test_fact_encodes_to_and_decodes_from_its_golden_file(goldens: Goldens, kind: FactKind):
    goldens.check(f"facts/v1/{kind}.json", encode_fact(FACTS[kind]) + b"\n", frozen=True)
    assert decode_fact((GOLDEN / f"facts/v1/{kind}.json").read_bytes()) == FACTS[kind]


def test_golden_files_match_the_known_kinds():
    """A kind must never be removed, because stored logs may contain it."""
    assert {path.stem for path in (GOLDEN / "commands/v1").iterdir()} == set(KINDS)
    assert {path.stem for path in (GOLDEN / "facts/v1").iterdir()} == set(FactKind)


class Spec(msgspec.Struct):
    """Sample type with two fields that were added after its first release."""

    slug: str
    venue: AddedLater[str | None] = None
    size: AddedLater[int] = 1


@pytest.mark.parametrize(
    ("spec", "encoded"),
    [
        (Spec("a"), b'{"slug":"a"}'),
        (Spec("a", size=10), b'{"slug":"a","size":10}'),
        (Spec("a", "b"), b'{"slug":"a","venue":"b"}'),
        (Spec(',"size":1', "b", 2), b'{"slug":",\\"size\\":1","venue":"b","size":2}'),
    ],
)
def test_a_later_field_is_left_out_while_it_has_its_default(spec: Spec, encoded: bytes):
    """Values that do not use a newer field must keep their original encoding."""
    assert msgspec.json.encode(without_added_defaults(spec)) == encoded


@dataclass
class Tour:
    """Sample type whose original fields have the same names as `Spec`'s newer ones."""

    stops: tuple[Spec, ...]
    venue: str | None = None
    size: int = 1


def test_a_field_with_the_same_name_in_another_type_is_written():
    """Defaults are left out by type, not by the name of the field."""
    encoded = msgspec.json.encode(without_added_defaults(Tour((Spec("a"),))))
    assert encoded == b'{"stops":[{"slug":"a"}],"venue":null,"size":1}'


@pytest.mark.parametrize("kind", KINDS)
def test_decoder_ignores_unknown_fields(kind: str):
    """Newer writers must be able to add fields without breaking older readers."""
    value = json.loads(encode_command(ENVELOPES[kind]))
    value["later"] = 1
    value["body"]["later"] = {"more": [1, 2, 3]}
    assert decode_command(json.dumps(value).encode()) == ENVELOPES[kind]


@pytest.mark.parametrize("kind", FactKind)
def test_decoder_ignores_key_order_and_whitespace(kind: FactKind):
    value = json.loads(encode_fact(FACTS[kind]))
    reordered = json.dumps(dict(reversed(value.items())), indent=2).encode()
    assert decode_fact(reordered) == FACTS[kind]
    command = json.loads(encode_command(ENVELOPES["register"]))
    assert decode_command(json.dumps(dict(reversed(command.items()))).encode()) == ENVELOPES["register"]
