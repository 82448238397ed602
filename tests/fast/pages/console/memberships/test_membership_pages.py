"""Tests the console's pages for membership lists."""

from html import unescape

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.memberships.buying import ADA, CLUB, club_event, create_club, prove
from tests.support.memberships.lists import Club, json_of
from tests.support.platform import order_body
from tests.support.site.order_page import main_text
from veltrix.domain import limits
from veltrix.ports.members import Role


@pytest.fixture
async def console():
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        yield platform, sign_in


def words_of(page):
    return " ".join(page.split())


async def upload(browser, club, content):
    await browser.open(f"/console/memberships/{club.id}/import")
    browser.page = await browser.client.post(
        browser.page.url.path,
        data=browser.hidden_fields(),
        files={"file": ("members.csv", content.encode())},
        follow_redirects=True,
    )
    return unescape(browser.page.text)


async def test_a_list_is_created_and_a_membership_is_added_ended_and_deleted(console):
    platform, sign_in = console
    owner = await sign_in()
    assert 'href="/console/memberships"' in await owner.open("/console/people")
    await owner.open("/console/memberships/new")
    assert "“uni” is not a domain" in await owner.send({"name": "Rowers", "domains": "uni"})
    assert "uni.example.org" in await owner.send({"name": "Rowers", "domains": "@uni.example.org,"})
    page = owner.page.url.path
    await owner.open(f"{page}/add")
    listed = await owner.send({"email": "ada@example.org", "name": "<Ada>", "last_day": "2027-12-31"})
    assert "&lt;Ada&gt;" in listed and "Until 31 December" in words_of(listed)

    (ada,) = await Club(platform.organizer, page.rpartition("/")[2]).memberships()
    entry = f"{page}/entries/{ada['id']}"
    assert f'href="{entry}"' in await owner.open("/console/people/person?email=ada@example.org")
    listed = await owner.send(form_of(await owner.open(entry)) | {"ended": "1"})
    assert "Ended 13 January" in words_of(listed)
    await owner.open(entry)
    assert "Nobody is on this list" in await owner.send({"action": "delete"})
    assert "No membership lists yet" in await owner.send({})


async def test_an_import_waits_for_a_preview_of_the_final_choices(console):
    platform, sign_in = console
    club, owner = await Club.create(platform.organizer), await sign_in()
    await club.add("otto@example.org", "Otto")
    assert "no column with e-mail addresses" in await upload(owner, club, "Name\nAda")
    preview = await upload(owner, club, "Name,Mail,Dues\nAda,ada@example.org,03/10/2027\nMax,,")
    for text in (
        "1 new membership",
        "Row 3 has no e-mail address",
        "1 current membership is not in the file",
    ):
        assert text in preview

    changes = {"column_C": "last_day", "end_missing": "1"}
    assert "either of two months" in await owner.send(form_of(owner.page.text) | changes)
    preview = await owner.send(form_of(owner.page.text) | {"dates": "month_first"})
    assert "Until 10 March" in words_of(preview)
    assert await club.current_names() == ["Otto"]
    assert "The file is imported" in await owner.send(form_of(owner.page.text))
    assert await club.current_names() == ["Ada"]


async def test_a_viewer_only_reads_and_a_limited_team_member_sees_no_lists(console):
    platform, sign_in = console
    club = await Club.create(platform.organizer)
    await club.add("ada@example.org", "Ada")
    page = await (await sign_in(Role.VIEWER)).open(f"/console/memberships/{club.id}")
    assert "ada@example.org" in page and "/import" not in page and "/entries/" not in page
    limited = await sign_in(Role.MANAGER, events=(await platform.open_event(),))
    assert "/console/memberships" not in await limited.open("/console/people")
    assert "ada@" not in await limited.open(f"/console/memberships/{club.id}")
    assert limited.page.status_code == 403


async def test_a_limited_team_member_does_not_learn_that_a_buyer_is_a_member(console):
    platform, sign_in = console
    await create_club(platform, ADA)
    event = await platform.open_event(**club_event())
    json_of(await platform.register(event, order_body()))
    await prove(platform, event)
    limited = await sign_in(Role.MANAGER, events=(event,))
    page = await limited.open(f"/console/people/person?email={ADA}")
    assert ADA in page and "Club members" not in page and "membership" not in page.lower()


async def test_the_refused_deletion_of_a_list_names_the_event_that_requires_it(console):
    platform, sign_in = console
    await create_club(platform)
    await platform.open_event(title="Regatta", **club_event())
    owner = await sign_in()
    await owner.open(f"/console/memberships/{CLUB}")
    await owner.send({})
    page = await owner.send({})
    assert owner.page.status_code == 422 and "“Regatta”" in page


async def test_today_is_the_day_in_the_time_zone_of_the_events(console):
    platform, sign_in = console
    await platform.open_event(time_zone="America/Los_Angeles")
    club = await Club.create(platform.organizer)
    await club.add("ada@example.org", "Ada", last_day="2027-01-13")
    wall_clock.advance(limits.DAY_MS - platform.clock.now_ms() % limits.DAY_MS)  # 16:00 in Los Angeles
    await club.change(await club.add("otto@example.org", "Otto"), ended=True)

    assert await club.current_names() == ["Ada"]
    assert json_of(await platform.organizer.get(club.path))["current"] == 1
    report = json_of(await club.send_file("preview", "Name,Mail,Until\nBo,bo@example.org,2027-01-13"))
    assert (report["expired"], report["missing"]["count"]) == (0, 1)
    owner = await sign_in()
    for path in (f"/console/memberships/{club.id}", "/console/people/person?email=otto@example.org"):
        assert "Ended 13 January" in words_of(await owner.open(path))


async def test_the_preview_names_the_columns_that_it_leaves_out(console):
    platform, sign_in = console
    club, owner = await Club.create(platform.organizer), await sign_in()
    assert "Not imported" not in await upload(owner, club, "Name,Mail\nAda,ada@example.org")
    preview = await upload(owner, club, "Name,Mail,Joined,Boat\nAda,ada@example.org,2020-03-01,Eight")
    assert "Not imported: Joined, Boat" in preview


async def test_the_erasure_of_a_shared_address_names_its_members(console):
    platform, sign_in = console
    club = await Club.create(platform.organizer)
    for name in "Ada", "Byron":
        await club.add(ADA, name)
    page = await (await sign_in()).open(f"/console/people/person/erase?email={ADA}")
    assert "Club members · Ada" in page and "Club members · Byron" in page


async def test_people_finds_members_without_orders_unless_the_reader_is_limited(console):
    platform, sign_in = console
    club, event = await Club.create(platform.organizer), await platform.open_event()
    await club.add(ADA, "Ada Rower")
    await club.add("otto@example.org", "Otto Rower")
    await club.add("bo@example.org", "Bo Thrower")
    json_of(await platform.register(event, order_body("Ada")))
    found = json_of(await platform.organizer.get("/v1/people", params={"q": "row"}))["items"]
    assert [(person["name"], person["orders"]) for person in found] == [("Ada Rower", 1), ("Otto Rower", 0)]
    assert "person?email=otto" in await (await sign_in()).open("/console/people?q=otto")
    limited = await sign_in(Role.MANAGER, events=(event,))
    assert "@example.org" not in main_text(await limited.open("/console/people?q=row"))
