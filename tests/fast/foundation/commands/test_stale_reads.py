"""Tests that caches return no stale data when a read overlaps with other requests, changes or failures.

The caches hold records, API keys, events, waitlists and the version of the business rules. Some are loaded
from the ledger (the main database) and then updated by facts. `ManualStore` lets a test decide when and how
each read completes.
"""

import asyncio
from types import SimpleNamespace

import pytest
from msgspec import UNSET

from tests.support.platform import new_idempotency_key, order_body, running_platform, until
from tests.support.series.courses import create_course_series
from tests.support.series.processes import simulate
from veltrix.adapters.system import SystemEntropy
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.values import replace
from veltrix.foundation.records.cache import RecordCache
from veltrix.foundation.web.authentication import Authenticator, new_api_key
from veltrix.foundation.web.problems import Problem
from veltrix.ports.access import Scope
from veltrix.ports.errors import Unavailable
from veltrix.ports.queries import Filter
from veltrix.services.notification.caches import NoticeEvents


class ManualClock:
    now_s = 0.0

    def monotonic_s(self):
        return self.now_s

    def now_ms(self):
        return 0


class ManualStore:
    """A fake store whose reads block until the test completes their futures in `reads`."""

    def __init__(self):
        self.reads = []

    async def get(self, *_):
        self.reads.append(asyncio.get_running_loop().create_future())
        return await self.reads[-1]

    find = event = get

    async def begin(self, coroutine):
        """Start a caller, and return its task and the read that it waits for."""
        before = len(self.reads)
        task = asyncio.create_task(coroutine)
        await until(lambda: len(self.reads) > before, timeout_s=5)
        return task, self.reads[-1]


async def make_filled_cache(value):
    store = ManualStore()
    clock = ManualClock()
    cache = RecordCache(store, clock, "")
    task, read = await store.begin(cache.get("acme", "id"))
    read.set_result(SimpleNamespace(value=value))
    assert await task == value
    return cache, store, clock


def test_the_first_concurrent_requests_succeed_with_a_stale_rules_version():
    """A process that started before the adoption believes that the partition has no rules yet."""

    async def scenario(simulation):
        event = await simulation.platform.open_event(pools=[{"key": "main", "capacity": 24}])
        process = await simulation.start_process()
        for progress in process.service.foundation.submitter.gateway.progress:
            progress.rules_version = 0

        async def register(number):
            body = order_body(f"P{number}")
            friend = {"name": "Friend", "email": f"friend{number}@example.org"}
            body["seats"].append({"category": "std", "attendee": friend})
            headers = {"idempotency-key": new_idempotency_key()}
            await process.post(f"/v1/events/{event}/registrations", json=body, headers=headers)

        await asyncio.gather(*map(register, range(12)))
        registrations = await simulation.platform.ledger.registrations(Filter(event), after=-1, limit=100)
        assert [registration.items[1].payload not in (None, UNSET) for registration in registrations] == [
            True
        ] * 12

    simulate(scenario)


async def test_concurrent_callers_get_no_record_that_expired_long_ago():
    """After an idle hour, all callers wait for the first caller's read."""
    cache, store, clock = await make_filled_cache("old")
    clock.now_s += 3600
    first, read = await store.begin(cache.get("acme", "id"))
    second = asyncio.create_task(cache.get("acme", "id"))
    await asyncio.sleep(0)
    read.set_result(SimpleNamespace(value="new"))
    assert await first == "new"
    assert await second == "new"
    assert len(store.reads) == 2


async def test_a_read_in_progress_does_not_undo_an_invalidation():
    """The process sees its own change at once."""
    cache, store, clock = await make_filled_cache("old")
    clock.now_s += 3600
    slow, read = await store.begin(cache.get("acme", "id"))
    cache.invalidate("acme", "id")
    read.set_result(SimpleNamespace(value="old"))
    await slow
    later, read = await store.begin(cache.get("acme", "id"))
    read.set_result(SimpleNamespace(value="new"))
    assert await later == "new"


async def test_only_one_caller_waits_for_a_store_that_is_failing():
    """After the first failure, other callers get the cached value, so that pages work during an outage."""
    cache, store, clock = await make_filled_cache("old")
    for has_failed in (False, True):
        clock.now_s += 3600
        task, read = await store.begin(cache.get("acme", "id"))
        if has_failed:
            assert await asyncio.wait_for(cache.get("acme", "id"), 5) == "old"
        read.set_exception(Unavailable("down"))
        assert await task == "old"


async def test_a_failed_read_does_not_restore_a_revoked_key():
    """Cached keys outlast a failure of the store, unless another read saw them revoked."""
    store = ManualStore()
    clock = ManualClock()
    key, text = new_api_key("acme", [Scope.READ], SystemEntropy(), clock)
    authenticator = Authenticator(store, clock)
    request = SimpleNamespace(headers={b"authorization": f"Bearer {text}".encode()})
    first, read = await store.begin(authenticator.identify(request))
    read.set_result(key)
    assert await first == key
    clock.now_s += 5
    slow, failing = await store.begin(authenticator.identify(request))
    revoked, read = await store.begin(authenticator.identify(request))
    read.set_result(None)
    with pytest.raises(Problem):
        await revoked
    failing.set_exception(Unavailable("down"))
    with pytest.raises(Unavailable):
        await slow


async def test_slow_read_does_not_overwrite_newer_event_in_notification_cache():
    async with running_platform() as platform:
        view = await platform.ledger.event(await platform.open_event())
    store = ManualStore()
    newer = replace(view.event, version=view.event.version + 1)
    events = NoticeEvents(store, ManualClock())
    slow, read = await store.begin(events.get(newer.id))
    events.put(newer)
    read.set_result(view)
    assert await slow == await events.get(newer.id) == newer


async def test_an_event_stays_stale_if_facts_are_lost_during_its_read(monkeypatch):
    """The lost facts may be newer than what was read."""
    async with running_platform() as platform:
        event = await platform.open_event()
        cache = platform.service.foundation.event_cache
        read = platform.ledger.event
        cache._entries.clear()

        async def read_before_a_gap(event_id):
            view = await read(event_id)
            cache.mark_stale(0)
            return view

        monkeypatch.setattr(platform.ledger, "event", read_before_a_gap)
        assert (await cache.find(event)).stale


async def test_a_late_reply_puts_nobody_back_on_the_waitlist():
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 1}])
        _, cancelled, last = [
            (await platform.register(event, order_body(name))).json() for name in ("Ada", "Bo", "Cy")
        ]
        waiting = await platform.ledger.registration(cancelled["registration"]["id"])
        assert (await platform.public.post(f"/v1/registrations/{cancelled['link']}/cancel")).is_success
        fact = Fact(FactKind.REGISTRATION_WAITLISTED, event, "acme", registration=waiting)
        platform.service.foundation.waitlists.apply(
            NumberedFact(partition=0, seq=1, offset=1, command="c", log_time_ms=0, trace="", fact=fact)
        )
        behind = await platform.ledger.registration(last["registration"]["id"])
        assert await platform.service.foundation.waitlists.ahead(behind, 0) == 0


async def test_registration_gets_503_while_its_series_cannot_be_read(monkeypatch):
    """The dates of this series (a course) are sold only together, which cannot be checked without it."""
    async with running_platform() as platform:
        series, events = await create_course_series(platform)
        platform.service.foundation.stores.series._cache.invalidate("acme", series)

        async def unavailable(*_):
            raise Unavailable("down")

        monkeypatch.setattr(platform.documents, "document", unavailable)
        assert (await platform.register(events[1])).status_code == 503


async def test_a_repeated_registration_is_not_validated_against_a_newer_form():
    async with running_platform() as platform:
        event = await platform.open_event()
        key = new_idempotency_key()
        first = await platform.register(event, idempotency_key=key)
        question = {"key": "size", "kind": "text", "label": "Size", "required": True}
        path = f"/v1/events/{event}"
        version = {"if-match": (await platform.organizer.get(path)).headers["etag"]}
        form = {"version": 2, "questions": [question]}
        changed = await platform.organizer.patch(path, json={"form": form}, headers=version)
        assert changed.is_success, changed.text
        assert (await platform.register(event)).status_code == 422
        repeated = await platform.register(event, idempotency_key=key)
        assert (repeated.status_code, repeated.json()["link"]) == (201, first.json()["link"])
