"""Exports and erases the files that a person uploaded as form answers, for data protection requests.

`subject` is the person. Each of its `events` lists the orders of one event that the person holds or is a
guest in.
"""

from __future__ import annotations

from veltrix.domain import limits
from veltrix.features.privacy.data_subject import DataSubject
from veltrix.features.privacy.export_schemas import KeptFile, PersonExport
from veltrix.features.privacy.stores import PersonalDataStore
from veltrix.formats.encoding.file_answers import file_name, shown_answer
from veltrix.formats.encoding.requested_files import files_by_id
from veltrix.foundation.records.answer_files import AnswerFileStore
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.ports.vault import Vault


class AnswerFileData(PersonalDataStore):
    kinds = ("answer_file", "answer_file_part", "answer_file_usage")

    def __init__(self, vault: Vault, files: AnswerFileStore) -> None:
        self._vault = vault
        self._files = files

    async def export(self, subject: DataSubject, export: PersonExport) -> None:
        """Add the uploaded file of each answer that is already in the export.

        Once the total size limit is reached, the remaining files are listed without their content.
        """
        forms = {
            subject_event.cached_event.event.id: subject_event.cached_event.event.spec.form
            for subject_event in subject.events
        }
        answers: list[object] = []
        for event_data in export.events:
            if event_data.event not in forms:
                continue
            answer_sets = [ticket.answers for ticket in event_data.tickets]
            for order in event_data.registrations:
                answer_sets += [order.answers or {}, *(ticket.answers or {} for ticket in order.items)]
            answers += [
                answer_set.get(key) for answer_set in answer_sets for key in forms[event_data.event].file_keys
            ]
        tokens_by_answer = {
            shown_answer(answer): answer for answer in (await self._files_of(subject)).values()
        }
        remaining_bytes = limits.ANSWER_FILES_AT_ONCE_MAX_BYTES
        # Skip duplicates, and answers that name no file.
        for answer in dict.fromkeys(map(str, filter(file_name, answers))):
            content = None
            if remaining_bytes > 0:
                content = await self._files.read(subject.organizer, tokens_by_answer.get(answer, ""))
            remaining_bytes -= len(content or b"")
            export.files.append(KeptFile(answer, content))

    async def erase(self, subject: DataSubject) -> None:
        """Schedule a cleanup check for all files of the person's orders.

        Destroying the person's key already makes their files unreadable. The cleanup then deletes those
        files, and keeps the files of other people in the same orders.
        """
        for file_id in sorted(await self._files_of(subject)):
            await self._files.schedule_review(subject.organizer, file_id)

    async def _files_of(self, subject: DataSubject) -> dict[str, str]:
        """Return the upload tokens in the person's orders, by file id."""
        files: dict[str, str] = {}
        for subject_event in subject.events:
            orders = [*subject_event.own_registrations, *subject_event.guest_registrations]
            for order, personal_data in zip(
                orders, await decrypt_registrations(self._vault, orders), strict=True
            ):
                files |= files_by_id(order, personal_data)
        return files
