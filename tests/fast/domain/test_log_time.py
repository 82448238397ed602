"""Tests of log time, the deterministic clock by which commands are decided.

t(n) = max(t(n-1), min(append time, stamp + 5 s)), where the stamp is the registration service's clock as
recorded in the command. Without a stamp, t(n) = t(n-1).

The append time is the command log's own clock, so one clock that runs ahead cannot advance log time.
`Partition` is an in-memory shard of that log: `now_ms` is its append time, and `judge` decides a command.
"""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.domain.partition import NOW_MS, Partition, event_spec
from veltrix.domain import commands, limits
from veltrix.domain.decider import log_time, refuse_record
from veltrix.domain.outcomes import Refusal

times = st.integers(0, 2**48)
stamps = st.none() | st.integers(-10, 2**53)


@given(times, times, stamps)
def test_log_time_never_runs_backward(previous: int, appended: int, stamp: int | None):
    assert log_time(previous, appended, stamp) >= previous


@given(times, times, st.none() | st.integers(-(2**53), -1))
def test_missing_or_negative_stamp_does_not_advance_log_time(previous: int, appended: int, stamp: int | None):
    assert log_time(previous, appended, stamp) == previous


@given(times, times, st.integers(0, 2**53))
def test_log_time_advances_only_as_far_as_both_clocks_allow(previous: int, appended: int, stamp: int):
    now = log_time(previous, appended, stamp)
    if now > previous:
        assert now <= appended
        assert now <= stamp + limits.STAMP_AHEAD_MS


@given(times, times, st.integers(0, 2**53))
def test_log_time_matches_its_formula(previous: int, appended: int, stamp: int):
    assert log_time(previous, appended, stamp) == sorted([previous, min(appended, stamp + 5_000)])[1]


@given(st.lists(st.tuples(times, stamps), max_size=30))
def test_every_command_updates_the_partitions_log_time_and_offset(clocks: list[tuple[int, int | None]]):
    partition = Partition()
    expected = 0
    for offset, (appended, stamp) in enumerate(clocks):
        envelope = partition.envelope(commands.CreateEvent(event_spec(slug=f"conf-{offset % 3}"), "key_hash"))
        envelope.stamp_ms = stamp
        partition.now_ms = appended
        expected = log_time(expected, appended, stamp)
        decision = partition.judge(envelope).decision
        assert decision.log_time_ms == partition.state.log_time_ms == expected
        assert partition.state.next_offset == offset + 1


def test_log_clock_that_is_a_year_off_shifts_log_time_by_at_most_the_tolerance():
    partition = Partition()
    event = partition.create(event_spec())
    year_ms = 365 * 24 * 3600 * 1000
    for wrong_ms in (NOW_MS + year_ms, NOW_MS - year_ms):
        envelope = partition.envelope(commands.ContinuePromotions(), event)
        partition.now_ms = wrong_ms
        assert partition.judge(envelope).decision.log_time_ms - NOW_MS in (0, limits.STAMP_AHEAD_MS)
        partition.now_ms = NOW_MS


@pytest.mark.parametrize("refusal", [Refusal.MALFORMED, Refusal.QUARANTINED])
def test_malformed_or_quarantined_record_does_not_advance_log_time(refusal: Refusal):
    """A record is quarantined if deciding it raised an error. Creating the event takes offsets 0 and 1."""
    partition = Partition()
    partition.create(event_spec())
    partition.advance_time(60)
    decision = refuse_record(partition.state, 2, refusal, "garbage").decision
    assert decision.log_time_ms == partition.state.log_time_ms == NOW_MS
    assert partition.state.next_offset == 3


def test_duplicate_command_advances_log_time():
    partition = Partition()
    event = partition.create(event_spec())
    partition.advance_time(60)
    envelope, _ = partition.log[0]
    envelope.stamp_ms = partition.now_ms
    assert partition.judge(envelope).decision.log_time_ms == NOW_MS + 60_000
    assert partition.event(event).status == "open"
