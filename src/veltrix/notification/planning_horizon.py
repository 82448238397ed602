"""Delays a mail while an earlier mail about the same order may not be planned yet.

The notice store only orders the mails that it has. Partitions, fan-outs and direct mails are planned
independently, and after a pause they catch up in any order.
"""

from __future__ import annotations

from dataclasses import dataclass

from veltrix.domain import limits
from veltrix.domain.mail.kinds import spec_of
from veltrix.notification.stores import NotificationStores
from veltrix.ports.notification.notices import Claimed, Notices
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock


@dataclass(slots=True)
class PlanningHorizon:
    """Tracks `planned_ms`, the time up to which all notices are planned."""

    notices: Notices
    queries: Queries
    stores: NotificationStores
    partitions: int
    clock: Clock
    planned_ms: int = 0

    def is_early(self, claimed: Claimed) -> bool:
        """Return whether a claimed mail may have unplanned predecessors: in its thread, or the event
        cancellation that caused its refund.

        The wait is bounded, in case planning is stuck.
        """
        notice = claimed.notice
        return (
            notice.created_ms > self.planned_ms
            and (bool(notice.thread) or spec_of(notice.kind).for_payer)
            and claimed.fence < 2 * limits.MAIL_ORDER_CLAIMS_MAX
        )

    async def refresh(self) -> None:
        times_ms = [self.clock.now_ms()]
        positions = [(number, await self.notices.position(number)) for number in range(self.partitions)]
        # After the positions, because a job is recorded when the position passes its fact.
        positions += [(job.partition, job.seq - 1) for job in await self.notices.jobs(1)]
        for partition, after_seq in positions:
            times_ms += [fact.log_time_ms for fact in await self.queries.facts(partition, after_seq, 1)]
        progress = await self.stores.action_executor.progress()
        actions = await self.stores.notification_settings.actions(progress.seq, 1)
        times_ms += [action.created_ms for action in actions]
        self.planned_ms = min(times_ms)
