"""Conformance tests for reading the ledger, the database of events, registrations and decisions (command
outcomes).

`Queries` serves the API, and `LedgerRows` dumps all rows for the audit. `owner.decide` processes and commits
commands, and `owner.create` creates and opens an event with two commands. `event_spec(n)` has `n` seats. In
list queries, a cursor of -1 or "" means the start.
"""

from __future__ import annotations

import asyncio
from random import Random

import pytest

from tests.support.conformance.adapters import AdapterUnderTest, LedgerAdapter
from tests.support.conformance.batches import ledger_rows, new_partition_owner
from tests.support.conformance.ticketing_examples import with_guest
from tests.support.domain.partition import (
    ORGANIZER,
    dummy_payload,
    event_spec,
    make_ticket_type,
    with_capacity,
)
from veltrix.domain import limits
from veltrix.domain.commands import (
    Cancel,
    ChangeAnswers,
    ChangeEvent,
    CheckIn,
    CreateEvent,
    DeleteEvent,
    ErasePerson,
    OpenEvent,
    Transfer,
)
from veltrix.domain.events.event import AccessCode, EventStatus, PoolSpec, Waitlist
from veltrix.domain.facts import FactKind
from veltrix.domain.history.address_hashes import ALL_ADDRESSES_HASHED_SINCE
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.ports.errors import Unavailable
from veltrix.ports.event_query import EventOrder, EventQuery
from veltrix.ports.queries import Filter, Mention, PoolView


async def test_event_view_has_pools_waitlist_count_and_code_uses(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    spec = event_spec(
        pools=(PoolSpec("main", capacity=2), PoolSpec("extra", capacity=5)),
        ticket_types=(make_ticket_type("std"), make_ticket_type("more", "main", "extra")),
        waitlist=Waitlist(5),
        access_codes=(AccessCode("h", "press"),),
    )
    event = await owner.create(spec)
    with_access_code = owner.register(event, "anna", "more")
    with_access_code.body.access_code = "h"  # type: ignore[union-attr]  # a Register has one
    await owner.decide(with_access_code, owner.register(event), owner.register(event))
    view = await ledger.adapter.event(event)
    assert view is not None
    assert view.event.spec == spec
    assert view.event.status is EventStatus.OPEN
    assert view.pools == (
        PoolView("main", capacity=2, taken=2, free=0),
        PoolView("extra", capacity=5, taken=1, free=4),
    )
    assert (view.waiting, view.partition, view.next_offset) == (1, 0, 6)
    assert view.code_uses == {"h": 1}
    assert await ledger.adapter.event("evt_none") is None


async def test_event_view_reflects_a_committed_capacity_change(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(5))
    for _ in range(3):
        await owner.create_registration(event)
    before = await ledger.adapter.event(event)
    await owner.decide(owner.envelope(ChangeEvent(with_capacity(event_spec(5), main=1), if_version=2), event))
    after = await ledger.adapter.event(event)
    assert before is not None and after is not None
    assert (before.event.version, after.event.version) == (2, 3)
    assert after.pools == (PoolView("main", capacity=1, taken=3, free=0),)


async def test_an_event_is_found_by_its_slug(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create()
    stored = await ledger.adapter.event_by_slug("org_1", "conf")
    assert stored is not None and stored.event.id == event
    assert await ledger.adapter.event_by_slug("org_2", "conf") is None
    assert await ledger.adapter.event_by_slug("org_1", "none") is None


async def test_organizers_with_events_are_listed_by_name(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    assert await ledger.adapter.organizers(limit=10) == []
    for organizer, slug in (("org_2", "a"), ("org_1", "a"), ("org_2", "b"), ("Org_3", "a")):
        envelope = owner.envelope(CreateEvent(event_spec(slug=slug), "key_hash"))
        envelope.organizer = organizer
        await owner.decide(envelope)
    assert await ledger.adapter.organizers(limit=10) == ["Org_3", "org_1", "org_2"]
    assert await ledger.adapter.organizers(limit=1) == ["Org_3"]


async def test_organizers_events_are_paged_by_id(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    ids = sorted([await owner.create(event_spec(slug=f"conf-{number}")) for number in range(5)])
    foreign = owner.envelope(CreateEvent(event_spec(), "key_hash"))
    foreign.organizer = "org_2"
    await owner.decide(foreign)
    first = await ledger.adapter.events(EventQuery("org_1", order=EventOrder.ID), after="", limit=2)
    rest = await ledger.adapter.events(EventQuery("org_1", order=EventOrder.ID), first[-1].event.id, limit=10)
    assert [view.event.id for view in (*first, *rest)] == ids
    assert len(await ledger.adapter.events(EventQuery("org_2", order=EventOrder.ID), after="", limit=10)) == 1
    assert await ledger.adapter.count_events(EventQuery("org_1")) == len(ids)


async def test_registrations_are_filtered_and_paged_in_arrival_order(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(4, waitlist=Waitlist(10)))
    other = await owner.create(event_spec(slug="other"))
    registrations = [await owner.create_registration(event, f"person-{number % 3}") for number in range(7)]
    await owner.create_registration(other, "person-0")
    await owner.decide(owner.envelope(Cancel(registrations[0].id), event))
    current = [await ledger.adapter.registration(registration.id) for registration in registrations]

    async def page(after: int, limit: int, **filters: object) -> list[str]:
        stored = await ledger.adapter.registrations(Filter(event, **filters), after, limit)  # type: ignore[arg-type]  # by name
        return [registration.id for registration in stored]

    ids = [registration.id for registration in registrations]
    assert await ledger.adapter.registrations(Filter(event), after=-1, limit=100) == current
    assert await page(-1, 3) == ids[:3]
    assert await page(registrations[2].arrival, 3) == ids[3:6]
    assert await page(registrations[6].arrival, 3) == []
    cancelled, waiting = RegistrationStatus.CANCELLED, RegistrationStatus.WAITLISTED
    assert await page(-1, 10, statuses=frozenset({cancelled, waiting})) == [ids[0], *ids[5:]]
    assert await page(-1, 1, statuses=frozenset({waiting})) == ids[5:6]
    assert await page(-1, 10, person="person-0") == [ids[0], ids[3], ids[6]]
    assert await page(registrations[0].arrival, 1, person="person-0") == [ids[3]]
    assert await page(-1, 10, person="person-0", statuses=frozenset({waiting})) == [ids[6]]
    assert await page(-1, 10, person="nobody") == []
    assert await ledger.adapter.registrations(Filter("evt_none"), after=-1, limit=10) == []


async def test_transferred_registration_is_found_only_by_its_new_holder(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create()
    first = await owner.create_registration(event, "anna")
    await owner.decide(owner.envelope(Transfer(first.id, "berta", dummy_payload("cmd_b")), event))
    assert await ledger.adapter.registrations(Filter(event, person="anna"), after=-1, limit=10) == []
    (stored,) = await ledger.adapter.registrations(Filter(event, person="berta"), after=-1, limit=10)
    assert (stored.id, stored.person, stored.holder) == (first.id, "berta", 2)
    assert await ledger.adapter.registration(first.id) == stored
    assert await ledger.adapter.registration("reg_none") is None


async def test_reads_in_a_crowd_see_each_commit_at_once(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(100))
    first = await owner.create_registration(event, "first")

    async def keep_reading():
        while True:
            await asyncio.gather(ledger.adapter.event(event), ledger.adapter.registration(first.id))

    crowd = [asyncio.create_task(keep_reading()) for _ in range(10)]
    for taken in range(2, 12):
        registration = await owner.create_registration(event, f"person-{taken}")
        view, stored = await asyncio.gather(
            ledger.adapter.event(event), ledger.adapter.registration(registration.id)
        )
        assert (view.pools[0].taken, stored) == (taken, registration)
    assert all(reader.cancel() for reader in crowd)
    await asyncio.wait(crowd)


async def test_a_rare_status_is_found_in_a_long_list(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(3_000))
    for _ in range(6):
        await owner.decide(*(owner.register(event) for _ in range(400)))
    registrations = await ledger.adapter.registrations(Filter(event), after=-1, limit=10_000)
    assert len(registrations) == 2_400
    cancelled = [registrations[number] for number in (0, 999, 1_000, 2_399)]
    await owner.decide(*(owner.envelope(Cancel(registration.id), event) for registration in cancelled))
    wanted = Filter(event, frozenset({RegistrationStatus.CANCELLED}))
    stored = await ledger.adapter.registrations(wanted, after=-1, limit=10)
    assert [registration.id for registration in stored] == [registration.id for registration in cancelled]


async def test_waitlist_position_counts_earlier_waiting_registrations(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(1, waitlist=Waitlist(250)))
    await owner.decide(*(owner.register(event) for _ in range(251)))
    _, *waiting = await ledger.adapter.registrations(Filter(event), after=-1, limit=251)
    assert len(waiting) == 250
    random = Random(1)
    for _ in range(3):
        for position in random.sample(range(len(waiting)), len(waiting)):
            assert await ledger.adapter.waiting_ahead(waiting[position]) == position
        await owner.decide(owner.envelope(Cancel(waiting.pop(random.randrange(100)).id), event))


async def test_history_lists_every_decision_about_a_person_in_one_event(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    event, other = await owner.create(), await owner.create(event_spec(slug="other"))
    first = owner.register(event, "anna")
    refused = owner.register(event, "anna", "nowhere")
    transfer = owner.envelope(OpenEvent(), event)
    first_batch = await owner.decide(
        first, refused, owner.register(event, "bob"), owner.register(other, "anna"), first
    )
    transfer.body = Transfer(first_batch.registrations[1].id, "anna", dummy_payload(transfer.id))
    erased = owner.envelope(ErasePerson("anna"), event)
    second_batch = await owner.decide(transfer, erased)
    decisions = [*first_batch.decisions, *second_batch.decisions]
    about_anna = [decision for decision in decisions if decision.person == "anna" and decision.event == event]
    assert [decision.kind for decision in about_anna] == [
        "register",
        "register",
        "register",
        "transfer",
        "erase_person",
    ]
    history = await ledger.adapter.history(event, "anna", after=-1, limit=10)
    assert [decision for decision, _ in history] == about_anna
    facts = {fact.seq: fact for fact in [*first_batch.facts, *second_batch.facts]}
    assert [fact for _, fact in history] == [
        None if decision.own_seq is None else facts[decision.own_seq] for decision in about_anna
    ]
    assert await ledger.adapter.history(event, "anna", after=-1, limit=2) == history[:2]
    assert await ledger.adapter.history(event, "anna", history[1][0].offset, limit=2) == history[2:4]
    assert await ledger.adapter.history(event, "nobody", after=-1, limit=10) == []


async def test_original_decision_is_found_by_command_id(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create(event_spec(1))
    command = owner.register(event)
    refused = owner.register(event)
    no_op = owner.envelope(OpenEvent(), event)
    changes = await owner.decide(command, refused, no_op, command)
    stored = await ledger.adapter.decision(command.id)
    assert stored == (changes.decisions[0], changes.facts[0])
    refusal = await ledger.adapter.decision(refused.id)
    assert refusal is not None
    assert (refusal[0].outcome, refusal[0].refusal) == (Outcome.REFUSED, Refusal.FULL)
    assert refusal[1] is not None and refusal[1].fact.kind is FactKind.REGISTRATION_REFUSED
    assert await ledger.adapter.decision(no_op.id) == (changes.decisions[2], None)
    assert await ledger.adapter.decision("cmd_none") is None
    assert await ledger.adapter.decision(command="") is None


async def test_quarantined_records_are_listed(ledger: AdapterUnderTest[LedgerAdapter]):
    """A log record is quarantined (set aside) if processing it raised an error."""
    owner = await new_partition_owner(ledger.adapter)
    changes = await owner.prepare(b"garbage", b"poison")
    changes.decisions[1].outcome = Outcome.QUARANTINED
    changes.decisions[1].detail = "it raised"
    await ledger.adapter.commit(changes)
    assert await ledger.adapter.quarantined(0) == {2: "it raised"}
    assert await ledger.adapter.quarantined(1) == {}


async def test_rows_are_sorted_and_come_from_one_snapshot(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    event = await owner.create()
    await owner.decide(*(owner.register(event) for _ in range(4)))
    before = await ledger_rows(ledger.adapter)
    reading = ledger.adapter.rows()
    first = await anext(reading)
    assert first[0] == "partitions"
    assert first[1][:3] == (0, "log-1", 7)
    await owner.decide(*(owner.register(event) for _ in range(4)))
    assert [first, *[row async for row in reading]] == before
    tables = [table for table, _ in before]
    assert list(dict.fromkeys(tables)) == [
        *("partitions", "events", "pools", "registrations", "seats", "decisions", "facts")
    ]
    for table in set(tables):
        keys = [row[:2] for name, row in before if name == table and table != "partitions"]
        assert keys == sorted(keys), table


async def test_read_barrier_succeeds_until_the_ledger_is_closed(ledger: AdapterUnderTest[LedgerAdapter]):
    await ledger.adapter.sync_reads()
    await ledger.adapter.close()
    with pytest.raises(Unavailable):
        await ledger.adapter.sync_reads()
    with pytest.raises(Unavailable):
        await ledger.adapter.event("evt_none")


async def test_earlier_finds_the_first_active_registration_of_the_same_contact(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    event, other = await owner.create(event_spec(20)), await owner.create(event_spec(20, slug="other"))
    elsewhere = await owner.create_registration(other, "anna")
    first, second, third = [await owner.create_registration(event, "anna") for _ in range(3)]
    alone = await owner.create_registration(event, "berta")
    registrations = [elsewhere, first, second, third, alone]
    assert await ledger.adapter.earlier(registrations) == {second.id: first.id, third.id: first.id}
    await owner.decide(owner.envelope(Cancel(first.id), event))
    assert await ledger.adapter.earlier(registrations) == {third.id: second.id}
    assert await ledger.adapter.earlier([]) == {}


async def test_log_ranges_cover_the_commands_of_events_and_all_undecided(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    block = limits.READ_BATCH_MAX
    ranges = ledger.adapter.log_ranges
    assert await ranges(1, ["evt_none"], 2, 5) == [range(2, 5)]
    await (await new_partition_owner(ledger.adapter)).decide(b"of another partition")
    owner = await new_partition_owner(ledger.adapter, partition=1)
    event, other = await owner.create(event_spec(1)), await owner.create(event_spec(slug="other"))
    accepted = owner.register(event)
    await owner.decide(accepted, *[b"garbage"] * (block - 5))
    refused, check_in = owner.register(event), owner.envelope(CheckIn(1, 1, "scan"), event)
    await owner.decide(refused, accepted, check_in)
    decided = block + 4
    assert await ranges(1, [event], 0, decided) == [range(1, 6), range(block + 1, block + 3)]
    assert await ranges(1, [event], 3, block + 2) == [range(5, 6), range(block + 1, block + 2)]
    assert await ranges(1, [other], 0, decided + 2) == [range(3, 5), range(decided, decided + 2)]
    assert await ranges(1, [other, ""], 0, decided) == [range(block), range(block, block + 1)]
    assert await ranges(1, [event], decided + 1, decided + 2) == [range(decided + 1, decided + 2)]


async def test_hash_keys_are_paged_and_omit_deleted_events(ledger: AdapterUnderTest[LedgerAdapter]):
    owner = await new_partition_owner(ledger.adapter)
    created = await owner.decide(
        *(owner.envelope(CreateEvent(event_spec(slug=f"party-{n}"), f"key_{n}")) for n in range(3))
    )
    first, deleted, last = sorted((row.event.id, row.event.hash_key) for row in created.events)
    await owner.decide(owner.envelope(DeleteEvent(), deleted[0]))
    assert await ledger.adapter.hash_keys(EventQuery(ORGANIZER, order=EventOrder.ID), "", 1) == [first]
    assert await ledger.adapter.hash_keys(EventQuery(ORGANIZER, order=EventOrder.ID), first[0], 5) == [last]
    assert await ledger.adapter.hash_keys(EventQuery("other"), "", 5) == []


async def test_mentions_are_contacts_guests_and_orders_without_hashes(
    ledger: AdapterUnderTest[LedgerAdapter],
):
    owner = await new_partition_owner(ledger.adapter)
    event, other = await owner.create(event_spec(9)), await owner.create(event_spec(slug="other"))
    early = await owner.prepare(owner.register(event, "old"))
    early.decisions[0].rules_version = ALL_ADDRESSES_HASHED_SINCE - 1
    await ledger.adapter.commit(early)
    (old,) = early.registrations
    own, edited, _ = [await owner.create_registration(event, name) for name in ("anna", "ben", "cy")]
    await owner.create_registration(other, "anna")
    (hosting,) = (await owner.decide(with_guest(owner, event, "dora", "anna"))).registrations
    await owner.decide(owner.envelope(ChangeAnswers(edited.id, "ben", dummy_payload("edit"), 1), event))
    assert await ledger.adapter.mentions([(event, "anna")]) == {
        *(Mention(event, subject, is_certain=True) for subject in (own.id, hosting.id)),
        *(Mention(event, subject, is_certain=False) for subject in (old.id, edited.id)),
    }
    assert await ledger.adapter.mentions([]) == set()
