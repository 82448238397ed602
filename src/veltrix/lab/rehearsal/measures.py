"""Measures the stalls that an injected fault causes, from client histories and from server metrics.

A command is first accepted (appended to the log) and then decided (given its result by a processing node). A
stall is a period in which clients wait for such a step and none gets a response. Idle time does not count.
"""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Final, NamedTuple

from veltrix.lab.invariants.history import History
from veltrix.lab.load.client import ClientError, HttpClient, Target
from veltrix.ops.setup.cluster_files.topology import Node

STALL_MIN_S: Final = 0.25
SCRAPE_INTERVAL_S: Final = 0.25
_SAMPLES_MAX: Final = 10_000
_SCRAPE_TIMEOUT_S: Final = 0.5
_METRIC_LINE: Final = re.compile(
    rb'^veltrix_(next_offset\{partition="(\d+)"\}|fenced_total|terms_held) ([0-9.e+]+)$', re.MULTILINE
)

RequestTimes = tuple[float, float]
"""When a request was sent and when it was answered, in seconds of the monotonic clock."""


class Stall(NamedTuple):
    length_s: float
    ended_s: float


def decision_times(history: History) -> list[RequestTimes]:
    """Return when each command was first sent and when its decision was first read."""
    pairs = []
    for command in history.commands.values():
        received_ns = [
            # After a "202 Accepted", the client fetched the decision separately, at `settled_ns`.
            attempt.settled_ns or attempt.received_ns
            for attempt in command.attempts
            if attempt.answer is not None and attempt.received_ns is not None
        ]
        if received_ns:
            pairs.append((command.first.sent_ns / 1e9, min(time_ns or 0 for time_ns in received_ns) / 1e9))
    return pairs


def acceptance_times(history: History) -> list[RequestTimes]:
    """Return when each command was first sent, and when the server first confirmed that it is in the log.

    Only "impatient" requests show this time: with `Prefer: wait=0`, they do not wait for the decision.
    """
    pairs = []
    for command in history.commands.values():
        if not command.first.impatient:
            continue
        received_ns = [
            attempt.received_ns
            for attempt in command.attempts
            if attempt.received_ns is not None and (attempt.answer is not None or attempt.status_code == 202)
        ]
        if received_ns:
            pairs.append((command.first.sent_ns / 1e9, min(received_ns) / 1e9))
    return pairs


def longest_stall(pairs: Iterable[RequestTimes], from_s: float, until_s: float) -> Stall:
    """Return the longest stall that overlaps `from_s` to `until_s`; an empty one if below `STALL_MIN_S`.

    For example, responses arrive at 1 s and 9 s. If the second request was sent at 6 s, the stall lasts 3 s,
    because nobody waited before that. Time before `from_s` does not count.
    """
    answered_and_sent = sorted((answered_s, sent_s) for sent_s, answered_s in pairs)
    # For each response, find the earliest sending time among the requests that were unanswered until then.
    waiting_since_s = [0.0] * len(answered_and_sent)
    earliest_sent_s = float("inf")
    for index in reversed(range(len(answered_and_sent))):
        earliest_sent_s = min(earliest_sent_s, answered_and_sent[index][1])
        waiting_since_s[index] = earliest_sent_s
    longest = Stall(0.0, from_s)
    for index in range(1, len(answered_and_sent)):
        previous_response_s = answered_and_sent[index - 1][0]
        response_s = answered_and_sent[index][0]
        if response_s <= from_s or previous_response_s >= until_s:
            continue
        length_s = response_s - max(previous_response_s, from_s, waiting_since_s[index])
        if length_s >= STALL_MIN_S:
            longest = max(longest, Stall(length_s, response_s))
    return longest


@dataclass(frozen=True, slots=True)
class MetricsSample:
    """The metrics of one processing node at the monotonic time `at_s`."""

    at_s: float
    offsets: Mapping[int, int]
    """The next log offset to process, by partition."""
    fenced_count: int
    """How often the node was fenced off by a partition's newer owner."""
    owned_partitions: int
    """The number of partitions that the node owns."""


@dataclass(slots=True)
class OffsetWatcher:
    """Reads the metrics of every processing process at regular intervals, as monitoring does."""

    nodes: Sequence[Node]
    samples: dict[str, list[MetricsSample]] = field(default_factory=dict)
    interval_s: float = SCRAPE_INTERVAL_S

    async def watch(self) -> None:
        """Run until cancelled."""
        async with asyncio.TaskGroup() as group:
            for node in self.nodes:
                group.create_task(self._watch(node))

    async def _watch(self, node: Node) -> None:
        http = HttpClient(Target.of(f"http://{node.endpoint('operations')}"), timeout_s=_SCRAPE_TIMEOUT_S)
        samples = self.samples.setdefault(node.name, [])
        try:
            while True:
                try:
                    response = await http.request("GET", "/metrics")
                except ClientError:
                    await http.close()
                else:
                    samples.append(read_sample(response.body))
                    del samples[:-_SAMPLES_MAX]
                await asyncio.sleep(self.interval_s)
        finally:
            await http.close()

    def decider_of(self, partition: int) -> str | None:
        """Return the process that last advanced the partition."""
        latest_time_and_name = (0.0, "")
        for name, samples in self.samples.items():
            advanced_s = 0.0
            for before, after in pairwise(samples):
                if after.offsets.get(partition, -1) > before.offsets.get(partition, -1):
                    advanced_s = after.at_s
            if advanced_s:
                latest_time_and_name = max(latest_time_and_name, (advanced_s, name))
        return latest_time_and_name[1] or None

    def progress_times(self, partition: int) -> list[float]:
        """Return the times at which the partition's offset reached a new maximum in any process."""
        positions = sorted(
            (sample.at_s, sample.offsets[partition])
            for samples in self.samples.values()
            for sample in samples
            if partition in sample.offsets
        )
        times_s = []
        furthest = -1
        for at_s, offset in positions:
            if offset > furthest:
                furthest = offset
                times_s.append(at_s)
        return times_s

    def longest_pause_s(self, partition: int, from_s: float, until_s: float) -> float:
        """Return the longest time without progress that began before `until_s`, counted from `from_s`."""
        progress_s = self.progress_times(partition)
        gaps = (
            after_s - max(before_s, from_s)
            for before_s, after_s in pairwise(progress_s)
            if after_s > from_s and before_s < until_s
        )
        return max(gaps, default=0.0)

    def hand_over_s(self, from_s: float, until_s: float) -> float:
        """Return how long after `from_s` a process last gained a partition before `until_s`; else 0."""
        gains_s = (
            after.at_s - from_s
            for samples in self.samples.values()
            for before, after in pairwise(samples)
            if after.owned_partitions > before.owned_partitions and from_s < after.at_s < until_s
        )
        return max(gains_s, default=0.0)

    def first_after(self, name: str, at_s: float) -> MetricsSample | None:
        """Return the first sample of a process after a time."""
        return next((sample for sample in self.samples.get(name, []) if sample.at_s > at_s), None)


def read_sample(page: bytes) -> MetricsSample:
    """Read a sample from a metrics page."""
    offsets: dict[int, int] = {}
    numbers = {b"fenced_total": 0, b"terms_held": 0}
    for name, partition, value in _METRIC_LINE.findall(page):
        if partition:
            offsets[int(partition)] = round(float(value))
        else:
            numbers[name] = round(float(value))
    return MetricsSample(time.monotonic(), offsets, numbers[b"fenced_total"], numbers[b"terms_held"])
