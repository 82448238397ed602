"""Tests how a partition gets its rules version, and that the two versions differ only as the tables say.

`NEW_COMMANDS` and `NEW_FIELDS` list what the base version lacks. Some tests patch the tables to declare an
existing command or field as new.
"""

from random import Random

import pytest

from tests.support.domain.partition import NOW_MS, Partition, event_spec, fact_kinds, partition_with_rules
from tests.support.domain.random_commands import CommandGenerator, any_intent, any_spec
from tests.support.released.rules_replay import decide
from veltrix.domain import commands, decider
from veltrix.domain.decider import RulesUnknown
from veltrix.domain.events.event import TicketType
from veltrix.domain.facts import FactKind
from veltrix.domain.limits import BASE_RULES, NEWEST_RULES
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.rules.context import Context
from veltrix.domain.rules_versions import NEW_COMMANDS, NEW_FIELDS, required_rules
from veltrix.domain.values import replace
from veltrix.formats.encoding.wire import encode_command

NO_RULES, SEALED_RULES = 0, BASE_RULES - 1
both_versions = pytest.mark.parametrize("version", [BASE_RULES, NEWEST_RULES])


def sealed_partition():
    """Return a partition whose history ends under sealed rules, and its open event."""
    partition = Partition()
    event = partition.create(event_spec())
    partition.state.rules_version = SEALED_RULES
    return partition, event


def decide_record(partition, record):
    """Decide a log record as processing does. Return its outcome, refusal, version and number of facts."""
    decision = decide(partition.state, NOW_MS, record).decision
    return tuple(decision[name] for name in ("outcome", "refusal", "rules_version", "facts"))


def adopt(partition, version):
    return decide_record(partition, encode_command(partition.envelope(commands.AdoptRules(version))))


@both_versions
@pytest.mark.parametrize("before", [NO_RULES, SEALED_RULES])
def test_first_adoption_is_decided_by_the_version_that_it_adopts(before, version):
    """An older version in the decision would make it part of the sealed history."""
    partition = partition_with_rules(before)
    judgement = partition.submit(commands.AdoptRules(version))
    assert [(fact.kind, fact.rules_version) for fact in judgement.facts] == [
        (FactKind.RULES_ADOPTED, version)
    ]
    assert judgement.decision.rules_version == partition.state.rules_version == version


def test_later_adoption_is_decided_by_the_version_that_it_replaces():
    partition = partition_with_rules(BASE_RULES)
    assert adopt(partition, NEWEST_RULES) == (Outcome.ACCEPTED, None, BASE_RULES, 1)
    assert partition.state.rules_version == NEWEST_RULES


@pytest.mark.parametrize(
    ("command", "refusal", "own_kinds"),
    [
        (commands.CloseEvent(), None, [FactKind.EVENT_CLOSED]),
        (commands.OpenEvent(), None, []),
        (commands.CorrectTime(NOW_MS), None, []),
        (commands.Cancel("reg_unknown"), Refusal.UNKNOWN_REGISTRATION, []),
    ],
)
def test_first_command_after_sealed_history_adopts_the_base_rules(command, refusal, own_kinds):
    partition, event = sealed_partition()
    seq = partition.state.next_seq
    judgement = partition.submit(command, event)
    decision = judgement.decision
    assert fact_kinds(judgement) == [FactKind.RULES_ADOPTED, *own_kinds]
    assert (decision.refusal, decision.first_seq) == (refusal, seq)
    assert decision.own_seq == (seq + 1 if own_kinds else None)
    assert judgement.facts[0].rules_version == decision.rules_version == BASE_RULES
    assert FactKind.RULES_ADOPTED not in fact_kinds(partition.register(event))


@pytest.mark.parametrize(
    ("record_of", "outcome", "refusal"),
    [
        (encode_command, Outcome.DUPLICATE, None),
        (lambda sent: encode_command(replace(sent, fingerprint="other")), Outcome.KEY_REUSED, None),
        (lambda sent: encode_command(sent)[:-9], Outcome.REFUSED, Refusal.MALFORMED),
        (
            lambda sent: encode_command(sent).replace(b'"open_event"', b'"unheard_of"'),
            Outcome.REFUSED,
            Refusal.UNKNOWN_VERSION,
        ),
    ],
    ids=["duplicate", "reused key", "undecodable", "unknown kind"],
)
def test_record_that_reaches_no_rule_ends_sealed_history_and_leaves_the_adoption_to_the_next(
    record_of, outcome, refusal
):
    partition, event = sealed_partition()
    sealed_envelope, _ = partition.log[-1]
    assert decide_record(partition, record_of(sealed_envelope)) == (outcome, refusal, BASE_RULES, 0)
    assert fact_kinds(partition.register(event)) == [FactKind.RULES_ADOPTED, FactKind.REGISTRATION_CONFIRMED]
    assert partition.state.rules_version == BASE_RULES


@pytest.mark.parametrize(
    ("before", "requested", "deciding"),
    [
        (NEWEST_RULES, BASE_RULES, NEWEST_RULES),
        (BASE_RULES, SEALED_RULES, BASE_RULES),
        (SEALED_RULES - 1, SEALED_RULES, BASE_RULES),  # the update left this adoption undecided
        (NO_RULES, SEALED_RULES, BASE_RULES),
    ],
)
def test_older_rules_are_refused_without_stopping_the_partition(before, requested, deciding):
    partition = partition_with_rules(before)
    assert adopt(partition, requested) == (Outcome.REFUSED, Refusal.MALFORMED, deciding, 0)
    assert partition.state.rules_version == before
    assert adopt(partition, NEWEST_RULES)[0] == Outcome.ACCEPTED


@pytest.mark.parametrize("before", [NO_RULES, SEALED_RULES, NEWEST_RULES])
def test_adopting_unknown_rules_raises_and_decides_nothing(before):
    partition = partition_with_rules(before)
    with pytest.raises(RulesUnknown):
        partition.submit(commands.AdoptRules(NEWEST_RULES + 1))
    assert (partition.state.rules_version, partition.state.next_offset) == (before, 0)


def test_partition_under_unknown_rules_raises_instead_of_deciding():
    with pytest.raises(RulesUnknown):
        partition_with_rules(NEWEST_RULES + 1).create(event_spec())


@pytest.mark.parametrize("seed", range(8))
def test_both_versions_decide_alike_apart_from_the_tables(seed, monkeypatch):
    """Without any `Fix`, a command that needs no new kind or field has the same result under both."""
    monkeypatch.setattr(Context, "has", lambda context, fix: False)
    random, newest, base = Random(seed), Partition(), partition_with_rules(BASE_RULES)

    def decide_alike(envelope):
        base.now_ms = newest.now_ms
        expected, actual = newest.judge(envelope), base.judge(envelope)
        assert replace(actual.decision, rules_version=NEWEST_RULES) == expected.decision
        assert (actual.facts, actual.needs_continuation) == (expected.facts, expected.needs_continuation)
        return expected.decision.event

    specs = [any_spec(random, slug) for slug in ("first", "second")]
    events = [decide_alike(newest.envelope(commands.CreateEvent(spec, "key_hash"))) for spec in specs]
    for event in events:
        decide_alike(newest.envelope(commands.OpenEvent(), event))
    generator = CommandGenerator(newest, events)
    for _ in range(200):
        envelope = generator.envelope(any_intent(random))
        if envelope is not None and required_rules(envelope.body) == BASE_RULES:
            decide_alike(envelope)
    assert base.state.next_seq > 50


@both_versions
def test_new_command_is_refused_as_unknown_before_its_version(monkeypatch, version):
    """The release with the base rules could not decode the command, and a replay must match."""
    monkeypatch.setitem(NEW_COMMANDS, commands.CloseEvent, NEWEST_RULES)
    monkeypatch.setitem(decider.RULES, version, decider._steps_of(version))
    partition = partition_with_rules(version)
    event = partition.create(event_spec())
    partition.advance_time(1)
    decision = partition.submit(commands.CloseEvent(), event).decision
    assert required_rules(commands.CloseEvent()) == NEWEST_RULES
    if version == NEWEST_RULES:
        assert decision.refusal is None
    else:
        assert (decision.refusal, decision.detail) == (
            Refusal.UNKNOWN_VERSION,
            "kind 'close_event' is unknown",
        )
        assert (decision.command, decision.kind, decision.event, decision.facts) == ("", "", "", 0)
        assert partition.state.log_time_ms == NOW_MS


@pytest.mark.parametrize(("version", "seats_left"), [(BASE_RULES, 0), (NEWEST_RULES, 1)])
def test_new_field_of_a_command_is_ignored_before_its_version(monkeypatch, version, seats_left):
    """`ticket_number=1` cancels one of two tickets. Without the field, the whole order is cancelled."""
    monkeypatch.setitem(NEW_FIELDS, commands.Cancel, {"ticket_number": NEWEST_RULES})
    partition = partition_with_rules(version)
    event = partition.create(event_spec())
    registration = partition.registered(event, "std", "std")
    partition.submit(commands.Cancel(registration, ticket_number=1), event)
    assert partition.state_of(event).pools["main"].taken == seats_left


@both_versions
def test_new_field_within_an_event_is_ignored_before_its_version(monkeypatch, version):
    """Only an event that sets the field (here the tax rate) needs the newest version."""
    monkeypatch.setitem(NEW_FIELDS, TicketType, {"tax_bp": NEWEST_RULES})
    plain = event_spec()
    taxed = replace(plain, ticket_types=(replace(plain.ticket_types[0], tax_bp=700),))
    partition = partition_with_rules(version)
    assert partition.event(partition.create(taxed)).spec == (taxed if version == NEWEST_RULES else plain)
    required = [required_rules(commands.CreateEvent(spec, "")) for spec in (plain, taxed)]
    assert required == [BASE_RULES, NEWEST_RULES]
