"""Tracks stalled background work: stored records that are overdue, or whose processing keeps failing.

A retry moves a record's `due_ms` into the future, which hides how long it has been failing. From the first
failure to the next success, a separate `Failures` record therefore keeps the original due time. Work that
waits on purpose, such as a scheduled message or an open checkout, is neither overdue nor failing.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.documents import Document, Documents
from veltrix.ports.system import Clock, Entropy

_STALL_KEPT_S: Final = 30 * 24 * 3_600
"""How long a `Failures` record is kept after the last failure. It must outlast any downtime."""
_STALLS_READ_MAX: Final = 100  # the most items that are read for each kind of work

OVERDUE: Final = "overdue"
"""The `problem` of work that is due but has not been attempted."""


class WorkKind(StrEnum):
    """The kind of background work. The values are also metric labels."""

    JOB = "job"
    PAYMENT = "payment"
    REFUND = "refund"
    COMPARISON = "comparison"
    STATEMENT = "statement"
    UNACCOUNTED_PAYMENT = "unaccounted_payment"
    REFUND_FILE = "refund_file"
    BOOKING = "booking"
    VISIT = "visit"
    INVOICE = "invoice"
    CANCELLED_EVENT = "cancelled_event"
    VAT_CORRECTION = "vat_correction"
    VAT_REPAIR = "vat_repair"
    POSTPONEMENT_REPAIR = "postponement_repair"
    INVOICE_DELETION = "invoice_deletion"
    INVITATION = "invitation"
    BOUNCES = "bounces"
    SERIES = "series"
    SERIES_REPAIR = "series_repair"
    ANSWER_FILE = "answer_file"
    CONSENT = "consent"
    CONSENT_CHECK = "consent_check"
    REACTION = "reaction"
    WALLET_PASS = "wallet_pass"  # noqa: S105 - a ticket in a phone's wallet
    SALE_ALERT = "sale_alert"
    MAIL_DELETION = "mail_deletion"


DOCUMENT_KINDS: Final = {
    WorkKind.JOB: "job",
    WorkKind.PAYMENT: "online_payment",
    WorkKind.REFUND: "online_payment",
    WorkKind.COMPARISON: "provider_comparison",
    WorkKind.STATEMENT: "provider_statement",
    WorkKind.UNACCOUNTED_PAYMENT: "unaccounted_payment",
    WorkKind.REFUND_FILE: "refund-file",
    WorkKind.BOOKING: "booking",
    WorkKind.VISIT: "card_visit",
    WorkKind.INVOICE: "invoice_check",
    WorkKind.CANCELLED_EVENT: "event_settlement",
    WorkKind.VAT_CORRECTION: "vat_correction",
    WorkKind.VAT_REPAIR: "vat_repair",
    WorkKind.POSTPONEMENT_REPAIR: "postponement_repair",
    WorkKind.INVOICE_DELETION: "invoice_key",
    WorkKind.INVITATION: "invitation-review",
    WorkKind.BOUNCES: "bounce_inbox",
    WorkKind.CONSENT: "consent_review",
    WorkKind.CONSENT_CHECK: "consent_check",
    WorkKind.ANSWER_FILE: "answer_file",
    WorkKind.REACTION: "reaction_backlog",
    WorkKind.SERIES: "series",
    WorkKind.SERIES_REPAIR: "series_repair",
    WorkKind.WALLET_PASS: "wallet-pass",
    WorkKind.SALE_ALERT: "awaited_sale",
    WorkKind.MAIL_DELETION: "mail_deletion",
}
"""The document kind of each kind of work.

Refunds are stored in their payment's record, so a refund that was never attempted counts as an overdue
payment.
"""
_NEXT_TRY_MS: Final = round((limits.RETRY_MAX_S + limits.WORK_LEASE_S) * 1000)
"""A record that is being retried is due again within this time."""


@dataclass(frozen=True, slots=True)
class Stall:
    """A stalled job, payment or other record. `event` is empty if the record has none or several."""

    kind: WorkKind
    organizer: str
    id: str
    event: str
    since_ms: int
    """The time at which the work was originally due."""
    problem: str
    """The error code of the latest failure, or `OVERDUE`."""


class Failures(msgspec.Struct):
    """The number of consecutive failures of one work item, and the error code of the latest failure.

    It is stored with the work's original due time as `due_ms`, so a query for due records returns the longest
    failing work first.
    """

    count: int
    problem: str


class Stalls:
    """Records failures and lists stalled work. Every read uses a bounded number of indexed queries."""

    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy, clock: Clock) -> None:
        self._documents = documents
        self._clock = clock
        self._failures = {
            kind: RecordStore(documents, signer, entropy, f"stall-{kind}", Failures) for kind in WorkKind
        }

    async def record(self, kind: WorkKind, work: Document, problem: str) -> int:
        """Record a failure and return the consecutive count. `work` is the document before its claim."""
        store = self._failures[kind]
        now_ms = self._clock.now_ms()
        previous_record = await store.get(work.organizer, work.id)
        if previous_record is None:
            failures = Failures(1, problem)
            first_due_ms = min(work.due_ms or now_ms, now_ms)
        else:
            failures = Failures(previous_record.value.count + 1, problem)
            first_due_ms = previous_record.document.due_ms
        await store.put(
            work.organizer,
            work.id,
            previous_record,
            failures,
            now_ms,
            event=work.event,
            due_ms=first_due_ms,
            expires_ms=now_ms + _STALL_KEPT_S * 1000,
        )
        return failures.count

    async def clear(self, work: Document) -> None:
        """Record a success. Writes nothing unless there was a failure."""
        for kind, store in self._failures.items():
            if DOCUMENT_KINDS[kind] == work.kind and await store.get(work.organizer, work.id) is not None:
                await store.remove(work.organizer, work.id)

    async def oldest_ages_s(self) -> dict[WorkKind, float]:
        """Return the age of the oldest overdue or failing item of each kind, or 0 if there is none.

        Healthy work is briefly overdue too, some kinds for up to a minute. Failure records of work that was
        finished elsewhere are removed, so that they do not count when the work is next due.
        """
        now_ms = self._clock.now_ms()
        ages_s = dict.fromkeys(WorkKind, 0.0)
        for kind, store in await self._kinds_due_by(now_ms):
            stalls = await self._list_overdue(kind, now_ms, limit=1)
            for failures in await store.due(now_ms, _STALLS_READ_MAX):
                if stall := await self._stall_if_still_failing(kind, failures):
                    stalls.append(stall)
                    break
                await store.remove(failures.document.organizer, failures.id)
            ages_s[kind] = max((now_ms - stall.since_ms for stall in stalls), default=0) / 1000
        return ages_s

    async def of_organizer(self, organizer: str) -> list[Stall]:
        """Return the organizer's work that has been overdue or failing for `STALLED_AFTER_S`, oldest first.

        At most `_STALLS_READ_MAX` items of each kind are read. For overdue work, all organizers share that
        limit.
        """
        before_ms = self._clock.now_ms() - limits.STALLED_AFTER_S * 1000
        stalls = dict[tuple[str, str], Stall]()
        for kind, store in await self._kinds_due_by(before_ms):
            for overdue in await self._list_overdue(kind, before_ms, _STALLS_READ_MAX):
                if overdue.organizer == organizer:
                    stalls[DOCUMENT_KINDS[kind], overdue.id] = overdue
            for failures in await store.page(organizer, _STALLS_READ_MAX):
                if failures.document.due_ms <= before_ms and (
                    stall := await self._stall_if_still_failing(kind, failures)
                ):
                    stalls[DOCUMENT_KINDS[kind], stall.id] = stall
        return sorted(stalls.values(), key=lambda stall: (stall.since_ms, stall.id))

    async def of_all_organizers(self) -> list[Stall]:
        """Return the stalled work of all organizers: the oldest `_STALLS_READ_MAX` items of each kind."""
        before_ms = self._clock.now_ms() - limits.STALLED_AFTER_S * 1000
        stalls = dict[tuple[str, str, str], Stall]()
        for kind, store in await self._kinds_due_by(before_ms):
            for overdue in await self._list_overdue(kind, before_ms, _STALLS_READ_MAX):
                stalls[DOCUMENT_KINDS[kind], overdue.organizer, overdue.id] = overdue
            for failures in await store.due(before_ms, _STALLS_READ_MAX):
                if stall := await self._stall_if_still_failing(kind, failures):
                    stalls[DOCUMENT_KINDS[kind], stall.organizer, stall.id] = stall
        return sorted(stalls.values(), key=lambda stall: (stall.since_ms, stall.id))

    async def since_ms(self, kind: WorkKind, work: Document) -> int | None:
        """Return when the record became overdue or began to fail, if at least `STALLED_AFTER_S` ago."""
        failures = await self._failures[kind].get(work.organizer, work.id)
        stall = None if failures is None else await self._stall_if_still_failing(kind, failures)
        since_ms = work.due_ms if stall is None else stall.since_ms
        return since_ms if 0 < since_ms <= self._clock.now_ms() - limits.STALLED_AFTER_S * 1000 else None

    async def _kinds_due_by(self, time_ms: int) -> list[tuple[WorkKind, RecordStore[Failures]]]:
        """Return the kinds that have work or failures which were due by this time, with one query."""
        names = {*DOCUMENT_KINDS.values(), *(store.kind for store in self._failures.values())}
        due = {
            name
            for name, due_ms in (await self._documents.next_due(sorted(names))).items()
            if due_ms <= time_ms
        }
        return [
            (kind, store)
            for kind, store in self._failures.items()
            if due & {DOCUMENT_KINDS[kind], store.kind}
        ]

    async def _list_overdue(self, kind: WorkKind, before_ms: int, limit: int) -> list[Stall]:
        if kind is WorkKind.REFUND:
            return []
        due = await self._documents.due(DOCUMENT_KINDS[kind], before_ms, limit)
        if due and kind is WorkKind.PAYMENT:  # a record whose refund is failing counts as a refund only
            failures = await self._failures[WorkKind.REFUND].due(before_ms, _STALLS_READ_MAX)
            if refunds := {(record.document.organizer, record.id) for record in failures}:
                due = await self._documents.due(DOCUMENT_KINDS[kind], before_ms, limit + len(refunds))
                due = [work for work in due if (work.organizer, work.id) not in refunds][:limit]
        return [Stall(kind, work.organizer, work.id, work.event, work.due_ms, OVERDUE) for work in due]

    async def _stall_if_still_failing(self, kind: WorkKind, failures: Record[Failures]) -> Stall | None:
        """Return the stall for a failure record, or None if the work is no longer being retried.

        A request can finish work without clearing its failures.
        """
        work = await self._documents.document(failures.document.organizer, DOCUMENT_KINDS[kind], failures.id)
        if work is None or not 0 < work.due_ms <= self._clock.now_ms() + _NEXT_TRY_MS:
            return None
        since_ms = failures.document.due_ms
        return Stall(kind, work.organizer, work.id, work.event, since_ms, failures.value.problem)
