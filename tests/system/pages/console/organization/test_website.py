"""Browser tests of the pages for branding, websites, mail settings and webhooks, and of draft autosave."""

from __future__ import annotations

import json

from tests.support.browser import browser
from tests.support.console.in_browser import check_page, served_console
from veltrix.formats.texts import texts

VIEWS = ((390, True, "de"), (1280, False, "en"))


async def test_organization_pages_are_accessible_and_a_new_event_is_autosaved(tmp_path, full):
    """Without --full, each page is checked in only one of the views."""
    labels = texts("en", "console")
    async with served_console() as (platform, url, sign_in_link):
        event = await platform.open_event()
        await platform.organizer.post("/v1/endpoints", json={"url": "https://crm.example.org/x"})
        await platform.organizer.post("/v1/suppressions", json={"email": "bob@example.org"})
        with browser(tmp_path) as tab:
            await tab.emulate(width=1280, dark=False, language="en")
            await tab.open(sign_in_link)
            await tab.follow(labels["sign_in"]["button"])
            paths = ["branding", "website", "templates", "templates/reminder/en", "suppressions", "webhooks"]
            paths += ["legal", "legal/terms", "mail-account", "mail-account?edit=1", "webhooks/new"]
            (endpoint,) = (await platform.organizer.get("/v1/endpoints")).json()["items"]
            paths += [f"webhooks/{endpoint['id']}", f"events/{event}/branding"]
            for number, path in enumerate(paths):
                for width, dark, language in VIEWS if full else [VIEWS[number % len(VIEWS)]]:
                    await tab.emulate(width=width, dark=dark, language=language)
                    await tab.open(f"{url}/console/{path}")
                    await check_page(tab)
            await tab.open(f"{url}/console/events/new?lang=en")
            await tab.run(TYPE_TITLE)
            assert await tab.run(WAIT_FOR_AUTOSAVE) == labels["new_event"]["kept"]
            (draft,) = (await platform.organizer.get("/v1/drafts")).json()["items"]
            assert draft["title"] == "Summer party"


TYPE_TITLE = f"""{{
  const field = document.getElementById("title");
  field.value = {json.dumps("Summer party")};
  field.dispatchEvent(new Event("input", {{ bubbles: true }}));
}}"""
WAIT_FOR_AUTOSAVE = """new Promise((resolve) => {
  const status = document.querySelector("[data-saved]");
  const poll = () => status.textContent ? resolve(status.textContent) : requestAnimationFrame(poll);
  poll();
})"""
"""JavaScript that returns the status text once the form is saved."""


async def test_a_dialog_keeps_a_password_after_an_error(tab):
    """The server never returns the password, so the dialog's script must keep it."""
    labels = texts("en", "console")
    mail_labels = labels["mail"]
    async with served_console() as (_, url, sign_in_link):
        await tab.emulate(width=390, dark=False, language="en")
        await tab.open(sign_in_link)
        await tab.follow(labels["sign_in"]["button"])
        await tab.open(f"{url}/console/mail-account")
        await tab.open_dialog(mail_labels["own_account"])
        typed = {"sender": "box@example.org", "host": "127.0.0.1", "port": "none", "password": "secret"}
        await tab.fill({mail_labels[name]: text for name, text in typed.items()})
        await tab.open_dialog(mail_labels["save_and_test"])
        assert await tab.run("document.querySelector('dialog [type=password]').value") == "secret"
