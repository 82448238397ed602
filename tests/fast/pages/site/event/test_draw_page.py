"""Tests the pages on which anybody can verify a draw (a ticket lottery).

The server publishes a hash of a secret (the commitment), and later the closed list of entries. It then
shuffles the entries using the secret and a numbered round of drand, a public randomness beacon.
`beacon=False` uses the secret alone, which is weaker because the operator knows it.
"""

import re

from tests.support.draws import open_draw
from tests.support.platform import fast_settings, running_platform
from veltrix.formats.texts import STANDARD_LANGUAGES
from veltrix.pages.site.common.draw_paths import draw_page_path


async def test_public_page_reveals_commitment_then_entries_then_secret_and_round():
    async with running_platform() as platform:
        draw = await open_draw(platform)
        ada = await draw.enter()
        path = draw_page_path(await draw.stored_event())
        opened = await platform.public.get(path)
        await draw.close()
        closed = (await platform.public.get(path)).text
        event = await draw.finish()
        done = (await platform.public.get(path)).text
        translations = [
            await platform.public.get(f"{path}?lang={language}") for language in STANDARD_LANGUAGES
        ]

    assert opened.headers["cache-control"].startswith("public")
    assert len(re.findall("<li>", re.search(r"<ol>.*?</ol>", opened.text, re.DOTALL)[0])) == 5
    disclosures = (
        event.spec.draw.commitment,
        "/draw/entries",
        event.draw.secret,
        f"/public/{event.draw.round}",
    )
    assert [
        sum(disclosure in page for disclosure in disclosures) for page in (opened.text, closed, done)
    ] == [1, 2, 4]
    assert "can’t check drand’s signature" in done
    assert "weaker:" not in done
    assert ada["registration"]["entry"]["id"] not in done
    assert [page.headers["content-language"] for page in translations] == list(STANDARD_LANGUAGES)


async def test_entry_page_shows_id_and_place_unless_the_entry_was_late():
    async with running_platform() as platform:
        draw = await open_draw(platform)
        ada = await draw.enter()
        await draw.close()
        late = await draw.request("Late")
        await draw.finish()
        entry_page, late_page = [
            await platform.public.get(f"/r/{entry['link']}/draw") for entry in (ada, late)
        ]
    assert entry_page.headers["cache-control"] == "no-store"
    assert f'data-entry="{ada["registration"]["entry"]["id"]}"' in entry_page.text
    assert 'data-place="1"' in entry_page.text
    assert 'data-entry=""' in late_page.text
    assert ["isn’t on the list" in page.text for page in (entry_page, late_page)] == [False, True]


async def test_page_warns_of_no_beacon_late_closing_or_a_test_beacon():
    """Any public key other than drand's marks the beacon as a test source."""
    async with running_platform(fast_settings(beacon_public_key="a" * 192)) as platform:
        without_beacon = await open_draw(platform, beacon=False)
        announced = (await platform.public.get(draw_page_path(await without_beacon.stored_event()))).text
        without_beacon.advance_clock(without_beacon.closes_ms + 30_000)
        late = (await platform.public.get(draw_page_path(await without_beacon.finish()))).text
        test_beacon_page = (
            await platform.public.get(draw_page_path(await (await open_draw(platform)).finish()))
        ).text
    assert "which is weaker" in announced
    assert "known the result in advance" in late
    assert "closed later than announced" in late
    assert "from a test source, not from drand" in test_beacon_page
    assert "api.drand.sh" not in test_beacon_page


async def test_draw_pages_return_404_for_an_event_without_a_draw():
    async with running_platform() as platform:
        event = await platform.open_event(slug="plain")
        link = (await platform.register(event)).json()["link"]
        for path in ("/e/acme/plain/draw", f"/r/{link}/draw"):
            assert (await platform.public.get(path)).status_code == 404


async def test_page_does_not_claim_to_use_an_abandoned_beacon():
    async with running_platform(fast_settings(beacon_public_key="a" * 192)) as platform:
        draw = await open_draw(platform)
        await draw.make_beacon_overdue()
        assert (await platform.organizer.post(f"/v1/events/{draw.event}/draw/give-up-beacon")).is_success
        page = (await platform.public.get(draw_page_path(await draw.finish()))).text
    assert "gave up waiting" in page and "The secret number shuffles" in page
    assert not re.search("Both numbers|Only then|test source", page)
