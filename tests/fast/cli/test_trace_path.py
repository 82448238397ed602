"""Tests of the step durations in the trace of a registration, from the request to its notices (mails and
webhooks).

The command is requested ("asked"), appended to the log, decided and published. Each notice is then created
("planned") and sent. A step's duration is the time since the preceding step.
"""

from __future__ import annotations

from veltrix.cli.trace_path import CommandTrace, NoticeTrace, Step, with_elapsed_times
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.outcomes import Decision, Outcome
from veltrix.ports.notification.notices import AttemptRow


def make_trace(
    *notices: NoticeTrace, committed_ms: int | None = 110, published_ms: int | None = 120
) -> CommandTrace:
    """Return the trace of a registration that was requested at 100 ms and appended at 101 ms."""
    decision = Decision(
        partition=0,
        offset=7,
        outcome=Outcome.ACCEPTED,
        log_time_ms=100,
        rules_version=NEWEST_RULES,
        command="cmd",
        kind="register",
        first_seq=3,
        facts=1,
    )
    return CommandTrace(
        offset=7,
        kind="register",
        command="cmd",
        trace_id="",
        received_ms=100,
        append_ms=101,
        decision=decision,
        published=True,
        notices=list(notices),
        committed_ms=committed_ms,
        published_ms=published_ms,
    )


def make_notice(planned_ms: int | None, *attempts: AttemptRow) -> NoticeTrace:
    return NoticeTrace(
        "ntc",
        kind="confirmed",
        channel="email",
        status="accepted",
        detail="",
        planned_ms=planned_ms,
        attempts=list(attempts),
    )


def step_durations(steps: list[Step]) -> list[tuple[str, int | None]]:
    return [(step.name, after_ms) for step, after_ms in with_elapsed_times(steps)]


def test_each_notice_is_timed_from_publication_not_from_previous_notice():
    first = make_notice(
        130, AttemptRow(number=1, started_ms=140, ended_ms=5_000, outcome="accepted", code=250, detail="")
    )
    second = make_notice(
        131, AttemptRow(number=1, started_ms=150, ended_ms=152, outcome="accepted", code=200, detail="")
    )
    assert step_durations(make_trace(first, second).steps()) == [
        *(("asked", None), ("appended", 1), ("decided", 9), ("published", 10)),
        *(("planned", 10), ("sending", 10), ("sent", 4_860)),
        *(("planned", 11), ("sending", 19), ("sent", 2)),
    ]


def test_step_without_timestamp_is_included_in_next_timed_step():
    old = make_notice(
        None, AttemptRow(number=1, started_ms=140, ended_ms=141, outcome="accepted", code=250, detail="")
    )
    assert step_durations(make_trace(old, committed_ms=None, published_ms=None).steps()) == [
        *(("asked", None), ("appended", 1), ("decided", None), ("published", None)),
        *(("planned", None), ("sending", 39), ("sent", 1)),
    ]
