"""Tests for what circuit breakers log and store when a webhook endpoint fails, recovers or is gone.

A notice is a queued webhook, and a `Target` is the stored breaker state of its endpoint. Each worker collects
results with `record(notice, attempt, latency in seconds)`, and `flush()` merges them into the shared store.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from tests.support.manual_clock import ManualClock
from tests.support.notification.webhooks import DOWN, OK, WebhookHarness, endpoint
from veltrix.adapters.memory import MemoryNotices
from veltrix.domain import limits
from veltrix.domain.circuit_breakers import Target, TargetState
from veltrix.observability.logging import captured
from veltrix.ports.notification.channel import Attempt, SendOutcome
from veltrix.ports.notification.notices import Notice
from veltrix.services.notification.circuit_breaker import CircuitBreakers

GONE = Attempt(SendOutcome.REFUSED, "410 Gone", code=410, gone=True)


async def create_webhook_notice() -> Notice:
    """Return a webhook notice for endpoint `ep_1`."""
    harness = await WebhookHarness.build(lambda post: OK, endpoint())
    await harness.register(1)
    [webhook] = await harness.hooks()
    return webhook.notice


def breaker_log_lines(lines: list[dict[str, Any]]) -> list[tuple[str, str, str]]:
    """Return the level, message and detail of each log line about a target."""
    return [(line["level"], line["message"], line.get("detail", "")) for line in lines if "target" in line]


async def test_each_breaker_transition_is_logged_once_across_workers():
    webhook = await create_webhook_notice()
    store = MemoryNotices()
    clock = ManualClock()
    workers = [CircuitBreakers(store, store, clock), CircuitBreakers(store, store, clock)]
    with captured() as lines:
        for _ in range(limits.BREAKER_FAILURES):
            for breakers in workers:
                breakers.record(webhook, DOWN, seconds=0.1)
        for breakers in workers:
            await breakers.flush()
        assert breaker_log_lines(lines) == [("warning", "breaker_opened", "connection refused")]
        for _ in range(2):
            for breakers in workers:
                breakers.record(webhook, OK, seconds=0.1)
                await breakers.flush()
        workers[1].record(webhook, GONE, seconds=0.1)
        await workers[1].flush()
    assert breaker_log_lines(lines)[1:] == [
        ("info", "breaker_closed", ""),
        ("warning", "endpoint_disabled", "410 Gone"),
    ]


class InterleavingNotices(MemoryNotices):
    """A notice store that calls `during_write` once during the next write of a target."""

    during_write: Callable[[], None] | None = None

    async def change_target(self, target: Target) -> bool:
        callback, self.during_write = self.during_write, None
        if callback is not None:
            callback()
        return await super().change_target(target)


async def test_attempt_recorded_during_a_flush_is_stored_by_the_next_flush():
    webhook = await create_webhook_notice()
    store = InterleavingNotices()
    breakers = CircuitBreakers(store, store, ManualClock())
    store.during_write = lambda: breakers.record(webhook, GONE, seconds=0.1)
    breakers.record(webhook, DOWN, seconds=0.1)
    await breakers.flush()
    await breakers.flush()
    [target] = await store.targets()
    assert target.state is TargetState.DISABLED
