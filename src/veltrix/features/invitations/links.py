"""Verifies the invitation link of a new registration, and looks up an invitee's companion allowance.

`person` is the keyed hash of an e-mail address. Invitations are numbered per event and stored in blocks.
"""

from __future__ import annotations

from typing import Final

from veltrix.domain import limits
from veltrix.domain.commands import Allowance, Invited
from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.features.invitations.store import InvitationStore, companions_allowed
from veltrix.foundation.web.problems import FieldFault, invalid_body
from veltrix.ports.queries import Filter, Queries

_APPLIED: Final = frozenset({RegistrationStatus.APPLIED})


class InvitationLinks:
    def __init__(self, queries: Queries, store: InvitationStore) -> None:
        self._queries = queries
        self._store = store

    async def verify(self, event: Event, link: str, person: str) -> Invited:
        """Verify that the link invites this person, or raise `Problem`.

        A forwarded link works only with the invited address.
        """
        invitation, _ = await self._store.by_link(event, link)
        if invitation.person != person:
            raise invalid_body(FieldFault("/contact/email", "invited_email"))
        # The invitation replaces the person's pending applications. -1 reads from the start.
        applications = await self._queries.registrations(
            Filter(event.id, _APPLIED, person=person), -1, limits.APPLICATIONS_REPLACED_MAX
        )
        return Invited(invitation.number, invitation.companions, tuple(order.id for order in applications))

    async def allowance(self, event: Event, registration: Registration) -> Allowance | None:
        """Return the companion allowance of a registration's invitation.

        Return None if there is no invitation, or if the invitee no longer holds the registration.
        """
        if not (number := registration.invitation or registration.donor_invitation):
            return None
        block = await self._store.block_of(event.organizer, event.id, number)
        invitation = None if block is None else block.get(number)
        if invitation is None or invitation.person != registration.person:
            return None
        return Allowance(invitation.person, companions_allowed(event, invitation))
