"""Conformance tests for how the ledger (the main database) stores add-ons, transfers, guests and payments.

`conference()` has three seats at no charge, and two add-ons at 500 cents: a workshop for one person and a
dinner for two. `owner` processes the commands of partition 0 and commits their results. Tickets and add-ons
are both rows of the table "seats", numbered in order of purchase, and `ticket_number=` takes such a number. A
guest is an attendee with their own e-mail address.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from tests.support.conformance.adapters import AdapterUnderTest, LedgerAdapter
from tests.support.conformance.batches import due_work, ledger_rows, new_partition_owner
from tests.support.conformance.ticketing_examples import (
    conference,
    register_command,
    register_with_addons,
    with_guest,
)
from tests.support.domain.partition import dummy_payload, make_ticket_type
from tests.support.manual_clock import ManualClock
from tests.support.processing.keys import swept_keys
from veltrix.domain.commands import (
    Cancel,
    ChangeAnswers,
    ChangeEvent,
    ChooseAddOn,
    ExpireHold,
    MemberProof,
    RecordPayment,
    Transfer,
)
from veltrix.domain.events.event import BankTransfer, MembershipTerms, PaymentTerms, PoolSpec, Waitlist
from veltrix.domain.facts import FactKind
from veltrix.domain.orders.registration import PaymentState, RegistrationStatus
from veltrix.domain.outcomes import Refusal
from veltrix.domain.state import EventState, Person, RequiredKeys
from veltrix.domain.values import replace
from veltrix.ports.ledger import Changes, DueItem
from veltrix.ports.queries import Filter

DAY_MS = 24 * 3_600_000


async def load_event(ledger: LedgerAdapter, event: str) -> EventState:
    """Load the event's state, as a new partition owner would."""
    state = (await ledger.load(0, RequiredKeys(events={event}))).events[event]
    assert state is not None
    return state


async def test_load_restores_the_waitlists_of_tickets_and_addons(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(conference())
    await register_with_addons(owner, event, "workshop", "dinner")
    first = await register_with_addons(owner, event, "dinner")
    both = await register_with_addons(owner, event, "workshop", "dinner")
    party = await register_with_addons(owner, event, "workshop", tickets=2)
    assert party.status is RegistrationStatus.WAITLISTED
    await owner.decide(owner.envelope(ChooseAddOn(first.id, first.items[0].number, "workshop"), event))
    before = owner.state.events[event]
    after = await load_event(ledger.adapter, event)
    assert before is not None
    assert sorted(after.waiting.lines()) == sorted(before.waiting.lines())
    # Four entries wait: `party` for tickets, `first` for the workshop, and `both` for each of its add-ons.
    assert (after.waiting.parties, after.waiting.addons) == (4, 3)
    assert after.registrations.keys() == {first.id, both.id, party.id}
    await owner.decide(owner.envelope(Cancel(both.id), event))
    after = await load_event(ledger.adapter, event)
    assert after.registrations.keys() == {first.id, party.id}


async def test_load_restores_an_addon_waitlist_longer_than_a_page(ledger: AdapterUnderTest[LedgerAdapter]):
    """The first of 1,200 registrations gets both add-ons, and the others wait for both."""
    owner = await new_partition_owner(ledger.adapter)
    pools = (
        PoolSpec("main", capacity=2_000),
        PoolSpec("workshop", capacity=1),
        PoolSpec("dinner", capacity=1),
    )
    event = await owner.create(conference(pools=pools, waitlist=Waitlist(5_000)))
    any_person = None
    for _ in range(3):
        await owner.decide(
            *(register_command(owner, event, any_person, "workshop", "dinner") for _ in range(400))
        )
    after = await load_event(ledger.adapter, event)
    assert (len(after.registrations), after.waiting.addons) == (1_199, 2 * 1_199)


async def test_ticket_row_status_shows_why_it_takes_no_capacity(ledger: AdapterUnderTest[LedgerAdapter]):
    """Rows 1 to 4 are the first order's two tickets, workshop and dinner. Each later order has two rows.

    The transfer marks row 2 as "passed_on", and adds row 9 for the new holder.
    """
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(conference(waitlist=Waitlist(1)))

    async def statuses() -> list[object]:
        return [status for _, (_, _, _, status, *_) in await ledger_rows(ledger.adapter, "seats")]

    first = await register_with_addons(owner, event, "workshop", "dinner", tickets=2)
    second = await register_with_addons(owner, event, "workshop")
    third = await register_with_addons(owner, event, "workshop")
    assert third.status is RegistrationStatus.WAITLISTED
    # The second order's workshop fills its waitlist of one, so the third order's workshop is "full".
    assert await statuses() == [*["confirmed"] * 5, "addon_waiting", "waitlisted", "full"]
    await owner.decide(
        owner.envelope(Cancel(first.id, ticket_number=3), event),
        owner.envelope(Transfer(first.id, "berta", dummy_payload("cmd_b"), ticket_number=2), event),
    )
    assert await statuses() == [
        *("confirmed", "passed_on", "cancelled", "confirmed"),
        *("confirmed", "confirmed", "waitlisted", "full", "confirmed"),
    ]
    await owner.decide(owner.envelope(Cancel(second.id), event))
    assert (await statuses())[4:8] == ["cancelled", "cancelled", "confirmed", "full"]
    view = await ledger.adapter.event(event)
    assert view is not None
    assert [pool.taken for pool in view.pools] == [3, 0, 1]  # tickets, workshop, dinner


async def test_addons_do_not_count_towards_a_persons_limit(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(conference())
    await register_with_addons(owner, event, "workshop", "dinner", person="anna", tickets=2)
    people = (await ledger.adapter.load(0, RequiredKeys(people={(event, "anna")}))).people
    assert people == {(event, "anna"): Person(registrations=1, ticket_count=2)}


async def test_only_active_orders_with_a_proof_count_towards_a_members_limit(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    for_members = make_ticket_type("std", membership=MembershipTerms("club"))
    event = await owner.create(conference(ticket_types=(for_members,)))

    async def order_as_member() -> Changes:
        envelope = owner.register(event, "anna")
        envelope.body = replace(envelope.body, member=MemberProof("anna", {"club": 1}))  # type: ignore[arg-type]  # a Register
        return await owner.decide(envelope)

    async def proven_ticket_types() -> tuple[str, ...]:
        loaded = await ledger.adapter.load(0, RequiredKeys(people={(event, "anna")}))
        return loaded.people[event, "anna"].proven_ticket_types

    (order,) = (await order_as_member()).registrations
    assert await proven_ticket_types() == ("std",)
    assert (await order_as_member()).decisions[0].refusal is Refusal.TICKETS_PER_MEMBER
    await owner.decide(owner.envelope(Cancel(order.id), event))
    assert await proven_ticket_types() == ()


async def test_unpaid_addon_is_due_after_its_full_duration_since_commit(
    ledger: AdapterUnderTest[LedgerAdapter], clock: ManualClock
):
    owner = await new_partition_owner(ledger.adapter)
    payment = PaymentTerms(transfer=BankTransfer("Conference", "DE02120300000000202051", days=7))
    event = await owner.create(conference(payment=payment))
    clock.ms = owner.now_ms + 30_000  # the commit happens 30 s after the request
    registrations = [await register_with_addons(owner, event) for _ in range(2)]
    chosen = [
        owner.envelope(ChooseAddOn(registration.id, registration.items[0].number, "dinner"), event)
        for registration in registrations
    ]
    unpaid, paid = (await owner.decide(*chosen)).registrations
    assert unpaid.status is RegistrationStatus.CONFIRMED
    await owner.decide(
        owner.envelope(RecordPayment(paid.id, paid.person, amount_minor=500), event),
        owner.envelope(
            ChangeAnswers(unpaid.id, unpaid.person, dummy_payload("cmd_a"), form_version=1), event
        ),
    )
    deadline_ms = owner.now_ms + 7 * DAY_MS
    clock.ms = deadline_ms + 29_999
    assert await due_work(ledger.adapter, 0, clock.ms, limit=10) == []
    clock.ms += 1
    due = DueItem("org_1", event, unpaid.id, hold_number=1, due_ms=deadline_ms)
    assert await due_work(ledger.adapter, 0, clock.ms, limit=10) == [due]
    assert await due_work(ledger.adapter, 0, deadline_ms, limit=10) == []
    owner.now_ms = clock.ms
    ended = await owner.decide(owner.envelope(ExpireHold(unpaid.id, due.hold_number), event))
    assert [numbered.fact.kind for numbered in ended.facts] == [FactKind.ADDON_EXPIRED]
    assert await due_work(ledger.adapter, 0, clock.ms + 1, limit=10) == []
    assert [status for _, (_, _, _, status, *_) in await ledger_rows(ledger.adapter, "seats")] == [
        *["confirmed"] * 2,
        "expired",
        "confirmed",
    ]


async def test_held_addon_is_due_when_its_event_ends_early(
    ledger: AdapterUnderTest[LedgerAdapter], clock: ManualClock
):
    owner = await new_partition_owner(ledger.adapter)
    payment = PaymentTerms(transfer=BankTransfer("Conference", "DE02120300000000202051", days=60))
    event = await owner.create(conference(payment=payment))
    clock.ms = owner.now_ms
    registration = await register_with_addons(owner, event)
    await owner.decide(
        owner.envelope(ChooseAddOn(registration.id, registration.items[0].number, "dinner"), event)
    )
    earlier_spec = conference(payment=payment, starts_local="2027-01-16T10:00", ends_local="2027-01-16T18:00")
    await owner.decide(owner.envelope(ChangeEvent(earlier_spec, if_version=2), event))
    clock.ms, ends_ms = earlier_spec.ends_ms() + 1, earlier_spec.ends_ms()
    event_end = DueItem("org_1", event, "", hold_number=0, due_ms=ends_ms)
    due = await due_work(ledger.adapter, 0, ends_ms + 1, limit=10)
    assert due == [DueItem("org_1", event, registration.id, hold_number=1, due_ms=ends_ms - 1), event_end]


async def test_transferred_ticket_becomes_a_registration_of_its_new_holder(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(conference())
    first = await register_with_addons(owner, event, "workshop", person="anna", tickets=2)
    changes = await owner.decide(
        owner.envelope(Transfer(first.id, "berta", dummy_payload("cmd_b"), ticket_number=1), event)
    )
    (received,) = await ledger.adapter.registrations(Filter(event, person="berta"), after=-1, limit=10)
    assert [ticket.ticket_type for ticket in received.items] == ["std", "workshop"]
    assert received.id != first.id
    assert [
        registration.id
        for registration in await ledger.adapter.registrations(
            Filter(event, person="anna"), after=-1, limit=10
        )
    ] == [first.id]
    needs = RequiredKeys(people={(event, "anna"), (event, "berta")})
    people = (await ledger.adapter.load(0, needs)).people
    assert people == {
        (event, "anna"): Person(registrations=1, ticket_count=1),
        (event, "berta"): Person(registrations=1, ticket_count=1),
    }
    ((decision, fact),) = await ledger.adapter.history(event, "berta", after=-1, limit=10)
    assert (decision.subject, decision) == (received.id, changes.decisions[0])
    assert fact == changes.facts[0]


async def test_event_view_counts_waiting_addons_of_admitted_tickets(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(conference())

    async def waiting() -> tuple[int, Mapping[str, int]]:
        view = await ledger.adapter.event(event)
        assert view is not None
        return view.waiting, view.waiting_addons

    assert await waiting() == (0, {})
    registrations = [await register_with_addons(owner, event, "workshop", "dinner") for _ in range(3)]
    await register_with_addons(owner, event, "workshop")
    assert await waiting() == (1, {"workshop": 2, "dinner": 1})
    await owner.decide(owner.envelope(Cancel(registrations[1].id), event))
    assert await waiting() == (0, {"workshop": 2})


async def test_registrations_are_filtered_by_ticket_type_payment_and_waiting_addons(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    """Each person is named after their final state. Number 7 is the paid dinner of the person "refund"."""
    owner = await new_partition_owner(ledger.adapter)
    payment = PaymentTerms(transfer=BankTransfer("Conference", "DE02120300000000202051", days=7))
    pools = (PoolSpec("main", capacity=5), PoolSpec("workshop", capacity=1), PoolSpec("dinner", capacity=5))
    event = await owner.create(conference(payment=payment, pools=pools))
    names = ("free", "due", "paid", "refund", "waits", "later")
    chosen = ((), ("workshop",), ("dinner",), ("dinner",), ("workshop", "dinner"), ("dinner",))
    ids = {
        name: (await register_with_addons(owner, event, *addons, person=name)).id
        for name, addons in zip(names, chosen, strict=True)
    }
    for name in ("paid", "refund"):
        await owner.decide(owner.envelope(RecordPayment(ids[name], name, amount_minor=500), event))
    await owner.decide(owner.envelope(Cancel(ids["refund"], ticket_number=7), event))

    async def search(limit: int = 10, after: str = "", **filters: Any) -> list[str]:
        after_arrival = -1
        if after:
            previous = await ledger.adapter.registration(ids[after])
            assert previous is not None
            after_arrival = previous.arrival
        page = await ledger.adapter.registrations(Filter(event, **filters), after_arrival, limit)
        return [registration.person for registration in page]

    owed = frozenset({PaymentState.REFUND_OWED})
    due = frozenset({PaymentState.DUE})
    assert await search(payments=frozenset({PaymentState.PAID})) == ["paid"]
    assert await search(payments=owed) == ["refund"]
    assert await search(payments=due) == ["due", "waits"]
    assert await search(payments=due | owed, limit=2) == ["due", "refund"]
    assert await search(payments=due | owed, after="refund") == ["waits"]
    assert await search(ticket_type="dinner") == ["paid", "waits", "later"]
    assert await search(ticket_type="dinner", payments=due) == ["waits"]
    assert await search(ticket_type="std", limit=2, after="due") == ["paid", "refund"]
    waitlisted = frozenset({RegistrationStatus.WAITLISTED})
    assert await search(ticket_type="dinner", statuses=waitlisted) == ["later"]
    assert await search(waiting_addons=True) == ["waits"]
    assert await search(waiting_addons=True, statuses=waitlisted) == []
    assert await search(waiting_addons=True, after="waits") == []
    assert await search(ticket_type="dinner", person="paid") == ["paid"]
    assert await search(ticket_type="workshop", person="paid") == []


async def test_guests_are_found_by_their_own_address(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event, other = await owner.create(conference()), await owner.create(conference(slug="other"))
    changes = await owner.decide(
        with_guest(owner, event, "anna", "gina"), with_guest(owner, other, "carl", "gina")
    )
    first = changes.registrations[0]

    async def search(guest: str, after: int = -1) -> list[str]:
        return [
            registration.id
            for registration in await ledger.adapter.registrations(
                Filter(event, guest=guest), after, limit=10
            )
        ]

    assert await search("gina") == [first.id]
    assert await search("gina", first.arrival) == []
    assert await search("anna") == []
    assert await ledger.adapter.registrations(Filter(event, person="gina"), after=-1, limit=10) == []
    statuses = frozenset({RegistrationStatus.WAITLISTED})
    assert await ledger.adapter.registrations(Filter(event, statuses, guest="gina"), after=-1, limit=10) == []
    changed = owner.envelope(ChangeAnswers(first.id, "anna", dummy_payload("cmd_a"), form_version=1), event)
    waiting = with_guest(owner, event, "emil", "gina")
    (second,) = [
        registration
        for registration in (await owner.decide(changed, waiting)).registrations
        if registration.person == "emil"
    ]
    assert second.status is RegistrationStatus.WAITLISTED
    assert await search("gina") == [first.id, second.id]
    await owner.decide(
        owner.envelope(Transfer(second.id, "hugo", dummy_payload("cmd_h"), second.items[1].number), event)
    )
    assert (await search("gina"), await search("hugo")) == ([first.id], [second.id])


async def test_guest_keys_of_a_refused_registration_are_unused_and_belong_to_the_contact(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    """The keys encrypt personal data.

    The page limit counts commands, so a page never splits a command's keys.
    """
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(conference())
    accepted = with_guest(owner, event, "anna", "gina")
    refused = [with_guest(owner, event, "anna", guest, tickets=4) for guest in ("hugo", "ines")]
    await owner.decide(accepted, *refused)
    keys = {
        envelope.id: [envelope.payload.key_id, envelope.body.guests[-1].payload.key_id]  # type: ignore[union-attr, index]  # a Register
        for envelope in (accepted, *refused)
    }
    first, second = [
        [(offset, key) for key in keys[envelope.id]]
        for offset, envelope in enumerate(refused, owner.state.next_offset - 2)
    ]
    assert await swept_keys(ledger.adapter, 0, -1, owner.now_ms + 1, 10) == first + second
    assert await swept_keys(ledger.adapter, 0, -1, owner.now_ms + 1, 1) == first
    assert await swept_keys(ledger.adapter, 0, first[0][0], owner.now_ms + 1, 10) == second
    contact_keys = await ledger.adapter.keys_of(event, "anna", owner.state.next_offset)
    assert contact_keys == [keys[accepted.id][0], *keys[refused[0].id], *keys[refused[1].id]]
