"""End-to-end scenarios that follow a series from its first date to its last."""

from __future__ import annotations

import re
from datetime import datetime
from itertools import pairwise

import pytest

from tests.support.clock import wall_clock
from tests.support.house import a_house, person, strong_key
from tests.support.payments.shop import a_shop, noticed
from tests.support.payments.shop import begun as begun_payment
from tests.support.payments.transfers import TERMS
from tests.support.series.changes import letters
from tests.support.series.date_changes import registration, take
from tests.support.series.series import dates, settled

pytestmark = pytest.mark.usefixtures("nothing_is_cached")

ALL_BACK = {"hours": 48, "percent": 100}


class Calendar:
    """A test clock that runs the occurrence generator whenever it is advanced."""

    def __init__(self, house):
        self._house = house

    async def turn(self, local):
        """Move the clock to this Berlin local time and run the occurrence generator once."""
        wall_clock.move_to(local)
        await self._house.service.features.series.generator.work.run_round()


async def begun(house, title, rule, event, **options):
    """Create an event and a series based on it, and return the series id."""
    first = await house.open_event(slug=title.lower(), title=title, time_zone="Europe/Berlin", **event)
    created = await house.organizer.post("/v1/series", json={"event": first, "rule": rule} | options)
    assert created.status_code == 201, created.text
    await settled(house, created.json()["id"])
    return created.json()["id"]


async def test_weekly_class_handles_a_cancellation_a_new_room_and_a_moved_date():
    async with a_house() as house:
        calendar = Calendar(house)
        evening = {"starts_at": "2031-03-04T19:00", "ends_at": "2031-03-04T21:00"}
        places = {
            "pools": [{"key": "wheels", "capacity": 2}],
            "categories": [{"key": "std", "title": "Evening"}],
        }
        series = await begun(
            house,
            "Pottery",
            "FREQ=WEEKLY;COUNT=8",
            evening | places,
            without=["2031-04-15"],
            changeable_until=24,
        )
        await calendar.turn("2031-02-20T10:00")
        course = [occurrence["event"] for occurrence in await dates(house, series)]
        assert len(course) == 7
        links = {}
        for name in ("Ada", "Bo"):
            for event in course:
                links[name, event] = (await house.register(event, person(name))).json()["link"]
        page = (await house.public.get(f"/e/acme/{series}")).text
        assert page.count("Sold out") + page.count("Waitlist") >= 5, "all evenings are full"
        cancelled = await house.public.post(f"/v1/registrations/{links['Bo', course[2]]}/cancel", json={})
        assert cancelled.status_code == 200, cancelled.text
        await calendar.turn("2031-03-04T18:00")
        late = await take(house, links["Ada", course[0]], course[2])
        assert late.status_code == 409, "it begins in an hour"
        await calendar.turn("2031-03-09T12:00")
        twice = await take(house, links["Ada", course[1]], course[2])
        assert twice.status_code == 409, "Ada already has a ticket for the 18th"
        new_room = {"venue": "The old mill"}
        await house.organizer.patch(f"/v1/events/{course[3]}", json=new_room)
        moved = await house.organizer.post(f"/v1/series/{series}/changes", json={"event": course[3]})
        assert moved.status_code == 201, moved.text
        await settled(house, series)
        assert sorted(to for to, *_ in letters(house)) == ["ada@example.org", "bo@example.org"]
        assert all(text.count("/r/r1") == 3 for *_, text in letters(house)), "the evenings after that one"
        last = {"starts_at": "2031-04-24T18:00", "ends_at": "2031-04-24T21:00"}
        assert (await house.organizer.patch(f"/v1/events/{course[6]}", json=last)).status_code == 200
        april = (await house.public.get(f"/e/acme/{series}?month=2031-04")).text.replace("\u00a0", " ")
        assert "Thu 24 Apr, 18:00" in april
        await calendar.turn("2031-04-26T12:00")
        view = (await house.organizer.get(f"/v1/series/{series}")).json()
        assert (view["coming"], view["next_at"]) == (0, None)


async def test_cancelled_theatre_performance_is_rebooked_or_refunded():
    async with a_house() as house:
        calendar = Calendar(house)
        opening = {"starts_at": "2031-10-03T19:30", "ends_at": "2031-10-03T22:00"}
        seats = {"pools": [{"key": "main", "capacity": 5}], **TERMS}
        seats["categories"] = [{"key": "std", "title": "Seat", "price": {"amount_minor": 1800}}]
        further = ["2031-10-04T19:30", "2031-10-05T15:00", "2031-10-31T19:30", "2031-11-01T19:30"]
        series = await begun(house, "Hamlet", "", opening | seats, dates=further)
        await calendar.turn("2031-09-01T10:00")
        evenings = [occurrence["event"] for occurrence in await dates(house, series)]
        matinee = (await house.organizer.get(f"/v1/events/{evenings[2]}")).json()
        assert (matinee["starts_at"], matinee["ends_at"]) == ("2031-10-05T15:00", "2031-10-05T17:30")
        paid = {}
        for name in ("Ada", "Bo"):
            created = (await house.register(evenings[3], person(name, payment="transfer"))).json()
            path = f"/v1/registrations/{created['registration']['id']}"
            await house.organizer.post(f"{path}/payments", json={"amount_minor": 1800})
            paid[name] = created["link"], path
        assert (await house.organizer.post(f"/v1/events/{evenings[3]}/cancel")).status_code == 200
        page = (await house.public.get(f"/r/{paid['Ada'][0]}/date")).text
        assert re.findall(r'<option value="(evt_\w+)"', page) == [*evenings[:3], evenings[4]]
        moved = await take(house, paid["Ada"][0], evenings[4])
        assert moved.status_code == 303, moved.text
        new_link = moved.headers["location"].split("/r/")[1].partition("?")[0]
        assert (await registration(house, new_link))["payment"]["due_minor"] == 0
        refund = await house.organizer.post(f"{paid['Bo'][1]}/money-returns")
        assert refund.status_code == 200, refund.text
        assert (await registration(house, paid["Bo"][0]))["payment"]["due_minor"] == -1800
        assert (await registration(house, paid["Ada"][0]))["payment"]["due_minor"] == 0
        await calendar.turn("2031-11-02T10:00")
        assert (await house.organizer.get(f"/v1/series/{series}")).json()["coming"] == 0


async def test_endless_meetup_keeps_future_dates_until_it_is_cancelled():
    async with a_house() as house:
        calendar = Calendar(house)
        await calendar.turn("2031-01-02T10:00")
        morning = {"starts_at": "2031-01-08T10:00", "ends_at": "2031-01-08T11:00"}
        free = {"categories": [{"key": "std", "title": "Seat"}]}
        series = await begun(house, "Meetup", "FREQ=WEEKLY;BYDAY=WE", morning | free)
        assert len(await dates(house, series)) == 17, "four months"
        summer = [f"2031-08-{day:02}" for day in (6, 13, 20, 27)]
        await house.organizer.patch(f"/v1/series/{series}", json={"without": summer})
        for month in range(2, 12):
            await calendar.turn(f"2031-{month:02}-01T12:00")
            await settled(house, series)
            coming = (await house.organizer.get(f"/v1/series/{series}")).json()["coming"]
            assert 13 <= coming <= 18, (month, coming)
        occurrences = await dates(house, series, limit=200)
        assert {occurrence["starts_at"][11:] for occurrence in occurrences} == {"10:00"}
        assert len({occurrence["event"] for occurrence in occurrences}) == len(occurrences)
        days = [datetime.fromisoformat(occurrence["starts_at"]) for occurrence in occurrences]
        gaps = {(later - before).days for before, later in pairwise(days)}
        assert gaps == {7, 35}, "the summer is left out"
        ending = next(
            occurrence["event"] for occurrence in occurrences if occurrence["starts_at"] > "2031-12-20"
        )
        body = {"event": ending, "what": "cancel"}
        assert (await house.organizer.post(f"/v1/series/{series}/changes", json=body)).status_code == 201
        await settled(house, series)
        await calendar.turn("2032-03-01T12:00")
        await settled(house, series)
        assert (
            max(
                occurrence["starts_at"]
                for occurrence in await dates(house, series, limit=200)
                if occurrence["status"] != "cancelled"
            )
            < "2031-12-20"
        )
        assert (await house.organizer.get(f"/v1/series/{series}")).json()["coming"] == 0


async def test_course_payments_add_up_across_all_dates():
    """Ada pays at the door, Bo pays online, and Cy cancels in time."""
    payment = {"online": {}, "at_door": True}
    price = [{"key": "std", "title": "Evening", "price": {"amount_minor": 3333}}]
    evening = {"starts_at": "2031-03-04T19:00", "ends_at": "2031-03-04T21:00", "returning": True}
    options = {"pools": [{"key": "wheels", "capacity": 3}], "categories": price, "refund_steps": [ALL_BACK]}
    async with a_shop() as (house, provider, _):
        calendar = Calendar(house)
        await calendar.turn("2031-02-01T10:00")
        rule = "FREQ=WEEKLY;COUNT=8"
        series = await begun(
            house, "Pottery", rule, evening | options | {"payment": payment}, only_together=True
        )
        course = [occurrence["event"] for occurrence in await dates(house, series)]
        links = {}
        for name, method in (("Ada", "at_door"), ("Bo", "online"), ("Cy", "at_door")):
            form = {"ticket": "std", "key": strong_key(), "name": name, "email": f"{name}@example.org"}
            form |= {f"d.{event_id}": "1" for event_id in course}
            booked = await house.public.post(f"/e/acme/{series}/dates", data=form | {"payment": method})
            assert booked.status_code == 303, booked.text
            links[name] = booked.headers["location"].split("/")[2].partition("?")[0]
        assert "The course is full." in (await house.public.get(f"/e/acme/{series}")).text
        paid = await begun_payment(house, links["Bo"])
        assert paid["amount_minor"] == 8 * 3333
        assert provider.pay(paid["id"])
        await noticed(house, paid["id"])
        cancelled = await house.public.post(f"/r/{links['Cy']}/dates/cancel", data={"key": strong_key()})
        assert cancelled.status_code == 303, cancelled.text
        assert "Book the course" in (await house.public.get(f"/e/acme/{series}")).text
        await calendar.turn("2031-03-04T18:50")
        door = house.client(await house.new_key("door"))
        tickets = (await door.get(f"/v1/events/{course[0]}/check-ins")).json()["tickets"]
        (ada,) = [ticket for ticket in tickets if ticket.get("due_minor")]
        assert ada["dates_due_minor"] == 8 * 3333
        cash = {"registration": ada["registration"], "amount_minor": 8 * 3333, "all_dates": True}
        taken = await door.post(f"/v1/events/{course[0]}/door-payments", json=cash | {"scan_id": "1"})
        assert taken.json()["due_minor"] == 0, taken.text
        received = {}
        for number, event in enumerate(course):
            sums = (await house.organizer.get(f"/v1/events/{event}/summary")).json()["payments"]
            assert sums["received"] == {"at_door": 3333, "provider": 3333}, number
            for source, amount in sums["received"].items():
                received[source] = received.get(source, 0) + amount
        assert received == {"at_door": 26664, "provider": 26664}
        await calendar.turn("2031-03-04T19:30")
        late = await house.public.post(f"/r/{links['Ada']}/dates/cancel", data={"key": strong_key()})
        assert late.status_code in (403, 409), "the course has begun"
        await calendar.turn("2031-04-30T12:00")
        assert (await house.organizer.get(f"/v1/series/{series}")).json()["coming"] == 0
        assert (await house.public.get(f"/e/acme/{series}")).status_code == 200
        assert (await house.public.get(f"/r/{links['Ada']}?all=1")).status_code == 200
