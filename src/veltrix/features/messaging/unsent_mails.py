"""Sends people their tickets once mail works, if their earlier mails were only written to files.

Mails are written to files while no mail server is set up. These old mails are not sent later, because they
may ask for a payment that has since been made. Each person gets a new mail with their current tickets
instead. Only for a booking, which is an order for several events of a series, is the last mail sent again.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import EventStatus
from veltrix.domain.mail.kinds import spec_of
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.web.problems import Problem
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.notices import Delivery, NoticeFilter
from veltrix.ports.registration import NotificationPorts, Ports

_PAGE_SIZE: Final = 1_000

_POSITION_RECORD_ID: Final = "position"
"""The id of each organizer's single `_Position` record."""


class _Position(msgspec.Struct):
    """How far an organizer's unsent mails have been handled."""

    place: int
    """The sequence number (`Delivery.place`) of the newest handled mail."""


class UnsentMails:
    def __init__(
        self, ports: Ports, signer: Signer, event_cache: EventCache, notification: NotificationPorts
    ) -> None:
        self._clock = ports.clock
        self._event_cache = event_cache
        self._notification = notification
        self._positions = RecordStore(ports.documents, signer, ports.entropy, "mail_catch_up", _Position)

    async def count_waiting(self, organizer: str) -> int:
        """Count the people who wait for their tickets, among the newest `_PAGE_SIZE` unsent mails."""
        position = await self._positions.get(organizer, _POSITION_RECORD_ID)
        async with aclosing(self._waiting(organizer, position.value.place if position else 0)) as pages:
            return len(await anext(pages, []))

    async def send_tickets(self, organizer: str, requested_by: str) -> int:
        """Queue a ticket mail for each waiting person, and return the count. A retry sends no duplicates."""
        position = await self._positions.get(organizer, _POSITION_RECORD_ID)
        now_ms = self._clock.now_ms()
        after = position.value.place if position else 0
        newest_place = 0
        count = 0
        async for page in self._waiting(organizer, after):
            if page:
                actions = [_catch_up_action(delivery, now_ms, requested_by) for delivery in page]
                await self._notification.notification_settings.add_actions(actions)
                newest_place = max(newest_place, page[0].place)
                count = count + len(page)
        if newest_place:
            await self._positions.put(
                organizer, _POSITION_RECORD_ID, position, _Position(newest_place), now_ms
            )
        return count

    async def _waiting(self, organizer: str, after: int) -> AsyncGenerator[list[Delivery], None]:
        """Yield pages with the last unsent mail per person and event, and per booking, the newest first.

        Skip ended registrations, past or cancelled events, and old booking mails. A booking's mails have no
        event, and are grouped by their `thread`.
        """
        seen = set[tuple[str, str]]()
        ended = set[tuple[str, str]]()
        before = None
        deliveries = self._notification.deliveries
        is_upcoming = dict[str, bool]()
        while page := await deliveries.unsent(organizer, after, before, _PAGE_SIZE):
            before = page[-1].place
            waiting = []
            for delivery in page:
                notice = delivery.notice
                if spec_of(notice.kind).ends_participation:
                    ended.add((notice.registration, notice.recipient))
            for delivery in page:
                notice = delivery.notice
                addressee = notice.recipient if notice.event else notice.thread
                deduplication_key = (notice.event, addressee)
                has_ended = (notice.registration, notice.recipient) in ended
                if not addressee or deduplication_key in seen or has_ended:
                    continue
                seen.add(deduplication_key)
                if notice.event and notice.event not in is_upcoming:
                    is_upcoming[notice.event] = await self._is_upcoming(notice.event)
                is_recent = self._clock.now_ms() - notice.created_ms < limits.UNSENT_BOOKING_MAILS_MS
                is_still_relevant = is_upcoming[notice.event] if notice.event else is_recent
                if is_still_relevant:
                    waiting.append(delivery)
            yield waiting

    async def _is_upcoming(self, event_id: str) -> bool:
        try:
            event = (await self._event_cache.find(event_id)).event
        except Problem:  # deleted
            return False
        return event.status is not EventStatus.CANCELLED and not event.spec.has_ended(self._clock.now_ms())


def _catch_up_action(delivery: Delivery, now_ms: int, requested_by: str) -> AdminAction:
    """Return the action that makes the notification service mail a person's current tickets.

    There is no such mail for a booking, so the booking's last mail is sent again.
    """
    notice = delivery.notice
    kind = AdminActionKind.REPLAY
    notice_filter = NoticeFilter(organizer=notice.organizer, ids=(notice.id,))
    if notice.event:
        kind = AdminActionKind.TICKETS
        notice_filter = NoticeFilter(event=notice.event)
    return AdminAction(
        kind,
        notice.organizer,
        now_ms,
        notice_filter,
        addresses=(notice.recipient,) if notice.event else (),
        by=requested_by,
        request=f"catch up {notice.id}",
    )
