"""Syncs an event's tickets to door devices, so that they can work offline: GET /v1/events/{event}/check-ins.

Every change to a registration is recorded as a fact with a sequence number (`seq`). Suppose that a device
starts when the last fact is 500. It pages through all registrations, and then polls every second for the
facts after 500, which include whatever changed while it was paging.

Recent changes are cached in memory, and their names are decrypted once for all devices. A device that is
further behind is served from the database (the ledger).
"""

from __future__ import annotations

import hashlib
import hmac
from collections import OrderedDict
from collections.abc import Iterable, Sequence
from typing import Final

import msgspec
from cachetools import LRUCache
from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.domain.orders.registration import ACTIVE, SEATED, Registration, RegistrationStatus, Ticket
from veltrix.domain.rules.lookup import active_addons
from veltrix.domain.statement import statement_of
from veltrix.features.registrations.booked_occurrences import (
    BookingLookup,
    total_amount_due,
    total_reversible_cash,
)
from veltrix.features.registrations.live.fact_position import RecentFactsCache
from veltrix.formats.encoding.encryption import PersonalData
from veltrix.formats.encoding.requested_files import unanswered_by_ticket
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.feature_interfaces import SeriesReader
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.schemas.registration_responses import (
    CheckInsOut,
    attendee_out,
    check_ins_out,
    format_timestamp,
)
from veltrix.foundation.web.cursors import encode_cursor, page_size, parse_cursor
from veltrix.foundation.web.operations import CURSOR, LIMIT, ORGANIZER, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault

_CACHED_CHANGES_MAX: Final = 5_000
_CACHED_REGISTRATIONS_MAX: Final = 50_000

_SYNCED_STATUSES: Final = frozenset(RegistrationStatus) - {RegistrationStatus.REFUSED}
"""Includes deleted registrations, because a device may still have their tickets."""
# An event's cache is dropped after this time without a poll.
_IDLE_S: Final = 600.0
_HASH_CHARS: Final = 24


class DoorTicket(msgspec.Struct, omit_defaults=True):
    """A ticket for check-in devices: `valid`, `unpaid`, `waiting`, `cancelled`, `transferred` or `practice`.

    `holder` is the version of the ticket code. `code` is a keyed hash of it: the first 24 hexadecimal digits
    of HMAC-SHA256 under the list's `key`. `due_minor` is the amount due for the whole registration, and
    `dates_due_minor` that for the whole booking, if it is higher. `cash_minor` is the last cash payment at
    the door, which can be reversed, and `dates_cash_minor` that for the whole booking. `whole`: the booking
    is a course, which is sold only as a whole.
    """

    ticket_number: int = msgspec.field(name="seat")
    holder: int
    registration: str
    status: str
    ticket_type: str = msgspec.field(name="category")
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
    slot: str = ""
    addon_slots: list[str] = []
    seat: str = msgspec.field(default="", name="spot")
    unanswered: list[str] = []
    group: int = 0
    buyer: str = ""
    kept_days: tuple[str, ...] = ()
    passed_on: bool = False
    separate: bool = False


class DoorList(msgspec.Struct):
    """Tickets that are new or have changed. Poll again with `next_cursor`; `complete` is true when there is
    nothing more at the moment. Without `next_cursor`, discard all tickets and start again: a person was
    erased."""

    event: str
    key: str
    complete: bool
    next_cursor: str | None
    tickets: list[DoorTicket]


class DoorTicketCache(RecentFactsCache):
    """A cache of one event's recently changed registrations and decrypted tickets.

    It covers the facts with sequence numbers above `floor`, up to and including `last`.
    """

    def __init__(self, queries: Queries, reader: DoorTicketReader, event: str) -> None:
        super().__init__(queries, event)
        self._reader = reader
        self.last_polled_s = 0.0
        self.last_erasure_seq = 0
        # By registration id: (fact sequence number, registration), and (registration version, tickets).
        self._changed: OrderedDict[str, tuple[int, Registration]] = OrderedDict()
        self._decrypted_tickets: LRUCache[str, tuple[int, list[DoorTicket]]] = LRUCache(
            _CACHED_REGISTRATIONS_MAX
        )

    def publish(self, numbered: NumberedFact) -> None:
        if numbered.seq <= self.last:
            return
        self.last = numbered.seq
        registration = numbered.fact.registration
        if numbered.fact.kind is FactKind.PERSON_ERASED:
            self.last_erasure_seq = numbered.seq
            self._decrypted_tickets.clear()
        elif registration is not None and registration.status in _SYNCED_STATUSES:
            self._changed[registration.id] = (numbered.seq, registration)
            self._changed.move_to_end(registration.id)
            if len(self._changed) > _CACHED_CHANGES_MAX:
                # Evict the oldest change. The cache now covers only the facts after that one.
                _, (self.floor, _) = self._changed.popitem(last=False)

    def reset(self) -> None:
        """Empty the cache after the feed lost facts. Devices get what they missed from the ledger."""
        self._changed.clear()
        self._decrypted_tickets.clear()
        self._initializing = None  # makes the next `initialize` move `floor` to the newest fact

    async def changed_after(self, seq: int) -> list[DoorTicket]:
        """The tickets that changed after `seq`, which must not be below `floor`."""
        changed: dict[str, Registration] = {}
        for changed_seq, registration in reversed(self._changed.values()):
            if changed_seq <= seq:
                break
            changed[registration.id] = registration
        return await self.tickets(list(changed.values()))

    async def tickets(self, registrations: Sequence[Registration]) -> list[DoorTicket]:
        """The tickets of these registrations, cached by registration version."""
        # Cache hits are copied first, because the cache may be cleared while the others are read.
        by_id = {
            registration.id: cached[1]
            for registration in registrations
            if (cached := self._decrypted_tickets.get(registration.id)) and cached[0] == registration.version
        }
        missing = [registration for registration in registrations if registration.id not in by_id]
        built = await self._reader.tickets_of(missing)
        for registration, tickets in zip(missing, built, strict=True):
            by_id[registration.id] = tickets
            self._decrypted_tickets[registration.id] = (registration.version, tickets)
        return [ticket for registration in registrations for ticket in by_id[registration.id]]


class DoorListOperations:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        signer: Signer,
        reader: DoorTicketReader,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._signer = signer
        self._reader = reader
        self._by_event: dict[str, DoorTicketCache] = {}

    @Operation(
        "GET",
        "/v1/events/{event}/check-ins",
        "listTickets",
        "Read the tickets for a door",
        ORGANIZER,
        "Returns all tickets page by page, then the changes; poll about once a second. The list has no "
        "ticket codes, addresses or answers, so that a device at the door can keep it and work offline.",
        scope=Scope.DOOR,
        query=(CURSOR, LIMIT),
        returns="New and changed tickets",
        problems=("unknown_event", "bad_cursor"),
    )
    async def list_tickets(self, query: Query, cached_event: CachedEvent) -> DoorList:
        """A page of tickets, or those that changed since the last request."""
        event_id = cached_event.event.id
        limit = page_size(query)
        cache = self._cache_for(event_id)
        await cache.initialize()
        page_after, synced_seq = _parse_cursor(parse_cursor(query, "door", event_id, str), cache.last)
        door_list = DoorList(
            event_id, door_key(self._signer, event_id).hex(), complete=False, next_cursor=None, tickets=[]
        )
        # If personal data was erased since the last poll, the device may still have the name. A response
        # without a cursor makes the device discard its tickets and start again.
        if synced_seq < cache.last_erasure_seq:
            return door_list
        if page_after is not None:
            # The device is still paging. A page that is not full is the last one.
            row_filter = Filter(event_id, _SYNCED_STATUSES)
            registrations = await self._queries.registrations(row_filter, page_after, limit)
            door_list.tickets = await cache.tickets(registrations)
            cursor = (
                f"{registrations[-1].arrival}.{synced_seq}"
                if len(registrations) == limit
                else f".{synced_seq}"
            )
        elif synced_seq >= cache.floor:
            # The cache has every change that the device lacks.
            cursor, door_list.complete = f".{cache.last}", True
            door_list.tickets = await cache.changed_after(synced_seq)
        else:
            # The device is behind the cache. Read the facts of the partition, which several events share.
            facts = await self._queries.facts(cache.partition, synced_seq, limits.PAGE_MAX_ROWS)
            if any(
                numbered.fact.event == event_id and numbered.fact.kind is FactKind.PERSON_ERASED
                for numbered in facts
            ):
                return door_list
            changed = {
                numbered.fact.registration.id: numbered.fact.registration
                for numbered in facts
                if numbered.fact.event == event_id
                and numbered.fact.registration is not None
                and numbered.fact.registration.status in _SYNCED_STATUSES
            }
            door_list.tickets = await cache.tickets(list(changed.values()))
            cursor = f".{facts[-1].seq if facts else cache.last}"
        door_list.next_cursor = encode_cursor("door", event_id, cursor)
        return door_list

    def publish(self, numbered: NumberedFact) -> None:
        """Apply a fact to its event's cache, if there is one. A partition's facts arrive in order."""
        cache = self._by_event.get(numbered.fact.event)
        if cache is not None:
            cache.publish(numbered)

    def reset_partition(self, partition: int) -> None:
        """Reset the caches of a partition, after the feed lost facts."""
        for cache in self._by_event.values():
            if cache.partition == partition:
                cache.reset()

    def _cache_for(self, event: str) -> DoorTicketCache:
        now_s = self._clock.monotonic_s()
        idle_events = [
            key for key, cached in self._by_event.items() if cached.last_polled_s < now_s - _IDLE_S
        ]
        for idle_event in idle_events:
            del self._by_event[idle_event]
        cache = self._by_event.setdefault(event, DoorTicketCache(self._queries, self._reader, event))
        cache.last_polled_s = now_s
        return cache


def _parse_cursor(text: str | None, last_seq: int) -> tuple[int | None, int]:
    """Parse a cursor of the form `<arrival>.<seq>`. Raises `Problem` bad_cursor.

    Pages are sorted by the registrations' arrival numbers. "120.500" asks for the page after arrival 120, and
    ".500" (arrival None) for the changes after fact 500. Without a cursor, paging starts after -1.
    """
    if text is None:
        return -1, last_seq
    arrival, _, seq = text.partition(".")
    try:
        return int(arrival) if arrival else None, int(seq)
    except ValueError:
        raise Problem("bad_cursor") from None


def door_key(signer: Signer, event: str) -> bytes:
    """The HMAC key with which an event's devices hash scanned ticket codes, to look them up offline."""
    key = hashlib.blake2b(signer.secret, digest_size=32, person=b"veltrix-door").digest()
    return hmac.digest(key, event.encode(), "sha256")


class DoorTicketReader:
    """Builds the ticket entries that door devices receive."""

    def __init__(
        self,
        vault: Vault,
        signer: Signer,
        event_cache: EventCache,
        series_reader: SeriesReader,
        booked_occurrences: BookingLookup,
    ) -> None:
        self._vault = vault
        self._signer = signer
        self._event_cache = event_cache
        self._series_reader = series_reader
        self._booked_occurrences = booked_occurrences

    async def tickets_of(self, registrations: Sequence[Registration]) -> list[list[DoorTicket]]:
        """The tickets of each registration. Only registrations that hold seats have attendee names."""
        if not registrations:
            return []
        door_keys = {
            event: door_key(self._signer, event)
            for event in {registration.event for registration in registrations}
        }
        events = {event: (await self._event_cache.find(event)).event for event in door_keys}
        seated = [registration for registration in registrations if registration.status in SEATED]
        decrypted = dict(
            zip(
                (registration.id for registration in seated),
                await decrypt_registrations(self._vault, seated),
                strict=True,
            )
        )
        tickets_by_registration = []
        for registration in registrations:
            event = events[registration.event]
            tickets = list(
                _registration_tickets(
                    self._signer, door_keys[event.id], event, registration, decrypted.get(registration.id)
                )
            )
            if registration.booking is not UNSET and any(
                ticket.due_minor or ticket.cash_minor for ticket in tickets
            ):
                # The buyer booked several dates of a series, with one registration each. Add the totals of
                # that booking, so that the helper can take or reverse one payment for all dates.
                occurrences = await self._booked_occurrences.occurrences_of(registration)
                booking_due_minor = total_amount_due(occurrences)
                booking_cash_minor = total_reversible_cash(occurrences)
                for ticket in tickets:
                    if booking_cash_minor > ticket.cash_minor > 0:
                        ticket.dates_cash_minor = booking_cash_minor
                    if booking_due_minor > ticket.due_minor > 0:
                        ticket.dates_due_minor = booking_due_minor
                        ticket.whole = not await self._series_reader.is_sold_individually(event)
            tickets_by_registration.append(tickets)
        return tickets_by_registration


def _registration_tickets(
    signer: Signer, key: bytes, event: Event, registration: Registration, decrypted: PersonalData | None
) -> Iterable[DoorTicket]:
    due_minor = cash_minor = 0
    if registration.payment is not UNSET:
        statement = statement_of(event, registration)
        due_minor = max(0, statement.due_minor - registration.others_debt_minor())
        cash_minor = statement.reversible_cash_minor
    unanswered = unanswered_by_ticket(event.spec.form, registration, decrypted) if decrypted else {}
    for index, ticket in registration.indexed(registration.tickets(with_ended=True)):
        status = _ticket_status(registration, ticket)
        door_ticket = DoorTicket(ticket.number, ticket.holder, registration.id, status, ticket.ticket_type)
        door_ticket.separate = ticket.is_transferred
        door_ticket.passed_on = _was_passed_on(registration, ticket)
        if decrypted is not None and status in ("valid", "unpaid"):
            attendee = attendee_out(registration, index, decrypted)
            door_ticket.name = attendee.name if attendee else ""
            if decrypted.person and decrypted.person.name != door_ticket.name:
                door_ticket.buyer = decrypted.person.name
            door_ticket.kept_days = ticket.kept_days or ()
            code = signer.ticket_code(registration.event, ticket.number, ticket.holder)
            # The device gets only a hash, with which it can recognize a ticket code but not produce one.
            door_ticket.code = hmac.digest(key, code.encode(), "sha256").hex()[:_HASH_CHARS]
            door_ticket.addons = [
                type_key
                for type_key in registration.admitted_to(ticket.number)
                if type_key != ticket.ticket_type
            ]
            addons = active_addons(registration, ticket.number)
            door_ticket.slot, door_ticket.seat = ticket.slot or "", registration.seat_of(ticket) or ""
            door_ticket.addon_slots = [addon.slot for addon in addons if addon.slot and addon.has_place]
            door_ticket.due_minor, door_ticket.cash_minor = due_minor, cash_minor
            door_ticket.currency = ticket.currency
            door_ticket.checked_in_at = (
                "" if ticket.checked_in_ms is None else format_timestamp(ticket.checked_in_ms)
            )
            party = registration.party_of(ticket)
            door_ticket.group = party[0].number if len(party) > 1 else 0
            door_ticket.check_ins = check_ins_out(ticket) or []
            door_ticket.unanswered = unanswered.get(ticket.number, [])
        yield door_ticket


def _was_passed_on(registration: Registration, ticket: Ticket) -> bool:
    """Whether the ticket has changed hands, as opposed to only getting a new code for a corrected address."""
    if ticket.passed_on or ticket.is_transferred:
        return True
    has_new_contact = registration.former_holders or registration.holder not in (registration.corrected or ())
    return ticket.payload is None and ticket.holder > 1 and bool(has_new_contact)


def _ticket_status(registration: Registration, ticket: Ticket) -> str:
    if ticket.passed_on is not UNSET:
        return "transferred"
    if registration.is_test_mode:
        return "practice"
    if not ticket.active or registration.status not in ACTIVE:
        return "cancelled"
    if registration.status is RegistrationStatus.CONFIRMED:
        return "valid"
    return "unpaid" if registration.status is RegistrationStatus.HELD else "waiting"
