"""Runs the sale of the cluster demo.

Buyers order continuously while one leader after another is killed, and then a crowd orders at once. Killed
nodes stay down until the last fault is over, so only a failover can end a wait, and alerts have time to fire.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from veltrix.lab.browsers.pages import Result
from veltrix.lab.browsers.visit import Visit
from veltrix.lab.cluster.local import ClusterError
from veltrix.lab.cluster_demo.recording import LEADERS, Phase, Recording
from veltrix.lab.load.options import LoadOptions
from veltrix.lab.rehearsal.commands import audit
from veltrix.lab.rehearsal.faults import FAULTS_BY_NAME, Fault, FaultContext
from veltrix.lab.rehearsal.journeys import browse, fit_rate, longest_wait_s
from veltrix.lab.rehearsal.rehearse import wait_until_ready
from veltrix.lab.rehearsal.rush import Rush, run_rush
from veltrix.lab.rehearsal.stage import PATIENCE_S, Stage

_FAULTS: Final = ("processing-kill", "kafka-leader-kill", "etcd-leader-kill", "postgres-node-kill")
_RATE_MAX_PER_S: Final = 50.0
_PAYING_PER_S: Final = 1.0
RUSH_BROWSERS: Final = 10_000
_TRIAL_S: Final = 6.0
_CALM_S: Final = 14.0
"""How long the sale goes on between a recovery and the next fault."""
_SALE_MAX_S: Final = 1800.0
_POLL_S: Final = 0.2


class Sale:
    """Sells the tickets of a free and a paid event, and writes what happens into the recording."""

    def __init__(
        self, stage: Stage, free_event: str, paid_event: str, context: FaultContext, recording: Recording
    ) -> None:
        self._stage = stage
        self._free_event = free_event
        self._paid_event = paid_event
        self._context = context
        self._recording = recording
        self._is_open = False

    async def play(self) -> None:
        """Choose a load, sell through all faults, let the crowd in, and record the verdict."""
        recording = self._recording
        recording.rate_per_s = await fit_rate(_RATE_MAX_PER_S, self._trial, recording.announce)
        if recording.rate_per_s < _RATE_MAX_PER_S:
            recording.note(f"This machine is too slow for {_RATE_MAX_PER_S:g} a second, so the load is lower")
        selling = asyncio.create_task(self.sell(recording.rate_per_s))
        try:
            await self._play_phases()
            self._is_open = False
            await _wait_for("the last buyers", lambda: all(visit.result for visit in recording.visits))
            recording.phases[-1].until_s = time.monotonic()
            recording.announce("Checking every order and mail")
            await selling
            await self._play_rush()
        except ClusterError as error:
            recording.failures.append(str(error))
        finally:
            selling.cancel()
        await self._judge()

    async def sell(self, rate_per_s: float, duration_s: float = _SALE_MAX_S) -> list[Visit]:
        """Let buyers arrive for both events, and then check their orders and mails."""
        load = LoadOptions(
            url=self._stage.url,
            api_key=self._stage.api_key,
            duration_s=duration_s,
            patience_s=PATIENCE_S,
            mail_timeout_s=PATIENCE_S,
            spools=(self._stage.spool,),
        )
        self._is_open = True
        reports = await asyncio.gather(
            *(
                browse(self._stage, replace(load, rate_per_s=per_s), event, admit=self._admit)
                for event, per_s in ((self._free_event, rate_per_s), (self._paid_event, _PAYING_PER_S))
            )
        )
        self._recording.failures += [failure for report in reports for failure in report.failures]
        return [visit for report in reports for visit in report.visits]

    def _admit(self, visit: Visit) -> bool:
        if self._is_open:
            self._recording.visits.append(visit)
        return self._is_open

    async def _trial(self, rate_per_s: float) -> float:
        """Sell at this rate for a few seconds, and return the longest wait of a buyer."""
        return longest_wait_s(await self.sell(rate_per_s, _TRIAL_S))

    async def _play_rush(self) -> None:
        recording = self._recording
        browsers = round(RUSH_BROWSERS * recording.rate_per_s / _RATE_MAX_PER_S)
        recording.announce(f"{browsers:,} browsers order at once")
        self._is_open = True
        report = await run_rush(self._stage, Rush(browsers), self._admit)
        recording.failures += report.failures
        recording.rush = (
            f"Then {browsers:,} browsers ordered at once, and the last ticket appeared after "
            f"{report.seen_after_s(1.0):.0f} s."
        )

    async def _play_phases(self) -> None:
        recording = self._recording
        recording.announce(f"{recording.rate_per_s:g} browsers a second order free tickets, and a few pay")
        self._begin("No fault")
        await self._wait_for_tickets()
        for name in _FAULTS:
            await self._survive(FAULTS_BY_NAME[name])
        recording.announce("Restarting the killed nodes")
        self._begin("Nodes restarted")
        await wait_until_ready(self._stage.cluster)
        recording.announce("All nodes are back")

    async def _survive(self, fault: Fault) -> None:
        """Inject the fault, and wait until another node leads and buyers get tickets again."""
        recording = self._recording
        await asyncio.to_thread(fault.inject, self._context)
        victim = self._context.victims[-1]
        role = LEADERS[victim.kind]
        recording.see_leader(victim.kind, victim.name)
        recording.announce(f"{role} killed: {victim.name}")
        phase = self._begin(f"{role} killed")
        phase.victim = victim.name
        phase.goal_s += fault.goal_s or 0
        await _wait_for(f"a successor of {victim.name}", lambda: recording.leader(victim.kind) != victim.name)
        recording.step = f"{recording.leader(victim.kind)} has taken over from {victim.name}"
        phase.takeover_s = time.monotonic() - phase.from_s
        await self._wait_for_tickets()

    def _begin(self, title: str) -> Phase:
        phases = self._recording.phases
        phase = Phase(title, time.monotonic())
        if phases:
            phases[-1].until_s = phase.from_s
        phases.append(phase)
        return phase

    async def _wait_for_tickets(self) -> None:
        """Wait until all present buyers and the next one are served, so that no wait spans two faults."""
        visits = self._recording.visits
        count = len(visits) + 1

        def are_served() -> bool:
            return len(visits) >= count and all(visit.result is not None for visit in visits[:count])

        await _wait_for("tickets", are_served)
        await asyncio.sleep(_CALM_S)

    async def _judge(self) -> None:
        recording = self._recording
        recording.announce("Auditing: replaying Kafka's log against PostgreSQL")
        if unserved := sum(visit.result is not Result.TICKET for visit in recording.visits):
            recording.failures.append(f"{unserved} buyers have no ticket")
        report = await asyncio.to_thread(audit, self._stage.cluster)
        if report.get("verdict") != "PASS":
            recording.failures.append(f"the audit failed: {report.get('reason')}")
        if recording.failures:
            recording.verdict = f"FAIL: {'; '.join(recording.failures)}"
        else:
            recording.verdict = (
                "PASS: every buyer has a ticket and its mail, and saw no error page. No order is lost or "
                f"doubled. The audit replayed {report['commands']:,} commands, and found no difference."
            )
            # The last cell of a row is the verdict of its phase.
            if slow := [phase.title for phase in recording.phases if recording.row(phase)[-1] == "SLOW"]:
                recording.verdict += f" Phases with a wait above the goal: {', '.join(slow)}."


async def _wait_for(what: str, has_happened: Callable[[], bool]) -> None:
    deadline_s = time.monotonic() + PATIENCE_S
    while not has_happened():
        if time.monotonic() > deadline_s:
            raise ClusterError(f"still waiting for {what} after {PATIENCE_S:.0f} s")
        await asyncio.sleep(_POLL_S)
