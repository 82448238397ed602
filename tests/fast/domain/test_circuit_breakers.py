"""Tests the circuit breakers and rate limits for delivery targets: webhook endpoints and the SMTP relay.

The state transitions take a `Target` and usually a time in milliseconds, and return the updated target. An
open breaker pauses delivery and then allows one trial delivery, the probe, which has a deadline.
"""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from veltrix.domain import limits
from veltrix.domain.circuit_breakers import (
    Target,
    TargetState,
    abandon_probe,
    advance_pacing,
    after_failure,
    after_success,
    disable_target,
    enable_target,
    send_allowance,
    start_probe,
    throttle_target,
)
from veltrix.domain.values import replace

PAUSE_MS = round(limits.BREAKER_PAUSE_S * 1000)
PROBE_TIMEOUT_MS = 9  # arbitrary, because each probe has its result in time


def target_after_failures(times: int, now_ms: int = 1_000) -> Target:
    target = Target("ep_1")
    for _ in range(times):
        target = after_failure(target, now_ms, "connection refused")
    return target


def test_only_enough_consecutive_failures_open_the_breaker():
    below_threshold = target_after_failures(limits.BREAKER_FAILURES - 1)
    assert (below_threshold.state, below_threshold.blocked_until_ms) == (TargetState.CLOSED, 0)
    assert after_failure(after_success(below_threshold, 1_000), 1_000, "again").state is TargetState.CLOSED
    opened = after_failure(below_threshold, 1_000, "connection refused")
    assert (opened.state, opened.blocked_until_ms) == (TargetState.OPEN, 1_000 + PAUSE_MS)
    assert (opened.why, opened.since_ms) == ("connection refused", 1_000)


def test_failed_probe_doubles_the_pause_but_in_flight_failures_do_not():
    opened = target_after_failures(limits.BREAKER_FAILURES)
    late = after_failure(opened, 1_500, "timed out")
    assert late.blocked_until_ms == opened.blocked_until_ms
    probe = after_failure(start_probe(late, until_ms=99_000), now_ms=20_000, reason="timed out")
    assert (probe.state, probe.blocked_until_ms) == (TargetState.OPEN, 20_000 + 2 * PAUSE_MS)
    assert probe.since_ms == 1_000, "the outage began with the first failure"


def test_successful_probe_closes_the_breaker_and_abandoned_probe_allows_another():
    probe = start_probe(target_after_failures(limits.BREAKER_FAILURES), until_ms=99_000)
    assert after_success(probe, 30_000) == Target("ep_1", since_ms=30_000)
    assert abandon_probe(probe).blocked_until_ms == 0
    assert abandon_probe(target_after_failures(limits.BREAKER_FAILURES)) == target_after_failures(
        limits.BREAKER_FAILURES
    )


def test_failing_target_is_disabled_only_after_its_give_up_time():
    """The mail relay has no give-up time."""
    opened = target_after_failures(limits.BREAKER_FAILURES)
    later_ms = 1_000 + round(limits.ENDPOINT_GIVE_UP_S * 1000)
    probe = start_probe(opened, until_ms=later_ms + PROBE_TIMEOUT_MS)
    assert after_failure(probe, later_ms, "refused", limits.ENDPOINT_GIVE_UP_S).state is TargetState.DISABLED
    assert after_failure(probe, later_ms - 1, "refused", limits.ENDPOINT_GIVE_UP_S).state is TargetState.OPEN
    assert after_failure(probe, later_ms, "refused").state is TargetState.OPEN


def test_mail_relay_is_probed_at_least_once_a_minute():
    """All mail depends on the relay, and one probe a minute is cheap."""
    relay = target_after_failures(limits.BREAKER_FAILURES)
    now_ms = 1_000
    for _ in range(20):
        now_ms = relay.blocked_until_ms
        relay = after_failure(
            start_probe(relay, until_ms=now_ms + PROBE_TIMEOUT_MS),
            now_ms,
            "refused",
            pause_max_s=limits.RELAY_PAUSE_MAX_S,
        )
        assert relay.blocked_until_ms - now_ms <= 60_000
    assert relay.state is TargetState.OPEN


def test_disabled_target_stays_disabled_until_explicitly_enabled():
    target = disable_target(replace(Target("ep_1"), version=7), now_ms=1_000, reason="410")  # HTTP Gone
    assert (
        after_success(target, 2_000)
        == after_failure(target, 2_000, "x")
        == throttle_target(target, 9_000)
        == target
    )
    assert enable_target(target, 3_000) == Target("ep_1", since_ms=3_000, version=7)


def test_throttling_blocks_until_the_latest_requested_time_without_counting_as_failure():
    target = throttle_target(throttle_target(Target("relay"), until_ms=5_000), until_ms=4_000)
    assert (target.state, target.failures, target.blocked_until_ms) == (TargetState.CLOSED, 0, 5_000)


@given(
    rate=st.floats(0.1, 1_000),
    burst=st.integers(1, 50),
    asks=st.lists(st.tuples(st.integers(0, 5_000), st.integers(0, 40)), max_size=40),
)
def test_a_rate_is_never_exceeded(rate: float, burst: int, asks: list[tuple[int, int]]):
    """Any interval allows at most the burst plus rate times duration, plus one for rounding."""
    # `paced_ms` is the rate limiter's state. Each item of `asks` is (wait in ms, messages to send).
    now_ms = 1_000_000
    paced_ms = 0.0
    sent: list[tuple[int, int]] = []
    for wait_ms, requested in asks:
        now_ms += wait_ms
        count = min(requested, send_allowance(paced_ms, now_ms, rate, burst))
        paced_ms = advance_pacing(paced_ms, now_ms, rate, count)
        sent.append((now_ms, count))
    for first, (began_ms, _) in enumerate(sent):
        total = 0
        for at_ms, count in sent[first:]:
            total += count
            assert total <= burst + (at_ms - began_ms) * rate / 1000 + 1
