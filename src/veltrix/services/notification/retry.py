"""The retry policy for notices (mails and webhooks).

A worker claims a due notice for a limited time (a lease), and tries to deliver it. The attempt updates the
notice, and the circuit breaker of its target: the mail relay or webhook endpoint. A notice that was given up
is "dead".

Adapters only say what happened, as an `Attempt`: `adapters/smtp/answers.py` reads SMTP replies,
`adapters/webhook/responses.py` HTTP statuses. Whether to try again is decided here:

| attempt | notice | target (`domain/circuit_breakers.py`) |
|---|---|---|
| accepted | accepted | works |
| refused | refused | works |
| refused, `gone` (HTTP 410) | dead | disabled |
| not sent | tried again on the channel's schedule, dead after the last attempt | failed |
| unknown | the same, or held for an operator if `on_unknown` is `hold` | failed |
| `is_server_unavailable` | tried again, without spending an attempt | failed |
| no result within the lease | claimed again or held, by `Notices.claim` | unchanged |

A failure that the message caused (`Attempt.own_fault`) does not count against the target. A server's
`Retry-After` delays the next attempt. If the server says that it is busy, all its notices are delayed.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from veltrix.domain import limits
from veltrix.domain.circuit_breakers import (
    Target,
    abandon_probe,
    after_failure,
    after_success,
    disable_target,
    disabled_detail,
    throttle_target,
)
from veltrix.observability.logging import get_logger
from veltrix.observability.tracing import trace_id_of
from veltrix.ports.notification.channel import Attempt, SendOutcome
from veltrix.ports.notification.notices import HELD_UNKNOWN, ClaimedNotice, Notice, NoticeStatus, Result
from veltrix.ports.system import Entropy

_log = get_logger("notification")

MAIL_RETRY_JITTER: Final = 0.2
_FINAL_STATUSES = {SendOutcome.ACCEPTED: NoticeStatus.ACCEPTED, SendOutcome.REFUSED: NoticeStatus.REFUSED}
_BUSY_CODES: Final = frozenset({421, 429, 503})
"""The statuses with which a server asks to slow down: SMTP 421, and HTTP 429 and 503."""

TargetChange = Callable[[Target], Target]


@dataclass(frozen=True, slots=True)
class Schedule:
    """The delay before each attempt, in s; there are as many attempts as delays.

    A longer `Retry-After` is followed up to `retry_after_max_s`.
    """

    delays_s: tuple[float, ...]
    retry_after_max_s: float

    @property
    def attempts_max(self) -> int:
        return len(self.delays_s)


MAIL_SCHEDULE: Final = Schedule(limits.MAIL_RETRY_S, limits.MAIL_RETRY_AFTER_MAX_S)
WEBHOOK_SCHEDULE: Final = Schedule(limits.WEBHOOK_RETRY_S, limits.WEBHOOK_RETRY_AFTER_MAX_S)


def result_of(
    claimed: ClaimedNotice,
    attempt: Attempt,
    now_ms: int,
    entropy: Entropy,
    schedule: Schedule = MAIL_SCHEDULE,
    *,
    hold: bool = False,
    started_ms: int | None = None,
) -> Result:
    """Return the notice's new state after a delivery attempt.

    If the outcome is unknown, the notice waits for an operator when `hold` is set. Otherwise it is retried,
    because a duplicate is better than a lost message. An unreachable relay does not count as an attempt, so
    that an outage does not exhaust the retries.
    """
    if attempt.is_server_unavailable:
        # Such tries are not counted as attempts, so count the claims instead. `fence` rises with each claim
        # and each result: it is 1 at the first claim and 3 at the second. From the second claim on, use the
        # schedule's next delay, because a relay may accept other mails but never this one.
        backoff_step = min((claimed.fence + 1) // 2, 2)
        wait_ms = delay_ms(backoff_step, entropy, attempt.retry_after_s, schedule)
        return requeue_result(claimed, attempt.detail, now_ms, wait_ms)
    status, detail, next_ms = _next_state(claimed, attempt, now_ms, entropy, schedule, hold)
    expires_ms = claimed.notice.expires_ms
    if next_ms is not None and expires_ms is not None:
        next_ms = min(next_ms, max(now_ms, expires_ms))  # the next claim then marks it as expired
    return Result(
        claimed.notice.id,
        claimed.fence,
        status,
        detail,
        now_ms,
        next_ms,
        attempt.sent.value,
        now_ms if started_ms is None else started_ms,
        attempt.code,
        attempt.excerpt,
    )


def _next_state(
    claimed: ClaimedNotice, attempt: Attempt, now_ms: int, entropy: Entropy, schedule: Schedule, hold: bool
) -> tuple[NoticeStatus, str, int | None]:
    """Return the notice's new status, its detail text, and the time of the next attempt."""
    if attempt.gone:  # marked dead like the endpoint's other notices, so one replay resends them all
        return NoticeStatus.DEAD, disabled_detail(attempt.detail), None
    final = _FINAL_STATUSES.get(attempt.sent)
    if final is not None:
        return final, attempt.detail, None
    if attempt.sent is SendOutcome.UNKNOWN and hold:
        return NoticeStatus.UNKNOWN, f"{HELD_UNKNOWN}: {attempt.detail}".removesuffix(": "), None
    if claimed.attempt >= schedule.attempts_max:
        last = f"{attempt.sent} {attempt.detail}".strip()
        return NoticeStatus.DEAD, f"gave up after {claimed.attempt} attempts; the last: {last}", None
    status = NoticeStatus.UNKNOWN if attempt.sent is SendOutcome.UNKNOWN else NoticeStatus.PENDING
    wait_ms = delay_ms(claimed.attempt, entropy, attempt.retry_after_s, schedule)
    return status, attempt.detail, now_ms + wait_ms


def target_change(notice: Notice, attempt: Attempt, now_ms: int) -> TargetChange:
    """Return a function that applies the attempt's outcome to the target's circuit breaker.

    The breaker pauses a failing server, and then lets one trial delivery (a probe) through. A webhook
    endpoint that keeps failing is eventually disabled; the mail relay never is.
    """
    if attempt.gone:
        return lambda target: disable_target(target, now_ms, attempt.detail)
    if attempt.sent in (SendOutcome.ACCEPTED, SendOutcome.REFUSED):
        return lambda target: after_success(target, now_ms)
    if attempt.own_fault and attempt.code is None:
        # The attempt says nothing about the target, so the breaker may allow another trial delivery.
        return abandon_probe
    if attempt.own_fault:  # the relay works and refused only this message
        return lambda target: after_success(target, now_ms)
    if attempt.retry_after_s is not None and attempt.code in _BUSY_CODES:
        until_ms = now_ms + round(min(attempt.retry_after_s, limits.THROTTLED_MAX_S) * 1000)
        return lambda target: throttle_target(abandon_probe(target), until_ms)
    if notice.to_endpoint:
        give_up_s, pause_max_s = limits.ENDPOINT_GIVE_UP_S, limits.BREAKER_PAUSE_MAX_S
        return lambda target: after_failure(target, now_ms, attempt.detail, give_up_s, pause_max_s)
    return lambda target: after_failure(target, now_ms, attempt.detail, None, limits.RELAY_PAUSE_MAX_S)


def has_too_many_expired_leases(claimed: ClaimedNotice, schedule: Schedule) -> bool:
    """Whether to give up on a notice because its leases keep running out without a result.

    A worker that crashes never reaches the attempt limit in `_next_state`, so this is the backstop.
    """
    return claimed.attempt > 2 * schedule.attempts_max


def delay_ms(
    attempt: int, entropy: Entropy, retry_after_s: float | None = None, schedule: Schedule = MAIL_SCHEDULE
) -> int:
    """How long to wait after the `attempt`-th attempt: the schedule's delay with random jitter.

    A longer `retry_after_s` is followed, up to the schedule's maximum.
    """
    planned_s = schedule.delays_s[min(attempt, schedule.attempts_max - 1)]
    random_fraction = int.from_bytes(entropy.token(2), "big") / 0xFFFF
    delay_s = planned_s * (1 + MAIL_RETRY_JITTER * (2 * random_fraction - 1))
    if retry_after_s is not None:
        delay_s = max(delay_s, min(retry_after_s, schedule.retry_after_max_s))
    return round(delay_s * 1000)


def result_without_attempt(claimed: ClaimedNotice, status: NoticeStatus, detail: str, now_ms: int) -> Result:
    """Return the result for a notice that ends without an attempt."""
    return Result(claimed.notice.id, claimed.fence, status, detail, now_ms)


def requeue_result(claimed: ClaimedNotice, detail: str, now_ms: int, wait_ms: int) -> Result:
    """Return the result that requeues a notice for `wait_ms` without using up an attempt."""
    return Result(claimed.notice.id, claimed.fence, NoticeStatus.PENDING, detail, now_ms, now_ms + wait_ms)


def log_undelivered(claimed: ClaimedNotice, result: Result) -> None:
    """Log that a notice was not delivered, and why."""
    notice = claimed.notice
    write = _log.warning if result.status is NoticeStatus.DEAD else _log.info
    write(
        "notice_not_delivered",
        notice=notice.id,
        kind=str(notice.kind),
        event=notice.event,
        registration=notice.registration,
        status=str(result.status),
        attempt=claimed.attempt,
        detail=result.detail,
        trace_id=trace_id_of(notice.trace),
    )
