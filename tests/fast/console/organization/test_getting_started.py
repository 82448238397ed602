"""The dialogs with which an organizer starts without an administrator or a website."""

from __future__ import annotations

from tests.support.console.browsing import a_console
from tests.support.house import person
from tests.support.messaging.accounts import a_post_office, until
from veltrix.ports.members import Role


async def test_an_owner_sets_up_mail_and_sends_the_waiting_tickets(tmp_path):
    """The standing notice leads there and then disappears. The password is on no page."""
    async with a_post_office(tmp_path) as office:
        house, owner, manager = office.house, await office.sign_in(), await office.sign_in(Role.MANAGER)
        await house.register(await house.open_event(), person())
        await until(office.files)
        assert "Mail doesn’t work." in await owner.open("/console/team")
        assert "Only an owner" in await manager.open("/console/mail-account")
        await owner.open("/console/mail-account")
        typed = {name: str(value) for name, value in office.account.items()}
        text = await owner.send(typed | {"password": "not-this"})
        assert ("refused the user name or password" in text, "not-this" in text) == (True, False)
        text = await owner.send(typed)
        assert "A test was sent to owner@example.org" in text
        assert "1 person is waiting for their tickets." in text
        assert "on their way" in await owner.send({}, "/console/mail-account/catch-up")
        await until(lambda: len(office.sent()) == 2)
        assert "Mail doesn’t work." not in await owner.open("/console/team")
        assert "secret" not in await owner.open("/console/mail-account?edit=1")
        assert "A test was sent" in await owner.send(typed | {"password": ""})
        assert "Not set up" in await owner.send({"action": "remove"})
        assert "Remove the mail account?" in owner.asked


async def test_the_list_of_who_sells_asks_for_one_missing_part_after_the_other():
    """Texts are typed in or linked, and a mistake keeps what was typed."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        text = await ada.open("/console/legal")
        for part, fields in (
            ("seller", {"name": "Pottery", "address": "Quay 1, Hamburg"}),
            ("imprint", {"way": "text", "text": "Pottery\r\nQuay 1", "url": "left.example.org"}),
            ("privacy", {"way": "link", "text": "left", "url": "example.org/privacy"}),
            ("terms", {"way": "text", "text": "ä" * 20_000}),
        ):
            action = f"/console/legal/{part}?all=1"
            assert f'action="{action}"' in text
            text = await ada.send(fields, action)
        assert "<form" not in text.partition("<main")[2]
        texts = (await house.organizer.get("/v1/legal-texts")).json()
        assert texts["imprint"]["text"] == "Pottery\nQuay 1"
        assert texts["privacy"] == {"text": "", "url": "https://example.org/privacy"}
        await ada.open("/console/legal/privacy")
        assert 'value="ours"' in await ada.send({"way": "link", "url": "ours"})
        assert ada.page.status_code == 422
        await ada.open("/console/legal/contact")
        assert "Replies go to hi@example.org" in await ada.send({"contact": "hi@example.org"})
        assert (await house.organizer.get("/v1/legal-texts")).json() == texts
