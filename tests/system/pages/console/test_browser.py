"""Browser tests of managing an event in the organizers' console: on a desktop, on a phone and by keyboard.

`tab.follow` clicks a control and waits for the next page. `check_page` asserts that the page fits the screen
and is accessible. `labels` holds the console's texts in the tested language.
"""

from __future__ import annotations

import json

import pytest

from tests.support.console.in_browser import check_page, served_console
from tests.support.platform import order_body
from veltrix.formats.texts import texts

LONG_WORD = "Donaudampfschifffahrtsgesellschaftskapitänsmützenabzeichenfest"
CHOOSE_FILE = """{
  const input = document.querySelector("[type=file]");
  const chosen = new DataTransfer();
  chosen.items.add(new File([CONTENT], "people.csv"));
  input.files = chosen.files;
  input.dispatchEvent(new Event("change", { bubbles: true }));
}"""
DESCRIBE_FOCUS = """{
  const control = document.activeElement;
  const hasOutline = control === document.body // between the last control and the first
    || [null, "::after"].some((part) => getComputedStyle(control, part).outlineStyle !== "none");
  const name = control.ariaLabel ?? control.labels?.[0]?.textContent ?? control.textContent;
  JSON.stringify([name.trim().split("\\n")[0], hasOutline]);
}"""
"""JavaScript that returns the focused control's name and whether it has a visible outline."""
WAIT_UNTIL = "new Promise((go) => { const look = () => (DONE ? go(1) : setTimeout(look, 50)); look(); })"
"""JavaScript that polls until the condition substituted for DONE holds."""
TAB_PRESSES_MAX = 60


@pytest.mark.alike
@pytest.mark.parametrize(
    ("width", "dark", "language", "title", "name", "search_text"),
    [
        (1280, False, "en", "Dev Days", "Zoë Müller", "muller"),
        (320, True, "de", LONG_WORD, LONG_WORD, "donaudampf"),
    ],
    ids=["desktop", "phone"],
)
async def test_organizer_manages_an_event_from_first_draft_to_cancelled_ticket(
    tab, width, dark, language, title, name, search_text
):
    """Controls are found by their labels.

    Layout and accessibility are also checked on empty pages and with names that cannot wrap.
    """
    labels = {**texts(language, "console"), "kit": texts(language, "kit")}
    tabs = labels["tabs"]
    ticket = labels["event_tickets"]["regular"]
    async with served_console() as (_, _url, sign_in_link):
        await tab.emulate(width=width, dark=dark, language=language)
        await tab.open(sign_in_link)
        await check_page(tab)
        await tab.follow(labels["sign_in"]["button"])
        await check_page(tab)
        await tab.follow(labels["events"]["new"])
        await open_event(tab, labels, title)
        await open_people_tab(tab)
        assert labels["people"]["nobody_yet"] in await tab.run("document.body.textContent")
        await check_page(tab)
        await tab.follow(tabs["settings"])
        await change_settings(tab, labels, title)
        await open_people_tab(tab)
        await tab.open_dialog(labels["files"]["people"])
        await import_list(
            tab, labels, f"Name,E-Mail,Ticket\n{name},a@example.org,{ticket}\nNobody,,{ticket}\n"
        )
        await open_people_tab(tab)
        await open_menu(tab, labels, labels["people"]["title"])
        await tab.follow(labels["print"]["title"])
        await check_page(tab)
        await open_people_tab(tab)
        await tab.fill({labels["people"]["search"]: search_text})
        await tab.follow(labels["people"]["find"])
        await check_page(tab)
        await tag_everybody(tab, labels)
        await open_people_tab(tab)
        await tab.follow(name)
        await check_page(tab)
        await tab.open_dialog(labels["person"]["record"])
        await check_page(tab)
        await tab.follow(labels["person"]["record_button"])
        await tab.open_dialog(labels["person"]["record"])
        amount_due = await tab.run("document.querySelector('[name=amount]:not([type=hidden])').value")
        assert amount_due == "", "nothing is left to pay"
        await tab.click(labels["kit"]["close"])
        await tag_and_filter(tab, labels, tabs, name)
        await open_menu(tab, labels, ticket)
        await tab.open_dialog(labels["person"]["cancel_seat"])
        await check_page(tab)
        await tab.follow(labels["questions"]["cancel_person"]["button"])
        badge = await tab.run("document.querySelector('h2.big + .badge').textContent")
        assert badge == labels["standing"]["cancelled"]
        await tab.follow(tabs["door"])
        await check_page(tab)
        await tab.follow(tabs["overview"])
        await check_page(tab)
        await invite_and_make_key(tab, labels, name)
        await tab.follow(labels["nav"]["events"])
        await check_page(tab)


async def test_end_time_follows_start_and_kind_unless_it_was_typed(tab):
    async with served_console() as (_, url, sign_in_link):
        await tab.emulate(width=1280, dark=False, language="en")
        await tab.open(sign_in_link)
        await tab.follow(texts("en", "console")["sign_in"]["button"])
        await tab.open(f"{url}/console/events/new?lang=en")

        async def end_after_setting(name, value):
            """Set a field and return the resulting end time."""
            field = f'document.querySelector("[name={name}]{f"[value={value}]" if name == "kind" else ""}")'
            action = "field.click()" if name == "kind" else f'field.value = "{value}"'
            events = (
                'for (const type of ["input", "change"]) '
                "field.dispatchEvent(new Event(type, { bubbles: true }))"
            )
            return await tab.run(f"{{ const field = {field}; {action}; {events}; ends.value; }}")

        assert await end_after_setting("begins", "2027-02-11T09:00") == "2027-02-11T12:00"
        assert await end_after_setting("kind", "conference") == "2027-02-11T18:00"
        assert await end_after_setting("begins", "2027-02-12T09:00") == "2027-02-12T18:00"
        await tab.open(f"{url}/console/events/new?lang=en")
        await end_after_setting("ends", "2027-02-13T17:00")
        assert await end_after_setting("begins", "2027-02-12T09:00") == "2027-02-13T17:00"
        assert await end_after_setting("kind", "conference") == "2027-02-13T17:00"
        assert await end_after_setting("begins", "2027-02-13T09:00") == "2027-02-14T17:00", (
            "the duration is kept"
        )


async def tag_and_filter(tab, labels, tabs, name):
    """Add a note and a tag, filter by the tag, and open the audit log."""
    person_labels = labels["person"]
    await tab.open_dialog(f"{labels['kit']['change']}: {person_labels['note']}")
    await tab.fill({person_labels["note_hint"]: name, person_labels["tags"]: f"{name[:40]}, press"})
    await tab.follow(labels["kit"]["save"])
    await check_page(tab)
    await tab.follow("press")
    assert "tag=press" in await tab.run("location.search")
    assert labels["people"]["found"].format(count=1) in await tab.run("document.body.textContent")
    await check_page(tab)
    await go_to_team(tab, labels)
    await tab.follow(labels["audit"]["title"])
    assert labels["changes"]["openEvent"] in await tab.run("document.querySelector('main').textContent")
    await check_page(tab)
    await tab.follow(labels["nav"]["events"])
    await tab.run("document.querySelector('.cards a').focus()")
    await tab.press("Enter", leaves=True)
    await open_people_tab(tab)
    await tab.follow(name)


async def invite_and_make_key(tab, labels, name):
    """Invite a team member, create a sign-in link for the member, and create an API key."""
    team = labels["team"]
    await go_to_team(tab, labels)
    await tab.open_dialog(team["invite"])
    await tab.fill({team["name"]: name, team["email"]: "team@example.org"})
    await tab.run("document.querySelectorAll('dialog [type=checkbox]').forEach((box) => box.click())")
    await check_page(tab)
    await tab.open_dialog(team["invite_button"])
    await tab.click(labels["kit"]["copy"])
    await check_page(tab)
    await tab.follow(labels["kit"]["close"])
    await open_menu(tab, labels, name)
    await tab.open_dialog(team["new_link"])
    await check_page(tab)
    await tab.follow(labels["kit"]["close"])
    await tab.follow(labels["api_keys"]["title"])
    await check_page(tab)
    await tab.open_dialog(labels["api_keys"]["new"])
    await tab.run("document.querySelector('dialog [name=read]').click()")
    await tab.open_dialog(labels["api_keys"]["create"])
    await check_page(tab)
    await tab.follow(labels["kit"]["close"])
    await tab.follow(labels["account"]["title"])
    assert labels["account"]["this"] in await tab.run("document.body.textContent")
    await check_page(tab)


async def open_event(tab, labels, title):
    """Plan a conference, and work through its checklist."""
    event_labels = labels["new_event"]
    seller_labels = labels["branding"]
    save_label = labels["kit"]["save"]
    await tab.fill(
        {
            event_labels["title"]: title,
            event_labels["begins"]: "2031-06-10T09:00",
            labels["settings"]["parts"]["venue"]: title,
        }
    )
    await tab.run("document.querySelector('[name=kind][value=conference]').click()")
    await tab.fill({f"{event_labels['ticket_price']} (EUR)": "49,50"})
    await tab.run("document.querySelector('[name=time_zone]').value = 'Europe/Berlin'")
    await tab.run("document.querySelector('[name=pay]').value = 'at_door'")
    await tab.until("/49.50/.test(document.querySelector('#event-card').textContent)")
    await check_page(tab)
    await tab.follow(event_labels["create"])
    await check_page(tab)
    await tab.open_dialog(
        f"{labels['checklist']['actions']['add']}: {labels['checklist']['steps']['seller']}"
    )
    await tab.fill({seller_labels["name"]: "Acme", seller_labels["address"]: title})
    await tab.fill({seller_labels["contact"]: "office@example.org"})
    await tab.fill({labels["seller"]["parts"][part]: title for part in ("imprint", "privacy", "terms")})
    await check_page(tab)
    await tab.follow(save_label)
    await check_page(tab)
    await tab.follow(labels["event"]["open"])


async def change_settings(tab, labels, title):
    """Look at the dialogs with the most fields, and add a question."""
    settings_labels, common_labels = labels["settings"], labels["kit"]
    await check_page(tab)
    for part in ("methods", "refunds", "picture", "time"):
        await tab.open_dialog(f"{common_labels['change']}: {settings_labels['parts'][part]}")
        await check_page(tab)
        zone = await tab.run("document.querySelector('[name=time_zone]')?.value ?? ''")
        await tab.click(common_labels["close"])
    assert zone == "Europe/Berlin", "expected the event's time zone, not the browser's"
    await tab.follow(f"{common_labels['change']}: {settings_labels['parts']['questions']}")
    await tab.open_dialog(settings_labels["add_question"])
    await tab.fill({settings_labels["parts"]["question"]: title})
    await check_page(tab)
    await tab.follow(common_labels["save"])
    assert labels["done"]["saved"] in await tab.run("document.body.textContent")
    await check_page(tab)


async def import_list(tab, labels, content):
    """Upload a list with a mistake in its last row, register the others, and look at the report."""
    await check_page(tab)
    await tab.leave(CHOOSE_FILE.replace("CONTENT", json.dumps(content)))
    await check_page(tab)
    await tab.follow(labels["bulk"]["preview"])
    assert labels["jobs"]["would"]["accepted"] in await tab.run("document.body.textContent")
    await check_page(tab)
    await tab.follow(labels["jobs"]["import"].format(count=1))
    done = f"document.body.textContent.includes({json.dumps(labels['jobs']['results']['accepted'])})"
    await tab.run(WAIT_UNTIL.replace("DONE", done))
    await check_page(tab)


async def go_to_team(tab, labels):
    """Open the team page. On a phone, an event's header has only a back link, so follow that first."""
    if not await tab.run("document.querySelector('.who').checkVisibility()"):
        await tab.follow(labels["nav"]["all_events"])
    await tab.follow(labels["nav"]["team"])


async def open_people_tab(tab):
    """Open the event's People. The organization's People has the same name, in the main navigation."""
    await tab.leave("""document.querySelector('nav.tabs a[href$="/people"]').click()""")


async def open_menu(tab, labels, label):
    """Open the menu of three dots with this label."""
    await tab.click(f"{labels['kit']['more']}: {label}")


async def tag_everybody(tab, labels):
    """Tag all search results with the bulk action, after its preview."""
    await open_menu(tab, labels, labels["people"]["title"])
    await tab.open_dialog(labels["bulk"]["title"])
    await check_page(tab)
    await tab.run("document.querySelector('[value=add_tag]').click()")
    await tab.fill({labels["bulk"]["tag"]: "speaker"})
    await tab.follow(labels["bulk"]["preview"])
    await check_page(tab)
    await tab.follow(labels["bulk"]["buttons"]["add_tag"])
    status = json.dumps(labels["jobs"]["status"]["done"])
    done = f"document.querySelector('#main .badge').textContent == {status}"
    await tab.run(WAIT_UNTIL.replace("DONE", done))
    await check_page(tab)


async def tab_to(tab, name):
    """Press Tab until the named control has focus, asserting a visible outline at every stop."""
    for _ in range(TAB_PRESSES_MAX):
        await tab.press("Tab")
        focused, has_outline = json.loads(await tab.run(DESCRIBE_FOCUS))
        assert has_outline, f"{focused}, on the way to {name}"
        if focused == name:
            return
    raise AssertionError(f"{name} cannot be reached")


async def open_with_keys(tab, *names):
    """Press these controls one after the other; the last one opens a dialog."""
    for name in names:
        await tab_to(tab, name)
        await tab.press("Enter")
    await tab.until("document.querySelector('dialog[open]') && !document.querySelector('[aria-busy]')")


async def test_payment_refund_and_cancellation_work_with_the_keyboard_alone(tab):
    labels = texts("en", "console")
    async with served_console() as (platform, _url, sign_in_link):
        event = await platform.open_event(payment={"at_door": True})
        await platform.register(event, order_body("Grace"))
        await tab.emulate(width=1280, dark=False, language="en")
        await tab.open(sign_in_link)
        for name in (labels["sign_in"]["button"], "Party On sale"):
            await tab_to(tab, name)
            await tab.press("Enter", leaves=True)
        await tab_to(tab, "People")  # the organization's
        await tab_to(tab, "People")
        await tab.press("Enter", leaves=True)
        await tab_to(tab, labels["people"]["search"])
        await tab.type("grac")
        await tab.press("Enter", leaves=True)
        await tab_to(tab, "Grace")
        await tab.press("Enter", leaves=True)
        await open_with_keys(tab, labels["person"]["record"])
        await tab_to(tab, labels["person"]["record_button"])
        await tab.press("Enter", leaves=True)
        await open_with_keys(tab, f"More: {labels['person']['payment']}", labels["person"]["record_refund"])
        await tab_to(tab, f"{labels['person']['amount']} (EUR)")
        await tab.type("5")
        await tab_to(tab, labels["person"]["record_button"])
        await tab.press(" ")
        await tab.until("document.querySelector('dialog [name=sure]')")
        await tab_to(tab, labels["questions"]["refund"]["button"])
        await tab.press("Enter", leaves=True)
        assert "\N{MINUS SIGN}€5.00" in await tab.run("document.querySelector('.beside').textContent")
        await open_with_keys(tab, "More: Grace", labels["person"]["cancel"])
        await tab_to(tab, labels["questions"]["cancel_person"]["button"])
        await tab.press("Enter", leaves=True)
        (row,) = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert row["status"] == "cancelled"
        assert tab.errors == []


async def test_live_view_and_overview_update_when_somebody_registers(tab):
    async with served_console() as (platform, url, sign_in_link):
        event = await platform.open_event()
        await tab.emulate(width=1280, dark=False, language="en")
        await tab.open(sign_in_link)
        await tab.follow(texts("en", "console")["sign_in"]["button"])
        for sold, page in enumerate(("/live", ""), 1):
            await tab.open(f"{url}/console/events/{event}{page}")
            await check_page(tab)
            await platform.register(event, order_body(f"Guest{sold}"))
            await tab.run(
                WAIT_UNTIL.replace("DONE", f"document.querySelector('dl strong').textContent === '{sold}'")
            )
            if page:
                await tab.run(
                    WAIT_UNTIL.replace(
                        "DONE", "/^[0-9]+$/.test(document.querySelector('[data-rate]').textContent)"
                    )
                )
