"""Traces: reads and passes on the `traceparent` header, and records spans.

https://www.w3.org/TR/trace-context/ (level 1, version 00).

A trace covers a request and everything that follows from it, up to the last mail. Its context is stored
unchanged in the log record, the facts and their notices, because a replay must give the same facts. All later
spans are therefore children of the request's span. Sampling is decided once, when the request arrives, and
stored as a flag in the context.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from veltrix.ports.spans import Span, SpanKind, SpanSink
from veltrix.ports.system import Clock, Entropy

ENTROPY_BYTES: Final = 24
SPAN_ENTROPY_BYTES: Final = 8
_SPAN_LINKS_MAX: Final = 128

_VERSION_00 = re.compile(r"([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(-.*)?", re.ASCII)
_SAMPLED: Final = 0x01
_CLOCK_JUMP_NS: Final = 1_000_000_000
_NO_TRACE: Final = "0" * 32
_NO_SPAN: Final = "0" * 16


@dataclass(frozen=True, slots=True)
class Traceparent:
    """A trace context: trace id and span id in hexadecimal, and whether the trace is sampled."""

    trace_id: str
    span_id: str
    sampled: bool = True

    @property
    def header(self) -> str:
        """The value of the header, version 00."""
        return f"00-{self.trace_id}-{self.span_id}-{'01' if self.sampled else '00'}"

    def child(self, entropy: bytes) -> Traceparent:
        """The context of a new span in this trace, from 8 random bytes."""
        return Traceparent(self.trace_id, _nonzero(entropy[:SPAN_ENTROPY_BYTES]).hex(), self.sampled)


def new_trace_context(entropy: bytes, sampled: bool = True) -> Traceparent:
    """The context of a new trace, from 24 random bytes."""
    assert len(entropy) >= ENTROPY_BYTES, "24 random bytes make a trace id and a span id"
    return Traceparent(_nonzero(entropy[:16]).hex(), _nonzero(entropy[16:ENTROPY_BYTES]).hex(), sampled)


def parse(text: str | None) -> Traceparent | None:
    """Parse a header; None if it is missing or invalid.

    As the standard demands, upper case, zero ids, version ff and extra parts in version 00 are invalid. Of
    higher versions, only the parts of version 00 are read.
    """
    if not text:
        return None
    match = _VERSION_00.fullmatch(text)
    if match is None:
        return None
    version, trace_id, span_id, flags, extra = match.groups()
    if version == "ff" or (version == "00" and extra is not None):
        return None
    if trace_id == _NO_TRACE or span_id == _NO_SPAN:
        return None
    return Traceparent(trace_id, span_id, bool(int(flags, 16) & _SAMPLED))


def trace_id_of(header: str) -> str:
    """The trace id of a stored context; "" if there is none."""
    context = parse(header)
    return "" if context is None else context.trace_id


def _nonzero(random: bytes) -> bytes:
    """Replace ids of only zeros, which the standard forbids."""
    return random if any(random) else b"\x01" * len(random)


Attributes = Mapping[str, str | int | float | bool]


class Tracer:
    """Sends spans to a sink; off without one. `sample_ratio` is the share of traced requests.

    The sampling flag of incoming `traceparent` headers only counts with `trust_callers`, as any client can
    set it.
    """

    def __init__(
        self,
        clock: Clock | None = None,
        entropy: Entropy | None = None,
        sink: SpanSink | None = None,
        sample_ratio: float = 0.0,
        trust_callers: bool = False,
    ) -> None:
        self.enabled = sink is not None
        """Whether tracing is on."""
        self._sink = sink
        self._entropy = entropy
        self._trust_callers = trust_callers and self.enabled
        self._sample_threshold = round(sample_ratio * 2**32) if self.enabled else 0
        self._clock = clock
        self._epoch_ns = 0

    def _epoch(self) -> int:
        """Return the wall-clock time, in nanoseconds, at which the monotonic clock was 0.

        The value is cached until the wall clock jumps, so that the spans of a trace line up.
        """
        if self._clock is not None:
            current_epoch_ns = self._clock.now_ms() * 1_000_000 - round(self._clock.monotonic_s() * 1e9)
            if abs(current_epoch_ns - self._epoch_ns) > _CLOCK_JUMP_NS:
                self._epoch_ns = current_epoch_ns
        return self._epoch_ns

    def should_sample(self, random: bytes, caller_sampled: bool) -> bool:
        """Decide from 4 random bytes whether to trace a request.

        `caller_sampled` is its header's sampled flag.
        """
        is_requested = caller_sampled and self._trust_callers
        if not self._sample_threshold:
            return is_requested
        return int.from_bytes(random, "big") < self._sample_threshold or is_requested

    def sampled_context(self, header: str) -> Traceparent | None:
        """The context of a header if it is sampled, else None."""
        # Fast path: a sampled context ends with the flags "01".
        if not self.enabled or not header.endswith("1"):
            return None
        context = parse(header)
        return context if context is not None and context.sampled else None

    def begin(self) -> Traceparent:
        """The context for the first span of a new trace; record it with `record_span`."""
        assert self._entropy is not None, "tracing must be enabled"
        return new_trace_context(self._entropy.token(ENTROPY_BYTES))

    def span(
        self,
        name: str,
        kind: SpanKind,
        parent: Traceparent,
        began_s: float,
        ended_s: float,
        attributes: Attributes,
        links: Sequence[Traceparent] = (),
        failed: str = "",
    ) -> Traceparent:
        """Record a child span of `parent` and return its context. Times are monotonic seconds."""
        assert self._entropy is not None, "tracing must be enabled"
        context = parent.child(self._entropy.token(SPAN_ENTROPY_BYTES))
        self.record_span(context, parent.span_id, name, kind, began_s, ended_s, attributes, links, failed)
        return context

    def record_span(
        self,
        context: Traceparent,
        parent_id: str,
        name: str,
        kind: SpanKind,
        began_s: float,
        ended_s: float,
        attributes: Attributes,
        links: Sequence[Traceparent] = (),
        failed: str = "",
    ) -> None:
        """Record the span with this context, such as a request's. An empty `parent_id` starts a trace."""
        assert self._sink is not None, "tracing must be enabled"
        epoch_ns = self._epoch()
        self._sink(
            Span(
                name,
                context.trace_id,
                context.span_id,
                parent_id,
                kind,
                epoch_ns + round(began_s * 1e9),
                epoch_ns + round(ended_s * 1e9),
                attributes,
                tuple((link.trace_id, link.span_id) for link in links[:_SPAN_LINKS_MAX]),
                failed,
            )
        )


OFF: Final = Tracer()
"""A tracer that records nothing."""
