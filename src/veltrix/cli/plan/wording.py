"""Prints a prediction: one sentence, a table, the failure line, and the suggestions."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Final

import msgspec
from rich.table import Table

from veltrix.cli.common.output import print_json, print_table, print_text
from veltrix.cli.plan.answer import Answer
from veltrix.planning.results import Change, ChangeKind, Failure, Prediction, Range, Resource, TroubleKind

_RESOURCES: Final = {
    Resource.HTTP: "the HTTP processes",
    Resource.DECIDER: "the deciding process",
    Resource.CORES: "the cores",
    Resource.TLS: "the cores, with TLS handshakes",
    Resource.BANDWIDTH: "the bandwidth",
    Resource.GENERATOR: "the load generator",
}
_CHANGES: Final = {
    ChangeKind.ECDSA: "Use an ECDSA certificate",
    ChangeKind.CACHE: "Let a proxy or CDN cache the public pages",
    ChangeKind.PROCESSES: "Set the number of HTTP processes to {value:,}",
    ChangeKind.CORES: "Use {value:,} cores",
    ChangeKind.DECIDERS: "Run {value:,} processing processes",
    ChangeKind.BANDWIDTH: "Get {value:,} Mbit/s",
    ChangeKind.MAIL_LIMIT: "Raise the mail limit to {value:,} a second",
}
_GIB: Final = 2**30


def print_as_json(answer: Answer) -> None:
    """Print the prediction with everything that it is based on."""
    inputs = {"situation": answer.situation, "setup": answer.setup, "calibration": answer.calibration}
    prediction = {"holds": answer.prediction.holds, **msgspec.to_builtins(answer.prediction)}
    print_json(prediction | msgspec.to_builtins(inputs))


def print_for_people(answer: Answer) -> None:
    prediction = answer.prediction
    print_text(_verdict(answer) + "\n")
    table = Table(box=None, show_header=False)
    for row in _rows(prediction):
        table.add_row(*row)
    print_table(table)
    print_text(f"\n{_failure(prediction.failure)}\n")
    for number, change in enumerate(prediction.changes, 1):
        print_text(f"{number}. {_change(change)}")
    print_text(("\n" if prediction.changes else "") + _basis(answer))


def duration(seconds: float) -> str:
    """Return a time with about the precision of a prediction."""
    if seconds < 9.95:
        return f"{seconds:.1f} s"
    if seconds < 119.5:
        return f"{seconds:.0f} s"
    if seconds < 7_200:
        return f"{seconds / 60:.{int(seconds < 597)}f} min"
    return f"{seconds / 3_600:,.1f} h"


def _span(time_s: Range) -> str:
    low, high = duration(time_s.low), duration(time_s.high)
    return f"{low} to {high}" if low != high else f"± {duration((time_s.high - time_s.low) / 2)}"


def _verdict(answer: Answer) -> str:
    prediction, trouble = answer.prediction, answer.prediction.trouble
    if trouble is None:
        is_at_once = not answer.situation.arrival.within_s
        time_s = prediction.all_answered_s if is_at_once else prediction.longest_wait_s
        what = "everybody has an answer after" if is_at_once else "the longest wait is"
        return f"It holds: {what} about {duration(time_s.likely)} ({_span(time_s)})."
    room = " to ".join(
        f"{float(f'{people:.2g}'):,.0f}" for people in (trouble.people.low, trouble.people.high)
    )
    reason = {
        TroubleKind.MEMORY: f"memory runs out when {room} wait",
        TroubleKind.PATIENCE: f"with more than {room}, browsers wait so long that they give up",
    }[trouble.kind]
    percent = max(1, round(100 * trouble.share))
    return f"It does not hold: about {percent} % of the people see an error, because {reason}."


def _rows(prediction: Prediction) -> Iterator[tuple[str, str, str]]:
    def timed(name: str, time_s: Range) -> tuple[str, str, str]:
        return name, duration(time_s.likely), _span(time_s)

    yield timed("seats gone", prediction.sold_out_s) if prediction.sold_out_s else ("seats gone", "never", "")
    yield timed("half have an answer", prediction.half_answered_s)
    yield timed("all have an answer", prediction.all_answered_s)
    if duration(prediction.longest_wait_s.likely) != duration(prediction.all_answered_s.likely):
        yield timed("longest wait", prediction.longest_wait_s)
    if prediction.bottleneck is None:
        yield "first to give way", "nothing", f"at most {100 * max(prediction.busy.values()):.0f} % busy"
    else:
        yield (
            "first to give way",
            _RESOURCES[prediction.bottleneck],
            f"{100 * max(prediction.busy.values()):.0f} % busy",
        )
    memory = prediction.memory_bytes
    yield (
        "memory",
        f"{memory.likely / _GIB:,.1f} GiB",
        f"{memory.low / _GIB:,.1f} to {memory.high / _GIB:,.1f} GiB",
    )
    if prediction.turned_away:
        yield "must wait for a connection", f"{prediction.turned_away:,} people", "raise the open-file limit"
    if prediction.paid_s:
        yield timed("last payment", prediction.paid_s)
    if prediction.mailed_s:
        yield timed("last mail", prediction.mailed_s)


def _failure(failure: Failure) -> str:
    def source(*, is_rehearsed: bool) -> str:
        return "rehearsed here" if is_rehearsed else "published"

    recovery = failure.recovery
    process = f"{duration(recovery.process_s)} ({source(is_rehearsed=recovery.is_process_rehearsed)})"
    node = f"{duration(recovery.node_s)} ({source(is_rehearsed=recovery.is_node_rehearsed)})"
    people = f"up to {failure.waiting:,} people" if failure.waiting > 1 else "visitors"
    if failure.node_s is not None:
        return f"If a process fails, {people} wait {process} longer; if a node fails, {node}."
    return (
        f"If a process fails, {people} wait {duration(failure.process_s)} longer (its start, measured here); "
        f"if the machine fails, the sale stops, where a cluster pauses for {node}."
    )


def _change(change: Change) -> str:
    if change.kind is ChangeKind.MEMORY:
        return f"Use {(change.value or 0) // _GIB:,} GiB of memory: it does not run out."
    last = "mail" if change.kind is ChangeKind.MAIL_LIMIT else "answer"
    effect = f"the last {last} after {duration(change.after_s)} instead of {duration(change.before_s)}"
    return f"{_CHANGES[change.kind].format(value=change.value)}: {effect}."


def _basis(answer: Answer) -> str:
    setup, day = answer.setup, datetime.fromtimestamp(answer.calibration.measured_ms / 1000, UTC).date()
    facts = (
        f"cores: {setup.cores:,}, HTTP processes: {setup.http_processes:,}, TLS: {setup.tls}, "
        f"cache: {'yes' if setup.has_cache else 'no'}, {setup.bandwidth_mbit:,.0f} Mbit/s"
    )
    if not answer.prediction.is_extrapolated:
        return f"From measuring this machine on {day} ({facts})."
    engines = (
        " Kafka and PostgreSQL are assumed to keep up, on cores of their own." if setup.is_cluster else ""
    )
    return f"Extrapolated from measuring this machine on {day} ({facts}).{engines}"
