"""Browser tests of the pages of a series (a repeating event) and of the dialog that creates one.

A course is a series whose dates are sold only together. A pass is a ticket for several visits, and is sold
through an event of its own.
"""

from __future__ import annotations

import pytest

from tests.support.console.in_browser import check_page, served_console
from tests.support.meetups import MEETUP, SPEAKERS, png
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import EVENT, new_idempotency_key
from tests.support.rescheduling import EventClient
from tests.support.series.date_changes import fetch_registration
from tests.support.series.passes import buy_pass
from tests.support.series.series import create_weekly_series, fetch_dates
from veltrix.formats.texts import texts

TIMES = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00", "returning": True}


@pytest.mark.alike  # only the first case runs, unless --full is given
@pytest.mark.parametrize("language", ["de", "en", "fr"])
async def test_course_and_pass_pages_fit_a_phone_and_are_accessible(tab, language):
    async with served_console() as (platform, url, sign_in_link):
        await tab.emulate(width=360, dark=False, language=language)
        await tab.open(sign_in_link)
        await tab.follow(texts(language, "console")["sign_in"]["button"])
        event = await platform.open_event(**TIMES, **(TRANSFER_PAYMENT | {"categories": EVENT["categories"]}))
        series = await create_weekly_series(platform, event=event, only_together=True, changeable_until=24)
        offer = {"visits": 10, "price": {"amount_minor": 9000, "currency": "EUR"}}
        pass_event = (await platform.organizer.post(f"/v1/series/{series}/cards", json=offer)).json()["event"]
        pass_link = await buy_pass(platform, pass_event)
        form = {"ticket": "std", "key": new_idempotency_key(), "name": "Ada", "email": "ada@example.org"}
        form |= {f"d.{date['event']}": "1" for date in await fetch_dates(platform, series)}
        booked = await platform.public.post(f"/e/acme/{series}/dates", data=form | {"payment": "at_door"})
        assert booked.status_code == 303, booked.text
        booking_path = booked.headers["location"].partition("?")[0]
        booking = await fetch_registration(platform, booking_path.removeprefix("/r/"))
        pass_holder = await fetch_registration(platform, pass_link)
        draft = await platform.organizer.post("/v1/events", json=EVENT | {"slug": "draft"} | TIMES)
        draft_series = await create_weekly_series(platform, event=draft.json()["id"])
        first_draft = (await fetch_dates(platform, draft_series))[0]["event"]
        for path in (
            f"/console/series/{series}",
            f"/console/series/{series}/attendees",
            f"/console/series/{series}/money",
            f"/console/series/{series}/calendar",
            f"/console/series/{series}/options/passes",
            f"/console/events/{pass_event}",
            f"/console/events/{pass_event}/people/{pass_holder['id']}",
            f"/console/events/{event}/people/{booking['id']}",
            f"/console/series/{draft_series}",
            f"/console/series/{draft_series}/later?what=open&event={first_draft}",
            f"/e/acme/{series}",
            f"/e/{pass_event}",
            f"/e/acme/{series}/dates",
            f"{booking_path}?all=1",
            f"/r/{pass_link}?all=1",
        ):
            await tab.open(url + path)
            await check_page(tab)
        await tab.open("about:blank")


async def test_date_preview_updates_while_the_repeat_rule_is_edited(tab):
    """The scripts refer to elements by their ids. `offsetParent` is null while an element is hidden."""
    async with served_console() as (platform, url, sign_in_link):
        await tab.emulate(width=1280, dark=False, language="en")
        await tab.open(sign_in_link)
        await tab.follow(texts("en", "console")["sign_in"]["button"])
        await tab.open(f"{url}/console/events/{await platform.open_event(**TIMES)}")
        await tab.click("More")
        await tab.open_dialog("Repeat")
        await tab.until("weekdays.offsetParent && !positions.offsetParent")
        await tab.run("document.querySelector('[name=repeat][value=day]').click()")
        await tab.until("!weekdays.offsetParent && dates.textContent.includes('Wed')")
        assert await tab.run("!dates.offsetParent && outline.textContent.includes('Wed')")
        await tab.click("Leave out or add dates")
        await tab.run("const box = dates.querySelectorAll('[type=checkbox]')[1]; box.focus(); box.click()")
        await tab.until("counted.textContent == '9 dates' && document.activeElement.name.startsWith('on.')")
        await tab.follow("Create 9 dates")
        (series,) = (await platform.organizer.get("/v1/series")).json()["items"]
        assert (series["rule"], series["without"]) == ("FREQ=DAILY;COUNT=10", ["2031-03-19T19:00"])
        await tab.open("about:blank")


async def test_a_date_with_its_own_content_fits_a_phone_and_can_return_to_its_series(tab):
    async with served_console() as (platform, url, sign_in_link):
        await tab.emulate(width=320, dark=False, language="en")
        await tab.open(sign_in_link)
        await tab.follow("Sign in")
        event = await platform.open_event(**TIMES | MEETUP)
        hosts = SPEAKERS | {"key": "hosts", "title": "Hosts"}
        first = EventClient(platform, event)
        await first.call("PUT", "/presentation", sections=[SPEAKERS, hosts], instructions="Ring twice.")
        series = await create_weekly_series(platform, event=event)
        image = await platform.organizer.post(
            "/v1/images?use=picture", content=png(size=(800, 400)), headers={"content-type": "image/png"}
        )
        await first.call("PUT", "/branding", picture=image.json()["id"])
        await first.call("PATCH", title="How to pay less for storage")
        await first.call(
            "PUT", "/presentation", sections=[SPEAKERS | {"title": "Guests"}], instructions="Knock."
        )
        for path in (f"/e/acme/{series}", f"/e/acme/{series}/dates"):
            await tab.open(url + path)
            await check_page(tab)
        for part in ("cards", "cards", "texts/instructions"):
            await tab.open(f"{url}{first.console}/settings/{part}")
            await check_page(tab)
            await tab.tap("Follow the series again", leaves=True)
        shared = await platform.organizer.get(f"/v1/series/{series}/presentation")
        assert await first.call("GET", "/presentation") == shared.json()
