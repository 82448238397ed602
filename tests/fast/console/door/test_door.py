"""Checking people in on the door's page."""

import pytest

from tests.support.console.browsing import Browser, a_console
from tests.support.console.door import a_phone
from tests.support.house import person
from veltrix.domain.credentials import ticket_url
from veltrix.ports.members import Role


async def test_door_staff_check_tickets_in_and_undo_it():
    """As typed, in small letters and with spaces; every bad code has its own message."""
    async with a_console() as (house, _, browser):
        event = await house.open_event()
        code = (await house.register(event)).json()["registration"]["seats"][0]["ticket"]
        helper = await browser(Role.DOOR)
        path = f"/console/events/{event}/door"
        assert 'href="/console/events/' + event + '/people"' not in await helper.open(path)
        text = await helper.send({"ticket": f" {code[:5].lower()} {code[5:]} "})
        assert ">Welcome<" in text
        assert ">Ada<" in text
        again = await helper.send({"ticket": code})
        assert (helper.page.status_code, "Already checked in" in again) == (409, True)
        assert "Checked in today, " in again
        await helper.open(path)
        await helper.send({"ticket": code})
        undone = await helper.send({"ticket": code, "undo": "1"})
        assert "Check-in undone" in undone
        await helper.send({"ticket": "T1NONSENSE"})
        assert helper.page.status_code == 422


async def test_a_typed_code_says_what_is_to_be_paid():
    """Whoever chose to pay at the door is asked for the money, as on the check-in page."""
    async with a_console() as (house, _, browser):
        event = await house.open_event(payment={"at_door": True})
        made = (await house.register(event)).json()["registration"]
        scan, path = {"ticket": made["seats"][0]["ticket"]}, f"/console/events/{event}/door"
        for role in (Role.DOOR, Role.OWNER):
            member = await browser(role)
            await member.open(path)
            text = await member.send(scan)
            assert (">Welcome, payment due<" in text, "To pay: €25<" in text) == (True, True)
            assert (f"/people/{made['id']}" in text) == (role is Role.OWNER)
            assert "To pay" not in await member.send(scan | {"undo": "1"})


async def test_an_event_of_two_days_offers_a_list_for_each():
    """Otherwise its tickets are turned away on the second day. A night is one day."""
    async with a_console() as (house, _, browser):
        owner = await browser()
        night = await house.open_event(starts_at="2031-05-01T20:00", ends_at="2031-05-02T03:00")
        assert "Check in each day" not in await owner.open(f"/console/events/{night}/door")
        event = await house.open_event(ends_at="2031-05-02T17:00")
        assert "Check in each day" in await owner.open(f"/console/events/{event}/door")
        assert "Check in each day" not in await owner.send(
            {"action": "days"}, f"/console/events/{event}/doors"
        )
        phone, _ = await a_phone(house, browser, event)
        lists = (await phone.get(f"/door/{event}/settings")).json()["lists"]
        assert [entry["title"] for entry in lists] == ["Thu 1\xa0May 2031, 10:00", "Fri 2\xa0May 2031, 10:00"]
        assert [(entry["opens_at"][:13], entry["closes_at"][:13]) for entry in lists] == [
            ("2031-04-30T22", "2031-05-01T22"),
            ("2031-05-01T22", "2031-05-02T22"),
        ]


async def test_a_list_is_added_in_a_dialog():
    """A mistake stands at its field."""
    async with a_console() as (house, _, browser):
        event, owner = await house.open_event(), await browser()
        await owner.open(f"/console/events/{event}/door?show=lists")
        page = await owner.send({"title": "Lunch", "times": "often"}, f"/console/events/{event}/doors")
        assert 'id="times-error"' in page and 'value="Lunch"' in page
        assert "Everybody · 2 times" in await owner.send({"title": "Lunch", "times": "2"})


async def test_door_staff_see_no_list_of_people():
    """They may only check in."""
    async with a_console() as (house, _, browser):
        event = await house.open_event()
        helper = await browser(Role.DOOR)
        await helper.open(f"/console/events/{event}/people")
        assert helper.page.status_code == 403
        assert "No events yet" not in await helper.open("/console")


async def test_changes_at_the_door_have_a_name():
    """The list of changes names whoever used the phone, and no id."""
    async with a_console() as (house, _, browser):
        event = await house.open_event()
        made = (await house.register(event)).json()["registration"]
        phone, _ = await a_phone(house, browser, event, "Tom")
        scan = {
            "seat": 1,
            "holder": 1,
            "registration": made["id"],
            "scan_id": "s1",
            "scanned_at": "2026-01-01T10:00:00Z",
        }
        answer = await phone.post(f"/door/{event}/scans", json={"scans": [scan]})
        assert answer.json()["results"][0]["result"] == "in", answer.text
        owner = await browser()
        assert ">Tom</td>" in await owner.open("/console/changes")


async def test_offline_doors_report_whom_they_should_not_have_admitted():
    """Both phones let the same ticket in without a network; that is reported once. First is who scanned it
    first, not who came back first."""
    async with a_console() as (house, _, browser):
        event = await house.open_event()
        made = (await house.register(event)).json()["registration"]
        phones = [(await a_phone(house, browser, event, name))[0] for name in ("Tom", "Ute")]
        scan = {"seat": 1, "holder": 1, "registration": made["id"], "offline": True}
        results = []
        for number, phone in enumerate([*phones, phones[1]]):
            time = f"2026-01-01T{10 - min(number, 1):02}:00:00Z"
            sent = scan | {"scan_id": f"s{min(number, 1)}", "scanned_at": time}
            answer = await phone.post(f"/door/{event}/scans", json={"scans": [sent]})
            results.append(answer.json()["results"][0]["result"])
        assert results == ["in", "used", "used"]
        (conflict,) = (await house.organizer.get(f"/v1/events/{event}/doors")).json()["conflicts"]
        assert (conflict["name"], conflict["by"], conflict["first_by"]) == ("Ada", "Tom", "Ute")
        assert conflict["first_at"] < conflict["at"]
        owner = await browser()
        assert "Admitted by mistake" in await owner.open(f"/console/events/{event}/door")


async def test_a_phone_is_a_door_of_one_event_and_its_lists_only():
    """Other lists and events, requests of other sites, and locked-out phones are refused."""
    async with a_console() as (house, _, browser):
        lists = [{"key": "day-1"}, {"key": "day-2"}]
        event, other = await house.open_event(check_in_lists=lists), await house.open_event()
        code = (await house.register(event)).json()["registration"]["seats"][0]["ticket"]
        phone, link = await a_phone(house, browser, event, lists=["day-1"])

        async def scanned(key, number, **headers):
            scan = {"scan_id": str(number), "ticket": code, "list": key, "scanned_at": "2026-01-01T10:00:00Z"}
            return await phone.post(f"/door/{event}/scans", json={"scans": [scan]}, headers=headers)

        results = [
            (await scanned(key, key)).json()["results"][0]["result"] for key in ("day-2", "day-1", None)
        ]
        assert results == ["not_on_list", "in", "not_on_list"]
        assert (await scanned("day-1", 4, **{"x-door": "guessed"})).status_code == 403
        assert (await phone.get(f"/door/{other}/tickets")).status_code == 401
        await house.organizer.delete(f"/v1/events/{event}/doors/{link['id']}")
        gone = await phone.get(f"/door/{event}/tickets")
        assert (gone.status_code, gone.headers["x-door"]) == (401, "closed")


async def test_a_ticket_link_shows_only_event_and_ticket():
    """People post photos of their tickets. For a helper the same link opens the check-in page."""
    async with a_console() as (house, _, browser):
        event = await house.open_event()
        code = (await house.register(event)).json()["registration"]["seats"][0]["ticket"]
        path = ticket_url("http://house", event, code).removeprefix("HTTP://HOUSE")
        shown = (await house.public.get(path)).text
        assert ("Party" in shown, code in shown, "Ada" in shown) == (True, True, False)
        forged = code[:-1] + ("A" if code[-1] != "A" else "Q")
        assert (await house.public.get(path.replace(code, forged))).status_code == 422
        phone, _ = await a_phone(house, browser, event)
        assert (await phone.get(path)).headers["location"] == f"/door/{event}#{code}"


async def test_a_member_checks_people_in_under_their_name():
    """Door staff open the page from the console; a browser stays one door, however often they do."""
    async with a_console() as (house, _, browser):
        event = await house.open_event()
        helper = await browser(Role.DOOR)
        for _ in range(2):
            await helper.open(f"/console/events/{event}/door")
            assert "data-door" in await helper.send({}, f"/console/events/{event}/door/here")
        doors = (await house.organizer.get(f"/v1/events/{event}/doors")).json()
        assert [each["name"] for each in doors["devices"]] == ["The door"]


async def sign_out(house, member, door):
    await member.open("/console")
    await member.open("/console/account")
    await member.send({}, "/console/sign-out")


def changed(role, events=()):
    async def change(house, member, door):
        body = {"role": role, "events": [await house.open_event() for _ in events]}
        assert (await house.organizer.patch(f"/v1/members/{door}", json=body)).status_code == 200

    return change


async def remove(house, member, door):
    assert (await house.organizer.delete(f"/v1/members/{door}")).status_code == 204


@pytest.mark.parametrize(
    ("end", "ends"),
    [
        (sign_out, True),
        (remove, True),
        (changed("viewer"), True),
        (changed("manager", ["another"]), True),
        (changed("door"), False),
    ],
)
async def test_what_a_member_opened_ends_with_their_rights(end, ends):
    """The check-in page of somebody who left shows no names any more. Links that they gave to helpers go on;
    owners see who made them, and can end them."""
    async with a_console() as (house, _, browser):
        event = await house.open_event()
        owner, member = await browser(), await browser(Role.MANAGER)
        door = next(
            each["id"]
            for each in (await house.organizer.get("/v1/members")).json()["items"]
            if each["role"] == "manager"
        )
        await member.open(f"/console/events/{event}/door")
        await member.send({"action": "link", "label": "Back door"}, f"/console/events/{event}/doors")
        await member.send({}, f"/console/events/{event}/door/here")
        (link,) = (await house.organizer.get("/v1/doors")).json()["items"]
        helper = Browser(house.client())
        await helper.open(link["url"][link["url"].index("/door/") :])
        await helper.send({"name": "Tom"})
        tickets = f"/door/{event}/tickets"
        assert [(await each.client.get(tickets)).status_code for each in (member, helper)] == [200, 200]
        await end(house, member, door)
        answer = await member.client.get(tickets)
        assert (answer.status_code, answer.headers.get("x-door")) == (
            (401, "closed") if ends else (200, None)
        )
        assert (await helper.client.get(tickets)).status_code == 200
        devices = (await house.organizer.get(f"/v1/events/{event}/doors")).json()["devices"]
        assert {each["name"]: each["revoked"] for each in devices} == {"Tom": False, "The manager": ends}
        shown = await owner.open("/console/team")
        assert "Back door" in shown
        assert "Created by The manager" in shown
        await owner.send({"door": f"{event}/{link['id']}"})
        assert "Back door" not in owner.page.text
        assert (await helper.client.get(tickets)).status_code == 401


async def test_check_in_pages_of_the_last_release_go_on():
    """They do not say whose they are, and last up to 18 hours. Opened again, they end with the session."""
    async with a_console() as (house, _, browser):
        event, member = await house.open_event(), await browser(Role.DOOR)
        access = house.service.features.door_access
        entry = await house.service.base.event_cache.find(event)
        secret = await access.create_device(entry, "The door", "", house.clock.now_ms() + 3_600_000, [])
        member.client.cookies.set(f"veltrix_door_{event[-12:]}", secret, path="/")
        assert (await member.client.get(f"/door/{event}/tickets")).status_code == 200
        await member.open(f"/console/events/{event}/door")
        await member.send({}, f"/console/events/{event}/door/here")
        (device,) = (await house.organizer.get(f"/v1/events/{event}/doors")).json()["devices"]
        assert not device["revoked"]
        await sign_out(house, member, "")
        assert (await member.client.get(f"/door/{event}/tickets")).status_code == 401


async def test_helpers_find_people_by_their_address():
    """Only the registrations, whose names the phone knows; answers and other addresses are not searched."""
    async with a_console() as (house, _, browser):
        event = await house.open_event()
        made = (await house.register(event)).json()["registration"]
        await house.register(event, person("Eve"))
        phone, _ = await a_phone(house, browser, event)

        async def found(text):
            answer = await phone.post(f"/door/{event}/find", json={"text": text})
            assert answer.status_code == 200, answer.text
            return answer.json()["registrations"]

        assert await found("ada@EXAMPLE") == [made["id"]]
        assert len(await found("example.org")) == 2
        seats = [{"category": "std"}, {"category": "std", "attendee": {"name": "Léa Martin"}}]
        party = (await house.register(event, person("Jonas") | {"seats": seats})).json()
        number = party["registration"]["seats"][0]["number"]
        link = f"/v1/registrations/{party['link']}"
        assert (await house.public.post(f"{link}/cancel", json={"seat": number})).is_success
        answer = (await phone.post(f"/door/{event}/find", json={"text": "jonas"})).json()
        assert answer == {
            "registrations": [party["registration"]["id"]],
            "gone": {party["registration"]["id"]: "Jonas"},
        }
        assert await found("regular") == await found(" ") == await found("nobody@example") == []


async def test_a_code_is_checked_on_the_list_of_today():
    """Yesterday's admits nobody."""
    async with a_console() as (house, _, browser):
        lists = [{"key": "past", "closes_at": "2020-01-01T00:00:00Z"}, {"key": "today"}]
        event = await house.open_event(check_in_lists=lists)
        page = await (await browser()).open(f"/console/events/{event}/door?show=ticket")
        assert '<option value="today" selected>' in page


async def test_a_link_of_an_unnamed_key_shows_no_id():
    """It means nothing to the team. The API keeps it."""
    async with a_console() as (house, _, browser):
        event, owner = await house.open_event(), await browser()
        link = (await house.organizer.post(f"/v1/events/{event}/doors", json={"label": "Back door"})).json()
        assert link["made_by"].startswith("key_")
        for path in "/console/team", f"/console/events/{event}/door":
            shown = await owner.open(path)
            assert "Back door" in shown
            assert link["made_by"] not in shown


async def test_a_typed_code_of_a_cancelled_order_is_reported_as_cancelled():
    """Staff are not told that a payment would make the ticket valid."""
    async with a_console() as (house, _, browser):
        event = await house.open_event()
        order = (await house.register(event)).json()["registration"]
        assert (await house.organizer.post(f"/v1/registrations/{order['id']}/cancel", json={})).is_success
        helper = await browser(Role.DOOR)
        await helper.open(f"/console/events/{event}/door")
        text = await helper.send({"ticket": order["seats"][0]["ticket"]})
        assert ("was cancelled" in text, "once it is paid" in text) == (True, False)
