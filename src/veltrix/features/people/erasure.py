"""Erases a person from all events and records of an organization.

Each event gets its own `ErasePerson` command, as if the organizer had erased the person there, so a restore
repeats it in the same way. `OrganizationErasure.erase` does everything at once, for a job that erases many
people. An organizer's request is a job of its own, which saves its progress after every few events.
"""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.domain.identifiers import command_id
from veltrix.features.bulk.job_operations import JobOut, job_created
from veltrix.features.people.lookup import FoundAddress, PersonLookup
from veltrix.features.privacy.data_subject import DataSubject
from veltrix.features.privacy.erasure_jobs import ERASURE_JOB, ErasureParams
from veltrix.features.privacy.erasures import ErasureOperations
from veltrix.features.privacy.payload_index import PayloadIndex
from veltrix.features.privacy.person_records import PersonRecords, address_hash
from veltrix.foundation.jobs.runner import JobContext, JobKind, JobRunner
from veltrix.foundation.jobs.steps import Step
from veltrix.foundation.schemas.registration_requests import Email, email_spellings
from veltrix.foundation.web.operations import ORGANIZER, Operation
from veltrix.foundation.web.requests import Created, HttpRequest
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.queries import Queries

_EVENTS_PER_STEP: Final = 10


class EraseEverywhereBody(msgspec.Struct, forbid_unknown_fields=True):
    """The person to erase from all events."""

    email: Email


class ErasureProgress(msgspec.Struct, omit_defaults=True):
    erased_events: list[str] = []


class OrganizationErasure:
    def __init__(
        self,
        queries: Queries,
        signer: Signer,
        lookup: PersonLookup,
        erasures: ErasureOperations,
        records: PersonRecords,
        jobs: JobRunner,
    ) -> None:
        self._queries = queries
        self._signer = signer
        self._lookup = lookup
        self._erasures = erasures
        self._records = records
        self._jobs = jobs
        self.job_kind = JobKind(ERASURE_JOB, ErasureParams, ErasureProgress, self._step, indivisible=True)

    @Operation(
        "POST",
        "/v1/people/erasures",
        "erasePersonEverywhere",
        "Erase a person from all events",
        ORGANIZER,
        "Does what `erasePerson` does in each of your events, and deletes the person's `records`. Read "
        "`getPerson` first, for upcoming tickets and unsent refunds. The job counts events, and cannot be "
        "stopped.",
        scope=Scope.WRITE,
        example={"email": "ada@example.org"},
        returns="The job",
    )
    async def start(self, request: HttpRequest, key: ApiKey, body: EraseEverywhereBody) -> Created[JobOut]:
        params = ErasureParams({"email": email_spellings("/email", body.email)[0]})
        job = await self._jobs.start(key, self.job_kind, params, dedup_key=request.recorded_key)
        return job_created(job, request.language)

    async def erase(
        self, organizer: str, email: str, found: FoundAddress, purpose: str, index: PayloadIndex
    ) -> None:
        """Erase the person with this canonical address where it was `found`.

        `purpose`, such as a job's id, makes a repeated call submit the same commands. Raises a retryable
        `Problem` during an outage.
        """
        for event in found.events:
            await self._erasures.erase_in_events({event: found.matches.get(event, [])}, email, purpose, index)
        await self._erase_outside_events(organizer, email, purpose)

    async def erase_buyer_without_address(self, registration_id: str, purpose: str) -> None:
        if sale := await self._lookup.ports.queries.registration(registration_id):
            await self._erasures.erase_sale(await self._lookup.event_cache.find(sale.event), sale, purpose)

    async def _step(self, context: JobContext[ErasureParams, ErasureProgress]) -> Step:
        """Erase the person from the next events. Each step searches again, because orders can move."""
        organizer, email = context.organizer, context.params.people["email"]
        erased, only = set(context.progress.erased_events), context.params.events or ()
        await self._queries.sync_reads()  # a stale read could miss a recent order
        found = await self._lookup.find(organizer, email, only)
        remaining = [event for event in found.events if event not in erased]
        context.job.total = len(erased) + len(remaining)
        if not remaining:
            if not only:
                await self._erase_outside_events(organizer, email, context.id)
            return Step.DONE
        events = remaining[:_EVENTS_PER_STEP]
        matches = {event: found.matches.get(event, []) for event in events}
        await self._erasures.erase_in_events(matches, email, context.id)
        context.progress.erased_events += events
        context.count("done", len(events))
        return Step.CONTINUE

    async def _erase_outside_events(self, organizer: str, email: str, purpose: str) -> None:
        await self._erasures.erase_in_stores(DataSubject(organizer, email, events=()))
        address = address_hash(self._signer, organizer, email)
        await self._records.erase(organizer, address, command_id((organizer, purpose, address)))
