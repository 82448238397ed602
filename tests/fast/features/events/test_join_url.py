"""Tests that the URL for joining an online event reaches the holders of a valid ticket, and nobody else.

The tests search pages, API responses and captured mails for the URL's secret part. The `link` of a
registration is something else: the token in the address of its private page, `/r/<link>`.
"""

import re

import pytest

from tests.support.console.browsing import running_console
from tests.support.messaging.harness import message_harness
from tests.support.notification.mails import parse_mail
from tests.support.platform import EVENT, new_idempotency_key, order_body, running_platform
from tests.support.registrations.streams import StreamClient

pytestmark = pytest.mark.extended

ROOM_SECRET = "s3cr3tr00m"
JOIN_URL = f"https://meet.example.org/{ROOM_SECRET}?pwd=1&x=2"
TRANSFER = {"account_holder": "Acme", "iban": "DE02120300000000202051", "remind_days": 0}
ONLINE_EVENT = {
    "join_url": JOIN_URL,
    "pools": [{"key": "main", "capacity": 4}],
    "categories": [
        {"key": "std"},
        {"key": "asked", "needs_approval": True},
        {"key": "paid", "price": {"amount_minor": 900, "currency": "EUR"}},
    ],
    "payment": {"transfer": TRANSFER},
}


async def register_and_get_link(harness, name, **options):
    return (await harness.platform.register(harness.event, order_body(name, **options))).json()["link"]


async def new_mails(harness):
    """Return the mails sent since the last call, by the local part of the recipient's address."""
    await harness.until(harness.notification.settled)
    mails = {}
    for mail in harness.mailbox.sent.values():
        mails.setdefault(mail.recipient.partition("@")[0], []).append(parse_mail(mail.content))
    harness.mailbox.sent.clear()
    return mails


def full_content(mail):
    return mail.text + mail.html + str(dict(mail.calendar or {}))


async def test_the_link_is_on_no_public_route_and_in_no_mail_to_others():
    """Only Ada, and Bo, who receives Pia's ticket, hold valid tickets.

    Every GET route is requested without an API key, using the registration links of all the others.
    """
    async with message_harness(**ONLINE_EVENT, venue="Boathouse, Quay Street 4") as harness:
        platform, event = harness.platform, harness.event

        async def act(link, action, body):
            path = f"/v1/registrations/{link}/{action}"
            headers = {"idempotency-key": new_idempotency_key()}
            assert (await platform.public.post(path, json=body, headers=headers)).status_code == 200

        seats_stream = StreamClient(platform, f"/v1/events/{event}/seats/stream")
        holder, cancelled, former_holder = [
            await register_and_get_link(harness, name) for name in ("Ada", "Cy", "Pia")
        ]
        assert all(JOIN_URL in mails[0].text for mails in (await new_mails(harness)).values())
        await act(cancelled, "cancel", {})
        await act(former_holder, "transfer", {"contact": {"name": "Bo", "email": "bo@example.org"}})
        applicant = await register_and_get_link(harness, "Abe", ticket_type="asked")
        unpaid = await register_and_get_link(harness, "Una", ticket_type="paid", tickets=2)
        waiting = await register_and_get_link(harness, "Walt")
        await platform.organizer.patch(f"/v1/events/{event}", json={"starts_at": "2031-05-01T11:00"})
        await harness.create_message(
            texts={"en": {"subject": "News", "text": "At {{ join_url }}"}}, send={"when": "now"}
        )

        async def has_message():
            return any(b"Subject: News" in mail.content for mail in harness.mailbox.sent.values())

        await harness.until(has_message)
        mails = await new_mails(harness)
        assert set(mails) == {"abe", "ada", "bo", "cy", "pia", "una", "walt"}
        for name, received in mails.items():
            assert {ROOM_SECRET in full_content(mail) for mail in received} == {name in ("ada", "bo")}, name

        for stream in (seats_stream, StreamClient(platform, f"/v1/registrations/{unpaid}/stream")):
            await stream.until(lambda stream=stream: stream.events)
            stream.disconnect()
            await stream.task
            assert ROOM_SECRET not in stream.text

        slug = (await platform.public.get(f"/v1/events/{event}")).json()["slug"]
        values = {"event": event, "organizer": "acme", "slug": slug}
        templates = [
            operation.path
            for route in platform.service.app.paths.routes
            for operation in route.operations.values()
            if operation.method == "GET" and not operation.path.endswith("stream")
        ]

        async def routes_showing_link(links):
            paths = {
                re.sub(r"\{(\w+)\}", lambda match, link=link: values.get(match[1], link), template): template
                for template in templates
                for link in links
            }
            return {
                paths[path]
                for path in paths
                if ROOM_SECRET.encode() in (await platform.public.get(path)).content
            }

        assert await routes_showing_link([applicant, cancelled, former_holder, unpaid, waiting]) == set()
        templates = [template for template in templates if "{event}" not in template]
        assert await routes_showing_link([holder]) >= {
            "/r/{link}",
            "/r/{link}/tickets",
            "/r/{link}/calendar.ics",
        }
        assert (await platform.public.get(f"/v1/registrations/{holder}")).json()["join_url"] == JOIN_URL


@pytest.mark.parametrize("former_link", [JOIN_URL, None])
async def test_a_new_link_is_mailed_only_to_holders(former_link):
    async with message_harness(**ONLINE_EVENT | {"join_url": former_link}) as harness:
        await register_and_get_link(harness, "Ada")
        await register_and_get_link(harness, "Una", ticket_type="paid")
        await new_mails(harness)
        new_link = "https://meet.example.org/new"
        await harness.platform.organizer.patch(f"/v1/events/{harness.event}", json={"join_url": new_link})
        mails = await new_mails(harness)
        assert set(mails) == {"ada"}
        (mail,) = mails["ada"]
        assert mail.message["subject"] == "Current link to join: Party"
        assert "new link" not in mail.text
        assert new_link in mail.links
        assert mail.calendar["location"] == new_link


async def test_custom_template_includes_the_link_in_its_ticket_list():
    """Templates that were written before the event went online need no change."""
    async with message_harness(**ONLINE_EVENT) as harness:
        text = {"subject": "Welcome", "text": "{{ seats }}\n{{ link }}"}
        assert (await harness.platform.organizer.put("/v1/templates/confirmed/en", json=text)).is_success
        await register_and_get_link(harness, "Ada")
        (mail,) = (await new_mails(harness))["ada"]
        assert mail.message["subject"] == "Welcome"
        assert JOIN_URL in mail.text


@pytest.mark.parametrize(
    ("venue", "place", "mode"),
    [(None, "Online", "Online"), ("Boathouse, Quay 4", "Boathouse, or online", "Mixed")],
)
async def test_the_public_page_says_that_the_event_is_online(venue, place, mode):
    async with running_platform() as platform:
        page = (
            await platform.public.get(f"/e/{await platform.open_event(**ONLINE_EVENT, venue=venue)}")
        ).text
        for expected in (
            f">{place}<",
            f"{mode}EventAttendanceMode",
            "VirtualLocation",
            "UTC+2",
            "comes with",
        ):
            assert expected in page


@pytest.mark.parametrize(
    "link", ["http://a.example/x", "javascript:alert(1)", "https://", "https://a b", "x"]
)
async def test_only_https_links_are_accepted(link):
    async with running_platform() as platform:
        refused = await platform.organizer.post("/v1/events", json=EVENT | {"join_url": link})
        assert [fault["field"] for fault in refused.json()["errors"]] == ["/join_url"]


async def test_the_console_sets_changes_and_removes_the_link():
    """The console asks for confirmation first, because ticket holders will be notified."""
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        await member.open("/console/events/new")
        fields = {"kind": "free", "title": "Webinar", "begins": "2031-05-01T10:00", "time_zone": "UTC"}
        await member.send(fields | {"join_url": JOIN_URL})
        event = member.page.url.path.rpartition("/")[2]
        await platform.organizer.post(f"/v1/events/{event}/open")
        await platform.register(event, order_body(ticket_type="ticket"))
        assert ROOM_SECRET in await member.open(f"/console/events/{event}/settings")
        for link in ("https://meet.example.org/new", None):
            await member.open(f"/console/events/{event}/settings/venue")
            await member.send({"venue": "", "join_url": link or ""})
            assert member.confirmation.startswith("Tell ticket holders")
            assert (await platform.organizer.get(f"/v1/events/{event}")).json()["join_url"] == link


@pytest.mark.parametrize("venue", [None, "Online"])
async def test_payment_at_the_door_is_rejected_for_an_online_event(venue):
    """A hybrid event allows it, but withholds the link until payment unless the organizer defers it."""
    at_door = ONLINE_EVENT | {"payment": {"at_door": True}}
    async with running_platform() as platform:
        refused = await platform.organizer.post("/v1/events", json=EVENT | at_door | {"venue": venue})
        assert [fault["field"] for fault in refused.json()["errors"]] == ["/payment/at_door"]
        event = await platform.open_event(**at_door, venue="Boathouse")
        buyer = await platform.register(event, order_body(ticket_type="paid"))
        guest = await platform.organizer.post(
            f"/v1/events/{event}/registrations",
            json=order_body("Bo", ticket_type="paid") | {"arrangement": "pay_later"},
            headers={"idempotency-key": new_idempotency_key()},
        )
        pages = [await platform.public.get(f"/r/{response.json()['link']}") for response in (buyer, guest)]
        assert [ROOM_SECRET in page.text for page in pages] == [False, True]


async def test_the_console_says_why_a_webinar_cannot_be_paid_at_the_door():
    async with running_console() as (_, _, sign_in):
        member = await sign_in()
        await member.open("/console/events/new")
        fields = {"kind": "other", "title": "Webinar", "begins": "2031-05-01T10:00", "time_zone": "UTC"}
        page = await member.send(
            fields | {"join_url": JOIN_URL, "price": "20", "currency": "EUR", "at_door": "1"}
        )
        assert "An online event has no door" in page


async def test_a_guest_whose_ticket_is_cancelled_does_not_get_the_link():
    """The order stays confirmed, and its contact keeps the link."""
    async with message_harness(**ONLINE_EVENT) as harness:
        platform = harness.platform
        order = order_body("Ada", tickets=2)
        order["seats"] = [
            {"category": "std"},
            {"category": "std", "attendee": {"name": "Gus", "email": "gus@example.org"}},
        ]
        created = (await platform.register(harness.event, order)).json()
        (mail,) = (await new_mails(harness))["gus"]
        guest = re.search(r"/r/(\w+)", mail.text)[1]

        async def shows_link(link):
            paths = f"/v1/registrations/{link}", f"/r/{link}?all=1"
            return [ROOM_SECRET in (await platform.public.get(path)).text for path in paths]

        assert await shows_link(guest) == [True, True]
        cancelled = await platform.public.post(
            f"/v1/registrations/{created['link']}/cancel",
            json={"seat": created["registration"]["seats"][1]["number"]},
            headers={"idempotency-key": new_idempotency_key()},
        )
        assert cancelled.status_code == 200
        await platform.organizer.patch(f"/v1/events/{harness.event}", json={"join_url": f"{JOIN_URL}&new=1"})
        mails = await new_mails(harness)
        assert not any(ROOM_SECRET in full_content(mail) for mail in mails.get("gus", []))
        assert await shows_link(guest) == [False, False]
        assert await shows_link(created["link"]) == [True, True]


@pytest.mark.parametrize("venue", [None, "Boathouse"])
async def test_qr_codes_are_shown_only_for_an_event_with_a_venue(venue):
    """The link may be typed without its scheme."""
    async with message_harness(
        **ONLINE_EVENT | {"join_url": JOIN_URL.removeprefix("https://")}, venue=venue
    ) as harness:
        page = (await harness.platform.public.get(f"/r/{await register_and_get_link(harness, 'Ada')}")).text
        (mail,) = (await new_mails(harness))["ada"]
        assert JOIN_URL in mail.text and ROOM_SECRET in page
        assert ('class="qr"' in page) == ("cid:ticket" in mail.html) == bool(venue)


async def test_new_webinar_defaults_to_a_large_capacity_and_one_registration_per_email():
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        await member.open("/console/events/new")
        await member.send(
            {"title": "Talk", "begins": "2031-10-16T18:00", "time_zone": "UTC", "join_url": JOIN_URL}
        )
        (event,) = (await platform.organizer.get("/v1/events")).json()["items"]
        assert event["pools"][0]["capacity"] == 10_000
        assert event["one_per_email"] and event["one_application"] and event["hides_details"]
        assert event["separate_invoices"]
