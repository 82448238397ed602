"""Executes admin actions, each once and in sequence.

An admin action is a numbered task that other services store for the notification service, such as sending a
test mail. Most actions create or change notices (records of one mail or webhook to one recipient). Log keys
and stored counts call an action an "order".

A notice's id normally derives from a log partition and a sequence number. Notices created here use reserved
pseudo-partitions, such as `MESSAGE_PARTITION`, and an action's number.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.identifiers import notice_id
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import Addressee, all_addressees
from veltrix.domain.orders.registration import ACTIVE
from veltrix.encoding.change_webhooks import RecordChange
from veltrix.notification.mail.direct_mails import notice_for_direct_mail
from veltrix.notification.mail_routing import MailRouter
from veltrix.notification.shared_clock import SharedClock
from veltrix.notification.wait import wait_for_wakeup
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import Fenced, PortError
from veltrix.ports.notification.admin_actions import (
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

_log = get_logger("notification")
PING: Final = "ping"
"""The kind of a notice that only tests whether an endpoint can be reached."""


@dataclass(slots=True)
class AdminActionRunner:
    """Polls for new admin actions every `limits.ACTION_POLL_S` and executes them."""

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
    _wake: asyncio.Event = field(default_factory=asyncio.Event)
    _stopping: bool = False
    _restore_checked: bool = False
    """Whether the one-time check for a restored database has run."""

    def stop(self) -> None:
        """Let `run` end after the current page."""
        self._stopping = True
        self._wake.set()

    async def run(self) -> None:
        """Run until stopped, retrying after errors."""
        backoff = _log.backoff("ordering_interrupted", 2 * limits.ACTION_POLL_S, 10 * limits.ACTION_POLL_S)
        while not self._stopping:
            delay_s = limits.ACTION_POLL_S
            try:
                while await self.step() and not self._stopping:
                    pass
                backoff.record_success()
            except Fenced as error:  # another process is executing the action
                _log.debug("orders_moved", error=str(error))
            except PortError as error:
                delay_s = backoff.record_failure(error)
            except Exception:
                _log.exception("ordering_failed")
                delay_s = 10 * limits.ACTION_POLL_S
            await wait_for_wakeup(self._wake, delay_s, self._wake.set)

    async def step(self) -> bool:
        """Execute the next action, or one page of it if it affects many notices. Return False if idle."""
        progress = await self.action_executor.progress()
        actions = await self.notification_settings.actions(after_seq=progress.seq, limit=1)
        if not actions:
            return await self._rewind_after_restore(progress)
        action = actions[0]
        await self.clock.synchronize()
        notices = self._build_notices(action)
        if action.kind is AdminActionKind.TICKETS:
            notices = await self._ticket_notices(action)
        # A DROP or REPLAY with a `target` reports bounced mails: `wanted.ids` are their notices, and `target`
        # describes the bounce. DROP gives up on the mails, and REPLAY retries them later.
        if action.kind in (AdminActionKind.DROP, AdminActionKind.REPLAY) and action.target and action.wanted:
            is_final = action.kind is AdminActionKind.DROP
            due_ms = None if is_final else self.clock.now_ms() + limits.SENDING_LIMIT_RETRY_MS
            for notice_id in action.wanted.ids:
                await self.action_executor.mark_returned(notice_id, action.target, due_ms)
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
        """Rewind the progress if a restore left fewer actions than were executed, because new actions will
        reuse their numbers.

        Return whether it was rewound.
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
        """Return a notice for each registration that has one of the action's people as contact or
        attendee.
        """
        event = None if action.wanted is None else action.wanted.event
        if self.queries is None or event is None:
            return []
        addressees: dict[str, Addressee] = {}
        limit = limits.TICKET_RESEND_ORDERS_MAX
        for person in action.addresses:
            for query in (Filter(event, ACTIVE, person=person), Filter(event, ACTIVE, guest=person)):
                # The cursor -1 starts at the first registration.
                for registration in await self.queries.registrations(query, -1, limit):
                    for addressee in all_addressees(registration, NoticeKind.TICKETS):
                        if addressee.recipient == person:
                            addressees.setdefault(registration.id, addressee)
        return [
            Notice(
                id=notice_id(TICKETS_PARTITION, action.seq * limit + index, registration, channel),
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

    def _message_notices(self, action: AdminAction) -> Iterator[Notice]:
        """Yield a notice for each recipient of a message. Deterministic ids prevent duplicates."""
        if action.wanted is None or not action.target.isdecimal():
            return  # this action only stores the message's text
        seq = int(action.target)
        for registration, person in zip(action.wanted.ids, action.addresses, strict=True):
            for channel in self.mail_channels:
                yield Notice(
                    id=notice_id(MESSAGE_PARTITION, seq, person, channel),
                    organizer=action.organizer,
                    event=action.wanted.event or "",
                    partition=MESSAGE_PARTITION,
                    seq=seq,
                    kind=NoticeKind.MESSAGE.value,
                    registration=registration,
                    recipient=person,
                    channel=channel,
                    key_id=person,  # some ticket holders are identified only by key id
                    created_ms=action.created_ms,
                )

    def _build_notices(self, action: AdminAction) -> Sequence[Notice]:
        """Return the notices for a message, direct mail, webhook or ping; other actions yield none."""
        if action.kind is AdminActionKind.MESSAGE:
            return list(self._message_notices(action))
        if action.kind is AdminActionKind.DIRECT_MAIL:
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
        return [
            Notice(
                id=ping_id(action.seq, action.target),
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
