"""What is logged and stored when a target begins to fail, works again, or is gone."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from tests.support.manual_clock import ManualClock
from tests.support.notification.webhooks import DOWN, OK, WebhookStage, endpoint
from veltrix.adapters.memory import MemoryNotices
from veltrix.domain import limits
from veltrix.domain.circuit_breakers import Target, TargetState
from veltrix.notification.circuit_breaker import CircuitBreakers
from veltrix.observability.logging import captured
from veltrix.ports.notification.channel import Attempt, Sent
from veltrix.ports.notification.notices import Notice

GONE = Attempt(Sent.REFUSED, "410 Gone", code=410, gone=True)


async def a_webhook() -> Notice:
    """One that goes to `ep_1`."""
    town = await WebhookStage.build(lambda post: OK, endpoint())
    await town.register(1)
    [hook] = await town.hooks()
    return hook.notice


def said(lines: list[dict[str, Any]]) -> list[tuple[str, str, str]]:
    """(level, message, detail) of the lines about `ep_1`."""
    return [(line["level"], line["message"], line.get("detail", "")) for line in lines if "target" in line]


async def test_each_change_of_a_breaker_is_one_line_with_its_reason():
    """Of two workers who both see an endpoint fail, one says that its breaker opened; failures and successes
    that change nothing are not told."""
    hook, store, clock = await a_webhook(), MemoryNotices(), ManualClock()
    workers = [CircuitBreakers(store, store, clock), CircuitBreakers(store, store, clock)]
    with captured() as lines:
        for _ in range(limits.BREAKER_FAILURES):
            for breakers in workers:
                breakers.record(hook, DOWN, 0.1)
        for breakers in workers:
            await breakers.flush()
        assert said(lines) == [("warning", "breaker_opened", "connection refused")]
        for _ in range(2):
            for breakers in workers:
                breakers.record(hook, OK, 0.1)
                await breakers.flush()
        workers[1].record(hook, GONE, 0.1)
        await workers[1].flush()
    assert said(lines)[1:] == [("info", "breaker_closed", ""), ("warning", "endpoint_disabled", "410 Gone")]


class Slow(MemoryNotices):
    """A store that something happens beside while it writes a target."""

    meanwhile: Callable[[], None] | None = None

    async def change_target(self, target: Target) -> bool:
        """Write it; what happens meanwhile happens once."""
        meanwhile, self.meanwhile = self.meanwhile, None
        if meanwhile is not None:
            meanwhile()
        return await super().change_target(target)


async def test_what_is_seen_while_a_target_is_written_counts():
    """An attempt that ends just then is written the next time: an endpoint that is gone is disabled."""
    hook = await a_webhook()
    store = Slow()
    breakers = CircuitBreakers(store, store, ManualClock())
    store.meanwhile = lambda: breakers.record(hook, GONE, 0.1)
    breakers.record(hook, DOWN, 0.1)
    await breakers.flush()
    await breakers.flush()
    [target] = await store.targets()
    assert target.state is TargetState.DISABLED
