"""Circuit breakers and rate limits for the delivery of notices (mails and webhooks).

A destination (`Target`) is a webhook endpoint or the mail server. These pure functions return its next state
after a delivery attempt; the current time is an argument.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import StrEnum

from veltrix.domain import limits
from veltrix.domain.backoff import backoff_delay_s


class TargetState(StrEnum):
    """The state of a circuit breaker.

    A `closed` breaker lets deliveries pass. Several failures make it `open`, which pauses them. It is then
    `half_open` for one trial delivery (a probe), which closes it or opens it again for longer.

    `disabled` means that the endpoint answered that it is gone (410), or failed for days. Only an operator
    can enable the endpoint again.
    """

    CLOSED = "closed"
    OPEN = "open"
    HALF_OPEN = "half_open"
    DISABLED = "disabled"


@dataclass(frozen=True, slots=True)
class Target:
    """The circuit breaker state of a destination."""

    name: str
    state: TargetState = TargetState.CLOSED
    since_ms: int = 0
    """When the breaker last left or returned to the closed state, or was disabled."""
    why: str = ""
    """The reason why the breaker opened or the destination was disabled."""
    failures: int = 0
    """The number of consecutive failures."""
    opened: int = 0
    """How many times in a row the breaker has opened."""
    blocked_until_ms: int = 0
    """Nothing is sent before this time. An open breaker then allows one probe."""
    version: int = 0
    """A counter for optimistic locking, which rises with every change."""


def after_success(target: Target, now_ms: int) -> Target:
    """Close the breaker after a successful delivery. A disabled destination stays disabled."""
    if target.state is TargetState.DISABLED:
        return target
    if target.state is TargetState.CLOSED:
        return replace(target, failures=0) if target.failures else target
    return replace(
        target,
        state=TargetState.CLOSED,
        since_ms=now_ms,
        why="",
        failures=0,
        opened=0,
        blocked_until_ms=0,
    )


def after_failure(
    target: Target,
    now_ms: int,
    reason: str,
    give_up_s: float | None = None,
    pause_max_s: float = limits.BREAKER_PAUSE_MAX_S,
) -> Target:
    """Count a failure. Repeated failures open the breaker, for at most `pause_max_s` until the next probe.

    With `give_up_s`, a destination that has failed continuously for that long is disabled.
    """
    if target.state is TargetState.DISABLED:
        return target
    failures = target.failures + 1
    if target.state is TargetState.CLOSED and failures < limits.BREAKER_FAILURES:
        return replace(target, failures=failures)
    if target.state is TargetState.OPEN and now_ms < target.blocked_until_ms:
        return replace(target, failures=failures)  # an attempt that began before the breaker opened
    if give_up_s is not None and target.opened and now_ms - target.since_ms >= give_up_s * 1000:
        return disable_target(target, now_ms, f"it has failed for too long; the last time: {reason}")
    # The pause doubles each time the breaker opens.
    pause_s = backoff_delay_s(limits.BREAKER_PAUSE_S, pause_max_s, target.opened)
    return replace(
        target,
        state=TargetState.OPEN,
        since_ms=now_ms if target.state is TargetState.CLOSED else target.since_ms,
        why=reason[: limits.DETAIL_MAX_CHARS],
        failures=failures,
        opened=target.opened + 1,
        blocked_until_ms=now_ms + round(pause_s * 1000),
    )


def start_probe(target: Target, until_ms: int) -> Target:
    """Start a probe with one notice. All others wait until it has a result or its lease ends."""
    return replace(target, state=TargetState.HALF_OPEN, blocked_until_ms=until_ms)


def abandon_probe(target: Target) -> Target:
    """Allow another probe, after one ended without a response from the destination."""
    return replace(target, blocked_until_ms=0) if target.state is TargetState.HALF_OPEN else target


def throttle_target(target: Target, until_ms: int) -> Target:
    """Pause deliveries until `until_ms` at the destination's request, without counting a failure."""
    if target.state is TargetState.DISABLED or until_ms <= target.blocked_until_ms:
        return target
    return replace(target, blocked_until_ms=until_ms)


def disable_target(target: Target, now_ms: int, reason: str) -> Target:
    """Disable a destination that is gone or has failed for too long."""
    if target.state is TargetState.DISABLED:
        return target
    return replace(
        target, state=TargetState.DISABLED, since_ms=now_ms, why=reason[: limits.DETAIL_MAX_CHARS], failures=0
    )


def disabled_detail(reason: str) -> str:
    """The detail of notices that end because their destination is disabled."""
    return f"the endpoint is disabled: {reason}"


def enable_target(target: Target, now_ms: int) -> Target:
    """Reset a destination that an operator has enabled again."""
    return Target(target.name, since_ms=now_ms, version=target.version)


def send_allowance(paced_ms: float, now_ms: int, rate_per_s: float, burst: int) -> int:
    """Return how many notices the rate limit allows now, by the generic cell rate algorithm.

    `paced_ms` is the time at which the notices sent so far would have finished at exactly `rate_per_s`. It
    may run ahead of the clock by `burst` notices. The PostgreSQL function `notification.claim_from` computes
    the same.
    """
    interval_ms = 1000 / rate_per_s
    # Adding 1e-6 keeps a floating-point error from rounding a whole number down.
    return max(0, int((now_ms + burst * interval_ms - max(paced_ms, now_ms)) / interval_ms + 1e-6))


def advance_pacing(paced_ms: float, now_ms: int, rate_per_s: float, sent: int) -> float:
    """Return the new `paced_ms` (see `send_allowance`) after `sent` notices were sent."""
    return max(paced_ms, now_ms) + sent * 1000 / rate_per_s
