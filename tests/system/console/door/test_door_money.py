"""Money at the door: cash with one tap, a QR code for phones, and what a phone does without a network."""

from __future__ import annotations

import pytest

from tests.support.browser import browser
from tests.support.console.browsing import a_console
from tests.support.console.door_page import registered, result_of, scan, seen
from tests.support.console.door_payments import MANY, payment_of
from tests.support.console.in_browser import look
from tests.support.house import EVENT, person
from tests.support.series.bookings import book, booking, open_dates
from tests.support.series.date_changes import registration
from tests.support.serving import served
from tests.support.site.conference import ACCOUNT
from veltrix.domain import limits
from veltrix.lab.simulator.payment_provider import SimulatedProvider


@pytest.fixture(scope="module")
def tab(tmp_path_factory):
    """A helper's phone with two cameras."""
    cameras = ("--use-fake-ui-for-media-stream", "--use-fake-device-for-media-stream=device-count=2")
    with browser(tmp_path_factory.mktemp("phone"), *cameras) as started:
        yield started


async def opened(tab, house, url, event):
    """Open the check-in page as a helper."""
    made = (await house.organizer.post(f"/v1/events/{event}/doors")).json()
    await tab.look(width=320, dark=False, language="en")
    await tab.open(url + made["url"][made["url"].index("/door/") :])
    await tab.fill({"Your name": "Tom"})
    await tab.follow("Start")
    await seen(tab, "document.querySelector('[data-door]').dataset.kept")


async def searched(tab, name):
    """Search for somebody."""
    await tab.run("document.querySelector('[data-part=input]').value = ''")
    await tab.run("document.querySelector('[data-part=input]').focus()")
    await tab.type(name)
    await seen(tab, f"document.querySelector('[data-part=found]').innerText.includes('{name}')")


async def test_a_helper_takes_cash_with_one_tap(tab):
    """Also without a network. Whoever had only reserved a ticket comes in at once."""
    async with a_console() as (house, _, _b), served(house) as url:
        event = await house.open_event(payment={"at_door": True, "transfer": ACCOUNT}, **MANY)
        (ada,) = await registered(house, event, "Ada", payment="at_door")
        held = [(await house.register(event, person(name, payment="transfer"))).json()["registration"]["id"]
                for name in ("Eve", "Bob")]  # fmt: skip
        await opened(tab, house, url, event)
        _, said = await scan(tab, ada)
        await tab.click("Paid in cash: €25.00")
        kind, said = await result_of(tab, said)
        assert (kind, "Welcome" in said, "Paid in cash: €25.00" in said) == ("yes", True, True)
        await tab.click("Undo")
        kind, said = await result_of(tab, said)
        assert "Payment undone" in said
        await tab.click("Paid in cash: €25.00")
        _, said = await result_of(tab, said)
        for name, away in (("Eve", False), ("Bob", True)):
            await tab.offline(away)
            await tab.click("Next")
            await searched(tab, name)
            await tab.click("To pay: €25.00")
            _, said = await result_of(tab, said)
            assert await tab.off_screen() == []
            await tab.click("Paid in cash: €25.00")
            kind, said = await result_of(tab, said)
            assert (kind, "Welcome" in said, name in said) == ("yes", True, True)
            assert "Paid in cash: €25.00" in said
        await tab.offline(False)
        await seen(tab, "document.querySelector('[data-part=state]').textContent === 'Online'")
        for each in held:
            assert await payment_of(house, each) == ("confirmed", 2500, 0)
        rows = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert all(row["seats"][0]["checked_in_at"] for row in rows)


async def test_a_guest_pays_for_a_whole_course_with_one_tap(tab):
    """Also without a network; and it can be taken back."""
    async with a_console() as (house, _, _b), served(house) as url:
        events = await open_dates(house, [3, 3, 3], categories=EVENT["categories"], payment={"at_door": True})
        links = {}
        for name in ("Ada", "Bob"):
            made = (await book(house, booking(events, name, payment="at_door"))).json()["dates"]
            links[name] = [each["link"] for each in made]
        await opened(tab, house, url, events[0])
        said = ""
        for name, away in (("Ada", False), ("Bob", True)):
            await tab.offline(away)
            await searched(tab, name)
            await tab.click("To pay: €25.00")
            _, said = await result_of(tab, said)
            await tab.click("Cash for all dates: €75.00")
            _, said = await result_of(tab, said)
            assert "Paid in cash: €75.00" in said
            assert await tab.off_screen() == []
            if not away:
                await tab.click("Undo")
                _, said = await result_of(tab, said)
                await tab.click("Cash for all dates: €75.00")
                _, said = await result_of(tab, said)
                await tab.click("Next")
                await searched(tab, name)
                await tab.click("Undo cash payment of €75.00 for all dates")
                _, said = await result_of(tab, said)
                await tab.click("Yes, undo it")
                _, said = await result_of(tab, said)
            await tab.click("Next")
        await tab.offline(False)
        await seen(tab, "document.querySelector('[data-part=state]').textContent === 'Online'")
        for name, paid in (("Ada", 0), ("Bob", 2500)):
            for each in links[name]:
                found = await payment_of(house, (await registration(house, each))["id"])
                assert found == ("confirmed", paid, 2500 - paid)


async def test_paid_does_not_look_like_welcome(tab):
    """Somebody who is found by name and pays is not in yet. Cash is taken back later, after a question."""
    async with a_console() as (house, _, _b), served(house) as url:
        event = await house.open_event(payment={"at_door": True}, **MANY)
        made = await house.register(event, person("Ada", 2, payment="at_door"))
        registration = made.json()["registration"]["id"]
        await opened(tab, house, url, event)
        await searched(tab, "Ada")
        await tab.click("To pay: €50.00 for 2 tickets")
        _, said = await result_of(tab)
        await tab.click("Paid in cash: €50.00")
        kind, said = await result_of(tab, said)
        assert (kind, "Paid, not checked in yet" in said) == ("paid", True)
        await tab.click("Check in all 2")
        kind, said = await result_of(tab, said)
        assert (kind, "Welcome" in said) == ("yes", True)
        await tab.click("Next")
        await searched(tab, "Ada")
        await tab.click("Undo cash payment of €50.00")
        kind, said = await result_of(tab, said)
        assert (kind, "Was this recorded by mistake?" in said) == ("look", True)
        assert await tab.off_screen() == []
        await tab.click("Yes, undo it")
        kind, said = await result_of(tab, said)
        assert "To pay: €50.00 for 2 tickets" in said and "Checked in at" in said
        assert await payment_of(house, registration) == ("confirmed", 0, 5000)


async def test_a_helper_undoes_what_was_tapped_by_mistake(tab):
    """A sale, and cash that let somebody in: nobody is there, and no money was taken."""
    async with a_console() as (house, _, _b), served(house) as url:
        await house.adopted()
        event = await house.open_event(payment={"at_door": True, "transfer": ACCOUNT}, **MANY)
        held = (await house.register(event, person("Eve", payment="transfer"))).json()["registration"]["id"]
        await opened(tab, house, url, event)
        await tab.follow("Box office")
        for _ in range(2):
            await tab.run("document.querySelector('[data-step=\"1\"]').click()")
        await seen(tab, "document.querySelector('.total').innerText.includes('€50')")
        await tab.run("document.querySelector('[name=check_in]').checked = true")
        await tab.follow("Cash")
        await seen(tab, "document.body.innerText.includes('€50 in cash · Checked in')")
        await tab.follow("Next sale")  # and notices it only then
        await tab.follow("Previous sale")
        await tab.click("Undo this sale")
        assert await tab.off_screen() == []
        await tab.follow("Cancel the tickets")
        await tab.follow("Check-in")
        await seen(tab, "document.querySelector('[data-door]').dataset.ready")
        await searched(tab, "Eve")
        await tab.click("To pay: €25.00")
        _, said = await result_of(tab)
        await tab.click("Paid in cash: €25.00")
        _, said = await result_of(tab, said)
        await tab.click("Undo")
        await seen(tab, "document.querySelector('[data-part=title]').textContent === 'Payment undone'")
        assert (await payment_of(house, held))[1:] == (0, 2500)
        rows = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [seat["checked_in_at"] for row in rows for seat in row["seats"]] == [None] * 3
        assert sum(row["payment"]["paid_minor"] for row in rows) == 0


async def test_nobody_is_sold_a_ticket_that_the_door_then_refuses(tab):
    """The list of the day has its tickets, and those of other days are not offered."""
    monday = {"key": "monday", "title": "Monday", "categories": ["std"]}
    async with a_console() as (house, _, _b), served(house) as url:
        event = await house.open_event(payment={"at_door": True}, check_in_lists=[monday])
        await opened(tab, house, url, event)
        await tab.follow("Box office")
        offered = await tab.run("document.querySelector('form').innerText")
        assert ("Standard" in offered, "VIP" in offered) == (True, False)


async def test_a_ticket_of_another_event_names_nobody(tab):
    """Its number may be that of somebody else's ticket here."""
    async with a_console() as (house, _, _b), served(house) as url:
        event, other = await house.open_event(**MANY), await house.open_event(title="Elsewhere", **MANY)
        await registered(house, event, "Ada")
        (foreign,) = await registered(house, other, "Eve")
        await opened(tab, house, url, event)
        await searched(tab, "Ada")
        await tab.run("document.querySelector('[data-part=input]').value = ''")
        _, said = await scan(tab, foreign)
        assert ("Elsewhere" in said, "Ada" in said) == (True, False)


async def test_a_helper_reads_for_how_many_tickets_a_sum_is(tab):
    """One ticket is scanned, and the money is for two."""
    async with a_console() as (house, _, _b), served(house) as url:
        event = await house.open_event(payment={"at_door": True}, **MANY)
        made = await house.register(event, person("Ada", 2, payment="at_door"))
        await opened(tab, house, url, event)
        _, said = await scan(tab, made.json()["registration"]["seats"][0]["ticket"])
        assert "To pay: €50.00 for 2 tickets" in said
        await tab.click("Next")
        await searched(tab, "Ada")
        await tab.click("To pay: €50.00 for 2 tickets")
        _, said = await result_of(tab, said)
        assert "To pay: €50.00 for 2 tickets" in said
        assert await tab.off_screen() == []


async def test_the_longest_names_stay_on_the_screen(tab):
    """Of 320 px, in every state of the page; axe finds nothing wrong with them."""
    long, title = "W" * limits.NAME_MAX_CHARS, "W" * limits.TEXT_MAX_CHARS
    provider = SimulatedProvider()
    async with a_console(payment_providers={"stripe": provider}) as (house, _, _b), served(house) as url:
        await house.adopted()
        await house.organizer.put("/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"})
        price = {"amount_minor": limits.PRICE_MAX_MINOR, "currency": "EUR"}
        event = await house.open_event(
            title=long,
            payment={"online": {}, "at_door": True},
            check_in_lists=[{"key": "day", "title": title}],
            categories=[{"key": "std", "title": title, "price": price}],
            **MANY,
        )
        body = person(payment="at_door") | {"contact": {"name": long, "email": "ada@example.org"}}
        code = (await house.register(event, body)).json()["registration"]["seats"][0]["ticket"]
        await opened(tab, house, url, event)
        tab.errors.clear()
        await searched(tab, "WWW")
        await look(tab)
        await tab.run("document.querySelector('[data-part=input]').value = ''")
        await scan(tab, code)
        await look(tab)
        await tab.click("Pay by phone")
        await seen(tab, "document.querySelector('.money img')?.complete")
        await look(tab)
        await tab.click("Next")
        await tab.click("Practise first")
        await look(tab)
        await tab.click("End practice")
        await tab.follow("Box office")
        await look(tab)


async def test_practice_uses_up_no_ticket(tab):
    """Everything answers as it would in earnest, and nothing is sent, also after the page is loaded again."""
    async with a_console() as (house, _, _b), served(house) as url:
        late = [{"key": "day", "opens_at": "2031-05-01T08:00:00Z"}]
        event = await house.open_event(payment={"at_door": True}, check_in_lists=late, **MANY)
        (ada,) = await registered(house, event, "Ada")
        await opened(tab, house, url, event)
        await tab.click("Practise first")
        await tab.leave("location.reload()")
        await seen(tab, "document.querySelector('[data-door]').dataset.ready")
        _, said = await scan(tab, ada)
        assert ("Practice" in said, "Welcome, payment due" in said) == (True, True)
        await tab.click("Paid in cash: €25.00")
        _, said = await result_of(tab, said)
        _, said = await scan(tab, ada, said)
        assert "Already used" in said
        await tab.click("Next")
        await tab.click("End practice")
        assert await tab.run("document.querySelector('[data-part=count]').textContent") == "0 of 1 are here"
        (row,) = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert (row["seats"][0]["checked_in_at"], row["payment"]["paid_minor"]) == (None, 0)


async def test_people_with_the_same_name_are_told_apart(tab):
    """By parts of their addresses, which the phone does not keep."""
    async with a_console() as (house, _, _b), served(house) as url:
        event = await house.open_event(**MANY)
        for address in ("mia.schmidt", "mia87"):
            body = person("Mia Schmidt")
            body["contact"]["email"] = f"{address}@example.org"
            assert (await house.register(event, body)).status_code == 201
        await registered(house, event, "Mona")
        await opened(tab, house, url, event)
        await searched(tab, "Mia")
        shown = "document.querySelector('[data-part=found]').innerText"
        for hint in ("mia…t@example.org", "mia…7@example.org"):
            await seen(tab, f"{shown}.includes('{hint}')")
        await searched(tab, "Mona")
        assert "@" not in await tab.run(shown)
        await tab.run("document.querySelector('[data-part=input]').value = ''")
        await tab.type("mia87@")
        await tab.press("Enter")  # before the server has answered
        await seen(tab, f"{shown}.includes('Mia Schmidt')")


async def test_an_answer_that_breaks_off_is_none(tab):
    """The phone then decides alone, as without a network."""
    async with a_console() as (house, _, _b), served(house) as url:
        event = await house.open_event(**MANY)
        (ada,) = await registered(house, event, "Ada")
        await opened(tab, house, url, event)
        await tab.run("""(() => {
          const real = fetch;
          window.fetch = (url, options) => {
            if (!String(url).endsWith("scans")) return real(url, options);
            window.fetch = real;
            const late = new DOMException("", "TimeoutError");
            return Promise.resolve(new Response(new ReadableStream({ start: (body) => body.error(late) })));
          };
        })()""")
        kind, said = await scan(tab, ada)
        assert (kind, "Ada" in said) == ("yes", True)


async def test_a_tap_allows_sound(tab):
    """iPhones play nothing before one, and stop after a call: then the next tap allows it again."""
    async with a_console() as (house, _, _b), served(house) as url:
        await opened(tab, house, url, await house.open_event())
        await tab.run("""(() => {
          window.AudioContext = class extends AudioContext {
            constructor() {
              super();
              window.heard = this;
            }
          };
        })()""")
        await tab.click("Practise first")
        await seen(tab, "window.heard?.state === 'running'")
        await tab.run("window.heard.suspend()")
        await tab.click("End practice")
        await seen(tab, "window.heard.state === 'running'")


async def test_the_camera_has_a_light_another_lens_and_an_end(tab):
    """The light is offered where there is one, and the chosen camera is used again."""
    video = "document.querySelector('video').srcObject"
    label = f"{video}?.getVideoTracks()[0].label"
    async with a_console() as (house, _, _b), served(house) as url:
        await opened(tab, house, url, await house.open_event())
        tab.errors.clear()
        await tab.run("""(() => {
          const { prototype } = MediaStreamTrack;
          prototype.getCapabilities = function () { return { torch: this.label.endsWith("1") }; };
          prototype.applyConstraints = async (wanted) => { window.lit = wanted.advanced[0].torch; };
        })()""")
        await tab.click("Scan with the camera")
        await seen(tab, f"{label} === 'fake_device_0'")
        assert not await tab.run("document.querySelector('[data-part=light]').checkVisibility()")
        await tab.click("Switch camera")
        await seen(tab, f"{label} === 'fake_device_1'")
        await seen(tab, "document.querySelector('[data-part=light]').checkVisibility()")
        await tab.click("Light")
        await seen(tab, "document.querySelector('[aria-pressed=true]')")
        assert await tab.run("window.lit") is True
        assert await tab.off_screen() == []
        await tab.click("Stop the camera")
        await seen(tab, f"{video} === null")
        await tab.click("Scan with the camera")
        await seen(tab, f"{label} === 'fake_device_1'")
        await tab.click("Stop the camera")
        assert tab.errors == []
