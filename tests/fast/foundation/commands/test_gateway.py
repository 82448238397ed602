"""Tests of the command gateway, which appends HTTP requests to the command log and waits for their decisions.

The processing service decides each command, stores the decision in the ledger (the main database) and sends a
reply. Until then the command is undecided and its request is held open, or gets 202 with a URL to poll. Each
registration also uses one encryption key, reserved in advance from the vault.

The tests cover duplicates, lost replies, unknown outcomes, overload limits and wait estimates.
"""

from __future__ import annotations

import asyncio

import pytest
from cachetools import LRUCache

from tests.support.platform import (
    FastPollingLog,
    fast_settings,
    new_idempotency_key,
    order_body,
    running_platform,
    until,
)
from veltrix.adapters.memory import MemoryReplies, MemoryVault
from veltrix.domain import limits
from veltrix.foundation.commands.gateway import SWEEP_INTERVAL_S, OffsetWaiters
from veltrix.foundation.commands.progress import ESTIMATED_WAIT_MAX_S, PartitionProgress
from veltrix.ports.errors import OutcomeUnknown, Unavailable


class LossyReplies(MemoryReplies):
    """A reply channel that drops all replies while `lost` is set."""

    lost = False

    def send(self, reply_to, replies):
        if not self.lost:
            super().send(reply_to, replies)


async def test_concurrent_requests_with_same_key_create_one_registration():
    async with running_platform() as platform:
        event = await platform.open_event()
        key = new_idempotency_key()
        responses = await asyncio.gather(*(platform.register(event, idempotency_key=key) for _ in range(20)))
        assert len({response.text for response in responses}) == 1
        replayed = [response.headers.get("idempotent-replayed") for response in responses]
        assert replayed.count(None) == 1
        listed = await platform.organizer.get(f"/v1/events/{event}/registrations")
        assert len(listed.json()["items"]) == 1


async def test_concurrent_different_bodies_with_same_key_give_201_and_422():
    async with running_platform() as platform:
        event = await platform.open_event()
        key = new_idempotency_key()
        responses = await asyncio.gather(
            *(platform.register(event, order_body(name), idempotency_key=key) for name in ("Ada", "Eve"))
        )
        assert sorted(response.status_code for response in responses) == [201, 422]


async def test_decision_is_read_from_ledger_when_reply_is_lost():
    async with running_platform(fast_settings(wait_default_s=60.0), replies=LossyReplies()) as platform:
        event = await platform.open_event()
        platform.replies.lost = True
        async with asyncio.timeout(20 * SWEEP_INTERVAL_S):
            response = await platform.register(event)
        assert response.status_code == 201


async def test_original_decision_is_returned_when_reply_to_duplicate_is_lost():
    async with running_platform(fast_settings(wait_default_s=60.0), replies=LossyReplies()) as platform:
        event = await platform.open_event()
        key = new_idempotency_key()
        first = await platform.register(event, idempotency_key=key)
        platform.replies.lost = True
        retry = await platform.register(event, idempotency_key=key)
        assert retry.json() == first.json()
        assert retry.headers["idempotent-replayed"] == "true"
        other = await platform.register(event, order_body("Eve"), idempotency_key=key)
        assert other.json()["type"].endswith("key_reused")


async def test_request_refused_for_overload_uses_no_encryption_key():
    """One event may use half of `undecided_max`, so the third request is refused."""
    async with running_platform(fast_settings(undecided_max=4)) as platform:
        event = await platform.open_event()
        await platform.stop_processing()
        for _ in range(2):
            assert (await platform.register(event, prefer="respond-async")).status_code == 202
        keys = len(platform.service.foundation.submitter.reserve)
        assert (await platform.register(event)).status_code == 503
        assert len(platform.service.foundation.submitter.reserve) == keys


async def test_unknown_outcome_gives_503_with_location_and_idempotency_key():
    async with running_platform() as platform:
        event = await platform.open_event()
        platform.service.reconfigure(fast_settings(wait_default_s=0.05))
        platform.log.fault = OutcomeUnknown("lost")
        response = await platform.public.post(f"/v1/events/{event}/registrations", json=order_body())
        problem = response.json()
        assert (response.status_code, problem["type"]) == (503, "urn:veltrix:problem:outcome_unknown")
        assert response.headers["location"] == problem["location"]
        platform.log.fault = None
        platform.service.reconfigure(fast_settings())
        waiting = await platform.public.get(response.headers["location"], headers={"prefer": "wait=0"})
        assert waiting.status_code == 202
        retry = await platform.register(event, idempotency_key=problem["idempotency_key"])
        assert retry.status_code == 201
        decided = await platform.public.get(response.headers["location"])
        assert decided.json()["registration"] == retry.json()["registration"]


async def test_request_succeeds_when_unknown_append_did_happen():
    """With `keeps`, the fake log stores the record before it raises the fault."""
    async with running_platform() as platform:
        event = await platform.open_event()
        platform.log.fault, platform.log.keeps = OutcomeUnknown("lost"), True
        response = await platform.register(event)
        assert response.status_code == 201
        assert "idempotent-replayed" not in response.headers


async def test_unavailable_log_gives_503_and_retry_is_not_a_replay():
    async with running_platform() as platform:
        event = await platform.open_event()
        key = new_idempotency_key()
        platform.log.fault = Unavailable("gone")
        response = await platform.register(event, idempotency_key=key)
        assert (response.status_code, response.headers["retry-after"]) == (503, "1")
        platform.log.fault = None
        retry = await platform.register(event, idempotency_key=key)
        assert retry.status_code == 201
        assert "idempotent-replayed" not in retry.headers


async def test_startup_waits_for_leader_election():

    class ElectingLog(FastPollingLog):
        failures_left = 3

        async def bounds(self, partition):
            self.failures_left -= 1
            if self.failures_left >= 0:
                raise Unavailable("leader epoch is newer")
            return await super().bounds(partition)

    async with running_platform(log=ElectingLog(2), deciding=False) as platform:
        assert platform.log.failures_left < 0


async def test_requests_beyond_held_limit_get_202_and_are_still_decided():
    async with running_platform(fast_settings(held_requests_max=2)) as platform:
        event = await platform.open_event()
        await platform.stop_processing()
        held = [asyncio.create_task(platform.register(event, order_body(f"P{n}"))) for n in range(2)]
        await until(lambda: platform.service.foundation.submitter.gateway.waiting_requests == 2)
        third = await platform.register(event, order_body("P3"))
        assert third.status_code == 202
        await platform.start_processing()
        assert [(await task).status_code for task in held] == [201, 201]
        assert (await platform.public.get(third.headers["location"])).status_code == 200
        assert platform.service.foundation.submitter.gateway.waiting_requests == 0


async def test_overload_reserves_queue_space_for_other_events_and_cancellations():
    """One event's registrations may fill 50% of the queue, all registrations 80%, and cancellations the
    rest.
    """
    async with running_platform(fast_settings(undecided_max=10)) as platform:
        hot, other = await platform.open_event(), await platform.open_event()
        link = (await platform.register(other)).json()["link"]
        await platform.stop_processing()

        async def register_async(event):
            return await platform.register(event, prefer="respond-async")

        assert [(await register_async(hot)).status_code for _ in range(6)] == [202] * 5 + [503]
        assert [(await register_async(other)).status_code for _ in range(4)] == [202] * 3 + [503]
        headers = {"prefer": "respond-async"}
        cancels = [
            await platform.public.post(f"/v1/registrations/{link}/cancel", headers=headers) for _ in range(3)
        ]
        assert [response.status_code for response in cancels] == [202, 202, 503]
        assert int(cancels[-1].headers["retry-after"]) >= 1
        await platform.start_processing()
        await until(lambda: not platform.service.foundation.submitter.gateway.progress[0].undecided)
        assert (await register_async(hot)).status_code == 202


async def test_requests_in_flight_count_as_undecided():
    async with running_platform(fast_settings(undecided_max=4)) as platform:
        event = await platform.open_event()
        await platform.stop_processing()
        release = asyncio.Event()
        append = platform.log.append

        async def blocked_append(*arguments):
            await release.wait()
            return await append(*arguments)

        platform.log.append = blocked_append
        tasks = [asyncio.create_task(platform.register(event, prefer="respond-async")) for _ in range(4)]
        await until(lambda: platform.service.foundation.submitter.gateway.progress[0].appending == 4)
        response = await platform.register(event)
        release.set()
        await asyncio.gather(*tasks)
        assert response.status_code == 503


async def test_reserved_encryption_keys_bridge_a_vault_outage():
    """When the reserve is empty, the process is unready and requests wait for the vault."""

    class FlakyVault(MemoryVault):
        down = False

        async def reserve(self, count):
            if self.down:
                raise Unavailable("the vault is away")
            return await super().reserve(count)

    async with running_platform(
        fast_settings(key_block=4, keys_reserved_low=3), vault=FlakyVault()
    ) as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 100}])
        reserve = platform.service.foundation.submitter.reserve
        await until(lambda: len(reserve) > 3)
        platform.vault.down = True
        reserved_count = len(reserve)
        responses = [await platform.register(event, order_body(f"P{n}")) for n in range(reserved_count)]
        assert {response.status_code for response in responses} == {201}
        assert (await platform.public.get("/readyz")).status_code == 503
        late = asyncio.create_task(platform.register(event, order_body("Late")))
        await until(lambda: not reserve.ready)
        platform.vault.down = False
        assert (await late).status_code == 201


async def test_unused_encryption_keys_are_destroyed_on_shutdown():
    async with running_platform() as platform:
        event = await platform.open_event()
        await platform.register(event)
        unused_ids = [key_id for key_id, _ in platform.service.foundation.submitter.reserve._keys]
        await platform.service.stop()
        assert unused_ids
        assert await platform.vault.keys(unused_ids) == {}


async def test_shutdown_answers_pending_requests_and_refuses_new_ones():
    async with running_platform() as platform:
        event = await platform.open_event()
        await platform.stop_processing()
        waiting = asyncio.create_task(platform.register(event))
        await until(lambda: platform.service.foundation.submitter.gateway.waiting_requests == 1)
        stopping = asyncio.create_task(platform.service.stop())
        await until(lambda: platform.service.foundation.state.stopping)
        refused = await platform.register(event)
        await platform.start_processing()
        assert (await waiting).status_code == 201
        await stopping
        assert (refused.status_code, refused.headers["connection"]) == (503, "close")


async def test_shutdown_answers_undecided_requests_with_202():
    async with running_platform(fast_settings(stop_timeout_s=0.2)) as platform:
        event = await platform.open_event()
        await platform.stop_processing()
        waiting = asyncio.create_task(platform.register(event))
        await until(lambda: platform.service.foundation.submitter.gateway.waiting_requests == 1)
        await platform.service.stop()
        response = await waiting
        assert response.status_code == 202


async def test_registrations_use_cached_event_even_after_it_changes():
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 100}])
        await platform.register(event)
        reads = []
        read = platform.ledger.event

        async def recording_read(*arguments):
            reads.append(arguments)
            return await read(*arguments)

        platform.ledger.event = recording_read
        for number in range(20):
            await platform.register(event, order_body(f"P{number}"))
        assert reads == []
        form = {"version": 2, "questions": [{"key": "q", "label": "Q", "required": True}]}
        await platform.organizer.patch(f"/v1/events/{event}", json={"form": form})
        reads.clear()
        assert (await platform.register(event, order_body("Eve"))).status_code == 422
        assert reads == []


async def test_registration_works_with_more_events_than_cache_entries():
    async with running_platform() as platform:
        cache = platform.service.foundation.event_cache
        cache._entries = LRUCache(2)
        events = [await platform.open_event() for _ in range(4)]
        for event in events * 2:
            assert (await platform.register(event)).status_code == 201
            assert len(cache) == 2
        cache.mark_stale(0)
        assert (await platform.register(events[0], order_body("Eve"))).status_code == 201


async def test_receipt_poll_completes_when_partition_advances_despite_lost_reply():
    async with running_platform(replies=LossyReplies()) as platform:
        event = await platform.open_event()
        await platform.stop_processing()
        platform.replies.lost = True
        queued = await platform.register(event, prefer="wait=0")
        poll = platform.public.get(queued.headers["location"], headers={"prefer": "wait=30"})
        waiting = asyncio.create_task(poll)
        await until(lambda: platform.service.foundation.submitter.gateway.waiting_requests == 1)
        await platform.start_processing()
        assert (await waiting).json()["registration"]["status"] == "confirmed"


async def test_sweep_drops_cancelled_waiters_and_wakes_passed_offsets():
    waiters = OffsetWaiters()
    futures = [asyncio.get_running_loop().create_future() for _ in range(9)]
    for offset, future in enumerate(futures):
        waiters.add(offset % 3, future)
    futures[0].cancel()
    waiters.sweep(2)
    assert len(waiters._heap) == 8
    assert sum(future.done() for future in futures) == 1
    waiters.sweep(3)
    assert [future.done() for future in futures] == [True, True, False] * 3


def test_progress_tracks_undecided_count_and_queue_positions():
    progress = PartitionProgress(partition=0)
    for offset in (3, 1, 2, 0):
        progress.record_append(offset, "a" if offset % 2 else "b")
    assert progress.undecided == 4
    assert progress.queue_position(3) == 3
    assert progress.queue_position(9) == 4
    assert progress.record_decided(2)
    assert not progress.record_decided(1)
    assert progress.undecided == 2
    assert progress.queue_position(3) == 1
    assert progress.queue_position(0) == 0
    progress.record_decided(4)
    assert progress.undecided_of("a") == progress.undecided_of("b") == progress.undecided_of("c") == 0


def test_the_wait_is_estimated_from_the_rate():
    """About 900 commands remain, at a rate of 100 per second."""
    progress = PartitionProgress(partition=0)
    progress.record_append(999)
    assert progress.estimated_wait_s(999) is None
    progress.update_statistics(0.0)
    progress.record_decided(100)
    progress.update_statistics(1.0)
    assert progress.estimated_wait_s(999) == 9.0
    assert progress.estimated_wait_s(50) == 0.0


def test_a_slow_beginning_does_not_make_the_estimated_wait_too_long():
    """Decisions are slow at the start of a rush (burst), while requests are still being read.

    The next rush reuses the measured rate.
    """
    progress = PartitionProgress(partition=0)
    progress.record_append(4_999)
    for half_second, decided in enumerate((0, 20, 40, 60, 300, 550, 800, 1_050)):
        progress.record_decided(decided)
        progress.update_statistics(half_second / 2)
    assert 3 < (progress.estimated_wait_s(3_049) or 0) < 5.4  # 2,000 at 500 a second
    progress.record_decided(5_000)
    progress.update_statistics(10.0)
    progress.record_append(5_999)
    progress.update_statistics(20.0)
    progress.record_decided(5_100)
    progress.update_statistics(20.5)
    # 900 commands at the last rush's 615 per second, plus the rest of an equally slow start.
    assert 3 < (progress.estimated_wait_s(5_999) or 0) < 4


@pytest.mark.parametrize(("previous_rate", "current_rate"), [(400, 100), (100, 400), (0, 100), (400, 400)])
def test_the_estimated_wait_follows_a_machine_that_is_busier(previous_rate, current_rate):
    """After a few seconds, the estimate is within a third of the real wait, whatever the previous rate
    was.
    """
    progress = PartitionProgress(partition=0)

    def simulate_rush(begins_s, per_s):
        """Process 6,000 commands at `per_s`, and yield (elapsed seconds, estimated wait) four times a
        second.
        """
        begin = progress.next_offset
        steps = 0
        progress.record_append(begin + 5_999)
        while progress.undecided:
            progress.update_statistics(begins_s + steps / 4)
            yield steps / 4, progress.estimated_wait_s(begin + 5_999)
            steps += 1
            progress.record_decided(min(begin + 6_000, begin + per_s * steps // 4))
        progress.update_statistics(begins_s + steps / 4)

    if previous_rate:
        assert [*simulate_rush(0.0, previous_rate)]
    duration_s = 6_000 / current_rate
    for elapsed_s, wait_s in simulate_rush(1_000.0, current_rate):
        if 6 <= elapsed_s < duration_s - 1:
            assert wait_s == pytest.approx(duration_s - elapsed_s, rel=1 / 3), elapsed_s


def test_no_wait_is_estimated_while_first_rush_is_still_arriving():
    """Earlier single decisions say nothing about the rate under load."""
    progress = PartitionProgress(partition=0)
    for second in range(4):
        progress.record_append(second)
        progress.update_statistics(float(second))
        progress.record_decided(second)
    progress.record_decided(4)
    progress.record_append(4_999)
    for second in range(4, 10):
        progress.record_decided(10 * second)
        progress.update_statistics(float(second), crowded=True)
        assert progress.estimated_wait_s(4_999) is None


def test_no_wait_is_estimated_while_a_partition_hardly_moves():
    """The measured rate falls for as long as nothing is decided. An estimate of years means nothing."""
    progress = PartitionProgress(partition=0)
    progress.record_append(999)
    progress.update_statistics(0.0)
    progress.record_decided(100)
    for second in range(1, 200):
        progress.update_statistics(float(second))
        wait_s = progress.estimated_wait_s(999)
        assert wait_s is None or wait_s <= ESTIMATED_WAIT_MAX_S
    assert wait_s is None
    progress.record_decided(600)
    progress.update_statistics(200.0)
    assert 2 < (progress.estimated_wait_s(999) or 0) < 4


def test_a_partition_is_stuck_when_commands_wait_and_none_is_decided():
    progress = PartitionProgress(partition=0)
    progress.update_statistics(0.0)
    progress.update_statistics(limits.STANDSTILL_S)
    assert not progress.stuck
    progress.record_append(0)
    progress.update_statistics(limits.STANDSTILL_S + 1)
    progress.update_statistics(2 * limits.STANDSTILL_S - 1)
    assert not progress.stuck
    progress.update_statistics(2 * limits.STANDSTILL_S)
    assert progress.stuck
    progress.record_decided(1)
    progress.update_statistics(2 * limits.STANDSTILL_S + 1)
    assert not progress.stuck


async def test_stuck_partition_is_reported_but_readyz_stays_200(monkeypatch):
    """With 503, a load balancer would remove every process, including for events on healthy partitions."""
    monkeypatch.setattr(limits, "STANDSTILL_S", 0.0)
    async with running_platform() as platform:
        response = await platform.public.get("/readyz")
        assert (response.status_code, response.json()["status"]) == (200, "ready")
        assert response.json()["checks"]["partitions_sound"] is False
