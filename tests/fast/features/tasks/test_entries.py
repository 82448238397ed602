"""Tests the organizer's task (to-do item) for ticket lottery entries whose confirmation mail bounced.

An entry takes part in the lottery ("draw") only after its mailed link is opened, so the organizer is asked to
correct the address. `beacon=False` creates a draw that needs no public randomness service.
"""

from __future__ import annotations

import asyncio

from tests.support.draws import open_draw
from tests.support.invitations import InvitingOrganizer
from tests.support.notification.mails import parse_mail
from tests.support.outages import in_simulated_time
from tests.support.tasks.organization import advance_to_task_review, running_organization, tasks_of_kind
from veltrix.ports.notification.channel import Attempt, SendOutcome


@in_simulated_time
async def test_bounced_entry_is_a_task_until_it_is_corrected_or_the_draw_has_closed():
    """Both mails bounce, and only Ada's mistyped address is corrected.

    Each `advance_to_task_review` skips six minutes, so the second call passes the draw's closing time.
    """

    async def refuse(_mail):
        return Attempt(SendOutcome.REFUSED, "550 5.1.1 No such user")

    async with running_organization() as organization:
        draw = await open_draw(organization.platform, beacon=False)
        organizer = InvitingOrganizer(organization.platform, draw.event)
        original_send, organizer.mailbox.send = organizer.mailbox.send, refuse
        await organizer.notification.start()
        try:
            ada, _ = [(await draw.request(name))["registration"]["id"] for name in ("Aad", "Bo")]
            await asyncio.sleep(60)
            await advance_to_task_review()
            organizer.mailbox.send = original_send
            assert [task["count"] for task in await tasks_of_kind(organization, "returned_mails")] == [2]
            assert ada in await organization.owner.open(f"/console/events/{draw.event}/people?mail=returned")
            await organization.owner.open(f"/console/events/{draw.event}/people/{ada}?open=address")
            await organization.owner.send({"action": "address", "address": "ada@example.org"})
            await asyncio.sleep(60)
        finally:
            await organizer.notification.stop()
        (mail,) = [mail for mail in organizer.mailbox.sent.values() if mail.recipient == "ada@example.org"]
        assert "?code=" in parse_mail(mail.content).text
        assert [task["count"] for task in await tasks_of_kind(organization, "returned_mails")] == [1]
        await advance_to_task_review()
        assert await tasks_of_kind(organization, "returned_mails") == []
