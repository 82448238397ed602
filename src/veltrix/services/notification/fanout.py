"""Fan-out: creates the notices (queued mails) for a change that concerns all attendees of an event.

The change, such as the event's cancellation, is recorded as a fact. A stored `FanOut` job refers to the fact
and tracks the last registration processed, so the work proceeds in pages and survives restarts.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Final

from veltrix.domain import limits
from veltrix.domain.facts import Fact
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import (
    Addressee,
    all_addressees,
    changes_only_join_url,
    existed_at_change,
    is_in_fan_out,
)
from veltrix.domain.orders.registration import Registration
from veltrix.formats.formatting.venues import may_join
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import Fenced, PortError, Unavailable
from veltrix.ports.notification.message_barriers import MessageBarriers
from veltrix.ports.notification.notices import FanOut, Notice, Notices
from veltrix.ports.presentation import Presentations
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.simulated import buggify, sometimes
from veltrix.services.notification.metrics import NotificationMetrics
from veltrix.services.notification.notice_data import own_tickets
from veltrix.services.notification.planner import NoticeMaker
from veltrix.services.notification.previous_holders import payers_of_cancelled_event
from veltrix.services.notification.wait import wait_for_wakeup

_log = get_logger("notification")

FAN_OUT_PAGE: Final = 500


@dataclass(slots=True)
class FanOuts:
    """Processes one page of each open fan-out job in turn, so that a large event does not delay small
    events.
    """

    queries: Queries
    notices: Notices
    maker: NoticeMaker
    metrics: NotificationMetrics
    wake_dispatcher: Callable[[], None]
    throttle: Callable[[], Awaitable[None]]
    barriers: MessageBarriers | None = None
    presentations: Presentations | None = None
    _wake: asyncio.Event = field(default_factory=asyncio.Event)
    _stopping: bool = False

    def wake(self) -> None:
        """Signal that there is a new job."""
        self._wake.set()

    def stop(self) -> None:
        """Let `run` end after the current page."""
        self._stopping = True
        self._wake.set()

    async def run(self) -> None:
        """Run until stopped, retrying after errors."""
        backoff = _log.backoff("fan_out_interrupted", limits.BACKOFF_MIN_S, limits.BACKOFF_MAX_S)
        while not self._stopping:
            try:
                while await self.step() and not self._stopping:
                    pass
                backoff.record_success()
                # The timeout finds jobs that waited for a message, or that a lost process left behind.
                await wait_for_wakeup(self._wake, limits.FACTS_POLL_S, self.wake)
            except PortError as error:
                await asyncio.sleep(backoff.record_failure(error))
            except Exception:
                _log.exception("fan_out_failed")
                await asyncio.sleep(limits.BACKOFF_MAX_S)

    async def step(self) -> bool:
        """Create one page of notices for every open job. Return False if none could advance."""
        has_advanced = False
        for job in await self.notices.jobs(limits.FAN_OUT_JOBS):
            if self._stopping:
                return False
            await self.throttle()
            try:
                has_advanced |= await self._process_page(job)
            except Fenced:
                has_advanced = True  # another process recorded this page
        return has_advanced

    async def _process_page(self, job: FanOut) -> bool:
        """Create the job's next notices. Return False if the job waits for an earlier message."""
        # Read the job's fact, which is the first one after `seq - 1`.
        facts = await self.queries.facts(job.partition, after_seq=job.seq - 1, limit=1)
        if not facts or facts[0].seq != job.seq:
            raise Unavailable(f"fact {job.partition}/{job.seq} of a fan-out cannot be read")
        numbered_fact = facts[0]
        if self.barriers is not None and (event := numbered_fact.fact.event_after):
            versions = await self.barriers.versions(job.organizer)
            # A message that was sent before this change is still being queued, and must go first.
            if event.id in versions and versions[event.id] < event.version:
                return False
        # Simulations sometimes force tiny pages (`buggify`), and check that paging occurs (`sometimes`).
        page_size = 2 if buggify("fanout.tiny_page") else FAN_OUT_PAGE
        page = await self.queries.registrations(
            Filter(job.event, NoticeKind(job.kind).spec.audience), job.after_arrival, page_size
        )
        notices: list[Notice] = []
        for registration in page:
            if existed_at_change(registration, numbered_fact) and _concerns(numbered_fact.fact, registration):
                addressees = [
                    addressee
                    for addressee in all_addressees(registration, NoticeKind(job.kind))
                    if await self._should_notify(numbered_fact.fact, addressee)
                ]
                if job.kind == NoticeKind.EVENT_CANCELLED:
                    addressees += await payers_of_cancelled_event(
                        self.queries, numbered_fact.fact, registration
                    )
                notices += await self.maker.for_people(numbered_fact, addressees, planned=notices)
        is_last_page = len(page) < page_size
        if not is_last_page:
            sometimes("fanout.paged")
        # Assign the mails to their organizer's own mail account, if there is one.
        await self.maker.route(notices)
        await self.notices.advance(job, None if is_last_page else page[-1].arrival, notices)
        if notices:
            self.metrics.planned(job.kind, len(notices))
            self.wake_dispatcher()
        return True

    async def _should_notify(self, fact: Fact, addressee: Addressee) -> bool:
        """Return False if only the link for joining online changed, and the addressee does not get it."""
        event, order = fact.event_after, addressee.registration
        if not (self.presentations and event and event.spec.join_url and changes_only_join_url(fact)):
            return True
        # An addressee is identified by the key that encrypts their personal data.
        is_contact = addressee.key_id == order.payload.key_id
        ticket_numbers = None if is_contact else own_tickets(order, addressee.key_id, addressee.recipient)
        return bool((await self.presentations.find(event)).for_holder(event, order, ticket_numbers).join_url)


def _concerns(fact: Fact, registration: Registration) -> bool:
    if fact.event_after is not None and changes_only_join_url(fact):
        return may_join(fact.event_after, registration)
    return is_in_fan_out(fact, registration)
