"""Tests of setting log time (the clock by which commands are decided) back after the system clock ran ahead.

Holds created under the wrong time keep their intended length.

A hold is a seat reservation with a deadline. Commands go to an in-memory `Partition`, which returns a
decision and its facts. Its clock starts at `NOW_MS`, and tests advance it to simulate the wrong time.
"""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.domain.partition import NOW_MS, Partition, event_spec, fact_kinds
from veltrix.domain import commands, limits
from veltrix.domain.commands import Actor
from veltrix.domain.decider import corrected_time
from veltrix.domain.events.event import EventStatus, Holds, Waitlist, Window
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import addressees, existed_at_change
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.values import replace

DAY_S = 24 * 3600
times = st.integers(0, 2**48)


@pytest.fixture
def partition() -> Partition:
    return Partition()


def set_clocks_back(partition: Partition, *, by_s: float) -> None:
    """Set all clocks back, and log time with them."""
    partition.advance_time(-by_s)
    judgement = partition.submit(commands.CorrectTime(partition.now_ms), actor=Actor.SYSTEM)
    assert (judgement.decision.outcome, judgement.facts) == (Outcome.ACCEPTED, [])


def correct_hold(partition: Partition, event: str, registration: str, ahead_s: float) -> list[Fact]:
    """Send `CorrectHold` for a hold created while the clock was `ahead_s` ahead, and return the facts."""
    number = partition.registration(registration).hold_number
    body = commands.CorrectHold(registration, number, round(ahead_s * 1000))
    return partition.submit(body, event, actor=Actor.SYSTEM).facts


def test_correction_sets_log_time_back_and_reopens_a_sales_window(partition: Partition):
    partition.advance_time(DAY_S)
    closes_ms = NOW_MS + 3600_000
    event = partition.create(event_spec(windows=(Window(opens_ms=None, closes_ms=closes_ms),)))
    assert partition.register(event).decision.refusal is Refusal.WINDOW_OVER
    set_clocks_back(partition, by_s=DAY_S)
    assert partition.state.log_time_ms == NOW_MS
    assert partition.register(event).decision.refusal is None


@given(times, st.tuples(times, times, times), st.integers(0, 2), times)
def test_one_wrong_clock_cannot_move_log_time_beyond_the_other_two(
    previous: int, clocks: tuple[int, int, int], wrong_index: int, wrong_ms: int
):
    """`corrected_time` takes the previous log time and the readings of three clocks."""
    readings = [*clocks]
    readings[wrong_index] = wrong_ms
    now = corrected_time(previous, *readings)
    others = [clock for number, clock in enumerate(readings) if number != wrong_index]
    assert now == previous or min(others) <= now <= max(others)


def test_small_difference_does_not_set_log_time_back():
    """Clocks always differ slightly, so log time stands still until they catch up."""
    back_ms = limits.TIME_BACK_MIN_MS
    assert corrected_time(NOW_MS, *[NOW_MS - back_ms] * 3) == NOW_MS
    assert corrected_time(NOW_MS, *[NOW_MS - back_ms - 1] * 3) == NOW_MS - back_ms - 1
    assert corrected_time(NOW_MS, *[NOW_MS + 1] * 3) == NOW_MS + 1
    assert corrected_time(NOW_MS, append_ms=0, stamp_ms=None, ledger_ms=0) == NOW_MS


def test_duplicate_correction_does_not_set_log_time_back_again(partition: Partition):
    partition.create(event_spec())
    partition.advance_time(DAY_S)
    partition.create(event_spec(slug="wrong"))
    set_clocks_back(partition, by_s=DAY_S)
    envelope, _ = partition.log[-1]
    partition.advance_time(3600)
    partition.create(event_spec(slug="later"))
    assert partition.judge(envelope).decision.outcome is Outcome.DUPLICATE
    assert partition.state.log_time_ms == NOW_MS + 3_600_000


def test_hold_created_under_the_wrong_time_keeps_its_length(partition: Partition):
    """The registrant is sent the corrected deadline, not a notice of an extension."""
    partition.advance_time(DAY_S)
    event = partition.create(event_spec(holds=Holds(ttl_s=600)))
    registration = partition.registered(event)
    partition.advance_time(60)
    set_clocks_back(partition, by_s=DAY_S)
    [fact] = correct_hold(partition, event, registration, DAY_S)
    held = partition.registration(registration)
    assert (fact.kind, held.status) == (FactKind.REGISTRATION_HOLD_EXTENDED, RegistrationStatus.HELD)
    assert held.hold_deadline_ms == NOW_MS + 600_000
    assert [addressee.kind for addressee in addressees(fact)] == [NoticeKind.HELD]
    assert correct_hold(partition, event, registration, DAY_S) == [], "the deadline is already correct"


def test_hold_created_under_the_correct_time_is_unchanged(partition: Partition):
    event = partition.create(event_spec(holds=Holds(2 * DAY_S)))
    registration = partition.registered(event)
    partition.advance_time(DAY_S)
    partition.create(event_spec(slug="wrong"))
    set_clocks_back(partition, by_s=DAY_S)
    assert correct_hold(partition, event, registration, DAY_S) == []
    assert partition.registration(registration).hold_deadline_ms == NOW_MS + 2 * DAY_S * 1000


def test_hold_restarts_in_full_if_the_clock_error_is_unknown(partition: Partition):
    """Only the process that corrected the time knows the error. Too long a hold is the safer mistake."""
    partition.advance_time(DAY_S)
    event = partition.create(event_spec(holds=Holds(ttl_s=600)))
    registration = partition.registered(event)
    partition.advance_time(60)
    set_clocks_back(partition, by_s=DAY_S)
    assert correct_hold(partition, event, registration, ahead_s=0)
    assert partition.registration(registration).hold_deadline_ms == NOW_MS + 60_000 + 600_000


def test_hold_shortened_by_the_event_end_regains_its_length(partition: Partition):
    """By the wrong clock the event was nearly over, by the right one it is not."""
    partition.advance_time(-partition.now_ms / 1000 + event_spec().ends_ms() / 1000 - 60)
    event = partition.create(event_spec(holds=Holds(ttl_s=600)))
    registration = partition.registered(event)
    assert partition.registration(registration).hold_deadline_ms == event_spec().ends_ms()
    set_clocks_back(partition, by_s=DAY_S)
    assert correct_hold(partition, event, registration, DAY_S)
    assert partition.registration(registration).hold_deadline_ms == partition.now_ms + 600_000


def test_correction_does_not_undo_expiries_or_the_end_of_an_event(partition: Partition):
    event = partition.create(event_spec(holds=Holds(ttl_s=60)))
    registration = partition.registered(event)
    until_end_s = (event_spec().ends_ms() - partition.now_ms) / 1000
    partition.advance_time(until_end_s)
    partition.submit(commands.ExpireHold(registration, hold_number=1), event, actor=Actor.SYSTEM)
    partition.submit(commands.EndEvent(), event, actor=Actor.SYSTEM)
    set_clocks_back(partition, by_s=until_end_s)
    assert partition.statuses(event) == ["expired"]
    assert partition.event(event).status is EventStatus.ENDED


def test_waitlist_resumes_if_the_event_only_seemed_to_be_over(partition: Partition):
    event = partition.create(event_spec(capacity=1, waitlist=Waitlist(size=5)))
    first, second = partition.registered(event), partition.registered(event)
    until_end_s = (event_spec().ends_ms() - partition.now_ms) / 1000
    partition.advance_time(until_end_s)
    partition.submit(commands.Cancel(first), event)
    # `settled` means that no waitlist promotion is pending.
    assert partition.state_of(event).is_waitlist_checked
    set_clocks_back(partition, by_s=until_end_s)
    assert fact_kinds(partition.submit(commands.OpenEvent(), event)) == [FactKind.REGISTRATION_PROMOTED]
    assert partition.registration(second).status is RegistrationStatus.CONFIRMED


def test_cancellation_notice_goes_by_log_order_not_by_time(partition: Partition):
    """The registration precedes the cancellation in the log, although its timestamp is a day later."""
    partition.advance_time(DAY_S)
    event = partition.create(event_spec())
    early = partition.registered(event)
    set_clocks_back(partition, by_s=DAY_S)
    judgement = partition.submit(commands.CancelEvent(), event)
    decision, [fact] = judgement.decision, judgement.facts
    numbered = NumberedFact(
        partition=0,
        seq=1,
        offset=decision.offset,
        command=decision.command,
        log_time_ms=decision.log_time_ms,
        trace="",
        fact=fact,
    )
    assert existed_at_change(partition.registration(early), numbered)
    later = replace(partition.registration(early), arrival=decision.offset + 1)
    assert not existed_at_change(later, numbered)
