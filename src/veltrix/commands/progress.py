"""How far each partition is appended and decided, as far as this process knows.

Replies and facts say so. They are best-effort messages from other processes, so `OffsetPoller` also reads the
ledger: every second while a request waits and nothing moves, and every 5 s otherwise.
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
_BEGINNING_MIN_S: Final = 0.5
_STRETCH_MARKS: Final = 3
_RUSH_MIN: Final = 500
_RUSH_MIN_S: Final = 1.0


class Progress:
    """Offsets of one partition, taken from every message that has them; they only grow."""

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
        line = self._by_event.get(event)
        if line is None:
            return 0
        while line and line[0] < self.next_offset:
            line.popleft()
        return len(line)

    def appended(self, offset: int, newcomer_to: str = "") -> None:
        """A command was appended at this offset; `newcomer_to` is the event of a new registration."""
        if offset >= self.end_offset:
            self.end_offset = offset + 1
        if newcomer_to:
            line = self._by_event.get(newcomer_to)
            if line is None:
                line = self._by_event[newcomer_to] = deque()
            line.append(offset)

    def decided(self, next_offset: int) -> bool:
        """Record that everything before `next_offset` is decided. Returns whether that is new."""
        if next_offset <= self.next_offset:
            return False
        self.next_offset = next_offset
        self.end_offset = max(self.end_offset, next_offset)
        return True

    def place(self, offset: int) -> int:
        """The most commands that may be undecided before this one. Works for `OFFSET_UNKNOWN` too."""
        return max(0, min(offset, self.end_offset) - self.next_offset)

    def estimated_wait_s(self, offset: int) -> float | None:
        """The estimated time until the command at this offset is decided. None while there is no rate, and
        when the partition hardly moves: nobody can tell then."""
        return 0.0 if offset < self.next_offset else self.wait_s(self.place(offset))

    def wait_s(self, ahead: int) -> float | None:
        """The estimated time until so many commands and one more are decided; None as above."""
        if self.rate_per_s <= 0:
            return None
        wait_s = (ahead + 1) / self.rate_per_s + self._begins_in_s
        return round(wait_s, 1) if wait_s <= limits.ESTIMATED_WAIT_MAX_S else None

    @property
    def stuck(self) -> bool:
        """Whether commands wait and none was decided for so long that something must be wrong."""
        return self.stands_s >= limits.STANDSTILL_S

    def tidy(self, now_s: float, *, crowded: bool = False) -> None:
        """Measure the decision rate, the oldest command's age and how long nothing was decided, and drop
        decided commands. Call it periodically. `crowded`: more registrations wait to be read."""
        self.oldest_s = self._lag.seen(now_s, self.next_offset, self.end_offset)
        if self._moved_s is None or self._moved_offset != self.next_offset or self.undecided <= 0:
            self._moved_s, self._moved_offset = now_s, self.next_offset
        self.stands_s = now_s - self._moved_s
        for event in [event for event in self._by_event if not self.undecided_of(event)]:
            del self._by_event[event]
        self._measure(now_s, busy=self.undecided > 0 or crowded, crowded=crowded)

    def _measure(self, now_s: float, *, busy: bool, crowded: bool) -> None:
        """The rate while somebody always waits: the pace of the last seconds.

        A rush begins slowly, as thousands are still being read. Until then, the pace of the last one is the
        best guess. If it begins more slowly than that one did, the machine is as much busier now.
        """
        settled = self._settled
        if not busy:
            if settled is not None and self._began is not None and now_s - settled[0] >= _RUSH_MIN_S:
                self._usual_beginning_s = max(settled[0] - self._began[0], _BEGINNING_MIN_S)
                self._usual_per_s = (self.next_offset - settled[1]) / (now_s - settled[0])
            self.rate_per_s = self._usual_per_s or self.rate_per_s
            self._marks.clear()
            self._began = self._settled = None
            self._begins_in_s = 0.0
            return
        if self._began is None:
            self._began = now_s, self.next_offset
        if settled is None and self.next_offset - self._began[1] >= _RUSH_MIN:
            settled = self._settled = now_s, self.next_offset
            if self._usual_per_s:
                self._marks.clear()
        beginning_s = (now_s if settled is None else settled[0]) - self._began[0]
        self._begins_in_s = 0.0
        if not self._usual_per_s:
            self._measure_first(now_s, crowded=crowded)
            return
        slower = self._usual_beginning_s / max(beginning_s, _BEGINNING_MIN_S)
        if settled is None:
            self._begins_in_s = max(0.0, self._usual_beginning_s - beginning_s)
            self.rate_per_s = self._usual_per_s * min(1.0, slower)
            return
        span_s, done = self._lately(now_s, now_s - _RATE_SPAN_S)
        guessed_s = max(0.0, _GUESSED_S - now_s + settled[0])
        if span_s + guessed_s > 0:
            self.rate_per_s = (done + guessed_s * slower * self._usual_per_s) / (span_s + guessed_s)

    def _measure_first(self, now_s: float, *, crowded: bool) -> None:
        """The rate of the first rush. Before it has begun, it becomes faster than on average so far, but not
        for long as fast as at its best. Nobody knows how much faster while thousands are being read."""
        marks, settled, oldest_s = self._marks, self._settled, now_s - _RATE_SPAN_S
        if len(marks) == 1 and marks[0][1] == self.next_offset:
            marks.clear()  # it has not begun yet
        has_begun = settled is not None and now_s - settled[0] >= _RATE_SPAN_MIN_S
        if settled is not None and has_begun:
            oldest_s = max(oldest_s, settled[0])
        span_s, done = self._lately(now_s, oldest_s)
        if has_begun and span_s > 0:
            self.rate_per_s = done / span_s
        elif crowded:
            self.rate_per_s = 0.0
        elif span_s >= _RATE_SPAN_MIN_S:
            stretches = zip(marks, islice(marks, min(_STRETCH_MARKS, len(marks) - 1), None), strict=False)
            fastest = max((late[1] - soon[1]) / (late[0] - soon[0]) for soon, late in stretches)
            self.rate_per_s = (fastest + done / span_s) / 2

    def _lately(self, now_s: float, oldest_s: float) -> tuple[float, int]:
        """The time since the first mark that is not older, and how many were decided in it."""
        marks = self._marks
        marks.append((now_s, self.next_offset))
        while marks[0][0] < oldest_s:
            marks.popleft()
        return now_s - marks[0][0], self.next_offset - marks[0][1]


_log = get_logger("registration")

_STEP_S: Final = 1.0
_SELDOM_S: Final = 5.0
_BACKOFF_MAX_S: Final = 5.0
_PER_STEP_MAX: Final = 64


class _Watched:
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
        progress: list[Progress],
        waiting: Callable[[], bool],
        on_head: Callable[[Head], None],
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._progress = progress
        self._waiting = waiting
        self._on_head = on_head
        self._watched: list[_Watched] = []

    async def run(self) -> None:
        """Poll until cancelled, with backoff while the ledger is unavailable."""
        now_s = self._clock.monotonic_s()
        self._watched = [_Watched(now_s) for _ in self._progress]
        trouble, pause_s = _log.trouble("heads_not_read", 2 * _STEP_S, _BACKOFF_MAX_S), _STEP_S
        while True:
            await asyncio.sleep(pause_s)
            try:
                for partition in self._due(self._clock.monotonic_s()):
                    await self._ask(partition)
                trouble.over()
                pause_s = _STEP_S
            except PortError as error:
                pause_s = trouble.again(error)

    def _due(self, now_s: float) -> list[int]:
        """The partitions to poll now, those polled longest ago first; at most 64."""
        due: list[tuple[float, int]] = []
        waiting = self._waiting()
        for partition, (watched, progress) in enumerate(zip(self._watched, self._progress, strict=True)):
            stands = progress.next_offset == watched.next_offset
            watched.next_offset = progress.next_offset
            if (stands and (progress.undecided > 0 or waiting)) or now_s - watched.asked_s >= _SELDOM_S:
                due.append((watched.asked_s, partition))
        return [partition for _, partition in sorted(due)[:_PER_STEP_MAX]]

    async def _ask(self, partition: int) -> None:
        self._watched[partition].asked_s = self._clock.monotonic_s()
        head = await self._queries.head(partition)
        if head is not None:
            self._on_head(head)
