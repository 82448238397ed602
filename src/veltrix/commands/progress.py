"""Tracks how far each partition of the log is appended and decided, and estimates queue positions and waiting
times.

Replies and facts carry the offsets. They are best-effort messages from other processes, so `OffsetPoller`
also reads the ledger: every second while a request waits and nothing moves, and every 5 s otherwise.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from itertools import islice
from typing import Final

from veltrix.domain import limits
from veltrix.observability.lag import Lag
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.ledger import Head
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

_RATE_SPAN_MIN_S: Final = 1.0
_RATE_SPAN_S: Final = 4.0
_GUESSED_S: Final = 2.0
_RAMP_UP_MIN_S: Final = 0.5
_STRETCH_MARKS: Final = 3
_RUSH_MIN: Final = 500
_RUSH_MIN_S: Final = 1.0


class PartitionProgress:
    """The offsets of one partition; they only grow.

    `next_offset` is the first undecided command and `end_offset` the end of the log. `appending` counts this
    process's appends in flight. `oldest_s` is the age of the oldest undecided command, and `stands_s` how
    long commands have waited without any decision.
    """

    __slots__ = (
        "_began",
        "_begins_in_s",
        "_by_event",
        "_lag",
        "_marks",
        "_moved_offset",
        "_moved_s",
        "_settled",
        "_usual_beginning_s",
        "_usual_per_s",
        "appending",
        "end_offset",
        "next_offset",
        "oldest_s",
        "partition",
        "rate_per_s",
        "stands_s",
    )

    def __init__(self, partition: int) -> None:
        self.partition = partition
        self.next_offset = 0
        self.end_offset = 0
        self.appending = 0
        self.rate_per_s = 0.0
        self.oldest_s = 0.0
        self.stands_s = 0.0
        self._moved_s: float | None = None
        self._moved_offset = 0
        self._lag = Lag()
        self._usual_per_s = 0.0
        self._began: tuple[float, int] | None = None
        self._settled: tuple[float, int] | None = None
        self._usual_beginning_s = self._begins_in_s = 0.0
        self._marks: deque[tuple[float, int]] = deque()
        self._by_event: dict[str, deque[int]] = {}

    @property
    def undecided(self) -> int:
        """Undecided commands, with those that this process is appending."""
        return self.end_offset - self.next_offset + self.appending

    def undecided_of(self, event: str) -> int:
        """Undecided new registrations of one event that this process appended."""
        offsets = self._by_event.get(event)
        if offsets is None:
            return 0
        while offsets and offsets[0] < self.next_offset:
            offsets.popleft()
        return len(offsets)

    def appended(self, offset: int, newcomer_to: str = "") -> None:
        """A command was appended at this offset; `newcomer_to` is the event of a new registration."""
        if offset >= self.end_offset:
            self.end_offset = offset + 1
        if newcomer_to:
            offsets = self._by_event.get(newcomer_to)
            if offsets is None:
                offsets = self._by_event[newcomer_to] = deque()
            offsets.append(offset)

    def decided(self, next_offset: int) -> bool:
        """Record that everything before `next_offset` is decided. Returns whether that is new."""
        if next_offset <= self.next_offset:
            return False
        self.next_offset = next_offset
        self.end_offset = max(self.end_offset, next_offset)
        return True

    def queue_position(self, offset: int) -> int:
        """An upper bound of the undecided commands before this offset. Works for `OFFSET_UNKNOWN` too."""
        return max(0, min(offset, self.end_offset) - self.next_offset)

    def estimated_wait_s(self, offset: int) -> float | None:
        """The estimated time until the command at this offset is decided. None while no rate is known, and
        when the partition is too slow for a useful estimate."""
        return 0.0 if offset < self.next_offset else self.wait_s(self.queue_position(offset))

    def wait_s(self, ahead: int) -> float | None:
        """The estimated time until `ahead` commands and one more are decided; None as for
        `estimated_wait_s`."""
        if self.rate_per_s <= 0:
            return None
        wait_s = (ahead + 1) / self.rate_per_s + self._begins_in_s
        return round(wait_s, 1) if wait_s <= limits.ESTIMATED_WAIT_MAX_S else None

    @property
    def stuck(self) -> bool:
        """Whether commands wait and none was decided for so long that something must be wrong."""
        return self.stands_s >= limits.STANDSTILL_S

    def update_statistics(self, now_s: float, *, crowded: bool = False) -> None:
        """Update the decision rate, the oldest command's age and the stall time, and drop decided commands.
        Call it periodically. `crowded`: more registrations are waiting in the intake."""
        self.oldest_s = self._lag.seen(now_s, self.next_offset, self.end_offset)
        if self._moved_s is None or self._moved_offset != self.next_offset or self.undecided <= 0:
            self._moved_s, self._moved_offset = now_s, self.next_offset
        self.stands_s = now_s - self._moved_s
        for event in [event for event in self._by_event if not self.undecided_of(event)]:
            del self._by_event[event]
        self._update_rate(now_s, busy=self.undecided > 0 or crowded, crowded=crowded)

    def _update_rate(self, now_s: float, *, busy: bool, crowded: bool) -> None:
        """Update the decision rate: under sustained load, the throughput of the last few seconds.

        A rush ramps up slowly while thousands of requests are still being parsed. Until then the previous
        rush's rate is the best estimate, scaled down if this one takes longer to ramp up.
        """
        steady_since = self._settled
        if not busy:
            if (
                steady_since is not None
                and self._began is not None
                and now_s - steady_since[0] >= _RUSH_MIN_S
            ):
                self._usual_beginning_s = max(steady_since[0] - self._began[0], _RAMP_UP_MIN_S)
                self._usual_per_s = (self.next_offset - steady_since[1]) / (now_s - steady_since[0])
            self.rate_per_s = self._usual_per_s or self.rate_per_s
            self._marks.clear()
            self._began = self._settled = None
            self._begins_in_s = 0.0
            return
        if self._began is None:
            self._began = now_s, self.next_offset
        if steady_since is None and self.next_offset - self._began[1] >= _RUSH_MIN:
            steady_since = self._settled = now_s, self.next_offset
            if self._usual_per_s:
                self._marks.clear()
        ramp_up_s = (now_s if steady_since is None else steady_since[0]) - self._began[0]
        self._begins_in_s = 0.0
        if not self._usual_per_s:
            self._update_first_rush_rate(now_s, crowded=crowded)
            return
        slowdown = self._usual_beginning_s / max(ramp_up_s, _RAMP_UP_MIN_S)
        if steady_since is None:
            self._begins_in_s = max(0.0, self._usual_beginning_s - ramp_up_s)
            self.rate_per_s = self._usual_per_s * min(1.0, slowdown)
            return
        span_s, decided = self._sample_window(now_s, now_s - _RATE_SPAN_S)
        guessed_s = max(0.0, _GUESSED_S - now_s + steady_since[0])
        if span_s + guessed_s > 0:
            self.rate_per_s = (decided + guessed_s * slowdown * self._usual_per_s) / (span_s + guessed_s)

    def _update_first_rush_rate(self, now_s: float, *, crowded: bool) -> None:
        """Update the rate during the first rush. During its ramp-up, use the mean of the average and the best
        rate so far; there is no estimate while the intake is still crowded."""
        marks, steady_since, oldest_s = self._marks, self._settled, now_s - _RATE_SPAN_S
        if len(marks) == 1 and marks[0][1] == self.next_offset:
            marks.clear()  # it has not begun yet
        is_steady = steady_since is not None and now_s - steady_since[0] >= _RATE_SPAN_MIN_S
        if steady_since is not None and is_steady:
            oldest_s = max(oldest_s, steady_since[0])
        span_s, decided = self._sample_window(now_s, oldest_s)
        if is_steady and span_s > 0:
            self.rate_per_s = decided / span_s
        elif crowded:
            self.rate_per_s = 0.0
        elif span_s >= _RATE_SPAN_MIN_S:
            stretches = zip(marks, islice(marks, min(_STRETCH_MARKS, len(marks) - 1), None), strict=False)
            fastest = max((end[1] - start[1]) / (end[0] - start[0]) for start, end in stretches)
            self.rate_per_s = (fastest + decided / span_s) / 2

    def _sample_window(self, now_s: float, oldest_s: float) -> tuple[float, int]:
        """Take a sample. Returns the time since the first sample from `oldest_s` on, and the commands decided
        in that time."""
        marks = self._marks
        marks.append((now_s, self.next_offset))
        while marks[0][0] < oldest_s:
            marks.popleft()
        return now_s - marks[0][0], self.next_offset - marks[0][1]


_log = get_logger("registration")

_STEP_S: Final = 1.0
_IDLE_POLL_S: Final = 5.0
_BACKOFF_MAX_S: Final = 5.0
_PER_STEP_MAX: Final = 64


class _PollState:
    """What the last poll of a partition saw."""

    __slots__ = ("asked_s", "next_offset")

    def __init__(self, now_s: float) -> None:
        self.next_offset = -1
        self.asked_s = now_s


class OffsetPoller:
    """Reads each partition's head and passes it to `on_head`."""

    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        progress: list[PartitionProgress],
        waiting: Callable[[], bool],
        on_head: Callable[[Head], None],
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._progress = progress
        self._waiting = waiting
        self._on_head = on_head
        self._poll_states: list[_PollState] = []

    async def run(self) -> None:
        """Poll until cancelled, with backoff while the ledger is unavailable."""
        now_s = self._clock.monotonic_s()
        self._poll_states = [_PollState(now_s) for _ in self._progress]
        trouble, pause_s = _log.trouble("heads_not_read", 2 * _STEP_S, _BACKOFF_MAX_S), _STEP_S
        while True:
            await asyncio.sleep(pause_s)
            try:
                for partition in self._due(self._clock.monotonic_s()):
                    await self._poll(partition)
                trouble.over()
                pause_s = _STEP_S
            except PortError as error:
                pause_s = trouble.again(error)

    def _due(self, now_s: float) -> list[int]:
        """The partitions to poll now, those polled longest ago first; at most 64."""
        due: list[tuple[float, int]] = []
        waiting = self._waiting()
        for partition, (poll_state, progress) in enumerate(
            zip(self._poll_states, self._progress, strict=True)
        ):
            is_stalled = progress.next_offset == poll_state.next_offset
            poll_state.next_offset = progress.next_offset
            if (
                is_stalled and (progress.undecided > 0 or waiting)
            ) or now_s - poll_state.asked_s >= _IDLE_POLL_S:
                due.append((poll_state.asked_s, partition))
        return [partition for _, partition in sorted(due)[:_PER_STEP_MAX]]

    async def _poll(self, partition: int) -> None:
        self._poll_states[partition].asked_s = self._clock.monotonic_s()
        head = await self._queries.head(partition)
        if head is not None:
            self._on_head(head)
