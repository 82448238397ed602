"""Browser tests of the check-in page on a helper's phone: scanning, search, sales and offline use.

`scan` and `result_of` wait for a result that differs from the previous message, and return its kind and text.
The kind is "yes", "no", or "look" if the helper must act, for example collect the price of €25. The page sets
`data-kept` once it is saved for offline use.
"""

from __future__ import annotations

import json
import re
from datetime import UTC, datetime
from importlib.resources import files

import pytest
import segno

from tests.support.browser import browser
from tests.support.console.browsing import running_console
from tests.support.console.camera import write_video
from tests.support.console.door import sign_in_phone
from tests.support.console.door_page import register_tickets, result_of, scan, wait_on_page
from tests.support.console.in_browser import check_page
from tests.support.console.photos import render_code
from tests.support.names import EXAMPLES
from tests.support.platform import order_body
from tests.support.restores import simulate_restore
from tests.support.serving import served
from tests.support.site.purchases import BALL, TABLE_ORDER
from veltrix.domain.credentials import ticket_url
from veltrix.formats.formatting.formats import amount
from veltrix.formats.texts import texts

COUNT_STORED_ENTRIES = """new Promise((resolve) => {
  indexedDB.open("door-EVENT").onsuccess = ({ target: { result } }) => {
    const counts = ["state", "queue"].map((name) => result.transaction(name).objectStore(name).count());
    counts[1].transaction.oncomplete = () => resolve(counts.map((item) => item.result));
  };
})"""
"""JavaScript that counts the entries in IndexedDB: the ticket list, and the unsent check-ins."""


@pytest.fixture(scope="module")
def tab(tmp_path_factory):
    """A helper's phone."""
    with browser(tmp_path_factory.mktemp("phone")) as started:
        yield started


DECIDE_OFFLINE = """(async () => {
  const { TicketList } = await import("/console/assets/door_list.js");
  const list = new TicketList();
  list.put(PAGE);
  return list.refusal(list.tickets.get(SEAT), LIST, new Date()) || "in";
})()"""
"""JavaScript that returns the phone's offline decision on a ticket: "in", or the reason for refusing it."""


async def search_and_sell(tab, labels, message):
    """Check in three tickets from the search, undo that, sell a ticket, and return the last message."""
    await tab.click(labels["doors"]["next"])
    check_in_all = labels["doors"]["all"].format(count=3)
    for text in ("grace@exam", "gra"):  # the address is not on the phone
        await tab.run("document.querySelector('[data-part=input]').value = ''")
        await tab.type(text)
        await wait_on_page(tab, f"document.body.innerText.includes({json.dumps(check_in_all)})")
    await check_page(tab)
    await tab.click(check_in_all)
    kind, message = await result_of(tab, message)
    assert kind == "look"
    assert "Grace" in message
    assert "75" in message
    await tab.click(labels["doors"]["undo"])
    kind, message = await result_of(tab, message)
    assert labels["doors"]["undone"] in message
    await tab.click(labels["doors"]["next"])
    await tab.follow(labels["doors"]["sell"])
    await check_page(tab)
    await tab.run("document.querySelector('[data-step=\"1\"]').click()")
    await tab.run("document.querySelector('[name=check_in]').checked = true")
    await tab.follow(labels["box_office"]["pay"]["at_door"])
    assert labels["box_office"]["checked_in"] in await tab.run("document.body.innerText")
    await tab.follow(labels["door"]["title"])
    await wait_on_page(tab, "document.querySelector('[data-door]').dataset.kept")
    return message


async def revoke_helper_link(tab, platform, url, event, link):
    """Revoke the helper link, and assert that the phone deletes its data when the page is next opened."""
    await tab.open("about:blank")
    await platform.organizer.delete(f"/v1/events/{event}/doors/{link}")
    await tab.open(f"{url}/door/{event}")
    await wait_on_page(tab, "document.body.dataset.forgotten")
    assert await tab.run(COUNT_STORED_ENTRIES.replace("EVENT", event)) == [0, 0]
    tab.errors = [error for error in tab.errors if "403" not in error]
    assert [error for error in tab.errors if "ERR_INTERNET_DISCONNECTED" not in error] == []
    tab.errors.clear()


async def test_the_ticket_of_a_lost_order_gets_a_warning_and_no_refusal(tab):
    async with running_console() as (platform, _, _browser), served(platform) as url:
        event = await platform.open_event()
        await simulate_restore(platform, after_ms=60_000)
        helper_link = (await platform.organizer.post(f"/v1/events/{event}/doors")).json()
        await tab.emulate(width=390, dark=False, language="en")
        await tab.open(url + helper_link["url"][helper_link["url"].index("/door/") :])
        labels = texts("en", "console")["door"]
        await tab.fill({labels["your_name"]: "Tom"})
        await tab.follow(labels["join_button"])
        await wait_on_page(tab, "document.querySelector('[data-door]').dataset.kept")
        kind, message = await scan(tab, platform.signer.ticket_code(event, 1, 1))
        assert (kind, "Do not turn the guest away" in message) == ("look", True), message
        await tab.open("about:blank")


@pytest.mark.parametrize(("width", "dark", "language"), [(390, False, "en"), (1280, True, "de")])
@pytest.mark.alike
async def test_helper_checks_people_in_and_offline_scans_sync_after_reconnecting(tab, width, dark, language):
    labels = texts(language, "console")
    async with running_console() as (platform, _, _browser), served(platform) as url:
        pools = [{"key": "main", "capacity": 20}]
        event = await platform.open_event(pools=pools, payment={"at_door": True})
        ada, eve, bob = await register_tickets(platform, event, "Ada", "Eve", "Bob")
        helper_link = (await platform.organizer.post(f"/v1/events/{event}/doors")).json()
        await tab.emulate(width=width, dark=dark, language=language)
        await tab.open(url + helper_link["url"][helper_link["url"].index("/door/") :])
        await check_page(tab)
        await tab.fill({labels["door"]["your_name"]: "Tom"})
        await tab.follow(labels["door"]["join_button"])
        await wait_on_page(tab, "document.querySelector('[data-door]').dataset.kept")
        await check_page(tab)
        assert "Ada" not in await tab.run("document.body.innerText"), "no names before a search"

        kind, message = await scan(tab, ticket_url(url, event, ada))
        assert kind == "look"
        assert "Ada" in message
        assert "25" in message
        await check_page(tab)
        kind, message = await scan(tab, ada, message)
        assert kind == "no"
        assert labels["doors"]["refused"]["used"]["title"] in message
        assert "Tom" in message
        kind, message = await scan(tab, "HELLO", message)
        assert labels["doors"]["refused"]["unreadable"]["title"] in message

        await register_tickets(platform, event, "Grace", tickets=3)
        message = await search_and_sell(tab, labels, message)

        await tab.offline(True)
        kind, message = await scan(tab, eve, message)
        assert kind == "look"
        assert "Eve" in message
        kind, message = await scan(tab, eve, message)
        assert kind == "no"
        assert labels["doors"]["refused"]["used"]["title"] in message
        kind, message = await scan(tab, bob, message)
        await tab.open(f"{url}/door/{event}")  # the page opens without a network, too
        await wait_on_page(tab, "/2/.test(document.querySelector('[data-part=state]').textContent)")
        rows = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert sum(row["seats"][0]["checked_in_at"] is not None for row in rows) == 2  # Ada and the sale
        await tab.offline(False)
        online = json.dumps(labels["doors"]["online"])
        await wait_on_page(tab, f"document.querySelector('[data-part=state]').textContent === {online}")
        rows = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert sum(row["seats"][0]["checked_in_at"] is not None for row in rows) == 4  # also Eve and Bob
        assert (await platform.organizer.get(f"/v1/events/{event}/doors")).json()["conflicts"] == []
        await revoke_helper_link(tab, platform, url, event, helper_link["id"])


async def test_offline_check_in_decisions_match_the_server(tab):
    """Each ticket is scanned three times on each list, which exceeds the bar's limit of two entries."""
    lists = [
        {"key": "day-1"},
        {"key": "late", "opens_at": "2031-05-01T12:00:00Z"},
        {"key": "lounge", "categories": ["vip"], "times": 0},
        {"key": "bar", "times": 2},
    ]
    async with running_console() as (platform, _, browser_), served(platform) as url:
        event = await platform.open_event(check_in_lists=lists, pools=[{"key": "main", "capacity": 9}])
        codes = [
            *await register_tickets(platform, event, "Ada"),
            *await register_tickets(platform, event, "Eve", ticket_type="vip"),
        ]
        order = (await platform.register(event, order_body("Bob"))).json()
        codes.append(order["registration"]["seats"][0]["ticket"])
        await platform.public.post(f"/v1/registrations/{order['link']}/cancel", json={})
        phone, _ = await sign_in_phone(platform, browser_, event)
        server_lists = (await phone.get(f"/door/{event}/settings")).json()["lists"]
        await tab.open(f"{url}/console/sign-in")
        for number, (ticket_number, code) in enumerate(list(enumerate(codes, 1)) * 3):
            for check_in_list in server_lists:
                page = (await phone.get(f"/door/{event}/tickets")).text
                script = DECIDE_OFFLINE.replace("PAGE", page).replace("SEAT", str(ticket_number))
                offline_result = await tab.run(script.replace("LIST", json.dumps(check_in_list)))
                scan = {
                    "scan_id": f"{number}{check_in_list['key']}",
                    "ticket": code,
                    "list": check_in_list["key"],
                }
                scan["scanned_at"] = datetime.now(UTC).isoformat()
                response = await phone.post(f"/door/{event}/scans", json={"scans": [scan]})
                assert response.json()["results"][0]["result"] == offline_result, (
                    check_in_list,
                    ticket_number,
                    number,
                )


FIND_NAME_MISMATCHES = """(async () => {
  const { folded, searchWords, sounding } = await import("/console/assets/names.js");
  const same = (name) => sounding(name).split(" ").sort().join(" ");
  const finds = ([name, text]) =>
    searchWords(text).every(([word, sound]) => folded(name).includes(word) || sounding(name).includes(sound));
  const { same: spellings, found, "not found": missed } = EXAMPLES;
  const apart = spellings.filter((names) => new Set(names.map(same)).size > 1);
  return [apart, found.filter((item) => !finds(item)), missed.filter(finds)];
})()"""
"""JavaScript that returns the name examples for which the phone's search gives a wrong result."""


async def test_scripts_choose_plural_forms_by_the_language_of_the_page(tab):
    forms = {"one": "{count} one", "few": "{count} few", "many": "{count} many", "other": "{count}"}
    async with running_console() as (platform, _, _), served(platform) as url:
        await tab.open(f"{url}/console/sign-in")
        await tab.run("document.documentElement.lang = document.body.dataset.locale = 'pl'")
        await tab.run("""document.body.innerHTML = '<form id="form" data-settings="{}"></form>'""")
        checkout = (files("veltrix.pages.site.event") / "assets/checkout_base.js").read_text("utf-8")
        # The check-in page's `fill` takes formatted numbers, and the checkout's takes raw ones.
        for source, large_count in (
            ('const { fill } = await import("/console/assets/door_elements.js");', "'10\u00a0002'"),
            (checkout.replace("export ", ""), "10002"),
        ):
            fill_expression = (
                f"[0, 1, 2, 5, 22, {large_count}].map((count) => fill({json.dumps(forms)}, {{ count }}))"
            )
            rendered = await tab.run(f"(async () => {{ {source} return {fill_expression}; }})()")
            assert rendered == ["0 many", "1 one", "2 few", "5 many", "22 few", "10\u00a0002 few"]


async def test_a_phone_shows_amounts_as_the_server_does(tab):
    """The phone uses the server's number of decimals, because browsers differ for some currencies."""
    async with running_console() as (platform, _, browser_), served(platform) as url:
        await tab.open(f"{url}/console/sign-in")
        for currency in ("HUF", "RSD", "JPY", "KWD"):
            price = {"amount_minor": 1234500, "currency": currency}
            event = await platform.open_event(categories=[{"key": "std", "price": price}])
            phone, _ = await sign_in_phone(platform, browser_, event)
            settings = (await phone.get(f"/door/{event}/settings")).json()
            arguments = json.dumps([1234500, currency, settings["decimals"][currency], settings["language"]])
            module = "import('/console/assets/money.js')"
            shown = await tab.run(f"{module}.then(({{ money }}) => money(...{arguments}))")
            assert re.sub(r"[^\d.,]", "", shown) == re.sub(r"[^\d.,]", "", amount(1234500, currency, "en"))


async def test_a_phone_compares_names_as_the_server_does(tab):
    async with running_console() as (platform, _, _), served(platform) as url:
        await tab.open(f"{url}/console/sign-in")
        assert await tab.run(FIND_NAME_MISMATCHES.replace("EXAMPLES", json.dumps(EXAMPLES))) == [[], [], []]


async def test_camera_scans_check_tickets_in_online_and_offline(tmp_path):
    async with running_console() as (platform, _, _browser), served(platform) as url:
        event = await platform.open_event()
        codes = await register_tickets(platform, event, "Ada", "Eve")
        pictures = [render_code(segno.make_qr(ticket_url(url, event, code), error="m")) for code in codes]
        write_video(tmp_path / "film.y4m", pictures, frames=12)
        options = (
            "--use-fake-ui-for-media-stream",
            "--use-fake-device-for-media-stream",
            f"--use-file-for-fake-video-capture={tmp_path / 'film.y4m'}",
        )
        helper_link = (await platform.organizer.post(f"/v1/events/{event}/doors")).json()
        with browser(tmp_path, *options) as phone:
            await phone.emulate(width=390, dark=False, language="en")
            await phone.open(url + helper_link["url"][helper_link["url"].index("/door/") :])
            await phone.fill({"Your name": "Tom"})
            await phone.follow("Start")
            await wait_on_page(phone, "document.querySelector('[data-door]').dataset.kept")
            await phone.click(texts("en", "console")["doors"]["camera"])
            _, first = await result_of(phone)
            await phone.offline(True)
            other = "Eve" if "Ada" in first else "Ada"
            await wait_on_page(
                phone, f"document.querySelector('[data-part=result]').innerText.includes('{other}')"
            )
            await phone.offline(False)
            await wait_on_page(phone, "document.querySelector('[data-part=state]').textContent === 'Online'")
        rows = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert all(row["seats"][0]["checked_in_at"] for row in rows)


async def test_used_ticket_shows_the_day_only_if_it_was_checked_in_on_an_earlier_day(tab):
    async with running_console() as (platform, _, _browser), served(platform) as url:
        event = await platform.open_event()
        (ada,) = await register_tickets(platform, event, "Ada")
        helper_link = (await platform.organizer.post(f"/v1/events/{event}/doors")).json()
        await tab.emulate(width=390, dark=False, language="en")
        await tab.open(url + helper_link["url"][helper_link["url"].index("/door/") :])
        await tab.fill({"Your name": "Tom"})
        await tab.follow("Start")
        await wait_on_page(tab, "document.querySelector('[data-door]').dataset.ready")
        _, message = await scan(tab, ada)
        _, message = await scan(tab, ada, message)
        assert "Checked in at " in message
        await tab.run("{ const now = Date.now; Date.now = () => now() + 24 * 3600 * 1000; }")
        _, message = await scan(tab, ada, message)
        assert re.search(r"Checked in on \w+day.* at .* by Tom", message)
        await tab.open("about:blank")


@pytest.mark.parametrize("is_offline", [False, True])
async def test_one_code_admits_the_rest_of_its_group(tab, is_offline):
    async with running_console() as (platform, _, _), served(platform) as url:
        event = await platform.open_event(**BALL | {"payment": None})
        code = (await platform.register(event, TABLE_ORDER)).json()["registration"]["seats"][0]["ticket"]
        link = (await platform.organizer.post(f"/v1/events/{event}/doors", json={})).json()["url"]
        await tab.emulate(width=320, dark=False, language="en")
        await tab.open(url + link[link.index("/door/") :])
        await tab.leave(
            "document.querySelector('[name=name]').value = 'Tom'; document.forms[0].requestSubmit()"
        )
        await wait_on_page(tab, "document.body.innerText.includes('0 of 8')")
        await tab.offline(is_offline)
        await scan(tab, code)
        await tab.click("Check in 7 more of this group")
        await wait_on_page(tab, "document.body.innerText.includes('8 of 8')")
        await tab.offline(False)
        await wait_on_page(tab, "document.querySelector('[data-part=state]').textContent === 'Online'")
        (order,) = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert all(ticket["checked_in_at"] for ticket in order["seats"])


async def test_the_note_about_a_buyer_without_a_ticket_ends_with_its_search(tab):
    async with running_console() as (platform, _, _), served(platform) as url:
        event = await platform.open_event()
        order = (await platform.register(event, order_body("Petra"))).json()
        assert (await platform.public.post(f"/v1/registrations/{order['link']}/cancel", json={})).is_success
        await platform.register(event)
        link = (await platform.organizer.post(f"/v1/events/{event}/doors", json={})).json()["url"]
        await tab.emulate(width=320, dark=False, language="en")
        await tab.open(url + link[link.index("/door/") :])
        await tab.fill({"Your name": "Tom"})
        await tab.follow("Start")
        await wait_on_page(tab, "document.body.innerText.includes('0 of 1')")
        found = "document.querySelector('[data-part=found]').textContent"

        async def search(text):
            await tab.run(
                f"{{ const input = document.querySelector('[data-part=input]'); input.value = '{text}';"
                " input.dispatchEvent(new Event('input')); }"
            )

        await search("petra")
        await wait_on_page(tab, f"{found}.includes('Petra')")
        note = await tab.run(found)
        await search("walter")
        assert (note, await tab.run(found)) == ("Petra no longer has a valid ticket.", "")


async def test_children_are_found_by_the_buyers_name_and_admitted_after_one_scan(tab):
    """Both work offline, and although another guest has the buyer's last name."""
    async with running_console() as (platform, _, _), served(platform) as url:
        event = await platform.open_event(
            attendee_names=True, seats_per_registration=5, pools=[{"key": "main", "capacity": 9}]
        )
        children = [
            {"category": "std", "attendee": {"name": f"{name} Sommer"}} for name in ("Lea", "Max", "Ida")
        ]
        order = order_body("Petra") | {"seats": children}
        order["contact"]["name"] = "Petra Brandt"
        code = (await platform.register(event, order)).json()["registration"]["seats"][0]["ticket"]
        await platform.register(
            event, order_body() | {"seats": [{"category": "std", "attendee": {"name": "Jo Brandt"}}]}
        )
        link = (await platform.organizer.post(f"/v1/events/{event}/doors", json={})).json()["url"]
        await tab.emulate(width=320, dark=False, language="en")
        await tab.open(url + link[link.index("/door/") :])
        await tab.fill({"Your name": "Tom"})
        await tab.follow("Start")
        await wait_on_page(tab, "document.body.innerText.includes('0 of 4')")
        await tab.offline(True)
        await tab.run(
            "{ const input = document.querySelector('[data-part=input]'); input.value = 'brandt';"
            " input.dispatchEvent(new Event('input')); }"
        )
        found = await tab.run("document.querySelector('[data-part=found]').innerText")
        assert all(text in found for text in ("Jo Brandt", "Booked by Petra Brandt", "Max Sommer"))
        assert await tab.violations() == await tab.off_screen() == []
        await tab.run("document.querySelector('[data-part=input]').value = ''")
        await scan(tab, code)
        await tab.click("Check in 2 more of this order")
        await wait_on_page(tab, "document.body.innerText.includes('3 of 4')")
        await tab.offline(False)
        await tab.open("about:blank")


async def test_a_table_is_named_once_in_the_search_and_in_the_welcome(tab):
    async with running_console() as (platform, _, _), served(platform) as url:
        event = await platform.open_event(**BALL | {"payment": None})
        await platform.register(event, TABLE_ORDER)
        link = (await platform.organizer.post(f"/v1/events/{event}/doors", json={})).json()["url"]
        await tab.emulate(width=320, dark=False, language="en")
        await tab.open(url + link[link.index("/door/") :])
        await tab.leave(
            "document.querySelector('[name=name]').value = 'Tom'; document.forms[0].requestSubmit()"
        )
        await wait_on_page(tab, "document.body.innerText.includes('0 of 8')")
        await tab.focus("Ticket code or name")
        await tab.type("Ada")
        await wait_on_page(tab, "document.querySelectorAll('.admission').length === 8")
        assert (await tab.run("document.body.innerText")).count("Table for 8") == 1
        await tab.click("Check in all 8")
        _, message = await result_of(tab)
        assert "Table 1, seats 1\N{EN DASH}8 · Table for 8" in message.splitlines()
