"""Alerts the operator when a problem begins, changes or is resolved."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from veltrix.app.disk_check import is_unwritable_disk
from veltrix.app.problems.announced import Announced, AnnouncedStore
from veltrix.app.problems.destinations import Send
from veltrix.app.problems.monitor import ProblemMonitor
from veltrix.domain import limits
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.logging import get_logger
from veltrix.observability.masking import mask_text
from veltrix.observability.problems import ProblemKind
from veltrix.ports.coordinator import Coordinator
from veltrix.ports.errors import PortError

_log = get_logger("problems")

MANUAL_PAGES: Final = {
    ProblemKind.BACKUP_FAILED: "operators/backup.md#back-up-and-restore",
    ProblemKind.BACKUP_OLD: "operators/backup.md#back-up-and-restore",
    ProblemKind.BACKUP_GAP: "operators/backup.md#if-the-repository-fails",
    ProblemKind.REDUNDANCY: "operators/cluster.md#stop-a-machine",
    ProblemKind.FAILOVER: "operators/early-failover.md#if-a-promotion-is-held-back",
    ProblemKind.CERTIFICATE: "runbooks.md#veltrixcertificateexpires",
    ProblemKind.PUBLIC_ADDRESS: "operators/monitoring.md#get-alerts",
    ProblemKind.REPLICA: "operators/backup.md#replicate-continuously",
    ProblemKind.DATABASE: "operators/backup.md#restore",
    ProblemKind.DISK: "runbooks.md#veltrixdiskfills",
    ProblemKind.MAIL: "operators/mail.md",
    ProblemKind.PAYMENTS: "runbooks.md#veltrixproviderfails",
    ProblemKind.STALLED: "runbooks.md#veltrixworkstalled",
    ProblemKind.OTHER: "operators/troubleshooting.md",
}
_ALERTED_BY_SUBJECT: Final = (
    ProblemKind.MAIL,
    ProblemKind.PAYMENTS,
    ProblemKind.REDUNDANCY,
    ProblemKind.CERTIFICATE,
)
"""Kinds with a separate problem for each account, engine or certificate."""
_FIGURE: Final = re.compile(r" \d[\d,.]*(?= |$)")


@dataclass(slots=True)
class OperatorAlerts:
    """Sends alerts and heartbeats in periodic rounds. A crash right after sending can repeat an alert."""

    monitor: ProblemMonitor
    destinations: Mapping[str, Send]
    heartbeat: Callable[[], Awaitable[None]]
    store: AnnouncedStore
    base_url: str
    _rounds: list[dict[str, Diagnosis]] = field(default_factory=list)
    """The problems of each recent round, by identity.

    A problem opens once every round has it, and ends once no round does.
    """
    _open: dict[str, Diagnosis] = field(default_factory=dict)
    _stored: Announced | None = None
    """The content of `store`, or None until it has been loaded."""
    _announced: Announced = field(default_factory=dict)
    """The open problems that each destination has been alerted to."""

    async def run_when_elected(self, coordinator: Coordinator) -> None:
        """Send alerts while holding the "alerts" lease, so that only one process of a cluster sends them."""
        while True:
            with suppress(PortError):  # failures of engines are reported elsewhere
                grant = await coordinator.acquire("alerts")
                try:
                    await self.run(until=grant.lost.is_set)
                finally:
                    await coordinator.release(grant)
            await asyncio.sleep(limits.ALERT_INTERVAL_S)

    async def run(self, until: Callable[[], bool] = lambda: False) -> None:
        self._rounds, self._stored, self._announced = [], None, {}  # another process may have sent alerts
        while not until():
            try:
                await self.run_round()
            except PortError as error:
                _log.warning("alert_not_sent", setting="alerts.heartbeat_url", error=str(error))
            except Exception:
                _log.exception("checking_failed")
            await asyncio.sleep(limits.ALERT_INTERVAL_S)

    async def run_round(self) -> None:
        """Send pending alerts, and then the heartbeat.

        If every destination fails, the heartbeat is skipped, so that the heartbeat service raises the alarm.
        """
        self._update_open_problems()
        if self._stored is None:
            with suppress(PortError, OSError):  # alerts must go out even if this store is broken
                self._stored = await self.store.load()
                self._announced = self._stored | self._announced
        up_to_date = [await self._send_alerts(name) for name in self.destinations]
        if self._announced != self._stored and self._stored is not None:
            with suppress(PortError, OSError):
                await self.store.save(self._announced)
                self._stored = dict(self._announced)
        all_destinations_failed = up_to_date and not any(up_to_date)
        if not all_destinations_failed:
            await self.heartbeat()

    def _update_open_problems(self) -> None:
        current = {_identity(problem): problem for problem in self.monitor.diagnose()}
        self._rounds = [*self._rounds, current][-limits.ALERT_ROUNDS :]
        still_open = {key: problem for key, problem in self._open.items() if self._times_seen(key) > 0}
        lasting = {key: current[key] for key in current if self._times_seen(key) == limits.ALERT_ROUNDS}
        self._open = still_open | lasting
        # A disk that cannot be written has stopped the sales, and does not recover by itself.
        urgent = {key: problem for key, problem in current.items() if is_unwritable_disk(problem)}
        if urgent:
            others = {
                key: problem for key, problem in self._open.items() if problem.check != ProblemKind.DISK
            }
            self._open = others | urgent
        # Alternating problems of one group, such as "full" and "nearly full", count as one lasting problem.
        for key, problem in current.items():
            group = _group(problem)
            rounds_seen = sum(group in map(_group, problems.values()) for problems in self._rounds)
            is_group_open = group in map(_group, self._open.values())
            if rounds_seen == limits.ALERT_ROUNDS and not is_group_open:
                self._open[key] = problem

    def _times_seen(self, key: str) -> int:
        return sum(key in problems for problems in self._rounds)

    def _has_ended(self, problem: Diagnosis) -> bool:
        return (
            len(self._rounds) == limits.ALERT_ROUNDS
            and not self._times_seen(_identity(problem))
            and not self.monitor.is_unknown(ProblemKind(problem.check))
        )

    async def _send_alerts(self, name: str) -> bool:
        """Send new and resolved problems to a destination in one message. Return whether it is up to date."""
        announced = self._announced.get(name, [])
        announced_keys = set(map(_identity, announced))
        new_problems = [problem for key, problem in self._open.items() if key not in announced_keys]
        ended = list(filter(self._has_ended, announced))
        # A disk that was nearly full and is full now has not recovered.
        groups_with_unannounced_problems = {
            _group(problem)
            for problems in self._rounds
            for key, problem in problems.items()
            if key not in announced_keys
        }
        resolved = [problem for problem in ended if _group(problem) not in groups_with_unannounced_problems]
        if not new_problems and not resolved:
            return True
        parts = [self._describe(problem) for problem in new_problems]
        parts += [f"Resolved: {problem.subject}" for problem in resolved]
        subject = f"Problem: {new_problems[0].subject}" if new_problems else parts[0]
        try:
            await self.destinations[name](subject, "\n\n".join(parts))
        except PortError as error:
            _log.warning("alert_not_sent", setting=name, error=str(error))
            return False
        if any(map(is_unwritable_disk, new_problems)):  # it replaces the warning about the same disk
            ended += [problem for problem in announced if problem.check == ProblemKind.DISK]
        self._announced[name] = [problem for problem in announced if problem not in ended] + new_problems
        return True

    def _describe(self, problem: Diagnosis) -> str:
        page = MANUAL_PAGES[ProblemKind(problem.check)]
        return (
            f"Problem: {mask_text(problem.problem)}\nWhat to do: {problem.remedy}\n"
            f"Manual: {self.base_url}/docs/{page}"
        )


def _identity(problem: Diagnosis) -> str:
    """Return the key that identifies a problem across rounds: its subject, without figures that change."""
    return problem.subject if problem.check in _ALERTED_BY_SUBJECT else _FIGURE.sub("", problem.subject)


def _group(problem: Diagnosis) -> str:
    """Return a name for the problems that can replace each other."""
    return problem.subject if problem.check in _ALERTED_BY_SUBJECT else problem.check
