"""Includes invitations in a person's data export and erasure, even if the person never registered."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection

from veltrix.commands.event_cache import CachedEvent
from veltrix.formatting.email_addresses import canonical_email
from veltrix.invitations.removal import InvitationRemoval
from veltrix.organizers.privacy.data_subject import DataSubject
from veltrix.organizers.privacy.export_schemas import KeptEvent, KeptInvitation, PersonExport
from veltrix.organizers.privacy.stores import PersonalDataStore
from veltrix.records.invitations import KIND, InvitationStore, LinkedInvitation
from veltrix.schemas.registration_responses import format_timestamp


class InvitationData(PersonalDataStore):
    kinds = (KIND,)

    def __init__(self, store: InvitationStore, removal: InvitationRemoval) -> None:
        self._store = store
        self._removal = removal

    async def export(self, subject: DataSubject, export: PersonExport) -> None:
        if subject.email is None or subject.by_link:
            return
        for entry in subject.searched or [presence.entry for presence in subject.presences]:
            event = entry.event
            async for invitation, message in self._find(entry, [subject.email]):
                if all(kept.event != event.id for kept in export.events):
                    export.events.append(
                        KeptEvent(event.id, event.spec.title.best(), invitation.person, [], [], [])
                    )
                export.of_event(event.id).invitation = KeptInvitation(
                    invitation.name,
                    invitation.email,
                    invitation.locale,
                    message,
                    invitation.companions,
                    format_timestamp(invitation.invited_ms),
                    invitation.reminders,
                    format_timestamp(invitation.declined_ms) if invitation.declined_ms else None,
                )

    async def erase(self, subject: DataSubject) -> None:
        emails = [] if subject.email is None else [subject.email, *subject.earlier_emails]
        for presence in subject.presences:
            async for invitation, _ in self._find(presence.entry, emails):
                await self._removal.remove(presence.entry.event, invitation.number)

    async def _find(self, entry: CachedEvent, emails: Collection[str]) -> AsyncIterator[LinkedInvitation]:
        people = {entry.hashes.person(canonical_email(email) or email) for email in emails}
        async for block in self._store.blocks(entry.event.organizer, entry.event.id):
            for invitation in block.invitations:
                if invitation.person in people:
                    yield LinkedInvitation(invitation, block.messages[invitation.message])
