"""Tests of the console and public pages of an event with several days, such as a weekly course.

The sample course costs €180 for eight days, so cancelling one day refunds €22.50 and leaves €157.50.
`sign_in` returns the test browser of a new team member; its `send` submits a form of the open page.
"""

from datetime import UTC, datetime, timedelta
from html import unescape

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.domain.partition import event_spec
from tests.support.messaging.accounts import mail_account_harness
from tests.support.payments.shop import eventually
from tests.support.platform import order_body
from veltrix.domain.events.event import Day
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.schedules import describe_days, list_days
from veltrix.pages.console.common.event_days import split_into_days
from veltrix.pages.console.event import days as day_pages

pytestmark = pytest.mark.extended

COURSE_FORM = {"kind": "course", "title": "Clay", "begins": "2031-01-16T18:00", "time_zone": "UTC"}
DAYS_AND_START_HOURS = (10, 18), (17, 19), (24, 18)
PRICE_FIELDS = {"price": "180", "currency": "EUR", "at_door": "1"}


def normalize_text(page):
    return " ".join(unescape(page).split())


async def create_course(platform, member):
    """Create and open a course of eight Thursdays through the console, and return its id."""
    await member.open("/console/events/new")
    await member.send(COURSE_FORM | PRICE_FIELDS)
    await member.send(form_of(member.page.text) | {"step": "save"})
    event = member.page.url.path.rpartition("/")[2]
    assert (await platform.organizer.post(f"/v1/events/{event}/open")).is_success
    return event


async def test_a_course_is_one_event_with_one_price():
    """The days appear on the event page, in event lists, on the ticket and in a copy."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await create_course(platform, ada)
        page = normalize_text((await platform.public.get(f"/e/{event}")).text)
        for expected in ("8 Thursdays,</b> 18:00 to 20:00", ">€180<", "for all 8 dates", "Book the course"):
            assert expected in page
        for listed in (await ada.open("/console"), (await platform.public.get("/e/acme")).text):
            assert "8 Thursdays from 16 January 2031" in normalize_text(listed)
        link = (await platform.register(event, order_body(ticket_type="ticket"))).json()["link"]
        assert "Thu 16 Jan 2031, 18:00" in normalize_text(
            (await platform.public.get(f"/r/{link}/tickets")).text
        )
        await ada.open(f"/console/events/{event}/copy")
        await ada.send({"title": "More clay", "begins": "2031-09-02T17:00"})
        copy = (await platform.organizer.get(f"/v1/events/{ada.page.url.path.rpartition('/')[2]}")).json()
        assert (len(copy["days"]), copy["ends_at"]) == (8, "2031-10-21T19:00")


async def test_days_are_limited_to_60_and_can_be_listed_individually():
    """If the end is on a later date, only its time of day is used."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        await ada.open("/console/events/new")
        await ada.send(COURSE_FORM | {"ends": "2031-03-06T20:00"})
        await ada.send(form_of(ada.page.text) | {"repeat": "day", "count": "61"})
        assert "up to 60 days" in await ada.send(form_of(ada.page.text) | {"step": "save"})
        await ada.send(form_of(ada.page.text) | {"repeat": "none"})
        await ada.send(form_of(ada.page.text) | {"add": "2031-02-01T10:00"})
        await ada.send(form_of(ada.page.text) | {"step": "save"})
        event = (await platform.organizer.get(f"/v1/events/{ada.page.url.path.rpartition('/')[2]}")).json()
        assert [day["ends_at"] for day in event["days"]] == ["2031-01-16T20:00", "2031-02-01T12:00"]


async def test_a_day_is_moved_and_another_cancelled_with_a_refund():
    """Each dialog first shows how many people are affected, and the order page shows both changes."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await create_course(platform, ada)
        created = (await platform.register(event, order_body(ticket_type="ticket"))).json()
        path = f"/v1/registrations/{created['registration']['id']}"
        assert (await platform.organizer.post(f"{path}/payments", json={"amount_minor": 18000})).is_success
        assert "1 person gets an e-mail" in await ada.open(f"/console/events/{event}/days/day-2/move")
        await ada.send({"starts_at": "2031-01-24T18:00", "ends_at": "2031-01-24T17:00"})
        assert ada.page.status_code == 422
        await ada.send({"starts_at": "2031-01-24T18:00", "ends_at": "2031-01-24T20:00"})
        dialog = await ada.open(f"/console/events/{event}/days/day-3/cancel")
        for expected in ("1 person gets an e-mail", "share of the price", "New buyers", "€22.50 for 1 order"):
            assert expected in dialog
        assert ">Cancelled<" in await ada.send({"refund": "1"})
        assert (await platform.ledger.event(event)).event.spec.day("day-3").refund is not None
        page = normalize_text((await platform.public.get(f"/r/{created['link']}")).text)
        assert "Fri 24 Jan 2031, 18:00 to 20:00 instead of Thu 23 Jan 2031, 18:00" in page
        assert "Cancelled: Thu 30 Jan 2031" in page


async def test_each_day_of_a_running_course_has_its_own_check_in(monkeypatch):
    """The ticket is unused again on the next day, and the paginated attendance table shows who came."""
    monkeypatch.setattr(day_pages, "_ATTENDANCE_ROWS", 1)
    async with running_console() as (platform, _, sign_in):
        today = datetime.now(UTC).replace(hour=12, minute=0, second=0)
        wall_clock.freeze(round(today.timestamp() * 1000))
        times = {"starts_at": f"{today:%Y-%m-%d}T13:00", "ends_at": f"{today:%Y-%m-%d}T15:00"}
        span = times | {"ends_at": f"{today + timedelta(weeks=2):%Y-%m-%d}T15:00"}
        event = await platform.open_event(
            **span, time_zone="UTC", days=times | {"rule": "FREQ=WEEKLY;COUNT=3"}
        )
        created = (await platform.register(event)).json()
        await platform.register(event, order_body("Bo"))
        ada = await sign_in()
        order = f"/r/{created['link']}"
        dialog = await ada.open(f"/console/events/{event}/door?show=ticket")
        await ada.send(form_of(dialog) | {"ticket": created["registration"]["seats"][0]["ticket"]})
        assert "data-used" in (await platform.public.get(order, follow_redirects=True)).text
        assert "Came at least once" in await ada.open(f"/console/events/{event}")
        table = await ada.open(f"/console/events/{event}/attendance")
        assert table.count('aria-label="Came"') == 1
        assert ">Ada<" in table
        assert ">Bo<" not in table
        cursor = unescape(table.partition('href="?cursor=')[2].partition('"')[0])
        assert ">Bo<" in await ada.open(f"/console/events/{event}/attendance?cursor={cursor}")
        today += timedelta(days=3)
        wall_clock.move_to(round(today.timestamp() * 1000))
        assert (await platform.public.get(order)).status_code == 200, "no redirect to tickets between days"
        today += timedelta(days=4)
        wall_clock.move_to(round(today.timestamp() * 1000))
        tickets = await platform.public.get(order, follow_redirects=True)
        assert tickets.url.path.endswith("/tickets") and "data-used" not in tickets.text
        assert f'datetime="{today:%Y-%m-%d}"' in tickets.text
        table = await (await sign_in()).open(f"/console/events/{event}/attendance")
        dates = [f">{day.day} " for day in (today, today - timedelta(weeks=1))]
        head = normalize_text(table.partition("<thead>")[2])
        assert head.index(dates[0]) > head.index(dates[1]), "the days must be in chronological order"


async def test_ticket_type_change_previews_price_without_refunded_day():
    prices = {"std": 18_000, "reduced": 12_000, "plus": 24_000}
    ticket_types = [{"key": key, "price": {"amount_minor": minor}} for key, minor in prices.items()]
    times = {"starts_at": "2031-03-13T18:00", "ends_at": "2031-03-13T20:00"}
    course = times | {"ends_at": "2031-05-01T20:00", "days": times | {"rule": "FREQ=WEEKLY;COUNT=8"}}
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**course, categories=ticket_types, payment={"at_door": True})
        order = (await platform.register(event)).json()["registration"]["id"]
        await platform.organizer.post(f"/v1/events/{event}/days/day-3/cancel", json={"refund": True})

        async def is_reduced():
            return (await platform.ledger.registration(order)).items[0].price_minor == 15_750

        await eventually(is_reduced)
        await platform.organizer.post(f"/v1/registrations/{order}/payments", json={"amount_minor": 15_750})
        ada = await sign_in()
        path = f"/console/events/{event}/people/{order}"
        await ada.open(path)
        for ticket_type, expected in (
            ("reduced", "from €157.50 to €105. You need to refund €52.50."),
            ("plus", "from €157.50 to €210. That leaves €52.50 to pay."),
        ):
            fields = ada.hidden_fields() | {"action": "move", "seat": "1", "category": ticket_type}
            assert expected in normalize_text((await ada.client.post(path, data=fields)).text)


@pytest.mark.parametrize(
    ("starts", "ends", "expected"),
    [
        ("01T09:00", "02T17:00", ["01T09:00 01T17:00", "02T09:00 02T17:00"]),
        ("01T14:00", "03T12:00", ["01T14:00 01T18:00", "02T09:00 02T18:00", "03T09:00 03T12:00"]),
        ("01T19:00", "03T08:00", ["01T19:00 02T00:00", "02T09:00 02T18:00", "03T00:00 03T08:00"]),
        ("01T20:00", "02T03:00", []),
    ],
)
def test_splitting_into_days_keeps_overall_start_and_end(starts, ends, expected):
    days = split_into_days(f"2031-05-{starts}", f"2031-05-{ends}")
    assert [f"{day['starts_at'][8:]} {day['ends_at'][8:]}" for day in days] == expected


@pytest.mark.parametrize(
    ("dates", "title"), [((1, 8), "2 Thursdays"), ((1, 3), "2 dates"), ((1, 2), "Thursday 1 to Friday 2 May")]
)
def test_days_are_named_by_their_pattern(dates, title):
    """Consecutive days are shown as a date range."""
    days = [Day(f"day-{day}", f"2031-05-0{day}T18:00", f"2031-05-0{day}T20:00") for day in dates]
    assert (
        normalize_text(describe_days(days, "UTC", Formatter("en", days[0].planned_start_ms("UTC"))).title)
        == title
    )


@pytest.mark.parametrize(("ends", "count"), [("2031-01-17T20:00", 2), ("2031-01-17T03:00", 0)])
async def test_new_multi_day_event_gets_days_but_overnight_event_does_not(ends, count):
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        await ada.open("/console/events/new")
        await ada.send(COURSE_FORM | {"kind": "free", "ends": ends})
        assert len((await platform.organizer.get("/v1/events")).json()["items"][0]["days"]) == count


async def test_only_what_can_be_done_to_a_day_is_offered():
    """A past day can be made up. A cancelled day and the last remaining day cannot be cancelled."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        today = datetime.now(UTC)
        times = {"starts_at": f"{today - timedelta(2):%Y-%m-%d}T13:00"}
        times["ends_at"] = f"{today - timedelta(2):%Y-%m-%d}T15:00"
        span = times | {"ends_at": f"{today + timedelta(5):%Y-%m-%d}T15:00"}
        event = await platform.open_event(
            **span, time_zone="UTC", days=times | {"rule": "FREQ=WEEKLY;COUNT=2"}
        )
        path = f"/console/events/{event}/days"
        page = await ada.open(path)
        assert "day-1/move" in page and "day-1/cancel" in page and "day-2/move" in page
        await platform.organizer.post(f"/v1/events/{event}/days/day-1/cancel", json={})
        for dialog in "day-1/move", "day-1/cancel", "day-2/cancel":
            await ada.open(f"{path}/{dialog}")
            assert ada.page.url.path == path


async def test_payments_page_separates_decided_and_undecided_refunds():
    """The cancelled day's refund is granted. The organizer has yet to decide whether to refund the rest."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await create_course(platform, ada)
        created = (await platform.register(event, order_body(ticket_type="ticket"))).json()
        path = f"/v1/registrations/{created['registration']['id']}"
        await platform.organizer.post(f"{path}/payments", json={"amount_minor": 18000})
        await platform.organizer.post(f"/v1/events/{event}/days/day-3/cancel", json={"refund": True})
        await platform.organizer.post(f"{path}/cancel", json={})
        page = normalize_text(await ada.open(f"/console/events/{event}/payments"))
        assert "To refund</dt> <dd> <strong>€180</strong> Including €157.50 undecided" in page


async def test_add_guest_page_of_full_event_warns_and_links_to_capacity():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await platform.open_event(pools=[{"key": "main", "capacity": 1}])
        path = f"/console/events/{event}"
        assert "All seats are taken" not in await ada.open(f"{path}/add")
        await platform.register(event)
        assert f"{path}/tickets" in (await ada.open(f"{path}/add")).partition("All seats are taken")[2]


def test_printed_ticket_lists_days_with_differing_hours():
    days = [
        Day(f"day-{day}", f"2031-05-{day}T{hour}:00", f"2031-05-{day}T21:00")
        for day, hour in DAYS_AND_START_HOURS
    ]
    listed = list_days(
        event_spec(time_zone="UTC").with_days(days), Formatter("en", days[0].planned_start_ms("UTC"))
    )
    assert normalize_text(listed) == "18:00 to 21:00 · 10 May, 17 May (19:00 to 21:00), 24 May"


async def test_cancelling_day_or_event_warns_if_sending_limit_delays_mail(tmp_path):
    async with mail_account_harness(tmp_path) as harness:
        ada = await harness.sign_in()
        event = await create_course(harness.platform, ada)
        path = f"/console/events/{event}"
        warning = "The last e-mail leaves on"
        for name in ("Bo", "Cy"):
            await harness.platform.register(event, order_body(name, ticket_type="ticket"))
        assert warning not in await ada.open(f"{path}/days/day-3/cancel")
        await harness.save(sending_limits={"per_day": 1})
        assert warning in await ada.open(f"{path}/days/day-3/cancel")
        question = await ada.client.post(path, data=ada.hidden_fields() | {"action": "cancel"})
        assert warning in question.text
