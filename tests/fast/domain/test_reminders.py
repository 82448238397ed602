"""Tests that event reminders are sent once per start time and lead time, and never after the start.

An event's `reminders` are lead times in hours. Commands go to an in-memory `Partition`, which returns a
decision and its facts. A reminder is one such fact, which `fan_out` maps to a mail to the attendees.
"""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from tests.support.domain.partition import NOW_MS, Partition, event_spec, fact_kinds
from veltrix.domain import commands, limits
from veltrix.domain.commands import Actor, Command
from veltrix.domain.events.event import EventSpec, EventStatus
from veltrix.domain.facts import FactKind
from veltrix.domain.mail.kinds import spec_of
from veltrix.domain.notices import expires_ms, fan_out
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.domain.outcomes import Outcome
from veltrix.domain.state import evolve
from veltrix.domain.validation.event import check_spec
from veltrix.domain.values import replace

HOUR_MS = 3_600_000
INITIAL_TIME = datetime.fromtimestamp(NOW_MS / 1000, UTC)


def spec_starting_in(hours: float, **changes: Any) -> EventSpec:
    """Return a ten-hour event that starts `hours` after the partition's initial time."""
    start = INITIAL_TIME + timedelta(hours=hours)
    end = start + timedelta(hours=10)
    return event_spec(
        time_zone="UTC",
        starts_local=f"{start:%Y-%m-%dT%H:%M}",
        ends_local=f"{end:%Y-%m-%dT%H:%M}",
        **changes,
    )


def remind(partition: Partition, event: str) -> bool:
    """Send the periodic `Remind` command, and return whether it produced a reminder."""
    judgement = partition.submit(commands.Remind(), event, actor=Actor.SYSTEM)
    assert judgement.decision.outcome is Outcome.ACCEPTED
    assert fact_kinds(judgement) in ([], [FactKind.EVENT_REMINDED])
    return bool(judgement.facts)


def test_default_reminder_is_sent_once_24_hours_before_the_start():
    partition = Partition()
    event = partition.create(spec_starting_in(30))
    partition.now_ms = NOW_MS + 6 * HOUR_MS - 1
    assert not remind(partition, event)
    partition.now_ms += 1
    assert remind(partition, event)
    assert not remind(partition, event)
    partition.now_ms += 20 * HOUR_MS
    assert not remind(partition, event)


def test_empty_reminder_list_disables_reminders():
    partition = Partition()
    event = partition.create(spec_starting_in(30, reminders=()))
    partition.now_ms += 29 * HOUR_MS
    assert not remind(partition, event)


def test_draft_cancelled_and_started_events_send_no_reminder():
    partition = Partition()
    draft, cancelled, begun = (
        partition.create(spec_starting_in(30, slug=slug), opened=slug != "a") for slug in "abc"
    )
    partition.submit(commands.CancelEvent(), cancelled)
    partition.now_ms += 30 * HOUR_MS - 1
    assert not remind(partition, draft)
    assert not remind(partition, cancelled)
    partition.now_ms += 1
    assert not remind(partition, begun)


def test_reminder_goes_to_confirmed_registrations_and_expires_at_the_start():
    partition = Partition()
    event = partition.create(spec_starting_in(30))
    partition.now_ms += 6 * HOUR_MS
    fact = partition.submit(commands.Remind(), event, actor=Actor.SYSTEM).facts[0]
    kind = fan_out(fact)
    assert kind is not None
    assert spec_of(kind).audience == {RegistrationStatus.CONFIRMED}
    assert expires_ms(fact) == NOW_MS + 30 * HOUR_MS


def test_too_many_duplicate_or_out_of_range_reminders_are_invalid():
    valid_spec = event_spec(reminders=(1, limits.REMINDER_MAX_H))
    assert check_spec(valid_spec) == []
    for invalid_hours in (
        tuple(range(1, limits.REMINDERS_MAX + 2)),
        (24, 24),
        (0,),
        (-1,),
        (limits.REMINDER_MAX_H + 1,),
    ):
        faults = check_spec(replace(valid_spec, reminders=invalid_hours))
        assert [fault.field for fault in faults] == ["reminders"]
        assert all(fault.code for fault in faults)


STATUS_COMMANDS: dict[str, Command] = {
    "open": commands.OpenEvent(),
    "close": commands.CloseEvent(),
    "call-off": commands.CancelEvent(),
}
STEPS = st.one_of(
    st.tuples(st.just("wait"), st.integers(0, 30 * HOUR_MS)),
    st.tuples(st.just("move"), st.integers(1, 200)),
    st.tuples(st.just("reminders"), st.none() | st.lists(st.integers(1, 60), max_size=3, unique=True)),
    st.tuples(st.sampled_from(["open", "close"]), st.none()),
    st.tuples(st.just("remind"), st.none()),
    st.tuples(st.just("remind"), st.none()),  # twice as often
)


@given(st.lists(STEPS, max_size=40), st.booleans())
def test_reminders_are_neither_repeated_nor_missed_under_random_changes(
    steps: list[tuple[str, object]], cancels: bool
):
    partition = Partition()
    event = partition.create(spec_starting_in(50))
    start_version = 0
    covered = set[tuple[int, int]]()
    last_ms = -1
    for action, value in [*steps, ("call-off", None) if cancels else ("remind", None), ("remind", None)]:
        spec = partition.event(event).spec
        if action == "wait":
            assert isinstance(value, int)
            partition.now_ms += value
        elif action == "move":
            assert isinstance(value, int)
            moved = spec_starting_in(value, reminders=spec.reminders)
            partition.submit(commands.ChangeEvent(moved, partition.event(event).version), event)
            start_version += moved.starts_ms() != spec.starts_ms()
        elif action == "reminders":
            hours = tuple(value) if isinstance(value, list) else None
            partition.submit(
                commands.ChangeEvent(replace(spec, reminders=hours), partition.event(event).version), event
            )
        elif action == "remind":
            hours = limits.REMINDERS_DEFAULT_H if spec.reminders is None else spec.reminders
            due = {
                lead_h
                for lead_h in hours
                if last_ms < spec.starts_ms() - lead_h * HOUR_MS <= partition.now_ms
            }
            expected = (
                bool(due)
                and partition.now_ms < spec.starts_ms()
                and partition.event(event).status in (EventStatus.OPEN, EventStatus.CLOSED)
            )
            assert remind(partition, event) == expected
            if expected:
                new = {(start_version, lead_h) for lead_h in due}
                assert not new & covered
                covered |= new
                last_ms = partition.now_ms
        else:
            partition.submit(STATUS_COMMANDS[action], event)
    assert (partition.event(event).status is EventStatus.CANCELLED) == cancels


@given(st.lists(STEPS, max_size=25))
def test_replica_built_from_facts_has_the_same_reminder_state(steps: list[tuple[str, object]]):
    partition = Partition()
    replica = Partition().state
    judgements = [partition.submit(commands.CreateEvent(spec_starting_in(50), "key_hash"))]
    event = judgements[-1].decision.event
    judgements.append(partition.submit(commands.OpenEvent(), event))
    for action, value in steps:
        if action == "wait":
            assert isinstance(value, int)
            partition.now_ms += value
        elif action == "remind":
            judgements.append(partition.submit(commands.Remind(), event, actor=Actor.SYSTEM))
    for judgement in judgements:
        for fact in judgement.facts:
            evolve(replica, fact)
    copy = replica.events[event]
    assert copy is not None
    assert copy.event == partition.event(event)
    assert copy.event.remind_ms() == partition.event(event).remind_ms()
