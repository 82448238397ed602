"""Tests that a series follows its dates, and that its actions treat each date like a single event."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console
from tests.support.invoices.business import ADDRESS, SELLER, TAXED_EVENT, request_invoice, text_of_pdf
from tests.support.platform import notices_of, running_platform
from tests.support.rescheduling import EventClient, move_clock_to_utc, settle
from tests.support.series import bookings
from tests.support.series.changes import series_mails
from tests.support.series.passes import post_as_holder
from tests.support.series.priced_dates import TIMES
from tests.support.series.priced_series import (
    PRICED,
    accepted,
    as_staff,
    paid_order,
    priced_series,
    ticket_type,
)
from tests.support.series.series import (
    add_date,
    create_weekly_series,
    date_clients,
    fetch_dates,
    wait_for_series,
)
from tests.support.site.order_page import fetch_page_text, main_text
from veltrix.features.series.three_way_merge import merged

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]

STEPS = [{"hours": 168, "percent": 100}, {"hours": 24, "percent": 50}]


async def outlook(platform, series):
    shown = accepted(await platform.organizer.get(f"/v1/series/{series}"))
    return shown["coming"], shown["next_at"]


async def change_series(platform, series, source, **body):
    accepted(await platform.organizer.post(f"/v1/series/{series}/changes", json={"event": source.id} | body))
    await wait_for_series(platform, series)


async def refund_for_return(platform, link, **body):
    return -accepted(await post_as_holder(platform, link, "cancel", **body))["registration"]["payment"][
        "due_minor"
    ]


async def test_a_series_learns_of_a_cancellation_that_was_decided_late():
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        first, *_ = await date_clients(platform, series)
        await platform.stop_processing()
        assert (await platform.organizer.post(f"{first.path}/cancel")).status_code == 202
        await platform.start_processing()
        await settle()
        assert await outlook(platform, series) == (5, "2031-03-25T19:00")
        assert "5 dates" in await fetch_page_text(platform, "/e/acme")


async def test_the_update_refreshes_stale_dates_without_a_mail():
    """Release 1.1.0 ignored that a first date was cancelled, a second postponed, and a booked third moved."""
    async with running_platform(snapshot="series/stale-dates", deciding=False) as platform:
        series = platform.recorded["series"]
        assert await outlook(platform, series) == (6, "2031-03-18T19:00")
        before = await notices_of(platform), series_mails(platform)
        await platform.start_processing()
        await settle()
        assert await outlook(platform, series) == (5, "2031-04-02T19:00")
        assert (await notices_of(platform), series_mails(platform)) == before


async def test_a_postponed_date_stays_upcoming():
    async with running_console() as (platform, _, sign_in):
        series = await create_weekly_series(platform)
        first, second, *_ = await date_clients(platform, series)
        await first.call("POST", "/postpone", notify=True)
        await move_clock_to_utc("2031-03-20T10:00")
        member = await sign_in()

        assert await outlook(platform, series) == (6, "2031-03-25T19:00")
        assert "Postponed" in main_text(await member.open(f"/console/series/{series}"))
        assert not await fetch_dates(platform, series, to="2031-03-19")
        assert first.id in (await platform.public.get(f"/e/acme/{series}", follow_redirects=True)).text
        await change_series(platform, series, second, patch={"venue": "Loft"}, all_upcoming=True, merge=True)
        assert (await first.call("GET"))["venue"]["values"]["en"] == "Loft"
        await change_series(platform, series, second, what="cancel", all_upcoming=True)
        assert (await first.call("GET"))["status"] == "cancelled"
        assert await outlook(platform, series) == (0, None)


async def test_a_renamed_programme_item_keeps_the_edits_of_each_date():
    async with running_platform() as platform:
        event = await platform.open_event(**TIMES, programme=[{"time": "19:00", "title": "Talk"}])
        series = await create_weekly_series(platform, event=event)
        first, later, renamed, overwritten, *_ = await date_clients(platform, series)
        await later.call("PATCH", programme=[{"time": "20:00", "title": "Talk", "details": "Upstairs"}])
        for date in renamed, overwritten:
            await date.call("PATCH", programme=[{"time": "19:00", "title": "Guest talk"}])
        patch = {"programme": [{"time": "19:00", "title": "Lecture"}]}
        await change_series(platform, series, first, patch=patch, merge=True, also=[overwritten.id])
        assert [
            (item["time"], item["title"]["values"]["en"], bool(item.get("details")))
            for date in (later, renamed, overwritten)
            for item in (await date.call("GET"))["programme"]
        ] == [("20:00", "Lecture", True), ("19:00", "Guest talk", False), ("19:00", "Lecture", False)]


def text(words):
    return {"default": "en", "values": {"en": words}}


EDITS = st.sets(st.tuples(st.integers(0, 3), st.sampled_from(["time", "title", "details"])))


@given(EDITS, EDITS, st.booleans())
def test_a_merged_programme_has_the_edits_of_both_sides(of_series, of_date, keeps_own):
    def programme(*sides):
        items = [{"time": f"1{index}:00", "title": text(f"Talk {index}")} for index in range(4)]
        for minute, edits in sides:
            for index, name in edits:
                items[index][name] = f"1{index}:{minute}" if name == "time" else text(f"{index} {minute}")
        return items

    series, date = (15, of_series), (30, of_date)
    expected = programme(series, date) if keeps_own else programme(date, series)
    assert merged(programme(), programme(series), programme(date), keeps_own=keeps_own) == expected


def test_an_edited_programme_item_outlasts_its_removal_unless_the_date_is_overwritten():
    talk = {"time": "19:00", "title": text("Talk")}
    own = [talk | {"time": "20:00"}]
    assert merged([talk], [], own, keeps_own=True) == own
    assert merged([talk], [], own, keeps_own=False) == []


@pytest.mark.parametrize(
    ("method", "path", "body", "may_change"),
    [
        ("POST", "/reschedule", {"starts_at": "2031-03-19T19:00", "full_refund": False}, True),
        (
            "POST",
            "/reschedule",
            {"starts_at": "2031-03-19T19:00", "full_refund": False, "notify": False},
            True,
        ),
        ("PATCH", "", {"starts_at": "2031-03-18T18:00", "full_refund_until": None}, True),
        ("POST", "/postpone", {"full_refund": False}, True),
        ("PATCH", "", {"ends_at": "2031-03-18T22:00"}, False),
    ],
)
async def test_earlier_buyers_can_leave_a_moved_date_without_a_refund_offer(method, path, body, may_change):
    async with running_platform() as platform:
        series = await create_weekly_series(platform, event=await platform.open_event(**TIMES, **PRICED))
        first, second, *_ = await date_clients(platform, series)
        link = await paid_order(platform, first.id)
        await first.call(method, path, **body)
        assert (await post_as_holder(platform, link, "other-dates", event=second.id)).is_success == may_change
        if path != "/postpone":
            link = await paid_order(platform, first.id, "Bo")
            assert not (await post_as_holder(platform, link, "other-dates", event=second.id)).is_success


@pytest.mark.parametrize("target", [1, 5])
async def test_leaving_a_postponed_date_keeps_the_refund(target):
    async with running_platform() as platform:
        _, events = await priced_series(platform, refund_steps=STEPS)
        link = await paid_order(platform, events[0])
        wall_clock.move_to("2031-03-15T10:00")
        await EventClient(platform, events[0]).call("POST", "/postpone", full_refund=False)
        wall_clock.move_to("2031-03-25T10:00")
        link = accepted(await post_as_holder(platform, link, "other-dates", event=events[target]))["link"]
        assert await refund_for_return(platform, link) == 2000


async def test_each_ticket_takes_its_own_refund_rights_to_another_date():
    async with running_platform() as platform:
        meal = {"key": "meal", "price": {"amount_minor": 1000}, "addon_to": []}
        _, events = await priced_series(
            platform, refund_steps=STEPS, categories=[*PRICED["categories"], meal]
        )
        link = await paid_order(platform, events[0])
        wall_clock.move_to("2031-03-15T10:00")
        await EventClient(platform, events[0]).call(
            "POST", "/reschedule", starts_at="2031-04-02T19:00", full_refund=False
        )
        accepted(await post_as_holder(platform, link, "addons", seat=1, category="meal"))
        accepted(await as_staff(platform, link, "payments", amount_minor=1000))
        link = accepted(await post_as_holder(platform, link, "other-dates", event=events[5]))["link"]
        assert await refund_for_return(platform, link) == 2000 + 1000


@pytest.mark.parametrize(("revalidates", "news"), [(False, "stay used"), (True, "valid for the new time")])
async def test_the_mail_about_moved_dates_says_what_becomes_of_used_tickets(revalidates, news):
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        first, *_ = await date_clients(platform, series)
        accepted(await first.scan(await first.order()))
        move = {"starts_at": "2031-03-19T19:00", "revalidate_tickets": revalidates}
        await change_series(platform, series, first, reschedule=move)
        assert news in " ".join(series_mails(platform)[-1][2].split())


async def test_a_corrected_time_zone_moves_the_deadlines_of_all_dates():
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        first, *_ = await date_clients(platform, series)
        move = {"starts_at": TIMES["starts_at"], "time_zone": "UTC"}
        path = f"/v1/series/{series}/reschedule-impact"
        assert (
            accepted(await platform.organizer.get(path, params=move | {"event": first.id}))["sale_deadlines"]
            == 6
        )
        await change_series(platform, series, first, reschedule=move, merge=True)
        await add_date(platform, series, "2031-05-06T19:00")
        for date in await date_clients(platform, series):
            event = await date.call("GET")
            times = event["starts_at"][11:16], event["windows"][0]["closes_at"][11:16]
            assert (event["time_zone"], *times) == ("UTC", "19:00", "17:00")


async def test_a_donor_can_open_the_order_of_a_cancelled_date():
    async with running_platform() as platform:
        ticket_types = [ticket_type("std", 4000), ticket_type("gift", 500, pools=(), admits=0)]
        _, (first, *_) = await priced_series(platform, categories=ticket_types)
        link = await paid_order(platform, first, "Ada", 1, "gift")
        await EventClient(platform, first).call("POST", "/cancel")
        accepted(await platform.public.get(f"/v1/registrations/{link}/other-dates"))
        assert "cancelled" in await fetch_page_text(platform, f"/r/{link}")


async def taxed_series(platform):
    accepted(await platform.organizer.put("/v1/invoice-details", json=SELLER))
    series = await create_weekly_series(platform, event=await platform.open_event(**TIMES, **TAXED_EVENT))
    return series, await date_clients(platform, series)


async def test_the_vat_dialog_names_the_dates_that_it_skips():
    async with running_console() as (platform, _, sign_in):
        series, dates = await taxed_series(platform)
        for date in dates[0], dates[2], dates[3]:
            await date.buy()
        await dates[3].call("PATCH", categories=[TAXED_EVENT["categories"][0] | {"tax_percent": 5}])
        await move_clock_to_utc("2031-03-20T10:00")
        dialog = main_text(await (await sign_in()).open(f"/console/events/{series}/vat"))
        assert re.search(r"2 dates keep their VAT.*: 18 Mar, 8 Apr", dialog)


@pytest.mark.parametrize(
    ("keeps_sold", "promise"),
    [(False, "Up to 1 buyer is mailed a corrected invoice"), (True, "No one gets an e-mail")],
)
async def test_the_preview_for_later_dates_counts_corrected_invoices(keeps_sold, promise):
    async with running_console() as (platform, _, sign_in):
        series, (first, second, *_) = await taxed_series(platform)
        await request_invoice(platform, (await second.buy())["id"], ADDRESS)
        await second.buy("Bo")
        reduced = TAXED_EVENT["categories"][0] | {"tax_percent": 7}
        await first.call("PATCH", categories=[reduced], keep_sold_vat=keeps_sold)
        assert promise in await (await sign_in()).open(f"/console/series/{series}/later?event={first.id}")


@pytest.mark.parametrize(("index", "day"), [(0, "18"), (1, "25")])
async def test_a_booking_marks_its_postponed_date_on_the_invoice_and_in_the_console(index, day):
    async with running_console() as (platform, _, sign_in):
        _, dates = await taxed_series(platform)
        booked = accepted(
            await bookings.book(platform, bookings.booking_body([date.id for date in dates[:3]]))
        )
        order = booked["dates"][0]["registration"]
        await dates[index].call("POST", "/postpone", notify=True)
        await request_invoice(platform, order, ADDRESS)
        (invoice,) = accepted(await platform.organizer.get(f"/v1/registrations/{order}/invoices"))["items"]
        pdf = await platform.organizer.get(f"/v1/registrations/{order}/invoices/{invoice['number']}/pdf")
        assert re.findall(
            r"Standard, (\d+) March 2031 \(postponed\)", " ".join(text_of_pdf(pdf.content).split())
        ) == [day]
        page = main_text(await (await sign_in()).open(f"{dates[0].console}/people/{order}"))
        assert re.findall(r"Tue (\d+) Mar[\d ,:]*\(postponed\)", page.partition("Booked together")[2]) == [
            day
        ]
