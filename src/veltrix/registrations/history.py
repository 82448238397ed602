"""Lists everything that happened to a registration, and who did it.

The ledger finds the requests that name a person, and notices name the facts that they are about. The audit
log says which organizer sent a request; the log of commands says who sent the others.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import Actor
from veltrix.domain.event import Event, EventStatus
from veltrix.domain.facts import (
    ADDRESS_CORRECTED,
    CLOCK,
    ERASURE,
    PAYMENT_QUESTION,
    REFUND,
    REFUND_FAILED,
    TICKET_ADDED,
    FactKind,
    NumberedFact,
)
from veltrix.domain.notices import NoticeKind, awaits_transfer
from veltrix.domain.registration import Registration
from veltrix.encoding.wire import WireError, decode_command
from veltrix.ports.access import Scope
from veltrix.ports.errors import PortError
from veltrix.ports.notification.notices import Deliveries, Delivery, NoticeStatus, Wanted
from veltrix.ports.queries import Queries
from veltrix.ports.registration import Ports
from veltrix.records.audit_log import CHECK_IN, UNDO, AuditLog, Entry
from veltrix.records.notes import NoteChange, Notes
from veltrix.records.store import Record
from veltrix.registrations.actions import Registrations
from veltrix.schemas.registration_responses import time_of
from veltrix.web.operations import BY_REF, ORGANIZER, Operation, Shape
from veltrix.web.requests import Answer, Call, json_answer

MAIL: Final = "mail"
NOTE: Final = "note.changed"
REQUEST: Final = "request"
_BY_ITSELF: Final = frozenset(
    {
        FactKind.REGISTRATION_PROMOTED,
        FactKind.REGISTRATION_EXPIRED,
        FactKind.ADDON_PROMOTED,
        FactKind.ADDON_EXPIRED,
    }
)
_PAID: Final = frozenset({FactKind.REGISTRATION_PAYMENT_RECORDED, FactKind.REGISTRATION_CONFIRMED})
_SCANS: Final = {CHECK_IN: FactKind.SEAT_CHECKED_IN, UNDO: FactKind.SEAT_CHECK_IN_UNDONE}
_WITH_SEAT: Final = frozenset({FactKind.REGISTRATION_MOVED, FactKind.REGISTRATION_SEAT_CANCELLED})
_NAMED_BY_REASON: Final = frozenset({ADDRESS_CORRECTED, TICKET_ADDED})
_HOLDERS_MAX: Final = 10

_Offset = tuple[int, int]
"""The partition and offset of a command."""


class HistoryEntry(msgspec.Struct, kw_only=True):
    """One thing that happened. `kind` is that of the fact (`registration.confirmed`), or one of
    `address_corrected`, `ticket_added`, `mail`, `note.changed` and `request`: a change by the API's
    `operation`.

    `by` is `registrant`, `organizer` or `system`, or null if that is not known; `name` is the organizer's key
    or member. `notice` is the kind of a mail, and `status` how far its delivery is: that of the notice, or
    `together` if one mail was sent about all dates that were booked together. Of a recorded payment,
    `reason` says that it is a `refund`, or money that is back because a `refund_failed`.
    """

    time: str
    kind: str
    by: str | None
    name: str | None = None
    seat: int | UnsetType = UNSET
    category: str | UnsetType = UNSET
    amount_minor: int | UnsetType = UNSET
    currency: str | UnsetType = UNSET
    reason: str | UnsetType = UNSET
    operation: str | UnsetType = UNSET
    note: str | UnsetType = UNSET
    tags: list[str] | UnsetType = UNSET
    notice: str | UnsetType = UNSET
    status: str | UnsetType = UNSET


class History(msgspec.Struct):
    """What happened to a registration, the newest first."""

    items: list[HistoryEntry]


class HistoryOperations:
    """The handler of a registration's history."""

    def __init__(
        self,
        ports: Ports,
        notes: Notes,
        audit_log: AuditLog,
        registrations: Registrations,
        deliveries: Deliveries | None,
    ) -> None:
        self._ports = ports
        self._notes = notes
        self._audit_log = audit_log
        self._registrations = registrations
        self._deliveries = deliveries

    @Operation(
        "GET",
        "/v1/registrations/{ref}/history",
        "getHistory",
        "Read everything that happened to a registration",
        ORGANIZER,
        f"Changes, payments, check-ins, mails, notes, and by whom: the last {limits.HISTORY_MAX_ROWS}.",
        scope=Scope.READ,
        answers={200: Shape(History, meaning="What happened, the newest first")},
        problems=(*BY_REF, "organizers_only"),
    )
    async def read(self, call: Call) -> Answer:
        """The history of one registration."""
        call.query()
        subject = await self._registrations.subject(call)
        registration, event = subject.registration, subject.entry.event
        organizer = event.organizer
        await self._audit_log.store()  # what this process did a moment ago
        deliveries = await self._mails(registration)
        facts = await self._facts(registration, deliveries)
        changes = await self._audit_log.records.page(
            organizer, limits.HISTORY_MAX_ROWS, about=registration.id
        )
        notes = await self._notes.changes(organizer, registration.id)
        # The sort is stable: entries with the same timestamp must already be in order, the newest first.
        found = [
            *reversed(await self._of_facts(facts, {each.value.decision: each.value for each in changes})),
            *_of_changes(changes, facts),
            *_check_ins(registration, changes),
            *(_of_mail(each) for each in deliveries if not _is_needless(each, registration, event)),
            *(_of_note(each) for each in notes if not each.erased),
        ]
        found.sort(key=lambda each: each[0], reverse=True)
        return json_answer(History([entry for _, entry in found[: limits.HISTORY_MAX_ROWS]]))

    async def _mails(self, registration: Registration) -> list[Delivery]:
        """The notices about a registration, also to endpoints."""
        if self._deliveries is None:
            return []
        wanted = Wanted(registration=registration.id)
        return await self._deliveries.search(wanted, None, limits.HISTORY_MAX_ROWS)

    async def _facts(self, registration: Registration, deliveries: list[Delivery]) -> list[NumberedFact]:
        """The facts about a registration that can be found, in order."""
        queries = self._ports.queries
        found = {(each.partition, each.seq): each for each in await facts_about(queries, registration)}
        places = {(each.notice.fact_partition, each.notice.seq) for each in deliveries}
        for partition, seq in places - found.keys():
            if partition is not None and seq > 0:
                for fact in await queries.facts(partition, seq - 1, 1):
                    if fact.fact.registration is not None and fact.fact.registration.id == registration.id:
                        found[partition, fact.seq] = fact
        return [found[place] for place in sorted(found)]

    async def _of_facts(
        self, facts: list[NumberedFact], changes: Mapping[_Offset | None, Entry]
    ) -> list[tuple[int, HistoryEntry]]:
        entries, paid_minor = [], 0
        senders = await asyncio.gather(*(self._sender(fact, changes) for fact in facts))
        for numbered, (by, name) in zip(facts, senders, strict=True):
            fact, registration = numbered.fact, numbered.fact.registration
            assert registration is not None, "only these were searched"
            if fact.reason == PAYMENT_QUESTION:  # what is decided about the payment is the news
                continue
            kind = str(fact.reason) if fact.reason in _NAMED_BY_REASON else fact.kind.value
            entry = HistoryEntry(time=time_of(numbered.log_time_ms), kind=kind, by=by, name=name)
            if fact.reason in (REFUND, REFUND_FAILED):
                entry.reason = str(fact.reason)
            if fact.seat is not None:
                entry.seat = fact.seat
                seats = {seat.number: seat for seat in registration.seats}
                if fact.kind in _WITH_SEAT and fact.seat in seats:
                    entry.category = seats[fact.seat].category
            if registration.payment is not UNSET and registration.seats:
                if fact.kind in _PAID and registration.payment.paid_minor != paid_minor:
                    entry.amount_minor = registration.payment.paid_minor - paid_minor
                    entry.currency = registration.seats[0].currency
                paid_minor = registration.payment.paid_minor
            entries.append((numbered.log_time_ms, entry))
        return entries

    async def _sender(
        self, numbered: NumberedFact, changes: Mapping[_Offset | None, Entry]
    ) -> tuple[str | None, str | None]:
        """Who caused a fact, and the name of an organizer's key or member."""
        fact, place = numbered.fact, (numbered.partition, numbered.offset)
        if fact.kind in _BY_ITSELF or fact.reason in (CLOCK, ERASURE):
            return Actor.SYSTEM.value, None
        if place in changes:
            return Actor.ORGANIZER.value, changes[place].name
        try:
            (record,) = await self._ports.log.read(*place, 1, 0)
            return decode_command(record.value).actor.value, None
        except (PortError, WireError, ValueError):  # the log no longer has it
            return None, None


def _of_changes(
    changes: Iterable[Record[Entry]], facts: Iterable[NumberedFact]
) -> Iterator[tuple[int, HistoryEntry]]:
    """Organizers' changes that no fact shows."""
    shown = {(fact.partition, fact.offset) for fact in facts}
    for record in changes:
        entry, at_ms = record.value, record.document.created_ms
        if entry.decision in shown or entry.operation == "changeNote":
            continue
        scan = _SCANS.get(entry.operation)
        made = HistoryEntry(
            time=time_of(at_ms), kind=scan or REQUEST, by=Actor.ORGANIZER.value, name=entry.name
        )
        if scan is None:
            made.operation = entry.operation
        yield at_ms, made


def _check_ins(
    registration: Registration, changes: Iterable[Record[Entry]]
) -> Iterator[tuple[int, HistoryEntry]]:
    """Check-ins from before there was an audit log."""
    if any(record.value.operation == CHECK_IN for record in changes):
        return
    for seat in registration.seats:
        if seat.checked_in_ms is not None:
            yield (
                seat.checked_in_ms,
                HistoryEntry(
                    time=time_of(seat.checked_in_ms),
                    kind=FactKind.SEAT_CHECKED_IN,
                    by=Actor.ORGANIZER.value,
                    seat=seat.number,
                ),
            )


def _is_needless(delivery: Delivery, registration: Registration, event: Event) -> bool:
    """Whether nobody will get this mail: it goes to an endpoint, or reminds of a payment that is not due any
    more."""
    notice = delivery.notice
    planned = delivery.status is NoticeStatus.PENDING and notice.kind == NoticeKind.PAYMENT_DUE
    is_due = awaits_transfer(registration) and event.status is not EventStatus.CANCELLED
    return notice.to_endpoint or (planned and not is_due)


def _of_mail(delivery: Delivery) -> tuple[int, HistoryEntry]:
    notice = delivery.notice
    entry = HistoryEntry(
        time=time_of(notice.created_ms),
        kind=MAIL,
        by=Actor.SYSTEM.value,
        notice=notice.kind,
        status=delivery.told,
    )
    return notice.created_ms, entry


def _of_note(change: NoteChange) -> tuple[int, HistoryEntry]:
    note = change.note
    entry = HistoryEntry(
        time=time_of(change.at_ms),
        kind=NOTE,
        by=Actor.ORGANIZER.value,
        name=note.by,
        note=note.text,
        tags=note.tags,
    )
    return change.at_ms, entry


async def facts_about(queries: Queries, registration: Registration) -> list[NumberedFact]:
    """The facts that answer commands about a registration, also under its earlier holders, in order."""
    found, holders = dict[int, NumberedFact](), [registration.person]
    for person in holders:
        after = -1
        while page := await queries.history(registration.event, person, after, limits.PAGE_MAX_ROWS):
            after = page[-1][0].offset
            for fact in (each for _, each in page if each is not None):
                about, before = fact.fact.registration, fact.fact.previous
                if about is not None and about.id == registration.id:
                    found[fact.seq] = fact
                    if before is not None and before.person not in holders and len(holders) < _HOLDERS_MAX:
                        holders.append(before.person)
    return [found[seq] for seq in sorted(found)]
