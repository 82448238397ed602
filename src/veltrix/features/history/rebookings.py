"""Recognizes facts that were caused by the rebooking jobs of releases up to 0.7.0.

A rebooking moves a registration to another occurrence of a series. The old job debited each payment at the
old occurrence and credited it at the new one, with commands that look like an ordinary reversal and payment.
The journal must show these as moves of money, and only the command ids, which derive from the job id,
identify them. This module reproduces how those releases computed both ids, so its logic must not change.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec import UNSET

from veltrix.domain.credentials import Signer
from veltrix.domain.facts import DATE_CHANGED, FactKind, NumberedFact
from veltrix.domain.identifiers import CommandIds, command_id
from veltrix.domain.orders.registration import Registration, Source
from veltrix.formats.encoding.encryption import DecryptionError
from veltrix.foundation.records.bookings import RebookingRecord, rebooking_records
from veltrix.foundation.records.store import Record
from veltrix.ports.documents import Documents
from veltrix.ports.system import Entropy

_ATTEMPTS: Final = 20
"""The number of attempts per rebooking for which job ids are derived."""
_PAYMENTS: Final = 51
"""The number of payments per job for which command ids are derived."""
_RECORDS_PER_PAGE: Final = 100
_REBOOKING_RECORD_BEFORE_MS: Final = 7 * 86_400_000  # the search window before the new registration
_REBOOKING_RECORD_AFTER_MS: Final = 3_600_000  # the search window after it, because clocks differ


class RebookingJobFinder:
    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy) -> None:
        self._records = rebooking_records(documents, signer, entropy)

    async def job_of(self, numbered: NumberedFact, series: str, *, is_incoming: bool) -> str:
        """Return the id of the rebooking job that caused the fact, or "" if there is none.

        `is_incoming` is true for a credit at the new occurrence, and false for a debit at the old one.
        """
        fact = numbered.fact
        registration = numbered.fact.registration
        if registration is None or (is_incoming and registration.source is not Source.ORGANIZER):
            return ""
        if fact.kind is FactKind.REGISTRATION_PAYMENT_RECORDED and fact.reason != DATE_CHANGED:
            return ""
        if is_incoming and registration.booking is not UNSET:  # the booking id derives from the job id
            return _find_sending_job(numbered, [_job_id(registration.booking)])
        try:
            if is_incoming:
                record = await self._record_leading_to(fact.organizer, registration)
            else:
                record = await self._records.get(fact.organizer, registration.id)
        except DecryptionError:  # a lost master key was replaced
            return ""
        return "" if record is None else _find_sending_job(numbered, _candidate_job_ids(record, series))

    async def _record_leading_to(
        self, organizer: str, registration: Registration
    ) -> Record[RebookingRecord] | None:
        """Find the rebooking record that led to this new registration.

        Records are keyed by the old registration, so this scans those created around the new one's decision.
        """
        before = registration.decided_ms + _REBOOKING_RECORD_AFTER_MS, ""
        while before[0] >= registration.decided_ms - _REBOOKING_RECORD_BEFORE_MS:
            records = await self._records.page(organizer, _RECORDS_PER_PAGE, before=before)
            for record in records:
                if record.value.registration == registration.id:
                    return record
            if len(records) < _RECORDS_PER_PAGE:
                break
            before = records[-1].position
        return None


def _job_id(source_id: str) -> str:
    return f"job_{source_id.partition('_')[2]}"


def _candidate_job_ids(record: Record[RebookingRecord], series: str) -> Iterator[str]:
    """The ids of the jobs that may have tried this rebooking."""
    document = record.document
    base_key = f"{record.id} {record.value.to}"
    for attempt in range(_ATTEMPTS):
        key = f"{base_key} {attempt}" if attempt else base_key
        yield _job_id(command_id((document.organizer, "job", "series-date", document.event, series, key)))


def _find_sending_job(numbered: NumberedFact, jobs: Iterable[str]) -> str:
    """Return the id of the job in `jobs` that submitted the fact's command, or "" if none did."""
    ids = CommandIds((numbered.fact.organizer, "another date", numbered.fact.event, "system"))
    for job in jobs:
        if any(ids.of(f"{job}/money-{number}") == numbered.command for number in range(_PAYMENTS)):
            return job
    return ""
