"""Judges whether commands can be appended to the log.

Two things tell: the appends themselves, and a check of the log that also runs while nobody sends anything.
One failure is normal, as when a leader is replaced. Only a failure that lasts makes the process unready:
otherwise a load balancer would remove and add it again and again. And only one of the whole log does, because
all processes notice it at once.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from veltrix.domain import limits
from veltrix.ports.system import Clock


@dataclass(slots=True)
class AppendHealth:
    """Whether this process can append, as of now."""

    clock: Clock
    partitions: int = 1
    error: str = ""
    """Why the latest append or check failed."""
    _failing_s: float | None = None
    _failed_s: float = 0.0
    _succeeded_s: float = float("-inf")
    _unusable_s: float | None = None
    _stopped: bool = False
    _doubtful: bool = False
    _failed_at_s: dict[int, float] = field(default_factory=dict)
    """The latest failure of each partition that has not succeeded since."""

    @property
    def accepts(self) -> bool:
        """False once nothing could be appended for `limits.APPENDS_FAIL_S`."""
        if self._stopped:
            return False
        now_s = self.clock.monotonic_s()
        since_s = self._unusable_s
        return (
            since_s is None
            or now_s - since_s < limits.APPENDS_FAIL_S
            or now_s - self._succeeded_s < limits.APPENDS_FAIL_S
        )

    def succeeded(self, partition: int) -> bool:
        """An append was acknowledged. Returns whether the partition's appends failed before."""
        self._succeeded_s = self.clock.monotonic_s()
        self._failing_s, self._stopped, self._doubtful = None, False, False
        return self._failed_at_s.pop(partition, None) is not None

    def failed(self, partition: int, error: str) -> bool:
        """An append failed. Returns whether it is the partition's first failure since its last success."""
        now_s = self.clock.monotonic_s()
        if self._failing_s is None or now_s - self._failed_s > limits.APPENDS_RETRY_S:
            self._failing_s = now_s
        self._failed_s, self.error = now_s, error
        first = partition not in self._failed_at_s
        self._failed_at_s[partition] = now_s
        # One partition may fail alone. Its events get 503, and all others must stay reachable.
        together = sum(now_s - at_s <= limits.APPENDS_RETRY_S for at_s in self._failed_at_s.values())
        if together >= min(2, self.partitions) and (
            self._doubtful or now_s - self._failing_s >= limits.APPENDS_FAIL_S
        ):
            self._stopped = True
        return first

    def checked(self, error: str) -> None:
        """The latest check of the log: why it cannot be used, or an empty text.

        Requests do not reach an unready process. So it becomes ready again once the log has looked usable for
        a while; if the next append fails all the same, it is unready at once.
        """
        now_s = self.clock.monotonic_s()
        if error:
            self.error = error
            self._unusable_s = now_s if self._unusable_s is None else self._unusable_s
            return
        self._unusable_s = None
        if self._stopped and now_s - self._failed_s >= limits.APPENDS_RETRY_S:
            self._stopped, self._doubtful = False, True
