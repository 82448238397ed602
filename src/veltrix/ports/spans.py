"""Spans of distributed traces, and the sink that sends or drops them."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from typing import NamedTuple, Protocol


class SpanKind(StrEnum):
    """OpenTelemetry's kinds of spans."""

    INTERNAL = "internal"
    SERVER = "server"
    CLIENT = "client"
    PRODUCER = "producer"
    CONSUMER = "consumer"


class Span(NamedTuple):
    """A span that has ended. Ids are hexadecimal, and times are nanoseconds since the epoch.

    `parent_id` is empty in the first span of a trace. `links` are the (trace id, span id) of related spans in
    other traces. `failed` is the reason for a failure, or empty.
    """

    name: str
    trace_id: str
    span_id: str
    parent_id: str
    kind: SpanKind
    start_ns: int
    end_ns: int
    attributes: Mapping[str, str | int | float | bool]
    links: tuple[tuple[str, str], ...] = ()
    failed: str = ""


class SpanSink(Protocol):
    """Receives spans."""

    def __call__(self, span: Span) -> None:
        """Queue a span for sending, or drop it if the queue is full. Never blocks or raises."""
        ...
