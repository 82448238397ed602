"""Property tests that commands, facts and event specifications survive encoding and decoding.

Most values are generated from the classes' type hints, so new fields are covered automatically.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import is_dataclass
from enum import Enum
from functools import cache
from random import Random
from types import NoneType, UnionType
from typing import Any, Union, get_args, get_origin, get_type_hints

from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec import UNSET, Struct, UnsetType

from tests.support.domain.partition import Partition
from tests.support.domain.random_commands import CommandGenerator, any_intent, any_spec
from veltrix.domain.commands import KINDS, CreateEvent, Envelope, OpenEvent
from veltrix.domain.events.event import EventSpec, Text
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.identifiers import command_id
from veltrix.formats.encoding.wire import (
    NUMBER_MAX,
    decode_command,
    decode_fact,
    decode_spec,
    encode_command,
    encode_fact,
    encode_spec,
)

numbers = st.integers(-NUMBER_MAX, NUMBER_MAX)
texts = st.text(st.characters(exclude_characters="\0", exclude_categories=["Cs"]), max_size=12)
PRIMITIVE_STRATEGIES: dict[Any, st.SearchStrategy[Any]] = {
    int: numbers,
    float: st.floats(allow_nan=False, allow_infinity=False),
    str: texts,
    bool: st.booleans(),
    bytes: st.binary(max_size=40),
    NoneType: st.none(),
    UnsetType: st.just(UNSET),
}


@cache
def strategy_for(hint: Any) -> st.SearchStrategy[Any]:
    """Return a strategy for any value of the annotated type, whether valid in the domain or not."""
    if hint in PRIMITIVE_STRATEGIES:
        return PRIMITIVE_STRATEGIES[hint]
    origin = get_origin(hint)
    arguments = get_args(hint)
    if origin in (Union, UnionType):
        return st.one_of(*map(strategy_for, arguments))
    if origin is tuple and arguments[-1] is not Ellipsis:
        return st.tuples(*map(strategy_for, arguments))
    if origin is tuple:
        return st.lists(strategy_for(arguments[0]), max_size=2).map(tuple)
    if origin in (Mapping, dict):
        return st.dictionaries(texts, strategy_for(arguments[1]), max_size=2)
    if isinstance(hint, type) and issubclass(hint, Enum):
        return st.sampled_from(hint)
    assert is_dataclass(hint) or issubclass(hint, Struct), f"no values of {hint} are known"
    assert isinstance(hint, type)
    # Deferred because the money types are recursive.
    fields = get_type_hints(hint)
    return st.deferred(
        lambda: st.builds(hint, **{name: strategy_for(field_type) for name, field_type in fields.items()})
    )


command_ids = st.integers().map(lambda seed: command_id([str(seed)]))


@settings(max_examples=settings().max_examples * 4)
@given(kind=st.sampled_from(list(KINDS)), data=st.data())
def test_any_command_round_trips(kind: str, data: st.DataObject):
    hints = get_type_hints(Envelope) | {"body": KINDS[kind]}
    drawn = {name: data.draw(strategy_for(hint), name) for name, hint in hints.items() if name != "id"}
    envelope = Envelope(id=data.draw(command_ids), **drawn)
    raw = encode_command(envelope)
    assert decode_command(raw) == envelope
    assert encode_command(decode_command(raw)) == raw


@given(kind=st.sampled_from(FactKind), data=st.data())
def test_any_fact_round_trips(kind: FactKind, data: st.DataObject):
    """The position is (partition, sequence number, log offset), and times reach to the end of the year
    9999.
    """
    hints = {name: hint for name, hint in get_type_hints(Fact).items() if name != "kind"}
    fact = Fact(kind, **{name: data.draw(strategy_for(hint), name) for name, hint in hints.items()})
    position = data.draw(st.tuples(st.integers(0, 4_095), st.integers(1, 2**62), st.integers(0, 2**62)))
    log_time_ms = data.draw(st.integers(0, 253_402_300_799_999))
    numbered = NumberedFact(*position, data.draw(command_ids), log_time_ms, data.draw(texts), fact)
    raw = encode_fact(numbered)
    assert decode_fact(raw) == numbered
    assert encode_fact(decode_fact(raw)) == raw


@given(strategy_for(EventSpec))
def test_any_event_specification_round_trips(spec: EventSpec):
    assert decode_spec(encode_spec(spec)) == spec
    assert decode_spec(encode_spec(spec).decode()) == spec


def test_maps_keep_their_order():
    """Choices and languages are displayed in their stored order."""
    title = Text("en", {"en": "a", "de": "b"})
    spec = EventSpec(**{**_fields(any_spec(Random(1), "conf")), "title": title})
    decoded = decode_spec(encode_spec(spec))
    assert list(decoded.title.values) == ["en", "de"]
    assert encode_spec(decoded) == encode_spec(spec)


def _fields(spec: EventSpec) -> dict[str, Any]:
    return {name: getattr(spec, name) for name in get_type_hints(EventSpec)}


@given(st.randoms(use_true_random=True))
def test_commands_and_facts_of_a_random_scenario_round_trip(random: Random):
    """The facts come from the real rules: `Partition.judge` decides a command in memory and returns its
    facts.
    """
    partition = Partition()
    created = partition.judge(partition.envelope(CreateEvent(any_spec(random, "conf"), "key_hash")))
    generator = CommandGenerator(partition, [created.decision.event])
    judgements = [created, partition.submit(OpenEvent(), created.decision.event)]
    for _ in range(20):
        envelope = generator.envelope(any_intent(random))
        if envelope is not None:
            judgements.append(partition.judge(envelope))
    for envelope, _ in partition.log:
        assert decode_command(encode_command(envelope)) == envelope
    for judgement in judgements:
        decision = judgement.decision
        for seq, fact in enumerate(judgement.facts, decision.first_seq):
            numbered = NumberedFact(
                partition=0,
                seq=seq,
                offset=decision.offset,
                command=decision.command,
                log_time_ms=decision.log_time_ms,
                trace="",
                fact=fact,
            )
            assert decode_fact(encode_fact(numbered)) == numbered
