"""Finds the series in which releases up to 1.2.0 may have recorded a consent that the buyer never saw.

Their form for several dates showed one wording of each question, and gave its answer to all dates. Which
wording it showed is not stored, so nothing is changed. A task tells the organizer instead.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.events.questions import YES_OR_NO, Question
from veltrix.features.series.records import SeriesStore
from veltrix.features.upgrades.runner import UpdateRepair
from veltrix.features.upgrades.versions import ASKS_EACH_WORDING
from veltrix.formats.encoding.encryption import PersonalData
from veltrix.foundation.jobs.due_work import Retries
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.records.fact_reader import Throttle
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.ports.paging import load_events, registration_pages
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports

UNSEEN_CONSENTS_SHOWN_MS: Final = 60 * limits.DAY_MS


class AffectedSeries(msgspec.Struct):
    title: str
    bookings: int


class UnseenConsents:
    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        series: SeriesStore,
        retries: Retries,
        create_throttle: Callable[[], Throttle],
    ) -> None:
        self._ports = ports
        self._series = series
        self.results = RecordStore(ports.documents, signer, ports.entropy, "unseen_consents", AffectedSeries)
        requests = RecordStore(ports.documents, signer, ports.entropy, "consent_check", int)
        self.runner = UpdateRepair(
            WorkKind.CONSENT_CHECK,
            requests,
            self._check,
            ports,
            retries,
            create_throttle,
            ASKS_EACH_WORDING,
        )

    async def _check(self, pause: Throttle) -> None:
        queries = self._ports.queries
        for organizer in await queries.organizers(limits.ORGANIZERS_SCANNED_MAX):
            for series in await self._series.list_all(organizer):
                dates = list((await load_events(queries, series.value.events)).values())
                await pause()
                if bookings := await self._affected_bookings(dates, pause):
                    title = series.value.template["title"]
                    now_ms = self._ports.clock.now_ms()
                    result = AffectedSeries(title["values"][title["default"]], len(bookings))
                    expires_ms = now_ms + UNSEEN_CONSENTS_SHOWN_MS
                    await self.results.add(
                        self.results.new(organizer, series.id, result, now_ms, expires_ms=expires_ms)
                    )

    async def _affected_bookings(self, dates: Collection[Event], pause: Throttle) -> set[str]:
        """Return the bookings in which one question has a yes under several wordings."""
        wordings_by_key = defaultdict[str, set[str]](set)
        for date in dates:
            for question in date.spec.form.questions:
                if question.kind in YES_OR_NO:
                    wordings_by_key[question.key].add(question.wording(date.spec.title.default))
        reworded = {key for key, wordings in wordings_by_key.items() if len(wordings) > 1}
        if not reworded:
            return set()
        agreed = defaultdict[tuple[str, str], set[str]](set)  # the wordings, by booking and question
        for date in dates:
            questions = [question for question in date.spec.form.questions if question.key in reworded]
            async for page in registration_pages(self._ports.queries, Filter(date.id)):
                booked = [order for order in page if order.booking]
                decrypted = await decrypt_registrations(self._ports.vault, booked)
                for order, data in zip(booked, decrypted, strict=True):
                    for key, wording in _agreed_wordings(data, questions):
                        agreed[str(order.booking), key].add(wording)
                await pause()
        return {booking for (booking, _), wordings in agreed.items() if len(wordings) > 1}


def _agreed_wordings(data: PersonalData, questions: Collection[Question]) -> Iterator[tuple[str, str]]:
    """Yield the key and wording of each question to which somebody in the order has said yes."""
    for person in filter(None, (data.person, *data.tickets.values())):
        for answers in filter(None, (person.answers, *person.ticket_answers)):
            for question in questions:
                if answers.get(question.key) is True:
                    yield question.key, question.wording(person.locale)
