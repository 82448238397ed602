"""Tests that the console announces mails only if they can be sent, and sends missed tickets once mail works.

`mail_leaves=False` means that no mail server is set up. The mail account harness likewise only writes mails
to files (`harness.files`) until `harness.save` connects it to a local SMTP server.
"""

import pytest

from tests.support.console.browsing import running_console
from tests.support.imports.files import import_file
from tests.support.messaging.accounts import mail_account_harness, until
from tests.support.platform import fast_settings, order_body

pytestmark = pytest.mark.extended


async def test_no_dialog_promises_a_mail_while_mail_is_not_set_up():
    async with running_console(fast_settings(mail_leaves=False)) as (platform, _, sign_in):
        event = await platform.open_event()
        member = await sign_in()
        base = f"/console/events/{event}"
        pages = [await member.open(f"{base}/add")]
        added = await member.send({"name": "Ada", "email": "ada@example.org", "category": "std"})
        assert "get an e-mail" not in added
        order = member.page.url.path
        pages.append(await member.open(f"{order}?open=edit"))
        pages.append(
            (await member.client.post(order, data=member.hidden_fields() | {"action": "cancel"})).text
        )
        await member.open(f"{base}/actions")
        pages.append(await member.send({"action": "cancel"}))
        for page in pages:
            assert page.count("Nobody gets an e-mail, because mail is not set up.") == 1
            assert "get an e-mail" not in page and "person gets" not in page


async def test_sending_missed_tickets_needs_confirmation_and_skips_silent_imports(tmp_path):
    """A person who was imported without mail is not waiting for a ticket, even after missing a message."""
    async with mail_account_harness(tmp_path) as harness:
        platform = harness.platform
        event = await harness.platform.open_event()
        await platform.register(event, order_body("Ada"))
        await until(harness.files)
        # Import Ina from a CSV file without mailing her a ticket.
        rows, _ = await import_file(
            platform, event, "name,email,categories\nIna,ina@example.org,std\n", query="?mail=false"
        )
        assert [row["result"] for row in rows] == ["accepted"]
        message = {"texts": {"en": {"subject": "News", "text": "Hello"}}, "send": {"when": "now"}}
        await platform.organizer.post(f"/v1/events/{event}/messages", json=message)

        async def both_mails_are_unsent():
            return (await platform.organizer.get(f"/v1/events/{event}/messages")).json()["items"][0][
                "unsent"
            ] == 2

        await until(both_mails_are_unsent)
        await harness.save()
        assert await harness.status() == {"state": "working", "waiting": 1}
        owner = await harness.sign_in()
        await owner.open("/console/mail-account")
        await owner.send({}, "/console/mail-account/catch-up")
        assert "1 person gets an e-mail." in owner.confirmation
        await until(harness.sent)
        assert [mail[1] for mail in harness.server.accepted] == [["ada@example.org"]]


@pytest.mark.parametrize("mail_leaves", [True, False])
async def test_venue_change_confirmation_describes_mail_only_if_mail_works(mail_leaves):
    async with running_console(fast_settings(mail_leaves=mail_leaves)) as (platform, _, sign_in):
        event = await platform.open_event()
        member = await sign_in()
        await platform.register(event, order_body("Ada"))
        await member.open(f"/console/events/{event}/settings/venue")
        await member.send({"venue": "Old Boathouse"})
        assert member.confirmation.startswith("Tell people about the new time or place?")
        assert ("It has the new time and place." in member.confirmation) == mail_leaves
