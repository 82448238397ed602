"""Estimates the queue position and waiting time that buyers see during a busy sale.

Write requests (commands) queue in a partitioned log until the processing service decides them, that is,
accepts or refuses them. If a buyer's command has offset 5,000, processing is at 3,000, and 1,000 commands are
decided per second, the buyer waits about 2 s.

The hard part is the rate. A rush, a period with a backlog, begins with a slow ramp-up while thousands of
requests are still being parsed, and only then becomes steady. The rate measured during the ramp-up would
overstate the wait, so the previous rush's steady rate is used at first.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from itertools import islice
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.observability.lag import Lag
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.ledger import PartitionHead
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

_RATE_SPAN_MIN_S: Final = 1.0
_RATE_SPAN_S: Final = 4.0
"""The length of the sliding window over which the decision rate is measured."""
_BLEND_S: Final = 2.0
"""For this long after the ramp-up, the measured rate is blended with that of the previous rush."""
_RAMP_UP_MIN_S: Final = 0.5
_PEAK_SAMPLES: Final = 3
"""The best rate is measured over this many consecutive samples."""
_RAMP_UP_DECISIONS: Final = 500
"""After this many decisions, the ramp-up is over and the rate counts as steady."""
_STEADY_MIN_S: Final = 1.0
"""A rush must be steady for this long before its rate is used to estimate the next rush."""
ESTIMATED_WAIT_MAX_S: Final = 3_600.0


class _Sample(NamedTuple):
    """A partition's next undecided offset at a moment."""

    at_s: float
    offset: int


class PartitionProgress:
    """The offsets and the decision rate of one partition. Offsets never decrease."""

    __slots__ = (
        "_by_event",
        "_lag",
        "_last_advance_offset",
        "_last_advance_s",
        "_last_ramp_up_s",
        "_last_rush_rate",
        "_ramp_up_left_s",
        "_rush_start",
        "_samples",
        "_steady_since",
        "appending",
        "end_offset",
        "next_offset",
        "oldest_s",
        "partition",
        "rate_per_s",
        "rules_version",
        "stalled_s",
    )

    def __init__(self, partition: int) -> None:
        self.partition = partition
        self.next_offset = 0  # of the first undecided command
        self.end_offset = 0  # the end of the log
        self.appending = 0  # this process's appends in flight
        self.rules_version = 0  # the newest version of the business rules known to be in use
        self.rate_per_s = 0.0
        self.oldest_s = 0.0  # the age of the oldest undecided command
        self.stalled_s = 0.0  # how long commands have waited without any decision
        # The time and offset at which the partition last advanced or was idle.
        self._last_advance_s: float | None = None
        self._last_advance_offset = 0
        self._lag = Lag()  # derives `oldest_s` from the history of the offsets
        self._last_rush_rate = 0.0  # steady decisions per second in the previous rush; 0 if there was none
        # When the current rush began, and when its ramp-up ended.
        self._rush_start: _Sample | None = None
        self._steady_since: _Sample | None = None
        # How long the previous ramp-up took, and how much longer the current one is expected to take.
        self._last_ramp_up_s = self._ramp_up_left_s = 0.0
        self._samples: deque[_Sample] = deque()
        # The log offsets of the new registrations that this process appended, by event id.
        self._by_event: dict[str, deque[int]] = {}

    @property
    def undecided(self) -> int:
        """The number of undecided commands, including appends in flight."""
        return self.end_offset - self.next_offset + self.appending

    def undecided_of(self, event: str) -> int:
        """Count the event's undecided new registrations that this process appended."""
        offsets = self._by_event.get(event)
        if offsets is None:
            return 0
        while offsets and offsets[0] < self.next_offset:
            offsets.popleft()
        return len(offsets)

    def record_append(self, offset: int, registration_event: str = "") -> None:
        """Record an append at `offset`. For a new registration, `registration_event` is its event id."""
        if offset >= self.end_offset:
            self.end_offset = offset + 1
        if registration_event:
            offsets = self._by_event.get(registration_event)
            if offsets is None:
                offsets = self._by_event[registration_event] = deque()
            offsets.append(offset)

    def record_rules_version(self, rules_version: int) -> None:
        self.rules_version = max(self.rules_version, rules_version)

    def record_decided(self, next_offset: int) -> bool:
        """Record that all commands before `next_offset` are decided. Return whether that is progress."""
        if next_offset <= self.next_offset:
            return False
        self.next_offset = next_offset
        self.end_offset = max(self.end_offset, next_offset)
        return True

    def queue_position(self, offset: int) -> int:
        """Return an upper bound for the number of undecided commands before this offset."""
        return max(0, min(offset, self.end_offset) - self.next_offset)

    def estimated_wait_s(self, offset: int) -> float | None:
        """The estimated time until the command at this offset is decided. None while no rate is known, and
        when the partition is too slow for a useful estimate."""
        return 0.0 if offset < self.next_offset else self.wait_s(self.queue_position(offset))

    def wait_s(self, ahead: int) -> float | None:
        """Estimate the wait behind `ahead` commands, or return None if there is no useful estimate."""
        if self.rate_per_s <= 0:
            return None
        wait_s = (ahead + 1) / self.rate_per_s + self._ramp_up_left_s
        return round(wait_s, 1) if wait_s <= ESTIMATED_WAIT_MAX_S else None

    @property
    def stuck(self) -> bool:
        """Whether commands wait and none was decided for so long that something must be wrong."""
        return self.stalled_s >= limits.STANDSTILL_S

    def update_statistics(self, now_s: float, *, crowded: bool = False) -> None:
        """Update the decision rate, the oldest command's age and the stall time. Call it periodically.

        `crowded` means that more registrations are waiting in this process and have not reached the log.
        """
        self.oldest_s = self._lag.add_sample(now_s, self.next_offset, self.end_offset)
        if (
            self._last_advance_s is None
            or self._last_advance_offset != self.next_offset
            or self.undecided <= 0
        ):
            self._last_advance_s, self._last_advance_offset = now_s, self.next_offset
        self.stalled_s = now_s - self._last_advance_s
        for event in [event for event in self._by_event if not self.undecided_of(event)]:
            del self._by_event[event]
        self._update_rate(now_s, busy=self.undecided > 0 or crowded, crowded=crowded)

    def _update_rate(self, now_s: float, *, busy: bool, crowded: bool) -> None:
        """Update `rate_per_s` for the current phase: idle, ramping up or steady."""
        steady_since = self._steady_since
        if not busy:
            # Any rush is over. Keep its measurements for the next rush if it was steady for long enough.
            if (
                steady_since is not None
                and self._rush_start is not None
                and now_s - steady_since.at_s >= _STEADY_MIN_S
            ):
                self._last_ramp_up_s = max(steady_since.at_s - self._rush_start.at_s, _RAMP_UP_MIN_S)
                self._last_rush_rate = (self.next_offset - steady_since.offset) / (now_s - steady_since.at_s)
            self.rate_per_s = self._last_rush_rate or self.rate_per_s
            self._samples.clear()
            self._rush_start = self._steady_since = None
            self._ramp_up_left_s = 0.0
            return
        if self._rush_start is None:
            self._rush_start = _Sample(now_s, self.next_offset)
        if steady_since is None and self.next_offset - self._rush_start.offset >= _RAMP_UP_DECISIONS:
            steady_since = self._steady_since = _Sample(now_s, self.next_offset)
            if self._last_rush_rate:
                self._samples.clear()  # leave the slow ramp-up out of the measurement
        ramp_up_s = (now_s if steady_since is None else steady_since.at_s) - self._rush_start.at_s
        self._ramp_up_left_s = 0.0
        if not self._last_rush_rate:
            self._update_first_rush_rate(now_s, crowded=crowded)
            return
        # If this ramp-up takes 2 s and the previous one took 1 s, expect half the previous rate.
        relative_speed = self._last_ramp_up_s / max(ramp_up_s, _RAMP_UP_MIN_S)
        if steady_since is None:
            self._ramp_up_left_s = max(0.0, self._last_ramp_up_s - ramp_up_s)
            self.rate_per_s = self._last_rush_rate * min(1.0, relative_speed)
            return
        span_s, decided = self._sample_window(now_s, now_s - _RATE_SPAN_S)
        # The first steady samples are noisy, so pad them with `blend_s` seconds at the expected rate. The
        # padding shrinks to zero as real samples accumulate.
        blend_s = max(0.0, _BLEND_S - now_s + steady_since.at_s)
        if span_s + blend_s > 0:
            self.rate_per_s = (decided + blend_s * relative_speed * self._last_rush_rate) / (span_s + blend_s)

    def _update_first_rush_rate(self, now_s: float, *, crowded: bool) -> None:
        """Update the rate when there is no previous rush to go by."""
        samples = self._samples
        steady_since = self._steady_since
        window_start_s = now_s - _RATE_SPAN_S
        if len(samples) == 1 and samples[0].offset == self.next_offset:
            samples.clear()  # nothing was decided yet, so restart the measurement
        is_steady = steady_since is not None and now_s - steady_since.at_s >= _RATE_SPAN_MIN_S
        if steady_since is not None and is_steady:
            window_start_s = max(window_start_s, steady_since.at_s)
        span_s, decided = self._sample_window(now_s, window_start_s)
        if is_steady and span_s > 0:
            self.rate_per_s = decided / span_s
        elif crowded:
            self.rate_per_s = 0.0  # no estimate while requests are still being parsed
        elif span_s >= _RATE_SPAN_MIN_S:
            # The rate is still rising, so its average is too low. Go halfway to the best rate so far.
            # Each interval pairs a sample with the one that was taken `distance` samples later.
            distance = min(_PEAK_SAMPLES, len(samples) - 1)
            intervals = zip(samples, islice(samples, distance, None), strict=False)
            peak_rate = max((end.offset - start.offset) / (end.at_s - start.at_s) for start, end in intervals)
            self.rate_per_s = (peak_rate + decided / span_s) / 2

    def _sample_window(self, now_s: float, window_start_s: float) -> tuple[float, int]:
        """Take a sample, and return the window's length in seconds and its number of decisions."""
        samples = self._samples
        samples.append(_Sample(now_s, self.next_offset))
        while samples[0].at_s < window_start_s:
            samples.popleft()
        return now_s - samples[0].at_s, self.next_offset - samples[0].offset


_log = get_logger("registration")

_POLL_INTERVAL_S: Final = 1.0
_IDLE_POLL_S: Final = 5.0


class OffsetPoller:
    """Reads each partition's processing position (its head) from the database, and passes it to `on_head`.

    The processing service also reports its position in messages, but these can be lost. The heads are polled
    every second while a request waits and a partition does not advance, and every 5 s otherwise.
    """

    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        progress: list[PartitionProgress],
        waiting: Callable[[], bool],
        on_head: Callable[[PartitionHead], None],
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._progress = progress
        self._has_waiters = waiting
        self._on_head = on_head
        self._seen_offsets = [-1] * len(progress)

    async def run(self) -> None:
        """Poll until cancelled. There is no backoff, which would keep requests waiting after an outage."""
        polled_s = self._clock.monotonic_s()
        failure_log = _log.backoff("heads_not_read", _POLL_INTERVAL_S, _POLL_INTERVAL_S)
        while True:
            await asyncio.sleep(_POLL_INTERVAL_S)
            try:
                if self._is_any_awaited() or self._clock.monotonic_s() - polled_s >= _IDLE_POLL_S:
                    polled_s = self._clock.monotonic_s()
                    for head in await self._queries.heads():
                        if head.partition < len(self._progress):  # skip partitions added since startup
                            self._on_head(head)
                failure_log.record_success()
            except PortError as error:
                failure_log.record_failure(error)

    def _is_any_awaited(self) -> bool:
        """Whether a partition that somebody may be waiting for has not advanced since the last call."""
        seen_offsets, self._seen_offsets = self._seen_offsets, [each.next_offset for each in self._progress]
        waiting = self._has_waiters()
        return any(
            progress.next_offset == offset and (progress.undecided > 0 or waiting)
            for progress, offset in zip(self._progress, seen_offsets, strict=True)
        )
