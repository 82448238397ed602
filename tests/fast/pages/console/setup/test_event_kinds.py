"""Creating appointments, performances, tours and camps from the new-event form, and their console pages.

Constants such as `BLOOD_DRIVE` and `THEATRE` are sample inputs for that form; adding `look=1` previews it
without saving. A slot such as "tour/2" is the second bookable time in the row "tour", and a host is the
person whose appointments make up a row. A pool is a capacity that ticket types share.
"""

import asyncio
import re
from html import unescape

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.console.kinds import (
    BLOOD_DRIVE,
    CAMP,
    ESCAPE_ROOMS,
    PARENTS_EVENING,
    THEATRE,
    TOURS,
    create_and_open,
    submit,
)
from tests.support.platform import order_body
from tests.support.series.series import fetch_dates, wait_for_series
from tests.support.slots import EVENING, MUSEUM, slot_order_body

pytestmark = pytest.mark.extended

MEETUP = {"kind": "free", "begins": "2031-01-20T14:00", "ends": "2031-01-20T19:00"}


def page_text(page):
    return " ".join(unescape(re.sub("<[^>]+>", " ", page)).split())


def tabs(page):
    return page_text(re.search(r'<nav class="tabs".*?</nav>', page, re.DOTALL)[0]).split()


@pytest.mark.parametrize(
    ("form_input", "summary", "capacity", "expected_tabs"),
    [
        (MEETUP, "50 seats", 50, "Overview People Tickets"),
        (BLOOD_DRIVE, "20 times × 4 places = 80 appointments", 80, "Overview Schedule People"),
        (PARENTS_EVENING, "40 hosts × 18 times = 720 appointments", 720, "Overview Schedule People"),
        (THEATRE, "3 dates × 180 seats = 540 tickets", 180, "Dates Seats People Tickets Money"),
        (THEATRE | {"hall": "", "seats": "70"}, "= 210 tickets", 70, "Dates People Tickets Money"),
        (TOURS, "1 day × 2 times = 2 a week", 30, "Dates Schedule People Tickets Money"),
        (TOURS | {"times": "7 pm", "price": ""}, "= 1 a week", 15, "Dates People Tickets"),
        (ESCAPE_ROOMS, "1 day × 2 rooms × 4 times = 8 a week", 48, "Dates Schedule People Tickets Money"),
        (CAMP, "One ticket for all 10 days", 24, "Overview People Tickets Money"),
    ],
)
async def test_each_kind_opens_with_the_capacity_that_its_form_announced(
    form_input, summary, capacity, expected_tabs
):
    """The console has a working tab for each part of the event, and nothing is unsellable."""
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        assert summary in page_text(await submit(member, form_input | {"look": "1"}))
        event = await create_and_open(platform, member, form_input)
        assert {pool["capacity"] for pool in event["pools"]} == {capacity}
        assert "unsellable" not in (await platform.organizer.get("/v1/tasks")).text
        home = await member.open(member.page.url.path)
        assert tabs(home) == [*expected_tabs.split(), "Messages", "Check-in", "Settings"]
        for path in re.findall(r'href="([^"]+)"', home.partition('class="tabs"')[2].partition("</nav>")[0]):
            assert f'href="{path}" aria-current="page"' in await member.open(path)


@pytest.mark.parametrize(
    ("form_input", "field", "value"),
    [
        (BLOOD_DRIVE, "begins", "soon"),
        (BLOOD_DRIVE, "begins", "9999-12-31"),
        (BLOOD_DRIVE, "times", "14:00-25:00"),
        (BLOOD_DRIVE, "times", ","),
        (BLOOD_DRIVE, "pause", "-15"),
        (TOURS, "minutes", ""),
        (BLOOD_DRIVE, "minutes", "301"),
        (BLOOD_DRIVE, "capacity", "0"),
        (BLOOD_DRIVE, "time_zone", "Mars"),
        (BLOOD_DRIVE, "titles", "Maths\n" * 101),
        (THEATRE, "begins.2", "Sunday"),
        (THEATRE, "rows", ""),
        (THEATRE, "row_seats", "many"),
        (THEATRE, "reduced", "half"),
        (TOURS, "times", "11:00, later"),
        (TOURS | {"weekday.6": ""}, "weekdays", ""),
        (CAMP, "ends", "2031-08-15T08:00"),
        (CAMP, "siblings", "120"),
        (CAMP | {"begins": "2031-08-02T09:00", "ends": "2031-08-03T16:00"}, "meets", "weekdays"),
        (CAMP | {"ends": "2032-08-15T16:00"}, "begins", CAMP["begins"]),
    ],
)
async def test_a_wrong_input_is_shown_at_its_field_and_creates_nothing(form_input, field, value):
    """The form keeps its kind and its other inputs."""
    async with running_console() as (platform, _, sign_in):
        page = await submit(await sign_in(), form_input | {field: value})
        assert re.findall(r'class="error" id="([\w.]+)-error"', page) == [field]
        assert (form_of(page)["kind"], form_of(page)["title"]) == (form_input["kind"], "Harbour days")
        assert (await platform.organizer.get("/v1/events")).json()["items"] == []


async def test_a_parent_books_one_time_with_each_host():
    """The slots appear neither as an extra nor in the programme, and a new host gets the same times."""
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        event = (await create_and_open(platform, member, PARENTS_EVENING))["id"]
        for second, is_booked in (("subject-1/5", False), ("subject-2/5", True)):
            slots = [{"category": "slots", "slot": slot} for slot in ("subject-1/1", second)]
            body = order_body() | {"seats": [{"category": "ticket", "timed_addons": slots}]}
            assert (await platform.register(event, body)).is_success == is_booked
        base = f"/console/events/{event}"
        assert "Appointment" not in await member.open(f"{base}/tickets")
        assert "Subject 1" not in await member.open(f"{base}/programme")
        page = await member.send(form_of(await member.open(f"{base}/slots/new")) | {"titles": "Art"})
        # 41 hosts with 18 times each.
        assert "2 of 738 booked" in page
        pools = (await platform.organizer.get(f"/v1/events/{event}")).json()["pools"]
        assert [pool["capacity"] for pool in pools] == [738, 738]


async def test_appointments_that_are_added_to_a_meetup_raise_its_capacity():
    """By default, each ticket can book one appointment."""
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        event = (await create_and_open(platform, member, MEETUP))["id"]
        initial = form_of(await member.open(f"/console/events/{event}/slots/new"))
        await member.send(initial | {"kind": "only", "titles": "Donation", "minutes": "15", "capacity": "4"})
        changed = (await platform.organizer.get(f"/v1/events/{event}")).json()
        # Five hours give 20 slots of 15 minutes, with four places each.
        assert [pool["capacity"] for pool in changed["pools"]] == [80, 80]
        assert changed["programme"][0]["slots"]["once"]


async def test_performances_keep_their_own_times_and_can_reuse_a_hall():
    """Each price area gets ticket types.

    A few dates are shown as a list, and share the picture of their series.
    """
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        pools = [{"key": "front", "capacity": 4}, {"key": "rear", "capacity": 6}]
        source = await platform.open_event(
            hall="[front]\nA: 1-4\n[rear]\nB: 1-6",
            pools=pools,
            categories=[{"key": "std", "pools": ["rear"]}],
        )
        assert "begins.3" in form_of(await submit(member, THEATRE | {"add_date": "1"}))
        event = await create_and_open(platform, member, THEATRE | {"hall": source})
        starts = [date["starts_at"][8:] for date in await fetch_dates(platform, event["series"])]
        assert starts == ["07T19:30", "08T19:30", "09T15:00"]
        offer = [(*ticket["pools"], ticket["price"]["amount_minor"]) for ticket in event["categories"]]
        assert offer == [("front", 2400), ("front", 1200), ("rear", 2400), ("rear", 1200)]
        pages = [
            (await platform.public.get(f"/e/{path}")).text
            for path in (f"acme/{event['series']}", event["id"])
        ]
        assert 'class="month"' not in pages[0] and "15:00" in pages[0]
        assert len({re.search(r'linearGradient id="\w+"', page)[0] for page in pages}) == 1


async def test_the_checklist_of_a_series_changes_and_opens_all_dates():
    """New dates of an endless series are then open too."""
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        await submit(member, TOURS)
        series = member.page.url.path.rpartition("/")[2]
        await wait_for_series(platform, series)
        page = await member.open(f"/console/series/{series}")
        opening_path = unescape(re.search(r'href="([^"]+what=open[^"]+)"', page)[1])
        seller_path = f"/console/legal?back=/console/events/{series}"
        assert seller_path in await member.open(opening_path)
        await member.open(seller_path)
        await member.send(
            dict.fromkeys(("name", "address", "imprint", "privacy", "terms"), "Harbour"), seller_path
        )
        assert member.page.url.path == f"/console/series/{series}"
        await member.open(opening_path)
        assert "Share this link" in await member.send({})
        await asyncio.sleep(10)
        assert {date["status"] for date in await fetch_dates(platform, series)} == {"open"}
        assert (await platform.organizer.get(f"/v1/series/{series}")).json()["open"]


async def test_tours_begin_on_their_first_weekday_and_are_one_choice_of_times():
    """Whoever books several dates without a time is asked for one."""
    async with running_console() as (platform, _, sign_in):
        event = await create_and_open(platform, await sign_in(), TOURS)
        assert (event["starts_at"], event["ends_at"]) == ("2027-04-10T11:00", "2027-04-10T15:30")
        page = (await platform.public.get(f"/e/{event['id']}")).text
        assert page.count('class="times"') == 1 and "Programme" not in page
        several = await platform.public.get(f"/e/acme/{event['series']}/dates?all=1&n.ticket=1&step=details")
        assert "Please choose a time." in several.text


async def test_a_series_lists_its_messages_and_filters_its_people_by_tour():
    """By default, new messages go to all upcoming dates, and new helper links cover all dates."""
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        event = await create_and_open(platform, member, TOURS)
        series_path = f"/console/series/{event['series']}"
        for name, slot in (("Early", "entry/1"), ("Late", "entry/2")):
            await platform.register(
                event["id"], order_body(name) | {"seats": [{"category": "ticket", "slot": slot}]}
            )
        people = await member.open(f"{series_path}/attendees?slot=entry/2")
        assert ">Late<" in people and ">Early<" not in people
        new_message_path = re.search(
            r'href="([^"]+/messages/new[^"]+)"', await member.open(f"{series_path}/messages")
        )[1]
        fields = form_of(await member.open(new_message_path))
        assert fields["dates"] == "upcoming"
        await member.send(fields | {"subject.en": "Umbrellas", "action": "draft"})
        assert "Umbrellas" in await member.open(f"{series_path}/messages")
        link = re.search(r'href="([^"]+show=link[^"]+)"', await member.open(f"{series_path}/door"))[1]
        assert form_of(await member.open(unescape(link)))["all_dates"]


@pytest.mark.parametrize(
    ("meets", "days"), [("weekdays", 10), ("daily", 12), ("weekly", 2), ("overnight", 0)]
)
async def test_a_camp_has_its_days_and_asks_only_the_parent(meets, days):
    """Children need a name and a birth date but no address, and the second child gets the discount."""
    async with running_console() as (platform, _, sign_in):
        event = await create_and_open(platform, await sign_in(), CAMP | {"meets": meets})
        assert [(day["starts_at"][11:], day["ends_at"][11:]) for day in event["days"]] == [
            ("09:00", "16:00")
        ] * days
        page = (await platform.public.get(f"/e/{event['id']}?step=details&n.ticket=2")).text
        assert {"s0.attendee", "s1.attendee", "s1.q.born", "q.phone"} <= form_of(page).keys()
        # €180 for the first child, and 20% less for the second.
        assert "q.guardian" in page and "s1.email" not in page and "€324" in page


async def test_a_conference_asks_for_each_name_and_has_no_half_price():
    async with running_console() as (platform, _, sign_in):
        event = await create_and_open(
            platform, await sign_in(), MEETUP | {"kind": "conference", "price": "390"}
        )
        assert [ticket_type["key"] for ticket_type in event["categories"]] == ["early", "regular"]
        page = (await platform.public.get(f"/e/{event['id']}?step=details&n.early=3")).text
        assert {"s1.attendee", "s2.attendee"} <= form_of(page).keys()


@pytest.mark.parametrize(("limit", "admits", "raised"), [(10, 8, 24), (10, 4, 10), (8, 8, 8), (8, 20, 50)])
async def test_an_order_can_have_several_tables_unless_the_organizer_chose_one(limit, admits, raised):
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        event = await platform.open_event(**EVENING, seats_per_registration=limit)
        editor = form_of(await member.open(f"/console/events/{event}/tickets?add=t"))
        assert "t1.admits" in editor
        await member.send(editor | {"t1.title": "Table", "t1.admits": str(admits)})
        saved = (await platform.organizer.get(f"/v1/events/{event}")).json()
        assert (saved["categories"][1]["admits"], saved["seats_per_registration"]) == (admits, raised)


async def test_a_camp_order_is_edited_with_the_childs_name():
    """The label is that of the checkout, and does not suggest that the parent attends."""
    async with running_console() as (platform, _, sign_in):
        event = await create_and_open(platform, await sign_in(), CAMP)
        path = f"/e/{event['id']}"
        fields = form_of((await platform.public.get(f"{path}?step=details&n.ticket=1")).text)
        fields |= {"name": "Bo", "email": "bo@example.org", "q.phone": "030123456", "q.guardian": "true"}
        fields |= {"s0.attendee": "Cy", "s0.q.born": "2022-01-01"}
        placed = await platform.public.post(path, data=fields, follow_redirects=True)
        assert "Child’s name" in (await platform.public.get(f"{placed.url.path}/change")).text


async def test_people_and_messages_are_selected_by_slot_or_by_row():
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        event = await platform.open_event(**MUSEUM)
        for name, slot in (("Ada", "tour/1"), ("Bo", "tour/2"), ("Cy", "roof/1")):
            await platform.register(event, slot_order_body(name, "entry/1", slot))
        for slot, names in (("tour", ["Bo", "Ada"]), ("tour/2", ["Bo"]), ("tou", [])):
            result = (await platform.organizer.get(f"/v1/events/{event}/registrations?slot={slot}")).json()
            assert [order["contact"]["name"] for order in result["items"]] == names
        page = await member.open(f"/console/events/{event}/messages/new?slot=tour/2")
        assert "<b>Tour, 19:30</b>" in page and form_of(page)["slot"] == "tour/2"
        message = {"to": {"slot": "tour"}, "texts": {"en": {"subject": "Gate", "text": "North"}}}
        assert (await platform.organizer.post(f"/v1/events/{event}/messages", json=message)).is_success


async def test_guests_without_email_are_added_as_distinct_people():
    """Public registration still requires an e-mail address."""
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        event = await platform.open_event(one_per_email=True)
        for name in ("Ada", "Bo"):
            await member.send(form_of(await member.open(f"/console/events/{event}/add")) | {"name": name})
            assert member.page.url.query == b"done=added"
        body = order_body() | {"contact": {"name": "Cy", "email": ""}}
        assert (await platform.register(event, body)).status_code == 422
        assert (await platform.register(event, body | {"mail": False})).is_client_error
