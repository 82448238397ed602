"""Verifies the link of the invitation that a registration accepts."""

from __future__ import annotations

from typing import Final

from veltrix.domain import limits
from veltrix.domain.commands import Invited
from veltrix.domain.event import Event
from veltrix.domain.registration import RegistrationStatus
from veltrix.ports.queries import Filter, Queries
from veltrix.records.invitations import InvitationStore
from veltrix.web.problems import FieldFault, invalid_body

_APPLIED: Final = frozenset({RegistrationStatus.APPLIED})


class InvitationLinks:
    def __init__(self, queries: Queries, store: InvitationStore) -> None:
        self._queries = queries
        self._store = store

    async def verify(self, event: Event, link: str, person: str) -> Invited:
        """Raises `Problem`. The tickets go to the invited address, whoever the mail was forwarded to."""
        invitation, _ = await self._store.by_link(event, link)
        if invitation.person != person:
            raise invalid_body(FieldFault("/contact/email", "invited_email"))
        applications = await self._queries.registrations(
            Filter(event.id, _APPLIED, person=person), -1, limits.APPLICATIONS_REPLACED_MAX
        )
        return Invited(invitation.number, invitation.companions, tuple(order.id for order in applications))
