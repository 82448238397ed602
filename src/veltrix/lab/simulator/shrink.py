"""Reduces a failing simulation plan to a small plan that still fails, by delta debugging.

It removes clients (`visits`), faults (`strikes`), forced rare code paths (`sites`) and lowered limits
(`bounds`). Removing an entry affects the others only through message timing, so the remaining entries are
what the failure needs. A complaint is the message of a violated invariant.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from typing import Any, Final

from veltrix.domain.values import replace
from veltrix.lab.simulator.explore import Run
from veltrix.lab.simulator.plans import FAULT_OVERRUN_S, Plan

_VARIABLE_PARTS: Final = re.compile(r"[a-z]{3,}_[0-9a-f]+|\d[\d_.,:-]*|'[^']*'")
MIN_SECONDS: Final = 1.0


def kind_of(complaint: str) -> str:
    """Return a complaint without its numbers and ids, to recognize the same kind of failure."""
    return re.sub(r"\s+", " ", _VARIABLE_PARTS.sub("…", complaint))[:80]


class Shrinker:
    """Reduces a plan while `fails` returns True. `tried` counts the runs."""

    def __init__(
        self,
        fails: Callable[[Plan], bool],
        *,
        max_runs: int = 300,
        on_progress: Callable[[int, Plan], None] | None = None,
    ) -> None:
        self._fails = fails
        self._max_runs = max_runs
        self._on_progress = on_progress
        self.tried = 0

    def shrink(self, plan: Plan) -> Plan:
        """Return a plan from which no single part can be removed, or the smallest one found within the run
        limit.
        """
        plan = self._shorten(plan)
        size = None
        while size != plan.size() and self.tried < self._max_runs:
            size = plan.size()
            plan = self._remove_entries(plan, "visits")
            plan = self._remove_entries(plan, "strikes")
            plan = self._remove_entries(self._remove_entries(plan, "sites"), "bounds")
            plan = self._shorten(plan)
        return plan

    def _shorten(self, plan: Plan) -> Plan:
        """End the plan earlier: first by halves, then right after its last event."""
        while plan.seconds > MIN_SECONDS:
            shorter = plan.truncated(round(max(MIN_SECONDS, plan.seconds / 2), 3))
            if shorter == plan or not self._still_fails(shorter):
                break
            plan = shorter
        last_s = max(
            [MIN_SECONDS, *(visit.at_s for visit in plan.visits)]
            + [strike.at_s - FAULT_OVERRUN_S for strike in plan.strikes]
        )
        trimmed = plan.truncated(round(last_s + 0.001, 3))
        return trimmed if trimmed.seconds < plan.seconds and self._still_fails(trimmed) else plan

    def _remove_entries(self, plan: Plan, name: str) -> Plan:
        """Remove as much as possible from one list: first large parts, then smaller ones, then single
        entries."""
        entries: Sequence[Any] = getattr(plan, name)
        chunk_count = 2
        while entries and self.tried < self._max_runs:
            chunk_size = max(1, len(entries) // chunk_count)
            for start in range(0, len(entries), chunk_size):
                remaining = (*entries[:start], *entries[start + chunk_size :])
                candidate = _with_entries(plan, name, remaining)
                if self._still_fails(candidate):
                    plan = candidate
                    entries = remaining
                    chunk_count = max(2, chunk_count - 1)
                    break
            else:
                if chunk_size == 1:
                    break
                chunk_count = min(len(entries), 2 * chunk_count)
        return plan

    def _still_fails(self, plan: Plan) -> bool:
        if self.tried >= self._max_runs:
            return False
        self.tried += 1
        fails = self._fails(plan)
        if fails and self._on_progress is not None:
            self._on_progress(self.tried, plan)
        return fails


def _with_entries(plan: Plan, name: str, entries: tuple[Any, ...]) -> Plan:
    """Return a copy of the plan whose field `name` is set to `entries`."""
    changes: dict[str, Any] = {name: entries}
    return replace(plan, **changes)


def shrink_run(
    failed_run: Run,
    run_plan: Callable[[Plan], Run],
    *,
    max_runs: int = 300,
    on_progress: Callable[[int, Plan], None] | None = None,
) -> tuple[Plan, str]:
    """Return the smallest plan found that fails like this run, and its first complaint."""
    assert failed_run.plan is not None and failed_run.complaints, "only a failed run can be shrunk"
    kinds = {kind_of(complaint) for complaint in failed_run.complaints}
    latest_complaint = failed_run.complaints[0]

    def fails(plan: Plan) -> bool:
        nonlocal latest_complaint
        complaints = run_plan(plan).complaints
        matching_complaints = [complaint for complaint in complaints if kind_of(complaint) in kinds]
        if matching_complaints:
            latest_complaint = matching_complaints[0]
        return bool(matching_complaints)

    smallest_plan = Shrinker(fails, max_runs=max_runs, on_progress=on_progress).shrink(failed_run.plan)
    return smallest_plan, latest_complaint
