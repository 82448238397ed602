"""Sample events and an API client for testing rescheduling."""

import asyncio
from contextlib import asynccontextmanager
from email import message_from_bytes, policy

from tests.support.clock import wall_clock
from tests.support.invitations import InvitingOrganizer
from tests.support.platform import FAST_SETTINGS, new_idempotency_key, order_body, running_platform
from tests.support.slots import EVENING, programme_item
from veltrix.domain.commands import ChangeEvent
from veltrix.domain.values import replace

PRICED_EVENT = EVENING | {
    "categories": [{"key": "std", "price": {"amount_minor": 2000}}],
    "payment": {"at_door": True},
    "returning": False,
}
EVENT_WITH_SLOTS = EVENING | {"programme": [programme_item("visit", "19:00", "std", count=6, capacity=4)]}
TRANSFER = {"account_holder": "Example Society", "iban": "DE89370400440532013000", "days": 30}


async def settle():
    """Wait in virtual time for deadlines, background jobs and mails to be processed."""
    await asyncio.sleep(20)


def mail_text(mail):
    body = message_from_bytes(mail.content, policy=policy.default).get_body(("plain",))
    return " ".join(body.get_content().split())


class EventClient:
    """Calls the API for one event, as its organizer or as a buyer."""

    def __init__(self, platform, event):
        self.platform = platform
        self.id = event
        self.path = f"/v1/events/{event}"
        self.console = f"/console/events/{event}"

    async def call(self, method, path="", **body):
        response = await self.platform.organizer.request(method, self.path + path, json=body or None)
        assert response.is_success, response.text
        return response.json() if response.content else None

    async def order(self, name="Ada", tickets=({"category": "std"},), **fields):
        """Place an order, and return the registration with its `link`."""
        response = await self.platform.register(
            self.id, order_body(name, **fields) | {"seats": list(tickets)}
        )
        assert response.is_success, response.text
        return response.json()["registration"] | {"link": response.json()["link"]}

    async def buy(self, name="Ada", tickets=1):
        """Place an order, and record its full payment."""
        order = await self.order(name, [{"category": "std"}] * tickets)
        payment = {"amount_minor": order["payment"]["due_minor"]}
        (
            await self.platform.organizer.post(f"/v1/registrations/{order['id']}/payments", json=payment)
        ).raise_for_status()
        return order

    async def read(self, order):
        response = await self.platform.organizer.get(f"/v1/registrations/{order['id']}?consistency=strong")
        return response.json()["registration"]

    async def scan(self, order, **fields):
        body = {"ticket": order["seats"][0]["ticket"], "scan_id": new_idempotency_key()} | fields
        return await self.platform.organizer.post(f"{self.path}/check-ins", json=body)

    async def cancel_as_attendee(self, order, **body):
        path = f"/v1/registrations/{order['link']}/cancel"
        return await self.platform.public.post(
            path, json=body, headers={"idempotency-key": new_idempotency_key()}
        )

    async def slot_starts(self):
        return {slot["key"]: slot["start_time"][:16] for slot in (await self.call("GET", "/slots"))["items"]}


async def open_event_client(platform, settings=PRICED_EVENT, **changes):
    return EventClient(platform, await platform.open_event(**settings | changes))


@asynccontextmanager
async def event_with_mail(settings=FAST_SETTINGS, **event):
    """Open an event, start mail delivery, and yield an organizer client with its mailbox."""
    async with (
        running_platform(settings) as platform,
        _delivering_mail(platform, await platform.open_event(**event)) as organizer,
    ):
        yield organizer


@asynccontextmanager
async def recorded_event_with_mail(snapshot):
    """Like `event_with_mail`, for the `event` of a snapshot."""
    async with (
        running_platform(snapshot=snapshot) as platform,
        _delivering_mail(platform, platform.recorded["event"]) as organizer,
    ):
        yield organizer


@asynccontextmanager
async def _delivering_mail(platform, event):
    organizer = InvitingOrganizer(platform, event)
    await organizer.notification.start()
    try:
        yield organizer
    finally:
        await organizer.notification.stop()


async def move_clock_to_utc(moment):
    wall_clock.move_to(moment, "UTC")
    await settle()


async def mails_after(harness, change):
    """Await the change and return the text of its mails by recipient. Assert that nobody gets two."""
    await settle()
    earlier = len(harness.mailbox.sent)
    assert earlier, "the orders were confirmed by mail"
    await change
    await settle()
    mails = list(harness.mailbox.sent.values())[earlier:]
    texts = {mail.recipient.partition("@")[0]: mail_text(mail) for mail in mails}
    assert len(texts) == len(mails)
    return texts


async def schedule_message(event, subject, **send):
    texts = {"en": {"subject": subject, "text": subject}}
    return (await event.call("POST", "/messages", texts=texts, send=send))["message"]


async def store_inactive_codes(platform, event, **changes):
    """Add single-use codes as releases up to 1.0.0 stored them."""
    await EventClient(platform, event).call("PATCH", **changes)
    base = platform.service.foundation
    cached = await base.event_cache.latest(event)
    command = ChangeEvent(replace(cached.event.spec, codes_by_ticket_type=False), cached.event.version)
    assert await base.system_commands.submit_one(cached, command)
    await settle()
