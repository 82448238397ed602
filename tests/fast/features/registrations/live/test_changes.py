"""Tests of the server-sent event streams for an event's organizer and for a registration's holder.

Organizers receive facts, whose ids are `<partition>-<sequence number>`. Facts arrive through the feed, with
the ledger (database) as the fallback. Holders receive their registration and its notices (mails).
`StreamClient.events` holds (name, id, data) tuples, and ": beat" is the heartbeat comment.
"""

from __future__ import annotations

import asyncio
from dataclasses import replace
from typing import Any

import pytest

from tests.support.platform import EVENT, Platform, fast_settings, order_body, running_platform, until
from tests.support.registrations.streams import StreamClient
from veltrix.domain import limits
from veltrix.features.registrations.live.changes import EventFactCache, EventFactSource
from veltrix.ports.access import Scope
from veltrix.ports.errors import Unavailable
from veltrix.ports.notification.notices import Notice, NoticeStatus, PlannedNotices, Result

FAST_STREAMS = fast_settings(stream_coalesce_s=0.01, stream_heartbeat_s=0.02)


class OrganizerListener(StreamClient):
    """A stream listener that authenticates with an API key."""

    def __init__(self, platform: Platform, path: str, last_id: str = "", key: str | None = None) -> None:
        super().__init__(platform, path, last_id)
        self.scope["headers"].append((b"authorization", f"Bearer {key or platform.key}".encode()))


def kinds(listener: StreamClient) -> list[str]:
    """Return the types of the facts received so far."""
    return [data["type"] for name, _, data in listener.events if name == "fact"]


async def disconnect(*listeners: StreamClient) -> None:
    """Disconnect the listeners and wait until their streams end."""
    for listener in listeners:
        listener.disconnect()
        await listener.task


async def test_stream_delivers_its_events_facts_in_order_without_personal_data():
    async with running_platform(FAST_STREAMS) as platform:
        event, other = await platform.open_event(), await platform.open_event()
        stream = OrganizerListener(platform, f"/v1/events/{event}/stream")
        await stream.until(lambda: stream.events)
        assert (stream.events[0][0], stream.events[0][2]["missed"]) == ("begin", False)
        await platform.register(other)
        await platform.register(event, order_body("Ada"))
        await platform.register(event, order_body("Bob", 9))
        await stream.until(lambda: len(kinds(stream)) == 2)
        assert kinds(stream) == ["veltrix.registration.confirmed.v1", "veltrix.registration.refused.v1"]
        ids = [event_id for _, event_id, _ in stream.events]
        assert ids == sorted(ids, key=lambda event_id: int(event_id.partition("-")[2]))
        assert "ada@" not in stream.text.lower()
        await disconnect(stream)


async def test_resumed_stream_gets_missed_facts_from_the_cache_or_the_ledger():
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 50}])
        stream = OrganizerListener(platform, f"/v1/events/{event}/stream")
        await stream.until(lambda: stream.events)
        await platform.register(event)
        await stream.until(lambda: len(kinds(stream)) == 1)
        last_id = stream.events[-1][1]
        for number in range(4):
            await platform.register(event, order_body(f"P{number}"))
        await stream.until(lambda: len(kinds(stream)) == 5)
        resumed = OrganizerListener(platform, f"/v1/events/{event}/stream", last_id)
        await resumed.until(lambda: len(kinds(resumed)) == 4)
        assert resumed.events == stream.events[-4:]
        await disconnect(stream, resumed)
        await platform.register(event, order_body("late"))
        late = OrganizerListener(platform, f"/v1/events/{event}/stream", last_id)  # the cache was dropped
        await late.until(lambda: len(kinds(late)) == 5)
        assert late.events[:4] == resumed.events
        await platform.register(event, order_body("later"))
        await late.until(lambda: len(kinds(late)) == 6)
        assert len({event_id for _, event_id, _ in late.events}) == 6
        await disconnect(late)


async def test_resume_id_accepts_padded_and_plain_sequence_numbers():
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event()
        stream = OrganizerListener(platform, f"/v1/events/{event}/stream")
        await stream.until(lambda: stream.events)
        for name in ("Ada", "Bob"):
            await platform.register(event, order_body(name))
        await stream.until(lambda: len(kinds(stream)) == 2)
        first = stream.events[1][2]
        partition = first["id"].partition("-")[0]
        for number in (first["sequence"], str(int(first["sequence"]))):
            resumed = OrganizerListener(platform, f"/v1/events/{event}/stream", f"{partition}-{number}")
            await resumed.until(lambda resumed=resumed: resumed.events)
            assert resumed.events == stream.events[2:]
            await disconnect(resumed)
        await disconnect(stream)


async def test_facts_missing_from_the_feed_are_read_from_the_ledger():
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 50}])
        stream = OrganizerListener(platform, f"/v1/events/{event}/stream")
        await stream.until(lambda: stream.events)
        apply = platform.service._facts._apply
        platform.service._facts._apply = lambda _: None  # drop published facts
        await platform.register(event, order_body("Ada"))
        platform.service._facts._apply = apply
        await platform.register(event, order_body("Bob"))
        await stream.until(lambda: len(kinds(stream)) == 2)
        assert [data["data"]["registration"]["version"] for _, _, data in stream.events[1:]] == [1, 1]
        assert len({event_id for _, event_id, _ in stream.events[1:]}) == 2
        await disconnect(stream)


async def test_outdated_or_invalid_resume_id_is_reported_as_missed(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(limits, "STREAM_RESUME_FACTS_MAX", 2)
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 50}])
        for number in range(5):
            await platform.register(event, order_body(f"P{number}"))
        for last_id in ("0-1", "0-999999", "7-1", "nonsense", "0-" + "9" * 90):
            stream = OrganizerListener(platform, f"/v1/events/{event}/stream", last_id)
            await stream.until(lambda stream=stream: stream.events)
            name, _, data = stream.events[0]
            assert (name, data["missed"]) == ("begin", True)
            await disconnect(stream)


async def test_stream_resumes_with_an_id_from_another_process():
    """The id is ahead of this process's cache, which has not seen the other event's facts."""
    async with running_platform(FAST_STREAMS) as platform:
        event, other = await platform.open_event(), await platform.open_event()
        path = f"/v1/events/{event}/stream"
        first = OrganizerListener(platform, path)
        await first.until(lambda: first.events)
        for name in ("Ada", "Bob"):
            await platform.register(other, order_body(name))
        newer = EventFactSource(
            platform.service.foundation.ports.queries,
            EventFactCache(
                platform.service.foundation.ports.queries,
                platform.service.foundation.settings,
                event,
                id_ranges=(),
            ),
        )
        first_update = await newer.next_event("")  # like a process with an empty cache
        assert first_update is not None
        resumed = OrganizerListener(platform, path, first_update[1])
        await resumed.until(lambda: ": beat" in resumed.text)
        assert resumed.events == []
        await platform.register(event)
        await resumed.until(lambda: resumed.events)
        assert resumed.events == first.events[1:]
        await disconnect(first, resumed)


async def test_only_the_events_organizer_may_stream_its_facts():
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event()
        assert (await platform.public.get(f"/v1/events/{event}/stream")).status_code == 401
        other = platform.client(await platform.new_key("read", organizer="other"))
        assert (await other.get(f"/v1/events/{event}/stream")).status_code == 404


@pytest.mark.parametrize("problem", ["unauthorized", "forbidden"])
async def test_revoked_or_downgraded_key_ends_its_streams(problem: str, monkeypatch: pytest.MonkeyPatch):
    """A stream opened with a registration link needs no key and continues."""
    monkeypatch.setattr("veltrix.foundation.web.authentication._CACHE_TTL_S", 0.0)
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event()
        created = await register(platform, event)
        key = await platform.new_key("read")
        paths: tuple[str, ...]
        paths = f"/v1/events/{event}/stream", f"/v1/registrations/{created['registration']['id']}/stream"
        if problem == "unauthorized":  # a draft's numbers need a key, but no scope
            draft = await platform.organizer.post("/v1/events", json=EVENT)
            paths += (f"/v1/events/{draft.json()['id']}/seats/stream",)
        streams = [OrganizerListener(platform, path, key=key) for path in paths]
        holder = OrganizerListener(platform, f"/v1/registrations/{created['link']}/stream", key=key)
        for listener in (*streams, holder):
            await listener.until(lambda listener=listener: listener.events)
        [stored] = [api_key for api_key in await platform.access.keys() if api_key.id[4:] in key]
        await platform.access.revoke(stored.id)
        if problem == "forbidden":
            await platform.access.add(replace(stored, scopes=frozenset({Scope.CHECK_IN})))
        contact = {"contact": {"name": "Ada King"}}
        changed = await platform.public.patch(f"/v1/registrations/{created['link']}", json=contact)
        assert changed.status_code == 200, changed.text
        await holder.until(lambda: "Ada King" in holder.text)
        for listener in streams:
            async with asyncio.timeout(30):
                await listener.task
            name, _, data = listener.events[-1]
            assert (name, data["type"]) == ("gone", f"urn:veltrix:problem:{problem}")
            assert "Ada King" not in listener.text
            assert kinds(listener) == []
        await disconnect(holder)


async def test_stream_pauses_while_its_key_cannot_be_verified(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr("veltrix.foundation.web.authentication._CACHE_TTL_S", 0.0)
    monkeypatch.setattr("veltrix.foundation.web.authentication._OUTAGE_CACHE_TTL_S", -1.0)
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event()
        stream = OrganizerListener(platform, f"/v1/events/{event}/stream")
        await stream.until(lambda: stream.events)
        original = platform.access.find

        async def find(key_id: str) -> Any:
            raise Unavailable("no primary")

        monkeypatch.setattr(platform.access, "find", find)
        await platform.register(event)
        beats = stream.text.count(": beat")
        await stream.until(lambda: stream.text.count(": beat") > beats + 1)
        assert kinds(stream) == []
        monkeypatch.setattr(platform.access, "find", original)
        await stream.until(lambda: kinds(stream))
        await disconnect(stream)


async def test_organizer_and_holder_streams_share_one_limit():
    async with running_platform(replace(FAST_STREAMS, stream_clients_max=1)) as platform:
        event = await platform.open_event()
        link = (await platform.register(event)).json()["link"]
        stream = OrganizerListener(platform, f"/v1/events/{event}/stream")
        await stream.until(lambda: stream.events)
        full = await platform.public.get(f"/v1/registrations/{link}/stream")
        assert (full.status_code, full.json()["type"]) == (503, "urn:veltrix:problem:too_many_streams")
        await disconnect(stream)


async def register(platform: Platform, event: str, name: str = "Ada") -> dict[str, Any]:
    """Register a person and return the response body."""
    response = await platform.register(event, order_body(name))
    assert response.status_code == 201, response.text
    body: dict[str, Any] = response.json()
    return body


async def test_a_holder_sees_the_registration_as_it_changes():
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 1}])
        first = await register(platform, event)
        second = await register(platform, event, "Bob")
        path = f"/v1/registrations/{second['link']}"
        holder = StreamClient(platform, f"{path}/stream")
        await holder.until(lambda: len(holder.events) == 2)
        names = [name for name, _, _ in holder.events]
        assert names == ["registration", "notices"]
        assert holder.events[0][2] == (await platform.public.get(path)).json()
        assert holder.events[0][2]["registration"]["status"] == "waitlisted"
        await platform.public.post(f"/v1/registrations/{first['link']}/cancel")
        await holder.until(lambda: len(holder.events) == 3)
        assert holder.events[2][2]["registration"]["status"] == "confirmed"
        resumed = StreamClient(platform, f"{path}/stream", holder.events[2][1])
        await resumed.until(lambda: ": beat" in resumed.text)
        assert resumed.events == []
        await disconnect(holder, resumed)
        assert platform.service.features.registrations.changes._clients_by_registration == {}
        assert platform.service.features.registrations.changes._clients_by_event == {}


async def test_holder_sees_the_delivery_status_of_their_own_notices(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr("veltrix.features.registrations.live.changes._POLL_DELAYS_S", (0.01,) * 500)
    async with running_platform(FAST_STREAMS) as platform:
        created = await register(platform, await platform.open_event())
        registration, event = created["registration"]["id"], created["registration"]["event"]
        stored = await platform.ledger.registration(registration)
        assert stored is not None
        notice = Notice(
            *("ntc_" + "1" * 32, "acme", event, 0, 1, "confirmed"),
            *(registration, stored.person, "spool", "key", 5),
        )
        former_holders_notice = replace(
            notice, id="ntc_" + "2" * 32, recipient="whoever had it before", seq=2
        )
        holder = StreamClient(platform, f"/v1/registrations/{created['link']}/stream")
        await holder.until(lambda: len(holder.events) == 2)
        assert holder.events[1][2]["items"] == []
        await platform.notices.record(0, 0, 1, PlannedNotices([former_holders_notice, notice]))
        await platform.register(event, order_body("Other"))
        await platform.organizer.patch(f"/v1/events/{event}", json={"venue": "Elsewhere"})  # wakes the holder
        await holder.until(lambda: holder.events[-1][2].get("items"))
        [item] = holder.events[-1][2]["items"]
        assert (item["id"], item["status"]) == (notice.id, "pending")
        claimed = (await platform.notices.claim(now_ms=10**15, limit=2, lease_ms=1000))[1]
        done = Result(notice.id, claimed.fence, NoticeStatus.ACCEPTED, "", at_ms=10)
        await platform.notices.finish([done])
        await holder.until(lambda: holder.events[-1][2]["items"][0]["status"] == "accepted")
        await disconnect(holder)


async def test_notice_searches_of_many_streams_run_one_at_a_time():
    """Each search for notices may need a connection to the database."""
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 50}])
        created = await register(platform, event)
        search = platform.notices.search
        running = set()
        peak = [0]

        async def counted(*arguments):
            token = object()
            running.add(token)
            peak[0] = max(peak[0], len(running))
            for _ in range(5):
                await asyncio.sleep(0)
            running.remove(token)
            return await search(*arguments)

        platform.notices.search = counted
        listeners = [StreamClient(platform, f"/v1/registrations/{created['link']}/stream") for _ in range(30)]
        for listener in listeners:
            await listener.until(lambda listener=listener: len(listener.events) == 2)
        assert peak == [1]
        await disconnect(*listeners)


async def test_heartbeats_cause_few_reads_but_the_waitlist_position_updates():
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 1}])
        created = [await register(platform, event, name) for name in ("Ada", "Bob", "Eve")]
        search = platform.notices.search
        searches = []

        async def counted(*arguments):
            searches.append(arguments)
            return await search(*arguments)

        platform.notices.search = counted
        first, last = [
            StreamClient(platform, f"/v1/registrations/{created[index]['link']}/stream") for index in (0, 2)
        ]
        await first.until(lambda: first.text.count(": beat") == 12)
        assert (
            len([call for call in searches if call[0].registration == created[0]["registration"]["id"]]) <= 3
        )
        assert last.events[0][2]["registration"]["waitlist_ahead"] == 1
        await platform.public.post(f"/v1/registrations/{created[1]['link']}/cancel")
        await last.until(lambda: last.events[-1][2].get("registration", {}).get("waitlist_ahead") == 0)
        await disconnect(first, last)


async def test_transfer_ends_the_previous_holders_stream():
    async with running_platform(FAST_STREAMS) as platform:
        created = await register(platform, await platform.open_event())
        path = f"/v1/registrations/{created['link']}"
        holder = StreamClient(platform, f"{path}/stream")
        await holder.until(lambda: holder.events)
        transferred = await platform.public.post(
            f"{path}/transfer", json={"contact": {"name": "Bob", "email": "bob@example.org"}}
        )
        assert transferred.status_code == 200, transferred.text
        async with asyncio.timeout(30):
            await holder.task
        name, event_id, problem = holder.events[-1]
        assert name == "gone"
        assert event_id == "gone"
        assert problem["type"] == "urn:veltrix:problem:link_replaced"
        assert "bob@" not in holder.text
        refused = await platform.public.get(f"{path}/stream")
        assert refused.status_code in (403, 410)


async def test_stream_survives_a_ledger_outage(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr("veltrix.features.registrations.live.changes._RETRY_S", 0.01)
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event()
        original = platform.ledger.head
        fail = [True]

        async def head(partition: int) -> Any:
            if fail[0]:
                raise Unavailable("no primary")
            return await original(partition)

        monkeypatch.setattr(platform.ledger, "head", head)
        stream = OrganizerListener(platform, f"/v1/events/{event}/stream")
        await until(lambda: ": beat" in stream.text)
        fail[0] = False
        await stream.until(lambda: stream.events)
        await disconnect(stream)
