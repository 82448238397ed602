"""The background job that mails invitations and their reminders.

Other mail has priority: a step waits while the mail queue has a backlog. Each mail is stored under a key made
of its invitation and round, so a repeated step, or another job, queues none twice.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar, Final

import msgspec

from veltrix.commands.event_cache import EventCache
from veltrix.domain import limits
from veltrix.domain.event import Event, EventStatus
from veltrix.domain.notices import EVENT_INVITATION, INVITATIONS
from veltrix.domain.outcomes import Refusal
from veltrix.encoding.change_webhooks import ChangeData, ChangeKind, invitation_subject
from veltrix.formatting.formatter import Formatter
from veltrix.formatting.mail_cards import EventCard, event_card, event_deadline
from veltrix.invitations.answers import InvitationAnswers, may_remind
from veltrix.invitations.quota import InvitationQuota
from veltrix.jobs.runner import JobContext, JobKind
from veltrix.messaging.direct_mail_rendering import DirectMail
from veltrix.messaging.direct_mails import DirectMailer, mail_language
from veltrix.messaging.mail_backlog import MailBacklog
from veltrix.messaging.record_webhooks import RecordWebhooks
from veltrix.messaging.suppressions import email_hashes, suppressed_categories
from veltrix.ports.notification.admin_actions import AdminAction
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock
from veltrix.records.invitations import Block, Invitation, InvitationStore, first_of_next_block
from veltrix.web.links import Links

_PAUSE_MS: Final = 1_000
_FINISHED: Final = {EventStatus.CANCELLED: Refusal.EVENT_CANCELLED, EventStatus.ENDED: Refusal.EVENT_ENDED}


@dataclass(frozen=True)
class EventInvitationMail(DirectMail):
    """`message` has the organizer's lines. Both links only open a page."""

    template: ClassVar[str] = EVENT_INVITATION
    with_cover: ClassVar[bool] = True
    card: EventCard
    message: Sequence[str]
    companions: int
    deadline: str
    is_reminder: bool
    yes_url: str
    no_url: str


class SendingParams(msgspec.Struct):
    """The numbers of the first and the last invitation. Those that were never sent are sent. With
    `remind_before_ms`, those that were sent by then are reminded."""

    first: int
    last: int
    remind_before_ms: int = 0


class SendingProgress(msgspec.Struct, omit_defaults=True):
    """`last_action` is the number of the admin action with the last mail."""

    next_number: int = 0
    last_action: int = 0


_Context = JobContext[SendingParams, SendingProgress]


class InvitationSender:
    def __init__(
        self,
        clock: Clock,
        links: Links,
        event_cache: EventCache,
        store: InvitationStore,
        answers: InvitationAnswers,
        quota: InvitationQuota,
        notification: NotificationPorts,
        mailer: DirectMailer,
        backlog: MailBacklog,
        webhooks: RecordWebhooks,
    ) -> None:
        self._clock = clock
        self._links = links
        self._event_cache = event_cache
        self._store = store
        self._answers = answers
        self._quota = quota
        self._notification = notification
        self._mailer = mailer
        self._backlog = backlog
        self._webhooks = webhooks
        self.job_kind = JobKind("invitations", SendingParams, SendingProgress, self.step)

    async def step(self, context: _Context) -> int | None:
        """Send the next mails of one block. The job ends when the event no longer takes registrations."""
        params, progress = context.params, context.progress
        event, first = (
            (await self._event_cache.find(context.event)).event,
            progress.next_number or params.first,
        )
        block = await self._store.block_of(event.organizer, event.id, first) if first <= params.last else None
        if block is None or closed_reason(event, self._clock.now_ms()) is not None:
            return None
        if await self._backlog.exists(event.organizer, progress.last_action):
            return self._clock.now_ms() + _PAUSE_MS
        due = await self._due(context, block, first)
        addresses = [
            email_hashes(self._links.signer, event.organizer, invitation.email)[0] for invitation in due
        ]
        categories = await suppressed_categories(self._notification, event.organizer, addresses)
        suppressed = {due[index].number for index, stopped in enumerate(categories) if INVITATIONS in stopped}
        wanted = [invitation for invitation in due if invitation.number not in suppressed]
        batch = wanted[: await self._quota.take(event.organizer, len(wanted))]
        if batch or suppressed:
            await self._send(context, event, block, batch, suppressed)
        if len(batch) < len(wanted):
            progress.next_number = wanted[len(batch)].number
            return self._quota.next_day_ms()
        is_full = len(due) == limits.INVITATIONS_PER_STEP
        progress.next_number = due[-1].number + 1 if is_full else first_of_next_block(first)
        if progress.next_number > params.last:
            return None
        return self._clock.now_ms() + _PAUSE_MS if batch else 0

    async def _due(self, context: _Context, block: Block, first: int) -> list[Invitation]:
        params, now_ms, due = context.params, self._clock.now_ms(), list[Invitation]()
        uses = await self._answers.counters(context.event)
        for invitation in block.invitations:
            is_wanted = invitation.sent_ms <= params.remind_before_ms and may_remind(invitation, now_ms)
            if is_wanted and first <= invitation.number <= params.last:
                await context.give_way()
                if await self._answers.is_unanswered(context.event, invitation, uses):
                    due.append(invitation)
            if len(due) == limits.INVITATIONS_PER_STEP:
                break
        return due

    async def _send(
        self, context: _Context, event: Event, block: Block, batch: Sequence[Invitation], suppressed: set[int]
    ) -> None:
        actions, settings = list[AdminAction](), self._notification.notification_settings
        for invitation in batch:
            await context.give_way()
            actions.append(await self._mail(event, invitation, block.messages[invitation.message]))
        numbers = await settings.add_actions(actions) if actions else []
        first_mails = {
            invitation_subject(event.id, invitation.number): ChangeData(
                event.organizer, event.id, invitation=invitation.number
            )
            for invitation in batch
            if not invitation.sent_ms
        }
        await self._webhooks.queue_all(event.organizer, ChangeKind.INVITATION_SENT, first_mails)
        mails = {invitation.number: number for invitation, number in zip(batch, numbers, strict=True)}
        for removed in await self._record(event, mails, suppressed):
            await settings.forget_payload(mails[removed])
        context.progress.last_action = max([context.progress.last_action, *numbers])
        context.count("sent", len(batch))
        if suppressed:
            context.count("suppressed", len(suppressed))

    async def _record(self, event: Event, mails: dict[int, int], suppressed: set[int]) -> set[int]:
        """Note the mail of each invitation. Returns those that were revoked or erased meanwhile."""
        now_ms, removed = self._clock.now_ms(), set(mails)

        def mark(block: Block) -> None:
            removed.update(mails)
            for invitation in block.invitations:
                removed.discard(invitation.number)
                invitation.is_suppressed |= invitation.number in suppressed
                mail = mails.get(invitation.number)
                if mail is None or mail in invitation.mails:
                    continue
                invitation.mails += (mail,)
                if invitation.sent_ms:
                    invitation.reminders, invitation.reminded_ms = invitation.reminders + 1, now_ms
                else:
                    invitation.sent_ms = now_ms

        await self._store.update(event.organizer, event.id, min({*mails, *suppressed}), mark)
        return removed

    async def _mail(self, event: Event, invitation: Invitation, message: str) -> AdminAction:
        spec, links = event.spec, self._links
        fmt = Formatter(mail_language(invitation.locale, spec), self._clock.now_ms(), read_later=True)
        url = f"{links.invitation_page(event.id, invitation.number, invitation.person)}?lang={fmt.language}"
        address = email_hashes(links.signer, event.organizer, invitation.email)[0]
        ends = [window.closes_ms or 0 for window in spec.windows]
        mail = EventInvitationMail(
            fmt.language,
            event_card(spec, invitation.locale, fmt),
            [line for line in message.splitlines() if line.strip()],
            companions_allowed(event, invitation),
            event_deadline(max(ends), spec, fmt, "by") if ends and all(ends) else "",
            bool(invitation.sent_ms),
            url,
            f"{url}&answer=no",
            event=event.id,
            unsubscribe=links.unsubscribe_page(event.organizer, address, INVITATIONS),
        )
        once = f"invitation {event.id} {invitation.number} {len(invitation.mails)}"
        return await self._mailer.prepare(
            event.organizer, invitation.email, invitation.name, mail, EVENT_INVITATION, once
        )


def closed_reason(event: Event, now_ms: int) -> Refusal | None:
    """Why nobody can accept an invitation to the event, now or later."""
    if event.status is not EventStatus.OPEN:
        return _FINISHED.get(event.status, Refusal.NOT_OPEN)
    windows = event.spec.windows
    is_over = windows and all(
        window.closes_ms is not None and window.closes_ms <= now_ms for window in windows
    )
    return Refusal.WINDOW_OVER if is_over else None


def companions_allowed(event: Event, invitation: Invitation) -> int:
    """The event's own limits apply too."""
    spec = event.spec
    most = min(spec.seats_per_registration, spec.seats_per_person or spec.seats_per_registration)
    return min(invitation.companions, most - 1)
