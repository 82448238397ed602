"""Lists the news that was mailed to a person in their copy of data, and erases its files in the spool."""

from __future__ import annotations

from collections.abc import AsyncIterator
from itertools import chain

from veltrix.domain.credentials import Signer
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.features.messaging.mail_deletion import delete_spool_files
from veltrix.features.messaging.message_sending import read_message
from veltrix.features.messaging.suppressions import email_hashes
from veltrix.features.privacy.data_subject import DataSubject
from veltrix.features.privacy.export_schemas import KeptMail, PersonExport
from veltrix.features.privacy.stores import PersonalDataStore
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.ports.notification.notices import Delivery, NoticeFilter, NoticeStatus
from veltrix.ports.paging import all_deliveries
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock


class NewsMailData(PersonalDataStore):
    kinds = ()  # a notice has only the keyed hash of the address

    def __init__(self, clock: Clock, signer: Signer, notification: NotificationPorts) -> None:
        self._clock = clock
        self._signer = signer
        self._notification = notification

    async def export(self, subject: DataSubject, export: PersonExport) -> None:
        if subject.by_link or subject.email is None:
            return
        async for delivery in self._deliveries(subject):
            if delivery.status is not NoticeStatus.SUPPRESSED:
                notice = delivery.notice
                content = await read_message(self._notification, subject.organizer, notice.seq)
                title = content.texts[0].subject if content else ""
                export.mails.append(KeptMail(subject.email, title, format_timestamp(notice.created_ms)))

    async def erase(self, subject: DataSubject) -> None:
        notice_ids = [delivery.notice.id async for delivery in self._deliveries(subject)]
        await delete_spool_files(self._notification, subject.organizer, notice_ids, self._clock.now_ms())

    async def _deliveries(self, subject: DataSubject) -> AsyncIterator[Delivery]:
        hashes = (email_hashes(self._signer, subject.organizer, email) for email in subject.emails)
        for recipient in chain.from_iterable(hashes):
            wanted = NoticeFilter(subject.organizer, event="", kind=NoticeKind.MESSAGE, recipient=recipient)
            async for delivery in all_deliveries(self._notification.deliveries, wanted):
                yield delivery
