"""Browser tests of time slots (bookable times within an event): setup, checkout, swapping and check-in.

A key such as `maths/4` names a programme item and the number of one of its slots.
"""

from __future__ import annotations

from tests.support.console.door_page import scan, wait_on_page
from tests.support.console.in_browser import check_page, served_console
from tests.support.series.date_changes import create_rebookable_series
from tests.support.slots import EVENING, MUSEUM, programme_item, slot_order_body
from veltrix.formats.texts import texts


def option(slot):
    """Return a JavaScript expression for the input that has this value."""
    return f"document.querySelector('[value=\"{slot}\"]')"


async def test_slots_are_added_booked_and_swapped(tab):
    """The checkout disables overlapping slots and updates the total while the buyer chooses."""
    async with served_console() as (platform, url, link):
        event = await platform.open_event(**EVENING)
        await tab.emulate(width=320, dark=False, language="en")
        await tab.open(link)
        await tab.follow(texts("en", "console")["sign_in"]["button"])
        await tab.open(f"{url}/console/events/{event}/slots")
        for kind, fields in (
            (
                "extra",
                {"Names": "Knots, Room 2\nRadar", "Times": "19:00-20:00", "Price per slot (EUR)": "40"},
            ),
            ("extra", {"Names": "Maths, Room 12\nArt\nMusic\nLatin", "Minutes per slot": "20"}),
            ("entry", {"Names": "Entry", "Minutes per slot": "20"}),
        ):
            await tab.open_dialog("Add time slots")
            await tab.run(f"{option(kind)}.click()")
            await tab.fill({"Times": "19:00-22:00", "People per slot": "3"} | fields)
            await check_page(tab)
            await tab.leave("document.querySelector('dialog[open] form.stack').requestSubmit()")
        await check_page(tab)

        await tab.open(f"{url}/e/{event}")
        await tab.run(f"{option('entry/1')}.click()")
        await check_page(tab)
        await tab.follow("Continue")
        await tab.run(f"{option('maths/1')}.click()")
        assert "Overlaps with Maths" in await tab.run(f"{option('knots/1')}.closest('label').innerText")
        await tab.click("Remove")
        await tab.run(";".join(f"{option(slot)}.click()" for slot in ("knots/1", "maths/4")))
        assert await tab.run(f"{option('maths/3')}.disabled && !{option('radar/1')}.disabled")
        await tab.until("document.getElementById('total').textContent.includes('40')")
        await tab.run(
            "Object.entries({name: 'Ada', email: 'ada@example.org'}).map(([id, text]) => "
            "document.getElementById(id).value = text)"
        )
        await check_page(tab)
        await tab.leave("document.getElementById('order').click()")
        await tab.open_dialog("Change: Knots")
        await tab.run(f"{option('radar/1')}.click()")
        await check_page(tab)
        await tab.leave("document.querySelector('dialog[open] form.stack').requestSubmit()")
        await check_page(tab)
        await tab.open(f"{url}/console/events/{event}/slots/rows/radar")
        await check_page(tab)
        await tab.follow("Ada")
        assert "Radar, Sat 4 Oct" in " ".join((await tab.run("document.body.innerText")).split())


async def test_the_chosen_entry_time_limits_the_quantity(tab):
    async with served_console() as (platform, url, _):
        event = await platform.open_event(**MUSEUM)
        await platform.register(event, slot_order_body("Ada", "entry/1"))
        await tab.open(f"{url}/e/{event}?n.std=3")
        quantity = "document.getElementsByName('n.std')[0]"
        for slot, expected in ("entry/2", ["3", "3"]), ("entry/1", ["2", "2"]), ("entry/3", ["2", "3"]):
            await tab.run(f"{option(slot)}.click()")
            assert await tab.run(f"[{quantity}.value, {quantity}.max]") == expected


async def test_offline_check_in_validates_time_slots(tab):
    """The first scan uses the default list, the entrance. The later scans use lists of programme items."""
    async with served_console() as (platform, url, _):
        event = await platform.open_event(**MUSEUM)
        registration = (await platform.register(event, slot_order_body("Ada", "entry/2", "tour/3"))).json()[
            "registration"
        ]
        # Adding earlier slots must not change the time of the booked slot "entry/2".
        earlier_programme = [
            programme_item("entry", "18:00", "std", count=6, offsets=[0, 20, 60, 75, 90, 120]),
            *MUSEUM["programme"][1:],
        ]
        (
            await platform.organizer.patch(f"/v1/events/{event}", json={"programme": earlier_programme})
        ).raise_for_status()
        helper_url = (await platform.organizer.post(f"/v1/events/{event}/doors")).json()["url"]
        await tab.emulate(width=320, dark=False, language="en")
        await tab.open(url + helper_url[helper_url.index("/door/") :])
        await tab.fill({"Your name": "Tom"})
        await tab.follow("Start")
        # Wait until the page is stored for offline use.
        await wait_on_page(tab, "document.querySelector('[data-door]').dataset.kept")
        await tab.offline(True)
        results = []
        # Each pass scans and then selects the next list. So Ada is scanned at the entrance (too early), at
        # the roof (not booked), and at the tour (too early).
        for key in "roof", "tour", "roof":
            results.append(await scan(tab, registration["seats"][0]["ticket"]))
            await tab.click("Next")
            await tab.run(
                f"{{ const list = document.getElementById('door-list'); list.value = '{key}';"
                "list.dispatchEvent(new Event('change')) }"
            )
        await tab.offline(False)
        assert [kind for kind, _ in results] == ["look", "no", "look"]  # "look" is a warning
        assert all(text in results[0][1] for text in ("Too early", "Entry 19:30"))
        assert "Tour 20:00" in results[2][1]


async def test_a_phone_shows_which_date_of_a_series_the_schedule_belongs_to(tab):
    async with served_console() as (platform, url, link):
        _, events = await create_rebookable_series(
            platform, programme=[programme_item("lab", "19:00", "std")]
        )
        await tab.emulate(width=320, dark=False, language="en")
        await tab.open(link)
        await tab.follow(texts("en", "console")["sign_in"]["button"])
        await tab.open(f"{url}/console/events/{events[1]}/slots")
        assert await tab.run(r"/25\sMar/.test(document.querySelector('.heading').innerText)")
        await check_page(tab)
