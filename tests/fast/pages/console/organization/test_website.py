"""Tests of the console's pages for branding, website embedding, mail templates, suppressed addresses,
webhooks and event drafts.

`sign_in` returns the test browser of a new team member; its `send` submits a form of the open page.
`platform.organizer` is an API client, with which the tests check what was saved.
"""

from __future__ import annotations

import re

from tests.support.console.browsing import running_console
from tests.support.organizers.images import image
from veltrix.domain import limits


async def test_branding_is_saved_with_its_logo_and_an_event_can_differ():
    """Unchanged fields are kept, and invalid input is shown with an error at its field."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        ada = await sign_in()

        async def submit_branding(path, files=None, **fields):
            await ada.open(path if "events" in path else f"{path}/look")
            data = {"csrf": ada.hidden_fields()["csrf"], "colour": "#3b3fb6"} | fields
            no_file = {"logo": ("", b"", "application/octet-stream")}
            ada.page = await ada.client.post(path, data=data, files=files or no_file, follow_redirects=True)
            return ada.page.text

        logo = {"logo": ("logo.png", image("PNG"), "image/png")}
        await submit_branding(
            "/console/branding", logo, name="Acme", colour="#0a7d5a", contact="a@example.org"
        )
        assert ada.page.url.query == b"done=saved"
        saved = (await platform.organizer.get("/v1/branding")).json()
        assert saved["name"] == "Acme"
        assert saved["colour"] == "#0a7d5a"
        assert bool(saved["logo_url"])
        text = await submit_branding("/console/branding", name="Acme", colour="red")
        assert re.search(r'id="colour"[^>]*aria-invalid="true"[^>]*value="red"', text)
        text = await submit_branding("/console/branding", {"logo": ("a.svg", b"<svg/>")}, name="Acme")
        assert re.search(r'id="logo"[^>]*aria-invalid="true"', text)
        await submit_branding(f"/console/events/{event}/branding", colour="#0a7d5a", name="Party people")
        event_branding = (await platform.organizer.get(f"/v1/events/{event}/branding")).json()
        assert event_branding["name"] == "Party people", "the rest is inherited"
        assert event_branding["colour"] == "", "the rest is inherited"
        assert event_branding["logo"] == "", "the rest is inherited"
        await submit_branding("/console/branding", name="Acme", remove="1")
        assert (await platform.organizer.get("/v1/branding")).json()["logo_url"] is None


async def test_embedding_sites_and_unlisted_events_are_saved():
    async with running_console() as (platform, _, sign_in):
        event, other = await platform.open_event(title="One"), await platform.open_event(title="Two")
        deleted_event = "evt_" + "0" * 32
        await platform.organizer.put("/v1/website", json={"unlisted": [deleted_event]})
        ada = await sign_in()
        assert f"/console/website/code/{other}" in await ada.open("/console/website")
        text = await ada.open(f"/console/website/code/{event}")
        assert f"embed.js&#34; data-event=&#34;{event}&#34; async" in text
        await ada.send({"listed": "1"})
        await ada.open(f"/console/website/code/{other}")
        await ada.send({})
        await ada.open("/console/website/sites")
        await ada.send({"sites": "www.example.org\nhttps://a.example/x"}, "/console/website")
        assert (await platform.organizer.get("/v1/website")).json() == {
            "sites": ["https://www.example.org", "https://a.example"],
            "unlisted": [deleted_event, other],
        }
        await ada.open("/console/website/sites")
        await ada.send({"sites": "https://*"}, "/console/website")
        assert ada.page.status_code == 422
        assert "is not a web address" in ada.page.text


async def test_mail_template_is_previewed_tested_saved_and_deleted():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        await ada.open("/console/templates?kind=reminder&locale=en")
        assert ada.page.url.path == "/console/templates/reminder/en"
        assert "Sample event" in ada.page.text, "the default template must be previewed"
        template = {"subject": "See you: {{ title }}", "text": "Hello {{ name }} {{ link }}"}
        text = await ada.send(template | {"action": "preview"})
        assert "See you: Sample event" in text
        text = await ada.send(template | {"text": "{{ nobody }}", "action": "save"})
        assert ada.page.status_code == 422
        assert 'id="text"' in text
        text = await ada.send(template | {"action": "test", "email": "me@example.org"})
        assert "me@example.org" in text.partition('class="toast"')[2]
        await ada.send(template | {"action": "save"})
        assert "See you: {{ title }}" in ada.page.text
        assert "Hello Alex Sample" in await ada.open("/console/templates/reminder/en/mail")
        policy = ada.page.headers["content-security-policy"]
        assert "default-src 'none'" in policy
        assert "script-src" not in policy
        assert policy.endswith("sandbox")
        await ada.open("/console/templates/reminder/en")
        await ada.send({"action": "delete"})
        assert (await platform.organizer.get("/v1/templates")).json()["items"] == []


async def test_suppressed_address_is_added_found_and_removed():
    """Only the complete address finds the entry, because the address itself is not stored."""
    async with running_console() as (_, _, sign_in):
        ada = await sign_in()
        await ada.open("/console/suppressions/new")
        await ada.send({"email": "nobody"}, "/console/suppressions")
        assert ada.page.status_code == 422
        assert 'aria-invalid="true"' in ada.page.text
        text = await ada.send({"email": "bob@example.org", "detail": "by phone"})
        assert "by phone" in text
        assert "bob@" not in text
        assert "by phone" in await ada.open("/console/suppressions?find=BOB%40example.org")
        await ada.send({"action": "remove"}, "/console/suppressions")
        assert "by phone" not in ada.page.text


async def test_webhook_is_created_pinged_rotated_disabled_and_deleted():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        await ada.open("/console/webhooks/new")
        await ada.send({"url": "https://127.0.0.1/x"}, "/console/webhooks")
        assert ada.page.status_code == 422
        assert 'aria-invalid="true"' in ada.page.text
        fields = {"url": "https://crm.example.org/x", "description": "CRM", "registration.confirmed": "1"}
        text = await ada.send(fields)
        assert "whsec_" in text
        (endpoint,) = (await platform.organizer.get("/v1/endpoints")).json()["items"]
        assert endpoint["kinds"] == ["registration.confirmed"]
        path = f"/console/webhooks/{endpoint['id']}"
        assert "whsec_" not in await ada.open(path)
        await ada.send({"action": "ping"})
        assert ada.page.url.query == b"done=webhook_ping"
        assert "whsec_" in await ada.send({"action": "rotate"}, path)
        await ada.open(f"{path}/settings")
        await ada.send(fields | {"description": "Sales", "enabled": "", "action": "save"}, path)
        (changed,) = (await platform.organizer.get("/v1/endpoints")).json()["items"]
        assert changed["description"] == "Sales"
        assert changed["enabled"] is False
        assert len(changed["secrets"]) == 2
        await ada.send({"action": "delete"}, path)
        assert (await platform.organizer.get("/v1/endpoints")).json()["items"] == []


async def test_a_new_event_is_continued_on_another_device():
    """The draft keeps all input, and is deleted when the event is created."""
    async with running_console() as (platform, _, sign_in):
        phone, desktop = await sign_in(), await sign_in()
        await phone.open("/console/events/new")
        typed = {"title": "Summer party", "begins": "2031-06-10T10:00", "price": "12,50", "at_door": "1"}
        await phone.send(typed, "/console/drafts")
        assert phone.page.status_code == 204
        text = await desktop.open("/console")
        path = re.findall(r'href="(/console/events/new\?draft=[0-9a-f]+)"', text)[0]
        text = await desktop.open(path)
        assert all(f'value="{value}"' in text for value in typed.values())
        await desktop.send(typed | {"time_zone": "UTC", "seats": "9"}, "/console/events/new")
        assert "Summer party" in desktop.page.text
        assert (await platform.organizer.get("/v1/drafts")).json() == {"items": [], "next_cursor": None}


async def test_a_file_that_is_too_large_is_refused_at_its_field(monkeypatch):
    monkeypatch.setattr(limits, "IMAGE_MAX_BYTES", 2**20)
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        ada = await sign_in()
        for path in ("/console/branding", f"/console/events/{event}/picture"):
            page = await ada.client.post(path, files={"file": ("photo.jpg", bytes(2**21))})
            assert re.search(r'type="file"[^>]*aria-invalid="true"', page.text)
            assert "larger than 1 MB" in page.text
