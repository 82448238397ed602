"""Tests of `check_seats`, which detects overselling, invalid status changes and unfair waitlist order.

The check replays an event's facts, which the tests build directly. Opening the event is at log offset 1, and
each further command is one offset and one second later. In messages, "0/4" means partition 0, offset 4. A
pool is a capacity, and a hold is a reservation with a deadline.
"""

from __future__ import annotations

import pytest

from veltrix.domain.events.event import (
    Event,
    EventSpec,
    EventStatus,
    PoolSpec,
    Text,
    TicketType,
    Waitlist,
    WaitlistMode,
)
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.orders.registration import EncryptedPayload, Registration, RegistrationStatus, Ticket
from veltrix.domain.values import replace
from veltrix.lab.invariants.capacity import ObservedSeatCounts, check_seats

KIND = FactKind
STATUS = RegistrationStatus


class EventHistory:
    """A builder for the hand-written facts of one event."""

    def __init__(self, capacity: int, mode: WaitlistMode = WaitlistMode.STRICT) -> None:
        spec = EventSpec(
            slug="party",
            title=Text("en", {"en": "Party"}),
            time_zone="Europe/Berlin",
            starts_local="2031-10-04T19:00",
            ends_local="2031-10-04T22:00",
            pools=(PoolSpec("main", capacity),),
            ticket_types=(TicketType("std", Text("en", {"en": "Standard"}), ("main",)),),
            waitlist=Waitlist(size=100, mode=mode),
        )
        self.event = Event(
            "evt_1", "acme", spec, "key_1", created_ms=0, changed_ms=0, status=EventStatus.OPEN
        )
        self.facts: list[NumberedFact] = []
        self.registrations: dict[str, Registration] = {}
        self.last_ticket_number = 0
        self._add(Fact(KIND.EVENT_OPENED, "evt_1", "acme", event_after=self.event))

    def register(self, name: str, status: RegistrationStatus, tickets: int = 1, **changes: object) -> None:
        """Add the fact for a new registration."""
        numbers = range(self.last_ticket_number + 1, self.last_ticket_number + tickets + 1)
        self.last_ticket_number += tickets
        registration = Registration(
            f"reg_{name}",
            "evt_1",
            len(self.facts),
            status,
            f"hash of {name}",
            EncryptedPayload("key_1", "cmd_1", form_version=1, sealed=b""),
            tuple(Ticket(number, "std", price_minor=0, currency="EUR") for number in numbers),
            decided_ms=0,
            changed_ms=0,
        )
        kinds = {
            STATUS.CONFIRMED: KIND.REGISTRATION_CONFIRMED,
            STATUS.HELD: KIND.REGISTRATION_HELD,
            STATUS.WAITLISTED: KIND.REGISTRATION_WAITLISTED,
        }
        self._put(kinds[status], name, replace(registration, **changes))  # type: ignore[arg-type]  # by the dataclass

    def change(self, name: str, kind: FactKind, status: RegistrationStatus, **changes: object) -> None:
        """Add a fact that changes the named person's registration."""
        before = self.registrations[name]
        after = replace(before, status=status, version=before.version + 1)
        self._put(kind, name, replace(after, **changes))  # type: ignore[arg-type]  # by the dataclass

    def violations(self) -> str:
        return "\n".join(check_seats(self.facts))

    def _put(self, kind: FactKind, name: str, registration: Registration) -> None:
        self.registrations[name] = registration
        self._add(
            Fact(kind, "evt_1", "acme", registration=registration, ticket_number=registration.items[0].number)
        )

    def _add(self, fact: Fact) -> None:
        seq = offset = len(self.facts) + 1
        if fact.kind is KIND.REGISTRATION_PROMOTED:  # part of the command that freed the seats
            offset = self.facts[-1].offset
        self.facts.append(
            NumberedFact(
                partition=0,
                seq=seq,
                offset=offset,
                command=f"cmd_{offset}",
                log_time_ms=1_000 * offset,
                trace="",
                fact=fact,
            )
        )


def test_valid_history_has_no_violations():
    history = EventHistory(capacity=2)
    history.register("ann", STATUS.CONFIRMED)
    history.register("ben", STATUS.HELD, hold_deadline_ms=3_000, hold_number=1)
    history.register("cat", STATUS.WAITLISTED)
    history.change("ben", KIND.REGISTRATION_EXPIRED, STATUS.EXPIRED)
    history.change("cat", KIND.REGISTRATION_PROMOTED, STATUS.CONFIRMED)
    history.change("ann", KIND.REGISTRATION_CANCELLED, STATUS.CANCELLED)
    assert history.violations() == ""


def test_oversold_pool_is_reported():
    history = EventHistory(capacity=1)
    history.register("ann", STATUS.CONFIRMED)
    history.register("ben", STATUS.CONFIRMED)
    assert "pool main of evt_1: 2 taken, 1 allowed" in history.violations()


def test_taken_seats_may_exceed_a_lowered_capacity_but_not_grow():
    history = EventHistory(capacity=2)
    history.register("ann", STATUS.CONFIRMED, tickets=2)
    spec = replace(history.event.spec, pools=(PoolSpec("main", capacity=1),))
    history._add(Fact(KIND.EVENT_CHANGED, "evt_1", "acme", event_after=replace(history.event, spec=spec)))
    assert history.violations() == ""
    history.register("ben", STATUS.CONFIRMED)
    assert "3 taken, 2 allowed" in history.violations()


@pytest.mark.parametrize(
    ("kind", "status", "message"),
    [
        (KIND.REGISTRATION_PROMOTED, STATUS.CONFIRMED, "only waitlisted registrations are promoted"),
        (KIND.REGISTRATION_EXPIRED, STATUS.EXPIRED, "from confirmed to expired"),
        (KIND.REGISTRATION_CONFIRMED, STATUS.CONFIRMED, "only a hold is confirmed"),
        (KIND.REGISTRATION_CHANGED, STATUS.HELD, "from confirmed to held"),
    ],
)
def test_invalid_status_transition_is_reported(kind, status, message):
    history = EventHistory(capacity=5)
    history.register("ann", STATUS.CONFIRMED)
    history.change("ann", kind, status)
    assert message in history.violations()


def test_hold_expiring_before_its_deadline_is_reported():
    history = EventHistory(capacity=5)
    history.register("ann", STATUS.HELD, hold_deadline_ms=60_000, hold_number=1)
    history.change("ann", KIND.REGISTRATION_EXPIRED, STATUS.EXPIRED)
    assert "57000 ms before its deadline" in history.violations()


def test_gap_in_registration_versions_is_reported():
    history = EventHistory(capacity=5)
    history.register("ann", STATUS.CONFIRMED)
    history.change("ann", KIND.REGISTRATION_CHANGED, STATUS.CONFIRMED, version=5)
    assert "version 5 after 1" in history.violations()


@pytest.mark.parametrize("mode", WaitlistMode)
def test_newcomer_overtaking_the_waitlist_is_reported(mode):
    history = EventHistory(capacity=1, mode=mode)
    history.register("ann", STATUS.CONFIRMED)
    history.register("ben", STATUS.WAITLISTED)
    history.change("ann", KIND.REGISTRATION_CANCELLED, STATUS.CANCELLED)
    history.register("cat", STATUS.CONFIRMED)
    assert "a newcomer gets seats, while reg_ben waits" in history.violations()


def test_promotion_out_of_order_is_reported():
    history = EventHistory(capacity=1)
    history.register("ann", STATUS.CONFIRMED)
    history.register("ben", STATUS.WAITLISTED)
    history.register("cat", STATUS.WAITLISTED)
    history.change("ann", KIND.REGISTRATION_CANCELLED, STATUS.CANCELLED)
    history.change("cat", KIND.REGISTRATION_PROMOTED, STATUS.CONFIRMED)
    assert "is promoted before reg_ben" in history.violations()


def test_waiting_despite_enough_free_seats_is_reported():
    history = EventHistory(capacity=2)
    history.register("ann", STATUS.CONFIRMED, tickets=2)
    history.register("ben", STATUS.WAITLISTED)
    history.change("ann", KIND.REGISTRATION_CANCELLED, STATUS.CANCELLED)
    assert "after the decision at 0/4 reg_ben waits for {'main': 1}" in history.violations()
    too_few_seats = EventHistory(capacity=1)
    too_few_seats.register("ann", STATUS.WAITLISTED, tickets=2)
    assert too_few_seats.violations() == ""


def test_double_check_in_and_check_in_of_a_held_ticket_are_reported():
    history = EventHistory(capacity=5)
    history.register("ann", STATUS.CONFIRMED)
    checked_in = tuple(replace(ticket, checked_in_ms=3_000) for ticket in history.registrations["ann"].items)
    not_checked_in = history.registrations["ann"].items
    history.change("ann", KIND.TICKET_CHECKED_IN, STATUS.CONFIRMED, items=checked_in)
    history.change("ann", KIND.TICKET_CHECK_IN_UNDONE, STATUS.CONFIRMED, items=not_checked_in)
    history.change("ann", KIND.TICKET_CHECKED_IN, STATUS.CONFIRMED, items=checked_in)
    assert history.violations() == ""
    history.change("ann", KIND.TICKET_CHECKED_IN, STATUS.CONFIRMED, items=checked_in)
    assert "seat 1 was already in" in history.violations()
    history.register("ben", STATUS.HELD, hold_deadline_ms=90_000, hold_number=1)
    history.change("ben", KIND.TICKET_CHECKED_IN, STATUS.HELD, items=checked_in)
    assert "a ticket of a held registration was scanned" in history.violations()


def test_ticket_number_shared_by_two_registrations_is_reported():
    history = EventHistory(capacity=5)
    history.register("ann", STATUS.CONFIRMED)
    history.last_ticket_number = 0
    history.register("ben", STATUS.CONFIRMED)
    assert "seat 1 of evt_1 belongs to reg_ann and to reg_ben" in history.violations()


def test_unfinished_promotions_without_a_continuation_are_reported():
    """Promotions may span commands, but only if a continuation command follows (here at offset 6)."""
    history = EventHistory(capacity=2)
    history.register("ann", STATUS.CONFIRMED, tickets=2)
    history.register("ben", STATUS.WAITLISTED)
    history.register("cat", STATUS.WAITLISTED)
    history.change("ann", KIND.REGISTRATION_CANCELLED, STATUS.CANCELLED)
    history.change("ben", KIND.REGISTRATION_PROMOTED, STATUS.CONFIRMED)
    history.change("cat", KIND.REGISTRATION_CHANGED, STATUS.WAITLISTED)
    message = "after the decision at 0/5 no continuation follows, and reg_cat"
    assert message in "\n".join(check_seats(history.facts, continued={}))
    assert message not in "\n".join(check_seats(history.facts, continued={"evt_1": 6}))


def test_published_counts_must_match_the_state_at_their_offset():
    """`pools` has (capacity, taken) for each pool, as a client saw them before the command at `offset`."""
    history = EventHistory(capacity=2)
    history.register("ada", STATUS.CONFIRMED)
    history.register("bob", STATUS.CONFIRMED)
    history.register("cyd", STATUS.WAITLISTED)
    correct_counts = [
        ObservedSeatCounts("evt_1", offset=2 + taken, pools={"main": (2, taken)}, waiting=0)
        for taken in range(3)
    ]
    correct_counts.append(ObservedSeatCounts("evt_1", offset=9, pools={"main": (2, 2)}, waiting=1))
    assert list(check_seats(history.facts, continued={}, counts=correct_counts)) == []
    early = ObservedSeatCounts("evt_1", offset=3, pools={"main": (2, 2)}, waiting=0)
    assert "as of 3: told {'main': (2, 2)}, 0 waiting; it was {'main': (2, 1)}" in "\n".join(
        check_seats(history.facts, continued={}, counts=[early])
    )
    assert "before it existed" in "\n".join(
        check_seats(history.facts, continued={}, counts=[replace(early, offset=0)])
    )
