"""The console's pages of messages: writing one, planning it, and following it."""

from __future__ import annotations

from tests.support.console.in_browser import a_site, look
from tests.support.house import person
from veltrix.texts import texts

SEEN = """new Promise((done) => {
  const text = () => document.querySelector("#preview .mail-text")?.textContent ?? "";
  const look = () => text().includes("Dear Grace!") ? done() : requestAnimationFrame(look);
  look();
})"""
"""Waits for the preview."""


async def test_the_preview_follows_the_text(tab):
    """What is typed appears beside it, as the chosen person gets it. No page has a mistake."""
    t = texts("en", "console")
    words = t["messages"]
    async with a_site() as (house, url, link):
        await tab.look(width=390, dark=False, language="en")
        event = await house.open_event()
        grace = (await house.register(event, person("Grace"))).json()["registration"]["id"]
        await tab.open(link)
        await tab.follow(t["sign_in"]["button"])
        await tab.open(f"{url}/console/events/{event}/messages")
        await look(tab)
        await tab.follow(words["new"])
        await tab.fill({words["as"]: grace})
        await tab.fill({words["subject"]: "News", words["words"]: "Dear {{ name }}!"})
        await tab.run("document.querySelector('textarea').dispatchEvent(new Event('input', {bubbles: true}))")
        await tab.run(SEEN)
        await look(tab)
        await tab.open_dialog(words["send"])
        await look(tab)
        await tab.follow(words["sure"])
        await look(tab)
