"""Browser tests of choosing seats on the seat map, at phone width.

A seat (`spot`) is named "section/row/number". In a hall's plan, `w` marks a wheelchair space and `c` a
companion seat. In a URL, `n.std=2` selects two tickets of the type `std`.
"""

import pytest

from tests.support.browser import browser
from tests.support.console.in_browser import check_page, served_console
from tests.support.seats import THEATRE, party
from tests.support.site.purchases import BALL

CHOSEN_SEATS = "[...document.querySelectorAll('[data-spot]')].map((list) => list.value)"


@pytest.fixture
def tab(tmp_path):
    with browser(tmp_path) as started:
        yield started


async def tap_back_corner(tab):
    await tab.until("document.querySelector('.seat-map [aria-live]')?.textContent")
    await tab.run("""{
      const drawing = document.querySelector(".seat-map svg"), box = drawing.getBoundingClientRect();
      drawing.dispatchEvent(new MouseEvent("click", {clientX: box.right, clientY: box.bottom}));
    }""")
    await check_page(tab)


async def test_seats_are_chosen_and_changed_on_a_phone(tab):
    """A tap moves the whole party to free seats."""
    async with served_console() as (platform, url, _):
        event = await platform.open_event(**THEATRE)
        await tab.emulate(width=320, dark=False, language="en")
        link = (await platform.register(event, party("Bo", "A/1", "A/2"))).json()["link"]
        await tab.open(f"{url}/r/{link}?all=1")
        await tab.open_dialog("Choose other seats")
        await tap_back_corner(tab)
        await tab.leave("document.querySelector('dialog form').requestSubmit()")
        assert "Row C, seats 7, 8" in await tab.run("document.body.innerText")

        event = await platform.open_event(**THEATRE, slug="second")
        await tab.open(f"{url}/e/{event}?n.std=2")
        await tab.follow("Choose seats")
        await tab.run("""{
          const rows = document.querySelector("[data-row]");
          rows.selectedIndex = 2;
          rows.dispatchEvent(new Event("input", { bubbles: true }));
        }""")
        assert "Row C, seats " in await tab.run("document.querySelector('.seat-map [aria-live]').innerText")
        await tap_back_corner(tab)
        assert await tab.run(CHOSEN_SEATS) == ["Stalls/C/7", "Stalls/C/8"]
        for direction, first in ((-1, 6), (1, 7), (1, 7)):
            await tab.run(f"document.querySelector('[data-shift=\"{direction}\"]').click()")
            assert await tab.run(CHOSEN_SEATS) == [f"Stalls/C/{first}", f"Stalls/C/{first + 1}"]
        await tab.run(
            "for (const [name, value] of [['name', 'Ada'], ['email', 'ada@example.org']])"
            " document.forms.form.elements[name].value = value"
        )
        await tab.leave("document.getElementById('order').click()")
        assert "Row C, seats 7, 8" in await tab.run("document.body.innerText")


async def test_groups_move_from_table_to_table(tab):
    async with served_console() as (platform, url, _):
        event = await platform.open_event(**BALL, choose_spots=True)
        await tab.emulate(width=320, dark=False, language="en")
        for count in (2, 1):
            await tab.open(f"{url}/e/{event}?n.table={count}")
            await tab.follow("Choose seats")
            await tap_back_corner(tab)
            tables = {seat.split("/")[1] for seat in await tab.run(CHOSEN_SEATS)}
            assert "#20" in tables
            assert len(tables) == count
        await tab.click("Further left")
        assert "Table 19, seats 1\N{EN DASH}8" in await tab.run("document.body.innerText")


async def test_party_is_seated_next_to_its_wheelchair_space(tab):
    """Four seats are highlighted (one "M" each in the SVG path): the three chosen and the companion seat.

    The arrow buttons move only the ordinary seats.
    """
    async with served_console() as (platform, url, _):
        ticket_types = [{"key": "std", "pools": ["main"]}, {"key": "space", "pools": ["wheelchair"]}]
        hall = "[main]\nA: 1w 2c 3-8\nB: 1-8\nC: 1-6 7c 8w"
        event = await platform.open_event(hall=hall, choose_spots=True, categories=ticket_types)
        await tab.emulate(width=320, dark=False, language="en")
        await tab.open(f"{url}/e/{event}?step=details&n.std=2&n.space=1")
        await tab.follow("Choose seats")
        await tap_back_corner(tab)
        assert await tab.run(CHOSEN_SEATS) == ["/C/5", "/C/6", "/C/8"]
        assert (await tab.run("document.querySelector('.spots-mine').getAttribute('d')")).count("M") == 4
        await tab.run("document.querySelector('[data-shift]').focus()")
        await tab.press("Enter")
        assert await tab.run(CHOSEN_SEATS) == ["/C/4", "/C/5", "/C/8"]
        arrow = "getComputedStyle(document.querySelector('[data-shift] path'))"
        assert await tab.run(f"parseFloat({arrow}.strokeWidth)") < 3, "an icon is not drawn like a seat"
