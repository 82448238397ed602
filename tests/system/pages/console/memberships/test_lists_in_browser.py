"""Browser test of a treasurer who sets up a membership list on a phone."""

import json

from tests.support.browser import browser
from tests.support.console.in_browser import check_page, served_console

FIRST_FILE = """Name;Vorname;E-Mail;Bezahlt bis
Curie;Marie;curie@example.org;31.12.2099
Curie;Pierre;curie@example.org;31.12.2099
Hahn;Otto;otto.hahn.with.a.long.address@chemistry.example.org;
"""
SECOND_FILE = """Name;Vorname;E-Mail;Bezahlt bis
Curie;Marie;curie@example.org;31.12.2098
Meitner;Lise;lise@example.org;30.06.2099
Planck;Max;;
"""
CHOOSE_FILE = """{
  const transfer = new DataTransfer(), input = document.querySelector("dialog[open] [type=file]");
  transfer.items.add(new File([CONTENT], "members.csv"));
  input.files = transfer.files;
  input.dispatchEvent(new Event("change", {bubbles: true}));
}"""
PAGE_TEXT = "document.querySelector('main').innerText"


async def upload(tab, button, content):
    await tab.open_dialog(button)
    await check_page(tab)
    await tab.run(CHOOSE_FILE.replace("CONTENT", json.dumps(content)))
    await tab.until("document.querySelector('[name=previewed]')")
    await check_page(tab)


async def test_a_list_is_created_imported_twice_and_edited(tmp_path):
    async with served_console() as (platform, url, sign_in):
        await platform.wait_for_rules_adoption()
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(sign_in)
            await tab.leave("document.querySelector('form button').click()")
            await tab.open(f"{url}/console/people")
            await tab.follow("Membership lists")
            await check_page(tab)
            await tab.open_dialog("New membership list")
            await tab.fill({"Name": "Club members"})
            await check_page(tab)
            await tab.follow("Create list")
            await check_page(tab)

            await upload(tab, "Import a spreadsheet", FIRST_FILE)
            await tab.follow("Import 3 rows")
            await upload(tab, "Import", SECOND_FILE)
            await tab.click("End the 2 memberships that are not in the file")
            await tab.follow("Import 2 rows")
            assert "2 current memberships" in await tab.run(PAGE_TEXT)
            await check_page(tab)

            await tab.open_dialog("Lise Meitner")
            await check_page(tab)
            await tab.follow("Orders and personal data")
            assert "Club members" in await tab.run(PAGE_TEXT)
            await check_page(tab)
