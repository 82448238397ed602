"""Finds people to whom a mail could not be delivered, for searches and totals."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from veltrix.domain import limits
from veltrix.domain.registration import ACTIVE
from veltrix.ports.notification.notices import Delivery, NoticeStatus, Wanted
from veltrix.ports.notification.settings import Reason
from veltrix.ports.people_search import (
    Counts,
    Movements,
    PeopleFound,
    PeopleQuery,
    PeopleSearch,
    ReportQuery,
    Totals,
)
from veltrix.ports.queries import Queries
from veltrix.ports.registration import NotificationPorts

_CAME_BACK: Final = frozenset({NoticeStatus.REFUSED, NoticeStatus.DEAD})


class PeopleWithMail:
    """A search of people that also knows whose mail came back. It has the port `PeopleSearch`."""

    def __init__(self, people: PeopleSearch, ports: NotificationPorts | None, queries: Queries) -> None:
        self._people = people
        self._ports = ports
        self._queries = queries

    async def find(self, query: PeopleQuery) -> PeopleFound:
        """Search as the port says."""
        if query.mail_returned:
            returned = await self._returned(query.wanted.event)
            if query.registrations is not None:
                returned &= query.registrations
            query = replace(query, registrations=returned, mail_returned=False)
        return await self._people.find(query)

    async def totals(self, event: str) -> Totals:
        """Count as the port says."""
        found = await self._people.totals(event)
        return replace(found, mail_returned=len(await self._returned(event)))

    async def counts(self, query: ReportQuery) -> Counts:
        """Count as the port says."""
        return await self._people.counts(query)

    async def money(self, event: str, offset: int, limit: int) -> Movements:
        """Read payments as the port says."""
        return await self._people.money(event, offset, limit)

    async def close(self) -> None:
        """Forget everything."""
        await self._people.close()

    async def _returned(self, event: str) -> frozenset[str]:
        """The active registrations that have a person whose mail came back. Who corrected the address has
        another hash since."""
        if self._ports is None:
            return frozenset()
        wanted = Wanted(event=event, statuses=_CAME_BACK)
        failed = await self._ports.deliveries.search(wanted, None, limits.RETURNED_MAILS_READ)
        failed += await self._reported(self._ports, event)
        recipients: dict[str, set[str]] = {}
        for each in failed:
            if not each.notice.to_endpoint:
                recipients.setdefault(each.notice.registration, set()).add(each.notice.recipient)
        found = set()
        for key, theirs in recipients.items():
            registration = await self._queries.registration(key)
            if registration is None or registration.status not in ACTIVE:
                continue
            holders = {registration.person, *(seat.person for seat in registration.seats if seat.active)}
            if not theirs.isdisjoint(holders):
                found.add(key)
        return frozenset(found)

    async def _reported(self, ports: NotificationPorts, event: str) -> list[Delivery]:
        """Mails that a server had accepted, and sent back later."""
        view, after = await self._queries.event(event), None
        notices: list[str] = []
        while view is not None and len(notices) < limits.RETURNED_MAILS_READ:
            page = await ports.notification_settings.suppressions(
                view.event.organizer, after, limits.PAGE_MAX_ROWS
            )
            notices += [each.reported[1] for each in page if each.reason is Reason.BOUNCE]
            if len(page) < limits.PAGE_MAX_ROWS:
                break
            after = page[-1].address, page[-1].category
        ids = tuple(filter(None, notices))[: limits.RETURNED_MAILS_READ]
        return await ports.deliveries.search(Wanted(event=event, ids=ids), None, len(ids)) if ids else []
