"""Sends spans to an OpenTelemetry collector (OTLP over HTTP), from a thread.

Recording a span only puts a tuple into a queue. The thread converts spans to OpenTelemetry's objects and
sends them in batches. If the collector is unreachable or too slow, spans are dropped and counted.
"""

from __future__ import annotations

import logging
import threading
from collections import deque
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Final

from veltrix.domain import limits
from veltrix.ports.errors import Unavailable
from veltrix.ports.spans import Span, SpanKind

if TYPE_CHECKING:
    from opentelemetry.sdk.resources import Resource
    from opentelemetry.sdk.trace import ReadableSpan
    from opentelemetry.sdk.trace.export import SpanExporter
    from opentelemetry.trace import SpanContext

_log = logging.getLogger(__name__)

_EXPORT_INTERVAL_S: Final = 1.0
_TIMEOUT_S: Final = 5
_CLOSE_TIMEOUT_S: Final = 8.0
SCOPE: Final = "veltrix"


class OtlpSpans:
    """A sink of spans. `attributes` identify this process (`service.name` and so on)."""

    def __init__(self, endpoint: str, attributes: Mapping[str, str]) -> None:
        try:
            from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
            from opentelemetry.sdk.resources import Resource
        except ImportError as error:
            raise Unavailable(
                f"tracing.endpoint is set, and OpenTelemetry is not installed ({error.name}); install "
                "veltrix[tracing], or leave the endpoint out"
            ) from error
        # The short time-out also limits the exporter's retries, which would block the thread for a minute.
        # Failures are logged here, once, instead of by the exporter.
        logging.getLogger("opentelemetry.exporter.otlp").setLevel(logging.CRITICAL)
        self._exporter: SpanExporter = OTLPSpanExporter(f"{endpoint}/v1/traces", timeout=_TIMEOUT_S)
        self._resource: Resource = Resource(dict(attributes))
        self._queue: deque[Span] = deque()
        self._wake = threading.Event()
        self._closing = False
        self._failing = False
        self.recorded = 0
        self.dropped = 0
        self._thread = threading.Thread(target=self._run, name="otlp-spans", daemon=True)
        self._thread.start()

    def __call__(self, span: Span) -> None:
        """Queue a span; it is dropped if the queue is full."""
        if len(self._queue) >= limits.SPANS_QUEUE_MAX or self._closing:
            self.dropped += 1
            return
        self.recorded += 1
        self._queue.append(span)
        if len(self._queue) >= limits.SPANS_EXPORT_MAX:
            self._wake.set()

    def counted(self) -> tuple[int, int]:
        """Return the numbers of recorded and of dropped spans since the start."""
        return self.recorded, self.dropped

    @property
    def waiting(self) -> int:
        """How many spans wait to be sent."""
        return len(self._queue)

    def close(self) -> None:
        """Send the queued spans within a time limit, and stop the thread. Safe to call twice."""
        self._closing = True
        self._wake.set()
        if self._thread.is_alive():
            self._thread.join(_CLOSE_TIMEOUT_S)

    def _run(self) -> None:
        while not self._closing:
            self._wake.wait(_EXPORT_INTERVAL_S)
            self._wake.clear()
            self._send_all()
        self._send_all()
        self._exporter.shutdown()

    def _send_all(self) -> None:
        queue = self._queue
        while queue:
            spans = [queue.popleft() for _ in range(min(len(queue), limits.SPANS_EXPORT_MAX))]
            if not self._export(spans):
                self.dropped += len(spans)
                return

    def _export(self, spans: list[Span]) -> bool:
        from opentelemetry.sdk.trace.export import SpanExportResult

        try:
            sent = self._exporter.export(_to_otel_spans(spans, self._resource)) is SpanExportResult.SUCCESS
        except Exception as error:  # an unexpected answer must not end the thread
            _log.debug("spans could not be sent: %s", error)
            sent = False
        was_failing, self._failing = self._failing, not sent
        if sent and was_failing:
            _log.info("spans reach the collector again")
        elif not sent and not was_failing:
            _log.warning("spans do not reach the collector; they are dropped until they do")
        return sent


def _to_otel_spans(spans: Iterable[Span], resource: Resource) -> list[ReadableSpan]:
    """Convert spans to OpenTelemetry's objects."""
    from opentelemetry.sdk.trace import ReadableSpan
    from opentelemetry.sdk.util.instrumentation import InstrumentationScope
    from opentelemetry.trace import Link, Status, StatusCode
    from opentelemetry.trace import SpanKind as OtelKind

    kinds = {kind: OtelKind[kind.name] for kind in SpanKind}
    scope = InstrumentationScope(SCOPE)
    return [
        ReadableSpan(
            name=span.name,
            context=_context(span.trace_id, span.span_id, remote=False),
            parent=_context(span.trace_id, span.parent_id, remote=True) if span.parent_id else None,
            resource=resource,
            attributes=span.attributes,
            links=[Link(_context(*link, remote=True)) for link in span.links],
            kind=kinds[span.kind],
            instrumentation_scope=scope,
            status=Status(StatusCode.ERROR, span.failed) if span.failed else Status(StatusCode.UNSET),
            start_time=span.start_ns,
            end_time=span.end_ns,
        )
        for span in spans
    ]


def _context(trace_id: str, span_id: str, *, remote: bool) -> SpanContext:
    from opentelemetry.trace import SpanContext, TraceFlags

    return SpanContext(int(trace_id, 16), int(span_id, 16), remote, TraceFlags(TraceFlags.SAMPLED))
