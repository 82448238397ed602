"""Prints the capacity prediction of `veltrix plan`: a verdict, a table, the effect of a crash, and advice.

A prediction `holds` if the deployment copes with the sale. Its `trouble` is the limit that is exceeded, if
any, and its `changes` are suggested improvements. A draw allocates the seats at random, not by arrival.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Final

import msgspec
from rich.table import Table

from veltrix.cli.common.output import print_json, print_table, print_text
from veltrix.cli.plan.answer import PlanResult
from veltrix.domain import limits
from veltrix.features.planning.inputs import DrawState, Situation
from veltrix.features.planning.results import (
    Change,
    ChangeKind,
    Failure,
    Prediction,
    Range,
    Resource,
    TroubleKind,
    Verdict,
    WaitKind,
)

_RESOURCE_NAMES: Final = {
    Resource.HTTP: "the HTTP processes",
    Resource.DECIDER: "the deciding process",
    Resource.CORES: "the cores",
    Resource.TLS: "the cores, with TLS handshakes",
    Resource.BANDWIDTH: "the bandwidth",
    Resource.DATABASE: "PostgreSQL",
    Resource.GENERATOR: "the load generator",
}
_SUGGESTION_TEXTS: Final = {
    ChangeKind.ECDSA: "Use an ECDSA certificate (--tls ecdsa)",
    ChangeKind.TLS_ELSEWHERE: "End TLS on another machine or a CDN (--tls none)",
    ChangeKind.CACHE: "Let a proxy or CDN cache the public pages (--cache)",
    ChangeKind.PROCESSES: "Set the number of HTTP processes (--processes {value})",
    ChangeKind.CORES: "Use more cores (--cores {value} --processes {processes})",
    ChangeKind.DECIDERS: "Run more processing processes (--deciders {value})",
    ChangeKind.BANDWIDTH: "Get more bandwidth (--bandwidth {value})",
    ChangeKind.MEMORY: "Use {value:,} GiB of memory (--memory {value})",
    ChangeKind.MAIL_LIMIT: "Raise the mail limit (--mails-per-s {value})",
    ChangeKind.PAY_LATER: "Take bank transfers, or payment at the door (--payment later)",
}
_VERDICT_AFTER_CHANGE: Final = {
    Verdict.HOLDS: "Then it holds.",
    Verdict.SLOW: "Then it works, but slowly.",
    Verdict.CLOSE: "Then it is close.",
    Verdict.FAILS: "That alone is not enough.",
}
_EXCEEDED_LIMIT_TEXTS: Final = {
    TroubleKind.MEMORY: "memory runs out when {capacity} people wait",
    TroubleKind.PATIENCE: "only {capacity} people get an answer before their browsers give up",
    TroubleKind.PAYMENTS: "only {capacity} people can pay while their seats are held",
    TroubleKind.MAILS: "only {capacity} people get their mail within an hour",
}
_LIMIT_NAMES: Final = {
    TroubleKind.MEMORY: "the memory",
    TroubleKind.PAYMENTS: "the payment provider",
    TroubleKind.MAILS: "the mail server",
}
_WAIT_NAMES: Final = {
    WaitKind.ANSWER: "an answer",
    WaitKind.PAYMENT: "the payment",
    WaitKind.MAIL: "the mail",
}
_SLOW_WAIT_CAUSES: Final = {WaitKind.PAYMENT: "the payment provider", WaitKind.MAIL: "sending mails"}
_GIB: Final = 2**30


def print_as_json(result: PlanResult) -> None:
    """Print the prediction with everything that it is based on."""
    inputs = {"situation": result.situation, "setup": result.setup, "calibration": result.calibration}
    prediction = {"holds": result.prediction.holds, **msgspec.to_builtins(result.prediction)}
    print_json(prediction | msgspec.to_builtins(inputs))


def print_as_text(result: PlanResult) -> None:
    prediction = result.prediction
    print_text(_describe_verdict(result) + "\n")
    table = Table("", "likely", "range", box=None)
    for row in _rows(prediction, result.situation):
        table.add_row(*row)
    print_table(table)
    if prediction.trouble:
        print_text("These times assume that nobody gives up and nothing runs out.")
    if prediction.turned_away and result.setup.connections < limits.CONNECTIONS_MAX:
        print_text(
            "People retry because of the open-file limit. Without --open-files it is this shell's, "
            "and the service's may be higher."
        )
    if prediction.has_wide_range:
        print_text(
            "Some ranges are wide: near the server's limit, a little speed decides how long queues get."
        )
    print_text(f"\n{_describe_failure(prediction.failure)}\n")
    if draw := _describe_draw(result):
        print_text(f"{draw}\n")
    for number, change in enumerate(prediction.changes, 1):
        print_text(f"{number}. {_describe_change(change, prediction)}")
    print_text(("\n" if prediction.changes else "") + _describe_basis(result))


def _format_durations(*times_s: float) -> list[str]:
    """Format durations with coarse rounding, all in the unit that suits the shortest."""
    shortest_s = min(times_s)
    # Switch units at two minutes (after rounding) and at two hours. Values below 10 get one decimal.
    if shortest_s < 119.5:
        unit, unit_s = "s", 1
    elif shortest_s < 7_200:
        unit, unit_s = "min", 60
    else:
        unit, unit_s = "h", 3_600
    texts = []
    for time_s in times_s:
        value = time_s / unit_s
        decimals = 1 if value < 9.95 else 0
        texts.append(f"{value:,.{decimals}f} {unit}")
    return texts


def _format_estimate(time_s: Range) -> tuple[str, str]:
    """Return the likely time and its range."""
    low, likely, high = _format_durations(time_s.low, time_s.likely, time_s.high)
    if low == high:
        return likely, high
    low_number, _unit = low.split()
    return likely, f"{low_number} to {high}"


def _format_roughly(count: float) -> str:
    """Format a count with two significant digits, such as 12,000 for 12,345."""
    rounded = float(f"{count:.2g}")
    return f"{rounded:,.0f}"


def _describe_verdict(result: PlanResult) -> str:
    prediction = result.prediction
    trouble = result.prediction.trouble
    if trouble is None:
        likely, range_text = _format_estimate(prediction.total_wait_s)
        wait = f"the longest wait, for {_WAIT_NAMES[prediction.waits_for]}, is about {likely}"
        if range_text != likely:
            wait += f" ({range_text})"
        if prediction.total_wait_s.high < 1:
            wait = "nobody waits as long as a second"
        if prediction.turned_away:
            wait = f"up to {prediction.turned_away:,} people get a page that retries, and {wait}"
        return f"It {'holds' if prediction.holds else 'is slow'}: {wait}."
    capacity = f"{_format_roughly(trouble.people.low)} to {_format_roughly(trouble.people.high)}"
    reason = _EXCEEDED_LIMIT_TEXTS[trouble.kind].format(capacity=capacity)
    if trouble.kind is TroubleKind.MEMORY and trouble.people.high < 1:
        reason = "the processes alone need more memory than there is"
    if prediction.verdict is Verdict.CLOSE:
        return f"It is close, and may not hold: {reason}."
    return f"It does not hold for about {max(1, round(100 * trouble.share))} % of the people: {reason}."


def _rows(prediction: Prediction, situation: Situation) -> Iterator[tuple[str, str, str]]:
    def duration_row(name: str, time_s: Range) -> tuple[str, str, str]:
        return name, *_format_estimate(time_s)

    if situation.draw is DrawState.PENDING:
        yield "seats gone", "at the draw", ""
    elif situation.seats and prediction.sold_out_s:
        yield duration_row("seats gone", prediction.sold_out_s)
    else:
        yield "seats gone", "never" if situation.seats else "already", ""
    yield duration_row("half have an answer", prediction.half_answered_s)
    yield duration_row("all have an answer", prediction.all_answered_s)
    if _format_estimate(prediction.longest_wait_s) != _format_estimate(prediction.all_answered_s):
        yield duration_row("longest wait for an answer", prediction.longest_wait_s)
    limit = _LIMIT_NAMES.get(prediction.trouble.kind) if prediction.trouble else None
    if not limit and not prediction.holds:
        limit = _SLOW_WAIT_CAUSES.get(prediction.waits_for)
    slowest = _RESOURCE_NAMES[prediction.bottleneck] if prediction.bottleneck else "nothing"
    yield "first to give way", limit or slowest, ""
    memory = prediction.memory_bytes
    yield (
        "memory",
        f"{memory.likely / _GIB:,.1f} GiB",
        f"{memory.low / _GIB:,.1f} to {memory.high / _GIB:,.1f} GiB",
    )
    if prediction.turned_away:
        yield "wait on a page that retries", f"{prediction.turned_away:,} people", ""
    if prediction.paid_s:
        yield duration_row("last payment", prediction.paid_s)
    if prediction.mailed_s:
        yield duration_row("last mail", prediction.mailed_s)


def _describe_failure(failure: Failure) -> str:
    """Describe how much longer people wait if a process or a machine fails during the sale."""

    def source(*, is_rehearsed: bool) -> str:
        return "rehearsed here" if is_rehearsed else "from the manual"

    process_delay, machine_delay = _format_durations(failure.process_s, failure.node_s or failure.process_s)
    if failure.node_s is None:
        return (
            f"If Veltrix crashes at the worst moment, people wait about {process_delay} longer, and no "
            "accepted order is lost. If the machine fails, the sale stops until it is back."
        )
    recovery = failure.recovery
    return (
        f"If a process fails at the worst moment, people wait up to {process_delay} longer "
        f"({source(is_rehearsed=recovery.is_process_rehearsed)}), and {machine_delay} if a machine fails "
        f"({source(is_rehearsed=recovery.is_node_rehearsed)}). No accepted order is lost."
    )


def _after_and_before(after_s: float, before_s: Range) -> tuple[str, str]:
    """Format the duration after a suggested change, and the current duration as the table shows it."""
    return _format_durations(after_s, before_s.low)[0], _format_estimate(before_s)[0]


def _describe_change(change: Change, prediction: Prediction) -> str:
    value = (change.value or 0) // (_GIB if change.kind is ChangeKind.MEMORY else 1)
    text = _SUGGESTION_TEXTS[change.kind].format(value=value, processes=change.processes)
    metric = "an answer takes up to"
    before_s = prediction.longest_wait_s
    if change.kind is ChangeKind.MAIL_LIMIT and prediction.mailed_s:
        metric = "the last mail goes after"
        before_s = prediction.mailed_s
    after, before = _after_and_before(change.after_s, before_s)
    if after != before:
        text += f": {metric} {after} instead of {before}"
    if prediction.verdict is Verdict.HOLDS:
        return f"{text}."
    return f"{text}. {_VERDICT_AFTER_CHANGE[change.verdict]}"


def _describe_draw(result: PlanResult) -> str:
    """Return a note about the event's draw, a suggestion to use a draw, or an empty string."""
    situation = result.situation
    prediction = result.prediction
    draw = result.prediction.with_draw
    if situation.draw is DrawState.PENDING:
        text = "This event has a draw, so nobody has to hurry. The figures are for entering it (see --over)."
        is_full = situation.people > limits.DRAW_ENTRIES_MAX * situation.events
        return f"{text} A draw takes at most {limits.DRAW_ENTRIES_MAX:,} entries." if is_full else text
    if draw is None:
        return ""
    text = "Suggest a draw to the organizer: far more people come than there are seats, and speed decides."
    if draw.longest_wait_s + 1 <= prediction.longest_wait_s.likely:
        after, before = _after_and_before(draw.longest_wait_s, prediction.longest_wait_s)
        text += f" If they enter over a day, the longest wait is {after} instead of {before}."
    return text if prediction.holds else f"{text} {_VERDICT_AFTER_CHANGE[draw.verdict]}"


def _describe_basis(result: PlanResult) -> str:
    setup = result.setup
    day = datetime.fromtimestamp(result.calibration.measured_ms / 1000, UTC).date()
    setup_summary = (
        f"cores: {setup.cores:,}, HTTP processes: {setup.http_processes:,}, TLS: {setup.tls}, "
        f"cache: {'yes' if setup.has_cache else 'no'}, {setup.bandwidth_mbit:,.0f} Mbit/s, "
        f"connections per process: {setup.connections:,}"
    )
    if not result.prediction.is_extrapolated:
        return f"From measuring this machine on {day} ({setup_summary})."
    engines = (
        f" The engines share these cores, and PostgreSQL's primary can use {setup.database_cores:,}."
        if setup.is_cluster
        else ""
    )
    return f"Extrapolated from measuring this machine on {day} ({setup_summary}).{engines}"
