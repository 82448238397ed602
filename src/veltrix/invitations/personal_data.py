"""Includes invitations in a person's data export and erasure, even if the person never registered.

The `DataSubject` is that person, and each of its `presences` holds their data at one event. A
person identified only by a registration link (`by_link`) gets no invitations in their export, because anybody
can register with any address.
"""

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
        # An export by address also searches the events for which the person has not registered.
        for cached_event in subject.searched_events or [
            presence.cached_event for presence in subject.presences
        ]:
            event = cached_event.event
            async for invitation, message in self._find(cached_event, [subject.email]):
                if all(exported_event.event != event.id for exported_event in export.events):
                    export.events.append(
                        KeptEvent(
                            event.id,
                            event.spec.title.best(),
                            invitation.person,
                            registrations=[],
                            decisions=[],
                            notices=[],
                        )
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
            async for invitation, _ in self._find(presence.cached_event, emails):
                await self._removal.remove(presence.cached_event.event, invitation.number)

    async def _find(
        self, cached_event: CachedEvent, emails: Collection[str]
    ) -> AsyncIterator[LinkedInvitation]:
        people = {cached_event.hashes.person(canonical_email(email) or email) for email in emails}
        # Invitations are stored in blocks. `invitation.message` is an index into the block's shared texts.
        async for block in self._store.blocks(cached_event.event.organizer, cached_event.event.id):
            for invitation in block.invitations:
                if invitation.person in people:
                    yield LinkedInvitation(invitation, block.messages[invitation.message])
