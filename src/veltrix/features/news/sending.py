"""The background job that sends news, in the steps that `features/messaging/message_sending.py` describes."""

from __future__ import annotations

from bisect import bisect_right
from operator import attrgetter

import msgspec

from veltrix.domain import limits
from veltrix.domain.events.event import EventStatus
from veltrix.domain.mail.spec import NEWS
from veltrix.features.invitations.quota import InvitationQuota
from veltrix.features.messaging.message_schemas import Message, MessageStatus, message_due_ms
from veltrix.features.messaging.message_sending import PAUSE_MS, MessageParams, MessageProgress, MessageSender
from veltrix.features.news.audiences import Audiences
from veltrix.features.news.presentation import EventPresenter, referral_of
from veltrix.foundation.jobs.runner import JobContext, JobKind, JobRunner
from veltrix.foundation.jobs.steps import At, NextStep, Step
from veltrix.foundation.records.store import Record
from veltrix.ports.access import ApiKey
from veltrix.ports.notification.admin_actions import MessageContent
from veltrix.ports.notification.notices import NoticeFilter
from veltrix.ports.system import Clock

_Context = JobContext[MessageParams, MessageProgress]


class NewsSender:
    def __init__(
        self,
        clock: Clock,
        jobs: JobRunner,
        messages: MessageSender,
        audiences: Audiences,
        presenter: EventPresenter,
        quota: InvitationQuota,
    ) -> None:
        self._clock = clock
        self._jobs = jobs
        self.messages = messages
        self.audiences = audiences
        self.presenter = presenter
        self.quota = quota
        self.job_kind = JobKind(NEWS, MessageParams, MessageProgress, self.step)

    async def schedule(self, key: ApiKey, message_id: str, message: Message) -> Message:
        """Start the sending job, which waits until the returned message is saved. A draft gets no job."""
        if message.body.send is None:
            return msgspec.structs.replace(message, status=MessageStatus.DRAFT)
        job = await self._jobs.start(
            key,
            self.job_kind,
            MessageParams(message_id, message.turn),
            dedup_key=f"{message_id} {message.turn}",
            due_ms=message_due_ms(message.body.send, None),
        )
        return msgspec.structs.replace(message, status=MessageStatus.SCHEDULED, job=job.id)

    async def step(self, context: _Context) -> NextStep:
        record = await self.messages.records.get(context.organizer, context.params.message)
        if record is None or record.value.turn < context.params.turn:
            return self.messages.wait_until_saved(context)
        message = record.value
        is_active = message.status in (MessageStatus.SCHEDULED, MessageStatus.SENDING)
        if message.job != context.id or message.body.send is None or not is_active:
            return Step.DONE
        if (due_ms := message_due_ms(message.body.send, None)) > self._clock.now_ms():
            return At(due_ms)
        events = await self.presenter.load(context.organizer, message.presented_events)
        if any(event.status is EventStatus.CANCELLED for event in events):
            return await self.messages.finish(record, "cancelled")
        if message.status is MessageStatus.SCHEDULED:
            texts = self.presenter.texts(message.body.texts, events, referral_of(message))
            return await self.messages.start_sending(record, MessageContent(texts, category=NEWS))
        if wait_ms := await self.messages.backlog_wait_ms(context, is_awaited=False):
            return At(self._clock.now_ms() + wait_ms)
        return await self._send_batch(context, record)

    async def _send_batch(self, context: _Context, record: Record[Message]) -> NextStep:
        """Queue the next recipients, as far as the daily limit admits the members among them."""
        organizer, message, progress = context.organizer, record.value, context.progress
        recipients = await self.audiences.recipients(organizer, message.audience, message.began_ms)
        start = bisect_right(recipients, progress.last_recipient, key=attrgetter("position"))
        context.job.total = context.job.done + len(recipients) - start
        batch = recipients[start : start + (progress.portion or limits.MESSAGE_PORTION_MIN)]
        if not batch:
            return await self.messages.finish(record)
        member_count = sum(recipient.is_member for recipient in batch)
        delayed_count = member_count - await self.quota.take(organizer, member_count)
        if batch := batch[: len(batch) - delayed_count]:
            progress.last_action = await self.messages.queue_action(
                organizer,
                NoticeFilter(ids=tuple(recipient.source for recipient in batch)),
                target=str(message.number),
                addresses=tuple(recipient.address for recipient in batch),
            )
            context.count("sent", len(batch))
            progress.last_recipient = batch[-1].position
            progress.portion = min(2 * len(batch), limits.MESSAGE_PORTION_MAX)
        return At(self.quota.next_day_ms() if delayed_count else self._clock.now_ms() + PAUSE_MS)
