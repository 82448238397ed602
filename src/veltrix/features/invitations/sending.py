"""The background job that mails invitations, reminders, and news of the event's change or cancellation.

Invitations are numbered per event and stored in blocks. Each mail is queued as an admin action, which is a
task for the notification service. A step waits until the previous step's mails have left. Each mail has an
idempotency key, so neither a repeated step nor another job queues it twice.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from veltrix.domain.codes import locked_ticket_types
from veltrix.domain.events.event import Event, EventSpec, EventStatus, Window
from veltrix.domain.mail.announcements import changes_since
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.mail.spec import INVITATIONS
from veltrix.domain.outcomes import Refusal
from veltrix.features.invitations.answers import InvitationAnswers, may_remind
from veltrix.features.invitations.delivery import deliveries_of
from veltrix.features.invitations.quota import InvitationQuota
from veltrix.features.invitations.store import (
    Block,
    Invitation,
    InvitationStore,
    companions_allowed,
    first_of_next_block,
)
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.features.messaging.direct_mails import DirectMailer
from veltrix.features.messaging.mail_backlog import MailBacklog
from veltrix.features.messaging.suppressions import email_hashes, suppressed_categories
from veltrix.formats.encoding.change_webhooks import ChangeData, ChangeKind, invitation_subject
from veltrix.formats.formatting.event_changes import NO_CHANGE, ChangeText, change_text
from veltrix.formats.formatting.formats import local_datetime
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.mail_cards import EventCard, event_card, event_deadline
from veltrix.formats.texts import texts
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.jobs.runner import JobContext, JobKind
from veltrix.foundation.jobs.steps import At, NextStep, Step
from veltrix.foundation.records.record_webhooks import RecordWebhooks
from veltrix.foundation.web.links import Links
from veltrix.ports.notification.admin_actions import AdminAction
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock

_PAUSE_MS: Final = 1_000
_INVITATIONS_PER_STEP: Final = 100
_REFUSAL_BY_STATUS: Final = {
    EventStatus.CANCELLED: Refusal.EVENT_CANCELLED,
    EventStatus.ENDED: Refusal.EVENT_ENDED,
}


@dataclass(frozen=True)
class EventInvitationMail(DirectMail):
    """The template data of an invitation or reminder. Its links open a page and do not record an answer."""

    kind = NoticeKind.EVENT_INVITATION
    card: EventCard
    """The summary of the event that the mail shows."""
    message: Sequence[str]
    """The lines of the organizer's message."""
    host: str
    price: str
    has_several_prices: bool
    companions: int
    deadline: str
    is_reminder: bool
    yes_url: str
    no_url: str
    change: ChangeText = NO_CHANGE


@dataclass(frozen=True)
class InvitationCancelledMail(DirectMail):
    kind = NoticeKind.INVITATION_CANCELLED
    card: EventCard


class SendingParams(msgspec.Struct, omit_defaults=True):
    """The parameters of a sending job. By default, the job mails the invitations that were never sent."""

    first: int
    """The number of the first invitation to consider."""
    last: int
    """The number of the last invitation to consider."""
    remind_before_ms: int = 0
    """If set, unanswered invitations that were sent by this time get a reminder."""
    is_cancellation: bool = False
    """Mail the event's cancellation to invitees who have not answered, ignoring the daily limit."""
    is_change: bool = False
    """Mail the event's new time or place to invitees who have not answered."""


class SendingProgress(msgspec.Struct, omit_defaults=True):
    """The stored progress of a sending job."""

    next_number: int = 0
    """The invitation at which the next step starts; 0 before the first step."""
    last_action: int = 0
    """The number of the admin action that holds the most recently queued mail."""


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

    async def step(self, context: _Context) -> NextStep:
        """Send the next mails of one block.

        Unless it mails a cancellation, the job ends once the event no longer takes registrations.
        """
        params, progress = context.params, context.progress
        event = (await self._event_cache.latest(context.event)).event
        first = progress.next_number or params.first
        block = await self._store.block_of(event.organizer, event.id, first) if first <= params.last else None
        if block is None or (closed_reason(event, self._clock.now_ms()) and not params.is_cancellation):
            return Step.DONE
        if wait_ms := await self._backlog.wait_ms(
            event.organizer, NoticeKind.EVENT_INVITATION, progress.last_action
        ):
            return At(self._clock.now_ms() + wait_ms)
        due = await self._due_invitations(context, event, block, first)
        address_hashes = [
            email_hashes(self._links.signer, event.organizer, invitation.email)[0] for invitation in due
        ]
        categories = await suppressed_categories(self._notification, event.organizer, address_hashes)
        suppressed = {
            due[index].number
            for index, blocked_categories in enumerate(categories)
            if INVITATIONS in blocked_categories
        }
        sendable = [invitation for invitation in due if invitation.number not in suppressed]
        batch = sendable
        if not params.is_cancellation:
            allowed_count = await self._quota.take(event.organizer, len(sendable))
            batch = sendable[:allowed_count]
        if batch or suppressed:
            await self._send(context, event, block, batch, suppressed)
        if len(batch) < len(sendable):
            progress.next_number = sendable[len(batch)].number
            return At(self._quota.next_day_ms())
        reached_step_limit = len(due) == _INVITATIONS_PER_STEP
        progress.next_number = due[-1].number + 1 if reached_step_limit else first_of_next_block(first)
        if progress.next_number > params.last:
            return Step.DONE
        return At(self._clock.now_ms() + _PAUSE_MS) if batch else Step.CONTINUE

    async def _due_invitations(
        self, context: _Context, event: Event, block: Block, first: int
    ) -> list[Invitation]:
        """Return the block's next invitations that need this job's mail, starting at number `first`."""
        params = context.params
        now_ms = self._clock.now_ms()
        due = list[Invitation]()
        uses = await self._answers.counters(context.event)
        deliveries = await deliveries_of(self._notification.deliveries, block.invitations)
        for invitation in block.invitations:
            if params.is_cancellation:
                needs_mail = bool(invitation.sent_ms)
            elif params.is_change:
                needs_mail = bool(
                    invitation.sent_ms and (await self._unseen_change(event, invitation)).headline
                )
            else:
                # An invitation that was never sent has `sent_ms` 0, so this also selects the first mails.
                needs_mail = invitation.sent_ms <= params.remind_before_ms and may_remind(
                    invitation, deliveries[invitation.number], now_ms
                )
            if needs_mail and first <= invitation.number <= params.last:
                await context.throttle()
                is_notified = await self._is_notified(context, invitation)
                if not is_notified and await self._answers.is_unanswered(context.event, invitation, uses):
                    due.append(invitation)
            if len(due) == _INVITATIONS_PER_STEP:
                break
        return due

    async def _is_notified(self, context: _Context, invitation: Invitation) -> bool:
        """Whether the invitee is notified of the change or cancellation through a registration anyway."""
        if context.params.is_change:
            return await self._answers.has_active_registration(context.event, invitation)
        return context.params.is_cancellation and await self._answers.has_ordered(context.event, invitation)

    async def _unseen_change(self, event: Event, invitation: Invitation) -> ChangeText:
        """Describe the changes to the event that the invitee has not been mailed yet."""
        changes = changes_since(event, invitation.event_version + 1)
        return change_text(changes, event.spec, invitation.locale, await self._formatter(event, invitation))

    async def _formatter(self, event: Event, invitation: Invitation) -> Formatter:
        language = await self._mailer.language(invitation.locale, event.spec, event.organizer, event.id)
        return Formatter(language, self._clock.now_ms(), read_later=True)

    async def _send(
        self, context: _Context, event: Event, block: Block, batch: Sequence[Invitation], suppressed: set[int]
    ) -> None:
        actions = list[AdminAction]()
        settings = self._notification.notification_settings
        for invitation in batch:
            await context.throttle()
            message = None if context.params.is_cancellation else block.messages[invitation.message]
            change = await self._unseen_change(event, invitation) if context.params.is_change else NO_CHANGE
            actions.append(await self._prepare_mail(event, invitation, message, change))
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
        for removed in await self._record(event, mails, suppressed, is_change=context.params.is_change):
            await settings.forget_payload(mails[removed])
        context.progress.last_action = max([context.progress.last_action, *numbers])
        context.count("sent", len(batch))
        if suppressed:
            context.count("suppressed", len(suppressed))

    async def _record(
        self, event: Event, mails: dict[int, int], suppressed: set[int], *, is_change: bool
    ) -> set[int]:
        """Store the queued mails in their invitations.

        `mails` maps each invitation's number to the number of its admin action. Return the numbers of the
        invitations that were removed meanwhile.
        """
        now_ms = self._clock.now_ms()
        removed = set(mails)

        def mark(block: Block) -> None:
            # Start afresh, because a conflicting update calls this function again.
            removed.update(mails)
            for invitation in block.invitations:
                removed.discard(invitation.number)
                invitation.is_suppressed |= invitation.number in suppressed
                mail = mails.get(invitation.number)
                if mail is None or mail in invitation.mails:
                    continue
                invitation.mails += (mail,)
                if is_change or not invitation.sent_ms:
                    invitation.event_version = event.version
                if is_change or event.status is EventStatus.CANCELLED:
                    continue  # such news counts as neither the first mail nor a reminder
                if invitation.sent_ms:
                    invitation.reminders, invitation.reminded_ms = invitation.reminders + 1, now_ms
                else:
                    invitation.sent_ms = now_ms

        await self._store.update(event.organizer, event.id, min({*mails, *suppressed}), mark)
        return removed

    async def _prepare_mail(
        self, event: Event, invitation: Invitation, message: str | None, change: ChangeText
    ) -> AdminAction:
        """Prepare an invitation mail, or the cancellation mail if `message` is None."""
        spec = event.spec
        links = self._links
        fmt = await self._formatter(event, invitation)
        url = f"{links.invitation_page(event.id, invitation.number, invitation.person)}?lang={fmt.language}"
        address_hash = email_hashes(links.signer, event.organizer, invitation.email)[0]
        card = event_card(spec, invitation.locale, fmt)
        unsubscribe = links.unsubscribe_page(event.organizer, address_hash, INVITATIONS)
        mail: DirectMail = InvitationCancelledMail(
            fmt.language, card, event=event.id, unsubscribe=unsubscribe
        )
        if message is not None:
            prices = _prices(spec, fmt.now_ms)
            mail = EventInvitationMail(
                fmt.language,
                card,
                [line for line in message.splitlines() if line.strip() and not change.headline],
                invitation.host,
                fmt.money(prices[0], spec.ticket_types[0].currency) if any(prices) else "",
                len(prices) > 1,
                companions_allowed(event, invitation),
                _deadline(spec, invitation, fmt),
                bool(invitation.sent_ms),
                url,
                f"{url}&answer=no",
                change,
                event=event.id,
                unsubscribe=unsubscribe,
            )
        key_suffix = "cancelled" if message is None else len(invitation.mails)
        if change.headline:
            key_suffix = f"change {event.changes[-1].version}"
        idempotency_key = f"invitation {event.id} {invitation.number} {key_suffix}"
        return await self._mailer.prepare(
            event.organizer, invitation.email, invitation.name, mail, idempotency_key
        )


def _prices(spec: EventSpec, now_ms: int) -> list[int]:
    """Return the sorted prices of the ticket types that need no code and whose sale is not over."""
    locked = locked_ticket_types(spec)
    return sorted(
        {
            ticket_type.price_minor
            for ticket_type in spec.ticket_types
            if ticket_type.addon_to is None
            and ticket_type.admits
            and not (ticket_type.hidden or ticket_type.key in locked or _is_over(ticket_type.window, now_ms))
        }
    )


def _is_over(window: Window | None, now_ms: int) -> bool:
    return window is not None and window.closes_ms is not None and window.closes_ms <= now_ms


def _deadline(spec: EventSpec, invitation: Invitation, fmt: Formatter) -> str:
    """Format the deadline for answers, or return "" if there is none.

    The deadline is the organizer's date if that has not passed and is before registration closes. Otherwise
    it is the closing time.
    """
    # Registration has a closing time only if every sales window has one.
    ends = [window.closes_ms or 0 for window in spec.windows]
    closes_ms = max(ends) if ends and all(ends) else None
    today = local_datetime(fmt.now_ms, spec.time_zone).date()
    closing_day = local_datetime(closes_ms or spec.effective_end_ms(), spec.time_zone).date()
    if invitation.answer_by is not None and today <= invitation.answer_by < closing_day:
        day = fmt.day(invitation.answer_by, spec.time_zone)
        return str(texts(fmt.language, "pages")["invitation"]["by_day"].format(day=day))
    return "" if closes_ms is None else event_deadline(closes_ms, spec, fmt, "by")


def closed_reason(event: Event, now_ms: int) -> Refusal | None:
    """Return why nobody can accept an invitation to the event, or None if accepting is possible."""
    if event.status is not EventStatus.OPEN:
        return _REFUSAL_BY_STATUS.get(event.status, Refusal.NOT_OPEN)
    windows = event.spec.windows
    is_over = windows and all(_is_over(window, now_ms) for window in windows)
    return Refusal.WINDOW_OVER if is_over else None
