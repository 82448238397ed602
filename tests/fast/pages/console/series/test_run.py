"""Tests a theatre run: a series of performances that share a URL, a check-in link and a seating plan.

Each performance ("date") is an event of its own. In the API, `hall` is the seating plan, `spot` a reserved
seat such as "/B/1" (row B, seat 1), and a door link lets a helper's phone check people in. `sign_in()`
returns a team member's simulated browser, and `platform.organizer` is an API client.
"""

import re

import pytest

from tests.support.console.browsing import Browser, form_of, running_console
from tests.support.platform import order_body
from tests.support.printing import pages_of, text_of
from tests.support.series.series import advance_clock_to, create_weekly_series, fetch_dates, wait_for_series
from tests.support.site.conference import ACCOUNT
from veltrix.features.series.three_way_merge import merged_hall

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]
IN_LAST_ROW = {"seats": [{"category": "std", "spot": "/B/1"}]}


async def create_run(platform, price=None, **settings):
    """Create six weekly performances with two rows of four seats. Return the series id and event ids."""
    event = await platform.open_event(
        slug="tempest",
        starts_at="2031-03-18T19:00",
        ends_at="2031-03-18T21:00",
        hall="A-B: 1-4",
        pools=[{"key": "seats", "capacity": 8}],
        categories=[{"key": "std", "pools": ["seats"]} | ({"price": price} if price else {})],
        **settings,
    )
    series = await create_weekly_series(platform, event=event)
    return series, [date["event"] for date in await fetch_dates(platform, series)]


async def test_staff_move_order_to_another_date_keeping_its_seat():
    async with running_console() as (platform, _, sign_in):
        browser, (_, events) = await sign_in(), await create_run(platform)
        order = (await platform.register(events[0], order_body() | IN_LAST_ROW)).json()
        assert not (await platform.public.get(f"/v1/registrations/{order['link']}/other-dates")).json()[
            "items"
        ]
        path = f"/console/events/{events[0]}/people/{order['registration']['id']}"
        assert events[2] in await browser.open(f"{path}?open=date")
        await browser.send({"action": "date", "date": events[2]}, path)
        assert [list(await platform.ledger.taken_seats(event)) for event in events[:3]] == [[], [], ["/B/1"]]


async def test_hall_change_skips_and_reports_date_with_conflicting_sold_seat():
    async with running_console() as (platform, _, sign_in):
        series, events = await create_run(platform)
        sold = await platform.register(events[2], order_body() | IN_LAST_ROW)
        assert "/B/1" in await platform.ledger.taken_seats(events[2]), sold.text
        change = {"event": events[0], "patch": {"hall": "A: 1-6"}}
        (await platform.organizer.post(f"/v1/series/{series}/changes", json=change)).raise_for_status()
        await wait_for_series(platform, series)
        after = await fetch_dates(platform, series)
        assert [date["capacity"] for date in after] == [6, 6, 8, 6, 6, 6]
        assert [date["event"] for date in after if date["problem"]] == [events[2]]
        assert "Last change not applied" in await (await sign_in()).open(f"/console/series/{series}")


async def test_public_url_and_check_in_link_still_work_after_the_first_date():
    """The link opens no other event, and revoking it closes all dates."""
    async with running_console() as (platform, _, _):
        (_, events), other = await create_run(platform), await platform.open_event(slug="other")
        doors = f"/v1/events/{events[0]}/doors"
        link = (await platform.organizer.post(doors, json={"all_dates": True})).json()
        advance_clock_to(platform, "2031-03-25T18:00")
        assert (await platform.public.get("/e/acme/tempest")).headers["location"].startswith("/series/acme/")
        phone = Browser(platform.client())
        path = link["url"][link["url"].index("/door/") :]
        assert (await phone.client.get(path.replace(events[0], other))).status_code == 410
        assert f'value="{events[1]}"' in await phone.open(path)
        assert "Change date" in await phone.send({"name": "Tom", "date": events[1]})
        # The second performance is on 25 March.
        assert "25" in (await phone.client.get(f"/door/{events[1]}/settings")).json()["title"]
        await platform.organizer.delete(f"{doors}/{link['id']}")
        assert (await phone.client.get(f"/door/{events[1]}")).status_code == 403


async def test_a_hall_is_removed_from_all_dates():
    """An event without a hall lacks the field, which the update must still carry."""
    async with running_console() as (platform, _, _):
        series, events = await create_run(platform)
        change = {"event": events[0], "patch": {"hall": None}}
        (await platform.organizer.post(f"/v1/series/{series}/changes", json=change)).raise_for_status()
        await wait_for_series(platform, series)
        assert "hall" not in (await platform.organizer.get(f"/v1/events/{events[-1]}")).json()


async def test_url_of_the_first_date_and_the_poster_lead_to_the_series_page():
    """A URL that names a date or selects tickets (`n.std=2`: two of type `std`) does not redirect."""
    async with running_console() as (platform, _, sign_in):
        browser, (series, events) = await sign_in(), await create_run(platform)
        await platform.organizer.put(f"/v1/events/{events[0]}/short-address", json={"word": "storm"})
        for path in ("/e/acme/tempest", "/s/storm"):
            assert (await platform.public.get(path, follow_redirects=True)).url.path.startswith(
                "/series/acme/"
            )
        for path in ("/e/acme/tempest?n.std=2", "/e/acme/tempest-2031-03-25", f"/e/{events[0]}"):
            assert (await platform.public.get(path)).status_code == 200
        share_path = f"/console/series/{series}/share"
        qr_code_path = f"/console/events/{events[0]}/qr-code?dates=all"
        assert share_path in await browser.open(f"/console/events/{events[1]}/share")
        assert qr_code_path in await browser.open(share_path)
        poster = text_of(pages_of(await browser.client.get(f"{qr_code_path}&format=pdf"))[0])
        assert all(part in poster for part in ("/series/acme/", "March", "April"))


async def create_moved_sale(platform, paid_by):
    """Move a box office sale without e-mail address to another date, and return its old and new paths."""
    await platform.wait_for_rules_adoption()
    _, events = await create_run(
        platform, {"amount_minor": 1400, "currency": "EUR"}, payment={"transfer": ACCOUNT}
    )
    body = {"scan_id": "sale", "seats": [{"category": "std"}], "name": "Caller", "paid_by": paid_by}
    box_office = platform.client(await platform.new_key("door"))
    old_id = (await box_office.post(f"/v1/events/{events[0]}/door-sales", json=body)).json()["registration"]
    moved = await platform.organizer.post(
        f"/v1/registrations/{old_id}/other-dates", json={"event": events[1]}
    )
    new_id = moved.raise_for_status().json()["registration"]
    return f"/events/{events[0]}/people/{old_id}", f"/events/{events[1]}/people/{new_id}"


@pytest.mark.parametrize("paid_by", [None, "at_door"])
async def test_the_box_office_prints_and_releases_a_moved_reservation(paid_by):
    """A sale that was paid for the original date cannot be undone on the new one."""
    async with running_console() as (platform, _, _):
        _, new_path = await create_moved_sale(platform, paid_by)
        box_office = platform.client(await platform.new_key("door"))
        path = "/v1" + new_path.replace("people", "door-sales")
        assert len((await box_office.get(path)).json()["codes"]) == 1
        await box_office.post(f"{path}/undo", json={"scan_id": "undo"})
        assert (await box_office.get(path)).json()["status"] == ("confirmed" if paid_by else "cancelled")


async def test_buyer_without_email_is_erased_from_both_dates_of_a_moved_sale():
    async with running_console() as (platform, _, sign_in):
        browser, (old_path, new_path) = await sign_in(), await create_moved_sale(platform, None)
        page = await browser.open(f"/console{new_path}")
        assert "Caller" in page
        assert not any(part in page for part in ("new?registrations", 'value="tickets"', 'value="remind"'))
        assert "Erased person" in await browser.send({"action": "erase"}, f"/console{new_path}")
        for path in (old_path, new_path):
            assert "Caller" not in await browser.open(f"/console{path}")


async def test_buyer_with_email_cannot_be_erased_by_registration_id():
    """Erasing by registration would miss data that is stored under the e-mail address."""
    async with running_console() as (platform, _, _):
        _, events = await create_run(platform)
        order = (await platform.register(events[0], order_body())).json()["registration"]
        for body in ({}, {"registration": order["id"]}):
            response = await platform.organizer.post(f"/v1/events/{events[0]}/erasures", json=body)
            assert response.status_code == 422 and "/email" in response.text


async def edit_seats(browser, event_or_series, action, selection):
    await browser.open(f"/console/events/{event_or_series}/seating")
    return await browser.send({"action": action, "selection": selection})


async def values_of(platform, events, field):
    return [(await platform.organizer.get(f"/v1/events/{event}")).json()[field].strip() for event in events]


@pytest.mark.parametrize("edited", [0, 2])
async def test_a_row_is_also_removed_from_a_date_with_its_own_blocked_seat(edited):
    async with running_console() as (platform, _, sign_in):
        browser, (series, events) = await sign_in(), await create_run(platform)
        await edit_seats(browser, events[edited], "block", "A: 1")
        await edit_seats(browser, series, "remove", "B")
        await wait_for_series(platform, series)
        halls = await values_of(platform, events, "hall")
        assert (halls.pop(edited), set(halls)) == ("A: 1x 2-4", {"A: 1-4"})


async def test_a_row_stays_in_the_series_while_any_date_has_sold_one_of_its_seats():
    async with running_console() as (platform, _, sign_in):
        browser, (series, events) = await sign_in(), await create_run(platform)
        await platform.register(events[2], order_body() | IN_LAST_ROW)
        assert "seat 1 in row B, which is booked" in await edit_seats(browser, series, "remove", "B")
        assert set(await values_of(platform, events, "hall")) == {"A-B: 1-4"}


async def test_a_row_stays_in_the_series_while_a_running_date_has_sold_one_of_its_seats():
    async with running_console() as (platform, _, sign_in):
        series, events = await create_run(platform)
        await platform.register(events[0], order_body() | IN_LAST_ROW)
        advance_clock_to(platform, "2031-03-18T20:00")
        refusal = await edit_seats(await sign_in(), series, "remove", "B")
        assert "seat 1 in row B, which is booked" in refusal
        assert set(await values_of(platform, events, "hall")) == {"A-B: 1-4"}


@pytest.mark.parametrize(("time", "first_hall"), [("20:00", "A: 1-4"), ("21:01", "A-B: 1-4")])
async def test_a_change_reaches_an_edited_next_date_but_no_date_that_has_ended(time, first_hall):
    async with running_console() as (platform, _, sign_in):
        series, events = await create_run(platform)
        await platform.organizer.patch(f"/v1/events/{events[1]}", json={"description": "With a reception"})
        advance_clock_to(platform, f"2031-03-18T{time}")
        await edit_seats(await sign_in(), series, "remove", "B")
        await wait_for_series(platform, series)
        assert await values_of(platform, events[:3], "hall") == [first_hall, "A: 1-4", "A: 1-4"]


async def test_a_new_time_and_price_of_the_series_reach_an_edited_first_date():
    async with running_console() as (platform, _, sign_in):
        price = {"amount_minor": 1200, "currency": "EUR"}
        series, events = await create_run(platform, price, payment={"at_door": True})
        browser = await sign_in()
        await edit_seats(browser, events[0], "block", "A: 1")
        form = form_of(await browser.open(f"/console/events/{series}/tickets?edit=t-std"))
        await browser.send(form | {"t0.price": "14"})
        await wait_for_series(platform, series)
        form = form_of(await browser.open(f"/console/events/{series}/settings/time"))
        form["begins"] = form["begins"].replace("19:00", "18:00")
        preview = (await browser.client.post(browser.page.url.path, data=form)).text
        assert preview.count("Other date") == 5
        await browser.send(form_of(preview))
        await wait_for_series(platform, series)
        first = (await platform.organizer.get(f"/v1/events/{events[0]}")).json()
        assert first["categories"][0]["price"]["amount_minor"] == 1400
        assert first["starts_at"] == "2031-03-18T18:00"


@pytest.mark.parametrize(
    ("after", "own", "expected"),
    [
        ("B-C: 1-3 4x", "B-C: 1x 2-4", "B-C: 1x 2-3 4x"),
        ("B-C: 1-6", "B-C: _ 2x 3-4", "B-C: _ 2x 3-6"),
        ("B-C: _ 2-4", "B-C: 1x 2-5", "B-C: _ 2-5"),
        ("B-D: 1-4", "A-C: 1-4", "A-D: 1-4"),
        ("B: 1-4", "B-C: 1-2 _ 3-4", "B: 1-2 _ 3-4"),
        ("best C\nB-C: 1-5", "B: 1-4", "B: 1-5"),
        ("= Stalls\nB-C: 1-4", "B-C: 1x 2-4", "B-C: 1x 2-4"),
        ("1-2: 1-4", "B-C: 1x 2-4", "B-C: 1x 2-4"),
    ],
)
def test_a_seating_plan_is_merged_seat_by_seat(after, own, expected):
    """A date keeps its whole plan if a renamed seat would lose its block."""
    assert merged_hall("B-C: 1-4", after, own, keeps_own=True).strip() == expected


async def test_tabs_of_the_series_name_the_date_whose_sale_times_they_show():
    async with running_console() as (platform, _, sign_in):
        period = {"closes_at": "2031-03-10T08:00:00Z"}
        series, events = await create_run(
            platform, windows=[period], access_codes=[{"code": "CLUB"} | period]
        )
        browser = await sign_in()
        for page in ("tickets", "settings", "settings/period"):
            html = await browser.open(f"/console/events/{series}/{page}")
            assert re.search(r"sale times apply to [^<]*\b18\b", html), page
            assert "sale times" not in await browser.open(f"/console/events/{events[0]}/{page}")


async def test_code_in_a_link_is_kept_between_the_series_and_its_dates():
    async with running_console() as (platform, _, _):
        series, events = await create_run(platform, access_codes=[{"code": "R&B-CLUB"}])
        query = "?lang=en&amp;code=R%26B-CLUB"
        page = await platform.public.get(f"/e/acme/{series}?code=R%26B-CLUB")
        assert f"/e/{events[1]}{query}" in page.text and f"/dates{query}" in page.text
        assert "no-store" in page.headers["cache-control"]
        assert "CLUB" not in (await platform.public.get(f"/e/acme/{series}")).text
        page = await platform.public.get(f"/e/{events[1]}?code=R%26B-CLUB")
        assert f'{query}">Other dates' in page.text
