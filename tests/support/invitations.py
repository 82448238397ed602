"""A harness for invitation tests: an event, its organizer's API calls, and an in-memory mailbox."""

from __future__ import annotations

import asyncio
import re
from contextlib import asynccontextmanager
from typing import Any

from tests.support.messaging.harness import MessageHarness
from tests.support.notification.mails import parse_mail
from tests.support.outages import simulated_platform
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import fast_settings, order_body
from veltrix.ports.notification.notices import OPEN, NoticeFilter

ADA, GRACE = "Ada Lovelace <ada@example.org>", "grace@example.org"
FREE = {"key": "std", "title": "Dinner"}
PAID = {"categories": [FREE | {"price": {"amount_minor": 6500, "currency": "EUR"}}], **TRANSFER_PAYMENT}


class InvitingOrganizer(MessageHarness):
    """An organizer who sends invitations to one event through the API."""

    def __init__(self, platform: Any, event: str) -> None:
        super().__init__(platform, event)
        self.event_path = f"/v1/events/{event}"

    async def until(self, condition: Any) -> None:
        async with asyncio.timeout(600):
            while not await condition():  # noqa: ASYNC110 - there is no event to wait for
                await asyncio.sleep(0.5)

    async def preview(self, addresses: str = "", **body: Any) -> dict[str, Any]:
        response = await self.platform.organizer.post(
            f"{self.event_path}/invitation-preview", json={"addresses": addresses, **body}
        )
        assert response.status_code == 200, response.text
        return response.json()

    async def start_inviting(self, addresses: str = "", **body: Any) -> str:
        """Invite people, and return the id of the job."""
        response = await self.platform.organizer.post(
            f"{self.event_path}/invitations", json={"addresses": addresses, **body}
        )
        assert response.status_code == 201, response.text
        return response.json()["id"]

    async def invite(self, addresses: str = ADA, **body: Any) -> str:
        """Invite people, wait for the mails, and return the secret token in the last invitation's link."""
        await self.wait_for_job(await self.start_inviting(addresses, **body))
        return (await self.list_invitations())["items"][0]["url"].rpartition("/")[2]

    async def remind(self) -> dict[str, Any]:
        response = await self.platform.organizer.post(f"{self.event_path}/invitation-reminders")
        return await self.wait_for_job(response.json()["id"])

    async def job(self, job: str) -> dict[str, Any]:
        return (await self.platform.organizer.get(f"/v1/jobs/{job}")).json()

    async def wait_for_job(self, job: str) -> dict[str, Any]:
        async def is_done() -> bool:
            return (await self.job(job))["status"] == "done"

        await self.until(is_done)
        await self.wait_for_delivery()
        return await self.job(job)

    async def wait_for_delivery(self) -> None:
        async def is_idle() -> bool:
            # The notification service first turns requests to send ("orders") into queued mails (notices).
            # `seq` is the number of the last request that it has handled.
            request_count = (await self.platform.notification_settings.counts())["orders"]
            if (await self.platform.notices.progress()).seq < request_count:
                return False
            return not await self.platform.notices.search(
                NoticeFilter(statuses=OPEN, kind="event_invitation"), before=None, limit=1
            )

        await self.until(is_idle)

    async def list_invitations(self, **query: Any) -> dict[str, Any]:
        return (await self.platform.organizer.get(f"{self.event_path}/invitations", params=query)).json()

    async def answers(self) -> dict[str, str]:
        """Return each invitee's answer, keyed by the local part of their address."""
        return {
            item["email"].partition("@")[0]: item["answer"]
            for item in (await self.list_invitations())["items"]
        }

    async def accept(self, link: str, name: str = "Ada", **overrides: Any) -> Any:
        return await self.platform.register(self.event, order_body(name, invitation=link, **overrides))

    async def decline(self, link: str) -> Any:
        return await self.platform.public.post(f"/v1/invitations/{link}/decline")

    def invitations(self, to: str = "") -> list[Any]:
        """Return the sent mails that contain an invitation link, for recipients that start with `to`."""
        mails = [
            parse_mail(mail.content) for mail in self.mailbox.sent.values() if mail.recipient.startswith(to)
        ]
        # A link is /i/<token>, and invitation tokens begin with "i1".
        return [mail for mail in mails if re.search("/i/i1", mail.text)]


@asynccontextmanager
async def inviting_organizer(settings: Any = None, *, sending: bool = True, **changes: Any):
    """Yield an organizer with a free three-seat event and a notification service, in simulated time."""
    async with simulated_platform(settings=settings or fast_settings()) as platform:
        organizer = InvitingOrganizer(platform, await platform.open_event(**{"categories": [FREE]} | changes))
        if sending:
            await organizer.notification.start()
        try:
            yield organizer
        finally:
            await organizer.notification.stop()
