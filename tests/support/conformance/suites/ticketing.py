"""The ledger with what rules version 4 writes: add-ons, single tickets that were given away, and payments."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from tests.support.conformance.adapters import Subject, WholeLedger
from tests.support.conformance.batches import rows
from tests.support.conformance.ticketing_examples import asking, conference, registered, ticketing, with_guest
from tests.support.domain.partition import sealed
from tests.support.manual_clock import ManualClock
from tests.support.processing.keys import swept_keys
from veltrix.domain.commands import (
    Cancel,
    ChangeAnswers,
    ChangeEvent,
    ChooseAddOn,
    ExpireHold,
    RecordPayment,
    Transfer,
)
from veltrix.domain.event import BankTransfer, PaymentTerms, PoolSpec, Waitlist
from veltrix.domain.facts import FactKind
from veltrix.domain.registration import PaymentState, RegistrationStatus
from veltrix.domain.state import EventState, Needs, Person
from veltrix.ports.ledger import Due
from veltrix.ports.queries import Filter

DAY_MS = 24 * 3_600_000


async def loaded(ledger: WholeLedger, event: str) -> EventState:
    """The event's state as a new owner finds it."""
    state = (await ledger.load(0, Needs(events={event}))).events[event]
    assert state is not None
    return state


async def test_load_brings_everybody_who_waits_for_an_addon(ledger: Subject[WholeLedger]):
    """A new owner has the same line as the one before it: parties, and add-ons of seated tickets in the order
    in which they were asked for."""
    at = await ticketing(ledger.it)
    event = await at.create(conference())
    await registered(at, event, "workshop", "dinner")
    first = await registered(at, event, "dinner")
    both = await registered(at, event, "workshop", "dinner")
    party = await registered(at, event, "workshop", tickets=2)
    assert party.status is RegistrationStatus.WAITLISTED
    await at.decide(at.ask(ChooseAddOn(first.id, first.seats[0].number, "workshop"), event))
    before, after = at.state.events[event], await loaded(ledger.it, event)
    assert before is not None
    assert sorted(after.waiting.lines()) == sorted(before.waiting.lines())
    assert (after.waiting.parties, after.waiting.addons) == (4, 3)
    assert after.registrations.keys() == {first.id, both.id, party.id}
    await at.decide(at.ask(Cancel(both.id), event))
    after = await loaded(ledger.it, event)
    assert after.registrations.keys() == {first.id, party.id}


async def test_load_brings_more_than_a_page_of_them(ledger: Subject[WholeLedger]):
    """Everybody is there once, however many wait."""
    at = await ticketing(ledger.it)
    pools = (PoolSpec("main", 2_000), PoolSpec("workshop", 1), PoolSpec("dinner", 1))
    event = await at.create(conference(pools=pools, waitlist=Waitlist(5_000)))
    for _ in range(3):
        await at.decide(*(asking(at, event, None, "workshop", "dinner") for _ in range(400)))
    after = await loaded(ledger.it, event)
    assert (len(after.registrations), after.waiting.addons) == (1_199, 2 * 1_199)


async def test_a_seat_that_has_no_place_says_why(ledger: Subject[WholeLedger]):
    """Sums of held and confirmed seats are places that are taken. Other seats wait, were cancelled or given
    away, or are add-ons that were full."""
    at = await ticketing(ledger.it)
    event = await at.create(conference(waitlist=Waitlist(1)))

    async def statuses() -> list[object]:
        return [row[3] for _, row in await rows(ledger.it, "seats")]

    first = await registered(at, event, "workshop", "dinner", tickets=2)
    second = await registered(at, event, "workshop")
    third = await registered(at, event, "workshop")
    assert third.status is RegistrationStatus.WAITLISTED
    assert await statuses() == [*["confirmed"] * 5, "addon_waiting", "waitlisted", "full"]
    await at.decide(
        at.ask(Cancel(first.id, 3), event),
        at.ask(Transfer(first.id, "berta", sealed("cmd_b"), 2), event),
    )
    assert await statuses() == [
        *("confirmed", "passed_on", "cancelled", "confirmed"),
        *("confirmed", "confirmed", "waitlisted", "full", "confirmed"),
    ]
    await at.decide(at.ask(Cancel(second.id), event))
    assert (await statuses())[4:8] == ["cancelled", "cancelled", "confirmed", "full"]
    (pools,) = [each.pools for each in [await ledger.it.event(event)] if each is not None]
    assert [pool.taken for pool in pools] == [3, 0, 1]


async def test_addons_do_not_count_towards_a_persons_limit(ledger: Subject[WholeLedger]):
    """A person has as many seats as tickets."""
    at = await ticketing(ledger.it)
    event = await at.create(conference())
    await registered(at, event, "workshop", "dinner", person="anna", tickets=2)
    people = (await ledger.it.load(0, Needs(people={(event, "anna")}))).people
    assert people == {(event, "anna"): Person(1, 2)}


async def test_held_addons_are_due_when_their_full_time_has_passed(
    ledger: Subject[WholeLedger], clock: ManualClock
):
    """An add-on that is not paid in time is due though its registration is confirmed, its time counts from
    the commit, and a payment or its end settles it."""
    at = await ticketing(ledger.it)
    payment = PaymentTerms(transfer=BankTransfer("Conference", "DE02120300000000202051", days=7))
    event = await at.create(conference(payment=payment))
    clock.ms = at.now_ms + 30_000  # decided half a minute after it was asked for
    there = [await registered(at, event) for _ in range(2)]
    chosen = [at.ask(ChooseAddOn(each.id, each.seats[0].number, "dinner"), event) for each in there]
    late, paid = (await at.decide(*chosen)).registrations
    assert late.status is RegistrationStatus.CONFIRMED
    await at.decide(
        at.ask(RecordPayment(paid.id, paid.person, 500), event),
        at.ask(ChangeAnswers(late.id, late.person, sealed("cmd_a"), 1), event),
    )
    deadline_ms = at.now_ms + 7 * DAY_MS
    clock.ms = deadline_ms + 29_999
    assert await ledger.it.due(0, clock.ms, 10) == []
    clock.ms += 1
    due = Due("org_1", event, late.id, 1, deadline_ms)
    assert await ledger.it.due(0, clock.ms, 10) == [due]
    assert await ledger.it.due(0, deadline_ms, 10) == []
    at.now_ms = clock.ms
    ended = await at.decide(at.ask(ExpireHold(late.id, due.hold_number), event))
    assert [each.fact.kind for each in ended.facts] == [FactKind.ADDON_EXPIRED]
    assert await ledger.it.due(0, clock.ms + 1, 10) == []
    assert [row[3] for _, row in await rows(ledger.it, "seats")] == [
        *["confirmed"] * 2,
        "expired",
        "confirmed",
    ]


async def test_held_addons_end_with_their_event(ledger: Subject[WholeLedger], clock: ManualClock):
    """They are due before an event that ended earlier than planned, when holds that outlast it are wanted."""
    at = await ticketing(ledger.it)
    payment = PaymentTerms(transfer=BankTransfer("Conference", "DE02120300000000202051", days=60))
    event = await at.create(conference(payment=payment))
    clock.ms = at.now_ms
    one = await registered(at, event)
    await at.decide(at.ask(ChooseAddOn(one.id, one.seats[0].number, "dinner"), event))
    moved = conference(payment=payment, starts_local="2027-01-16T10:00", ends_local="2027-01-16T18:00")
    await at.decide(at.ask(ChangeEvent(moved, 2), event))
    clock.ms, ends_ms = moved.ends_ms() + 1, moved.ends_ms()
    over = Due("org_1", event, "", 0, ends_ms)
    assert await ledger.it.due(0, ends_ms + 1, 10) == [over]
    found = await ledger.it.due(0, ends_ms + 1, 10, outlasting=True)
    assert found == [Due("org_1", event, one.id, 1, ends_ms - 1), over]


async def test_a_ticket_that_was_given_away_is_a_registration_of_its_new_holder(
    ledger: Subject[WholeLedger],
):
    """It is found by their address, counts towards their limit, and is what their decision is about; the
    giver keeps the rest."""
    at = await ticketing(ledger.it)
    event = await at.create(conference())
    first = await registered(at, event, "workshop", person="anna", tickets=2)
    changes = await at.decide(at.ask(Transfer(first.id, "berta", sealed("cmd_b"), 1), event))
    (found,) = await ledger.it.registrations(Filter(event, person="berta"), -1, 10)
    assert [seat.category for seat in found.seats] == ["std", "workshop"]
    assert found.id != first.id
    assert [each.id for each in await ledger.it.registrations(Filter(event, person="anna"), -1, 10)] == [
        first.id
    ]
    needs = Needs(people={(event, "anna"), (event, "berta")})
    people = (await ledger.it.load(0, needs)).people
    assert people == {(event, "anna"): Person(1, 1), (event, "berta"): Person(1, 1)}
    ((decision, fact),) = await ledger.it.history(event, "berta", -1, 10)
    assert (decision.subject, decision) == (found.id, changes.decisions[0])
    assert fact == changes.facts[0]


async def test_an_event_says_how_many_wait_for_each_addon(ledger: Subject[WholeLedger]):
    """Only add-ons whose ticket has a seat wait; the others come to the line with their ticket."""
    at = await ticketing(ledger.it)
    event = await at.create(conference())

    async def waiting() -> tuple[int, Mapping[str, int]]:
        view = await ledger.it.event(event)
        assert view is not None
        return view.waiting, view.waiting_addons

    assert await waiting() == (0, {})
    there = [await registered(at, event, "workshop", "dinner") for _ in range(3)]
    await registered(at, event, "workshop")
    assert await waiting() == (1, {"workshop": 2, "dinner": 1})
    await at.decide(at.ask(Cancel(there[1].id), event))
    assert await waiting() == (0, {"workshop": 2})


async def test_registrations_are_found_by_what_they_chose_and_owe(ledger: Subject[WholeLedger]):
    """By category, by state of payment, and by whether they wait for an add-on, alone and together, in pages
    by arrival."""
    at = await ticketing(ledger.it)
    payment = PaymentTerms(transfer=BankTransfer("Conference", "DE02120300000000202051", days=7))
    pools = (PoolSpec("main", 5), PoolSpec("workshop", 1), PoolSpec("dinner", 5))
    event = await at.create(conference(payment=payment, pools=pools))
    names = ("free", "due", "paid", "refund", "waits", "later")
    chosen = ((), ("workshop",), ("dinner",), ("dinner",), ("workshop", "dinner"), ("dinner",))
    ids = {
        name: (await registered(at, event, *addons, person=name)).id
        for name, addons in zip(names, chosen, strict=True)
    }
    for name in ("paid", "refund"):
        await at.decide(at.ask(RecordPayment(ids[name], name, 500), event))
    await at.decide(at.ask(Cancel(ids["refund"], 7), event))

    async def found(limit: int = 10, after: str = "", **wanted: Any) -> list[str]:
        first = -1
        if after:
            there = await ledger.it.registration(ids[after])
            assert there is not None
            first = there.arrival
        page = await ledger.it.registrations(Filter(event, **wanted), first, limit)
        return [each.person for each in page]

    owed = frozenset({PaymentState.REFUND_OWED})
    due = frozenset({PaymentState.DUE})
    assert await found(payments=frozenset({PaymentState.PAID})) == ["paid"]
    assert await found(payments=owed) == ["refund"]
    assert await found(payments=due) == ["due", "waits"]
    assert await found(payments=due | owed, limit=2) == ["due", "refund"]
    assert await found(payments=due | owed, after="refund") == ["waits"]
    assert await found(category="dinner") == ["paid", "waits", "later"]
    assert await found(category="dinner", payments=due) == ["waits"]
    assert await found(category="std", limit=2, after="due") == ["paid", "refund"]
    waitlisted = frozenset({RegistrationStatus.WAITLISTED})
    assert await found(category="dinner", statuses=waitlisted) == ["later"]
    assert await found(waiting_addons=True) == ["waits"]
    assert await found(waiting_addons=True, statuses=waitlisted) == []
    assert await found(waiting_addons=True, after="waits") == []
    assert await found(category="dinner", person="paid") == ["paid"]
    assert await found(category="workshop", person="paid") == []


async def test_guests_are_found_by_their_own_address(ledger: Subject[WholeLedger]):
    """As long as the ticket is theirs, and only in its event; contacts are not guests."""
    at = await ticketing(ledger.it)
    event, other = await at.create(conference()), await at.create(conference(slug="other"))
    changes = await at.decide(with_guest(at, event, "anna", "gina"), with_guest(at, other, "carl", "gina"))
    first = changes.registrations[0]

    async def found(guest: str, after: int = -1) -> list[str]:
        return [each.id for each in await ledger.it.registrations(Filter(event, guest=guest), after, 10)]

    assert await found("gina") == [first.id]
    assert await found("gina", first.arrival) == []
    assert await found("anna") == []
    assert await ledger.it.registrations(Filter(event, person="gina"), -1, 10) == []
    statuses = frozenset({RegistrationStatus.WAITLISTED})
    assert await ledger.it.registrations(Filter(event, statuses, guest="gina"), -1, 10) == []
    changed = at.ask(ChangeAnswers(first.id, "anna", sealed("cmd_a"), 1), event)
    waiting = with_guest(at, event, "emil", "gina")
    (second,) = [each for each in (await at.decide(changed, waiting)).registrations if each.person == "emil"]
    assert second.status is RegistrationStatus.WAITLISTED
    assert await found("gina") == [first.id, second.id]
    await at.decide(at.ask(Transfer(second.id, "hugo", sealed("cmd_h"), second.seats[1].number), event))
    assert (await found("gina"), await found("hugo")) == ([first.id], [second.id])


async def test_a_refused_registration_has_a_key_for_each_guest(ledger: Subject[WholeLedger]):
    """All of them are unused, and go with the contact's data. A page ends after a record, not within one."""
    at = await ticketing(ledger.it)
    event = await at.create(conference())
    accepted = with_guest(at, event, "anna", "gina")
    refused = [with_guest(at, event, "anna", guest, tickets=4) for guest in ("hugo", "ines")]
    await at.decide(accepted, *refused)
    keys = {
        each.id: [each.box.key_id, each.body.guests[-1].box.key_id]  # type: ignore[union-attr, index]  # a Register
        for each in (accepted, *refused)
    }
    first, second = [
        [(offset, key) for key in keys[each.id]]
        for offset, each in enumerate(refused, at.state.next_offset - 2)
    ]
    assert await swept_keys(ledger.it, 0, -1, at.now_ms + 1, 10) == first + second
    assert await swept_keys(ledger.it, 0, -1, at.now_ms + 1, 1) == first
    assert await swept_keys(ledger.it, 0, first[0][0], at.now_ms + 1, 10) == second
    theirs = await ledger.it.keys_of(event, "anna", at.state.next_offset)
    assert theirs == [keys[accepted.id][0], *keys[refused[0].id], *keys[refused[1].id]]
