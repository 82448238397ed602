"""Browser tests of the check-in page on a helper's phone: cash payments, offline use, search and camera.

`scan` and `result_of` wait for a result that differs from the previous message, and return its kind (such as
"yes", or "look" if it needs attention) and its text. `payment_of` returns an order's status, cents paid and
cents due. A ticket costs €25.
"""

from __future__ import annotations

import pytest

from tests.support.browser import browser
from tests.support.console.browsing import running_console
from tests.support.console.door_page import register_tickets, result_of, scan, wait_on_page
from tests.support.console.door_payments import TWENTY_SEATS, payment_of
from tests.support.console.in_browser import check_page
from tests.support.platform import EVENT, order_body
from tests.support.series.bookings import book, booking_body, open_dates
from tests.support.series.date_changes import fetch_registration
from tests.support.series.series import create_weekly_series, fetch_dates
from tests.support.serving import served
from tests.support.site.conference import ACCOUNT
from tests.support.site.type_changes import change_to_childs_ticket
from veltrix.domain import limits
from veltrix.lab.simulator.payment_provider import SimulatedProvider


@pytest.fixture(scope="module")
def tab(tmp_path_factory):
    """A helper's phone with two cameras."""
    cameras = ("--use-fake-ui-for-media-stream", "--use-fake-device-for-media-stream=device-count=2")
    with browser(tmp_path_factory.mktemp("phone"), *cameras) as started:
        yield started


async def open_check_in(tab, platform, url, event, **link_settings):
    """Open the check-in page as a helper, and wait until it is saved for offline use."""
    helper_link = (await platform.organizer.post(f"/v1/events/{event}/doors", json=link_settings)).json()
    await tab.emulate(width=320, dark=False, language="en")
    await tab.open(url + helper_link["url"][helper_link["url"].index("/door/") :])
    await tab.fill({"Your name": "Tom"})
    await tab.follow("Start")
    await wait_on_page(tab, "document.querySelector('[data-door]').dataset.kept")


async def search_guest(tab, name):
    await tab.run("document.querySelector('[data-part=input]').value = ''")
    await tab.run("document.querySelector('[data-part=input]').focus()")
    await tab.type(name)
    await wait_on_page(tab, f"document.querySelector('[data-part=found]').innerText.includes('{name}')")


async def test_cash_payment_checks_a_guest_in_online_and_offline(tab):
    async with running_console() as (platform, _, _), served(platform) as url:
        event = await platform.open_event(payment={"at_door": True, "transfer": ACCOUNT}, **TWENTY_SEATS)
        (ada,) = await register_tickets(platform, event, "Ada", payment="at_door")
        unpaid_ids = [
            (await platform.register(event, order_body(name, payment="transfer"))).json()["registration"][
                "id"
            ]
            for name in ("Eve", "Bob")
        ]
        await open_check_in(tab, platform, url, event)
        _, message = await scan(tab, ada)
        await tab.click("Paid in cash: €25.00")
        kind, message = await result_of(tab, message)
        assert kind == "yes"
        assert "Welcome" in message
        assert "Paid in cash: €25.00" in message
        await tab.click("Undo")
        kind, message = await result_of(tab, message)
        assert "Payment undone" in message
        await tab.click("Paid in cash: €25.00")
        _, message = await result_of(tab, message)
        for name, offline in (("Eve", False), ("Bob", True)):
            await tab.offline(offline)
            await tab.click("Next")
            await search_guest(tab, name)
            await tab.click("To pay: €25.00")
            _, message = await result_of(tab, message)
            assert await tab.off_screen() == []
            await tab.click("Paid in cash: €25.00")
            kind, message = await result_of(tab, message)
            assert kind == "yes"
            assert "Welcome" in message
            assert name in message
            assert "Paid in cash: €25.00" in message
        await tab.offline(False)
        await wait_on_page(tab, "document.querySelector('[data-part=state]').textContent === 'Online'")
        for registration_id in unpaid_ids:
            assert await payment_of(platform, registration_id) == ("confirmed", 2500, 0)
        rows = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert all(row["seats"][0]["checked_in_at"] for row in rows)


async def test_cash_for_a_whole_course_works_offline_and_can_be_undone(tab):
    async with running_console() as (platform, _, _), served(platform) as url:
        events = await open_dates(
            platform, [3, 3, 3], categories=EVENT["categories"], payment={"at_door": True}
        )
        links = {}
        for name in ("Ada", "Bob"):
            dates = (await book(platform, booking_body(events, name, payment="at_door"))).json()["dates"]
            links[name] = [date["link"] for date in dates]
        await open_check_in(tab, platform, url, events[0])
        message = ""
        for name, offline in (("Ada", False), ("Bob", True)):
            await tab.offline(offline)
            await search_guest(tab, name)
            await tab.click("To pay: €25.00")
            _, message = await result_of(tab, message)
            await tab.click("Cash for all dates: €75.00")
            _, message = await result_of(tab, message)
            assert "Paid in cash: €75.00" in message
            assert await tab.off_screen() == []
            if not offline:
                await tab.click("Undo")
                _, message = await result_of(tab, message)
                await tab.click("Cash for all dates: €75.00")
                _, message = await result_of(tab, message)
                await tab.click("Next")
                await search_guest(tab, name)
                await tab.click("Undo cash payment of €75.00 for all dates")
                _, message = await result_of(tab, message)
                await tab.click("Yes, undo it")
                _, message = await result_of(tab, message)
            await tab.click("Next")
        await tab.offline(False)
        await wait_on_page(tab, "document.querySelector('[data-part=state]').textContent === 'Online'")
        for name, paid in (("Ada", 0), ("Bob", 2500)):
            for link in links[name]:
                payment = await payment_of(platform, (await fetch_registration(platform, link))["id"])
                assert payment == ("confirmed", paid, 2500 - paid)


async def test_payment_from_search_does_not_check_in_and_undo_asks_for_confirmation(tab):
    async with running_console() as (platform, _, _), served(platform) as url:
        event = await platform.open_event(payment={"at_door": True}, **TWENTY_SEATS)
        response = await platform.register(event, order_body("Ada", tickets=2, payment="at_door"))
        registration = response.json()["registration"]["id"]
        await open_check_in(tab, platform, url, event)
        await search_guest(tab, "Ada")
        await tab.click("To pay: €50.00 for 2 tickets")
        _, message = await result_of(tab)
        await tab.click("Paid in cash: €50.00")
        kind, message = await result_of(tab, message)
        assert kind == "paid"
        assert "Paid, not checked in yet" in message
        await tab.click("Check in all 2")
        kind, message = await result_of(tab, message)
        assert kind == "yes"
        assert "Welcome" in message
        await tab.click("Next")
        await search_guest(tab, "Ada")
        await tab.click("Undo cash payment of €50.00")
        kind, message = await result_of(tab, message)
        assert kind == "look"
        assert "Was this recorded by mistake?" in message
        assert await tab.off_screen() == []
        await tab.click("Yes, undo it")
        kind, message = await result_of(tab, message)
        assert "To pay: €50.00 for 2 tickets" in message and "Checked in at" in message
        assert await payment_of(platform, registration) == ("confirmed", 0, 5000)


async def test_undoing_a_sale_or_cash_payment_also_undoes_the_check_in(tab):
    async with running_console() as (platform, _, _), served(platform) as url:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(payment={"at_door": True, "transfer": ACCOUNT}, **TWENTY_SEATS)
        unpaid_id = (await platform.register(event, order_body("Eve", payment="transfer"))).json()[
            "registration"
        ]["id"]
        await open_check_in(tab, platform, url, event)
        await tab.follow("Box office")
        for _ in range(2):
            await tab.run("document.querySelector('[data-step=\"1\"]').click()")
        await wait_on_page(tab, "document.querySelector('.total').innerText.includes('€50')")
        await tab.run("document.querySelector('[name=check_in]').checked = true")
        await tab.follow("Cash")
        await wait_on_page(tab, "document.body.innerText.includes('€50 in cash · Checked in')")
        await tab.follow("Next sale")  # the helper notices the mistake only now
        await tab.follow("Previous sale")
        await tab.click("Undo this sale")
        assert await tab.off_screen() == []
        await tab.follow("Cancel the tickets")
        await tab.follow("Check-in")
        await wait_on_page(tab, "document.querySelector('[data-door]').dataset.ready")
        await search_guest(tab, "Eve")
        await tab.click("To pay: €25.00")
        _, message = await result_of(tab)
        await tab.click("Paid in cash: €25.00")
        _, message = await result_of(tab, message)
        await tab.click("Undo")
        await wait_on_page(
            tab, "document.querySelector('[data-part=title]').textContent === 'Payment undone'"
        )
        assert (await payment_of(platform, unpaid_id))[1:] == (0, 2500)
        rows = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [ticket["checked_in_at"] for row in rows for ticket in row["seats"]] == [None] * 3
        assert sum(row["payment"]["paid_minor"] for row in rows) == 0


async def test_box_office_offers_only_ticket_types_on_the_check_in_list(tab):
    monday = {"key": "monday", "title": "Monday", "categories": ["std"]}
    async with running_console() as (platform, _, _), served(platform) as url:
        event = await platform.open_event(payment={"at_door": True}, check_in_lists=[monday])
        await open_check_in(tab, platform, url, event)
        await tab.follow("Box office")
        offered = await tab.run("document.querySelector('form').innerText")
        assert "Standard" in offered
        assert "VIP" not in offered


async def test_ticket_of_another_event_shows_no_guest_name(tab):
    """The foreign ticket may have the same number as a ticket of this event."""
    async with running_console() as (platform, _, _), served(platform) as url:
        event = await platform.open_event(**TWENTY_SEATS)
        other = await platform.open_event(title="Elsewhere", **TWENTY_SEATS)
        await register_tickets(platform, event, "Ada")
        (foreign,) = await register_tickets(platform, other, "Eve")
        await open_check_in(tab, platform, url, event)
        await search_guest(tab, "Ada")
        await tab.run("document.querySelector('[data-part=input]').value = ''")
        _, message = await scan(tab, foreign)
        assert "Elsewhere" in message
        assert "Ada" not in message
        assert "Change date" not in message


async def test_refused_ticket_of_another_date_leads_to_the_choice_of_dates(tab):
    """A link for all dates leaves the phone on the date that the helper chose last."""
    async with running_console() as (platform, _, _), served(platform) as url:
        first = await platform.open_event(starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00")
        dates = await fetch_dates(platform, await create_weekly_series(platform, event=first))
        (code,) = await register_tickets(platform, dates[1]["event"], "Eve")
        await open_check_in(tab, platform, url, first, all_dates=True)
        kind, message = await scan(tab, code)
        assert kind == "no"
        assert "Change date" in message
        await tab.leave("document.querySelector('[data-part=money] button').click()")
        assert await tab.run("document.querySelector('select[name=date]').length") == len(dates)


async def test_amount_due_says_how_many_tickets_it_covers(tab):
    async with running_console() as (platform, _, _), served(platform) as url:
        event = await platform.open_event(payment={"at_door": True}, **TWENTY_SEATS)
        response = await platform.register(event, order_body("Ada", tickets=2, payment="at_door"))
        await open_check_in(tab, platform, url, event)
        _, message = await scan(tab, response.json()["registration"]["seats"][0]["ticket"])
        assert "To pay: €50.00 for 2 tickets" in message
        await tab.click("Next")
        await search_guest(tab, "Ada")
        await tab.click("To pay: €50.00 for 2 tickets")
        _, message = await result_of(tab, message)
        assert "To pay: €50.00 for 2 tickets" in message
        assert await tab.off_screen() == []


async def test_longest_names_fit_320_px_and_pass_accessibility_checks(tab):
    long_name = "W" * limits.NAME_MAX_CHARS
    title = "W" * limits.TEXT_MAX_CHARS
    provider = SimulatedProvider()
    async with (
        running_console(payment_providers={"stripe": provider}) as (platform, _, _),
        served(platform) as url,
    ):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        price = {"amount_minor": limits.PRICE_MAX_MINOR, "currency": "EUR"}
        event = await platform.open_event(
            title=long_name,
            payment={"online": {}, "at_door": True},
            check_in_lists=[{"key": "day", "title": title}],
            categories=[{"key": "std", "title": title, "price": price}],
            **TWENTY_SEATS,
        )
        body = order_body(payment="at_door") | {"contact": {"name": long_name, "email": "ada@example.org"}}
        code = (await platform.register(event, body)).json()["registration"]["seats"][0]["ticket"]
        await open_check_in(tab, platform, url, event)
        tab.errors.clear()
        await search_guest(tab, "WWW")
        await check_page(tab)
        await tab.run("document.querySelector('[data-part=input]').value = ''")
        await scan(tab, code)
        await check_page(tab)
        await tab.click("Pay by phone")
        await wait_on_page(tab, "document.querySelector('.money img')?.complete")
        await check_page(tab)
        await tab.click("Next")
        await tab.click("Practise first")
        await check_page(tab)
        await tab.click("End practice")
        await tab.follow("Box office")
        await check_page(tab)


async def test_scans_and_payments_in_test_mode_are_not_recorded_even_after_reload(tab):
    async with running_console() as (platform, _, _), served(platform) as url:
        future_lists = [{"key": "day", "opens_at": "2031-05-01T08:00:00Z"}]
        event = await platform.open_event(
            payment={"at_door": True}, check_in_lists=future_lists, **TWENTY_SEATS
        )
        (ada,) = await register_tickets(platform, event, "Ada")
        await open_check_in(tab, platform, url, event)
        await tab.click("Practise first")
        await tab.leave("location.reload()")
        await wait_on_page(tab, "document.querySelector('[data-door]').dataset.ready")
        _, message = await scan(tab, ada)
        assert "Practice" in message
        assert "Welcome, payment due" in message
        await tab.click("Paid in cash: €25.00")
        _, message = await result_of(tab, message)
        _, message = await scan(tab, ada, message)
        assert "Already used" in message
        await tab.click("Next")
        await tab.click("End practice")
        assert await tab.run("document.querySelector('[data-part=count]').textContent") == "0 of 1 are here"
        (row,) = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert (row["seats"][0]["checked_in_at"], row["payment"]["paid_minor"]) == (None, 0)


async def test_guests_with_the_same_name_are_shown_with_masked_addresses(tab):
    async with running_console() as (platform, _, _), served(platform) as url:
        event = await platform.open_event(**TWENTY_SEATS)
        for address in ("mia.schmidt", "mia87"):
            body = order_body("Mia Schmidt")
            body["contact"]["email"] = f"{address}@example.org"
            assert (await platform.register(event, body)).status_code == 201
        await register_tickets(platform, event, "Mona")
        await open_check_in(tab, platform, url, event)
        await search_guest(tab, "Mia")
        shown = "document.querySelector('[data-part=found]').innerText"
        for hint in ("mia…t@example.org", "mia…7@example.org"):
            await wait_on_page(tab, f"{shown}.includes('{hint}')")
        await search_guest(tab, "Mona")
        assert "@" not in await tab.run(shown)
        await tab.run("document.querySelector('[data-part=input]').value = ''")
        await tab.type("mia87@")
        await tab.press("Enter")  # before the server has answered
        await wait_on_page(tab, f"{shown}.includes('Mia Schmidt')")


async def test_interrupted_response_falls_back_to_offline_check_in(tab):
    async with running_console() as (platform, _, _), served(platform) as url:
        event = await platform.open_event(**TWENTY_SEATS)
        (ada,) = await register_tickets(platform, event, "Ada")
        await open_check_in(tab, platform, url, event)
        await tab.run("""(() => {
          const real = fetch;
          window.fetch = (url, options) => {
            if (!String(url).endsWith("scans")) return real(url, options);
            window.fetch = real;
            const late = new DOMException("", "TimeoutError");
            return Promise.resolve(new Response(new ReadableStream({ start: (body) => body.error(late) })));
          };
        })()""")
        kind, message = await scan(tab, ada)
        assert kind == "yes"
        assert "Ada" in message


async def test_tap_starts_or_resumes_the_audio_context(tab):
    """iPhones play no sound before a tap, and suspend audio after a phone call."""
    async with running_console() as (platform, _, _), served(platform) as url:
        await open_check_in(tab, platform, url, await platform.open_event())
        await tab.run("""(() => {
          window.AudioContext = class extends AudioContext {
            constructor() {
              super();
              window.heard = this;
            }
          };
        })()""")
        await tab.click("Practise first")
        await wait_on_page(tab, "window.heard?.state === 'running'")
        await tab.run("window.heard.suspend()")
        await tab.click("End practice")
        await wait_on_page(tab, "window.heard.state === 'running'")


async def test_camera_can_be_switched_lit_and_stopped_and_the_choice_is_remembered(tab):
    video = "document.querySelector('video').srcObject"
    label = f"{video}?.getVideoTracks()[0].label"
    async with running_console() as (platform, _, _), served(platform) as url:
        await open_check_in(tab, platform, url, await platform.open_event())
        tab.errors.clear()
        await tab.run("""(() => {
          const { prototype } = MediaStreamTrack;
          prototype.getCapabilities = function () { return { torch: this.label.endsWith("1") }; };
          prototype.applyConstraints = async (wanted) => { window.lit = wanted.advanced[0].torch; };
        })()""")
        await tab.click("Scan with the camera")
        await wait_on_page(tab, f"{label} === 'fake_device_0'")
        assert not await tab.run("document.querySelector('[data-part=light]').checkVisibility()")
        await tab.click("Switch camera")
        await wait_on_page(tab, f"{label} === 'fake_device_1'")
        await wait_on_page(tab, "document.querySelector('[data-part=light]').checkVisibility()")
        await tab.click("Light")
        await wait_on_page(tab, "document.querySelector('[aria-pressed=true]')")
        assert await tab.run("window.lit") is True
        assert await tab.off_screen() == []
        await tab.click("Stop the camera")
        await wait_on_page(tab, f"{video} === null")
        await tab.click("Scan with the camera")
        await wait_on_page(tab, f"{label} === 'fake_device_1'")
        await tab.click("Stop the camera")
        assert tab.errors == []


async def test_a_ticket_without_a_required_answer_is_admitted_with_a_warning(tab):
    async with running_console() as (platform, _, _), served(platform) as url:
        event, _, ticket = await change_to_childs_ticket(platform)
        await open_check_in(tab, platform, url, event)
        kind, message = await scan(tab, ticket["ticket"])
        assert kind == "look"
        assert "Not answered: Born" in message


TYPE_BEFORE_START = """document.addEventListener("readystatechange", () => {
  const input = document.querySelector("[data-part=input]");
  if (input) input.value = "Ada";
}, { once: true })"""
"""JavaScript that fills the search field once the page is parsed, before the page's modules run."""


async def test_name_typed_while_the_page_loads_is_found(tmp_path):
    with browser(tmp_path) as tab:
        async with running_console() as (platform, _, _), served(platform) as url:
            event = await platform.open_event(payment={"at_door": True})
            await register_tickets(platform, event, "Ada")
            await tab.run_on_new_pages(TYPE_BEFORE_START)
            await open_check_in(tab, platform, url, event)
            assert await tab.run("document.querySelector('[data-part=input]').value") == "Ada"
            assert "Ada" in await tab.run("document.querySelector('[data-part=found]').innerText")
