"""Checks the membership when a buyer changes a ticket's type or time slot.

A change to a members' ticket type needs a proof, like a new order. A time slot on another day is a change of
date, for which the order's address is looked up again.
"""

from __future__ import annotations

from msgspec import UNSET, UnsetType

from veltrix.domain.commands import MemberProof, Move
from veltrix.domain.events.event import EventSpec
from veltrix.domain.events.programme import ticket_kind_key
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Refusal
from veltrix.domain.slots.timetable import find_slot
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.action_bodies import MoveBody
from veltrix.features.registrations.booked_occurrences import decrypt_contact
from veltrix.formats.formatting.formats import local_day
from veltrix.foundation.commands.feature_interfaces import MembershipVerifier
from veltrix.foundation.web.problems import Problem
from veltrix.ports.vault import Vault


class MemberMoves:
    def __init__(self, vault: Vault, memberships: MembershipVerifier) -> None:
        self._vault = vault
        self._memberships = memberships

    async def proof(self, access: RegistrationAccess, body: MoveBody) -> MemberProof | UnsetType:
        """Verify the buyer's proof, if any, for the day of the changed ticket. Raises `Problem`."""
        if access.link is None or body.membership_proof is UNSET:
            return UNSET
        order = access.registration
        ticket = order.find_item(body.ticket_number)
        current_slot = None if ticket is None else ticket.slot
        kind = ticket_kind_key(body.ticket_type, body.slot or current_slot or None)
        return await self._memberships.verify(
            access.cached_event.event, body.membership_proof, order.person, [kind]
        )

    async def check_new_day(self, access: RegistrationAccess, command: Move) -> None:
        """Raise `Problem` if a buyer moves a members' ticket to a day that no membership covers."""
        event = access.cached_event.event
        if access.link is None or not event.spec.membership_lists:
            return
        kinds = _member_tickets_on_new_day(event.spec, access.registration, command)
        if not kinds:
            return
        contact = await decrypt_contact(self._vault, access.registration)
        memberships = await self._memberships.memberships(event, contact.email if contact else "", kinds)
        if not all(memberships.values()):
            raise Problem(Refusal.MEMBERSHIP_REQUIRED.value)


def _member_tickets_on_new_day(spec: EventSpec, order: Registration, command: Move) -> list[str]:
    """Return the new `Ticket.kind` of each members' ticket that keeps its type and changes its day."""
    named = order.find_item(command.ticket_number)
    new_slot = find_slot(spec, command.slot)
    if named is None or new_slot is None:
        return []
    numbers = set(command.together or ())
    if new_slot.row.exclusive:  # the whole party of a private slot moves
        numbers.update(ticket.number for ticket in order.party_of(named) if ticket is not named)
    if named.ticket_type == command.ticket_type:
        numbers.add(named.number)
    new_day = local_day(new_slot.planned_start_ms, spec.time_zone)
    kinds = []
    for ticket in order.tickets():
        old_slot = find_slot(spec, ticket.slot)
        if ticket.number not in numbers or old_slot is None or not spec.membership_terms(ticket.ticket_type):
            continue
        if not old_slot.is_closed and local_day(old_slot.planned_start_ms, spec.time_zone) != new_day:
            kinds.append(ticket_kind_key(ticket.ticket_type, new_slot.key))
    return kinds
