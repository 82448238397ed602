"""The organizer's task for draw (lottery) entries whose confirmation mail bounced."""

from __future__ import annotations

import asyncio

from tests.support.draws import open_draw
from tests.support.invitations import Host
from tests.support.notification.mails import opened
from tests.support.outages import in_simulated_time
from tests.support.tasks.stage import an_organization, let_review, listed
from veltrix.ports.notification.channel import Attempt, Sent


@in_simulated_time
async def test_a_bounced_entry_is_a_task_until_it_is_corrected_or_too_late():
    """The corrected address gets one mail, whose link confirms the entry."""

    async def refuse(_mail):
        return Attempt(Sent.REFUSED, "550 5.1.1 No such user")

    async with an_organization() as shop:
        draw = await open_draw(shop.house, beacon=False)
        host = Host(shop.house, draw.event)
        send, host.mailbox.send = host.mailbox.send, refuse
        await host.notification.start()
        try:
            ada, _ = [(await draw.request(name))["registration"]["id"] for name in ("Aad", "Bo")]
            await asyncio.sleep(60)
            await let_review()
            host.mailbox.send = send
            assert [task["count"] for task in await listed(shop, "returned_mails")] == [2]
            assert ada in await shop.owner.open(f"/console/events/{draw.event}/people?mail=returned")
            await shop.owner.open(f"/console/events/{draw.event}/people/{ada}?open=address")
            await shop.owner.send({"action": "address", "address": "ada@example.org"})
            await asyncio.sleep(60)
        finally:
            await host.notification.stop()
        (mail,) = [mail for mail in host.mailbox.sent.values() if mail.recipient == "ada@example.org"]
        assert "?code=" in opened(mail.content).text
        assert [task["count"] for task in await listed(shop, "returned_mails")] == [1]
        await let_review()
        assert await listed(shop, "returned_mails") == []
