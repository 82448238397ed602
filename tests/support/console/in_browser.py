"""The console served to a browser, and the checks that every page must pass."""

from __future__ import annotations

from contextlib import asynccontextmanager

from tests.support.console.browsing import a_console
from tests.support.serving import served
from veltrix.console.common.sessions import Profile
from veltrix.ports.members import Role

WIDER = """[...document.querySelectorAll("*")].filter((each) => each.scrollWidth > each.clientWidth
  && (each === document.documentElement || getComputedStyle(each).overflowX === "auto")
  && !each.matches("textarea, .tabs, .who nav, .scroll, .stubs, .attendance"))
  .map((each) => each.outerHTML.slice(0, 200))"""
"""What scrolls sideways: the page, or a part that is not meant to."""


@asynccontextmanager
async def a_site(**changes):
    """A house, its address, and the address of a new owner's sign-in link."""
    async with a_console(**changes) as (house, sign_ins, _), served(house) as url:
        member = sign_ins.new_member("acme", Role.OWNER, Profile("Ada Lovelace", "ada@example.org"))
        await sign_ins.members.save(member)
        yield house, url, f"{url}/console/sign-in/{await sign_ins.link(member.id)}"


async def look(tab):
    """Check the open page: axe finds nothing, no errors in the console, and it does not scroll sideways."""
    where = await tab.run("location.pathname + ' ' + document.title")
    assert await tab.violations() == [], where
    assert await tab.run(WIDER) == [], where
    assert await tab.off_screen() == [], where
    assert tab.errors == [], where
