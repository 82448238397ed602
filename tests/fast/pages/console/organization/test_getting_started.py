"""Tests of the console dialogs in which a new organizer sets up a mail account, seller details and legal
texts.

Without a mail account, mails are only written to files (`harness.files`). `harness.account` holds valid
settings for a local SMTP server, and `harness.sent` returns what that server received.
"""

from __future__ import annotations

import re

from tests.support.console.browsing import running_console
from tests.support.messaging.accounts import mail_account_harness, until
from tests.support.platform import order_body
from veltrix.ports.members import Role


async def test_an_owner_sets_up_mail_and_sends_the_waiting_tickets(tmp_path):
    """The mail warning disappears afterwards, and no page shows the password."""
    async with mail_account_harness(tmp_path) as harness:
        platform = harness.platform
        owner = await harness.sign_in()
        manager = await harness.sign_in(Role.MANAGER)
        await platform.register(await platform.open_event(), order_body())
        await until(harness.files)
        assert "Mail doesn’t work." in await owner.open("/console/team")
        assert "Only an owner" in await manager.open("/console/mail-account")
        await owner.open("/console/mail-account")
        fields = {name: str(value) for name, value in harness.account.items()}
        text = await owner.send(fields | {"password": "not-this"})
        assert "refused the user name or password" in text
        assert "not-this" not in text
        text = await owner.send(fields)
        assert "A test was sent to owner@example.org" in text
        assert "1 person is waiting for their tickets (all events)." in text
        assert "on their way" in await owner.send({}, "/console/mail-account/catch-up")
        await until(lambda: len(harness.sent()) == 2)
        assert "Mail doesn’t work." not in await owner.open("/console/team")
        form = await owner.open("/console/mail-account?edit=1")
        # The password is "secret", so ignore that word in the form's own text.
        assert fields["password"] not in form.replace("client secret", "")
        assert "A test was sent" in await owner.send(fields | {"password": ""})
        assert "Not set up" in await owner.send({"action": "remove"})
        assert "Remove the mail account?" in owner.confirmation


async def test_seller_details_and_legal_texts_are_saved_in_one_dialog():
    """Texts can be typed or linked, invalid input is preserved, and saving returns to the event."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = f"/console/events/{await platform.open_event()}"
        path = f"/console/legal?back={event}"
        assert 'value="owner@example.org"' not in await ada.open(path)
        fields = {"name": "Pottery", "address": "Quay 1, Hamburg", "contact": "a@example.org"}
        fields |= {"imprint": "Pottery\r\nQuay 1", "privacy": "example.org/privacy", "terms": "ä" * 20_000}
        for mistake in ({"contact": "nobody"}, {"privacy": "ftp://ours"}):
            page = await ada.send(fields | mistake, path)
            assert re.findall(r'name="(\w+)"[^>]*aria-invalid="true"', page) == list(mistake)
            assert all(text.replace("\r\n", "\n") in page for text in (fields | mistake).values())
        await ada.send(fields, path)
        assert ada.page.url.path == event
        texts = (await platform.organizer.get("/v1/legal-texts")).json()
        assert texts["imprint"]["text"] == "Pottery\nQuay 1"
        assert texts["privacy"] == {"text": "", "url": "https://example.org/privacy"}
        await ada.open("/console/legal/privacy")
        await ada.send({"privacy": "example.org/privacy"}, "/console/legal/privacy?back=//example.org")
        assert ada.page.url.path == "/console/branding"
        await ada.open("/console/legal/contact")
        assert "Replies go to hi@example.org" in await ada.send({"contact": "hi@example.org"})
        assert (await platform.organizer.get("/v1/legal-texts")).json() == texts
