"""Editing an event's programme in the console, and showing it on the public page.

Form fields are prefixed with their row (`r0`, `r1`). `form_of` returns the current field values of a page.
"""

from __future__ import annotations

import re

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.platform import running_platform

TALK = {
    "time": "09:30",
    "title": {"default": "en", "values": {"en": "Opening", "de": "Eröffnung"}},
    "details": "Great hall",
}


async def test_programme_is_saved_sorted_with_translations():
    """Times after midnight sort last."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(programme=[TALK])
        member = await sign_in()
        for row, (title, time) in enumerate((("Dance", "00:30"), ("Dinner", "19:00")), start=1):
            await member.open(f"/console/events/{event}/settings/item")
            page = await member.send({f"r{row}.title": title, f"r{row}.time": time})
        talk_url, _, _ = re.findall(r'href="([^"]+row=[^"]+)"', page)
        await member.send(form_of(await member.open(talk_url)) | {"r0.title": "Welcome", "r0.details": ""})
        assert "Saved." in await member.confirm_translations()
        programme = (await platform.public.get(f"/v1/events/{event}")).json()["programme"]
        assert [item["title"]["values"][item["title"]["default"]] for item in programme] == [
            "Welcome",
            "Dinner",
            "Dance",
        ]
        assert programme[0]["title"]["values"]["de"] == "Eröffnung"
        assert programme[0]["details"] is None


async def test_item_dialog_keeps_invalid_input_and_can_add_another_item():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        member = await sign_in()
        await member.open(f"/console/events/{event}/settings/item")
        text = await member.send({"r0.title": "Talk 1", "r0.time": "noon"})
        assert re.findall(r'name="([^"]+)"[^>]+aria-invalid="true"', text) == ["r0.time"]
        assert "write hours and minutes" in text
        text = await member.send(form_of(text) | {"r0.time": "12:00", "again": "1"})
        assert form_of(text)["r1.title"] == ""
        text = await member.send(form_of(text) | {"r1.title": "Talk 2", "r1.time": "09:00"})
        assert re.findall(r"Talk \d", text) == ["Talk 2", "Talk 1"]


async def test_concurrent_edits_follow_moved_items_and_refuse_conflicts():
    """Bo and Cy both edit the lunch item, while Ada removes the item before it."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(programme=[TALK, {"time": "12:00", "title": "Lunch"}])
        ada, bo, cy = await sign_in(), await sign_in(), await sign_in()
        page = await ada.open(f"/console/events/{event}/programme")
        talk_url, lunch_url = re.findall(r'href="([^"]+row=[^"]+)"', page)
        bo_form, cy_form = form_of(await bo.open(lunch_url)), form_of(await cy.open(lunch_url))
        await ada.send(form_of(await ada.open(talk_url)) | {"action": "remove"})
        await bo.send(bo_form | {"r1.title": "Soup"})
        await cy.send(cy_form | {"r1.title": "Salad"})
        assert cy.page.status_code == 412
        (item,) = (await platform.public.get(f"/v1/events/{event}")).json()["programme"]
        assert item["title"]["values"] == {"en": "Soup"}


async def test_public_programme_is_grouped_by_day_translated_and_escaped():
    async with running_platform() as platform:
        second = {"time": "10:00", "title": "<b>Tide</b>", "day": 2}
        event = await platform.open_event(programme=[TALK, second], ends_at="2031-05-02T18:00")
        text = (await platform.public.get(f"/e/{event}?lang=de")).text.replace("\u00a0", " ")
        assert "<b>Eröffnung</b>" in text
        assert "&lt;b&gt;Tide&lt;/b&gt;" in text
        assert re.findall("<h3>([^<]+)</h3>", text) == ["Donnerstag, 1. Mai 2031", "Freitag, 2. Mai 2031"]
        refused = await platform.organizer.patch(
            f"/v1/events/{event}", json={"programme": [TALK | {"time": "9.30"}]}
        )
        assert refused.json()["errors"][0]["field"] == "/programme/0/time"
