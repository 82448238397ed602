"""The write interface of the ledger, the database of decisions and current state.

The processing service reads commands from a partitioned log. Each command yields a decision (its outcome) and
facts. A batch is committed in one transaction, which fails if another process has taken over the partition.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple, Protocol

from msgspec import UNSET

from veltrix.domain.events.event import Event
from veltrix.domain.facts import NumberedFact
from veltrix.domain.orders.registration import SEATED, AddOnStatus, Registration, RegistrationStatus, Ticket
from veltrix.domain.outcomes import Decision
from veltrix.domain.state import EventState, Person, RequiredKeys
from veltrix.ports.history import History
from veltrix.ports.log import LogIdentity

MOVING_TOPIC_PREFIX = "moving:"
"""The prefix of a `topic_id` that no log has. A ledger has it while its data is being moved, so that no
process takes a partition."""

NO_RULES_ADOPTED: Final = 1
"""The `rules_version` in the head of a partition that has adopted no rules yet. The value is stored, and
`ledger_ownership.sql` writes it too."""

ADDON_WAITING: Final = "addon_waiting"
"""The row status of a waitlisted add-on whose main ticket has a seat."""

_ACTIVE_ADDONS: Final = frozenset({AddOnStatus.GIVEN, AddOnStatus.HELD, AddOnStatus.WAITING})


class Term(NamedTuple):
    """A period of sole ownership of a partition, used as fencing token. Compares by epoch, then revision."""

    epoch: int
    revision: int

    def __str__(self) -> str:
        return f"{self.epoch}.{self.revision}"


@dataclass(frozen=True, slots=True)
class PartitionHead:
    """The state of a partition. `last_hash` is the hash of record `next_offset - 1`, empty at 0.

    `relayed_seq`: facts up to it are published. `next_seq` is the sequence number of the next fact.
    """

    partition: int
    term: Term
    owner: str
    next_offset: int
    log_time_ms: int
    rules_version: int
    next_seq: int
    relayed_seq: int
    last_hash: str
    topic_id: str


@dataclass(slots=True)
class EventRow:
    """An event with the counters that decisions use."""

    event: Event
    next_ticket_number: int
    code_uses: dict[str, int]
    """The uses of each access code, by its hash. The event's other counters are stored here too."""


@dataclass(slots=True)
class PoolRow:
    """The capacity and usage of a pool (seats shared by ticket types) after a batch.

    To prevent overselling, the ledger computes `ceiling = max(capacity, min(old ceiling, taken))` and checks
    `taken <= ceiling`. An event's capacity changes only in a batch's first command, so this rule needs no
    history.
    """

    event: str
    pool: str
    capacity: int
    taken: int


@dataclass(slots=True)
class Changes:
    """Everything that one batch commits. Rows are final states and upserted; decisions and facts are
    inserted."""

    partition: int
    term: Term
    old_offset: int
    new_offset: int
    log_time_ms: int
    rules_version: int
    next_seq: int
    last_hash: str
    events: list[EventRow] = field(default_factory=list)
    pools: list[PoolRow] = field(default_factory=list)
    pools_removed: list[tuple[str, str]] = field(default_factory=list)
    registrations: list[Registration] = field(default_factory=list)
    decisions: list[Decision] = field(default_factory=list)
    facts: list[NumberedFact] = field(default_factory=list)


@dataclass(slots=True)
class LoadedState:
    """What `load` found. Requested items that do not exist are None (people: zeros)."""

    events: dict[str, EventState | None] = field(default_factory=dict)
    slugs: dict[tuple[str, str], str | None] = field(default_factory=dict)
    """The event id for each (organizer, slug)."""
    decided: dict[str, Decision] = field(default_factory=dict)
    """The earlier decisions by command id, which reveal repeated commands."""
    registrations: dict[str, Registration | None] = field(default_factory=dict)
    people: dict[tuple[str, str], Person] = field(default_factory=dict)
    ticket_owners: dict[tuple[str, int], str | None] = field(default_factory=dict)
    """The registration id for each (event id, ticket number)."""

    def fill_events(self) -> None:
        """Copy registrations, people and ticket owners into their events' states, for `decide` to read."""
        events = self.events
        if not events:
            return
        for registration in self.registrations.values():
            event = None if registration is None else events.get(registration.event)
            if event is not None and registration is not None:
                event.registrations[registration.id] = registration
        for (event_id, person), person_state in self.people.items():
            event = events.get(event_id)
            if event is not None:
                event.people[person] = person_state
        for (event_id, ticket_number), owner in self.ticket_owners.items():
            event = events.get(event_id)
            if event is not None:
                event.ticket_owners[ticket_number] = owner


@dataclass(frozen=True, slots=True)
class DueItem:
    """Scheduled work that is due: the expiry of a hold, the end of an event, or an event reminder.

    `hold_number` is 0 for the end of an event, and `remind` is true for a reminder.
    """

    organizer: str
    event: str
    registration: str
    hold_number: int
    due_ms: int
    remind: bool = False


TICKET_ROW_STATUSES: Final = {status: status.value for status in RegistrationStatus} | {
    RegistrationStatus.ENTERED: RegistrationStatus.WAITLISTED.value
}
"""The status of a ticket's row, by registration status.

Draw entries are stored as waitlisted from the start: a draw would otherwise update them in random order and
write a database page for each.
"""


def ticket_row_status(registration: Registration, ticket: Ticket) -> str:
    """Return the status of a ticket's row. Only `held` and `confirmed` tickets use capacity.

    The status is the registration's, unless the ticket has its own: `passed_on`, `cancelled`,
    `addon_waiting`, `held` for an unpaid add-on, or the reason why an add-on was not granted, such as `full`.
    """
    addon = ticket.addon
    if not ticket.active:
        if ticket.passed_on is True:  # it was transferred to a registration of its own
            return "passed_on"
        return "cancelled" if addon is UNSET or addon.status in _ACTIVE_ADDONS else addon.status.value
    if addon is not UNSET and registration.status in SEATED:
        if addon.status is AddOnStatus.WAITING:
            return ADDON_WAITING
        if addon.status is AddOnStatus.HELD:
            return "held"
    return TICKET_ROW_STATUSES[registration.status]


def guests_of(registrations: Iterable[Registration]) -> list[tuple[str, str, str]]:
    """Return (event, keyed hash, registration) index rows for attendees with their own e-mail address."""
    return [
        (registration.event, ticket.person, registration.id)
        for registration in registrations
        for ticket in registration.guests(with_ended=True)
        if ticket.person is not UNSET
    ]


def occupied_seat_rows(changes: Changes) -> list[tuple[str, str | None, int]]:
    """Return (event, occupied seat, ticket number) for the batch's tickets in events with a seating plan.

    A ledger deletes the rows of all these tickets, then inserts those with a seat. The rows are derived from
    the tickets, not from the decider's own list, so that the primary key is an independent check.
    """
    events = {row.event.id for row in changes.events if row.event.spec.hall is not None}
    if not events:
        return []
    return [
        (registration.event, registration.seat_of(ticket), ticket.number)
        for registration in changes.registrations
        if registration.event in events
        for ticket in registration.tickets(with_ended=True)
    ]


class Ledger(Protocol):
    """The strongly consistent store, as the owner of a partition uses it.

    Every write has a term. If the ledger has a newer one, the write changes nothing and raises `Fenced`.
    Reads see at least the committed writes of this process.
    """

    async def take_over(self, partition: int, term: Term, owner: str, log: LogIdentity) -> PartitionHead:
        """Take the partition under `term`, and create it at offset 0 if it is new; `owner` may repeat this.

        Raises `Fenced` if the ledger has a newer term, or the same with another owner; `Mismatch` if the
        ledger belongs to a log with another topic id or more partitions.
        """
        ...

    async def rebind(self, partition: int, term: Term, owner: str, log: LogIdentity) -> PartitionHead:
        """Take the partition under `term` and bind it to another log, which continues at the `first_offset`
        of its generation. A partition that is already bound to that log stays as it is.

        Raises `Fenced` as `take_over` does, `Rejected` if the ledger is beyond that offset.
        """
        ...

    async def load(self, partition: int, needs: RequiredKeys) -> LoadedState:
        """Load the state that a batch needs.

        An event includes its pools, counters, whole waitlist, registrations that wait for add-ons, `unpaid`,
        occupied seats, and the entries of a pending draw. A ticket includes its registration.
        """
        ...

    async def large_events(self, partition: int) -> list[str]:
        """Return the open or closed events that have numbered at least `LARGE_EVENT_TICKETS` tickets.

        The result has up to `LARGE_EVENTS_PRELOADED` events: pending draws first, and then the largest.
        """
        ...

    async def commit(self, changes: Changes) -> None:
        """Commit a batch in one transaction, which first moves `next_offset` from old to new under the term.

        Raises `Fenced` (nothing written), `Rejected` (a constraint; nothing written), `Unavailable`
        (nothing written) or `OutcomeUnknown`.
        """
        ...

    async def head(self, partition: int) -> PartitionHead | None:
        """Return the state of the partition; None if it never had an owner."""
        ...

    async def heads(self) -> list[PartitionHead]:
        """Return the state of every partition that has had an owner, by partition."""
        ...

    async def facts(self, partition: int, after_seq: int, limit: int) -> list[NumberedFact]:
        """Return committed facts with a greater sequence number, in order."""
        ...

    async def relayed(
        self, partition: int, term: Term, seq: int, times: Sequence[tuple[int, int]] = ()
    ) -> None:
        """Record that the facts up to `seq` are published. The position never moves back. Raises `Fenced`.

        `times` holds ascending (sequence number, publication time in ms) pairs. Each time applies to the
        facts after the previous pair's number, up to its own.
        """
        ...

    async def due(self, partition: int, before_ms: int, limit: int) -> list[DueItem]:
        """Return work that is due before `before_ms`, by time.

        The work consists of:

        - holds of registrations and add-ons that are past their deadline, and whose full duration has also
          passed since their commit, by the ledger's clock;
        - open or closed events that have ended;
        - the reminders of events that have not begun;
        - holds with a later deadline whose event has ended, each listed before its event.
        """
        ...

    async def due_partitions(self, before_ms: int) -> list[int]:
        """Return at least those partitions for which `due` has anything, in order."""
        ...

    async def now_ms(self) -> int:
        """Return the time of the ledger's clock, which other processes share."""
        ...

    async def holds_after(self, partition: int, after_ms: int, limit: int) -> list[DueItem]:
        """Return the holds whose registration last changed after this log time, by deadline.

        These are the holds created while log time was ahead.
        """
        ...

    async def keys_of(self, event: str, person: str, before_offset: int) -> list[str]:
        """Return the ids of all encryption keys used for a person in an event before an offset, whatever
        the outcome of the commands.
        """
        ...

    async def erasures(self, partition: int, after_offset: int, limit: int) -> list[tuple[int, str, str]]:
        """Return the (offset, event, person) of the accepted erasures after `after_offset`, in order.

        They must be repeated if the key vault is restored from a backup.
        """
        ...

    async def unaccepted_with_keys(
        self, partition: int, after_offset: int, before_ms: int, limit: int
    ) -> list[Decision]:
        """Return the decisions that name encryption keys but did not accept their command, in order.

        These commands were refused, duplicate, quarantined or reused an idempotency key. Their encryption
        keys may still be in use elsewhere. The decisions follow `after_offset`, and precede the log time
        `before_ms`.
        """
        ...

    async def close(self) -> None:
        """Close; safe to call twice."""
        ...


class LedgerRows(History, Protocol):
    """The whole ledger as canonical rows in key order, for the audit. It has only what a replay reproduces:
    no owner, term, relay position or commit times."""

    def rows(self) -> AsyncGenerator[tuple[str, tuple[object, ...]], None]:
        """Yield (table, row) for all tables from one snapshot, in a fixed order of tables and keys.

        The snapshot lasts until the generator ends, so a caller that stops earlier must close the generator.
        The table `partitions` comes first, with the rows (partition, topic id, next_offset, …).
        """
        ...

    async def quarantined(self, partition: int) -> dict[int, str]:
        """Return the offset and reason of each quarantined record, which a replay needs as input."""
        ...
