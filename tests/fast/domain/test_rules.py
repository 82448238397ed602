"""Example tests of the core registration rules: cases that the randomized tests found or cannot reach.

A `strict` waitlist makes newcomers queue behind a party that does not fit. A `skip` waitlist lets them take
seats that no waiting party can use.

Commands go to an in-memory `Partition`, which returns a decision and its facts. One decision promotes at most
64 orders from the waitlist, and sets `needs_continuation` if others are due. A created and opened event has
version 2, hence `if_version=2`. A holder version counts a ticket's owners, and invalidates the links of
earlier ones.
"""

from __future__ import annotations

import pytest

from tests.support.domain.partition import (
    Partition,
    dummy_payload,
    event_spec,
    fact_kinds,
    make_ticket_type,
    with_capacity,
)
from tests.support.domain.random_commands import UNTIL_EVENT_END_S
from veltrix.domain import commands, limits
from veltrix.domain.commands import Actor, Envelope
from veltrix.domain.decider import Judgement, judge, refuse_record
from veltrix.domain.events.event import (
    AccessCode,
    EventStatus,
    Holds,
    PoolSpec,
    Text,
    Waitlist,
    WaitlistMode,
)
from veltrix.domain.facts import FactKind
from veltrix.domain.notices import addressees
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.values import replace


@pytest.fixture
def partition() -> Partition:
    return Partition()


@pytest.mark.parametrize(
    "body",
    [
        commands.OpenEvent(),
        commands.Cancel("reg_1"),
        commands.Register("person", dummy_payload("cmd_1"), ("std",), form_version=1),
        commands.CheckIn(ticket_number=1, holder=1, scan_id="scan"),
        commands.ContinuePromotions(),
    ],
    ids=lambda body: type(body).__name__,
)
def test_a_command_that_names_no_event_is_refused(partition: Partition, body: commands.Command):
    """A missing event must cause an ordinary refusal, not an error that quarantines the log record."""
    assert partition.submit(body, "").decision.refusal is Refusal.UNKNOWN_EVENT


def test_other_organizers_command_is_refused_and_triggers_no_due_promotions(partition: Partition):
    event = partition.create(event_spec(capacity=1, waitlist=Waitlist(size=200)))
    for _ in range(100):
        partition.register(event)
    partition.submit(
        commands.ChangeEvent(with_capacity(partition.event(event).spec, main=100), if_version=2), event
    )
    judgement = partition.submit(commands.CloseEvent(), event, organizer="org_2")
    assert judgement.decision.refusal is Refusal.UNKNOWN_EVENT
    assert judgement.facts == []
    assert not judgement.needs_continuation


def test_limits_apply_to_an_event_created_in_the_same_batch(partition: Partition):
    """An uncommitted event cannot be loaded from the ledger, so its in-memory state must be complete."""
    event = partition.create(event_spec(one_per_email=True))
    ticket = partition.registration(partition.registered(event, person="ann")).items[0]
    assert partition.register(event, person="ann").decision.refusal is Refusal.ALREADY_REGISTERED
    assert (
        partition.submit(commands.CheckIn(ticket.number, holder=1, scan_id="scan"), event).decision.refusal
        is None
    )


def test_deciding_for_a_person_who_was_not_loaded_raises(partition: Partition):
    """Treating that person as a newcomer would bypass the per-person limits."""
    event = partition.create(event_spec(one_per_email=True))
    # Pretend that the event's state was only partly loaded from the database.
    partition.state_of(event).is_fully_loaded = False
    with pytest.raises(AssertionError, match="loaded before"):
        partition.register(event, person="ann")


def test_registrant_needs_a_holder_version_but_organizer_does_not(partition: Partition):
    event = partition.create(event_spec())
    registration = partition.registered(event)
    without_holder = partition.submit(commands.Cancel(registration), event, actor=Actor.REGISTRANT)
    assert without_holder.decision.refusal is Refusal.LINK_REPLACED
    assert partition.submit(commands.Cancel(registration), event).decision.refusal is None


def test_removing_the_waitlist_does_not_let_newcomers_overtake(partition: Partition):
    event = partition.create(event_spec(capacity=1, waitlist=Waitlist(size=300)))
    for _ in range(200):
        partition.register(event)
    spec = replace(with_capacity(partition.event(event).spec, main=500), waitlist=None)
    assert partition.submit(commands.ChangeEvent(spec, if_version=2), event).needs_continuation
    assert partition.register(event).decision.refusal is Refusal.FULL
    while partition.submit(commands.ContinuePromotions(), event, actor=Actor.SYSTEM).needs_continuation:
        pass
    assert partition.register(event).decision.refusal is None


def test_promotions_beyond_the_per_decision_limit_follow_with_the_next_command(
    partition: Partition, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(limits, "PROMOTIONS_PER_DECISION", 1)
    event = partition.create(event_spec(capacity=1, waitlist=Waitlist(size=9)))
    first = partition.registered(event)
    for _ in range(4):
        partition.register(event)
    assert partition.submit(
        commands.ChangeEvent(with_capacity(partition.event(event).spec, main=3), if_version=2), event
    ).needs_continuation
    cancelled = partition.submit(commands.Cancel(first), event)
    assert cancelled.needs_continuation
    assert fact_kinds(cancelled) == [FactKind.REGISTRATION_PROMOTED, FactKind.REGISTRATION_CANCELLED]
    assert fact_kinds(partition.register(event)) == [
        FactKind.REGISTRATION_PROMOTED,
        FactKind.REGISTRATION_WAITLISTED,
    ]


def test_a_draft_cannot_end(partition: Partition):
    event = partition.create(event_spec(), opened=False)
    partition.advance_time(UNTIL_EVENT_END_S)
    assert partition.submit(commands.EndEvent(), event).decision.refusal is Refusal.NOT_OPEN
    partition.submit(commands.OpenEvent(), event)
    assert fact_kinds(partition.submit(commands.EndEvent(), event)) == [FactKind.EVENT_ENDED]
    assert fact_kinds(partition.submit(commands.EndEvent(), event)) == []


def test_an_event_ends_at_its_end_and_not_a_millisecond_before(partition: Partition):
    event = partition.create(event_spec())
    partition.now_ms = partition.event(event).spec.ends_ms() - 1
    assert partition.submit(commands.EndEvent(), event).decision.refusal is Refusal.NOT_ENDED_YET
    partition.now_ms += 1
    assert partition.submit(commands.EndEvent(), event).decision.refusal is None
    assert partition.event(event).status is EventStatus.ENDED


def test_cancelled_checked_in_ticket_does_not_block_a_transfer(partition: Partition):
    event = partition.create(event_spec())
    registration = partition.registered(event, "std", "std")
    ticket = partition.registration(registration).items[0].number
    partition.submit(commands.CheckIn(ticket, holder=1, scan_id="scan"), event)
    partition.submit(commands.Cancel(registration, ticket), event)
    transferred = partition.submit(commands.Transfer(registration, "bob", dummy_payload("cmd_1")), event)
    assert fact_kinds(transferred) == [FactKind.REGISTRATION_TRANSFERRED]


@pytest.mark.parametrize("whole", [True, False])
def test_transfer_fact_includes_the_previous_registration(partition: Partition, whole: bool):
    """The previous state is needed to notify both holders."""
    event = partition.create(event_spec())
    registration = partition.registered(event, person="ann")
    before = partition.registration(registration)
    ticket_number = None if whole else before.items[0].number
    fact, *received = partition.submit(
        commands.Transfer(registration, "bob", dummy_payload("cmd_1"), ticket_number), event
    ).facts
    assert (fact.person, fact.previous, fact.ticket_number) == ("bob", before, ticket_number)
    after = partition.registration(registration)
    assert (after.person, after.holder) == (("bob", 2) if whole else ("ann", 1))
    # A single transferred ticket becomes a registration of its own.
    assert [other.registration.person for other in received] == ([] if whole else ["bob"])
    assert after.items[0].holder == (2 if whole else 1)


def test_hold_extension_is_capped_at_the_maximum_duration(partition: Partition):
    event = partition.create(event_spec(holds=Holds(ttl_s=60)))
    registration = partition.registered(event)
    partition.submit(commands.ExtendHold(registration, 10**15), event)
    deadline_ms = partition.registration(registration).hold_deadline_ms
    assert deadline_ms == partition.now_ms + limits.HOLD_TTL_MAX_S * 1000


def test_extension_never_shortens_a_hold_and_voids_the_earlier_expiry(partition: Partition):
    event = partition.create(event_spec(holds=Holds(ttl_s=60)))
    registration = partition.registered(event)
    deadline_ms = partition.registration(registration).hold_deadline_ms
    partition.submit(commands.ExtendHold(registration, ttl_s=10), event)
    assert partition.registration(registration).hold_deadline_ms == deadline_ms
    partition.advance_time(60)
    assert (
        fact_kinds(
            partition.submit(commands.ExpireHold(registration, hold_number=1), event, actor=Actor.SYSTEM)
        )
        == []
    )
    assert partition.registration(registration).status is RegistrationStatus.HELD


def test_hold_can_expire_exactly_from_its_deadline(partition: Partition):
    event = partition.create(event_spec(holds=Holds(ttl_s=60)))
    registration = partition.registered(event)
    partition.now_ms += 59_999
    early = partition.submit(commands.ExpireHold(registration, hold_number=1), event, actor=Actor.SYSTEM)
    assert early.decision.refusal is Refusal.HOLD_NOT_DUE
    partition.now_ms += 1
    due = partition.submit(commands.ExpireHold(registration, hold_number=1), event, actor=Actor.SYSTEM)
    assert fact_kinds(due) == [FactKind.REGISTRATION_EXPIRED]


def test_cancelling_frees_the_use_of_an_access_code(partition: Partition):
    event = partition.create(event_spec(access_codes=(AccessCode("code", uses=1),)))
    first = partition.registered(event, access_code="code")
    assert partition.register(event, access_code="code").decision.refusal is Refusal.ACCESS_CODE_USED_UP
    partition.submit(commands.Cancel(first), event)
    assert partition.register(event, access_code="code").decision.refusal is None


def test_party_larger_than_the_capacity_is_refused_instead_of_waitlisted(partition: Partition):
    event = partition.create(event_spec(capacity=1, waitlist=Waitlist(size=5)))
    assert partition.register(event, "std", "std").decision.refusal is Refusal.FULL


def test_party_takes_no_seats_if_any_of_its_pools_is_short(partition: Partition):
    pools = (PoolSpec("main", capacity=5), PoolSpec("kitchen", capacity=1))
    spec = event_spec(
        pools=pools, ticket_types=(make_ticket_type("std"), make_ticket_type("veg", "main", "kitchen"))
    )
    event = partition.create(spec)
    assert partition.register(event, "std", "veg", "veg").decision.refusal is Refusal.FULL
    assert [pool.taken for pool in partition.state_of(event).pools.values()] == [0, 0]
    partition.registered(event, "std", "veg")
    assert [pool.taken for pool in partition.state_of(event).pools.values()] == [2, 1]


def test_newcomer_overtakes_a_party_that_does_not_fit_only_in_skip_mode(partition: Partition):
    for mode, refusal in ((WaitlistMode.SKIP, None), (WaitlistMode.STRICT, Refusal.WAITLIST_FULL)):
        event = partition.create(event_spec(capacity=3, slug=mode, waitlist=Waitlist(size=1, mode=mode)))
        partition.registered(event, "std", "std")
        partition.registered(event, "std", "std")
        assert partition.statuses(event) == ["confirmed", "waitlisted"]
        assert partition.register(event).decision.refusal is refusal


def strict_event_with_an_idle_seat(partition: Partition) -> str:
    """Create an event with one free seat, and a waitlist of a party of two followed by one person."""
    event = partition.create(event_spec(capacity=3, waitlist=Waitlist(size=5)))
    partition.registered(event, "std", "std", person="ann")
    partition.registered(event, "std", "std", person="bob")
    assert fact_kinds(partition.register(event, person="cyd")) == [FactKind.REGISTRATION_WAITLISTED]
    return event


def test_strict_waitlist_leaves_a_free_seat_idle(partition: Partition):
    event = strict_event_with_an_idle_seat(partition)
    assert fact_kinds(partition.register(event, person="dan")) == [FactKind.REGISTRATION_WAITLISTED]
    assert fact_kinds(partition.submit(commands.ErasePerson("eva"), event)) == [FactKind.PERSON_ERASED]
    assert partition.statuses(event) == ["confirmed", "waitlisted", "waitlisted", "waitlisted"]


def test_strict_waitlist_offers_freed_seats_in_order(partition: Partition):
    event = strict_event_with_an_idle_seat(partition)
    [ann, bob, cyd] = partition.state_of(event).registrations
    ticket_number = partition.registration(ann).items[0].number
    freed = partition.submit(commands.Cancel(ann, ticket_number), event)
    assert [(fact.kind, fact.registration and fact.registration.id) for fact in freed.facts[1:]] == [
        (FactKind.REGISTRATION_PROMOTED, bob)
    ]
    [last] = partition.submit(commands.Cancel(ann), event).facts[1:]
    assert last.registration is not None
    assert (last.registration.id, last.skipped) == (cyd, ())


def test_strict_waitlist_advances_when_the_blocking_party_leaves(partition: Partition):
    event = strict_event_with_an_idle_seat(partition)
    [_, bob, cyd] = partition.state_of(event).registrations
    left = partition.submit(commands.Cancel(bob), event)
    assert fact_kinds(left) == [FactKind.REGISTRATION_CANCELLED, FactKind.REGISTRATION_PROMOTED]
    assert partition.registration(cyd).status is RegistrationStatus.CONFIRMED


def test_strict_waitlist_does_not_block_other_pools(partition: Partition):
    pools = (PoolSpec("main", capacity=1), PoolSpec("side", capacity=5))
    spec = event_spec(
        pools=pools, ticket_types=(make_ticket_type("std"), make_ticket_type("on_side", "side"))
    )
    event = partition.create(replace(spec, waitlist=Waitlist(size=5)))
    partition.registered(event, "std")
    assert fact_kinds(partition.register(event, "std")) == [FactKind.REGISTRATION_WAITLISTED]
    assert fact_kinds(partition.register(event, "on_side")) == [FactKind.REGISTRATION_CONFIRMED]


def test_ticket_keeps_its_price_until_its_type_changes(partition: Partition):
    ticket_types = (make_ticket_type("std", price_minor=100), make_ticket_type("vip", price_minor=900))
    event = partition.create(event_spec(ticket_types=ticket_types))
    registration = partition.registered(event)
    raised = (replace(ticket_types[0], price_minor=500), replace(ticket_types[1], price_minor=1_000))
    partition.submit(
        commands.ChangeEvent(replace(partition.event(event).spec, ticket_types=raised), if_version=2), event
    )
    [ticket] = partition.registration(registration).items
    assert ticket.price_minor == 100
    partition.submit(commands.Move(registration, ticket.number, "vip"), event)
    assert partition.registration(registration).items[0].price_minor == 1_000


def test_lowering_capacity_keeps_existing_registrations(partition: Partition):
    """The pool's ceiling (the most seats that may be taken) falls until it reaches the new capacity."""
    event = partition.create(event_spec(capacity=3))
    holders = [partition.registered(event) for _ in range(3)]
    partition.submit(
        commands.ChangeEvent(with_capacity(partition.event(event).spec, main=1), if_version=2), event
    )
    pool = partition.state_of(event).pools["main"]
    pool_states = []
    for holder in holders:
        pool_states.append((pool.taken, pool.ceiling, pool.free))
        partition.submit(commands.Cancel(holder), event)
    assert [*pool_states, (pool.taken, pool.ceiling, pool.free)] == [
        (3, 3, 0),
        (2, 2, 0),
        (1, 1, 0),
        (0, 1, 1),
    ]


def test_adopting_rules_records_a_fact_and_the_version(partition: Partition):
    version = partition.state.rules_version
    judgement = partition.submit(commands.AdoptRules(version))
    assert fact_kinds(judgement) == [FactKind.RULES_ADOPTED]
    assert judgement.decision.rules_version == partition.state.rules_version == version


def test_quarantined_decision_records_its_encryption_key(partition: Partition):
    """Erasing the person must be able to find and destroy the key."""
    envelope = partition.envelope(
        commands.Register("ann", dummy_payload("cmd_" + "1" * 32), ("std",), form_version=1), "evt_1"
    )
    first = refuse_record(partition.state, 0, Refusal.QUARANTINED, "raised", envelope).decision
    again = refuse_record(partition.state, 1, Refusal.QUARANTINED, "raised", envelope).decision
    for decision in (first, again):
        assert decision.outcome is Outcome.QUARANTINED
        assert (decision.key_id, decision.person, decision.event) == ("key_" + "1" * 32, "ann", "evt_1")
    assert (first.command, again.command) == (envelope.id, "")


def test_refusal_detail_is_truncated(partition: Partition):
    """A hostile log record must not be able to fill the ledger through its error message."""
    decision = refuse_record(partition.state, 0, Refusal.MALFORMED, "x" * 100_000).decision
    assert len(decision.detail) <= limits.DETAIL_MAX_CHARS


def test_repeated_command_is_a_duplicate_or_a_reused_key_depending_on_its_body(partition: Partition):
    event = partition.create(event_spec())
    first = partition.register(event, key="mine").decision
    envelope, _ = partition.log[-1]
    again = partition.judge(envelope).decision
    other = partition.judge(replace(envelope, fingerprint="other")).decision
    assert (again.outcome, again.original, again.subject) == (Outcome.DUPLICATE, first.offset, first.subject)
    assert (other.outcome, other.original) == (Outcome.KEY_REUSED, first.offset)
    assert again.facts == other.facts == 0
    assert again.key_id is None, "a duplicate must not report the original's encryption key as unused"


def test_slug_is_unique_per_organizer(partition: Partition):
    partition.create(event_spec())
    assert (
        partition.submit(commands.CreateEvent(event_spec(), "key_hash")).decision.refusal
        is Refusal.SLUG_TAKEN
    )
    partition.create(event_spec(), organizer="org_2")


def test_cancelling_an_event_emits_one_fact_and_blocks_further_changes(partition: Partition):
    event = partition.create(event_spec())
    registrations = [partition.registered(event) for _ in range(5)]
    assert fact_kinds(partition.submit(commands.CancelEvent(), event)) == [FactKind.EVENT_CANCELLED]
    assert fact_kinds(partition.submit(commands.CancelEvent(), event)) == []
    assert partition.statuses(event) == ["confirmed"] * 5
    for body in (
        commands.Cancel(registrations[0]),
        commands.OpenEvent(),
        commands.CloseEvent(),
        commands.EndEvent(),
    ):
        assert partition.submit(body, event).decision.refusal is Refusal.EVENT_CANCELLED


def test_change_fact_lists_the_changed_fields_and_a_no_op_emits_nothing(partition: Partition):
    event = partition.create(event_spec())
    spec = replace(partition.event(event).spec, venue=Text("en", {"en": "Hall"}), one_per_email=True)
    [fact] = partition.submit(commands.ChangeEvent(spec, if_version=2), event).facts
    assert fact.reason == "venue,one_per_email"
    assert partition.submit(commands.ChangeEvent(spec, if_version=3), event).facts == []
    assert partition.event(event).version == 3


def test_ids_come_from_the_command_and_log_time(partition: Partition):
    """The same command at the same log time makes the same ids on every replay."""
    event_ids = []
    for _ in range(2):
        replay = Partition()
        envelope: Envelope = replay.envelope(commands.CreateEvent(event_spec(), "key_hash"))
        judgement = judge(replay.state, envelope, replay.state.next_offset, replay.now_ms)
        event_ids.append(judgement.decision.event)
    assert event_ids[0] == event_ids[1]
    assert event_ids[0].startswith(f"evt_{partition.now_ms:012x}0000")


def test_attendee_can_be_removed_from_a_cancelled_registration(partition: Partition):
    """The remaining data is re-encrypted. That needs the current version, and notifies nobody."""
    event = partition.create(event_spec())
    registration = partition.registered(event, "std", "std")
    partition.submit(commands.Cancel(registration), event)
    partition.submit(commands.CancelEvent(), event)
    stored = partition.registration(registration)
    remaining_data = dummy_payload("cmd_" + "1" * 32)

    def remove_attendee(version: int) -> Judgement:
        envelope = partition.envelope(
            commands.RemoveAttendee(stored.id, stored.person, remaining_data), event, actor=Actor.SYSTEM
        )
        return partition.judge(replace(envelope, version=version))

    assert remove_attendee(stored.version - 1).decision.refusal is Refusal.VERSION_CONFLICT
    judgement = remove_attendee(stored.version)
    assert (judgement.decision.person, judgement.decision.key_id) == (stored.person, remaining_data.key_id)
    assert fact_kinds(judgement) == [FactKind.REGISTRATION_CHANGED]
    assert addressees(judgement.facts[0]) == []
    assert partition.registration(registration).payload == remaining_data


def test_key_in_use_is_attributed_to_a_guest_only_if_all_its_data_is_theirs(partition: Partition):
    """`AttributeKey` marks an encryption key as a guest's, so that erasing the guest destroys it.

    A key that still protects other people's data must be refused, and the refusal must not name the key.
    """
    event = partition.create(event_spec())
    registration = partition.registration(partition.registered(event))
    key_id = registration.payload.key_id

    def attribute_key(whole: bool = False) -> tuple[Refusal | None, str | None, str | None]:
        body = commands.AttributeKey("guest", key_id, registration.id, whole)
        decision = partition.submit(body, event, actor=Actor.SYSTEM).decision
        return decision.refusal, decision.person, decision.key_id

    assert attribute_key() == (Refusal.VERSION_CONFLICT, "guest", None)
    assert attribute_key(whole=True) == (None, "guest", key_id)
    envelope = partition.envelope(
        commands.RemoveAttendee(registration.id, registration.person, dummy_payload("cmd_" + "1" * 32)), event
    )
    envelope.version = registration.version
    partition.judge(replace(envelope, actor=Actor.SYSTEM))
    assert attribute_key() == (None, "guest", key_id)
