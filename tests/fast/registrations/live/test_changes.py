"""Server-sent events of one event's facts, and of one registration."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from typing import Any

import pytest

from tests.support.house import EVENT, House, a_house, person, quick, until
from tests.support.registrations.streams import Listener
from veltrix.domain import limits
from veltrix.ports.access import Scope
from veltrix.ports.errors import Unavailable
from veltrix.ports.notification.notices import Notice, NoticeStatus, Planned, Result
from veltrix.registrations.live.changes import EventFactCache, EventFactSource

FAST = quick(stream_coalesce_s=0.01, stream_heartbeat_s=0.02)


class Screen(Listener):
    """An organizer's screen: a listener with a key."""

    def __init__(self, house: House, path: str, last_id: str = "", key: str | None = None) -> None:
        super().__init__(house, path, last_id)
        self.scope["headers"].append((b"authorization", f"Bearer {key or house.key}".encode()))


def kinds(listener: Listener) -> list[str]:
    """The kinds of the facts so far."""
    return [data["type"] for name, _, data in listener.events if name == "fact"]


async def gone(*listeners: Listener) -> None:
    """Let them go, and wait until they are."""
    for each in listeners:
        each.leave()
        await each.task


async def test_a_screen_gets_each_fact_of_its_event_once():
    """From where it begins on, in order, and nothing of other events; without names or addresses."""
    async with a_house(FAST) as house:
        event, other = await house.open_event(), await house.open_event()
        screen = Screen(house, f"/v1/events/{event}/stream")
        await screen.until(lambda: screen.events)
        assert (screen.events[0][0], screen.events[0][2]["missed"]) == ("begin", False)
        await house.register(other)
        await house.register(event, person("Ada"))
        await house.register(event, person("Bob", 9))
        await screen.until(lambda: len(kinds(screen)) == 2)
        assert kinds(screen) == ["veltrix.registration.confirmed.v1", "veltrix.registration.refused.v1"]
        ids = [identity for _, identity, _ in screen.events]
        assert ids == sorted(ids, key=lambda each: int(each.partition("-")[2]))
        assert "ada@" not in screen.text.lower()
        await gone(screen)


async def test_who_comes_back_gets_what_came_in_between():
    """From memory, and from the ledger where memory does not reach so far; each fact once."""
    async with a_house(FAST) as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 50}])
        screen = Screen(house, f"/v1/events/{event}/stream")
        await screen.until(lambda: screen.events)
        await house.register(event)
        await screen.until(lambda: len(kinds(screen)) == 1)
        seen = screen.events[-1][1]
        for number in range(4):
            await house.register(event, person(f"P{number}"))
        await screen.until(lambda: len(kinds(screen)) == 5)
        back = Screen(house, f"/v1/events/{event}/stream", seen)
        await back.until(lambda: len(kinds(back)) == 4)
        assert back.events == screen.events[-4:]
        await gone(screen, back)
        await house.register(event, person("late"))
        late = Screen(house, f"/v1/events/{event}/stream", seen)  # nobody watched: a new board
        await late.until(lambda: len(kinds(late)) == 5)
        assert late.events[:4] == back.events
        await house.register(event, person("later"))
        await late.until(lambda: len(kinds(late)) == 6)
        assert len({identity for _, identity, _ in late.events}) == 6
        await gone(late)


async def test_an_id_made_of_a_sequence_resumes_too():
    """A client may put `sequence` with its zeros, or the plain number, behind the partition."""
    async with a_house(FAST) as house:
        event = await house.open_event()
        screen = Screen(house, f"/v1/events/{event}/stream")
        await screen.until(lambda: screen.events)
        for name in ("Ada", "Bob"):
            await house.register(event, person(name))
        await screen.until(lambda: len(kinds(screen)) == 2)
        first = screen.events[1][2]
        partition = first["id"].partition("-")[0]
        for number in (first["sequence"], str(int(first["sequence"]))):
            back = Screen(house, f"/v1/events/{event}/stream", f"{partition}-{number}")
            await back.until(lambda back=back: back.events)
            assert back.events == screen.events[2:]
            await gone(back)
        await gone(screen)


async def test_facts_that_were_lost_on_the_way_are_read_from_the_ledger():
    """The feed is a hint: after a gap every screen goes on where it was."""
    async with a_house(FAST) as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 50}])
        screen = Screen(house, f"/v1/events/{event}/stream")
        await screen.until(lambda: screen.events)
        taken = house.service._facts._apply
        house.service._facts._apply = lambda _: None  # what is published now never comes
        await house.register(event, person("Ada"))
        house.service._facts._apply = taken
        await house.register(event, person("Bob"))
        await screen.until(lambda: len(kinds(screen)) == 2)
        assert [data["data"]["registration"]["version"] for _, _, data in screen.events[1:]] == [1, 1]
        assert len({identity for _, identity, _ in screen.events[1:]}) == 2
        await gone(screen)


async def test_who_was_away_too_long_is_told_to_read_anew(monkeypatch: pytest.MonkeyPatch):
    """And so is who comes with an id of another log, or of the future."""
    monkeypatch.setattr(limits, "STREAM_RESUME_FACTS_MAX", 2)
    async with a_house(FAST) as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 50}])
        for number in range(5):
            await house.register(event, person(f"P{number}"))
        for last_id in ("0-1", "0-999999", "7-1", "nonsense", "0-" + "9" * 90):
            screen = Screen(house, f"/v1/events/{event}/stream", last_id)
            await screen.until(lambda screen=screen: screen.events)
            name, _, said = screen.events[0]
            assert (name, said["missed"]) == ("begin", True)
            await gone(screen)


async def test_a_screen_may_go_on_at_another_process():
    """One whose board is older, and never heard of other events' facts, keeps the screen's place."""
    async with a_house(FAST) as house:
        event, other = await house.open_event(), await house.open_event()
        path = f"/v1/events/{event}/stream"
        first = Screen(house, path)
        await first.until(lambda: first.events)
        for name in ("Ada", "Bob"):
            await house.register(other, person(name))
        newer = EventFactSource(
            house.service.base.ports.queries,
            house.service.base.settings,
            EventFactCache(house.service.base.ports.queries, house.service.base.settings, event),
        )
        begun = await newer.news("")  # as a process says that nobody had asked for the event
        assert begun is not None
        back = Screen(house, path, begun[1])
        await back.until(lambda: ": beat" in back.text)
        assert back.events == []
        await house.register(event)
        await back.until(lambda: back.events)
        assert back.events == first.events[1:]
        await gone(first, back)


async def test_a_screen_is_its_organizers():
    """Nobody else may watch an event's facts."""
    async with a_house(FAST) as house:
        event = await house.open_event()
        assert (await house.public.get(f"/v1/events/{event}/stream")).status_code == 401
        other = house.client(await house.new_key("read", organizer="other"))
        assert (await other.get(f"/v1/events/{event}/stream")).status_code == 404


@pytest.mark.parametrize("problem", ["unauthorized", "forbidden"])
async def test_a_key_that_counts_no_more_ends_its_streams(problem: str, monkeypatch: pytest.MonkeyPatch):
    """Revoked, or without the scope: nothing comes after it, and each says why. A link needs no key."""
    monkeypatch.setattr("veltrix.web.authentication._KNOWN_FOR_S", 0.0)
    async with a_house(FAST) as house:
        event = await house.open_event()
        made = await registered(house, event)
        key = await house.new_key("read")
        paths: tuple[str, ...]
        paths = f"/v1/events/{event}/stream", f"/v1/registrations/{made['registration']['id']}/stream"
        if problem == "unauthorized":  # a draft's numbers need a key, but no scope
            draft = await house.organizer.post("/v1/events", json=EVENT)
            paths += (f"/v1/events/{draft.json()['id']}/seats/stream",)
        screens = [Screen(house, path, key=key) for path in paths]
        holder = Screen(house, f"/v1/registrations/{made['link']}/stream", key=key)
        for each in (*screens, holder):
            await each.until(lambda each=each: each.events)
        [stored] = [each for each in await house.access.keys() if each.id[4:] in key]
        await house.access.revoke(stored.id)
        if problem == "forbidden":
            await house.access.add(replace(stored, scopes=frozenset({Scope.CHECK_IN})))
        contact = {"contact": {"name": "Ada King"}}
        changed = await house.public.patch(f"/v1/registrations/{made['link']}", json=contact)
        assert changed.status_code == 200, changed.text
        await holder.until(lambda: "Ada King" in holder.text)
        for each in screens:
            async with asyncio.timeout(30):
                await each.task
            name, _, said = each.events[-1]
            assert (name, said["type"]) == ("gone", f"urn:veltrix:problem:{problem}")
            assert "Ada King" not in each.text
            assert kinds(each) == []
        await gone(holder)


async def test_nothing_is_told_while_nobody_can_say_whether_the_key_counts(monkeypatch: pytest.MonkeyPatch):
    """The store of keys is away for longer than keys are believed: the stream waits, and goes on."""
    monkeypatch.setattr("veltrix.web.authentication._KNOWN_FOR_S", 0.0)
    monkeypatch.setattr("veltrix.web.authentication._KNOWN_WITHOUT_STORE_S", -1.0)
    async with a_house(FAST) as house:
        event = await house.open_event()
        screen = Screen(house, f"/v1/events/{event}/stream")
        await screen.until(lambda: screen.events)
        honest = house.access.find

        async def find(key_id: str) -> Any:
            raise Unavailable("no primary")

        monkeypatch.setattr(house.access, "find", find)
        await house.register(event)
        beats = screen.text.count(": beat")
        await screen.until(lambda: screen.text.count(": beat") > beats + 1)
        assert kinds(screen) == []
        monkeypatch.setattr(house.access, "find", honest)
        await screen.until(lambda: kinds(screen))
        await gone(screen)


async def test_streams_are_bounded_together():
    """Screens and holders count as all who watch do."""
    async with a_house(replace(FAST, stream_clients_max=1)) as house:
        event = await house.open_event()
        link = (await house.register(event)).json()["link"]
        screen = Screen(house, f"/v1/events/{event}/stream")
        await screen.until(lambda: screen.events)
        full = await house.public.get(f"/v1/registrations/{link}/stream")
        assert (full.status_code, full.json()["type"]) == (503, "urn:veltrix:problem:too_many_streams")
        await gone(screen)


async def registered(house: House, event: str, name: str = "Ada") -> dict[str, Any]:
    """A registration's answer."""
    answer = await house.register(event, person(name))
    assert answer.status_code == 201, answer.text
    body: dict[str, Any] = answer.json()
    return body


async def test_a_holder_sees_the_registration_as_it_changes():
    """At once what reading it says, again whenever that is something else, and nothing in between."""
    async with a_house(FAST) as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 1}])
        first = await registered(house, event)
        second = await registered(house, event, "Bob")
        path = f"/v1/registrations/{second['link']}"
        holder = Listener(house, f"{path}/stream")
        await holder.until(lambda: len(holder.events) == 2)
        names = [name for name, _, _ in holder.events]
        assert names == ["registration", "notices"]
        assert holder.events[0][2] == (await house.public.get(path)).json()
        assert holder.events[0][2]["registration"]["status"] == "waitlisted"
        await house.public.post(f"/v1/registrations/{first['link']}/cancel")
        await holder.until(lambda: len(holder.events) == 3)
        assert holder.events[2][2]["registration"]["status"] == "confirmed"
        again = Listener(house, f"{path}/stream", holder.events[2][1])
        await again.until(lambda: ": beat" in again.text)
        assert again.events == []
        await gone(holder, again)
        assert house.service.features.registrations.changes._by_registration == {}
        assert house.service.features.registrations.changes._by_event == {}


async def test_a_holder_sees_how_notices_stand(monkeypatch: pytest.MonkeyPatch):
    """Those about the registration, as they go out; nothing is looked at any more once all are over."""
    monkeypatch.setattr("veltrix.registrations.live.changes._POLL_DELAYS_S", (0.01,) * 500)
    async with a_house(FAST) as house:
        made = await registered(house, await house.open_event())
        registration, event = made["registration"]["id"], made["registration"]["event"]
        found = await house.ledger.registration(registration)
        assert found is not None
        notice = Notice(
            *("ntc_" + "1" * 32, "acme", event, 0, 1, "confirmed"),
            *(registration, found.person, "spool", "key", 5),
        )
        formers = replace(notice, id="ntc_" + "2" * 32, recipient="whoever had it before", seq=2)
        holder = Listener(house, f"/v1/registrations/{made['link']}/stream")
        await holder.until(lambda: len(holder.events) == 2)
        assert holder.events[1][2]["items"] == []
        await house.notices.record(0, 0, 1, Planned([formers, notice]))
        await house.register(event, person("Other"))
        await house.organizer.patch(f"/v1/events/{event}", json={"venue": "Elsewhere"})  # wakes the holder
        await holder.until(lambda: holder.events[-1][2].get("items"))
        [shown] = holder.events[-1][2]["items"]
        assert (shown["id"], shown["status"]) == (notice.id, "pending")
        claimed = (await house.notices.claim(10**15, 2, 1000))[1]
        done = Result(notice.id, claimed.fence, NoticeStatus.ACCEPTED, "", 10)
        await house.notices.finish([done])
        await holder.until(lambda: holder.events[-1][2]["items"][0]["status"] == "accepted")
        await gone(holder)


async def test_thousands_who_open_their_page_search_one_after_the_other():
    """Each search for notices may need a connection to the database."""
    async with a_house(FAST) as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 50}])
        made = await registered(house, event)
        search, running, most = house.notices.search, set(), [0]

        async def counted(*arguments):
            number = object()
            running.add(number)
            most[0] = max(most[0], len(running))
            for _ in range(5):
                await asyncio.sleep(0)
            running.remove(number)
            return await search(*arguments)

        house.notices.search = counted
        many = [Listener(house, f"/v1/registrations/{made['link']}/stream") for _ in range(30)]
        for one in many:
            await one.until(lambda one=one: len(one.events) == 2)
        assert most == [1]
        await gone(*many)


async def test_heartbeats_do_not_read_what_has_not_changed():
    """Open pages of thousands cost next to nothing; but who waits in line sees their place move."""
    async with a_house(FAST) as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 1}])
        made = [await registered(house, event, name) for name in ("Ada", "Bob", "Eve")]
        search, searches = house.notices.search, []

        async def counted(*arguments):
            searches.append(arguments)
            return await search(*arguments)

        house.notices.search = counted
        first, last = [Listener(house, f"/v1/registrations/{made[at]['link']}/stream") for at in (0, 2)]
        await first.until(lambda: first.text.count(": beat") == 12)
        assert len([each for each in searches if each[0].registration == made[0]["registration"]["id"]]) <= 3
        assert last.events[0][2]["registration"]["waitlist_ahead"] == 1
        await house.public.post(f"/v1/registrations/{made[1]['link']}/cancel")
        await last.until(lambda: last.events[-1][2].get("registration", {}).get("waitlist_ahead") == 0)
        await gone(first, last)


async def test_a_link_that_no_longer_counts_shows_nothing():
    """After a transfer the old holder's stream ends, and the next one's begins."""
    async with a_house(FAST) as house:
        made = await registered(house, await house.open_event())
        path = f"/v1/registrations/{made['link']}"
        holder = Listener(house, f"{path}/stream")
        await holder.until(lambda: holder.events)
        handed = await house.public.post(
            f"{path}/transfer", json={"contact": {"name": "Bob", "email": "bob@example.org"}}
        )
        assert handed.status_code == 200, handed.text
        async with asyncio.timeout(30):
            await holder.task
        name, identity, problem = holder.events[-1]
        assert (name, identity, problem["type"]) == ("gone", "gone", "urn:veltrix:problem:link_replaced")
        assert "bob@" not in holder.text
        refused = await house.public.get(f"{path}/stream")
        assert refused.status_code in (403, 410)


async def test_a_ledger_that_is_away_ends_no_stream(monkeypatch: pytest.MonkeyPatch):
    """Who watches waits, and goes on when it is back."""
    monkeypatch.setattr("veltrix.registrations.live.changes._RETRY_S", 0.01)
    async with a_house(FAST) as house:
        event = await house.open_event()
        honest, fail = house.ledger.head, [True]

        async def head(partition: int) -> Any:
            if fail[0]:
                raise Unavailable("no primary")
            return await honest(partition)

        monkeypatch.setattr(house.ledger, "head", head)
        screen = Screen(house, f"/v1/events/{event}/stream")
        await until(lambda: ": beat" in screen.text)
        fail[0] = False
        await screen.until(lambda: screen.events)
        await gone(screen)
