"""Creating and managing a series in the console.

A series repeats an event; each occurrence ("date") is an event of its own.
"""

import re
from datetime import UTC, datetime, timedelta
from html import unescape

from tests.support.clock import wall_clock
from tests.support.console.browsing import a_console, mails
from tests.support.console.opening import PAID, SELLER
from tests.support.house import person
from tests.support.invoices.business import COMPANY
from tests.support.invoices.business import SELLER as INVOICE_DETAILS
from tests.support.payments.shop import eventually
from tests.support.series.bookings import book, booking
from tests.support.series.changes import moved_later
from tests.support.series.priced_dates import PRICED
from tests.support.series.series import a_series, dates, settled
from veltrix.domain import limits
from veltrix.ports.members import Role

DAY = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}


async def a_course(house, **changes):
    """Open an event on a Tuesday in 2031, and return its id."""
    return await house.open_event(slug="pottery", title="Pottery", **DAY, **changes)


def ticked(browser):
    """Return form fields that tick every date on the open page."""
    return {name: "1" for name in browser.hidden() if name.startswith("on.")}


def new_in(page):
    """Return the (old, new) values that a change preview shows, by field label."""
    cells = r'<th scope="row">(.*?)</th>\s*<td[^>]*>(.*?)</td>\s*<td>(.*?)</td>'
    rows = re.findall(cells, re.sub("</?s>", "", page))
    return {name: (before, now) for name, before, now in rows}


async def test_series_is_created_after_previewing_its_dates():
    """Adding a date or changing the rule shows the preview again instead of saving."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        event = await a_course(house, access_codes=[{"code": "OLD", "label": "Friends", "locks": False}])
        assert f"/console/events/{event}/repeat" in await ada.open(f"/console/events/{event}")
        await ada.open(f"/console/events/{event}/repeat")
        weekly = {"repeat": "week", "day.TU": "1", "every": "1", "end": "count", "count": "4", "open": "1"}
        assert ">4 dates</h2>" in await ada.send(chosen(ada) | weekly)
        with_added_date = weekly | ticked(ada) | {"add": "2031-03-30T11:00", "step": "save"}
        assert 'name="on.2031-03-30T11:00"' in await ada.send(with_added_date), (
            "adding a date shows them first"
        )
        code = (await house.organizer.get(f"/v1/events/{event}")).json()["access_codes"][0]["id"]
        options = weekly | {f"code.{code}": "CLAY", "people": "5", "on.2031-03-25T19:00": "", "step": "save"}
        fewer = await ada.send(ticked(ada) | options | {"count": "3"})
        assert ">3 dates</h2>" in fewer, "the rule has changed since"
        final_form = ticked(ada) | options | {"count": "3"}
        text = await ada.send(final_form)
        series = ada.page.url.path.rpartition("/")[2]
        assert "Series created." in text, text
        await settled(house, series)
        occurrences = await dates(house, series)
        assert [occurrence["starts_at"][5:] for occurrence in occurrences] == [
            "03-18T19:00",
            "03-30T11:00",
            "04-01T19:00",
        ]
        last = (await house.organizer.get(f"/v1/events/{occurrences[-1]['event']}")).json()
        assert [access_code["label"] for access_code in last["access_codes"]] == ["Friends"]
        warn = (await house.organizer.get(f"/v1/series/{series}")).json()["warn"]
        assert warn == {"people": 5, "days": 3}


def chosen(browser):
    """Return the fields that a browser would submit from the unchanged open page."""
    fields = browser.hidden()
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
    async with a_console() as (house, _, browser):
        ada, event = await browser(), await a_course(house)
        await ada.open(f"/console/events/{event}/repeat")
        assert ">6 dates</h2>" in await ada.send(chosen(ada) | {"count": "6"})
        assert "Create 6 dates" in ada.page.text
        await ada.send(chosen(ada) | {"step": "save"})
        series = ada.page.url.path.rpartition("/")[2]
        await settled(house, series)
        assert [occurrence["status"] for occurrence in await dates(house, series)] == ["open"] * 6
        await ada.open(f"/console/series/{series}/calendar")
        assert ">3 dates</h2>" in await ada.send(chosen(ada) | {"count": "3"})


async def test_total_price_is_shown_for_series_sold_only_as_a_whole():
    price = {"amount_minor": 20000, "currency": "EUR"}
    ticket = {"key": "std", "title": "Course", "price": price}
    async with a_console() as (house, _, browser):
        ada = await browser()
        event = await a_course(house, categories=[ticket], payment={"at_door": True})
        await ada.open(f"/console/events/{event}/repeat")
        page = await ada.send(chosen(ada) | {"count": "8"})
        assert "only_together" not in page, "new courses are events with days"
        assert "for 8 dates" not in await ada.open(f"/console/events/{event}/tickets")
        await ada.open(f"/console/events/{event}/repeat")
        await ada.send(chosen(ada) | {"count": "8"})
        await ada.send(chosen(ada) | {"step": "save"})
        series = ada.page.url.path.rpartition("/")[2]
        await settled(house, series)
        assert "only_together" not in await ada.open(f"/console/series/{series}/options/booking")
        await house.organizer.patch(f"/v1/series/{series}", json={"only_together": True})
        await settled(house, series)
        assert "Course: €1,600 for 8 dates" in await ada.open(f"/console/events/{event}/tickets")
        assert "Course: €1,600 for 8 dates" in await ada.open(f"/console/series/{series}/calendar")
        last = (await dates(house, series))[-1]["event"]
        assert (await house.organizer.post(f"/v1/events/{last}/cancel")).is_success
        assert "Course: €1,400 for 7 dates" in await ada.open(f"/console/series/{series}/calendar")
        assert "Course: €1,400 for 7 dates" in await ada.open(f"/console/events/{last}/tickets")
        dearer = {"categories": [ticket | {"price": price | {"amount_minor": 25000}}]}
        third = (await dates(house, series))[2]["event"]
        assert (await house.organizer.patch(f"/v1/events/{third}", json=dearer)).is_success
        assert "Course: €1,450 for 7 dates" in await ada.open(f"/console/series/{series}/calendar")


async def test_series_with_date_changes_warns_of_test_mode_limits():
    async with a_console() as (house, _, browser):
        ada = await browser()
        assert (await house.organizer.put("/v1/payment-account", json={"provider": "practice"})).is_success
        body = {"event": await a_course(house, payment={"online": {}}), "rule": "FREQ=WEEKLY;COUNT=2"}
        series = (await house.organizer.post("/v1/series", json=body)).json()["id"]
        assert "passes can’t book them" not in await ada.open(f"/console/series/{series}")
        await house.organizer.patch(f"/v1/series/{series}", json={"changeable_until": 2})
        assert "passes can’t book them" in await ada.open(f"/console/series/{series}")


async def test_end_of_unsupported_rule_can_be_changed_without_losing_its_pattern():
    async with a_console() as (house, _, browser):
        ada, event = await browser(), await a_course(house)
        body = {"event": event, "rule": "FREQ=MONTHLY;BYMONTHDAY=1,15;BYDAY=TU,TH;COUNT=4"}
        series = (await house.organizer.post("/v1/series", json=body)).json()["id"]
        await settled(house, series)
        await ada.open(f"/console/series/{series}/calendar")
        await ada.send(chosen(ada) | {"count": "6"})
        assert ada.hidden()["for"] == "FREQ=MONTHLY;BYMONTHDAY=1,15;BYDAY=TU,TH;COUNT=6"


async def test_series_page_lists_all_dates_and_event_list_shows_one_entry():
    async with a_console() as (house, _, browser):
        ada, event = await browser(), await a_course(house)
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=3"}
        series = (await house.organizer.post("/v1/series", json=body)).json()["id"]
        await settled(house, series)
        second = (await dates(house, series))[1]["event"]
        await house.register(second)
        page = await ada.open(f"/console/series/{series}")
        assert ("Every Tuesday" in page, "19:00 to 21:00" in page) == (True, True)
        assert f'href="/console/events/{second}"' in page
        assert "1 of 3" in page
        listed = await ada.open("/console")
        assert f'href="/console/series/{series}"' in listed
        assert "/console/events/evt_" not in listed
        assert f"/console/series/{series}" in await ada.open(f"/console/events/{second}")
        for query in ("month=0000-01", "from=2031-03-01", "when=x"):  # obsolete or malformed queries
            assert second in await ada.open(f"/console/series/{series}?{query}"), query
        wall_clock.move_to(round(datetime(2031, 6, 1, tzinfo=UTC).timestamp() * 1000))
        later = await browser(Role.MANAGER)
        assert second in await later.open(f"/console/series/{series}"), (
            "when it is over, all dates are listed"
        )


async def test_cancelling_one_date_is_labelled_as_such_and_keeps_the_others():
    async with a_console() as (house, _, browser):
        ada, event = await browser(), await a_course(house)
        assert "Cancel event" in await ada.open(f"/console/events/{event}")
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=3"}
        series = (await house.organizer.post("/v1/series", json=body)).json()["id"]
        await settled(house, series)
        page = await ada.open(f"/console/events/{event}")
        assert ("Cancel event" in page, "Cancel this date" in page) == (False, True)
        await house.register(event)
        result_page = await ada.send({"action": "cancel"})
        assert "This date is cancelled." in result_page
        assert [occurrence["status"] for occurrence in await dates(house, series)] == [
            "cancelled",
            "open",
            "open",
        ]
        assert ("The other dates stay." in ada.asked, "of 3" in result_page) == (True, False)
        assert ">2 dates</h2>" in await ada.open(f"/console/series/{series}/calendar")
        page = await ada.open(f"/console/series/{series}")
        assert ("1 of 3" in page, ">Cancelled<" in page) == (False, True)
        listed = (await ada.open("/console")).replace("\xa0", " ")
        assert ("next on 25 March" in listed, ">2 dates<" in listed) == (True, True)


async def test_calendar_form_excludes_date_and_keeps_unsupported_rule():
    async with a_console() as (house, _, browser):
        ada, event = await browser(), await a_course(house)
        body = {
            "event": event,
            "rule": "FREQ=MONTHLY;BYMONTHDAY=1,15;BYDAY=TU,TH;COUNT=4",
            "without": ["2031-04-15"],
        }
        series = (await house.organizer.post("/v1/series", json=body)).json()["id"]
        await settled(house, series)
        path = f"/console/series/{series}/calendar"
        assert 'value="kept" checked' in await ada.open(path)
        fields = {"repeat": "kept", "end": "count", "count": "4", "open": "1", "step": "save"}
        assert "Saved." in await ada.send(ticked(ada) | fields | {"on.2031-05-01T19:00": ""})
        saved = (await house.organizer.get(f"/v1/series/{series}")).json()
        assert (saved["rule"], saved["without"]) == (body["rule"], ["2031-05-01T19:00"])
        assert "don’t work" in await ada.send({"repeat": "week", "end": "count", "count": "0"}, path)
        await ada.open(f"/console/series/{series}/options/dissolve")
        assert "dissolved" in await ada.send({"action": "dissolve"}, f"/console/series/{series}")
        assert (await house.organizer.get(f"/v1/events/{event}")).status_code == 200


async def test_moved_dates_are_shown_and_added_with_actual_start_times():
    async with a_console() as (house, _, browser):
        ada = await browser()
        series = await a_series(house, event=await a_course(house), rule="FREQ=WEEKLY;COUNT=3")
        await moved_later(house, series, 1, starts_at="2031-03-26T18:00", ends_at="2031-03-26T20:00")
        assert "Every Wednesday" in await ada.open(f"/console/series/{series}")
        assert "18:00" in ada.page.text
        assert "Every Wednesday" in (await house.public.get(f"/e/acme/{series}")).text
        await ada.open(f"/console/series/{series}/calendar")
        page = await ada.send(chosen(ada) | {"count": "4", "add": "2031-04-12T11:00"})
        begins = ["18 Mar 2031, 19:00", "26 Mar 2031, 18:00", "2 Apr 2031, 18:00"]
        begins += ["9 Apr 2031, 18:00", "12 Apr 2031, 11:00"]
        assert re.findall(r"(\d+ \w+ 2031, [\d:]+)", page.replace("\xa0", " ")) == begins
        await ada.send(chosen(ada) | {"step": "save"})
        await settled(house, series)
        added = await dates(house, series, **{"from": "2031-04-09"})
        assert [occurrence["starts_at"] for occurrence in added] == ["2031-04-09T18:00", "2031-04-12T11:00"]


async def test_adding_dates_to_booked_course_warns_that_buyers_do_not_get_them():
    async with a_console() as (house, _, browser):
        ada, event = await browser(), await a_course(house)
        series = await a_series(house, event=event, rule="FREQ=WEEKLY;COUNT=2", only_together=True)
        assert "/options/passes" not in await ada.open(f"/console/series/{series}"), (
            "a pass would cover only part of the course"
        )
        warning = "do not get the new dates"
        await ada.open(f"/console/series/{series}/calendar")
        assert warning not in await ada.send(chosen(ada) | {"count": "3"})
        booked = await house.organizer.post(f"/v1/events/{event}/registrations", json=person("Bo"))
        assert booked.status_code == 201, booked.text
        assert warning not in await ada.open(f"/console/series/{series}/calendar")
        assert warning in await ada.send(chosen(ada) | {"count": "3"})


async def test_later_dates_change_after_a_preview():
    """The preview lists the changes, and skips dates that were edited individually."""
    async with a_console() as (house, _, browser):
        ada, event = await browser(), await a_course(house)
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=4"}
        series = (await house.organizer.post("/v1/series", json=body)).json()["id"]
        await settled(house, series)
        event_ids = [occurrence["event"] for occurrence in await dates(house, series)]
        await house.organizer.patch(f"/v1/events/{event_ids[2]}", json={"venue": "The old mill"})
        await house.organizer.patch(f"/v1/events/{event_ids[1]}", json={"venue": "Quay 12"})
        page = await ada.open(f"/console/events/{event_ids[1]}/settings?done=saved")
        path = f"/console/series/{series}/later"
        assert f'href="{path}?event={event_ids[1]}"' in page
        page = await ada.open(f"{path}?event={event_ids[1]}")
        assert new_in(page) == {"Venue": ("–", "Quay 12")}
        assert "1 date will change" in page
        assert f'name="also.{event_ids[2]}"' in page
        assert "are being changed" in await ada.send({}, path)
        await settled(house, series)
        venues = [
            (await house.organizer.get(f"/v1/events/{event_id}")).json()["venue"] for event_id in event_ids
        ]
        assert [venue and venue["values"]["en"] for venue in venues] == [
            None,
            "Quay 12",
            "The old mill",
            "Quay 12",
        ]
        await ada.open(f"{path}?event={event_ids[2]}&what=cancel")
        assert "are being cancelled" in await ada.send({}, path)
        await settled(house, series)
        occurrences = await dates(house, series)
        assert [occurrence["status"] for occurrence in occurrences] == [
            "open",
            "open",
            "cancelled",
            "cancelled",
        ]


async def test_change_preview_shows_old_and_new_value_of_each_field():
    async with a_console() as (house, _, browser):
        ada, event = await browser(), await a_course(house)
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=2"}
        series = (await house.organizer.post("/v1/series", json=body)).json()["id"]
        await settled(house, series)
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
            changed = await house.organizer.patch(f"/v1/events/{event}", json={name: value})
            assert changed.status_code == 200, (name, changed.text)
        previewed = new_in(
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
    async with a_console() as (house, _, browser):
        ada = await browser()
        response = await house.organizer.post("/v1/events", json=PAID | DAY)
        event = response.json()["id"]
        await ada.open(f"/console/events/{event}/repeat")
        page = await ada.send(chosen(ada) | {"count": "4"})
        assert 'name="open"' not in page
        await ada.send(chosen(ada) | {"step": "save"})
        series = ada.page.url.path.rpartition("/")[2]
        await settled(house, series)
        occurrences = await dates(house, series)
        assert [occurrence["status"] for occurrence in occurrences] == ["draft"] * 4
        await house.organizer.patch(f"/v1/events/{occurrences[3]['event']}", json={"venue": "The old mill"})
        page = await ada.open(f"/console/series/{series}")
        await ada.open(unescape(re.search(r'href="([^"]*what=open[^"]*)"', page)[1]))
        assert ada.page.url.path == f"/console/events/{event}/opening"
        assert "3 dates go on sale" in ada.page.text
        answers = SELLER | {"tax": "included", "returning": "no", f"also.{occurrences[3]['event']}": "1"}
        assert re.search(r'name="also[^>]* checked', await ada.send(answers)), "the rate is missing"
        assert "going on sale" in await ada.send(answers | {"percent": "19"}), "no further step is needed"
        await settled(house, series)
        assert [occurrence["by_hand"] for occurrence in await dates(house, series)] == [
            False,
            False,
            False,
            True,
        ]
        events = [
            (await house.organizer.get(f"/v1/events/{occurrence['event']}")).json()
            for occurrence in occurrences
        ]
        assert [occurrence["status"] for occurrence in events] == ["open"] * 4
        assert [occurrence["categories"][0]["tax_percent"] for occurrence in events] == [19] * 4
        assert [occurrence["returning"] for occurrence in events] == [False] * 4
        assert events[3]["venue"]["values"]["en"] == "The old mill"
        assert (await house.organizer.get(f"/v1/series/{series}")).json()["open"]
        assert "what=open" not in await ada.open(f"/console/series/{series}")


async def test_opening_settings_of_one_date_can_be_applied_to_later_open_dates():
    async with a_console() as (house, _, browser):
        ada = await browser()
        event = (await house.organizer.post("/v1/events", json=PAID | DAY)).json()["id"]
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=3", "open": True}
        series = (await house.organizer.post("/v1/series", json=body)).json()["id"]
        await settled(house, series)
        await ada.open(f"/console/events/{event}/opening")
        page = await ada.send(SELLER | {"tax": "included", "percent": "19", "returning": "no"})
        assert f'href="/console/series/{series}/later?event={event}"' in page
        page = await ada.open(f"/console/series/{series}/later?event={event}")
        assert new_in(page) == {
            "Tickets and prices": ("Regular: €50, 0% VAT", "Regular: €50, 19% VAT"),
            "Cancellations": ("Yes", "No"),
        }
        await ada.send({})
        await settled(house, series)
        events = [
            (await house.organizer.get(f"/v1/events/{occurrence['event']}")).json()
            for occurrence in await dates(house, series)
        ]
        assert [occurrence["categories"][0]["tax_percent"] for occurrence in events] == [19] * 3


async def test_the_team_is_warned_once_of_dates_that_few_have_booked():
    async with a_console() as (house, _, browser):
        await browser()
        soon = datetime.now(UTC) + timedelta(days=2)
        times = {"starts_at": f"{soon:%Y-%m-%dT19:00}", "ends_at": f"{soon:%Y-%m-%dT21:00}"}
        event = await house.open_event(title="Pottery", **times)
        rule = {"rule": "FREQ=DAILY;COUNT=4", "warn": {"people": 1, "days": 4}}
        series = (await house.organizer.post("/v1/series", json={"event": event} | rule)).json()["id"]
        await settled(house, series)
        second = (await dates(house, series))[1]["event"]
        await house.register(second)
        generator = house.service.features.series.generator
        for _ in range(2):
            await generator.reconcile(await generator.store.find("acme", series))
        ((_, mail),) = mails(house)
        text = mail.get_body(("plain",)).get_content()
        assert (mail["subject"], f"/console/series/{series}" in text) == ("Low bookings: Pottery", True)
        assert text.count("19:00") == 1 + (await dates(house, series))[2]["too_few"]


async def test_member_restricted_to_series_reaches_only_its_dates_including_new_ones():
    async with a_console() as (house, _, browser):
        await browser()
        other, event = await house.open_event(), await a_course(house)
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=2"}
        series = (await house.organizer.post("/v1/series", json=body)).json()["id"]
        await settled(house, series)
        limited = await browser(Role.MANAGER, events=(series,))
        await house.organizer.patch(f"/v1/series/{series}", json={"dates": ["2031-04-20T11:00"]})
        await settled(house, series)
        new = (await dates(house, series))[-1]["event"]
        assert (await limited.client.get(f"/console/events/{new}")).status_code == 200
        assert (await limited.client.get(f"/console/series/{series}")).status_code == 200
        assert (await limited.client.get(f"/console/events/{other}")).status_code == 404
        listed = await limited.open("/console")
        assert f"/console/series/{series}" in listed
        assert f"/console/events/{other}" not in listed


async def test_member_restricted_to_one_date_sees_no_series_links():
    async with a_console() as (house, _, browser):
        event = await a_course(house)
        limited = await browser(Role.MANAGER, events=(event,))
        await a_series(house, event=event)
        assert f"/console/events/{event}" in await limited.open("/console")
        for page in ("", "/tickets", "/settings?done=saved"):
            assert "/console/series/" not in await limited.open(f"/console/events/{event}{page}"), page
            assert limited.page.status_code == 200, page


async def test_saving_a_member_gives_them_no_other_events():
    """Dates of a series and deleted events must stay ticked, because an empty selection means all events."""
    async with a_console() as (house, sign_ins, browser):
        ada, date = await browser(), await a_course(house)
        await a_series(house, event=date)
        deleted = await house.open_event()
        await house.organizer.post(f"/v1/events/{deleted}/cancel")
        assert (await house.organizer.delete(f"/v1/events/{deleted}")).is_success
        for events in ([date], [deleted]):
            await browser(Role.VIEWER, events=tuple(events))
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
    async with a_console() as (house, _, browser):
        other, event = await house.open_event(), await a_course(house)
        series = await a_series(house, event=event)
        last = (await dates(house, series))[-1]["event"]
        limited = await browser(Role.MANAGER, events=(series,))
        assert (await house.organizer.delete(f"/v1/series/{series}")).status_code == 204
        listed = await limited.open("/console")
        assert (event in listed, last in listed, other in listed) == (True, True, False)
        for member in (limited, await browser()):
            for page in ("", "/tickets"):
                assert "/console/series/" not in await member.open(f"/console/events/{last}{page}")
                assert member.page.status_code == 200, page


async def test_member_over_event_limit_can_be_saved_but_gets_no_more_events():
    """Dissolving a long series can leave a member with more events than the limit."""
    async with a_console() as (house, sign_ins, browser):
        ada, other = await browser(), await house.open_event()
        events = [f"evt_{number:0{len(other) - 4}x}" for number in range(limits.EVENTS_PER_MEMBER_MAX + 1)]
        await browser(Role.VIEWER, events=tuple(events))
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
    async with a_console() as (house, _, browser):
        ada, event = await browser(), await a_course(house)
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=2"}
        series = (await house.organizer.post("/v1/series", json=body)).json()["id"]
        await settled(house, series)
        second = (await dates(house, series))[1]["event"]
        times = {"starts_at": "2031-04-02T19:00", "ends_at": "2031-04-02T21:00"}
        await house.organizer.patch(f"/v1/events/{second}", json=times)
        assert "Wed 2\xa0Apr" in await ada.open(f"/console/series/{series}")
        assert ">moved<" in ada.page.text
        assert [
            occurrence["starts_at"] for occurrence in await dates(house, series, **{"from": "2031-04-01"})
        ] == ["2031-04-02T19:00"]


async def test_pass_is_offered_sold_and_adjusted_by_organizer():
    async with a_console() as (house, _, browser):
        ada = await browser()
        event = await a_course(house, payment={"at_door": True})
        series = (
            await house.organizer.post("/v1/series", json={"event": event, "rule": "FREQ=WEEKLY;COUNT=3"})
        ).json()["id"]
        await settled(house, series)
        assert "/options/passes" in await ada.open(f"/console/series/{series}")
        await ada.open(f"/console/series/{series}/options/passes")
        error_page = await ada.send(
            {"action": "card", "visits": "10", "months": "12", "price": "a lot"}, f"/console/series/{series}"
        )
        assert "is not an amount" in error_page
        page = await ada.send({"action": "card", "visits": "10", "months": "12", "price": "90"})
        assert "The pass is on sale" in page
        assert "€90 for 10 visits (Standard)" in page
        sale = (await house.organizer.get(f"/v1/series/{series}/cards")).json()["event"]
        registration = (await house.register(sale, person(category="visits-10"))).json()["registration"]
        path = f"/console/events/{sale}/people/{registration['id']}"
        assert "10 of 10 visits are left." in await ada.open(path)
        page = await ada.send({"action": "card", "visits": "12", "until": "2031-06-30"})
        assert "12 of 12 visits are left. Valid until 30 June 2031." in page.replace("\xa0", " ")
        assert "1 pass sold" in await ada.open(f"/console/series/{series}/options/passes")
        paid = await house.organizer.post(
            f"/v1/registrations/{registration['id']}/payments",
            json={"amount_minor": 9000, "source": "at_door"},
        )
        assert paid.is_success, paid.text
        limited = await browser(Role.MANAGER, events=(series,))
        assert "€90.00" in await limited.open(f"/console/series/{series}/money")
        confirmation = await limited.open(f"/console/series/{series}/later?event={event}&what=cancel")
        assert "They have 12 visits left." in confirmation


async def test_pass_is_not_called_on_sale_while_all_dates_are_drafts():
    async with a_console() as (house, _, browser):
        ada = await browser()
        draft = DAY | {
            "slug": "go",
            "title": "Go",
            "time_zone": "UTC",
            "categories": [{"key": "a", "title": "A"}],
        }
        event = (
            await house.organizer.post("/v1/events", json=draft | {"pools": [{"key": "room", "capacity": 3}]})
        ).json()["id"]
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=2"}
        series = (await house.organizer.post("/v1/series", json=body)).json()["id"]
        await settled(house, series)
        await ada.open(f"/console/series/{series}/options/passes")
        offer = {"action": "card", "visits": "10", "months": "12", "price": "0"}
        page = await ada.send(offer, f"/console/series/{series}")
        assert ("The pass is saved" in page, "is on sale" in page) == (True, False)


async def test_a_date_says_where_online_payments_for_it_may_be_listed():
    """An empty list does not mean that nothing was paid."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        event = await a_course(house)
        page = await ada.open(f"/console/events/{event}/payments/online")
        assert ("Nothing was paid" in page, "first of them" in page) == (False, False)
        response = await house.organizer.post(
            "/v1/series", json={"event": event, "rule": "FREQ=WEEKLY;COUNT=2"}
        )
        await settled(house, response.json()["id"])
        assert "first of them" in await ada.open(f"/console/events/{event}/payments/online")


async def test_change_confirmation_can_include_all_later_dates():
    async with a_console() as (house, _, browser):
        ada = await browser()
        event = await a_course(house)
        at_door = await house.organizer.patch(f"/v1/events/{event}", json={"payment": {"at_door": True}})
        assert at_door.is_success, "the form says that there are no other ways to pay"
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=3"}
        series = (await house.organizer.post("/v1/series", json=body)).json()["id"]
        await settled(house, series)
        assert (await house.register(event, person("Bo"))).status_code == 201
        await ada.open(f"/console/events/{event}/settings/venue")
        fields = {"venue": "Quay 12", "later_dates": "1"}
        form = chosen(ada) | fields | {"sure": "move_event"}
        preview = await ada.client.post(f"/console/events/{event}/settings/venue", data=form)
        assert new_in(preview.text) == {"Venue": ("–", "Quay 12")}
        assert ("3 dates will change" in preview.text, "1 of 3" in preview.text) == (True, True)
        page = await ada.send(fields)
        assert "Tickets booked for these dates: 1." in ada.asked
        assert ("mail" in ada.asked, ada.page.url.path) == (True, f"/console/series/{series}"), page
        await settled(house, series)
        venues = [
            (await house.organizer.get(f"/v1/events/{occurrence['event']}")).json()["venue"]["values"]["en"]
            for occurrence in await dates(house, series)
        ]
        assert venues == ["Quay 12"] * 3
        assert [to for to, mail in mails(house) if "Pottery" in mail["subject"]] == ["bo@example.org"]


async def test_dates_are_distinct_in_comparison_menu_but_named_once_in_warning():
    async with a_console() as (house, _, browser):
        ada, event = await browser(), await a_course(house, **(PRICED | {"payment": {"online": {}}}))
        assert (await house.organizer.put("/v1/payment-account", json={"provider": "practice"})).is_success
        series = await a_series(house, event=event, rule="FREQ=WEEKLY;COUNT=3")
        last = (await dates(house, series))[-1]["event"]
        assert (await house.organizer.delete("/v1/payment-account")).is_success
        await ada.open("/console/payment-account")
        assert "on sale: Pottery. " in await ada.send({"provider": "stripe", "secret": "sk_test_1"})
        await house.organizer.patch(f"/v1/events/{last}", json={"payment": {"online": None, "at_door": True}})
        assert (await house.register(last)).is_success
        page = (await ada.open(f"/console/events/{last}")).replace("\xa0", " ")
        names = ["Tue 25 Mar 2031, 19:00", "Tue 18 Mar 2031, 19:00"]
        assert re.findall(r"beside=evt_[^>]*>\s*<span>([^<\n]+)", page) == names


async def test_the_invoice_for_several_dates_is_changed_from_any_of_them():
    async with a_console() as (house, _, browser):
        ada, event = await browser(), await a_course(house, **PRICED)
        await house.organizer.put("/v1/invoice-details", json=INVOICE_DETAILS)
        series = await a_series(house, event=event, rule="FREQ=WEEKLY;COUNT=2")
        events = [occurrence["event"] for occurrence in await dates(house, series)]
        await book(house, booking(events, payment="at_door", invoice=COMPANY))
        (second,) = (await house.organizer.get(f"/v1/events/{events[1]}/registrations")).json()["items"]
        path = f"/console/events/{events[1]}/people/{second['id']}"

        async def shows_invoice():
            return COMPANY["name"] in unescape(await ada.open(path))

        await eventually(shows_invoice)
        assert f'href="{path}/invoices"' in ada.page.text
        assert COMPANY["name"] in unescape(await ada.open(f"{path}/invoices"))
        assert "Clay Ltd" in await ada.send(COMPANY | {"name": "Clay Ltd"})
        assert ada.page.url.path == path
        assert (await house.organizer.post(f"/v1/events/{events[1]}/cancel")).is_success
        assert re.search(r'19:00</b>\s*<span class="badge plain">cancelled', await ada.open(path))


async def test_change_preview_names_ticket_type_whose_capacity_changes():
    async with a_console() as (house, _, browser):
        kinds = [{"key": key, "title": key.title(), "pools": [key]} for key in ("seat", "wine")]
        pools = [{"key": kind["key"], "capacity": 5} for kind in kinds]
        event = await house.open_event(
            starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00", categories=kinds, pools=pools
        )
        series = await a_series(house, event=event)
        larger_pools = [pools[0], pools[1] | {"capacity": 6}]
        await house.organizer.patch(f"/v1/events/{event}", json={"pools": larger_pools})
        page = await (await browser()).open(f"/console/series/{series}/later?event={event}")
        assert new_in(page) == {"Seats": ("5 (Wine)", "6 (Wine)")}
