"""Tests for mail budgets, an account's sending limits per minute, hour and day.

Usage is a list of (time, number of mails) pairs. The async tests use a fake provider whose reply function
returns an SMTP error, or "" to accept. Its `register(n)` queues n mails, and `wait(n, step_s)` advances the
clock n times while sending.
"""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.notification.provider import create_mail_provider
from veltrix.domain.limits import DAY_MS
from veltrix.domain.mail.budget import MailBudget, compact_usage
from veltrix.domain.mail.spec import Priority


def max_in_window(times_ms: list[int], period_ms: int) -> int:
    return max(sum(start <= at_ms <= start + period_ms for at_ms in times_ms) for start in times_ms)


def send_times_ms(budget: MailBudget, priority: Priority, gaps_ms: list[int]) -> list[int]:
    """Return the send times of mails that are each sent as soon as the budget allows."""
    usage = []
    times_ms = []
    now_ms = 0
    for gap_ms in gaps_ms:
        now_ms = budget.due_ms(usage, priority, now_ms=now_ms + gap_ms)
        usage = compact_usage([*usage, (now_ms, 1)], now_ms)
        times_ms.append(now_ms)
    return times_ms


@given(
    st.tuples(st.integers(1, 5), st.integers(1, 12), st.integers(1, 30)),
    st.lists(st.sampled_from([0, 300, 20_000, 900_000, DAY_MS // 3]), min_size=1, max_size=70),
)
def test_no_sliding_window_exceeds_its_limit(period_limits, gaps_ms):
    times_ms = send_times_ms(MailBudget(*period_limits), Priority.TICKET, gaps_ms)
    for period_ms, limit in zip((60_000, 3_600_000, DAY_MS), period_limits, strict=True):
        assert max_in_window(times_ms, period_ms) <= limit


@pytest.mark.parametrize(
    "budget",
    [
        MailBudget(per_day=500),
        MailBudget(per_minute=30, per_hour=0, per_day=10_000),
        MailBudget(per_minute=10, per_hour=50, per_day=300),
        MailBudget(per_hour=1),
    ],
)
def test_forecast_matches_the_actual_send_time_within_two_percent(budget):
    """The forecast is for the last of 620 mails, which has 619 ahead of it."""
    assert budget.due_ms([], Priority.BULK, now_ms=0, ahead=619) == pytest.approx(
        send_times_ms(budget, Priority.BULK, [0] * 620)[-1], rel=0.02
    )


async def test_processes_share_the_budget_and_use_all_of_it():
    """Two processes send 100 mails at five a minute, which takes about 20 minutes.

    They must not claim the whole queue again whenever one more mail may be sent. A mail's `fence` counter
    rises by two for each finished claim.
    """
    provider = await create_mail_provider("RCPT", lambda _: "", processes=2, budget=MailBudget(per_minute=5))
    await provider.register(100)
    await provider.wait(20 * 35, step_s=2)
    assert await provider.statuses() == {"accepted": 100}
    assert max_in_window(provider.accepted_ms, 60_000) == 5
    claims = sum(entry.fence // 2 for entry in provider.notices._entries.values())
    assert claims < 600


async def test_unsent_mails_use_no_budget():
    provider = await create_mail_provider("RCPT", lambda _: "421 4.3.2 later", budget=MailBudget(per_day=3))
    await provider.register(6)
    await provider.wait(10, step_s=60)
    provider.reply = lambda number: "550 5.1.1 unknown" if number < 2 else ""
    await provider.wait(70, step_s=60)
    assert len(provider.accepted_ms) == 3


def test_future_usage_after_a_clock_correction_blocks_for_only_one_period():
    usage = compact_usage([(100 * DAY_MS, 5)], now_ms=0)
    assert MailBudget(per_minute=5).due_ms(usage, Priority.TICKET, now_ms=0) < 70_000
