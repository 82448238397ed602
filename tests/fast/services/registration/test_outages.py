"""Tests the HTTP service while the ledger is unavailable or lagging, and when messages between processes are
lost.

The ledger is the database of decided state. The processor publishes each change as a sequentially numbered
fact, which keeps the service's event cache current. All events here are in partition 0. The ledger's
`sync_reads()` waits until reads include all earlier writes.
"""

from __future__ import annotations

import asyncio
from copy import deepcopy
from typing import Any

from tests.support.platform import order_body, running_platform
from tests.support.restarts import disconnect_feed
from veltrix.foundation.commands.settings import Settings
from veltrix.observability.logging import captured
from veltrix.ports.errors import Unavailable
from veltrix.ports.feed import FactBatch


class SwitchableLedger:
    """A ledger wrapper that records calls and can be made unavailable."""

    def __init__(self, ledger: Any) -> None:
        self._ledger = ledger
        self.is_down = False
        self.calls: list[str] = []

    def __getattr__(self, name: str) -> Any:
        method = getattr(self._ledger, name)

        async def call(*arguments: Any, **options: Any) -> Any:
            self.calls.append(name)
            if self.is_down:
                raise Unavailable("the ledger is away")
            return await method(*arguments, **options)

        return call


def reset_ledger_spy(platform: Any) -> SwitchableLedger:
    """Return the service's ledger wrapper with its recorded calls cleared."""
    ledger = platform.service.foundation.ports.queries
    ledger.calls.clear()
    return ledger


async def test_only_cached_events_accept_registrations_while_the_ledger_is_down():
    async with running_platform(wrap_ledger=SwitchableLedger) as platform:
        event, uncached_event = await platform.open_event(), await platform.open_event()
        assert (await platform.register(event)).status_code == 201
        ledger = reset_ledger_spy(platform)
        ledger.is_down = True
        base = platform.service.foundation
        base.event_cache._entries.pop(uncached_event, None)
        base.event_cache.mark_stale(partition=0)
        assert (await platform.register(event, order_body("Eve"))).status_code == 201
        refused = await platform.register(uncached_event, order_body("Eve"))
        assert refused.status_code == 503
        assert int(refused.headers["retry-after"]) >= 1


async def test_stale_event_is_refreshed_once_in_the_background():
    async with running_platform(wrap_ledger=SwitchableLedger) as platform:
        event = await platform.open_event()
        assert (await platform.register(event)).status_code == 201
        ledger = reset_ledger_spy(platform)
        event_cache = platform.service.foundation.event_cache
        event_cache.mark_stale(partition=0)
        responses = await asyncio.gather(*(platform.register(event, order_body(f"P{n}")) for n in range(20)))
        assert {response.status_code for response in responses} <= {201, 202, 409}
        await asyncio.gather(*event_cache._refreshing)
        assert ledger.calls.count("event") == 1
        assert not event_cache.get_cached(event).stale


async def test_republished_facts_keep_the_cache_fresh_but_a_gap_invalidates_it():
    """A processor that takes over a partition publishes the latest facts again.

    A skipped number means lost facts.
    """
    async with running_platform() as platform:
        event = await platform.open_event()
        facts = await platform.ledger.facts(partition=0, after_seq=0, limit=100)
        platform.service._facts._apply(FactBatch(partition=0, facts=facts, next_offset=2))
        platform.service._facts._apply(FactBatch(partition=0, facts=facts[-1:], next_offset=2))
        assert not platform.service.foundation.event_cache.get_cached(event).stale
        facts_after_gap = [fact for fact in facts if fact.seq == facts[-1].seq]
        facts_after_gap[0].seq += 5
        platform.service._facts._apply(FactBatch(partition=0, facts=facts_after_gap, next_offset=3))
        assert platform.service.foundation.event_cache._entries[event].stale


async def test_waiting_requests_share_ledger_polls_when_replies_are_lost():
    """Without replies or facts, 30 requests must learn their results from a few polls of the ledger's
    `heads`.
    """
    settings = Settings(wait_default_s=10.0)
    async with running_platform(settings, wrap_ledger=SwitchableLedger) as platform:
        event = await platform.open_event()
        assert (await platform.register(event)).status_code == 201
        ledger = reset_ledger_spy(platform)
        platform.service.foundation.submitter.gateway._receive = lambda replies: None
        platform.replies.listen(lambda replies: None)
        platform.service._tasks[0].cancel()  # the fact feed task
        waiting = [asyncio.create_task(platform.register(event, order_body(f"P{n}"))) for n in range(30)]
        responses = await asyncio.gather(*waiting)
        assert {response.status_code for response in responses} <= {201, 409}
        assert 1 <= ledger.calls.count("heads") <= 5


class StaleLedger:
    """A ledger wrapper that finds no registrations until `sync_reads()` has been called."""

    def __init__(self, ledger: Any) -> None:
        self._ledger = ledger
        self.barriers_passed = 0

    def __getattr__(self, name: str) -> Any:
        return getattr(self._ledger, name)

    async def registration(self, registration: str, **options: Any) -> Any:
        return await self._ledger.registration(registration, **options) if self.barriers_passed else None

    async def sync_reads(self) -> None:
        self.barriers_passed += 1
        await asyncio.sleep(0)


async def test_stale_read_is_retried_after_a_shared_barrier():
    async with running_platform(wrap_ledger=StaleLedger) as platform:
        created = (await platform.register(await platform.open_event())).json()
        stale = platform.service.foundation.ports.queries
        stale.barriers_passed = 0
        async with platform.client() as client:
            requests = [client.get(f"/v1/registrations/{created['link']}") for _ in range(20)]
            assert {response.status_code for response in await asyncio.gather(*requests)} == {200}
            assert 1 <= stale.barriers_passed <= 2
            assert (await client.get(f"/v1/registrations/{created['link'][:-4]}aaaa")).status_code == 404


async def test_valid_link_to_a_missing_registration_returns_503():
    """A failover may have lost the registration, which is then recovered from the log."""
    async with running_platform() as platform:
        created = (await platform.register(await platform.open_event())).json()
        registration = created["registration"]["id"]
        lost = registration[:-1] + ("0" if registration[-1] != "0" else "1")
        response = await platform.public.get(f"/v1/registrations/{platform.signer.link(lost, holder=1)}")
        assert (response.status_code, response.headers["retry-after"]) == (503, "1")
        forged = platform.signer.link(lost, holder=1)[:-4] + "aaaa"
        assert (await platform.public.get(f"/v1/registrations/{forged}")).status_code == 404


async def test_ids_that_a_failover_lost_are_unavailable_until_they_are_decided_again():
    """After a 404, an organizer would record a payment again whose command is already in the log."""
    async with running_platform() as platform:
        event = await platform.open_event()
        standby_tables = deepcopy(platform.ledger._tables)
        disconnect_feed(platform)  # facts are published only once a standby has them
        registration = (await platform.register(event)).json()["registration"]["id"]
        lost_event = await platform.open_event()
        lost_paths = f"/v1/registrations/{registration}", f"/v1/events/{lost_event}/registrations"
        unknown_past_path, unknown_future_path = (
            f"/v1/registrations/reg_{time_digit * 12}{'0' * 20}" for time_digit in "0f"
        )

        async def statuses(*paths):
            return {(await platform.organizer.get(path)).status_code for path in paths}

        await platform.stop_processing()
        await platform.service.stop()
        platform.ledger._tables = standby_tables
        await platform.start_registration()
        assert await statuses(*lost_paths) == {503}
        assert await statuses(unknown_past_path) == {404}

        await platform.start_processing()
        await asyncio.sleep(10)
        assert await statuses(*lost_paths) == {200}
        assert await statuses(unknown_future_path) == {404}


async def test_log_line_has_the_trace_id_of_the_response():
    async with running_platform(wrap_ledger=SwitchableLedger) as platform:
        event = await platform.open_event()
        ledger = reset_ledger_spy(platform)
        ledger.is_down = True
        with captured() as lines:
            responses = [
                await platform.public.get(f"/v1/events/{event}?consistency=strong") for _ in range(2)
            ]
        trace_ids = [line["trace_id"] for line in lines if line["message"] == "port_failed"]
        assert trace_ids == [response.headers["x-trace-id"] for response in responses]
        assert len(set(trace_ids)) == 2
