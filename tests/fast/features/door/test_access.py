"""API tests of helper links and walk-in sales, on an in-process platform.

A helper link is a secret URL that authorizes a volunteer's phone (a "door" in the API) to check people in. A
walk-in sale sells and checks in a ticket in one request, whose `scan_id` is its idempotency key. The default
ticket type, "std", costs 2500 cents.
"""

from tests.support.platform import fast_settings, running_platform
from veltrix.features.door.access import DOOR_DEVICE_PREFIX


async def test_helper_link_authorizes_devices_until_it_or_they_are_revoked():
    async with running_platform() as platform:
        event = await platform.open_event(check_in_lists=[{"key": "day-1"}])
        path = f"/v1/events/{event}/doors"
        created = (
            await platform.organizer.post(path, json={"label": "Main entrance", "lists": ["day-1"]})
        ).json()
        access = platform.service.features.door_access
        cached_event = await platform.service.foundation.event_cache.find(event)
        secret = created["url"].rpartition("/")[2]
        link = await access.find_link(cached_event, secret)
        assert await access.find_link(cached_event, secret[:-1]) is None
        device_tokens = [await access.join(cached_event, link, name, "Firefox") for name in ("Tom", "Eve")]
        devices = [await access.authenticate_device(cached_event, token) for token in device_tokens]
        assert [device.value.name for device in devices] == ["Tom", "Eve"]
        other_event = await platform.service.foundation.event_cache.find(await platform.open_event())
        assert await access.authenticate_device(other_event, device_tokens[0]) is None, (
            "a device is bound to its event"
        )
        assert (await platform.organizer.delete(f"{path}/{devices[0].id}")).status_code == 204
        assert [await access.authenticate_device(cached_event, token) is None for token in device_tokens] == [
            True,
            False,
        ]
        listing = (await platform.organizer.get(path)).json()
        assert {device["name"]: device["revoked"] for device in listing["devices"]} == {
            "Tom": True,
            "Eve": False,
        }
        assert (await platform.organizer.delete(f"{path}/{created['id']}")).status_code == 204
        assert await access.authenticate_device(cached_event, device_tokens[1]) is None
        assert (await platform.organizer.get(path)).json()["links"] == []
        assert await access.find_link(cached_event, secret) is None


async def test_helper_link_rejects_unknown_lists_and_a_past_expiry():
    async with running_platform() as platform:
        event = await platform.open_event()
        body = {"lists": ["day-1"], "expires_at": "2020-01-01T00:00:00Z"}
        response = await platform.organizer.post(f"/v1/events/{event}/doors", json=body)
        assert [error["field"] for error in response.json()["errors"]] == ["/lists/0", "/expires_at"]


def walk_in(scan_id, *, paid=True, count=1):
    """Return the body of a sale whose tickets are checked in at once."""
    seats = [{"category": "std"}] * count
    return {"scan_id": scan_id, "seats": seats, "paid_by": "at_door" if paid else None, "check_in": True}


async def test_walk_in_sale_is_idempotent_and_respects_capacity():
    async with running_platform(fast_settings()) as platform:
        event = await platform.open_event(payment={"at_door": True}, pools=[{"key": "main", "capacity": 1}])
        door = platform.client(await platform.new_key("door"))
        path = f"/v1/events/{event}/door-sales"
        body = walk_in("a")
        first = await door.post(path, json=body)
        assert first.status_code == 200, first.text
        assert (first.json()["tickets"][0]["name"], first.json()["due_minor"]) == ("Guest", 0)
        assert (await door.post(path, json=body)).json() == first.json()
        assert (await door.post(path, json=walk_in("a", paid=False))).json()["type"].endswith("scan_reused")
        second = await door.post(path, json=body | {"scan_id": "b"})
        assert second.json()["type"].endswith("full")
        rows = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [row["status"] for row in rows] == ["confirmed"]
        assert DOOR_DEVICE_PREFIX not in str(rows)


async def test_walk_in_is_checked_in_without_a_hold():
    """An online order for these events would be held (reserved) until it is confirmed or paid."""
    transfer = {"account_holder": "Acme", "iban": "DE02120300000000202051", "days": 14}
    async with running_platform() as platform:
        door = platform.client(await platform.new_key("door"))
        for number, terms in enumerate(({"holds": {"ttl_s": 600}}, {"payment": {"transfer": transfer}})):
            event = await platform.open_event(**terms)
            for paid in (False, True):
                body = walk_in(f"{number}{paid}", paid=paid and "payment" in terms)
                response = await door.post(f"/v1/events/{event}/door-sales", json=body)
                assert response.status_code == 200, response.text
                assert response.json()["tickets"][0]["checked_in_at"]


async def test_undoing_a_walk_in_frees_the_seat_and_reverses_check_in_and_payment():
    async with running_platform(fast_settings()) as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(payment={"at_door": True}, pools=[{"key": "main", "capacity": 1}])
        door = platform.client(await platform.new_key("door"))
        path = f"/v1/events/{event}/door-sales"
        for number, paid in enumerate((True, False, True)):
            sold = (await door.post(path, json=walk_in(f"sale {number}", paid=paid))).json()
            assert sold["tickets"][0]["checked_in_at"], "the only seat must be free again after an undo"
            undo_path, undo = f"{path}/{sold['registration']}/undo", {"scan_id": f"undo {number}"}
            undone = await door.post(undo_path, json=undo)
            assert undone.status_code == 200, undone.text
            assert (await door.post(undo_path, json=undo)).json() == undone.json()
        rows = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [
            (row["status"], row["payment"]["paid_minor"], row["payment"]["due_minor"]) for row in rows
        ] == [("cancelled", 0, 0)] * 3
        assert [row["seats"][0]["checked_in_at"] for row in rows] == [None] * 3
        unknown_sale = await door.post(f"{path}/reg_{'0' * 32}/undo", json={"scan_id": "never"})
        assert unknown_sale.json()["type"].endswith("unknown_registration")


async def test_group_walk_in_is_sold_checked_in_and_undone_as_one_order():
    async with running_platform(fast_settings()) as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(payment={"at_door": True}, pools=[{"key": "main", "capacity": 4}])
        door = platform.client(await platform.new_key("door"))
        path = f"/v1/events/{event}/door-sales"
        body = walk_in("family", count=4)
        sold = (await door.post(path, json=body)).json()
        assert sold["due_minor"] == 0
        assert (await door.post(path, json=body)).json() == sold
        (row,) = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [bool(ticket["checked_in_at"]) for ticket in row["seats"]] == [True] * 4
        assert row["payment"]["paid_minor"] == 10000
        assert (await door.post(f"{path}/{row['id']}/undo", json={"scan_id": "undo"})).status_code == 200
        (row,) = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [ticket["checked_in_at"] for ticket in row["seats"]] == [None] * 4
        assert (row["status"], row["payment"]["paid_minor"]) == ("cancelled", 0)
