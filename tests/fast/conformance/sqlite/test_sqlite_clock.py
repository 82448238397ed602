"""On one machine, a hold lasts as long as it was to, also when the clock is set."""

from __future__ import annotations

from pathlib import Path

from tests.support.conformance.batches import gateway
from tests.support.domain.partition import event_spec
from tests.support.manual_clock import ManualClock
from veltrix.adapters.sqlite import SqliteLedger
from veltrix.domain.events.event import Holds

DAY_MS = 24 * 3600 * 1000


class Wrong(ManualClock):
    """A clock whose time of day is wrong, while its seconds go by as they should."""

    wrong_ms = 0

    def now_ms(self) -> int:
        """The wrong time."""
        return self.ms + self.wrong_ms


async def test_a_clock_that_is_set_forward_ends_no_hold(tmp_path: Path):
    """Whether it is right then or wrong: the person was promised a minute."""
    clock = Wrong()
    ledger = await SqliteLedger.open(tmp_path / "ledger.db", clock=clock)
    at = await gateway(ledger)
    event = await at.create(event_spec(holds=Holds(60)))
    held = await at.registered(event)
    clock.wrong_ms = DAY_MS
    clock.ms += 59_999
    assert await ledger.due(0, clock.now_ms(), 10) == []
    clock.ms += 1
    assert [each.registration for each in await ledger.due(0, clock.now_ms(), 10)] == [held.id]
    await ledger.close()


async def test_a_clock_that_was_set_back_keeps_no_hold(tmp_path: Path):
    """The process had begun with the clock a day ahead. The next one knows nothing of that, and no hold has
    more than its full duration left."""
    clock = Wrong()
    clock.wrong_ms = DAY_MS
    ledger = await SqliteLedger.open(tmp_path / "ledger.db", clock=clock)
    clock.wrong_ms = 0
    at = await gateway(ledger)
    event = await at.create(event_spec(holds=Holds(60)))
    held = await at.registered(event)
    await ledger.close()
    ledger = await SqliteLedger.open(tmp_path / "ledger.db", clock=clock)
    clock.ms += 59_999
    assert await ledger.due(0, clock.now_ms(), 10) == []
    clock.ms += 2
    assert [each.registration for each in await ledger.due(0, clock.now_ms(), 10)] == [held.id]
    await ledger.close()
