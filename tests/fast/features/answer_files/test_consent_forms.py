"""Tests of blank consent forms that attendees download, and of the mails that ask for missing uploads.

The sample event `CAMP` asks for a consent file for each child's ticket. `family` builds an order, by default
Ada's. `fetch_details_step(..., "n.child=1")` fetches the registration form for one child ticket.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.matrix.shop import Client
from tests.support.money_stories.in_process import run_in_process
from tests.support.platform import EVENT, running_platform
from tests.support.site.camp import CAMP, CONSENT, PDF, child, family
from tests.support.site.ticket_form import fetch_details_step
from veltrix.domain import limits

pytestmark = pytest.mark.usefixtures("nothing_is_cached")


def test_confirmation_and_reminder_ask_whoever_can_upload_the_file():
    """Ada is asked for both of her children's files.

    Cy has his own address, so he is asked instead of Bob.
    """

    async def collect_mails(transport):
        client = Client(transport)
        day = (transport.now() + timedelta(days=3)).date()
        body = EVENT | CAMP | {"starts_at": f"{day}T10:00", "ends_at": f"{day}T18:00", "reminders": [24]}
        path = "/v1/events/" + (await client.request("POST", "/v1/events", body)).json["id"]
        await client.request("POST", f"{path}/open")
        for order in family(child(), child("Ben")), family(child("Cy", "cy@example.org"), parent="Bob"):
            await client.request("POST", f"{path}/registrations", order, public=True)
        await client.mails_to("ada@example.org")
        transport.skip(datetime(day.year, day.month, day.day, tzinfo=UTC) - transport.now())
        return [await client.mails_to(f"{name}@example.org") for name in ("ada", "bob", "cy")]

    ada, bob, cy = run_in_process(0, collect_mails)
    assert ["2 files are missing: Consent form" in mail.text for mail in ada] == [True, True]
    assert ["1 file is missing: Consent form" in mail.text for mail in cy] == [True, True]
    assert not any("missing" in mail.text for mail in bob)


async def test_a_blank_form_is_attached_downloaded_and_removed():
    """The form stays attached when its question is edited."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**CAMP)
        member = await sign_in()
        settings = f"/console/events/{event}/settings"

        async def upload_blank_form(content, **fields):
            await member.open(path := f"{settings}/blank-form?row=consent")
            return await member.client.post(
                path, data=member.hidden_fields() | fields, files={"file": ("Camp.pdf", content)}
            )

        assert "not a PDF" in (await upload_blank_form(b"a text")).text
        assert (await upload_blank_form(PDF + bytes(limits.BLANK_FORM_MAX_BYTES))).status_code == 413
        assert (await upload_blank_form(PDF)).is_redirect
        await member.send(
            form_of(await member.open(f"{settings}/question?row=consent")) | {"q3.label": "Consent"}
        )
        (link,) = set(
            re.findall(r'href="(/forms/[^"]+)"', await fetch_details_step(platform, event, "n.child=1"))
        )
        download = await platform.public.get(link)
        assert download.content == PDF
        assert download.headers["content-disposition"].endswith("Camp.pdf")
        await upload_blank_form(b"", remove="1")
        assert "/forms/" not in await fetch_details_step(platform, event, "n.child=1")


async def test_form_limit_evicts_unused_forms_and_otherwise_refuses_upload(monkeypatch):
    monkeypatch.setattr(limits, "BLANK_FORMS_MAX", 2)
    async with running_platform() as platform:
        paths = []
        for name in "used", "unused", "new":
            form = (await platform.organizer.post(f"/v1/blank-forms?name={name}", content=PDF)).json()
            paths.append(form["blank_form"])
            if name != "unused":
                await platform.open_event(**CAMP | {"form": {"questions": [CONSENT | form]}})
        assert [(await platform.public.get(path)).status_code for path in paths] == [200, 404, 200]
        assert (await platform.organizer.post("/v1/blank-forms", content=PDF)).status_code == 422
