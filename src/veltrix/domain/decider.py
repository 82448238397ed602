"""Accepts or refuses the commands in one partition of the command log. `judge` is the entry point.

Suppose Ada cancels her ticket while Ben is on the waitlist. `judge` calls the handler ("step") for `Cancel`,
which only reads the state and returns a fact: Ada's registration is cancelled. `evolve` applies that fact to
the state. A seat is now free, so a second fact promotes Ben. The caller gets both facts to store, and one
`Decision`, which says that the command was accepted.

Replaying a log must give the same results. Time therefore comes from the log's timestamps (`log_time`), and a
partition keeps its numbered version of the business rules until an `AdoptRules` command changes it. Only the
versions in `RULES` decide. What older ones decided is sealed, and the commands after it get `BASE_RULES`.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import cast

from veltrix.domain import limits
from veltrix.domain.commands import (
    KIND_OF,
    Actor,
    AdoptRules,
    AttributeKey,
    ContinuePromotions,
    CorrectTime,
    CreateEvent,
    Envelope,
    Register,
)
from veltrix.domain.events.event import EventStatus
from veltrix.domain.facts import Fact, FactKind
from veltrix.domain.identifiers import arrival_number
from veltrix.domain.outcomes import KEY_SEPARATOR, Decision, Outcome, Refusal, StepResult
from veltrix.domain.rules.context import Context, refused
from veltrix.domain.rules.draws.drawing import is_drawing
from veltrix.domain.rules.draws.guard import guard_entries
from veltrix.domain.rules.granting import promotions
from veltrix.domain.rules.lookup import further_facts
from veltrix.domain.rules.posting import complete_fact
from veltrix.domain.rules.rescheduling import pending_commands
from veltrix.domain.rules.table import STEPS, Step, Steps
from veltrix.domain.rules_versions import NEW_COMMANDS, as_read_by
from veltrix.domain.state import EventState, PartitionState, evolve


class RulesUnknown(Exception):
    """The log requires a rules version that this process does not support, so it must not own the
    partition."""


@dataclass(slots=True)
class Judgement:
    """A decision with its facts, in order."""

    decision: Decision
    facts: list[Fact]
    needs_continuation: bool = False
    """Whether a `ContinuePromotions` command is needed to finish waitlist promotions or a draw."""


def _adopt_rules(context: Context, body: AdoptRules) -> StepResult:
    if body.version not in RULES:
        raise RulesUnknown(f"partition {context.state.partition} is to adopt rules version {body.version}")
    return StepResult([_adoption(body.version, context.envelope.organizer)])


def _adoption(version: int, organizer: str = "") -> Fact:
    return Fact(FactKind.RULES_ADOPTED, "", organizer, rules_version=version)


def _correct_time(context: Context, body: CorrectTime) -> StepResult:
    """Return no facts: the command's only effect is on log time, which `judge` has already corrected."""
    return StepResult([])


def _steps_of(version: int) -> Steps:
    """Return the handlers of the commands that a rules version knows."""
    steps: Steps = {**STEPS, AdoptRules: _adopt_rules, CorrectTime: _correct_time}
    return {kind: step for kind, step in steps.items() if NEW_COMMANDS.get(kind, version) <= version}


RULES: dict[int, Steps] = {
    version: _steps_of(version) for version in range(limits.BASE_RULES, limits.NEWEST_RULES + 1)
}
"""The rules versions that this process supports."""

PROMOTION_TRIGGERS = frozenset(
    {
        FactKind.EVENT_CHANGED,
        FactKind.EVENT_OPENED,
        FactKind.REGISTRATION_CANCELLED,
        FactKind.REGISTRATION_TICKET_CANCELLED,
        FactKind.REGISTRATION_EXPIRED,
        FactKind.REGISTRATION_RELEASED,
        FactKind.REGISTRATION_DELETED,
        FactKind.REGISTRATION_MOVED,
        FactKind.REGISTRATION_PROMOTED,
        FactKind.ADDON_EXPIRED,
    }
)
"""Facts after which free seats are offered to the waitlist: a seat became free, or the waitlist got
shorter."""


def log_time(previous_ms: int, append_ms: int, stamp_ms: int | None) -> int:
    """Return the time at which a command is decided: max(previous, min(append time, stamp + 5 s)).

    `append_ms` is the log broker's clock, and `stamp_ms` the clock of the service that accepted the request.
    Log time does not advance without a valid stamp, so a broker with a wrong clock cannot change it alone.
    """
    if stamp_ms is None or stamp_ms < 0 or append_ms <= previous_ms:
        return previous_ms
    return max(previous_ms, min(append_ms, stamp_ms + limits.STAMP_AHEAD_MS))


def corrected_time(previous_ms: int, append_ms: int, stamp_ms: int | None, ledger_ms: int) -> int:
    """Return log time after `correct_time`: the median of the log's, the sender's and the ledger's clock.

    One wrong clock therefore cannot move it. Log time goes back only if it is far ahead; small differences
    between clocks are normal and resolve themselves.
    """
    if stamp_ms is None or min(append_ms, stamp_ms, ledger_ms) < 0:
        return previous_ms
    median_ms = sorted((append_ms, stamp_ms, ledger_ms))[1]
    return previous_ms if 0 <= previous_ms - median_ms <= limits.TIME_BACK_MIN_MS else median_ms


def judge(state: PartitionState, envelope: Envelope, offset: int, append_ms: int) -> Judgement:
    """Decide the command at `offset` and apply its facts to `state`.

    Everything that `collect_needs` lists for the command must be loaded. Raises `RulesUnknown` for an
    unsupported rules version. Any other exception is a bug; the caller then sets the record aside.
    """
    rules_version = state.rules_in_force
    steps = RULES.get(rules_version)
    step = None if steps is None else steps.get(type(envelope.body))
    if step is None and steps is not None:  # the rules version is known, but predates this kind of command
        # Refuse the command as the release with these rules did, so that a replay gives the same result.
        return refuse_record(state, offset, Refusal.UNKNOWN_VERSION, f"kind {envelope.kind!r} is unknown")
    if rules_version < limits.NEWEST_RULES:
        envelope = _as_read_by(rules_version, envelope)
    now_ms = log_time(state.log_time_ms, append_ms, envelope.stamp_ms)
    if (original := state.decided.get(envelope.id)) is not None:
        decision = _duplicate_decision(state, envelope, offset, now_ms, original)
        _advance(state, offset, now_ms)
        return Judgement(decision, [])
    if step is None:
        raise RulesUnknown(f"partition {state.partition} is under rules version {rules_version}")
    if isinstance(envelope.body, CorrectTime):
        now_ms = _correct_log_time(state, envelope.stamp_ms, envelope.body, append_ms)
    prior_facts: list[Fact] = []
    if state.rules_version < limits.BASE_RULES:
        prior_facts, rules_version = _adopt_first_rules(state, envelope)
    event = _event_of(state, envelope)
    # Overdue promotions come first, so that a newcomer cannot take a seat that is due to the waitlist.
    overdue = _promote(state, event, now_ms, limits.PROMOTIONS_PER_DECISION, offering=False)
    prior_facts += overdue
    promotions_left = limits.PROMOTIONS_PER_DECISION - len(overdue)
    if event is not None and (event.event.spec.days or event.event.moves.rescheduled_ms):
        prior_facts += _decide_preceding(state, event, envelope, offset, now_ms)
    result = _decide(step, state, event, envelope, offset, now_ms)
    if result.preparation is not None:
        _apply(state, event, result.preparation, now_ms)
        prior_facts.append(result.preparation)
    offers_seats = isinstance(envelope.body, ContinuePromotions)  # whether the waitlist gets the free seats
    for fact in result.facts:
        _apply(state, event, fact, now_ms)
        offers_seats = offers_seats or fact.kind in PROMOTION_TRIGGERS
    while result.then is not None:
        result = _with_follow_up(state, event, result, result.then(), now_ms)
    promoted = _promote(state, event, now_ms, promotions_left, offering=True) if offers_seats else []
    facts = [*prior_facts, *result.facts, *promoted]
    assert len(facts) <= limits.FACTS_PER_DECISION, "a decision is bounded"
    decision = _first_decision(state.partition, rules_version, envelope, offset, now_ms, result)
    if facts:
        decision.facts, decision.first_seq = len(facts), state.next_seq
        if result.facts:
            decision.own_seq = state.next_seq + len(prior_facts)
        state.next_seq += len(facts)
    state.decided[envelope.id] = decision
    _advance(state, offset, now_ms)
    is_unfinished = event is not None and (
        (len(promoted) == promotions_left and bool(promotions(event, now_ms, 1, offering=offers_seats)))
        or is_drawing(event.event, now_ms)
    )
    return Judgement(decision, facts, is_unfinished)


def refuse_record(
    state: PartitionState,
    offset: int,
    refusal: Refusal,
    detail: str,
    envelope: Envelope | None = None,
) -> Judgement:
    """Refuse a log record that is invalid or whose decision raised an error, and advance the offset."""
    decision = Decision(
        partition=state.partition,
        offset=offset,
        outcome=Outcome.QUARANTINED if refusal is Refusal.QUARANTINED else Outcome.REFUSED,
        log_time_ms=state.log_time_ms,
        rules_version=state.rules_in_force,
        refusal=refusal,
        detail=detail[: limits.DETAIL_MAX_CHARS],
    )
    if envelope is not None:
        decision.kind = envelope.kind
        decision.organizer = envelope.organizer
        decision.event = envelope.event
        decision.person = envelope.person
        decision.key_id = unused_keys(envelope)
        decision.fingerprint = envelope.fingerprint
        if envelope.id not in state.decided:
            decision.command = envelope.id
            state.decided[envelope.id] = decision
    _advance(state, offset, state.log_time_ms)
    return Judgement(decision, [])


def _adopt_first_rules(state: PartitionState, envelope: Envelope) -> tuple[list[Fact], int]:
    """Give supported rules to a partition that has none. Return the facts, and the version of the decision.

    A new partition begins with `AdoptRules`. After sealed history, any command may come first.
    """
    if isinstance(envelope.body, AdoptRules):
        return [], envelope.body.version
    adoption = _adoption(limits.BASE_RULES)
    evolve(state, adoption)
    return [adoption], limits.BASE_RULES


def _event_of(state: PartitionState, envelope: Envelope) -> EventState | None:
    """Return the command's event. Deleted events and those of other organizers do not exist for it."""
    event = state.events.get(envelope.event)
    if event is None or event.event.organizer != envelope.organizer:
        return None
    return None if event.event.status is EventStatus.DELETED else event


def _as_read_by(rules_version: int, envelope: Envelope) -> Envelope:
    """Return the command as a process with this older rules version would have read it."""
    body = as_read_by(rules_version, envelope.body)
    return envelope if body is envelope.body else replace(envelope, body=body)


def _decide(
    step: Step,
    state: PartitionState,
    event: EventState | None,
    envelope: Envelope,
    offset: int,
    now_ms: int,
) -> StepResult:
    """Run the command's handler, which does not change the state. Refuse the command of an unknown event."""
    if event is None and not _needs_no_event(envelope):
        return refused(Refusal.UNKNOWN_EVENT, f"there is no event {envelope.event}")
    by_registrant = envelope.actor is Actor.REGISTRANT
    arrival = arrival_number(state.generation, offset)
    context = Context(state, cast(EventState, event), envelope, arrival, now_ms, by_registrant)
    result = step(context, envelope.body)
    # A verifiable draw refuses decisions that would change its locked entries.
    draw = None if event is None else event.event.spec.draw
    return guard_entries(context, result) if draw is not None and draw.proves_winners else result


def _with_follow_up(
    state: PartitionState,
    event: EventState | None,
    result: StepResult,
    follow_up: StepResult,
    now_ms: int,
) -> StepResult:
    """Apply the facts of a step that needed the result's facts applied, and add them to the result."""
    for fact in follow_up.facts:
        _apply(state, event, fact, now_ms)
    return StepResult(result.facts + follow_up.facts, result.refusal, result.detail, follow_up.then)


def _decide_preceding(
    state: PartitionState, event: EventState, envelope: Envelope, offset: int, now_ms: int
) -> list[Fact]:
    """Run the implicit commands that must precede this command, such as pending day refunds.

    Only an event with days or a rescheduling can have such commands. Their facts remain even if the command
    itself is refused.
    """
    facts: list[Fact] = []
    for command in pending_commands(event, envelope.body):
        context = Context(
            state, event, envelope, arrival_number(state.generation, offset), now_ms, by_registrant=False
        )
        for fact in STEPS[type(command)](context, command).facts:
            _apply(state, event, fact, now_ms)
            facts.append(fact)
    return facts


def _correct_log_time(state: PartitionState, stamp_ms: int | None, body: CorrectTime, append_ms: int) -> int:
    """Return the corrected log time. If time moves back, mark all waitlists to be checked again."""
    now_ms = corrected_time(state.log_time_ms, append_ms, stamp_ms, body.ledger_ms)
    if now_ms < state.log_time_ms:
        for event in state.events.values():
            if event is not None:
                event.is_waitlist_checked = False
    return now_ms


def _needs_no_event(envelope: Envelope) -> bool:
    return isinstance(envelope.body, AdoptRules | CorrectTime) or (
        isinstance(envelope.body, CreateEvent) and not envelope.event
    )


def _first_decision(
    partition: int, rules_version: int, envelope: Envelope, offset: int, now_ms: int, result: StepResult
) -> Decision:
    """Build the decision for a command seen for the first time. The caller adds the fact sequence numbers.

    The decision's subject is the id of the registration concerned or, if there is none, of the event.
    """
    body = envelope.body
    first_fact = result.facts[0] if result.facts else None
    if result.refusal is None:
        payload = getattr(body, "payload", None)
        key_id = None if payload is None else payload.key_id
    else:
        key_id = unused_keys(envelope)
    if type(body) is AttributeKey and result.refusal is None:
        key_id = body.key_id
    if first_fact is None:
        subject = getattr(body, "registration", "") or envelope.event
    elif first_fact.registration is not None:
        subject = first_fact.registration.id
        # A transferred ticket becomes a new registration, which its recipient must be able to find. The fact
        # about that registration follows the fact about the old one.
        next_fact = result.facts[1] if len(result.facts) > 1 else first_fact
        if next_fact.kind is FactKind.REGISTRATION_RECEIVED and next_fact.registration is not None:
            subject = next_fact.registration.id
    else:
        subject = first_fact.event
    return Decision(  # positional arguments take half the time, and every command gets a decision
        partition,
        offset,
        Outcome.ACCEPTED if result.refusal is None else Outcome.REFUSED,
        now_ms,
        rules_version,
        envelope.id,
        KIND_OF[type(body)],
        result.refusal,
        result.detail,
        envelope.organizer,
        envelope.event or (first_fact.event if first_fact is not None else ""),
        subject,
        getattr(body, "person", None),
        key_id,
        envelope.fingerprint,
    )


def _duplicate_decision(
    state: PartitionState, envelope: Envelope, offset: int, now_ms: int, original: Decision
) -> Decision:
    """Build the decision for a command id that was already decided as `original`.

    The id derives from the client's idempotency key. The same request body (`fingerprint`) means a retry;
    another body means that the client reused its idempotency key.
    """
    is_same_request = original.fingerprint == envelope.fingerprint
    key_id = unused_keys(envelope)
    if key_id is not None and _first_key(key_id) == _first_key(original.key_id or ""):
        key_id = None  # the same record, appended twice: its key is in use and belongs to the first decision
    return Decision(
        partition=state.partition,
        offset=offset,
        outcome=Outcome.DUPLICATE if is_same_request else Outcome.KEY_REUSED,
        log_time_ms=now_ms,
        rules_version=state.rules_in_force,
        command=envelope.id,
        kind=envelope.kind,
        organizer=envelope.organizer,
        event=envelope.event or original.event,
        subject=original.subject,
        person=envelope.person,
        key_id=key_id,
        fingerprint=envelope.fingerprint,
        original=original.offset,
    )


def _first_key(joined_key_ids: str) -> str:
    return joined_key_ids.partition(KEY_SEPARATOR)[0]


def unused_keys(envelope: Envelope) -> str | None:
    """Return the encryption key ids of a command that was not accepted, joined by `KEY_SEPARATOR`.

    Each command's personal data has its own key. No registration will refer to these keys, so the decision
    lists them for later destruction.
    """
    if envelope.payload is None:
        return None
    keys = [envelope.payload.key_id]
    body = envelope.body
    if isinstance(body, Register) and body.guests:
        keys += [guest.payload.key_id for guest in body.guests if guest is not None]
    if isinstance(body, Register) and body.invoice:
        keys.append(body.invoice.payload.key_id)
    return KEY_SEPARATOR.join(keys)


def _promote(
    state: PartitionState,
    event: EventState | None,
    now_ms: int,
    limit: int,
    *,
    offering: bool,
) -> list[Fact]:
    """Apply and return up to `limit` facts that promote waitlisted orders.

    `is_waitlist_checked` means that the last attempt found nothing. `offering` forces a new attempt, because
    seats were freed or the waitlist changed.
    """
    if event is None or not event.waiting.parties or not limit:
        return []
    # A waitlisted ticket lapses when its day or slot is over, so time alone can create work.
    may_lapse = event.lapses.are_possible
    if event.is_waitlist_checked and not offering and not (may_lapse and event.first_lapsed(now_ms)):
        return []
    promoted: list[Fact] = []
    while facts := promotions(event, now_ms, limit - len(promoted), offering=offering):
        for fact in facts:
            _apply(state, event, fact, now_ms)
            promoted.append(fact)
            if fact.together:  # the fact changed several items, and each further item gets a fact too
                for further in further_facts(event, fact, fact.together[1:], now_ms):
                    _apply(state, event, further, now_ms)
                    promoted.append(further)
        if len(promoted) == limit:
            event.is_waitlist_checked = False
            return promoted
        # The promoted orders may still be waitlisted for add-ons, so run another round.
    event.is_waitlist_checked = True
    return promoted


def _apply(state: PartitionState, event: EventState | None, fact: Fact, now_ms: int) -> None:
    """Add derived data, such as a corrected invoice, to a fact, and apply the fact to the state."""
    if event is not None:
        complete_fact(event, fact, now_ms)
    evolve(state, fact)


def _advance(state: PartitionState, offset: int, now_ms: int) -> None:
    state.next_offset = offset + 1
    state.log_time_ms = now_ms
