"""Carries out admin actions (replay, release, test mail …), each once and in their order."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.identifiers import notice_id
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import Addressee, everyone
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
    """Looks for new actions every `limits.ACTION_POLL_S`. `wake_dispatcher` is called when notices became
    due; `mail_channels` send test mails, and tickets that people asked for again: `queries` finds those."""

    notification_settings: NotificationSettingsStore
    action_executor: ActionExecutor
    clock: SharedClock
    wake_dispatcher: Callable[[], None]
    mail_channels: tuple[str, ...] = ()
    queries: Queries | None = None
    router: MailRouter | None = None
    _wake: asyncio.Event = field(default_factory=asyncio.Event)
    _stopping: bool = False
    _checked: bool = False

    def stop(self) -> None:
        """Let `run` end after the current page."""
        self._stopping = True
        self._wake.set()

    async def run(self) -> None:
        """Work until stopped; errors are tried again."""
        trouble = _log.trouble("ordering_interrupted", 2 * limits.ACTION_POLL_S, 10 * limits.ACTION_POLL_S)
        while not self._stopping:
            delay_s = limits.ACTION_POLL_S
            try:
                while await self.step() and not self._stopping:
                    pass
                trouble.over()
            except Fenced as error:  # another process carries it out
                _log.debug("orders_moved", error=str(error))
            except PortError as error:
                delay_s = trouble.again(error)
            except Exception:
                _log.exception("ordering_failed")
                delay_s = 10 * limits.ACTION_POLL_S
            await wait_for_wakeup(self._wake, delay_s, self._wake.set)

    async def step(self) -> bool:
        """Carry out a page of the next action; False when there is none."""
        at = await self.action_executor.progress()
        actions = await self.notification_settings.actions(at.seq, 1)
        if not actions:
            return await self._rewound(at)
        action = actions[0]
        await self.clock.agree()
        notices = self._notices(action)
        if action.kind is AdminActionKind.TICKETS:
            notices = await self._tickets(action)
        if action.kind in (AdminActionKind.DROP, AdminActionKind.REPLAY) and action.target and action.wanted:
            is_final = action.kind is AdminActionKind.DROP
            due_ms = None if is_final else self.clock.now_ms() + limits.SENDING_LIMIT_RETRY_MS
            for notice_id in action.wanted.ids:
                await self.action_executor.mark_returned(notice_id, action.target, due_ms)
        if self.router is not None:
            await self.router.assign(notices)
            if action.kind is AdminActionKind.ENABLE and action.target == account_target(action.organizer):
                await self.action_executor.resume(action.target, self.clock.now_ms())
                await self.router.reroute([action.organizer])
        after = await self.action_executor.carry_out(action, at, self.clock.now_ms(), notices)
        if after.seq == action.seq:
            # The released `kind` of every direct mail is `test_mail`.
            mail = {"target": action.target} if action.kind is AdminActionKind.DIRECT_MAIL else {}
            _log.info("order_carried_out", order=action.seq, kind=action.kind.value, by=action.by, **mail)
        self.wake_dispatcher()
        return True

    async def _rewound(self, at: Progress) -> bool:
        """Whether fewer actions exist than were carried out, because they were restored from an older state.
        The progress then moves back: the next action gets a number that was used before."""
        if self._checked:
            return False
        given = (await self.notification_settings.counts())["orders"]
        self._checked = True
        if given >= at.seq or not await self.action_executor.rewind(at, given):
            return False
        _log.warning("orders_restored", given=given, carried_out=at.seq)
        return True

    async def _tickets(self, action: AdminAction) -> list[Notice]:
        """A notice for each registration in which these people are the contact or an attendee."""
        event = None if action.wanted is None else action.wanted.event
        if self.queries is None or event is None:
            return []
        found: dict[str, Addressee] = {}
        most = limits.TICKETS_AGAIN_MAX
        for person in action.addresses:
            for wanted in (Filter(event, ACTIVE, person=person), Filter(event, ACTIVE, guest=person)):
                for registration in await self.queries.registrations(wanted, -1, most):
                    for each in everyone(registration, NoticeKind.TICKETS):
                        if each.recipient == person:
                            found.setdefault(registration.id, each)
        return [
            Notice(
                id=notice_id(TICKETS_PARTITION, action.seq * most + place, registration, channel),
                organizer=action.organizer,
                event=event,
                partition=TICKETS_PARTITION,
                seq=action.seq * most + place,
                kind=NoticeKind.TICKETS.value,
                registration=registration,
                recipient=theirs.recipient or "",
                channel=channel,
                key_id=theirs.key_id,
                created_ms=action.created_ms,
            )
            for place, (registration, theirs) in enumerate(list(found.items())[:most])
            for channel in self.mail_channels
        ]

    def _messages(self, action: AdminAction) -> Iterator[Notice]:
        """A notice for each of these people. Whoever has one of the same message gets no other."""
        if action.wanted is None or not action.target.isdecimal():
            return  # it only begins the message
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
                    key_id=person,  # only the key names some holders of single tickets
                    created_ms=action.created_ms,
                )

    def _notices(self, action: AdminAction) -> Sequence[Notice]:
        """The notices that an action itself creates."""
        if action.kind is AdminActionKind.MESSAGE:
            return list(self._messages(action))
        if action.kind is AdminActionKind.DIRECT_MAIL:
            return [notice_for_direct_mail(action, channel) for channel in self.mail_channels]
        if action.kind is AdminActionKind.WEBHOOK:
            change = msgspec.json.decode(action.payload, type=RecordChange)
            kind, event = change.kind.value, change.data.event or ""
        elif action.kind is AdminActionKind.PING:
            kind, event = PING, ""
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
