"""Erases people some months after their last event, for the organizations that have chosen that.

Each month, a survey finds the expired people, and a task announces them. Two weeks later, each of them is
checked again in all events, and erased unless something spares them now.

Only the first survey reads all events. A later one reads those that ended after the previous cutoff, and the
old orders that the previous survey noted: one for each remaining person, and those that spared somebody.

A process's clock only says when to look. Log time decides, so one wrong clock erases nobody. A single
machine has only one clock, so the two weeks are also counted down by the hours that a process has waited.
"""

from __future__ import annotations

import asyncio
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.values import replace
from veltrix.features.payments.online.records import PaymentRecord
from veltrix.features.people.erasure import OrganizationErasure
from veltrix.features.people.expiry_records import (
    BegunErasure,
    ErasedBatch,
    ExpiryEntry,
    ExpiryStore,
    NameExpiry,
)
from veltrix.features.people.expiry_survey import ExpirySurvey, cutoff_ms, named_people
from veltrix.features.people.lookup import PersonLookup
from veltrix.features.people.schemas import ExpiringPerson, event_brief
from veltrix.features.privacy.erasure_scope import RelatedPurchases
from veltrix.features.privacy.payload_index import PayloadIndex
from veltrix.features.privacy.person_records import address_hash
from veltrix.foundation.jobs.runner import AnyJobContext, JobContext, JobKind, JobRunner, NoProgress
from veltrix.foundation.jobs.steps import Step
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.web.problems import Problem
from veltrix.observability.logging import get_logger
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.errors import PortError
from veltrix.ports.event_query import EventOrder, EventQuery
from veltrix.ports.paging import find_events

COUNT_JOB: Final = "name_count"
_EXPIRY_JOB: Final = "name_expiry"
_POLL_S: Final = 3_600.0
_SURVEY_INTERVAL_MS: Final = 30 * limits.DAY_MS
_log = get_logger("registration")


class CountParams(msgspec.Struct):
    months: int


class ExpiryParams(msgspec.Struct):
    batch: str
    erases: bool
    """Whether the job erases the announced people. Otherwise it surveys."""


_ExpiryContext = JobContext[ExpiryParams, NoProgress]


class NameExpiryWork:
    def __init__(
        self,
        signer: Signer,
        store: ExpiryStore,
        lookup: PersonLookup,
        payments: RecordStore[PaymentRecord],
        purchases: RelatedPurchases,
        erasure: OrganizationErasure,
        commands: SystemCommands,
        jobs: JobRunner,
    ) -> None:
        self._ports = lookup.ports
        self._signer = signer
        self._store = store
        self._lookup = lookup
        self._payments = payments
        self._purchases = purchases
        self._erasure = erasure
        self._commands = commands
        self._jobs = jobs
        self.count_kind = JobKind(COUNT_JOB, CountParams, NoProgress, self._count)
        self.job_kind = JobKind(_EXPIRY_JOB, ExpiryParams, NoProgress, self._step, indivisible=True)

    async def run(self) -> None:
        """Start the jobs that are due, until cancelled."""
        now_s = self._ports.clock.monotonic_s
        polled_s = now_s() - _POLL_S  # so that frequent restarts do not stop the countdown
        while True:
            waited_ms, polled_s = round((now_s() - polled_s) * 1000), now_s()
            try:
                for organizer in await self._ports.queries.organizers(limits.ORGANIZERS_SCANNED_MAX):
                    await self.start_if_due(organizer, waited_ms)
            except PortError as error:
                _log.warning("name_expiry_not_started", error=str(error))
            await asyncio.sleep(_POLL_S)

    async def start_if_due(self, organizer: str, waited_ms: int = 0) -> None:
        """Count down the notice of an announced batch, and start the next job if it is due."""
        record = await self._store.find(organizer)
        if record is None:
            return
        setting, local_ms = record.value, self._ports.clock.now_ms()
        is_counting = setting.announced and setting.notice_left_ms
        if not (is_counting or _is_due(setting, local_ms)):
            return
        try:
            now_ms = await self._log_time_ms(organizer)
        except Problem:  # the partition is down, and the next poll tries again
            return
        if is_counting and now_ms >= setting.surveyed_ms:
            setting = setting.counted_down(now_ms, waited_ms)
            if await self._store.settings.change(record, setting) is None:
                return
        if _is_due(setting, local_ms) and _is_due(setting, now_ms):
            params = ExpiryParams(setting.batch, bool(setting.announced) and now_ms >= setting.erases_ms)
            # Jobs are started with an API key, so this system job gets a synthetic one.
            key = ApiKey(_EXPIRY_JOB, organizer, frozenset({Scope.WRITE}), secret_hash="", created_ms=now_ms)
            await self._jobs.start(key, self.job_kind, params, dedup_key=repr(params), due_ms=now_ms)

    async def announced_person(
        self, organizer: str, entry: ExpiryEntry, language: str
    ) -> ExpiringPerson | None:
        """Read an announced person from their order. Return None if it no longer names them."""
        order = await self._ports.queries.registration(entry.registration)
        if order is None:
            return None
        (people,) = await named_people(self._ports.vault, [order])
        for person in people:
            if self._address(organizer, person.email) == entry.address:
                event = (await self._lookup.event_cache.find(order.event)).event
                return ExpiringPerson(
                    person.name, person.email or None, order.id, event_brief(event, language)
                )
        return None

    async def _log_time_ms(self, organizer: str) -> int:
        """Return the current log time, or 0 if the organizer has no event through which to ask."""
        for view in await self._ports.queries.events(EventQuery(organizer, order=EventOrder.ID), "", 1):
            return await self._commands.log_time_ms(await self._lookup.event_cache.find(view.event.id))
        return 0

    async def _count(self, context: JobContext[CountParams, NoProgress]) -> Step:
        survey = self._new_survey(context, cutoff_ms(self._ports.clock.now_ms(), context.params.months))
        await self._read_events(context, survey, ends_after_ms=None)
        await _spare_candidates(survey)
        expired = len(list(survey.expired()))
        context.job.counts = {"expired": expired, "spared": len(survey.candidates) - expired}
        return Step.DONE

    async def _step(self, context: _ExpiryContext) -> Step:
        if context.params.erases:
            return await self._erase_batch(context)
        if record := await self._unchanged_setting(context):
            await self._survey(context, record)
        return Step.DONE

    async def _unchanged_setting(self, context: _ExpiryContext) -> Record[NameExpiry] | None:
        """Return the setting, or None if it has changed since the job was started."""
        await self._ports.queries.sync_reads()  # a stale read could miss a recent order or setting
        record = await self._store.find(context.organizer)
        return record if record and record.value.batch == context.params.batch else None

    async def _survey(self, context: AnyJobContext, record: Record[NameExpiry]) -> None:
        organizer, setting = context.organizer, record.value
        now_ms = await self._log_time_ms(organizer)
        survey = self._new_survey(context, cutoff_ms(now_ms, setting.months))
        if 0 < setting.surveyed_ms <= now_ms:
            await self._read_events(context, survey, cutoff_ms(setting.surveyed_ms, setting.months))
            async for entry in self._store.entries(organizer, setting.batch):
                await survey.add_order(entry.registration)
            for candidate in list(survey.expired()):
                if candidate.email:  # an order that was not read may matter again, as through a dispute
                    await survey.add_person(candidate.email)
        else:
            await self._read_events(context, survey, ends_after_ms=None)
        await _spare_candidates(survey)
        announced = [
            ExpiryEntry(each.registration, self._address(organizer, each.email)) for each in survey.expired()
        ]
        noted = survey.sparing_orders | {candidate.registration for candidate in survey.candidates.values()}
        noted -= {entry.registration for entry in announced}
        batch = self._ports.entropy.token(8).hex()
        await self._store.add_entries(organizer, batch, announced + [ExpiryEntry(each) for each in noted])
        surveyed = NameExpiry(setting.months, batch, now_ms, len(announced), setting.last_batch)
        is_saved = await self._store.settings.change(record, surveyed) is not None
        await self._store.remove_entries(organizer, setting.batch if is_saved else batch)

    async def _read_events(
        self, context: AnyJobContext, survey: ExpirySurvey, ends_after_ms: int | None
    ) -> None:
        query = EventQuery(context.organizer, ends_after_ms=ends_after_ms)
        context.job.total = await self._ports.queries.count_events(query)
        async for view in find_events(self._ports.queries, query):
            await survey.add_event(view.event)
            context.job.done += 1

    async def _erase_batch(self, context: _ExpiryContext) -> Step:
        """Erase the announced people in one long step, so that they share one index of their events."""
        index, job = PayloadIndex(self._ports), context.job
        if interrupted := await self._store.begun.get(context.organizer, context.id):
            await self._ports.queries.sync_reads()
            begun = interrupted.value
            survey = self._new_survey(context, begun.cutoff_ms)
            await self._erase_person(survey, begun.email, context.id, index)
        while record := await self._unchanged_setting(context):
            setting = record.value
            if job.done >= setting.announced:
                erased = ErasedBatch(self._ports.clock.now_ms(), job.counts.get("done", 0))
                await self._store.settings.change(record, replace(setting, announced=0, last_batch=erased))
                break
            if context.stopping:
                return Step.CONTINUE
            job.total = setting.announced
            survey = self._new_survey(context, cutoff_ms(setting.surveyed_ms, setting.months))
            entry = await self._store.entry(context.organizer, setting.batch, job.done)
            is_erased = entry is not None and await self._erase_unless_spared(
                survey, entry, context.id, index
            )
            context.count("done" if is_erased else "skipped")
        return Step.DONE

    async def _erase_unless_spared(
        self, survey: ExpirySurvey, entry: ExpiryEntry, purpose: str, index: PayloadIndex
    ) -> bool:
        """Check an announced person again, and return whether they were erased now."""
        await survey.add_order(entry.registration)
        announced = (
            each for each in survey.expired() if self._address(survey.organizer, each.email) == entry.address
        )
        candidate = next(announced, None)
        if candidate is None:
            return False
        if candidate.email:
            return await self._erase_person(survey, candidate.email, purpose, index)
        await survey.spare_for_purchase(candidate.registration)
        if candidate.registration in survey.kept:
            return False
        await self._erasure.erase_buyer_without_address(candidate.registration, purpose)
        return True

    async def _erase_person(
        self, survey: ExpirySurvey, email: str, purpose: str, index: PayloadIndex
    ) -> bool:
        """Check everything under an address, and erase it unless something spares the person.

        Only the events that were checked are erased, so a simultaneous order for another one is safe.
        """
        organizer = survey.organizer
        found = await survey.add_person(email)
        await survey.spare_for_records(email)
        is_expired = email not in survey.kept
        if is_expired:
            begun = BegunErasure(email, survey.cutoff_ms)
            await self._store.begun.update(organizer, purpose, lambda _: begun, self._ports.clock.now_ms())
            await self._erasure.erase(organizer, email, found, purpose, index)
        if await self._store.begun.remove(organizer, purpose):
            await self._ports.documents.scrub()
        return is_expired

    def _new_survey(self, context: AnyJobContext, cutoff_ms: int) -> ExpirySurvey:
        return ExpirySurvey(
            self._lookup, self._payments, self._purchases, context.organizer, cutoff_ms, context.throttle
        )

    def _address(self, organizer: str, email: str) -> str:
        return email and address_hash(self._signer, organizer, email)


async def _spare_candidates(survey: ExpirySurvey) -> None:
    for candidate in list(survey.expired()):
        if candidate.email:
            await survey.spare_for_records(candidate.email)
        else:
            await survey.spare_for_purchase(candidate.registration)
        await survey.throttle()


def _is_due(setting: NameExpiry, now_ms: int) -> bool:
    """Whether there is work. A survey that lies in the future had a wrong clock, and is repeated."""
    next_ms = setting.erases_ms if setting.announced else setting.surveyed_ms + _SURVEY_INTERVAL_MS
    return now_ms > 0 and not setting.surveyed_ms - limits.DAY_MS < now_ms < next_ms
