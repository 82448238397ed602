"""Model-based tests: the rules must agree with a naive reference model on random command sequences.

Commands go to an in-memory `Partition`, which returns a decision and its facts. Both are compared with the
model's, as is the resulting state. A promotion gives freed seats to a waitlisted order; one decision makes a
limited number of them. The model covers a subset of the features; see `Scope`.
"""

from __future__ import annotations

from collections import Counter
from random import Random
from typing import Any, ClassVar

import pytest
from hypothesis import Phase, currently_in_test_context, note, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule
from msgspec import UNSET

from tests.support.domain.naive import ModelEvent, ModelRegistration
from tests.support.domain.naive_ticketing import TicketingReferenceModel, use_count, waiters
from tests.support.domain.partition import Partition
from tests.support.domain.random_commands import (
    CODE_NAMES,
    CODES,
    CommandGenerator,
    Intent,
    Scope,
    any_intent,
    any_member_proof,
    any_spec,
    random_intent_of_kind,
    with_membership_lists,
)
from veltrix.domain import limits
from veltrix.domain.codes import times_used
from veltrix.domain.commands import (
    Actor,
    Approve,
    ChangeAnswers,
    ChangeEvent,
    CloseEvent,
    CreateEvent,
    Envelope,
    Move,
    OpenEvent,
    RecordPayment,
    Register,
    Transfer,
)
from veltrix.domain.decider import Judgement
from veltrix.domain.events.event import EventSpec, EventStatus
from veltrix.domain.facts import ADMITTED_AHEAD, Fact, FactKind
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.state import EventState, PartitionState, evolve
from veltrix.domain.values import replace
from veltrix.domain.waitlist import addon_key

NEWLY_SEATED = (FactKind.REGISTRATION_CONFIRMED, FactKind.REGISTRATION_HELD)


def note_step(text: str) -> None:
    """Add a note to Hypothesis' failure report, if Hypothesis is running the test."""
    if currently_in_test_context():
        note(text)


class RulesMachine(RuleBasedStateMachine):
    """State machine that sends each command to both the rules and the model, for two events."""

    promotions_max: ClassVar[int] = limits.PROMOTIONS_PER_DECISION
    scope: ClassVar[Scope] = Scope.TICKETING

    def __init__(self) -> None:
        super().__init__()
        self.partition = Partition()
        self.model = TicketingReferenceModel(self.promotions_max)
        self.generator = CommandGenerator(self.partition, [])
        self.replica = PartitionState(0)
        self.decided: set[str] = set()

    @initialize(random=st.randoms(use_true_random=True))
    def publish(self, random: Random) -> None:
        """Create and open two random events."""
        for slug in ("first", "second"):
            spec = self.random_spec(random, slug)
            note_step(f"{spec}")
            judgement = self.decide(self.partition.envelope(CreateEvent(spec, "key_hash")))
            assert judgement.decision.outcome is Outcome.ACCEPTED, judgement.decision.detail
            self.generator.events.append(judgement.decision.event)
            self.decide(self.partition.envelope(OpenEvent(), judgement.decision.event))

    def random_spec(self, random: Random, slug: str) -> EventSpec:
        return any_spec(random, slug, self.scope)

    @rule(random=st.randoms(use_true_random=True))
    def register_several(self, random: Random) -> None:
        for _ in range(random.randint(1, 5)):
            self.act(random_intent_of_kind("register", random, self.scope))

    @rule(random=st.randoms(use_true_random=True))
    def run_any_command(self, random: Random) -> None:
        self.act(any_intent(random, self.scope))

    def act(self, intent: Intent) -> None:
        """Turn a generated intent into a command and decide it, if the model supports it."""
        note_step(f"{intent}")
        envelope = self.generator.envelope(intent)
        if envelope is not None and self._is_modelled(envelope):
            self.decide(envelope)

    def _is_modelled(self, envelope: Envelope) -> bool:
        """Return whether the model supports the command.

        The model lacks three rules: a transferred ticket takes its hold and payment along, a guest
        who corrects their address gets a new link, and payments for a cancelled event are handled
        differently.
        """
        body = envelope.body
        event = self.partition.state.events.get(envelope.event)
        registration = None if event is None else event.registrations.get(getattr(body, "registration", ""))
        if registration is None:
            return True
        match body:
            case Transfer(ticket_number=int()):
                return registration.hold_deadline_ms is None and not registration.has_price()
            case ChangeAnswers():
                return envelope.ticket_number is None
            case RecordPayment():
                return self.partition.event(envelope.event).status is not EventStatus.CANCELLED
        return True

    def decide(self, envelope: Envelope) -> Judgement:
        """Decide a command with both the rules and the model, and assert that they agree."""
        offset, seq = self.partition.state.next_offset, self.partition.state.next_seq
        judgement = self.partition.judge(envelope)
        decision = judgement.decision
        subject_id = decision.subject
        for fact in judgement.facts:
            if fact.kind is FactKind.REGISTRATION_RECEIVED and fact.registration is not None:
                subject_id = fact.registration.id
        expected = self.model.decide(envelope, offset, self.partition.now_ms, subject_id)
        assert (decision.outcome, decision.refusal) == (expected.outcome, expected.refusal)
        assert [summarize_fact(fact) for fact in judgement.facts] == [
            (expected_fact.kind, expected_fact.subject, expected_fact.skipped)
            for expected_fact in expected.facts
        ]
        assert len(judgement.facts) <= limits.FACTS_PER_DECISION
        assert (decision.offset, decision.facts) == (offset, len(judgement.facts))
        assert self.partition.state.next_offset == offset + 1
        assert self.partition.state.next_seq == seq + len(judgement.facts)
        assert self.partition.state.log_time_ms == decision.log_time_ms == self.model.now
        is_first_decision = decision.outcome in (Outcome.ACCEPTED, Outcome.REFUSED)
        assert is_first_decision == (envelope.id not in self.decided), "a command has one decision"
        self.decided.add(envelope.id)
        if envelope.event in self.model.events and is_first_decision:
            is_own_event = self.model.events[envelope.event].organizer == envelope.organizer
            assert judgement.needs_continuation == (is_own_event and self.model.promotions_pending)
        self._check_fairness(envelope, judgement)
        self._check_snapshots(judgement)
        return judgement

    def _check_fairness(self, envelope: Envelope, judgement: Judgement) -> None:
        """Assert that only an organizer's choice overtakes an earlier party that needs no more seats."""
        for fact in judgement.facts:
            seated = fact.registration
            promoted = fact.kind in (FactKind.REGISTRATION_PROMOTED, FactKind.ADDON_PROMOTED)
            if seated is None or not (promoted or (fact.kind in NEWLY_SEATED and seated.version == 1)):
                continue
            event = self.model.events[fact.event]
            is_ahead = (
                getattr(envelope.body, "ahead_of_waitlist", False) and envelope.actor is Actor.ORGANIZER
            )
            if seated.id == judgement.decision.subject and (is_ahead or event.skips_queue):
                continue
            model_order = event.find(seated.id)
            assert model_order is not None
            item = next((item for item in model_order.items if item.number == fact.ticket_number), None)
            arrival = model_order.arrival if item is None else item.requested_offset
            needs = event.pool_demand(
                [ticket.ticket_type for ticket in model_order.tickets()]
                if item is None
                else [item.ticket_type]
            )
            for other in waiters(event):
                if other.arrival < arrival:
                    assert other.needs - needs, f"{model_order.id} overtook {other.registration.id}"

    def _check_snapshots(self, judgement: Judgement) -> None:
        """Assert that applying only the facts to a replica reproduces the state."""
        for fact in judgement.facts:
            evolve(self.replica, fact)
            if fact.event_after is not None:
                assert self._replica(fact.event).event == fact.event_after
            if fact.registration is not None and fact.kind is not FactKind.REGISTRATION_REFUSED:
                assert self._replica(fact.event).registrations[fact.registration.id] == fact.registration
        for event_id in self.partition.state.events:
            assert summarize_state(self.partition.state_of(event_id)) == summarize_state(
                self._replica(event_id)
            )

    def _replica(self, event: str) -> EventState:
        state = self.replica.events[event]
        assert state is not None
        return state

    @invariant()
    def state_matches_model(self) -> None:
        """Assert that the state's counters match the model's recount."""
        for event, model_event in self.model.events.items():
            state = self.partition.state_of(event)
            assert (state.event.status, state.event.version) == (model_event.status, model_event.version)
            check_seats(state, model_event)
            check_registrations(state, model_event)
            check_waitlist(state, model_event)
            check_people_and_codes(state, model_event)


def check_seats(state: EventState, model_event: ModelEvent) -> None:
    """Assert that each pool's taken and free seats match the model and respect its ceiling."""
    for key, pool in state.pools.items():
        taken = model_event.taken(key)
        assert pool.taken == taken
        assert pool.free == max(0, model_event.capacity(key) - taken)
        assert pool.taken <= pool.ceiling == max(pool.capacity, taken)


def check_registrations(state: EventState, model_event: ModelEvent) -> None:
    assert set(state.registrations) == {model_order.id for model_order in model_event.registrations}
    for model_order in model_event.registrations:
        registration = state.registrations[model_order.id]
        assert registration is not None
        assert summarize_registration(registration) == summarize_model_registration(model_order)


def check_waitlist(state: EventState, model_event: ModelEvent) -> None:
    """Assert that the waitlist matches the model, both live and when rebuilt from registrations."""
    expected: dict[Any, list[tuple[int, str]]] = {}
    for waiter in waiters(model_event):
        pool_demand = tuple(sorted(waiter.needs.items()))
        key = (
            waiter.registration.id
            if waiter.addon is None
            else addon_key(waiter.registration.id, waiter.addon.number)
        )
        expected.setdefault(pool_demand, []).append((waiter.arrival, key))
        assert key in state.waiting
        assert state.waiting.waits_for(pool_demand)
    loaded = EventState(state.event, state.pools)
    waiting = [
        registration
        for registration in state.registrations.values()
        if registration is not None and registration.waits()
    ]
    loaded.load_waitlisted(
        [registration for registration in waiting if registration.status is RegistrationStatus.WAITLISTED]
    )
    loaded.load_waiting_addons(
        [registration for registration in waiting if registration.status is not RegistrationStatus.WAITLISTED]
    )
    for waitlist in (state.waiting, loaded.waiting):
        assert {pool_demand: list(entries) for pool_demand, entries in waitlist.lines()} == expected
        assert len(waitlist) == sum(len(entries) for entries in expected.values())


def check_people_and_codes(state: EventState, model_event: ModelEvent) -> None:
    """Assert that the counters behind per-person and access code limits match the model."""
    for person, counts in state.people.items():
        model_orders = model_event.of_person(person)
        assert counts.registrations == len(model_orders)
        assert counts.ticket_count == sum(len(model_order.tickets()) for model_order in model_orders)
    for name in (*CODE_NAMES, *(code.hash for code in CODES)):
        assert times_used(state.code_uses, name) == use_count(model_event, name)


def summarize_fact(fact: Fact) -> tuple[FactKind, str, tuple[tuple[str, str, int, int], ...]]:
    """Return a fact in the model's format."""
    subject = fact.registration.id if fact.registration is not None else fact.event
    skipped = tuple((party.registration, party.pool, party.needs, party.free) for party in fact.skipped)
    return fact.kind, subject, skipped


def summarize_state(state: EventState) -> tuple[object, ...]:
    """Return an event's state as a comparable tuple."""
    lines = {need: list(line) for need, line in state.waiting.lines()}
    return (
        state.event,
        state.pools,
        state.next_ticket_number,
        +Counter(state.code_uses),
        lines,
        state.registrations,
    )


def summarize_registration(registration: Registration) -> tuple[object, ...]:
    """Return the fields of a registration that the model tracks."""
    payment = registration.payment
    return (
        registration.arrival,
        registration.status,
        registration.person,
        registration.payload.key_id,
        registration.version,
        registration.holder,
        registration.hold_number,
        registration.hold_deadline_ms,
        registration.external_ref,
        None if payment is UNSET else (payment.method, payment.paid_minor),
        [
            (
                *(
                    ticket.number,
                    ticket.ticket_type,
                    ticket.price_minor,
                    ticket.active,
                    ticket.holder,
                    ticket.checked_in_ms,
                ),
                None if ticket.payload is None else ticket.payload.key_id,
                ticket.person or None,
                ticket.passed_on is True,
                (ticket.code or None)
                if ticket.addon is UNSET
                else (
                    ticket.addon.ticket,
                    ticket.addon.arrival,
                    ticket.addon.status,
                    ticket.addon.until_ms or None,
                ),
            )
            for ticket in registration.items
        ],
    )


def summarize_model_registration(model_order: ModelRegistration) -> tuple[object, ...]:
    """Return the model's registration in the format of `summarize_registration`."""
    return (
        model_order.arrival,
        model_order.status,
        model_order.person,
        model_order.key_id,
        model_order.version,
        model_order.holder,
        model_order.hold_number,
        model_order.deadline,
        model_order.external_ref,
        None if model_order.method is None else (model_order.method, model_order.paid),
        [
            (
                *(item.number, item.ticket_type, item.price, item.active, item.holder, item.checked_in_ms),
                item.key_id,
                item.person,
                item.transferred,
                item.code
                if item.ticket_number is None
                else (item.ticket_number, item.requested_offset, item.addon_status, item.held_until_ms),
            )
            for item in model_order.items
        ],
    )


class FewPromotionsMachine(RulesMachine):
    """Variant with only two waitlist promotions per decision, so that most need a follow-up command."""

    promotions_max = 2


class PlainMachine(RulesMachine):
    """Variant without add-ons and payments, whose events have sale windows and more often holds."""

    scope = Scope.PLAIN


class MembersMachine(RulesMachine):
    """Variant in which ticket types require membership lists, and most buyers bring a proof."""

    def __init__(self, random: Random) -> None:
        super().__init__()
        self.random = random
        self.refusals = Counter[Refusal | None]()

    def random_spec(self, random: Random, slug: str) -> EventSpec:
        return with_membership_lists(random, super().random_spec(random, slug))

    def decide(self, envelope: Envelope) -> Judgement:
        body = envelope.body
        if envelope.actor is Actor.REGISTRANT and isinstance(body, Register):
            body.person = f"person-{self.random.randrange(2)}"  # few buyers soon reach their limits
            body.member = any_member_proof(self.random, body.person)
        elif envelope.actor is Actor.REGISTRANT and isinstance(body, Move):
            event = self.partition.state.events.get(envelope.event)
            if event and (order := event.registrations.get(body.registration)):
                envelope.body = replace(body, member=any_member_proof(self.random, order.person))
        judgement = super().decide(envelope)
        self.refusals[judgement.decision.refusal] += 1
        return judgement


class OfficeMachine(RulesMachine):
    """Variant in which the organizer overtakes the waitlist, sells while closed, and changes prices."""

    def __init__(self, random: Random) -> None:
        super().__init__()
        self.random = random
        self.reached = Counter[str]()

    def step(self) -> None:
        event = self.partition.event(self.random.choice(self.generator.events))
        orders = [order for order in self.partition.state_of(event.id).registrations.values() if order]
        waiting = [order for order in orders if order.status is RegistrationStatus.WAITLISTED]
        roll = self.random.random()
        if roll < 0.06 and waiting:
            chosen = self.random.choice(self.random.choice([waiting, waiting, orders]))
            actor = self.random.choice([Actor.ORGANIZER] * 5 + [Actor.REGISTRANT])
            body = Approve(chosen.id, ahead_of_waitlist=True)
            self.decide(self.partition.envelope(body, event.id, actor=actor, holder=chosen.holder))
        elif 0.06 <= roll < 0.1:
            self.decide(self.partition.envelope(self.random.choice([CloseEvent(), OpenEvent()]), event.id))
        elif 0.1 <= roll < 0.15:
            ticket_types = tuple(
                replace(each, price_minor=each.price_minor * self.random.choice([1, 1, 3]) // 2)
                for each in event.spec.ticket_types
            )
            change = ChangeEvent(replace(event.spec, ticket_types=ticket_types), event.version)
            self.decide(self.partition.envelope(change, event.id))
        else:
            self.act(any_intent(self.random, self.scope))

    def decide(self, envelope: Envelope) -> Judgement:
        body = envelope.body
        if isinstance(body, Register) and envelope.id not in self.decided:
            body.while_closed, body.ahead_of_waitlist = True, self.random.random() < 0.15 or UNSET
            envelope.actor = self.random.choice([envelope.actor, Actor.ORGANIZER])
        state = self.partition.state.events.get(envelope.event)
        before = dict(state.registrations) if state else {}
        judgement = super().decide(envelope)
        for fact in judgement.facts:
            order = fact.registration
            if fact.reason == ADMITTED_AHEAD:
                self.reached["waiting admitted" if isinstance(body, Approve) else "guest admitted"] += 1
            elif fact.kind in NEWLY_SEATED and state and state.waiting.parties:
                self.reached["sold while closed"] += self.model.events[fact.event].skips_queue
            if order and fact.kind is FactKind.REGISTRATION_PROMOTED and (old := before.get(order.id)):
                self.reached["price lowered"] += order.items[0].price_minor < old.items[0].price_minor
        return judgement


# Skip Hypothesis' explain phase, which traces every line for minutes. The shrunk example is enough.
without_explaining = settings(phases=[phase for phase in Phase if phase is not Phase.explain])


class TestRulesMachine(RulesMachine.TestCase):  # type: ignore[misc, valid-type] # Hypothesis makes the class
    settings = without_explaining


class TestFewPromotionsMachine(FewPromotionsMachine.TestCase):  # type: ignore[misc, valid-type] # Hypothesis makes the class
    settings = without_explaining

    @pytest.fixture(autouse=True)
    def _few_promotions(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(limits, "PROMOTIONS_PER_DECISION", FewPromotionsMachine.promotions_max)


class TestPlainMachine(PlainMachine.TestCase):  # type: ignore[misc, valid-type] # Hypothesis makes the class
    settings = settings(without_explaining, max_examples=20)


@pytest.mark.alike(every=3)
@pytest.mark.parametrize("promotions_max", [limits.PROMOTIONS_PER_DECISION, 2])
@pytest.mark.parametrize("scope", [Scope.PLAIN, Scope.TICKETING])
@pytest.mark.parametrize("seed", range(30))
def test_rules_match_the_model_on_long_random_walks(
    monkeypatch: pytest.MonkeyPatch, promotions_max: int, scope: Scope, seed: int
):
    """Long walks reach states that Hypothesis' short sequences do not."""
    monkeypatch.setattr(limits, "PROMOTIONS_PER_DECISION", promotions_max)
    monkeypatch.setattr(RulesMachine, "scope", scope)
    random = Random(seed)
    machine = RulesMachine() if promotions_max > 2 else FewPromotionsMachine()
    machine.publish(random)
    for _ in range(120):
        machine.act(any_intent(random, machine.scope))
        machine.state_matches_model()


def test_exceptions_of_the_office_match_the_model_on_random_walks():
    reached = Counter[str]()
    for seed in range(40):
        random = Random(seed)
        machine = OfficeMachine(random)
        machine.publish(random)
        for _ in range(120):
            machine.step()
            machine.state_matches_model()
        reached += machine.reached
    kinds = ("waiting admitted", "guest admitted", "sold while closed", "price lowered")
    assert min(reached[kind] for kind in kinds) >= 5, reached


def test_rules_for_members_match_the_model_on_random_walks():
    refusals = Counter[Refusal | None]()
    for seed in range(20):
        random = Random(seed)
        machine = MembersMachine(random)
        machine.publish(random)
        for _ in range(120):
            machine.act(any_intent(random, machine.scope))
        machine.state_matches_model()
        refusals += machine.refusals
    assert min(refusals[Refusal.MEMBERSHIP_REQUIRED], refusals[Refusal.TICKETS_PER_MEMBER]) >= 10
