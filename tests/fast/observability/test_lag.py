"""Tests for `Lag`, which estimates how long the oldest undecided (unprocessed) command has waited in the log.

`add_sample()` returns the lag in seconds. The commands from `next_offset` to `end_offset` are waiting.
"""

from hypothesis import given
from hypothesis import strategies as st

from veltrix.observability.lag import LAG_MARKS_MAX, Lag


def test_lag_is_zero_when_all_commands_are_decided():
    lag = Lag()
    assert lag.add_sample(now_s=0.0, next_offset=0, end_offset=0) == 0.0
    assert lag.add_sample(now_s=10.0, next_offset=5, end_offset=5) == 0.0
    assert lag.add_sample(now_s=20.0, next_offset=5, end_offset=5) == 0.0


def test_lag_is_the_age_of_the_oldest_undecided_command():
    lag = Lag()
    assert lag.add_sample(now_s=1.0, next_offset=0, end_offset=3) == 0.0
    assert lag.add_sample(now_s=2.0, next_offset=0, end_offset=6) == 1.0
    assert lag.add_sample(now_s=5.0, next_offset=0, end_offset=9) == 4.0
    assert lag.add_sample(now_s=6.0, next_offset=3, end_offset=9) == 4.0, (
        "the fourth command was first seen at 2 s"
    )
    assert lag.add_sample(now_s=7.0, next_offset=8, end_offset=9) == 2.0
    assert lag.add_sample(now_s=8.0, next_offset=9, end_offset=9) == 0.0


def test_stale_end_offset_does_not_affect_the_lag():
    lag = Lag()
    lag.add_sample(now_s=1.0, next_offset=0, end_offset=5)
    assert lag.add_sample(now_s=3.0, next_offset=0, end_offset=4) == 2.0
    assert lag.add_sample(now_s=4.0, next_offset=0, end_offset=5) == 3.0


@given(st.lists(st.tuples(st.integers(0, 3), st.integers(0, 4)), max_size=80))
def test_lag_counts_from_the_first_sample_that_saw_the_command(steps):
    lag = Lag()
    first_seen = []
    decided = 0
    for now, (appended, done) in enumerate(steps):
        first_seen += [now] * appended
        decided = min(len(first_seen), decided + done)
        age = now - first_seen[decided] if decided < len(first_seen) else 0
        assert lag.add_sample(now_s=float(now), next_offset=decided, end_offset=len(first_seen)) == age


def test_long_stall_keeps_memory_bounded_and_lag_exact():
    lag = Lag()
    for now in range(3 * LAG_MARKS_MAX):
        assert lag.add_sample(now_s=float(now), next_offset=0, end_offset=now + 1) == now
    assert len(lag._samples) <= LAG_MARKS_MAX + 1
