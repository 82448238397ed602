"""API operations on the expiry of names, which `expiry.py` carries out."""

from __future__ import annotations

from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.features.bulk.job_operations import JobOut, job_created
from veltrix.features.people.expiry import CountParams, NameExpiryWork
from veltrix.features.people.expiry_records import ExpiryStore
from veltrix.features.people.schemas import ExpiringPersonPage
from veltrix.foundation.jobs.runner import JobRunner
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.cursors import encode_cursor, page_size, parse_cursor
from veltrix.foundation.web.operations import CURSOR, LIMIT, ORGANIZER, Operation
from veltrix.foundation.web.requests import Created, HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope

NAME_EXPIRY_PATH: Final = "/v1/name-expiry"
_Months = Annotated[int, Meta(ge=1, le=limits.NAME_EXPIRY_MONTHS_MAX)]


class NameExpiryIn(msgspec.Struct, forbid_unknown_fields=True):
    """When people are erased."""

    months: _Months | None


class ErasedBatchOut(msgspec.Struct):
    """A batch that has been erased."""

    erased_at: str
    people: int


class NameExpiryOut(msgspec.Struct):
    """When people are erased, with the next batch and the last one."""

    months: int | None
    announced: int = 0
    erases_at: str | None = None
    last_batch: ErasedBatchOut | None = None


class NameCountIn(msgspec.Struct, forbid_unknown_fields=True):
    """The setting whose effect is counted."""

    months: _Months


class NameExpiryOperations:
    def __init__(self, store: ExpiryStore, work: NameExpiryWork, jobs: JobRunner) -> None:
        self._store = store
        self._work = work
        self._jobs = jobs

    @Operation(
        "GET",
        NAME_EXPIRY_PATH,
        "getNameExpiry",
        "Read when names expire",
        ORGANIZER,
        scope=Scope.READ,
        returns="The setting",
    )
    async def read(self, organizer: str) -> NameExpiryOut:
        record = await self._store.find(organizer)
        if record is None:
            return NameExpiryOut(None)
        setting = record.value
        erases_at = format_timestamp(setting.erases_ms) if setting.announced else None
        last_batch = None
        if erased := setting.last_batch:
            last_batch = ErasedBatchOut(format_timestamp(erased.finished_ms), erased.people)
        return NameExpiryOut(setting.months, setting.announced, erases_at, last_batch)

    @Operation(
        "GET",
        f"{NAME_EXPIRY_PATH}/people",
        "listExpiringPeople",
        "List the people whom the next batch erases",
        ORGANIZER,
        "Leaves out those who were erased meanwhile. Everybody is checked again before the erasure, so "
        "somebody who has ordered since the announcement is listed, but stays.",
        scope=Scope.READ,
        query=(CURSOR, LIMIT),
        returns="A page",
        problems=("bad_cursor",),
    )
    async def list_people(self, request: HttpRequest, organizer: str, query: Query) -> ExpiringPersonPage:
        start = parse_cursor(query, "expiring", organizer, int) or 0
        end = start + page_size(query)
        page = ExpiringPersonPage([])
        record = await self._store.find(organizer)
        if record is None:
            return page
        setting = record.value
        for index in range(start, min(end, setting.announced)):
            entry = await self._store.entry(organizer, setting.batch, index)
            if entry and (person := await self._work.announced_person(organizer, entry, request.language)):
                page.items.append(person)
        if end < setting.announced:
            page.next_cursor = encode_cursor("expiring", organizer, end)
        return page

    @Operation(
        "PUT",
        NAME_EXPIRY_PATH,
        "setNameExpiry",
        "Let names expire",
        ORGANIZER,
        "Erases people from all events, some months after their last one. Call `countExpiredNames` first. "
        "The task `names_expiring` announces each batch 14 days ahead. A change withdraws that batch.",
        scope=Scope.WRITE,
        example={"months": 24},
        returns="The setting",
    )
    async def change(self, organizer: str, body: NameExpiryIn) -> NameExpiryOut:
        stored = await self._store.find(organizer)
        if stored and stored.value.months == body.months:
            return await self.read(organizer)
        if body.months is None:
            await self._store.settings.remove(organizer, organizer)
        else:
            await self._store.start_over(organizer, body.months)
        if stored:
            await self._store.remove_entries(organizer, stored.value.batch)
        await self._work.start_if_due(organizer)
        return await self.read(organizer)

    @Operation(
        "POST",
        f"{NAME_EXPIRY_PATH}/counts",
        "countExpiredNames",
        "Count the people whose names would expire today",
        ORGANIZER,
        "Erases nobody. When the job is done, its `counts` has the `expired` people, and those who have an "
        "order that is old enough but are `spared`.",
        scope=Scope.WRITE,
        example={"months": 24},
        returns="The job",
    )
    async def count(self, request: HttpRequest, key: ApiKey, body: NameCountIn) -> Created[JobOut]:
        dedup_key = request.derive_bytes("job", 16).hex()
        job = await self._jobs.start(
            key, self._work.count_kind, CountParams(body.months), dedup_key=dedup_key
        )
        return job_created(job, request.language)
