"""The steps of a registration's path, and the time that each took."""

from __future__ import annotations

from veltrix.cli.trace_path import Step, Told, Walk, timed
from veltrix.domain.outcomes import Decision, Outcome
from veltrix.ports.notification.notices import AttemptRow


def walk(*told: Told, committed_ms: int | None = 110, published_ms: int | None = 120) -> Walk:
    """A registration that was asked for at 100."""
    decision = Decision(0, 7, Outcome.ACCEPTED, 100, 1, "cmd", "register", first_seq=3, facts=1)
    return Walk(
        *(7, "register", "cmd", "", 100, 101, decision, True, list(told)),
        committed_ms=committed_ms,
        published_ms=published_ms,
    )


def told(planned_ms: int | None, *attempts: AttemptRow) -> Told:
    """A notice with its attempts."""
    return Told("ntc", "confirmed", "email", "accepted", "", planned_ms, list(attempts))


def after(steps: list[Step]) -> list[tuple[str, int | None]]:
    """The steps with the time that each took."""
    return [(step.name, after_ms) for step, after_ms in timed(steps)]


def test_notices_do_not_wait_for_each_other():
    """Each was planned so long after the facts went out, however long the one before it was on its way."""
    first = told(130, AttemptRow(1, 140, 5_000, "accepted", 250, ""))
    second = told(131, AttemptRow(1, 150, 152, "accepted", 200, ""))
    assert after(walk(first, second).steps()) == [
        *(("asked", None), ("appended", 1), ("decided", 9), ("published", 10)),
        *(("planned", 10), ("sending", 10), ("sent", 4_860)),
        *(("planned", 11), ("sending", 19), ("sent", 2)),
    ]


def test_what_has_no_time_is_part_of_the_next_step():
    """Steps whose time nobody kept share that of the next one that has one."""
    old = told(None, AttemptRow(1, 140, 141, "accepted", 250, ""))
    assert after(walk(old, committed_ms=None, published_ms=None).steps()) == [
        *(("asked", None), ("appended", 1), ("decided", None), ("published", None)),
        *(("planned", None), ("sending", 39), ("sent", 1)),
    ]
