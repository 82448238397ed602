"""Tests of the console pages of an event with a draw (ticket lottery).

People enter until a closing time and confirm their address by mail. The entries are then ordered using a
public source of randomness, the beacon, which is reached through relay servers. An organizer may give up on a
late beacon and draw without it. `open_draw` opens such an event and returns a helper that steps through these
phases.
"""

import re
from dataclasses import replace
from datetime import datetime, timedelta
from html import unescape
from zoneinfo import ZoneInfo

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console
from tests.support.draws import OPEN_FOR_MS, draw_body, open_draw
from tests.support.planning import CALIBRATION
from tests.support.platform import EVENT, FAST_SETTINGS
from veltrix.domain.draws.protocol import short_entry
from veltrix.features.planning.store import save_calibration
from veltrix.formats.encoding.wire import rfc3339
from veltrix.formats.texts import CONSOLE_LANGUAGES, texts
from veltrix.ports.members import Role


def page_text(page):
    return " ".join(unescape(re.sub(r"<[^>]+>", " ", page)).split())


async def event_of(platform, event):
    return (await platform.organizer.get(f"/v1/events/{event}")).json()


async def in_hours(platform, event, hours):
    """Return a future time as form input in the event's time zone, and in epoch milliseconds."""
    zone = ZoneInfo((await event_of(platform, event))["time_zone"])
    time = datetime.fromtimestamp(platform.clock.now_ms() // 60_000 * 60, zone) + timedelta(hours=hours)
    return f"{time:%Y-%m-%dT%H:%M}", round(time.timestamp() * 1000)


async def test_a_draw_is_chosen_under_advanced_and_can_be_removed_before_the_first_entry():
    """The closing time is in the event's time zone. Other pages do not mention draws until one is set."""
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(time_zone="Asia/Tokyo")
        ada = await sign_in()
        base = f"/console/events/{event}"
        for page in "", "/settings", "/people?open=filters", "/reports", "/copy":
            assert "draw" not in page_text(await ada.open(base + page)).lower()
        assert "In order of arrival" in await ada.open(f"{base}/settings/advanced")
        assert "the draw is weaker" in await ada.open(f"{base}/settings/draw")
        for wrong in "", "2001-01-01T10:00", "2999-01-01T10:00", "soon":
            page = await ada.send({"draw": "1", "draw_closes": wrong, "draw_beacon": "1"})
            assert re.search(r'<input[^>]*name="draw_closes"[^>]*aria-invalid', page), wrong
        typed, closes_ms = await in_hours(platform, event, 2)
        assert "Draw on" in await ada.send({"draw": "1", "draw_closes": typed, "draw_beacon": "1"})
        draw = (await platform.ledger.event(event)).event.spec.draw
        assert (draw.closes_ms, draw.beacon) == (closes_ms, True)
        await ada.open(f"{base}/settings/draw")
        assert "without the public beacon" in await ada.send({"draw": "1", "draw_beacon": ""})
        await ada.open(f"{base}/settings/draw")
        await ada.send({"draw": "", "draw_beacon": "1"})
        assert (await event_of(platform, event))["draw"] is None


async def test_draw_settings_lock_after_first_entry_and_survive_other_edits():
    """The closing time can still move later, after a confirmation that counts the recipients."""
    async with running_console() as (platform, _, sign_in):
        draw = await open_draw(platform)
        ada = await sign_in()
        base = f"/console/events/{draw.event}/settings"
        before = (await event_of(platform, draw.event))["draw"]
        await ada.open(f"{base}/draw")
        await draw.enter()
        assert "can no longer be changed" in await ada.send({"draw": "", "draw_beacon": "1"})
        for part, fields in {"details": {"description": "Final"}, "waitlist": {"waitlist": "5"}}.items():
            await ada.open(f"{base}/{part}")
            assert "Saved" in await ada.send(fields)
        assert (await event_of(platform, draw.event))["draw"] == before
        page = await ada.open(f"{base}/draw")
        assert 'name="draw_closes"' in page and 'name="draw_beacon"' not in page and 'name="draw"' not in page
        typed, draw.closes_ms = await in_hours(platform, draw.event, 1)
        await ada.send({"draw_closes": typed})
        assert ada.confirmation.startswith("Move the draw? 1 person gets an e-mail.")
        assert (await draw.stored_event()).spec.draw.closes_ms == draw.closes_ms
        assert "can only move later" in await ada.open(f"{base}/draw")
        earlier, _ = await in_hours(platform, draw.event, 0.5)
        assert re.search(r'name="draw_closes"[^>]*aria-invalid', await ada.send({"draw_closes": earlier}))
        await draw.finish()
        page = await (await sign_in()).open(f"{base}/draw")
        assert "Entries have closed" in page and 'name="draw_closes"' not in page


async def test_payment_period_of_winners_defaults_to_the_bank_transfer_period():
    """The usual three days could end before even a prompt bank transfer arrives."""
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        price = {"amount_minor": 2_000, "currency": "EUR"}
        transfer = {"account_holder": "Acme", "iban": "DE89370400440532013000", "days": 9}
        ticket_types = [ticket_type | {"price": price} for ticket_type in EVENT["categories"]]
        event = await platform.open_event(categories=ticket_types, payment={"transfer": transfer})
        ada, (typed, _) = await sign_in(), await in_hours(platform, event, 2)
        for days in {}, {"draw_payment_days": ""}:
            await ada.open(f"/console/events/{event}/settings/draw")
            await ada.send({"draw": "1", "draw_closes": typed, "draw_beacon": "1", **days})
            assert (await event_of(platform, event))["draw"]["payment_days"] == 9


async def test_a_copy_has_a_draw_of_its_own():
    """If the time of the draw has passed, the form asks for another."""
    async with running_console() as (platform, _, sign_in):
        draw = await open_draw(platform)
        await draw.finish()
        event = await event_of(platform, draw.event)
        ada = await sign_in()
        await ada.open(f"/console/events/{draw.event}/copy")
        fields = {
            "title": event["title"]["values"]["en"],
            "begins": event["starts_at"][:16],
            "ends": event["ends_at"][:16],
        }
        assert re.search(r'<input[^>]*name="draw_closes"[^>]*aria-invalid', await ada.send(fields))
        typed, closes_ms = await in_hours(platform, draw.event, 2)
        await ada.send(fields | {"draw_closes": typed})
        copy = (await platform.ledger.event(ada.page.url.path.rpartition("/")[2])).event
        assert (copy.spec.draw.closes_ms, copy.draw) == (closes_ms, None)
        assert copy.spec.draw.commitment != event["draw"]["commitment"]


async def test_the_pages_follow_a_draw_through_its_phases():
    """Entries with an unconfirmed e-mail address are only counted separately."""
    async with running_console() as (platform, _, sign_in):
        draw = await open_draw(platform)
        ada = await sign_in()
        base = f"/console/events/{draw.event}"
        entries = [await draw.enter(name) for name in ("Al", "Bo", "Cy")]
        await draw.enter("Di", tickets=2)
        unverified = (await draw.request("Edna"))["registration"]
        assert "Entries 4 Tickets asked for 5 E-mail not confirmed 1" in page_text(await ada.open(base))
        people = page_text(await ada.open(f"{base}/people"))
        assert "Everybody 5 Entries 4 E-mail not confirmed 1" in people
        assert people.count("in the draw") == 4 and "Edna" not in people
        assert "Edna" in await ada.open(f"{base}/people?status=unverified")
        assert "counts only once" in await ada.open(f"{base}/people/{unverified['id']}")
        first = entries[0]["registration"]
        person_page = await ada.open(f"{base}/people/{first['id']}")
        assert short_entry(first["entry"]["id"]) in person_page and "Entered the draw" in person_page
        assert "open=transfer" not in person_page
        for query in "", "?status=entered":
            assert texts("en", "console")["messages"]["size"].format(count=4) in page_text(
                await ada.open(f"{base}/messages/new{query}")
            )
        assert re.search(r"Tickets asked for \w+ 5", page_text(await ada.open(f"{base}/reports")))
        await draw.close()
        waiting = await ada.open(base)
        assert "waiting for the public beacon" in waiting and "give-up-beacon" not in waiting
        await draw.finish()
        assert "4 entries were drawn on" in await ada.open(base)
        proof = re.search(r'href="([^"]+)">Public proof', ada.page.text)[1]
        assert (await platform.public.get(proof)).status_code == 200
        places = re.findall(r"place (\d)", page_text(await ada.open(f"{base}/people")))
        assert sorted(places) == ["1", "2", "3", "4"]
        place = (await draw.stored(entries[0])).entry.place
        assert f"place {place} in the draw" in await ada.open(f"{base}/people/{first['id']}")


@pytest.mark.parametrize("language", CONSOLE_LANGUAGES)
async def test_giving_up_on_the_beacon_needs_a_confirmation(language):
    """The confirmation shows the number of entries. Viewers see the delay but not the link."""
    async with running_console() as (platform, _, sign_in):
        draw = await open_draw(platform)
        words = texts(language, "console")
        base = f"/console/events/{draw.event}"
        for name in "Al", "Bo":
            await draw.enter(name)
        await draw.make_beacon_overdue()
        ada, viewer = await sign_in(), await sign_in(Role.VIEWER)
        seen = await viewer.open(f"{base}?lang={language}")
        assert words["tasks"]["beacon_overdue"]["text"] in seen and "give-up-beacon" not in seen
        assert f'href="{base}/give-up-beacon"' in await ada.open(base)
        question = await ada.open(f"{base}/give-up-beacon?lang={language}")
        assert words["draw"]["decides"].format(count=2) in question
        assert (await draw.stored_event()).draw.given_up_ms is None
        await ada.send({})
        assert (await draw.finish()).draw.given_up_ms is not None
        assert words["draw"]["without_beacon"] in await ada.open(f"{base}?lang={language}")
        await ada.open(f"{base}/give-up-beacon")
        assert ada.page.url.path == base


async def test_a_server_without_relays_says_so_before_the_draw():
    """Otherwise the organizer would learn it five minutes after closing."""
    async with running_console(replace(FAST_SETTINGS, has_beacon_relays=False)) as (platform, _, sign_in):
        draw = await open_draw(platform)
        ada = await sign_in()
        assert "ask its operator" in await ada.open(f"/console/events/{draw.event}")
        assert "not set up to reach the beacon" in await ada.open(
            f"/console/events/{draw.event}/settings/draw"
        )


@pytest.mark.parametrize("is_down", [True, False])
async def test_opening_warns_if_no_relay_answers(is_down):
    """The sale can still open, because the beacon is only needed at closing."""
    async with running_console() as (platform, _, sign_in):
        event = await create_draft(platform)
        ada = await sign_in()
        platform.beacon.is_down = is_down
        assert ("beacon does not answer" in await ada.open(f"/console/events/{event}/opening")) is is_down
        await ada.send({}, f"/console/events/{event}/opening")
        assert (await event_of(platform, event))["status"] == "open"


async def test_capacity_planner_suggests_a_draw_only_where_one_is_possible():
    async with running_console() as (platform, _, sign_in):
        await save_calibration(platform.documents, CALIBRATION)
        drawn = (await open_draw(platform)).event
        ada = await sign_in()
        plain = await platform.open_event(slug="a")
        by_approval = await platform.open_event(slug="b", needs_approval=True)
        pages = [
            await ada.open(f"/console/events/{event}/plan?people=50000")
            for event in (plain, by_approval, drawn)
        ]
        assert ["A draw would be fairer" in page for page in pages] == [True, False, False]
        assert "If they enter over a day, the longest wait is 1 second instead of" in pages[0]
        assert "Tickets are drawn" in pages[2] and "Sold out" not in pages[2]


async def create_draft(platform, **changes):
    await platform.wait_for_rules_adoption()
    free = {"categories": [{"key": "std", "title": "Standard"}], "draw": draw_body(platform)}
    response = await platform.organizer.post("/v1/events", json=EVENT | free | changes)
    assert response.status_code == 201, response.text
    return response.json()["id"]


@pytest.mark.parametrize("reason", ["passed", "before the sale"])
async def test_a_draft_opens_only_with_time_to_enter_its_draw(reason):
    """Otherwise the draw would be empty, and the fastest would get the tickets."""
    async with running_console() as (platform, _, sign_in):
        opens_at = rfc3339((platform.clock.now_ms() + 2 * OPEN_FOR_MS) // 1000 * 1000)
        event = await create_draft(
            platform, **({} if reason == "passed" else {"windows": [{"opens_at": opens_at}]})
        )
        if reason == "passed":
            wall_clock.advance(OPEN_FOR_MS)
        base = f"/console/events/{event}"
        ada = await sign_in()
        for path in f"{base}/opening", base:
            assert "Nobody could enter" in await ada.open(base)
            await ada.send({"action": "open"}, path)
            assert (await event_of(platform, event))["status"] == "draft"
        await ada.open(f"{base}/settings/draw")
        await ada.send(
            {"draw": "1", "draw_closes": (await in_hours(platform, event, 2))[0], "draw_beacon": "1"}
        )
        assert "Draw on" in await ada.open(base)
        await ada.send({}, f"{base}/opening")
        assert (await event_of(platform, event))["status"] == "open"


async def test_opening_checklist_requires_mail_and_shows_payment_period_of_winners():
    """Entrants confirm by mail, so the draw cannot open while mail is not set up (`mail_leaves=False`).

    The draw's payment period (3 days) replaces that of bank transfers (14 days).
    """
    async with running_console(replace(FAST_SETTINGS, mail_leaves=False)) as (platform, _, sign_in):
        event = await create_draft(platform)
        ada = await sign_in()
        base = f"/console/events/{event}"
        assert "Nobody can enter the draw" in await ada.open(base)
        await ada.send({}, f"{base}/opening")
        assert (await event_of(platform, event))["status"] == "draft"
        paid = {
            "categories": [EVENT["categories"][0] | {"price": {"amount_minor": 900, "currency": "EUR"}}],
            "payment": {"transfer": {"account_holder": "Acme", "iban": "DE89370400440532013000"}},
        }
        assert (await platform.organizer.patch(f"/v1/events/{event}", json=paid)).is_success
        page = await ada.open(base)
        assert "Winners have 3 days to pay" in page and "14 days" not in page


async def test_the_warning_before_an_erasure_says_that_entries_are_withdrawn():
    async with running_console() as (platform, _, sign_in):
        draw = await open_draw(platform)
        ada = await sign_in()
        for event in draw.event, await platform.open_event(slug="plain"):
            await ada.open(f"/console/events/{event}/settings/details")
            fields = ada.hidden_fields() | {"erase": "bo@example.org"}
            page = (await ada.client.post(f"/console/events/{event}/invitations", data=fields)).text
            assert "permanently erased" in page
            assert ("entries in the draw are withdrawn" in page) == (event == draw.event)
