"""Tests the OpenTelemetry spans that a real server sends to a collector, from the request to the sent mail.

Commands are processed in batches. A batch has its own span, which is linked with those of its requests.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator, Sequence
from itertools import pairwise
from pathlib import Path

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.e2e.running import ServerProcess, key_of, person
from tests.support.observability.collector import Collector, ReceivedSpan, collecting

CALLER_TRACE_ID = "0af7651916cd43dd8448eb211c80319c"
CALLER_SPAN_ID = "b7ad6b7169203331"
INVALID_TRACEPARENTS = (
    "00-" + "0" * 32 + f"-{CALLER_SPAN_ID}-01",
    f"00-{CALLER_TRACE_ID}-{CALLER_SPAN_ID}-01-x",
    "é" * 20,
    "00-" + "f" * 4000,
)


class TracedPlatform(ServerProcess):
    """A platform that sends its spans to a collector."""

    def __init__(self, directory: Path, endpoint: str, ratio: str = "1", *, trust: bool = False) -> None:
        super().__init__(directory)
        self._settings = {
            "VELTRIX_TRACING_ENDPOINT": endpoint,
            "VELTRIX_TRACING_SAMPLE_RATIO": ratio,
            "VELTRIX_TRACING_TRUST_CALLERS": "true" if trust else "false",
            "VELTRIX_LOGGING_LEVEL": "debug",
        }

    def environment(self) -> dict[str, str]:
        return super().environment() | self._settings


@pytest.fixture
def collector() -> Iterator[Collector]:
    with collecting() as running:
        yield running


@pytest.fixture
async def traced_platform(tmp_path: Path, collector: Collector) -> AsyncIterator[TracedPlatform]:
    """A platform that traces everything."""
    running = TracedPlatform(tmp_path / "data", collector.url)
    await running.start()
    try:
        yield running
    finally:
        await running.stop()


async def register(platform: ServerProcess, number: int, event: str, traceparent: str | bytes = "") -> str:
    """Register one person, and return the trace id from the response."""
    headers = {b"idempotency-key": key_of(number).encode()}
    if traceparent:
        headers[b"traceparent"] = traceparent.encode() if isinstance(traceparent, str) else traceparent
    async with platform.public() as http:
        response = await http.post(
            f"/v1/events/{event}/registrations", json=person(number), headers=list(headers.items())
        )
    assert response.status_code == 201, response.text
    return response.headers["x-trace-id"]


def spans_by_name(spans: Sequence[ReceivedSpan], trace_id: str) -> dict[str, list[ReceivedSpan]]:
    """Return the spans of one trace, grouped by name."""
    by_name: dict[str, list[ReceivedSpan]] = {}
    for span in spans:
        if span.trace_id == trace_id:
            by_name.setdefault(span.name, []).append(span)
    return by_name


CLOCK_TOLERANCE_NS = 1_000_000
"""Each process aligns its span clock with the wall clock once, to within a millisecond."""
REQUEST_SPAN = "POST /v1/events/{event}/registrations"
SPAN_NAMES = {
    REQUEST_SPAN,
    "append",
    "wait for the decision",
    "process",
    "decide",
    "commit",
    "publish",
    "plan notices",
    "send notice",
}


async def test_registration_produces_one_ordered_span_tree_linked_to_its_batch(
    traced_platform: TracedPlatform, collector: Collector
) -> None:
    event = await traced_platform.open_event(await traced_platform.key())
    trace_id = await register(traced_platform, 1, event)
    spans = await asyncio.to_thread(
        collector.until,
        lambda spans: (
            spans_by_name(spans, trace_id).keys() >= SPAN_NAMES
            and any(span.name == "batch" for span in spans)
        ),
    )
    tree = spans_by_name(spans, trace_id)
    assert tree.keys() == SPAN_NAMES
    assert {name: len(group) for name, group in tree.items()} == dict.fromkeys(SPAN_NAMES, 1)
    [root] = tree[REQUEST_SPAN]
    assert root.parent_id == ""
    by_id = {group[0].span_id: group[0] for group in tree.values()}
    for span in by_id.values():
        assert span is root or span.parent_id in by_id, f"{span.name} has no parent in the trace"
        assert span.start_ns <= span.end_ns
        assert root.start_ns <= span.start_ns
    starts = [
        tree[name][0].start_ns for name in (REQUEST_SPAN, "append", "process", "publish", "send notice")
    ]
    assert all(later > earlier - CLOCK_TOLERANCE_NS for earlier, later in pairwise(starts)), starts
    [send_span], [process_span] = tree["send notice"], tree["process"]
    assert send_span.attributes["veltrix.outcome"] == "accepted"
    assert not send_span.failed
    assert root.attributes["http.response.status_code"] == 201
    [batch] = [span for span in spans if (span.trace_id, span.span_id) in process_span.links]
    assert batch.name == "batch"
    assert (trace_id, process_span.span_id) in batch.links
    batch_children = {span.name for span in spans if span.parent_id == batch.span_id}
    assert batch_children == {"load", "decide", "commit"}


async def test_valid_traceparent_is_continued_and_invalid_ones_start_a_new_trace(
    traced_platform: TracedPlatform, collector: Collector
) -> None:
    event = await traced_platform.open_event(await traced_platform.key())
    assert (
        await register(traced_platform, 1, event, f"00-{CALLER_TRACE_ID}-{CALLER_SPAN_ID}-00")
        == CALLER_TRACE_ID
    )
    new_traces = [
        await register(traced_platform, number, event, text)
        for number, text in enumerate(INVALID_TRACEPARENTS, 2)
    ]
    assert len({*new_traces, CALLER_TRACE_ID}) == len(INVALID_TRACEPARENTS) + 1
    spans = await asyncio.to_thread(
        collector.until,
        lambda spans: all(
            spans_by_name(spans, trace_id).keys() >= {REQUEST_SPAN, "send notice"}
            for trace_id in [CALLER_TRACE_ID, *new_traces]
        ),
    )
    assert [span.parent_id for span in spans_by_name(spans, CALLER_TRACE_ID)[REQUEST_SPAN]] == [
        CALLER_SPAN_ID
    ]
    assert all(spans_by_name(spans, trace_id)[REQUEST_SPAN][0].parent_id == "" for trace_id in new_traces)


async def test_callers_sampled_flag_counts_only_when_callers_are_trusted(
    tmp_path: Path, collector: Collector
) -> None:
    for trusted in (False, True):
        platform = TracedPlatform(tmp_path / f"trusted-{trusted}", collector.url, ratio="0", trust=trusted)
        await platform.start()
        event = await platform.open_event(await platform.key())
        await register(platform, 1, event)
        await register(platform, 2, event, f"00-{CALLER_TRACE_ID}-{CALLER_SPAN_ID}-01")
        assert await platform.stop() == 0
        trace_ids = {span.trace_id for span in collector.spans if span.name != "batch" and span.parent_id}
        assert CALLER_TRACE_ID in trace_ids if trusted else not collector.spans


async def test_failing_collector_drops_spans_without_affecting_requests(
    tmp_path: Path, collector: Collector
) -> None:
    collector.status = 500
    platform = TracedPlatform(tmp_path / "data", collector.url)
    await platform.start()
    try:
        event = await platform.open_event(await platform.key())
        for number in range(1, 4):
            await register(platform, number, event)
        async with asyncio.timeout(HANG_TIMEOUT_S), platform.public() as http:
            while True:
                page = (await http.get("/metrics")).text
                if 'veltrix_spans_total{outcome="dropped"} 0.0' not in page:
                    break
        processes = 1 + len(platform.children())
        maybe_idle = len(platform.children("http")[1:])  # one HTTP process may have received all requests
    finally:
        assert await platform.stop() == 0
    warnings = [line for line in platform.tail if "spans do not reach the collector" in line]
    assert processes - maybe_idle <= len(warnings) <= processes, "expected one warning per process with spans"
