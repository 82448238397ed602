"""Tests the derivation of ids, which must be deterministic so that replaying commands reproduces them.

An entity's id consists of a prefix for its kind, its creation time, its partition (shard of the command log)
and a hash of the command that created it. A notice is one outgoing notification about a fact.
"""

from __future__ import annotations

from hypothesis import example, given
from hypothesis import strategies as st

from veltrix.domain.identifiers import (
    COMMAND,
    EVENT,
    NOTICE,
    REGISTRATION,
    arrival_number,
    command_id,
    entity_id,
    id_bytes,
    is_id,
    notice_id,
    partition_of,
    split_arrival,
)

times = st.integers(0, 2**48 - 1)
partitions = st.integers(0, 2**16 - 1)
commands = st.text(max_size=8).map(lambda text: command_id([text]))
parts = st.lists(st.text(max_size=6), max_size=5)


@given(times, partitions, commands)
def test_id_contains_its_partition_and_matches_only_its_own_kind(time_ms: int, partition: int, command: str):
    identifier = entity_id(EVENT, time_ms, partition, command)
    assert partition_of(identifier) == partition
    assert is_id(EVENT, identifier)
    assert not is_id(REGISTRATION, identifier)
    assert id_bytes(identifier).hex() == identifier.removeprefix(EVENT)


@given(times, times, partitions, commands, commands)
def test_ids_are_ordered_by_time(early: int, late: int, partition: int, first: str, second: str):
    if early < late:
        assert entity_id(EVENT, early, partition, first) < entity_id(EVENT, late, partition, second)


@given(times, partitions, commands, commands)
def test_id_is_deterministic_and_differs_by_command_and_kind(
    time_ms: int, partition: int, first: str, second: str
):
    identifier = entity_id(EVENT, time_ms, partition, first)
    assert identifier == entity_id(EVENT, time_ms, partition, first)
    assert (identifier == entity_id(EVENT, time_ms, partition, second)) == (first == second)
    assert identifier[4:] != entity_id(REGISTRATION, time_ms, partition, first)[4:]


@given(parts, parts)
@example(["ab", "c"], ["a", "bc"])
@example(["", "a"], ["a", ""])
@example([""], [])
def test_command_ids_differ_even_if_their_parts_concatenate_alike(first: list[str], second: list[str]):
    assert (command_id(first) == command_id(second)) == (first == second)
    assert is_id(COMMAND, command_id(first))


def test_ids_are_stable():
    """Ids are stored in ledgers and links, so their derivation must never change."""
    assert command_id(["org", "POST", "evt", "public", "key"]) == "cmd_c332c809a5e36a79dbb4722c27b52239"
    assert entity_id(EVENT, 1_800_000_000_000, 3, "cmd_1") == "evt_01a3185c500000030c4a4f5df0a84025"
    # The arguments are partition, fact number, recipient, channel and an optional time.
    assert notice_id(3, 17, "a1", "email") == "ntc_efb356de142bcf9aaec6a1e4bb1fd1c7"
    assert notice_id(3, 17, "a1", "email", 1_800_000_000_000) == "ntc_01a3185c5000cf9aaec6a1e4bb1fd1c7"


@given(st.text(max_size=40))
@example("evt_" + "0" * 31)
@example("evt_" + "0" * 33)
@example("evt_" + "A" * 32)
@example("evt_" + "0" * 31 + "\n")
@example("evt_" + "٣" * 32)
@example("evt_evt_" + "0" * 28)
def test_id_needs_exactly_32_lowercase_hex_digits(text: str):
    assert not is_id(EVENT, text)


@given(
    st.integers(0, 2**15 - 1), st.integers(0, 2**48 - 1), st.integers(0, 2**15 - 1), st.integers(0, 2**48 - 1)
)
def test_arrival_numbers_sort_by_generation_then_offset(
    generation: int, offset: int, other_generation: int, other_offset: int
):
    """An arrival number orders requests. It packs the log's generation and the offset in it into 63 bits."""
    arrival = arrival_number(generation, offset)
    assert split_arrival(arrival) == (generation, offset)
    assert arrival < 2**63
    assert (arrival < arrival_number(other_generation, other_offset)) == (
        (generation, offset) < (other_generation, other_offset)
    )


def test_notice_id_depends_on_fact_recipient_and_channel():
    base = (3, 17, "a1", "email")
    identifier = notice_id(*base)
    assert identifier == notice_id(*base)
    assert is_id(NOTICE, identifier)
    others = [(4, 17, "a1", "email"), (3, 18, "a1", "email"), (3, 17, "b1", "email"), (3, 17, "a1", "sms")]
    assert len({identifier, *(notice_id(*arguments) for arguments in others)}) == 5
