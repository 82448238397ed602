"""Tracks whether this process can append commands to the log, for the readiness probe.

It uses the results of appends, and a periodic check of the log that also runs without traffic. Single
failures are normal, as when a leader is replaced, so only a lasting failure makes the process unready. One
failing partition among several does not, because that would take all processes out of the load balancer.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final

from veltrix.ports.system import Clock

APPENDS_FAIL_S: Final = 10.0
"""How long appends must fail before the process is unready. Kafka replaces a leader in less time."""
APPENDS_RETRY_S: Final = 15.0
"""How long a failed append counts as recent."""


@dataclass(slots=True)
class AppendHealth:
    clock: Clock
    partitions: int = 1
    error: str = ""
    """Why the latest append or check failed."""
    _appends_failing_since_s: float | None = None
    _last_failure_s: float = 0.0
    _last_success_s: float = float("-inf")
    _check_failing_since_s: float | None = None
    """When the periodic check began to fail, or None while it passes."""
    _is_unready: bool = False
    """Whether failed appends have made the process unready."""
    _recovery_unconfirmed: bool = False
    """Whether the process became ready again without a successful append so far."""
    _failed_at_s: dict[int, float] = field(default_factory=dict)
    """The latest failure of each partition that has not succeeded since."""

    @property
    def can_append(self) -> bool:
        """Whether appends work. It turns False after they have failed for `APPENDS_FAIL_S`."""
        if self._is_unready:
            return False
        now_s = self.clock.monotonic_s()
        since_s = self._check_failing_since_s
        return (
            since_s is None
            or now_s - since_s < APPENDS_FAIL_S
            or now_s - self._last_success_s < APPENDS_FAIL_S
        )

    def record_success(self, partition: int) -> bool:
        """Record an acknowledged append. Returns whether the partition was failing before."""
        self._last_success_s = self.clock.monotonic_s()
        self._appends_failing_since_s, self._is_unready, self._recovery_unconfirmed = None, False, False
        return self._failed_at_s.pop(partition, None) is not None

    def record_failure(self, partition: int, error: str) -> bool:
        """Record a failed append. Returns whether it is the partition's first failure since its last
        success."""
        now_s = self.clock.monotonic_s()
        if self._appends_failing_since_s is None or now_s - self._last_failure_s > APPENDS_RETRY_S:
            self._appends_failing_since_s = now_s
        self._last_failure_s, self.error = now_s, error
        is_first = partition not in self._failed_at_s
        self._failed_at_s[partition] = now_s
        # One partition may fail alone. Its events get 503, and all others must stay reachable.
        failing_partitions = sum(now_s - at_s <= APPENDS_RETRY_S for at_s in self._failed_at_s.values())
        if failing_partitions >= min(2, self.partitions) and (
            self._recovery_unconfirmed or now_s - self._appends_failing_since_s >= APPENDS_FAIL_S
        ):
            self._is_unready = True
        return is_first

    def record_check(self, error: str) -> None:
        """Record the latest check of the log; `error` is empty if the log is usable.

        An unready process gets no requests, so no append can prove recovery. It becomes ready again once the
        check passes and no append has failed for a while; if appends then still fail, it is unready
        immediately.
        """
        now_s = self.clock.monotonic_s()
        if error:
            self.error = error
            if self._check_failing_since_s is None:
                self._check_failing_since_s = now_s
            return
        self._check_failing_since_s = None
        if self._is_unready and now_s - self._last_failure_s >= APPENDS_RETRY_S:
            self._is_unready, self._recovery_unconfirmed = False, True
