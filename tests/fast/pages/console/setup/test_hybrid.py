"""Online tickets are not tickets for the room, also at an event that becomes hybrid later."""

import pytest

from tests.support.console.browsing import running_console, submit_without_confirming
from tests.support.console.forms import form_of
from tests.support.invoices.business import text_of_pdf
from tests.support.meetups import MEETUP, STREAM
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.rescheduling import EVENT_WITH_SLOTS, open_event_client, settle
from tests.support.series.series import create_weekly_series, date_clients, wait_for_series

pytestmark = pytest.mark.extended

LECTURE = {
    "venue": "Aula",
    "waitlist": {"size": 5, "mode": "strict"},
    "pools": [{"key": "seats", "capacity": 2}],
    "categories": [{"key": "std", "title": "Ticket", "pools": ["seats"]}],
}
OFFER = "/tickets?add=t&amp;area=online"
WARNING = "Online ticket, not for the room"


async def add_ticket(owner, console, title, query="", **fields):
    path = f"{console}/tickets"
    forms = map(form_of, (await owner.open(f"{path}?add=t{query}")).split("</form>"))
    form = next(form for form in forms if any(name.endswith(".open") for name in form))
    row = next(name for name in form if name.endswith(".open")).removesuffix("open")
    typed = {row + name: text for name, text in (fields | {"title": title}).items()}
    return await owner.send(form | typed, path)


async def seats_by_type(event):
    stored = await event.call("GET")
    capacities = {pool["key"]: pool["capacity"] for pool in stored["pools"]}
    return {each["key"]: [capacities[pool] for pool in each["pools"]] for each in stored["categories"]}


async def meetup_with_guests(platform, **changes):
    event = await open_event_client(platform, MEETUP, **changes)
    orders = [
        await event.order(name, [{"category": key}]) for name, key in (("Ada", "room"), ("Bo", "online"))
    ]
    await event.order("Cyd", [{"category": "online"}])
    await settle()
    return event, *orders


async def test_the_overview_counts_room_and_stream_apart():
    async with running_console() as (platform, _, sign_in):
        (event, *_), owner = await meetup_with_guests(platform), await sign_in()
        seats = await event.call("GET", "/seats")
        counts = [
            (seats[name]["taken"], seats[name]["capacity"]) for name in ("room_places", "online_places")
        ]
        assert counts == [(1, 10), (2, 10)]
        assert (seats["places"]["taken"], seats["places"]["capacity"]) == (3, 20)
        assert "online_places" not in (await platform.public.get(f"{event.path}/seats")).json()
        for path in ("", "/live"):
            page = await owner.open(event.console + path)
            assert "Places in the room" in page
            assert "Places online" in page
            assert "of 20" not in page


@pytest.mark.parametrize(
    ("changes", "is_warned"),
    [({}, True), ({"join_url": None}, False), ({"venue": None}, False)],
    ids=["hybrid", "only a name", "only online"],
)
async def test_an_online_ticket_is_checked_in_with_a_warning(changes, is_warned):
    async with running_console() as (platform, _, sign_in):
        (event, ada, bo), owner = await meetup_with_guests(platform, **changes), await sign_in()
        for order, has_warning in ((ada, False), (bo, is_warned)):
            await owner.open(f"{event.console}/door?show=ticket")
            page = await owner.send({"ticket": order["seats"][0]["ticket"]}, f"{event.console}/door")
            assert (WARNING in page) is has_warning
            assert (await event.read(order))["seats"][0]["checked_in_at"]
        assert ("online_places" in await event.call("GET", "/seats")) is is_warned


async def test_badges_and_lists_are_for_the_room_unless_others_are_chosen():
    def names_in(response):
        return {name for name in ("Ada", "Bo", "Cyd") if name in text_of_pdf(response.content)}

    async with running_console() as (platform, _, sign_in):
        (event, _, bo), owner = await meetup_with_guests(platform), await sign_in()
        editor, everybody = f"{event.console}/print", {"Ada", "Bo", "Cyd"}
        for kind, file in (("badges", "badges"), ("lists", "attendance-list")):
            assert form_of(await owner.open(f"{editor}?kind={kind}"))["category"] == "room"
            assert '<option value="room,online"' in owner.page.text
            for query, names in (("", {"Ada"}), ("category=room,online", everybody)):
                await owner.open(f"{editor}/{file}?{query}")
                assert names_in(owner.page) == names
            assert names_in(await platform.organizer.get(f"{event.path}/{file}")) == everybody
        await owner.open(f"{editor}/badges?registrations={bo['id']}")
        assert names_in(owner.page) == {"Bo"}
        assert form_of(await owner.open(f"{editor}?kind=certificates"))["category"] == "room,online"


async def test_a_later_stream_gets_its_own_seats_and_sold_tickets_keep_link_and_venue():
    async with running_console() as (platform, _, sign_in):
        event, owner = await open_event_client(platform, LECTURE), await sign_in()
        ada = await event.order()
        assert OFFER not in await owner.open(f"{event.console}/tickets")
        path = f"{event.console}/settings/venue"
        assert OFFER in await owner.send(form_of(await owner.open(path)) | {"join_url": STREAM}, path)
        assert OFFER in await owner.open(f"{event.console}/tickets")
        assert await seats_by_type(event) == {"std": [2]}

        refusal = await add_ticket(owner, event.console, "Online", seats="50")
        assert "choose “Online”" in refusal
        assert "add seats" not in refusal.lower()
        assert OFFER not in await add_ticket(owner, event.console, "Online", "&area=online", seats="50")
        await add_ticket(owner, event.console, "Student online", area="online", seats="5")
        await add_ticket(owner, event.console, "Student")
        assert await seats_by_type(event) == {
            "std": [2],
            "online": [50],
            "student-online": [50, 5],
            "student": [2, 2],
        }

        bo, cyd = [await event.order(key, [{"category": key}]) for key in ("online", "student-online")]
        assert [(await event.order(name))["status"] for name in ("Dee", "Eve")] == ["confirmed", "waitlisted"]
        for order, has_venue in ((ada, True), (bo, False), (cyd, False)):
            page = (await platform.public.get(f"/r/{order['link']}", follow_redirects=True)).text
            assert STREAM in page
            assert ("Aula" in page) is has_venue


async def test_a_ticket_named_online_leaves_room_for_online_seats():
    async with running_console() as (platform, _, sign_in):
        event, owner = await open_event_client(platform, LECTURE, join_url=STREAM), await sign_in()
        assert OFFER in await add_ticket(owner, event.console, "Online")
        await add_ticket(owner, event.console, "Stream", area="online")
        assert await seats_by_type(event) == {"std": [2], "online": [2, 2], "stream": [10_000]}


async def test_online_seats_that_no_ticket_uses_are_offered_again():
    async with running_console() as (platform, _, sign_in):
        pools = [*LECTURE["pools"], {"key": "online", "capacity": 5}]
        event, owner = (
            await open_event_client(platform, LECTURE, join_url=STREAM, pools=pools),
            await sign_in(),
        )
        assert OFFER in await owner.open(f"{event.console}/tickets")
        await add_ticket(owner, event.console, "Stream", area="online", seats="50")
        assert await seats_by_type(event) == {"std": [2], "stream": [50]}


async def test_only_tickets_for_the_room_take_its_time_slots():
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(platform, EVENT_WITH_SLOTS, venue="Aula", join_url=STREAM)
        owner = await sign_in()
        await add_ticket(owner, event.console, "Stream", area="online")
        await add_ticket(owner, event.console, "Student")
        assert (await event.call("GET"))["programme"][0]["slots"]["categories"] == ["std", "student"]


async def test_online_guests_do_not_wait_for_the_room():
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(platform, LECTURE, join_url=STREAM)
        await add_ticket(await sign_in(), event.console, "Stream", area="online")
        statuses = [(await event.order(name))["status"] for name in ("Ada", "Bo", "Cyd")]
        assert statuses == ["confirmed", "confirmed", "waitlisted"]
        assert (await event.order("Dee", [{"category": "stream"}]))["status"] == "confirmed"


async def test_a_series_gets_the_online_ticket_on_all_dates():
    async with running_console() as (platform, _, sign_in):
        times = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}
        first = await open_event_client(platform, LECTURE | times, join_url=STREAM, slug="lectures")
        series = await create_weekly_series(platform, event=first.id)
        await add_ticket(await sign_in(), f"/console/events/{series}", "Stream", area="online", seats="50")
        await wait_for_series(platform, series)
        for date in await date_clients(platform, series):
            assert await seats_by_type(date) == {"std": [2], "stream": [50]}
            assert (await date.call("GET", "/presentation"))["join_categories"] == ["std", "stream"]


async def test_a_paid_online_ticket_needs_another_way_to_pay_than_the_door():
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(platform, venue="Aula", join_url=STREAM)
        owner, warning = await sign_in(), "Online guests cannot pay at the door"
        assert warning not in await add_ticket(owner, event.console, "Free stream", area="online")
        assert warning in await add_ticket(owner, event.console, "Stream", area="online", price="5")


@pytest.mark.parametrize(
    ("changes", "sold", "is_asked"),
    [({"venue": None}, 1, True), ({"venue": None}, 0, True), ({"venue": "Hall"}, 1, False)],
    ids=["only online", "nothing is sold yet", "another room"],
)
async def test_an_online_event_gains_a_venue_only_if_the_room_holds_everybody(changes, sold, is_asked):
    async with running_console() as (platform, _, sign_in):
        event, owner = await open_event_client(platform, LECTURE | changes, join_url=STREAM), await sign_in()
        if sold:
            await event.order()
        await settle()
        path = f"{event.console}/settings/venue"
        form = form_of(await owner.open(path)) | {"venue": "Aula"}
        page = await submit_without_confirming(owner, path, **form)
        assert ("Does the room hold everybody?" in page) is is_asked
        assert (f"already sold: {sold} of 2" in page) is is_asked
        assert "Aula" not in str((await event.call("GET"))["venue"])
        await owner.send(form, path)
        assert "Aula" in str((await event.call("GET"))["venue"])


PRICE = {"price": {"amount_minor": 900, "currency": "EUR"}}


@pytest.mark.parametrize(("key", "has_venue"), [("online", False), ("room", True)])
async def test_an_unpaid_ticket_names_only_its_own_way_to_attend(key, has_venue):
    async with running_console() as (platform, _, _):
        priced = [each | PRICE for each in MEETUP["categories"]]
        event = await open_event_client(platform, MEETUP | TRANSFER_PAYMENT, categories=priced)
        await event.call("PUT", "/presentation", join_categories=["online"])
        order = await event.order("Ada", [{"category": key}])
        assert order["status"] == "held"
        page = (await platform.public.get(f"/r/{order['link']}", follow_redirects=True)).text
        assert ("Boathouse" in page) is has_venue
        assert "or online" not in page and STREAM not in page


@pytest.mark.parametrize(("venue", "is_offered"), [("Aula", False), ("Aula and online", True)])
async def test_a_later_stream_is_not_called_a_move(venue, is_offered):
    async with running_console() as (platform, _, _):
        priced = [each | PRICE for each in LECTURE["categories"]]
        event = await open_event_client(platform, LECTURE, categories=priced, **TRANSFER_PAYMENT)
        order = await event.buy()
        assert (
            bool((await event.call("PATCH", join_url=STREAM, venue=venue))["full_refund_until"]) is is_offered
        )
        page = (await platform.public.get(f"/r/{order['link']}/cancel")).text
        assert "was moved" not in page
        assert ("you get a full refund" in page) is is_offered
