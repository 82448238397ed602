"""End-to-end scenarios that follow a series (a repeating event) from its first date to its last.

Each date, or occurrence, is a separate event that a background generator creates. In the API, `coming` is the
number of future dates, `without` lists excluded dates, and a negative `due_minor` is a refund owed, in cents.
"""

from __future__ import annotations

import re
from datetime import datetime
from itertools import pairwise

import pytest

from tests.support.clock import wall_clock
from tests.support.payments.shop import online_shop, send_payment_webhook, start_online_payment
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import new_idempotency_key, order_body, running_platform
from tests.support.series.changes import series_mails
from tests.support.series.date_changes import fetch_registration, submit_date_change
from tests.support.series.series import fetch_dates, wait_for_series

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]

FULL_REFUND_STEP = {"hours": 48, "percent": 100}


class SeriesClock:
    """A test clock that runs the occurrence generator whenever it is advanced."""

    def __init__(self, platform):
        self._platform = platform

    async def advance_to(self, local):
        """Move the clock to this Berlin local time and run the occurrence generator once."""
        wall_clock.move_to(local)
        await self._platform.service.features.series.generator.work.run_round()


async def start_series(platform, title, rule, event, **options):
    """Create an event and a series based on it, and return the series id."""
    first = await platform.open_event(slug=title.lower(), title=title, time_zone="Europe/Berlin", **event)
    created = await platform.organizer.post("/v1/series", json={"event": first, "rule": rule} | options)
    assert created.status_code == 201, created.text
    await wait_for_series(platform, created.json()["id"])
    return created.json()["id"]


async def test_weekly_class_handles_a_cancellation_a_new_room_and_a_moved_date():
    async with running_platform() as platform:
        clock = SeriesClock(platform)
        evening = {"starts_at": "2031-03-04T19:00", "ends_at": "2031-03-04T21:00"}
        ticketing = {
            "pools": [{"key": "wheels", "capacity": 2}],
            "categories": [{"key": "std", "title": "Evening"}],
        }
        series = await start_series(
            platform,
            "Pottery",
            "FREQ=WEEKLY;COUNT=8",
            evening | ticketing,
            without=["2031-04-15"],
            changeable_until=24,
        )
        await clock.advance_to("2031-02-20T10:00")
        course = [occurrence["event"] for occurrence in await fetch_dates(platform, series)]
        assert len(course) == 7
        links = {}
        for name in ("Ada", "Bo"):
            for event in course:
                links[name, event] = (await platform.register(event, order_body(name))).json()["link"]
        page = (await platform.public.get(f"/e/acme/{series}")).text
        assert page.count("Sold out") + page.count("Waitlist") >= 5, "all evenings are full"
        cancelled = await platform.public.post(f"/v1/registrations/{links['Bo', course[2]]}/cancel", json={})
        assert cancelled.status_code == 200, cancelled.text
        await clock.advance_to("2031-03-04T18:00")
        too_late = await submit_date_change(platform, links["Ada", course[0]], course[2])
        assert too_late.status_code == 409, "rebooking closes 24 hours before the start"
        await clock.advance_to("2031-03-09T12:00")
        duplicate = await submit_date_change(platform, links["Ada", course[1]], course[2])
        assert duplicate.status_code == 409, "Ada already has a ticket for the 18th"
        new_room = {"venue": "The old mill"}
        await platform.organizer.patch(f"/v1/events/{course[3]}", json=new_room)
        moved = await platform.organizer.post(f"/v1/series/{series}/changes", json={"event": course[3]})
        assert moved.status_code == 201, moved.text
        await wait_for_series(platform, series)
        assert sorted(to for to, *_ in series_mails(platform)) == ["ada@example.org", "bo@example.org"]
        assert all(text.count("/r/r1") == 3 for *_, text in series_mails(platform)), (
            "each mail links to the three later evenings"
        )
        new_times = {"starts_at": "2031-04-24T18:00", "ends_at": "2031-04-24T21:00"}
        assert (await platform.organizer.patch(f"/v1/events/{course[6]}", json=new_times)).status_code == 200
        april = (await platform.public.get(f"/e/acme/{series}?month=2031-04")).text.replace("\u00a0", " ")
        assert "Thu 24 Apr, 18:00" in april
        await clock.advance_to("2031-04-26T12:00")
        view = (await platform.organizer.get(f"/v1/series/{series}")).json()
        assert (view["coming"], view["next_at"]) == (0, None)


async def test_cancelled_theatre_performance_is_rebooked_or_refunded():
    async with running_platform() as platform:
        clock = SeriesClock(platform)
        opening = {"starts_at": "2031-10-03T19:30", "ends_at": "2031-10-03T22:00"}
        ticketing = {"pools": [{"key": "main", "capacity": 5}], **TRANSFER_PAYMENT}
        ticketing["categories"] = [{"key": "std", "title": "Seat", "price": {"amount_minor": 1800}}]
        additional_dates = ["2031-10-04T19:30", "2031-10-05T15:00", "2031-10-31T19:30", "2031-11-01T19:30"]
        series = await start_series(platform, "Hamlet", "", opening | ticketing, dates=additional_dates)
        await clock.advance_to("2031-09-01T10:00")
        evenings = [occurrence["event"] for occurrence in await fetch_dates(platform, series)]
        matinee = (await platform.organizer.get(f"/v1/events/{evenings[2]}")).json()
        assert (matinee["starts_at"], matinee["ends_at"]) == ("2031-10-05T15:00", "2031-10-05T17:30")
        links, paths = {}, {}
        for name in ("Ada", "Bo"):
            created = (await platform.register(evenings[3], order_body(name, payment="transfer"))).json()
            path = f"/v1/registrations/{created['registration']['id']}"
            await platform.organizer.post(f"{path}/payments", json={"amount_minor": 1800})
            links[name] = created["link"]
            paths[name] = path
        assert (await platform.organizer.post(f"/v1/events/{evenings[3]}/cancel")).status_code == 200
        page = (await platform.public.get(f"/r/{links['Ada']}/date")).text
        page += (await platform.public.get(f"/r/{links['Ada']}/date?month=2031-11")).text
        assert re.findall(r"date=(evt_\w+)", page) == [*evenings[:3], evenings[4]]
        moved = await submit_date_change(platform, links["Ada"], evenings[4])
        assert moved.status_code == 303, moved.text
        new_link = moved.headers["location"].split("/r/")[1].partition("?")[0]
        assert (await fetch_registration(platform, new_link))["payment"]["due_minor"] == 0
        refund = await platform.organizer.post(f"{paths['Bo']}/money-returns")
        assert refund.status_code == 200, refund.text
        assert (await fetch_registration(platform, links["Bo"]))["payment"]["due_minor"] == -1800
        assert (await fetch_registration(platform, links["Ada"]))["payment"]["due_minor"] == 0
        await clock.advance_to("2031-11-02T10:00")
        assert (await platform.organizer.get(f"/v1/series/{series}")).json()["coming"] == 0


async def test_endless_meetup_keeps_future_dates_until_it_is_cancelled():
    async with running_platform() as platform:
        clock = SeriesClock(platform)
        await clock.advance_to("2031-01-02T10:00")
        morning = {"starts_at": "2031-01-08T10:00", "ends_at": "2031-01-08T11:00"}
        free = {"categories": [{"key": "std", "title": "Seat"}]}
        series = await start_series(platform, "Meetup", "FREQ=WEEKLY;BYDAY=WE", morning | free)
        assert len(await fetch_dates(platform, series)) == 17, "dates are generated four months ahead"
        summer_break = [f"2031-08-{day:02}" for day in (6, 13, 20, 27)]
        await platform.organizer.patch(f"/v1/series/{series}", json={"without": summer_break})
        for month in range(2, 12):
            await clock.advance_to(f"2031-{month:02}-01T12:00")
            await wait_for_series(platform, series)
            coming = (await platform.organizer.get(f"/v1/series/{series}")).json()["coming"]
            assert 13 <= coming <= 18, (month, coming)
        occurrences = await fetch_dates(platform, series, limit=200)
        assert {occurrence["starts_at"][11:] for occurrence in occurrences} == {"10:00"}
        assert len({occurrence["event"] for occurrence in occurrences}) == len(occurrences)
        days = [datetime.fromisoformat(occurrence["starts_at"]) for occurrence in occurrences]
        gaps = {(later - before).days for before, later in pairwise(days)}
        assert gaps == {7, 35}, "the summer is left out"
        first_cancelled = next(
            occurrence["event"] for occurrence in occurrences if occurrence["starts_at"] > "2031-12-20"
        )
        body = {"event": first_cancelled, "what": "cancel"}
        assert (await platform.organizer.post(f"/v1/series/{series}/changes", json=body)).status_code == 201
        await wait_for_series(platform, series)
        await clock.advance_to("2032-03-01T12:00")
        await wait_for_series(platform, series)
        assert (
            max(
                occurrence["starts_at"]
                for occurrence in await fetch_dates(platform, series, limit=200)
                if occurrence["status"] != "cancelled"
            )
            < "2031-12-20"
        )
        assert (await platform.organizer.get(f"/v1/series/{series}")).json()["coming"] == 0


async def test_course_payments_add_up_across_all_dates():
    """Ada pays at the door, Bo pays online, and Cy cancels in time."""
    payment = {"online": {}, "at_door": True}
    ticket_types = [{"key": "std", "title": "Evening", "price": {"amount_minor": 3333}}]
    evening = {"starts_at": "2031-03-04T19:00", "ends_at": "2031-03-04T21:00", "returning": True}
    options = {
        "pools": [{"key": "wheels", "capacity": 3}],
        "categories": ticket_types,
        "refund_steps": [FULL_REFUND_STEP],
    }
    async with online_shop() as (platform, provider, _):
        clock = SeriesClock(platform)
        await clock.advance_to("2031-02-01T10:00")
        rule = "FREQ=WEEKLY;COUNT=8"
        series = await start_series(
            platform, "Pottery", rule, evening | options | {"payment": payment}, only_together=True
        )
        course = [occurrence["event"] for occurrence in await fetch_dates(platform, series)]
        links = {}
        for name, method in (("Ada", "at_door"), ("Bo", "online"), ("Cy", "at_door")):
            form = {
                "ticket": "std",
                "key": new_idempotency_key(),
                "name": name,
                "email": f"{name}@example.org",
            }
            form |= {f"d.{event_id}": "1" for event_id in course}
            booked = await platform.public.post(f"/e/acme/{series}/dates", data=form | {"payment": method})
            assert booked.status_code == 303, booked.text
            links[name] = booked.headers["location"].split("/")[2].partition("?")[0]
        assert "The course is full." in (await platform.public.get(f"/e/acme/{series}")).text
        online_payment = await start_online_payment(platform, links["Bo"])
        assert online_payment["amount_minor"] == 8 * 3333
        assert provider.pay(online_payment["id"])
        await send_payment_webhook(platform, online_payment["id"])
        cancelled = await platform.public.post(
            f"/r/{links['Cy']}/dates/cancel", data={"key": new_idempotency_key()}
        )
        assert cancelled.status_code == 303, cancelled.text
        assert "Book the course" in (await platform.public.get(f"/e/acme/{series}")).text
        await clock.advance_to("2031-03-04T18:50")
        door = platform.client(await platform.new_key("door"))
        tickets = (await door.get(f"/v1/events/{course[0]}/check-ins")).json()["tickets"]
        (ada,) = [ticket for ticket in tickets if ticket.get("due_minor")]
        assert ada["dates_due_minor"] == 8 * 3333
        cash = {"registration": ada["registration"], "amount_minor": 8 * 3333, "all_dates": True}
        door_payment = await door.post(f"/v1/events/{course[0]}/door-payments", json=cash | {"scan_id": "1"})
        assert door_payment.json()["due_minor"] == 0, door_payment.text
        received = {}
        for number, event in enumerate(course):
            sums = (await platform.organizer.get(f"/v1/events/{event}/summary")).json()["payments"]
            assert sums["received"] == {"at_door": 3333, "provider": 3333}, number
            for source, amount in sums["received"].items():
                received[source] = received.get(source, 0) + amount
        assert received == {"at_door": 26664, "provider": 26664}
        await clock.advance_to("2031-03-04T19:30")
        late = await platform.public.post(
            f"/r/{links['Ada']}/dates/cancel", data={"key": new_idempotency_key()}
        )
        assert late.status_code in (403, 409), "the course has begun"
        await clock.advance_to("2031-04-30T12:00")
        assert (await platform.organizer.get(f"/v1/series/{series}")).json()["coming"] == 0
        assert (await platform.public.get(f"/e/acme/{series}")).status_code == 200
        assert (await platform.public.get(f"/r/{links['Ada']}?all=1")).status_code == 200
