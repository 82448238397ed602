"""Searches read the stored, encrypted texts of orders through a cache."""

import asyncio
from unittest.mock import AsyncMock, patch

import pytest

from tests.support.platform import order_body, running_platform
from veltrix.domain import limits
from veltrix.features.registrations.text_search import TextSearch
from veltrix.ports.errors import Unavailable

pytestmark = pytest.mark.extended


async def order(platform, event, name="Ada", **changes):
    response = await platform.register(event, order_body(name) | changes)
    return response.raise_for_status().json()["registration"]["id"]


async def texts_written():
    await asyncio.sleep(5 * limits.ORDER_ROWS_DELAY_S)


def process_without_feed(platform):
    base = platform.service.foundation
    return TextSearch(base.ports, base.orders, base.stores.notes)


async def found(search, events, text):
    matches = await search.search("acme", events, text, wait_s=1)
    return [registration for event in events for registration in matches[event].registrations]


def spy(store, method):
    return patch.object(store, method, AsyncMock(wraps=getattr(store, method)))


async def test_a_first_search_reads_no_order_and_a_repeated_one_no_key():
    async with running_platform() as platform:
        events = [await platform.open_event() for _ in range(3)]
        orders = [await order(platform, event) for event in events]
        await texts_written()
        search, ledger = process_without_feed(platform), platform.ledger
        with (
            spy(ledger, "facts_at") as facts,
            spy(ledger, "registrations") as scans,
            spy(platform.vault, "keys") as keys,
        ):
            for _ in range(2):
                assert await found(search, events, "ada@") == orders
        assert (facts.call_count, scans.call_count, keys.call_count) == (0, 0, 1)


async def test_a_repeated_search_sees_new_orders_and_notes():
    async with running_platform() as platform:
        events = [await platform.open_event() for _ in range(2)]
        ada, search = await order(platform, events[0]), process_without_feed(platform)
        assert await found(search, events, "grace") == []
        await platform.organizer.patch(f"/v1/registrations/{ada}/note", json={"text": "Comes with Grace"})
        grace = await order(platform, events[1], "Grace")
        assert await found(search, events, "grace") == [ada, grace]


@pytest.mark.parametrize(("erased", "kept"), [("buyer", "guest"), ("guest", "buyer")])
async def test_each_persons_text_ends_with_their_own_key(erased, kept):
    async with running_platform() as platform:
        event = await platform.open_event()
        guest = {"category": "std", "attendee": {"name": "Guest", "email": "guest@example.org"}}
        registration = await platform.ledger.registration(
            await order(platform, event, "Buyer", seats=[guest])
        )
        await texts_written()
        (row,) = await platform.order_rows.texts([event], 0, 9)
        assert len(row.text.parts) == 2 and "example" not in repr(row)
        payloads = {"buyer": registration.payload, "guest": registration.items[0].payload}
        await platform.vault.destroy([payloads[erased].key_id])
        search = process_without_feed(platform)
        assert await found(search, [event], f"{erased}@") == []
        assert await found(search, [event], f"{kept}@") == [registration.id]


async def test_a_process_that_misses_an_erasure_finds_neither_the_person_nor_their_note():
    async with running_platform() as platform:
        event = await platform.open_event()
        ada, search = await order(platform, event), process_without_feed(platform)
        await platform.organizer.patch(f"/v1/registrations/{ada}/note", json={"text": "Wheelchair"})
        assert await found(search, [event], "ada@ wheelchair") == [ada]
        await platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": "ada@example.org"})
        await asyncio.sleep(1)
        assert await found(search, [event], "ada@") == await found(search, [event], "wheelchair") == []


async def test_a_person_is_found_whose_key_was_lost_while_the_text_was_written():
    async with running_platform() as platform:
        event = await platform.open_event()
        ada = await order(platform, event)
        with patch.object(platform.vault, "keys", return_value={}):
            await texts_written()
        assert (await platform.order_rows.texts([event], 0, 9))[0].text
        assert await found(process_without_feed(platform), [event], "ada@") == [ada]


async def test_texts_are_written_after_an_outage_of_the_vault():
    async with running_platform() as platform:
        event = await platform.open_event()
        await order(platform, event)
        with patch.object(platform.vault, "keys", side_effect=Unavailable("the vault is down")):
            await texts_written()
        assert not (await platform.order_rows.texts([event], 0, 9))[0].text
        await asyncio.sleep(2 * limits.READER_RETRY_MAX_S)
        assert (await platform.order_rows.texts([event], 0, 9))[0].text


async def test_a_search_that_runs_out_of_time_says_so_and_continues_even_beyond_the_cache(monkeypatch):
    async with running_platform() as platform:
        event = await platform.open_event()
        first, second = [await order(platform, event) for _ in range(2)]
        monkeypatch.setattr(limits, "PAGE_MAX_ROWS", 1)
        monkeypatch.setattr(limits, "SEARCH_CACHED_ROWS_MAX", 1)
        search = process_without_feed(platform)
        assert await search.search("acme", [event], "ada", wait_s=-1) == {event: ([first], False)}
        assert await search.search("acme", [event], "ada", wait_s=-1) == {event: ([second, first], True)}


async def test_the_cache_keeps_the_most_recently_searched_events_within_its_rows(monkeypatch):
    monkeypatch.setattr(limits, "SEARCH_CACHED_ROWS_MAX", 4)  # an event counts as a row
    async with running_platform() as platform:
        events = [await platform.open_event() for _ in range(3)]
        search = process_without_feed(platform)
        for event in events:
            ada = await order(platform, event)
            assert await found(search, [event], "ada") == [ada]
        assert list(search._events) == events[1:]


async def test_the_summary_of_a_large_event_does_not_wait_for_its_tags(monkeypatch):
    monkeypatch.setattr(limits, "SUMMARY_DECRYPTED_MAX", 0)
    async with running_platform() as platform:
        event = await platform.open_event()
        ada = await order(platform, event)
        await platform.organizer.patch(f"/v1/registrations/{ada}/note", json={"add_tags": ["VIP"]})
        path, read_keys = f"/v1/events/{event}/summary", platform.vault.keys

        async def read_slowly(key_ids):
            await asyncio.sleep(5)
            return await read_keys(key_ids)

        with patch.object(platform.vault, "keys", read_slowly):
            summary = (await platform.organizer.get(path)).json()
        assert (summary["complete"], summary["registrations"]) == (False, {"confirmed": 1})
        await asyncio.sleep(6)
        summary = (await platform.organizer.get(path)).json()
        assert (summary["complete"], summary["tags"]) == (True, {"VIP": 1})


async def test_the_search_of_all_events_finds_the_guest_of_an_erased_buyer():
    async with running_platform() as platform:
        event = await platform.open_event()
        guest = {"category": "std", "attendee": {"name": "Grace", "email": "grace@example.org"}}
        await order(platform, event, seats=[guest])
        await platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": "ada@example.org"})
        await texts_written()
        (matches,) = (await platform.organizer.get("/v1/search?q=grace")).json()["events"]
        assert [(found["name"], found["email"]) for found in matches["orders"]] == [
            ("Grace", "grace@example.org")
        ]
