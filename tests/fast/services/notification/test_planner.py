"""Tests for the planner, which turns each fact into exactly one notice (queued mail) per recipient.

The planner receives published facts as hints from an unreliable feed, and fills gaps from the ledger, the
database of facts. Its position is the number of the last planned fact. A fan-out notifies everybody
registered for an event. The harness runs real commands; "std" and "stu" are ticket types.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from copy import deepcopy

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.clock import within
from tests.support.notification.harness import (
    HOLDS,
    TERM,
    NotificationHarness,
    address_of,
    attendees,
    event_spec,
    person_of,
)
from tests.support.platform import running_platform
from veltrix.adapters.memory import MemoryLedger, MemoryNotices
from veltrix.adapters.sqlite import SqliteNotices
from veltrix.domain.commands import (
    Actor,
    AttributeKey,
    Cancel,
    CancelEvent,
    ChangeAnswers,
    ChangeEvent,
    CheckIn,
    ConfirmHold,
    ErasePerson,
    ExpireHold,
    ExtendHold,
    Guest,
    Move,
    RecordPayment,
    Register,
    ReleaseHold,
    RemoveAttendee,
)
from veltrix.domain.events.event import PaymentTerms, PoolSpec
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.domain.identifiers import received_id
from veltrix.domain.notices import addressees
from veltrix.formats.encoding.encryption import Person
from veltrix.ports.errors import Unavailable
from veltrix.ports.notification.notices import NoticeStatus

ADA, BOB, EVE = (person_of(name) for name in ("Ada", "Bob", "Eve"))


@pytest.fixture(params=["memory", "sqlite"])
async def harness(request, tmp_path):
    """Yield a test environment for each notice store implementation."""
    store = (
        MemoryNotices() if request.param == "memory" else await SqliteNotices.open(tmp_path / "notices.db")
    )
    yield await NotificationHarness(notices=store).begin()
    await store.close()


async def test_each_registration_change_except_check_in_gets_one_notice(harness):
    event = await harness.event()
    ada = await harness.register(event, "Ada", "std", "std")
    await harness.submit(Move(ada.id, ticket_number=1, ticket_type="stu"), event)
    payload = await harness.encrypt_person(event, Person("A", "ada@example.org"))
    await harness.submit(ChangeAnswers(ada.id, ADA, payload, form_version=1), event)
    await harness.submit(Cancel(ada.id, ticket_number=2), event)
    await harness.submit(CheckIn(ticket_number=1, holder=1, scan_id="scan-1"), event)
    await harness.submit(CheckIn(ticket_number=1, holder=1, scan_id="scan-2", undo=True), event)
    await harness.transfer(ada, "Bob")
    await harness.submit(Cancel(ada.id), event)
    await harness.publish()
    await harness.new_process().plan()
    assert await harness.kinds_and_recipients(ada) == [
        ("confirmed", ADA),
        ("moved", ADA),
        ("changed", ADA),
        ("seat_cancelled", ADA),
        ("received", BOB),
        ("handed_over", ADA),
        ("cancelled", BOB),
    ]


async def test_hold_and_waitlist_changes_get_notices(harness):
    event = await harness.event(event_spec(pools=(PoolSpec("main", capacity=1),), holds=HOLDS))
    ada = await harness.register(event, "Ada")
    bob = await harness.register(event, "Bob")
    eve = await harness.register(event, "Eve")
    await harness.submit(ExtendHold(ada.id, ttl_s=1800), event)
    await harness.submit(ReleaseHold(ada.id), event)
    harness.clock.ms += 900_000
    await harness.submit(ExpireHold(bob.id, hold_number=1), event)
    await harness.submit(ConfirmHold(eve.id), event)
    await harness.publish()
    await harness.new_process().plan()
    assert await harness.kinds_and_recipients(ada) == [
        ("held", ADA),
        ("hold_extended", ADA),
        ("released", ADA),
    ]
    assert await harness.kinds_and_recipients(bob) == [
        ("waitlisted", BOB),
        ("promoted_held", BOB),
        ("expired", BOB),
    ]
    assert await harness.kinds_and_recipients(eve) == [
        ("waitlisted", EVE),
        ("promoted_held", EVE),
        ("confirmed", EVE),
    ]


@pytest.fixture
async def old_transfer(harness):
    """Yield a platform, Ada's held order, and Bob's hash. Rules 3 left Bob's ticket 2 in Ada's order."""
    async with running_platform(snapshot="orders/ticket-transferred-within-order") as platform:
        await platform.wait_for_rules_adoption()
        harness.ledger, harness.vault = platform.ledger, platform.vault
        facts = [numbered.fact for numbered in await platform.ledger.facts(0, after_seq=0, limit=100)]
        [bob] = [fact.person for fact in facts if fact.kind is FactKind.REGISTRATION_TRANSFERRED]
        yield platform, await platform.ledger.registration(platform.recorded["order"]), bob


async def plan_after(harness, platform, path, **body):
    """Send the organizer's request, and plan its notices in a new process."""
    (await platform.organizer.post(path, json=body)).raise_for_status()
    await platform.stop_processing()  # marks all facts as published
    await harness.new_process().plan()
    await platform.start_processing()


async def test_later_facts_reach_the_holder_of_a_transferred_ticket(harness, old_transfer):
    platform, order, bob = old_transfer
    ada = order.person
    await plan_after(harness, platform, f"/v1/registrations/{order.id}/confirm")
    await plan_after(harness, platform, f"/v1/registrations/{order.id}/cancel", seat=2)
    assert await harness.kinds_and_recipients(order) == [
        ("held", ada),
        ("ticket", bob),
        ("seat_handed_over", ada),
        ("confirmed", ada),
        ("ticket", bob),
        ("seat_cancelled", ada),
        ("ticket_withdrawn", bob),
    ]


async def test_second_transfer_notifies_the_intermediate_holder(harness, old_transfer):
    platform, order, bob = old_transfer
    eve = {"name": "Eve", "email": "eve@example.org"}
    await plan_after(harness, platform, f"/v1/registrations/{order.id}/transfer", contact=eve, seat=2)
    received = await platform.ledger.registration(received_id(order.id, 2))
    assert (await harness.kinds_and_recipients(order))[3:] == [
        ("seat_handed_over", order.person),
        ("ticket_withdrawn", bob),
    ]
    assert [recipient for _, recipient in await harness.kinds_and_recipients(received)] == [received.person]


async def test_event_cancellation_reaches_the_holder_of_a_transferred_ticket(harness, old_transfer):
    platform, order, bob = old_transfer
    await plan_after(harness, platform, f"/v1/events/{order.event}/cancel")
    assert (await harness.kinds_and_recipients(order))[-2:] == [
        ("event_cancelled", order.person),
        ("event_cancelled", bob),
    ]


async def test_event_cancellation_notifies_only_active_registrations(harness):
    event = await harness.event(event_spec(pools=(PoolSpec("main", capacity=2),)))
    ada = await harness.register(event, "Ada", "std")
    cancelled = await harness.register(event, "Gone", "std")
    waiting = await harness.register(event, "Eve", "std")
    await harness.submit(Cancel(cancelled.id), event)
    await harness.submit(CancelEvent(), event)
    await harness.publish()
    process = harness.new_process()
    await process.plan()
    assert (await harness.kinds_and_recipients(ada))[-1] == ("event_cancelled", ADA)
    assert (await harness.kinds_and_recipients(waiting))[-1] == ("event_cancelled", EVE)
    assert (await harness.kinds_and_recipients(cancelled))[-1][0] == "cancelled"
    assert await harness.notices.jobs(limit=10) == []


async def test_time_change_notifies_existing_registrations_but_a_limit_change_does_not(harness):
    event = await harness.event()
    ada = await harness.register(event, "Ada")
    await harness.submit(ChangeEvent(event_spec(tickets_per_registration=3), if_version=2), event)
    harness.clock.ms += 1
    await harness.submit(
        ChangeEvent(event_spec(tickets_per_registration=3, starts_local="2027-10-01T09:00"), if_version=3),
        event,
    )
    harness.clock.ms += 1
    bob = await harness.register(event, "Bob")
    await harness.publish()
    await harness.new_process().plan()
    assert await harness.kinds_and_recipients(ada) == [("confirmed", ADA), ("event_changed", ADA)]
    assert await harness.kinds_and_recipients(bob) == [("confirmed", BOB)]


async def test_interrupted_fan_out_resumes_without_duplicates(harness, monkeypatch):
    monkeypatch.setattr("veltrix.services.notification.fanout.FAN_OUT_PAGE", 2)
    event = await harness.event(event_spec(pools=(PoolSpec("main", capacity=50),)))
    registrations = [await harness.register(event, f"P{number}") for number in range(7)]
    await harness.submit(CancelEvent(), event)
    await harness.publish()
    first = harness.new_process()
    first.planner.sweep()
    while await first.planner.step():
        pass
    await first.fan_outs.step()
    [job] = await harness.notices.jobs(limit=10)
    assert job.after_arrival == registrations[1].arrival
    await harness.new_process().plan()
    for registration in registrations:
        assert [kind for kind, _ in await harness.kinds_and_recipients(registration)] == [
            "confirmed",
            "event_cancelled",
        ]


async def test_erasure_suppresses_pending_notices_but_not_later_registrations(harness):
    """The erasure also deletes Ada's first mail from the mailbox."""
    event = await harness.event()
    process = harness.new_process()
    ada = await harness.register(event, "Ada")
    bob = await harness.register(event, "Bob")
    await harness.publish()
    await process.run()
    assert len(harness.mails()) == 2
    await harness.submit(Move(ada.id, ticket_number=1, ticket_type="stu"), event)
    await harness.submit(ErasePerson(ADA), event)
    second_registration = await harness.register(event, "Ada")
    await harness.publish()
    await process.run()
    assert await harness.notices_of(ada) == [
        ("confirmed", ADA, NoticeStatus.ACCEPTED),
        ("moved", ADA, NoticeStatus.SUPPRESSED),
    ]
    assert await harness.notices_of(bob) == [("confirmed", BOB, NoticeStatus.ACCEPTED)]
    assert await harness.notices_of(second_registration) == [("confirmed", ADA, NoticeStatus.ACCEPTED)]
    assert sorted(mail.recipient for mail in harness.mails()) == ["ada@example.org", "bob@example.org"]


async def test_erasing_a_guest_deletes_sent_mails_and_omits_them_from_pending_ones(harness):
    """Erasing Gina re-encrypts the order without her name, assigns the old key to her, and destroys that
    key.
    """
    event = await harness.event()
    ada = await harness.register(event, "Ada", "std", "std", attendees=attendees(None, "Gina"))
    await harness.publish()
    process = harness.new_process()
    await process.run()
    [confirmed] = harness.mails()
    assert b"Gina" in confirmed.content
    await harness.submit(Move(ada.id, ticket_number=1, ticket_type="stu"), event)
    await harness.publish()
    await process.plan()
    remaining_payload = await harness.encrypt_person(event, Person("Ada", address_of("Ada")))
    await harness.submit(RemoveAttendee(ada.id, ada.person, remaining_payload), event, actor=Actor.SYSTEM)
    await harness.submit(
        AttributeKey(person_of("Gina"), ada.payload.key_id, ada.id), event, actor=Actor.SYSTEM
    )
    await harness.submit(ErasePerson(person_of("Gina")), event)
    await harness.vault.destroy([ada.payload.key_id])
    await harness.publish()
    await process.plan()
    assert harness.mails() == []
    await process.dispatch()
    [moved] = harness.mails()
    assert moved.recipient == address_of("Ada")
    assert b"Gina" not in moved.content
    assert [kind for kind, _ in await harness.kinds_and_recipients(ada)] == ["confirmed", "moved"]


@pytest.mark.parametrize("is_transferred", [False, True])
async def test_a_guests_pending_mail_outlives_the_deletion_of_answers(harness, is_transferred):
    """Deleting answers replaces everybody's encryption keys.

    The mail must not go to a later ticket holder.
    """
    event = await harness.event()
    old_payloads, new_payloads = [
        {
            name: await harness.encrypt_person(event, Person(name, address_of(name)))
            for name in ("Ada", "Gina")
        }
        for _ in range(2)
    ]
    guests = None, Guest(person_of("Gina"), old_payloads["Gina"])
    facts = await harness.submit(
        Register(ADA, old_payloads["Ada"], ("std", "std"), form_version=1, guests=guests), event
    )
    ada = facts[0].fact.registration
    process = harness.new_process()
    await harness.publish()
    await process.plan()
    await harness.submit(RemoveAttendee(ada.id, ADA, new_payloads["Ada"]), event, actor=Actor.SYSTEM)
    await harness.submit(
        RemoveAttendee(ada.id, person_of("Gina"), new_payloads["Gina"], ticket_number=2),
        event,
        actor=Actor.SYSTEM,
    )
    if is_transferred:
        await harness.transfer(ada, "Bob", ticket_number=2)
    await harness.vault.destroy([payload.key_id for payload in old_payloads.values()])
    await process.dispatch()
    mails = {mail.recipient: mail.content for mail in harness.mails()}
    assert address_of("Bob") not in mails
    assert b"Ada" in mails[address_of("Gina")]
    assert b"Gina" in mails[address_of("Ada")]


class FlakyMailbox:
    """A mailbox whose first `forget` call fails."""

    def __init__(self, mailbox) -> None:
        self.mailbox = mailbox
        self.fails_next = True
        self.name = mailbox.name
        self.send = mailbox.send

    async def forget(self, notices: list[str]) -> None:
        if self.fails_next:
            self.fails_next = False
            raise Unavailable("the disk says no")
        await self.mailbox.forget(notices)


async def test_planner_does_not_advance_past_an_erasure_until_mails_are_deleted(harness):
    event = await harness.event()
    await harness.register(event, "Ada")
    await harness.publish()
    await harness.new_process().run()
    [mail] = harness.mails()
    mailbox = harness.mailbox
    harness.mailbox = FlakyMailbox(mailbox)
    facts = await harness.submit(ErasePerson(ADA), event)
    await harness.publish()
    process = harness.new_process()
    with pytest.raises(Unavailable):
        await process.plan()
    assert await harness.notices.position(0) == facts[0].seq - 1
    assert mail.notice in mailbox.sent
    await harness.new_process().plan()
    assert await harness.notices.position(0) == facts[0].seq
    assert mailbox.sent == {}


async def test_unpublished_facts_are_not_planned(harness):
    """Before a fact is published, an erased person's keys may still exist."""
    event = await harness.event()
    ada = await harness.register(event, "Ada")
    process = harness.new_process()
    await process.plan()
    assert await harness.kinds_and_recipients(ada) == []
    await harness.publish()
    await process.plan()
    assert await harness.kinds_and_recipients(ada) == [("confirmed", ADA)]


@pytest.mark.parametrize("missing_commands", range(4))
async def test_notices_do_not_depend_on_how_far_reads_lag_behind_the_feed(harness, missing_commands):
    """Only the ledger knows that Ada bought the ticket whose payment arrives after its transfer."""
    ledger = harness.ledger
    event = await harness.event(event_spec(payment=PaymentTerms(at_door=True)))
    states = [deepcopy(ledger._tables)]
    ada = await harness.register(event, "Ada")
    states.append(deepcopy(ledger._tables))
    await harness.transfer(ada, "Bob", ada.items[0].number)
    states.append(deepcopy(ledger._tables))
    await harness.submit(RecordPayment(ada.id, ADA, ada.items[0].price_minor), event)
    await harness.publish()
    states.append(ledger._tables)

    process = harness.new_process()
    ledger._tables = states[-1 - missing_commands]
    process.planner.receive(harness.hint(harness.facts))
    with suppress(Unavailable):
        await process.plan()
    ledger._tables = states[-1]
    await process.plan()
    assert ("payment_recorded", ADA) in await harness.kinds_and_recipients(ada)


async def test_notices_lost_in_a_failover_are_planned_again():
    harness = await NotificationHarness(notices=MemoryNotices()).begin()
    ada = await harness.register(await harness.event(), "Ada")
    await harness.publish()
    process = harness.new_process()
    await process.plan()
    assert await harness.kinds_and_recipients(ada) == [("confirmed", ADA)]
    vars(harness.notices).update(vars(MemoryNotices()))  # empty the store in place
    assert await harness.kinds_and_recipients(ada) == []
    process.planner.sweep()
    await process.plan()
    assert await harness.kinds_and_recipients(ada) == [("confirmed", ADA)]


class CountingLedger(MemoryLedger):
    """A ledger that counts reads of facts."""

    reads = 0

    async def facts(self, partition: int, after_seq: int, limit: int) -> list[NumberedFact]:
        self.reads += 1
        return await super().facts(partition, after_seq, limit)


async def test_ledger_is_read_only_after_a_gap_in_the_feed():
    ledger = CountingLedger()
    harness = await NotificationHarness(ledger=ledger).begin()
    process = harness.new_process()
    event = await harness.event()
    first = await harness.register(event, "Ada")
    await harness.publish()
    await process.plan()
    reads = ledger.reads
    second = await harness.register(event, "Bob")
    process.planner.receive(harness.hint(harness.facts[-1:]))
    while await process.planner.step():
        pass
    assert ledger.reads == reads
    third, fourth = await harness.register(event, "Eve"), await harness.register(event, "Fay")
    await harness.publish()
    process.planner.receive(harness.hint(harness.facts[-1:]))
    while await process.planner.step():
        pass
    assert ledger.reads > reads
    for registration in (first, second, third, fourth):
        assert [kind for kind, _ in await harness.kinds_and_recipients(registration)] == ["confirmed"]


async def test_running_planner_is_woken_by_the_feed(harness):
    process = harness.new_process()
    running = asyncio.create_task(process.planner.run())
    event = await harness.event()
    ada = await harness.register(event, "Ada")
    wait_for_wakeup = asyncio.Event()
    process.planner.wake_dispatcher = wait_for_wakeup.set
    await asyncio.sleep(0)
    await harness.publish()
    async with within(5):
        await wait_for_wakeup.wait()
    assert await harness.kinds_and_recipients(ada) == [("confirmed", ADA)]
    process.planner.stop()
    async with within(5):
        await running


def random_batches(facts: Sequence[NumberedFact], data: st.DataObject) -> list[Sequence[NumberedFact]]:
    """Return slices of the facts that may have gaps, overlap or be out of order."""
    batches = []
    for _ in range(data.draw(st.integers(0, 8))):
        start = data.draw(st.integers(0, len(facts)))
        batches.append(facts[start : data.draw(st.integers(start, len(facts)))])
    return batches


@given(data=st.data())
def test_each_notice_is_planned_once_despite_an_unreliable_feed_and_restarts(data):
    asyncio.run(deliver_at_random(data))


async def deliver_at_random(data: st.DataObject) -> None:
    """Run random commands, deliver their facts unreliably to two planners, and check the notices."""
    harness = await NotificationHarness().begin()
    event = await harness.event(event_spec(pools=(PoolSpec("main", capacity=2),)))
    planners = [harness.new_process(), harness.new_process()]
    registrations = []
    for number in range(data.draw(st.integers(1, 6))):
        registration = await harness.register(event, f"P{number}", "std", "std")
        registrations.append(registration)
        follow_up = data.draw(st.sampled_from(["nothing", "cancel", "transfer", "seat"]))
        if follow_up == "cancel":
            await harness.submit(Cancel(registration.id), event)
        elif follow_up == "transfer":
            await harness.transfer(registration, f"Q{number}")
        elif follow_up == "seat" and harness.facts[-1].fact.registration is not None:
            await harness.transfer(
                registration, f"Q{number}", harness.facts[-1].fact.registration.items[0].number
            )
        await harness.ledger.relayed(0, TERM, data.draw(st.integers(0, harness.facts[-1].seq)))
        for hint in random_batches(harness.facts, data):
            process = data.draw(st.sampled_from(planners))
            process.planner.receive(harness.hint(hint))
            if data.draw(st.booleans()):
                await run_planner_step(process)
        if data.draw(st.booleans()):
            planners[data.draw(st.integers(0, 1))] = harness.new_process()
    await harness.publish()
    await asyncio.gather(*(run_planner_to_end(process) for process in planners))
    await assert_notices_match_facts(harness)


async def run_planner_step(process) -> None:
    """Run one planner step, ignoring `Fenced` if the other planner was faster."""
    try:
        await process.planner.step()
    except Unavailable:
        raise
    except Exception as error:
        assert type(error).__name__ == "Fenced"


async def run_planner_to_end(process) -> None:
    """Run a planner until it has processed all published facts."""
    process.planner.sweep()
    for _ in range(50):
        await run_planner_step(process)


async def assert_notices_match_facts(harness: NotificationHarness) -> None:
    expected = set()
    holders: dict[str, str] = {}
    for numbered in harness.facts:
        for addressee in addressees(numbered.fact):
            if addressee.recipient is not None:
                holders[addressee.key_id] = addressee.recipient
            expected.add((numbered.seq, addressee.recipient or holders[addressee.key_id]))
    recorded = []
    for registration in {fact.fact.registration.id for fact in harness.facts if fact.fact.registration}:
        for notice, *_ in await harness.notices.of_registration(registration):
            recorded.append((notice.seq, notice.recipient))
    assert sorted(recorded) == sorted(expected)
    assert await harness.notices.position(0) == harness.facts[-1].seq
