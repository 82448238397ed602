"""Tests keeping membership lists by hand and importing them, through the API."""

import pytest

from tests.support.memberships.lists import LISTS, Club, json_of
from tests.support.platform import running_platform
from veltrix.domain import limits
from veltrix.foundation.web.authentication import new_api_key
from veltrix.ports.access import Scope

LAST_YEAR = """Name,E-mail,Until
Pierre Curie,curie@example.org,2027-12-31
Marie Curie,curie@example.org,2027-12-31
Lise Meitner,lise@example.org,2027-06-30
Otto Hahn,otto@example.org,2027-12-31
"""
THIS_YEAR = """Name,E-mail,Until
Marie Skłodowska,Curie@example.org,2027-12-31
Irène Curie,curie@example.org,2027-12-31
Lise Meitner,lise@example.org,2027-06-30
Max Planck,,2027-12-31
"""


@pytest.fixture
async def platform():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        yield platform


@pytest.fixture
async def club(platform):
    return await Club.create(platform.organizer)


def names(report, result):
    return sorted(person["name"] for person in report[result]["people"])


def faulty_fields(response):
    assert response.status_code == 422, response.text
    return [error["field"] for error in response.json()["errors"]]


async def test_domains_are_stored_in_their_canonical_form(club):
    body = {"name": "University", "domains": ["@Uni.Example.org", "uni.example.org", "bücher.example.org"]}
    saved = json_of(await club.client.put(club.path, json=body))
    assert saved["domains"] == ["uni.example.org", "xn--bcher-kva.example.org"]
    refused = await club.client.put(club.path, json={"name": " ", "domains": ["ada@example.org"]})
    assert faulty_fields(refused) == ["/name", "/domains/0"]


async def test_a_family_counts_twice_and_adding_a_person_again_renews_the_membership(club):
    await club.add("curie@example.org", "Pierre Curie")
    marie = await club.add("curie@example.org", "Marie Curie", last_day="2026-12-31")
    assert json_of(await club.client.get(club.path))["current"] == 1
    renewed = await club.add("Curie@example.org", "marie curie", last_day="2027-12-31")
    assert renewed["id"] == marie["id"]
    assert json_of(await club.client.get(club.path))["current"] == 2


async def test_a_membership_keeps_its_id_when_it_is_corrected_ended_and_resumed(club):
    ada = await club.add("ada@example.com", "Ada", last_day="2027-12-31")
    corrected = json_of(await club.change(ada, email="ada@example.org", last_day=None))
    assert await club.memberships() == [corrected] == [ada | {"email": "ada@example.org", "last_day": None}]
    assert not json_of(await club.change(ada, ended=True))["current"]
    assert json_of(await club.change(ada, ended=False)) == corrected
    assert faulty_fields(await club.change(ada, email="ada")) == ["/email"]
    assert (await club.client.delete(f"{club.path}/memberships/{ada['id']}")).status_code == 204
    assert await club.memberships() == []


async def test_memberships_are_searched_and_paged_by_name(club):
    await club.import_file(THIS_YEAR)
    assert [each["name"] for each in await club.memberships(q="irene CURIE@")] == ["Irène Curie"]
    page = json_of(await club.client.get(f"{club.path}/memberships", params={"limit": 2}))
    assert ([each["name"] for each in page["items"]], page["total"]) == (["Irène Curie", "Lise Meitner"], 3)
    assert [each["name"] for each in await club.memberships(cursor=page["next_cursor"])] == [
        "Marie Skłodowska"
    ]


async def test_a_preview_shows_what_a_second_import_changes_and_changes_nothing(club):
    await club.import_file(LAST_YEAR)
    before = await club.memberships()
    report = json_of(await club.send_file("preview", THIS_YEAR, end_missing=True))
    assert [names(report, result) for result in ("added", "updated", "missing", "skipped")] == [
        ["Irène Curie"],
        ["Marie Skłodowska"],
        ["Otto Hahn", "Pierre Curie"],
        ["Max Planck"],
    ]
    assert (report["unchanged"], report["skipped"]["people"][0]["row"]) == (1, 5)
    assert await club.memberships() == before


async def test_the_missing_are_ended_only_on_request_and_return_with_a_later_file(club, platform):
    await club.import_file(LAST_YEAR)
    await club.import_file(THIS_YEAR)
    assert len(await club.current_names()) == 5
    await club.import_file(THIS_YEAR, end_missing=True)
    assert await club.current_names() == ["Irène Curie", "Lise Meitner", "Marie Skłodowska"]
    assert names(await club.import_file(LAST_YEAR), "updated") == ["Marie Curie", "Otto Hahn", "Pierre Curie"]
    assert len(await club.current_names()) == 5
    assert (await platform.notification_settings.counts())["orders"] == 0, "nobody gets a mail"


async def test_a_person_counts_once_but_rows_without_names_each_count(club):
    rows = "Name,Mail,Until\nAda,a@example.org,2026\nADA,a@example.org,2027\n,b@example.org,\n,b@example.org,"
    report = await club.import_file(rows)
    assert [(person["row"], person["reason"]) for person in report["skipped"]["people"]] == [(2, "duplicate")]
    assert await club.current_names() == ["ADA", "", ""]
    assert (await club.import_file(rows))["unchanged"] == 3


async def test_a_file_without_dates_keeps_the_last_days_unless_one_is_given(club):
    await club.add("ada@example.org", "Ada", last_day="2026-12-31")
    assert (await club.import_file("ada@example.org"))["expired"] == 1
    await club.import_file("ada@example.org", last_day="2027-12-31")
    assert [(each["name"], each["last_day"]) for each in await club.memberships()] == [("Ada", "2027-12-31")]


async def test_a_mistyped_date_ends_nobody_but_a_former_member_is_missing(club):
    await club.import_file("Name,Mail\nAda,ada@example.org\nOtto,otto@example.org")
    rows = "Name,Mail,Until,Status\nAda,ada@example.org,31.13.2027,active\nOtto,otto@example.org,,resigned"
    await club.import_file(rows, end_missing=True)
    assert await club.current_names() == ["Ada"]


async def test_ambiguous_dates_and_a_wrong_address_column_are_refused(club):
    rows = "Name,Mail,Until\nAda,ada@example.org,03/10/2027"
    assert json_of(await club.send_file("preview", rows))["ambiguous_dates"]
    assert faulty_fields(await club.send_file("import", rows)) == ["/dates"]
    await club.import_file(rows, dates="month_first")
    refused = await club.send_file("import", rows, columns={"A": "email"}, end_missing=True)
    assert faulty_fields(refused) == ["/columns"]
    assert [(each["last_day"], each["current"]) for each in await club.memberships()] == [
        ("2027-03-10", True)
    ]
    assert faulty_fields(await club.upload("Name\nAda")) == [""]


async def test_an_export_is_safe_to_open_and_imports_without_a_change(club):
    await club.import_file(LAST_YEAR)
    await club.add("formula@example.org", "=SUM(A1)")
    await club.change(await club.add("former@example.org", "Former"), ended=True)
    exported = (await club.client.get(f"{club.path}/export")).content
    assert b"'=SUM(A1),formula@example.org,,active" in exported
    before = await club.memberships()
    await club.import_file(exported, end_missing=True)
    assert await club.memberships() == before


async def test_limits_refuse_the_whole_change(club, monkeypatch):
    monkeypatch.setattr(limits, "MEMBERSHIP_LISTS_MAX", 1)
    assert faulty_fields(await club.client.post(LISTS, json={"name": "Second"})) == [""]
    monkeypatch.setattr(limits, "MEMBERSHIPS_PER_LIST_MAX", 4)
    await club.add("ada@example.org", "Ada")
    assert faulty_fields(await club.send_file("import", LAST_YEAR)) == [""]
    monkeypatch.setattr(limits, "MEMBERSHIPS_PER_ADDRESS_MAX", 1)
    assert faulty_fields(await club.send_file("import", THIS_YEAR)) == ["/email"]
    assert await club.current_names() == ["Ada"]


async def test_a_team_member_who_is_limited_to_events_sees_no_list(club, platform):
    key, secret = new_api_key("acme", [Scope.READ, Scope.WRITE], platform.entropy, platform.clock)
    platform.add_member_key(key, [await platform.open_event()])
    assert (await platform.client(secret).get(f"{club.path}/memberships")).status_code == 403
