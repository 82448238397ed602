"""Checks that encoded facts conform to CloudEvents 1.0 in structured JSON mode."""

from __future__ import annotations

import json
import re
from dataclasses import replace
from datetime import datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.wire.examples import FACTS
from veltrix.domain.facts import FactKind
from veltrix.formats.encoding.wire import encode_fact, rfc3339

RFC3339 = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)")
INT32 = range(-(2**31), 2**31)


@pytest.mark.parametrize("kind", FactKind)
def test_attribute_names_and_types_conform_to_the_specification(kind: FactKind):
    event = json.loads(encode_fact(FACTS[kind]))
    assert event["specversion"] == "1.0"
    for name in ("id", "source", "type"):
        assert isinstance(event[name], str)
        assert event[name]
    assert event["datacontenttype"] == "application/json"
    assert event["type"] == f"veltrix.{kind}.v1"
    for name, value in event.items():
        if name == "data":
            continue
        assert re.fullmatch("[a-z0-9]{1,20}", name)
        assert value not in ("", None)
        assert not isinstance(value, dict | list | float)
        assert isinstance(value, str) or value in INT32, f"{name} is neither a string nor a 32-bit integer"
    assert RFC3339.fullmatch(event["time"])
    assert re.fullmatch(r"00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}", event["traceparent"])


def test_empty_optional_attributes_are_omitted():
    """The sample fact concerns no event or registration, so it has no subject."""
    fact = replace(FACTS[FactKind.RULES_ADOPTED], trace="")
    event = json.loads(encode_fact(fact))
    assert "subject" not in event
    assert "traceparent" not in event


@given(positions=st.lists(st.tuples(st.integers(0, 4_095), st.integers(1, 2**62)), unique=True, max_size=20))
def test_source_and_id_uniquely_identify_a_fact(positions: list[tuple[int, int]]):
    """A fact's position is its partition (shard) and its sequence number within that partition."""
    example = FACTS[FactKind.EVENT_OPENED]
    events = [
        json.loads(encode_fact(replace(example, partition=partition, seq=seq)))
        for partition, seq in positions
    ]
    assert len({(event["source"], event["id"]) for event in events}) == len(positions)
    assert [int(event["sequence"]) for event in events] == [seq for _, seq in positions]


@given(ms=st.integers(0, 253_402_300_799_999))
def test_time_is_rfc_3339_to_the_millisecond(ms: int):
    """Every instant from 1970 to 9999 is written in UTC and reads back the same."""
    written = rfc3339(ms)
    assert RFC3339.fullmatch(written)
    assert written.endswith("Z")
    assert round(datetime.fromisoformat(written).timestamp() * 1000) == ms
