"""Tests importing guests without an e-mail address."""

import pytest

from tests.support.console.browsing import running_console
from tests.support.imports.files import CAPACITY_100, import_file, preview, registered_people, report_of
from tests.support.platform import running_platform
from tests.support.work import lines_at_most
from veltrix.features.imports.duplicates import NO_ADDRESS, DuplicateFinder, RowIdentity
from veltrix.foundation.schemas.personal_data import decrypt_payloads

ACCEPT = "?missing_email=accept"
GUESTS = "Name,Email\nAnn Lee,ann@example.org\nAnn Lee,\nJan Meyer,-\nJan Meyer,n/a\n"


async def results(platform, event, text, query=ACCEPT):
    rows, _ = await import_file(platform, event, text.encode(), query=query)
    return [row["result"] for row in rows]


async def test_guests_without_an_address_need_the_option_and_are_imported_once():
    async with running_platform() as platform:
        event = await platform.open_event(**CAPACITY_100, categories=[{"key": "std"}])
        assert await results(platform, event, GUESTS, "?dry_run=true") == ["accepted", *["invalid"] * 3]
        assert await results(platform, event, GUESTS, f"{ACCEPT}&dry_run=true") == ["accepted"] * 4
        assert await results(platform, event, GUESTS) == ["accepted"] * 4
        longer = (
            GUESTS.replace("Jan Meyer,-", "Jan Maier,\nJan Meyer,-")
            + "Jan Meyer,\nEva,eva.org\nTotal,\n---,\n"
        )
        assert await results(platform, event, longer) == [
            *("refused", "refused", "accepted", "refused", "refused"),
            *("accepted", "invalid", "invalid", "invalid"),
        ]
        assert len(await registered_people(platform, event)) == 6


async def test_interrupted_import_continues_with_a_namesake():
    async with running_platform() as platform:
        event = await platform.open_event(**CAPACITY_100, categories=[{"key": "std"}])
        for content in b"Name\nAnn Lee\n", b"Name\nAnn Lee\nAnn Lee\n":
            rows, _ = await import_file(
                platform, event, content, query=ACCEPT, **{"idempotency-key": "list-1"}
            )
        assert [(row["result"], row["replayed"]) for row in rows] == [("accepted", True), ("accepted", False)]


@pytest.mark.parametrize("contact", [{"name": "Anne Leigh"}, {"email": "ann@example.org"}])
async def test_corrected_guest_is_still_recognized(contact):
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(categories=[{"key": "std"}])
        (row,), _ = await import_file(platform, event, b"Name\nAnn Lee\n", query=ACCEPT)
        path = f"/v1/registrations/{row['registration']}"
        response = await platform.organizer.patch(path, json={"contact": contact})
        assert response.status_code == 200, response.text
        assert await results(platform, event, "Name\nAnn Lee\n") == ["refused"]


@pytest.mark.parametrize(
    "text", ["Guests, 2027\n\nTable;Name\n1;Lee, Ann\n2;Chen, Bo\n", "Our guests\nName\nAnn Lee\nBo Chen\n"]
)
async def test_list_without_a_column_of_addresses_is_read_below_its_title(text):
    async with running_platform() as platform:
        event = await platform.open_event(categories=[{"key": "std"}])
        await results(platform, event, text)
        assert {name for name, *_ in await registered_people(platform, event)} == {"Ann Lee", "Bo Chen"}


async def test_the_console_asks_for_the_names_and_offers_guests_without_an_address():
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**CAPACITY_100)
        member = await sign_in()
        content = b"Job title,Azubi,Email\nHead Nurse,Ann Lee,a1@example.org\nData Analyst,Bo Chen,\n"
        upload, _ = await preview(platform, event, content)
        page = await member.open(f"/console/events/{event}/lists/{upload['id']}")
        assert "Choose the column with the names." in page and "without an e-mail address (1)" in page
        await member.send({"column.B": "name", "column.C": "email", "category": "std", "missing_email": "1"})
        job = {"id": member.page.url.path.rpartition("/")[2]}
        assert [row["result"] for row in await report_of(platform, job)] == ["accepted"] * 2
        assert (await platform.organizer.get(f"/v1/jobs/{job['id']}")).json()["mails"] == 1


async def test_only_guests_with_an_address_are_mailed():
    async with running_platform() as platform:
        event = await platform.open_event(**CAPACITY_100, categories=[{"key": "std"}])
        rows, _ = await import_file(platform, event, GUESTS.encode(), query=ACCEPT)
        orders = [await platform.ledger.registration(row["registration"]) for row in rows]
        people = await decrypt_payloads(platform.vault, event, [order.payload for order in orders])
        assert [(person.email, person.quiet) for person in people] == [
            ("ann@example.org", False),
            *[("", True)] * 3,
        ]


@pytest.mark.parametrize("query", ["", ACCEPT, "?dry_run=true"])
async def test_guest_whose_row_has_gained_an_address_gets_no_second_ticket(query):
    async with running_platform() as platform:
        event = await platform.open_event(**CAPACITY_100, categories=[{"key": "std"}])
        (guest,), _ = await import_file(platform, event, b"Name\nAnn Lee\n", query=ACCEPT)
        updated = b"Name,Email\nAnn Lee,ann@example.org\nAnn Lee,namesake@example.org\n"
        rows, _ = await import_file(platform, event, updated, query=query)
        (skipped,) = [row for row in rows if row["result"] != "accepted"]
        assert skipped["registration"] == guest["registration"]
        assert "already a guest without an e-mail address" in str(skipped["errors"])


@pytest.mark.parametrize("headers", [{}, {"idempotency-key": "list-1"}])
async def test_namesake_with_an_address_is_imported_while_the_guest_is_still_listed(headers):
    async with running_platform() as platform:
        event = await platform.open_event(**CAPACITY_100, categories=[{"key": "std"}])
        first = b"Name,Email\nAnn Lee,\n"
        for content in first, first + b"Ann Lee,ann@example.org\n":
            rows, _ = await import_file(platform, event, content, query=ACCEPT, **headers)
        assert rows[1]["result"] == "accepted"
        assert len(await registered_people(platform, event)) == 2


async def test_postponement_counts_only_mailboxes_and_reports_the_guests_without_one():
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**CAPACITY_100, categories=[{"key": "std"}])
        await results(platform, event, GUESTS + "Bob Lee,ann@example.org\n")
        impact = (await platform.organizer.get(f"/v1/events/{event}/postpone-impact")).json()
        assert (impact["people"], impact["calendars"], impact["without_address"]) == (1, 1, 3)
        member = await sign_in()
        page = await member.open(f"/console/events/{event}/postpone")
        assert "1 person gets an e-mail" in page and "3 guests have no e-mail address" in page


async def test_the_import_page_asks_only_for_a_name_in_each_row():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        member = await sign_in()
        assert "with a name in each row" in await member.open(f"/console/events/{event}/files")


@pytest.mark.extended
async def test_the_search_for_duplicates_is_linear_even_if_all_guests_have_one_name():
    count = 300
    async with running_platform() as platform:
        event = await platform.open_event(
            pools=[{"key": "main", "capacity": 300}], categories=[{"key": "std"}]
        )
        assert await results(platform, event, "Name\n" + "Ann Lee\n" * count) == ["accepted"] * count
        base = platform.service.foundation
        cached_event = await base.event_cache.find(event)
        stranger = RowIdentity("person", "bo li", "bo li", ("std",), "command")
        finder = DuplicateFinder(base.ports, base.submitter.gateway, cached_event, [stranger])
        with lines_at_most(100 * count):
            await finder.load_guests()
        rows = [RowIdentity(NO_ADDRESS, "ann lee", "ann lee", ("std",), f"row-{n}") for n in range(2 * count)]
        finder = DuplicateFinder(base.ports, base.submitter.gateway, cached_event, rows)
        await finder.load_guests()
        with lines_at_most(100 * len(rows)):
            matches = [await finder.find_match(row) for row in rows]
        assert len({match.id for match in matches[:count]}) == count and not any(matches[count:])
