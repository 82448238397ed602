"""A date follows its series in everything that was not changed for that date.

The sample series has six Tuesdays from 18 March 2031.
"""

import re
from random import Random

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.meetups import STREAM, png
from tests.support.platform import running_platform
from tests.support.rescheduling import EventClient, open_event_client, settle
from tests.support.series.passes import buy_pass, create_pass_sale
from tests.support.series.priced_dates import TIMES
from tests.support.series.series import create_weekly_series, date_clients, fetch_dates, wait_for_series
from veltrix.domain import limits
from veltrix.domain.events.event import Text
from veltrix.foundation.records.presentations import StoredPresentation
from veltrix.foundation.records.section_inheritance import SectionEdits
from veltrix.ports.presentation import Card, Presentation, Section

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]

NEW_YORK = "America/New_York"
TICKET = {"key": "std", "title": "Ticket"}


def sections(**names_by_key):
    return [
        {"key": key, "title": key, "cards": [{"key": name.lower(), "name": name} for name in names.split()]}
        for key, names in names_by_key.items()
    ]


def stored_section(key, *names):
    cards = tuple(Card(name.lower(), name) for name in names)
    return Section(key, Text("en", {"en": key}), cards=cards)


async def cards_of(date):
    shown = (await date.call("GET", "/presentation"))["sections"]
    return [(section["key"], " ".join(card["name"] for card in section["cards"])) for section in shown]


async def present(platform, series, **body):
    (await platform.organizer.put(f"/v1/series/{series}/presentation", json=body)).raise_for_status()


async def change_all(platform, series, date, **body):
    response = await platform.organizer.post(f"/v1/series/{series}/changes", json={"event": date.id} | body)
    assert response.is_success, response.text
    await wait_for_series(platform, series)
    await settle()


async def page(platform, path):
    response = await platform.public.get(path, follow_redirects=True)
    assert response.status_code == 200, response.text
    return response.text


async def webinars(platform, **options):
    first = await platform.open_event(
        **TIMES, title="Talks", description="All talks.", venue=None, join_url=STREAM, categories=[TICKET]
    )
    series = await create_weekly_series(platform, event=first, **options)
    return series, await date_clients(platform, series)


@pytest.mark.quick
def test_a_date_shows_exactly_the_sections_that_were_saved_for_it():
    random = Random(1)
    for _ in range(500):
        inherited, own = (
            tuple(
                stored_section(key, random.choice("XY"))
                for key in random.sample("abcde", random.randrange(6))
            )
            for _ in range(2)
        )
        assert SectionEdits.between(inherited, own).applied(inherited, own) == own


@pytest.mark.quick
def test_own_sections_come_before_inherited_ones_at_the_limit():
    own = [stored_section("own")]
    grown = [stored_section(f"s{number}") for number in range(limits.CARD_SECTIONS_MAX)]
    assert SectionEdits.between([], own).applied(grown, own) == (*own, *grown[:-1])


async def test_a_date_inherits_section_by_section_and_returns_to_the_series():
    async with running_console() as (platform, _, sign_in):
        series, (_, date, *_) = await webinars(platform)
        await present(platform, series, sections=sections(hosts="Hal", speakers="Ann", sponsors="Acme"))
        await date.call(
            "PUT", "/presentation", sections=sections(speakers="Bo", sponsors="Acme"), instructions="Own"
        )
        grown = sections(hosts="Hal", speakers="Al", sponsors="Acme Beta", partners="Port")
        await present(platform, series, sections=grown, instructions="Shared")
        assert await cards_of(date) == [("speakers", "Bo"), ("sponsors", "Acme Beta"), ("partners", "Port")]

        browser = await sign_in()
        listed = await browser.open(f"{date.console}/settings/cards")
        assert listed.count("Follow the series again") == 2 and "Removed for this date" in listed
        for key in ("speakers", "hosts", "hosts"):
            listed = await browser.send(
                {"section": key, "action": "inherit"}, f"{date.console}/settings/cards"
            )
        assert "Follow the series again" not in listed
        assert "Follow the series again" in await browser.open(f"{date.console}/settings/texts/instructions")
        await browser.send({"action": "inherit"})
        await present(platform, series, sections=sections(hosts="Hu", speakers="Cy"), instructions="New")
        assert await cards_of(date) == [("hosts", "Hu"), ("speakers", "Cy")]
        assert (await date.call("GET", "/presentation"))["instructions"]["values"] == {"en": "New"}


async def test_cards_stored_by_1_2_0_stay_and_then_follow_by_section():
    async with running_platform() as platform:
        series, (_, date, *_) = await webinars(platform)
        hosts, sponsors = stored_section("hosts", "Hal"), stored_section("sponsors", "Acme")
        records = platform.service.foundation.stores.presentations._records
        for owner, stored in (
            (series, StoredPresentation(Presentation((hosts, stored_section("speakers", "Ann"), sponsors)))),
            (
                date.id,
                StoredPresentation(Presentation((sponsors, stored_section("speakers", "Bo"))), ("sections",)),
            ),
        ):
            await records.put("acme", owner, None, stored, 0, event=owner)
        assert await cards_of(date) == [("sponsors", "Acme"), ("speakers", "Bo")]
        for names in ("Acme Beta", "Gamma"):
            await present(platform, series, sections=sections(hosts="Hal", speakers="Ann", sponsors=names))
            assert await cards_of(date) == [("sponsors", names), ("speakers", "Bo")]


async def test_an_ended_date_shows_only_its_own_instructions():
    async with running_platform() as platform:
        series, dates = await webinars(platform)
        await present(platform, series, instructions="Code 1111")
        await dates[1].call("PUT", "/presentation", instructions="Slides are online")
        links = [f"/r/{(await date.order())['link']}" for date in dates[:3]]
        assert "Code 1111" in await page(platform, links[0])
        wall_clock.freeze("2031-03-26T12:00")
        await present(platform, series, instructions="Code 2222", category_instructions={"std": "Code 3333"})
        shown = [re.findall(r"Code \d{4}|Slides", await page(platform, link)) for link in links]
        assert shown == [[], ["Slides"], ["Code 2222", "Code 3333"]]


async def test_the_series_page_shows_its_own_content_and_what_sets_a_date_apart():
    async with running_platform() as platform:
        series, (first, *_) = await webinars(platform)
        await present(platform, series, sections=sections(speakers="Annabel"))
        await first.call("PATCH", title="Storage", description="Only storage.")
        await first.call("PUT", "/presentation", sections=sections(speakers="Boris"))
        image = await platform.organizer.post(
            "/v1/images?use=picture", content=png(size=(800, 400)), headers={"content-type": "image/png"}
        )
        await first.call("PUT", "/branding", picture=image.json()["id"])
        shown = await page(platform, f"/e/acme/{series}")
        assert re.findall(r"<h1[^>]*>(\w+)|<bdi>(\w+)", shown) == [("Talks", ""), ("", "Storage")]
        assert shown.count("All talks.") == 3, "the text, the link preview and the structured data"
        assert "Annabel" in shown and "Boris" not in shown and "Only storage." not in shown
        assert shown.count(image.json()["id"]) == 1 and image.json()["id"] in shown.split("next-dates")[1]


async def test_the_texts_of_a_series_can_be_edited_when_every_date_has_its_own():
    async with running_console() as (platform, _, sign_in):
        series, dates = await webinars(platform)
        for date in dates:
            await date.call("PATCH", title="Storage")
        await dates[0].call("PATCH", description="Only storage.")
        browser, path = await sign_in(), f"/console/events/{series}/settings/details"
        form = form_of(await browser.open(path))
        assert (form["title"], form["description"]) == ("Talks", "All talks.")
        await browser.send(form | {"title": "x" * 1000})
        assert browser.page.status_code == 422
        await browser.send(form | {"title": "Data Talks", "description": "All about data."})
        await wait_for_series(platform, series)
        form = form_of(await browser.open(path))
        assert (form["title"], form["description"]) == ("Data Talks", "All about data.")
        events = [await date.call("GET") for date in dates[:2]]
        assert [
            (event["title"]["values"]["en"], event["description"]["values"]["en"]) for event in events
        ] == [
            ("Storage", "Only storage."),
            ("Storage", "All about data."),
        ]
        assert all(date["by_hand"] for date in await fetch_dates(platform, series))


async def test_a_date_with_only_its_own_title_still_shows_the_settings_of_its_series():
    async with running_console() as (platform, _, sign_in):
        series, (first, *others) = await webinars(platform)
        await first.call("PATCH", categories=[TICKET | {"title": "Premiere"}])
        for date in others:
            await date.call("PATCH", title="Storage")
        browser = await sign_in()
        assert "Premiere" not in await browser.open(f"/console/events/{series}/tickets")
        assert form_of(await browser.open(f"/console/events/{series}/settings/details"))["title"] == "Talks"


async def test_an_edited_date_that_moved_with_its_series_is_not_marked_as_moved():
    async with running_console() as (platform, _, sign_in):
        series, (first, second, *_) = await webinars(platform)
        await second.call("PATCH", title="Storage")
        await change_all(platform, series, first, reschedule={"starts_at": "2031-03-18T20:00"}, merge=True)
        listed = await (await sign_in()).open(f"/console/series/{series}")
        assert re.findall(r">(edited|moved)<", listed) == ["edited"]


async def test_a_date_with_its_own_title_is_compared_with_its_series():
    async with running_console() as (platform, _, sign_in):
        _, (first, second, *_) = await webinars(platform)
        await second.call("PATCH", title="Storage")
        for date in (first, second):
            await date.order()
        assert "beside=none" in await (await sign_in()).open(second.console)


async def test_the_first_date_follows_the_branding_of_its_series():
    async with running_console() as (platform, _, sign_in):
        series, (first, *_) = await webinars(platform)
        await first.call("PATCH", title="Storage")
        browser, path = await sign_in(), f"/console/events/{series}/branding"
        form = form_of(await browser.open(path)) | {"colour": "#aa3300"}
        await browser.client.post(path, data=form, files={"logo": ("", b"")})
        assert (await first.call("GET", "/branding"))["colour"] == "#aa3300"


async def test_pages_with_times_of_online_dates_name_the_zone():
    async with running_platform() as platform:
        series, dates = await webinars(platform, changeable_until=2)
        choice = f"/e/acme/{series}/dates"
        for path in (
            f"/e/acme/{series}",
            choice,
            f"{choice}?d.{dates[0].id}=1&d.{dates[1].id}=1&n.std=1&step=details",
            f"/e/{dates[0].id}?n.std=1&step=details",
            f"/r/{(await dates[0].order())['link']}/date",
            "/e/acme",
        ):
            assert "Berlin time" in await page(platform, path), path
        on_site = await create_weekly_series(platform)
        assert "Berlin time" not in await page(platform, f"/e/acme/{on_site}/dates")


async def test_a_pass_for_online_dates_names_the_zone():
    async with running_platform() as platform:
        _, sale = await create_pass_sale(platform, venue="Boathouse", join_url=STREAM)
        assert "Berlin time" in await page(platform, f"/r/{await buy_pass(platform, sale)}")


@pytest.mark.parametrize("is_patched", [False, True])
async def test_a_corrected_zone_reaches_a_postponed_date_and_the_passes(is_patched):
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform, windows=[{"closes_at": "2031-03-18T17:00:00+01:00"}])
        first, postponed, *_ = await date_clients(platform, series)
        await buy_pass(platform, sale)
        await postponed.order(payment="at_door")
        await postponed.call("POST", "/postpone", notify=True)
        reschedule = {"starts_at": TIMES["starts_at"], "time_zone": NEW_YORK}
        change = {"patch": {"time_zone": NEW_YORK}} if is_patched else {"reschedule": reschedule}
        await change_all(platform, series, first, **change)
        assert (await postponed.call("GET"))["undated"]
        moved = await postponed.call("POST", "/reschedule", starts_at="2031-05-06T19:00")
        assert moved["start_time"] == "2031-05-06T19:00:00-04:00"
        assert is_patched or moved["windows"][0]["closes_at"].startswith("2031-05-06T21:00")
        passes = await EventClient(platform, sale).call("GET")
        assert (passes["time_zone"], passes["status"]) == (NEW_YORK, "open")


async def test_open_sale_preselects_edited_drafts_and_keeps_their_edits():
    async with running_console() as (platform, _, sign_in):
        series, dates = await webinars(platform, open=False)
        await dates[0].call("PATCH", title="First", categories=[TICKET | {"summary": "For all"}])
        await dates[1].call("PATCH", categories=[TICKET | {"title": "Own"}])
        await dates[2].call("PATCH", title="Not ready")
        await dates[3].call("POST", "/open")
        await dates[3].call("POST", "/close")
        browser = await sign_in()
        form = form_of(await browser.open(f"/console/series/{series}/later?what=open&event={dates[0].id}"))
        assert [form[f"also.{date.id}"] for date in dates[1:3]] == ["1", "1"]
        await browser.send(form | {f"also.{dates[2].id}": ""})
        await wait_for_series(platform, series)
        listed = await fetch_dates(platform, series)
        assert [date["status"] for date in listed] == ["open", "open", "draft", "closed", "open", "open"]
        assert [date["by_hand"] for date in listed] == [True, True, True, False, False, False]
        (own,) = (await dates[1].call("GET"))["categories"]
        assert (own["title"]["values"], own["summary"]["values"]) == ({"en": "Own"}, {"en": "For all"})


async def test_the_api_opens_no_edited_draft_by_default():
    async with running_platform() as platform:
        series, dates = await webinars(platform, open=False)
        await dates[1].call("PATCH", title="Not ready")
        await change_all(platform, series, dates[0], what="open")
        assert [date["status"] for date in await fetch_dates(platform, series)][:3] == [
            "open",
            "draft",
            "open",
        ]


@pytest.mark.parametrize(
    "moves", [None, {"b": ["04-15", "04-22"]}, {"a": ["04-15"], "c": ["03-18", "04-01"]}]
)
async def test_a_duplicate_of_a_course_has_the_planned_rhythm(moves):
    """Without `moves`, the course is a snapshot in which rules 15 moved day b and kept no planned start."""

    def period(day, ends="21:00"):
        return {"starts_at": f"2031-{day}T19:00", "ends_at": f"2031-{day}T{ends}"}

    async with running_console(snapshot="" if moves else "series/moved-day") as (platform, _, sign_in):
        if moves:
            days = [
                {"key": key} | period(day)
                for key, day in zip("abcd", ("03-18", "03-25", "04-01", "04-08"), strict=True)
            ]
            course = await open_event_client(
                platform, starts_at=days[0]["starts_at"], ends_at=days[-1]["ends_at"], days=days
            )
            for key, targets in moves.items():
                for target in targets:
                    await course.call("POST", f"/days/{key}/move", **period(target, "22:00"))
        else:
            course = EventClient(platform, platform.recorded["event"])
        browser = await sign_in()
        await browser.send(
            form_of(await browser.open(f"{course.console}/copy")) | {"begins": "2031-09-02T19:00"}
        )
        copy = await EventClient(platform, browser.page.url.path.rpartition("/")[2]).call("GET")
        assert [{name: day[name] for name in ("starts_at", "ends_at")} for day in copy["days"]] == [
            period(day) for day in ("09-02", "09-09", "09-16", "09-23")
        ]
