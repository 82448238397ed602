"""Delays a mail while an earlier mail about the same order may not have been planned (queued) yet.

The notice store can only keep mails in sequence once they are stored. Mails come from three independent
sources: each partition's facts, fan-out jobs (mails to everybody at an event) and admin actions. After a
pause, these sources catch up in any order.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from veltrix.domain import limits
from veltrix.domain.mail.kinds import NoticeKind, spec_of
from veltrix.ports.notification.notices import ClaimedNotice, Notices
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock
from veltrix.services.notification.stores import NotificationStores


@dataclass(slots=True)
class PlanningHorizon:
    """Tracks `planned_ms`, the time up to which all notices are planned, apart from fan-outs."""

    notices: Notices
    queries: Queries
    stores: NotificationStores
    partitions: int
    clock: Clock
    planned_ms: int = 0
    _fan_outs_ms: dict[str, int] = field(default_factory=dict)
    """The time of each organizer's oldest unfinished fan-out. Other organizers do not wait for it."""

    def is_early(self, claimed: ClaimedNotice) -> bool:
        """Return whether the mail must wait because a mail that should precede it may not be planned yet.

        This applies to mails in a thread (a sequence about one order), to organizers' messages, and to mails
        to a payer, since a refund should follow the event's cancellation. `claimed.fence` grows with every
        claim, which bounds the wait if planning is stuck.
        """
        notice = claimed.notice
        horizon_ms = min(self.planned_ms, self._fan_outs_ms.get(notice.organizer, self.planned_ms))
        if notice.created_ms <= horizon_ms:
            return False
        is_about_order = notice.kind == NoticeKind.MESSAGE and not notice.is_news
        is_ordered = bool(notice.thread) or is_about_order or spec_of(notice.kind).for_payer
        # Each claim and each requeue increments `fence`, hence the factor of 2.
        return is_ordered and claimed.fence < 2 * limits.MAIL_ORDER_CLAIMS_MAX

    async def refresh(self) -> None:
        """Set `planned_ms` to the time of the oldest unplanned fact or admin action, or to now if there is
        none.
        """
        times_ms = [self.clock.now_ms()]
        positions = [
            (partition, await self.notices.position(partition)) for partition in range(self.partitions)
        ]
        # Read the fan-out jobs after the positions, because a job is stored when the position passes its
        # fact.
        fan_outs_ms: dict[str, int] = {}
        for job in await self.notices.jobs(limits.FAN_OUT_JOBS):
            if job.organizer not in fan_outs_ms:
                for fact in await self.queries.facts(job.partition, job.seq - 1, limit=1):
                    fan_outs_ms[job.organizer] = fact.log_time_ms
        for partition, after_seq in positions:
            times_ms += [fact.log_time_ms for fact in await self.queries.facts(partition, after_seq, limit=1)]
        progress = await self.stores.action_executor.progress()
        actions = await self.stores.notification_settings.actions(progress.seq, limit=1)
        times_ms += [action.created_ms for action in actions]
        self.planned_ms, self._fan_outs_ms = min(times_ms), fan_outs_ms
