"""A minimal OTLP/HTTP trace collector whose spans tests can inspect and wait for."""

from __future__ import annotations

import gzip
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import (
    ExportTraceServiceRequest,
    ExportTraceServiceResponse,
)

from tests.support.clock import HANG_TIMEOUT_S


@dataclass(frozen=True)
class ReceivedSpan:
    """A span as the collector sees it; ids in hexadecimal, times in ns."""

    service: str
    name: str
    trace_id: str
    span_id: str
    parent_id: str
    kind: int
    start_ns: int
    end_ns: int
    attributes: dict[str, Any]
    links: tuple[tuple[str, str], ...]
    failed: bool


class Collector:
    """Stores received spans. `status` is the HTTP status for subsequent requests."""

    def __init__(self) -> None:
        self.spans: list[ReceivedSpan] = []
        self.status = 200
        self.url = ""
        self._spans_arrived = threading.Condition()

    def store_spans(self, request: ExportTraceServiceRequest) -> None:
        spans = []
        for resource in request.resource_spans:
            attributes = {
                attribute.key: attribute.value.string_value for attribute in resource.resource.attributes
            }
            for scope in resource.scope_spans:
                spans += [_received(attributes["service.name"], span) for span in scope.spans]
        with self._spans_arrived:
            self.spans += spans
            self._spans_arrived.notify_all()

    def until(self, condition: Callable[[Sequence[ReceivedSpan]], bool]) -> list[ReceivedSpan]:
        """Wait until the spans satisfy the condition, and return them."""
        deadline_s = time.monotonic() + HANG_TIMEOUT_S
        with self._spans_arrived:
            while not condition(self.spans):
                left_s = deadline_s - time.monotonic()
                names = sorted(f"{span.service} {span.name}" for span in self.spans)
                assert left_s > 0, f"waited in vain; there are {names}"
                self._spans_arrived.wait(left_s)
            return list(self.spans)


def _received(service: str, span: Any) -> ReceivedSpan:
    return ReceivedSpan(
        service,
        span.name,
        span.trace_id.hex(),
        span.span_id.hex(),
        span.parent_span_id.hex(),
        span.kind,
        span.start_time_unix_nano,
        span.end_time_unix_nano,
        {
            attribute.key: getattr(attribute.value, attribute.value.WhichOneof("value"))
            for attribute in span.attributes
        },
        tuple((link.trace_id.hex(), link.span_id.hex()) for link in span.links),
        span.status.code == 2,
    )


@contextmanager
def collecting() -> Iterator[Collector]:
    """Run a collector on a free port of the loopback."""
    collector = Collector()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["content-length"]))
            if self.headers.get("content-encoding") == "gzip":
                body = gzip.decompress(body)
            status = collector.status if self.path == "/v1/traces" else 404
            if status == 200:
                request = ExportTraceServiceRequest()
                request.ParseFromString(body)
                collector.store_spans(request)
            response = ExportTraceServiceResponse().SerializeToString()
            self.send_response(status)
            self.send_header("content-type", "application/x-protobuf")
            self.send_header("content-length", str(len(response)))
            self.end_headers()
            self.wfile.write(response)

        def log_message(self, *_: Any) -> None:
            """Suppress the access log."""

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    collector.url = f"http://127.0.0.1:{server.server_address[1]}"
    thread = threading.Thread(target=server.serve_forever, args=(0.02,))
    thread.start()
    try:
        yield collector
    finally:
        server.shutdown()
        thread.join()
        server.server_close()
