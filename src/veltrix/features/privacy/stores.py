"""Defines how personal data outside the ledger (the database of registrations) is exported and erased, and
implements this for notes, temporary files, messages and mails.

`services/registration/wiring/personal_data.py` lists all stores once, for both export and erasure. A test
fails for every kind of record and every table that is neither in that list nor declared free of attendees'
data.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from email import message_from_bytes, policy
from typing import ClassVar

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.features.messaging.mail_deletion import delete_spool_files
from veltrix.features.messaging.message_sending import delete_messages_mentioning
from veltrix.features.messaging.suppressions import email_hashes
from veltrix.features.privacy.data_subject import DataSubject
from veltrix.features.privacy.export_schemas import KeptMail, KeptNote, PersonExport
from veltrix.formats.encoding.encryption import decrypt_secret
from veltrix.foundation.jobs.files import TemporaryFiles
from veltrix.foundation.records.notes import NoteStore
from veltrix.foundation.schemas.registration_responses import Erased, format_timestamp
from veltrix.ports.notification.admin_actions import AdminAction, direct_mail_id
from veltrix.ports.notification.notices import EMAIL
from veltrix.ports.registration import NotificationPorts, Ports
from veltrix.ports.system import Clock


class PersonalDataStore(ABC):
    kinds: ClassVar[tuple[str, ...]]
    """The record kinds or tables that this store is responsible for."""

    @abstractmethod
    async def export(self, subject: DataSubject, export: PersonExport) -> None:
        """Add the person's data, and nobody else's."""

    @abstractmethod
    async def erase(self, subject: DataSubject) -> None:
        """Delete what the destruction of the person's keys would leave readable.

        It is called twice: before the erasure is submitted, while everything can still be read, and after,
        for what was written in between.
        """

    def report_retained(self, subject: DataSubject, erased: Erased) -> None:  # noqa: B027 - few retain anything
        """Add to `erased` the data that is retained despite the erasure."""


class NoteData(PersonalDataStore):
    kinds = ("note",)

    def __init__(self, notes: NoteStore) -> None:
        self._notes = notes

    async def export(self, subject: DataSubject, export: PersonExport) -> None:
        if subject.by_link:  # only organizers see notes
            return
        for event_data in subject.events:
            keys = event_data.keys
            export.of_event(event_data.cached_event.event.id).notes += [
                KeptNote(registration.id, format_timestamp(change.at_ms), change.note.text, change.note.tags)
                for registration in event_data.registrations
                for change in await self._notes.changes(subject.organizer, registration.id)
                if change.key_id in keys and not change.erased
            ]

    async def erase(self, subject: DataSubject) -> None:
        """Make notes unreadable on registrations in which the person is a guest, because they may mention the
        person.

        The notes are re-encrypted under the guest's key, which the erasure destroys.
        """
        for event_data in subject.events:
            for registration in event_data.guest_registrations:
                for ticket in registration.guests(with_ended=True):
                    if ticket.payload is not None and ticket.person == event_data.person:
                        await self._notes.move_to_key(
                            subject.organizer, registration.id, ticket.payload.key_id
                        )


class TemporaryFileData(PersonalDataStore):
    kinds = ("file-part", "upload", "bank-file")

    def __init__(self, files: TemporaryFiles) -> None:
        self._files = files

    async def export(self, subject: DataSubject, export: PersonExport) -> None:
        """Export nothing: these files also contain other people's data, and are kept for only a day."""

    async def erase(self, subject: DataSubject) -> None:
        for event_data in subject.events:
            await self._files.delete_for_event(subject.organizer, event_data.cached_event.event.id)


class MessageData(PersonalDataStore):
    """Organizers' messages, whose text or recipient filter may name an address."""

    kinds = ("message",)

    def __init__(self, ports: Ports, signer: Signer, notification: NotificationPorts) -> None:
        self._ports = ports
        self._signer = signer
        self._notification = notification

    async def export(self, subject: DataSubject, export: PersonExport) -> None:
        """Export nothing: the texts that the person received are exported with their notices."""

    async def erase(self, subject: DataSubject) -> None:
        documents, entropy = self._ports.documents, self._ports.entropy
        for event_data in subject.events:
            for email in subject.emails:
                await delete_messages_mentioning(
                    documents, entropy, self._signer, self._notification, event_data.cached_event.event, email
                )


class DirectMailData(PersonalDataStore):
    """Mails stored with their text that went to the person, or to another address at the person's request.

    They are stored as admin actions of the notification service (table `outreach.orders`), which deletes its
    spooled copies when it learns of the erasure.
    """

    kinds = ("outreach.orders",)

    def __init__(self, clock: Clock, signer: Signer, notification: NotificationPorts) -> None:
        self._clock = clock
        self._notification = notification
        self._signer = signer
        self._actions = notification.notification_settings
        self._secret_key = notification.secret_key

    async def export(self, subject: DataSubject, export: PersonExport) -> None:
        if not subject.by_link:
            # The `target` of such an admin action holds the kind of mail.
            actions = await self._actions.direct_mails(subject.organizer, self._address_hashes(subject))
            export.mails += [
                self._summary(action)
                for action in actions
                if action.target not in (NoticeKind.SIGN_IN, NoticeKind.INVITATION)
            ]

    async def erase(self, subject: DataSubject) -> None:
        if not subject.events:  # no event's erasure tells the notification service
            actions = await self._actions.direct_mails(subject.organizer, self._address_hashes(subject))
            notice_ids = [direct_mail_id(action.seq, EMAIL) for action in actions]
            await delete_spool_files(self._notification, subject.organizer, notice_ids, self._clock.now_ms())
        # Any test mail that has no stored recipient may have gone to this address.
        await self._actions.forget_mails(subject.organizer, [*self._address_hashes(subject), ""])

    def _address_hashes(self, subject: DataSubject) -> list[str]:
        return [
            address
            for email in subject.emails
            for address in email_hashes(self._signer, subject.organizer, email)
        ]

    def _summary(self, action: AdminAction) -> KeptMail:
        decrypted = decrypt_secret(action.payload, self._secret_key, action.organizer, action.kind)
        recipient, content = msgspec.msgpack.decode(decrypted, type=tuple[str, bytes])
        subject = message_from_bytes(content, policy=policy.default).get("subject", "")
        return KeptMail(recipient, str(subject), format_timestamp(action.created_ms))
