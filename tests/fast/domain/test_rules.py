"""Single rules: cases that the random tests found, or cannot find."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.support.domain.asking import ENDS_S
from tests.support.domain.partition import (
    Partition,
    category,
    event_spec,
    kinds,
    sealed,
    under_rules,
    with_capacity,
)
from tests.support.rules_versions import TICKETING
from veltrix.domain import commands as ask
from veltrix.domain import limits
from veltrix.domain.commands import Actor, Envelope
from veltrix.domain.decider import Judgement, RulesUnknown, judge, refuse_record
from veltrix.domain.event import (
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
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.registration import RegistrationStatus
from veltrix.domain.rules.legacy import limits as legacy_limits


@pytest.fixture(params=[1, limits.NEWEST_RULES], ids="rules-{}".format)
def partition(request: pytest.FixtureRequest) -> Partition:
    """An empty partition, under the first rules and under the current ones."""
    return under_rules(request.param)


@pytest.mark.parametrize(
    "body",
    [
        ask.OpenEvent(),
        ask.Cancel("reg_1"),
        ask.Register("person", sealed("cmd_1"), ("std",), 1),
        ask.CheckIn(1, 1, "scan"),
        ask.ContinuePromotions(),
    ],
    ids=lambda body: type(body).__name__,
)
def test_a_command_that_names_no_event_is_refused(partition: Partition, body: ask.Command):
    """A record that lacks the event it needs is an ordinary refusal, not a defect that is quarantined."""
    assert partition.ask(body, "").decision.refusal is Refusal.UNKNOWN_EVENT


def test_somebody_elses_event_is_unknown_and_stays_as_it_is(partition: Partition):
    """A command of another organizer leads to nothing, not even to promotions that are due."""
    event = partition.create(event_spec(1, waitlist=Waitlist(200)))
    for _ in range(100):
        partition.register(event)
    partition.ask(ask.ChangeEvent(with_capacity(partition.event(event).spec, main=100), 2), event)
    judgement = partition.ask(ask.CloseEvent(), event, organizer="org_2")
    assert judgement.decision.refusal is Refusal.UNKNOWN_EVENT
    assert judgement.facts == []
    assert not judgement.more


def test_limits_hold_for_an_event_that_was_made_in_the_same_batch(partition: Partition):
    """Nothing can be loaded of what is not committed: then what is not in the state is nowhere."""
    event = partition.create(event_spec(one_per_email=True))
    seat = partition.registration(partition.registered(event, person="ann")).seats[0]
    assert partition.register(event, person="ann").decision.refusal is Refusal.ALREADY_REGISTERED
    assert partition.ask(ask.CheckIn(seat.number, 1, "scan"), event).decision.refusal is None


def test_whom_a_command_concerns_must_be_loaded(partition: Partition):
    """A limit is never judged on a guess: a person who was not loaded is a defect, not a newcomer."""
    event = partition.create(event_spec(one_per_email=True))
    partition.of(event).whole = False
    with pytest.raises(AssertionError, match="is loaded before"):
        partition.register(event, person="ann")


def test_a_registrant_must_prove_to_be_the_holder(partition: Partition):
    """Without the holder version of a link, a registrant touches nothing; an organizer needs none."""
    event = partition.create(event_spec())
    registration = partition.registered(event)
    alone = partition.ask(ask.Cancel(registration), event, actor=Actor.REGISTRANT)
    assert alone.decision.refusal is Refusal.LINK_REPLACED
    assert partition.ask(ask.Cancel(registration), event).decision.refusal is None


def test_taking_the_waitlist_away_lets_nobody_overtake(partition: Partition):
    """Who waits goes first also after the organizer gave up the waitlist, however many are due."""
    event = partition.create(event_spec(1, waitlist=Waitlist(300)))
    for _ in range(200):
        partition.register(event)
    spec = replace(with_capacity(partition.event(event).spec, main=500), waitlist=None)
    assert partition.ask(ask.ChangeEvent(spec, 2), event).more
    assert partition.register(event).decision.refusal is Refusal.FULL
    while partition.ask(ask.ContinuePromotions(), event, actor=Actor.SYSTEM).more:
        pass
    assert partition.register(event).decision.refusal is None


def test_what_a_decision_had_no_room_for_is_due_with_the_next(
    partition: Partition, monkeypatch: pytest.MonkeyPatch
):
    """Promotions that were due may leave none for what the command frees; the next command has them."""
    for module in (limits, legacy_limits):
        monkeypatch.setattr(module, "PROMOTIONS_PER_DECISION", 1)
    event = partition.create(event_spec(1, waitlist=Waitlist(9)))
    first = partition.registered(event)
    for _ in range(4):
        partition.register(event)
    assert partition.ask(ask.ChangeEvent(with_capacity(partition.event(event).spec, main=3), 2), event).more
    cancelled = partition.ask(ask.Cancel(first), event)
    assert cancelled.more
    assert kinds(cancelled) == [FactKind.REGISTRATION_PROMOTED, FactKind.REGISTRATION_CANCELLED]
    assert kinds(partition.register(event)) == [
        FactKind.REGISTRATION_PROMOTED,
        FactKind.REGISTRATION_WAITLISTED,
    ]


def test_a_draft_cannot_end(partition: Partition):
    """What was never published never took place."""
    event = partition.create(event_spec(), opened=False)
    partition.later(ENDS_S)
    assert partition.ask(ask.EndEvent(), event).decision.refusal is Refusal.NOT_OPEN
    partition.ask(ask.OpenEvent(), event)
    assert kinds(partition.ask(ask.EndEvent(), event)) == [FactKind.EVENT_ENDED]
    assert kinds(partition.ask(ask.EndEvent(), event)) == []


def test_an_event_ends_at_its_end_and_not_a_millisecond_before(partition: Partition):
    """The end is judged by log time."""
    event = partition.create(event_spec())
    partition.now_ms = partition.event(event).spec.ends_ms() - 1
    assert partition.ask(ask.EndEvent(), event).decision.refusal is Refusal.NOT_ENDED_YET
    partition.now_ms += 1
    assert partition.ask(ask.EndEvent(), event).decision.refusal is None
    assert partition.event(event).status is EventStatus.ENDED


def test_a_cancelled_seat_does_not_keep_the_others_from_changing_hands(partition: Partition):
    """Only an active seat that was checked in stands in the way of a transfer."""
    event = partition.create(event_spec())
    registration = partition.registered(event, "std", "std")
    gone = partition.registration(registration).seats[0].number
    partition.ask(ask.CheckIn(gone, 1, "scan"), event)
    partition.ask(ask.Cancel(registration, gone), event)
    transferred = partition.ask(ask.Transfer(registration, "bob", sealed("cmd_1")), event)
    assert kinds(transferred) == [FactKind.REGISTRATION_TRANSFERRED]


@pytest.mark.parametrize("whole", [True, False])
def test_a_transfer_says_what_was_before(partition: Partition, whole: bool):
    """Both holders are told of a transfer, of all or of one seat, so its fact carries what was before."""
    event = partition.create(event_spec())
    registration = partition.registered(event, person="ann")
    before = partition.registration(registration)
    seat = None if whole else before.seats[0].number
    fact, *received = partition.ask(ask.Transfer(registration, "bob", sealed("cmd_1"), seat), event).facts
    assert (fact.person, fact.previous, fact.seat) == ("bob", before, seat)
    after = partition.registration(registration)
    assert (after.person, after.holder) == (("bob", 2) if whole else ("ann", 1))
    splits = not whole and partition.state.rules_version >= TICKETING
    assert [other.registration.person for other in received] == (["bob"] if splits else [])
    assert after.seats[0].holder == (1 if splits else 2)


def test_an_extension_is_no_longer_than_the_longest_hold(partition: Partition):
    """However much time is asked for, a deadline stays a time that people and machines can read."""
    event = partition.create(event_spec(holds=Holds(60)))
    registration = partition.registered(event)
    partition.ask(ask.ExtendHold(registration, 10**15), event)
    deadline_ms = partition.registration(registration).hold_deadline_ms
    assert deadline_ms == partition.now_ms + limits.HOLD_TTL_MAX_S * 1000


def test_an_extension_never_shortens(partition: Partition):
    """The deadline moves to the later of the two; an expiry of the hold before it has no effect."""
    event = partition.create(event_spec(holds=Holds(60)))
    registration = partition.registered(event)
    deadline_ms = partition.registration(registration).hold_deadline_ms
    partition.ask(ask.ExtendHold(registration, 10), event)
    assert partition.registration(registration).hold_deadline_ms == deadline_ms
    partition.later(60)
    assert kinds(partition.ask(ask.ExpireHold(registration, 1), event, actor=Actor.SYSTEM)) == []
    assert partition.registration(registration).status is RegistrationStatus.HELD


def test_a_hold_stands_until_its_deadline_and_not_a_millisecond_longer(partition: Partition):
    """Expiry is refused while log time is before the deadline, and done at it."""
    event = partition.create(event_spec(holds=Holds(60)))
    registration = partition.registered(event)
    partition.now_ms += 59_999
    early = partition.ask(ask.ExpireHold(registration, 1), event, actor=Actor.SYSTEM)
    assert early.decision.refusal is Refusal.HOLD_NOT_DUE
    partition.now_ms += 1
    due = partition.ask(ask.ExpireHold(registration, 1), event, actor=Actor.SYSTEM)
    assert kinds(due) == [FactKind.REGISTRATION_EXPIRED]


def test_a_use_of_an_access_code_comes_back_with_the_seats(partition: Partition):
    """Uses count active registrations: a cancelled one leaves its use to somebody else."""
    event = partition.create(event_spec(access_codes=(AccessCode("code", uses=1),)))
    first = partition.registered(event, access_code="code")
    assert partition.register(event, access_code="code").decision.refusal is Refusal.ACCESS_CODE_USED_UP
    partition.ask(ask.Cancel(first), event)
    assert partition.register(event, access_code="code").decision.refusal is None


def test_a_party_that_could_never_fit_does_not_wait(partition: Partition):
    """Who needs more than the whole house is told at once that it is full."""
    event = partition.create(event_spec(1, waitlist=Waitlist(5)))
    assert partition.register(event, "std", "std").decision.refusal is Refusal.FULL


def test_a_party_is_decided_all_or_nothing(partition: Partition):
    """Where one pool of a mixed party is short, no seat of the other is taken."""
    pools = (PoolSpec("main", 5), PoolSpec("kitchen", 1))
    spec = event_spec(pools=pools, categories=(category("std"), category("veg", "main", "kitchen")))
    event = partition.create(spec)
    assert partition.register(event, "std", "veg", "veg").decision.refusal is Refusal.FULL
    assert [pool.taken for pool in partition.of(event).pools.values()] == [0, 0]
    partition.registered(event, "std", "veg")
    assert [pool.taken for pool in partition.of(event).pools.values()] == [2, 1]


def test_a_newcomer_may_pass_whom_nothing_can_seat_only_where_the_event_skips(partition: Partition):
    """`skip`: a newcomer takes what no waiting party can use. `strict`: nobody passes."""
    for mode, refusal in ((WaitlistMode.SKIP, None), (WaitlistMode.STRICT, Refusal.WAITLIST_FULL)):
        event = partition.create(event_spec(3, slug=mode, waitlist=Waitlist(1, mode)))
        partition.registered(event, "std", "std")
        partition.registered(event, "std", "std")
        assert partition.statuses(event) == ["confirmed", "waitlisted"]
        assert partition.register(event).decision.refusal is refusal


def strict_event_with_an_idle_seat(partition: Partition) -> str:
    """Three seats of which two are taken; a party of two waits, and so does somebody who came after it."""
    event = partition.create(event_spec(3, waitlist=Waitlist(5)))
    partition.registered(event, "std", "std", person="ann")
    partition.registered(event, "std", "std", person="bob")
    assert kinds(partition.register(event, person="cyd")) == [FactKind.REGISTRATION_WAITLISTED]
    return event


def test_where_the_event_is_strict_a_free_seat_waits_too(partition: Partition):
    """A newcomer who queues is not seated in the same breath, nor by whatever command comes next."""
    event = strict_event_with_an_idle_seat(partition)
    assert kinds(partition.register(event, person="dan")) == [FactKind.REGISTRATION_WAITLISTED]
    assert kinds(partition.ask(ask.ErasePerson("eva"), event)) == [FactKind.PERSON_ERASED]
    assert partition.statuses(event) == ["confirmed", "waitlisted", "waitlisted", "waitlisted"]


def test_where_the_event_is_strict_what_is_freed_is_offered_to_all(partition: Partition):
    """Two seats free: the party of two comes first. Then one: whoever fits next."""
    event = strict_event_with_an_idle_seat(partition)
    [ann, bob, cyd] = partition.of(event).registrations
    seat = partition.registration(ann).seats[0].number
    freed = partition.ask(ask.Cancel(ann, seat), event)
    assert [(fact.kind, fact.registration and fact.registration.id) for fact in freed.facts[1:]] == [
        (FactKind.REGISTRATION_PROMOTED, bob)
    ]
    [last] = partition.ask(ask.Cancel(ann), event).facts[1:]
    assert last.registration is not None
    assert (last.registration.id, last.skipped) == (cyd, ())


def test_where_the_event_is_strict_a_shorter_line_moves_up(partition: Partition):
    """When the party that stood in the way leaves the line, the seat that it could not use is offered."""
    event = strict_event_with_an_idle_seat(partition)
    [_, bob, cyd] = partition.of(event).registrations
    left = partition.ask(ask.Cancel(bob), event)
    assert kinds(left) == [FactKind.REGISTRATION_CANCELLED, FactKind.REGISTRATION_PROMOTED]
    assert partition.registration(cyd).status is RegistrationStatus.CONFIRMED


def test_where_the_event_is_strict_other_pools_go_on(partition: Partition):
    """Who waits for one pool stands in nobody's way who needs another."""
    pools = (PoolSpec("main", 1), PoolSpec("side", 5))
    spec = event_spec(pools=pools, categories=(category("std"), category("on_side", "side")))
    event = partition.create(replace(spec, waitlist=Waitlist(5)))
    partition.registered(event, "std")
    assert kinds(partition.register(event, "std")) == [FactKind.REGISTRATION_WAITLISTED]
    assert kinds(partition.register(event, "on_side")) == [FactKind.REGISTRATION_CONFIRMED]


def test_prices_are_those_of_the_decision(partition: Partition):
    """A seat keeps the price it was decided at, and gets the other category's when it moves."""
    both = (category("std", price_minor=100), category("vip", price_minor=900))
    event = partition.create(event_spec(categories=both))
    registration = partition.registered(event)
    dearer = (replace(both[0], price_minor=500), replace(both[1], price_minor=1_000))
    partition.ask(ask.ChangeEvent(replace(partition.event(event).spec, categories=dearer), 2), event)
    [seat] = partition.registration(registration).seats
    assert seat.price_minor == 100
    partition.ask(ask.Move(registration, seat.number, "vip"), event)
    assert partition.registration(registration).seats[0].price_minor == 1_000


def test_lowered_capacity_takes_nobodys_seat(partition: Partition):
    """Below what is taken nothing is free; each freed seat lowers the ceiling until capacity is reached."""
    event = partition.create(event_spec(3))
    holders = [partition.registered(event) for _ in range(3)]
    partition.ask(ask.ChangeEvent(with_capacity(partition.event(event).spec, main=1), 2), event)
    pool = partition.of(event).pools["main"]
    seen = []
    for holder in holders:
        seen.append((pool.taken, pool.ceiling, pool.free))
        partition.ask(ask.Cancel(holder), event)
    assert [*seen, (pool.taken, pool.ceiling, pool.free)] == [(3, 3, 0), (2, 2, 0), (1, 1, 0), (0, 1, 1)]


def test_unknown_rules_stop_the_owner(partition: Partition):
    """A partition under rules that this code lacks, or that is to adopt them, is not decided here."""
    with pytest.raises(RulesUnknown):
        partition.ask(ask.AdoptRules(99))
    partition.state.rules_version = 99
    with pytest.raises(RulesUnknown):
        partition.ask(ask.CreateEvent(event_spec(), "key_hash"))


def test_adopted_rules_are_recorded(partition: Partition):
    """Each decision records the version that decided; the adoption itself is the old version's last."""
    version = partition.state.rules_version
    judgement = partition.ask(ask.AdoptRules(version))
    assert kinds(judgement) == [FactKind.RULES_ADOPTED]
    assert judgement.decision.rules_version == partition.state.rules_version == version


def test_what_was_quarantined_keeps_its_key(partition: Partition):
    """Every decision keeps its key id, so that erasing the person destroys it: also of a repeated command."""
    envelope = partition.envelope(ask.Register("ann", sealed("cmd_" + "1" * 32), ("std",), 1), "evt_1")
    first = refuse_record(partition.state, 0, Refusal.QUARANTINED, "raised", envelope).decision
    again = refuse_record(partition.state, 1, Refusal.QUARANTINED, "raised", envelope).decision
    for decision in (first, again):
        assert decision.outcome is Outcome.QUARANTINED
        assert (decision.key_id, decision.person, decision.event) == ("key_" + "1" * 32, "ann", "evt_1")
    assert (first.command, again.command) == (envelope.id, "")


def test_a_reason_is_short_whatever_the_record_said(partition: Partition):
    """What a hostile record smuggles into its error does not fill the ledger."""
    decision = refuse_record(partition.state, 0, Refusal.MALFORMED, "x" * 100_000).decision
    assert len(decision.detail) <= limits.DETAIL_MAX_CHARS


def test_a_repeated_command_has_its_first_decision(partition: Partition):
    """Same key and same body: a duplicate that names the first offset; other body: the key is reused."""
    event = partition.create(event_spec())
    first = partition.register(event, key="mine").decision
    envelope, _ = partition.log[-1]
    again = partition.judge(envelope).decision
    other = partition.judge(replace(envelope, fingerprint="other")).decision
    assert (again.outcome, again.original, again.subject) == (Outcome.DUPLICATE, first.offset, first.subject)
    assert (other.outcome, other.original) == (Outcome.KEY_REUSED, first.offset)
    assert again.facts == other.facts == 0
    assert again.key_id is None, "the first decision keeps the key; this one must not offer it as unused"


def test_a_slug_is_an_organizers_own(partition: Partition):
    """Two organizers may use one slug; one organizer may not use it twice."""
    partition.create(event_spec())
    assert partition.ask(ask.CreateEvent(event_spec(), "key_hash")).decision.refusal is Refusal.SLUG_TAKEN
    partition.create(event_spec(), organizer="org_2")


def test_calling_an_event_off_is_one_fact_and_the_end_of_it(partition: Partition):
    """Cancelling an event leaves its registrations as they are, and nobody can touch them any more."""
    event = partition.create(event_spec())
    registrations = [partition.registered(event) for _ in range(5)]
    assert kinds(partition.ask(ask.CancelEvent(), event)) == [FactKind.EVENT_CANCELLED]
    assert kinds(partition.ask(ask.CancelEvent(), event)) == []
    assert partition.statuses(event) == ["confirmed"] * 5
    for body in (ask.Cancel(registrations[0]), ask.OpenEvent(), ask.CloseEvent(), ask.EndEvent()):
        assert partition.ask(body, event).decision.refusal is Refusal.EVENT_CANCELLED


def test_a_change_names_what_it_changed(partition: Partition):
    """A consumer needs no history to tell what a change was; the same specification changes nothing."""
    event = partition.create(event_spec())
    spec = replace(partition.event(event).spec, venue=Text("en", {"en": "Hall"}), one_per_email=True)
    [fact] = partition.ask(ask.ChangeEvent(spec, 2), event).facts
    assert fact.reason == "venue,one_per_email"
    assert partition.ask(ask.ChangeEvent(spec, 3), event).facts == []
    assert partition.event(event).version == 3


def test_ids_come_from_the_command_and_log_time(partition: Partition):
    """The same command at the same log time makes the same ids on every replay."""
    made = []
    for _ in range(2):
        partition = Partition()
        envelope: Envelope = partition.envelope(ask.CreateEvent(event_spec(), "key_hash"))
        made.append(judge(partition.state, envelope, 0, partition.now_ms).decision.event)
    assert made[0] == made[1]
    assert made[0].startswith(f"evt_{partition.now_ms:012x}0000")


def test_an_attendee_is_taken_out_whatever_became_of_the_registration(partition: Partition):
    """A cancelled registration of a cancelled event is encrypted anew as well; only from what it is now, and
    nobody is told."""
    partition.ask(ask.AdoptRules(max(3, partition.state.rules_version)), actor=Actor.SYSTEM)
    event = partition.create(event_spec())
    registration = partition.registered(event, "std", "std")
    partition.ask(ask.Cancel(registration), event)
    partition.ask(ask.CancelEvent(), event)
    found = partition.registration(registration)
    left = sealed("cmd_" + "1" * 32)

    def taken_out(version: int) -> Judgement:
        envelope = partition.envelope(
            ask.RemoveAttendee(found.id, found.person, left), event, actor=Actor.SYSTEM
        )
        return partition.judge(replace(envelope, version=version))

    assert taken_out(found.version - 1).decision.refusal is Refusal.VERSION_CONFLICT
    judgement = taken_out(found.version)
    assert (judgement.decision.person, judgement.decision.key_id) == (found.person, left.key_id)
    assert kinds(judgement) == [FactKind.REGISTRATION_CHANGED]
    assert addressees(judgement.facts[0]) == []
    assert partition.registration(registration).box == left


def test_a_key_that_a_registration_needs_is_attributed_to_nobody_else(partition: Partition):
    """The decision names key and person only once the registration stands under another key, or where all of
    the data is theirs; a refusal names no key, or erasing the person would destroy it."""
    partition.ask(ask.AdoptRules(max(3, partition.state.rules_version)), actor=Actor.SYSTEM)
    event = partition.create(event_spec())
    found = partition.registration(partition.registered(event))
    key_id = found.box.key_id

    def attributed(whole: bool = False) -> tuple[Refusal | None, str | None, str | None]:
        body = ask.AttributeKey("guest", key_id, found.id, whole)
        decision = partition.ask(body, event, actor=Actor.SYSTEM).decision
        return decision.refusal, decision.person, decision.key_id

    assert attributed() == (Refusal.VERSION_CONFLICT, "guest", None)
    assert attributed(whole=True) == (None, "guest", key_id)
    envelope = partition.envelope(
        ask.RemoveAttendee(found.id, found.person, sealed("cmd_" + "1" * 32)), event
    )
    envelope.version = found.version
    partition.judge(replace(envelope, actor=Actor.SYSTEM))
    assert attributed() == (None, "guest", key_id)
