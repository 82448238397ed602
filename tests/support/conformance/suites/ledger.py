"""Conformance tests for `Ledger`, the database of events, registrations, decisions and facts.

A decision is the outcome of one command in the log. The owner of a log partition commits each batch in one
transaction, fenced by its term (an increasing ownership number). Constraints reject faulty batches. The head
is the partition's position in the log. Most methods of the ledger take the partition as their first argument.

`owner.decide` processes and commits commands, `prepare` omits the commit, and `create` creates and opens an
event (two commands, two facts). `event_spec(n)` has one pool (a shared capacity) of `n` seats. Offset 0 and
fact 1 adopt the rules. A hold is a reservation with a deadline, a draw is a ticket lottery, and `due` lists
the timers that have expired.
"""

from __future__ import annotations

import asyncio
from itertools import product

import pytest

from tests.support.conformance.adapters import AdapterUnderTest, LedgerAdapter
from tests.support.conformance.batches import (
    LOG,
    TERM,
    PartitionOwner,
    build_changes,
    due_work,
    ledger_rows,
    new_partition_owner,
)
from tests.support.conformance.ledger_examples import decision
from tests.support.domain.partition import (
    ORGANIZER,
    dummy_payload,
    event_spec,
    make_ticket_type,
    with_capacity,
)
from tests.support.draws import OPEN_FOR_MS, SECRET, draw_spec
from tests.support.manual_clock import ManualClock
from tests.support.processing.keys import swept_keys
from veltrix.domain import limits
from veltrix.domain.commands import (
    Actor,
    AddTicket,
    Approve,
    Cancel,
    CancelEvent,
    ChangeAnswers,
    ChangeEvent,
    CheckIn,
    CloseDraw,
    CloseEvent,
    ConfirmHold,
    ContinuePromotions,
    CreateEvent,
    Decline,
    DeleteEvent,
    EndTestMode,
    ErasePerson,
    ExtendHold,
    OpenEvent,
    RecordPayment,
    Remind,
    RevealDraw,
    Transfer,
    VerifyEntry,
)
from veltrix.domain.events.event import Holds, OnlinePayment, PaymentTerms, PoolSpec, UnpaidLimit, Waitlist
from veltrix.domain.events.programme import ProgrammeItem, SlotRow
from veltrix.domain.facts import FactKind
from veltrix.domain.identifiers import first_offset, split_arrival
from veltrix.domain.orders.registration import ACTIVE, Origin, RegistrationStatus
from veltrix.domain.outcomes import Outcome
from veltrix.domain.state import Person, RequiredKeys
from veltrix.domain.values import replace
from veltrix.formats.encoding.wire import PENDING_DRAW
from veltrix.lab.invariants.draws import check_draws
from veltrix.ports.errors import Fenced, Mismatch, Rejected, Unavailable
from veltrix.ports.event_query import EventOrder, EventQuery
from veltrix.ports.ledger import NO_RULES_ADOPTED, DueItem, PoolRow, Term
from veltrix.ports.log import LogIdentity
from veltrix.ports.queries import Filter

FAR_FUTURE_MS = 10**15


async def test_new_partition_starts_at_offset_zero(ledger: AdapterUnderTest[LedgerAdapter]):
    assert await ledger.adapter.head(0) is None
    head = await ledger.adapter.take_over(0, TERM, "me", LOG)
    assert (head.next_offset, head.next_seq, head.relayed_seq, head.last_hash) == (0, 1, 0, "")
    assert (head.term, head.owner, head.topic_id, head.rules_version) == (
        TERM,
        "me",
        "log-1",
        NO_RULES_ADOPTED,
    )
    assert await ledger.adapter.head(0) == head
    assert await ledger.adapter.head(1) is None


async def test_only_the_same_owner_can_repeat_a_takeover(ledger: AdapterUnderTest[LedgerAdapter]):
    """The owner must be able to retry after a lost response."""
    await ledger.adapter.take_over(0, Term(epoch=1, revision=5), "me", LOG)
    await ledger.adapter.take_over(0, Term(epoch=1, revision=5), "me", LOG)
    for term, owner in (
        (Term(epoch=1, revision=5), "you"),
        (Term(epoch=1, revision=4), "me"),
        (Term(epoch=0, revision=9), "me"),
    ):
        with pytest.raises(Fenced):
            await ledger.adapter.take_over(0, term, owner, LOG)
    assert (await ledger.adapter.take_over(0, Term(epoch=2, revision=1), "you", LOG)).term == Term(
        epoch=2, revision=1
    )


async def test_takeover_with_another_log_or_fewer_partitions_is_a_mismatch(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    await ledger.adapter.take_over(3, TERM, "me", LOG)
    with pytest.raises(Mismatch, match="log-1"):
        await ledger.adapter.take_over(3, TERM, "me", LogIdentity("log-2", partitions=4, generation=0))
    with pytest.raises(Mismatch, match="partitions"):
        await ledger.adapter.take_over(0, TERM, "me", LogIdentity("log-1", partitions=3, generation=0))
    await ledger.adapter.take_over(0, TERM, "me", LogIdentity("log-1", partitions=5, generation=0))
    with pytest.raises(Mismatch, match="5 partitions"):
        await ledger.adapter.take_over(0, TERM, "me", LOG)


async def test_commit_advances_the_head_and_stores_facts_and_decisions(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    changes = await owner.decide(owner.envelope(CreateEvent(event_spec(), "key_hash")), b"garbage")
    head = await ledger.adapter.head(0)
    assert head is not None
    assert await ledger.adapter.heads() == [head]
    assert (head.next_offset, head.next_seq, head.last_hash) == (3, 3, changes.last_hash)
    assert (head.log_time_ms, head.term) == (changes.log_time_ms, TERM)
    assert await ledger.adapter.facts(0, after_seq=1, limit=10) == changes.facts
    assert [
        (partition, offset) for _, (partition, offset, *_) in await ledger_rows(ledger.adapter, "decisions")
    ] == [(0, 0), (0, 1), (0, 2)]


async def test_an_organizers_facts_are_read_from_any_position(ledger: AdapterUnderTest[LedgerAdapter]):
    await (await new_partition_owner(ledger.adapter)).create()
    owner = await new_partition_owner(ledger.adapter, partition=1)
    event = await owner.create(
        replace(event_spec(), slug="full", pools=(PoolSpec("main", capacity=1),), waitlist=Waitlist(5))
    )
    first = await owner.create_registration(event)
    await owner.decide(
        replace(owner.envelope(CreateEvent(event_spec(), "key_hash")), organizer="other"), b"garbage"
    )
    await owner.create_registration(event)
    assert len((await owner.decide(owner.envelope(Cancel(first.id), event))).facts) == 2
    facts = await ledger.adapter.facts(1, after_seq=0, limit=100)
    assert await ledger.adapter.facts_at(1, [4, 99, 1]) == [facts[0], facts[3]]
    assert await ledger.adapter.facts_at(1, []) == await ledger.adapter.facts_at(7, [1]) == []
    for organizer, after_seq, limit in product((ORGANIZER, "other"), range(len(facts) + 1), (1, 2, 100)):
        expected = [numbered for numbered in facts[after_seq:] if numbered.fact.organizer == organizer]
        assert (
            await ledger.adapter.facts_of(organizer, partition=1, after_seq=after_seq, limit=limit)
            == expected[:limit]
        )


async def test_writes_under_an_older_term_are_fenced(ledger: AdapterUnderTest[LedgerAdapter]):
    old_owner = await new_partition_owner(ledger.adapter)
    event = await old_owner.create()
    stale_batch = await old_owner.prepare(old_owner.register(event))
    await ledger.adapter.take_over(0, Term(epoch=1, revision=2), "you", LOG)
    before = await ledger_rows(ledger.adapter)
    with pytest.raises(Fenced):
        await ledger.adapter.commit(stale_batch)
    with pytest.raises(Fenced):
        await ledger.adapter.relayed(0, TERM, seq=1)
    assert await ledger_rows(ledger.adapter) == before
    head = await ledger.adapter.head(0)
    assert head is not None and head.relayed_seq == 0


async def test_repeated_or_misplaced_batch_is_fenced(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    changes = await owner.decide(b"garbage", b"more")
    before = await ledger_rows(ledger.adapter)
    valid = build_changes(owner, decision(owner))
    behind = replace(valid, old_offset=valid.old_offset - 1)
    ahead = replace(valid, old_offset=valid.old_offset + 1, new_offset=valid.new_offset + 1)
    for invalid in (changes, behind, ahead):
        with pytest.raises(Fenced):
            await ledger.adapter.commit(invalid)
    with pytest.raises(Fenced):
        await ledger.adapter.commit(replace(build_changes(owner, decision(owner)), partition=2))
    assert await ledger_rows(ledger.adapter) == before


async def test_batch_that_oversells_a_pool_is_rejected(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(2))
    before = await ledger_rows(ledger.adapter)
    for taken in (3, -1, 10**6):
        changes = await owner.prepare(owner.register(event))
        changes.pools = [PoolRow(event, "main", capacity=2, taken=taken)]
        with pytest.raises(Rejected):
            await ledger.adapter.commit(changes)
        assert await ledger_rows(ledger.adapter) == before
        await owner.take_over()
    for pools in ([PoolRow(event, "main", -1, taken=0)], [PoolRow(event, "other", capacity=2, taken=3)]):
        with pytest.raises(Rejected):
            await ledger.adapter.commit(build_changes(owner, decision(owner), pools=pools))
    assert await ledger_rows(ledger.adapter) == before


async def test_lowering_capacity_keeps_taken_seats(ledger: AdapterUnderTest[LedgerAdapter]):
    """Rows are (capacity, taken, ceiling), where the ceiling is the enforced limit on taken seats.

    After the capacity is lowered, the ceiling falls with each freed seat until it equals the capacity.
    """
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(5))
    registrations = [await owner.create_registration(event) for _ in range(4)]

    async def pool() -> tuple[object, ...]:
        return (await ledger_rows(ledger.adapter, "pools"))[0][1][2:]

    assert await pool() == (5, 4, 5)
    spec = with_capacity(event_spec(5), main=2)
    await owner.decide(owner.envelope(ChangeEvent(spec, if_version=2), event))
    assert await pool() == (2, 4, 4)
    await owner.decide(owner.envelope(Cancel(registrations[0].id), event))
    assert await pool() == (2, 3, 3)
    with pytest.raises(Rejected):
        await ledger.adapter.commit(
            build_changes(owner, decision(owner), pools=[PoolRow(event, "main", capacity=2, taken=4)])
        )
    await owner.decide(
        *(owner.envelope(Cancel(registration.id), event) for registration in registrations[1:])
    )
    assert await pool() == (2, 0, 2)
    await owner.decide(owner.envelope(ChangeEvent(with_capacity(spec, main=7), if_version=3), event))
    assert await pool() == (7, 0, 7)


async def test_only_an_unused_pool_can_be_removed(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    two_pools = event_spec(
        pools=(PoolSpec("main", capacity=5), PoolSpec("side", capacity=5)),
        ticket_types=(make_ticket_type("std"), make_ticket_type("extra", "side")),
    )
    created = await owner.decide(owner.envelope(CreateEvent(two_pools, "key_hash")))
    event = created.decisions[0].event
    assert len(await ledger_rows(ledger.adapter, "pools")) == 2
    await owner.decide(owner.envelope(ChangeEvent(event_spec(5), if_version=1), event))
    assert [pool_key for _, (_, pool_key, *_) in await ledger_rows(ledger.adapter, "pools")] == ["main"]
    await owner.decide(owner.envelope(OpenEvent(), event))
    await owner.create_registration(event)
    before = await ledger_rows(ledger.adapter)
    with pytest.raises(Rejected):
        await ledger.adapter.commit(build_changes(owner, decision(owner), pools_removed=[(event, "main")]))
    assert await ledger_rows(ledger.adapter) == before


async def test_time_slots_load_as_pools_but_are_listed_separately_in_views(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    spec = event_spec(5)
    item = ProgrammeItem(
        "10:00",
        spec.title,
        slots=SlotRow("entry", minutes=20, count=2, capacity=1, ticket_types=("std",), closed=(2,)),
    )
    created = await owner.decide(owner.envelope(CreateEvent(replace(spec, programme=(item,)), "key_hash")))
    event = created.decisions[0].event
    await owner.decide(owner.envelope(OpenEvent(), event))
    await owner.create_registration(event)
    view = await ledger.adapter.event(event)
    assert view is not None
    assert ([pool.key for pool in view.pools], view.slots_taken) == (["main"], {"entry/1": 1})
    state = (await ledger.adapter.load(0, RequiredKeys(events={event}))).events[event]
    assert state is not None
    assert {key: pool.free for key, pool in state.pools.items()} == {"main": 4, "entry/1": 0, "entry/2": 0}


async def test_second_original_decision_for_a_command_is_rejected(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    command = owner.envelope(CreateEvent(event_spec(), "key_hash"))
    await owner.decide(command)
    before = await ledger_rows(ledger.adapter)
    with pytest.raises(Rejected):
        await ledger.adapter.commit(build_changes(owner, decision(owner, command=command.id)))
    twice = [decision(owner, ahead, command="cmd_new") for ahead in (0, 1)]
    with pytest.raises(Rejected):
        await ledger.adapter.commit(build_changes(owner, *twice))
    assert await ledger_rows(ledger.adapter) == before
    await owner.decide(command, command)
    assert [outcome for _, (_, _, outcome, *_) in await ledger_rows(ledger.adapter, "decisions")] == [
        "accepted",
        "accepted",
        "duplicate",
        "duplicate",
    ]


async def test_batch_without_exactly_one_decision_per_offset_is_rejected(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    before = await ledger_rows(ledger.adapter)
    for decisions in ([decision(owner, 1)], [decision(owner), decision(owner)], []):
        changes = build_changes(owner, *decisions)
        changes.new_offset = max(changes.new_offset, changes.old_offset + 1)
        with pytest.raises(Rejected):
            await ledger.adapter.commit(changes)
    assert await ledger_rows(ledger.adapter) == before


async def test_batch_with_a_gap_in_fact_numbers_is_rejected(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    changes = await owner.prepare(owner.envelope(CreateEvent(event_spec(), "key_hash")))
    gap = replace(changes, facts=[replace(changes.facts[0], seq=3)], next_seq=4)
    too_far = replace(changes, next_seq=4)
    elsewhere = replace(changes, facts=[replace(changes.facts[0], partition=1)])
    before = await ledger_rows(ledger.adapter)
    for invalid in (gap, too_far, elsewhere):
        with pytest.raises(Rejected):
            await ledger.adapter.commit(invalid)
    assert await ledger_rows(ledger.adapter) == before
    await ledger.adapter.commit(changes)


async def test_duplicate_ticket_number_is_rejected(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create()
    first = await owner.create_registration(event)
    before = await ledger_rows(ledger.adapter)
    changes = await owner.prepare(owner.register(event), owner.register(event))
    second, third = changes.registrations
    for invalid in (
        [replace(second, items=first.items)],
        [second, replace(third, items=second.items)],
        [replace(second, items=(*second.items, *second.items))],
    ):
        with pytest.raises(Rejected):
            await ledger.adapter.commit(replace(changes, registrations=invalid))
        assert await ledger_rows(ledger.adapter) == before
    await ledger.adapter.commit(changes)


async def test_changing_event_or_arrival_number_of_a_registration_is_rejected(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create()
    other = await owner.create(event_spec(slug="other"))
    first = await owner.create_registration(event)
    before = await ledger_rows(ledger.adapter)
    for invalid in (
        replace(first, event=other),
        replace(first, arrival=first.arrival + 50),
        replace(first, id="reg_new", event="evt_none", items=()),
    ):
        with pytest.raises(Rejected):
            await ledger.adapter.commit(build_changes(owner, decision(owner), registrations=[invalid]))
    assert await ledger_rows(ledger.adapter) == before


async def test_duplicate_slug_is_rejected_across_partitions(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    other_owner = await new_partition_owner(ledger.adapter, partition=1)
    first_batch = await owner.prepare(owner.envelope(CreateEvent(event_spec(), "key_hash")))
    second_batch = await other_owner.prepare(other_owner.envelope(CreateEvent(event_spec(), "key_hash")))
    await ledger.adapter.commit(first_batch)
    before = await ledger_rows(ledger.adapter)
    with pytest.raises(Rejected):
        await ledger.adapter.commit(second_batch)
    assert await ledger_rows(ledger.adapter) == before


async def test_deleted_event_frees_its_slug_and_keeps_its_row_for_the_audit(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    create_command = CreateEvent(event_spec(), "key_hash")
    first = (await owner.decide(owner.envelope(create_command))).decisions[0].event
    changes = await owner.decide(owner.envelope(DeleteEvent(), first), owner.envelope(create_command))
    assert [result.refusal for result in changes.decisions] == [None, None]
    second = changes.decisions[1].event
    stored = await ledger.adapter.event_by_slug(ORGANIZER, event_spec().slug)
    assert stored is not None and stored.event.id == second
    assert [
        view.event.id
        for view in await ledger.adapter.events(
            EventQuery(ORGANIZER, order=EventOrder.ID), after="", limit=10
        )
    ] == [second]
    assert await ledger.adapter.event(first) is None
    deleted = await ledger.adapter.deleted_event(first)
    assert deleted is not None and deleted.id == first
    assert await ledger.adapter.deleted_event(second) is None
    assert len(await ledger_rows(ledger.adapter, "events")) == 2
    await owner.decide(owner.envelope(DeleteEvent(), second))
    third = (await owner.decide(owner.envelope(create_command))).decisions[0]
    assert third.refusal is None


async def test_deleted_registration_is_hidden_but_keeps_its_row_for_the_audit(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    priced = (replace(make_ticket_type("std"), price_minor=500),)
    event = await owner.create(event_spec(ticket_types=priced, payment=PaymentTerms(online=OnlinePayment())))
    first, second = await owner.create_registration(event), await owner.create_registration(event)
    body = RecordPayment(first.id, first.person, amount_minor=500, test_mode=True)
    await owner.decide(owner.envelope(body, event), owner.envelope(EndTestMode(first.id), event))
    assert await ledger.adapter.registration(first.id) is None
    stored = await ledger.adapter.registration(first.id, deleted=True)
    assert stored is not None and stored.status is RegistrationStatus.DELETED
    other_statuses = frozenset(RegistrationStatus) - {RegistrationStatus.DELETED}
    for query in (Filter(event), Filter(event, other_statuses), Filter(event, ticket_type="std")):
        assert [
            registration.id for registration in await ledger.adapter.registrations(query, after=-1, limit=10)
        ] == [second.id]
    assert await ledger.adapter.registrations(Filter(event, person=first.person), after=-1, limit=10) == []
    assert len(await ledger_rows(ledger.adapter, "registrations")) == 2


async def test_one_per_email_constraint_rejects_a_second_active_registration(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(one_per_email=True))
    first = await owner.create_registration(event, "anna")
    before = await ledger_rows(ledger.adapter)
    changes = await owner.prepare(owner.register(event, "berta"))
    forged = [replace(changes.registrations[0], person="anna")]
    with pytest.raises(Rejected):
        await ledger.adapter.commit(replace(changes, registrations=forged))
    assert await ledger_rows(ledger.adapter) == before
    cancelled = replace(first, status=RegistrationStatus.CANCELLED, version=2)
    await ledger.adapter.commit(replace(changes, registrations=[*forged, cancelled]))


async def test_a_donation_stays_outside_the_one_per_email_constraint(ledger: AdapterUnderTest[LedgerAdapter]):
    """Anna's first order is in the unique index, and is a donation once she has returned its ticket."""
    owner = await new_partition_owner(ledger.adapter)
    spec = event_spec(one_per_email=True)
    event = await owner.create(spec)
    first = await owner.create_registration(event, "anna")
    gift = replace(spec.ticket_types[0], key="gift", pools=(), admits=0)
    for command in (
        ChangeEvent(replace(spec, ticket_types=(*spec.ticket_types, gift)), if_version=2),
        AddTicket(first.id, "gift"),
        Cancel(first.id, first.items[0].number),
    ):
        await owner.decide(owner.envelope(command, event))
    await owner.create_registration(event, "anna", "std", "gift")
    await owner.create_registration(event, "anna", "gift")
    loaded = await ledger.adapter.load(0, RequiredKeys(people={(event, "anna")}))
    assert loaded.people[event, "anna"] == Person(registrations=1, ticket_count=1)
    refused = await owner.decide(owner.register(event, "anna"))
    assert refused.decisions[0].outcome is Outcome.REFUSED


async def test_registrations_can_swap_persons_within_a_batch(ledger: AdapterUnderTest[LedgerAdapter]):
    """The one-per-email constraint is checked only at the end of a batch."""
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(one_per_email=True))
    anna = await owner.create_registration(event, "anna")
    berta = await owner.create_registration(event, "berta")
    swapped = [replace(anna, person="berta", version=2), replace(berta, person="anna", version=2)]
    await ledger.adapter.commit(build_changes(owner, decision(owner), registrations=swapped))
    assert await ledger.adapter.registration(anna.id) == swapped[0]
    await owner.take_over()
    with pytest.raises(Rejected):
        forged = [replace(swapped[0], person="anna", version=3)]
        await ledger.adapter.commit(build_changes(owner, decision(owner), registrations=forged))


async def test_one_per_email_does_not_apply_to_earlier_registrations(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create()
    first = await owner.create_registration(event, "anna")
    second = await owner.create_registration(event, "anna")
    await owner.decide(owner.envelope(ChangeEvent(event_spec(one_per_email=True), if_version=2), event))
    commands = [
        owner.envelope(ChangeAnswers(registration.id, "anna", dummy_payload("cmd_a"), form_version=1), event)
        for registration in (first, second)
    ]
    changes = await owner.decide(*commands)
    assert [result.outcome for result in changes.decisions] == [Outcome.ACCEPTED, Outcome.ACCEPTED]
    await owner.decide(owner.envelope(Cancel(second.id), event))
    refused = await owner.decide(owner.register(event, "anna"))
    assert refused.decisions[0].outcome is Outcome.REFUSED
    await owner.decide(owner.envelope(ChangeEvent(event_spec(), if_version=3), event))
    assert (await owner.create_registration(event, "anna")).status is RegistrationStatus.CONFIRMED


async def test_a_rejected_batch_leaves_the_partition_usable(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(1))
    with pytest.raises(Rejected):
        await ledger.adapter.commit(
            build_changes(owner, decision(owner), pools=[PoolRow(event, "main", capacity=1, taken=2)])
        )
    assert (await owner.create_registration(event)).status is RegistrationStatus.CONFIRMED


async def test_load_returns_event_with_pools_counters_and_waitlist(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(1, waitlist=Waitlist(5)))
    await owner.create_registration(event)
    waiting = [await owner.create_registration(event) for _ in range(3)]
    await owner.decide(owner.envelope(Cancel(waiting[1].id), event))
    loaded = await ledger.adapter.load(0, RequiredKeys(events={event, "evt_none"}))
    assert loaded.events["evt_none"] is None
    state = loaded.events[event]
    assert state is not None
    assert (state.pools["main"].capacity, state.pools["main"].taken) == (1, 1)
    assert state.next_ticket_number == 5
    assert [line for _, line in state.waiting.lines()] == [
        [(registration.arrival, registration.id) for registration in (waiting[0], waiting[2])]
    ]
    assert state.registrations == {registration.id: registration for registration in (waiting[0], waiting[2])}
    await owner.decide(owner.envelope(ChangeEvent(event_spec(1), state.event.version), event))
    state = (await ledger.adapter.load(0, RequiredKeys(events={event}))).events[event]
    assert state is not None
    assert state.event.spec.waitlist is None
    assert len(state.registrations) == 2, "disabling the waitlist keeps its registrations"


async def test_load_counts_the_unpaid_tickets_of_each_origin(ledger: AdapterUnderTest[LedgerAdapter]):
    """An order's origin is the buyer's network and mailbox. Cancelled tickets do not count as unpaid."""
    owner = await new_partition_owner(ledger.adapter)
    spec = event_spec(2, ticket_types=(make_ticket_type("std", price_minor=100),), waitlist=Waitlist(5))
    event = await owner.create(replace(spec, payment=PaymentTerms(at_door=True), unpaid_limit=UnpaidLimit()))
    orders = [owner.register(event) for _ in range(4)]
    for index, order in enumerate(orders):
        order.body = replace(order.body, origin=Origin("network", f"mailbox {index}"))
    paid, _, cancelled, _ = (await owner.decide(*orders)).registrations
    await owner.decide(
        owner.envelope(RecordPayment(paid.id, paid.person, amount_minor=100), event),
        owner.envelope(Cancel(cancelled.id), event),
    )
    state = (await ledger.adapter.load(0, RequiredKeys(events={event}))).events[event]
    assert state is not None
    assert state.unpaid == {"network": 2, "mailbox 1": 1, "mailbox 3": 1}


async def test_approved_application_joins_the_end_of_the_waitlist(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(1, waitlist=Waitlist(5), needs_approval=True))
    orders = [replace(owner.register(event, name), actor=Actor.REGISTRANT) for name in ("ada", "bob")]
    ada, _ = (await owner.decide(*orders)).registrations
    _, waitlisted = [await owner.create_registration(event) for _ in range(2)]
    await owner.decide(owner.envelope(Approve(ada.id), event))
    loaded = await ledger.adapter.load(0, RequiredKeys(events={event}, people={(event, "bob")}))
    state = loaded.events[event]
    assert state is not None
    assert (state.pools["main"].taken, state.counters.open_applications) == (1, 1)
    assert [registration_id for _, line in state.waiting.lines() for _, registration_id in line] == [
        waitlisted.id,
        ada.id,
    ]
    assert loaded.people[event, "bob"].registrations == 1


async def test_declined_then_approved_application_joins_the_end_of_the_waitlist(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(1, waitlist=Waitlist(5), needs_approval=True))
    (ada,) = (await owner.decide(replace(owner.register(event, "ada"), actor=Actor.REGISTRANT))).registrations
    await owner.decide(owner.envelope(Decline(ada.id, ada.person), event))
    _, waitlisted = [await owner.create_registration(event) for _ in range(2)]
    await owner.decide(owner.envelope(Approve(ada.id, ada.person), event))
    state = (await ledger.adapter.load(0, RequiredKeys(events={event}))).events[event]
    assert state is not None
    assert [registration_id for _, line in state.waiting.lines() for _, registration_id in line] == [
        waitlisted.id,
        ada.id,
    ]


async def test_open_events_are_listed_by_their_end(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    late = await owner.create(replace(event_spec(slug="late"), ends_local="2040-01-01T00:00"))
    soon, closed = await owner.create(event_spec(slug="soon")), await owner.create(event_spec(slug="closed"))
    await owner.decide(owner.envelope(CloseEvent(), closed))
    assert await ledger.adapter.open_event_ids(limit=5) == [soon, late]
    assert await ledger.adapter.open_event_ids(limit=1) == [soon]


async def test_large_events_are_the_running_events_with_the_most_tickets(
    ledger: AdapterUnderTest[LedgerAdapter], monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(limits, "LARGE_EVENT_TICKETS", 2)
    owner = await new_partition_owner(ledger.adapter)
    events = {tickets: await owner.create(event_spec(9, slug=f"of-{tickets}")) for tickets in (1, 2, 3, 4)}
    for tickets, event in events.items():
        await owner.decide(*(owner.register(event) for _ in range(tickets)))
    await owner.decide(owner.envelope(CancelEvent(), events[4]))
    assert await ledger.adapter.large_events(0) == [events[3], events[2]]
    assert await ledger.adapter.large_events(1) == []
    monkeypatch.setattr(limits, "LARGE_EVENTS_PRELOADED", 1)
    assert await ledger.adapter.large_events(0) == [events[3]]
    draw = await owner.create(draw_spec(1, beacon=False))
    await owner.decide(*(replace(owner.register(draw), actor=Actor.REGISTRANT) for _ in range(2)))
    assert await ledger.adapter.large_events(0) == [draw]


async def test_draw_resumes_from_the_ledger_after_each_takeover(
    ledger: AdapterUnderTest[LedgerAdapter], monkeypatch: pytest.MonkeyPatch
):
    """Six of seven entries are verified.

    One is withdrawn after closing, one wins, and four are waitlisted.

    The entry list keeps all six throughout.
    """
    monkeypatch.setattr(limits, "DRAWN_PER_DECISION", 2)
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(draw_spec(1, beacon=False))
    await owner.create(event_spec(slug="other", metadata=(("draw_pending", PENDING_DRAW),)))
    orders = [replace(owner.register(event), actor=Actor.REGISTRANT) for _ in range(7)]
    *entries, _ = (await owner.decide(*orders)).registrations
    await owner.decide(
        *(owner.envelope(VerifyEntry(entry.id, entry.person, entry.person), event) for entry in entries)
    )
    owner.now_ms += OPEN_FOR_MS
    for step in CloseDraw(), Cancel(entries[0].id), RevealDraw(SECRET), *[ContinuePromotions()] * 3:
        assert [pending.id for pending in await ledger.adapter.pending_draws()] == [event]
        await owner.take_over()
        await owner.decide(owner.envelope(step, event))
        assert sorted(await ledger.adapter.listed_entries(event)) == sorted(entry.id for entry in entries)
    assert await ledger.adapter.pending_draws() == []
    view = await ledger.adapter.event(event)
    assert view is not None
    assert view.event.draw is not None
    assert view.event.draw.entries == 6
    assert view.event.draw.secret == SECRET
    assert view.waiting == 4
    assert check_draws(await ledger.adapter.facts(0, after_seq=0, limit=100), lambda *_: False) == []
    stored = await ledger.adapter.registrations(Filter(event, ACTIVE), after=-1, limit=9)
    places = [registration.entry and registration.entry.place for registration in stored]
    assert (len(places), places) == (5, sorted(places))


async def test_draw_changes_only_the_ticket_rows_of_winners(ledger: AdapterUnderTest[LedgerAdapter]):
    """A draw visits entries in random order, so each changed row costs a disk page."""
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(draw_spec(1, beacon=False))
    orders = [replace(owner.register(event), actor=Actor.REGISTRANT) for _ in range(3)]
    entries = (await owner.decide(*orders)).registrations
    await owner.decide(
        *(owner.envelope(VerifyEntry(entry.id, entry.person, entry.person), event) for entry in entries)
    )
    before = await ledger_rows(ledger.adapter, "seats")
    owner.now_ms += OPEN_FOR_MS
    await owner.decide(
        *(owner.envelope(step, event) for step in (CloseDraw(), RevealDraw(SECRET), ContinuePromotions()))
    )
    assert [row[1][3] for row in await ledger_rows(ledger.adapter, "seats") if row not in before] == [
        "confirmed"
    ]


async def test_draw_allows_duplicate_address_if_rule_was_dropped_before_verification(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(draw_spec(beacon=False, one_per_email=True))
    orders = [replace(owner.register(event, "ada"), actor=Actor.REGISTRANT) for _ in range(2)]
    entries = (await owner.decide(*orders)).registrations
    await owner.decide(owner.envelope(ChangeEvent(draw_spec(beacon=False), if_version=2), event))
    owner.now_ms += OPEN_FOR_MS
    await owner.decide(*(owner.envelope(VerifyEntry(entry.id, "ada", "ada"), event) for entry in entries))
    steps = CloseDraw(), RevealDraw(SECRET), ContinuePromotions()
    changes = await owner.decide(*(owner.envelope(step, event) for step in steps))
    assert [registration.status for registration in changes.registrations] == ["confirmed"] * 2


async def test_mutating_loaded_state_does_not_change_the_ledger(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create()
    before = await ledger_rows(ledger.adapter)
    loaded = await ledger.adapter.load(0, RequiredKeys(events={event}, people={(event, "anna")}))
    state = loaded.events[event]
    assert state is not None
    state.pools["main"].taken = 7
    state.code_uses["x"] = 1
    loaded.people[event, "anna"].ticket_count = 9
    reloaded = await ledger.adapter.load(0, RequiredKeys(events={event}, people={(event, "anna")}))
    assert reloaded.people[event, "anna"] == Person()
    assert await ledger_rows(ledger.adapter) == before


async def test_load_returns_requested_commands_slugs_registrations_people_and_tickets(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create()
    command = owner.register(event, "anna", "std", "std")
    (registration,) = (await owner.decide(command)).registrations
    cancelled = await owner.create_registration(event, "anna")
    await owner.decide(owner.envelope(Cancel(cancelled.id), event), command)
    needs = RequiredKeys(
        commands={command.id, "cmd_none"},
        events={event},
        slugs={("org_1", "conf"), ("org_1", "none")},
        registrations={cancelled.id, "reg_none"},
        people={(event, "anna"), (event, "nobody"), ("evt_none", "anna")},
        ticket_numbers={(event, 2), (event, 99)},
    )
    loaded = await ledger.adapter.load(0, needs)
    assert list(loaded.decided) == [command.id]
    assert loaded.decided[command.id].outcome is Outcome.ACCEPTED
    assert loaded.slugs == {("org_1", "conf"): event, ("org_1", "none"): None}
    stored = loaded.registrations[cancelled.id]
    assert stored is not None and stored.status is RegistrationStatus.CANCELLED
    assert loaded.registrations["reg_none"] is None
    assert loaded.registrations[registration.id] == registration  # loaded as the owner of ticket 2
    assert loaded.people == {
        (event, "anna"): Person(registrations=1, ticket_count=2),
        (event, "nobody"): Person(),
        ("evt_none", "anna"): Person(),
    }
    assert loaded.ticket_owners == {(event, 2): registration.id, (event, 99): None}
    state = loaded.events[event]
    assert state is not None
    assert state.registrations[cancelled.id] == stored
    assert state.people["anna"] is loaded.people[event, "anna"]
    assert state.ticket_owners == {2: registration.id, 99: None}


async def test_transferred_registration_counts_for_its_current_holder(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create()
    first = await owner.create_registration(event, "anna", "std", "std")

    async def counts_of(person: str) -> Person:
        loaded = await ledger.adapter.load(0, RequiredKeys(people={(event, person)}))
        return loaded.people[event, person]

    transfer = owner.envelope(Transfer(first.id, "berta", dummy_payload("cmd_b")), event)
    ticket_transfer = owner.envelope(
        Transfer(first.id, "carla", dummy_payload("cmd_c"), first.items[0].number), event
    )
    await owner.decide(transfer, ticket_transfer)
    assert await counts_of("anna") == Person()
    assert await counts_of("berta") == Person(registrations=1, ticket_count=1)
    assert await counts_of("carla") == Person(registrations=1, ticket_count=1)
    await owner.decide(owner.envelope(Transfer(first.id, "anna", dummy_payload("cmd_a")), event))
    assert await counts_of("anna") == Person(registrations=1, ticket_count=1)
    assert await counts_of("berta") == Person()
    await owner.decide(owner.envelope(Cancel(first.id, first.items[1].number), event))
    assert await counts_of("anna") == Person()


async def test_facts_are_paged_by_sequence_number(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create()
    changes = await owner.decide(*(owner.register(event) for _ in range(5)))
    assert [fact.seq for fact in await ledger.adapter.facts(0, after_seq=0, limit=3)] == [1, 2, 3]
    assert await ledger.adapter.facts(0, after_seq=3, limit=10) == changes.facts
    assert await ledger.adapter.facts(0, after_seq=8, limit=10) == []
    assert await ledger.adapter.facts(1, after_seq=0, limit=10) == []


async def test_relayed_position_never_decreases(ledger: AdapterUnderTest[LedgerAdapter]):
    """The relayed position is the number of the last fact that was published to subscribers."""
    owner = await new_partition_owner(ledger.adapter)
    await owner.create()
    for seq, expected in ((2, 2), (1, 2)):
        await ledger.adapter.relayed(0, TERM, seq)
        head = await ledger.adapter.head(0)
        assert head is not None and head.relayed_seq == expected


async def test_commit_and_first_publish_times_are_recorded_outside_audit_rows(
    ledger: AdapterUnderTest[LedgerAdapter], clock: ManualClock
):
    """`times(partition, offset, seq)` returns when a command was committed and when a fact was published."""
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create()
    clock.ms += 1_000
    commit_ms = clock.ms
    changes = await owner.decide(owner.register(event), b"garbage", owner.register(event))
    seqs = [fact.seq for fact in changes.facts]
    assert await ledger.adapter.times(0, offset=3, seq=seqs[0]) == (commit_ms, None)
    await ledger.adapter.relayed(0, TERM, seqs[0] - 1)
    await ledger.adapter.relayed(0, TERM, seqs[-1], [(seqs[0], commit_ms + 5), (seqs[-1], commit_ms + 7)])
    clock.ms += 1_000
    await owner.decide(owner.register(event))
    before = await ledger_rows(ledger.adapter)
    await ledger.adapter.relayed(
        0, TERM, seqs[-1] + 1, [(seqs[-1], commit_ms + 8), (seqs[-1] + 1, commit_ms + 9)]
    )
    assert await ledger_rows(ledger.adapter) == before
    for offset, seq, expected in (
        (0, 1, (commit_ms - 1_000, None)),
        (2, seqs[0] - 1, (commit_ms - 1_000, None)),
        (3, seqs[0], (commit_ms, commit_ms + 5)),
        (4, seqs[0] + 1, (commit_ms, commit_ms + 7)),
        (5, seqs[-1], (commit_ms, commit_ms + 7)),
        (6, seqs[-1] + 1, (commit_ms + 1_000, commit_ms + 9)),
        (7, seqs[-1] + 2, (None, None)),
    ):
        assert await ledger.adapter.times(0, offset, seq) == expected, offset
    assert await ledger.adapter.times(1, offset=3, seq=seqs[0]) == (None, None)


async def test_hold_is_due_only_after_its_full_duration_since_commit(
    ledger: AdapterUnderTest[LedgerAdapter], clock: ManualClock
):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(holds=Holds(ttl_s=60)))
    clock.ms = owner.now_ms + 30_000  # the commit happens 30 s after the request
    held = await owner.create_registration(event)
    deadline = owner.now_ms + 60_000
    assert held.hold_deadline_ms == deadline
    due = DueItem("org_1", event, held.id, hold_number=1, due_ms=deadline)
    clock.ms = owner.now_ms + 60_001
    assert await due_work(ledger.adapter, 0, clock.ms, limit=10) == []
    await owner.decide(
        owner.envelope(ChangeAnswers(held.id, held.person, dummy_payload("cmd_a"), form_version=1), event)
    )
    clock.ms = owner.now_ms + 90_000
    assert await due_work(ledger.adapter, 0, clock.ms, limit=10) == [due]
    assert await due_work(ledger.adapter, 0, deadline, limit=10) == []
    assert await due_work(ledger.adapter, 1, clock.ms, limit=10) == []


async def test_holds_after_finds_holds_created_while_log_time_was_ahead(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    """`holds_after` finds the holds whose deadlines need correcting after a clock ran a day ahead."""
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(holds=Holds(ttl_s=60)))
    await owner.create_registration(event)
    now_ms = owner.now_ms
    owner.now_ms += 86_400_000
    first, second = await owner.create_registration(event), await owner.create_registration(event)
    await owner.decide(owner.envelope(ConfirmHold((await owner.create_registration(event)).id), event))
    deadline_ms = owner.now_ms + 60_000
    expected = [
        DueItem("org_1", event, registration, hold_number=1, due_ms=deadline_ms)
        for registration in sorted((first.id, second.id))
    ]
    assert await ledger.adapter.holds_after(0, now_ms, limit=10) == expected
    assert await ledger.adapter.holds_after(0, now_ms, limit=1) == expected[:1]
    assert (
        await ledger.adapter.holds_after(0, owner.now_ms, limit=10)
        == await ledger.adapter.holds_after(1, now_ms, limit=10)
        == []
    )


async def test_hold_extension_counts_from_its_own_commit(
    ledger: AdapterUnderTest[LedgerAdapter], clock: ManualClock
):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(holds=Holds(ttl_s=60)))
    clock.ms = owner.now_ms
    held, cancelled = await owner.create_registration(event), await owner.create_registration(event)
    owner.now_ms += 10_000
    clock.ms += 20_000
    await owner.decide(
        owner.envelope(ExtendHold(held.id, ttl_s=100), event), owner.envelope(Cancel(cancelled.id), event)
    )
    clock.ms += 99_999
    assert await due_work(ledger.adapter, 0, FAR_FUTURE_MS - 1, limit=10) == [
        DueItem("org_1", event, "", hold_number=0, due_ms=event_spec().ends_ms())
    ]
    clock.ms += 1
    due = await due_work(ledger.adapter, 0, FAR_FUTURE_MS - 1, limit=10)
    assert [(timer.registration, timer.hold_number) for timer in due] == [(held.id, 2), ("", 0)]
    assert await due_work(ledger.adapter, 0, FAR_FUTURE_MS, limit=1) == due[:1]


async def test_open_and_closed_events_are_due_after_their_end(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    opened = await owner.create(event_spec(slug="a"))
    closed = await owner.create(event_spec(slug="b"))
    await owner.decide(owner.envelope(CloseEvent(), closed))
    await owner.decide(owner.envelope(CreateEvent(event_spec(slug="c"), "key_hash")))
    ends_ms = event_spec().ends_ms()
    assert await due_work(ledger.adapter, 0, ends_ms, limit=10) == []
    assert await due_work(ledger.adapter, 0, ends_ms + 1, limit=10) == [
        DueItem("org_1", event, "", hold_number=0, due_ms=ends_ms) for event in sorted((opened, closed))
    ]


async def test_holds_that_outlast_their_event_are_due_just_before_it(
    ledger: AdapterUnderTest[LedgerAdapter], clock: ManualClock
):
    """Holds sort first, so that a full page delays the end of the event rather than its holds."""
    owner = await new_partition_owner(ledger.adapter)
    holds = Holds(ttl_s=60 * 24 * 3600)
    ended, ongoing = [await owner.create(event_spec(slug=slug, holds=holds)) for slug in ("a", "b")]
    clock.ms = owner.now_ms
    held, confirmed = await owner.create_registration(ended), await owner.create_registration(ended)
    await owner.create_registration(ongoing)
    earlier_spec = event_spec(
        slug="a", holds=holds, starts_local="2027-01-16T10:00", ends_local="2027-01-16T18:00"
    )
    view = await ledger.adapter.event(ended)
    assert view is not None
    await owner.decide(owner.envelope(ChangeEvent(earlier_spec, view.event.version), ended))
    await owner.decide(owner.envelope(ConfirmHold(confirmed.id), ended))
    clock.ms, ends_ms = earlier_spec.ends_ms() + 1, earlier_spec.ends_ms()
    assert await due_work(ledger.adapter, 0, ends_ms, limit=10) == []
    expected = [
        DueItem("org_1", ended, held.id, hold_number=1, due_ms=ends_ms - 1),
        DueItem("org_1", ended, "", hold_number=0, due_ms=ends_ms),
    ]
    assert await due_work(ledger.adapter, 0, ends_ms + 1, limit=10) == expected
    assert await due_work(ledger.adapter, 0, ends_ms + 1, limit=1) == expected[:1]


async def test_unsent_reminder_is_due_until_event_starts_and_follows_rescheduling(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    """`reminders` are hours before the start. The event is later postponed by two hours."""
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(slug="a", reminders=(48, 1)))
    await owner.create(event_spec(slug="b", reminders=()))
    await owner.decide(owner.envelope(CreateEvent(event_spec(slug="c"), "key_hash")))
    cancelled = await owner.create(event_spec(slug="d"))
    await owner.decide(owner.envelope(CancelEvent(), cancelled))
    starts_ms = event_spec().starts_ms()
    first_reminder_ms = starts_ms - 48 * 3_600_000
    second_reminder_ms = starts_ms - 3_600_000
    due = [DueItem("org_1", event, "", hold_number=0, due_ms=first_reminder_ms, remind=True)]
    assert await due_work(ledger.adapter, 0, first_reminder_ms, limit=10) == []
    assert await due_work(ledger.adapter, 0, first_reminder_ms + 1, limit=10) == due
    assert await due_work(ledger.adapter, 0, starts_ms - 1, limit=10) == due
    assert await due_work(ledger.adapter, 0, starts_ms, limit=10) == []
    assert await due_work(ledger.adapter, 1, first_reminder_ms + 1, limit=10) == []
    owner.now_ms = first_reminder_ms + 5
    changes = await owner.decide(owner.envelope(Remind(), event))
    assert [numbered.fact.kind for numbered in changes.facts] == [FactKind.EVENT_REMINDED]
    view = await ledger.adapter.event(event)
    assert view is not None and view.event.reminded_ms == first_reminder_ms + 5
    assert await due_work(ledger.adapter, 0, second_reminder_ms, limit=10) == []
    assert await due_work(ledger.adapter, 0, second_reminder_ms + 1, limit=10) == [
        DueItem("org_1", event, "", hold_number=0, due_ms=second_reminder_ms, remind=True)
    ]
    later = event_spec(slug="a", starts_local="2027-05-01T12:00", reminders=(1,))
    await owner.decide(owner.envelope(ChangeEvent(later, view.event.version), event))
    assert await due_work(ledger.adapter, 0, second_reminder_ms + 1, limit=10) == []
    moved_reminder_ms = second_reminder_ms + 2 * 3_600_000
    assert await due_work(ledger.adapter, 0, moved_reminder_ms + 1, limit=10) == [
        DueItem("org_1", event, "", hold_number=0, due_ms=moved_reminder_ms, remind=True)
    ]
    state = (await ledger.adapter.load(0, RequiredKeys(events={event}))).events[event]
    assert state is not None and state.event.reminded_ms == first_reminder_ms + 5
    moved = await owner.decide(
        owner.envelope(ChangeEvent(event_spec(slug="a"), state.event.version, "Sorry"), event)
    )
    view = await ledger.adapter.event(event)
    assert view is not None and view.event.changes and view.event == moved.facts[0].fact.event_after


async def test_keys_of_returns_the_key_of_every_payload_of_a_person(ledger: AdapterUnderTest[LedgerAdapter]):
    """Each command's personal data has its own encryption key, which an erasure must find."""
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(2))
    other = await owner.create(event_spec(slug="other"))
    first = owner.register(event, "anna")
    (registration,) = (await owner.decide(first)).registrations
    payloads = [dummy_payload(f"cmd_{number}") for number in range(3)]
    refused = owner.register(event, "anna", "std", "std", "std")
    await owner.decide(
        first,
        owner.envelope(ChangeAnswers(registration.id, "anna", payloads[0], form_version=1), event),
        refused,
        owner.envelope(Transfer(registration.id, "berta", payloads[1]), event),
        owner.register(event, "carla"),
        owner.register(other, "anna"),
    )
    await owner.decide(
        owner.envelope(Transfer(registration.id, "anna", payloads[2], registration.items[0].number), event)
    )
    offset = owner.state.next_offset
    await owner.decide(owner.register(event, "anna"))
    expected = [first.payload.key_id, payloads[0].key_id, refused.payload.key_id, payloads[2].key_id]  # type: ignore[union-attr]  # both have payloads
    assert await ledger.adapter.keys_of(event, "anna", offset) == expected
    assert await ledger.adapter.keys_of(event, "anna", offset - 1) == expected[:3]
    assert await ledger.adapter.keys_of(event, "berta", offset) == [payloads[1].key_id]
    assert await ledger.adapter.keys_of("evt_none", "anna", offset) == []


async def test_keys_of_refused_and_duplicate_commands_are_listed_as_unused(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    """Offsets 1 to 3 create the event and sell its only seat, so the encryption keys at 4 to 7 are unused."""
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(1))
    accepted = owner.register(event)
    refused = [owner.register(event) for _ in range(3)]
    duplicate = replace(accepted, body=replace(accepted.body, payload=dummy_payload("cmd_again")))  # type: ignore[arg-type]  # a Register
    await owner.decide(accepted, duplicate, *refused, b"garbage")
    start_ms = owner.now_ms
    owner.now_ms += 1_000
    await owner.decide(owner.register(event))
    keys = [envelope.payload.key_id for envelope in (duplicate, *refused) if envelope.payload is not None]
    unused = list(zip(range(4, 8), keys, strict=True))
    assert await swept_keys(ledger.adapter, 0, -1, start_ms + 1, 10) == unused
    assert await swept_keys(ledger.adapter, 0, -1, start_ms + 1, 2) == unused[:2]
    assert await swept_keys(ledger.adapter, 0, 5, start_ms + 1, 10) == unused[2:]
    assert await swept_keys(ledger.adapter, 0, -1, start_ms, 10) == []
    assert await swept_keys(ledger.adapter, 1, -1, FAR_FUTURE_MS, 10) == []


async def test_check_in_time_is_stored_in_the_ticket_row(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create()
    first = await owner.create_registration(event, "anna")
    await owner.decide(
        owner.envelope(CheckIn(ticket_number=1, holder=1, scan_id="scan"), event, Actor.ORGANIZER)
    )
    (row,) = await ledger_rows(ledger.adapter, "seats")
    assert row[1] == (event, 1, first.id, "confirmed", "std", 0, "EUR", 1, owner.now_ms)


async def test_partitions_commit_concurrently(ledger: AdapterUnderTest[LedgerAdapter]):
    """Each partition gets an adoption, two commands for the event, and 15 registrations for its 10 seats."""
    owners = [await new_partition_owner(ledger.adapter, partition) for partition in range(4)]

    async def work(owner: PartitionOwner) -> str:
        event = await owner.create(event_spec(slug=f"conf-{owner.partition}"))
        for _ in range(5):
            await owner.decide(*(owner.register(event) for _ in range(3)))
        return event

    events = await asyncio.gather(*map(work, owners))
    for partition, event in enumerate(events):
        view = await ledger.adapter.event(event)
        assert view is not None
        assert view.partition == partition
        assert view.pools[0].taken == 10
        assert view.next_offset == 18


async def test_cancelled_commit_is_atomic(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create()
    changes = await owner.prepare(*(owner.register(event) for _ in range(5)))
    committing = asyncio.create_task(ledger.adapter.commit(changes))
    await asyncio.sleep(0)
    committing.cancel()
    await asyncio.gather(committing, return_exceptions=True)
    head = await ledger.adapter.head(0)
    assert head is not None
    if head.next_offset == changes.old_offset:
        await ledger.adapter.commit(changes)
    assert (
        len(await ledger_rows(ledger.adapter, "registrations"))
        == len(await ledger_rows(ledger.adapter, "seats"))
        == 5
    )
    assert (await owner.take_over()).next_offset == changes.new_offset
    await owner.create_registration(event)


async def test_closed_ledger_raises_unavailable(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    changes = await owner.prepare(b"garbage")
    await ledger.adapter.close()
    await ledger.adapter.close()
    for call in (
        ledger.adapter.commit(changes),
        ledger.adapter.head(0),
        ledger.adapter.load(0, RequiredKeys(commands={"cmd"})),
        ledger.adapter.relayed(0, TERM, seq=1),
        ledger.adapter.take_over(0, TERM, "me", LOG),
        ledger.adapter.due(0, before_ms=1, limit=1),
    ):
        with pytest.raises(Unavailable):
            await call


async def test_committed_batches_survive_a_reopening(persistent_ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(persistent_ledger.adapter)
    event = await owner.create(event_spec(3, waitlist=Waitlist(5), holds=Holds(ttl_s=60)))
    for _ in range(5):
        await owner.create_registration(event)
    await persistent_ledger.adapter.relayed(0, TERM, seq=3)
    before = await ledger_rows(persistent_ledger.adapter)
    owner.ledger = await persistent_ledger.reopen()
    assert await ledger_rows(owner.ledger) == before
    with pytest.raises(Fenced):
        await owner.ledger.take_over(0, Term(epoch=1, revision=0), "me", LOG)
    assert (await owner.take_over()).relayed_seq == 3
    assert (await owner.create_registration(event)).status is RegistrationStatus.WAITLISTED


async def test_takeover_by_another_process_fences_the_first(
    persistent_ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(persistent_ledger.adapter)
    event = await owner.create()
    stale_batch = await owner.prepare(owner.register(event))
    successor = await persistent_ledger.open_second_instance()
    await new_partition_owner(successor, term=Term(epoch=1, revision=2), owner="you")
    with pytest.raises(Fenced):
        await persistent_ledger.adapter.commit(stale_batch)
    assert await ledger_rows(successor, "registrations") == []


async def test_accepted_erasures_are_listed_in_pages(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create()
    await owner.create_registration(event, "anna")
    for person in ("anna", "berta"):
        await owner.decide(owner.envelope(ErasePerson(person), event))
    await owner.decide(owner.envelope(ErasePerson("carla"), "evt_nobody"))
    first, second = await ledger.adapter.erasures(0, after_offset=-1, limit=10)
    assert [first[1:], second[1:]] == [(event, "anna"), (event, "berta")]
    assert await ledger.adapter.erasures(0, after_offset=-1, limit=1) == [first]
    assert await ledger.adapter.erasures(0, first[0], limit=10) == [second]
    assert await ledger.adapter.erasures(1, after_offset=-1, limit=10) == []


async def test_ledger_rebound_to_a_new_log_continues_at_its_first_offset(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create()
    await owner.create_registration(event)
    before = await ledger.adapter.head(0)
    assert before is not None
    new_log = LogIdentity("log-2", partitions=4, generation=1)
    with pytest.raises(Mismatch):
        await ledger.adapter.take_over(0, Term(epoch=2, revision=1), "me", new_log)
    with pytest.raises(Fenced):
        await ledger.adapter.rebind(0, Term(epoch=0, revision=9), "you", new_log)
    with pytest.raises(Rejected):
        await ledger.adapter.rebind(
            0, Term(epoch=2, revision=1), "me", LogIdentity("log-2", partitions=4, generation=0)
        )
    head = await ledger.adapter.rebind(0, Term(epoch=2, revision=1), "me", new_log)
    assert (head.topic_id, head.next_offset, head.last_hash) == ("log-2", first_offset(1), "")
    assert (head.next_seq, head.log_time_ms) == (before.next_seq, before.log_time_ms)
    new_head = await ledger.adapter.rebind(2, Term(epoch=2, revision=2), "me", new_log)
    assert (new_head.partition, new_head.next_offset, new_head.next_seq) == (2, first_offset(1), 1)
    successor = PartitionOwner(ledger.adapter, term=Term(epoch=2, revision=1), envelope_count=100)
    successor.state = replace(
        successor.state, next_offset=first_offset(1), next_seq=head.next_seq, generation=1
    )
    registration = await successor.create_registration(event)
    assert split_arrival(registration.arrival) == (1, first_offset(1))
    after = await ledger.adapter.rebind(0, Term(epoch=2, revision=3), "me", new_log)
    assert after.next_offset == first_offset(1) + 1
    assert (
        await ledger.adapter.take_over(0, Term(epoch=2, revision=4), "me", new_log)
    ).next_offset == after.next_offset
