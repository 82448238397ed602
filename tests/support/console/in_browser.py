"""The console served to a browser, and the checks that every page must pass."""

from __future__ import annotations

from contextlib import asynccontextmanager

from tests.support.console.browsing import running_console
from tests.support.serving import served
from veltrix.pages.console.common.sessions import Profile
from veltrix.ports.members import Role

HORIZONTAL_OVERFLOW_SCRIPT = """[...document.querySelectorAll("*")]
    .filter((element) => element.scrollWidth > element.clientWidth
  && (element === document.documentElement || getComputedStyle(element).overflowX === "auto")
  && !element.matches("textarea, .tabs, .who nav, .scroll, .stubs, .attendance"))
  .map((element) => element.outerHTML.slice(0, 200))"""
"""A script that lists the elements that scroll horizontally although they should not."""


@asynccontextmanager
async def served_console(**changes):
    """Yield a platform, its URL, and a new owner's sign-in URL."""
    async with running_console(**changes) as (platform, sign_ins, _), served(platform) as url:
        member = sign_ins.new_member("acme", Role.OWNER, Profile("Ada Lovelace", "ada@example.org"))
        await sign_ins.members.save(member)
        yield platform, url, f"{url}/console/sign-in/{await sign_ins.create_link(member.id)}"


async def check_page(tab):
    """Assert that the open page has no accessibility violations, JavaScript errors or horizontal overflow."""
    page_label = await tab.run("location.pathname + ' ' + document.title")
    assert await tab.violations() == [], page_label
    assert await tab.run(HORIZONTAL_OVERFLOW_SCRIPT) == [], page_label
    assert await tab.off_screen() == [], page_label
    assert tab.errors == [], page_label
