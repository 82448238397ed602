"""Tests creating and managing a series in the organizer console.

A series repeats an event; each occurrence ("date") is an event of its own, created in the background
(`wait_for_series`). A course is a series sold only as a whole (`only_together`), and a pass is a ticket for
several visits. The payment provider `practice` is test mode.

`sign_in()` returns a team member's simulated browser, and `platform.organizer` is an API client. The
recurrence form shows a preview until it is submitted with `step=save`.
"""

import re
from datetime import UTC, datetime, timedelta
from html import unescape

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import mails, running_console
from tests.support.console.opening import PAID, SELLER
from tests.support.invoices.business import COMPANY
from tests.support.invoices.business import SELLER as INVOICE_DETAILS
from tests.support.payments.shop import eventually
from tests.support.platform import order_body
from tests.support.rescheduling import settle
from tests.support.series.bookings import book, booking_body
from tests.support.series.changes import change_later_dates
from tests.support.series.priced_dates import PRICED
from tests.support.series.series import create_weekly_series, fetch_dates, wait_for_series
from veltrix.domain import limits
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.ports.members import Role

pytestmark = pytest.mark.extended

FIRST_DATE_TIMES = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}


async def open_pottery_event(platform, **changes):
    """Open an event on a Tuesday in 2031, and return its id."""
    return await platform.open_event(slug="pottery", title="Pottery", **FIRST_DATE_TIMES, **changes)


def tick_all_dates(browser):
    """Return form fields that tick every date on the open page."""
    return {name: "1" for name in browser.hidden_fields() if name.startswith("on.")}


def changed_fields(page):
    """Return the (old, new) values that a change preview shows, by field label."""
    cells = r'<th scope="row">(.*?)</th>\s*<td[^>]*>(.*?)</td>\s*<td>(.*?)</td>'
    rows = re.findall(cells, re.sub("</?s>", "", page))
    return {name: (before, now) for name, before, now in rows}


async def test_series_is_created_after_previewing_its_dates():
    """Adding a date or changing the rule shows the preview again instead of saving."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await open_pottery_event(
            platform, access_codes=[{"code": "OLD", "label": "Friends", "locks": False}]
        )
        assert f"/console/events/{event}/repeat" in await ada.open(f"/console/events/{event}")
        await ada.open(f"/console/events/{event}/repeat")
        weekly = {"repeat": "week", "day.TU": "1", "every": "1", "end": "count", "count": "4", "open": "1"}
        assert ">4 dates</h2>" in await ada.send(form_defaults(ada) | weekly)
        with_added_date = weekly | tick_all_dates(ada) | {"add": "2031-03-30T11:00", "step": "save"}
        assert 'name="on.2031-03-30T11:00"' in await ada.send(with_added_date), (
            "adding a date must show the preview again"
        )
        code_id = (await platform.organizer.get(f"/v1/events/{event}")).json()["access_codes"][0]["id"]
        options = weekly | {
            f"code.{code_id}": "CLAY",
            "people": "5",
            "on.2031-03-25T19:00": "",
            "step": "save",
        }
        second_preview = await ada.send(tick_all_dates(ada) | options | {"count": "3"})
        assert ">3 dates</h2>" in second_preview, "a changed rule must be previewed again"
        final_form = tick_all_dates(ada) | options | {"count": "3"}
        text = await ada.send(final_form)
        series = ada.page.url.path.rpartition("/")[2]
        assert "Series created." in text, text
        await wait_for_series(platform, series)
        occurrences = await fetch_dates(platform, series)
        assert [occurrence["starts_at"][5:] for occurrence in occurrences] == [
            "03-18T19:00",
            "03-30T11:00",
            "04-01T19:00",
        ]
        last = (await platform.organizer.get(f"/v1/events/{occurrences[-1]['event']}")).json()
        assert [access_code["label"] for access_code in last["access_codes"]] == ["Friends"]
        warn = (await platform.organizer.get(f"/v1/series/{series}")).json()["warn"]
        # The team is warned if fewer than five people have booked three days (the default) before a date.
        assert warn == {"people": 5, "days": 3}


def form_defaults(browser):
    """Return the fields that a browser would submit from the unchanged open page."""
    fields = browser.hidden_fields()
    for tag in re.findall(r"<input[^>]*>", browser.page.text):
        name, value = re.search(r'name="([^"]*)"', tag), re.search(r'value="([^"]*)"', tag)
        if name and ("checked" in tag or not re.search(r'type="(radio|checkbox)"', tag)):
            fields[name[1]] = value[1] if value else ""
    for name, options in re.findall(
        r'<select[^>]* name="([^"]*)"(.*?)</select>', browser.page.text, re.DOTALL
    ):
        fields[name] = (
            re.findall(r'value="([^"]*)" selected', options) or re.findall(r'value="([^"]*)"', options)
        )[0]
    return fields


async def test_default_form_creates_requested_number_of_open_dates():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await open_pottery_event(platform)
        await ada.open(f"/console/events/{event}/repeat")
        assert ">6 dates</h2>" in await ada.send(form_defaults(ada) | {"count": "6"})
        assert "Create 6 dates" in ada.page.text
        await ada.send(form_defaults(ada) | {"step": "save"})
        series = ada.page.url.path.rpartition("/")[2]
        await wait_for_series(platform, series)
        assert [occurrence["status"] for occurrence in await fetch_dates(platform, series)] == ["open"] * 6
        await ada.open(f"/console/series/{series}/calendar")
        assert ">3 dates</h2>" in await ada.send(form_defaults(ada) | {"count": "3"})


async def test_total_price_is_shown_for_series_sold_only_as_a_whole():
    price = {"amount_minor": 20000, "currency": "EUR"}
    ticket = {"key": "std", "title": "Course", "price": price}
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await open_pottery_event(platform, categories=[ticket], payment={"at_door": True})
        await ada.open(f"/console/events/{event}/repeat")
        page = await ada.send(form_defaults(ada) | {"count": "8"})
        assert "only_together" not in page, "new courses are events with days"
        assert "for 8 dates" not in await ada.open(f"/console/events/{event}/tickets")
        await ada.open(f"/console/events/{event}/repeat")
        await ada.send(form_defaults(ada) | {"count": "8"})
        await ada.send(form_defaults(ada) | {"step": "save"})
        series = ada.page.url.path.rpartition("/")[2]
        await wait_for_series(platform, series)
        assert "only_together" not in await ada.open(f"/console/series/{series}/options/booking")
        await platform.organizer.patch(f"/v1/series/{series}", json={"only_together": True})
        await wait_for_series(platform, series)
        assert "Course: €1,600 for 8 dates" in await ada.open(f"/console/events/{event}/tickets")
        assert "Course: €1,600 for 8 dates" in await ada.open(f"/console/series/{series}/calendar")
        last = (await fetch_dates(platform, series))[-1]["event"]
        assert (await platform.organizer.post(f"/v1/events/{last}/cancel")).is_success
        assert "Course: €1,400 for 7 dates" in await ada.open(f"/console/series/{series}/calendar")
        assert "Course: €1,400 for 7 dates" in await ada.open(f"/console/events/{last}/tickets")
        price_increase = {"categories": [ticket | {"price": price | {"amount_minor": 25000}}]}
        third = (await fetch_dates(platform, series))[2]["event"]
        assert (await platform.organizer.patch(f"/v1/events/{third}", json=price_increase)).is_success
        assert "Course: €1,450 for 7 dates" in await ada.open(f"/console/series/{series}/calendar")


async def test_series_with_date_changes_warns_of_test_mode_limits():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        assert (await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})).is_success
        body = {
            "event": await open_pottery_event(platform, payment={"online": {}}),
            "rule": "FREQ=WEEKLY;COUNT=2",
        }
        series = (await platform.organizer.post("/v1/series", json=body)).json()["id"]
        assert "passes can’t book them" not in await ada.open(f"/console/series/{series}")
        await platform.organizer.patch(f"/v1/series/{series}", json={"changeable_until": 2})
        assert "passes can’t book them" in await ada.open(f"/console/series/{series}")


async def test_end_of_unsupported_rule_can_be_changed_without_losing_its_pattern():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await open_pottery_event(platform)
        body = {"event": event, "rule": "FREQ=MONTHLY;BYMONTHDAY=1,15;BYDAY=TU,TH;COUNT=4"}
        series = (await platform.organizer.post("/v1/series", json=body)).json()["id"]
        await wait_for_series(platform, series)
        await ada.open(f"/console/series/{series}/calendar")
        await ada.send(form_defaults(ada) | {"count": "6"})
        # The hidden field `for` holds the rule that was previewed.
        assert ada.hidden_fields()["for"] == "FREQ=MONTHLY;BYMONTHDAY=1,15;BYDAY=TU,TH;COUNT=6"


async def test_series_page_lists_all_dates_and_event_list_shows_one_entry():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await open_pottery_event(platform)
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=3"}
        series = (await platform.organizer.post("/v1/series", json=body)).json()["id"]
        await wait_for_series(platform, series)
        second = (await fetch_dates(platform, series))[1]["event"]
        await platform.register(second)
        page = await ada.open(f"/console/series/{series}")
        assert "Every Tuesday" in page
        assert "19:00 to 21:00" in page
        assert f'href="/console/events/{second}"' in page
        # One of the date's three seats is booked.
        assert "1 of 3" in page
        listed = await ada.open("/console")
        assert f'href="/console/series/{series}"' in listed
        assert "/console/events/evt_" not in listed
        assert f"/console/series/{series}" in await ada.open(f"/console/events/{second}")
        for query in ("month=0000-01", "from=2031-03-01", "when=x"):  # obsolete or malformed queries
            assert second in await ada.open(f"/console/series/{series}?{query}"), query
        wall_clock.move_to(round(datetime(2031, 6, 1, tzinfo=UTC).timestamp() * 1000))
        manager = await sign_in(Role.MANAGER)
        assert second in await manager.open(f"/console/series/{series}"), (
            "when it is over, all dates are listed"
        )


async def test_cancelling_one_date_is_labelled_as_such_and_keeps_the_others():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await open_pottery_event(platform)
        assert "Cancel event" in await ada.open(f"/console/events/{event}")
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=3"}
        series = (await platform.organizer.post("/v1/series", json=body)).json()["id"]
        await wait_for_series(platform, series)
        page = await ada.open(f"/console/events/{event}")
        assert "Cancel event" not in page
        assert "Cancel this date" in page
        await platform.register(event)
        result_page = await ada.send({"action": "cancel"})
        assert "This date is cancelled." in result_page
        assert [occurrence["status"] for occurrence in await fetch_dates(platform, series)] == [
            "cancelled",
            "open",
            "open",
        ]
        assert "The other dates stay." in ada.confirmation
        assert "of 3" not in result_page
        assert ">2 dates</h2>" in await ada.open(f"/console/series/{series}/calendar")
        page = await ada.open(f"/console/series/{series}")
        assert "1 of 3" not in page
        assert ">Cancelled<" in page
        await settle()
        listed = (await ada.open("/console")).replace("\xa0", " ")
        assert "next on 25 March" in listed
        assert ">2 dates<" in listed


async def test_calendar_form_excludes_date_and_keeps_unsupported_rule():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await open_pottery_event(platform)
        body = {
            "event": event,
            "rule": "FREQ=MONTHLY;BYMONTHDAY=1,15;BYDAY=TU,TH;COUNT=4",
            "without": ["2031-04-15"],
        }
        series = (await platform.organizer.post("/v1/series", json=body)).json()["id"]
        await wait_for_series(platform, series)
        path = f"/console/series/{series}/calendar"
        assert 'value="kept" checked' in await ada.open(path)
        fields = {"repeat": "kept", "end": "count", "count": "4", "open": "1", "step": "save"}
        assert "Saved." in await ada.send(tick_all_dates(ada) | fields | {"on.2031-05-01T19:00": ""})
        saved = (await platform.organizer.get(f"/v1/series/{series}")).json()
        assert (saved["rule"], saved["without"]) == (body["rule"], ["2031-05-01T19:00"])
        assert "don’t work" in await ada.send({"repeat": "week", "end": "count", "count": "0"}, path)
        await ada.open(f"/console/series/{series}/options/dissolve")
        assert "dissolved" in await ada.send({"action": "dissolve"}, f"/console/series/{series}")
        assert (await platform.organizer.get(f"/v1/events/{event}")).status_code == 200


async def test_moved_dates_are_shown_and_added_with_actual_start_times():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        series = await create_weekly_series(
            platform, event=await open_pottery_event(platform), rule="FREQ=WEEKLY;COUNT=3"
        )
        await change_later_dates(
            platform, series, 1, starts_at="2031-03-26T18:00", ends_at="2031-03-26T20:00"
        )
        assert "Every Wednesday" in await ada.open(f"/console/series/{series}")
        assert "18:00" in ada.page.text
        assert "Every Wednesday" in (await platform.public.get(f"/e/acme/{series}")).text
        await ada.open(f"/console/series/{series}/calendar")
        page = await ada.send(form_defaults(ada) | {"count": "4", "add": "2031-04-12T11:00"})
        begins = ["18 Mar 2031, 19:00", "26 Mar 2031, 18:00", "2 Apr 2031, 18:00"]
        begins += ["9 Apr 2031, 18:00", "12 Apr 2031, 11:00"]
        assert re.findall(r"(\d+ \w+ 2031, [\d:]+)", page.replace("\xa0", " ")) == begins
        await ada.send(form_defaults(ada) | {"step": "save"})
        await wait_for_series(platform, series)
        added = await fetch_dates(platform, series, **{"from": "2031-04-09"})
        assert [occurrence["starts_at"] for occurrence in added] == ["2031-04-09T18:00", "2031-04-12T11:00"]


async def test_adding_dates_to_booked_course_warns_that_buyers_do_not_get_them():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await open_pottery_event(platform)
        series = await create_weekly_series(
            platform, event=event, rule="FREQ=WEEKLY;COUNT=2", only_together=True
        )
        assert "/options/passes" not in await ada.open(f"/console/series/{series}"), (
            "a pass would cover only part of the course"
        )
        warning = "do not get the new dates"
        await ada.open(f"/console/series/{series}/calendar")
        assert warning not in await ada.send(form_defaults(ada) | {"count": "3"})
        booked = await platform.organizer.post(f"/v1/events/{event}/registrations", json=order_body("Bo"))
        assert booked.status_code == 201, booked.text
        assert warning not in await ada.open(f"/console/series/{series}/calendar")
        assert warning in await ada.send(form_defaults(ada) | {"count": "3"})


async def test_later_dates_change_after_a_preview():
    """The preview lists the changes, and skips dates that were edited individually."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await open_pottery_event(platform)
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=4"}
        series = (await platform.organizer.post("/v1/series", json=body)).json()["id"]
        await wait_for_series(platform, series)
        event_ids = [occurrence["event"] for occurrence in await fetch_dates(platform, series)]
        await platform.organizer.patch(f"/v1/events/{event_ids[2]}", json={"venue": "The old mill"})
        await platform.organizer.patch(f"/v1/events/{event_ids[1]}", json={"venue": "Quay 12"})
        page = await ada.open(f"/console/events/{event_ids[1]}/settings?done=saved")
        path = f"/console/series/{series}/later"
        assert f'href="{path}?event={event_ids[1]}"' in page
        page = await ada.open(f"{path}?event={event_ids[1]}")
        assert changed_fields(page) == {"Venue": ("–", "Quay 12")}
        assert "1 date will change" in page
        assert f'name="also.{event_ids[2]}"' in page
        assert "are being changed" in await ada.send({}, path)
        await wait_for_series(platform, series)
        venues = [
            (await platform.organizer.get(f"/v1/events/{event_id}")).json()["venue"] for event_id in event_ids
        ]
        assert [venue and venue["values"]["en"] for venue in venues] == [
            None,
            "Quay 12",
            "The old mill",
            "Quay 12",
        ]
        await ada.open(f"{path}?event={event_ids[2]}&what=cancel")
        assert "are being cancelled" in await ada.send({}, path)
        await wait_for_series(platform, series)
        occurrences = await fetch_dates(platform, series)
        assert [occurrence["status"] for occurrence in occurrences] == [
            "open",
            "open",
            "cancelled",
            "cancelled",
        ]


async def test_change_preview_shows_old_and_new_value_of_each_field():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await open_pottery_event(platform)
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=2"}
        series = (await platform.organizer.post("/v1/series", json=body)).json()["id"]
        await wait_for_series(platform, series)
        changes = {
            "starts_at": "2031-03-18T18:00",
            "pools": [{"key": "main", "capacity": 8}],
            "windows": [{"closes_at": "2031-03-18T12:00:00Z"}],
            "returning_until": 48,
            "refund_steps": [{"hours": 72, "percent": 50}],
            "reminders": [48, 2],
            "payment": {"at_door": True},
            "form": {"version": 2, "questions": [{"key": "diet", "label": "Diet", "kind": "text"}]},
            "programme": [{"time": "18:30", "title": "Clay"}],
            "waitlist": {"size": 5},
            "languages": ["en", "de"],
            "seats_per_person": 2,
            "attendee_names": True,
            "description": "Bring an apron.",
        }
        for name, value in changes.items():
            changed = await platform.organizer.patch(f"/v1/events/{event}", json={name: value})
            assert changed.status_code == 200, (name, changed.text)
        previewed = changed_fields(
            (await ada.open(f"/console/series/{series}/later?event={event}")).replace("\xa0", " ")
        )
        assert previewed == {
            "Start": ("Tuesday 18 March 2031, 19:00", "Tuesday 18 March 2031, 18:00"),
            "Seats": ("3", "8"),
            "Description": ("–", "Bring an apron."),
            "Sale period": ("–", "– Tuesday 18 March 2031, 13:00"),
            "Tickets per person": ("–", "2"),
            "Waitlist": ("2", "5"),
            "Questions": ("–", "Diet"),
            "Reminders": ("24 hours before", "2 days before, 2 hours before"),
            "Payment": ("–", "At the door"),
            "Programme": ("–", "Clay"),
            "Cancellation deadline": ("At the start", "2 days before"),
            "Refunds": ("–", "50% (3 days before)"),
            "Languages": ("–", "en, de"),
            "Attendees’ names": ("No", "Yes"),
        }


async def test_all_drafts_of_a_series_open_at_once():
    """The settings entered when opening the first date apply to all dates."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        response = await platform.organizer.post("/v1/events", json=PAID | FIRST_DATE_TIMES)
        event = response.json()["id"]
        await ada.open(f"/console/events/{event}/repeat")
        page = await ada.send(form_defaults(ada) | {"count": "4"})
        assert 'name="open"' not in page
        await ada.send(form_defaults(ada) | {"step": "save"})
        series = ada.page.url.path.rpartition("/")[2]
        await wait_for_series(platform, series)
        occurrences = await fetch_dates(platform, series)
        assert [occurrence["status"] for occurrence in occurrences] == ["draft"] * 4
        await platform.organizer.patch(
            f"/v1/events/{occurrences[3]['event']}", json={"venue": "The old mill"}
        )
        page = await ada.open(f"/console/series/{series}")
        await ada.open(unescape(re.search(r'href="([^"]*what=open[^"]*)"', page)[1]))
        assert ada.page.url.path == f"/console/events/{event}/opening"
        assert "3 dates go on sale" in ada.page.text
        answers = {f"also.{occurrences[3]['event']}": "1"}
        assert re.search(r'name="also[^>]* checked', await ada.send(answers)), (
            "the form must keep the ticked date when it asks for the missing seller"
        )
        await complete_terms_of_sale(platform, event)
        assert "going on sale" in await ada.send(answers), "no further step is needed"
        await wait_for_series(platform, series)
        # `by_hand` marks a date that was edited individually.
        assert [occurrence["by_hand"] for occurrence in await fetch_dates(platform, series)] == [
            False,
            False,
            False,
            True,
        ]
        events = [
            (await platform.organizer.get(f"/v1/events/{occurrence['event']}")).json()
            for occurrence in occurrences
        ]
        assert [occurrence["status"] for occurrence in events] == ["open"] * 4
        assert [occurrence["categories"][0]["tax_percent"] for occurrence in events] == [19] * 4
        assert [occurrence["returning"] for occurrence in events] == [False] * 4
        assert events[3]["venue"]["values"]["en"] == "The old mill"
        assert (await platform.organizer.get(f"/v1/series/{series}")).json()["open"]
        assert "what=open" not in await ada.open(f"/console/series/{series}")


async def complete_terms_of_sale(platform, event):
    """Name the seller, add 19% VAT to the regular ticket, and rule out cancellations."""
    for response in (
        await platform.organizer.put("/v1/branding", json=SELLER),
        await platform.organizer.patch(f"/v1/events/{event}/categories/std", json={"tax_percent": 19}),
        await platform.organizer.patch(f"/v1/events/{event}", json={"returning": False}),
    ):
        assert response.is_success, response.text


async def test_opening_settings_of_one_date_can_be_applied_to_later_open_dates():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = (await platform.organizer.post("/v1/events", json=PAID | FIRST_DATE_TIMES)).json()["id"]
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=3", "open": True}
        series = (await platform.organizer.post("/v1/series", json=body)).json()["id"]
        await wait_for_series(platform, series)
        await complete_terms_of_sale(platform, event)
        await ada.open(f"/console/events/{event}/opening")
        page = await ada.send({})
        assert f'href="/console/series/{series}/later?event={event}"' in page
        page = await ada.open(f"/console/series/{series}/later?event={event}")
        assert changed_fields(page) == {
            "Tickets and prices": ("Regular: €50, 0% VAT", "Regular: €50, 19% VAT"),
            "Cancellations": ("Yes", "No"),
        }
        await ada.send({})
        await wait_for_series(platform, series)
        events = [
            (await platform.organizer.get(f"/v1/events/{occurrence['event']}")).json()
            for occurrence in await fetch_dates(platform, series)
        ]
        assert [occurrence["categories"][0]["tax_percent"] for occurrence in events] == [19] * 3


async def test_the_team_is_warned_once_of_dates_that_few_have_booked():
    async with running_console() as (platform, _, sign_in):
        await sign_in()
        soon = datetime.now(UTC) + timedelta(days=2)
        times = {"starts_at": f"{soon:%Y-%m-%dT19:00}", "ends_at": f"{soon:%Y-%m-%dT21:00}"}
        event = await platform.open_event(title="Pottery", **times)
        rule = {"rule": "FREQ=DAILY;COUNT=4", "warn": {"people": 1, "days": 4}}
        series = (await platform.organizer.post("/v1/series", json={"event": event} | rule)).json()["id"]
        await wait_for_series(platform, series)
        second = (await fetch_dates(platform, series))[1]["event"]
        await platform.register(second)
        generator = platform.service.features.series.generator
        for _ in range(2):
            await generator.reconcile(await generator.store.find("acme", series))
        ((_, mail),) = mails(platform)
        text = mail.get_body(("plain",)).get_content()
        assert mail["subject"] == "Low bookings: Pottery"
        assert f"/console/series/{series}" in text
        # The first date is always listed. Whether the third is within four days depends on the time of day.
        assert text.count("19:00") == 1 + (await fetch_dates(platform, series))[2]["too_few"]


async def test_member_restricted_to_series_reaches_only_its_dates_including_new_ones():
    async with running_console() as (platform, _, sign_in):
        await sign_in()
        other = await platform.open_event()
        event = await open_pottery_event(platform)
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=2"}
        series = (await platform.organizer.post("/v1/series", json=body)).json()["id"]
        await wait_for_series(platform, series)
        restricted_member = await sign_in(Role.MANAGER, events=(series,))
        await platform.organizer.patch(f"/v1/series/{series}", json={"dates": ["2031-04-20T11:00"]})
        await wait_for_series(platform, series)
        new = (await fetch_dates(platform, series))[-1]["event"]
        assert (await restricted_member.client.get(f"/console/events/{new}")).status_code == 200
        assert (await restricted_member.client.get(f"/console/series/{series}")).status_code == 200
        assert (await restricted_member.client.get(f"/console/events/{other}")).status_code == 404
        listed = await restricted_member.open("/console")
        assert f"/console/series/{series}" in listed
        assert f"/console/events/{other}" not in listed


async def test_member_restricted_to_one_date_sees_no_series_links():
    async with running_console() as (platform, _, sign_in):
        event = await open_pottery_event(platform)
        restricted_member = await sign_in(Role.MANAGER, events=(event,))
        await create_weekly_series(platform, event=event)
        assert f"/console/events/{event}" in await restricted_member.open("/console")
        for page in ("", "/tickets", "/settings?done=saved"):
            assert "/console/series/" not in await restricted_member.open(f"/console/events/{event}{page}"), (
                page
            )
            assert restricted_member.page.status_code == 200, page


async def test_saving_a_member_gives_them_no_other_events():
    """Dates of a series and deleted events must stay ticked, because an empty selection means all events."""
    async with running_console() as (platform, sign_ins, sign_in):
        ada = await sign_in()
        date = await open_pottery_event(platform)
        await create_weekly_series(platform, event=date)
        deleted = await platform.open_event()
        await platform.organizer.post(f"/v1/events/{deleted}/cancel")
        assert (await platform.organizer.delete(f"/v1/events/{deleted}")).is_success
        for events in ([date], [deleted]):
            await sign_in(Role.VIEWER, events=tuple(events))
            (member,) = [
                candidate.id
                for candidate in await sign_ins.members.members("acme")
                if candidate.role is Role.VIEWER
            ]
            page = await ada.open(f"/console/team/{member}")
            chosen = dict.fromkeys(re.findall(r'name="(event\.\w+)" value="1" checked', page), "1")
            await ada.send(chosen | {"role": "manager"})
            saved = await sign_ins.members.member(member)
            assert (saved.role, list(saved.events)) == (Role.MANAGER, events)


async def test_restricted_member_keeps_dates_of_dissolved_series():
    async with running_console() as (platform, _, sign_in):
        other = await platform.open_event()
        event = await open_pottery_event(platform)
        series = await create_weekly_series(platform, event=event)
        last = (await fetch_dates(platform, series))[-1]["event"]
        restricted_member = await sign_in(Role.MANAGER, events=(series,))
        assert (await platform.organizer.delete(f"/v1/series/{series}")).status_code == 204
        listed = await restricted_member.open("/console")
        assert event in listed
        assert last in listed
        assert other not in listed
        for member in (restricted_member, await sign_in()):
            for page in ("", "/tickets"):
                assert "/console/series/" not in await member.open(f"/console/events/{last}{page}")
                assert member.page.status_code == 200, page


async def test_member_over_event_limit_can_be_saved_but_gets_no_more_events():
    """Dissolving a long series can leave a member with more events than the limit."""
    async with running_console() as (platform, sign_ins, sign_in):
        ada = await sign_in()
        other = await platform.open_event()
        events = [f"evt_{number:0{len(other) - 4}x}" for number in range(limits.EVENTS_PER_MEMBER_MAX + 1)]
        await sign_in(Role.VIEWER, events=tuple(events))
        (member,) = [
            candidate.id
            for candidate in await sign_ins.members.members("acme")
            if candidate.role is Role.VIEWER
        ]
        await ada.open(f"/console/team/{member}")
        await ada.send({f"event.{event_id}": "1" for event_id in events} | {"role": "manager"})
        assert (await sign_ins.members.member(member)).role is Role.MANAGER
        await ada.send({f"event.{event_id}": "1" for event_id in (*events, other)} | {"role": "manager"})
        assert list((await sign_ins.members.member(member)).events) == events


async def test_moved_date_is_listed_and_filtered_by_its_new_day():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await open_pottery_event(platform)
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=2"}
        series = (await platform.organizer.post("/v1/series", json=body)).json()["id"]
        await wait_for_series(platform, series)
        second = (await fetch_dates(platform, series))[1]["event"]
        times = {"starts_at": "2031-04-02T19:00", "ends_at": "2031-04-02T21:00"}
        await platform.organizer.patch(f"/v1/events/{second}", json=times)
        assert "Wed 2\xa0Apr" in await ada.open(f"/console/series/{series}")
        assert ">moved<" in ada.page.text
        await settle()
        assert [
            occurrence["starts_at"]
            for occurrence in await fetch_dates(platform, series, **{"from": "2031-04-01"})
        ] == ["2031-04-02T19:00"]


async def test_pass_is_offered_sold_and_adjusted_by_organizer():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await open_pottery_event(platform, payment={"at_door": True})
        series = (
            await platform.organizer.post("/v1/series", json={"event": event, "rule": "FREQ=WEEKLY;COUNT=3"})
        ).json()["id"]
        await wait_for_series(platform, series)
        assert "/options/passes" in await ada.open(f"/console/series/{series}")
        await ada.open(f"/console/series/{series}/options/passes")
        error_page = await ada.send(
            {"action": "card", "visits": "10", "months": "12", "price": "a lot"}, f"/console/series/{series}"
        )
        assert "is not an amount" in error_page
        page = await ada.send({"action": "card", "visits": "10", "months": "12", "price": "90"})
        assert "The pass is on sale" in page
        assert "€90 for 10 visits (Standard)" in page
        pass_event = (await platform.organizer.get(f"/v1/series/{series}/cards")).json()["event"]
        registration = (await platform.register(pass_event, order_body(ticket_type="visits-10"))).json()[
            "registration"
        ]
        path = f"/console/events/{pass_event}/people/{registration['id']}"
        assert "10 of 10 visits are left." in await ada.open(path)
        page = await ada.send({"action": "card", "visits": "12", "until": "2031-06-30"})
        assert "12 of 12 visits are left. Valid until 30 June 2031." in page.replace("\xa0", " ")
        assert "1 pass sold" in await ada.open(f"/console/series/{series}/options/passes")
        paid = await platform.organizer.post(
            f"/v1/registrations/{registration['id']}/payments",
            json={"amount_minor": 9000, "source": "at_door"},
        )
        assert paid.is_success, paid.text
        restricted_member = await sign_in(Role.MANAGER, events=(series,))
        money_tab = await restricted_member.open(f"/console/series/{series}/money")
        assert "€90.00" in money_tab
        assert "<strong>€90</strong>" in money_tab, "the revenue includes passes"
        confirmation = await restricted_member.open(
            f"/console/series/{series}/later?event={event}&what=cancel"
        )
        assert "They have 12 visits left." in confirmation


async def test_pass_is_not_called_on_sale_while_all_dates_are_drafts():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        draft = FIRST_DATE_TIMES | {
            "slug": "go",
            "title": "Go",
            "time_zone": "UTC",
            "categories": [{"key": "a", "title": "A"}],
        }
        event = (
            await platform.organizer.post(
                "/v1/events", json=draft | {"pools": [{"key": "room", "capacity": 3}]}
            )
        ).json()["id"]
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=2"}
        series = (await platform.organizer.post("/v1/series", json=body)).json()["id"]
        await wait_for_series(platform, series)
        await ada.open(f"/console/series/{series}/options/passes")
        offer = {"action": "card", "visits": "10", "months": "12", "price": "0"}
        page = await ada.send(offer, f"/console/series/{series}")
        assert "The pass is saved" in page
        assert "is on sale" not in page


async def test_a_date_says_where_online_payments_for_it_may_be_listed():
    """An empty list does not mean that nothing was paid."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await open_pottery_event(platform)
        page = await ada.open(f"/console/events/{event}/payments/online")
        assert "Nothing was paid" not in page
        assert "first of them" not in page
        response = await platform.organizer.post(
            "/v1/series", json={"event": event, "rule": "FREQ=WEEKLY;COUNT=2"}
        )
        await wait_for_series(platform, response.json()["id"])
        assert "first of them" in await ada.open(f"/console/events/{event}/payments/online")


async def test_change_confirmation_can_include_all_later_dates():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await open_pottery_event(platform)
        at_door = await platform.organizer.patch(f"/v1/events/{event}", json={"payment": {"at_door": True}})
        assert at_door.is_success, "the form says that there are no other ways to pay"
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=3"}
        series = (await platform.organizer.post("/v1/series", json=body)).json()["id"]
        await wait_for_series(platform, series)
        assert (await platform.register(event, order_body("Bo"))).status_code == 201
        await ada.open(f"/console/events/{event}/settings/venue")
        fields = {"venue": "Quay 12", "later_dates": "1"}
        form = form_defaults(ada) | fields | {"sure": "move_event"}
        preview = await ada.client.post(f"/console/events/{event}/settings/venue", data=form)
        assert changed_fields(preview.text) == {"Venue": ("–", "Quay 12")}
        assert "3 dates will change" in preview.text
        assert "1 of 3" in preview.text
        page = await ada.send(fields)
        assert "Tickets booked for these dates: 1." in ada.confirmation
        assert "mail" in ada.confirmation, page
        assert ada.page.url.path == f"/console/series/{series}", page
        await wait_for_series(platform, series)
        venues = [
            (await platform.organizer.get(f"/v1/events/{occurrence['event']}")).json()["venue"]["values"][
                "en"
            ]
            for occurrence in await fetch_dates(platform, series)
        ]
        assert venues == ["Quay 12"] * 3
        assert [to for to, mail in mails(platform) if "Pottery" in mail["subject"]] == ["bo@example.org"]


async def test_dates_are_distinct_in_comparison_menu_but_named_once_in_warning():
    async with running_console(payment_providers={"stripe": SimulatedProvider()}) as (platform, _, sign_in):
        ada = await sign_in()
        event = await open_pottery_event(platform, **(PRICED | {"payment": {"online": {}}}))
        assert (await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})).is_success
        series = await create_weekly_series(platform, event=event, rule="FREQ=WEEKLY;COUNT=3")
        last = (await fetch_dates(platform, series))[-1]["event"]
        assert (await platform.organizer.delete("/v1/payment-account")).is_success
        await ada.open("/console/payment-account")
        assert "on sale: Pottery. " in await ada.send({"provider": "stripe", "secret": "sk_test_1"})
        await platform.organizer.patch(
            f"/v1/events/{last}", json={"payment": {"online": None, "at_door": True}}
        )
        assert (await platform.register(last)).is_success
        page = (await ada.open(f"/console/events/{last}")).replace("\xa0", " ")
        names = ["Tue 25 Mar 2031, 19:00", "Tue 18 Mar 2031, 19:00"]
        assert re.findall(r"beside=evt_[^>]*>\s*<span>([^<\n]+)", page) == names


async def test_the_invoice_for_several_dates_is_changed_from_any_of_them():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await open_pottery_event(platform, **PRICED)
        await platform.organizer.put("/v1/invoice-details", json=INVOICE_DETAILS)
        series = await create_weekly_series(platform, event=event, rule="FREQ=WEEKLY;COUNT=2")
        events = [occurrence["event"] for occurrence in await fetch_dates(platform, series)]
        await book(platform, booking_body(events, payment="at_door", invoice=COMPANY))
        (second,) = (await platform.organizer.get(f"/v1/events/{events[1]}/registrations")).json()["items"]
        path = f"/console/events/{events[1]}/people/{second['id']}"

        async def shows_invoice():
            return COMPANY["name"] in unescape(await ada.open(path))

        await eventually(shows_invoice)
        assert f'href="{path}/invoices"' in ada.page.text
        assert COMPANY["name"] in unescape(await ada.open(f"{path}/invoices"))
        assert "Clay Ltd" in await ada.send(COMPANY | {"name": "Clay Ltd"})
        assert ada.page.url.path == path
        assert (await platform.organizer.post(f"/v1/events/{events[1]}/cancel")).is_success
        assert re.search(r'19:00</b>\s*<span class="badge plain">cancelled', await ada.open(path))


async def test_change_preview_names_ticket_type_whose_capacity_changes():
    async with running_console() as (platform, _, sign_in):
        ticket_types = [{"key": key, "title": key.title(), "pools": [key]} for key in ("seat", "wine")]
        pools = [{"key": ticket_type["key"], "capacity": 5} for ticket_type in ticket_types]
        event = await platform.open_event(
            starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00", categories=ticket_types, pools=pools
        )
        series = await create_weekly_series(platform, event=event)
        larger_pools = [pools[0], pools[1] | {"capacity": 6}]
        await platform.organizer.patch(f"/v1/events/{event}", json={"pools": larger_pools})
        page = await (await sign_in()).open(f"/console/series/{series}/later?event={event}")
        assert changed_fields(page) == {"Seats": ("5 (Wine)", "6 (Wine)")}
