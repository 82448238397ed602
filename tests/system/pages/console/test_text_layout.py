"""Browser tests that no text overlaps another text or is cut off at a width of 320 px, in any language."""

from datetime import UTC, datetime, timedelta

import pytest

from tests.support.console.browsing import Browser
from tests.support.console.in_browser import check_page, served_console
from tests.support.console.kinds import BLOOD_DRIVE, CAMP, PARENTS_EVENING, THEATRE, TOURS, create_and_open
from tests.support.platform import order_body
from tests.support.series.series import create_weekly_series
from veltrix.formats.texts import CONSOLE_LANGUAGES, LANGUAGES
from veltrix.pages.console.creation.event_kinds import EVENT_KINDS

WIDEST_LANGUAGES = ("ar", "uk")


async def sign_in(tab, platform, link):
    """Sign the tab in, and return an HTTP client with the same session."""
    member = Browser(platform.client())
    await member.open(link[link.index("/console") :])
    await member.send({})
    await tab.emulate(width=320, dark=False, language="en")
    await tab.open(link.partition("/console")[0] + "/console/sign-in")
    for name, value in member.client.cookies.items():
        await tab.run(f"document.cookie = '{name}={value}; path=/console/'")
    return member


async def find_layout_faults(tab, url, paths, languages, *, every):
    """Return the overlapping or cut-off texts by path and language.

    Each page is opened in `every` Nth language, beginning with another one for the next page.
    """
    faults_by_page = {}
    for number, path in enumerate(paths):
        for language in languages[number % every :: every]:
            await tab.open(f"{url}{path}{'&' if '?' in path else '?'}lang={language}")
            assert await tab.run("[document.documentElement.lang, location.pathname]") == [
                language,
                path.partition("?")[0],
            ]
            if faults := await tab.damaged_text():
                faults_by_page[path, language] = faults
    return faults_by_page


@pytest.mark.parametrize(
    ("html", "fault"),
    [
        ("<p>One</p><p style='margin-top:-2em'>Two</p>", "overlaps"),
        ("<p style='width:2em;overflow:hidden'>Warteliste</p>", "is cut off"),
        ("<p style='width:2em;border:solid'>Warteliste</p>", "is cut off"),
    ],
)
async def test_layout_check_detects_overlapping_and_cut_off_text(tab, html, fault):
    await tab.open(f"data:text/html,<!doctype html>{html}")
    assert fault in " ".join(await tab.damaged_text())


async def test_browser_sees_only_dejavu_whatever_the_machine_has(tab):
    families = ["DejaVu Sans", "system-ui", "sans-serif", "Noto Sans", "Liberation Sans", "monospace"]
    *widths, monospace_width = await tab.run(f"""{families}.map((family) => {{
      const context = new OffscreenCanvas(1, 1).getContext("2d");
      context.font = `100px ${{family}}`;
      return context.measureText("Warteliste Черга انتظار").width;
    }})""")
    dejavu_width = pytest.approx(widths[0], abs=3)  # hinting rounds the widths of some families
    assert widths == [dejavu_width] * len(widths)
    assert monospace_width != dejavu_width


async def test_the_pages_of_each_kind_are_legible_in_every_language(tab, full):
    """Without --full, every page and every language occurs, and public pages always in the widest ones."""
    async with served_console() as (platform, url, link):
        await platform.organizer.put("/v1/branding", json={"languages": list(LANGUAGES)})
        member = await sign_in(tab, platform, link)
        soon = {"begins": f"{datetime.now(UTC) + timedelta(days=80):%Y-%m-%d}", "weekday.5": "1"}
        blood_drive, parents_evening, theatre, tours, camp = [
            await create_and_open(platform, member, form)
            for form in (BLOOD_DRIVE, PARENTS_EVENING, THEATRE, TOURS | soon, CAMP)
        ]
        order = (await platform.register(theatre["id"], order_body(ticket_type="regular"))).json()["link"]
        course = await create_weekly_series(platform, rule="FREQ=MONTHLY;COUNT=12", only_together=True)
        public_paths = [
            f"/e/acme/{course}",  # has a tile with each month's name
            *(f"/e/acme/{event['series']}" for event in (tours, theatre)),
            *(f"/e/{event['id']}" for event in (blood_drive, theatre, camp)),
            f"/e/{parents_evening['id']}?step=details&n.ticket=1",
            f"/e/{camp['id']}?step=details&n.ticket=2",
            f"/r/{order}",
            f"/r/{order}/spots",
        ]
        console_paths = [
            *(f"/console/events/new?kind={kind}" for kind in EVENT_KINDS),
            *(f"/console/events/{parents_evening['id']}/slots{page}" for page in ("", "/rows/subject-1")),
            *(f"/console/series/{tours['series']}{page}" for page in ("", "/attendees", "/door")),
        ]
        others = [language for language in LANGUAGES if language not in WIDEST_LANGUAGES]
        for paths, languages in ((public_paths, others), (console_paths, CONSOLE_LANGUAGES)):
            every = 1 if full else len(languages)
            assert await find_layout_faults(tab, url, paths, languages, every=every) == {}
        assert await find_layout_faults(tab, url, public_paths, WIDEST_LANGUAGES, every=1) == {}
        assert tab.errors == []


async def test_a_parent_chooses_among_forty_hosts_on_a_short_page(tab):
    """At a parents' evening with forty teachers (hosts), only one host's time slots are shown at once."""
    async with served_console() as (platform, url, link):
        event = await create_and_open(platform, await sign_in(tab, platform, link), PARENTS_EVENING)
        await tab.open(f"{url}/e/{event['id']}")
        await tab.follow("Choose times")
        assert await tab.run("document.documentElement.scrollHeight") < 1500
        for host in (0, 20, 39):
            await tab.run(f"""{{
              const hosts = document.querySelector(".row-choice select");
              hosts.selectedIndex = {host};
              hosts.dispatchEvent(new Event("input", {{ bubbles: true }}));
              document.querySelector(".slots [open] input:enabled").click();
            }}""")
        await tab.click("Remove")
        chosen = await tab.run("[...document.querySelectorAll('.row-choice li b')].map((b) => b.innerText)")
        assert chosen == ["16:10 · Subject 21", "16:20 · Subject 40"]
        await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
        await check_page(tab)
        await tab.leave("document.getElementById('order').click()")
        bookings = (await platform.organizer.get(f"/v1/events/{event['id']}/slots/bookings")).json()["items"]
        assert sorted(booking["slot"] for booking in bookings) == ["subject-21/2", "subject-40/3"]
