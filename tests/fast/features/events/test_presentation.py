"""Cards are public, while instructions and the link to join reach only the holders of the right tickets."""

import re
from contextlib import asynccontextmanager

import pytest

from tests.support.console.forms import form_of
from tests.support.invoices.business import text_of_pdf
from tests.support.meetups import (
    IN_THE_ROOM,
    MEETUP,
    ONE_SEAT_IN_THE_ROOM,
    ONLINE,
    PRESENTATION,
    SPEAKERS,
    STREAM,
    png,
    secrets_in,
)
from tests.support.notification.mails import parse_mail
from tests.support.platform import new_idempotency_key, running_platform
from tests.support.rescheduling import (
    EventClient,
    event_with_mail,
    mail_text,
    mails_after,
    move_clock_to_utc,
    open_event_client,
    settle,
)
from tests.support.series.bookings import book, booking_body
from tests.support.series.series import create_weekly_series, fetch_dates
from veltrix.domain import limits
from veltrix.ports.errors import Unavailable

pytestmark = pytest.mark.extended

ROOM_TICKET, ONLINE_TICKET = {"category": "room"}, {"category": "online"}


@asynccontextmanager
async def meetup(**changes):
    async with event_with_mail(**MEETUP | changes) as harness:
        event = EventClient(harness.platform, harness.event)
        await event.call("PUT", "/presentation", **PRESENTATION)
        yield harness, event


async def page(event, path):
    return (await event.platform.public.get(path, follow_redirects=True)).text


async def mailed_secrets(harness):
    await settle()
    mails = harness.mailbox.sent.values()
    return {mail.recipient.partition("@")[0]: secrets_in(mail_text(mail)) for mail in mails}


@pytest.mark.quick
async def test_each_holder_gets_what_belongs_to_the_ticket():
    async with meetup() as (harness, event):
        ada = await event.order("Ada", [ROOM_TICKET])
        bo = await event.order("Bo", [ONLINE_TICKET])
        guest = ROOM_TICKET | {"attendee": {"name": "Dee", "email": "dee@example.org"}}
        cy = await event.order("Cy", [ONLINE_TICKET, guest])
        expected = {"ada": IN_THE_ROOM, "bo": ONLINE, "cy": IN_THE_ROOM | ONLINE, "dee": IN_THE_ROOM}
        assert await mailed_secrets(harness) == expected
        for mail in harness.mailbox.sent.values():
            parsed, own = parse_mail(mail.content), expected[mail.recipient.partition("@")[0]]
            assert secrets_in(parsed.html + str(dict(parsed.calendar))) == own
        for name, order in {"ada": ada, "bo": bo, "cy": cy}.items():
            link = order["link"]
            for path in (f"/r/{link}", f"/r/{link}/tickets"):
                assert secrets_in(await page(event, path)) == expected[name]
            for path in (f"/r/{link}/calendar.ics", f"/v1/registrations/{link}"):
                assert secrets_in(await page(event, path)) == expected[name] & {STREAM}
        assert "Fragen mitbringen." in await page(event, f"/r/{ada['link']}?lang=de")

        new_link = await mails_after(harness, event.call("PATCH", join_url=f"{STREAM}/2"))
        assert set(new_link) == {"bo", "cy"}
        reminders = await mails_after(harness, move_clock_to_utc("2031-04-30T09:00"))
        assert {name: secrets_in(text) for name, text in reminders.items()} == expected


async def test_tickets_and_mails_name_only_the_holders_way_to_attend():
    ticket_types = [*MEETUP["categories"], {"key": "both", "pools": ["room"]}]
    async with meetup(categories=ticket_types) as (harness, event):
        await event.call("PUT", "/presentation", join_categories=["online", "both"])
        orders = {key: await event.order(key, [{"category": key}]) for key in ("room", "online", "both")}
        await settle()
        mails = {mail.recipient: parse_mail(mail.content) for mail in harness.mailbox.sent.values()}
        await move_clock_to_utc("2031-05-01T07:00")
        for key, order in orders.items():
            mail, ticket = mails[f"{key}@example.org"], await page(event, f"/r/{order['link']}")
            calendar = await page(event, f"/r/{order['link']}/calendar.ics")
            pdf = await harness.platform.public.get(f"/r/{order['link']}/tickets.pdf")
            printed = text_of_pdf(pdf.content)
            for text in (mail.html, str(dict(mail.calendar)), ticket, calendar, printed):
                assert ("Boathouse" in text) is (key != "online")
            for text in (mail.html, ticket):
                assert ("or online" in text) is (key == "both")
                assert ("QR code" in text) is (key != "online")


async def test_instructions_are_shown_as_typed():
    async with meetup() as (harness, event):
        typed = "Code: *4711*# <left>\nSee https://example.org/map"
        await event.call("PUT", "/presentation", instructions=typed)
        order = await event.order("Ada", [ROOM_TICKET])
        await settle()
        (mail,) = (parse_mail(sent.content) for sent in harness.mailbox.sent.values())
        assert typed in "\n".join(mail.text.splitlines())
        for html in (mail.html, await page(event, f"/r/{order['link']}")):
            assert 'Code: *4711*# &lt;left&gt;<br>See <a href="https://example.org/map"' in html


async def test_no_route_tells_the_public_donors_former_holders_or_unpaid_guests():
    price = {"amount_minor": 900, "currency": "EUR"}
    paid = {"key": "paid", "pools": ["room"], "price": price}
    gift = {"key": "gift", "admits": 0, "price": price, "minimum_minor": 100}
    ticket_types = [*MEETUP["categories"], paid, gift]
    async with meetup(categories=ticket_types, payment={"at_door": True}) as (harness, event):
        platform = harness.platform

        async def pay(order):
            path = f"/v1/registrations/{order['id']}/payments"
            (await platform.organizer.post(path, json={"amount_minor": 900})).raise_for_status()

        unpaid = await event.order("Una", [{"category": "paid"}])
        donor = await event.order("Don", [{"category": "gift"}])
        await pay(donor)
        assert await mailed_secrets(harness) == {"una": set(), "don": set()}
        cancelled, former = [await event.order(name, [ONLINE_TICKET]) for name in ("Cy", "Pia")]
        await settle()
        await event.cancel_as_attendee(cancelled)
        await platform.public.post(
            f"/v1/registrations/{former['link']}/transfer",
            json={"contact": {"name": "Bo", "email": "bo@example.org"}},
            headers={"idempotency-key": new_idempotency_key()},
        )
        assert {name: found for name, found in (await mailed_secrets(harness)).items() if found} == {
            "bo": ONLINE
        }

        values = {"event": event.id, "organizer": "acme", "slug": (await event.call("GET"))["slug"]}
        paths = {
            re.sub(r"\{(\w+)\}", lambda match, link=order["link"]: values.get(match[1], link), route.path)
            for route in platform.service.app.paths.routes
            if "GET" in route.operations
            and "{" in route.path
            and not route.path.endswith(("stream", "png", "pdf"))
            for order in (unpaid, donor, cancelled, former)
        }
        assert [path for path in paths if secrets_in((await platform.public.get(path)).text)] == []
        assert secrets_in((await mails_after(harness, pay(unpaid)))["una"]) == {"Bring questions."}


async def test_a_custom_confirmation_has_the_instructions_with_its_tickets():
    async with meetup() as (harness, event):
        template = {"subject": "Welcome", "text": "{{ seats }}"}
        (await harness.platform.organizer.put("/v1/templates/confirmed/en", json=template)).raise_for_status()
        await event.order("Ada", [ROOM_TICKET])
        assert await mailed_secrets(harness) == {"ada": IN_THE_ROOM}


async def test_a_price_step_counts_as_its_ticket_but_another_ticket_does_not():
    room, online = MEETUP["categories"]
    early = online | {"key": "early", "closes_at": "2031-01-01T00:00:00Z"}
    async with meetup(categories=[room, early, online | {"after": "early"}]) as (harness, event):
        await event.order("Ada", [{"category": "early"}])
        assert await mailed_secrets(harness) == {"ada": ONLINE}
    async with meetup(categories=[room, online | {"after": "room"}]) as (harness, event):
        await event.call("PUT", "/presentation", join_categories=["online"])
        await event.order("Ada", [ROOM_TICKET])
        assert await mailed_secrets(harness) == {"ada": set()}


async def test_everybody_gets_the_link_when_the_event_moves_online():
    async with meetup() as (harness, event):
        await event.order("Ada", [ROOM_TICKET])
        assert STREAM in (await mails_after(harness, event.call("PATCH", venue=None)))["ada"]


async def test_a_ticket_opens_without_the_link_while_the_presentation_cannot_be_read(monkeypatch):
    async with running_platform() as platform:
        event = await open_event_client(platform, MEETUP)
        order = await event.order("Ada", [ROOM_TICKET])
        await event.call("PUT", "/presentation", **PRESENTATION)
        read = platform.documents.document

        async def failing(organizer, kind, record_id):
            if kind == "presentation":
                raise Unavailable("the database is down")
            return await read(organizer, kind, record_id)

        monkeypatch.setattr(platform.documents, "document", failing)
        ticket = await page(event, f"/r/{order['link']}")
        assert order["seats"][0]["ticket"] in ticket and not secrets_in(ticket)


async def test_the_cached_page_shows_the_cards_unless_the_event_hides_its_details():
    async with meetup() as (harness, event):
        response = await harness.platform.public.get(f"/e/{event.id}")
        assert "public" in response.headers["cache-control"]
        assert "A &lt;b&gt;pilot" in response.text and 'href="https://example.org/pilot"' in response.text
        assert "Vortragende" in await page(event, f"/e/{event.id}?lang=de")
        await event.call("PUT", "/presentation", sections=[SPEAKERS | {"title": "Our hosts"}])
        assert "Our hosts" in await page(event, f"/e/{event.id}")

        order = await event.order("Bo", [ROOM_TICKET])
        await event.call("PATCH", invited_only=True, hides_details=True)
        assert "On tides" not in await page(event, f"/e/{event.id}")
        assert "On tides" in await page(event, f"/r/{order['link']}")
        invitation = f"/i/{await harness.invite()}"
        assert "On tides" in await page(event, invitation)
        assert "On tides" in await page(event, f"{invitation}/order")


async def test_registration_takes_one_screen_and_a_full_room_leaves_online_seats():
    pools = [{"key": "room", "capacity": 1}, {"key": "online", "capacity": 5}]
    async with meetup(pools=pools) as (harness, event):
        for name, ticket, secrets in (("Ada", "room", IN_THE_ROOM), ("Bo", "online", ONLINE)):
            form = form_of(await page(event, f"/e/{event.id}"))
            assert form["s0.category"] == ticket and "email" in form
            form |= {"name": name, "email": f"{name}@example.org", "key": new_idempotency_key()}
            order = await harness.platform.public.post(f"/e/{event.id}", data=form, follow_redirects=True)
            assert secrets_in(order.text) == secrets
        assert "n.online" in form_of(await page(event, f"/e/{event.id}?step=tickets"))


async def test_choosing_a_full_room_joins_its_waitlist_unless_the_form_promised_a_seat():
    async with meetup(**ONE_SEAT_IN_THE_ROOM) as (harness, event):
        earlier = await page(event, f"/e/{event.id}")
        await event.order("Ada", [ROOM_TICKET])
        await settle()
        for shown, is_ordered in ((earlier, False), (await page(event, f"/e/{event.id}"), True)):
            form = form_of(shown) | {"s0.category": "room", "name": "Bo", "email": "bo@example.org"}
            form["key"] = new_idempotency_key()
            assert (await harness.platform.public.post(f"/e/{event.id}", data=form)).is_redirect is is_ordered


async def test_a_question_for_one_ticket_type_needs_the_second_step():
    question = {"key": "diet", "label": "Diet", "kind": "text", "scope": "seat", "categories": ["room"]}
    async with meetup(form={"questions": [question]}) as (_, event):
        assert "email" not in form_of(await page(event, f"/e/{event.id}"))


async def test_dates_follow_their_series_except_in_their_own_fields():
    async with running_platform() as platform:
        event = await open_event_client(
            platform, MEETUP, starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00"
        )
        saved = await event.call("PUT", "/presentation", **PRESENTATION)
        series = await create_weekly_series(platform, event=event.id)
        dates = [EventClient(platform, date["event"]) for date in await fetch_dates(platform, series)]
        assert [await date.call("GET", "/presentation") for date in dates] == [saved] * 6
        assert "On tides" in await page(event, f"/e/acme/{series}")

        await dates[1].call("PUT", "/presentation", **saved | {"sections": []})
        changed = saved | {"instructions": {"default": "en", "values": {"en": "Bring cake."}}}
        assert (
            await platform.organizer.put(f"/v1/series/{series}/presentation", json=changed)
        ).json() == changed
        shown = [await date.call("GET", "/presentation") for date in dates[:3]]
        assert shown == [changed, changed | {"sections": []}, changed]
        assert "On tides" not in await page(event, f"/e/{dates[1].id}")


async def test_the_confirmation_of_several_dates_has_the_instructions():
    async with meetup(starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00") as (harness, event):
        platform = harness.platform
        dates = await fetch_dates(platform, await create_weekly_series(platform, event=event.id))
        chosen = [{"event": date["event"], "seats": [ROOM_TICKET]} for date in dates[1:3]]
        (await book(platform, booking_body([], dates=chosen))).raise_for_status()
        assert await mailed_secrets(harness) == {"ada": IN_THE_ROOM}


async def test_faults_name_their_fields_and_change_nothing():
    async with running_platform() as platform:
        event = await open_event_client(platform, MEETUP)
        saved = await event.call("PUT", "/presentation", **PRESENTATION)
        card = {"key": "a", "name": "A", "url": "javascript:alert(1)", "picture": "missing.png"}
        body = {
            "sections": [SPEAKERS | {"cards": [card]}, SPEAKERS | {"title": " "}],
            "instructions": "x" * (limits.PRESENTATION_TEXT_MAX_CHARS + 1),
            "join_categories": ["stream"],
        }
        refusal = await platform.organizer.put(f"{event.path}/presentation", json=body)
        assert {error["field"] for error in refusal.json()["errors"]} == {
            *("/sections", "/sections/0/cards/0/url", "/sections/0/cards/0/picture", "/sections/1/title"),
            *("/instructions", "/join_categories"),
        }
        assert await event.call("GET", "/presentation") == saved


async def test_pictures_on_cards_are_kept_and_leave_room_for_uploads(monkeypatch):
    monkeypatch.setattr(limits, "LOGOS_PER_ORGANIZER_MAX", 2)
    monkeypatch.setattr(limits, "IMAGE_FRESH_MS", 0)
    async with running_platform() as platform:
        event = await open_event_client(platform, MEETUP)
        images = []
        for shades in ((1, 2), (3, 4)):
            for shade in shades:
                headers = {"content-type": "image/png"}
                images.append(
                    (await platform.organizer.post("/v1/images", content=png(shade), headers=headers)).json()
                )
            cards = [{"key": image["id"], "name": "A", "picture": image["id"]} for image in images]
            await event.call("PUT", "/presentation", sections=[SPEAKERS | {"cards": cards}])
        assert [(await platform.public.get(image["url"])).status_code for image in images] == [200] * 4


async def test_a_confirmation_has_the_generated_cover():
    async with meetup() as (harness, event):
        await event.order("Ada", [ROOM_TICKET])
        await settle()
        (mail,) = harness.mailbox.sent.values()
        (cover,) = re.findall(r'<img src="http://house([^"]+)"', parse_mail(mail.content).html)
        assert (await harness.platform.public.get(cover)).content.startswith(b"\x89PNG")
