"""Browser tests of the shared dialogs and menus, using the console's team page."""

from __future__ import annotations

import pytest

from tests.support.browser import browser
from tests.support.console.in_browser import check_page, served_console

DIALOG_TEXT = "document.querySelector('dialog[open]')?.innerText ?? ''"
FOCUSED_NAME = (
    "document.activeElement.name || document.activeElement.innerText || document.activeElement.ariaLabel"
)
MAIN_TEXT = "document.querySelector('main').innerText"
NAME_FIELD_VALUE = "document.querySelector('[name=name]').value"
GRACE = {"Name": "Grace Hopper", "E-mail address": "grace@example.org"}


@pytest.fixture
async def team_page(tmp_path):
    """A tab in which an owner has opened the team's page, and the site's address."""
    with browser(tmp_path) as tab:
        async with served_console() as (_, url, link):
            await tab.emulate(width=1280, dark=False, language="en")
            await tab.open(link)
            await tab.follow("Sign in")
            await tab.open(f"{url}/console/team")
            yield tab, url


@pytest.mark.parametrize(("width", "dark"), [(1280, False), (320, True)])
async def test_a_dialog_shows_errors_results_and_questions_above_its_page(team_page, width, dark):
    """The focus goes to the error and returns to the opener, and a redirect ends in a toast."""
    tab, _ = team_page
    await tab.emulate(width=width, dark=dark, language="en")
    await tab.open_dialog("Invite member")
    await check_page(tab)
    await tab.press("Escape")
    await tab.until("!document.querySelector('dialog')")
    assert await tab.run(FOCUSED_NAME) == "Invite member"

    await tab.open_dialog("Invite member")
    await tab.fill(GRACE | {"E-mail address": "grace@example"})
    await tab.open_dialog("Invite")
    assert (await tab.run(FOCUSED_NAME), await tab.run(NAME_FIELD_VALUE)) == ("email", "Grace Hopper")
    assert await tab.violations() == []
    tab.errors.clear()  # the browser reports the status 4xx
    await tab.fill(GRACE)
    await tab.run(
        "{ const form = document.querySelector('dialog form'); form.requestSubmit(); form.requestSubmit(); }"
    )
    await tab.until("!document.querySelector('[aria-busy]')")
    assert "can sign in with this link" in await tab.run(DIALOG_TEXT)
    await tab.follow("Close")

    await tab.run("document.querySelector('[popovertarget=member-2]').focus()")
    await tab.press("Enter")
    await tab.press("ArrowDown")
    assert await tab.run(FOCUSED_NAME) == "Change"
    await check_page(tab)
    await tab.open_dialog("Remove from team")
    assert "Remove Grace Hopper from the team?" in await tab.run(DIALOG_TEXT)
    await tab.click("Go back")
    await tab.until("!document.querySelector('dialog')")
    assert await tab.run(FOCUSED_NAME) == "More: Grace Hopper"
    await tab.open_dialog("Grace Hopper")  # the row
    await tab.follow("Save")
    assert await tab.run("document.querySelector('.toast').innerText") == "Saved."
    assert await tab.run("location.pathname + location.search") == "/console/team"
    await check_page(tab)


async def test_dialog_keeps_typed_values_when_offline_or_signed_out(team_page):
    tab, url = team_page
    await tab.open_dialog("Invite member")
    await tab.fill(GRACE)
    await tab.offline(True)
    await tab.open_dialog("Invite")
    assert "Check your connection" in await tab.run(DIALOG_TEXT)
    assert await tab.run(NAME_FIELD_VALUE) == "Grace Hopper"
    await tab.offline(False)
    await tab.run(f"fetch('{url}/console/sign-out', {{ method: 'POST', body: new URLSearchParams() }})")
    await tab.open_dialog("Invite")
    assert "You are signed out" in await tab.run(DIALOG_TEXT)
    assert await tab.run(NAME_FIELD_VALUE) == "Grace Hopper"
    await tab.click("Close")
    await tab.until("!document.querySelector('dialog')")
    await tab.follow("Invite member")
    assert await tab.run("location.pathname") == "/console/sign-in"


async def test_without_scripts_a_dialog_is_a_page(team_page):
    tab, url = team_page
    await tab.open(f"{url}/console/team/new")
    await check_page(tab)
    await tab.allow_scripts(False)
    await tab.open(f"{url}/console/team")
    await tab.follow("Invite member")
    assert await tab.run("location.pathname") == "/console/team/new"
    await tab.fill(GRACE)
    await tab.follow("Invite")
    await tab.follow("Close")
    await tab.run("document.querySelector('[popovertarget=member-2]').click()")
    await tab.follow("Remove from team")
    await tab.follow("Remove")
    assert "The member was removed" in await tab.run(MAIN_TEXT)
    assert "Grace" not in await tab.run(MAIN_TEXT)


WITHOUT_POPOVERS = """
for (const name of ["popover", "showPopover", "hidePopover"]) delete HTMLElement.prototype[name];
addEventListener("DOMContentLoaded", () => {
  document.querySelectorAll("[popover]").forEach((menu) => menu.removeAttribute("popover"));
});"""


async def test_menus_open_and_close_without_popovers(team_page):
    """iOS 16 has no Popover API."""
    tab, url = team_page
    visible_menus = "[...document.querySelectorAll('.menu')].filter((menu) => menu.checkVisibility()).length"
    await tab.run_on_new_pages(WITHOUT_POPOVERS)
    await tab.emulate(width=320, dark=False, language="en")
    await tab.open(f"{url}/console/team")
    assert await tab.run(visible_menus) == 0
    for closer in (".menu.open [popovertargetaction=hide]", "h1"):
        await tab.run("[...document.querySelectorAll('[popovertarget]')].find((b) => b.offsetParent).click()")
        assert await tab.run(visible_menus) == 1
        assert await tab.off_screen() == []
        await tab.run(f"document.querySelector('{closer}').click()")
        assert await tab.run(visible_menus) == 0
