"""Traces a batch: a trace for the batch itself, linked to the traces of its commands' requests."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from veltrix.observability.tracing import Tracer
from veltrix.ports.spans import SpanKind
from veltrix.services.processing.batch import Entry, Outcome


class Times(NamedTuple):
    """When a batch began, was loaded and decided, and when its commit began and ended; monotonic seconds."""

    started_s: float
    loaded_s: float
    decided_s: float
    committing_s: float
    committed_s: float


def trace_batch(
    tracer: Tracer, partition: int, entries: Sequence[Entry], outcome: Outcome, times: Times
) -> None:
    """Record the spans of a committed batch, if any of its commands is traced."""
    traced = [
        (parent, decision)
        for entry, decision in zip(entries, outcome.changes.decisions, strict=True)
        if (parent := tracer.sampled_context(entry.record.trace)) is not None
    ]
    if not traced:
        return
    # Create the batch's trace context first, so that the commands' spans can link to it.
    batch = tracer.begin()
    command_spans = []
    for parent, decision in traced:
        attributes: dict[str, str | int] = {
            "veltrix.partition": partition,
            "veltrix.offset": decision.offset,
            "veltrix.kind": decision.kind,
            "veltrix.outcome": decision.outcome.value,
            "veltrix.refusal": decision.refusal.value if decision.refusal is not None else "",
        }
        command_span = tracer.span(
            "process", SpanKind.CONSUMER, parent, times.started_s, times.committed_s, attributes, [batch]
        )
        tracer.span("decide", SpanKind.INTERNAL, command_span, times.loaded_s, times.decided_s, {})
        tracer.span("commit", SpanKind.CLIENT, command_span, times.committing_s, times.committed_s, {})
        command_spans.append(command_span)
    batch_attributes = {"veltrix.partition": partition, "veltrix.commands": len(entries)}
    tracer.record_span(
        batch,
        "",
        "batch",
        SpanKind.INTERNAL,
        times.started_s,
        times.committed_s,
        batch_attributes,
        command_spans,
    )
    for name, kind, began_s, ended_s in (
        ("load", SpanKind.CLIENT, times.started_s, times.loaded_s),
        ("decide", SpanKind.INTERNAL, times.loaded_s, times.decided_s),
        ("commit", SpanKind.CLIENT, times.committing_s, times.committed_s),
    ):
        tracer.span(name, kind, batch, began_s, ended_s, {})
