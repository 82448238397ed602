"""The tickets of an event for its doors, and what changed since a door last asked.

Doors ask every second, so the latest changes are kept in memory and decrypted once for all of them.
"""

from __future__ import annotations

import hashlib
import hmac
from collections import OrderedDict
from collections.abc import Iterable, Sequence
from typing import Final

import msgspec
from msgspec import UNSET

from veltrix.commands.booked_occurrences import DatesTogether, cash_to_take_back, owed_together
from veltrix.commands.event_cache import EventCache
from veltrix.commands.feature_interfaces import SeriesReader
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.domain.registration import SEATED, Registration, RegistrationStatus, Seat
from veltrix.events.operations import owned
from veltrix.ports.access import Scope
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault
from veltrix.registrations.live.fact_position import FollowedEvent
from veltrix.schemas.personal_data import RegistrationData, decrypt_registrations
from veltrix.schemas.registration_responses import CheckInsOut, attendee_of, check_ins_out, time_of
from veltrix.web.cursors import page_size, read_cursor, write_cursor
from veltrix.web.operations import CURSOR, LIMIT, ORGANIZER, Operation, Shape
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call, json_answer

_STATUSES: Final = frozenset(RegistrationStatus) - {RegistrationStatus.REFUSED}
"""Doors hear of deleted ones, because they may know them."""
_IDLE_S: Final = 600.0
_HASH_CHARS: Final = 24


class DoorTicket(msgspec.Struct, omit_defaults=True):
    """A ticket as a door needs it: `valid`, `unpaid`, `waiting`, `cancelled`, `transferred` or `practice`.

    `holder` is the version of the ticket code. `code` is a keyed hash of it: the first 24 hexadecimal digits
    of HMAC-SHA256 under the list's `key`. `due_minor` is what is still to be paid for the whole registration,
    `dates_due_minor` for all dates that were booked together, if others are to be paid too, and `cash_minor`
    the cash that was recorded here last, which can be taken back, also for all dates: `dates_cash_minor`.
    `whole`: these dates are sold only together.
    """

    seat: int
    holder: int
    registration: str
    status: str
    category: str
    name: str = ""
    code: str = ""
    addons: list[str] = []
    due_minor: int = 0
    cash_minor: int = 0
    dates_due_minor: int = 0
    dates_cash_minor: int = 0
    whole: bool = False
    currency: str = ""
    checked_in_at: str = ""
    check_ins: list[CheckInsOut] = []


class DoorList(msgspec.Struct):
    """Tickets that are new or have changed. Ask again with `next_cursor`; `complete` is true when there is
    nothing more at the moment. Without `next_cursor`, forget all tickets and start again: a person was
    erased.
    """

    event: str
    key: str
    complete: bool
    next_cursor: str | None
    tickets: list[DoorTicket]


class EventTickets(FollowedEvent):
    """The latest changes of one event's registrations: all after the fact `floor`, up to `last`."""

    def __init__(self, queries: Queries, reader: DoorTicketReader, event: str) -> None:
        super().__init__(queries, event)
        self._reader = reader
        self.asked_s = 0.0
        self.erased = 0
        self._changed: OrderedDict[str, tuple[int, Registration]] = OrderedDict()
        self._made: dict[str, tuple[int, list[DoorTicket]]] = {}

    def publish(self, numbered: NumberedFact) -> None:
        """Keep a fact of the event."""
        if numbered.seq <= self.last:
            return
        self.last = numbered.seq
        registration = numbered.fact.registration
        if numbered.fact.kind is FactKind.PERSON_ERASED:
            self.erased = numbered.seq
            self._made.clear()
        elif registration is not None and registration.status in _STATUSES:
            self._changed[registration.id] = (numbered.seq, registration)
            self._changed.move_to_end(registration.id)
            if len(self._changed) > limits.DOOR_CHANGES_KEPT:
                _, (self.floor, _) = self._changed.popitem(last=False)

    def lose(self) -> None:
        """Facts were lost: doors read what they miss from the ledger."""
        self._changed.clear()
        self._made.clear()
        self._begun = None

    async def after(self, seq: int) -> list[DoorTicket]:
        """The tickets that changed after `seq`, which is not below `floor`."""
        found: dict[str, Registration] = {}
        for number, registration in reversed(self._changed.values()):
            if number <= seq:
                break
            found[registration.id] = registration
        return await self.tickets(list(found.values()))

    async def tickets(self, registrations: Sequence[Registration]) -> list[DoorTicket]:
        """Their tickets, which are made once for all doors."""
        missing = [each for each in registrations if self._made.get(each.id, (0,))[0] != each.version]
        made = dict(zip((each.id for each in missing), await self._reader.tickets_of(missing), strict=True))
        found = [
            ticket
            for each in registrations
            for ticket in (made[each.id] if each.id in made else self._made[each.id][1])
        ]
        if len(self._made) + len(missing) > limits.DOOR_TICKETS_KEPT:
            self._made.clear()
        for each in missing:
            self._made[each.id] = (each.version, made[each.id])
        return found


class DoorLists:
    """The handler for the doors' list of tickets."""

    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        signer: Signer,
        event_cache: EventCache,
        reader: DoorTicketReader,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._signer = signer
        self._event_cache = event_cache
        self._reader = reader
        self._by_event: dict[str, EventTickets] = {}

    @Operation(
        "GET",
        "/v1/events/{event}/check-ins",
        "listTickets",
        "Read the tickets for a door",
        ORGANIZER,
        "First all tickets, page by page, then what has changed since: ask again about every second. It has"
        " no ticket codes, addresses or answers, so that a device at the door can keep it and work offline.",
        scope=Scope.DOOR,
        query=(CURSOR, LIMIT),
        answers={200: Shape(DoorList, meaning="New and changed tickets")},
        problems=("unknown_event", "bad_cursor"),
    )
    async def listed(self, call: Call) -> Answer:
        """A page of tickets, or those that changed since the last request."""
        query = call.query("cursor", "limit")
        entry = await owned(self._event_cache, call)
        event, limit = entry.event.id, page_size(query)
        updates = self._updates(event)
        await updates.begin()
        arrival, seq = _place(read_cursor(query, "door", event, str), updates.last)
        made = DoorList(event, door_key(self._signer, event).hex(), False, None, [])
        if seq < updates.erased:
            return json_answer(made)
        if arrival is not None:
            wanted = Filter(event, _STATUSES)
            found = await self._queries.registrations(wanted, arrival, limit)
            made.tickets = await updates.tickets(found)
            place = f"{found[-1].arrival}.{seq}" if len(found) == limit else f".{seq}"
        elif seq >= updates.floor:
            place, made.complete = f".{updates.last}", True
            made.tickets = await updates.after(seq)
        else:
            facts = await self._queries.facts(updates.partition, seq, limits.PAGE_MAX_ROWS)
            if any(each.fact.event == event and each.fact.kind is FactKind.PERSON_ERASED for each in facts):
                return json_answer(made)
            changed = {
                each.fact.registration.id: each.fact.registration
                for each in facts
                if each.fact.event == event
                and each.fact.registration is not None
                and each.fact.registration.status in _STATUSES
            }
            made.tickets = await updates.tickets(list(changed.values()))
            place = f".{facts[-1].seq if facts else updates.last}"
        made.next_cursor = write_cursor("door", event, place)
        return json_answer(made)

    def publish(self, numbered: NumberedFact) -> None:
        """Pass on a fact. Facts come in the order of their partition."""
        updates = self._by_event.get(numbered.fact.event)
        if updates is not None:
            updates.publish(numbered)

    def forget(self, partition: int) -> None:
        """Facts of a partition were lost."""
        for updates in self._by_event.values():
            if updates.partition == partition:
                updates.lose()

    def _updates(self, event: str) -> EventTickets:
        now_s = self._clock.monotonic_s()
        for idle in [key for key, each in self._by_event.items() if each.asked_s < now_s - _IDLE_S]:
            del self._by_event[idle]
        updates = self._by_event.setdefault(event, EventTickets(self._queries, self._reader, event))
        updates.asked_s = now_s
        return updates


def _place(text: str | None, last: int) -> tuple[int | None, int]:
    """The arrival number after which the page of a cursor begins, None when all pages were read, and the fact
    that everything before it includes. Raises `Problem` bad_cursor."""
    if text is None:
        return -1, last
    arrival, _, seq = text.partition(".")
    try:
        return int(arrival) if arrival else None, int(seq)
    except ValueError:
        raise Problem("bad_cursor") from None


def door_key(signer: Signer, event: str) -> bytes:
    """The key for hashes of an event's ticket codes, which its doors know."""
    key = hashlib.blake2b(signer.secret, digest_size=32, person=b"veltrix-door").digest()
    return hmac.digest(key, event.encode(), "sha256")


class DoorTicketReader:
    """Builds the tickets that doors see."""

    def __init__(
        self,
        vault: Vault,
        signer: Signer,
        event_cache: EventCache,
        series_reader: SeriesReader,
        booked_occurrences: DatesTogether,
    ) -> None:
        self._vault = vault
        self._signer = signer
        self._event_cache = event_cache
        self._series_reader = series_reader
        self._booked_occurrences = booked_occurrences

    async def tickets_of(self, registrations: Sequence[Registration]) -> list[list[DoorTicket]]:
        """The tickets of each registration. Only those that may come in have a name."""
        if not registrations:
            return []
        keys = {event: door_key(self._signer, event) for event in {each.event for each in registrations}}
        named = [each for each in registrations if each.status in SEATED]
        opened = dict(
            zip((each.id for each in named), await decrypt_registrations(self._vault, named), strict=True)
        )
        found = []
        for each in registrations:
            made = list(_tickets(self._signer, keys[each.event], each, opened.get(each.id)))
            if each.booking is not UNSET and any(ticket.due_minor or ticket.cash_minor for ticket in made):
                dates = await self._booked_occurrences.of(each)
                dates_due_minor, dates_cash_minor = owed_together(dates), cash_to_take_back(dates)
                for ticket in made:
                    if dates_cash_minor > ticket.cash_minor > 0:
                        ticket.dates_cash_minor = dates_cash_minor
                    if dates_due_minor > ticket.due_minor > 0:
                        ticket.dates_due_minor = dates_due_minor
                        ticket.whole = not await self._series_reader.is_alone(
                            (await self._event_cache.find(each.event)).event
                        )
            found.append(made)
        return found


def _tickets(
    signer: Signer, key: bytes, registration: Registration, opened: RegistrationData | None
) -> Iterable[DoorTicket]:
    due_minor = cash_minor = 0
    if registration.payment is not UNSET:
        cash_minor = registration.payment.last_cash_minor()
        due_minor = max(0, registration.total_minor() - registration.payment.paid_minor)
    for index, seat in enumerate(registration.seats):
        if seat.addon is not UNSET:
            continue
        status = _status(registration, seat)
        made = DoorTicket(seat.number, seat.holder, registration.id, status, seat.category)
        if opened is not None and status in ("valid", "unpaid"):
            attendee = attendee_of(registration, index, opened)
            made.name = attendee.name if attendee else ""
            code = signer.ticket(registration.event, seat.number, seat.holder)
            made.code = hmac.digest(key, code.encode(), "sha256").hex()[:_HASH_CHARS]
            made.addons = [each for each in registration.admitted_to(seat.number) if each != seat.category]
            made.due_minor, made.cash_minor, made.currency = due_minor, cash_minor, seat.currency
            made.checked_in_at = "" if seat.checked_in_ms is None else time_of(seat.checked_in_ms)
            made.check_ins = check_ins_out(seat) or []
        yield made


def _status(registration: Registration, seat: Seat) -> str:
    if seat.passed_on is not UNSET:
        return "transferred"
    if registration.is_practice:
        return "practice"
    if not seat.active or registration.status not in (*SEATED, RegistrationStatus.WAITLISTED):
        return "cancelled"
    if registration.status is RegistrationStatus.CONFIRMED:
        return "valid"
    return "unpaid" if registration.status is RegistrationStatus.HELD else "waiting"
