"""Series in the console: made in two steps from an event, and seen in one place."""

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
    """An open event on a Tuesday in 2031."""
    return await house.open_event(slug="pottery", title="Pottery", **DAY, **changes)


def ticked(browser):
    """The boxes of all dates on the open page."""
    return {name: "1" for name in browser.hidden() if name.startswith("on.")}


def new_in(page):
    """What the open page says is new about a date: before and now, by field."""
    cells = r'<th scope="row">(.*?)</th>\s*<td[^>]*>(.*?)</td>\s*<td>(.*?)</td>'
    rows = re.findall(cells, re.sub("</?s>", "", page))
    return {name: (before, now) for name, before, now in rows}


async def test_a_series_is_made_in_two_steps():
    """First the dates are shown, to untick some and to add others; changing the rule shows them again."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        event = await a_course(house, access_codes=[{"code": "OLD", "label": "Friends", "locks": False}])
        assert f"/console/events/{event}/repeat" in await ada.open(f"/console/events/{event}")
        await ada.open(f"/console/events/{event}/repeat")
        weekly = {"repeat": "week", "day.TU": "1", "every": "1", "end": "count", "count": "4", "open": "1"}
        assert ">4 dates</h2>" in await ada.send(chosen(ada) | weekly)
        shown = weekly | ticked(ada) | {"add": "2031-03-30T11:00", "step": "save"}
        assert 'name="on.2031-03-30T11:00"' in await ada.send(shown), "adding a date shows them first"
        code = (await house.organizer.get(f"/v1/events/{event}")).json()["access_codes"][0]["id"]
        given = weekly | {f"code.{code}": "CLAY", "people": "5", "on.2031-03-25T19:00": "", "step": "save"}
        fewer = await ada.send(ticked(ada) | given | {"count": "3"})
        assert ">3 dates</h2>" in fewer, "the rule has changed since"
        made = ticked(ada) | given | {"count": "3"}
        text = await ada.send(made)
        series = ada.page.url.path.rpartition("/")[2]
        assert "Series created." in text, text
        await settled(house, series)
        found = await dates(house, series)
        assert [each["starts_at"][5:] for each in found] == ["03-18T19:00", "03-30T11:00", "04-01T19:00"]
        last = (await house.organizer.get(f"/v1/events/{found[-1]['event']}")).json()
        assert [each["label"] for each in last["access_codes"]] == ["Friends"]
        warn = (await house.organizer.get(f"/v1/series/{series}")).json()["warn"]
        assert warn == {"people": 5, "days": 3}


def chosen(browser):
    """What a browser sends of the open page if nobody changes anything."""
    found = browser.hidden()
    for tag in re.findall(r"<input[^>]*>", browser.page.text):
        name, value = re.search(r'name="([^"]*)"', tag), re.search(r'value="([^"]*)"', tag)
        if name and ("checked" in tag or not re.search(r'type="(radio|checkbox)"', tag)):
            found[name[1]] = value[1] if value else ""
    for name, options in re.findall(
        r'<select[^>]* name="([^"]*)"(.*?)</select>', browser.page.text, re.DOTALL
    ):
        found[name] = (
            re.findall(r'value="([^"]*)" selected', options) or re.findall(r'value="([^"]*)"', options)
        )[0]
    return found


async def test_a_series_is_made_as_the_form_says():
    """Also if somebody changes only the number of dates. Dates of an open event are open, too."""
    async with a_console() as (house, _, browser):
        ada, event = await browser(), await a_course(house)
        await ada.open(f"/console/events/{event}/repeat")
        assert ">6 dates</h2>" in await ada.send(chosen(ada) | {"count": "6"})
        assert "Create 6 dates" in ada.page.text
        await ada.send(chosen(ada) | {"step": "save"})
        series = ada.page.url.path.rpartition("/")[2]
        await settled(house, series)
        assert [each["status"] for each in await dates(house, series)] == ["open"] * 6
        await ada.open(f"/console/series/{series}/calendar")
        assert ">3 dates</h2>" in await ada.send(chosen(ada) | {"count": "3"})


async def test_the_organizer_reads_what_a_whole_course_costs():
    """If a series is sold as a whole: where they change its dates, and where they set the price of one."""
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


async def test_the_page_of_a_series_says_what_cannot_be_practised():
    """Changes of date, and the visits of a pass; only to those who offer them."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        assert (await house.organizer.put("/v1/payment-account", json={"provider": "practice"})).is_success
        body = {"event": await a_course(house, payment={"online": {}}), "rule": "FREQ=WEEKLY;COUNT=2"}
        series = (await house.organizer.post("/v1/series", json=body)).json()["id"]
        assert "passes can’t book them" not in await ada.open(f"/console/series/{series}")
        await house.organizer.patch(f"/v1/series/{series}", json={"changeable_until": 2})
        assert "passes can’t book them" in await ada.open(f"/console/series/{series}")


async def test_a_rule_that_the_form_cannot_show_ends_as_it_says():
    """How it repeats stays."""
    async with a_console() as (house, _, browser):
        ada, event = await browser(), await a_course(house)
        body = {"event": event, "rule": "FREQ=MONTHLY;BYMONTHDAY=1,15;BYDAY=TU,TH;COUNT=4"}
        series = (await house.organizer.post("/v1/series", json=body)).json()["id"]
        await settled(house, series)
        await ada.open(f"/console/series/{series}/calendar")
        await ada.send(chosen(ada) | {"count": "6"})
        assert ada.hidden()["for"] == "FREQ=MONTHLY;BYMONTHDAY=1,15;BYDAY=TU,TH;COUNT=6"


async def test_the_page_of_a_series_has_all_dates_and_lists_have_one_line():
    """In a table, with what was booked. Its dates are not in the list of events."""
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
        for query in ("month=0000-01", "from=2031-03-01", "when=x"):  # of earlier releases, or cut off
            assert second in await ada.open(f"/console/series/{series}?{query}"), query
        wall_clock.move_to(round(datetime(2031, 6, 1, tzinfo=UTC).timestamp() * 1000))
        later = await browser(Role.MANAGER)
        assert second in await later.open(f"/console/series/{series}"), (
            "when it is over, all dates are listed"
        )


async def test_a_single_date_is_cancelled_as_such():
    """The button, the question and the answer to it say that it is only this date."""
    async with a_console() as (house, _, browser):
        ada, event = await browser(), await a_course(house)
        assert "Cancel event" in await ada.open(f"/console/events/{event}")
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=3"}
        series = (await house.organizer.post("/v1/series", json=body)).json()["id"]
        await settled(house, series)
        page = await ada.open(f"/console/events/{event}")
        assert ("Cancel event" in page, "Cancel this date" in page) == (False, True)
        await house.register(event)
        answer = await ada.send({"action": "cancel"})
        assert "This date is cancelled." in answer
        assert [each["status"] for each in await dates(house, series)] == ["cancelled", "open", "open"]
        assert ("The other dates stay." in ada.asked, "of 3" in answer) == (True, False)
        assert ">2 dates</h2>" in await ada.open(f"/console/series/{series}/calendar")
        page = await ada.open(f"/console/series/{series}")
        assert ("1 of 3" in page, ">Cancelled<" in page) == (False, True)
        listed = (await ada.open("/console")).replace("\xa0", " ")
        assert ("next on 25 March" in listed, ">2 dates<" in listed) == (True, True)


async def test_dates_change_on_the_same_form():
    """It shows the calendar as it is. A rule that the form cannot show stays."""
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
        kept = {"repeat": "kept", "end": "count", "count": "4", "open": "1", "step": "save"}
        assert "Saved." in await ada.send(ticked(ada) | kept | {"on.2031-05-01T19:00": ""})
        now = (await house.organizer.get(f"/v1/series/{series}")).json()
        assert (now["rule"], now["without"]) == (body["rule"], ["2031-05-01T19:00"])
        assert "don’t work" in await ada.send({"repeat": "week", "end": "count", "count": "0"}, path)
        await ada.open(f"/console/series/{series}/options/dissolve")
        assert "dissolved" in await ada.send({"action": "dissolve"}, f"/console/series/{series}")
        assert (await house.organizer.get(f"/v1/events/{event}")).status_code == 200


async def test_dates_are_shown_and_added_as_they_begin_after_later_ones_moved():
    """In the headings and on the form. A date that is added begins when the organizer said."""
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
        assert [each["starts_at"] for each in added] == ["2031-04-09T18:00", "2031-04-12T11:00"]


async def test_the_organizer_reads_that_people_of_a_course_do_not_get_new_dates():
    """Before they save them, and only if somebody has booked."""
    async with a_console() as (house, _, browser):
        ada, event = await browser(), await a_course(house)
        series = await a_series(house, event=event, rule="FREQ=WEEKLY;COUNT=2", only_together=True)
        assert "/options/passes" not in await ada.open(f"/console/series/{series}"), (
            "for a part of the course"
        )
        warning = "do not get the new dates"
        await ada.open(f"/console/series/{series}/calendar")
        assert warning not in await ada.send(chosen(ada) | {"count": "3"})
        booked = await house.organizer.post(f"/v1/events/{event}/registrations", json=person("Bo"))
        assert booked.status_code == 201, booked.text
        assert warning not in await ada.open(f"/console/series/{series}/calendar")
        assert warning in await ada.send(chosen(ada) | {"count": "3"})


async def test_later_dates_change_after_a_preview():
    """Saving one date offers it. The page names what is new, and leaves out what was changed by hand."""
    async with a_console() as (house, _, browser):
        ada, event = await browser(), await a_course(house)
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=4"}
        series = (await house.organizer.post("/v1/series", json=body)).json()["id"]
        await settled(house, series)
        found = [each["event"] for each in await dates(house, series)]
        await house.organizer.patch(f"/v1/events/{found[2]}", json={"venue": "The old mill"})
        await house.organizer.patch(f"/v1/events/{found[1]}", json={"venue": "Quay 12"})
        page = await ada.open(f"/console/events/{found[1]}/settings?done=saved")
        path = f"/console/series/{series}/later"
        assert f'href="{path}?event={found[1]}"' in page
        page = await ada.open(f"{path}?event={found[1]}")
        assert new_in(page) == {"Venue": ("–", "Quay 12")}
        assert "1 date will change" in page
        assert f'name="also.{found[2]}"' in page
        assert "are being changed" in await ada.send({}, path)
        await settled(house, series)
        events = [(await house.organizer.get(f"/v1/events/{each}")).json()["venue"] for each in found]
        assert [each and each["values"]["en"] for each in events] == [
            None,
            "Quay 12",
            "The old mill",
            "Quay 12",
        ]
        await ada.open(f"{path}?event={found[2]}&what=cancel")
        assert "are being cancelled" in await ada.send({}, path)
        await settled(house, series)
        now = await dates(house, series)
        assert [each["status"] for each in now] == ["open", "open", "cancelled", "cancelled"]


async def test_everything_new_about_a_date_has_its_values():
    """Before and now, in words."""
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
        found = new_in((await ada.open(f"/console/series/{series}/later?event={event}")).replace("\xa0", " "))
        assert found == {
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
    """Dates of a draft are drafts. What is answered before the first one opens holds for all."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        made = await house.organizer.post("/v1/events", json=PAID | DAY)
        event = made.json()["id"]
        await ada.open(f"/console/events/{event}/repeat")
        page = await ada.send(chosen(ada) | {"count": "4"})
        assert 'name="open"' not in page
        await ada.send(chosen(ada) | {"step": "save"})
        series = ada.page.url.path.rpartition("/")[2]
        await settled(house, series)
        found = await dates(house, series)
        assert [each["status"] for each in found] == ["draft"] * 4
        await house.organizer.patch(f"/v1/events/{found[3]['event']}", json={"venue": "The old mill"})
        page = await ada.open(f"/console/series/{series}")
        await ada.open(unescape(re.search(r'href="([^"]*what=open[^"]*)"', page)[1]))
        assert ada.page.url.path == f"/console/events/{event}/opening"
        assert "3 dates go on sale" in ada.page.text
        answers = SELLER | {"tax": "included", "returning": "no", f"also.{found[3]['event']}": "1"}
        assert re.search(r'name="also[^>]* checked', await ada.send(answers)), "the rate is missing"
        assert "going on sale" in await ada.send(answers | {"percent": "19"}), "no page is left to leave"
        await settled(house, series)
        assert [each["by_hand"] for each in await dates(house, series)] == [False, False, False, True]
        events = [(await house.organizer.get(f"/v1/events/{each['event']}")).json() for each in found]
        assert [each["status"] for each in events] == ["open"] * 4
        assert [each["categories"][0]["tax_percent"] for each in events] == [19] * 4
        assert [each["returning"] for each in events] == [False] * 4
        assert events[3]["venue"]["values"]["en"] == "The old mill"
        assert (await house.organizer.get(f"/v1/series/{series}")).json()["open"]
        assert "what=open" not in await ada.open(f"/console/series/{series}")


async def test_what_is_answered_for_one_date_is_offered_for_the_later_ones():
    """Also if those are open already."""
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
            (await house.organizer.get(f"/v1/events/{each['event']}")).json()
            for each in await dates(house, series)
        ]
        assert [each["categories"][0]["tax_percent"] for each in events] == [19] * 3


async def test_the_team_is_warned_once_of_dates_that_few_have_booked():
    """Some days before, by mail. Dates with enough people are not named."""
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
        maker = house.service.features.series.generator
        for _ in range(2):
            await maker.reconcile(await maker.store.find("acme", series))
        ((_, mail),) = mails(house)
        text = mail.get_body(("plain",)).get_content()
        assert (mail["subject"], f"/console/series/{series}" in text) == ("Low bookings: Pottery", True)
        assert text.count("19:00") == 1 + (await dates(house, series))[2]["too_few"]


async def test_somebody_may_work_on_a_series_and_all_its_dates():
    """Also on those that are made later, and on nothing else."""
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


async def test_who_has_one_date_of_a_series_works_on_it_like_on_a_single_event():
    """As when their event was repeated. Nothing leads them to the pages of the series."""
    async with a_console() as (house, _, browser):
        event = await a_course(house)
        limited = await browser(Role.MANAGER, events=(event,))
        await a_series(house, event=event)
        assert f"/console/events/{event}" in await limited.open("/console")
        for page in ("", "/tickets", "/settings?done=saved"):
            assert "/console/series/" not in await limited.open(f"/console/events/{event}{page}"), page
            assert limited.page.status_code == 200, page


async def test_saving_a_member_gives_them_no_other_events():
    """Theirs are ticked, also a date of a series and an event that was deleted. None would mean all."""
    async with a_console() as (house, sign_ins, browser):
        ada, date = await browser(), await a_course(house)
        await a_series(house, event=date)
        gone = await house.open_event()
        await house.organizer.post(f"/v1/events/{gone}/cancel")
        assert (await house.organizer.delete(f"/v1/events/{gone}")).is_success
        for events in ([date], [gone]):
            await browser(Role.VIEWER, events=tuple(events))
            (member,) = [
                each.id for each in await sign_ins.members.members("acme") if each.role is Role.VIEWER
            ]
            page = await ada.open(f"/console/team/{member}")
            chosen = dict.fromkeys(re.findall(r'name="(event\.\w+)" value="1" checked', page), "1")
            await ada.send(chosen | {"role": "manager"})
            saved = await sign_ins.members.member(member)
            assert (saved.role, list(saved.events)) == (Role.MANAGER, events)


async def test_who_had_a_series_keeps_its_dates_when_it_is_dissolved():
    """And gets no others."""
    async with a_console() as (house, _, browser):
        other, event = await house.open_event(), await a_course(house)
        series = await a_series(house, event=event)
        last = (await dates(house, series))[-1]["event"]
        limited = await browser(Role.MANAGER, events=(series,))
        assert (await house.organizer.delete(f"/v1/series/{series}")).status_code == 204
        listed = await limited.open("/console")
        assert (event in listed, last in listed, other in listed) == (True, True, False)
        for who in (limited, await browser()):
            for page in ("", "/tickets"):
                assert "/console/series/" not in await who.open(f"/console/events/{last}{page}")
                assert who.page.status_code == 200, page


async def test_who_got_more_dates_than_can_be_chosen_keeps_them():
    """After a long series was dissolved, their page is saved. They get no more."""
    async with a_console() as (house, sign_ins, browser):
        ada, other = await browser(), await house.open_event()
        events = [f"evt_{number:0{len(other) - 4}x}" for number in range(limits.EVENTS_PER_MEMBER_MAX + 1)]
        await browser(Role.VIEWER, events=tuple(events))
        (member,) = [each.id for each in await sign_ins.members.members("acme") if each.role is Role.VIEWER]
        await ada.open(f"/console/team/{member}")
        await ada.send({f"event.{each}": "1" for each in events} | {"role": "manager"})
        assert (await sign_ins.members.member(member)).role is Role.MANAGER
        await ada.send({f"event.{each}": "1" for each in (*events, other)} | {"role": "manager"})
        assert list((await sign_ins.members.member(member)).events) == events


async def test_a_moved_date_is_found_where_it_is_now():
    """In the list, and by its new day."""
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
        assert [each["starts_at"] for each in await dates(house, series, **{"from": "2031-04-01"})] == [
            "2031-04-02T19:00"
        ]


async def test_a_card_is_sold_in_a_minute_and_corrected_by_hand():
    """The page of the series says how many were sold, and the page of its owner what is left."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        event = await a_course(house, payment={"at_door": True})
        series = (
            await house.organizer.post("/v1/series", json={"event": event, "rule": "FREQ=WEEKLY;COUNT=3"})
        ).json()["id"]
        await settled(house, series)
        assert "/options/passes" in await ada.open(f"/console/series/{series}")
        await ada.open(f"/console/series/{series}/options/passes")
        wrong = await ada.send(
            {"action": "card", "visits": "10", "months": "12", "price": "a lot"}, f"/console/series/{series}"
        )
        assert "is not an amount" in wrong
        page = await ada.send({"action": "card", "visits": "10", "months": "12", "price": "90"})
        assert "The pass is on sale" in page
        assert "€90 for 10 visits (Standard)" in page
        sale = (await house.organizer.get(f"/v1/series/{series}/cards")).json()["event"]
        made = (await house.register(sale, person(category="visits-10"))).json()["registration"]
        path = f"/console/events/{sale}/people/{made['id']}"
        assert "10 of 10 visits are left." in await ada.open(path)
        page = await ada.send({"action": "card", "visits": "12", "until": "2031-06-30"})
        assert "12 of 12 visits are left. Valid until 30 June 2031." in page.replace("\xa0", " ")
        assert "1 pass sold" in await ada.open(f"/console/series/{series}/options/passes")
        paid = await house.organizer.post(
            f"/v1/registrations/{made['id']}/payments", json={"amount_minor": 9000, "source": "at_door"}
        )
        assert paid.is_success, paid.text
        limited = await browser(Role.MANAGER, events=(series,))
        assert "€90.00" in await limited.open(f"/console/series/{series}/money")
        asked = await limited.open(f"/console/series/{series}/later?event={event}&what=cancel")
        assert "They have 12 visits left." in asked


async def test_a_card_is_not_called_on_sale_while_all_dates_are_drafts():
    """It is sold from when a date is open."""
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
        made = await house.organizer.post("/v1/series", json={"event": event, "rule": "FREQ=WEEKLY;COUNT=2"})
        await settled(house, made.json()["id"])
        assert "first of them" in await ada.open(f"/console/events/{event}/payments/online")


async def test_a_date_and_the_later_ones_change_at_once():
    """The question before people are mailed offers it."""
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
        shown = await ada.client.post(f"/console/events/{event}/settings/venue", data=form)
        assert new_in(shown.text) == {"Venue": ("–", "Quay 12")}
        assert ("3 dates will change" in shown.text, "1 of 3" in shown.text) == (True, True)
        page = await ada.send(fields)
        assert "Tickets booked for these dates: 1." in ada.asked
        assert ("mail" in ada.asked, ada.page.url.path) == (True, f"/console/series/{series}"), page
        await settled(house, series)
        venues = [
            (await house.organizer.get(f"/v1/events/{each['event']}")).json()["venue"]["values"]["en"]
            for each in await dates(house, series)
        ]
        assert venues == ["Quay 12"] * 3
        assert [to for to, mail in mails(house) if "Pottery" in mail["subject"]] == ["bo@example.org"]


async def test_dates_of_a_series_are_told_apart_or_named_once():
    """Among the events to compare with, and in the warning of a key for tests."""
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
    """The person's page of each date shows it, and has the form for another address. It marks cancelled
    dates."""
    async with a_console() as (house, _, browser):
        ada, event = await browser(), await a_course(house, **PRICED)
        await house.organizer.put("/v1/invoice-details", json=INVOICE_DETAILS)
        series = await a_series(house, event=event, rule="FREQ=WEEKLY;COUNT=2")
        events = [each["event"] for each in await dates(house, series)]
        await book(house, booking(events, payment="at_door", invoice=COMPANY))
        (second,) = (await house.organizer.get(f"/v1/events/{events[1]}/registrations")).json()["items"]
        path = f"/console/events/{events[1]}/people/{second['id']}"

        async def shown():
            return COMPANY["name"] in unescape(await ada.open(path))

        await eventually(shown)
        assert f'href="{path}/invoices"' in ada.page.text
        assert COMPANY["name"] in unescape(await ada.open(f"{path}/invoices"))
        assert "Clay Ltd" in await ada.send(COMPANY | {"name": "Clay Ltd"})
        assert ada.page.url.path == path
        assert (await house.organizer.post(f"/v1/events/{events[1]}/cancel")).is_success
        assert re.search(r'19:00</b>\s*<span class="badge plain">cancelled', await ada.open(path))


async def test_the_preview_says_whose_places_change():
    """If the event has several numbers of them."""
    async with a_console() as (house, _, browser):
        kinds = [{"key": key, "title": key.title(), "pools": [key]} for key in ("seat", "wine")]
        pools = [{"key": each["key"], "capacity": 5} for each in kinds]
        event = await house.open_event(
            starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00", categories=kinds, pools=pools
        )
        series = await a_series(house, event=event)
        more = [pools[0], pools[1] | {"capacity": 6}]
        await house.organizer.patch(f"/v1/events/{event}", json={"pools": more})
        page = await (await browser()).open(f"/console/series/{series}/later?event={event}")
        assert new_in(page) == {"Seats": ("5 (Wine)", "6 (Wine)")}
