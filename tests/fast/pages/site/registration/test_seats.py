"""Tests numbered seats on the buyer's pages and in mails.

The API calls a numbered seat `spot`, with the key "section/row/number", and a ticket `seat`. `party` builds
an order that requests the given seats. In a hall plan, `= Name` starts a section, `[name]` a price area and
`A: 1-8` a row; `w` marks a wheelchair space and `c` a companion seat.
"""

from tests.support.notification.mails import notice_data, registration, render_notice
from tests.support.platform import running_platform
from tests.support.printing import pages_of, text_of
from tests.support.seats import THEATRE, party
from tests.support.site.outline import Outline
from veltrix.domain.facts import SEATS_CHANGED
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.seats.hall import parse_hall
from veltrix.domain.values import replace
from veltrix.formats.formatting.seat_labels import reserved_seats_label
from veltrix.pages.kit.seat_maps import MapTicket, SeatMap


async def test_each_order_shows_its_own_seats_and_warnings():
    """Similar orders share a cached page, which must not mix up their seats.

    Cy requests seats that Ada has.
    """
    async with running_platform() as platform:
        event = await platform.open_event(**THEATRE)
        for name, requested_seats, seat, replaced, apart in (
            ("Ada", ("A/1", "A/2"), "Row A, seat 2", False, False),
            ("Bo", ("B/1", "B/2"), "Row B, seat 2", False, False),
            ("Cy", ("A/1", "A/2"), "Row A, seat 3", True, False),
            ("Di", ("C/1", "C/8"), "Row C, seat 8", False, True),
        ):
            link = (await platform.register(event, party(name, *requested_seats))).json()["link"]
            page = (await platform.public.get(f"/r/{link}?all=1")).text
            assert seat in page
            assert ("nearest seats" in page, "not all next to" in page) == (replaced, apart)
            assert seat in (await platform.public.get(f"/r/{link}/tickets")).text


def test_mail_names_each_seat_and_escapes_the_section_name():
    order = registration()
    tickets = tuple(replace(ticket, seat=f"<Box>/A/{number}") for number, ticket in enumerate(order.items, 1))
    mail = render_notice(notice_data(NoticeKind.CONFIRMED, about=replace(order, items=tickets)))
    assert "<Box> · Row A, seat 1 · " in mail.text
    assert "&lt;Box&gt; · Row A, seat 2" in mail.html


async def test_checkout_stops_before_payment_if_the_requested_seat_was_replaced():
    async with running_platform() as platform:
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await platform.open_event(**THEATRE, payment={"online": {}})
        for name, stops in (("Ada", False), ("Bo", True)):
            link = (await platform.register(event, party(name, "A/1"))).json()["link"]
            response = await platform.public.get(f"/r/{link}/checkout")
            assert response.headers["location"].endswith("done=register") == stops
        details = {"n.std": "2", "step": "details", "redraw": "spots"}
        assert 'name="s1.spot"' in (await platform.public.post(f"/e/{event}", data=details)).text


def test_three_consecutive_seat_numbers_are_shown_as_a_range():
    keys = ["/E/11", "/E/10", "/E/9", "/E/2a", "/F/1", "/F/3", "/F/5", "/F/6"]
    assert reserved_seats_label(keys, "en") == "Row E, seats 2a, 9\N{EN DASH}11; Row F, seats 1, 3, 5, 6"


def test_the_mail_marks_every_changed_seat():
    """The change record (`fact`) names only the first changed seat."""
    order = registration()
    before, after = (
        replace(order, items=tuple(replace(ticket, seat=f"/{row}/{ticket.number}") for ticket in order.items))
        for row in "AB"
    )
    data = notice_data(NoticeKind.MOVED, about=after)
    data.fact.reason, data.fact.previous = SEATS_CHANGED, before
    assert ["(changed)" in line for line in render_notice(data).text.splitlines() if "Row B" in line] == [
        True,
        True,
    ]


async def test_a_wheelchair_ticket_names_its_companion_seat():
    """The ticket's seat map offers only wheelchair spaces."""
    async with running_platform() as platform:
        ticket_types = [{"key": "std", "pools": ["wheelchair"]}, {"key": "other", "pools": ["main"]}]
        event = await platform.open_event(
            hall="[main]\nA: 1w 2c 3-8", choose_spots=True, categories=ticket_types
        )
        link = (await platform.register(event)).json()["link"]
        assert "Row A, seats 1, 2" in (await platform.public.get(f"/r/{link}/tickets")).text
        (printed,) = pages_of(await platform.public.get(f"/r/{link}/tickets.pdf"))
        assert "Row A, seats 1, 2" in text_of(printed)
        page = (await platform.public.get(f"/r/{link}/spots")).text
        assert page.count("data-point") == page.count("Row A, seats 1, 2") == 1
        assert (await platform.public.get(f"/e/{event}")).text.count("companion seat included") == 1


async def test_seats_in_a_large_hall_are_changed_without_a_script():
    """The dialog lists one part of the hall at a time.

    After a taken seat is refused, another can be chosen.
    """
    async with running_platform() as platform:
        event = await platform.open_event(**THEATRE | {"hall": "= Stalls\n[main]\n1-20: 1-60"})
        await platform.register(event, party("Ada", "20/1"))
        path = f"/r/{(await platform.register(event, party('Bo', '1/1'))).json()['link']}/spots"
        page = await platform.public.get(path)
        assert "Stalls/20/2" not in page.text
        rear = {"hall_part": "Stalls 11\N{EN DASH}20", "redraw": "spots"}
        page = await platform.public.post(path, data=Outline(page.text).values | rear)
        assert '"Stalls/20/1"' not in page.text
        assert '"Stalls/20/2"' in page.text
        for seat, status in (("Stalls/20/1", 409), ("Stalls/20/2", 303)):
            page = await platform.public.post(path, data=Outline(page.text).values | {"spot.2": seat})
            assert page.status_code == status
        assert "Row 20, seat 2" in (await platform.public.get(page.headers["location"])).text


def test_seat_maps_of_one_hall_show_their_own_selection_and_free_seats():
    """Only hall parts in the ticket's price area are offered, and section names are escaped."""
    hall = parse_hall('= <"Box">\nA: 1-3\n= Gallery\n[gallery]\nA: 1-3')
    first, second, third, *_ = hall.seats
    for selected, taken in ((first, {second, third}), (second, set())):
        ticket = MapTicket("spot", "", selected)
        seat_map = SeatMap(hall, taken, [ticket], "", "en")
        options = seat_map.options(ticket)
        assert len(seat_map.parts) == options.count("selected") == 1
        assert options.count("<option") == seat_map.paths["price-area-0"].count("M") == 3 - len(taken)
        assert '"Box' not in options


async def test_a_seat_is_written_in_the_direction_of_the_page():
    """A ticket type in Latin letters must not reorder the Arabic words for row and seat."""
    async with running_platform() as platform:
        event = await platform.open_event(**THEATRE, languages=["en", "ar"])
        link = (await platform.register(event, party("Ada", "A/1"))).json()["link"]
        for path in "", "/tickets":
            page = (await platform.public.get(f"/r/{link}{path}?lang=ar")).text
            assert f'<p class="big">{reserved_seats_label(["Stalls/A/1"], "ar")}</p>' in page
