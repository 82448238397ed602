"""Tests of check-in from the organizer console and from helpers' phones.

A "door" is a device that checks people in at one event; `sign_in_phone` registers one through a helper link.
A check-in list admits tickets for one purpose, such as a day or a meal. A scan identifies a ticket by its
code, or by registration, ticket number ("seat") and holder version. The default order is Ada's, for €25.
"""

import pytest

from tests.support.console.browsing import Browser, running_console
from tests.support.console.door import sign_in_phone
from tests.support.platform import order_body
from veltrix.domain.credentials import ticket_url
from veltrix.ports.members import Role


async def test_door_staff_check_tickets_in_and_undo_it():
    """Codes may be typed in lower case and with spaces."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        code = (await platform.register(event)).json()["registration"]["seats"][0]["ticket"]
        helper = await sign_in(Role.DOOR)
        path = f"/console/events/{event}/door"
        assert 'href="/console/events/' + event + '/people"' not in await helper.open(path)
        text = await helper.send({"ticket": f" {code[:5].lower()} {code[5:]} "})
        assert ">Welcome<" in text
        assert ">Ada<" in text
        repeated = await helper.send({"ticket": code})
        assert helper.page.status_code == 409
        assert "Already checked in" in repeated
        assert "Checked in today, " in repeated
        await helper.open(path)
        await helper.send({"ticket": code})
        undone = await helper.send({"ticket": code, "undo": "1"})
        assert "Check-in undone" in undone
        await helper.send({"ticket": "T1NONSENSE"})
        assert helper.page.status_code == 422


async def test_check_in_by_code_shows_amount_due():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(payment={"at_door": True})
        registration = (await platform.register(event)).json()["registration"]
        scan = {"ticket": registration["seats"][0]["ticket"]}
        path = f"/console/events/{event}/door"
        for role in (Role.DOOR, Role.OWNER):
            member = await sign_in(role)
            await member.open(path)
            text = await member.send(scan)
            assert ">Welcome, payment due<" in text
            assert "To pay: €25<" in text
            assert (f"/people/{registration['id']}" in text) == (role is Role.OWNER)
            assert "To pay" not in await member.send(scan | {"undo": "1"})


async def test_two_day_event_offers_a_check_in_list_per_day():
    """Otherwise tickets would be refused on the second day. An overnight event counts as one day."""
    async with running_console() as (platform, _, sign_in):
        owner = await sign_in()
        night = await platform.open_event(starts_at="2031-05-01T20:00", ends_at="2031-05-02T03:00")
        assert "Check in each day" not in await owner.open(f"/console/events/{night}/door")
        event = await platform.open_event(ends_at="2031-05-02T17:00")
        assert "Check in each day" in await owner.open(f"/console/events/{event}/door")
        assert "Check in each day" not in await owner.send(
            {"action": "days"}, f"/console/events/{event}/doors"
        )
        phone, _ = await sign_in_phone(platform, sign_in, event)
        lists = (await phone.get(f"/door/{event}/settings")).json()["lists"]
        assert [entry["title"] for entry in lists] == ["Thu 1\xa0May 2031, 10:00", "Fri 2\xa0May 2031, 10:00"]
        assert [(entry["opens_at"][:13], entry["closes_at"][:13]) for entry in lists] == [
            ("2031-04-30T22", "2031-05-01T22"),
            ("2031-05-01T22", "2031-05-02T22"),
        ]


async def test_check_in_list_dialog_shows_field_errors_and_adds_list():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        owner = await sign_in()
        await owner.open(f"/console/events/{event}/door?show=lists")
        page = await owner.send({"title": "Lunch", "times": "often"}, f"/console/events/{event}/doors")
        assert 'id="times-error"' in page and 'value="Lunch"' in page
        assert "Everybody · 2 times" in await owner.send({"title": "Lunch", "times": "2"})


async def test_door_staff_see_no_list_of_people():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        helper = await sign_in(Role.DOOR)
        await helper.open(f"/console/events/{event}/people")
        assert helper.page.status_code == 403
        assert "No events yet" not in await helper.open("/console")


async def test_change_log_names_the_helper_who_scanned():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        registration = (await platform.register(event)).json()["registration"]
        phone, _ = await sign_in_phone(platform, sign_in, event, "Tom")
        scan = {
            "seat": 1,
            "holder": 1,
            "registration": registration["id"],
            "scan_id": "s1",
            "scanned_at": "2026-01-01T10:00:00Z",
        }
        response = await phone.post(f"/door/{event}/scans", json={"scans": [scan]})
        assert response.json()["results"][0]["result"] == "in", response.text
        owner = await sign_in()
        assert ">Tom</td>" in await owner.open("/console/changes")


async def test_duplicate_offline_check_in_is_reported_once():
    """Tom uploads a scan from 10:00. Ute then uploads one from 09:00, twice, and counts as the first."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        registration = (await platform.register(event)).json()["registration"]
        phones = [(await sign_in_phone(platform, sign_in, event, name))[0] for name in ("Tom", "Ute")]
        scan = {"seat": 1, "holder": 1, "registration": registration["id"], "offline": True}
        results = []
        for number, phone in enumerate([*phones, phones[1]]):
            time = f"2026-01-01T{10 - min(number, 1):02}:00:00Z"
            sent = scan | {"scan_id": f"s{min(number, 1)}", "scanned_at": time}
            response = await phone.post(f"/door/{event}/scans", json={"scans": [sent]})
            results.append(response.json()["results"][0]["result"])
        assert results == ["in", "used", "used"]
        (conflict,) = (await platform.organizer.get(f"/v1/events/{event}/doors")).json()["conflicts"]
        assert (conflict["name"], conflict["by"], conflict["first_by"]) == ("Ada", "Tom", "Ute")
        assert conflict["first_at"] < conflict["at"]
        owner = await sign_in()
        assert "Admitted by mistake" in await owner.open(f"/console/events/{event}/door")


async def test_phone_is_limited_to_its_event_and_lists():
    """Other lists and events, requests of other sites, and locked-out phones are refused."""
    async with running_console() as (platform, _, sign_in):
        lists = [{"key": "day-1"}, {"key": "day-2"}]
        event, other = await platform.open_event(check_in_lists=lists), await platform.open_event()
        code = (await platform.register(event)).json()["registration"]["seats"][0]["ticket"]
        phone, link = await sign_in_phone(platform, sign_in, event, lists=["day-1"])

        async def post_scan(key, number, **headers):
            scan = {"scan_id": str(number), "ticket": code, "list": key, "scanned_at": "2026-01-01T10:00:00Z"}
            return await phone.post(f"/door/{event}/scans", json={"scans": [scan]}, headers=headers)

        results = [
            (await post_scan(key, key)).json()["results"][0]["result"] for key in ("day-2", "day-1", None)
        ]
        assert results == ["not_on_list", "in", "not_on_list"]
        assert (await post_scan("day-1", 4, **{"x-door": "guessed"})).status_code == 403
        assert (await phone.get(f"/door/{other}/tickets")).status_code == 401
        await platform.organizer.delete(f"/v1/events/{event}/doors/{link['id']}")
        revoked = await phone.get(f"/door/{event}/tickets")
        assert (revoked.status_code, revoked.headers["x-door"]) == (401, "closed")


async def test_a_ticket_link_shows_only_event_and_ticket():
    """People post photos of their tickets. For a helper the same link opens the check-in page."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        code = (await platform.register(event)).json()["registration"]["seats"][0]["ticket"]
        path = ticket_url("http://house", event, code).removeprefix("HTTP://HOUSE")
        page = (await platform.public.get(path)).text
        assert "Party" in page
        assert code in page
        assert "Ada" not in page
        forged = code[:-1] + ("A" if code[-1] != "A" else "Q")
        assert (await platform.public.get(path.replace(code, forged))).status_code == 422
        phone, _ = await sign_in_phone(platform, sign_in, event)
        assert (await phone.get(path)).headers["location"] == f"/door/{event}#{code}"


async def test_a_member_checks_people_in_under_their_name():
    """Opening the check-in page twice registers one device. The test member's name is "The door"."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        helper = await sign_in(Role.DOOR)
        for _ in range(2):
            await helper.open(f"/console/events/{event}/door")
            assert "data-door" in await helper.send({}, f"/console/events/{event}/door/here")
        doors = (await platform.organizer.get(f"/v1/events/{event}/doors")).json()
        assert [device["name"] for device in doors["devices"]] == ["The door"]


async def sign_out(platform, member, member_id):
    await member.open("/console")
    await member.open("/console/account")
    await member.send({}, "/console/sign-out")


def change_role(role, events=()):
    async def change(platform, member, member_id):
        body = {"role": role, "events": [await platform.open_event() for _ in events]}
        assert (await platform.organizer.patch(f"/v1/members/{member_id}", json=body)).status_code == 200

    return change


async def remove_member(platform, member, member_id):
    assert (await platform.organizer.delete(f"/v1/members/{member_id}")).status_code == 204


@pytest.mark.parametrize(
    ("action", "is_revoked"),
    [
        (sign_out, True),
        (remove_member, True),
        (change_role("viewer"), True),
        (change_role("manager", ["another"]), True),
        (change_role("door"), False),
    ],
)
async def test_members_check_in_device_is_revoked_with_their_rights(action, is_revoked):
    """Helper links that the member created stay valid. Owners see who created them and can revoke them."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        owner, member = await sign_in(), await sign_in(Role.MANAGER)
        member_id = next(
            row["id"]
            for row in (await platform.organizer.get("/v1/members")).json()["items"]
            if row["role"] == "manager"
        )
        await member.open(f"/console/events/{event}/door")
        await member.send({"action": "link", "label": "Back door"}, f"/console/events/{event}/doors")
        await member.send({}, f"/console/events/{event}/door/here")
        (link,) = (await platform.organizer.get("/v1/doors")).json()["items"]
        helper = Browser(platform.client())
        await helper.open(link["url"][link["url"].index("/door/") :])
        await helper.send({"name": "Tom"})
        tickets = f"/door/{event}/tickets"
        assert [(await user.client.get(tickets)).status_code for user in (member, helper)] == [200, 200]
        await action(platform, member, member_id)
        response = await member.client.get(tickets)
        assert (response.status_code, response.headers.get("x-door")) == (
            (401, "closed") if is_revoked else (200, None)
        )
        assert (await helper.client.get(tickets)).status_code == 200
        devices = (await platform.organizer.get(f"/v1/events/{event}/doors")).json()["devices"]
        assert {device["name"]: device["revoked"] for device in devices} == {
            "Tom": False,
            "The manager": is_revoked,
        }
        page = await owner.open("/console/team")
        assert "Back door" in page
        assert "Created by The manager" in page
        await owner.send({"door": f"{event}/{link['id']}"})
        assert "Back door" not in owner.page.text
        assert (await helper.client.get(tickets)).status_code == 401


async def test_check_in_device_from_previous_release_keeps_working():
    """Such devices have no owner and last up to 18 hours.

    Once reopened, they end with the member's session.
    """
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        member = await sign_in(Role.DOOR)
        access = platform.service.features.door_access
        entry = await platform.service.foundation.event_cache.find(event)
        secret = await access.create_device(entry, "The door", "", platform.clock.now_ms() + 3_600_000, [])
        member.client.cookies.set(f"veltrix_door_{event[-12:]}", secret, path="/")
        assert (await member.client.get(f"/door/{event}/tickets")).status_code == 200
        await member.open(f"/console/events/{event}/door")
        await member.send({}, f"/console/events/{event}/door/here")
        (device,) = (await platform.organizer.get(f"/v1/events/{event}/doors")).json()["devices"]
        assert not device["revoked"]
        await sign_out(platform, member, "")
        assert (await member.client.get(f"/door/{event}/tickets")).status_code == 401


async def test_helpers_find_people_by_their_address():
    """Only the buyer's contact is searched. A buyer whose own ticket is cancelled is listed under "gone"."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        registration = (await platform.register(event)).json()["registration"]
        await platform.register(event, order_body("Eve"))
        phone, _ = await sign_in_phone(platform, sign_in, event)

        async def search(text):
            response = await phone.post(f"/door/{event}/find", json={"text": text})
            assert response.status_code == 200, response.text
            return response.json()["registrations"]

        assert await search("ada@EXAMPLE") == [registration["id"]]
        assert len(await search("example.org")) == 2
        tickets = [{"category": "std"}, {"category": "std", "attendee": {"name": "Léa Martin"}}]
        party = (await platform.register(event, order_body("Jonas") | {"seats": tickets})).json()
        number = party["registration"]["seats"][0]["number"]
        link = f"/v1/registrations/{party['link']}"
        assert (await platform.public.post(f"{link}/cancel", json={"seat": number})).is_success
        response = (await phone.post(f"/door/{event}/find", json={"text": "jonas"})).json()
        assert response == {
            "registrations": [party["registration"]["id"]],
            "gone": {party["registration"]["id"]: "Jonas"},
        }
        assert await search("regular") == await search(" ") == await search("nobody@example") == []


async def test_todays_check_in_list_is_preselected():
    async with running_console() as (platform, _, sign_in):
        lists = [{"key": "past", "closes_at": "2020-01-01T00:00:00Z"}, {"key": "today"}]
        event = await platform.open_event(check_in_lists=lists)
        page = await (await sign_in()).open(f"/console/events/{event}/door?show=ticket")
        assert '<option value="today" selected>' in page


async def test_console_hides_id_of_api_key_that_created_a_link():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        owner = await sign_in()
        link = (
            await platform.organizer.post(f"/v1/events/{event}/doors", json={"label": "Back door"})
        ).json()
        assert link["made_by"].startswith("key_")
        for path in "/console/team", f"/console/events/{event}/door":
            page = await owner.open(path)
            assert "Back door" in page
            assert link["made_by"] not in page


async def test_a_typed_code_of_a_cancelled_order_is_reported_as_cancelled():
    """Staff are not told that a payment would make the ticket valid."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        order = (await platform.register(event)).json()["registration"]
        assert (await platform.organizer.post(f"/v1/registrations/{order['id']}/cancel", json={})).is_success
        helper = await sign_in(Role.DOOR)
        await helper.open(f"/console/events/{event}/door")
        text = await helper.send({"ticket": order["seats"][0]["ticket"]})
        assert "was cancelled" in text
        assert "once it is paid" not in text


async def test_only_the_check_in_page_may_compile_webassembly():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        owner = await sign_in()
        await owner.open(f"/console/events/{event}/door")
        phone, _ = await sign_in_phone(platform, owner, event)
        usual = owner.page.headers["content-security-policy"]
        at_the_door = (await phone.get(f"/door/{event}")).headers["content-security-policy"]
        assert "unsafe" not in usual
        assert at_the_door == usual.replace("script-src 'self'", "script-src 'self' 'wasm-unsafe-eval'")
