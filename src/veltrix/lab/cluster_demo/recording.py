"""What the cluster demo has seen so far. The live view, the table and the report all show this recording.

Times are seconds of the monotonic clock.
"""

from __future__ import annotations

import time
from collections import defaultdict
from dataclasses import dataclass, field
from math import inf
from typing import Final

from veltrix.lab.browsers.pages import Result
from veltrix.lab.browsers.visit import Visit
from veltrix.lab.rehearsal.journeys import WAIT_GOAL_S, longest_wait_s
from veltrix.ops.setup.cluster_files.topology import Kind

LEADERS: Final = {
    Kind.PROCESSING: "Deciding process",
    Kind.KAFKA: "Kafka leader",
    Kind.ETCD: "etcd leader",
    Kind.POSTGRES: "PostgreSQL primary",
}
COLUMNS: Final = ("Phase", "New leader", "Buyers", "Errors", "Longest wait", "Goal", "Verdict")


@dataclass(slots=True)
class Leadership:
    """A period in which a node was seen to lead."""

    node: str
    from_s: float
    until_s: float


@dataclass(slots=True)
class Phase:
    """A part of the sale, with at most one fault at its beginning."""

    title: str
    from_s: float
    until_s: float = inf
    goal_s: float = WAIT_GOAL_S
    """The longest that a buyer should wait."""
    victim: str = ""
    """The name of the node that was killed."""
    takeover_s: float | None = None
    """How long after the fault another node was seen to lead."""


@dataclass(slots=True)
class Recording:
    """The history of a demo, and the present state of its cluster."""

    began_s: float = field(default_factory=time.monotonic)
    step: str = ""
    """The headline of the live view, which says what the demo is doing."""
    log: list[str] = field(default_factory=list)
    hints: dict[str, str] = field(default_factory=dict)
    """Addresses and commands to try, by their label."""
    states: dict[str, str] = field(default_factory=dict)
    """The state of each node, as in `veltrix cluster status`."""
    leaderships: defaultdict[Kind, list[Leadership]] = field(default_factory=lambda: defaultdict(list))
    figures: dict[str, float] = field(default_factory=dict)
    """The results of Prometheus's main queries."""
    alerts: dict[str, str] = field(default_factory=dict)
    """The alerts that are "pending" or "firing"."""
    rate_per_s: float = 0.0
    """The number of browsers per second that order free tickets."""
    rush: str = ""
    """A sentence with the result of the final rush."""
    visits: list[Visit] = field(default_factory=list)
    phases: list[Phase] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)
    verdict: str = ""
    """PASS or FAIL with its reason, once the demo has ended."""

    def clock(self, at_s: float) -> str:
        """Format a time as minutes and seconds since the beginning."""
        minutes, seconds = divmod(int(at_s - self.began_s), 60)
        return f"{minutes}:{seconds:02}"

    def note(self, text: str) -> None:
        self.log.append(f"{self.clock(time.monotonic())}  {text}")

    def announce(self, step: str) -> None:
        self.step = step
        self.note(step)

    def show_progress(self, text: str) -> None:
        self.step = f"Starting: {text}"

    def leader(self, kind: Kind) -> str:
        """Return the node that was last seen to lead, or ""."""
        return self.leaderships[kind][-1].node if self.leaderships[kind] else ""

    def see_leader(self, kind: Kind, node: str) -> None:
        now_s = time.monotonic()
        if node != self.leader(kind):
            self.leaderships[kind].append(Leadership(node, now_s, now_s))
            self.note(f"{LEADERS[kind]}: now {node}")
        self.leaderships[kind][-1].until_s = now_s

    def see_alerts(self, alerts: dict[str, str]) -> None:
        for name in sorted(self.alerts | alerts):
            if alerts.get(name) != self.alerts.get(name):
                self.note(f"Alert {name}: {alerts.get(name, 'ended')}")
        self.alerts = alerts

    def tickets_by_second(self) -> defaultdict[int, list[float]]:
        """Return the wait for each ticket, by the second in which the ticket appeared."""
        waits_s = defaultdict(list)
        for visit in self.visits:
            if visit.result is Result.TICKET:
                waits_s[visit.seen_ns // 10**9].append(visit.wait_s(visit.seen_ns))
        return waits_s

    def longest_current_wait_s(self) -> float:
        """Return the longest wait so far among the buyers who have no result yet."""
        now_ns = int(time.monotonic() * 1e9)
        return max((visit.wait_s(now_ns) for visit in self.visits if visit.is_waiting), default=0.0)

    def row(self, phase: Phase) -> list[str]:
        """Return a phase's values for `COLUMNS`.

        A buyer belongs to the phase in which they saw their result or, without one, in which they arrived.
        """
        visits = [
            visit
            for visit in self.visits
            if phase.from_s <= (visit.seen_ns or visit.arrived_ns) / 1e9 < phase.until_s
        ]
        errors = sum(visit.result is not Result.TICKET for visit in visits)
        wait_s = longest_wait_s(visits)
        is_unfinished = phase.until_s == inf
        if errors or is_unfinished:
            verdict = "FAIL"
        elif wait_s > phase.goal_s:
            verdict = "SLOW"
        else:
            verdict = "PASS"
        return [
            phase.title,
            "" if phase.takeover_s is None else f"{phase.takeover_s:.0f} s",
            str(len(visits)),
            str(errors),
            f"{wait_s:.1f} s",
            f"{phase.goal_s:g} s",
            verdict,
        ]
