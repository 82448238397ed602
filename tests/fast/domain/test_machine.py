"""The rules agree with the naive model for random sequences of commands."""

from __future__ import annotations

from collections import Counter
from random import Random
from typing import Any, ClassVar

import pytest
from hypothesis import Phase, currently_in_test_context, note, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule
from msgspec import UNSET

from tests.support.domain.asking import CODE_NAMES, CODES, Asker, Intent, any_intent, any_spec, of_kind
from tests.support.domain.naive import Claim, Happening, Naive
from tests.support.domain.naive_ticketing import NaiveTicketing, used, waiters
from tests.support.domain.partition import under_rules
from tests.support.rules_versions import TICKETING
from veltrix.domain import limits
from veltrix.domain.codes import times_used
from veltrix.domain.commands import ChangeAnswers, CreateEvent, Envelope, OpenEvent, RecordPayment, Transfer
from veltrix.domain.decider import Judgement
from veltrix.domain.event import EventStatus
from veltrix.domain.facts import Fact, FactKind
from veltrix.domain.outcomes import Outcome
from veltrix.domain.registration import Registration, RegistrationStatus
from veltrix.domain.rules.legacy import limits as legacy_limits
from veltrix.domain.state import EventState, PartitionState, evolve
from veltrix.domain.waitlist import addon_key

NEWLY_SEATED = (FactKind.REGISTRATION_CONFIRMED, FactKind.REGISTRATION_HELD)


def remark(text: str) -> None:
    """Show it with the steps of a failing example; where Hypothesis does not run the test, nowhere."""
    if currently_in_test_context():
        note(text)


class Evenings(RuleBasedStateMachine):
    """A partition with two events, judged by the rules and by the model at once."""

    promotions_max: ClassVar[int] = limits.PROMOTIONS_PER_DECISION
    rules_version: ClassVar[int] = TICKETING

    def __init__(self) -> None:
        super().__init__()
        self.partition = under_rules(self.rules_version)
        self.model_version = min(self.rules_version, TICKETING)
        """Events and commands have only what the model of this version knows."""
        self.model = (Naive if self.rules_version < TICKETING else NaiveTicketing)(self.promotions_max)
        self.model.sells_after_the_end = self.rules_version < 13
        self.asker = Asker(self.partition, [])
        self.replica = PartitionState(0)
        self.decided: set[str] = set()

    @initialize(random=st.randoms(use_true_random=True))
    def publish(self, random: Random) -> None:
        """Two events, open."""
        for slug in ("first", "second"):
            spec = any_spec(random, slug, self.model_version)
            remark(f"{spec}")
            judgement = self.decide(self.partition.envelope(CreateEvent(spec, "key_hash")))
            assert judgement.decision.outcome is Outcome.ACCEPTED, judgement.decision.detail
            self.asker.events.append(judgement.decision.event)
            self.decide(self.partition.envelope(OpenEvent(), judgement.decision.event))

    @rule(random=st.randoms(use_true_random=True))
    def rush(self, random: Random) -> None:
        """Some people want seats."""
        for _ in range(random.randint(1, 5)):
            self.act(of_kind("register", random, self.model_version))

    @rule(random=st.randoms(use_true_random=True))
    def go_on(self, random: Random) -> None:
        """Anything at all."""
        self.act(any_intent(random, self.model_version))

    def act(self, intent: Intent) -> None:
        """Do what is meant."""
        remark(f"{intent}")
        envelope = self.asker.envelope(intent)
        if envelope is not None and self._is_modelled(envelope):
            self.decide(envelope)

    def _is_modelled(self, envelope: Envelope) -> bool:
        """The model lacks what later rules changed: how a transferred ticket takes its hold and money along,
        the new link of a guest who corrects their address, and money for a cancelled event."""
        body, event = envelope.body, self.partition.state.events.get(envelope.event)
        registration = None if event is None else event.registrations.get(getattr(body, "registration", ""))
        if self.rules_version == self.model_version or registration is None:
            return True
        match body:
            case Transfer(seat=int()):
                return registration.hold_deadline_ms is None and not registration.has_price()
            case ChangeAnswers():
                return envelope.seat is None
            case RecordPayment():
                return self.partition.event(envelope.event).status is not EventStatus.CANCELLED
        return True

    def decide(self, envelope: Envelope) -> Judgement:
        """Let both decide, and compare what they say."""
        offset, seq = self.partition.state.next_offset, self.partition.state.next_seq
        judgement = self.partition.judge(envelope)
        decision = judgement.decision
        made = decision.subject
        for fact in judgement.facts:
            if fact.kind is FactKind.REGISTRATION_RECEIVED and fact.registration is not None:
                made = fact.registration.id
        expected = self.model.decide(envelope, offset, self.partition.now_ms, made)
        assert (decision.outcome, decision.refusal) == (expected.outcome, expected.refusal)
        assert [said(fact) for fact in judgement.facts] == [
            (each.kind, each.subject, each.skipped) for each in expected.facts
        ]
        assert len(judgement.facts) <= limits.FACTS_PER_DECISION
        assert (decision.offset, decision.facts) == (offset, len(judgement.facts))
        assert self.partition.state.next_offset == offset + 1
        assert self.partition.state.next_seq == seq + len(judgement.facts)
        assert self.partition.state.log_time_ms == decision.log_time_ms == self.model.now
        first = decision.outcome in (Outcome.ACCEPTED, Outcome.REFUSED)
        assert first == (envelope.id not in self.decided), "a command has one decision"
        self.decided.add(envelope.id)
        if envelope.event in self.model.events and first:
            ours = self.model.events[envelope.event].organizer == envelope.organizer
            assert judgement.more == (ours and self.model.owed)
        self._check_fairness(judgement)
        self._check_snapshots(judgement)
        return judgement

    def _check_fairness(self, judgement: Judgement) -> None:
        """Whoever gets a place passes nobody who came earlier and needs no more."""
        for fact in judgement.facts:
            seated = fact.registration
            promoted = fact.kind in (FactKind.REGISTRATION_PROMOTED, FactKind.ADDON_PROMOTED)
            if seated is None or not (promoted or (fact.kind in NEWLY_SEATED and seated.version == 1)):
                continue
            event = self.model.events[fact.event]
            mine = event.find(seated.id)
            assert mine is not None
            place = next((place for place in mine.places if place.number == fact.seat), None)
            arrival = mine.arrival if place is None else place.asked
            needs = event.draws(
                [each.category for each in mine.tickets()] if place is None else [place.category]
            )
            for other in waiters(event):
                if other.arrival < arrival:
                    assert other.needs - needs, f"{mine.id} passed {other.claim.id}"

    def _check_snapshots(self, judgement: Judgement) -> None:
        """A fact carries the state after it: folding facts alone makes the same state."""
        for fact in judgement.facts:
            evolve(self.replica, fact)
            if fact.event_after is not None:
                assert self._replica(fact.event).event == fact.event_after
            if fact.registration is not None and fact.kind is not FactKind.REGISTRATION_REFUSED:
                assert self._replica(fact.event).registrations[fact.registration.id] == fact.registration
        for event_id in self.partition.state.events:
            assert contents(self.partition.of(event_id)) == contents(self._replica(event_id))

    def _replica(self, event: str) -> EventState:
        found = self.replica.events[event]
        assert found is not None
        return found

    @invariant()
    def everything_is_accounted_for(self) -> None:
        """What the state keeps count of is what the model finds by recounting."""
        for event, happening in self.model.events.items():
            state = self.partition.of(event)
            assert (state.event.status, state.event.version) == (happening.status, happening.version)
            check_seats(state, happening)
            check_registrations(state, happening)
            check_line(state, happening)
            check_people_and_codes(state, happening)


def check_seats(state: EventState, happening: Happening) -> None:
    """Taken = held + confirmed, recounted; free = max(0, capacity - taken); never above the ceiling."""
    for key, pool in state.pools.items():
        taken = happening.taken(key)
        assert pool.taken == taken
        assert pool.free == max(0, happening.capacity(key) - taken)
        assert pool.taken <= pool.ceiling == max(pool.capacity, taken)


def check_registrations(state: EventState, happening: Happening) -> None:
    """Each registration stands as the model has it."""
    assert set(state.registrations) == {claim.id for claim in happening.claims}
    for claim in happening.claims:
        found = state.registrations[claim.id]
        assert found is not None
        assert shape(found) == model_shape(claim)


def check_line(state: EventState, happening: Happening) -> None:
    """The waiting line is who waits, by need, in arrival order, also when it is loaded from registrations."""
    expected: dict[Any, list[tuple[int, str]]] = {}
    for waiter in waiters(happening):
        need = tuple(sorted(waiter.needs.items()))
        key = waiter.claim.id if waiter.place is None else addon_key(waiter.claim.id, waiter.place.number)
        expected.setdefault(need, []).append((waiter.arrival, key))
        assert key in state.waiting
        assert state.waiting.waits_for(need)
    loaded = EventState(state.event, state.pools)
    waiting = [each for each in state.registrations.values() if each is not None and each.waits()]
    loaded.line_up([each for each in waiting if each.status is RegistrationStatus.WAITLISTED])
    loaded.line_up_addons([each for each in waiting if each.status is not RegistrationStatus.WAITLISTED])
    for line in (state.waiting, loaded.waiting):
        assert {need: list(places) for need, places in line.lines()} == expected
        assert len(line) == sum(len(places) for places in expected.values())


def check_people_and_codes(state: EventState, happening: Happening) -> None:
    """What limits read is what a recount gives."""
    for person, has in state.people.items():
        theirs = happening.of_person(person)
        assert has.registrations == len(theirs)
        assert has.seats == sum(len(claim.tickets()) for claim in theirs)
    for name in (*CODE_NAMES, *(code.hash for code in CODES)):
        assert times_used(state.code_uses, name) == used(happening, name)


def said(fact: Fact) -> tuple[FactKind, str, tuple[tuple[str, str, int, int], ...]]:
    """A fact as the model says it."""
    subject = fact.registration.id if fact.registration is not None else fact.event
    skipped = tuple((each.registration, each.pool, each.needs, each.free) for each in fact.skipped)
    return fact.kind, subject, skipped


def contents(state: EventState) -> tuple[object, ...]:
    """All that an event's state holds, comparable."""
    lines = {need: list(line) for need, line in state.waiting.lines()}
    return (
        state.event,
        state.pools,
        state.next_seat,
        +Counter(state.code_uses),
        lines,
        state.registrations,
    )


def shape(registration: Registration) -> tuple[object, ...]:
    """A registration as far as the model knows it."""
    payment = registration.payment
    return (
        registration.arrival,
        registration.status,
        registration.person,
        registration.box.key_id,
        registration.version,
        registration.holder,
        registration.hold_number,
        registration.hold_deadline_ms,
        registration.external_ref,
        None if payment is UNSET else (payment.method, payment.paid_minor),
        [
            (
                *(seat.number, seat.category, seat.price_minor, seat.active, seat.holder, seat.checked_in_ms),
                None if seat.box is None else seat.box.key_id,
                seat.person or None,
                seat.passed_on is True,
                (seat.code or None)
                if seat.addon is UNSET
                else (seat.addon.ticket, seat.addon.arrival, seat.addon.status, seat.addon.until_ms or None),
            )
            for seat in registration.seats
        ],
    )


def model_shape(claim: Claim) -> tuple[object, ...]:
    """The same of the model."""
    return (
        claim.arrival,
        claim.status,
        claim.person,
        claim.key_id,
        claim.version,
        claim.holder,
        claim.holds,
        claim.deadline,
        claim.ref,
        None if claim.method is None else (claim.method, claim.paid),
        [
            (
                *(place.number, place.category, place.price, place.active, place.holder, place.in_ms),
                place.key_id,
                place.person,
                place.gone,
                place.code if place.ticket is None else (place.ticket, place.asked, place.addon, place.until),
            )
            for place in claim.places
        ],
    )


class BusyEvenings(Evenings):
    """The same where a decision has room for two promotions only, so that most need a continuation."""

    promotions_max = 2


class EveningsBefore(Evenings):
    """The same under the rules before, which other partitions still have."""

    rules_version = 3


# Explaining a failure traces every line for minutes; the shrunken steps say enough.
without_explaining = settings(phases=[phase for phase in Phase if phase is not Phase.explain])


class TestEvenings(Evenings.TestCase):  # type: ignore[misc, valid-type] # Hypothesis makes the class
    """See `Evenings`."""

    settings = without_explaining


class TestBusyEvenings(BusyEvenings.TestCase):  # type: ignore[misc, valid-type] # Hypothesis makes the class
    """See `BusyEvenings`."""

    settings = without_explaining

    @pytest.fixture(autouse=True)
    def _few_promotions(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(legacy_limits, "PROMOTIONS_PER_DECISION", BusyEvenings.promotions_max)


class TestEveningsBefore(EveningsBefore.TestCase):  # type: ignore[misc, valid-type] # Hypothesis makes the class
    """See `EveningsBefore`."""

    settings = settings(without_explaining, max_examples=20)


@pytest.mark.parametrize("promotions_max", [limits.PROMOTIONS_PER_DECISION, 2])
@pytest.mark.parametrize("rules_version", [TICKETING, limits.NEWEST_RULES])
@pytest.mark.parametrize("seed", range(30))
def test_long_evenings(monkeypatch: pytest.MonkeyPatch, promotions_max: int, rules_version: int, seed: int):
    """Rules and model agree along random walks, which get further than Hypothesis' short and odd ones."""
    for module in (limits, legacy_limits):
        monkeypatch.setattr(module, "PROMOTIONS_PER_DECISION", promotions_max)
    monkeypatch.setattr(Evenings, "rules_version", rules_version)
    random = Random(seed)
    evening = Evenings() if promotions_max > 2 else BusyEvenings()
    evening.publish(random)
    for _ in range(120):
        evening.act(any_intent(random, evening.model_version))
        evening.everything_is_accounted_for()
