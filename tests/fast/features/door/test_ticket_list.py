"""Tests of the check-in API and of the ticket list that check-in devices download for offline use.

A check-in list is an entrance or session at which tickets are scanned. The server answers sync requests from
an in-memory list of changes, or else from the ledger (the database).
"""

import hmac
from unittest.mock import Mock

from tests.support.groups import GALA, TABLE, TICKET, act, buy
from tests.support.platform import order_body, running_platform, until
from tests.support.rescheduling import open_event_client
from veltrix.domain.credentials import ticket_url
from veltrix.features.door.ticket_list import DoorTicketCache

CHECK_IN_LISTS = [
    {"key": "day-1", "title": "Day 1"},
    {"key": "vip", "title": "Lounge", "categories": ["vip"], "times": 0},  # any number of entries
]


async def post_scan(client, event, scan_id, **body):
    """Check in a ticket, identified by its code (`ticket`) or by its number (`seat`).

    A number comes with `holder`, a version that is 1 until the ticket is transferred.
    """
    payload = {"scan_id": scan_id, **body}
    return await client.post(f"/v1/events/{event}/check-ins", json=payload)


async def sync_tickets(door, event, cursor=""):
    """Return the tickets changed since the cursor, the next cursor, and the key of the code hashes.

    The tickets are keyed by number, or are None if the device must sync from scratch.
    """
    tickets = {}
    complete = False
    while not complete:
        query = {"cursor": cursor} if cursor else {}
        page = (await door.get(f"/v1/events/{event}/check-ins", params=query)).json()
        tickets |= {ticket["seat"]: ticket for ticket in page["tickets"]}
        cursor, complete, key = page["next_cursor"], page["complete"], page["key"]
        if cursor is None:
            return None, "", key
    return tickets, cursor, key


async def test_scan_accepts_qr_url_or_code_and_explains_each_refusal():
    async with running_platform() as platform:
        event = await platform.open_event(check_in_lists=CHECK_IN_LISTS)
        other_event = await platform.open_event(title="Other party")
        (ticket,) = (await platform.register(event)).json()["registration"]["seats"]
        code = ticket["ticket"]
        door = platform.client(await platform.new_key("check-in"))
        url = ticket_url("https://example.org", event, code)
        first = (await post_scan(door, event, "a", ticket=url, list="day-1")).json()
        assert [(check_in["list"], check_in["times"]) for check_in in first["check_ins"]] == [("day-1", 1)]
        again = (await post_scan(door, event, "b", ticket=code, list="day-1")).json()
        assert again["refusal"] == "already_checked_in"
        assert again["checked_in"]["time"] == first["checked_in_at"]
        assert (await post_scan(door, event, "c", ticket=code, list="vip")).json()["refusal"] == "not_on_list"
        unknown = (await post_scan(door, event, "d", ticket=code, list="day-3")).json()
        assert unknown["errors"][0]["field"] == "/list"
        for text in (code, url):
            wrong_event = (await post_scan(door, other_event, "e", ticket=text)).json()
            assert wrong_event["other_event"] == {"id": event, "title": "Party"}
        # A key with only the "check-in" scope must present the code, not just the ticket's number.
        assert (await post_scan(door, event, "f", seat=ticket["number"], holder=1)).status_code == 403


async def test_synced_list_contains_no_ticket_codes_or_email_addresses():
    """Devices recognize a ticket by a keyed hash of its code, and fetch changes incrementally."""
    async with running_platform() as platform:
        event = await platform.open_event(payment={"at_door": True})
        (item,) = (await platform.register(event)).json()["registration"]["seats"]
        door = platform.client(await platform.new_key("door"))
        tickets, cursor, key = await sync_tickets(door, event)
        ticket = tickets[item["number"]]
        assert (ticket["name"], ticket["status"], ticket["due_minor"]) == ("Ada", "valid", 2500)
        # The list has only the first 24 hex digits of the hash.
        expected = hmac.digest(bytes.fromhex(key), item["ticket"].encode(), "sha256").hex()[:24]
        assert ticket["code"] == expected
        assert "example.org" not in str(tickets) and item["ticket"] not in str(tickets)
        number = item["number"]
        link = (await platform.register(event, order_body("Eve"))).json()["link"]
        await post_scan(door, event, "a", seat=number, holder=1)
        await platform.public.post(f"/v1/registrations/{link}/cancel", json={})
        cached_list = platform.service.features.door_lists._by_event[event]
        # Wait until the in-memory list has caught up with the ledger.
        await until(lambda: cached_list.last == platform.ledger._tables.partitions[0].head.next_seq - 1)
        changed, cursor, _ = await sync_tickets(door, event, cursor)
        assert changed[number]["checked_in_at"]
        assert sorted(row["status"] for row in changed.values()) == ["cancelled", "valid"]
        assert (await sync_tickets(door, event, cursor))[0] == {}


async def test_sync_falls_back_to_the_ledger_and_restarts_after_an_erasure():
    """`reset_partition` drops the in-memory list.

    After an erasure, devices must discard the names they hold.
    """
    async with running_platform() as platform:
        event = await platform.open_event()
        door = platform.client(await platform.new_key("door"))
        _, cursor, _ = await sync_tickets(door, event)
        await platform.register(event)
        platform.service.features.door_lists.reset_partition(0)
        changed, next_cursor, _ = await sync_tickets(door, event, cursor)
        assert [ticket["name"] for ticket in changed.values()] == ["Ada"]
        erased = await platform.organizer.post(
            f"/v1/events/{event}/erasures", json={"email": "ada@example.org"}
        )
        assert erased.status_code == 200, erased.text
        platform.service.features.door_lists.reset_partition(0)
        assert (await sync_tickets(door, event, next_cursor))[0] is None


async def test_all_tickets_are_returned_if_the_cache_is_reset_during_the_read():
    async def read_with_reset(registrations):
        cache.reset()
        return [[f"ticket of {registration.id}"] for registration in registrations]

    cache = DoorTicketCache(Mock(), Mock(tickets_of=read_with_reset), "evt_" + "0" * 32)
    cached, new = Mock(id="ada", version=1), Mock(id="bob", version=1)
    await cache.tickets([cached])
    assert await cache.tickets([cached, new]) == ["ticket of ada", "ticket of bob"]


async def test_the_list_marks_tickets_that_have_changed_hands():
    async with running_platform() as platform:
        event = await open_event_client(platform, GALA)
        table, single = await buy(event, TABLE), await buy(event, TICKET, name="Cy")
        corrected = await buy(event, TICKET, name="Di")
        await act(event, table, "transfer", contact=order_body("Bob")["contact"], seat=2)
        await act(event, single, "transfer", contact=order_body("Eve")["contact"])
        await platform.organizer.patch(
            f"/v1/registrations/{corrected['id']}",
            json={"contact": {"name": "Di", "email": "di@example.net"}},
        )
        tickets, _, _ = await sync_tickets(platform.client(await platform.new_key("door")), event.id)
        assert tickets[6]["holder"] == 2, "the corrected address has got a new code"
        assert [number for number in sorted(tickets) if tickets[number].get("passed_on")] == [2, 5]
        assert [number for number in tickets if tickets[number].get("separate")] == [2]
