"""A new organizer sets up a hybrid meetup in the console, and reads its mails there."""

import re

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.meetups import MEETUP, PRESENTATION, STREAM, local_console, png
from tests.support.notification.mails import parse_mail
from tests.support.platform import fast_settings
from tests.support.rescheduling import EventClient, event_with_mail, open_event_client, settle
from tests.support.series.series import create_weekly_series, fetch_dates
from veltrix.ports.members import Role

pytestmark = pytest.mark.extended

NEW_MEETUP = {
    "title": "Tides",
    "begins": "2031-05-01T19:00",
    "venue": "Boathouse",
    "join_url": STREAM,
    "seats": "60",
}


async def submit(owner, path, fields):
    return await owner.send(form_of(await owner.open(path)) | fields, path)


async def create(platform, owner, **fields):
    await submit(owner, "/console/events/new", NEW_MEETUP | fields)
    return EventClient(platform, owner.page.url.path.rpartition("/")[2])


async def seats_by_ticket(event):
    stored = await event.call("GET")
    capacities = {pool["key"]: pool["capacity"] for pool in stored["pools"]}
    return {
        ticket_type["title"]["values"]["en"]: [capacities[pool] for pool in ticket_type["pools"]]
        for ticket_type in stored["categories"]
    }


async def test_a_venue_and_a_link_give_two_tickets_with_their_own_limits():
    async with running_console() as (platform, _, sign_in):
        owner = await sign_in()
        event = await create(platform, owner, online_seats="500")
        assert await seats_by_ticket(event) == {"In the room": [60], "Online": [500]}
        assert (await event.call("GET", "/presentation"))["join_categories"] == ["online"]
        assert await seats_by_ticket(await create(platform, owner, venue="Zoom")) == {"Ticket": [60]}
        await create(platform, owner, online_seats="many")
        assert 'id="online_seats-error"' in owner.page.text


async def test_a_further_ticket_shares_the_room_and_each_limit_changes_alone():
    async with running_console() as (platform, _, sign_in):
        owner = await sign_in()
        event = await create(platform, owner, online_seats="60")

        async def edit(query, fields):
            forms = map(form_of, (await owner.open(f"{path}?{query}")).split("</form>"))
            row = next(iter(fields)).partition(".")[0]
            return await owner.send(next(form for form in forms if f"{row}.key" in form) | fields, path)

        path = f"{event.console}/tickets"
        page = await edit("add=t", {"t2.title": "Student"})
        assert "60 for In the room, Student · 60 for Online" in page
        await edit("edit=seats", {"p0.seats": "80"})
        assert await seats_by_ticket(event) == {"In the room": [80], "Online": [60], "Student": [80, 80]}
        await edit("edit=seats", {"p1.seats": "500"})
        await edit("edit=t-online", {"t1.seats": "300"})
        assert (await seats_by_ticket(event))["Online"] == [500, 300]


async def test_online_guests_pay_the_regular_price_and_not_at_the_door():
    async with running_console() as (platform, _, sign_in):
        owner, warning = await sign_in(), "Online guests cannot pay at the door"
        event = await create(platform, owner, kind="conference", price="10", currency="EUR", pay="at_door")
        assert warning in owner.page.text
        ticket_types = (await event.call("GET"))["categories"]
        prices = {each["title"]["values"]["en"]: each["price"]["amount_minor"] for each in ticket_types}
        assert prices["In the room"] == prices["Online"] == 1000

        account = {"account_holder": "Acme", "iban": "DE89370400440532013000"}
        await event.call("PATCH", payment={"transfer": account})
        assert warning not in await owner.open(event.console)
        await event.call("POST", "/open")
        for ticket, has_door in (("regular", True), ("online", False)):
            details = await platform.public.get(f"/e/{event.id}?step=details&n.{ticket}=1")
            assert "bank transfer" in details.text.lower()
            assert ('value="at_door"' in details.text) is has_door


async def test_cards_are_added_moved_and_removed_and_a_refusal_keeps_the_picture():
    async with running_console() as (platform, _, sign_in):
        event, owner = await open_event_client(platform, MEETUP), await sign_in()
        await submit(owner, f"{event.console}/settings/section?section=hosts", {"title": "Hosts"})

        async def cards():
            return (await event.call("GET", "/presentation"))["sections"][0]["cards"]

        path = f"{event.console}/settings/card?section=hosts"
        await submit(owner, path, {"name": "Ada"})
        form = form_of(await owner.open(path)) | {"name": "Bo", "url": "no address"}
        refusal = await owner.client.post(path, data=form, files={"file": ("bo.png", png())})
        assert 'id="url-error"' in refusal.text
        for _ in range(2):
            assert (await owner.client.post(path, data=form_of(refusal.text) | {"url": ""})).is_redirect
        assert [(card["name"], bool(card["picture"])) for card in await cards()] == [
            ("Ada", False),
            ("Bo", True),
        ]
        for action, names in (("up", ["Bo", "Ada"]), ("remove", ["Ada"])):
            await submit(owner, f"{event.console}/settings/cards", {"card": form["card"], "action": action})
            assert [card["name"] for card in await cards()] == names


async def test_texts_are_translated_reviewed_and_copied():
    async with running_console() as (platform, _, sign_in):
        event, owner = await open_event_client(platform, MEETUP), await sign_in()
        await event.call("PUT", "/presentation", **PRESENTATION)
        path = f"{event.console}/settings/translations?into=de"
        field = re.search(r'for="(text\.\w+)">Mute yourself', await owner.open(path))[1]
        await submit(owner, path, {field: "Bitte\r\nstumm."})
        review = await submit(
            owner,
            f"{event.console}/settings/texts/instructions",
            {"instructions": "Bring cake.", "join/room": "1"},
        )
        assert "Fragen mitbringen." in review
        await owner.send(form_of(review))
        saved = await event.call("GET", "/presentation")
        assert saved["instructions"]["values"] == {"en": "Bring cake."} and saved["join_categories"] is None
        assert saved["category_instructions"]["online"]["values"]["de"] == "Bitte\nstumm."

        await submit(owner, f"{event.console}/copy", {"begins": "2031-06-01T10:00"})
        copy = EventClient(platform, owner.page.url.path.rpartition("/")[2])
        assert copy.id != event.id and await copy.call("GET", "/presentation") == saved
        for copied in (STREAM, "pilot", "Bring cake.", "Door code 4711."):
            assert copied in owner.page.text


async def test_the_settings_of_a_series_change_all_dates():
    async with running_console() as (platform, _, sign_in):
        series, owner = await create_weekly_series(platform), await sign_in()
        await submit(
            owner, f"/console/events/{series}/settings/texts/instructions", {"instructions": "Knock."}
        )
        for date in await fetch_dates(platform, series):
            assert "Knock." in await owner.open(f"/console/events/{date['event']}/settings")


async def test_opening_a_series_shows_the_link_to_share():
    async with running_console() as (platform, _, sign_in):
        series, owner = await create_weekly_series(platform), await sign_in()
        url = (await platform.organizer.get(f"/v1/series/{series}")).json()["url"]
        assert f">{url}</a>" in await owner.open(f"/console/series/{series}?done=later_open")


async def test_a_new_link_counts_only_the_online_guests():
    async with running_console() as (platform, _, sign_in):
        event, owner = await open_event_client(platform, MEETUP), await sign_in()
        await event.call("PUT", "/presentation", **PRESENTATION)
        for number, ticket in enumerate(("room", "online", "online")):
            await event.order(f"Guest{number}", [{"category": ticket}])
        await settle()
        await submit(owner, f"{event.console}/settings/venue", {"join_url": f"{STREAM}/new"})
        assert re.findall(r"\d+", owner.confirmation) == ["2"]


async def test_a_local_console_is_calm_and_shows_owners_their_mails():
    async with local_console() as (platform, _, sign_in):
        owner = await sign_in()
        assert "saved instead of sent" in owner.page.text
        assert form_of(await owner.open("/console/legal"))["contact"] == ""
        event = await create(platform, owner)
        pages = [owner.page.text, await owner.send({}, f"{event.console}/opening")]
        assert re.search(r">http[^<]*/e/acme/tides</a>", pages[1])
        await event.order("Ada", [{"category": "online"}])
        await platform.public.post("/console/sign-in", data={"email": "owner@example.org"})
        await settle()
        pages += [await owner.open(event.console + tab) for tab in ("", "/people", "/add", "/settings")]
        assert not re.search("/console/mail-account|saved instead|mail is not set up", "".join(pages))
        assert "E-mail saved" in await owner.open(f"{event.console}/people?done=sent")

        notices = {
            each["kind"]: each["id"] for each in (await platform.organizer.get("/v1/notices")).json()["items"]
        }
        (path,) = re.findall(r"/console/saved-mails/\w+", await owner.open("/console/saved-mails"))
        assert STREAM in await owner.open(path)
        assert (await owner.client.get(f"/console/saved-mails/{notices['sign_in']}")).status_code == 404
        assert (await (await sign_in(Role.MANAGER)).client.get(path)).status_code == 403
        assert (await (await sign_in(organizer="other")).client.get(path)).status_code == 404


async def test_any_other_server_keeps_the_warning():
    async with running_console(fast_settings(mail_leaves=False)) as (_, _, sign_in):
        owner = await sign_in()
        assert "Mail doesn’t work" in owner.page.text
        assert (await owner.client.get("/console/saved-mails")).status_code == 404


async def test_a_message_to_people_of_earlier_events_has_a_button_to_the_event():
    news = {"key": "news", "label": "Send me news", "kind": "permission"}
    async with event_with_mail(form={"questions": [news]}) as harness:
        await harness.register("Ada", answers={"news": True})
        event = await open_event_client(harness.platform, MEETUP)
        message = {
            "texts": {"en": {"subject": "Again", "text": "Please come again."}},
            "earlier": [harness.event],
        }
        await settle()
        harness.mailbox.sent.clear()
        await event.call("POST", "/messages", **message, send={"when": "now"})
        await event.call("POST", "/message-test", **message, email="me@example.org")
        await settle()
        assert len(harness.mailbox.sent) == 2
        for mail in (parse_mail(sent.content) for sent in harness.mailbox.sent.values()):
            assert f"/e/{event.id}" in mail.text
            assert re.search(
                rf'bgcolor="#\w+"[^>]*><a href="[^"]*/e/{event.id}"[^>]*>Show the event<', mail.html
            )
