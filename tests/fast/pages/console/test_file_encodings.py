"""Each preview of a file that is not Unicode names the encoding, shows samples, and offers others."""

from html import unescape

import pytest

from tests.support.bulk_actions import run_bulk_job
from tests.support.console.browsing import running_console
from tests.support.imports.files import registered_people
from tests.support.memberships.lists import Club
from tests.support.payments.transfers import TRANSFER_PAYMENT

pytestmark = pytest.mark.extended

PEOPLE = "Name;Email\r\nMichał Wąsik;m@example.org\r\n"
PLAN = "Section;Row;Seat\r\nMichał Wąsik;A;1\r\nBalkon;B;1\r\n"
STATEMENT = "Date;Name;Purpose;Amount\r\n2027-01-11;Michał Wąsik;Bilet;25,00\r\n"
UNKNOWN_STATEMENT = "Aa;Bb;Cc;Dd\r\n2027-01-11;Michał Wąsik;25,00;99,00\r\n"
POLISH = {"encoding": "windows-1250"}


async def upload(browser, path, file, **fields):
    await browser.open(path)
    data = {"csrf": browser.hidden_fields()["csrf"], **fields}
    browser.page = await browser.client.post(
        path, data=data, files={"file": ("a.csv", file)}, follow_redirects=True
    )
    return browser.page.text


async def upload_and_see_wrong_guess(browser, path, text, **fields):
    assert "was read as" not in await upload(browser, path, text.encode(), **fields)
    page = unescape(await upload(browser, path, text.encode("cp1250"), **fields))
    assert "was read as windows-1252" in page
    assert "<bdi>Micha³ W¹sik</bdi>" in page
    assert "windows-1250: Michał Wąsik" in page


def reads_polish(page):
    return "was read as windows-1250" in page and "<bdi>Michał Wąsik</bdi>" in page


async def test_guests_are_imported_in_the_chosen_encoding():
    async with running_console() as (platform, _, sign_in):
        event, owner = await platform.open_event(), await sign_in()
        await upload_and_see_wrong_guess(owner, f"/console/events/{event}/files", PEOPLE)
        assert reads_polish(await owner.send(POLISH | {"action": "encoding"}))
        await owner.send(POLISH | {"column.A": "name", "column.B": "email", "category": "std"})
        await run_bulk_job(platform, {"id": owner.page.url.path.rpartition("/")[2]})
        assert [name for name, _, _ in await registered_people(platform, event)] == ["Michał Wąsik"]


async def test_memberships_are_imported_in_the_encoding_that_was_previewed():
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        club, owner = await Club.create(platform.organizer), await sign_in()
        await upload_and_see_wrong_guess(owner, f"/console/memberships/{club.id}/import", PEOPLE)
        choices = POLISH | {"column_A": "name", "column_B": "email"}
        assert reads_polish(await owner.send(choices))
        assert await club.current_names() == []
        await owner.send(choices)
        assert await club.current_names() == ["Michał Wąsik"]


async def test_seating_plan_is_read_again_without_the_file():
    async with running_console() as (platform, _, sign_in):
        path, owner = f"/console/events/{await platform.open_event()}/seating/import", await sign_in()
        await upload_and_see_wrong_guess(owner, path, PLAN)
        page = await upload(owner, path, b"", content=owner.hidden_fields()["content"], **POLISH)
        assert reads_polish(page)
        assert "= Michał Wąsik" in page


async def test_bank_statement_is_previewed_in_the_chosen_encoding():
    async with running_console() as (platform, _, sign_in):
        event, owner = await platform.open_event(**TRANSFER_PAYMENT), await sign_in()
        path = f"/console/events/{event}/payments/files"
        await upload_and_see_wrong_guess(owner, path, STATEMENT, action="check")
        assert reads_polish(await upload(owner, path, STATEMENT.encode("cp1250"), action="check", **POLISH))
        await upload_and_see_wrong_guess(owner, path, UNKNOWN_STATEMENT, action="check")
        page = await owner.send(POLISH | {"column.B": "text", "column.C": "amount", "action": "check"})
        assert reads_polish(page)
        assert '<span dir="auto">Michał Wąsik</span>' in page
