"""Finds the registrations whose mail bounced, for the `mail=returned` filter, the summary and a task."""

from __future__ import annotations

from typing import Final

from veltrix.domain import limits
from veltrix.domain.orders.registration import ACTIVE, RegistrationStatus
from veltrix.ports.notification.notices import Delivery, NoticeFilter, NoticeStatus
from veltrix.ports.notification.settings import Reason
from veltrix.ports.queries import Queries
from veltrix.ports.registration import NotificationPorts

_BOUNCED_MAILS_MAX: Final = 500  # the most mails that each of the two searches reads

_UNDELIVERABLE: Final = frozenset({NoticeStatus.REFUSED, NoticeStatus.DEAD})


class BouncedMail:
    def __init__(self, ports: NotificationPorts, queries: Queries) -> None:
        self._ports = ports
        self._queries = queries

    async def bounced_registrations(self, event: str) -> frozenset[str]:
        """Return the ids of active registrations in which mail to the contact or a ticket holder bounced.

        Recipients are compared by address hash, so a corrected address no longer matches. Unverified entries
        in a draw are included until the draw starts, because correcting the address still lets them take
        part.
        """
        query = NoticeFilter(event=event, statuses=_UNDELIVERABLE)
        failed = await self._ports.deliveries.search(query, None, _BOUNCED_MAILS_MAX)
        failed += await self._late_bounces(event)
        recipients: dict[str, set[str]] = {}
        for delivery in failed:
            # Skip webhooks, which are in the same store as mails.
            if not delivery.notice.to_endpoint:
                recipients.setdefault(delivery.notice.registration, set()).add(delivery.notice.recipient)
        view = await self._queries.event(event) if recipients else None
        # `event.draw` is set when the draw starts.
        draw_is_open = view is not None and view.event.has_pending_draw and view.event.draw is None
        statuses = ACTIVE | {RegistrationStatus.UNVERIFIED} if draw_is_open else ACTIVE
        bounced = set()
        for registration_id, failed_recipients in recipients.items():
            registration = await self._queries.registration(registration_id)
            if registration is None or registration.status not in statuses:
                continue
            holders = {
                registration.person,
                *(ticket.person for ticket in registration.guests()),
            }
            if not failed_recipients.isdisjoint(holders):
                bounced.add(registration_id)
        return frozenset(bounced)

    async def _late_bounces(self, event: str) -> list[Delivery]:
        """Return mails that the server accepted and that bounced later, found through the organizer's
        suppression list."""
        view = await self._queries.event(event)
        if view is None:
            return []
        cursor = None
        notice_ids: list[str] = []
        while len(notice_ids) < _BOUNCED_MAILS_MAX:
            page = await self._ports.notification_settings.suppressions(
                view.event.organizer, cursor, limits.PAGE_MAX_ROWS
            )
            # `reported[1]` is the id of the mail that bounced, or empty.
            notice_ids += [
                suppression.reported[1] for suppression in page if suppression.reason is Reason.BOUNCE
            ]
            if len(page) < limits.PAGE_MAX_ROWS:
                break
            cursor = page[-1].address, page[-1].category
        ids = tuple(filter(None, notice_ids))[:_BOUNCED_MAILS_MAX]
        if not ids:
            return []
        return await self._ports.deliveries.search(NoticeFilter(event=event, ids=ids), None, len(ids))
