"""Edits, copies and moves in the console leave nothing outdated behind."""

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.rescheduling import (
    EVENT_WITH_SLOTS,
    EventClient,
    move_clock_to_utc,
    open_event_client,
    schedule_message,
)
from tests.support.slots import DAY_TICKETS

pytestmark = pytest.mark.extended

TOWN_HALL = {"default": "en", "values": {"en": "Town Hall", "de": "Rathaus"}}


async def next_page(browser, path, **fields):
    return (await browser.client.post(path, data=form_of(await browser.open(path)) | fields)).text


async def copy_of(browser, event, **fields):
    await browser.send(form_of(await browser.open(f"{event.console}/copy")) | fields)
    return EventClient(event.platform, browser.page.url.path.rpartition("/")[2])


@pytest.mark.parametrize(
    ("typed", "confirmed", "expected"),
    [("Hafenclub", "", "Hafenclub"), ("Rathaus", "1", "Rathaus"), ("Rathaus", "", None)],
)
async def test_translation_of_a_changed_text_is_corrected_confirmed_or_set_aside(typed, confirmed, expected):
    async with running_console() as (platform, _, sign_in):
        event, browser = await open_event_client(platform, venue=TOWN_HALL), await sign_in()
        await event.order()
        form = form_of(await next_page(browser, f"{event.console}/settings/venue", venue="Harbour Club"))
        assert "csrf" in form
        (name,) = [name for name, value in form.items() if value == "Rathaus"]
        await browser.send(form | {name: typed, f"{name}.confirmed": confirmed})
        values = (await event.call("GET"))["venue"]["values"]
        assert (values["en"], values.get("de")) == ("Harbour Club", expected)
        assert typed in await browser.open(f"{event.console}/settings/translations?into=de")


async def test_corrected_translation_survives_a_mistake_in_the_same_form():
    async with running_console() as (platform, _, sign_in):
        event, browser = await open_event_client(platform, venue=TOWN_HALL), await sign_in()
        path = f"{event.console}/settings/venue"
        review = await next_page(browser, path, venue="Harbour Club", join_url="no link")
        assert "aria-invalid" in await browser.send(form_of(review.replace("Rathaus", "Hafenclub")))
        assert "Hafenclub" in await next_page(browser, path, venue="Harbour Club")


async def test_copy_of_last_year_has_its_sale_slots_design_and_messages_ahead():
    early = {"key": "std", "closes_at": "2031-09-01T00:00:00Z"}
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(
            platform, EVENT_WITH_SLOTS, categories=[early], windows=[{"opens_at": "2031-08-01T08:00:00Z"}]
        )
        await event.call("POST", "/slots/cancel", slots=["visit/2"])
        design = await event.call("PUT", "/print-design", badges={"logo": True})
        await schedule_message(event, "Save the date", when="at", time="2031-01-10T08:00:00Z")
        await schedule_message(event, "Thanks", when="at", time="2031-10-05T08:00:00Z")
        await move_clock_to_utc("2032-03-01T09:00")
        copy = await copy_of(
            await sign_in(), event, begins="2032-10-04T16:00", ends="2032-10-04T19:00", messages="1"
        )
        body, slots = await copy.call("GET"), (await copy.call("GET", "/slots"))["items"]
        assert body["windows"][0]["opens_at"].startswith("2032-08-01T05:00")
        assert body["categories"][0]["closes_at"].startswith("2032-08-31T21:00")
        assert slots[0]["start_time"].startswith("2032-10-04T16:00") and not any(
            slot["cancelled"] for slot in slots
        )
        assert await copy.call("GET", "/print-design") == design
        messages = (await copy.call("GET", "/messages"))["items"]
        assert {message["reason"] or message["sends_at"][:16] for message in messages} == {
            "missed",
            "2032-10-05T05:00",
        }


@pytest.mark.parametrize("year", [2031, 2032])
async def test_copy_keeps_its_length_unless_the_end_is_edited(year):
    async with running_console() as (platform, _, sign_in):
        copy = await copy_of(await sign_in(), await open_event_client(platform), begins=f"{year}-03-06T10:00")
        assert (await copy.call("GET"))["ends_at"] == f"{year}-03-06T13:00"


async def test_copy_restores_a_cancelled_day():
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(platform, DAY_TICKETS)
        before = await event.call("GET")
        await event.call("POST", f"/days/{before['days'][0]['key']}/cancel", refund=False)
        assert (await (await copy_of(await sign_in(), event)).call("GET"))["days"] == before["days"]


@pytest.mark.parametrize(
    ("choice", "opens_on"), [({}, "2031-09-10"), ({"open_sale_earlier": "1"}, "2031-09-03")]
)
async def test_sale_opens_earlier_only_if_the_organizer_chooses_that(choice, opens_on):
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(platform, windows=[{"opens_at": "2031-09-10T08:00:00Z"}])
        browser, path = await sign_in(), f"{event.console}/settings/time"
        preview = await next_page(browser, path, begins="2031-09-27T19:00", ends="2031-09-27T22:00")
        assert "Unchanged" in preview and 'name="open_sale_earlier"' in preview
        await browser.send(form_of(preview) | choice)
        assert (await event.call("GET"))["windows"][0]["opens_at"].startswith(opens_on)


async def test_set_up_shift_is_on_the_morning_of_the_race():
    async with running_console() as (platform, _, sign_in):
        race = await open_event_client(platform, starts_at="2031-06-01T07:00", ends_at="2031-06-01T15:00")
        shift = {"kind": "extra", "titles": "Helpers", "capacity": "3", "times": "04:30-07:00"}
        browser = await sign_in()
        await browser.send(form_of(await next_page(browser, f"{race.console}/slots/new", **shift)))
        assert list((await race.slot_starts()).values()) == ["2031-06-01T04:30"]
