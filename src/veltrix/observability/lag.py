"""Estimates the age of the oldest undecided command without reading it.

The end of the log is sampled regularly. The first sample that includes a command's offset gives its age,
accurate to the sampling interval. This also works while commands cannot be read or decided.
"""

from __future__ import annotations

from collections import deque
from typing import Final, NamedTuple

LAG_MARKS_MAX: Final = 1_024


class _Sample(NamedTuple):
    """An end offset of the log, and the time when it was first seen."""

    end_offset: int
    seen_s: float


class Lag:
    """Tracks how long one log partition's oldest unprocessed command has waited."""

    __slots__ = ("_end_offset", "_samples")

    def __init__(self) -> None:
        self._samples: deque[_Sample] = deque()
        self._end_offset = -1

    def add_sample(self, now_s: float, next_offset: int, end_offset: int) -> float:
        """Add a sample; returns the age of the command at `next_offset` in seconds, 0 if there is none."""
        samples = self._samples
        if end_offset > self._end_offset:
            samples.append(_Sample(end_offset, now_s))
            self._end_offset = end_offset
        while samples and samples[0].end_offset <= next_offset:
            samples.popleft()
        if len(samples) > LAG_MARKS_MAX:  # after many minutes, every other sample is enough
            kept = [
                sample for index, sample in enumerate(samples) if index % 2 == 0 or index == len(samples) - 1
            ]
            self._samples = samples = deque(kept)
        return now_s - samples[0].seen_s if samples and end_offset > next_offset else 0.0
