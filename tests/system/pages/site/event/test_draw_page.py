"""Browser tests of the page on which entrants verify a ticket draw (lottery) by recomputing it.

The random value comes from a public beacon, drand. The state "weaker" means verified with a warning: the draw
used no beacon, or the organizer removed entries. An entry's place is its rank in the drawn order.
"""

from tests.support.browser import browser
from tests.support.draws import open_draw
from tests.support.platform import running_platform
from tests.support.serving import served_app
from veltrix.pages.site.common.draw_paths import draw_page_path

TEXT = "document.querySelector('main').innerText"


async def wait_for_state(tab, state):
    await tab.until(f"document.getElementById('check').dataset.state === '{state}'")
    return await tab.run(TEXT)


async def assert_accessible_and_on_screen(tab):
    assert await tab.violations() == []
    assert await tab.off_screen() == []


async def test_an_entrant_checks_the_draw(tmp_path):
    """Verification passes, fails after tampering, recovers from a failed download, and warns without the
    beacon.

    Without JavaScript the page only offers the downloads.
    """
    tampering = {}

    async def app(scope, receive, send):
        """Serve uncached responses, and alter their bytes or fail the entry list as `tampering` specifies."""

        async def send_tampered(message):
            if message.get("status") == 200 and tampering.get("down") and scope["path"].endswith("/entries"):
                message["status"] = 502
            if "headers" in message:
                other_headers = [header for header in message["headers"] if header[0] != b"cache-control"]
                message["headers"] = [*other_headers, (b"cache-control", b"no-store")]
            if tampering.get("old") and "body" in message:
                message["body"] = message["body"].replace(tampering["old"], tampering["new"])
            await send(message)

        request_headers = [header for header in scope["headers"] if header[0] != b"accept-encoding"]
        await platform.service.app(scope | {"headers": request_headers}, receive, send_tampered)

    async with running_platform() as platform, served_app(app) as url:
        draw = await open_draw(platform)
        ada, bob, *_ = [await draw.enter(name) for name in ("Ada", "Bob", "Cyd", "Dan", "Eve")]
        event = await draw.finish()
        no_beacon = await open_draw(platform, beacon=False)
        sole_entry = await no_beacon.enter()
        await no_beacon.finish()
        place, page = (await draw.stored(ada)).entry.place, f"{url}/r/{ada['link']}/draw"
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(page)
            text = await wait_for_state(tab, "passed")
            for words in ("The draw checks out", f"gives place {place}", "5 entries", "can’t check drand’s"):
                assert words in text
            assert "Winning entries: 3 · Seats in the draw: 3 · Given outside it: 0" in text
            assert "The organizer removed no entry" in text
            await assert_accessible_and_on_screen(tab)

            tampering.update(old=b'data-place="%d"' % place, new=b'data-place="9"')
            await tab.open(page)
            assert "But we told you" in await wait_for_state(tab, "failed")
            tampering.update(old=bob["registration"]["entry"]["id"].encode(), new=b"f" * 64)
            await tab.open(page)
            text = await wait_for_state(tab, "failed")
            assert "The list was changed" in text
            assert "gives place" not in text

            tampering.update(old=b" won\n", new=b" own\n")
            await tab.open(page)
            text = await wait_for_state(tab, "failed")
            assert "winners don’t follow" in text
            assert "removed no entry" not in text

            tampering.update(old=b"", down=True)
            await tab.open(url + draw_page_path(event))
            await wait_for_state(tab, "ready")
            await tab.click("Start the check")
            assert "didn’t load" in await wait_for_state(tab, "unreachable")
            tampering.clear()
            await tab.click("Start the check")
            assert "The closed list is unchanged" in await wait_for_state(tab, "passed")

            await tab.open(f"{url}/r/{sole_entry['link']}/draw")
            assert "Checked, with a warning" in await wait_for_state(tab, "weaker")

            await tab.allow_scripts(False)
            await tab.open(page)
            text = await tab.run(TEXT)
            assert all(words in text for words in ("can’t repeat the draw", "Download the list"))
            assert "checks out" not in text
            assert await tab.run("!document.querySelector('#steps').checkVisibility()")


async def test_an_open_page_follows_the_draw_and_shows_an_intervention(tmp_path):
    """The organizer erases a rival after closing."""
    async with running_platform() as platform, served_app(platform.service.app) as url:
        draw = await open_draw(platform)
        ada, _ = await draw.enter("Ada"), await draw.enter("Bob")
        await draw.close()
        platform.beacon.is_down = True
        await platform.organizer.post(f"/v1/events/{draw.event}/erasures", json={"email": "bob@example.org"})
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(f"{url}/r/{ada['link']}/draw")
            # The page polls the draw from its closing time on, and reloads when it is done. Turn back the
            # page's clock to delay that until `tab.leave` restores the clock and waits for the reload.
            await tab.run("window.clock = Date.now; Date.now = () => 0; 0")
            platform.beacon.is_down = False
            await draw.finish()
            await tab.leave("Date.now = clock; 0")
            assert "cancelled 0 and erased 1 of the entries" in await wait_for_state(tab, "weaker")
            await assert_accessible_and_on_screen(tab)


async def test_the_page_shows_removals_before_closing_and_a_withdrawn_winner(tmp_path):
    """The withdrawn entry's own check agrees with the results."""
    async with running_platform() as platform, served_app(platform.service.app) as url:
        draw = await open_draw(platform)
        ada, _ = await draw.enter("Ada"), await draw.enter("Bob")
        await platform.organizer.post(f"/v1/events/{draw.event}/erasures", json={"email": "bob@example.org"})
        await draw.close()
        platform.beacon.is_down = True
        await platform.public.post(f"/v1/registrations/{ada['link']}/cancel")
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(f"{url}/r/{ada['link']}")
            assert "takes effect after the draw" in await tab.run(TEXT)
            await assert_accessible_and_on_screen(tab)
            platform.beacon.is_down = False
            await draw.finish()
            await tab.open(f"{url}/r/{ada['link']}/draw")
            text = await wait_for_state(tab, "weaker")
            assert all(words in text for words in ("Erased: 1", "would have won", "This proof is weaker"))
            await assert_accessible_and_on_screen(tab)
