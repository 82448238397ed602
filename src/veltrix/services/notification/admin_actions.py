"""Executes admin actions, the numbered tasks that other services queue for the notification service.

For example, an organizer asks for a test webhook, and the API stores action 42. The runner reads the action,
creates a notice (the record of one mail or webhook to one recipient), and wakes the dispatcher, which sends
it. Each action runs once, in the order of its number, `seq`.

A notice's id derives from its recipient and its cause, a (partition, seq) pair, so repeating a step creates
no duplicate. Here the partition is a constant for the type of cause, and seq comes from an action's number.
The id also has the action's time, because a restore reuses numbers, and receivers skip ids that they know.

Log keys and stored counts call an action an "order".
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.identifiers import notice_id
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import Addressee, all_addressees
from veltrix.domain.orders.registration import ACTIVE
from veltrix.formats.encoding.change_webhooks import RecordChange
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import Fenced, PortError
from veltrix.ports.notification.admin_actions import (
    BY_DELETION,
    ActionExecutor,
    AdminAction,
    AdminActionKind,
    Progress,
    ping_id,
)
from veltrix.ports.notification.notice_partitions import (
    ACTION_PARTITION,
    MESSAGE_PARTITION,
    TICKETS_PARTITION,
)
from veltrix.ports.notification.notices import WEBHOOK, Notice, account_target
from veltrix.ports.notification.settings import NotificationSettingsStore
from veltrix.ports.queries import Filter, Queries
from veltrix.services.notification.mail.direct_mails import notice_for_direct_mail
from veltrix.services.notification.mail_routing import MailRouter
from veltrix.services.notification.shared_clock import SharedClock
from veltrix.services.notification.wait import wait_for_wakeup

_log = get_logger("notification")

ACTION_POLL_S: Final = 1.0
ACTION_POLLS_PER_PROGRESS_READ: Final = 10
SENDING_LIMIT_RETRY_MS: Final = 3_600_000
"""The delay before a mail is retried that bounced because its account had reached a sending limit."""
PING: Final = "ping"
"""The kind of a notice that only tests whether an endpoint can be reached."""


@dataclass(slots=True)
class AdminActionRunner:
    """Polls for new admin actions every `ACTION_POLL_S` and executes them."""

    notification_settings: NotificationSettingsStore
    action_executor: ActionExecutor
    clock: SharedClock
    wake_dispatcher: Callable[[], None]
    """Called after each step, because notices may have become due."""
    mail_channels: tuple[str, ...] = ()
    """The names of the channels that send the mails which actions create."""
    queries: Queries | None = None
    """Finds the registrations whose tickets are sent again."""
    router: MailRouter | None = None
    """Chooses between the organizer's own mail account and the operator's mail server."""
    delete_stored_mails: Callable[[list[str]], Awaitable[None]] | None = None
    """Deletes the spool's files of the notices with these ids."""
    _wake: asyncio.Event = field(default_factory=asyncio.Event)
    _stopping: bool = False
    _restore_checked: bool = False
    """Whether the one-time check for a restored database has run."""
    _done_seq: int = 0
    _polls: int = 0

    def stop(self) -> None:
        """Let `run` end after the current page."""
        self._stopping = True
        self._wake.set()

    async def run(self) -> None:
        """Run until stopped, retrying after errors."""
        backoff = _log.backoff("ordering_interrupted", 2 * ACTION_POLL_S, 10 * ACTION_POLL_S)
        while not self._stopping:
            delay_s = ACTION_POLL_S
            try:
                has_work = await self._may_have_work()
                while has_work and not self._stopping:
                    has_work = await self.step()
                backoff.record_success()
            except Fenced as error:  # another process is executing the action
                _log.debug("orders_moved", error=str(error))
            except PortError as error:
                delay_s = backoff.record_failure(error)
            except Exception:
                _log.exception("ordering_failed")
                delay_s = 10 * ACTION_POLL_S
            await wait_for_wakeup(self._wake, delay_s, self._wake.set)

    async def _may_have_work(self) -> bool:
        """Return whether `step` should run, which usually takes one query for a new action.

        Every few polls the answer is True regardless, because a database failover can roll back the progress.
        """
        is_progress_due = not self._restore_checked or self._polls % ACTION_POLLS_PER_PROGRESS_READ == 0
        self._polls += 1
        return is_progress_due or bool(
            await self.notification_settings.actions(after_seq=self._done_seq, limit=1)
        )

    async def step(self) -> bool:
        """Execute the next action, or one page of it if it affects many notices. Return False if idle."""
        progress = await self.action_executor.progress()
        self._done_seq = progress.seq
        actions = await self.notification_settings.actions(after_seq=progress.seq, limit=1)
        if not actions:
            return await self._rewind_after_restore(progress)
        action = actions[0]
        await self.clock.synchronize()
        notices = self._build_notices(action)
        if action.kind is AdminActionKind.TICKETS:
            notices = await self._ticket_notices(action)
        elif action.kind is AdminActionKind.MESSAGE:
            notices = [notice async for notice in self._message_notices(action)]
        # A DROP or REPLAY with a `target` reports bounced mails: `wanted.ids` are their notices, and `target`
        # describes the bounce. DROP gives up on the mails, and REPLAY retries them later.
        if action.kind in (AdminActionKind.DROP, AdminActionKind.REPLAY) and action.target and action.wanted:
            is_final = action.kind is AdminActionKind.DROP
            due_ms = None if is_final else self.clock.now_ms() + SENDING_LIMIT_RETRY_MS
            for notice_id in action.wanted.ids:
                await self.action_executor.mark_returned(notice_id, action.target, due_ms)
        if action.by == BY_DELETION and action.wanted and self.delete_stored_mails:
            await self.delete_stored_mails(list(action.wanted.ids))
        if self.router is not None:
            await self.router.assign(notices)
            # For the organizer's own mail account, resume sending and move unsent mails to the right queue.
            if action.kind is AdminActionKind.ENABLE and action.target == account_target(action.organizer):
                await self.action_executor.resume(action.target, self.clock.now_ms())
                await self.router.reroute([action.organizer])
        new_progress = await self.action_executor.carry_out(action, progress, self.clock.now_ms(), notices)
        if new_progress.seq == action.seq:  # the action's last page is done
            # Every direct mail has the stored kind `test_mail`, so log `target`, which has the real kind.
            log_fields = {"target": action.target} if action.kind is AdminActionKind.DIRECT_MAIL else {}
            _log.info(
                "order_carried_out", order=action.seq, kind=action.kind.value, by=action.by, **log_fields
            )
        self.wake_dispatcher()
        return True

    async def _rewind_after_restore(self, progress: Progress) -> bool:
        """Rewind the progress after a restore from backup, and return whether that was necessary.

        If 50 actions were executed but the backup has only 40, the next action gets number 41. Without the
        rewind, it would be skipped as already done.
        """
        if self._restore_checked:
            return False
        stored_count = (await self.notification_settings.counts())["orders"]
        self._restore_checked = True
        if stored_count >= progress.seq or not await self.action_executor.rewind(progress, stored_count):
            return False
        _log.warning("orders_restored", given=stored_count, carried_out=progress.seq)
        return True

    async def _ticket_notices(self, action: AdminAction) -> list[Notice]:
        """Return the notices that send people their tickets again, one per registration and mail channel.

        An address matches a registration if its owner registered, or is a guest on one of the tickets.
        """
        event = None if action.wanted is None else action.wanted.event
        if self.queries is None or event is None:
            return []
        addressees: dict[str, Addressee] = {}
        limit = limits.TICKET_RESEND_ORDERS_MAX
        for address_hash in action.addresses:
            for query in (
                Filter(event, ACTIVE, person=address_hash),
                Filter(event, ACTIVE, guest=address_hash),
            ):
                # The cursor -1 starts at the first registration.
                for registration in await self.queries.registrations(query, -1, limit):
                    for addressee in all_addressees(registration, NoticeKind.TICKETS):
                        if addressee.recipient == address_hash:
                            addressees.setdefault(registration.id, addressee)
        # Each action owns a block of `limit` sequence numbers, so that every registration gets its own.
        return [
            Notice(
                id=notice_id(
                    TICKETS_PARTITION, action.seq * limit + index, registration, channel, action.created_ms
                ),
                organizer=action.organizer,
                event=event,
                partition=TICKETS_PARTITION,
                seq=action.seq * limit + index,
                kind=NoticeKind.TICKETS.value,
                registration=registration,
                recipient=addressee.recipient or "",
                channel=channel,
                key_id=addressee.key_id,
                created_ms=action.created_ms,
            )
            for index, (registration, addressee) in enumerate(list(addressees.items())[:limit])
            for channel in self.mail_channels
        ]

    async def _message_notices(self, action: AdminAction) -> AsyncIterator[Notice]:
        """Yield the notices for one batch of recipients of an organizer's message to attendees.

        An earlier action stores the text, and `target` is that action's number. `wanted.ids` and `addresses`
        are parallel lists of sources and recipients. Except for news, a source is a registration's id.
        """
        if action.wanted is None or not action.target.isdecimal():
            return  # this action only stores the message's text
        text_action_seq = int(action.target)
        (text_action,) = await self.notification_settings.actions(text_action_seq - 1, limit=1)
        is_news = not action.wanted.event
        for source, recipient in zip(action.wanted.ids, action.addresses, strict=True):
            for channel in self.mail_channels:
                yield Notice(
                    id=notice_id(
                        MESSAGE_PARTITION, text_action_seq, recipient, channel, text_action.created_ms
                    ),
                    organizer=action.organizer,
                    event=action.wanted.event or "",
                    partition=MESSAGE_PARTITION,
                    seq=text_action_seq,
                    kind=NoticeKind.MESSAGE.value,
                    registration="" if is_news else source,
                    recipient=recipient,
                    channel=channel,
                    # A recipient without an address hash is an encryption key's id.
                    key_id=source if is_news else recipient,
                    created_ms=action.created_ms,
                )

    def _build_notices(self, action: AdminAction) -> Sequence[Notice]:
        """Return the notices for a direct mail, webhook or ping; other actions yield none."""
        if action.kind is AdminActionKind.DIRECT_MAIL:
            # The mail is due at its creation time, which may come from a clock that is ahead.
            action = replace(action, created_ms=min(action.created_ms, self.clock.now_ms()))
            return [notice_for_direct_mail(action, channel) for channel in self.mail_channels]
        if action.kind is AdminActionKind.WEBHOOK:
            change = msgspec.json.decode(action.payload, type=RecordChange)
            kind = change.kind.value
            event = change.data.event or ""
        elif action.kind is AdminActionKind.PING:
            kind = PING
            event = ""
        else:
            return ()
        # For both webhooks and pings, `target` is the endpoint's id.
        return [
            Notice(
                id=ping_id(action),
                organizer=action.organizer,
                event=event,
                partition=ACTION_PARTITION,
                seq=action.seq,
                kind=kind,
                registration="",
                recipient=action.target,
                channel=WEBHOOK,
                key_id="",
                created_ms=action.created_ms,
            )
        ]
