"""Includes invitations in a person's data export and erasure, even if the person never registered.

The `DataSubject` is that person, and each of its `events` holds their data at one event. A
person identified only by a registration link (`by_link`) gets no invitations in their export, because anybody
can register with any address.
"""

from __future__ import annotations

from veltrix.features.invitations.removal import InvitationRemoval
from veltrix.features.invitations.store import KIND, InvitationStore
from veltrix.features.privacy.data_subject import DataSubject
from veltrix.features.privacy.export_schemas import KeptEvent, KeptInvitation, PersonExport
from veltrix.features.privacy.stores import PersonalDataStore
from veltrix.formats.formatting.email_addresses import canonical_email
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.schemas.registration_responses import format_timestamp


class InvitationData(PersonalDataStore):
    kinds = (KIND,)

    def __init__(self, store: InvitationStore, removal: InvitationRemoval, event_cache: EventCache) -> None:
        self._event_cache = event_cache
        self._store = store
        self._removal = removal

    async def export(self, subject: DataSubject, export: PersonExport) -> None:
        if subject.email is None or subject.by_link:
            return
        # An export by address also searches the events for which the person has not registered.
        hashes = subject.hashes or {
            event_data.cached_event.event.id: event_data.cached_event.hashes.person(subject.email)
            for event_data in subject.events
        }
        async for event, (invitation, message) in self._store.of_person(subject.organizer, hashes):
            if all(exported_event.event != event for exported_event in export.events):
                title = (await self._event_cache.find(event)).event.spec.title.best()
                export.events.append(
                    KeptEvent(event, title, invitation.person, registrations=[], decisions=[], notices=[])
                )
            export.of_event(event).invitation = KeptInvitation(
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
        emails = subject.emails
        for event_data in subject.events:
            event = event_data.cached_event.event
            for email in emails:
                person = event_data.cached_event.hashes.person(canonical_email(email) or email)
                async for _, (invitation, _) in self._store.of_person(event.organizer, {event.id: person}):
                    await self._removal.remove(event, invitation.number)
