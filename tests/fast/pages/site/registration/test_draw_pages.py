"""Tests the pages of an event with a draw (a ticket lottery), and of an entry in each state.

An entry counts once it is confirmed with a mailed code. After closing, the entries are shuffled, optionally
using a public source of randomness (the beacon), and those without a seat are waitlisted. `pass_time`
advances the draw until it is closed or finished. `data-stream` marks a page that subscribes to live updates.
"""

from __future__ import annotations

import re

import pytest

from tests.support import draws
from tests.support.platform import fast_settings, new_idempotency_key, order_body, running_platform
from tests.support.site.entrants import create_confirmed_entry, create_unverified_entry, open_draw, pass_time
from tests.support.site.outline import Outline
from veltrix.domain.draws.protocol import entry_id, short_entry
from veltrix.domain.values import replace
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import STANDARD_LANGUAGES, texts
from veltrix.pages.site.common.draw_view import entry_view

pytestmark = pytest.mark.extended

ENTRY_TEXTS = texts("en", "pages")["entry"]
PAYMENT_METHODS = {"transfer": {"account_holder": "Acme", "iban": "DE89370400440532013000"}, "at_door": True}


async def fetch_html(platform, path):
    response = await platform.public.get(path)
    assert response.status_code == 200, response.text
    return response.text


def visible_text(html):
    return " ".join(re.sub("<[^>]*>", " ", html).split())


@pytest.mark.parametrize("beacon", [True, False])
async def test_the_event_explains_its_draw_in_five_sentences(beacon):
    """The text says that a draw without the beacon is weaker. The page is publicly cacheable."""
    async with running_platform() as platform:
        response = await platform.public.get(f"/e/{await open_draw(platform, beacon=beacon)}")
        assert response.headers["cache-control"].startswith("public")
        rules = response.text.partition("<ol")[2].partition("</ol>")[0]
        assert rules.count("<li>") == 5
        assert visible_text(rules).count(".") == 5
        assert ("weaker" in rules) == (not beacon)
        [verification_path] = [address for address in Outline(response.text).addresses if "/draw" in address]
        await fetch_html(platform, verification_path)


@pytest.mark.parametrize("guests", [0, 2])
async def test_open_draw_shows_neither_availability_nor_payment_options(guests):
    async with running_platform() as platform:
        event = await open_draw(platform, seats=2, payment=PAYMENT_METHODS)
        for number in range(guests):
            added = await platform.organizer.post(
                f"/v1/events/{event}/registrations",
                json=order_body(f"Guest{number}"),
                headers={"idempotency-key": new_idempotency_key()},
            )
            assert added.status_code == 201, added.text
        for path in (f"/e/{event}", f"/embed/{event}", f"/embed/{event}/seats", "/e/acme"):
            text = visible_text(await fetch_html(platform, path))
            assert re.search("[Ee]nter (the draw )?until", text), path
            assert not re.search(r"Sold out|\d left|Waitlist|Join the waitlist", text), path
        details = await fetch_html(platform, f"/e/{event}?step=details")
        form = Outline(details)
        assert ENTRY_TEXTS["enter"] in visible_text(details) and "payment" not in form.values
        submitted = await platform.public.post(
            f"/e/{event}", data=form.values | {"name": "Ada", "email": "ada@example.org"}
        )
        assert "not in the draw yet" in await fetch_html(platform, submitted.headers["location"])


async def test_entry_is_confirmed_only_by_posting_the_mailed_code():
    async with running_platform() as platform:
        event = await open_draw(platform)
        path, code = await create_unverified_entry(platform, event, "Ada")
        form = Outline(await fetch_html(platform, f"{path}?code={code}")).hidden
        order_page = await fetch_html(platform, path)
        assert (
            "not in the draw yet" in order_page and code not in order_page and "data-stream" not in order_page
        )
        assert not (
            await platform.public.post(f"{path}/confirm", data={"key": new_idempotency_key()})
        ).is_redirect
        assert (await platform.public.post(f"{path}/confirm", data=form)).status_code == 303
        order_page = await fetch_html(platform, f"{path}?code={code}")
        [row] = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert ENTRY_TEXTS["entered"] in order_page and short_entry(entry_id(row["id"])) in order_page
        assert "close this page" in order_page and "data-stream" not in order_page


async def test_same_email_address_can_enter_again_only_after_withdrawing():
    """The refused entry's page keeps saying why, and no longer asks to confirm."""
    async with running_platform() as platform:
        event = await open_draw(platform)
        first = await create_confirmed_entry(platform, event, "Ada")
        second, code = await create_unverified_entry(platform, event, "Ada")
        refused = await platform.public.post(
            f"{second}/confirm", data={"key": new_idempotency_key(), "code": code}
        )
        for html in (
            refused.text,
            await fetch_html(platform, second),
            await fetch_html(platform, f"{second}?code={code}"),
        ):
            assert visible_text(html).count("already an entry for this mailbox") == 1
            assert "not in the draw" not in html and ENTRY_TEXTS["confirm"] not in html
        assert "Withdraw entry" in await fetch_html(platform, f"{first}/cancel")
        await platform.public.post(f"{first}/cancel", data={"key": new_idempotency_key()})
        assert ENTRY_TEXTS["withdrawn"] in await fetch_html(platform, first)
        assert ENTRY_TEXTS["entered"] in await fetch_html(
            platform, await create_confirmed_entry(platform, event, "Ada")
        )


async def test_pages_say_that_entries_are_late_while_waiting_for_the_beacon():
    async with running_platform() as platform:
        platform.beacon.is_down = True
        event = await open_draw(platform, beacon=True)
        confirmed_path, (unconfirmed_path, code) = (
            await create_confirmed_entry(platform, event, "Ada"),
            await create_unverified_entry(platform, event, "Bob"),
        )
        await fetch_html(platform, f"/e/{event}")
        await pass_time(platform, event, "closed_ms")
        event_page = await fetch_html(platform, f"/e/{event}")
        assert ENTRY_TEXTS["running"] in event_page and ENTRY_TEXTS["no_advantage"] not in event_page
        assert ENTRY_TEXTS["confirm_late"] in await fetch_html(platform, f"{unconfirmed_path}?code={code}")
        late_path = f"/r/{(await platform.register(event, order_body('Cy'))).json()['link']}"
        for path, text_key in ((confirmed_path, "beacon_lead"), (late_path, "late_lead")):
            text = await fetch_html(platform, path)
            assert ENTRY_TEXTS[text_key] in text and "data-stream" not in text


@pytest.mark.parametrize("payment", [None, PAYMENT_METHODS], ids=["no payment", "transfer"])
async def test_each_entrant_sees_their_own_draw_position(payment):
    async with running_platform() as platform:
        terms = payment and {"transfer": payment["transfer"]}
        event = await open_draw(platform, payment=terms, waitlist={"size": 9})
        paths = [await create_confirmed_entry(platform, event, name) for name in ("Ada", "Bob", "Cy", "Di")]
        await pass_time(platform, event, "finished_ms")
        pages = {}
        for path in paths:
            html = await fetch_html(platform, path)
            pages[int(re.search(r"Your place in the draw (\d) of 4", visible_text(html))[1])] = html
            assert ENTRY_TEXTS["check"] in html
            for language in STANDARD_LANGUAGES:
                await fetch_html(platform, f"{path}?lang={language}")
        assert ("Please transfer" if payment else "<h1>You won the draw</h1>") in pages[1]
        assert ["went to place 1." in pages[place] for place in (1, 2, 3, 4)] == [False, True, True, True]
        assert "next in line" in pages[2] and "number 3 in line" in pages[4]
        assert not any("data-stream" in pages[place] for place in (2, 3, 4))
        event_page = await fetch_html(platform, f"/e/{event}")
        assert ENTRY_TEXTS["check"] in event_page and "Join the waitlist" in event_page


async def test_an_entrant_without_a_script_is_shown_no_place_in_line():
    """The position in the request queue could be mistaken for the chance of winning."""
    async with running_platform(fast_settings(queue_shown_after_s=0.01)) as platform:
        event = await open_draw(platform)
        form = Outline(await fetch_html(platform, f"/e/{event}?seats=1&step=details")).hidden
        await platform.stop_processing()
        submitted = await platform.public.post(
            f"/e/{event}", data=form | {"name": "Ada", "email": "ada@example.org"}
        )
        waiting_page = await fetch_html(platform, submitted.headers["location"])
        page_texts = texts("en", "pages")
        assert page_texts["line_begin"] in waiting_page
        assert not [
            name for name in ("line", "line_order", "in_line_soon") if page_texts[name] in waiting_page
        ]
        reload = re.search(r'href="(\?[^"]*)"[^>]*>\s*Reload', waiting_page)[1].replace("&amp;", "&")
        assert page_texts["line_order"] not in await fetch_html(
            platform, submitted.url.join(submitted.headers["location"]).join(reload)
        )


async def test_waitlisted_group_is_told_that_too_few_tickets_were_left():
    """Two pairs compete for three seats.

    The last check simulates a later, smaller entry getting the spare seat.
    """
    async with running_platform() as platform:
        draw = await draws.open_draw(platform, beacon=False)
        entries = [await draw.enter(name, tickets=2) for name in ("Ada", "Bob")]
        event = await draw.finish()
        [waiting] = [entry for entry in entries if (await draw.stored(entry)).status == "waitlisted"]
        text = await fetch_html(platform, f"/r/{waiting['link']}")
        assert "next in line" not in text and "number 1 in line. Smaller orders may" in text
        overtaken = replace(event, draw=replace(event.draw, last_seated_place=3))
        view = entry_view(await draw.stored(waiting), overtaken, Formatter("en", platform.clock.now_ms()))
        assert view.why_waiting == ENTRY_TEXTS["too_few"]


async def test_promoted_entrant_is_told_that_they_moved_up():
    async with running_platform() as platform:
        event = await open_draw(platform, payment={"transfer": PAYMENT_METHODS["transfer"]})
        paths = [await create_confirmed_entry(platform, event, name) for name in ("Ada", "Bob")]
        await pass_time(platform, event, "finished_ms")
        winner, other = (
            paths if ENTRY_TEXTS["won"] in await fetch_html(platform, paths[0]) else reversed(paths)
        )
        await platform.public.post(f"{winner}/cancel", data={"key": new_idempotency_key()})
        text = await fetch_html(platform, other)
        assert (
            ENTRY_TEXTS["moved_up"] in text and ENTRY_TEXTS["won"] not in text and "went to place" not in text
        )


async def test_entry_page_says_when_the_beacon_is_overdue():
    async with running_platform() as platform:
        draw = await draws.open_draw(platform)
        path = f"/r/{(await draw.enter())['link']}"
        await draw.make_beacon_overdue()
        assert ENTRY_TEXTS["overdue_lead"] in await fetch_html(platform, path)


async def test_oversized_entry_and_email_change_are_refused_immediately():
    async with running_platform() as platform:
        draw = await draws.open_draw(platform)
        assert "party_too_large" in (await platform.register(draw.event, order_body("Bob", tickets=4))).text
        link = (await draw.enter())["link"]
        moved = await platform.public.post(
            f"/v1/registrations/{link}/address", json={"email": "b@example.org"}
        )
        assert "organizer_must_change" in moved.text
        assert "Keep everything" not in await fetch_html(platform, f"/r/{link}/cancel")


async def test_after_closing_an_entry_can_only_be_withdrawn_as_a_whole():
    """The page offers no change that would be refused."""
    async with running_platform() as platform:
        draw = await draws.open_draw(platform)
        path = f"/r/{(await draw.enter('Ada', tickets=2))['link']}"
        for is_open in (True, False):
            assert (f"{path}/change" in await fetch_html(platform, path)) == is_open
            cancel = visible_text(await fetch_html(platform, f"{path}/cancel"))
            assert "Withdraw entry" in cancel and ("Give back 1 ticket" in cancel) == is_open
            await draw.freeze_entry_list()
